/* See catalog_format.h. */
#include "storage/core/catalog_format.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "base/text.h"
#include "net/proto/ids_codec.h"

#define MAGIC       0x47514D54u /* "TMQG" */
#define NEWEST_NAME "newest.cat"
#define DIGIT_COUNT 16u

void catalog_format_name(uint64_t generation, char out[CATALOG_NAME_BYTES])
{
    if (generation == CATALOG_NEWEST)
        (void)text_copy(out, CATALOG_NAME_BYTES, BYTES_LITERAL(NEWEST_NAME));
    else
        (void)text_format(out, CATALOG_NAME_BYTES, "%016llx.cat", (unsigned long long)generation);
}

bool catalog_format_parse_name(const char *name, uint64_t *generation)
{
    uint8_t number[sizeof(*generation)];
    struct reader in = { bytes_make(number, sizeof(number)) };
    char expected[CATALOG_NAME_BYTES];

    if (strlen(name) < DIGIT_COUNT ||
        text_parse_hex(bytes_make(name, DIGIT_COUNT), number, sizeof(number)) != STATUS_OK ||
        reader_u64_be(&in, generation) != STATUS_OK)
        *generation = CATALOG_NEWEST;
    catalog_format_name(*generation, expected);
    return strcmp(name, expected) == 0;
}

void catalog_format_seal(uint8_t *file, size_t size_bytes, uint32_t span)
{
    struct writer header = writer_make(file, CATALOG_HEADER_BYTES);

    ASSERT(size_bytes >= CATALOG_HEADER_BYTES);
    ASSERT(size_bytes <= CATALOG_FILE_BYTES_MAX);
    size_t body_bytes = size_bytes - CATALOG_HEADER_BYTES;
    writer_u32_le(&header, MAGIC);
    writer_u32_le(&header, span);
    writer_u32_le(&header, (uint32_t)body_bytes);
    writer_u32_le(&header, crc32c(0, file + CATALOG_HEADER_BYTES, body_bytes));
}

enum status catalog_format_open(struct bytes file, uint32_t span, struct reader *body)
{
    struct reader in = { file };
    uint32_t magic, file_span, body_bytes, crc;

    TRY(reader_u32_le(&in, &magic));
    TRY(reader_u32_le(&in, &file_span));
    TRY(reader_u32_le(&in, &body_bytes));
    TRY(reader_u32_le(&in, &crc));
    TRY(reader_bytes(&in, body_bytes, &body->rest));
    if (magic != MAGIC || file_span != span || crc != crc32c(0, body->rest.base, body_bytes))
        return STATUS_CORRUPT;
    return STATUS_OK;
}

enum status catalog_format_entry_encode(struct writer *out, const struct journal_volume_row *row,
    const uint8_t *footer, struct reader runs, uint32_t run_count)
{
    journal_rows_volume_encode(out, row);
    writer_u32_le(out, run_count);
    for (uint32_t i = 0; i < run_count; i++) {
        struct journal_run run;
        struct volume_row block = { 0 };
        uint64_t size_bytes = 0;

        TRY(journal_rows_run_decode(&runs, &run));
        journal_rows_run_encode(out, &run);
        writer_u32_le(out, (uint32_t)(runs.rest.base - footer));
        for (uint32_t k = 0; k < run.count; k++) {
            TRY(journal_rows_block_decode(&runs, &block));
            size_bytes += block.bytes;
        }
        writer_u32_le(out, block.chain);
        writer_u32_le(out, (uint32_t)u64_min(size_bytes, row->bytes));
    }
    return writer_done(out);
}

enum status catalog_format_entry_decode(struct reader *in, struct catalog_entry *out)
{
    uint32_t run_count;

    *out = (struct catalog_entry){ .is_trusted = true };
    TRY(journal_rows_volume_decode(in, &out->row));
    TRY(reader_u32_le(in, &run_count));
    return reader_bytes(in, (size_t)run_count * CATALOG_RUN_BYTES, &out->runs);
}

enum status catalog_format_run_decode(
    struct reader *in, uint32_t footer_bytes, struct catalog_run *out)
{
    TRY(reader_segment(in, &out->segment));
    TRY(reader_u64_le(in, &out->first));
    TRY(reader_u32_le(in, &out->count));
    TRY(reader_u32_le(in, &out->rows_at));
    TRY(reader_u32_le(in, &out->chain));
    TRY(reader_u32_le(in, &out->bytes));
    if (out->first > UINT64_MAX - out->count ||
        out->rows_at + (uint64_t)out->count * VOLUME_ROW_BYTES > footer_bytes)
        return STATUS_CORRUPT;
    return STATUS_OK;
}
