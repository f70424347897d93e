/* See shard_harness.h. */
#include "compute/shard/core/tests/shard_harness.h"

#include <criterion/criterion.h>

#include "base/text.h"
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/receive/core_ack.h"

void harness_init(struct harness *harness, const struct shard_limits *limits)
{
    struct shard_limits resolved = shard_core_limits(limits);

    *harness = (struct harness){ .now_ms = HARNESS_START_MS };
    mem_init(&harness->mem, 0);
    shard_core_init(&harness->core, &harness->mem, &resolved);
    core_dispatch_start(&harness->core, 0);
    shard_core_time(&harness->core, harness->now_ms);
}

void harness_deinit(struct harness *harness)
{
    for (uint64_t i = 0; i < harness->block_count; i++)
        mem_free(&harness->mem, harness->blocks[i].raw);
    mem_free(&harness->mem, harness->blocks);
    mem_free(&harness->mem, harness->answer);
    core_dispatch_deinit(&harness->core);
    mem_deinit(&harness->mem);
}

void harness_flush(struct harness *harness)
{
    struct raw_block *block;

    shard_core_close(&harness->core);
    while ((block = shard_core_take(&harness->core)) != NULL) {
        cr_assert_eq(block->position, harness->block_count);
        if ((harness->block_count & (harness->block_count - 1)) == 0) /* 0, or a power of two */
            harness->blocks = (struct harness_block *)mem_realloc(&harness->mem, harness->blocks,
                (2 * harness->block_count + 1) * sizeof(*harness->blocks));
        struct harness_block *kept = &harness->blocks[harness->block_count++];
        kept->raw = (uint8_t *)mem_alloc(&harness->mem, block->raw_bytes);
        memcpy(kept->raw, block->raw, block->raw_bytes);
        kept->raw_bytes = block->raw_bytes;
        kept->record_count = block->record_count;
        kept->checkpoint = harness->checkpoint;
        core_dispatch_durable(&harness->core, block->raw_bytes);
        raw_block_unref(block);
    }
}

uint64_t harness_send(
    struct harness *harness, uint64_t topic, uint32_t queue, const char *body, const char *tag)
{
    char id[24];
    (void)text_format(id, sizeof(id), "id-%llu", (unsigned long long)harness->send_count++);
    struct record_message message = { .message_id = bytes_from_text(id),
        .body = bytes_from_text(body),
        .has_tag = tag != NULL,
        .tag = bytes_from_text(tag),
        .message_type = 1 };
    struct shard_send op = {
        .topic = { topic }, .queue = queue, .messages = &message, .message_count = 1
    };

    shard_core_time(&harness->core, harness->now_ms);
    cr_assert_eq(core_dispatch_send(&harness->core, &op), STATUS_OK);
    return op.first_offset;
}

void harness_load(struct harness *harness, uint64_t position)
{
    struct raw_block *block;

    cr_assert(position >= harness->core.state.trim, "a trimmed block is asked for");
    cr_assert_lt(position, harness->block_count);
    const struct harness_block *kept = &harness->blocks[position];
    uint8_t *raw = (uint8_t *)mem_alloc(&harness->mem, kept->raw_bytes);
    memcpy(raw, kept->raw, kept->raw_bytes);
    cr_assert_eq(
        raw_block_load(&harness->mem, position, raw, kept->raw_bytes, kept->record_count, &block),
        STATUS_OK);
    raw_cache_add(&harness->core.cache, block, true);
    raw_block_unref(block);
    harness->load_count++;
}

void harness_load_for(struct harness *harness, struct shard_waiter *waiter)
{
    harness_load(harness, core_find_next_load(&harness->core, waiter));
}

enum status harness_receive(
    struct harness *harness, struct receive_work *work, struct shard_receive *op)
{
    enum status status;

    core_receive_init(work, op, &harness->mem);
    shard_core_time(&harness->core, harness->now_ms);
    while ((status = core_dispatch_receive(&harness->core, work)) == STATUS_AGAIN) {
        if (work->op->head.wait.load_position != SHARD_NO_POSITION)
            harness_load_for(harness, &work->op->head.wait);
    }
    harness_flush(harness);
    if (status == STATUS_OK)
        cr_assert_eq(core_receive_answer(work), STATUS_OK);
    return status;
}

enum status harness_ack(struct harness *harness, uint64_t group, uint64_t topic, uint32_t queue,
    uint64_t offset, uint32_t attempt)
{
    struct shard_ack op = {
        .group = { group }, .topic = { topic }, .queue = queue, .offset = offset, .attempt = attempt
    };

    shard_core_time(&harness->core, harness->now_ms);
    return core_ack(&harness->core, &op);
}

enum status harness_ask(
    struct harness *harness, uint16_t verb, struct bytes request, struct bytes *answer)
{
    struct shard_ask op = {
        .verb = verb, .shard_number = harness->shard_number, .request = request
    };
    struct ask_work work;
    enum status status;

    shard_core_time(&harness->core, harness->now_ms);
    core_ask_init(&work, &op, &harness->mem);
    while ((status = core_dispatch_ask(&harness->core, &work)) == STATUS_AGAIN) {
        if (op.head.wait.load_position != SHARD_NO_POSITION)
            harness_load_for(harness, &op.head.wait);
    }
    harness_flush(harness);
    mem_free(&harness->mem, harness->answer);
    harness->answer = (uint8_t *)mem_alloc(&harness->mem, op.answer.size_bytes + 1);
    if (op.answer.size_bytes > 0)
        memcpy(harness->answer, op.answer.base, op.answer.size_bytes);
    *answer = bytes_make(harness->answer, op.answer.size_bytes);
    core_ask_deinit(&work);
    return status;
}

void harness_take_over(struct harness *harness)
{
    struct shard_limits limits = harness->core.limits;
    bool from_checkpoint = harness->checkpoint != 0;

    core_dispatch_deinit(&harness->core);
    shard_core_init(&harness->core, &harness->mem, &limits);
    shard_state_deinit(&harness->core.state);
    shard_state_init(&harness->core.state, &harness->mem, from_checkpoint);
    for (uint64_t i = from_checkpoint ? harness->checkpoint - 1 : 0; i < harness->block_count; i++)
        cr_assert_eq(shard_state_fold(&harness->core.state,
                         bytes_make(harness->blocks[i].raw, harness->blocks[i].raw_bytes),
                         harness->blocks[i].record_count, i),
            STATUS_OK);
    core_dispatch_start(&harness->core, harness->block_count);
}

uint64_t harness_replay(struct harness *harness, uint64_t from, bool from_checkpoint)
{
    struct shard_state state;

    shard_state_init(&state, &harness->mem, from_checkpoint);
    for (uint64_t i = from; i < harness->block_count; i++) {
        const struct harness_block *block = &harness->blocks[i];

        cr_assert_eq(shard_state_fold(
                         &state, bytes_make(block->raw, block->raw_bytes), block->record_count, i),
            STATUS_OK);
    }
    cr_assert(!state.is_loading);
    uint64_t hash = shard_state_hash(&state);
    shard_state_deinit(&state);
    return hash;
}
