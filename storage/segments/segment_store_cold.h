/* The segment store's side of cold segments. It keeps each segment's upload, stores it in the
 * journal as a *locator*, and drops the local blocks. storage/cold/ decides when.
 *
 * To the rest of the store, a dropped segment looks as if all its blocks were trimmed. */
#pragma once

#include "storage/segments/segment_store.h"

/* Takes the upload from any version of a sealed segment's row. An older one changes nothing. */
void segment_store_cold_on_row(struct segment_store *store, const struct meta_segment *row);
/* Returns true if the segment is released, and no damage of its upload is known. */
bool segment_store_cold_is_droppable(
    const struct segment_store *store, const struct segment *segment);

enum cold_verdict { COLD_KEEP, COLD_NEEDS_READ, COLD_NEEDS_LISTING, COLD_MAY_GO };

/* The one rule for giving up a copy that no other disk replaces. A drop asks it. So does a new
 * replica that would take only the locator, because the replica before it then deletes its blocks.
 * That covers drains, replacements, repairs and rebalancing. `is_evicted` overrides keep-local. */
enum cold_verdict segment_store_cold_judge(
    const struct segment_store *store, const struct segment *segment, bool is_evicted);

/* A replica without blocks asks the other replicas for theirs. This sums up their responses. */
enum cold_peers {
    COLD_PEERS_UNKNOWN, /* also: one of them may have blocks */
    COLD_PEERS_AWAY,
    COLD_PEERS_SOME_AWAY, /* The others have no blocks. */
    COLD_PEERS_EMPTY,
};

/* Takes note of those answers. Returns true if repair need not download the blocks. */
bool segment_store_cold_on_peers(
    struct segment_store *store, struct segment_id id, enum cold_peers peers);
/* Returns true if the segment is in the bucket, and this disk has none of its blocks. */
bool segment_store_cold_is_empty(const struct segment *segment);

/* Writes the locator if that is due. Returns true if it is durable, and the segment is at rest. */
bool segment_store_cold_record(struct segment_store *store, struct segment *segment);
/* Takes the next step of a drop. Call it until segment_is_dropped(), while that is allowed. */
void segment_store_cold_drop(struct segment_store *store, struct segment *segment);
/* Turns a dropped segment into an empty one, which repair then fills. */
void segment_store_cold_renew(struct segment_store *store, struct segment *segment);
/* Returns the segment if the bucket has that block, and the block is not trimmed. */
struct segment *segment_store_cold_find(
    struct segment_store *store, struct segment_id id, uint64_t index);
