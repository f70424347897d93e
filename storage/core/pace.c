/* See pace.h. */
#include "storage/core/pace.h"

#include "base/base.h"

#define RATE_MIN    MIB(4)       /* copies have to be made on a busy link, too */
#define QUEUE_NS    1000000u     /* of delay above the least */
#define LATE_PIECES 3u           /* in a row: fewer may have met a busy processor */
#define RISE_MS     3000u        /* from a fall until the rate is what it was */
#define START_MS    250u         /* as that, before the first fall */
#define SETTLE_NS   50000000u    /* after a fall: what comes was asked for before it */
#define IDLE_NS     10000000000u /* then nothing is known of the link */
#define DRIFT_PARTS 5000u /* the least delay rises by one in so many: clocks drift, routes change */
#define RESTART_NS  2000000000u /* no queue is so long: that clock has begun anew */

uint64_t pace_rate(struct pace *pace, uint64_t now_ns)
{
    if (pace->rate == 0 || now_ns - pace->used_ns > IDLE_NS) {
        pace->ceiling = 0;
        pace->fell_ns = now_ns;
    }
    pace->used_ns = now_ns;
    uint64_t ceiling = pace->ceiling != 0 ? pace->ceiling : 2 * RATE_MIN;
    uint64_t rise_ms = pace->ceiling != 0 ? RISE_MS : START_MS;
    /* In sixteenths of the rise: three quarters of the ceiling at 0, all of it at 16. */
    uint64_t time = u64_min((now_ns - pace->fell_ns) / 1000000u * 16 / rise_ms, 4096);
    uint64_t rate = ceiling / 1024 * (768 + time * time);

    pace->rate = u64_min(u64_max(rate, RATE_MIN), pace->rate_max);
    return pace->rate;
}

/* Its place, or that of the one heard longest ago. */
static struct pace_peer *peer_of(struct pace *pace, struct uuid node)
{
    struct pace_peer *oldest = &pace->peers[0];

    for (uint32_t i = 0; i < PACE_PEERS; i++) {
        if (uuid_equal(pace->peers[i].node, node))
            return &pace->peers[i];
        if (pace->peers[i].heard_ns < oldest->heard_ns)
            oldest = &pace->peers[i];
    }
    return oldest;
}

void pace_on_piece(struct pace *pace, struct uuid node, int64_t delay_ns, uint64_t now_ns)
{
    struct pace_peer *peer = peer_of(pace, node);
    uint64_t least_ns = peer->least_ns + (now_ns - peer->heard_ns) / DRIFT_PARTS;
    uint64_t queue_ns = (uint64_t)delay_ns - least_ns; /* a new least one is a huge number */

    if (queue_ns > RESTART_NS || !uuid_equal(peer->node, node)) {
        least_ns = (uint64_t)delay_ns;
        queue_ns = 0;
    }
    *peer = (struct pace_peer){ node, least_ns, now_ns };
    bool is_late = queue_ns > QUEUE_NS && now_ns - pace->fell_ns >= SETTLE_NS;
    pace->late_count = is_late ? pace->late_count + 1 : 0;
    if (pace->late_count < LATE_PIECES)
        return;
    pace->late_count = 0;
    pace->ceiling = pace->rate;
    pace->fell_ns = now_ns;
}
