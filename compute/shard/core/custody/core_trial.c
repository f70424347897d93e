/* See core_trial.h. */
#include "compute/shard/core/custody/core_trial.h"

#include "base/assert.h"
#include "base/list.h"
#include "compute/shard/core/ops/core_ask.h"
#include "compute/shard/core/ops/core_custody.h"
#include "compute/shard/core/ops/core_plan.h"
#include "compute/shard/core/ops/core_use.h"
#include "compute/shard/core/order/core_order.h"
#include "net/proto/custody.h"

#define RESERVATIONS_MAX 64u
#define TRIERS_MAX       2u /* of one topic and group; the first one may have died */

struct trial_reservation {
    struct trial_reservation *prev, *next;
    struct trial_request request;
    bool is_permitted;
    uint64_t until_ms;
    uint32_t receiver_count;
    uint64_t receivers[]; /* the first is the client's own number */
};

/* ---- positions ------------------------------------------------------------------------------- */

/* Goes through a group's positions in one topic, or with topic 0 through those of all groups. Of
 * lite topics it visits only those that `lite_client` subscribes to. */
struct position_walk {
    const struct shard_state *state;
    struct group_id group;
    struct topic_id topic;
    uint32_t index, group_index;
    const struct lite_subscription *subscription;
};

static struct position_walk walk_begin(
    const struct shard_core *core, const struct trial_request *request, bool is_of_all_topics)
{
    const struct shard_state *state = &core->state;
    const struct lite_subscriber *lite =
        lite_state_subscriber(state, request->topic, request->group, request->lite_client);
    struct topic_id topic = is_of_all_topics ? (struct topic_id){ 0 } : request->topic;

    return (struct position_walk){ state, request->group, topic,
        shard_state_queue_index(state, topic, 0), 0, lite == NULL ? NULL : lite->subscriptions };
}

static struct consumption *walk_next(struct position_walk *walk)
{
    const struct shard_state *state = walk->state;
    const struct lite_subscription *subscription = walk->subscription;

    if (subscription != NULL) {
        walk->subscription = subscription->next;
        return lite_state_turn(subscription);
    }
    while (walk->index < state->queue_count) {
        const struct shard_queue *queue = state->queues[walk->index];
        bool is_lite = queue->queue >= LITE_QUEUE_FIRST && queue->queue < UINT32_MAX;

        if (walk->topic.value != 0 && queue->topic.value != walk->topic.value)
            break;
        if (walk->topic.value == 0 && !is_lite && walk->group_index < queue->group_count)
            return queue->groups[walk->group_index++];
        walk->group_index = 0;
        walk->index =
            is_lite ? shard_state_queue_index(state, queue->topic, UINT32_MAX) : walk->index + 1;
        if (walk->topic.value != 0 && !is_lite && shard_state_group(queue, walk->group) != NULL)
            return shard_state_group(queue, walk->group);
    }
    return NULL;
}

/* ---- reservations ---------------------------------------------------------------------------- */

static void reservation_end(struct shard_core *core, struct trial_reservation *reservation)
{
    DL_DELETE(core->reservations, reservation);
    mem_free(core->mem, reservation);
}

void core_trial_deinit(struct shard_core *core)
{
    while (core->reservations != NULL)
        reservation_end(core, core->reservations);
}

static bool has_receiver(const struct trial_reservation *reservation, uint64_t receiver)
{
    for (uint32_t i = 0; i < reservation->receiver_count; i++) {
        if (reservation->receivers[i] == receiver)
            return true;
    }
    return false;
}

/* The client may have got other messages since then, so its trials of that time prove nothing. */
static void disturb(
    const struct shard_core *core, const struct trial_reservation *reservation, uint64_t since_ms)
{
    struct position_walk walk = walk_begin(core, &reservation->request, false);
    const struct consumption *group;
    struct unacked *entry;

    while ((group = walk_next(&walk)) != NULL) {
        for (uint32_t at = 0;
            group->has_custody && (entry = consumption_next_watched(group, &at)) != NULL;) {
            if (entry->by_time.key > since_ms && has_receiver(reservation, entry->client))
                entry->is_undisturbed = false;
        }
    }
}

/* Also ends the reservations that have run out, or that began before the time was set back. */
static struct trial_reservation *reservation_find(struct shard_core *core, uint64_t receiver)
{
    struct trial_reservation *found = NULL;

    for (struct trial_reservation *at = core->reservations, *next; at != NULL; at = next) {
        next = at->next;
        if (at->until_ms <= core->now_ms || at->until_ms > core->now_ms + TRIAL_LEASE_MS) {
            disturb(core, at, at->until_ms - TRIAL_LEASE_MS);
            reservation_end(core, at);
        } else if (has_receiver(at, receiver)) {
            found = at;
        }
    }
    return found;
}

/* ---- suspects -------------------------------------------------------------------------------- */

/* A message that waits for another member's filter is none, and neither is one that is behind
 * another in its lane. */
static bool is_suspect(
    const struct shard_core *core, const struct unacked *entry, uint64_t attempt_max)
{
    const struct order_lane *lane = entry->lane;

    if (entry->aside != NULL || (lane != NULL && (lane->aside != NULL || lane->out[0] != entry)))
        return false;
    if (entry->custody == CUSTODY_SUSPECT)
        return true;
    return (lane != NULL ? lane->by_time.key : entry->by_time.key) <= core->now_ms &&
           attempt_max > 0 && entry->attempt >= attempt_max && !entry->is_suspended &&
           core_custody_owes_trial(core, entry);
}

static struct trial_request request_of(const struct shard_receive *op)
{
    return (struct trial_request){ .group = op->group,
        .topic = op->topic,
        .lite_client = op->filter.lite_client,
        .attempt_max = op->retry.attempt_max };
}

static uint32_t count_triers(const struct shard_core *core, const struct trial_request *request)
{
    uint32_t count = 0;

    for (const struct trial_reservation *at = core->reservations; at != NULL; at = at->next)
        count += at->request.group.value == request->group.value &&
                 at->request.topic.value == request->topic.value &&
                 at->request.lite_client == request->lite_client;
    return count;
}

enum status core_trial_postpone(struct shard_core *core, const struct receive_work *work)
{
    const struct trial_request request = request_of(work->op);
    struct position_walk walk = walk_begin(core, &request, false);
    const struct consumption *group;
    const struct unacked *entry;

    while ((group = walk_next(&walk)) != NULL) {
        struct custody_batch batch;

        core_custody_begin(&batch, core, group, CUSTODY_SUSPECT);
        for (uint32_t at = 0; (entry = consumption_next_watched(group, &at)) != NULL;) {
            if (entry->by_time.key <= core->now_ms && is_suspect(core, entry, request.attempt_max))
                core_custody_add(&batch, entry, work->visible_at_ms);
        }
        core_custody_flush(&batch);
    }
    return count_triers(core, &request) < TRIERS_MAX ? STATUS_CONFLICT : STATUS_IN_USE;
}

static struct trial_counts count(
    const struct shard_core *core, const struct trial_reservation *reservation)
{
    const struct trial_request *request = &reservation->request;
    struct position_walk walk = walk_begin(core, request, true);
    struct trial_counts counts = { 0 };
    const struct consumption *group;
    const struct unacked *entry;

    while ((group = walk_next(&walk)) != NULL) {
        bool has_suspects = group->group.value == request->group.value &&
                            group->queue->topic.value == request->topic.value &&
                            !core_use_holds(core, group);

        if (!has_suspects && group->renewed_count == 0)
            continue;
        for (uint32_t at = 0; (entry = consumption_next_watched(group, &at)) != NULL;) {
            if (entry->client != 0 && entry->by_time.key > core->now_ms &&
                has_receiver(reservation, entry->client))
                ++*(entry->custody == CUSTODY_ALONE && entry->is_undisturbed ? &counts.alone
                                                                             : &counts.held);
            else if (has_suspects)
                counts.suspects += is_suspect(core, entry, request->attempt_max);
        }
    }
    return counts;
}

/* ---- a trial --------------------------------------------------------------------------------- */

/* The suspect may be gone afterwards, for example because no filter wants it any more. */
static enum status try_suspect(struct shard_core *core, struct receive_work *work,
    struct consumption *group, struct unacked *suspect)
{
    if (suspect->by_time.key > core->now_ms)
        core_custody_write(core, group, suspect, CUSTODY_SUSPECT, core->now_ms);
    TRY(suspect->lane != NULL ? core_order_take_lane(core, work, group, suspect->lane)
                              : core_plan_take_due(core, work, group, &suspect, 1));
    if (work->taken_count == 0)
        return STATUS_OK;
    /* Without the retry delay, a consumer's death decides the trial after one invisible time. */
    work->taken[0].visible_at_ms = work->visible_at_ms;
    struct unacked *taken = consumption_find(group, work->taken[0].offset);
    core_custody_write(core, group, taken, CUSTODY_ALONE, work->visible_at_ms);
    taken->is_undisturbed = true;
    work->op->head.wait.position = shard_core_position(core);
    return STATUS_OK;
}

/* Looks at one suspect of each position, so that an unreadable one does not stop the others. */
static enum status try_next(struct shard_core *core, struct receive_work *work)
{
    const struct trial_request request = request_of(work->op);
    struct position_walk walk = walk_begin(core, &request, false);
    uint32_t queue_count = core->state.queue_count;
    struct consumption *group;

    work->is_trial = true;
    work->op->message_max = 1;
    while (core_plan_may_take(work) && core->state.queue_count == queue_count &&
           (group = walk_next(&walk)) != NULL) {
        struct unacked *entry = NULL;

        for (uint32_t at = 0; !core_use_holds(core, group) &&
                              (entry = consumption_next_watched(group, &at)) != NULL &&
                              !is_suspect(core, entry, request.attempt_max);)
            continue;
        if (entry != NULL)
            TRY(try_suspect(core, work, group, entry));
    }
    return STATUS_OK;
}

enum status core_trial_receive(struct shard_core *core, struct receive_work *work)
{
    const struct shard_receive *op = work->op;
    const struct trial_reservation *reservation = reservation_find(core, op->client);

    if (reservation == NULL || op->client == 0)
        return STATUS_NOT_FOUND;
    struct lite_subscriber *subscriber =
        lite_state_subscriber(&core->state, op->topic, op->group, op->filter.lite_client);
    if (subscriber != NULL)
        subscriber->seen_ms = core->now_ms;
    if (!reservation->is_permitted || reservation->request.topic.value != op->topic.value ||
        reservation->request.group.value != op->group.value ||
        (count(core, reservation).alone > 0 && !BUG(core, trials_overlap)))
        return STATUS_IN_USE;
    enum status status = try_next(core, work);
    ASSERT(work->taken_count <= 1);
    if (status != STATUS_OK)
        work->failure = status == STATUS_INVALID ? STATUS_CORRUPT : status;
    return STATUS_OK;
}

/* ---- ASK_GROUP_TRIAL ------------------------------------------------------------------------- */

static struct trial_reservation *reservation_create(
    struct shard_core *core, const struct trial_request *request, struct bytes receivers)
{
    struct trial_reservation *reservation = (struct trial_reservation *)mem_alloc(
        core->mem, sizeof(*reservation) + receivers.size_bytes);

    reservation->request = *request;
    reservation->until_ms = core->now_ms + TRIAL_LEASE_MS;
    reservation->receiver_count = (uint32_t)(receivers.size_bytes / sizeof(uint64_t));
    memcpy(reservation->receivers, receivers.base, receivers.size_bytes);
    DL_APPEND(core->reservations, reservation);
    return reservation;
}

enum status core_ask_group_trial(struct shard_core *core, struct ask_work *work)
{
    struct reader in = { work->request };
    struct trial_request request;
    uint32_t reserved_count = 0;
    uint64_t client;

    TRY(reader_copy(&in, &request, sizeof(request)));
    struct bytes receivers = in.rest;
    TRY(reader_u64_le(&in, &client));
    if (client == 0 || receivers.size_bytes % sizeof(client) != 0 ||
        receivers.size_bytes > TRIAL_RECEIVERS_MAX * sizeof(client))
        return STATUS_INVALID;
    if (!core_custody_is_stored(core))
        return STATUS_VERSION;
    work->needs_no_proof = true;
    struct trial_reservation *reservation = reservation_find(core, client);
    if (reservation != NULL &&
        (request.is_release != 0 ? reservation->request.token != request.token
                                 : reservation->request.token < request.token))
        return STATUS_CONFLICT;
    if (reservation != NULL && (request.is_disturbed != 0 || request.is_release != 0 ||
                                   request.token != reservation->request.token))
        disturb(core, reservation, request.is_disturbed != 0 ? 0 : core->now_ms);
    if (reservation != NULL)
        reservation_end(core, reservation);
    if (request.is_release != 0)
        return STATUS_OK;
    for (reservation = core->reservations; reservation != NULL; reservation = reservation->next)
        reserved_count++;
    if (reserved_count >= RESERVATIONS_MAX)
        return STATUS_IN_USE;
    reservation = reservation_create(core, &request, receivers);
    reservation->is_permitted = request.permitted == work->shard_number;
    const struct trial_counts counts = count(core, reservation);
    writer_copy(core_ask_answer(work, sizeof(counts)), &counts, sizeof(counts));
    return STATUS_OK;
}
