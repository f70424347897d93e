/* Core. Marks dead letters as handled, and tells which are (net/proto/handled.h). */
#pragma once

#include "compute/shard/core/ops/core_ask.h"
#include "net/proto/handled.h"

/* Returns true if the letter at `offset` is handled. */
bool core_handled_has(const struct shard_queue *letters, uint64_t offset);
/* Marks those offsets of `word` that are stored and not handled yet. Returns false if the bitmap is
 * full. Precondition: the cluster has HANDLED_FORMAT. */
bool core_handled_mark(
    struct shard_core *core, const struct shard_queue *letters, struct handled_word word);
/* A trim can take some letters behind a queue's min_offset. No list shows them, so a user cannot
 * name them, and they would stay in the count. This marks them. Returns OK or AGAIN. *position is 0
 * at first, and is kept between the calls. */
MUST_USE enum status core_handled_mark_trimmed(struct shard_core *core, struct ask_work *work,
    const struct shard_queue *letters, uint64_t *position);

static inline uint64_t core_handled_count(const struct shard_queue *letters)
{
    return letters->handled == NULL ? 0 : letters->handled->count;
}
