/* See index_page.h. */
#include "compute/shard/core/state/index_page.h"

#include "base/assert.h"

#define PAGE_BYTES_MAX (16 + INDEX_PAGE_ENTRIES_MAX * QUEUE_INDEX_LINKED_BYTES_MAX)
#define AIM_BYTES_MAX  (RECORD_PAGES_BYTES_MAX - PAGE_BYTES_MAX - 2 * (INDEX_PAGES_MAX + 1))

static_assert(RECORD_PAGES_BYTES_MAX <= UINT16_MAX + 1, "the directory reaches each page");

void index_page_begin(struct index_page_writer *writer, uint8_t *buffer, size_t aim_bytes)
{
    writer->count = 0;
    writer->out = writer_make(buffer, RECORD_PAGES_BYTES_MAX);
    writer->aim_bytes = u64_min(aim_bytes, AIM_BYTES_MAX);
}

bool index_page_add(struct index_page_writer *writer, struct topic_id topic, uint32_t queue,
    const struct queue_index_entry *entries, uint32_t count)
{
    ASSERT(count >= 2);
    ASSERT(count <= INDEX_PAGE_ENTRIES_MAX);
    if (writer->count == INDEX_PAGES_MAX || writer->out.used_bytes > writer->aim_bytes)
        return false;
    writer->ats[writer->count++] = (uint16_t)writer->out.used_bytes;
    writer_varint(&writer->out, topic.value);
    writer_varint(&writer->out, queue);
    writer_varint(&writer->out, count);
    queue_index_entries_encode(&writer->out, entries, count, true);
    return true;
}

struct bytes index_page_end(struct index_page_writer *writer)
{
    for (uint32_t i = 0; i < writer->count; i++)
        writer_u16_le(&writer->out, writer->ats[i]);
    writer_u16_le(&writer->out, (uint16_t)writer->count);
    ASSERT(!writer->out.failed);
    return writer_slice(&writer->out);
}

/* The number at that distance from the end. */
static uint32_t u16_back(struct bytes content, size_t distance)
{
    const uint8_t *at = content.base + content.size_bytes - 2 * distance;

    return at[0] | (uint32_t)at[1] << 8;
}

enum status index_page_count(struct bytes content, uint32_t *out)
{
    if (content.size_bytes < 2)
        return STATUS_INVALID;
    *out = u16_back(content, 1);
    return 2 * ((size_t)*out + 1) <= content.size_bytes ? STATUS_OK : STATUS_INVALID;
}

/* All but the entries, at which *in is then. */
static enum status head_decode(
    struct bytes content, uint32_t number, struct reader *in, struct index_page *out)
{
    size_t directory_count = (size_t)u16_back(content, 1) + 1;
    size_t end = content.size_bytes - 2 * directory_count;
    size_t at = u16_back(content, directory_count - number);
    uint64_t queue, count;

    if (at > end)
        return STATUS_INVALID;
    *in = (struct reader){ bytes_make(content.base + at, end - at) };
    TRY(reader_varint(in, &out->topic.value));
    TRY(reader_varint(in, &queue));
    TRY(reader_varint(in, &count));
    if (queue > UINT32_MAX || count < 2 || count > INDEX_PAGE_ENTRIES_MAX)
        return STATUS_INVALID;
    out->queue = (uint32_t)queue;
    out->count = (uint32_t)count;
    return STATUS_OK;
}

enum status index_page_decode(struct bytes content, uint32_t number, struct index_page *out)
{
    struct reader in;

    TRY(head_decode(content, number, &in, out));
    return queue_index_entries_decode(&in, out->entries, out->count, true);
}

static enum status content_of(const struct raw_block *block, struct bytes *out)
{
    struct reader in = { bytes_make(block->raw, block->raw_bytes) };
    struct record_frame frame;
    struct record record;

    do
        TRY(record_next(&in, &frame));
    while (frame.type != RECORD_PAGES);
    TRY(record_decode(&frame, &record));
    *out = record.pages;
    return STATUS_OK;
}

static enum status search(struct bytes content, struct topic_id topic, uint32_t queue,
    uint64_t offset, struct index_page *out)
{
    uint32_t low = 0, high;

    TRY(index_page_count(content, &high));
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        struct reader in;
        uint64_t first;

        TRY(head_decode(content, middle, &in, out));
        TRY(reader_varint(&in, &first));
        bool is_same_queue = out->topic.value == topic.value && out->queue == queue;
        if (is_same_queue && first == offset)
            return index_page_decode(content, middle, out);
        if (is_same_queue                     ? first < offset
            : out->topic.value == topic.value ? out->queue < queue
                                              : out->topic.value < topic.value)
            low = middle + 1;
        else
            high = middle;
    }
    return STATUS_NOT_FOUND;
}

bool index_page_find(const struct raw_block *block, struct topic_id topic, uint32_t queue,
    uint64_t offset, struct index_page *out)
{
    struct bytes content;

    return content_of(block, &content) == STATUS_OK &&
           search(content, topic, queue, offset, out) == STATUS_OK;
}
