/* See read_order.h. */
#include "base/read_order.h"

#include "base/assert.h"
#include "base/bytes.h"

#define READS_A_TURN_MAX 8     /* of one stream, in pieces of the read buffer */
#define NS_A_WAITER      1000u /* passing over costs a part of it: a longer turn is worth it */

void read_order_turn(struct read_order *order)
{
    order->turn++;
    order->reading = NULL;
    order->waited_count = order->waiting_count;
    order->waiting_count = 0;
}

static bool has_read_enough(const struct read_order_group *group)
{
    return group->spent_ns > group->spent_ns_max;
}

/* Whom this turn reads: who was read longest ago, and of the others the more the more time was
 * left, or a thousand streams that came one by one would be read one by one for ever. */
static void group_begin(const struct read_order *order, struct read_order_group *group)
{
    uint64_t idle_count = order->turn - group->turn - 1;
    uint64_t wait_count = idle_count == 0 ? group->wait_count : 0;

    if (group->wait_count == 0 || has_read_enough(group))
        group->wait_slack /= 2;
    else
        group->wait_slack = 2 * group->wait_slack + 1;
    group->wait_slack >>= u64_min(idle_count, 63);
    group->wait_oldest = wait_count == 0 ? UINT64_MAX : group->wait_now + group->wait_slack;
    group->spent_ns_max =
        READ_ORDER_NS_MAX / u32_max(order->waited_count, 1) + wait_count * NS_A_WAITER;
    group->turn = order->turn;
    group->spent_ns = group->wait_count = 0;
    group->wait_now = UINT64_MAX;
}

bool read_order_waits(struct read_order *order, struct read_order_stream *stream, uint64_t now_ns)
{
    ASSERT(stream->group < READ_ORDER_GROUPS);
    struct read_order_group *group = &order->groups[stream->group];

    if (order->reading != NULL)
        order->reading->spent_ns += now_ns - order->asked_ns;
    order->reading = group;
    order->asked_ns = now_ns;
    if (group->turn != order->turn || group->spent_ns_max == 0)
        group_begin(order, group);
    /* What it sends is whole sooner than if all took turns; not at the cost of other groups. */
    if (stream->turn == order->turn && ++stream->count <= READS_A_TURN_MAX &&
        (stream->group == 0 || !has_read_enough(group)))
        return false;
    if (!has_read_enough(group) && stream->turn <= group->wait_oldest) {
        stream->turn = order->turn;
        stream->count = 1;
        return false;
    }
    group->wait_now = u64_min(group->wait_now, stream->turn);
    order->waiting_count += group->wait_count++ == 0;
    return true;
}
