/* See shard_fetch.h. */
#include "compute/shard/shard_fetch.h"

#include "base/list.h"
#include "compute/shard/core/ops/loads/core_find.h"
#include "compute/shard/core/ops/loads/load_reads.h"
#include "compute/shard/shard_private.h"

#define BY_AGE_LOADS     4u /* one in so many is for the oldest operation, whatever its kind */
#define SENDING_LOADS    2u /* while sends keep coming: they need workers for compression */
#define USUAL_RATIO      4u /* of raw to packed bytes */
#define BEYOND_LOADS_MAX 8u
#define SERIAL_BLOCKS    4u
#define LOAD_CACHE_SHARE 2u /* one load fills at most this part of the cache for loaded blocks */

#define STREAM_CACHE_SHARE 3u /* one range is being read, and a slow queue may need the last one */

#define HOT_LOADS_MAX  4u
#define COLD_LOADS_MAX 2u     /* in each of the two tiers below the floor */
#define COLD_LOAD_MS   15000u /* A slow bucket has time for a segment's index and one range. */
#define OVERDUE_TICKS  3u
#define GIVE_UP_TICKS  50u

#define QUIET_INLINE_FACTOR 4u

static_assert(LOAD_PLAN_BLOCKS_MAX <= LOG_READER_LIST_MAX, "a plan is one read");

static_assert(2 * COLD_LOADS_MAX < SHARD_FETCH_LOADS_MAX, "hot loads always have a place");

static void on_loaded(struct log_reader *reader);
static void tick_later(struct shard *shard);

/* ---- choosing the next load ------------------------------------------------------------------ */

static bool is_busy(const struct shard_fetch_load *load)
{
    return !shard_load_is_idle(&load->reader);
}

static struct shard_fetch_reader reader_of(struct shard_waiter *waiter)
{
    const struct shard_op *op = shard_op_of(waiter);

    if (waiter->kind == SHARD_OP_RECEIVE) {
        const struct shard_receive *receive = (const struct shard_receive *)op;

        return (struct shard_fetch_reader){ receive->topic.value, receive->group.value, 0 };
    }
    if (waiter->kind != SHARD_OP_PULL)
        return (struct shard_fetch_reader){ 0 };
    const struct shard_pull *pull = (const struct shard_pull *)op;
    return shard_pull_has_group(pull)
               ? (struct shard_fetch_reader){ pull->topic.value, pull->group.value, 0 }
               : (struct shard_fetch_reader){ pull->topic.value, 0, pull->queue };
}

/* Returns true if the load may bring that block, or if a range from there may overlap it. */
static bool is_near(const struct shard_fetch_load *load, uint64_t position)
{
    const struct load_plan *plan = &load->plan;

    if (plan->is_dense)
        return u64_max(position, plan->first) - u64_min(position, plan->first) < BLOCK_UNPACK_MAX;
    for (uint32_t i = 0; i < plan->blocks.count && plan->blocks.positions[i] <= position; i++) {
        if (plan->blocks.positions[i] == position)
            return true;
    }
    return false;
}

uint64_t shard_fetch_cold_end(const struct shard *shard)
{
    return shard->options.link->has_bucket ? shard->cold.floor : 0;
}

static enum shard_fetch_tier tier_of(const struct shard *shard, uint64_t position)
{
    if (position >= shard_fetch_cold_end(shard))
        return SHARD_FETCH_HOT;
    return stall_is_slow(&shard->core.stall, position) ? SHARD_FETCH_SLOW : SHARD_FETCH_RELEASED;
}

static bool is_tier_full(const struct shard *shard, enum shard_fetch_tier tier)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < SHARD_FETCH_LOADS_MAX; i++)
        count += is_busy(&shard->fetch.loads[i]) && shard->fetch.loads[i].tier == tier;
    return count >= (tier == SHARD_FETCH_HOT ? HOT_LOADS_MAX : COLD_LOADS_MAX);
}

/* Returns true if a load of the same tier has to end first. */
static bool is_blocked(
    const struct shard *shard, struct shard_fetch_reader owner, uint64_t position)
{
    enum shard_fetch_tier tier = tier_of(shard, position);

    if (is_tier_full(shard, tier))
        return true;
    for (uint32_t i = 0; i < SHARD_FETCH_LOADS_MAX; i++) {
        const struct shard_fetch_load *load = &shard->fetch.loads[i];

        if (!is_busy(load) || load->tier != tier)
            continue;
        if (owner.topic != 0 && owner.topic == load->owner.topic &&
            owner.group == load->owner.group && owner.queue == load->owner.queue)
            return true;
        if (is_near(load, position))
            return true;
    }
    return false;
}

/* An operation that is between two hints goes on, or other loads would evict the first one. Then
 * come consumers, but not always: a backlog would keep all others waiting until its end. */
static struct shard_waiter *first_loading(const struct shard *shard)
{
    struct shard_waiter *waiter, *first = NULL;
    bool is_by_age = shard->fetch.load_count % BY_AGE_LOADS == 0;

    DL_FOREACH(shard->ops.waiters[WAITER_LOADING], waiter)
    {
        bool is_better = first == NULL || (!is_by_age && shard_waiter_is_consumer(waiter) &&
                                              !shard_waiter_is_consumer(first));

        if (waiter->load_position == SHARD_NO_POSITION ||
            (!is_better && waiter->page_load_count == 0) ||
            is_blocked(shard, reader_of(waiter), waiter->load_position))
            continue;
        if (waiter->page_load_count > 0)
            return waiter;
        if (!shard_pace_defers_load(shard, waiter))
            first = waiter;
    }
    return first;
}

/* Returns NULL if no further load may begin now. One load is always allowed. */
static struct shard_fetch_load *free_load(struct shard *shard)
{
    struct shard_fetch *fetch = &shard->fetch;
    struct shard_fetch_load *found = NULL;
    uint64_t each_bytes =
        u64_max(fetch->recent_bytes, USUAL_RATIO * (uint64_t)shard->loads.bytes_max);
    uint64_t busy_count = 0;

    for (uint32_t i = SHARD_FETCH_LOADS_MAX; i-- > 0;) {
        if (is_busy(&fetch->loads[i]))
            busy_count += fetch->loads[i].tier == SHARD_FETCH_HOT;
        else
            found = &fetch->loads[i];
    }
    if (busy_count == 0)
        return found;
    if (busy_count == HOT_LOADS_MAX ||
        (busy_count + 1) * each_bytes > raw_cache_cold_bytes_max(&shard->core.cache) / 2 ||
        (busy_count >= SENDING_LOADS && shard_pace_is_sending(shard)))
        return NULL;
    return found;
}

/* Before FORMAT_READS, each block of a list takes a call of its own. One range is then faster for a
 * plan that wants a quarter of the blocks. */
static bool is_range_faster(const struct shard *shard, const struct load_plan *plan)
{
    return shard_core_format(&shard->core) < FORMAT_READS && plan->blocks.count >= SERIAL_BLOCKS &&
           plan->blocks.positions[SERIAL_BLOCKS - 1] - plan->first < 4 * SERIAL_BLOCKS;
}

void shard_fetch_prepare(struct shard *shard, struct log_reader *reader)
{
    enum shard_fetch_tier tier = tier_of(shard, reader->position);

    reader->is_quiet = tier == SHARD_FETCH_SLOW || !shard_is_told(shard->loads.unreadable_count);
    reader->give_up_ms = tier == SHARD_FETCH_HOT ? 0 : env_now_ms(shard->env) + COLD_LOAD_MS;
}

static void load_begin(struct shard *shard, struct shard_fetch_load *load)
{
    struct load_plan *plan = &load->plan;
    struct log_reader *reader = shard_load_use(shard, &load->reader, on_loaded);

    plan->is_dense |= plan->hints.count == 0 && is_range_faster(shard, plan);
    load->reader.is_for_operations = true;
    load->beyond_count = 0;
    load->tick_count = 0;
    load->tier = tier_of(shard, plan->first);
    if (load->tier != SHARD_FETCH_HOT)
        tick_later(shard);
    reader->is_hint = plan->hints.count > 0;
    reader->bytes_max = reader->is_hint ? shard->loads.bytes_max : shard_pace_load_bytes(shard);
    /* Blocks that compress well would otherwise evict each other before they are read. */
    reader->raw_bytes_max = raw_cache_cold_bytes_max(&shard->core.cache) / LOAD_CACHE_SHARE;
    /* A worker costs more CPU than a small load does. Its only gain is the latency of sends. */
    reader->inline_bytes = shard->core.limits.compress_inline_bytes *
                           (shard_pace_is_sending(shard) ? 1 : QUIET_INLINE_FACTOR);
    reader->position = plan->first;
    shard_fetch_prepare(shard, reader);
    if (reader->is_hint)
        log_reader_read_list(reader, plan->hints.positions, plan->hints.count);
    else if (plan->is_dense)
        log_reader_read(reader);
    else
        log_reader_read_list(reader, plan->blocks.positions, plan->blocks.count);
}

static bool is_ahead_due(struct shard *shard)
{
    struct shard_fetch *fetch = &shard->fetch;

    if (fetch->has_ahead && shard_core_block(&shard->core, fetch->ahead.first) != NULL)
        fetch->has_ahead = false;
    return fetch->has_ahead && !shard_pace_defers_load(shard, NULL) &&
           !is_blocked(shard, fetch->ahead_owner, fetch->ahead.first);
}

/* Plans the oldest wish that still needs a load. Returns false if none may begin now. */
static bool plan_wish(struct shard *shard, struct shard_fetch_load *load)
{
    struct shard_core *core = &shard->core;

    load->owner = (struct shard_fetch_reader){ 0 };
    while (core->stall.wish_count > 0 && !is_tier_full(shard, SHARD_FETCH_SLOW)) {
        uint64_t position = stall_take_wish(&core->stall);

        if (position < core->state.trim || shard_core_block(core, position) != NULL ||
            shard_core_unreadable(core, position) != STATUS_AGAIN ||
            is_blocked(shard, load->owner, position))
            continue;
        load_plan_begin(&load->plan, position);
        load->plan.is_dense = true;
        return true;
    }
    return false;
}

void shard_fetch_next(struct shard *shard)
{
    struct shard_fetch *fetch = &shard->fetch;
    struct shard_fetch_load *load;

    while (!shard->is_closing && (load = free_load(shard)) != NULL) {
        struct shard_waiter *waiter = first_loading(shard);

        if ((waiter == NULL || fetch->is_wish_next) && plan_wish(shard, load)) {
            fetch->is_wish_next = false;
        } else if (waiter != NULL) {
            fetch->is_wish_next |= tier_of(shard, waiter->load_position) == SHARD_FETCH_SLOW;
            fetch->load_count += waiter->page_load_count == 0;
            load->owner = reader_of(waiter);
            load_reads_plan(&shard->core, waiter, &load->plan);
        } else if (is_ahead_due(shard)) {
            fetch->load_count++;
            load->owner = fetch->ahead_owner;
            load->plan = fetch->ahead;
        } else {
            return;
        }
        fetch->has_ahead &= fetch->ahead.first != load->plan.first;
        load_begin(shard, load);
    }
}

void shard_fetch_ahead(struct shard *shard, struct shard_waiter *waiter)
{
    struct shard_fetch *fetch = &shard->fetch;

    shard->core.stall.is_skipping = false; /* The operation is decided, and plans skip nothing. */
    for (uint32_t i = 0; i < SHARD_FETCH_LOADS_MAX; i++) {
        if (is_busy(&fetch->loads[i]) && fetch->loads[i].plan.first == waiter->load_position)
            return;
    }
    if (!fetch->has_ahead || fetch->ahead.first != waiter->load_position) {
        load_reads_plan(&shard->core, waiter, &fetch->ahead);
        fetch->ahead_owner = reader_of(waiter);
        fetch->has_ahead = true;
    }
    shard_fetch_next(shard);
}

/* Readers at several places of the log get no such loads, because each would need twice the cache.
 * Beside sends, a backlog is slowed on purpose. */
void shard_fetch_stream(struct shard *shard, struct shard_pull *op, uint64_t position)
{
    struct shard_fetch *fetch = &shard->fetch;
    const uint64_t next = fetch->range_end;

    if (position < fetch->range_first || position >= next || fetch->has_ahead)
        return;
    const struct shard_queue *queue = shard_state_queue(&shard->core.state, op->topic, op->queue);
    fetch->range_end = 0;
    if (queue == NULL || queue->index.is_read_sparsely || queue->last_position < next ||
        next >= shard->log.durable || shard_pace_is_sending(shard) ||
        fetch->recent_bytes > raw_cache_cold_bytes_max(&shard->core.cache) / STREAM_CACHE_SHARE)
        return;
    load_plan_begin(&fetch->ahead, next);
    fetch->ahead.is_dense = true;
    load_plan_fit_gap(&shard->core, &fetch->ahead);
    fetch->ahead_owner = reader_of(&op->head.wait);
    fetch->has_ahead = true;
    shard_fetch_next(shard);
}

/* ---- stalls ---------------------------------------------------------------------------------- */

/* A poll has other queues and shards to ask, also while its new group gets its first offsets. */
bool shard_fetch_is_skipping(const struct shard_op *op)
{
    return op->shard->fetch.is_giving_up || op->wait.kind == SHARD_OP_RECEIVE ||
           (op->wait.kind == SHARD_OP_QUERY &&
               ((const struct shard_query *)op)->kind == SHARD_OFFSET_GROUP);
}

static void mark_stalled(struct shard *shard, uint64_t position)
{
    shard->core.stall.segments = &shard->segments;
    stall_mark(&shard->core.stall, position, shard_fetch_cold_end(shard));
    tick_later(shard);
}

void shard_fetch_note(struct shard *shard, const struct log_reader *reader)
{
    if (reader->is_hint || reader->position >= shard_fetch_cold_end(shard))
        return;
    if (reader->status == STATUS_UNAVAILABLE)
        mark_stalled(shard, reader->position);
    else if (reader->status != STATUS_CANCELLED)
        stall_clear(&shard->core.stall, reader->position);
}

/* Moves each overdue load to the slow tier, or cancels it. Returns true if there is one. */
static bool age_loads(struct shard *shard)
{
    bool has_overdue = false;

    for (uint32_t i = 0; i < SHARD_FETCH_LOADS_MAX; i++) {
        struct shard_fetch_load *load = &shard->fetch.loads[i];

        if (!is_busy(load) || load->tier == SHARD_FETCH_HOT)
            continue;
        tick_later(shard);
        if (++load->tick_count < OVERDUE_TICKS)
            continue;
        has_overdue = true;
        mark_stalled(shard, load->plan.first);
        if (!is_tier_full(shard, SHARD_FETCH_SLOW))
            load->tier = SHARD_FETCH_SLOW;
        if (load->tier != SHARD_FETCH_SLOW)
            log_reader_cancel(&load->reader.log);
    }
    return has_overdue;
}

/* When a segment stalls, its operations get a step, because some can do without their blocks. The
 * others fail in intervals: their clients retry, so abandoned operations would pile up. */
static void step_stalled(struct shard *shard, bool has_overdue)
{
    struct stall *stall = &shard->core.stall;
    struct shard_waiter *waiter, *next, *ready = NULL;

    DL_FOREACH_SAFE(shard->ops.waiters[WAITER_LOADING], waiter, next)
    {
        if (has_overdue && waiter->load_position < stall->end)
            stall_mark_queued(stall, waiter->load_position);
        uint32_t age = stall_age(stall, waiter->load_position);
        if (age > 0 && (age % GIVE_UP_TICKS == 1 || shard_fetch_is_skipping(shard_op_of(waiter)))) {
            (void)shard_op_leave(waiter);
            DL_APPEND(ready, waiter);
        }
    }
    while ((waiter = ready) != NULL) {
        DL_DELETE(ready, waiter);
        shard->fetch.is_giving_up = stall_age(stall, waiter->load_position) > 1;
        shard_op_step(shard_op_of(waiter));
    }
    shard->fetch.is_giving_up = false;
}

static void on_tick(struct env_timer *timer)
{
    struct shard *shard = CONTAINER_OF(timer, struct shard, fetch.tick);

    shard->fetch.is_ticking = false;
    if (!shard_is_serving(shard))
        return;
    if (stall_tick(&shard->core.stall, shard_fetch_cold_end(shard)))
        tick_later(shard);
    step_stalled(shard, age_loads(shard));
    shard_fetch_next(shard);
}

static void tick_later(struct shard *shard)
{
    if (shard->fetch.is_ticking || shard->is_closing)
        return;
    shard->fetch.is_ticking = true;
    env_timer_after_ms(shard->env, &shard->fetch.tick, STALL_TICK_MS, on_tick);
}

/* ---- the end of a load ----------------------------------------------------------------------- */

/* Steps the operations that wait for `position`. After a load it also steps those whose blocks came
 * with it. All of them leave the list first, because each step may choose the next load from it. */
static void step_waiting(struct shard *shard, uint64_t position, bool has_lost_hint)
{
    struct shard_waiter *waiter, *next, *ready = NULL;

    DL_FOREACH_SAFE(shard->ops.waiters[WAITER_LOADING], waiter, next)
    {
        bool has_come = position != SHARD_NO_POSITION &&
                        waiter->load_position != SHARD_NO_POSITION &&
                        shard_core_block(&shard->core, waiter->load_position) != NULL;

        if (waiter->is_resting || (waiter->load_position != position && !has_come))
            continue;
        (void)shard_op_leave(waiter);
        if (has_lost_hint && waiter->page_load_count > 0) /* it goes on without hints */
            waiter->page_load_count = CORE_FIND_HINT_LOADS_MAX;
        if (waiter->page_load_count > 0) /* another one's step would begin another load */
            DL_PREPEND(ready, waiter);
        else
            DL_APPEND(ready, waiter);
    }
    while ((waiter = ready) != NULL) {
        DL_DELETE(ready, waiter);
        shard_op_step(shard_op_of(waiter));
    }
}

void shard_fetch_turn(struct shard *shard)
{
    step_waiting(shard, SHARD_NO_POSITION, false);
}

/* A corrupt block may hold only a hint, or only messages of other queues. A walk passes it if the
 * wanted message is in memory behind it, so those blocks are loaded before the walk goes on. */
static bool load_beyond(struct shard *shard, struct shard_fetch_load *load)
{
    struct log_reader *reader = &load->reader.log;
    uint64_t position = load->plan.first + load->beyond_count + 1;

    if (shard->is_closing || load->beyond_count == BEYOND_LOADS_MAX ||
        position >= shard->log.durable || shard_core_block(&shard->core, position) != NULL)
        return false;
    load->beyond_count++;
    reader->position = position;
    reader->bytes_max = shard->loads.bytes_max;
    reader->is_hint = true;
    log_reader_read(reader);
    return true;
}

static void on_loaded(struct log_reader *reader)
{
    struct shard_fetch_load *load = CONTAINER_OF(reader, struct shard_fetch_load, reader.log);
    struct shard *shard = load->reader.shard;
    bool is_failed = reader->status != STATUS_OK;
    bool is_corrupt =
        load->beyond_count > 0 || (!reader->is_hint && reader->status == STATUS_CORRUPT);

    shard_fetch_note(shard, reader);
    if (!is_failed) {
        uint64_t recent_bytes = shard->fetch.recent_bytes;
        bool is_range = load->plan.is_dense && !reader->is_hint && load->tier == SHARD_FETCH_HOT;

        shard->fetch.range_first = reader->position;
        shard->fetch.range_end = is_range ? reader->position + reader->count : 0;
        shard->fetch.recent_bytes =
            u64_max(shard_load_cache(shard, reader), recent_bytes - recent_bytes / 16);
    } else if (is_corrupt && load_beyond(shard, load)) {
        return;
    }
    if (is_corrupt)
        shard_load_fail(shard, load->plan.first, STATUS_CORRUPT);
    else if (is_failed && !reader->is_hint && reader->status != STATUS_CANCELLED &&
             (reader->status != STATUS_NOT_FOUND || reader->position >= shard->core.state.trim))
        shard_load_fail(shard, reader->position, reader->status);
    step_waiting(shard, load->plan.first, is_failed && load->plan.hints.count > 0);
    shard_fetch_next(shard);
    shard_turn_later(shard);
}
