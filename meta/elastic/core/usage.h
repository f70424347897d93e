/* Core: each instance's traffic, second by second, summed over the nodes that report it. The last
 * hour, in the leader's memory; seconds without traffic cost nothing. */
#pragma once

#include "base/mem.h"
#include "net/proto/quota.h"

#define USAGE_SECONDS 3600u

struct usage;

struct usage *usage_create(struct mem *mem);
void usage_destroy(struct usage *usage);
/* One node's part. What is not of the hour up to `now_second` is left out. */
void usage_add(struct usage *usage, const struct quota_second *part, uint64_t now_second);
/* Those of [first, end), in order; valid until the next change. */
struct quota_second *usage_seconds(const struct usage *usage, struct instance_id instance,
    uint64_t first, uint64_t end, uint32_t *count);
/* All that was added since its first second after an hour without traffic. */
struct usage_total {
    uint64_t sent, received, throttled_sent, throttled_received;
};
struct usage_total usage_total(const struct usage *usage, struct instance_id instance);
/* The oldest second to which a part was added since the last call; UINT64_MAX: none. */
uint64_t usage_take_changed(struct usage *usage, struct instance_id instance);
/* Forgets what is older than an hour, and what lies ahead because time was set back. */
void usage_expire(struct usage *usage, uint64_t now_second);
