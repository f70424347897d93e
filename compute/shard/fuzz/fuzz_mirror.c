/* Any bytes as a series of a mirror's requests. A shard's core must not crash or leak, a refused
 * append must store nothing, and another owner must get the same state from the log.
 *
 *   input := (step u8, request blob)*     step: a verb, a send, a checkpoint, a trim, or the
 *                                         upgrade to FORMAT_SETTINGS */
#include "base/assert.h"
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/ops/core_ask.h"
#include "compute/shard/core/send/core_send.h"
#include "compute/shard/core/state/tests/state_hash.h"

#define STEPS_MAX 64u

enum step {
    STEP_SEND = ASK_MIRROR_POSITIONS - ASK_MIRROR_CURSORS + 1,
    STEP_TRIM,
    STEP_CHECKPOINT,
    STEP_UPGRADE,
    STEP_FORGET,
    STEP_HANDLED_LIST,
    STEP_HANDLED_MARK,
    STEP_HANDLED_COPY
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static void ask(struct shard_core *core, uint16_t verb, struct bytes request)
{
    struct shard_ask op = { .verb = verb, .request = request };
    uint64_t message_count = core->state.message_count;
    uint32_t queue_count = core->state.queue_count;
    struct ask_work work;
    enum status status = STATUS_AGAIN;

    core_ask_init(&work, &op, core->mem);
    while (status == STATUS_AGAIN)
        status = core_dispatch_ask(core, &work);
    ASSERT(status == STATUS_OK ||
           (core->state.message_count == message_count && core->state.queue_count == queue_count));
    core_ask_deinit(&work);
}

static void take_step(struct shard_core *core, uint8_t step, struct bytes request)
{
    const struct record_message message = { .body = request };

    if (step < STEP_SEND)
        ask(core, (uint16_t)(ASK_MIRROR_CURSORS + step), request);
    else if (step == STEP_SEND)
        (void)!core_send(
            core, &(struct shard_send){ .topic = { 1 }, .messages = &message, .message_count = 1 });
    else if (step == STEP_FORGET)
        ask(core, ASK_MIRROR_FORGET, request);
    else if (step == STEP_HANDLED_LIST)
        ask(core, ASK_HANDLED_LIST, request);
    else if (step == STEP_HANDLED_MARK)
        ask(core, ASK_HANDLED_MARK, request);
    else if (step == STEP_HANDLED_COPY)
        ask(core, ASK_MIRROR_HANDLED, request);
    else if (step == STEP_TRIM)
        shard_core_trim(core, core->next_position);
    while (step == STEP_CHECKPOINT && !core_dispatch_checkpoint_step(core))
        continue;
}

/* Gives the new blocks to a reader of the whole log, and to one that begins at a checkpoint. */
static void replay(struct shard_core *core, struct shard_state readers[2])
{
    struct raw_block *block;

    shard_core_close(core);
    while ((block = shard_core_take(core)) != NULL) {
        for (unsigned i = 0; i < 2; i++) {
            enum status status = shard_state_fold(&readers[i],
                bytes_make(block->raw, block->raw_bytes), block->record_count, block->position);

            ASSERT(status == STATUS_OK);
        }
        core_dispatch_durable(core, block->raw_bytes);
        raw_block_unref(block);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    const struct shard_limits limits = shard_core_limits(&(struct shard_limits){ 0 });
    uint32_t format = FORMAT_MIRROR;
    struct reader in = { bytes_make(data, size_bytes) };
    struct shard_state readers[2];
    struct shard_core core;
    struct bytes request;
    struct mem mem;
    uint8_t step;

    mem_init(&mem, 0);
    shard_core_init(&core, &mem, &limits);
    core_dispatch_start(&core, 0);
    core.format = &format;
    shard_state_init(&readers[0], &mem, false);
    shard_state_init(&readers[1], &mem, true);
    for (uint64_t i = 1; i <= STEPS_MAX && reader_u8(&in, &step) == STATUS_OK &&
                         reader_blob(&in, ASK_APPEND_BYTES_MAX, &request) == STATUS_OK;
        i++) {
        shard_core_time(&core, 1000000 + i * 1000);
        if (step == STEP_UPGRADE)
            format = FORMAT_SETTINGS;
        take_step(&core, step, request);
        replay(&core, readers);
    }
    for (unsigned i = 0; i < 2; i++) {
        ASSERT(readers[i].is_loading ||
               shard_state_hash(&readers[i]) == shard_state_hash(&core.state));
        shard_state_deinit(&readers[i]);
    }
    core_dispatch_deinit(&core);
    mem_deinit(&mem);
    return 0;
}
