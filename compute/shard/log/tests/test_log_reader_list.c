/* Goal: a reader returns a prefix of a list of positions, with READ_MANY and with READ, and gives
 * up on a hint at once. Method: storage in memory, with damaged blocks, lost calls and a liar. */
#include <criterion/criterion.h>

#include "compute/shard/log/log_reader.h"
#include "compute/shard/log/tests/log_fixture.h"
#include "net/proto/format.h"

static const uint64_t positions[] = { 0, 1, 7, 8, 20, 39 };
static struct fixture fixture;
static struct log_reader reader;
static uint32_t format;

static void on_reader(UNUSED struct log_reader *done)
{
    log_fixture_done();
}

static void list_open(uint32_t cluster_format)
{
    format = cluster_format;
    log_fixture_open(&fixture, format);
    log_fixture_fill(&fixture);
    fixture.link->format = &format;
    reader = (struct log_reader){ .env = fixture.env,
        .link = fixture.link,
        .segments = &fixture.segments,
        .inline_bytes = 200,
        .bytes_max = 100000,
        .done = on_reader };
    log_reader_init(&reader);
}

static void list_close(void)
{
    log_reader_deinit(&reader);
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + SECOND_NS);
    log_fixture_close(&fixture);
}

/* Reads the list, checks the position of each block, and returns the number of blocks. */
static uint32_t list_read(const uint64_t *list, uint32_t count, enum status expected)
{
    log_reader_read_list(&reader, list, count);
    cr_assert(log_fixture_wait(&fixture));
    cr_assert_eq(reader.status, expected, "%s", status_name(reader.status));
    for (uint32_t i = 0; i < reader.count; i++) {
        cr_assert_eq(reader.blocks[i].header.base + reader.blocks[i].header.index, list[i]);
        cr_assert_eq(log_reader_position(&reader, i), list[i]);
    }
    return reader.count;
}

static void damage(uint64_t position)
{
    fixture.fake->segments[0].replicas[0]->blocks[position].frame[BLOCK_HEADER_BYTES] ^= 1;
}

Test(log_reader_list, reads_the_listed_blocks_only)
{
    for (uint32_t tried = FORMAT_READS - 1; tried <= FORMAT_READS; tried++) {
        list_open(tried);
        size_t block_bytes = fixture.fake->segments[0].replicas[0]->blocks[0].size_bytes;
        cr_expect_eq(list_read(positions, 6, STATUS_OK), 6);
        cr_expect_eq(fixture.fake->read_count, tried == FORMAT_READS ? 1 : 6);
        cr_expect_eq(fixture.fake->read_bytes, 6 * block_bytes);
        reader.bytes_max = (uint32_t)(3 * block_bytes);
        cr_expect_eq(list_read(positions, 6, STATUS_OK), 3);
        reader.bytes_max = 0;
        cr_expect_eq(list_read(positions, 6, STATUS_OK), 1);
        list_close();
    }
}

Test(log_reader_list, an_unreadable_block_ends_the_prefix)
{
    const uint64_t beyond[] = { 39, LOG_FIXTURE_BLOCKS };

    for (uint32_t tried = FORMAT_READS - 1; tried <= FORMAT_READS; tried++) {
        list_open(tried);
        cr_expect_eq(list_read(beyond, 2, STATUS_OK), 1);
        cr_expect_eq(list_read(beyond + 1, 1, STATUS_NOT_FOUND), 0);
        damage(8);
        cr_expect_eq(list_read(positions, 6, STATUS_OK), 3);
        cr_expect_eq(list_read(positions + 3, 3, STATUS_CORRUPT), 0);
        fixture.fake->lose_in_thousand = 300;
        for (uint32_t i = 0; i < 20; i++)
            cr_expect_geq(list_read(positions, 3, STATUS_OK), 1);
        list_close();
    }
}

Test(log_reader_list, refuses_a_block_that_is_not_listed)
{
    list_open(FORMAT_READS);
    fixture.fake->lies[0] = FAKE_WRONG_BLOCKS; /* in place of the list's last block */
    cr_expect_eq(list_read(positions, 5, STATUS_OK), 4);
    cr_expect_eq(list_read(positions + 4, 1, STATUS_CORRUPT), 0);
    list_close();
}

Test(log_reader_list, asks_once_for_a_hint)
{
    list_open(FORMAT_READS);
    reader.is_hint = true;
    cr_expect_eq(list_read(positions, 6, STATUS_OK), 6);
    damage(0);
    fixture.fake->read_count = 0;
    cr_expect_eq(list_read(positions, 6, STATUS_UNAVAILABLE), 0);
    cr_expect_eq(fixture.fake->read_count, 1);
    fixture.fake->is_node_down[0] = true;
    cr_expect_eq(list_read(positions + 1, 5, STATUS_UNAVAILABLE), 0);
    fixture.fake->is_node_removed[0] = true;
    cr_expect_eq(list_read(positions + 1, 5, STATUS_UNAVAILABLE), 0);
    list_close();
}

Test(log_reader_list, can_be_cancelled_between_calls)
{
    list_open(FORMAT_READS - 1);
    for (uint64_t us = 0; us < 6000; us += 97) {
        fixture.done_count = 0;
        log_reader_read_list(&reader, positions, ARRAY_COUNT(positions));
        env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + us * 1000);
        log_reader_cancel(&reader);
        if (fixture.done_count == 0) {
            cr_assert(log_fixture_wait(&fixture));
            cr_assert_eq(reader.status, STATUS_CANCELLED);
        }
        cr_assert_eq(fixture.done_count, 1);
        fixture.is_done = false;
    }
    list_close();
}
