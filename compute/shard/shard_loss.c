/* What a shard that does not open says about it, for a person who is to accept the loss, or to
 * start the node that has what is missing. */
#include "compute/shard/log/log_sets.h"
#include "compute/shard/shard_private.h"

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

static void fence_report(const struct log_fence *fence, struct shard_report *out)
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

void shard_loss_fenced(struct shard *shard)
{
    fence_report(&shard->fence, &shard->report);
}

/* ---- blocks in the middle -------------------------------------------------------------------- */

/* Log positions [first, end) of one segment. */
static void add_blocks(
    const struct shard *shard, uint64_t first, uint64_t end, struct shard_report *out)
{
    struct meta_segment segment = segment_map_find(&shard->segments, first)->row;
    const struct meta_segment *row = &segment;
    struct shard_report_loss *loss = &out->losses[out->loss_count++];

    (void)log_sets_follow(shard->options.link->sets, &segment);
    *loss = (struct shard_report_loss){ .segment = row->id,
        .base = row->base,
        .first = first - row->base,
        .end = end - row->base,
        .replica_count = row->replica_count };
    for (uint8_t i = 0; i < row->replica_count; i++) {
        struct shard_report_replica *replica = &loss->replicas[i];

        replica->node = row->replicas[i];
        replica->is_there = rpc_peers_is_up(shard->options.link->peers, replica->node);
        replica->is_removed = rpc_peers_is_removed(shard->options.link->peers, replica->node);
    }
}

static void say_missing(const struct shard *shard, uint64_t first, uint64_t end)
{
    unsigned long long id = (unsigned long long)shard->options.id.value;

    LOG_EVENT(shard->env, LOG_ERROR, "data.suspect",
        "shard=%llu why=no_replica position=%llu blocks=%llu look=\"tidectl shard accept-loss %llu "
        "--dry-run\"",
        id, (unsigned long long)first, (unsigned long long)(end - first), id);
}

void shard_loss_unreadable(struct shard *shard, uint64_t position, enum status status)
{
    bool is_told = shard_is_told(shard->unreadable_count++);

    core_receive_unreadable(&shard->core, position, status);
    if (status == STATUS_CORRUPT && is_told &&
        position >= shard->core.state.trim) /* else retention has it */
        say_missing(shard, position, position + 1);
}

void shard_loss_replayed(struct shard *shard)
{
    const struct log_replay *replay = &shard->replay;

    shard->report =
        (struct shard_report){ .state = SHARD_REPORT_LOST, .has_more = replay->has_more_losses };
    for (uint32_t i = 0; i < replay->loss_count; i++) {
        const struct log_replay_loss *loss = &replay->losses[i];

        add_blocks(shard, loss->first, loss->end, &shard->report);
        if (!replay->is_quiet)
            say_missing(shard, loss->first, loss->end);
    }
}

void shard_loss_given_up(struct shard *shard)
{
    shard->core.state.has_gap = false; /* what is written from here on fits */
    shard->wants_checkpoint = true;    /* so that the next owner begins behind the gap */
    LOG_EVENT(shard->env, LOG_ERROR, "data.given_up", "shard=%llu epoch=%llu blocks=%llu",
        (unsigned long long)shard->options.id.value, (unsigned long long)shard->epoch,
        (unsigned long long)shard->replay.gap_count);
}

static void say_lost(struct shard *shard, struct shard_state_lost *lost, const char *kind)
{
    if (lost->count == 0 || !shard_is_serving(shard))
        return;
    LOG_EVENT(shard->env, LOG_ERROR, "data.waiting_lost",
        "shard=%llu topic_id=%llu kind=%s messages=%llu",
        (unsigned long long)shard->options.id.value, (unsigned long long)lost->topic.value, kind,
        (unsigned long long)lost->count);
    if (shard->options.lost_count != NULL)
        *shard->options.lost_count += lost->count;
    lost->count = 0;
}

void shard_loss_turn(struct shard *shard)
{
    say_lost(shard, &shard->core.state.timers.lost, "delayed");
    say_lost(shard, &shard->core.lost_halves, "half");
}

/* The block that is read now: a replica that may have it is away. */
static void replay_report(const struct shard *shard, struct shard_report *out)
{
    const struct log_reader *reader = &shard->replay.readers[shard->replay.turn];
    const struct meta_segment *row = &reader->segment;

    if (log_reader_is_idle(reader) || !reader->is_patient)
        return;
    *out = (struct shard_report){ .state = SHARD_REPORT_WAITS };
    add_blocks(shard, reader->position,
        row->state == META_SEGMENT_SEALED ? row->base + row->length : shard->end, out);
}

/* It serves, and messages in a block cannot be given to anybody. */
static void serving_report(const struct shard *shard, struct shard_report *out)
{
    const struct shard_core *core = &shard->core;
    uint64_t position = core->unreadable_position;

    *out = (struct shard_report){ .state = SHARD_REPORT_SERVES };
    if (core->unreadable_status != STATUS_CORRUPT || position < core->state.trim ||
        core->now_ms > core->unreadable_until_ms + UNREADABLE_MS ||
        segment_map_find(&shard->segments, position) == NULL)
        return;
    out->state = SHARD_REPORT_LOST;
    add_blocks(shard, position, position + 1, out);
}

void shard_loss_report(const struct shard *shard, struct shard_report *out)
{
    *out = shard->report;
    if (shard_is_serving(shard))
        serving_report(shard, out);
    else if (shard->is_fencing)
        fence_report(&shard->fence, out);
    else if (shard->is_replaying)
        replay_report(shard, out);
    else if (out->state == 0)
        out->state = SHARD_REPORT_OPENS;
    out->shard = shard->options.id;
    out->epoch = shard->epoch;
}
