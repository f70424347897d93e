/* See core_ask.h. */
#include "compute/shard/core/ops/core_ask.h"

#include "compute/shard/core/ops/loads/core_find.h"

#define ASK_ARENA_BYTES  (64u << 20)
#define ASK_ANSWER_FIRST 1024u

void core_ask_init(struct ask_work *work, struct shard_ask *op, struct mem *mem)
{
    *work = (struct ask_work){
        .request = op->request, .shard_number = op->shard_number, .op = op, .mem = mem
    };
    arena_init(&work->arena, mem, ASK_ARENA_BYTES);
}

void core_ask_deinit(struct ask_work *work)
{
    mem_free(work->mem, work->answer.base);
    mem_free(work->mem, work->state);
    arena_deinit(&work->arena);
}

struct writer *core_ask_answer(struct ask_work *work, size_t more_bytes)
{
    struct writer *out = &work->answer;

    if (out->base != NULL && (more_bytes <= out->size_bytes - out->used_bytes ||
                                 out->size_bytes == ASK_ANSWER_BYTES_MAX))
        return out;
    more_bytes = u64_min(more_bytes, ASK_ANSWER_BYTES_MAX);
    out->size_bytes =
        u64_min(u64_max(2 * out->used_bytes + more_bytes, ASK_ANSWER_FIRST), ASK_ANSWER_BYTES_MAX);
    out->base = (uint8_t *)mem_realloc(work->mem, out->base, out->size_bytes);
    return out;
}

void *core_ask_state(struct ask_work *work, size_t size_bytes)
{
    if (work->state == NULL)
        work->state = mem_alloc(work->mem, size_bytes);
    return work->state;
}

enum status core_ask_load(struct shard_core *core, struct ask_work *work, uint64_t position)
{
    if (shard_core_block(core, position) != NULL)
        return STATUS_AGAIN;
    core_find_wait(core, &work->op->head.wait, position);
    return shard_core_unreadable(core, position);
}
