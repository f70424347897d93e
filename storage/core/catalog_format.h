/* Core. The files of the journal's catalog, which repeats what a restart needs from the head and
 * the footer of each full volume (ADR 0016). Numbers are little endian. Each file has this header:
 *
 *    0 magic u32 "TMQG"    4 span u32    8 body bytes u32    12 crc32c of the body
 *
 * GENERATION.cat describes the volumes of `span` generations, starting with the one in its name.
 * Each entry has the volume's row as in a TABLE, a count u32, and that many runs:
 *
 *    segment, first u64, count u32, rows at u32, last chain u32, bytes u32
 *
 * newest.cat has the numbers u32 of the volumes in which the log probably ends.
 *
 * A file that does not decode is ignored and written again, so a new layout needs only a new magic
 * number, and no new format of the cluster. */
#pragma once

#include "storage/core/journal_format.h"

#define CATALOG_HEADER_BYTES   16u
#define CATALOG_ENTRY_BYTES    (JOURNAL_VOLUME_ROW_BYTES + 4u)
#define CATALOG_RUN_BYTES      (JOURNAL_RUN_BYTES + 12u)
#define CATALOG_FILE_BYTES_MAX MIB(256)
#define CATALOG_NAME_BYTES     24u
#define CATALOG_NEWEST         UINT64_MAX /* stands for newest.cat where a generation is expected */

struct catalog_entry {
    struct journal_volume_row row;
    struct bytes runs;
    bool is_trusted; /* A restart uses this entry instead of reading the volume. */
};

struct catalog_run {
    struct segment_id segment;
    uint64_t first;
    uint32_t count, rows_at, chain, bytes; /* as in struct segment_run */
};

void catalog_format_name(uint64_t generation, char out[CATALOG_NAME_BYTES]);
/* Returns false if this is not the name of a catalog file. */
bool catalog_format_parse_name(const char *name, uint64_t *generation);

/* Writes the header of a file whose body is already behind it. */
void catalog_format_seal(uint8_t *file, size_t size_bytes, uint32_t span);
/* Fails if the file is damaged or has another span. Bytes behind the body are ignored. */
MUST_USE enum status catalog_format_open(struct bytes file, uint32_t span, struct reader *body);

/* Writes the entry of a volume. `runs` stands at the runs of the footer that begins at `footer`. */
MUST_USE enum status catalog_format_entry_encode(struct writer *out,
    const struct journal_volume_row *row, const uint8_t *footer, struct reader runs,
    uint32_t run_count);
MUST_USE enum status catalog_format_entry_decode(struct reader *in, struct catalog_entry *out);
/* Fails unless the run's rows are within a footer of `footer_bytes`. */
MUST_USE enum status catalog_format_run_decode(
    struct reader *in, uint32_t footer_bytes, struct catalog_run *out);
