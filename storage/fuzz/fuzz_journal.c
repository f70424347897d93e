/* The scanner over a volume made of the input. The first byte says what is made right, so that what
 * lies behind a checksum is reached: 1 the entries' crcs, 2 the commits around them, 4 the volume
 * is read as an older one. Whatever comes, the table stays true to its invariants. */
#include "base/assert.h"
#include "base/checksum.h"
#include "storage/core/catalog_format.h"
#include "storage/journal/journal_scan.h"

#define VOLUME_BYTES JOURNAL_VOLUME_BYTES_MIN

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

/* Fields within the input and the crc of each entry in a row. */
static void seal_entries(uint8_t *base, size_t size_bytes, uint32_t seed)
{
    while (size_bytes >= JOURNAL_ENTRY_HEADER_BYTES) {
        uint32_t fields_bytes, tail_bytes;

        memcpy(&fields_bytes, base + 4, 4);
        memcpy(&tail_bytes, base + 8, 4);
        if (fields_bytes < JOURNAL_ENTRY_HEADER_BYTES || fields_bytes > size_bytes)
            fields_bytes = JOURNAL_ENTRY_HEADER_BYTES +
                           fields_bytes % (uint32_t)(size_bytes - JOURNAL_ENTRY_HEADER_BYTES + 1);
        if (tail_bytes > size_bytes - fields_bytes)
            tail_bytes %= (uint32_t)(size_bytes - fields_bytes + 1);
        memcpy(base + 4, &fields_bytes, 4);
        memcpy(base + 8, &tail_bytes, 4);
        uint32_t crc = crc32c(seed, base, 12);
        crc = crc32c(
            crc, base + JOURNAL_ENTRY_HEADER_BYTES, fields_bytes - JOURNAL_ENTRY_HEADER_BYTES);
        memcpy(base + 12, &crc, 4);
        base += fields_bytes + tail_bytes;
        size_bytes -= fields_bytes + tail_bytes;
    }
}

/* One commit a page, each with a body of what the page has; every fourth is left as it came. */
static void seal_commits(uint8_t *base, const struct volume *volume)
{
    for (uint64_t at = JOURNAL_PAGE_BYTES, seq = 1; at < VOLUME_BYTES;
         at += JOURNAL_PAGE_BYTES, seq++) {
        struct journal_commit commit = {
            .seq = seq,
            .previous_seq = seq - 1,
            .last_durable_seq = seq - 1,
            .generation = volume->generation,
            .position = at,
        };
        uint32_t body_bytes;

        memcpy(&body_bytes, base + at + 60, 4);
        commit.body_bytes = body_bytes % (JOURNAL_PAGE_BYTES - JOURNAL_COMMIT_HEADER_BYTES);
        if (seq % 4 != 3)
            journal_format_commit_seal(base + at, volume->seed, &commit);
    }
}

static void fill_from_catalog(struct journal_scan *scan, struct volume *volume, struct bytes runs)
{
    struct catalog_entry entry = { .runs = runs };

    volume->entry = &entry;
    volume->footer_bytes = VOLUME_BYTES - JOURNAL_PAGE_BYTES;
    (void)journal_fill_entry(scan, volume);
    volume->entry = NULL;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    static uint8_t bytes[VOLUME_BYTES];
    struct env env = { 0 }; /* no log, nothing else is asked for */
    struct mem mem;
    struct volumes volumes = { .env = &env, .set.mem = &mem };
    struct segment_table table;
    struct uuid uuid = { { 1 } };

    if (size_bytes < 1 || size_bytes > VOLUME_BYTES - JOURNAL_PAGE_BYTES)
        return 0;
    memset(bytes, 0, sizeof(bytes));
    memcpy(bytes + JOURNAL_PAGE_BYTES, data + 1, size_bytes - 1);
    mem_init(&mem, 0);
    env.mem = &mem;
    struct volume *volume = volumes_add(&volumes, 1);
    volume_set_bytes(volume, VOLUME_BYTES);
    volume->has_head = true;
    volumes_identify(volume, uuid, 1);
    table = (struct segment_table){ .mem = &mem };
    for (uint64_t at = JOURNAL_PAGE_BYTES; (data[0] & 1) && at < VOLUME_BYTES;
         at += JOURNAL_PAGE_BYTES)
        seal_entries(bytes + at + JOURNAL_COMMIT_HEADER_BYTES,
            JOURNAL_PAGE_BYTES - JOURNAL_COMMIT_HEADER_BYTES, volume->seed);
    if (data[0] & 2)
        seal_commits(bytes, volume);
    struct journal_scan scan = { .table = &table, .volumes = &volumes };
    struct bytes all = bytes_make(bytes, sizeof(bytes));
    (void)journal_scan_has_table(volume, all);
    (void)journal_scan_any_seq(volume, all);
    journal_scan_apply(&scan, volume, all, data[0] & 8 ? 1000 : 0);
    if (data[0] & 4) {
        volume->footer_position = JOURNAL_PAGE_BYTES;
        (void)journal_fill_footer(&scan, volume,
            bytes_make(bytes + JOURNAL_PAGE_BYTES, VOLUME_BYTES - JOURNAL_PAGE_BYTES));
        fill_from_catalog(&scan, volume, bytes_make(data + 1, size_bytes - 1));
        volume_rows_drop(volume);
        journal_fill_blocks(&scan, volume, all);
    }
    (void)journal_scan_finish(&scan);
    for (struct segment *segment = table.segments; segment != NULL;
         segment = (struct segment *)segment->hh.next)
        segment_invariants(segment);
    segment_table_deinit(&table);
    ASSERT(volume->live_count == 0);
    volumes_deinit(&volumes);
    mem_deinit(&mem);
    return 0;
}
