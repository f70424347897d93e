/* Core. How much an instance may store. Sizes are of one copy, as in the bill. */
#pragma once

#include "net/proto/meta_rpc.h"

/* What fits on nodes with these backends, each byte on `replicas` of them or on all that there are.
 * The largest space comes first. */
uint64_t space_rule_fits(const uint64_t *space_bytes, uint32_t count, uint32_t replicas);
/* Its own limit, or half of what fits while other instances store something. 0: none. */
uint64_t space_rule_limit(
    const struct meta_instance *instance, uint64_t fits_bytes, uint64_t others_bytes);
bool space_rule_is_full(
    const struct meta_instance *instance, uint64_t stored_bytes, uint64_t limit_bytes);
