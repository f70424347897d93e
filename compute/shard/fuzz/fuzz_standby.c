/* Any bytes as a series of requests between two TideMQ clusters (net/proto/mirror_read.h and
 * mirror_timers.h). A shard's core must not crash or leak, and another owner must get the same
 * state from the log, also from a checkpoint.
 *
 *   input := (step u8, request blob)*     step: a verb, or one of enum step */
#include "base/assert.h"
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/mirror/core_dormant.h"
#include "compute/shard/core/ops/core_ask.h"
#include "compute/shard/core/state/tests/state_hash.h"
#include "compute/shard/core/timers/core_due.h"

#define STEPS_MAX 64u
#define START_MS  7200000u

enum step {
    STEP_APPEND = ASK_MIRROR_TIMERS_COPY - ASK_MIRROR_READ + 1,
    STEP_SWITCH,
    STEP_FIRE,
    STEP_CHECKPOINT,
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

/* The cache has all blocks, so no request waits for a load. */
static void ask(struct shard_core *core, uint16_t verb, struct bytes request)
{
    struct shard_ask op = { .verb = verb, .request = request };
    struct ask_work work;

    core_ask_init(&work, &op, core->mem);
    while (core_dispatch_ask(core, &work) == STATUS_AGAIN)
        ASSERT(op.head.wait.load_position == SHARD_NO_POSITION);
    core_ask_deinit(&work);
}

static bool is_switched(UNUSED struct topic_id topic, UNUSED void *context)
{
    return true;
}

static void take_step(struct shard_core *core, uint8_t step, struct bytes request)
{
    struct timer_want want;

    if (step <= STEP_APPEND)
        ask(core, step == STEP_APPEND ? ASK_MIRROR_APPEND : (uint16_t)(ASK_MIRROR_READ + step),
            request);
    else if (step == STEP_SWITCH)
        core_dormant_wake(core, is_switched, NULL);
    while (step == STEP_FIRE &&
           (core_timer_carry(core, &want) == STATUS_OK || core_due_step(core, &want) == STATUS_OK))
        continue;
    while (step == STEP_CHECKPOINT && !core_dispatch_checkpoint_step(core))
        continue;
}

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
    const uint32_t format = FORMAT_MIRROR;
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
                         reader_blob(&in, ASK_REQUEST_BYTES_MAX, &request) == STATUS_OK;
        i++) {
        shard_core_time(&core, START_MS + i * 1000);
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
