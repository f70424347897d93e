/* Goal: a checkpoint in slices gives the next owner the same state, whatever records come between
 * its parts, and damaged slices are refused. Method: random steps with parts of a few deliveries;
 * each complete checkpoint is loaded and compared by its hash. */
#include "base/prng.h"
#include "compute/shard/core/ops/core_custody.h"
#include "compute/shard/core/custody/core_renew.h"
#include "compute/shard/core/state/slice.h"
#include "compute/shard/core/ops/tests/retry_harness.h"

static void make_large(uint32_t queue)
{
    (void)shard_core_write(
        &h.core, &(struct record){ .type = RECORD_LARGE,
                     .batch = { .group = GROUP, .topic = TOPIC, .queue = queue } });
}

static void consume(struct prng *prng)
{
    subscribe(prng_chance(prng, 800) ? "a" : "b");
    wish.client = prng_below(prng, 3);
    wish.message_max = (uint32_t)prng_between(prng, 1, 8);
    wish.attempt_id = wish.order == 0 ? 0 : prng_below(prng, 200);
    (void)receive();
    for (uint32_t i = 0; i < got.count; i++) {
        uint64_t lot = prng_below(prng, 10);

        if (lot < 3)
            acknowledge(got.at[i]);
        else if (lot < 8)
            give_back(got.at[i], prng_between(prng, 1, HIDDEN_MS));
    }
}

static void disturb(struct prng *prng, uint32_t queue)
{
    const uint64_t client = prng_between(prng, 1, 2);
    const struct shard_clients clients = { .ids = &client, .count = 1, .period_ms = HIDDEN_MS };
    uint64_t lot = prng_below(prng, 20);

    if (lot < 6) {
        core_renew_seen(&h.core, &clients);
    } else if (lot < 9) {
        core_renew_gone(&h.core, &clients);
    } else if (lot < 14) {
        wish.order = wish.order == 0 ? SHARD_ORDERED : 0;
    } else if (lot < 17 && position(queue) != NULL) {
        struct record reset = core_custody_reset(
            &h.core, GROUP, TOPIC, queue, prng_below(prng, position(queue)->next + 1));

        (void)shard_core_write(&h.core, &reset);
    } else if (lot < 19 && position(queue) != NULL) {
        uint64_t end = prng_below(prng, position(queue)->next / 2 + 1);

        (void)shard_core_write(&h.core, &(struct record){ .type = RECORD_SKIP,
                                            .skip = { .group = GROUP,
                                                .topic = TOPIC,
                                                .queue = queue,
                                                .kind = RECORD_SKIP_EXPIRED,
                                                .flags = RECORD_SKIP_ENDS,
                                                .end = end } });
    } else {
        shard_core_forget(&h.core, (struct topic_id){ 0 }, GROUP);
    }
}

Test(slice, records_between_the_parts_reach_the_next_owner)
{
    for (uint64_t seed = 1; seed <= 40; seed++) {
        uint32_t checkpoint_count = 0;
        struct prng prng;

        begin_with((struct shard_limits){ .checkpoint_part_bytes = seed % 2 == 0 ? 600 : 2000 });
        prng_init(&prng, seed);
        wish.renew_ms_max = 3 * HIDDEN_MS;
        wish.order = seed % 4 < 2 ? SHARD_ORDERED : 0;
        for (uint32_t step = 0; step < 2000; step++) {
            uint32_t queue = (uint32_t)prng_below(&prng, 2);
            uint64_t lot = prng_below(&prng, 100);

            pass(prng_below(&prng, 200));
            if (lot < 35)
                (void)send_to(queue, (uint32_t)prng_below(&prng, 100), lot < 28 ? 'a' : 'b');
            else if (lot < 60)
                consume(&prng);
            else if (lot < 64)
                disturb(&prng, queue);
            else if (lot < 66 && position(queue) != NULL)
                make_large(queue);
            else if (checkpoint_step() && ++checkpoint_count % 4 == 0)
                take_over();
            else if (!h.core.checkpoint.is_open && h.checkpoint != 0)
                cr_assert_eq(harness_replay(&h, h.checkpoint - 1, true),
                    shard_state_hash(&h.core.state), "seed %u, step %u", (unsigned)seed, step);
        }
        cr_assert_gt(checkpoint_count, 4);
        end();
    }
}

Test(slice, a_large_record_has_these_bytes)
{
    static const uint8_t wanted[] = { 4, 0, 0, 0, RECORD_LARGE, 1, 0, 0, 0, 9, 5, 1 };
    const struct record large = { .type = RECORD_LARGE,
        .batch = { .group = GROUP, .topic = TOPIC, .queue = 1 } };
    uint8_t buffer[RECORD_SMALL_BYTES_MAX];
    struct writer out = writer_make(buffer, sizeof(buffer));

    record_encode(&out, &large);
    cr_expect(bytes_equal(writer_slice(&out), bytes_make(wanted, sizeof(wanted))));
}

/* Leaves 300 retries in lanes, and a checkpoint with a block for each part. */
static void begin_with_checkpoint(void)
{
    begin_with((struct shard_limits){ .checkpoint_part_bytes = 2000 });
    wish.order = SHARD_ORDERED;
    send_many(300, 'a');
    cr_assert_eq(receive_all(HOUR_MS), 300);
    (void)send_to(0, 7, 'a');
    cr_assert_eq(receive(), 0);
    cr_assert(position(0)->is_large);
    while (!checkpoint_step())
        continue;
}

/* Folds the checkpoint without the block at `lost`. */
static enum status load_without(struct shard_state *state, uint64_t lost, bool is_given_up)
{
    shard_state_init(state, &h.mem, true);
    for (uint64_t i = h.checkpoint - 1; i < h.block_count; i++) {
        state->has_gap |= i == lost && is_given_up;
        if (i != lost)
            TRY(shard_state_fold(state, bytes_make(h.blocks[i].raw, h.blocks[i].raw_bytes),
                h.blocks[i].record_count, i));
    }
    return STATUS_OK;
}

Test(slice, after_a_lost_slice_messages_come_twice_rather_than_never, .init = begin_with_checkpoint,
    .fini = end)
{
    struct shard_state state;

    cr_expect_eq(load_without(&state, h.block_count - 3, false), STATUS_CORRUPT);
    shard_state_deinit(&state);
    cr_assert_eq(load_without(&state, h.block_count - 3, true), STATUS_OK);
    const struct consumption *group = shard_state_consumption(&state, GROUP, TOPIC, 0);
    cr_expect_not(consumption_is_partial(group));
    cr_expect_eq(group->next, 0);
    cr_expect_eq(group->unacked_count, 0);
    shard_state_deinit(&state);
}

static enum status load(struct bytes content, struct shard_queue *queue)
{
    struct reader in = { content };
    struct consumption group;
    enum status status = STATUS_OK;

    consumption_init(&group, &h.mem, GROUP);
    consumption_make_large(&group);
    group.queue = queue;
    group.next = queue->next_offset;
    group.missing.kind = CONSUMPTION_DELIVERIES;
    while (status == STATUS_OK && consumption_is_partial(&group))
        status = slice_decode(&in, &group);
    consumption_deinit(&group);
    return status;
}

Test(slice, damaged_slices_cause_no_crash, .init = begin_with_checkpoint, .fini = end)
{
    static uint8_t content[16384];
    struct writer out = writer_make(content, sizeof(content));
    struct shard_queue *queue = position(0)->queue;
    uint32_t refused_count = 0;

    for (struct consumption_slice cursor = { CONSUMPTION_DELIVERIES, 0 };
        cursor.kind != CONSUMPTION_NO_SLICE;)
        slice_encode(&out, position(0), 100, &cursor);
    cr_assert_eq(load(writer_slice(&out), queue), STATUS_OK);
    for (size_t i = 0; i < out.used_bytes; i++) {
        uint8_t change = (uint8_t)(1u << i % 8);

        if (load(bytes_make(content, i), queue) == STATUS_OK)
            cr_assert_fail("%zu bytes were enough", i);
        content[i] ^= change;
        refused_count += load(writer_slice(&out), queue) != STATUS_OK;
        content[i] ^= change;
    }
    cr_expect_gt(refused_count, 300);
}
