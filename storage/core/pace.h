/* How fast repair pulls. A link that is full has a queue, and appends wait in it, too. So the rate
 * falls as soon as pieces take longer than they do on an empty link, long before packets are lost
 * (as in LEDBAT). It comes back slowly, and then ever faster (as in CUBIC): a full link is met only
 * every few seconds, and a false alarm is soon forgotten. A core: time is an argument. */
#pragma once

#include "net/proto/ids.h"

#define PACE_PEERS 16u /* whose delay is known */

struct pace_peer {
    struct uuid node;
    uint64_t least_ns; /* its delay on an empty link, modulo 2^64 */
    uint64_t heard_ns;
};

struct pace {
    uint64_t rate_max; /* in: bytes a second; the rest is zero at first */
    uint64_t rate;     /* out: by pace_rate() */

    /* private */
    uint64_t ceiling; /* the rate at the last fall; 0: there was none */
    uint64_t fell_ns, used_ns;
    uint32_t late_count; /* pieces in a row */
    struct pace_peer peers[PACE_PEERS];
};

/* For the piece that is asked for now. */
uint64_t pace_rate(struct pace *pace, uint64_t now_ns);
/* A piece has come. `delay_ns`: the least, among its last items, of our clock when one came less
 * the sender's when it left. The clocks may be any time apart. */
void pace_on_piece(struct pace *pace, struct uuid node, int64_t delay_ns, uint64_t now_ns);
