/* See core_ask.h. */
#include "compute/shard/core/admin/core_ask.h"

#include "base/assert.h"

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

enum status core_ask_queues(struct shard_core *core, struct ask_work *work)
{
    const struct shard_state *state = &core->state;
    struct reader in = { work->request };
    struct topic_id topic;

    TRY(reader_u64_le(&in, &topic.value));
    for (uint32_t i = shard_state_queue_index(state, topic, 0);
        i < state->queue_count && state->queues[i]->topic.value == topic.value &&
        state->queues[i]->queue < (topic_is_retry(topic) ? SHARDS_PER_INSTANCE_MAX : QUEUES_MAX);
        i++) {
        struct writer *out = core_ask_answer(work, sizeof(uint32_t) + 2 * sizeof(uint64_t));

        writer_u32_le(out, state->queues[i]->queue);
        writer_u64_le(out, state->queues[i]->min_offset);
        writer_u64_le(out, state->queues[i]->next_offset);
    }
    return STATUS_OK;
}

static enum status decide(struct shard_core *core, struct ask_work *work)
{
    switch ((enum ask_verb)work->op->verb) {
#define ASK(number, NAME, name, manner)                                                            \
    case ASK_##NAME:                                                                               \
        return core_ask_##name(core, work);
#include "net/proto/ask.def"
#undef ASK
    }
    return STATUS_UNSUPPORTED;
}

enum status core_ask(struct shard_core *core, struct ask_work *work)
{
    struct shard_ask *op = work->op;

    op->answer = BYTES_NONE;
    work->turn_cost = 0;
    work->is_no_use = false;
    op->head.wait.load_position = SHARD_NO_POSITION;
    if (shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false))
        return STATUS_OVERLOAD;
    enum status status =
        shard_core_format(core) >= ASK_FORMAT ? decide(core, work) : STATUS_VERSION;
    if (!core_ask_is_proven(op, status))
        return status;
    op->head.wait.position =
        status == STATUS_OK && work->needs_no_proof ? SHARD_NO_POSITION : shard_core_barrier(core);
    TRY(writer_done(&work->answer));
    op->answer = writer_slice(&work->answer);
    return status;
}
