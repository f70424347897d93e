/* A leader that cannot act for the cluster hands over to a voter that can. Every voter knows its
 * own abilities: whether its disk takes writes, and which nodes it hears (they send each voter a
 * copy of their renewal). The leader learns those of the others from its probes (voters_probe.c),
 * and fitness.h compares them. */
#pragma once

#include "base/base.h"

#define SUCCESSION_HUNG_NS     2000000000u  /* one write of the log takes so long: the disk hangs */
#define SUCCESSION_PATIENCE_NS 10000000000u /* a hand-over is waited for so long */

struct voters;

struct succession {
    uint64_t better_ns;              /* since then another voter would lead better; 0: none would */
    uint64_t looked_ns, batch_count; /* at the last turn */
    uint64_t writing_ns;             /* how long the log's current write has been seen to take */
    uint64_t is_disk_hung, is_handing_over; /* 0 or 1: they are metrics too */
};

/* In each turn of the voters. */
void succession_turn(struct voters *voters);
/* Of this voter, as enum voters_ability. */
uint8_t succession_abilities(const struct voters *voters);
/* True: another voter hears nodes that this leader needs and does not hear. Their silence is then
 * probably this leader's own fault, and it must not call them lost. `context` is the voters. */
bool succession_distrusts_silence(void *context);
