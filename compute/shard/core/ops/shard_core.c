/* The tail of the log: its time, records into the open block, each folded at once, blocks out. */
#include "compute/shard/core/ops/shard_core.h"

#include "base/assert.h"
#include "base/text.h"
#include "compute/shard/core/ops/core_park.h"
#include "compute/shard/core/ops/loads/core_run.h"
#include "compute/shard/core/ops/loads/core_tags.h"
#include "compute/shard/core/state/usage/footprint_fold.h"

#define AHEAD_SHARE   20      /* a log that is ahead runs slower by this part */
#define AGE_LITTLE_MS 60000u  /* retention may leap so far when the owner changes */
#define AGE_PARTS     8u      /* of a retention: a quiet shard says so often how far it came */
#define AGE_FIRST_MS  600000u /* ... and a new owner sooner: it may not live for so long */
#define AGE_DOUBLINGS 16u     /* of that */
#define RESERVE_SHARE 4       /* small records may go above pending_bytes_max by this part of it */

#define ACCOUNTS_PER_RECORD 64u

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
    if (out.lite_topics_max == 0)
        out.lite_topics_max = SHARD_LITE_TOPICS_DEFAULT;
    if (out.lite_subscriptions_max == 0)
        out.lite_subscriptions_max = SHARD_LITE_SUBSCRIPTIONS_DEFAULT;
    if (out.segment_bytes_max == 0)
        out.segment_bytes_max = SHARD_SEGMENT_BYTES_DEFAULT;
    if (out.trouble_ms_max == 0)
        out.trouble_ms_max = SHARD_TROUBLE_MS_DEFAULT;
    if (out.checkpoint_bytes == 0)
        out.checkpoint_bytes = SHARD_CHECKPOINT_BYTES_DEFAULT;
    if (out.checkpoint_part_bytes == 0)
        out.checkpoint_part_bytes = CHECKPOINT_PART_BYTES;
    if (out.index_entries == 0)
        out.index_entries = SHARD_INDEX_ENTRIES_DEFAULT;
    if (out.run_terms == 0 || out.run_terms > LOG_INDEX_RUN_TERMS)
        out.run_terms = LOG_INDEX_RUN_TERMS;
    if (out.summary_runs == 0 || out.summary_runs > SUMMARY_RUNS_MAX)
        out.summary_runs = SUMMARY_RUNS_MAX;
    if (out.compress_inline_bytes == 0)
        out.compress_inline_bytes = SHARD_COMPRESS_INLINE_DEFAULT;
    if (out.block_cut_bytes == 0)
        out.block_cut_bytes = CORE_CUT_BYTES_DEFAULT;
    if (out.timer_near_ms == 0)
        out.timer_near_ms = TIMER_NEAR_MS_DEFAULT;
    if (out.age_segments_max == 0)
        out.age_segments_max = UINT32_MAX;
    if (out.transaction_first_ms == 0)
        out.transaction_first_ms = SHARD_FIRST_CHECK_MS_DEFAULT;
    if (out.transaction_check_ms == 0)
        out.transaction_check_ms = SHARD_CHECK_MS_DEFAULT;
    if (out.transaction_check_count == 0)
        out.transaction_check_count = SHARD_CHECK_COUNT_DEFAULT;
    if (out.transaction_open_max == 0 || out.transaction_open_max > HALF_LIST_MAX)
        out.transaction_open_max = SHARD_TRANSACTIONS_DEFAULT;
    if (out.transaction_parked_max == 0 || out.transaction_parked_max > HALF_LIST_MAX)
        out.transaction_parked_max = SHARD_TRANSACTIONS_DEFAULT;
    return out;
}

void shard_core_init(struct shard_core *core, struct mem *mem, const struct shard_limits *limits)
{
    *core = (struct shard_core){ .mem = mem, .limits = *limits };
    shard_state_init(&core->state, mem, false);
    raw_cache_init(&core->cache, mem, limits->cache_bytes_max);
}

void shard_core_deinit(struct shard_core *core)
{
    struct raw_block *block;

    while ((block = shard_core_take(core)) != NULL)
        raw_block_unref(block);
    if (core->open != NULL)
        raw_block_unref(core->open);
    raw_cache_deinit(&core->cache);
    timer_merge_deinit(&core->due.merge, core->mem);
    shard_state_deinit(&core->state);
    mem_free(core->mem, core->part);
    mem_free(core->mem, core->tallies);
    sent_ids_deinit(&core->sent_back, core->mem);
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
    core->state.timers.lost.count = 0; /* earlier owners have reported them */
    if (BUG(core, meter_lost_at_failover))
        meter_deinit(&core->state.meter, core->mem);
}

void shard_core_time(struct shard_core *core, uint64_t clock_ms)
{
    core->cluster_ms = clock_ms - (core->drift_ms == NULL ? 0 : *core->drift_ms);
    if (core->clock_ms == 0)
        core->since_ms = u64_max(core->now_ms, clock_ms);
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

/* The open block is one that may take so much more. */
static void open_for(struct shard_core *core, size_t size_bytes)
{
    ASSERT(size_bytes <= BLOCK_RAW_BYTES_MAX);
    if (core->open != NULL && core->open->raw_bytes > 0 &&
        core->open->raw_bytes + size_bytes > u64_max(BLOCK_RAW_BYTES_TARGET, core->open_bytes_max))
        shard_core_close(core);
    if (core->open == NULL)
        core->open = raw_block_create(core->mem, core->next_position, core->usual_bytes);
}

/* Into the open block, whatever its size. What is folded is its bytes, as at a replay. */
static uint64_t append(struct shard_core *core, struct record *record, size_t size_bytes)
{
    record->time_ms =
        record_has_message(record->type) ? record->message.store_time_ms : core->now_ms;
    struct bytes raw = raw_block_add(core->open, record, size_bytes);
    enum status status = shard_state_fold(&core->state, raw, 1, core->open->position);

    ASSERT(status == STATUS_OK);
    core->pending_bytes += raw.size_bytes;
    if (core->parked_queues != NULL && record_has_message(record->type))
        core_park_wake(core, record->message.topic, record->message.queue);
    return core->open->position;
}

void shard_core_own(struct shard_core *core, uint64_t epoch, const char *name)
{
    core->owner = (struct record_owner){ .epoch = epoch };
    (void)text_copy(core->owner.name, sizeof(core->owner.name), bytes_from_text(name));
    core->is_owner_due = true;
    if (BUG(core, terms_lost_at_failover))
        core->state.index.count = 0;
}

/* A block begins with it, and with the OWNER if that is due. Searches read that block, so it is
 * better not filled further. */
static void write_index(struct shard_core *core)
{
    struct record index, owner = { .type = RECORD_OWNER };
    void *filter = log_index_record(&core->state.index, core->mem, &index);

    core_tags_end_run(core);
    shard_core_close(core);
    open_for(core, RECORD_SMALL_BYTES_MAX + record_bytes(&index));
    if (core->is_owner_due) {
        core->is_owner_due = false;
        core->owner.position = core->open->position;
        core->owner.time_ms = core->now_ms;
        owner.owner = core->owner;
        (void)append(core, &owner, RECORD_SMALL_BYTES_MAX);
    }
    (void)append(core, &index, record_bytes(&index));
    mem_free(core->mem, filter);
    core_tags_begin_run(core);
    core_run_restate(core);
}

static bool is_indexing(const struct shard_core *core)
{
    return core->owner.epoch != 0 && shard_core_format(core) >= FORMAT_TYPES;
}

/* Not before there is something else to write: an owner that writes nothing leaves no segment. */
static void tell_owner(struct shard_core *core)
{
    if (core->is_owner_due && is_indexing(core))
        write_index(core);
}

void shard_core_index(struct shard_core *core)
{
    if (core->open != NULL && is_indexing(core) &&
        log_index_is_due(
            &core->state.index, core->limits.run_terms, core->next_position, core->state.raw_bytes))
        write_index(core);
}

static void write_age(struct shard_core *core)
{
    struct record age = { .type = RECORD_AGE, .kept_ms = u64_min(core->kept_ms, core->now_ms) };

    tell_owner(core);
    open_for(core, RECORD_SMALL_BYTES_MAX);
    (void)append(core, &age, RECORD_SMALL_BYTES_MAX);
}

/* A record of now would tell the next owner that retention has come to now. Where it has not, since
 * nobody was there for long or time has leaped, an AGE goes before it. */
static void tell_age(struct shard_core *core)
{
    tell_owner(core);
    if (core->now_ms <= core->kept_ms)
        return;
    uint64_t little_ms = u64_min(AGE_LITTLE_MS, shard_core_shortest_retention_ms(core) / 16);
    uint64_t fine_ms = core->kept_ms + little_ms;
    if (core->now_ms <= fine_ms || core->retention_ms == 0 || core->kept_ms == 0 ||
        shard_core_format(core) < 5 || told_at(core, core->now_ms) <= fine_ms)
        return;
    write_age(core);
}

bool shard_core_set_back(struct shard_core *core)
{
    if (core->ahead_ms <= SHARD_AHEAD_MS || shard_core_format(core) < 3)
        return false;
    struct record time = { .type = RECORD_TIME, .back_ms = core->ahead_ms };
    tell_age(core);
    open_for(core, RECORD_SMALL_BYTES_MAX);
    core->now_ms -= core->ahead_ms;
    core->kept_ms = u64_min(core->kept_ms, core->now_ms);
    core->unreadable_until_ms = core->unmovable_until_ms = 0;
    sent_ids_deinit(&core->sent_back, core->mem);
    for (uint32_t i = 0; i < core->client_count; i++)
        core->clients[i].seen_ms -= u64_min(core->clients[i].seen_ms, core->ahead_ms);
    core->ahead_ms = 0;
    (void)append(core, &time, RECORD_SMALL_BYTES_MAX);
    return true;
}

bool shard_core_age(struct shard_core *core, bool is_soon)
{
    uint64_t told_ms = told_at(core, core->state.time_ms);
    uint64_t step_ms =
        (is_soon ? shard_core_shortest_retention_ms(core) : core->retention_ms) / AGE_PARTS;

    if (is_soon)
        step_ms = u64_min(step_ms, (uint64_t)AGE_FIRST_MS << core->age_count);
    if (core->retention_ms == 0 || shard_core_format(core) < 5 ||
        core->kept_ms <= told_ms + step_ms || !shard_state_has_messages(&core->state, UINT64_MAX))
        return false;
    core->age_count += core->age_count < AGE_DOUBLINGS;
    write_age(core);
    return true;
}

/* Where a new owner's retention begins. Before format 5 no AGE could be written, so a record from
 * after a pause looks as if retention had kept up. A log that shows no trace of a later format
 * proves only that retention had come to its oldest message. */
static uint64_t kept_at_start(const struct shard_core *core)
{
    const struct shard_state *state = &core->state;
    uint64_t kept_ms = told_at(core, state->time_ms);

    if (state->kept_at_ms != 0 || state->meter.block != 0 || state->index.last != 0)
        return kept_ms;
    for (uint32_t i = 0; i < state->queue_count; i++) {
        const struct queue_index_entry *first = queue_index_first(&state->queues[i]->index);

        if (first != NULL)
            kept_ms = u64_min(kept_ms, u64_max(first->time_ms, 1));
    }
    return kept_ms;
}

void shard_core_keep(struct shard_core *core, uint64_t now_ns)
{
    uint64_t passed_ms = now_ns > core->kept_at_ns ? (now_ns - core->kept_at_ns) / 1000000u : 0;

    if (core->kept_ms == 0) {
        core->kept_ms = core->now_ms;
        if (shard_state_has_messages(&core->state, UINT64_MAX))
            core->kept_ms = u64_min(core->now_ms, u64_max(kept_at_start(core), core->slept_to_ms));
        core->kept_at_ns = now_ns;
        return;
    }
    core->kept_ms = u64_min(core->now_ms, core->kept_ms + 2 * passed_ms);
    if (BUG(core, age_leaps))
        core->kept_ms = core->now_ms;
    core->kept_at_ns += passed_ms * 1000000u;
}

void shard_core_skip_gap(struct shard_core *core, uint64_t oldest_ms)
{
    if (core->retention_ms > 0 && core->kept_ms > 0)
        core->kept_ms = u64_max(core->kept_ms, u64_min(core->now_ms, oldest_ms));
}

void shard_core_skip(struct shard_core *core, uint64_t time_ms)
{
    shard_core_skip_gap(core, time_ms + core->retention_ms);
}

bool shard_core_is_overloaded(const struct shard_core *core, uint64_t more_bytes, bool is_send)
{
    uint64_t limit = core->limits.pending_bytes_max;

    if (!is_send)
        limit += limit / RESERVE_SHARE;
    return core->pending_bytes > 0 && core->pending_bytes + more_bytes > limit;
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

static uint64_t write_meter(struct shard_core *core, struct record_units pulled)
{
    const struct meter *meter = &core->state.meter;
    struct record record; /* not zeroed: most of it is other types' */

    record.type = RECORD_METER;
    record.meter = (struct record_meter){ core->rules, meter->sent, meter->delivered, pulled };
    core->metered_block = core->open->position + 1;
    return append(core, &record, RECORD_METER_BYTES_MAX);
}

/* Before a record go an AGE if one is due, and a METER if it is its block's first usage. */
static void prepare(struct shard_core *core, size_t size_bytes, bool is_usage)
{
    tell_age(core);
    open_for(core, size_bytes);
    if (is_usage && core->metered_block != core->open->position + 1 &&
        shard_core_metering(core).unit_bytes != 0)
        (void)write_meter(core, (struct record_units){ 0 });
}

uint64_t shard_core_write(struct shard_core *core, struct record *record)
{
    bool is_usage = record->type == RECORD_TIMER ||
                    (record->type == RECORD_DELIVERY && record->consume.units.plain != 0);
    size_t size_bytes = record_bytes(record);

    if (is_usage)
        close_second(core);
    prepare(core, size_bytes, is_usage);
    core->open->has_removal |= record->type == RECORD_FORGET;
    return append(core, record, size_bytes);
}

void shard_core_write_sent(
    struct shard_core *core, const struct record *record, size_t size_bytes, uint64_t key)
{
    prepare(core, size_bytes, true);
    struct bytes raw = raw_block_add(core->open, record, size_bytes);
    enum status status = shard_state_fold_sent(
        &core->state, &record->message, key, raw.size_bytes, core->open->position);

    ASSERT(status == STATUS_OK);
    ASSERT_SLOW(record_message_peek(bytes_after(raw, RECORD_HEADER_BYTES),
                    &(struct record_message){ 0 }) == STATUS_OK);
    core->pending_bytes += raw.size_bytes;
    if (core->parked_queues != NULL)
        core_park_wake(core, record->message.topic, record->message.queue);
}

uint64_t shard_core_write_ack(struct shard_core *core, const struct record_receipt *delivery)
{
    struct record ack; /* not zeroed: most of it is entries */

    prepare(core, RECORD_SMALL_BYTES_MAX, false);
    ack.type = RECORD_ACK;
    ack.time_ms = core->now_ms;
    ack.consume.group = delivery->group;
    ack.consume.topic = delivery->topic;
    ack.consume.queue = delivery->queue;
    ack.consume.count = 1;
    ack.consume.entries[0] = (struct record_entry){ delivery->offset, delivery->attempt };
    size_t size_bytes = raw_block_add_ack(core->open, &ack);
    enum status status = shard_state_fold_ack(&core->state, &ack, size_bytes, core->open->position);

    ASSERT(status == STATUS_OK);
    core->pending_bytes += size_bytes;
    return core->open->position;
}

uint64_t shard_core_barrier(struct shard_core *core)
{
    struct record record = { .type = RECORD_BARRIER };

#ifdef TIDE_NEXT_FORMAT
    if (shard_core_format(core) >= FORMAT_LAST || BUG(core, format_not_awaited))
        record.type = RECORD_MARK;
#endif
    return shard_core_write(core, &record);
}

uint64_t shard_core_pulled(struct shard_core *core, struct record_units units)
{
    if (units.plain == 0 || shard_core_metering(core).unit_bytes == 0)
        return shard_core_barrier(core);
    close_second(core);
    prepare(core, RECORD_METER_BYTES_MAX, false);
    return write_meter(core, units);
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

uint64_t shard_core_position(const struct shard_core *core)
{
    ASSERT(core->open != NULL);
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
    if (block->record_count != core->lingering_count)
        core->firm_end = block->position + 1;
    core->lingering_count = 0;
    core->next_position++;
    core->usual_bytes = u32_max(
        block->raw_bytes + block->raw_bytes / 8, core->usual_bytes - core->usual_bytes / 16);
    raw_block_seal(block);
    raw_cache_add(&core->cache, block, false);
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

/* ---- finding blocks -------------------------------------------------------------------------- */

struct raw_block *shard_core_block(struct shard_core *core, uint64_t position)
{
    if (core->open != NULL && core->open->position == position)
        return core->open;
    return raw_cache_find(&core->cache, position);
}

enum status shard_core_unreadable(const struct shard_core *core, uint64_t position)
{
    if (position == core->unreadable_position && core->now_ms < core->unreadable_until_ms)
        return core->unreadable_status;
    return stall_skips(&core->stall, position) ? STATUS_UNAVAILABLE : STATUS_AGAIN;
}

void shard_core_mark_unreadable(struct shard_core *core, uint64_t position, enum status status)
{
    core->unreadable_position = position;
    core->unreadable_until_ms = core->now_ms + SHARD_UNREADABLE_MS;
    core->unreadable_status = status == STATUS_CORRUPT ? STATUS_CORRUPT : STATUS_UNAVAILABLE;
}

/* ---- checkpoints, trims, what metadata deleted ----------------------------------------------- */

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

void shard_core_write_accounts(
    struct shard_core *core, const struct account *accounts, uint32_t count)
{
    uint8_t content[ACCOUNTS_PER_RECORD * ACCOUNT_BYTES_MAX];

    for (uint32_t i = 0; i < count;) {
        struct writer out = writer_make(content, sizeof(content));

        for (uint32_t end = (uint32_t)u64_min(count, i + ACCOUNTS_PER_RECORD); i < end; i++)
            account_encode(&out, &accounts[i]);
        ASSERT(!out.failed);
        (void)shard_core_write(
            core, &(struct record){ .type = RECORD_ACCOUNTS, .pages = writer_slice(&out) });
    }
}

static void write_footprints(struct shard_core *core)
{
    const struct footprint *next = NULL;

    if (shard_core_format(core) < FORMAT_MESSAGING)
        return;
    footprint_fold_estimate(&core->state);
    uint8_t *buffer = (uint8_t *)mem_realloc(core->mem, NULL, RECORD_PAGES_BYTES_MAX);
    do { /* an empty record says that the log has no message */
        struct writer out = writer_make(buffer, RECORD_PAGES_BYTES_MAX);

        footprint_encode(&out, &core->state.footprints, &next);
        ASSERT(!out.failed);
        (void)shard_core_write(
            core, &(struct record){ .type = RECORD_FOOTPRINT, .pages = writer_slice(&out) });
    } while (next != NULL);
    mem_free(core->mem, buffer);
}

/* Repeats what no part of a checkpoint has. */
static void restate(struct shard_core *core)
{
    const struct shard_state *state = &core->state;

    for (uint32_t i = 0; i < state->removals.count; i++) {
        uint8_t content[REMOVAL_HEAD_BYTES_MAX];
        struct writer out = writer_make(content, sizeof(content));

        removal_head_encode(&out, &state->removals.at[i], 0, 0);
        (void)shard_core_write(
            core, &(struct record){ .type = RECORD_REMOVE, .pages = writer_slice(&out) });
    }
    if (!BUG(core, losses_not_in_checkpoint))
        shard_core_write_accounts(core, state->accounts.at, state->accounts.count);
}

bool shard_core_checkpoint_step(struct shard_core *core)
{
    struct record record = { .type = RECORD_CHECKPOINT };
    bool is_begin = !core->checkpoint.is_open;

    tell_age(core); /* what follows is counted in it */
    if (is_begin) {
        checkpoint_begin(&core->checkpoint, &core->state, 1 + core->next_position,
            core->limits.checkpoint_part_bytes, &core->part, &core->part_bytes, &record.checkpoint);
    } else {
        checkpoint_next(
            &core->checkpoint, &core->state, &core->part, &core->part_bytes, &record.checkpoint);
    }
    (void)shard_core_write(core, &record);
    if (is_begin) {
        core->checkpoint_begin = core->open->position;
        write_footprints(core);
        restate(core);
    }
    if (is_begin && is_indexing(core))
        write_index(core);
    return record.checkpoint.kind == RECORD_CHECKPOINT_END;
}

static bool is_known(const struct shard_state *state, struct topic_id topic, struct group_id group)
{
    for (uint32_t i = 0; i < state->queue_count; i++) {
        const struct shard_queue *queue = state->queues[i];

        if (topic.value == 0
                ? shard_state_consumption(state, group, queue->topic, queue->queue) != NULL
                : topic_of_timers(queue->topic).value == topic.value)
            return true;
    }
    for (uint32_t i = 0; i < state->accounts.count; i++) {
        const struct account *account = &state->accounts.at[i];

        if (account->topic.value == topic.value || account->group.value == group.value)
            return true;
    }
    return footprint_has(&state->footprints, topic, group);
}

void shard_core_forget(struct shard_core *core, struct topic_id topic, struct group_id group)
{
    if (shard_core_format(core) < 6 || !is_known(&core->state, topic, group) ||
        shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false))
        return;
    (void)shard_core_write(
        core, &(struct record){ .type = RECORD_FORGET, .forget = { topic, group } });
}

void shard_core_trim(struct shard_core *core, uint64_t position)
{
    (void)shard_core_write(
        core, &(struct record){ .type = RECORD_TRIM, .trim_position = position });
}
