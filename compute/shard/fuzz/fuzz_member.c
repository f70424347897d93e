/* Any bytes as a series of requests about members and locks, and as answers to them. A shard's core
 * must not crash or leak, and what it answers must decode.
 *
 *   input := (step u8, request blob)*     step: a verb, or a number of seconds that pass */
#include "base/assert.h"
#include "compute/shard/core/classic/core_member.h"
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/ops/core_ask.h"

#define VERB_COUNT (ASK_CACHE_CHECK - ASK_MEMBER_JOIN + 1)
#define STEPS_MAX  256u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static enum status read_answer(uint16_t verb, struct bytes answer, struct arena *arena)
{
    struct reader in = { answer };
    struct member_roster roster;
    struct member_lock_line lock;
    struct member_news news;
    struct member_cache cache;

    if (verb == ASK_MEMBER_LIST) {
        TRY(member_roster_decode(answer, arena, &roster));
        (void)member_roster_differs(&roster);
        return STATUS_OK;
    }
    while (verb != ASK_LOCK_TAKE && verb != ASK_LOCK_RELEASE && reader_left(&in) > 0)
        TRY(verb == ASK_LOCK_LIST     ? member_lock_line_next(&in, &lock)
            : verb == ASK_CACHE_CHECK ? member_cache_next(&in, &cache)
                                      : member_news_next(&in, &news));
    return STATUS_OK;
}

static void ask(struct shard_core *core, uint16_t verb, struct bytes request)
{
    struct shard_ask op = { .verb = verb, .request = request };
    struct ask_work work;

    core_ask_init(&work, &op, core->mem);
    if (core_dispatch_ask(core, &work) == STATUS_OK)
        ASSERT(read_answer(verb, op.answer, &work.arena) == STATUS_OK);
    (void)read_answer(verb, request, &work.arena);
    core_ask_deinit(&work);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    const struct shard_limits limits = shard_core_limits(&(struct shard_limits){ 0 });
    const uint32_t format = FORMAT_CLASSIC;
    struct reader in = { bytes_make(data, size_bytes) };
    uint64_t now_ms = 1000000;
    struct shard_core core;
    struct bytes request;
    struct mem mem;
    uint8_t step;

    mem_init(&mem, 0);
    shard_core_init(&core, &mem, &limits);
    core_dispatch_start(&core, 0);
    core.format = &format;
    shard_core_time(&core, now_ms);
    for (uint32_t i = 0; i < STEPS_MAX && reader_u8(&in, &step) == STATUS_OK &&
                         reader_blob(&in, ASK_REQUEST_BYTES_MAX, &request) == STATUS_OK;
        i++) {
        if (step < VERB_COUNT)
            ask(&core, (uint16_t)(ASK_MEMBER_JOIN + step), request);
        for (uint32_t second = VERB_COUNT; second <= step; second++) {
            shard_core_time(&core, now_ms += 1000);
            core_member_sweep(&core);
        }
    }
    core_dispatch_deinit(&core);
    mem_deinit(&mem);
    return 0;
}
