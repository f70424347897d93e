/* See core_lite.h: a send, a receive, the verb that changes subscriptions, and the sweep. */
#include "compute/shard/core/lite/core_lite.h"

#include "base/list.h"
#include "compute/shard/core/ops/core_ask.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/ops/core_loss.h"
#include "compute/shard/core/ops/core_ready.h"
#include "compute/shard/core/receive/core_receive.h"

#define LOST_BYTES_MAX (8 + 1 + LITE_NAME_BYTES_MAX) /* in an answer */

static void lite_write(struct shard_core *core, struct record_lite lite)
{
    (void)shard_core_write(core, &(struct record){ .type = RECORD_LITE, .lite = lite });
}

static void write_about(struct shard_core *core, enum record_lite_kind kind,
    const struct consumption *group, uint64_t number)
{
    lite_write(core, (struct record_lite){ .kind = kind,
                         .topic = group->queue->topic,
                         .queue = group->queue->queue,
                         .group = group->group,
                         .number = number });
}

/* ---- making one ------------------------------------------------------------------------------ */

static bool has_space(const struct shard_core *core)
{
    const struct lite_state *lite = &core->state.lite;

    return lite->names.count - lite->resent_count < core->limits.lite_topics_max;
}

/* It goes by the length of the log, so one that has just gone does not leave its number to the
 * next: a receipt of the one is none of the other. */
static uint32_t free_number(const struct shard_state *state, struct topic_id topic, uint8_t home)
{
    const uint32_t step = SHARDS_PER_INSTANCE_MAX;
    const uint32_t count = (LITE_QUEUE_END - LITE_QUEUE_FIRST) / step;
    uint32_t index = (uint32_t)(state->raw_bytes / RECORD_HEADER_BYTES % count);

    while (shard_state_queue(state, topic, LITE_QUEUE_FIRST + index * step + home) != NULL)
        index = (index + 1) % count;
    return LITE_QUEUE_FIRST + index * step + home;
}

enum status core_lite_place(struct shard_core *core, struct shard_send *op)
{
    struct bytes name = op->messages[0].lite_topic;
    const struct shard_queue *queue = lite_state_find(&core->state, op->topic, name);

    for (uint32_t i = 0; i < op->message_count; i++) {
        if (!lite_is_name(name) || !bytes_equal(op->messages[i].lite_topic, name))
            return STATUS_INVALID;
    }
    if (queue == NULL && !has_space(core))
        return STATUS_DENIED;
    op->queue =
        queue != NULL ? queue->queue : free_number(&core->state, op->topic, (uint8_t)op->queue);
    return STATUS_OK;
}

uint32_t core_lite_resent_number(
    const struct shard_state *state, const struct record_receipt *from, struct bytes name)
{
    const struct shard_queue *queue = lite_state_find_resent(state, from->topic, name, from->group);

    return queue != NULL ? queue->queue : free_number(state, from->topic, (uint8_t)from->queue);
}

/* ---- the start of a subscription ------------------------------------------------------------- */

void core_lite_cancel_start(struct shard_core *core, const struct consumption *group)
{
    if (group != NULL && group->lite_start != 0)
        write_about(core, RECORD_LITE_START, group, 0);
}

/* Moves the group to `offset`: now, or after the batch that is out. */
static void start_at(struct shard_core *core, const struct consumption *group, uint64_t offset)
{
    const struct shard_queue *queue = group->queue;

    if (core_ready_has_batch_out(core, group) && shard_core_format(core) >= FORMAT_MESSAGING) {
        write_about(core, RECORD_LITE_START, group, 1 + offset);
        return;
    }
    offset = u64_min(u64_max(offset, queue->min_offset), queue->next_offset);
    core_loss_seek(core, group, offset);
    (void)shard_core_write(
        core, &(struct record){ .type = RECORD_RESET,
                  .offset = { group->group, queue->topic, queue->queue, offset, true } });
    core_lite_cancel_start(core, group);
}

void core_lite_on_goodbye(struct shard_core *core, uint64_t client)
{
    const struct lite_list *list = &core->state.lite.subscribers;

    for (uint32_t i = 0; i < list->count; i++) {
        struct lite_subscriber *subscriber = (struct lite_subscriber *)list->at[i];

        subscriber->has_left |= subscriber->client == client;
    }
}

static bool has_live_subscriber(const struct consumption *group)
{
    const struct lite_subscription *at = group == NULL ? NULL : group->subscriptions;

    while (at != NULL && at->subscriber->has_left)
        at = at->other;
    return at != NULL;
}

/* ---- receiving ------------------------------------------------------------------------------- */

/* One that gave something goes to the end of the line. */
static void take_for(
    struct shard_core *core, struct receive_work *work, struct lite_subscriber *subscriber)
{
    uint32_t enough = (work->op->order & SHARD_ORDER_ONE_LANE) != 0 ? 1 : work->op->message_max;
    struct lite_subscription *at = subscriber->subscriptions, *next;

    for (uint32_t left = subscriber->count; left > 0 && at != NULL; left--, at = next) {
        uint32_t before = work->taken_count;

        next = at->next;
        if (!core_ready_lite(core, at->consumption) &&
            !core_ready_has_unseen(core, lite_state_turn(at), work->filter_id))
            continue;
        if (core_ready_is_start_due(core, at->consumption))
            start_at(core, at->consumption, at->consumption->lite_start - 1);
        core_receive_take(core, work, lite_state_turn(at)->queue, CONSUMPTION_DUE);
        core_receive_take(core, work, lite_state_turn(at)->queue, CONSUMPTION_FRESH);
        if (work->taken_count > before) {
            DL_DELETE(subscriber->subscriptions, at);
            DL_APPEND(subscriber->subscriptions, at);
        }
        if (work->taken_count >= enough || work->is_throttled || work->scan_left == 0)
            return;
    }
}

void core_lite_take(struct shard_core *core, struct receive_work *work)
{
    const struct shard_receive *op = work->op;

    core_receive_subscribe(core, work);
    struct lite_subscriber *subscriber =
        lite_state_subscriber(&core->state, op->topic, op->group, op->filter.lite_client);
    if (subscriber == NULL)
        return;
    subscriber->seen_ms = core->now_ms;
    take_for(core, work, subscriber);
    if (BUG(core, lite_client_ignored) && work->taken_count == 0)
        take_for(core, work, subscriber->subscriptions->consumption->subscriptions->subscriber);
}

/* ---- subscriptions --------------------------------------------------------------------------- */

/* How far a request has come that waits for a block. */
struct progress {
    size_t done_bytes; /* of its names */
    struct message_walk walk;
};

struct syncing {
    struct shard_core *core;
    struct ask_work *work;
    struct lite_sync sync;
    struct progress *progress;
    enum lite_verdict verdict;
    uint32_t scan_left; /* for the starts of all names, in this turn */
};

static struct consumption *group_of(const struct syncing *syncing, const struct shard_queue *queue)
{
    return queue == NULL ? NULL
                         : shard_state_consumption(&syncing->core->state, syncing->sync.group,
                               queue->topic, queue->queue);
}

static struct lite_subscriber *subscriber_of(const struct syncing *syncing)
{
    const struct lite_sync *sync = &syncing->sync;

    return lite_state_subscriber(&syncing->core->state, sync->topic, sync->group, sync->client);
}

static struct lite_subscription *subscription_of(const struct syncing *syncing, struct bytes name)
{
    const struct shard_queue *queue =
        lite_state_find(&syncing->core->state, syncing->sync.topic, name);

    return lite_state_subscription(group_of(syncing, queue), syncing->sync.client);
}

/* Its subscriber may go with it. */
static void end_subscription(struct shard_core *core, const struct lite_subscription *gone)
{
    write_about(core, RECORD_LITE_UNSUBSCRIBE, gone->consumption, gone->subscriber->client);
}

static void say_lost(struct syncing *syncing, uint64_t client, struct bytes name)
{
    struct writer *out = core_ask_answer(syncing->work, LOST_BYTES_MAX);

    writer_u64_le(out, client);
    writer_blob(out, name);
}

/* All of the client's that the request does not name; with `is_all`, those too. */
static void end_others(struct syncing *syncing, bool is_all)
{
    struct lite_subscriber *subscriber = subscriber_of(syncing);
    struct reader names = { syncing->sync.names };
    struct lite_subscription *at, *next;
    struct bytes name;

    while (!is_all && lite_name_next(&names, &name)) {
        if ((at = subscription_of(syncing, name)) != NULL)
            at->is_named = true;
    }
    for (at = subscriber == NULL ? NULL : subscriber->subscriptions; at != NULL; at = next) {
        bool is_named = at->is_named;

        next = at->next;
        at->is_named = false;
        if (!is_named)
            end_subscription(syncing->core, at);
    }
}

static enum status start_by_time(
    struct syncing *syncing, const struct shard_queue *queue, uint64_t *offset)
{
    struct message_walk *walk = &syncing->progress->walk;
    enum status status =
        core_find_time(syncing->core, queue, syncing->sync.start_value, walk, &syncing->scan_left);

    if (status == STATUS_AGAIN && shard_core_block(syncing->core, walk->position) == NULL)
        return core_ask_load(syncing->core, syncing->work, walk->position);
    *offset = walk->offset;
    return status;
}

/* Where the request wants the group to go on, within the messages that are there. */
static enum status start_of(
    struct syncing *syncing, const struct shard_queue *queue, uint64_t *offset)
{
    const struct lite_sync *sync = &syncing->sync;

    *offset = sync->start == LITE_START_MAX ? queue->next_offset : 0;
    if (sync->start == LITE_START_OFFSET)
        *offset = sync->start_value;
    if (sync->start == LITE_START_TAIL)
        *offset = queue->next_offset - u64_min(sync->start_value, queue->next_offset);
    if (sync->start == LITE_START_TIME)
        TRY(start_by_time(syncing, queue, offset));
    *offset = u64_min(u64_max(*offset, queue->min_offset), queue->next_offset);
    return STATUS_OK;
}

static enum lite_verdict verdict_on(
    const struct syncing *syncing, const struct shard_queue *queue, const struct consumption *group)
{
    const struct shard_core *core = syncing->core;
    const struct lite_subscriber *subscriber = subscriber_of(syncing);

    if (core->state.lite.subscription_count >= core->limits.lite_subscriptions_max ||
        (subscriber != NULL && subscriber->count >= LITE_CLIENT_MAX) ||
        (group != NULL && group->subscription_count >= LITE_SUBSCRIBERS_MAX))
        return LITE_TOO_MANY_SUBSCRIPTIONS;
    return queue == NULL && !has_space(core) ? LITE_TOO_MANY_TOPICS : LITE_DONE;
}

/* In an exclusive group PARTIAL_ADD takes a lite topic from whoever has it. COMPLETE_ADD only
 * repeats what a client believes, and it may have missed that it lost one. So it takes none. Of
 * several that shared one before their group became exclusive, the last to repeat it keeps it. */
static enum status add_one(struct syncing *syncing, struct bytes name)
{
    struct shard_core *core = syncing->core;
    const struct lite_sync *sync = &syncing->sync;
    const struct shard_queue *queue = lite_state_find(&core->state, sync->topic, name);
    const struct consumption *group = group_of(syncing, queue);
    const struct lite_subscription *own = lite_state_subscription(group, sync->client);
    bool is_partial = sync->action == LITE_PARTIAL_ADD;
    bool is_taken =
        sync->is_exclusive && group != NULL && group->subscription_count > (own != NULL ? 1u : 0u);
    bool moves = is_partial && sync->start != LITE_START_LAST && queue != NULL && own == NULL &&
                 (is_taken || !has_live_subscriber(group));
    uint64_t offset = 0;

    if (is_taken && !is_partial) {
        if (own != NULL)
            end_subscription(core, own);
        say_lost(syncing, sync->client, name);
        return STATUS_OK;
    }
    if (own != NULL && !is_taken)
        return STATUS_OK;
    enum lite_verdict verdict = is_taken ? LITE_DONE : verdict_on(syncing, queue, group);
    if (verdict != LITE_DONE) {
        syncing->verdict = verdict;
        return STATUS_OK;
    }
    if (core->restriction == SHARD_NO_GROWTH && !is_taken)
        return STATUS_OVERLOAD;
    if (moves)
        TRY(start_of(syncing, queue, &offset));
    while (is_taken && group->subscriptions != NULL) {
        if (group->subscriptions->subscriber->client != sync->client)
            say_lost(syncing, group->subscriptions->subscriber->client, name);
        end_subscription(core, group->subscriptions);
    }
    uint32_t number =
        queue != NULL ? queue->queue : free_number(&core->state, sync->topic, sync->home);
    lite_write(core, (struct record_lite){ RECORD_LITE_SUBSCRIBE, number, sync->topic, sync->group,
                         sync->client, name });
    group = shard_state_consumption(&core->state, sync->group, sync->topic, number);
    if (moves)
        start_at(core, group, offset);
    core_interest_on_lite(core, group);
    return STATUS_OK;
}

/* Twice is as once: a client says the same to each node of its route. So where the group goes on is
 * heard only with a subscription that is new. What a quota lets through of a request is done. */
enum status core_ask_lite_sync(struct shard_core *core, struct ask_work *work)
{
    struct syncing syncing = { .core = core, .work = work, .scan_left = SHARD_SCAN_MAX };
    struct bytes name;

    TRY(lite_sync_decode(work->request, &syncing.sync));
    const struct lite_sync *sync = &syncing.sync;
    if (shard_core_is_overloaded(core, 2 * sync->names.size_bytes + RECORD_SMALL_BYTES_MAX, false))
        return STATUS_OVERLOAD;
    syncing.progress = (struct progress *)core_ask_state(work, sizeof(struct progress));
    if (sync->action == LITE_COMPLETE_ADD || sync->action == LITE_COMPLETE_REMOVE)
        end_others(&syncing, sync->action == LITE_COMPLETE_REMOVE);
    struct reader names = { bytes_after(sync->names, syncing.progress->done_bytes) };
    while (sync->action != LITE_COMPLETE_REMOVE && lite_name_next(&names, &name)) {
        const struct lite_subscription *own = subscription_of(&syncing, name);

        if (sync->action != LITE_PARTIAL_REMOVE)
            TRY(add_one(&syncing, name));
        else if (own != NULL)
            end_subscription(core, own);
        if (syncing.verdict == LITE_DONE) /* else it is looked at again, and refused again */
            syncing.progress->done_bytes = sync->names.size_bytes - reader_left(&names);
        syncing.progress->walk = (struct message_walk){ 0 };
        if (syncing.verdict != LITE_DONE && sync->action == LITE_PARTIAL_ADD)
            break;
    }
    struct lite_subscriber *subscriber = subscriber_of(&syncing);
    if (subscriber != NULL) {
        subscriber->seen_ms = core->now_ms;
        subscriber->has_left = false;
    }
    writer_u8(core_ask_answer(work, 1), (uint8_t)syncing.verdict);
    return STATUS_OK;
}

/* ---- the sweep ------------------------------------------------------------------------------- */

/* A new owner gives each client the whole time to be heard. */
static void sweep_subscribers(struct shard_core *core)
{
    const struct lite_list *list = &core->state.lite.subscribers;
    uint32_t ended_count = 0;

    for (uint32_t i = list->count; i-- > 0;) {
        struct lite_subscriber *subscriber = (struct lite_subscriber *)list->at[i];

        if (subscriber->seen_ms == 0 || subscriber->seen_ms > core->now_ms)
            subscriber->seen_ms = core->now_ms;
        if (core->now_ms - subscriber->seen_ms < LITE_SILENCE_MS || ended_count >= LITE_CLIENT_MAX)
            continue;
        ended_count += subscriber->count;
        for (uint32_t left = subscriber->count; left > 0; left--) /* the last takes it along */
            end_subscription(core, subscriber->subscriptions);
    }
}

static bool has_subscriber(const struct shard_queue *queue)
{
    for (uint32_t i = 0; i < queue->group_count; i++) {
        if (queue->groups[i]->subscriptions != NULL)
            return true;
    }
    return false;
}

/* Resent copies live as long as their lite topic does, and at least for one TTL. */
static bool has_expired(const struct shard_state *state, const struct shard_queue *queue,
    uint64_t ttl_ms, uint64_t now_ms)
{
    if (ttl_ms == 0 || queue->last_time_ms + ttl_ms > now_ms)
        return false;
    const struct shard_queue *source =
        lite_state_is_resent(queue) ? lite_state_source(state, queue) : NULL;
    return source == NULL || source->last_time_ms + ttl_ms <= now_ms;
}

/* A TTL goes by the time that retention goes by: clocks that leap empty no lite topic. */
bool core_lite_sweep(struct shard_core *core,
    uint64_t (*ttl_of)(struct topic_id topic, void *context), void *context)
{
    const struct lite_list *names = &core->state.lite.names;
    uint64_t now_ms = core->kept_ms != 0 ? core->kept_ms : core->now_ms, ttl_ms = 0;
    struct topic_id topic = { 0 };
    uint32_t left = CORE_LITE_SWEEP_MAX;

    if (shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, true))
        return false;
    sweep_subscribers(core);
    for (uint32_t i = names->count; i-- > 0 && left > 0;) {
        const struct shard_queue *queue = (const struct shard_queue *)names->at[i];

        if (queue->topic.value != topic.value && ttl_of != NULL)
            ttl_ms = ttl_of(topic = queue->topic, context);
        /* The index stays while deliveries of removed messages are spared (removal.h). */
        bool is_empty = queue->min_offset == queue->next_offset && queue->index.count == 0;
        if (!is_empty && !has_expired(&core->state, queue, ttl_ms, now_ms))
            continue;
        bool stays = has_subscriber(queue);
        if (is_empty && stays)
            continue;
        core_loss_end(core, queue, queue->next_offset);
        lite_write(core, (struct record_lite){ .kind = stays ? RECORD_LITE_CLEAR : RECORD_LITE_DROP,
                             .topic = queue->topic,
                             .queue = queue->queue });
        left--;
    }
    return left == 0;
}
