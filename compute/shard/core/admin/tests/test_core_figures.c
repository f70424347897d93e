/* Goal: steps of any size count each queue once. Method: a
 * shard core with its log in memory. */
#include "compute/shard/core/admin/core_figures.h"

#include <criterion/criterion.h>

#include "compute/shard/core/tests/shard_harness.h"

static struct harness h;
static struct figures_row rows[16];
static size_t row_count;

static struct figures_row *row_at(struct figures_key key, UNUSED void *context)
{
    for (size_t i = 0; i < row_count; i++) {
        if (memcmp(&rows[i].key, &key, sizeof(key)) == 0)
            return &rows[i];
    }
    cr_assert_lt(row_count, ARRAY_COUNT(rows));
    memset(&rows[row_count], 0, sizeof(*rows));
    rows[row_count].key = key;
    return &rows[row_count++];
}

static void walk_in_steps(uint64_t only, uint32_t size)
{
    struct figures_walk walk = { .only = { only }, .row_at = row_at, .work_left = size };

    row_count = 0;
    while (!core_figures_step(&h.core, &walk))
        walk.work_left = size;
}

Test(core_figures, steps_count_each_queue_once)
{
    harness_init(&h, &(struct shard_limits){ 0 });
    for (uint32_t i = 0; i < 18; i++)
        (void)harness_send(&h, 6 + i / 6, i % 3, "x", NULL);
    for (uint32_t queue = 0; queue < 2; queue++)
        (void)shard_core_write(&h.core, &(struct record){ .type = RECORD_OFFSET,
                                            .offset = { { 3 }, { 7 }, queue, queue, false } });
    for (uint32_t size = 1; size < 13; size++) {
        walk_in_steps(0, size);
        const struct figures_row *topic =
            row_at((struct figures_key){ { 7 }, FIGURES_TOPIC, 0 }, NULL);
        const struct figures_row *group =
            row_at((struct figures_key){ { 7 }, FIGURES_GROUP, 3 }, NULL);
        cr_expect_eq(row_count, 4);
        cr_expect(topic->topic.message_count == 6 && topic->topic.stored_bytes > 0);
        cr_expect(group->group.lag == 3 && group->group.counted == 4);
        walk_in_steps(7, size);
        cr_expect_eq(
            row_at((struct figures_key){ { 7 }, FIGURES_QUEUE, 2 }, NULL)->queue.max_offset, 2);
        cr_expect_eq(row_count, 5);
    }
    harness_deinit(&h);
}
