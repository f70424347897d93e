/* Gathers the facts about mirrors for `tidectl cluster health`. */
#pragma once

#include "meta/health/core/health.h"
#include "tools/admin/admin_meta.h"

/* Fills in facts->mirrors from the stored states. If a node's gauge shows a large lag, it also
 * calls the shards of every instance that has a following topic, and waits at most `limit_ms` for
 * each. Precondition: the facts have their instances and nodes. */
void health_mirrors_gather(struct admin_meta *meta, uint64_t limit_ms, struct health_facts *facts);
