/* A shard's meter, as its node sees it. */
#pragma once

#include "compute/shard/shard.h"
#include "net/proto/bill.h"

/* By what usage is counted from now on. Until it is told nothing is metered. */
void shard_meter_rules(struct shard *shard, const struct capacity *capacity);
/* Adds a CUT and its SECONDs; the shard serves. It writes nothing. */
void shard_meter_cut(struct shard *shard, const struct bill_ask *ask, struct bill_buffer *out);
