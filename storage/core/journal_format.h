/* The journal's bytes; this is the one home of their layout. Little endian. A journal is a set of
 * volume files. A volume is a head and commits behind it, each at a multiple of 4 KiB.
 *
 * Head, the first 4 KiB of a volume, durable before its first commit:
 *    0 magic u32 "TMQV"    4 version u16 = 1    6 zero u16
 *    8 cluster uuid       24 node uuid         40 disk uuid        56 volume uuid
 *   72 number u32         76 zero u32          80 generation u64   88 bytes u64
 *   96 zeroes           4092 crc32c over the 4,092 bytes before
 * A file that is used again keeps its number, and gets a new uuid and the next generation of the
 * whole journal. Generations order the volumes. Both are the *seed* of every crc behind the head,
 * so that bytes of an earlier life never validate.
 *
 * Commit, one write, padded with zeroes to 4 KiB:
 *    0 magic u32 "TMQC"    4 version u16 = 1    6 zero u16
 *    8 seq u64            16 previous seq u64  24 last durable seq u64: it proves that commit
 *   32 generation u64     40 incarnation u64   48 position u64 (its own)
 *   56 entry count u32    60 body bytes u32    64 zeroes, 12 bytes
 *   76 crc32c, seeded, over everything with the padding, this field as zero
 *   80 entries
 *
 * Entry:
 *    0 type u16            2 zero u16           4 fields bytes u32, with these 16
 *    8 tail bytes u32     12 crc32c, seeded, over the 12 bytes before and the fields
 *   16 fields, then the tail
 * So an entry of a damaged commit can still be told from noise, and says whom the damage hit. The
 * tail is blocks, which carry crcs of their own. Ids are as in net/proto/ids_codec.h. The fields:
 *   APPEND   segment, durable upto u64, lac u64, first u64, base u64, count u32; the tail is
 *            `count` blocks, and without any the entry announces lac. Blocks wholly below `durable
 *            upto` are copies out of an old volume, and lie here from now on. Others begin at the
 *            segment's end, or below it after damage: then what was behind is no longer there
 *   SEGMENT  segment, base u64, replica count u8, so many uuids
 *   FENCE    shard u64, epoch u64, owner
 *   SEALED   segment, length u64, seal index u64 (in the metadata's log)
 *   TRIM     segment, first u64: indexes below are not needed; all ones: the segment is deleted
 *   MARK     segment, length u64, suspect length u64, health u8, cut u8: what a boot or a read
 *            found. With a segment of zeroes: the whole node is unverified
 *   TABLE    all that is known, the first entry of every volume: unverified u8, counts u32 of
 *            volumes, fences and segments, then their rows, field by field as the structs below
 *   FOOTER   the last commit of a full volume: the next volume's number u32, generation u64 and
 *            uuid; a count u32 of runs, each of them: segment, first u64, count u32, and so many
 *            times position u32, bytes u32, chain u32
 * From format 9 on:
 *   SET      segment, set index u64: this copy was made for that version of the segment's row. Each
 *            TABLE has those that count behind it, in its commit
 *   SKIP     segment, first u64, length u64: the copy goes on at `length`. What it leaves out was
 *            trimmed (below `first`), or given up as lost
 * From format 20 on:
 *   LOCATOR  segment, struct upload: names the segment's objects. A later TRIM or SKIP drops only
 *            the local blocks. The commit of a TABLE repeats all locators after the TABLE */
#pragma once

#include "base/reader.h"
#include "base/writer.h"
#include "net/proto/block.h"
#include "net/proto/ids.h"
#include "net/proto/limits.h"
#include "net/proto/upload.h"

#define JOURNAL_PAGE_BYTES          4096u
#define JOURNAL_COMMIT_HEADER_BYTES 80u
#define JOURNAL_ENTRY_HEADER_BYTES  16u
#define JOURNAL_APPEND_BYTES        (JOURNAL_ENTRY_HEADER_BYTES + 20 + 4 * 8 + 4)
#define JOURNAL_SMALL_ENTRY_BYTES   128u /* no other entry but TABLE and FOOTER is larger */
#define JOURNAL_VOLUME_ROW_BYTES    48u
#define JOURNAL_FENCE_ROW_BYTES     40u
#define JOURNAL_SEGMENT_ROW_BYTES   135u
#define JOURNAL_SET_BYTES           (JOURNAL_ENTRY_HEADER_BYTES + 20 + 8)
#define JOURNAL_LOCATOR_BYTES       (JOURNAL_ENTRY_HEADER_BYTES + 20 + sizeof(struct upload))
#define JOURNAL_RUN_BYTES           32u
#define VOLUME_ROW_BYTES            12u
#define JOURNAL_FOOTER_FIXED_BYTES  (JOURNAL_ENTRY_HEADER_BYTES + 28 + 4)
#define JOURNAL_TABLE_FIXED_BYTES   (JOURNAL_ENTRY_HEADER_BYTES + 1 + 12)
#define JOURNAL_VOLUME_BYTES_MIN    (64u << 10)
#define JOURNAL_VOLUME_BYTES_MAX    (1u << 30)
#define JOURNAL_TRIM_ALL            UINT64_MAX

struct journal_head {
    struct uuid cluster, node, disk;
    struct uuid volume;
    uint32_t number;
    uint64_t generation;
    uint64_t bytes;
};

uint32_t journal_format_seed(struct uuid volume, uint64_t generation);
void journal_format_head_encode(const struct journal_head *head, uint8_t out[JOURNAL_PAGE_BYTES]);
/* INVALID (no head at all), VERSION, CORRUPT. `in` has JOURNAL_PAGE_BYTES. */
MUST_USE enum status journal_format_head_decode(struct bytes in, struct journal_head *out);

struct journal_commit {
    uint64_t seq;
    uint64_t previous_seq;
    uint64_t last_durable_seq;
    uint64_t generation;
    uint64_t incarnation;
    uint64_t position;
    uint32_t entry_count;
    uint32_t body_bytes;
};

/* Bytes on disk of a commit with that much body. */
static inline uint64_t journal_format_commit_bytes(uint64_t body_bytes)
{
    return u64_align_up(JOURNAL_COMMIT_HEADER_BYTES + body_bytes, JOURNAL_PAGE_BYTES);
}

/* The entries stand behind the header already: pads and writes header and crc. */
void journal_format_commit_seal(uint8_t *base, uint32_t seed, const struct journal_commit *commit);
/* `in` begins at `position` and goes to the volume's end. INVALID: nothing that looks like a commit
 * of this life; CORRUPT: looks like one and is not whole; VERSION: a whole one of a later version,
 * whose header says what ours says. `entries`: its entries, in `in`. */
MUST_USE enum status journal_format_commit_decode(struct bytes in, uint32_t seed,
    uint64_t generation, uint64_t position, struct journal_commit *out, struct bytes *entries);

/* No commit is larger, one with a TABLE apart. The first write of a life clears as much behind it:
 * pieces of a commit that was torn would look like the end of a later one. */
#define JOURNAL_WIPE_BYTES MIB(6)

/* What a damaged header says, unproven. `in` has at least a page. */
void journal_format_commit_peek(struct bytes in, struct journal_commit *out);
/* The same where no seed is known. False: it does not look like a commit at `position`. */
bool journal_format_commit_guess(struct bytes in, uint64_t position, struct journal_commit *out);

enum journal_entry_type {
    JOURNAL_APPEND = 1,
    JOURNAL_SEGMENT,
    JOURNAL_FENCE,
    JOURNAL_SEALED,
    JOURNAL_TRIM,
    JOURNAL_MARK,
    JOURNAL_TABLE,
    JOURNAL_FOOTER,
    JOURNAL_SET,
    JOURNAL_SKIP,
    JOURNAL_LOCATOR,
};
#define JOURNAL_ENTRY_LAST JOURNAL_LOCATOR

struct journal_fence_row {
    struct shard_id shard;
    uint64_t epoch;
    struct owner_id owner;
};

struct journal_entry {
    enum journal_entry_type type;
    struct segment_id segment; /* all but FENCE, TABLE, FOOTER */
    uint64_t first;            /* APPEND, TRIM, SKIP */
    uint64_t durable_upto;     /* APPEND */
    uint64_t lac;              /* APPEND */
    uint64_t base;             /* APPEND, SEGMENT */
    uint32_t count;            /* APPEND */
    uint8_t replica_count;     /* SEGMENT */
    struct uuid replicas[REPLICAS_MAX];
    struct journal_fence_row fence; /* FENCE */
    uint64_t length;                /* SEALED, MARK, SKIP */
    uint64_t seal_index;            /* SEALED */
    uint64_t set_index;             /* SET */
    struct upload upload;           /* LOCATOR */
    uint64_t suspect_length;        /* MARK */
    uint8_t health;
    bool is_cut;
    struct bytes payload; /* TABLE, FOOTER: the fields, for the row functions below */
    struct bytes blocks;  /* APPEND */
};

void journal_format_entry_encode(
    struct writer *out, uint32_t seed, const struct journal_entry *entry);
/* Framing, the entry's own crc, then its fields; the blocks of an APPEND are not looked into. */
MUST_USE enum status journal_format_entry_decode(
    struct reader *in, uint32_t seed, struct journal_entry *out);

/* TABLE and FOOTER are written in place: begin, rows, end. Returns where the entry starts. */
size_t journal_format_big_begin(struct writer *out, enum journal_entry_type type);
void journal_format_big_end(struct writer *out, uint32_t seed, size_t start);

struct journal_table {
    bool is_unverified;
    uint32_t volume_count, fence_count, segment_count;
};

struct journal_volume_row {
    uint32_t number;
    uint64_t generation;
    struct uuid volume;
    uint64_t bytes;
    uint64_t footer_position; /* 0: none */
    uint32_t footer_bytes;
};

struct journal_segment_row {
    struct segment_id segment;
    uint64_t base;
    uint8_t replica_count;
    struct uuid replicas[REPLICAS_MAX];
    uint64_t first;       /* lowest index that is kept */
    uint32_t first_chain; /* at first - 1 */
    uint64_t length;
    uint32_t chain; /* at length - 1 */
    uint64_t suspect_length;
    uint64_t lac;
    uint64_t sealed_length; /* all ones: open */
    uint64_t seal_index;
    uint8_t health;
    bool is_cut;
};

void journal_rows_table_encode(struct writer *out, const struct journal_table *table);
MUST_USE enum status journal_rows_table_decode(struct reader *in, struct journal_table *out);
void journal_rows_volume_encode(struct writer *out, const struct journal_volume_row *row);
MUST_USE enum status journal_rows_volume_decode(struct reader *in, struct journal_volume_row *out);
void journal_rows_fence_encode(struct writer *out, const struct journal_fence_row *row);
MUST_USE enum status journal_rows_fence_decode(struct reader *in, struct journal_fence_row *out);
void journal_rows_segment_encode(struct writer *out, const struct journal_segment_row *row);
MUST_USE enum status journal_rows_segment_decode(
    struct reader *in, struct journal_segment_row *out);

struct journal_footer {
    uint32_t next_number;
    uint64_t next_generation;
    struct uuid next_volume;
    uint32_t run_count;
};

struct journal_run {
    struct segment_id segment;
    uint64_t first;
    uint32_t count; /* rows of blocks that follow */
};

/* Where one block lies in its volume; the same in memory. */
struct volume_row {
    uint32_t position; /* 0: not known */
    uint32_t bytes;
    uint32_t chain;
};

static_assert(sizeof(struct volume_row) == VOLUME_ROW_BYTES, "a row is as large as on disk");

void journal_rows_footer_encode(struct writer *out, const struct journal_footer *footer);
MUST_USE enum status journal_rows_footer_decode(struct reader *in, struct journal_footer *out);
void journal_rows_run_encode(struct writer *out, const struct journal_run *run);
MUST_USE enum status journal_rows_run_decode(struct reader *in, struct journal_run *out);
void journal_rows_block_encode(struct writer *out, const struct volume_row *item);
MUST_USE enum status journal_rows_block_decode(struct reader *in, struct volume_row *out);

/* What stands in memory for a page that the disk did not give. The seed is a secret of one life of
 * the volume: nobody can send what looks like it. */
void journal_format_lose(uint8_t *page, uint32_t seed);
bool journal_format_has_lost(struct bytes bytes, uint32_t seed); /* whole pages */
