/* Finds the instances whose mirror is behind, for `tidectl cluster health`. */
#pragma once

#include "meta/health/core/health.h"
#include "tools/admin/admin_meta.h"

/* Fills in facts->mirrors. It calls the shards of every instance that has a following topic, and
 * waits at most `limit_ms` for each instance. Precondition: the facts have their instances. */
void health_mirrors_gather(struct admin_meta *meta, uint64_t limit_ms, struct health_facts *facts);
