/* See shard_loss.h. */
#include "compute/shard/shard_loss.h"

#include "compute/shard/log/log_sets.h"

#define UNREADABLE_MS 60000u /* a consumer has met it so recently */

static enum shard_report_state state_of(const struct log_recover *recover, bool is_waiting)
{
    struct log_recover alone = *recover;
    uint64_t length;
    bool is_unverified;

    alone.is_accepted = false;
    for (uint8_t i = 0; i < alone.replica_count; i++)
        alone.replies[i].is_full = false; /* a person can make space: that is no loss */
    switch (log_recover_decide(&alone, &length, &is_unverified)) {
    case LOG_RECOVER_SEAL:
    case LOG_RECOVER_COPY:
    case LOG_RECOVER_GIVE_UP:
        break;
    case LOG_RECOVER_WAIT:
    case LOG_RECOVER_SUSPECT:
        return is_waiting ? SHARD_REPORT_WAITS : SHARD_REPORT_LOST;
    case LOG_RECOVER_FROZEN:
        return SHARD_REPORT_DIFFERS;
    }
    return SHARD_REPORT_OPENS;
}

void shard_loss_of_fence(const struct log_fence *fence, struct shard_report *out)
{
    const struct meta_segment *segment = &fence->segment;
    struct shard_report_loss *loss = &out->losses[0];
    struct log_recover_loss found;

    log_recover_look(&fence->recover, &found);
    out->state = (uint8_t)state_of(&fence->recover, found.is_waiting);
    if (out->state == SHARD_REPORT_OPENS)
        return;
    out->loss_count = 1;
    *loss = (struct shard_report_loss){ .segment = segment->id,
        .base = segment->base,
        .is_open = true,
        .first = found.length,
        .end = found.known,
        .replica_count = segment->replica_count };
    for (uint8_t i = 0; i < segment->replica_count; i++) {
        const struct log_recover_reply *reply = &fence->recover.replies[i];

        loss->replicas[i] = (struct shard_report_replica){ .node = segment->replicas[i],
            .is_there = reply->is_there,
            .is_removed = reply->is_known_dead,
            .health = reply->result.health,
            .length = reply->is_there ? reply->result.durable_length : 0 };
    }
}

/* ---- blocks in the middle -------------------------------------------------------------------- */

/* Log positions [first, end) of one segment. */
static void add_blocks(const struct storage_link *link, const struct segment_map *segments,
    uint64_t first, uint64_t end, struct shard_report *out)
{
    struct meta_segment segment = segment_map_find(segments, first)->row;
    const struct meta_segment *row = &segment;
    struct shard_report_loss *loss = &out->losses[out->loss_count++];

    (void)log_sets_follow(link->sets, &segment);
    *loss = (struct shard_report_loss){ .segment = row->id,
        .base = row->base,
        .first = first - row->base,
        .end = end - row->base,
        .replica_count = row->replica_count };
    for (uint8_t i = 0; i < row->replica_count; i++) {
        struct shard_report_replica *replica = &loss->replicas[i];

        replica->node = row->replicas[i];
        replica->is_there = rpc_peers_is_up(link->peers, replica->node);
        replica->is_removed = rpc_peers_is_removed(link->peers, replica->node);
    }
}

void shard_loss_say_missing(const struct shard_options *options, uint64_t first, uint64_t end)
{
    unsigned long long id = (unsigned long long)options->id.value;

    LOG_EVENT(options->env, LOG_ERROR, "data.suspect",
        "shard=%llu why=no_replica position=%llu blocks=%llu look=\"tidectl shard accept-loss %llu "
        "--dry-run\"",
        id, (unsigned long long)first, (unsigned long long)(end - first), id);
}

void shard_loss_of_replay(
    const struct shard_options *options, const struct log_replay *replay, struct shard_report *out)
{
    *out = (struct shard_report){ .state = SHARD_REPORT_LOST, .has_more = replay->has_more_losses };
    for (uint32_t i = 0; i < replay->loss_count; i++) {
        const struct log_replay_loss *loss = &replay->losses[i];

        add_blocks(replay->link, replay->segments, loss->first, loss->end, out);
        if (!replay->is_quiet)
            shard_loss_say_missing(options, loss->first, loss->end);
    }
}

static void say_lost(
    const struct shard_options *options, struct shard_state_lost *lost, const char *kind)
{
    if (lost->count == 0)
        return;
    LOG_EVENT(options->env, LOG_ERROR, "data.waiting_lost",
        "shard=%llu topic_id=%llu kind=%s messages=%llu",
        (unsigned long long)options->id.value, (unsigned long long)lost->topic.value, kind,
        (unsigned long long)lost->count);
    if (options->lost_count != NULL)
        *options->lost_count += lost->count;
    lost->count = 0;
}

void shard_loss_say_lost(const struct shard_options *options, struct shard_core *core)
{
    say_lost(options, &core->state.timers.lost, "delayed");
    say_lost(options, &core->lost_halves, "half");
}

void shard_loss_of_read(const struct log_replay *replay, struct shard_report *out)
{
    const struct log_reader *reader = &replay->readers[replay->turn];
    const struct meta_segment *row = &reader->segment;

    if (log_reader_is_idle(reader) || !reader->is_patient)
        return;
    *out = (struct shard_report){ .state = SHARD_REPORT_WAITS };
    add_blocks(replay->link, replay->segments, reader->position,
        row->state == META_SEGMENT_SEALED ? row->base + row->length : replay->end, out);
}

void shard_loss_of_core(const struct shard_options *options, const struct segment_map *segments,
    const struct shard_core *core, struct shard_report *out)
{
    uint64_t position = core->unreadable_position;

    *out = (struct shard_report){ .state = SHARD_REPORT_SERVES };
    if (core->unreadable_status != STATUS_CORRUPT || position < core->state.trim ||
        core->now_ms > core->unreadable_until_ms + UNREADABLE_MS ||
        segment_map_find(segments, position) == NULL)
        return;
    out->state = SHARD_REPORT_LOST;
    add_blocks(options->link, segments, position, position + 1, out);
}
