/* A filter between nodes; filter.h has the layout. An expression travels as its text, so there is
 * one reader of expressions, whoever sends them. */
#include "base/assert.h"
#include "base/checksum.h"
#include "net/proto/filter_private.h"

#define HAS_PARTS     0xFFFFu /* in place of a count of tags */
#define PART_TAGS     (1u << 0)
#define PART_SQL      (1u << 1)
#define PART_PRIORITY (1u << 2)
#define PART_LITE     (1u << 3)
#define PARTS_ALL     (PART_TAGS | PART_SQL | PART_PRIORITY | PART_LITE)
#define FIXED_BYTES   24
#define TAG_COST      8 /* of one comparison, in the units of filter_test() */

uint64_t filter_id(const struct filter *filter)
{
    uint64_t id = filter->sql == NULL ? 0 : checksum_xxh3_seeded(filter->sql->text, 1);

    for (uint32_t i = 0; i < filter->tag_count; i++)
        id += checksum_xxh3(filter->tags[i]);
    return filter_takes_all(filter) ? 0 : u64_max(id, 1);
}

void filter_memo_clear(struct filter_memo *memo, const struct filter *filter)
{
    if (filter->sql != NULL)
        memset(memo->results, 0, filter->sql->term_count);
}

enum filter_verdict filter_test(const struct filter *filter, const struct record_message *message,
    int64_t *budget, struct filter_memo *memo)
{
    bool has_tag = filter->tag_count == 0;

    *budget -= (int64_t)filter->tag_count * TAG_COST;
    if (memo == NULL && *budget < 0)
        return FILTER_PAUSED;
    for (uint32_t i = 0; i < filter->tag_count && message->has_tag && !has_tag; i++)
        has_tag = bytes_equal(filter->tags[i], message->tag);
    if (!has_tag)
        return FILTER_MISS;
    return filter->sql == NULL ? FILTER_MATCH : filter_sql_test(filter->sql, message, budget, memo);
}

static size_t texts_bytes(const struct bytes *texts, uint32_t count)
{
    size_t size_bytes = 0;

    for (uint32_t i = 0; i < count; i++)
        size_bytes += 2 + texts[i].size_bytes;
    return size_bytes;
}

static void text_write(struct writer *out, struct bytes text)
{
    ASSERT(text.size_bytes <= UINT16_MAX);
    writer_u16_le(out, (uint16_t)text.size_bytes);
    writer_bytes(out, text);
}

static void texts_write(struct writer *out, const struct bytes *texts, uint32_t count)
{
    writer_u16_le(out, (uint16_t)count);
    for (uint32_t i = 0; i < count; i++)
        text_write(out, texts[i]);
}

static enum status text_read(struct reader *in, struct bytes *out)
{
    uint16_t size_bytes;

    TRY(reader_u16_le(in, &size_bytes));
    return reader_bytes(in, size_bytes, out);
}

static enum status texts_read(struct reader *in, struct arena *arena, uint32_t count_max,
    const struct bytes **texts, uint32_t *count)
{
    struct bytes *list = NULL;
    uint16_t found;

    TRY(reader_u16_le(in, &found));
    if (found > count_max || found > reader_left(in))
        return STATUS_INVALID;
    if (found > 0)
        list = (struct bytes *)arena_alloc(arena, found * sizeof(*list));
    if (found > 0 && list == NULL)
        return STATUS_OVERLOAD;
    for (uint16_t i = 0; i < found; i++)
        TRY(text_read(in, &list[i]));
    *texts = list;
    *count = found;
    return STATUS_OK;
}

size_t filter_bytes(const struct filter *filter)
{
    return FIXED_BYTES + texts_bytes(filter->tags, filter->tag_count) +
           (filter->sql == NULL ? 0 : filter->sql->text.size_bytes);
}

/* 0: tags alone, in the form that earlier formats have. */
static unsigned parts_of(const struct filter *filter)
{
    unsigned parts = (filter->sql != NULL ? PART_SQL : 0) |
                     (filter->is_by_priority ? PART_PRIORITY : 0) |
                     (filter->lite_client != 0 ? PART_LITE : 0);

    return parts != 0 && filter->tag_count > 0 ? parts | PART_TAGS : parts;
}

void filter_encode(struct writer *out, const struct filter *filter)
{
    unsigned parts = parts_of(filter);

    ASSERT(filter->tag_count <= FILTER_TAGS_MAX);
    if (parts != 0) {
        writer_u16_le(out, HAS_PARTS);
        writer_u8(out, (uint8_t)parts);
    }
    if (parts == 0 || filter->tag_count > 0)
        texts_write(out, filter->tags, filter->tag_count);
    if (filter->sql != NULL)
        text_write(out, filter->sql->text);
    if (filter->is_by_priority)
        writer_u16_le(out, filter->priority_min);
    if (filter->lite_client != 0)
        writer_u64_le(out, filter->lite_client);
}

enum status filter_decode(struct reader *in, struct arena *arena, struct filter *out)
{
    struct filter filter = { 0 };
    struct reader ahead = *in;
    uint8_t parts = PART_TAGS;
    uint16_t first;

    TRY(reader_u16_le(&ahead, &first));
    if (first == HAS_PARTS) {
        TRY(reader_u8(&ahead, &parts));
        *in = ahead;
    }
    if ((parts & ~PARTS_ALL) != 0)
        return STATUS_INVALID;
    if ((parts & PART_TAGS) != 0)
        TRY(texts_read(in, arena, FILTER_TAGS_MAX, &filter.tags, &filter.tag_count));
    if ((parts & PART_SQL) != 0) {
        char sentence[FILTER_SENTENCE_BYTES];
        struct bytes text;

        TRY(text_read(in, &text));
        TRY(filter_sql_compile(text, arena, &filter.sql, sentence));
    }
    filter.is_by_priority = (parts & PART_PRIORITY) != 0;
    if (filter.is_by_priority)
        TRY(reader_u16_le(in, &filter.priority_min));
    if ((parts & PART_LITE) != 0)
        TRY(reader_u64_le(in, &filter.lite_client));
    if (first == HAS_PARTS && (parts == 0 || parts != parts_of(&filter)))
        return STATUS_INVALID; /* a filter has one encoding */
    *out = filter;
    return STATUS_OK;
}

/* Keeps space for the "..." behind a text that is cut. False: it was cut. */
static bool describe_part(struct writer *out, struct bytes text)
{
    const struct bytes dots = BYTES_LITERAL("...");
    size_t left_bytes =
        out->size_bytes - u64_min(out->size_bytes, out->used_bytes + dots.size_bytes);

    if (text.size_bytes <= left_bytes) {
        writer_bytes(out, text);
        return true;
    }
    while (left_bytes > 0 && (text.base[left_bytes] & 0xC0) == 0x80) /* inside a UTF-8 sequence */
        left_bytes--;
    writer_bytes(out, bytes_make(text.base, left_bytes));
    writer_bytes(out, dots);
    return false;
}

bool filter_describe(struct bytes encoded, struct writer *out)
{
    struct reader in = { encoded };
    uint16_t count = 0;
    uint8_t parts = 0;
    struct bytes text;

    if (reader_u16_le(&in, &count) == STATUS_OK && count == HAS_PARTS &&
        reader_u8(&in, &parts) == STATUS_OK && parts == PART_SQL &&
        text_read(&in, &text) == STATUS_OK) {
        (void)describe_part(out, text);
        return true;
    }
    if (count == 0 || count == HAS_PARTS)
        (void)describe_part(out, count == 0 ? BYTES_LITERAL("*") : BYTES_LITERAL("?"));
    for (uint32_t i = 0; count != HAS_PARTS && i < count && text_read(&in, &text) == STATUS_OK;
        i++) {
        if ((i > 0 && !describe_part(out, BYTES_LITERAL(" || "))) || !describe_part(out, text))
            break;
    }
    return false;
}
