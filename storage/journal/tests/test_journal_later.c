/* What a later version wrote is neither damage nor a torn tail: an earlier one does not begin, and
 * leaves all of it as it is. Method: the last commit of a journal is made one of a later version.
 */
#include <criterion/criterion.h>

#include "base/checksum.h"
#include "storage/tests/segment_store_fixture.h"

#define VOLUME "journal/00000001.vol"

static bool is_written;

static void on_written(struct env_req *req)
{
    cr_assert_eq(req->status, STATUS_OK);
    is_written = true;
}

static void wait_written(struct segment_store_fixture *fixture)
{
    cr_assert(env_sim_run_while_not(fixture->world, &is_written, 1000000000u));
    is_written = false;
}

static void put_u32(uint8_t *at, uint32_t value)
{
    struct writer out = writer_make(at, sizeof(value));

    writer_u32_le(&out, value);
}

/* Its last commit is one of a later version, or has an entry of one. */
static void write_later(struct segment_store_fixture *fixture, bool is_entry)
{
    struct env *env = env_sim_node_start(fixture->node);
    struct journal_commit commit, last = { 0 };
    struct journal_head head;
    struct env_file *file = NULL;
    struct env_req req = { .status = STATUS_OK };
    struct bytes entries;
    struct mem mem;
    uint8_t *bytes;
    size_t size_bytes;

    mem_init(&mem, 0);
    cr_assert_eq(env_sim_disk_read(fixture->node, VOLUME, &mem, &bytes, &size_bytes), STATUS_OK);
    cr_assert_eq(
        journal_format_head_decode(bytes_make(bytes, JOURNAL_PAGE_BYTES), &head), STATUS_OK);
    uint32_t seed = journal_format_seed(head.volume, head.generation);
    for (size_t at = JOURNAL_PAGE_BYTES;
         journal_format_commit_decode(bytes_make(bytes + at, size_bytes - at), seed,
             head.generation, at, &commit, &entries) == STATUS_OK;
         at += journal_format_commit_bytes(commit.body_bytes))
        last = commit;
    uint8_t *base = bytes + last.position;
    size_t commit_bytes = journal_format_commit_bytes(last.body_bytes);
    if (is_entry) {
        uint8_t *entry = base + JOURNAL_COMMIT_HEADER_BYTES;
        struct reader in = { bytes_make(entry + 4, 4) };
        uint32_t fields_bytes;

        cr_assert_eq(reader_u32_le(&in, &fields_bytes), STATUS_OK);
        entry[0] = 77; /* a type that nobody knows */
        put_u32(entry + 12, crc32c(crc32c(seed, entry, 12), entry + JOURNAL_ENTRY_HEADER_BYTES,
                                fields_bytes - JOURNAL_ENTRY_HEADER_BYTES));
        journal_format_commit_seal(base, seed, &last);
    } else {
        base[4]++;
        put_u32(base + 76, 0);
        put_u32(base + 76, crc32c(seed, base, commit_bytes));
    }
    env_file_open(env, &req, VOLUME, ENV_FILE_WRITE, &file, on_written);
    wait_written(fixture);
    env_file_write(env, &req, file, base, commit_bytes, last.position, on_written);
    wait_written(fixture);
    env_file_sync(env, &req, file, on_written);
    wait_written(fixture);
    env_sim_node_crash(fixture->node);
    mem_free(&mem, bytes);
    mem_deinit(&mem);
}

Test(journal_later, is_left_alone)
{
    for (unsigned is_entry = 0; is_entry < 2; is_entry++) {
        struct segment_store_fixture fixture;
        struct fixture_append what = { .segment = fixture_segment(1, 1, 1), .count = 1 };
        uint8_t *before, *after;
        size_t before_bytes, after_bytes;
        struct mem mem;

        mem_init(&mem, 0);
        segment_store_fixture_open(&fixture, 30 + is_entry);
        cr_assert(segment_store_fixture_boot(&fixture));
        segment_store_fixture_append_some(&fixture, &what, 5);
        segment_store_fixture_power_cut(&fixture);
        write_later(&fixture, is_entry != 0);
        cr_assert_eq(
            env_sim_disk_read(fixture.node, VOLUME, &mem, &before, &before_bytes), STATUS_OK);
        cr_assert_not(segment_store_fixture_recover(&fixture));
        cr_expect_eq(fixture.status, STATUS_VERSION);
        cr_expect_not_null(strstr(fixture.store->error, "start that version here"));
        segment_store_fixture_close(&fixture);
        cr_assert_eq(
            env_sim_disk_read(fixture.node, VOLUME, &mem, &after, &after_bytes), STATUS_OK);
        cr_expect_eq(after_bytes, before_bytes);
        cr_expect_eq(memcmp(after, before, before_bytes), 0);
        mem_free(&mem, before);
        mem_free(&mem, after);
        mem_deinit(&mem);
        segment_store_fixture_free(&fixture);
    }
}
