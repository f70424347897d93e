/* Core. Tag lists tell which blocks of a run (log_index.h) hold which tags, so that a consumer with
 * a tag filter need not load the other blocks. core_tags.h writes and uses them.
 *
 * Only the owner collects tags, from the first INDEX that it writes. The collection is therefore no
 * part of a checkpoint, and a replay does not pay for it. A TAGS record is a hint (hint.h)
 * with this payload:
 *
 *   payload  first_position section...
 *   section  topic queue end_offset size:u32 common_count hash:u16... block...
 *   block    position_step offset_step count hash:u16...
 *
 * A section covers all messages of its queue from the block at `first_position` up to the record.
 * `end_offset` is the offset behind them, and `size` counts the bytes that follow in the section.
 * A common tag is in most blocks, so it is stated once. Each other tag is listed with every block
 * that has it. A block's offset is that of its first message with such a tag. Steps count from the
 * block before, and at first from `first_position` and 0. Messages without a tag are not listed. */
#pragma once

#include "base/mem.h"
#include "net/proto/record.h"

/* A queue with fewer messages in a run gets no section: its blocks cost little more than a list. */
#define TAG_LIST_MESSAGES_MIN 8u
#define TAG_LIST_WANTED_MAX   64u

struct shard_state;
struct shard_queue;

/* The hashes of the tags that a reader wants. */
struct tag_wanted {
    uint32_t count;
    uint16_t hashes[TAG_LIST_WANTED_MAX];
};

struct tag_block {
    uint64_t position, offset;
};

/* A cursor in one queue's section. */
struct tag_section {
    struct topic_id topic;
    uint64_t queue, end_offset;
    struct reader rest;
    struct tag_block block; /* the one that was read last */
};

/* Hashes are on disk, so their computation never changes. */
uint16_t tag_list_hash(struct bytes tag);

/* Notes a message with a tag. Precondition: state->tags.is_on. */
void tag_list_add(struct shard_state *state, struct shard_queue *queue,
    const struct record_message *message, uint64_t position);
/* Frees the tags of one queue. */
void tag_list_drop(struct shard_state *state, struct shard_queue *queue);
/* Writes the payload of the open run. Returns false if it has no section. A section that does not
 * fit into `out` is left out. */
bool tag_list_encode(const struct shard_state *state, struct writer *out);
/* Begins to collect for the run that starts with the block at `position`. */
void tag_list_restart(struct shard_state *state, uint64_t position);
/* Folds a TAGS record behind a gap in the log: no offset that it covers is given out again.
 * Otherwise the list would describe other messages than those that have these offsets now. */
void tag_list_mend(struct shard_state *state, struct bytes content);

/* Finds a queue's section, and puts its cursor before the blocks from `from.offset` on. NOT_FOUND:
 * no section covers `from.position`, or a wanted tag is common.
 * INVALID: the payload is malformed. */
MUST_USE enum status tag_list_find(struct reader payload, const struct shard_queue *queue,
    struct tag_block from, const struct tag_wanted *wanted, struct tag_section *out);
/* Moves to the next block from `position` on that has a wanted tag. END: there is none. INVALID. */
MUST_USE enum status tag_list_next(
    struct tag_section *section, uint64_t position, const struct tag_wanted *wanted);
