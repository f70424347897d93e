/* Goal: lanes take what an owner can have written, and refuse the rest. Method: records and
 * checkpoint objects by hand. test_core_order.c has them under an owner. */
#include <criterion/criterion.h>

#include "compute/shard/core/state/checkpoint.h"

static struct mem mem;
static struct shard_state state;
static struct consumption *group;

/* Lane 1 has 0 and 1 out, and 4 waits; in lane 2 wait 2 and 3. */
static const struct record line = { .type = RECORD_LINE,
    .line = { .group = { 7 },
        .topic = { 3 },
        .next = 6,
        .count = 3,
        .runs = { { 1, 0, 2 }, { 2, 2, 2 }, { 1, 4, 1 } } } };
static const struct record batch = { .type = RECORD_BATCH,
    .batch = { .group = { 7 },
        .topic = { 3 },
        .key = 1,
        .attempt_id = 9,
        .from = 4,
        .waiting_count = 1,
        .count = 2,
        .offsets = { 0, 1 } } };

static enum status fold(const struct record *record)
{
    uint8_t buffer[RECORD_SMALL_BYTES_MAX];
    struct writer out = writer_make(buffer, sizeof(buffer));

    record_encode(&out, record);
    return shard_state_fold(&state, writer_slice(&out), 1, 0);
}

static struct shard_queue *queue_of(struct shard_state *in)
{
    shard_state_init(in, &mem, false);
    struct shard_queue *queue = shard_state_queue_make(in, (struct topic_id){ 3 }, 0);
    queue->next_offset = 10;
    return queue;
}

static void begin(void)
{
    mem_init(&mem, 0);
    group = shard_state_consumption_make(&state, queue_of(&state), (struct group_id){ 7 });
    cr_assert_eq(fold(&line), STATUS_OK);
    cr_assert_eq(fold(&batch), STATUS_OK);
}

static void end(void)
{
    shard_state_deinit(&state);
    mem_deinit(&mem);
}

TestSuite(order, .init = begin, .fini = end);

Test(order, golden_bytes)
{
    static const uint8_t wanted[] = { 37, 0, 0, 0, 15, 1, 0, 0, 0, 7, 3, 0, 0, 6, 3, 1, 0, 0, 0, 0,
        0, 0, 0, 0, 2, 2, 0, 0, 0, 0, 0, 0, 0, 0, 2, 1, 0, 0, 0, 0, 0, 0, 0, 0, 1, 25, 0, 0, 0, 16,
        1, 0, 0, 0, 7, 3, 0, 4, 1, 1, 0, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0 };
    uint8_t buffer[RECORD_SMALL_BYTES_MAX];
    struct writer out = writer_make(buffer, sizeof(buffer));

    record_encode(&out, &line);
    record_encode(&out, &batch);
    cr_assert(bytes_equal(writer_slice(&out), bytes_make(wanted, sizeof(wanted))));
}

/* Stored messages have their queue by it, and lanes their name. */
Test(order, a_key_never_changes)
{
    cr_assert_eq(order_key(&(struct record_message){ .message_group = BYTES_LITERAL("a") }),
        UINT64_C(0xe6c632b61e964e1f));
    cr_assert_eq(order_key(&(struct record_message){ 0 }), 0);
}

Test(order, counts_need_no_scan)
{
    cr_assert_eq(consumption_waiting(group), 3);
    cr_assert_eq(order_first_waiting(group->order), 2);
    cr_assert_eq(group->order->free->key, 2);
    consumption_remove(group, 1);
    consumption_remove(group, 0);
    cr_assert_eq(group->order->free_count, 2);
    cr_assert_eq(consumption_committed(group), 2);
}

Test(order, a_lane_is_visible_with_its_last_delivery_also_when_time_is_set_back)
{
    const struct order_lane *lane = order_find(group->order, 1);

    consumption_move(group, consumption_find(group, 0), 1, 500);
    consumption_move(group, consumption_find(group, 1), 1, 700);
    consumption_set_back(group, 100);
    cr_assert_eq(lane->by_time.key, 600);
    consumption_remove(group, 1);
    cr_assert_eq(lane->by_time.key, 400);
}

Test(order, what_no_owner_writes_is_refused)
{
    struct record bad[8] = { line, line, batch, batch, batch, batch, batch, batch };

    bad[1].line = (struct record_line){ .group = { 7 }, .topic = { 3 }, .from = 6, .next = 11 };
    bad[3].batch.key = 5;
    bad[4].batch.key = 2; /* with another lane's offsets */
    bad[5].type = RECORD_AGAIN;
    bad[5].batch.count = 3;
    bad[6].batch.from = 1; /* not behind its offsets */
    bad[7] = (struct record){ .type = RECORD_DELIVERY,
        .consume = {
            .group = { 7 }, .topic = { 3 }, .next = 7, .count = 1, .entries = { { 6, 1 } } } };
    for (size_t i = 0; i < ARRAY_COUNT(bad); i++)
        cr_assert_eq(fold(&bad[i]), STATUS_CORRUPT, "case %zu", i);
}

static enum status load(struct bytes object)
{
    struct shard_state other;
    struct state_key key;

    (void)queue_of(&other);
    enum status status = checkpoint_object_decode(&(struct reader){ object }, &other, &key);
    if (status == STATUS_OK) /* it can be worked with */
        consumption_reset(other.queues[0]->groups[0], 0);
    shard_state_deinit(&other);
    return status;
}

Test(order, a_damaged_checkpoint_is_refused_or_harmless)
{
    uint8_t buffer[512];
    struct writer out = writer_make(buffer, sizeof(buffer));

    checkpoint_object_encode(&out, group->queue, group);
    cr_assert_leq(out.used_bytes, checkpoint_object_bytes(group->queue, group));
    cr_assert_eq(load(writer_slice(&out)), STATUS_OK);
    for (size_t i = 0; i < out.used_bytes; i++) {
        cr_assert_neq(load(bytes_make(buffer, i)), STATUS_OK);
        for (uint32_t bit = 0; i > 0 && bit < 8; bit++) {
            buffer[i] ^= (uint8_t)(1u << bit);
            (void)load(writer_slice(&out));
            buffer[i] ^= (uint8_t)(1u << bit);
        }
    }
}
