/* Core. What a shard's owner tells metrics of each topic's transactions and timers. What it has
 * done is counted when the record is written, and is not of the log: the next owner begins at 0. */
#pragma once

#include "net/proto/ids.h"

#define CORE_TALLY_TOPICS_MAX 4096u /* between two visits; further ones are not counted */

struct shard_core;

enum tally_figure {
    /* since the visit before */
    TALLY_COMMITS,
    TALLY_ROLLBACKS,
    TALLY_TIMERS_SET,
    TALLY_TIMERS_DUE,
    /* now */
    TALLY_HALVES,
    TALLY_TIMERS,
    TALLY_FIGURES
};

/* One more of the first four. */
void core_tally_add(struct shard_core *core, struct topic_id topic, enum tally_figure figure);
/* A figure may come in parts, which add up. */
typedef void (*core_tally_visit)(
    struct topic_id topic, enum tally_figure figure, uint64_t count, void *context);
void core_tally_each(struct shard_core *core, core_tally_visit visit, void *context);
