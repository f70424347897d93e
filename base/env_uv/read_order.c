/* See read_order.h. */
#include "base/env_uv/read_order.h"

#include "base/assert.h"
#include "base/bytes.h"
#include "base/list.h"

#define READS_A_TURN_MAX 8 /* of one stream, in pieces of the read buffer */
/* A crowd gets longer turns, because each turn has a fixed cost. Long turns would delay another
 * tenant, so turns stay short for MIXED_NS after two tenants were read. */
#define MIXED_NS       100000000u
#define NS_A_WAITER    1000u
#define WAITERS_NS_MAX 1000000u
#define PAUSE_NS       (2 * READ_ORDER_WINDOW_NS) /* so long a turn is a pause of the process */
/* Producers that are behind wait far longer than a turn, so only their throughput matters. Their
 * turns become longer still once no other tenant was read for ALONE_NS. Consumers get no such
 * turns: each load from storage takes several turns, so the loads would fall behind the reads. */
#define ALONE_NS  2000000000u
#define BEHIND_NS 4000000u

static void count_queued(struct read_order_group *group, uint64_t turn_ns, uint64_t now_ns)
{
    uint64_t length_ns = now_ns - group->window_ns;

    group->queued_ns += turn_ns;
    if (length_ns < READ_ORDER_WINDOW_NS)
        return;
    if (turn_ns >= PAUSE_NS || length_ns >= 2 * PAUSE_NS || 3 * group->queued_ns < length_ns)
        group->behind_ns = now_ns;
    group->window_ns = now_ns;
    group->queued_ns = 0;
}

void read_order_turn(struct read_order *order, uint64_t now_ns)
{
    struct read_order_group *group;

    DL_FOREACH(order->queued, group)
    {
        count_queued(group, now_ns - order->turn_ns, now_ns);
    }
    order->turn++;
    order->turn_ns = now_ns;
    order->reading = NULL;
}

void read_order_share(struct read_order *order, uint64_t now_ns)
{
    order->mixed_until_ns = now_ns + MIXED_NS;
}

static uint64_t behind_ns_of(const struct read_order_group *group, uint64_t now_ns)
{
    return group->behind_ns == group->window_ns || now_ns - group->window_ns >= PAUSE_NS
               ? 0
               : now_ns - group->behind_ns;
}

uint64_t read_order_behind_ns(
    const struct read_order *order, const struct read_order_stream *stream, uint64_t now_ns)
{
    return behind_ns_of(&order->groups[stream->group], now_ns);
}

static void charge(struct read_order *order, struct read_order_group *next, uint64_t now_ns)
{
    if (order->reading != NULL)
        order->reading->spent_ns += now_ns - order->asked_ns;
    order->reading = next;
    order->asked_ns = now_ns;
}

static uint64_t more_ns_for(const struct read_order *order, const struct read_order_group *group)
{
    uint64_t now_ns = order->asked_ns;
    ptrdiff_t index = group - order->groups;

    if (now_ns < order->mixed_until_ns)
        return 0;
    if (index != 0 && index % 2 == 0 && now_ns >= order->mixed_until_ns + ALONE_NS &&
        behind_ns_of(group, now_ns) > 0)
        return BEHIND_NS;
    return u64_min((uint64_t)group->waiting_count * NS_A_WAITER, WAITERS_NS_MAX);
}

static bool has_time(const struct read_order *order, struct read_order_group *group)
{
    if (group->turn != order->turn || group->spent_ns_max == 0) {
        uint64_t more_ns = more_ns_for(order, group);

        group->turn = order->turn;
        group->spent_ns = 0;
        group->spent_ns_max = (READ_ORDER_NS_MAX + more_ns) / u32_max(order->queued_count, 1);
    }
    return group->spent_ns <= group->spent_ns_max;
}

static void begin_reading(struct read_order *order, struct read_order_stream *stream)
{
    uint32_t tenant = (stream->group + 1) / 2;

    if (tenant != 0 && tenant != order->tenant) {
        order->mixed_until_ns = order->tenant == 0 ? 0 : order->asked_ns + MIXED_NS;
        order->tenant = tenant;
    }
    stream->turn = order->turn;
    stream->count = 1;
}

bool read_order_waits(struct read_order *order, struct read_order_stream *stream, uint64_t now_ns)
{
    ASSERT(stream->group < READ_ORDER_GROUPS);
    ASSERT(stream->waits_in == NULL);
    struct read_order_group *group = &order->groups[stream->group];

    charge(order, group, now_ns);
    bool is_in_time = has_time(order, group);
    /* What it sends is whole sooner than if all took turns; not at the cost of other groups. */
    if (stream->turn == order->turn && ++stream->count <= READS_A_TURN_MAX &&
        (stream->group == 0 || is_in_time))
        return false;
    if (is_in_time && group->queue == NULL) {
        begin_reading(order, stream);
        return false;
    }
    if (group->waiting_count++ == 0) {
        DL_APPEND(order->queued, group);
        order->queued_count++;
    }
    DL_APPEND(group->queue, stream);
    stream->waits_in = group;
    stream->queued_ns = now_ns;
    order->reading = NULL; /* or a crowd that arrives would use up the time of those that wait */
    return true;
}

void read_order_leave(struct read_order *order, struct read_order_stream *stream)
{
    struct read_order_group *group = stream->waits_in;

    if (group == NULL)
        return;
    stream->waits_in = NULL;
    DL_DELETE(group->queue, stream);
    if (--group->waiting_count == 0) {
        DL_DELETE(order->queued, group);
        order->queued_count--;
    }
}

struct read_order_stream *read_order_next(struct read_order *order, uint64_t now_ns)
{
    struct read_order_group *group;

    charge(order, NULL, now_ns);
    DL_FOREACH(order->queued, group)
    {
        if (!has_time(order, group))
            continue;
        struct read_order_stream *stream = group->queue;
        read_order_leave(order, stream);
        begin_reading(order, stream);
        order->reading = group;
        return stream;
    }
    return NULL;
}
