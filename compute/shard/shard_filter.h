/* A shard's part in its groups' filters, as its node sees it. */
#pragma once

#include "compute/shard/core/ops/core_filter.h"
#include "compute/shard/shard.h"

/* Calls core_filter_sweep() and core_member_sweep(), if the shard serves. It does not count as use,
 * so the shard may sleep. */
void shard_filter_sweep(struct shard *shard, const struct core_filter_hooks *hooks);
