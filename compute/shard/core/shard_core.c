/* Records into the open block, each folded at once; blocks out; checkpoints and trims. */
#include "compute/shard/core/shard_core.h"

#include "base/assert.h"
#include "compute/shard/core/core_interest.h"
#include "compute/shard/core/core_renew.h"

#define AHEAD_SHARE   20      /* a log that is ahead runs slower by this part */
#define AGE_LITTLE_MS 60000u  /* retention may leap so far when the owner changes */
#define AGE_PARTS     8u      /* of a retention: a quiet shard says so often how far it came */
#define AGE_FIRST_MS  600000u /* ... and a new owner sooner: it may not live for so long */
#define AGE_DOUBLINGS 16u     /* of that */
#define RESERVE_SHARE 4       /* small records may go above pending_bytes_max by this part of it */

static_assert(
    RECORD_METER_BYTES_MAX <= RECORD_MOVE_BYTES_MAX, "it fits beside the largest message");

struct shard_limits shard_core_limits(const struct shard_limits *limits)
{
    struct shard_limits out = *limits;

    if (out.pending_bytes_max == 0)
        out.pending_bytes_max = SHARD_PENDING_BYTES_DEFAULT;
    if (out.cache_bytes_max == 0)
        out.cache_bytes_max = SHARD_CACHE_BYTES_DEFAULT;
    if (out.unacked_max == 0)
        out.unacked_max = SHARD_UNACKED_DEFAULT;
    if (out.unacked_max > CONSUMPTION_UNACKED_MAX)
        out.unacked_max = CONSUMPTION_UNACKED_MAX;
    if (out.segment_bytes_max == 0)
        out.segment_bytes_max = SHARD_SEGMENT_BYTES_DEFAULT;
    if (out.trouble_ms_max == 0)
        out.trouble_ms_max = SHARD_TROUBLE_MS_DEFAULT;
    if (out.checkpoint_bytes == 0)
        out.checkpoint_bytes = SHARD_CHECKPOINT_BYTES_DEFAULT;
    if (out.checkpoint_part_bytes == 0)
        out.checkpoint_part_bytes = CHECKPOINT_PART_BYTES;
    if (out.compress_inline_bytes == 0)
        out.compress_inline_bytes = SHARD_COMPRESS_INLINE_DEFAULT;
    if (out.age_segments_max == 0)
        out.age_segments_max = UINT32_MAX;
    return out;
}

void shard_core_init(struct shard_core *core, struct mem *mem, const struct shard_limits *limits)
{
    *core = (struct shard_core){ .mem = mem, .limits = *limits };
    shard_state_init(&core->state, mem, false);
    block_cache_init(&core->cache, mem, limits->cache_bytes_max);
}

void shard_core_deinit(struct shard_core *core)
{
    struct raw_block *block;

    while ((block = shard_core_take(core)) != NULL)
        raw_block_unref(block);
    if (core->open != NULL)
        raw_block_unref(core->open);
    block_cache_deinit(&core->cache);
    shard_state_deinit(&core->state);
    mem_free(core->mem, core->part);
    core_renew_deinit(core);
    for (uint32_t i = 0; i < core->interest_count; i++)
        mem_free(core->mem, core->interests[i]);
    mem_free(core->mem, core->interests);
}

void shard_core_start(struct shard_core *core, uint64_t next_position)
{
    ASSERT(core->open == NULL);
    ASSERT(!core->state.is_loading);
    core->next_position = next_position;
    core->now_ms = u64_max(core->now_ms, core->state.time_ms); /* time in the log never falls */
    core->clock_ms = 0;
    if (BUG(core, meter_lost_at_failover))
        meter_deinit(&core->state.meter, core->mem);
}

void shard_core_time(struct shard_core *core, uint64_t clock_ms)
{
    if (core->clock_ms == 0 || clock_ms < core->clock_ms) {
        core->ahead_ms = core->now_ms - u64_min(core->now_ms, clock_ms);
        core->clock_ms = clock_ms;
    }
    uint64_t less_ms = u64_min(core->ahead_ms, (clock_ms - core->clock_ms) / AHEAD_SHARE);
    if (less_ms > 0 || core->ahead_ms == 0)
        core->clock_ms = clock_ms;
    core->ahead_ms -= less_ms;
    core->now_ms = shard_core_time_at(core, clock_ms);
}

uint64_t shard_core_time_at(const struct shard_core *core, uint64_t clock_ms)
{
    return u64_max(core->now_ms, clock_ms + core->ahead_ms);
}

bool shard_core_set_back(struct shard_core *core)
{
    struct record_time time = { core->now_ms - core->ahead_ms, core->ahead_ms };

    if (core->ahead_ms <= SHARD_AHEAD_MS || shard_core_format(core) < 3)
        return false;
    struct writer out = shard_core_record_begin(core, RECORD_SMALL_BYTES_MAX);
    record_time_encode(&out, &time);
    core->now_ms = time.time_ms;
    core->kept_ms = u64_min(core->kept_ms, time.time_ms);
    core->unreadable_until_ms = 0;
    for (uint32_t i = 0; i < core->client_count; i++)
        core->clients[i].seen_ms -= u64_min(core->clients[i].seen_ms, core->ahead_ms);
    core->ahead_ms = 0;
    shard_core_record_end(core, &out, core->now_ms);
    return true;
}

uint64_t shard_core_expired_ms(const struct shard_core *core)
{
    uint64_t now_ms = core->kept_ms == 0 ? core->now_ms : core->kept_ms;
    bool is_on = core->retention_ms > 0 && now_ms > core->retention_ms;

    return is_on ? now_ms - core->retention_ms : 0;
}

/* Where the next owner would begin, were the last record of `time_ms`. */
static uint64_t told_at(const struct shard_core *core, uint64_t time_ms)
{
    const struct shard_state *state = &core->state;

    if (state->kept_at_ms == 0 || BUG(core, pause_is_age))
        return time_ms;
    return u64_min(time_ms, state->kept_ms + 2 * (time_ms - u64_min(time_ms, state->kept_at_ms)));
}

static struct writer record_begin(struct shard_core *core, size_t size_bytes)
{
    if (core->open != NULL && core->open->raw_bytes > 0 &&
        core->open->raw_bytes + size_bytes > u64_max(BLOCK_RAW_BYTES_TARGET, core->open_bytes_max))
        shard_core_close(core);
    if (core->open == NULL)
        core->open = raw_block_create(core->mem, core->next_position, core->usual_bytes);
    return raw_block_begin(core->open, size_bytes);
}

static void write_age(struct shard_core *core)
{
    struct record_age age = { core->now_ms, u64_min(core->kept_ms, core->now_ms) };
    struct writer out = record_begin(core, RECORD_SMALL_BYTES_MAX);

    record_age_encode(&out, &age);
    shard_core_record_end(core, &out, core->now_ms);
}

/* A record of now would tell the next owner that retention has come to now. Where it has not, since
 * nobody was there for long or time has leaped, an AGE goes before it. */
static void tell_age(struct shard_core *core)
{
    uint64_t little_ms = u64_min(AGE_LITTLE_MS, core->retention_ms / 16);
    uint64_t fine_ms = core->kept_ms + little_ms;

    if (core->now_ms <= fine_ms || core->retention_ms == 0 || core->kept_ms == 0 ||
        shard_core_format(core) < 5 || told_at(core, core->now_ms) <= fine_ms)
        return;
    write_age(core);
}

bool shard_core_age(struct shard_core *core, bool is_soon)
{
    uint64_t told_ms = told_at(core, core->state.time_ms);
    uint64_t step_ms = core->retention_ms / AGE_PARTS;

    if (is_soon)
        step_ms = u64_min(step_ms, (uint64_t)AGE_FIRST_MS << core->age_count);
    if (core->retention_ms == 0 || shard_core_format(core) < 5 ||
        core->kept_ms <= told_ms + step_ms || !shard_state_has_messages(&core->state, UINT64_MAX))
        return false;
    core->age_count += core->age_count < AGE_DOUBLINGS;
    write_age(core);
    return true;
}

void shard_core_keep(struct shard_core *core, uint64_t now_ns)
{
    uint64_t passed_ms = now_ns > core->kept_at_ns ? (now_ns - core->kept_at_ns) / 1000000u : 0;

    if (core->kept_ms == 0) {
        core->kept_ms = core->now_ms;
        if (shard_state_has_messages(&core->state, UINT64_MAX))
            core->kept_ms = u64_min(
                core->now_ms, u64_max(told_at(core, core->state.time_ms), core->slept_to_ms));
        core->kept_at_ns = now_ns;
        return;
    }
    core->kept_ms = u64_min(core->now_ms, core->kept_ms + 2 * passed_ms);
    if (BUG(core, age_leaps))
        core->kept_ms = core->now_ms;
    core->kept_at_ns += passed_ms * 1000000u;
}

void shard_core_skip(struct shard_core *core, uint64_t time_ms)
{
    if (core->retention_ms > 0 && core->kept_ms > 0)
        core->kept_ms = u64_max(core->kept_ms, u64_min(core->now_ms, time_ms + core->retention_ms));
}

bool shard_core_is_overloaded(const struct shard_core *core, uint64_t more_bytes, bool is_send)
{
    uint64_t limit = core->limits.pending_bytes_max;

    if (!is_send)
        limit += limit / RESERVE_SHARE;
    return core->pending_bytes > 0 && core->pending_bytes + more_bytes > limit;
}

struct writer shard_core_record_begin(struct shard_core *core, size_t size_bytes)
{
    ASSERT(size_bytes <= BLOCK_RAW_BYTES_MAX);
    tell_age(core);
    return record_begin(core, size_bytes);
}

void shard_core_rules(struct shard_core *core, struct record_rules rules)
{
    if (memcmp(&rules, &core->rules, sizeof(rules)) != 0)
        core->metered_block = 0;
    core->rules = rules;
}

/* A block counts for one second: one that waits for storage must not make a peak of several. */
static void close_second(struct shard_core *core)
{
    const struct meter *meter = &core->state.meter;

    if (core->open != NULL && meter_has_block(meter, core->open->position) &&
        meter_second(meter) != core->now_ms / 1000)
        shard_core_close(core);
}

/* Into the open block, whatever its size. */
static void write_meter(struct shard_core *core, struct record_units pulled)
{
    const struct meter *meter = &core->state.meter;
    struct record_meter record = { core->now_ms, core->rules, meter->sent, meter->delivered,
        pulled };
    struct writer out = raw_block_begin(core->open, RECORD_METER_BYTES_MAX);

    record_meter_encode(&out, &record);
    shard_core_record_end(core, &out, core->now_ms);
    core->metered_block = core->open->position + 1;
}

struct writer shard_core_metered_begin(struct shard_core *core, size_t size_bytes)
{
    struct writer out = shard_core_record_begin(core, size_bytes);

    if (core->metered_block == core->open->position + 1 ||
        shard_core_metering(core).unit_bytes == 0)
        return out;
    write_meter(core, (struct record_units){ 0 });
    return raw_block_begin(core->open, size_bytes);
}

uint64_t shard_core_pulled(struct shard_core *core, struct record_units units)
{
    if (units.plain == 0 || shard_core_metering(core).unit_bytes == 0)
        return shard_core_barrier(core);
    close_second(core);
    (void)shard_core_record_begin(core, RECORD_METER_BYTES_MAX);
    write_meter(core, units);
    return core->open->position;
}

void shard_core_batch(struct shard_core *core, uint64_t size_bytes)
{
    close_second(core);
    size_bytes += RECORD_METER_BYTES_MAX;
    if (size_bytes > BLOCK_RAW_BYTES_MAX)
        return;
    tell_age(core);
    uint64_t used = core->open == NULL ? 0 : core->open->raw_bytes;
    if (used > 0 && used + size_bytes > BLOCK_RAW_BYTES_TARGET) {
        shard_core_close(core);
        used = 0;
    }
    core->open_bytes_max = used + size_bytes;
}

void shard_core_record_end(struct shard_core *core, const struct writer *out, uint64_t time_ms)
{
    struct record_frame frame = raw_block_end(core->open, out, time_ms);
    enum status status = fold_apply(&core->state, &frame, core->open->position);

    ASSERT(status == STATUS_OK);
    core->pending_bytes += frame.size_bytes;
}

uint64_t shard_core_position(const struct shard_core *core)
{
    ASSERT(core->open != NULL);
    return core->open->position;
}

void shard_core_consume_record(
    struct shard_core *core, enum record_type type, struct record_consume *consume)
{
    bool is_usage = type == RECORD_DELIVERY && consume->units.plain != 0;

    if (is_usage)
        close_second(core);
    struct writer out = is_usage ? shard_core_metered_begin(core, RECORD_SMALL_BYTES_MAX)
                                 : shard_core_record_begin(core, RECORD_SMALL_BYTES_MAX);
    consume->time_ms = core->now_ms;
    record_consume_encode(&out, type, consume);
    shard_core_record_end(core, &out, core->now_ms);
}

uint64_t shard_core_barrier(struct shard_core *core)
{
    struct writer out = shard_core_record_begin(core, RECORD_SMALL_BYTES_MAX);

    record_barrier_encode(
        &out, BUG(core, format_not_awaited) ? FORMAT_LAST : shard_core_format(core), core->now_ms);
    shard_core_record_end(core, &out, core->now_ms);
    return core->open->position;
}

void shard_core_close(struct shard_core *core)
{
    struct raw_block *block = core->open;

    if (block == NULL)
        return;
    ASSERT(block->record_count > 0);
    core->open = NULL;
    core->open_bytes_max = 0;
    core->next_position++;
    core->usual_bytes = block->raw_bytes + block->raw_bytes / 8;
    raw_block_seal(block);
    block_cache_add(&core->cache, block, false);
    if (core->closed_last != NULL)
        core->closed_last->next_closed = block;
    else
        core->closed = block;
    core->closed_last = block;
}

struct raw_block *shard_core_take(struct shard_core *core)
{
    struct raw_block *block = core->closed;

    if (block == NULL)
        return NULL;
    core->closed = block->next_closed;
    if (core->closed == NULL)
        core->closed_last = NULL;
    block->next_closed = NULL;
    return block;
}

void shard_core_durable(struct shard_core *core, uint64_t raw_bytes)
{
    ASSERT(core->pending_bytes >= raw_bytes);
    core->pending_bytes -= raw_bytes;
    if (!core->is_refusing || shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false))
        return;
    core->is_refusing = false;
    core_interest_look_again(core); /* their hints were used up */
}

struct raw_block *shard_core_block(struct shard_core *core, uint64_t position)
{
    if (core->open != NULL && core->open->position == position)
        return core->open;
    return block_cache_find(&core->cache, position);
}

enum status shard_core_unreadable(const struct shard_core *core, uint64_t position)
{
    return position == core->unreadable_position && core->now_ms < core->unreadable_until_ms
               ? core->unreadable_status
               : STATUS_AGAIN;
}

bool shard_core_wants_checkpoint(const struct shard_core *core)
{
    const struct shard_state *state = &core->state;
    uint64_t since = state->raw_bytes - state->checkpoint_raw_bytes;
    uint64_t blocks = core->next_position - state->checkpoint_position;
    uint64_t ids = SHARD_IDS_CHECKPOINT_SHARE * state->checkpoint_ids_bytes;
    uint64_t wanted = 4 * state->checkpoint_bytes;

    return core->checkpoint.is_open ||
           since >= u64_max(core->limits.checkpoint_bytes, wanted + ids) ||
           blocks * SHARD_BLOCK_LOG_BYTES >=
               u64_max(core->limits.checkpoint_bytes, wanted + ids / 2);
}

bool shard_core_checkpoint_step(struct shard_core *core)
{
    struct record_checkpoint record;
    bool is_begin = !core->checkpoint.is_open;

    tell_age(core); /* what follows is counted in it */
    if (is_begin) {
        checkpoint_begin(&core->checkpoint, &core->state, 1 + core->next_position,
            core->limits.checkpoint_part_bytes, &core->part, &core->part_bytes, &record);
    } else {
        checkpoint_next(&core->checkpoint, &core->state, &core->part, &core->part_bytes, &record);
    }
    struct writer out =
        shard_core_record_begin(core, RECORD_SMALL_BYTES_MAX + record.content.size_bytes +
                                          record.ids.size_bytes + record.meter.size_bytes);
    record_checkpoint_encode(&out, &record);
    shard_core_record_end(core, &out, core->now_ms);
    if (is_begin)
        core->checkpoint_begin = core->open->position;
    return record.kind == RECORD_CHECKPOINT_END;
}

static bool is_known(const struct shard_state *state, struct topic_id topic, struct group_id group)
{
    for (uint32_t i = 0; i < state->queue_count; i++) {
        const struct shard_queue *queue = state->queues[i];

        if (topic.value == 0
                ? shard_state_consumption(state, group, queue->topic, queue->queue) != NULL
                : queue->topic.value == topic.value)
            return true;
    }
    return false;
}

void shard_core_forget(struct shard_core *core, struct topic_id topic, struct group_id group)
{
    const struct record_forget forget = { core->now_ms, topic, group };

    if (shard_core_format(core) < 6 || !is_known(&core->state, topic, group) ||
        shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false))
        return;
    struct writer out = shard_core_record_begin(core, RECORD_SMALL_BYTES_MAX);
    record_forget_encode(&out, &forget);
    shard_core_record_end(core, &out, core->now_ms);
}

void shard_core_trim(struct shard_core *core, uint64_t position)
{
    struct writer out = shard_core_record_begin(core, RECORD_SMALL_BYTES_MAX);
    struct record_trim trim = { core->now_ms, position };

    record_trim_encode(&out, &trim);
    shard_core_record_end(core, &out, core->now_ms);
    core_interest_look_again(core); /* groups that were at their limit */
}

uint64_t shard_core_wake_at_ms(const struct shard_core *core)
{
    const struct heap_node *first = heap_first(&core->state.due);

    return first == NULL || core->interest_count == 0 ? UINT64_MAX : first->key;
}
