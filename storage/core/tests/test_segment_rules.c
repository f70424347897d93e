/* Goal: APPEND and FENCE are judged as segment_rules.h says. Method: one table of what is there,
 * what is asked and what is answered; then what an accepted one changes. */
#include <criterion/criterion.h>

#include "base/checksum.h"
#include "storage/core/segment_rules.h"

#define BLOCKS 6

static struct mem mem;
static struct segment_table table;
static uint8_t blocks[BLOCKS][BLOCK_HEADER_BYTES + 8];
static uint32_t chains[BLOCKS + 1]; /* at length i */
static const struct segment_id segment_id = { { 1 }, 5, 1 };
static const struct owner_id owner = { { { 1 } }, 1 }, other = { { { 2 } }, 1 };
static const struct segment_limits limits = { .has_queue_space = true,
    .has_segment_space = true,
    .has_table_space = true,
    .has_copy_space = true,
    .block_bytes_max = 4096 };

/* A segment with four blocks stored, three of them durable; the fence is (5, owner). */
static void setup(void)
{
    mem_init(&mem, 0);
    table = (struct segment_table){ .mem = &mem };
    for (uint64_t i = 0; i < BLOCKS; i++) {
        struct block_header header = {
            .segment = segment_id, .index = i, .base = 100, .raw_bytes = 8, .payload_bytes = 8
        };

        memset(blocks[i] + BLOCK_HEADER_BYTES, (int)i, 8);
        header.payload_crc = crc32c(0, blocks[i] + BLOCK_HEADER_BYTES, 8);
        header.chain = chains[i + 1] = block_chain(chains[i], &header);
        block_header_encode(&header, blocks[i]);
    }
    struct segment *segment = segment_table_add(&table, segment_id, 100, 0, NULL);
    for (uint64_t i = 0; i < 4; i++)
        segment_push(&table, segment, sizeof(blocks[0]), chains[i + 1]);
    segment->durable = 3;
    segment->lac = 2;
    segment_table_raise(&table, segment_id.shard, 5, owner);
}

static void teardown(void)
{
    segment_table_deinit(&table);
    mem_deinit(&mem);
}

static struct storage_append_part part_at(uint64_t first, uint32_t count)
{
    return (struct storage_append_part){ .segment = segment_id,
        .owner = owner,
        .epoch = 5,
        .first = first,
        .count = count,
        .lac = 3,
        .base = 100,
        .chain_prev = first <= BLOCKS ? chains[first] : 0,
        .blocks = count == 0 ? BYTES_NONE : bytes_make(blocks[first], count * sizeof(blocks[0])) };
}

TestSuite(segment_rules, .init = setup, .fini = teardown);

Test(segment_rules, append_decisions)
{
    enum change {
        NONE,
        EPOCH_4,
        EPOCH_6,
        RECOVERY,
        RECOVERY_EARLY,
        OWNER,
        UNKNOWN,
        UNKNOWN_LIST,
        BASE,
        SEALED,
        LIMBO,
        DELETED
    };
    const struct {
        const char *name;
        uint64_t first;
        uint32_t count;
        enum change change;
        enum status status;
        uint32_t written;
    } cases[] = {
        { "the next", 4, 2, NONE, STATUS_OK, 2 },
        { "a gap", 5, 1, NONE, STATUS_GAP, 0 },
        { "all of it again", 1, 2, NONE, STATUS_OK, 0 },
        { "again, and one more", 3, 2, NONE, STATUS_OK, 1 },
        { "an announcement", 4, 0, NONE, STATUS_OK, 0 },
        { "an announcement of what is not here", 5, 0, NONE, STATUS_GAP, 0 },
        { "a lower epoch", 4, 1, EPOCH_4, STATUS_FENCED, 0 },
        { "a higher epoch is another segment", 0, 1, EPOCH_6, STATUS_NOT_FOUND, 0 },
        { "another owner of the epoch", 4, 1, OWNER, STATUS_COLLISION, 0 },
        { "an unknown segment", 0, 1, UNKNOWN, STATUS_NOT_FOUND, 0 },
        { "blocks of another segment", 0, 1, UNKNOWN_LIST, STATUS_INVALID, 0 },
        { "another base", 4, 1, BASE, STATUS_INVALID, 0 },
        { "sealed", 4, 1, SEALED, STATUS_SEALED, 0 },
        { "sealed, sent again", 2, 1, SEALED, STATUS_OK, 0 },
        { "unverified, the next", 4, 1, LIMBO, STATUS_OK, 1 },
        { "unverified, again", 2, 2, LIMBO, STATUS_GAP, 0 },
        { "deleted", 4, 1, DELETED, STATUS_NOT_FOUND, 0 },
        { "a later epoch that fenced nothing", 4, 1, RECOVERY_EARLY, STATUS_INVALID, 0 },
        { "a later epoch, a gap", 5, 1, RECOVERY, STATUS_GAP, 0 },
        { "a later epoch recovers it", 4, 1, RECOVERY, STATUS_OK, 1 },
        { "a later epoch, all of it again", 2, 2, RECOVERY, STATUS_OK, 0 },
        { "its own epoch after that", 4, 1, NONE, STATUS_FENCED, 0 },
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct storage_append_part part = part_at(cases[i].first, cases[i].count);
        struct segment_accepted accepted;
        struct segment *segment = segment_table_find(&table, segment_id);

        part.segment.epoch = part.epoch = cases[i].change == EPOCH_4   ? 4
                                          : cases[i].change == EPOCH_6 ? 6
                                                                       : 5;
        if (cases[i].change == RECOVERY || cases[i].change == RECOVERY_EARLY)
            part.epoch = 6;
        if (cases[i].change == RECOVERY)
            segment_table_raise(&table, segment_id.shard, 6, owner);
        part.owner = cases[i].change == OWNER ? other : owner;
        if (cases[i].change == UNKNOWN || cases[i].change == UNKNOWN_LIST)
            part.segment.seq = 9;
        part.replica_count = cases[i].change == UNKNOWN_LIST ? 1 : 0;
        part.base += cases[i].change == BASE;
        segment->sealed_length = cases[i].change == SEALED ? 4 : SEGMENT_OPEN;
        segment->health = cases[i].change == LIMBO ? STORAGE_LIMBO : STORAGE_CLEAN;
        segment->is_deleted = cases[i].change == DELETED;
        enum status status = segment_rules_append(&table, &part, &limits, &accepted);
        cr_assert_eq(status, cases[i].status, "%s: %s", cases[i].name, status_name(status));
        cr_assert_eq(segment->durable, 3, "accepted is not durable");
        if (status == STATUS_OK) {
            cr_assert_eq(accepted.count, cases[i].written, "%s", cases[i].name);
            cr_assert_eq(segment->stored, 4 + cases[i].written);
            cr_assert_eq(segment->lac, 3);
            segment_invariants(segment);
        } else {
            cr_assert_eq(segment->stored, 4, "%s", cases[i].name);
        }
        segment->stored = segment->durable; /* as it was: block 3 queued */
        segment_push(&table, segment, sizeof(blocks[0]), chains[4]);
        cr_assert_eq(table.segment_count, 1);
    }
}

/* Other bytes at a stored index, another chain, damage on the way, sizes, limits. */
Test(segment_rules, append_refuses_bytes)
{
    struct segment_accepted accepted;
    struct segment_limits tight = limits;
    struct storage_append_part part = part_at(4, 2);

    part.chain_prev++;
    cr_assert_eq(segment_rules_append(&table, &part, &limits, &accepted), STATUS_INVALID);
    part = part_at(4, 2);
    blocks[5][BLOCK_HEADER_BYTES] ^= 1;
    cr_assert_eq(segment_rules_append(&table, &part, &limits, &accepted), STATUS_CORRUPT);
    blocks[5][BLOCK_HEADER_BYTES] ^= 1;
    part.count = 1; /* bytes left over */
    cr_assert_eq(segment_rules_append(&table, &part, &limits, &accepted), STATUS_INVALID);
    part = part_at(4, 1);
    part.first = 3; /* not the index it says */
    cr_assert_eq(segment_rules_append(&table, &part, &limits, &accepted), STATUS_INVALID);
    tight.block_bytes_max = 100;
    part = part_at(4, 1);
    cr_assert_eq(segment_rules_append(&table, &part, &tight, &accepted), STATUS_TOO_LARGE);

    /* A chain of its own, whole in itself, on top of ours: not ours. */
    struct block_header header;
    part = part_at(4, 1);
    cr_assert_eq(block_header_decode(part.blocks, &header), STATUS_OK);
    part.chain_prev = 77;
    header.chain = block_chain(77, &header);
    block_header_encode(&header, blocks[4]);
    cr_assert_eq(segment_rules_append(&table, &part, &limits, &accepted), STATUS_GAP);
    part = part_at(3, 1); /* another content at index 3 */
    memset(blocks[3] + BLOCK_HEADER_BYTES, 99, 8);
    cr_assert_eq(block_header_decode(part.blocks, &header), STATUS_OK);
    header.payload_crc = crc32c(0, blocks[3] + BLOCK_HEADER_BYTES, 8);
    header.chain = block_chain(chains[3], &header);
    block_header_encode(&header, blocks[3]);
    cr_assert_eq(segment_rules_append(&table, &part, &limits, &accepted), STATUS_CONFLICT);
}

Test(segment_rules, limits_are_answers)
{
    struct segment_accepted accepted;
    const struct {
        struct segment_limits limits;
        uint32_t count;
        enum status status;
    } cases[] = {
        { { .is_failed = true, .has_queue_space = true, .block_bytes_max = 4096 }, 1, STATUS_IO },
        { { .is_full = true, .has_queue_space = true, .block_bytes_max = 4096 }, 1, STATUS_FULL },
        { { .is_full = true, .has_queue_space = true, .block_bytes_max = 4096 }, 0, STATUS_OK },
        { { .block_bytes_max = 4096 }, 1, STATUS_OVERLOAD },
    };
    struct storage_append_part next = part_at(0, 0); /* asks for space, as an owner does */

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct storage_append_part part = part_at(4, cases[i].count);

        cr_assert_eq(segment_rules_append(&table, &part, &cases[i].limits, &accepted),
            cases[i].status, "case %zu", i);
    }
    struct storage_fence_part fence = {
        .shard = { 2 }, .epoch = 1, .owner = owner, .has_segment = true, .segment = { { 2 }, 1, 1 }
    };
    struct segment_limits full = limits;
    full.has_segment_space = false;
    next.segment.seq++;
    next.replica_count = 1;
    cr_assert_eq(segment_rules_append(&table, &next, &full, &accepted), STATUS_FULL);
    full.has_table_space = false;
    cr_assert_eq(segment_rules_fence(&table, &fence, &full, &accepted), STATUS_OVERLOAD);
    full.has_table_space = true;
    full.is_full = true;
    cr_assert_eq(segment_rules_fence(&table, &fence, &full, &accepted), STATUS_OK);

    struct storage_append_part copy = part_at(4, 1); /* by the next owner */
    copy.epoch = 6;
    segment_table_raise(&table, segment_id.shard, 6, owner);
    full.has_copy_space = false;
    cr_assert_eq(segment_rules_append(&table, &copy, &full, &accepted), STATUS_FULL);
    full.has_copy_space = true;
    cr_assert_eq(segment_rules_append(&table, &copy, &full, &accepted), STATUS_OK);
}

Test(segment_rules, fence_decisions)
{
    const struct {
        uint64_t epoch;
        const struct owner_id *owner;
        uint64_t segment_epoch; /* 0: names none */
        enum status status;
    } cases[] = {
        { 4, &owner, 0, STATUS_FENCED }, { 5, &owner, 5, STATUS_OK },
        { 5, &other, 5, STATUS_COLLISION }, { 6, &other, 7, STATUS_INVALID },
        { 6, &other, 5, STATUS_OK }, { 6, &owner, 5, STATUS_COLLISION },
        { 5, &owner, 5, STATUS_FENCED }, { 7, &owner, 6, STATUS_OK }, /* unknown: made, length 0 */
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct segment_accepted accepted;
        struct storage_fence_part part = { .shard = { 1 },
            .epoch = cases[i].epoch,
            .owner = *cases[i].owner,
            .has_segment = cases[i].segment_epoch > 0,
            .segment = { { 1 }, cases[i].segment_epoch, 1 },
            .base = cases[i].segment_epoch == 5 ? 100 : 104,
            .replica_count = 1 };

        cr_assert_eq(
            segment_rules_fence(&table, &part, &limits, &accepted), cases[i].status, "case %zu", i);
        if (cases[i].status == STATUS_OK)
            cr_assert_eq(accepted.fence->epoch, cases[i].epoch);
    }
    cr_assert_eq(table.segment_count, 2);
    cr_assert_eq(segment_table_fence(&table, segment_id.shard)->epoch, 7);
}

/* A seal counts if it is newer, and not below a LAC seen. */
Test(segment_rules, seals)
{
    struct segment *segment = segment_table_find(&table, segment_id);
    bool is_short;

    cr_assert_not(segment_rules_seal(segment, 1, 10, &is_short));
    cr_assert(is_short);
    cr_assert(segment_rules_seal(segment, 2, 10, &is_short));
    cr_assert_eq(segment_effective_length(segment), 2);
    cr_assert_not(segment_rules_seal(segment, 3, 10, &is_short));
    cr_assert_not(segment_rules_seal(segment, 3, 9, &is_short));
    cr_assert_not(is_short);
    cr_assert(segment_rules_seal(segment, 3, 11, &is_short));
    cr_assert_eq(segment_effective_length(segment), 3);
}

/* Damage ends the valid prefix. What is behind it stays; where nothing is, the next
 * append goes on there, when what is queued has come to an end. */
Test(segment_rules, unverified_and_writing_again)
{
    struct segment *segment = segment_table_find(&table, segment_id);
    static struct volume volume; /* outlives the table */

    for (uint64_t i = 0; i < 3; i++)
        segment_place(segment, i, &volume, (uint32_t)(4096 * (i + 1)));
    segment_mark_damaged(segment, 3);
    segment_settle_damage(segment);
    cr_assert_eq(segment->stored, 4, "one is queued");
    cr_assert_eq(segment_valid_length(segment), 3);
    segment->durable = 4;
    segment_place(segment, 3, &volume, 16384);
    segment_settle_damage(segment);
    cr_assert_eq(segment->stored, 3);
    cr_assert_eq(segment->durable, 3);
    cr_assert_eq(segment->suspect_length, 4);
    cr_assert_eq(volume.live_count, 3, "what is not its any more holds no volume");
    segment_mark_damaged(segment, 1);
    segment_settle_damage(segment);
    cr_assert_eq(segment_valid_length(segment), 1);
    cr_assert_eq(segment->stored, 3, "block 2 is whole");
    segment_push(&table, segment, 10, 5);
    segment_place(segment, 3, &volume, 16384);
    segment->durable = 4;
    segment_trim(&table, segment, 4);
    cr_assert_eq(volume.live_count, 0);
    cr_assert_eq(segment_chain(segment, 4), 5);
    segment_invariants(segment);
    segment_trim(&table, segment, 1); /* never back */
    cr_assert_eq(segment->first, 4);
}

/* The seal of one that is unverified: its good blocks count, and so it is short or not. */
Test(segment_rules, a_seal_ends_being_unverified)
{
    struct segment *segment = segment_table_find(&table, segment_id);
    static struct volume volume;
    bool is_short;

    segment->durable = 4;
    for (uint64_t i = 0; i < 4; i++)
        segment_place(segment, i, &volume, (uint32_t)(4096 * (i + 1)));
    segment_mark_damaged(segment, 1);
    cr_assert(segment_rules_seal(segment, 5, 10, &is_short));
    cr_assert_eq(segment_effective_length(segment), 4);
    cr_assert_eq(segment->health, STORAGE_CORRUPT, "one is missing");
    cr_assert(segment->has_bad);
    cr_assert(segment_rules_seal(segment, 4, 11, &is_short));
    cr_assert_eq(segment->health, STORAGE_CLEAN);
    segment_invariants(segment);
}
