/* The driver with a state machine that only remembers: batches, order, limits, a barrier, snapshots
 * that trim the log, and what is told when the disk fails or the node closes. */
#include <criterion/criterion.h>

#include "base/env_sim/env_sim.h"
#include "base/sql.h"
#include "meta/raft/raft_node.h"

#define PROPOSALS_MAX 1200

struct fixture {
    struct env_sim_world *world;
    struct env_sim_node *node;
    struct env *env;
    struct raft_node *raft;
    struct raft_proposal proposals[PROPOSALS_MAX];
    uint8_t payloads[PROPOSALS_MAX][2];
    uint32_t done_count;
    uint32_t statuses[STATUS_COUNT];
    uint64_t applied_index;
    uint32_t applied_count;
    uint16_t applied_last;
    enum status apply_status;
    bool is_open, is_ready, is_failed, is_closed, is_leader, is_dir, in_propose;
    enum status status;
    struct env_req req;
    uint32_t waiting_limit;
};

static void on_dir(struct env_req *req)
{
    CONTAINER_OF(req, struct fixture, req)->is_dir = true;
}

static void on_open(void *context, enum status status, const char *reason)
{
    ((struct fixture *)context)->is_open = true;
    ((struct fixture *)context)->status = status;
    cr_assert_eq(status == STATUS_OK, reason[0] == 0);
}

static void on_ready(void *context)
{
    ((struct fixture *)context)->is_ready = true;
}

static enum status apply_begin(void *context)
{
    return ((struct fixture *)context)->apply_status;
}

static enum status apply(void *context, uint64_t index, uint64_t term, struct bytes command,
    struct raft_proposal *proposal)
{
    struct fixture *fixture = (struct fixture *)context;

    cr_assert_gt(index, fixture->applied_index);
    cr_assert_gt(term, 0);
    cr_assert_eq(command.size_bytes, 2);
    if (proposal != NULL) {
        cr_assert_eq(proposal->index, index);
        cr_assert_eq(proposal->term, term);
    }
    fixture->applied_index = index;
    fixture->applied_count++;
    memcpy(&fixture->applied_last, command.base, 2);
    return STATUS_OK;
}

static enum status apply_end(void *context, uint64_t index, uint64_t term)
{
    (void)term;
    ((struct fixture *)context)->applied_index = index;
    return STATUS_OK;
}

static void on_state(void *context, bool is_leader, uint64_t term)
{
    (void)term;
    ((struct fixture *)context)->is_leader = is_leader;
}

static void on_failed(void *context, enum status status, const char *reason)
{
    ((struct fixture *)context)->is_failed = true;
    ((struct fixture *)context)->status = status;
    cr_assert_gt(strlen(reason), 0);
}

static void on_done(struct raft_proposal *proposal)
{
    struct fixture *fixture = (struct fixture *)proposal->context;

    cr_assert(!fixture->in_propose);
    fixture->done_count++;
    fixture->statuses[proposal->status]++;
    if (proposal->status == STATUS_OK)
        cr_assert_leq(proposal->index, fixture->applied_index);
}

static void wait(struct fixture *fixture, const bool *flag)
{
    cr_assert(env_sim_run_while_not(fixture->world, flag, 60000000000ull));
}

static void start(struct fixture *fixture, bool bootstrap)
{
    uint32_t holder_pid;
    struct raft_node_options options = { .env = fixture->env,
        .directory = "/d",
        .id = 1,
        .election_ms = 250,
        .address = "n:1",
        .bootstrap = bootstrap,
        .applied_index = fixture->applied_index,
        .waiting_limit = fixture->waiting_limit == 0 ? PROPOSALS_MAX : fixture->waiting_limit,
        .trailing_entries = 257,
        .on_open = on_open,
        .on_ready = on_ready,
        .apply_begin = apply_begin,
        .apply = apply,
        .apply_end = apply_end,
        .on_state = on_state,
        .on_failed = on_failed,
        .context = fixture };

    fixture->is_open = fixture->is_failed = fixture->is_ready = false;
    fixture->raft = raft_node_create(&options);
    raft_node_open(fixture->raft);
    wait(fixture, &fixture->is_open);
    if (fixture->status != STATUS_OK)
        return;
    cr_assert_eq(raft_node_start(fixture->raft, 1, &holder_pid), STATUS_OK);
    while (!fixture->is_ready && !fixture->is_failed)
        cr_assert(env_sim_step(fixture->world));
}

static void open_world(struct fixture *fixture)
{
    struct env_sim_options options;

    memset(fixture, 0, sizeof(*fixture));
    sql_process_init();
    env_sim_options_default(&options, 9);
    options.log_level = LOG_ERROR;
    fixture->world = env_sim_create(&options);
    fixture->node = env_sim_node_add(fixture->world, "n");
    fixture->env = env_sim_node_start(fixture->node);
    env_dir_make(fixture->env, &fixture->req, "/d", on_dir);
    wait(fixture, &fixture->is_dir);
    start(fixture, true);
    cr_assert_eq(fixture->status, STATUS_OK);
    cr_assert(fixture->is_leader);
}

static void on_closed(void *context)
{
    ((struct fixture *)context)->is_closed = true;
}

static void stop(struct fixture *fixture)
{
    fixture->is_closed = false;
    raft_node_close(fixture->raft, on_closed);
    wait(fixture, &fixture->is_closed);
}

static void propose(struct fixture *fixture, uint16_t number, size_t size_bytes)
{
    struct raft_proposal *proposal = &fixture->proposals[number];

    memcpy(fixture->payloads[number], &number, 2);
    *proposal =
        (struct raft_proposal){ .command = bytes_make(fixture->payloads[number], size_bytes),
            .done = on_done,
            .context = fixture };
    fixture->in_propose = true;
    raft_node_propose(fixture->raft, proposal);
    fixture->in_propose = false;
}

static void wait_done(struct fixture *fixture, uint32_t count)
{
    while (fixture->done_count < count)
        cr_assert(env_sim_step(fixture->world));
}

/* Goal: what is proposed in one turn is one transaction; it is applied in order, and again only
 * after a restart that forgot it. */
Test(raft_node, proposals_of_a_turn_are_one_transaction)
{
    static struct fixture fixture;
    struct raft_node_status before, after;

    open_world(&fixture);
    before = raft_node_status(fixture.raft);
    cr_assert(before.is_leader);
    cr_assert_eq(before.term, 2);
    for (uint16_t i = 0; i < 100; i++)
        propose(&fixture, i, 2);
    propose(&fixture, 100, 0); /* a barrier: not for the state machine */
    wait_done(&fixture, 101);
    cr_assert_eq(fixture.statuses[STATUS_OK], 101);
    cr_assert_eq(fixture.applied_count, 100);
    cr_assert_eq(fixture.applied_last, 99);
    after = raft_node_status(fixture.raft);
    cr_assert_eq(after.last_index, before.last_index + 101);
    cr_assert_eq(after.batch_count, before.batch_count + 1);
    stop(&fixture);

    fixture.applied_index = before.last_index + 10; /* the state machine kept ten of them */
    fixture.applied_count = 0;
    start(&fixture, false);
    cr_assert_eq(fixture.status, STATUS_OK);
    cr_assert_eq(fixture.applied_count, 90);
    after = raft_node_status(fixture.raft);
    cr_assert_eq(after.term, 3); /* T3 */
    stop(&fixture);
    env_sim_destroy(fixture.world);
}

Test(raft_node, limits_are_answers)
{
    static struct fixture fixture;
    static uint8_t big[(64u << 10) + 1];
    struct raft_proposal large = {
        .command = { big, sizeof(big) }, .done = on_done, .context = &fixture
    };

    fixture.waiting_limit = 0;
    open_world(&fixture);
    raft_node_propose(fixture.raft, &large);
    wait_done(&fixture, 1);
    cr_assert_eq(fixture.statuses[STATUS_TOO_LARGE], 1);
    stop(&fixture);
    fixture.waiting_limit = 8;
    start(&fixture, false);
    for (uint16_t i = 0; i < 20; i++)
        propose(&fixture, i, 2);
    wait_done(&fixture, 21);
    cr_assert_eq(fixture.statuses[STATUS_OK], 8);
    cr_assert_eq(fixture.statuses[STATUS_OVERLOAD], 12);
    stop(&fixture);
    env_sim_destroy(fixture.world);
}

/* Goal: a snapshot lets the log be trimmed but for its tail, and a restart goes on from there. */
Test(raft_node, snapshots_trim_the_log)
{
    static struct fixture fixture;
    struct raft_node_status status;

    open_world(&fixture);
    for (uint16_t i = 0; i < 1000; i++)
        propose(&fixture, i, 2);
    wait_done(&fixture, 1000);
    raft_node_snapshot(fixture.raft, 900);
    raft_node_snapshot(fixture.raft, 901); /* one at a time: this one is not taken */
    for (status = raft_node_status(fixture.raft); status.first_index == 1;
         status = raft_node_status(fixture.raft))
        cr_assert(env_sim_step(fixture.world));
    cr_assert_eq(status.snapshot_index, 900);
    cr_assert_eq(status.first_index, 900 - 257 + 1);
    stop(&fixture);
    fixture.applied_index = 950;
    fixture.applied_count = 0;
    start(&fixture, false);
    cr_assert_eq(fixture.status, STATUS_OK);
    cr_assert_eq(fixture.applied_count, 1001 - 950);
    stop(&fixture);
    fixture.applied_index = 800; /* a state machine older than the snapshot */
    start(&fixture, false);
    cr_assert_eq(fixture.status, STATUS_CORRUPT);
    stop(&fixture);
    fixture.applied_index = 5000; /* and one from another log */
    start(&fixture, false);
    cr_assert_eq(fixture.status, STATUS_CORRUPT);
    stop(&fixture);
    env_sim_destroy(fixture.world);
}

/* Goal: after a failed write, submitted proposals are uncertain, later ones did not happen. */
Test(raft_node, a_failed_disk_leaves_uncertain)
{
    static struct fixture fixture;

    open_world(&fixture);
    env_sim_disk_fail(fixture.node, 1);
    propose(&fixture, 0, 2);
    wait(&fixture, &fixture.is_failed);
    cr_assert_eq(fixture.status, STATUS_IO);
    cr_assert_eq(fixture.statuses[STATUS_DEPOSED], 1);
    propose(&fixture, 1, 2);
    wait_done(&fixture, 2);
    cr_assert_eq(fixture.statuses[STATUS_NOT_LEADER], 1);
    cr_assert_eq(fixture.applied_count, 0);
    stop(&fixture);
    env_sim_destroy(fixture.world);
}

Test(raft_node, a_state_machine_that_fails_stops_it)
{
    static struct fixture fixture;

    open_world(&fixture);
    fixture.apply_status = STATUS_FULL;
    propose(&fixture, 0, 2);
    wait(&fixture, &fixture.is_failed);
    cr_assert_eq(fixture.status, STATUS_FULL);
    cr_assert_eq(fixture.statuses[STATUS_DEPOSED], 1);
    stop(&fixture);
    fixture.apply_status = STATUS_OK;
    start(&fixture, false); /* it was committed: now it is applied */
    cr_assert_eq(fixture.applied_count, 1);
    stop(&fixture);
    env_sim_destroy(fixture.world);
}

Test(raft_node, closing_tells_who_waits)
{
    static struct fixture fixture;

    open_world(&fixture);
    propose(&fixture, 0, 2);
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + 1000);
    propose(&fixture, 1, 2);
    stop(&fixture);
    cr_assert_eq(fixture.done_count, 2);
    cr_assert_eq(fixture.statuses[STATUS_OK], 0);
    env_sim_destroy(fixture.world);
}
