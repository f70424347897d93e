/* See shard_retention.h. */
#include "compute/shard/shard_retention.h"

#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/ops/core_loss.h"
#include "compute/shard/core/retention/hold.h"
#include "compute/shard/core/state/usage/footprint_fold.h"
#include "compute/shard/log/log_sets.h"
#include "compute/shard/shard_private.h"

#define LOOK_MS_MIN 1000u /* how often retention looks: an eighth of it, within these */
#define LOOK_MS_MAX 60000u
/* That hold no message; more are worth a checkpoint. */
#define SPARE_SEGMENTS 8u
#define SPARE_BLOCKS   16u
#define LOOKS_MAX      3u
#define HELD_TOLD_MS   300000u
#define SEGMENT_PARTS  4u /* of a retention is the longest that a segment is open, and more */
#define CUT_PARTS      8u /* see deleted_end() */

/* ---- checkpoints --------------------------------------------------------------------- */

void shard_retention_on_durable(struct shard *shard)
{
    uint64_t trim_limit = shard->checkpoint.trim_limit;

    shard->retention.is_due |=
        shard_checkpoint_on_durable(&shard->checkpoint, &shard->core, &shard->log);
    if (shard->cold.has_bucket && shard->checkpoint.trim_limit != trim_limit) {
        shard->cold.is_due = true;
        shard_turn_later(shard);
    }
}

/* The next block names the newest checkpoint. If nobody sends, one has to be written for it: when
 * the disks are full it is too late, and then no trim may pass the checkpoint before. */
void shard_retention_name_checkpoint(struct shard *shard)
{
    const struct shard_log *log = &shard->log;

    if (shard->sm.now != SHARD_SERVING || shard->is_closing || shard->core.open != NULL ||
        log->checkpoint == 0 || log->next_position != shard->checkpoint.announced_by)
        return;
    (void)shard_core_barrier(&shard->core);
    shard_turn_later(shard);
}

/* ---- trims told to meta -------------------------------------------------------------- */

static void on_trimmed(struct log_command *op)
{
    struct shard *shard = CONTAINER_OF(op, struct shard, retention.trim);

    shard_turn_later(shard);
    if (op->status != STATUS_OK || shard->is_closing)
        return;
    shard->retention.meta_trim = u64_max(shard->retention.meta_trim, shard->retention.trim_wanted);
    shard->retention.row_trim = u64_max(shard->retention.row_trim, op->command.position);
    segment_map_trim(&shard->segments, shard->retention.meta_trim);
    shard_retention_count(shard);
    if (shard->sm.now == SHARD_SERVING)
        shard_retention_serve(shard); /* asked while it opened, answered now */
    LOG_EVENT(shard->env, LOG_INFO, "log.trimmed", "shard=%llu position=%llu",
        (unsigned long long)shard->options.id.value,
        (unsigned long long)shard->retention.meta_trim);
}

static void submit_trim(struct shard *shard, uint64_t position, uint64_t wanted)
{
    shard->retention.trim_wanted = wanted;
    shard_command(shard, &shard->retention.trim,
        &(struct meta_command){ .type = META_SHARD_TRIM, .position = position }, on_trimmed);
}

/* If the block cannot be read, its whole segment stays. */
static void on_cut_read(struct log_reader *reader)
{
    struct shard *shard = CONTAINER_OF(reader, struct shard, retention.cut.log);
    const struct log_segment *segment = segment_map_find(&shard->segments, reader->position);
    bool is_read = reader->status == STATUS_OK && !reader->is_lost;

    shard_turn_later(shard);
    if (reader->status == STATUS_CANCELLED || shard->sm.now == SHARD_OVER || shard->is_closing ||
        segment == NULL)
        return;
    if (is_read) {
        submit_trim(shard, reader->position - reader->blocks[0].header.older_carrier,
            reader->position);
    } else if (reader->status != STATUS_UNAVAILABLE) {
        submit_trim(shard, segment->row.base, reader->position);
    } else if (segment->row.base > shard->retention.meta_trim) { /* It tries the rest again. */
        submit_trim(shard, segment->row.base, segment->row.base);
    }
}

static void tell_meta(struct shard *shard, uint64_t position)
{
    struct shard_retention *retention = &shard->retention;

    if (position <= retention->meta_trim || !log_command_is_idle(&retention->trim) ||
        !shard_load_is_idle(&retention->cut))
        return;
    const struct log_segment *segment = segment_map_find(&shard->segments, position);
    if (shard_core_format(&shard->core) < FORMAT_DICTIONARY || segment == NULL ||
        position == segment->row.base || BUG(shard->env, trim_takes_carriers)) {
        submit_trim(shard, position, position);
    } else {
        struct log_reader *reader = shard_load_use(shard, &retention->cut, on_cut_read);

        reader->is_indexed = false;
        reader->bytes_max = 1;
        reader->position = position;
        log_reader_read(reader);
    }
}

/* ---- what is held -------------------------------------------------------------------- */

/* On full storage the next round waits for the trim that pays for this one. */
static void scan_turn(struct shard *shard)
{
    struct hold_scan *scan = &shard->core.scan;

    if (scan->end == 0 || shard->log.durable < scan->written_end)
        return;
    shard->retention.is_due |= scan->end > shard->retention.scanned;
    shard->retention.scanned = u64_max(shard->retention.scanned, scan->end);
    if (shard->log.is_full && shard->retention.meta_trim < scan->end)
        return;
    scan->end = 0;
    shard_turn_later(shard);
}

/* For a retention after it was full: whole chains would fill what the trims have just freed. */
static void look_at_space(struct shard *shard)
{
    uint64_t now_ns = env_now_ns(shard->env);

    if (shard->log.is_full)
        shard->retention.full_ns = now_ns;
    bool is_tight = shard->log.is_full ||
                    (shard->core.is_tight && (now_ns - shard->retention.full_ns) / 1000000u <
                                                 shard->options.retention_ms);
    if (is_tight != shard->core.is_tight)
        shard->core.state.timers.look_ms = 0;
    shard->core.is_tight = is_tight;
}

uint64_t shard_retention_held_ms(const struct shard *shard)
{
    if (shard->core.carry_below == 0 || shard->retention.stuck_ns == 0)
        return 0;
    return (env_now_ns(shard->env) - shard->retention.stuck_ns) / 1000000u;
}

/* hold_ask(), and says when that does not get on. */
static bool ask_holders(struct shard *shard, uint64_t end)
{
    uint64_t lowest = hold_lowest(&shard->core.state);
    bool was_held = shard->core.carry_below != 0 && shard->retention.stuck_ns != 0,
         is_held = lowest < end;

    (void)hold_ask(&shard->core, u64_max(end, shard->cold.carry_below));
    if (!is_held) {
        shard->retention.stuck_ns = 0;
        return false;
    }
    if (!was_held || lowest != shard->retention.stuck_position) {
        shard->retention.stuck_position = lowest;
        shard->retention.stuck_ns = env_now_ns(shard->env);
        shard->retention.is_stuck_told = false;
    }
    if (!shard->retention.is_stuck_told && shard_retention_held_ms(shard) >= HELD_TOLD_MS) {
        shard->retention.is_stuck_told = true;
        LOG_EVENT(shard->env, LOG_WARN, "retention.held", "shard=%llu position=%llu expired=%llu",
            (unsigned long long)shard->options.id.value, (unsigned long long)lowest,
            (unsigned long long)end);
    }
    return true;
}

static void place_groups(struct shard *shard)
{
    uint64_t before_bytes = shard->core.state.raw_bytes;

    shard_look_at_time(shard);
    core_loss_place(&shard->core);
    if (shard->core.state.raw_bytes != before_bytes)
        shard_turn_later(shard);
}

void shard_retention_turn(struct shard *shard)
{
    if (!shard_is_serving(shard))
        return;
    scan_turn(shard);
    if (shard->topic_expiry.is_running)
        shard_expiry_turn(shard);
    if (shard->unread.is_running)
        shard_unread_turn(shard);
    if (shard->core.state.has_new_queue)
        place_groups(shard);
    if (shard->core.carry_below != 0 &&
        hold_lowest(&shard->core.state) >= shard->core.carry_below) {
        shard->core.carry_below = 0;
        shard->retention.is_due = true;
    }
    if (shard->cold.is_due || shard->retention.is_due)
        shard_cold_turn(shard);
    if (shard->retention.is_due) {
        shard->retention.is_due = false;
        shard_retention_look(shard);
    }
    if (shard->log.durable > shard->retention.trim_position)
        tell_meta(shard, shard->core.state.trim);
    else if (shard->log.is_full || shard->sm.now == SHARD_ROLLING)
        tell_meta(shard, u64_min(shard->core.state.trim, shard->checkpoint.trim_limit));
}

/* ---- deleted topics and groups --------------------------------------------------------------- */

bool shard_retention_is_told(const struct shard *shard)
{
    return shard_core_format(&shard->core) < FORMAT_MESSAGING ||
           footprint_deleted(&shard->core.state.footprints).bytes ==
               shard->retention.deleted_told_bytes;
}

bool shard_retention_deleted(
    struct shard *shard, const struct meta_shard *row, struct space_deleted *out)
{
    const struct footprints *footprints = &shard->core.state.footprints;
    const struct footprint_run deleted = footprint_deleted(footprints);
    uint64_t now_ns = env_now_ns(shard->env);

    if (deleted.bytes != shard->retention.deleted_seen_bytes ||
        row->deleted.raw_bytes != shard->retention.deleted_told_bytes) {
        shard->retention.deleted_seen_bytes = deleted.bytes;
        shard->retention.deleted_told_bytes = row->deleted.raw_bytes;
        shard->retention.is_due = true; /* it may roll or trim now */
        shard_turn_later(shard);
    }
    if (shard_retention_is_told(shard)) {
        shard->retention.deleted_untold_ns = 0;
        return false;
    }
    if (shard->retention.deleted_untold_ns == 0)
        shard->retention.deleted_untold_ns = now_ns;
    const struct log_segment *last = segment_map_find(&shard->segments, deleted.last);
    *out = (struct space_deleted){ .shard = shard->options.id.value,
        .epoch = shard->epoch,
        .raw_bytes = deleted.bytes,
        .live_raw_bytes = footprint_live_bytes(footprints),
        .last_seq = deleted.bytes == 0 || last == NULL ? 0 : last->row.id.seq,
        .age_ms = (now_ns - shard->retention.deleted_untold_ns) / 1000000u };
    return true;
}

/* ---- what has expired ---------------------------------------------------------------- */

struct expired {
    uint64_t end; /* log position */
    uint32_t count;
};

static bool is_expired(const struct shard *shard, uint64_t last_time_ms)
{
    return last_time_ms < shard_core_expired_ms(&shard->core);
}

/* The oldest segment whose last block's time is needed and not known; NULL: none. One whose last
 * block cannot be read goes with the next one that tells a time, or a retention after it was
 * tried. */
static struct log_segment *segment_to_look_at(struct shard *shard, struct expired *expired)
{
    bool is_kept = false; /* until a later one has expired */

    for (uint32_t i = 0; i < shard->segments.count; i++) {
        struct log_segment *segment = &shard->segments.segments[i];

        if (segment->row.state != META_SEGMENT_SEALED)
            return NULL;
        if (segment->row.length > 0) {
            if (segment->last_time_ms == 0)
                return segment;
            is_kept = !is_expired(shard, segment->last_time_ms);
            if (is_kept && !segment->is_unread)
                return NULL;
        }
        if (is_kept)
            continue;
        expired->end = segment->row.base + segment->row.length;
        expired->count = i + 1;
    }
    return NULL;
}

static bool is_worth_trim(const struct shard *shard, const struct expired *expired)
{
    const struct shard_state *state = &shard->core.state;
    const struct footprint_run deleted = footprint_deleted(&state->footprints);

    return expired->end > state->trim &&
           (expired->count >= SPARE_SEGMENTS || expired->end - state->trim >= SPARE_BLOCKS ||
               state->trim < shard->cold.floor || /* The trim frees objects in the bucket. */
               (deleted.bytes > 0 && deleted.first < expired->end) ||
               shard_state_has_messages(state, expired->end));
}

/* The log below this position has deleted messages and no others; 0: there is no such position.
 *
 * Storage nodes estimate the rest of a segment by its number of blocks, and would go on counting a
 * few large blocks that were cut off. So a segment is cut only if little of it is left. */
static uint64_t deleted_end(const struct shard *shard)
{
    const struct shard_core *core = &shard->core;
    const struct footprint_run deleted = footprint_deleted(&core->state.footprints);

    if (deleted.bytes == 0 || shard_core_format(core) < FORMAT_MESSAGING ||
        shard->sm.now == SHARD_OPENING)
        return 0;
    uint64_t end = u64_min(hold_needed(&core->state), core->next_position);
    if (BUG(shard->env, deleted_trims_live))
        end = core->next_position;
    const struct log_segment *segment = segment_map_find(&shard->segments, end);
    if (segment == NULL)
        return 0;
    uint64_t first = u64_min(u64_max(segment->row.base, core->state.trim), end);
    uint64_t segment_end = segment->row.state == META_SEGMENT_SEALED
                               ? segment->row.base + segment->row.length
                               : core->next_position;
    if ((segment_end - end) * CUT_PARTS > end - first)
        end = first;
    return deleted.first < end ? end : 0;
}

/* Only sealed segments are trimmed, so the open one may have to be rolled first. The trim waits
 * for the shard's row, because the leader estimates the deleted bytes from the untrimmed log. */
static void add_deleted(struct shard *shard, struct expired *expired)
{
    uint64_t end = deleted_end(shard), open_base = shard->open_row.base;

    if (end == 0 || shard->sm.now != SHARD_SERVING)
        return;
    if (end > open_base && shard->log.tail.sent_count > 0 &&
        footprint_deleted(&shard->core.state.footprints).last >= open_base)
        shard_roll_soon(shard);
    if (shard_retention_is_told(shard))
        expired->end = u64_max(expired->end, u64_min(end, open_base));
}

/* Or has done first what has to come before a trim. */
static void trim_expired(struct shard *shard, const struct expired *expired)
{
    const struct shard_state *state = &shard->core.state;
    uint64_t newest = shard->log.checkpoint == 0 ? 0 : shard->log.checkpoint - 1;
    uint64_t held = u64_max(shard->checkpoint.held, shard->retention.scanned);
    uint64_t end = BUG(shard->env, trim_not_held) ? expired->end : u64_min(expired->end, held);

    if (!is_worth_trim(shard, expired)) {
        shard->core.carry_below = shard->cold.carry_below;
        shard->retention.stuck_ns = 0;
        return;
    }
    if (shard->sm.now == SHARD_OPENING) {
        tell_meta(shard, u64_min(end, shard->checkpoint.trim_limit));
        return;
    }
    bool is_held = ask_holders(shard, expired->end);
    if (is_held)
        shard_turn_later(shard);
    if ((newest < end || (end < expired->end && !is_held)) && !shard->checkpoint.is_pending &&
        !BUG(shard->env, quiet_shard_kept)) {
        shard->checkpoint.is_wanted = true;
        shard_turn_later(shard);
    }
    if (newest < end && !shard->log.is_full)
        return; /* all at once, when it is durable */
    uint64_t position = u64_min(end, newest);
    if (position <= state->trim || !shard_unread_allows_trim(shard, position))
        return;
    ASSERT(position <= newest);
    ASSERT(position <= held || BUG(shard->env, trim_not_held));
    core_loss_trim(&shard->core, position);
    shard_unread_look(shard);
    shard->retention.trim_position = shard_core_position(&shard->core);
    shard_turn_later(shard);
}

/* Retention must not wait for the bucket, so the times of an upload replace a read. */
static void take_upload_times(struct shard *shard)
{
    uint64_t now_ms = u64_max(shard->core.now_ms, shard->core.state.time_ms);

    for (uint32_t i = 0; shard->cold.floor != 0 && i < shard->segments.count; i++) {
        struct log_segment *segment = &shard->segments.segments[i];
        const struct upload *upload = &segment->row.upload;

        if (segment->first_time_ms != 0 && !segment->is_unread)
            continue;
        (void)log_sets_follow(shard->options.link->sets, &segment->row);
        if (upload->last_time_ms == 0 || upload->last_time_ms > now_ms)
            continue;
        segment->first_time_ms = u64_max(1, upload->first_time_ms);
        segment->last_time_ms = upload->last_time_ms;
        segment->is_unread = false;
    }
}

static void on_looked(struct log_reader *reader);

static void look_at(struct shard *shard, const struct log_segment *segment, bool at_first)
{
    struct log_reader *reader = shard_load_use(shard, &shard->retention.reader, on_looked);

    ASSERT(segment->row.state == META_SEGMENT_SEALED);
    ASSERT(segment->row.length > 0);
    shard->retention.is_first_looked = at_first;
    reader->is_indexed = false;
    reader->bytes_max = 1;
    reader->attempt_max = shard->options.replica_count;
    reader->position = segment->row.base + (at_first ? 0 : segment->row.length - 1);
    log_reader_read(reader);
}

/* Retention that is behind after pauses catches up at twice the pace, but only while somebody is
 * there: a cluster that is off for more than half of the time would keep ever more. So what has
 * been here for a whole retention of time in which it ran goes all the same. Each segment says how
 * long that was, or less; one in which time leaped, no more than it can have. Time may have been
 * set back: nothing goes that came behind the segment.
 *
 * The segments do not show how long the shard slept, so an instance that mostly sleeps never gets
 * that far. It catches up when all that came before a pause has expired: the rest of the pause
 * protects no message then. Returns true if a look is on its way. */
static bool skip_pauses(struct shard *shard)
{
    uint64_t retention_ms = shard->options.retention_ms;
    uint64_t ran_ms = (env_now_ns(shard->env) - shard->roll.segment_ns) / 1000000u;
    uint64_t from_ms = shard->roll.segment_ms; /* nothing from there on is older */

    if (shard->core.kept_ms >= shard->core.now_ms || shard->sm.now != SHARD_SERVING)
        return false;
    if (ran_ms >= retention_ms) {
        shard_core_skip(&shard->core, from_ms);
        return false;
    }
    for (uint32_t i = shard->segments.count; i > 0; i--) {
        const struct log_segment *segment = &shard->segments.segments[i - 1];
        uint64_t first_ms = segment->first_time_ms, last_ms = segment->last_time_ms;

        if (segment->row.state != META_SEGMENT_SEALED || segment->row.length == 0)
            continue;
        if (segment->is_unread)
            return false;
        if (last_ms != 0 && is_expired(shard, last_ms))
            continue;
        if (last_ms == 0 || first_ms == 0) {
            look_at(shard, segment, last_ms != 0);
            return true;
        }
        ran_ms += u64_min(last_ms - u64_min(last_ms, first_ms), retention_ms / SEGMENT_PARTS);
        from_ms = u64_min(from_ms, u64_min(first_ms, last_ms));
        if (ran_ms >= retention_ms) {
            shard_core_skip(&shard->core, from_ms);
            return false;
        }
    }
    if (!BUG(shard->env, pause_outlives_messages))
        shard_core_skip_gap(&shard->core, from_ms);
    return false;
}

/* The record keeps the segment of an owner that would have left an empty one: where many owners
 * came and went within the retention, they say it later. */
static bool has_few_segments(const struct shard *shard)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < shard->segments.count; i++)
        count += shard->segments.segments[i].row.length > 0;
    return count < shard->core.limits.age_segments_max;
}

static void tell_age(struct shard *shard)
{
    if (shard->sm.now == SHARD_SERVING && !shard->log.is_full &&
        shard_core_age(&shard->core, has_few_segments(shard)))
        shard_turn_later(shard);
}

static void on_looked(struct log_reader *reader)
{
    struct shard *shard = CONTAINER_OF(reader, struct shard, retention.reader.log);

    shard_turn_later(shard);
    if (reader->status == STATUS_CANCELLED || shard->sm.now == SHARD_OVER || shard->is_closing)
        return;
    struct log_segment *segment = segment_map_find(&shard->segments, reader->position);
    if (segment == NULL)
        return;
    if (shard->retention.is_first_looked) {
        if (reader->status == STATUS_OK && !reader->is_lost) {
            segment->first_time_ms = u64_max(1, reader->blocks[0].header.first_time_ms);
        } else if (reader->status == STATUS_CORRUPT || reader->is_lost) {
            segment->first_time_ms = segment->last_time_ms; /* it counts as open for no time */
        } else { /* its replicas may be away: at the next look */
            tell_age(shard);
            return;
        }
        shard_retention_look(shard);
        return;
    }
    if (reader->status == STATUS_OK && !reader->is_lost) {
        uint64_t last_ms = reader->blocks[0].header.last_time_ms;
        uint64_t now_ms = u64_max(shard->core.now_ms, shard->core.state.time_ms);

        /* Of a time that was set back since: nobody knows how old it is. */
        segment->is_unread = last_ms > now_ms;
        segment->last_time_ms = u64_max(1, u64_min(last_ms, now_ms));
    } else if (reader->status == STATUS_CORRUPT || reader->is_lost ||
               ++segment->look_count >= LOOKS_MAX) {
        segment->is_unread = true;
        segment->last_time_ms = shard->core.now_ms; /* not younger */
        LOG_EVENT(shard->env, LOG_WARN, "retention.unreadable",
            "shard=%llu position=%llu status=%s", (unsigned long long)shard->options.id.value,
            (unsigned long long)reader->position, status_name(reader->status));
    } else { /* its replicas may be away: at the next look */
        struct expired expired = { 0 };

        (void)segment_to_look_at(shard, &expired);
        trim_expired(shard, &expired);
        return;
    }
    shard_retention_look(shard);
}

void shard_retention_look(struct shard *shard)
{
    struct expired expired = { 0 };
    bool is_on = shard->sm.now == SHARD_OPENING || shard->sm.now == SHARD_SERVING ||
                 shard->sm.now == SHARD_ROLLING;

    if (!is_on || shard->is_closing || shard->options.retention_ms == 0 ||
        !shard_load_is_idle(&shard->retention.reader))
        return;
    shard_core_time(&shard->core, shard_time_ms(shard));
    shard_core_keep(&shard->core, env_now_ns(shard->env));
    take_upload_times(shard);
    /* All that has expired goes with one trim: each change of the owner leaves a segment. */
    const struct log_segment *segment = segment_to_look_at(shard, &expired);
    bool is_urgent = shard->sm.now == SHARD_OPENING || shard->log.is_full;
    if (segment == NULL || is_urgent) {
        add_deleted(shard, &expired);
        trim_expired(shard, &expired);
    }
    if (segment != NULL)
        look_at(shard, segment, false);
    else if (!skip_pauses(shard))
        tell_age(shard);
}

/* What a later owner finds expired at most. An empty segment at the end gives way to its own: if it
 * counted, a wake would find one too few for a trim, and ask for the next wake. */
static struct expired all_that_expires(const struct shard *shard)
{
    struct expired all = { shard->core.next_position, shard->segments.count };

    if (all.count > 0 && shard->segments.segments[all.count - 1].row.base == all.end)
        all.count--;
    return all;
}

bool shard_retention_is_done(struct shard *shard, uint64_t *oldest_ms)
{
    const struct expired all = all_that_expires(shard);
    struct expired expired = { 0 };

    shard_core_time(&shard->core, shard_time_ms(shard));
    shard_core_keep(&shard->core, env_now_ns(shard->env));
    *oldest_ms = 1;
    if (shard->options.retention_ms != 0 &&
        (segment_to_look_at(shard, &expired) != NULL || is_worth_trim(shard, &expired) ||
            deleted_end(shard) != 0 || shard->retention.meta_trim < shard->core.state.trim))
        return false;
    *oldest_ms = is_worth_trim(shard, &all) ? u64_max(shard->core.state.time_ms, 1) : 0;
    if (!is_worth_trim(shard, &(struct expired){ all.end, 0 }))
        return true; /* only the number of segments: one wake for all of them */
    for (uint32_t i = expired.count; i < shard->segments.count; i++) {
        if (shard->segments.segments[i].last_time_ms != 0)
            *oldest_ms = u64_min(*oldest_ms, shard->segments.segments[i].last_time_ms);
    }
    return true;
}

/* ---- life ---------------------------------------------------------------------------- */

void shard_retention_count(struct shard *shard)
{
    bool is_crowded = shard->segments.count >= META_SHARD_SEGMENTS_MAX;

    if (is_crowded != shard->retention.is_crowded)
        LOG_EVENT(shard->env, is_crowded ? LOG_ERROR : LOG_WARN,
            is_crowded ? "log.crowded" : "log.not_crowded", "shard=%llu segments=%u",
            (unsigned long long)shard->options.id.value, shard->segments.count);
    shard->retention.is_crowded = is_crowded;
    shard->core.is_full = shard->log.is_full || is_crowded;
    look_at_space(shard);
}

uint64_t shard_retention_period_ms(const struct shard *shard)
{
    uint64_t retention_ms = shard_core_shortest_retention_ms(&shard->core);

    return retention_ms == 0
               ? LOOK_MS_MAX
               : u64_min(LOOK_MS_MAX, u64_max(LOOK_MS_MIN, retention_ms / RETENTION_PARTS));
}

static void on_look_timer(struct env_timer *timer);

static void look_later(struct shard *shard)
{
    /* While it opens, perhaps a trim is what it waits for. */
    env_timer_after_ms(shard->env, &shard->retention.look,
        shard->sm.now == SHARD_OPENING ? LOOK_MS_MIN : shard_retention_period_ms(shard),
        on_look_timer);
}

static void on_look_timer(struct env_timer *timer)
{
    struct shard *shard = CONTAINER_OF(timer, struct shard, retention.look);

    shard_expiry_look(shard);
    look_later(shard);
    look_at_space(shard);
    shard_retention_name_checkpoint(shard);
    if (shard_is_serving(shard))
        shard_cold_turn(shard);
    shard_roll_look(shard);
    shard_retention_look(shard);
}

void shard_retention_start(struct shard *shard)
{
    shard->retention.is_on = true;
    shard->checkpoint.held = hold_lowest(&shard->core.state);
    shard->retention.trim.env = shard->env;
    shard->retention.trim.meta = shard->options.meta;
    log_command_init(&shard->retention.trim);
    shard_cold_start(shard);
    if (shard->life.replay.checkpoint != 0)
        shard->checkpoint.trim_limit = shard->life.replay.checkpoint - 1;
    look_later(shard);
}

void shard_retention_serve(struct shard *shard)
{
    /* That storage was full lately is in no log, but what a scan has left is. */
    shard->core.is_tight |= core_timer_has_early_walk(&shard->core);
    shard->retention.full_ns = env_now_ns(shard->env);
    shard_expiry_look(shard);
    shard_unread_look(shard);
    if (shard->retention.meta_trim <= shard->core.state.trim)
        return;
    core_loss_trim(&shard->core, shard->retention.meta_trim); /* meta was told first */
    shard->retention.trim_position = shard_core_position(&shard->core);
}

bool shard_retention_stop(struct shard *shard)
{
    if (!shard->retention.is_on)
        return true;
    env_timer_stop(shard->env, &shard->retention.look);
    log_command_cancel(&shard->retention.trim);
    return shard_cold_stop(shard) && log_command_is_idle(&shard->retention.trim);
}
