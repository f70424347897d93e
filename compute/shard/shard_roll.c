/* See shard_roll.h. */
#include "compute/shard/shard_roll.h"

#include "compute/shard/shard_private.h"

#define PROBE_MS            200u  /* a roll begins only if meta answered in that time */
#define PROBE_LONG_MS       2000u /* when the segment is much too large */
#define PROBE_AGAIN_MS      1000u
#define REFUSED_AGAIN_MS    10000u /* at the latest */
#define SEGMENT_FACTOR_MAX  16u    /* of its limit: much too large */
#define DAY_MS              86400000u
#define LEFT_MS             3600000u /* a replica that did not follow stays out for so long */
#define VAIN_DOUBLINGS      7u       /* 64 minutes with the default */
#define RETENTION_PARTS_MAX 32u      /* of one above 32 days: a segment lasts a day or more */
#define RENEW_MS            1000u /* between two rolls that let a replica count again; it doubles */
#define RENEW_DOUBLINGS     12u   /* 68 minutes */
#define FULL_MS             3000u /* Sends fail while replicas are full, so that wait is short. */
#define SETTLE_MS           1000u /* such a roll waits so long for the blocks that were sent */

#define GROWTH_SEGMENTS  64u /* The size of new segments doubles with every so many in the log. */
#define GROWTH_DOUBLINGS 4u
#define BLOCKS_MAX       (1u << 22) /* a quarter of what a storage node accepts in one segment */

static uint64_t trouble_ns(const struct shard *shard)
{
    return shard->core.limits.trouble_ms_max * 1000000ull;
}

/* Replicas that have not followed for so long, as bits. */
static uint32_t late_replicas(const struct shard *shard, uint64_t wait_ns)
{
    const struct shard_log *log = &shard->log;
    uint64_t now_ns = env_now_ns(shard->env);
    uint32_t late = 0;

    for (uint8_t i = 0; i < log->tail.replica_count; i++) {
        const struct log_replica *replica = &log->replicas[i];
        uint64_t since_ns = replica->trouble_ns != 0 ? replica->trouble_ns : replica->away_ns;

        if (since_ns != 0 && now_ns - since_ns >= wait_ns)
            late |= 1u << i;
    }
    return late;
}

static uint64_t lives(const struct shard *shard)
{
    const struct shard_options *options = &shard->options;

    return options->lives == NULL ? 0 : options->lives(&shard->open_row, options->context);
}

/* It was given up for this segment alone, and would count in the next: it fell behind the ring, or
 * cannot verify what it had, or has restarted since its disk failed. */
static bool is_renewable(const struct shard *shard, uint8_t i)
{
    const struct log_replica *replica = &shard->log.replicas[i];

    return replica->is_lost &&
           (replica->lost != STATUS_IO || shard->roll.segment_lives != lives(shard)) &&
           rpc_peers_is_up(shard->options.link->peers, replica->node);
}

/* A new segment on the same nodes would have a replica more, and that cannot wait. Either the
 * replica has lost data, so that the next fault would leave no fence quorum. Or it was only slow,
 * and the others are no ack quorum any more. */
static bool needs_renewal(const struct shard *shard)
{
    const struct shard_log *log = &shard->log;
    uint32_t following_count = 0;
    bool is_slow = false;

    if (BUG(shard->env, limbo_replica_kept))
        return false;
    for (uint8_t i = 0; i < log->tail.replica_count; i++) {
        following_count += log->replicas[i].trouble_ns == 0;
        if (!is_renewable(shard, i))
            continue;
        if (log->replicas[i].lost != STATUS_OVERLOAD)
            return true;
        is_slow = true;
    }
    return is_slow && following_count < log->tail.ack_quorum;
}

/* The first such roll is due at once. A node that fails each new segment must not fill all storage
 * nodes with segments, so each further one in a row needs a segment that is twice as old. */
static bool may_renew(const struct shard *shard)
{
    uint64_t age_ms = (env_now_ns(shard->env) - shard->roll.segment_ns) / 1000000u;

    return shard->roll.vain_count == 0 ||
           age_ms >= (uint64_t)RENEW_MS << u64_min(shard->roll.vain_count - 1, RENEW_DOUBLINGS);
}

/* Metadata has no space, or no leader: the segment goes on. Told rarely: many shards may try for
 * days. But an election is soon over, and a replica may be missing: the first waits are short. */
static void roll_refused(struct shard *shard, enum status status)
{
    uint32_t count = ++shard->roll.refused_count;
    uint64_t wait_ms = u64_min(REFUSED_AGAIN_MS, PROBE_AGAIN_MS << u64_min(count - 1, 4));

    if ((count & (count - 1)) == 0)
        LOG_EVENT(shard->env, LOG_WARN, "segment.not_rolled", "shard=%llu status=%s count=%u",
            (unsigned long long)shard->options.id.value, status_name(status), count);
    shard->roll.probe_at_ns = env_now_ns(shard->env) + wait_ms * 1000000u;
    sm_move(&shard->sm, SHARD_SERVING);
    shard_log_hold(&shard->log, false);
    shard_storage_changed(shard);
}

static void on_rolled(struct log_command *op)
{
    struct shard *shard = CONTAINER_OF(op, struct shard, command);
    enum status status = op->status;

    shard_turn_later(shard);
    if (shard->sm.now != SHARD_ROLLING)
        return;
    if (log_command_is_refusal(status)) {
        roll_refused(shard, status);
        return;
    }
    struct log_segment *sealed = segment_map_last(&shard->segments);
    uint64_t last_time_ms = shard->core.state.time_ms;
    struct segment_id id = sealed->row.id;
    if (status == STATUS_OK)
        status = shard_life_rows(shard, op->answer);
    if (status == STATUS_OK && (!shard->life.has_open_row || segment_equal(shard->open_row.id, id)))
        status = STATUS_CORRUPT;
    if (status != STATUS_OK) {
        shard_life_over(
            shard, status_class(status) == STATUS_CLASS_FATAL ? status : STATUS_DEPOSED);
        return;
    }
    for (uint32_t i = 0; i < shard->segments.count; i++) {
        struct log_segment *segment = &shard->segments.segments[i];

        if (!segment_equal(segment->row.id, id))
            continue;
        segment->first_time_ms = shard->roll.segment_ms;
        segment->last_time_ms = last_time_ms;
    }
    LOG_EVENT(shard->env, LOG_INFO, "segment.rolled", "shard=%llu epoch=%llu seq=%u base=%llu",
        (unsigned long long)shard->options.id.value, (unsigned long long)shard->epoch,
        shard->open_row.id.seq, (unsigned long long)shard->open_row.base);
    bool is_vain = needs_renewal(shard) ||
                   (shard->roll.next_count == 0 && late_replicas(shard, trouble_ns(shard)) != 0);
    shard->roll.vain_count = is_vain ? shard->roll.vain_count + 1 : 0;
    shard->roll.refused_count = 0;
    if (BUG(shard->env, meter_doubled_at_roll))
        shard->core.state.meter.sent += shard->core.message_count;
    if (shard->roll.left_ns > shard->roll.segment_ns) { /* a roll that was refused left nobody */
        shard->roll.tidied_ns = env_now_ns(shard->env);
        shard->roll.tidied_count++;
    }
    if (shard->roll.is_spreading) {
        shard->roll.spread_ns = env_now_ns(shard->env);
        shard->roll.spread_count++;
        shard->roll.misplaced_ns = 0;
        shard->roll.is_spreading = false;
    }
    sm_move(&shard->sm, SHARD_SERVING);
    shard_log_open(&shard->log, &shard->open_row);
    shard_roll_opened(shard);
}

/* A roll that no client waits for. Each time of a day it takes longer: nodes that come and go would
 * fill all storage nodes with segments. */
static bool may_tidy(struct shard *shard)
{
    uint64_t now_ns = env_now_ns(shard->env);

    if (now_ns - shard->roll.tidied_ns >= DAY_MS * UINT64_C(1000000))
        shard->roll.tidied_count = 0;
    return now_ns - shard->roll.segment_ns >=
               shard_retention_period_ms(shard) * 1000000u * shard->roll.tidied_count &&
           storage_link_may_tidy(shard->options.link);
}

static bool has_spare(const struct shard *shard, uint8_t replica)
{
    const struct shard_options *options = &shard->options;
    struct uuid set[REPLICAS_MAX];

    return options->replace != NULL &&
           options->replace(&shard->log.segment, 1u << replica, set, options->context);
}

/* While nobody sends, a replica whose node is gone misses nothing, and two that go one after the
 * other would be a quorum that no later owner gets: so its owner looks by itself. It takes its turn
 * when there is a spare: else all would go at once when one comes. Before format 6 an empty segment
 * that is left would stay for ever. */
static void look_for_nodes(struct shard *shard)
{
    struct shard_log *log = &shard->log;
    uint64_t now_ns = env_now_ns(shard->env);

    if (!shard_is_serving(shard) ||
        (log->tail.sent_count == 0 && shard_core_format(&shard->core) < 6))
        return;
    for (uint8_t i = 0; i < log->tail.replica_count; i++) {
        struct log_replica *replica = &log->replicas[i];

        if (rpc_peers_is_up(shard->options.link->peers, replica->node))
            replica->away_ns = 0;
        else if (replica->away_ns == 0 && has_spare(shard, i) && may_tidy(shard))
            replica->away_ns = now_ns;
    }
    if (late_replicas(shard, 0) != 0)
        shard_turn_later(shard);
}

/* Those that do not follow. While sends are refused because others have no space, that is at once;
 * where all follow, it is those others. */
static uint32_t unwanted_replicas(const struct shard *shard)
{
    const struct shard_log *log = &shard->log;
    uint64_t now_ns = env_now_ns(shard->env);
    uint32_t full = 0;

    for (uint8_t i = 0; i < log->tail.replica_count && log->is_full; i++) {
        uint64_t since_ns = log->replicas[i].full_ns;

        if (since_ns != 0 && now_ns - since_ns >= u64_min(trouble_ns(shard), FULL_MS * 1000000ull))
            full |= 1u << i;
    }
    uint32_t late = late_replicas(shard, full != 0 ? 0 : trouble_ns(shard));
    return late != 0 ? late : full;
}

/* Metadata sees a further zone that this node may not reach. So a roll for the zones keeps a quorum
 * that follows: none leaves while one is away, and only as many as can be missed, or one. */
static uint32_t spread_replicas(const struct shard *shard)
{
    const struct shard_log *log = &shard->log;
    uint32_t leave = 0, left_count = 0;
    uint32_t count_max = u32_max(1, (uint32_t)(log->tail.replica_count - log->tail.ack_quorum));

    for (uint8_t i = 0; i < log->tail.replica_count; i++) {
        if (!rpc_peers_is_up(shard->options.link->peers, log->replicas[i].node))
            return 0;
        if ((shard->roll.misplaced >> i & 1) != 0 && left_count++ < count_max)
            leave |= 1u << i;
    }
    return late_replicas(shard, 0) == 0 ? leave : 0;
}

/* The set without those that are unwanted, if there is a spare. Meta would choose as it did
 * before: so a set that was left is not gone back to for a while. */
static void choose_set(struct shard *shard)
{
    const struct meta_segment *segment = &shard->log.segment;
    uint32_t unwanted = unwanted_replicas(shard), leave = unwanted;
    uint64_t now_ns = env_now_ns(shard->env);

    for (uint8_t i = 0; i < segment->replica_count && unwanted == 0; i++)
        leave |= (uint32_t)(shard->log.replicas[i].full_ns != 0) << i; /* as it rolls anyway */
    if (unwanted == 0 && shard->roll.is_spreading)
        leave |= spread_replicas(shard);
    shard->roll.next_count = 0;
    if (leave != 0 && shard->options.replace != NULL &&
        shard->options.replace(segment, leave, shard->roll.next_set, shard->options.context)) {
        shard->roll.next_count = segment->replica_count;
        shard->roll.left_ns = now_ns;
    } else if (unwanted == 0 && shard->roll.left_ns != 0 &&
               now_ns - shard->roll.left_ns < LEFT_MS * 1000000ull) {
        shard->roll.next_count = segment->replica_count;
        memcpy(shard->roll.next_set, segment->replicas, sizeof(shard->roll.next_set));
    }
}

/* So many replicas have been away for so long that what was sent cannot become durable here, and
 * there is another set. Or a replica that counts only in the next segment is needed now. */
static bool is_stuck(struct shard *shard)
{
    const struct log_tail *tail = &shard->log.tail;
    uint32_t late = late_replicas(shard, trouble_ns(shard));
    uint32_t late_count = 0;

    if (needs_renewal(shard))
        return env_now_ns(shard->env) - shard->roll.rolling_ns >= SETTLE_MS * UINT64_C(1000000);
    for (uint8_t i = 0; i < tail->replica_count; i++)
        late_count += late >> i & 1;
    if (tail->replica_count - late_count >= tail->ack_quorum || BUG(shard->env, lost_quorum_kept))
        return false;
    if (shard->roll.next_count == 0) /* they went after it had begun */
        choose_set(shard);
    return shard->roll.next_count > 0;
}

static void on_trouble_timer(struct env_timer *timer)
{
    struct shard *shard = CONTAINER_OF(timer, struct shard, roll.trouble);

    shard->roll.is_troubled = false; /* armed again if it is so */
    look_for_nodes(shard);
    shard_turn_later(shard);
}

/* As long as a replica does not follow or has to be left, or there is no space. */
static void look_again(struct shard *shard)
{
    bool is_troubled = shard->log.is_full || late_replicas(shard, 0) != 0 ||
                       shard->roll.is_evicted || shard->roll.misplaced != 0;
    bool is_urgent = is_troubled && needs_renewal(shard);

    if (is_troubled && (!shard->roll.is_troubled || is_urgent != shard->roll.is_urgent))
        env_timer_after_ms(shard->env, &shard->roll.trouble,
            is_urgent ? SETTLE_MS / 4 : shard->core.limits.trouble_ms_max / 8 + 1,
            on_trouble_timer);
    shard->roll.is_troubled = is_troubled;
    shard->roll.is_urgent = is_urgent;
}

void shard_roll_submit(struct shard *shard, bool open_next, log_command_cb done)
{
    struct meta_command command = { .type = META_SEGMENT_ROLL,
        .roll = { .segment = shard->log.segment.id,
            .epoch = shard->epoch,
            .length = shard->log.tail.lac_count,
            .open_next = open_next } };

    if (open_next) {
        command.roll.replica_count = shard->roll.next_count;
        memcpy(command.roll.replicas, shard->roll.next_set, sizeof(shard->roll.next_set));
    }
    shard_command(shard, &shard->command, &command, done);
}

/* Nothing new is sent; when all that was sent is durable, L is that, for every repetition. */
static void roll_step(struct shard *shard)
{
    ASSERT(shard->sm.now == SHARD_ROLLING);
    if (!log_command_is_idle(&shard->command))
        return;
    if (!shard_log_is_settled(&shard->log)) {
        look_again(shard); /* although no client says anything */
        if (!is_stuck(shard))
            return;
        LOG_EVENT(shard->env, LOG_WARN, "segment.cut", "shard=%llu sent=%llu durable=%llu",
            (unsigned long long)shard->options.id.value,
            (unsigned long long)shard->log.tail.sent_count,
            (unsigned long long)shard->log.tail.lac_count);
        shard_log_cut(&shard->log);
    }
    shard->command.is_optional = !shard->log.tail.stopped;
    shard_roll_submit(shard, true, on_rolled);
}

static void roll_begin(struct shard *shard)
{
    choose_set(shard);
    ASSERT(
        shard->roll.next_count == 0 || shard->roll.next_count == shard->log.segment.replica_count);
    sm_move(&shard->sm, SHARD_ROLLING);
    shard->roll.rolling_ns = env_now_ns(shard->env);
    shard_log_hold(&shard->log, true);
    roll_step(shard);
}

static void on_probed(struct meta_client_call *call)
{
    struct shard *shard = (struct shard *)call->context;

    ASSERT(shard->roll.is_probing);
    shard->roll.is_probing = false;
    shard->roll.probe_at_ns = env_now_ns(shard->env) + PROBE_AGAIN_MS * 1000000ull;
    shard_turn_later(shard);
    if (call->status == STATUS_OK && shard->sm.now == SHARD_SERVING && !shard->is_closing)
        roll_begin(shard);
}

/* Nothing is sent while a roll is on its way: so none begins that meta would keep waiting. */
static void roll_probe(struct shard *shard, uint32_t wait_ms)
{
    uint64_t now_ns = env_now_ns(shard->env);

    if (shard->roll.is_probing)
        return;
    shard->roll.is_probing = true;
    memset(&shard->roll.probe, 0, sizeof(shard->roll.probe));
    shard->roll.probe.method = META_BARRIER;
    shard->roll.probe.deadline_ns = now_ns + wait_ms * 1000000ull;
    shard->roll.probe.done = on_probed;
    shard->roll.probe.context = shard;
    meta_client_call(shard->options.meta, &shard->roll.probe);
}

/* A replica has not followed for a while, or had no space, and the next segment would have one that
 * does: a spare instead of it, or itself, if what stands between is only this segment (it is behind
 * the ring, or cannot verify what it had). The latter may be in vain: a slow or full one falls
 * behind again. So it is tried after longer and longer waits. Looked at again by `trouble` as long
 * as it is so. */
static bool wants_another_set(struct shard *shard)
{
    const struct shard_log *log = &shard->log;
    uint32_t unwanted = unwanted_replicas(shard);
    uint32_t very_late =
        late_replicas(shard, trouble_ns(shard) << u64_min(shard->roll.vain_count, VAIN_DOUBLINGS));
    struct uuid set[REPLICAS_MAX];
    bool can_itself = false;

    for (uint8_t i = 0; i < log->tail.replica_count; i++)
        can_itself |= (very_late >> i & 1) != 0 && is_renewable(shard, i);
    look_again(shard);
    return can_itself || (shard->roll.is_urgent && may_renew(shard)) ||
           (unwanted != 0 && shard->options.replace != NULL &&
               shard->options.replace(&log->segment, unwanted, set, shard->options.context));
}

/* A further zone has had a spare for a while. It may go again, or its node may not follow: so the
 * wait doubles with each such roll, until a day has had none. */
static bool wants_more_zones(struct shard *shard)
{
    if (shard->roll.misplaced == 0 || spread_replicas(shard) == 0)
        return false;
    if (shard->roll.is_spreading)
        return true;
    uint64_t now_ns = env_now_ns(shard->env);
    if (now_ns - shard->roll.spread_ns >= DAY_MS * UINT64_C(1000000))
        shard->roll.spread_count = 0;
    uint64_t wait_ns = trouble_ns(shard) << u64_min(shard->roll.spread_count, VAIN_DOUBLINGS);
    shard->roll.is_spreading =
        now_ns - shard->roll.misplaced_ns >= wait_ns && storage_link_may_tidy(shard->options.link);
    return shard->roll.is_spreading;
}

/* The number of segments is limited, in a shard and on a storage node, so they grow with their
 * shard. One segment stays a small part of it, because retention and repair take whole segments. */
static uint64_t segment_bytes_max(const struct shard *shard)
{
    return shard->core.limits.segment_bytes_max
           << u64_min(shard->segments.count / GROWTH_SEGMENTS, GROWTH_DOUBLINGS);
}

void shard_roll_turn(struct shard *shard)
{
    ASSERT_IF(shard->roll.misplaced == 0, shard->roll.misplaced_ns == 0);
    if (shard->sm.now == SHARD_ROLLING)
        roll_step(shard);
    if (shard->sm.now != SHARD_SERVING || shard->is_closing)
        return;
    bool is_away = wants_another_set(shard) || shard->roll.is_evicted || wants_more_zones(shard);
    uint64_t limit = segment_bytes_max(shard), block_count = shard->log.tail.sent_count;
    if ((shard->log.segment_bytes < limit && block_count < BLOCKS_MAX && !is_away &&
            !shard->roll.is_aged) ||
        shard->retention.is_crowded || env_now_ns(shard->env) < shard->roll.probe_at_ns)
        return;
    bool is_oversized =
        shard->log.segment_bytes >= SEGMENT_FACTOR_MAX * limit || block_count >= 2 * BLOCKS_MAX;
    roll_probe(shard, is_oversized ? PROBE_LONG_MS : PROBE_MS);
}

/* ---- time ---------------------------------------------------------------------------- */

/* A storage node that lost its power may have marked the segment: until that is sealed, no later
 * owner gets past it without all the others. Before format 6 an empty one would stay for ever. */
static bool is_marked(struct shard *shard)
{
    if (shard->roll.segment_lives == lives(shard) ||
        (shard->log.tail.sent_count == 0 && shard_core_format(&shard->core) < 6) ||
        !may_tidy(shard))
        return false;
    shard->roll.tidied_ns = env_now_ns(shard->env);
    shard->roll.tidied_count++;
    return true;
}

/* A segment that is open for long keeps what retention could take. One that is empty may stay.
 * It ends at the look that is nearest to its age: the one it is due at comes a moment too early. */
static void look_at_age(struct shard *shard)
{
    uint64_t age_ms = DAY_MS;
    uint64_t open_ms = (env_now_ns(shard->env) - shard->roll.segment_ns) / 1000000u;

    if (shard->options.retention_ms > 0)
        age_ms = u64_max(u64_min(age_ms, shard->options.retention_ms / RETENTION_PARTS),
            shard->options.retention_ms / RETENTION_PARTS_MAX);
    bool is_old = shard->log.tail.sent_count > 0 && !BUG(shard->env, age_forgotten) &&
                  open_ms + shard_retention_period_ms(shard) / 2 >= age_ms;
    if (shard->sm.now == SHARD_SERVING && (shard->roll.is_aged || is_old || is_marked(shard)))
        shard_roll_soon(shard);
}

void shard_roll_soon(struct shard *shard)
{
    shard->roll.is_aged = true;
    shard_turn_later(shard);
}

static void look_at_zones(struct shard *shard)
{
    const struct shard_options *options = &shard->options;

    shard->roll.misplaced =
        options->misplaced == NULL ? 0 : options->misplaced(&shard->log.segment, options->context);
    if (shard->roll.misplaced == 0) {
        shard->roll.misplaced_ns = 0;
        shard->roll.is_spreading &= shard->sm.now == SHARD_ROLLING; /* one on its way counts */
    } else if (shard->roll.misplaced_ns == 0) {
        shard->roll.misplaced_ns = env_now_ns(shard->env);
        shard_turn_later(shard);
    }
}

/* Only a sealed segment can leave a node. Metadata chooses the next set. */
void shard_storage_changed(struct shard *shard)
{
    const struct shard_options *options = &shard->options;
    struct uuid set[REPLICAS_MAX];

    if (!shard_is_serving(shard))
        return;
    if (shard->roll.asked_lives !=
        lives(shard)) { /* an idle shard would not notice a restored node */
        shard->roll.asked_lives = lives(shard);
        shard_log_verify(&shard->log);
        shard_turn_later(shard);
    }
    if (shard_core_format(&shard->core) < META_ZONE_FORMAT)
        return;
    look_at_zones(shard);
    if (options->leaving == NULL || BUG(shard->env, drained_node_kept))
        return;
    uint32_t leaving = options->leaving(&shard->log.segment, options->context);
    shard->roll.is_evicted =
        leaving != 0 && options->replace(&shard->log.segment, leaving, set, options->context);
    if (shard->roll.is_evicted)
        shard_turn_later(shard);
}

void shard_roll_look(struct shard *shard)
{
    shard_storage_changed(shard); /* the format may have risen */
    look_for_nodes(shard);
    look_at_age(shard);
}

void shard_roll_opened(struct shard *shard)
{
    shard->roll.segment_ns = env_now_ns(shard->env);
    shard->roll.segment_lives = shard->roll.asked_lives = lives(shard);
    shard->roll.segment_ms = shard->core.now_ms;
    shard->roll.is_aged = false;
    shard->cold.is_due = true;
    shard_storage_changed(shard);
    shard_retention_count(shard);
}

bool shard_roll_stop(struct shard *shard)
{
    env_timer_stop(shard->env, &shard->roll.trouble);
    return !shard->roll.is_probing;
}
