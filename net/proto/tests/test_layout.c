/* Goal: all answers about a layout agree with each other, and with the placement of stored data.
 * Method: every small layout is compared with queues that are dealt out one by one. */
#include <criterion/criterion.h>

#include "net/proto/layout.h"

#define SPAN_MAX 9u

static void check(uint32_t span, uint32_t base, uint32_t queue_count)
{
    const struct layout layout = layout_make(span, base, queue_count);
    uint32_t counts[SPAN_MAX] = { 0 }, used_count = 0, shard = base;
    struct layout_shards used;

    layout_used_shards(layout, &used);
    for (uint32_t queue = 0; queue < queue_count; queue++, shard = (shard + 1) % span) {
        uint32_t rank = counts[shard]++;

        cr_assert(layout_shard(layout, queue) == shard && layout_rank(layout, queue) == rank &&
                      layout_queue(layout, shard, rank) == queue &&
                      layout_queue(layout, shard, rank + 1) == layout_next_queue(layout, queue) &&
                      layout_count_queues(layout, shard, queue) == rank,
            "queue %u from base %u of %u", queue, base, span);
        if (rank == 0)
            cr_assert_eq(used.numbers[used_count++], shard);
    }
    cr_assert_eq(used.count, used_count);
    for (shard = 0; shard < span; shard++) {
        cr_assert_eq(layout_count_queues(layout, shard, queue_count), counts[shard]);
        cr_assert_geq(layout_queue(layout, shard, counts[shard]), queue_count);
    }
}

Test(layout, queues_go_round_the_shards)
{
    for (uint32_t span = 1; span <= SPAN_MAX; span++) {
        for (uint32_t base = 0; base < span; base++) {
            for (uint32_t queue_count = 0; queue_count <= 3 * span; queue_count++)
                check(span, base, queue_count);
        }
    }
}

Test(layout, numbers_from_clients_never_wrap_to_another_queue)
{
    const struct layout layout = layout_make(4, 7, 8);

    cr_expect_eq(layout_shard(layout, 0), 3);
    cr_expect_geq(layout_queue(layout, 3, 1u << 30), 8);
    cr_expect_geq(layout_queue(layout, 3, UINT32_MAX), 8);
    cr_expect_geq(layout_queue(layout, 4, 0), 8);
    cr_expect_geq(layout_next_queue(layout, UINT32_MAX - 1), 8);
}

/* Checks the layout, and its encoding, against `shards`, and adds the new queues there. */
static void check_grown(struct layout sent, uint8_t *shards, uint32_t known_count)
{
    uint32_t counts[SHARDS_PER_INSTANCE_MAX] = { 0 }, last[SHARDS_PER_INSTANCE_MAX], used_count = 0;
    uint8_t bytes[LAYOUT_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct layout_shards used;
    struct layout layout;
    bool is_right = true;

    layout_encode(&out, sent);
    cr_assert_eq(layout_decode(&(struct reader){ writer_slice(&out) }, &layout), STATUS_OK);
    layout_used_shards(layout, &used);
    for (uint32_t queue = 0; queue < layout.queue_count; queue++) {
        uint32_t shard = layout_shard(layout, queue), rank = counts[shard]++;

        is_right &= (queue >= known_count || shards[queue] == shard) &&
                    shard < layout_shard_end(layout) && layout_rank(layout, queue) == rank &&
                    layout_queue(layout, shard, rank) == queue &&
                    (rank == 0 ? used.numbers[used_count++] == shard
                               : layout_next_queue(layout, last[shard]) == queue);
        shards[queue] = (uint8_t)shard;
        last[shard] = queue;
    }
    for (uint32_t shard = 0; shard < SHARDS_PER_INSTANCE_MAX; shard++)
        is_right &=
            layout_queue(layout, shard, counts[shard]) >= layout.queue_count &&
            (counts[shard] == 0 || layout_next_queue(layout, last[shard]) >= layout.queue_count);
    cr_assert(is_right && used.count == used_count, "%u queues", layout.queue_count);
}

Test(layout, no_queue_moves_when_others_are_added)
{
    static const uint8_t loads[] = { 3, 0, 9, 1, 0, 0, 7 };
    uint8_t table[META_PLACED_QUEUES_MAX], shards[QUEUES_MAX];

    for (uint32_t span = 1; span <= 5; span++) {
        struct layout_choice choice = { span, SHARDS_PER_INSTANCE_MAX, bytes_make(loads, 7) };
        struct layout layout = layout_make(span, span / 2, 0);

        for (uint32_t count = 1; count < 1400; count = 2 * count + span % 3) {
            uint32_t known_count = layout.queue_count;

            layout = layout_extend(layout, count, &choice, table);
            check_grown(layout, shards, known_count);
            choice.shard_count += count % 4;
        }
    }
}

Test(layout, new_queues_go_to_unused_and_light_shards)
{
    static const uint8_t loads[] = { 9, 9, 5, 0, 5, 1 };
    struct layout_choice choice = { 6, 4, bytes_make(loads, sizeof(loads)) };
    uint8_t table[META_PLACED_QUEUES_MAX];
    struct layout layout = layout_extend(layout_make(2, 0, 4), 8, &choice, table);

    cr_expect(bytes_equal(layout.placed, BYTES_LITERAL("\3\5\3\5")));
    cr_expect_eq(layout_lightest_base(layout_make(6, 0, 7), choice.loads), 3);
    choice = (struct layout_choice){ 4, 4, BYTES_NONE };
    cr_expect_eq(layout_extend(layout_make(4, 3, 2), 4000, &choice, table).placed.size_bytes, 0);
}
