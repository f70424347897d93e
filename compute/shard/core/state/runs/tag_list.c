/* See tag_list.h. A send only appends to an array. All other work is done once for each run. */
#include "compute/shard/core/state/runs/tag_list.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "compute/shard/core/state/runs/hint.h"
#include "compute/shard/core/state/shard_state.h"

#define CAPACITY_FIRST 16u
#define ENTRIES_MAX    (1u << 16) /* of one queue in one run */
#define IDLE_RUNS_MAX  64u        /* a queue without a tag for longer gets no more sections */
#define TALLY_SLOTS    256u

struct tag_entry {
    uint32_t offset;   /* from first_offset */
    uint16_t position; /* from the run's first block */
    uint16_t hash;
};

struct tag_queue {
    uint64_t first_offset; /* in this run; in the queue's first run, of its first tag */
    uint32_t count, capacity;
    uint32_t idle_count; /* runs in a row without a tag */
    bool is_incomplete;  /* an entry did not fit, so this run gets no section */
    struct tag_entry *entries;
};

/* A slot belongs to the first hash that comes to it. Another hash is never taken for common, which
 * only makes the list longer. */
struct tally {
    uint16_t hashes[TALLY_SLOTS];
    uint32_t block_counts[TALLY_SLOTS];
    uint32_t block_ends[TALLY_SLOTS]; /* 1 + the position at which the slot was last counted */
    uint32_t common_min;              /* a tag in so many blocks is common */
};

uint16_t tag_list_hash(struct bytes tag)
{
    return (uint16_t)checksum_xxh3(tag);
}

/* ---- collecting ------------------------------------------------------------------------------ */

void tag_list_add(struct shard_state *state, struct shard_queue *queue,
    const struct record_message *message, uint64_t position)
{
    struct tag_queue *tags = queue->tags;

    if (tags == NULL) {
        ASSERT(state->tags.is_on);
        if (queue->queue >= LITE_QUEUE_FIRST || topic_is_half(queue->topic))
            return;
        tags = queue->tags = (struct tag_queue *)mem_alloc(state->mem, sizeof(*tags));
        tags->first_offset = message->offset;
        state->tags.queue_count++;
    }
    uint64_t offset = message->offset - tags->first_offset;
    uint64_t step = position - state->tags.first_position;
    if (offset > UINT32_MAX || step > UINT16_MAX || tags->count == ENTRIES_MAX) {
        tags->is_incomplete = true;
        return;
    }
    if (tags->count == tags->capacity) {
        ASSERT(tags->capacity < ENTRIES_MAX);
        tags->capacity = u32_max(2 * tags->capacity, CAPACITY_FIRST);
        tags->entries = (struct tag_entry *)mem_realloc(
            state->mem, tags->entries, tags->capacity * sizeof(*tags->entries));
    }
    tags->entries[tags->count++] =
        (struct tag_entry){ (uint32_t)offset, (uint16_t)step, tag_list_hash(message->tag) };
}

void tag_list_drop(struct shard_state *state, struct shard_queue *queue)
{
    if (queue->tags == NULL)
        return;
    ASSERT(state->tags.queue_count > 0);
    mem_free(state->mem, queue->tags->entries);
    mem_free(state->mem, queue->tags);
    queue->tags = NULL;
    state->tags.queue_count--;
}

void tag_list_restart(struct shard_state *state, uint64_t position)
{
    state->tags.is_on = true;
    state->tags.first_position = position;
    for (uint32_t i = 0; i < state->queue_count && state->tags.queue_count > 0; i++) {
        struct shard_queue *queue = state->queues[i];
        struct tag_queue *tags = queue->tags;

        if (tags == NULL)
            continue;
        uint32_t idle_count = tags->count == 0 ? tags->idle_count + 1 : 0;
        mem_free(state->mem, tags->entries);
        *tags = (struct tag_queue){ .first_offset = queue->next_offset, .idle_count = idle_count };
        if (idle_count > IDLE_RUNS_MAX)
            tag_list_drop(state, queue);
    }
}

/* ---- writing --------------------------------------------------------------------------------- */

static void tally_count(struct tally *tally, const struct tag_queue *tags, uint64_t message_count)
{
    uint64_t block_count = 0;

    memset(tally, 0, sizeof(*tally));
    for (uint32_t i = 0; i < tags->count; i++) {
        const struct tag_entry *entry = &tags->entries[i];
        uint32_t slot = entry->hash % TALLY_SLOTS;

        block_count += i == 0 || entry->position != entry[-1].position;
        if (tally->block_counts[slot] == 0)
            tally->hashes[slot] = entry->hash;
        if (tally->hashes[slot] == entry->hash && tally->block_ends[slot] <= entry->position) {
            tally->block_ends[slot] = entry->position + 1u;
            tally->block_counts[slot]++;
        }
    }
    /* Blocks without any tag were not seen, so estimate them by the share of tagged messages. */
    block_count = block_count * message_count / u32_max(tags->count, 1);
    tally->common_min = (uint32_t)u64_min(block_count / 2 + 1, UINT32_MAX);
}

static bool is_common(const struct tally *tally, uint16_t hash)
{
    uint32_t slot = hash % TALLY_SLOTS;

    return tally->hashes[slot] == hash && tally->block_counts[slot] >= tally->common_min;
}

static void common_encode(struct writer *out, const struct tally *tally)
{
    uint32_t count = 0;

    for (uint32_t slot = 0; slot < TALLY_SLOTS; slot++)
        count += tally->block_counts[slot] >= tally->common_min;
    writer_varint(out, count);
    for (uint32_t slot = 0; slot < TALLY_SLOTS && count > 0; slot++) {
        if (tally->block_counts[slot] >= tally->common_min)
            writer_u16_le(out, tally->hashes[slot]);
    }
}

/* Writes the entries of one block, and makes it the `last` if it has a tag that is not common. */
static void block_encode(struct writer *out, const struct tally *tally, uint64_t first_offset,
    const struct tag_entry *entries, uint32_t count, struct tag_block *last)
{
    uint32_t first = 0, listed_count = 0;

    ASSERT(count > 0);
    while (first < count && is_common(tally, entries[first].hash))
        first++;
    if (first == count)
        return;
    const struct tag_block block = { entries[0].position, first_offset + entries[first].offset };
    writer_varint(out, block.position - last->position);
    writer_varint(out, block.offset - last->offset);
    *last = block;
    /* A producer's batch often has one tag, so a repeated hash is written once. */
    for (uint32_t i = first; i < count; i++)
        listed_count += !is_common(tally, entries[i].hash) &&
                        (i == first || entries[i].hash != entries[i - 1].hash);
    writer_varint(out, listed_count);
    for (uint32_t i = first; i < count; i++) {
        if (!is_common(tally, entries[i].hash) &&
            (i == first || entries[i].hash != entries[i - 1].hash))
            writer_u16_le(out, entries[i].hash);
    }
}

static void section_encode(struct writer *out, const struct shard_queue *queue)
{
    const struct tag_queue *tags = queue->tags;
    struct tag_block last = { 0 };
    struct tally tally;

    ASSERT(!tags->is_incomplete);
    ASSERT(tags->count <= tags->capacity);
    tally_count(&tally, tags, queue->next_offset - tags->first_offset);
    writer_varint(out, queue->topic.value);
    writer_varint(out, queue->queue);
    writer_varint(out, queue->next_offset);
    size_t size_at = out->used_bytes;
    writer_u32_le(out, 0);
    common_encode(out, &tally);
    for (uint32_t first = 0, end = 0; first < tags->count && !out->failed; first = end) {
        while (end < tags->count && tags->entries[end].position == tags->entries[first].position)
            end++;
        block_encode(out, &tally, tags->first_offset, tags->entries + first, end - first, &last);
    }
    writer_patch_u32_le(out, size_at, (uint32_t)(out->used_bytes - size_at - sizeof(uint32_t)));
}

bool tag_list_encode(const struct shard_state *state, struct writer *out)
{
    bool has_section = false;

    writer_varint(out, state->tags.first_position);
    for (uint32_t i = 0; i < state->queue_count; i++) {
        const struct shard_queue *queue = state->queues[i];
        struct writer attempt = *out;

        if (queue->tags == NULL || queue->tags->is_incomplete ||
            queue->next_offset - queue->tags->first_offset < TAG_LIST_MESSAGES_MIN)
            continue;
        section_encode(&attempt, queue);
        if (attempt.failed)
            continue;
        *out = attempt;
        has_section = true;
    }
    return has_section;
}

/* ---- reading --------------------------------------------------------------------------------- */

static enum status section_decode(struct reader *in, struct tag_section *out)
{
    uint32_t size_bytes;

    if (reader_left(in) == 0)
        return STATUS_NOT_FOUND;
    TRY(reader_varint(in, &out->topic.value));
    TRY(reader_varint(in, &out->queue));
    TRY(reader_varint(in, &out->end_offset));
    TRY(reader_u32_le(in, &size_bytes));
    TRY(reader_bytes(in, size_bytes, &out->rest.rest));
    return out->end_offset < QUEUE_OFFSET_MAX && out->queue <= UINT32_MAX ? STATUS_OK
                                                                          : STATUS_INVALID;
}

static enum status hashes_decode(struct reader *in, struct bytes *out)
{
    uint64_t count;

    TRY(reader_varint(in, &count));
    return count > ENTRIES_MAX ? STATUS_INVALID
                               : reader_bytes(in, (size_t)count * sizeof(uint16_t), out);
}

static bool has_wanted(struct bytes hashes, const struct tag_wanted *wanted)
{
    for (size_t at = 0; at < hashes.size_bytes; at += sizeof(uint16_t)) {
        uint16_t hash = (uint16_t)(hashes.base[at] | hashes.base[at + 1] << 8);

        for (uint32_t i = 0; i < wanted->count; i++) {
            if (wanted->hashes[i] == hash)
                return true;
        }
    }
    return false;
}

void tag_list_mend(struct shard_state *state, struct bytes content)
{
    struct reader payload;
    struct tag_section section;
    uint64_t first_position;

    if (hint_open(content, &payload) != STATUS_OK ||
        reader_varint(&payload, &first_position) != STATUS_OK)
        return;
    while (section_decode(&payload, &section) == STATUS_OK) {
        struct shard_queue *queue =
            shard_state_queue(state, section.topic, (uint32_t)section.queue);

        if (queue != NULL)
            queue->next_offset = u64_max(queue->next_offset, section.end_offset);
    }
}

static enum status block_decode(struct tag_section *section, struct bytes *hashes)
{
    struct tag_block *block = &section->block;
    uint64_t position_step, offset_step;

    if (reader_left(&section->rest) == 0)
        return STATUS_END;
    TRY(reader_varint(&section->rest, &position_step));
    TRY(reader_varint(&section->rest, &offset_step));
    if (position_step > UINT64_MAX - block->position ||
        offset_step >= section->end_offset - block->offset)
        return STATUS_INVALID;
    block->position += position_step;
    block->offset += offset_step;
    return hashes_decode(&section->rest, hashes);
}

enum status tag_list_find(struct reader payload, const struct shard_queue *queue,
    struct tag_block from, const struct tag_wanted *wanted, struct tag_section *out)
{
    struct tag_section section = { 0 };
    struct bytes hashes;

    ASSERT(wanted->count <= TAG_LIST_WANTED_MAX);
    TRY(reader_varint(&payload, &section.block.position));
    if (from.position < section.block.position)
        return STATUS_NOT_FOUND;
    do {
        TRY(section_decode(&payload, &section));
    } while (section.topic.value != queue->topic.value || section.queue != queue->queue);
    if (section.end_offset > queue->next_offset)
        return STATUS_INVALID;
    TRY(hashes_decode(&section.rest, &hashes));
    if (has_wanted(hashes, wanted))
        return STATUS_NOT_FOUND;
    *out = section;
    /* Of the blocks that begin at or before the offset, only the last one can still matter. */
    for (struct tag_section before = section;
        block_decode(&section, &hashes) == STATUS_OK && section.block.offset <= from.offset;
        before = section)
        *out = before;
    return STATUS_OK;
}

enum status tag_list_next(
    struct tag_section *section, uint64_t position, const struct tag_wanted *wanted)
{
    struct bytes hashes;

    do {
        TRY(block_decode(section, &hashes));
    } while (section->block.position < position || !has_wanted(hashes, wanted));
    return STATUS_OK;
}
