/* Goal: a catalog comes back as it was, and none that is damaged or does not fit together does.
 * Method: each byte is flipped; each rule is broken under a right checksum. */
#include "tools/backup/tests/backup_fixture.h"

static struct backup_fixture fixture;
static struct mem mem;

static void setup(void)
{
    mem_init(&mem, 0);
    backup_fixture_init(&fixture);
}

static void teardown(void)
{
    mem_deinit(&mem);
}

/* And undoes what was changed. */
static enum status round_trip(void)
{
    struct catalog again;
    size_t size_bytes;
    uint8_t *bytes = catalog_encode(&mem, &fixture.catalog, &size_bytes);
    enum status status = catalog_decode(&mem, bytes_make(bytes, size_bytes), &again);

    catalog_deinit(&again, &mem);
    mem_free(&mem, bytes);
    backup_fixture_init(&fixture);
    return status;
}

TestSuite(catalog, .init = setup, .fini = teardown);

Test(catalog, comes_back_and_no_flipped_or_missing_byte_passes)
{
    struct catalog_part part = { 0 };
    struct catalog again;
    size_t size_bytes;
    uint8_t *bytes = catalog_encode(&mem, &fixture.catalog, &size_bytes);

    for (size_t i = 0; i < size_bytes; i++) {
        bytes[i] ^= 0x10;
        cr_assert_eq(catalog_decode(&mem, bytes_make(bytes, size_bytes), &again), STATUS_CORRUPT);
        bytes[i] ^= 0x10;
        cr_assert_eq(catalog_decode(&mem, bytes_make(bytes, i), &again), STATUS_CORRUPT);
    }
    cr_assert_eq(catalog_decode(&mem, bytes_make(bytes, size_bytes), &again), STATUS_OK);
    cr_expect_arr_eq(again.pieces, &fixture.piece, sizeof(fixture.piece));
    cr_assert(catalog_next_part(&again, &part));
    cr_expect(bytes_equal_text(part.instance->name, "shop"));
    cr_expect(part.user_count == 1 && part.topic_count == 0 && part.end_piece == 1);
    cr_expect_not(catalog_next_part(&again, &part));
    catalog_deinit(&again, &mem);
    mem_free(&mem, bytes);
}

Test(catalog, what_does_not_fit_together_is_refused)
{
    uint64_t *const numbers[] = { &fixture.rows[1].user.instance.value, &fixture.shard.id,
        &fixture.shard.end, &fixture.shard.piece_count, &fixture.piece.base, &fixture.piece.end,
        &fixture.piece.next };

    cr_expect_eq(round_trip(), STATUS_OK);
    for (size_t i = 0; i < ARRAY_COUNT(numbers); i++) {
        ++*numbers[i];
        cr_expect_eq(round_trip(), STATUS_CORRUPT, "%zu", i);
    }
    fixture.rows[0].instance.shard_count = 2;
    cr_expect_eq(round_trip(), STATUS_CORRUPT);
    fixture.rows[1] = (struct meta_row){ .table = META_TABLE_NODE };
    cr_expect_eq(round_trip(), STATUS_CORRUPT);
    fixture.rows[0].instance.retention_ms = UINT64_MAX;
    cr_expect_eq(round_trip(), STATUS_CORRUPT);
    fixture.catalog.head.format = FORMAT_LAST + 1;
    cr_expect_eq(round_trip(), STATUS_VERSION);
}

/* The instance has grown from two shards to three, and two of five queues are placed. */
static void grow(void)
{
    static struct catalog_shard shards[3];

    shards[0] = fixture.shard;
    shards[1].id = 8;
    shards[2].id = 20;
    fixture.catalog.shards = shards;
    fixture.catalog.head.format = FORMAT_GROWTH;
    fixture.catalog.shard_count = fixture.rows[0].instance.shard_count = 3;
    fixture.rows[0].instance.initial_shard_count = 2;
    fixture.rows[1] = (struct meta_row){ .table = META_TABLE_TOPIC,
        .topic = { .instance = { 2 },
            .type = META_TOPIC_NORMAL,
            .queue_count = 5,
            .placed_first = 3,
            .placed_shards = BYTES_LITERAL("\2\1") } };
}

#define EXPECT_REFUSED(edit)                                                                       \
    do {                                                                                           \
        grow();                                                                                    \
        (edit);                                                                                    \
        cr_expect_eq(round_trip(), STATUS_CORRUPT, #edit);                                         \
    } while (0)

Test(catalog, a_growth_that_does_not_fit_its_instance_is_refused)
{
    struct meta_instance *instance = &fixture.rows[0].instance;
    struct meta_topic *topic = &fixture.rows[1].topic;

    grow();
    cr_expect_eq(round_trip(), STATUS_OK);
    EXPECT_REFUSED(instance->initial_shard_count = 3);
    EXPECT_REFUSED(instance->grown_ms = UINT64_MAX);
    EXPECT_REFUSED(topic->shard_span = 4);
    EXPECT_REFUSED(topic->shard_base = 2);
    EXPECT_REFUSED(topic->placed_shards = BYTES_LITERAL("\2\3"));
    EXPECT_REFUSED(topic->placed_shards = BYTES_LITERAL("\2"));
    EXPECT_REFUSED(topic->placed_first = 4);
    EXPECT_REFUSED(topic->placed_first = UINT32_MAX);
    EXPECT_REFUSED(topic->type = META_TOPIC_PRIORITY);
    EXPECT_REFUSED(topic->initial_queue_count = 5);
    EXPECT_REFUSED(topic->asked_queue_count = 6);
    EXPECT_REFUSED(topic->open_queue_count = 6);
    EXPECT_REFUSED(topic->classic_queue_count = 6);
    EXPECT_REFUSED(topic->grown_ms = UINT64_MAX);
    EXPECT_REFUSED(topic->retention_ms = 1);
    EXPECT_REFUSED(topic->retention_ms = UINT64_MAX);
}
