/* See shard_load.h. */
#include "compute/shard/shard_load.h"

#include "base/assert.h"
#include "base/list.h"
#include "compute/shard/shard_loss.h"
#include "compute/shard/shard_private.h"

struct log_reader *shard_load_use(
    struct shard *shard, struct shard_load *reader, void (*done)(struct log_reader *log))
{
    ASSERT(shard_load_is_idle(reader));
    ASSERT(reader->shard == NULL || (reader->shard == shard && reader->log.done == done));
    if (reader->shard != NULL)
        return &reader->log;
    reader->shard = shard;
    reader->log = (struct log_reader){ .env = shard->env,
        .link = shard->options.link,
        .segments = &shard->segments,
        .inline_bytes = shard->core.limits.compress_inline_bytes,
        .attempt_max = 20u * shard->options.replica_count, /* 1 s */
        .is_indexed = true,
        .done = done };
    log_reader_init(&reader->log);
    LL_APPEND(shard->loads.all, reader);
    return &reader->log;
}

bool shard_load_is_idle(const struct shard_load *reader)
{
    return reader->shard == NULL || log_reader_is_idle(&reader->log);
}

bool shard_load_stop_all(struct shard *shard, bool spares_operations)
{
    bool is_idle = true;

    for (struct shard_load *reader = shard->loads.all; reader != NULL; reader = reader->next) {
        if (spares_operations && reader->is_for_operations)
            continue;
        log_reader_cancel(&reader->log);
        is_idle &= log_reader_is_idle(&reader->log);
    }
    return is_idle;
}

void shard_load_deinit_all(struct shard *shard)
{
    for (struct shard_load *reader = shard->loads.all; reader != NULL; reader = reader->next) {
        shard_load_release(reader);
        log_reader_deinit(&reader->log);
    }
}

/* ---- blocks for the cache -------------------------------------------------------------------- */

/* The first block enters last: the newest one in the cache is never evicted. */
uint64_t shard_load_cache(struct shard *shard, struct log_reader *reader)
{
    uint64_t size_bytes = 0;

    if (!reader->is_hint)
        shard->loads.unreadable_count = 0;
    for (uint32_t i = reader->count; i-- > 0;) {
        struct raw_block *block = reader->blocks[i].block;
        uint64_t position = log_reader_position(reader, i);

        reader->blocks[i].block = NULL;
        if (block == NULL) {
            LOG_EVENT(shard->env, LOG_ERROR, "block.corrupt", "shard=%llu position=%llu",
                (unsigned long long)shard->options.id.value, (unsigned long long)position);
            shard_core_mark_unreadable(&shard->core, position, STATUS_CORRUPT);
            continue;
        }
        size_bytes += raw_block_memory_bytes(block);
        raw_cache_add(&shard->core.cache, block, true);
        raw_block_unref(block);
    }
    return size_bytes;
}

void shard_load_fail(struct shard *shard, uint64_t position, enum status status)
{
    bool is_told = shard_is_told(shard->loads.unreadable_count++);

    shard_core_mark_unreadable(&shard->core, position, status);
    if (status == STATUS_CORRUPT && is_told &&
        position >= shard->core.state.trim) /* else retention has it */
        shard_loss_say_missing(&shard->options, position, position + 1);
}

static void on_loaded(struct log_reader *reader)
{
    struct shard_load *load = CONTAINER_OF(reader, struct shard_load, log);
    struct shard *shard = load->shard;

    shard_turn_later(shard);
    if (reader->status == STATUS_CANCELLED)
        return;
    shard_fetch_note(shard, reader);
    if (reader->status != STATUS_OK) {
        load->failure = reader->status == STATUS_CORRUPT ? STATUS_CORRUPT : STATUS_UNAVAILABLE;
        if (reader->position >= shard->core.state.trim)
            shard_load_fail(shard, reader->position, reader->status);
        return;
    }
    ASSERT(load->block == NULL);
    (void)shard_load_cache(shard, reader);
    struct raw_block *block = shard_core_block(&shard->core, reader->position);
    if (block == NULL)
        load->failure = STATUS_CORRUPT;
    else
        load->block = raw_block_ref(block);
}

enum status shard_load_want_plan(
    struct shard *shard, struct shard_load *load, const struct load_plan *plan)
{
    enum status failure = load->failure;

    if (!shard_load_is_idle(load))
        return STATUS_AGAIN;
    (void)shard_load_use(shard, load, on_loaded);
    load->failure = STATUS_OK;
    if (failure != STATUS_OK && plan->first == load->log.position)
        return failure;
    shard_load_release(load);
    load->log.position = plan->first;
    load->log.bytes_max = shard->loads.bytes_max;
    shard_fetch_prepare(shard, &load->log);
    if (plan->is_dense)
        log_reader_read(&load->log);
    else
        log_reader_read_list(&load->log, plan->blocks.positions, plan->blocks.count);
    return STATUS_AGAIN;
}

enum status shard_load_want(
    struct shard *shard, struct shard_load *load, uint64_t position, bool is_ahead)
{
    struct load_plan plan;

    load_plan_begin(&plan, position);
    plan.is_dense = is_ahead;
    return shard_load_want_plan(shard, load, &plan);
}

void shard_load_release(struct shard_load *load)
{
    if (load->block != NULL)
        raw_block_unref(load->block);
    load->block = NULL;
}
