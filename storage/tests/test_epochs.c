/* Goal: an epoch is believed when its row has come, and not before; requests of one node keep their
 * order and hold up no other's; silence of the metadata service lets a few epochs pass.
 * Method: waiters made by hand, in virtual time. */
#include "storage/epochs.h"

#include <criterion/criterion.h>

#include "base/env_sim/env_sim.h"
#include "base/tests/event_spy.h"

#define SHARD ((struct shard_id){ 7 })

static struct env_sim_world *world;
static struct epochs epochs;
static unsigned done_count;

struct call {
    struct epochs_waiter waiter;
    struct rpc_request request;
    uint64_t epoch;
    unsigned place; /* among those that ended; 0: it waits */
    bool is_taken;
};

static void setup(void)
{
    struct env_sim_options options;

    env_sim_options_default(&options, 1);
    world = env_sim_create(&options);
    epochs.env = env_sim_node_start(env_sim_node_add(world, "s1"));
}

static void teardown(void)
{
    epochs_deinit(&epochs);
    env_sim_destroy(world);
}

TestSuite(epochs, .init = setup, .fini = teardown);

static void issue(uint64_t epoch)
{
    epochs_on_row(&epochs,
        &(struct meta_row){ .table = META_TABLE_SHARD, .shard = { .id = SHARD, .epoch = epoch } });
    epochs_on_index(&epochs);
}

static void pass(uint64_t ms)
{
    env_sim_run_until(world, env_sim_now_ns(world) + ms * 1000000u);
}

static bool is_ready(struct epochs_waiter *waiter)
{
    return epochs_is_issued(&epochs, SHARD, CONTAINER_OF(waiter, struct call, waiter)->epoch);
}

static void on_done(struct epochs_waiter *waiter, bool is_taken)
{
    struct call *call = CONTAINER_OF(waiter, struct call, waiter);

    call->place = ++done_count;
    call->is_taken = is_taken;
}

static void ask(struct call *call, uint8_t node, uint64_t epoch)
{
    *call = (struct call){
        .waiter = { .request = &call->request, .is_ready = is_ready, .done = on_done },
        .epoch = epoch
    };
    call->request.peer.node_uuid[0] = node;
    epochs_admit(&epochs, &call->waiter);
}

Test(epochs, a_request_waits_for_its_row)
{
    struct call early, behind, other, invented, gone;

    issue(3);
    ask(&early, 1, 4);
    ask(&behind, 1, 3);
    ask(&other, 2, 3);
    ask(&invented, 3, 5);
    ask(&gone, 4, 4);
    gone.request.on_cancel(&gone.request);
    cr_assert(other.place == 1 && other.is_taken && gone.place == 2 && !gone.is_taken);
    pass(EPOCHS_WAIT_MS - 10);
    cr_assert_eq(done_count, 2);
    issue(4);
    cr_assert(early.place == 3 && early.is_taken && behind.place == 4 && behind.is_taken);
    cr_assert_eq(invented.place, 0);
    pass(20);
    cr_assert(invented.place == 5 && !invented.is_taken);
    EXPECT_EVENT("storage_service.epoch_refused");
}

Test(epochs, silence_lets_a_few_pass)
{
    issue(3);
    issue(2); /* a voter that is behind */
    cr_assert(epochs_is_issued(&epochs, SHARD, 3));
    cr_assert_not(epochs_is_issued(&epochs, SHARD, 4));
    cr_assert_not(epochs_is_issued(&epochs, (struct shard_id){ 8 }, 1));
    pass(EPOCHS_SILENCE_MS + 10);
    cr_assert(epochs_is_issued(&epochs, SHARD, 3 + EPOCHS_AHEAD_MAX));
    cr_assert_not(epochs_is_issued(&epochs, SHARD, 4 + EPOCHS_AHEAD_MAX));
    cr_assert_not(epochs_is_issued(&epochs, SHARD, UINT64_MAX));
    epochs_on_index(&epochs);
    cr_assert_not(epochs_is_issued(&epochs, SHARD, 4));
}
