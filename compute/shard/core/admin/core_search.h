/* Core. The verb ASK_SEARCH is declared in core_ask.h. This is what other verbs share with it. */
#pragma once

#include "compute/shard/core/admin/core_ask.h"

/* Whether the group will not get the message at `offset` again. `lane` is its order_key(). */
bool core_search_is_done(
    const struct shard_core *core, const struct consumption *group, uint64_t offset, uint64_t lane);
