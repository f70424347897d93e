/* Core. Which of the streams that have something to say a turn of the loop reads.
 *
 * A turn that reads all that many streams have takes milliseconds, while answers of storage,
 * workers that are done and deferred requests wait. So it reads for a while and passes over the
 * rest; who was read longest ago comes first in the next one. Each group of streams has its own
 * while and its own order: who has one stream does not queue behind another's thousand. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define READ_ORDER_NS_MAX 250000u /* of a turn, shared by the groups that had to wait in the last */
#define READ_ORDER_GROUPS 256u

struct read_order_stream {
    uint32_t group; /* in: below READ_ORDER_GROUPS */

    /* private */
    uint32_t count; /* of reads in `turn` */
    uint64_t turn;  /* when it was read last */
};

struct read_order_group {
    uint64_t turn; /* that the rest is of */
    uint64_t spent_ns, spent_ns_max;
    uint64_t wait_oldest; /* of the streams passed over last turn: when one was read last */
    uint64_t wait_slack;  /* turns later is as good as oldest */
    uint64_t wait_now;    /* as wait_oldest, of this turn */
    uint64_t wait_count;  /* streams passed over in this turn */
};

/* All 0 at first. */
struct read_order {
    uint64_t turn; /* out */

    /* private */
    struct read_order_group *reading; /* who pays for the time since `asked_ns`; NULL: nobody */
    uint64_t asked_ns;
    uint32_t waiting_count, waited_count; /* of groups: in this turn, and in the last */
    struct read_order_group groups[READ_ORDER_GROUPS];
};

void read_order_turn(struct read_order *order); /* one ends */
/* The stream has something. True: it is passed over, and asks again in the next turn. */
bool read_order_waits(struct read_order *order, struct read_order_stream *stream, uint64_t now_ns);
