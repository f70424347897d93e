/* Core. The part of a topic's row that needs format 19, and that a copy takes from a TideMQ source:
 * who may use which of its queues (net/proto/growth.h), and its own retention. The shards of the
 * queues are not part of it, because each cluster places its queues itself. */
#pragma once

#include "net/proto/meta_rpc.h"

void mirror_growth_take(struct meta_topic *copy, const struct meta_topic *source);
/* A copy may know more than its source: the uses by its own consumers, and the initial queues of a
 * source that is too old to record them. The comparison ignores these. */
bool mirror_growth_differs(const struct meta_topic *copy, const struct meta_topic *source);
/* Turns a source's row into what a target before format 19 can store. The queues of classic
 * producers become the write queues, so that a selector keeps its queue after a switch. Returns
 * true if something is lost that an operator has set or that producers would notice. */
bool mirror_growth_remove(struct meta_topic *source);
