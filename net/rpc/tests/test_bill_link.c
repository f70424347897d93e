/* Goal: nothing is said before the cluster has the format, nothing is filled in for no leader, and
 * a leader that goes on asking gets two reports at a time, not a flood. Method: the client is the
 * test's, which answers each call by hand. */
#include <criterion/criterion.h>

#include "base/env_sim/env_sim.h"
#include "net/rpc/bill_link.h"

static struct meta_client_call *pending;
static unsigned fill_count;

void meta_client_call(struct meta_client *client, struct meta_client_call *call)
{
    (void)client;
    cr_assert_null(pending);
    pending = call;
}

static void fill(struct bill_link *link, struct reader asks, struct bill_buffer *out)
{
    (void)link;
    (void)asks;
    (void)out;
    fill_count++;
}

static void answer(enum status status)
{
    static const uint8_t order[] = { BILL_ORDER, 4, 1, 0, 100, 1 }; /* it wants lists */
    struct meta_client_call *call = pending;

    cr_assert_not_null(call);
    pending = NULL;
    call->status = status;
    call->result = bytes_make(order, sizeof(order));
    call->done(call);
}

Test(bill_link, reports)
{
    struct env_sim_options options;
    uint32_t format = BILL_FORMAT - 1;

    env_sim_options_default(&options, 1);
    struct env_sim_world *world = env_sim_create(&options);
    struct bill_link link = {
        .env = env_sim_node_start(env_sim_node_add(world, "n")), .format = &format, .fill = fill
    };
    bill_link_start(&link);
    env_sim_run_until(world, env_sim_now_ns(world) + UINT64_C(5000000000));
    cr_assert_null(pending);
    format++;
    env_sim_run_until(world, env_sim_now_ns(world) + UINT64_C(2000000000));
    cr_assert_eq(fill_count, 0);
    answer(STATUS_OK);
    cr_assert_eq(fill_count, 1, "at once");
    answer(STATUS_OK);
    cr_assert_null(pending);
    env_sim_run_until(world, env_sim_now_ns(world) + UINT64_C(1000000000));
    cr_assert_eq(fill_count, 2);
    bill_link_stop(&link);
    answer(STATUS_CANCELLED);
    env_sim_run_until(world, env_sim_now_ns(world) + UINT64_C(5000000000));
    cr_assert_null(pending);
    env_sim_destroy(world);
}
