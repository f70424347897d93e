/* Goal: a sound volume is listed and verified, and a flipped bit in any commit but the last is
 * found. Method: a volume made by a segment store in the simulator, its bytes read back and
 * changed. */
#include <criterion/criterion.h>
#include <string.h>

#include "base/checksum.h"
#include "storage/tests/segment_store_fixture.h"
#include "tools/tidedump/dump.h"

static int run(
    const uint8_t *bytes, size_t size_bytes, bool only_verify, char *text, size_t fixture)
{
    FILE *out = fmemopen(text, fixture, "w");
    struct dump_volume volume = { "00000001.vol", bytes, size_bytes };

    cr_assert_not_null(out);
    int code = dump_journal_volume(&volume, only_verify, out);
    cr_assert_eq(fclose(out), 0);
    return code;
}

Test(dump_journal, lists_and_finds_damage)
{
    static struct segment_store_fixture fixture;
    static char text[1 << 16];
    struct fixture_append what = { .segment = { { 1 }, 2, 3 }, .count = 2 };
    struct mem mem;
    uint8_t *bytes;
    size_t size_bytes;

    segment_store_fixture_open(&fixture, 1);
    cr_assert(segment_store_fixture_boot(&fixture));
    for (unsigned i = 0; i < 4; i++) {
        cr_assert_eq(segment_store_fixture_append(&fixture, &what).status, STATUS_OK);
        what.first += 2;
    }
    cr_assert_eq(segment_store_fixture_fence(&fixture, 7, 1, &what).status, STATUS_OK);
    mem_init(&mem, 0);
    cr_assert_eq(env_sim_disk_read(fixture.node, "journal/00000001.vol", &mem, &bytes, &size_bytes),
        STATUS_OK);
    cr_assert_eq(run(bytes, size_bytes, false, text, sizeof(text)), DUMP_OK, "%s", text);
    cr_assert_not_null(strstr(text, "APPEND shard=1 epoch=2 seq=3 first=4 count=2"));
    cr_assert_not_null(strstr(text, "FENCE shard=1 epoch=7"));
    cr_assert_not_null(strstr(text, "TABLE"));
    cr_assert_not_null(strstr(text, "commits=6 blocks=8"));
    cr_assert_null(strstr(text, "DAMAGED"));
    cr_assert_eq(run(bytes, size_bytes, true, text, sizeof(text)), DUMP_OK);
    cr_assert_null(strstr(text, "APPEND"));
    for (size_t at = 8192; at < 5 * 4096; at += 1021) {
        bytes[at] ^= 4;
        cr_assert_eq(run(bytes, size_bytes, true, text, sizeof(text)), DUMP_CORRUPT, "%zu", at);
        cr_assert_not_null(strstr(text, "DAMAGED 00000001.vol position="));
        bytes[at] ^= 4;
    }
    bytes[100] ^= 1;
    cr_assert_eq(run(bytes, size_bytes, true, text, sizeof(text)), DUMP_CORRUPT);
    bytes[100] ^= 1;
    cr_assert_eq(run(bytes, 100, true, text, sizeof(text)), DUMP_CORRUPT);
    mem_free(&mem, bytes);
    segment_store_fixture_free(&fixture);
}

static void put_u32(uint8_t *at, uint32_t value)
{
    struct writer out = writer_make(at, sizeof(value));

    writer_u32_le(&out, value);
}

enum later { LATER_HEAD, LATER_COMMIT, LATER_ENTRY, LATER_COUNT };

/* The volume, one of its commits or that one's first entry is of a later version, and whole. */
static void make_later(uint8_t *bytes, size_t size_bytes, enum later what, size_t position)
{
    struct journal_head head;
    struct journal_commit commit;
    struct bytes entries;
    uint8_t *base = bytes + position, *entry = base + JOURNAL_COMMIT_HEADER_BYTES;

    cr_assert_eq(
        journal_format_head_decode(bytes_make(bytes, JOURNAL_PAGE_BYTES), &head), STATUS_OK);
    uint32_t seed = journal_format_seed(head.volume, head.generation);
    cr_assert_eq(journal_format_commit_decode(bytes_make(base, size_bytes - position), seed,
                     head.generation, position, &commit, &entries),
        STATUS_OK);
    switch (what) {
    case LATER_HEAD:
        bytes[4]++;
        put_u32(bytes + JOURNAL_PAGE_BYTES - 4, crc32c(0, bytes, JOURNAL_PAGE_BYTES - 4));
        return;
    case LATER_COMMIT:
        base[4]++;
        put_u32(base + 76, 0);
        put_u32(base + 76, crc32c(seed, base, journal_format_commit_bytes(commit.body_bytes)));
        return;
    case LATER_ENTRY:
        entry[0] = 77; /* a type that nobody knows; it has no blocks behind it */
        put_u32(entry + 4, JOURNAL_ENTRY_HEADER_BYTES);
        put_u32(entry + 12, crc32c(seed, entry, 12));
        journal_format_commit_seal(base, seed, &commit);
        return;
    case LATER_COUNT:
        return;
    }
}

/* Goal: nobody gives up a sound disk because an older tidedump looks at it. */
Test(dump_journal, what_a_later_version_wrote_is_no_damage)
{
    static struct segment_store_fixture fixture;
    static char text[1 << 16];
    struct fixture_append some = { .segment = { { 1 }, 2, 3 }, .count = 1 };
    struct mem mem;
    uint8_t *bytes;
    size_t size_bytes;

    segment_store_fixture_open(&fixture, 2);
    cr_assert(segment_store_fixture_boot(&fixture));
    segment_store_fixture_append_some(&fixture, &some, 3);
    for (unsigned i = 0; i < LATER_COUNT; i++) {
        mem_init(&mem, 0);
        cr_assert_eq(
            env_sim_disk_read(fixture.node, "journal/00000001.vol", &mem, &bytes, &size_bytes),
            STATUS_OK);
        make_later(bytes, size_bytes, (enum later)i, 2 * JOURNAL_PAGE_BYTES);
        cr_expect_eq(run(bytes, size_bytes, true, text, sizeof(text)), DUMP_FAILED, "%s", text);
        cr_expect_not_null(strstr(text, "LATER 00000001.vol position="), "%s", text);
        cr_expect_not_null(strstr(text, "use the tidedump of that version"));
        cr_expect_null(strstr(text, "DAMAGED"), "%s", text);
        mem_free(&mem, bytes);
        mem_deinit(&mem);
    }
    segment_store_fixture_free(&fixture);
}
