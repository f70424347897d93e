/* See log_index.h. Terms and filters are on disk: how they are computed never changes. Only the
 * size of a filter may, because a reader takes the size from the record. */
#include "compute/shard/core/state/log_index.h"

#include "base/assert.h"
#include "base/checksum.h"

#define CAPACITY_FIRST 64u
#define LINE_WORDS     8u
#define LINE_TERMS     10u /* 3.2 bytes for each: about one false match in 8,000 */
#define SPAN_BITS      3u  /* so many neighbours in a queue have one term */

static_assert(RECORD_FILTER_LINE_BYTES == LINE_WORDS * sizeof(uint32_t), "a line is its words");

void log_index_deinit(struct log_index *index, struct mem *mem)
{
    mem_free(mem, index->terms);
    *index = (struct log_index){ 0 };
}

/* ---- terms ----------------------------------------------------------------------------------- */

static uint64_t mix(uint64_t value)
{
    value *= UINT64_C(0x9e3779b97f4a7c15);
    value ^= value >> 32;
    value *= UINT64_C(0xd6e8feb86659fd93);
    return value ^ value >> 29;
}

uint32_t log_index_text_term(struct bytes text)
{
    return (uint32_t)checksum_xxh3(text);
}

/* Never 0, which is a free place among the recent ones. */
uint32_t log_index_place_term(struct search_place place)
{
    uint64_t queue = mix(place.topic.value) + place.queue;

    return (uint32_t)mix(mix(queue) + (place.offset >> SPAN_BITS)) | 1u << LINE_WORDS;
}

static void term_add(struct log_index *index, struct mem *mem, uint32_t term)
{
    if (index->count == index->capacity) {
        if (index->count == LOG_INDEX_TERMS_MAX)
            return;
        index->capacity = index->capacity == 0 ? CAPACITY_FIRST : 2 * index->capacity;
        index->terms = (uint32_t *)mem_realloc(mem, index->terms, index->capacity * sizeof(term));
    }
    index->terms[index->count++] = term;
}

static void time_add(struct log_index *index, const struct record_message *message)
{
    index->from_ms = u64_min(index->from_ms, message->store_time_ms);
    index->to_ms = u64_max(index->to_ms, message->store_time_ms);
}

void log_index_add_sent(
    struct log_index *index, struct mem *mem, const struct record_message *message)
{
    time_add(index, message);
    term_add(index, mem, log_index_text_term(message->message_id));
    for (uint32_t i = 0; i < message->key_count; i++)
        term_add(index, mem, log_index_text_term(message->keys[i]));
}

static enum status message_add(
    struct log_index *index, struct mem *mem, const struct record_message *message)
{
    struct reader keys = search_keys(message);
    struct bytes key;

    time_add(index, message);
    term_add(index, mem, log_index_text_term(message->message_id));
    for (uint32_t i = 0; i < message->key_count; i++) {
        TRY(reader_blob(&keys, RECORD_TEXT_BYTES_MAX, &key));
        term_add(index, mem, log_index_text_term(key));
    }
    return STATUS_OK;
}

enum status log_index_add(struct log_index *index, struct mem *mem, const struct record *record)
{
    struct search_place places[SEARCH_NAMED_MAX];
    uint32_t count = search_named(record, places);

    for (uint32_t i = 0; i < count; i++) {
        /* The places of one record are in one queue. */
        if (i > 0 && places[i].offset >> SPAN_BITS == places[i - 1].offset >> SPAN_BITS)
            continue;
        uint32_t term = log_index_place_term(places[i]);
        uint32_t *recent = &index->recent[term % LOG_INDEX_RECENT];

        if (*recent != term)
            term_add(index, mem, term);
        *recent = term;
    }
    return record_has_message(record->type) ? message_add(index, mem, &record->message) : STATUS_OK;
}

/* ---- runs ------------------------------------------------------------------------------------ */

enum status log_index_fold(struct log_index *index, struct mem *mem, const struct record *record,
    uint64_t position, uint64_t raw_bytes)
{
    struct record_owner owner = index->owner;

    if (record->type == RECORD_OWNER) {
        index->owner = record->owner;
        return record->owner.position <= position ? STATUS_OK : STATUS_CORRUPT;
    }
    if (record->index.previous > position || record->index.owner.position > position)
        return STATUS_CORRUPT; /* the chain leads back, and never in a circle */
    if (owner.epoch == 0)
        owner = record->index.owner;
    log_index_deinit(index, mem);
    *index = (struct log_index){
        .last = 1 + position, .last_raw_bytes = raw_bytes, .owner = owner, .from_ms = UINT64_MAX
    };
    return STATUS_OK;
}

bool log_index_is_due(
    const struct log_index *index, uint32_t run_terms, uint64_t position, uint64_t raw_bytes)
{
    return index->last != 0 &&
           (index->count >= run_terms || raw_bytes - index->last_raw_bytes >= LOG_INDEX_RUN_BYTES ||
               position >= index->last + LOG_INDEX_RUN_BLOCKS);
}

static size_t line_at(size_t filter_bytes, uint32_t term)
{
    return (size_t)log_index_line_of(filter_bytes / RECORD_FILTER_LINE_BYTES, term) *
           RECORD_FILTER_LINE_BYTES;
}

/* Five bits of `bits` for each word. */
static uint32_t word_bit(uint64_t bits, uint32_t word)
{
    return 1u << (bits >> 5 * word & 31);
}

void *log_index_record(const struct log_index *index, struct mem *mem, struct record *out)
{
    out->type = RECORD_INDEX;
    out->index = (struct record_index){ .previous = index->last, .owner = index->owner };
    if (index->last == 0 || index->count == LOG_INDEX_TERMS_MAX)
        return NULL;
    size_t size_bytes = u64_min(((size_t)index->count / LINE_TERMS + 1) * RECORD_FILTER_LINE_BYTES,
        RECORD_FILTER_BYTES_MAX);
    uint32_t *words = (uint32_t *)mem_alloc(mem, size_bytes); /* little endian, as all we run on */

    for (uint32_t i = 0; i < index->count; i++) {
        uint32_t *line = words + line_at(size_bytes, index->terms[i]) / sizeof(*words);
        uint64_t bits = mix(index->terms[i]);

        for (uint32_t word = 0; word < LINE_WORDS; word++)
            line[word] |= word_bit(bits, word);
    }
    out->index.filter = bytes_make(words, size_bytes);
    return words;
}

bool log_index_may_have(struct bytes filter, uint32_t term)
{
    uint32_t line[LINE_WORDS];
    uint64_t bits = mix(term);

    if (filter.size_bytes == 0)
        return true;
    ASSERT(filter.size_bytes % RECORD_FILTER_LINE_BYTES == 0); /* checked when it was decoded */
    memcpy(line, filter.base + line_at(filter.size_bytes, term), sizeof(line));
    for (uint32_t word = 0; word < LINE_WORDS; word++) {
        if ((line[word] & word_bit(bits, word)) == 0)
            return false;
    }
    return true;
}

bool log_index_open_may_have(const struct log_index *index, uint32_t term)
{
    if (index->last == 0 || index->count == LOG_INDEX_TERMS_MAX)
        return true;
    for (uint32_t i = 0; i < index->count; i++) {
        if (index->terms[i] == term)
            return true;
    }
    return false;
}

uint64_t log_index_hash(const struct log_index *index, uint64_t seed)
{
    const uint64_t head[] = { index->last, index->last_raw_bytes, index->owner.epoch,
        index->owner.position, index->owner.time_ms };

    if (index->last == 0)
        return seed;
    seed = checksum_xxh3_seeded(bytes_make(head, sizeof(head)), seed);
    seed = checksum_xxh3_seeded(bytes_from_text(index->owner.name), seed);
    return checksum_xxh3_seeded(bytes_make(index->terms, index->count * sizeof(uint32_t)), seed);
}
