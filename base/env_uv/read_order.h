/* Core. Which of the streams that have something to say a turn of the loop reads.
 *
 * A turn that reads all that many streams have takes milliseconds, while answers of storage,
 * workers that are done and deferred requests wait. So it reads for a while, and the other streams
 * wait in a queue, where they cost nothing. Each group of streams has its own while and its own
 * queue: who has one stream does not wait behind another's thousand.
 *
 * A group is *behind* while it has a queue for a third of the time, in each consecutive window.
 * Only a group that wants more than its share of a saturated loop gets there. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define READ_ORDER_NS_MAX 250000u /* of a turn, shared by the groups that have a queue */
/* Group 0 has no tenant. Group 1 has a tenant's consumers and 2 its producers, and so on. */
#define READ_ORDER_GROUPS    2049u
#define READ_ORDER_WINDOW_NS UINT64_C(250000000)

struct read_order_stream {
    uint32_t group; /* in: below READ_ORDER_GROUPS */

    /* private */
    uint32_t count;                    /* of reads in `turn` */
    uint64_t turn;                     /* when it was read last */
    uint64_t queued_ns;                /* when it began to wait */
    struct read_order_group *waits_in; /* NULL: it does not wait */
    struct read_order_stream *prev, *next;
};

struct read_order_group {
    uint64_t turn; /* that the times are of */
    uint64_t spent_ns, spent_ns_max;
    struct read_order_stream *queue;
    uint32_t waiting_count;
    uint64_t window_ns, queued_ns; /* when its window began, and the time in it with a queue */
    uint64_t behind_ns;            /* when the first window of the current series began */
    struct read_order_group *prev, *next; /* of those with a queue */
};

/* All 0 at first. */
struct read_order {
    uint64_t turn; /* out */

    /* private */
    struct read_order_group *reading; /* who pays for the time since `asked_ns`; NULL: nobody */
    uint64_t asked_ns, turn_ns;
    uint64_t mixed_until_ns;
    uint32_t tenant; /* that was read last */
    struct read_order_group *queued;
    uint32_t queued_count;
    struct read_order_group groups[READ_ORDER_GROUPS];
};

void read_order_turn(struct read_order *order, uint64_t now_ns); /* one ends */
/* The loop has worked for another tenant, whose own stream it has not read. */
void read_order_share(struct read_order *order, uint64_t now_ns);
/* Returns for how long the stream's group has been behind, or 0. */
uint64_t read_order_behind_ns(
    const struct read_order *order, const struct read_order_stream *stream, uint64_t now_ns);
/* The stream has something. True: it is not read now, and waits in its queue. */
bool read_order_waits(struct read_order *order, struct read_order_stream *stream, uint64_t now_ns);
/* The stream that has waited longest in a group with time left in this turn; NULL: there is none.
 * It waits no more, and is read once without asking. */
struct read_order_stream *read_order_next(struct read_order *order, uint64_t now_ns);
/* It is not to be read any more. Nothing happens if it does not wait. */
void read_order_leave(struct read_order *order, struct read_order_stream *stream);

static inline bool read_order_has_waiting(const struct read_order *order)
{
    return order->queued_count > 0;
}

static inline bool read_order_is_waiting(const struct read_order_stream *stream)
{
    return stream->waits_in != NULL;
}
