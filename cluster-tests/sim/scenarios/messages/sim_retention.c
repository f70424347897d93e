/* See sim_retention.h. */
#include "cluster-tests/sim/scenarios/messages/sim_retention.h"

#include "base/text.h"

#define MS            1000000ull
#define SEGMENTS_OLD  10u   /* of a shard: eight spare ones, and two that expire about now */
#define SEGMENTS_NEW  9u    /* begun within a retention: one for each eighth of it */
#define SEND_MS       3000u /* new messages */
#define ANSWERED_MS   1000u
#define READ_MS       6000u /* after a pause age runs twice as fast as time: a retention is 20 s */

static void wait_ms(struct sim_retention *retention, uint64_t ms)
{
    sim_world_run_until(retention->world, env_sim_now_ns(retention->world->sim) + ms * MS);
}

static uint64_t messages_left(struct sim_retention *retention)
{
    struct history left;
    uint64_t count = 0;

    history_init(&left, retention->world->operator_env->mem);
    sim_operator_dump(retention->op, &left, NULL);
    for (size_t i = 0; i < left.count; i++)
        count += left.events[i].kind == HISTORY_STORED;
    history_deinit(&left);
    retention->op->segments_short = 0; /* what goes meanwhile is not short */
    return count;
}

static bool is_before(struct segment_id a, struct segment_id b)
{
    return a.epoch < b.epoch || (a.epoch == b.epoch && a.seq < b.seq);
}

static struct segment_id newest_segment(const struct sim_operator *op, struct shard_id shard)
{
    struct segment_id newest = { .shard = shard };

    for (uint32_t i = 0; i < op->segment_count; i++) {
        if (op->segments[i].id.shard.value == shard.value && is_before(newest, op->segments[i].id))
            newest = op->segments[i].id;
    }
    return newest;
}

/* A shard may write without messages, as for lite subscriptions. That is kept for a retention too.
 * `then`: its newest segment a retention ago. */
static void judge_segments(struct sim_retention *retention, struct segment_id then)
{
    const struct sim_operator *op = retention->op;
    uint32_t old_count = 0, new_count = 0;

    for (uint32_t i = 0; i < op->segment_count; i++) {
        if (op->segments[i].id.shard.value != then.shard.value)
            continue;
        if (is_before(then, op->segments[i].id))
            new_count++;
        else
            old_count++;
    }
    if (old_count > SEGMENTS_OLD || new_count > SEGMENTS_NEW)
        (void)text_format(retention->why, sizeof(retention->why),
            "shard %llu has %u old and %u new segments long after the retention",
            (unsigned long long)then.shard.value, old_count, new_count);
}

void sim_retention_goes(struct sim_retention *retention)
{
    const struct sim_operator *op = retention->op;
    uint64_t retention_ms = retention->world->options.retention_s * 1000;
    struct segment_id then[ARRAY_COUNT(op->shards)];

    retention->why[0] = 0;
    /* A dead letter may be a retention younger than its source. */
    retention->world->is_pause = retention->world->options.sleep_ms != 0;
    wait_ms(retention, 2 * retention_ms);
    uint32_t shard_count = op->shard_count;
    for (uint32_t i = 0; i < shard_count; i++)
        then[i] = newest_segment(op, op->shards[i].id);
    wait_ms(retention, retention_ms);
    retention->world->is_pause = false;
    for (uint32_t i = 0; i < shard_count; i++)
        judge_segments(retention, then[i]);
    uint64_t left = messages_left(retention);
    if (left > 0 && retention->why[0] == 0)
        (void)text_format(retention->why, sizeof(retention->why),
            "%llu copies of messages are there long after the retention", (unsigned long long)left);
}

/* A wiped node stays held only if it was held before: the operator replaces no held node. */
static void cut_power(struct sim_retention *retention, uint64_t ms)
{
    struct sim_world *world = retention->world;
    bool stays_held[SIM_NODES_OF_CLUSTER] = { false };

    for (uint32_t i = 0; i < world->count; i++) {
        struct sim_node *node = &world->nodes[i];

        stays_held[i] = node->is_held && node->has_other_disk;
        node->is_held = true;
        sim_world_stop(node, true);
    }
    wait_ms(retention, ms);
    for (uint32_t i = 0; i < world->count; i++)
        world->nodes[i].is_held = stays_held[i];
}

/* In the history from `from` on, of the values from `first` on: answered OK, and no auditor got
 * them. Where one still got some in the last second, slow disks may have the rest. */
static uint64_t count_missing(
    const struct sim_clients *clients, size_t from, uint64_t first, bool *has_uncertain)
{
    const struct history *history = &clients->history;
    uint64_t missing = 0, read_us = 0;

    *has_uncertain = false;
    for (size_t i = from; i < history->count; i++) {
        const struct history_event *event = &history->events[i];
        bool is_auditor = strcmp(history_name_text(history, event->group), "auditor") == 0;

        if (event->kind == HISTORY_SEND && event->value >= first && event->outcome == HISTORY_OK)
            missing++;
        if (event->kind == HISTORY_GOT && event->value >= first && is_auditor &&
            event->attempt == 1 && strncmp(history_name_text(history, event->topic), "%", 1) != 0)
            missing--;
        if (event->kind == HISTORY_GOT && is_auditor)
            read_us = event->completed_us;
        *has_uncertain |= event->kind == HISTORY_RECEIVE && is_auditor;
    }
    *has_uncertain |= read_us + 1000000 > sim_client_now_us(clients);
    return missing;
}

/* A sleeping instance is never awake for a whole retention, so it has to catch up another way. */
static void later_messages_go(struct sim_retention *retention)
{
    sim_client_send_again(retention->clients);
    wait_ms(retention, ANSWERED_MS);
    retention->clients->only_drain = true;
    sim_retention_goes(retention);
}

void sim_retention_stays(struct sim_retention *retention)
{
    struct sim_clients *clients = retention->clients;
    uint64_t first = clients->next_value, missing;
    size_t from = clients->history.count;
    bool has_uncertain, sleeps = retention->world->options.sleep_ms != 0;

    retention->why[0] = 0;
    sim_client_audit(clients, false);
    sim_client_send_again(clients);
    wait_ms(retention, SEND_MS);
    clients->only_drain = true;
    retention->world->is_pause = sleeps;
    wait_ms(retention, ANSWERED_MS + retention->world->options.sleep_ms);
    retention->world->is_pause = false;
    cut_power(retention, (sleeps ? 10 : 3) * retention->world->options.retention_s * 1000);
    sim_client_audit(clients, true);
    wait_ms(retention, READ_MS);
    missing = count_missing(clients, from, first, &has_uncertain);
    if (missing > 0 && !has_uncertain)
        (void)text_format(retention->why, sizeof(retention->why),
            "%llu of %llu messages did not outlast a power cut that was longer than the retention",
            (unsigned long long)missing, (unsigned long long)(clients->next_value - first));
    else if (sleeps)
        later_messages_go(retention);
}
