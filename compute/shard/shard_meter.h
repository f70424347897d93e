/* A shard's meter, as its node sees it. */
#pragma once

#include "compute/shard/shard.h"
#include "net/proto/bill.h"
#include "net/proto/quota.h"

/* By what usage is counted from now on. Until it is told nothing is metered. */
void shard_meter_rules(struct shard *shard, const struct capacity *capacity);
/* What it carried in one of the last seconds. */
struct quota_load shard_meter_load(const struct shard *shard, uint64_t second);
/* All hours before this second are closed: later seconds are kept for their peaks. */
void shard_meter_settled(struct shard *shard, uint64_t second);
/* Adds a CUT and its SECONDs; the shard serves. It writes nothing. */
void shard_meter_cut(struct shard *shard, const struct bill_ask *ask, struct bill_buffer *out);
