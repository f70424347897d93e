/* The fence is asked before the segment: an old owner of a deleted one hears FENCED. */
#include "storage/core/segment_rules.h"

#include "base/assert.h"

#define BLOCKS_MAX (APPEND_BYTES_MAX / BLOCK_HEADER_BYTES)

/* Fence holds; one owner per epoch. */
static enum status fence_check(
    const struct fence *fence, uint64_t epoch, const struct owner_id *owner)
{
    if (fence == NULL || epoch > fence->epoch)
        return STATUS_OK;
    if (epoch < fence->epoch)
        return STATUS_FENCED;
    if (!uuid_is_zero(fence->owner.node) && !owner_equal(fence->owner, *owner))
        return STATUS_COLLISION;
    return STATUS_OK;
}

/* All blocks of the part are whole, stand in order and are chained: what an owner sends is checked
 * once, here. A copy that has left blocks out has no chain there: the first one behind them is
 * proven by its own checksums, and by the segment and index in it (one history). */
static enum status blocks_check(
    const struct storage_append_part *part, const struct segment_limits *limits)
{
    bool is_behind_gap = limits->is_repair && part->first > 0 && part->chain_prev == 0;
    struct bytes rest = part->blocks;
    uint32_t chain = part->chain_prev;

    for (uint32_t i = 0; i < part->count; i++) {
        struct block_header header;
        size_t block_bytes;

        TRY(block_verify(rest, &header, &block_bytes));
        if (!segment_equal(header.segment, part->segment) || header.base != part->base)
            return STATUS_INVALID;
        if (header.index != part->first + i)
            return STATUS_INVALID;
        chain = i == 0 && is_behind_gap ? header.chain : block_chain(chain, &header);
        if (header.chain != chain)
            return STATUS_INVALID;
        if (block_bytes > limits->block_bytes_max)
            return STATUS_TOO_LARGE;
        rest = bytes_after(rest, block_bytes);
    }
    return rest.size_bytes == 0 ? STATUS_OK : STATUS_INVALID;
}

/* The part's blocks that are here already must be the same ones; *skip counts them. A chain stands
 * for all blocks before it, so one that is known answers for those below it whose rows are not in
 * memory; if the last one is not known, *wanted is the volume that has its row. */
static enum status overlap_check(const struct segment *segment,
    const struct storage_append_part *part, uint32_t *skip, struct bytes *rest,
    struct volume **wanted)
{
    *skip = 0;
    *rest = part->blocks;
    *wanted = NULL;
    while (*skip < part->count && part->first + *skip < segment->stored) {
        struct block_header header;
        uint64_t index = part->first + *skip;
        uint32_t chain;

        TRY(block_header_decode(*rest, &header));
        if (index >= segment->first) {
            enum status status = segment_find_chain(segment, index + 1, &chain, wanted);

            if (status == STATUS_CORRUPT)
                return status; /* lost: not to be counted as a copy */
            if (status == STATUS_OK && chain != header.chain)
                return STATUS_CONFLICT;
            if (status == STATUS_OK)
                *wanted = NULL;
        }
        size_t block_bytes = BLOCK_HEADER_BYTES + (size_t)header.payload_bytes;
        *rest = bytes_after(*rest, block_bytes);
        (*skip)++;
    }
    return *wanted == NULL ? STATUS_OK : STATUS_OVERLOAD;
}

static void blocks_push(
    struct segment_table *table, struct segment *segment, const struct segment_accepted *accepted)
{
    struct bytes rest = accepted->blocks;

    if (accepted->count == 0)
        return;
    ASSERT(accepted->first == segment->stored);
    for (uint32_t i = 0; i < accepted->count; i++) {
        struct block_header header;
        enum status status = block_header_decode(rest, &header);

        ASSERT(status == STATUS_OK); /* blocks_check() saw them a moment ago */
        size_t block_bytes = BLOCK_HEADER_BYTES + (size_t)header.payload_bytes;
        segment_push(table, segment, (uint32_t)block_bytes, header.chain);
        rest = bytes_after(rest, block_bytes);
    }
}

/* Where the part stands against what is stored here. One history: a block is taken only behind the
 * one that it is chained to. */
static enum status place_check(struct segment *segment, const struct storage_append_part *part,
    struct segment_accepted *accepted)
{
    uint64_t stored = segment == NULL ? 0 : segment->stored;
    uint32_t skip = 0;

    accepted->blocks = part->blocks;
    if (part->first > stored)
        return STATUS_GAP;
    if (part->count > 0 && segment != NULL) {
        if (segment->health != STORAGE_CLEAN && part->first != stored)
            return STATUS_GAP;
        TRY(overlap_check(segment, part, &skip, &accepted->blocks, &accepted->wanted));
    }
    accepted->first = part->first + skip;
    accepted->count = part->count - skip;
    if (accepted->count == 0)
        return STATUS_OK;
    /* Below the seal it is a copy that came late, and wanted. */
    if (segment != NULL && accepted->first + accepted->count > segment->sealed_length)
        return STATUS_SEALED;
    if (segment != NULL && stored + accepted->count - segment->first > SEGMENT_BLOCKS_MAX)
        return STATUS_SEALED; /* no boot would read more: the owner begins another one */
    uint32_t chain = segment == NULL ? 0 : segment_chain(segment, stored);
    return skip == 0 && part->chain_prev != chain ? STATUS_GAP : STATUS_OK;
}

/* Blocks of a sealed segment may come so late that it was deleted meanwhile: it stays deleted. */
static bool is_trimmed(const struct fence *fence, const struct storage_append_part *part)
{
    return fence != NULL && part->count > 0 &&
           part->base + part->first + part->count <= fence->trim;
}

/* A segment up to one that has moved is sealed. If it is not here, it may have been dropped here:
 * an owner that is late does not begin it again, and does not hear that it is empty. */
static bool is_moved(const struct fence *fence, struct segment_id id)
{
    return fence != NULL && (id.epoch < fence->moved.epoch ||
                                (id.epoch == fence->moved.epoch && id.seq <= fence->moved.seq));
}

enum status segment_rules_append(struct segment_table *table,
    const struct storage_append_part *part, const struct segment_limits *limits,
    struct segment_accepted *accepted)
{
    struct fence *fence = segment_table_fence(table, part->segment.shard);
    struct segment *segment = segment_table_find(table, part->segment);

    *accepted = (struct segment_accepted){ .segment = segment, .fence = fence };
    if (part->epoch < part->segment.epoch || part->count > BLOCKS_MAX)
        return STATUS_INVALID;
    /* Who recovers an earlier epoch's segment has fenced it first. */
    if (segment_rules_is_copy(part) && (fence == NULL || fence->epoch < part->epoch))
        return STATUS_INVALID;
    TRY(fence_check(fence, part->epoch, &part->owner));
    if ((segment == NULL || segment->is_deleted) && is_moved(fence, part->segment))
        return STATUS_SEALED; /* NOT_FOUND would say that the disk has lost it */
    if (segment == NULL && (part->replica_count == 0 || is_trimmed(fence, part)))
        return STATUS_NOT_FOUND;
    if (segment != NULL && (segment->is_deleted || segment->base != part->base))
        return segment->is_deleted ? STATUS_NOT_FOUND : STATUS_INVALID;
    if (limits->is_failed)
        return STATUS_IO;
    TRY(blocks_check(part, limits));
    if (segment != NULL)
        segment_settle_damage(segment);
    TRY(place_check(segment, part, accepted));
    if (accepted->count > 0 &&
        (segment_rules_is_copy(part) ? !limits->has_copy_space : limits->is_full))
        return STATUS_FULL;
    if (!limits->has_queue_space)
        return STATUS_OVERLOAD;
    if ((segment == NULL || fence == NULL) && !limits->has_segment_space)
        return STATUS_FULL; /* it lasts until some are trimmed: the owner tells its clients */

    if (segment == NULL) {
        segment = segment_table_add(
            table, part->segment, part->base, part->replica_count, part->replicas);
        if (table->is_unverified && part->lac > 0)
            segment->health = STORAGE_LIMBO; /* it was written to before: by us, perhaps */
    }
    accepted->segment = segment;
    accepted->fence = segment_table_raise(table, part->segment.shard, part->epoch, part->owner);
    blocks_push(table, segment, accepted);
    segment->lac = u64_max(segment->lac, part->lac);
    return STATUS_OK;
}

enum status segment_rules_fence(struct segment_table *table, const struct storage_fence_part *part,
    const struct segment_limits *limits, struct segment_accepted *accepted)
{
    struct fence *fence = segment_table_fence(table, part->shard);
    struct segment *segment = part->has_segment ? segment_table_find(table, part->segment) : NULL;

    *accepted = (struct segment_accepted){ .segment = segment, .fence = fence };
    if (part->epoch == 0 || uuid_is_zero(part->owner.node))
        return STATUS_INVALID;
    if (part->has_segment && part->segment.epoch > part->epoch)
        return STATUS_INVALID;
    TRY(fence_check(fence, part->epoch, &part->owner));
    if (limits->is_failed)
        return STATUS_IO;
    if (segment != NULL ? segment->is_deleted : part->has_segment && is_moved(fence, part->segment))
        return STATUS_NOT_FOUND;
    if (segment != NULL && segment->base != part->base)
        return STATUS_INVALID;
    if ((segment == NULL || fence == NULL) && !limits->has_table_space)
        return STATUS_OVERLOAD;
    if (segment == NULL && part->has_segment) {
        segment = segment_table_add(
            table, part->segment, part->base, part->replica_count, part->replicas);
        if (table->is_unverified)
            segment->health = STORAGE_LIMBO; /* unknown is not absent */
    }
    accepted->segment = segment;
    accepted->fence = segment_table_raise(table, part->shard, part->epoch, part->owner);
    return STATUS_OK;
}

bool segment_rules_seal(struct segment *segment, uint64_t length, uint64_t index, bool *is_short)
{
    *is_short = false;
    if (segment->sealed_length != SEGMENT_OPEN && index <= segment->seal_index)
        return false;
    /* An accepted loss seals a segment at its first corrupt block. If that seal were ignored, the
     * segment would stay open and corrupt until the retention ends. */
    bool ends_at_damage =
        segment->health == STORAGE_CORRUPT && segment_valid_length(segment) <= length;
    if (length < segment->lac && !ends_at_damage) { /* deleted only by trim */
        *is_short = true;
        return false;
    }
    segment->sealed_length = length;
    segment->seal_index = index;
    segment->is_seal_recorded = false;
    segment->is_cut = false; /* remembered until it is sealed */
    segment_settle_seal(segment);
    return true;
}
