/* See consume.h. A poll is in CHOOSING while choose() runs. In every other state it waits for one
 * callback.
 *
 *   STARTING -> WAKING -> POSITIONING -> CHOOSING <-> ASKING           a shard's answer
 *                (both optional)          |  |  |  <-> SEEKING         an absent shard
 *                                         |  |  |  <-> AWAITING_LEVEL  an absent shard
 *                                         |  |  |  <-> PAUSING         the bucket, or a trial
 *                                         |  |  +---<-> PARKED         a hint
 *                                         |  +------<-> BACKING_OFF    a quota
 *                                         +----------> DONE
 *
 * Interests exist only in PARKED, and the first hint removes all of them. A hint wakes only one
 * poll of a group, so a busy poll must not consume one. */
#include "compute/broker/consume/consume.h"

#include "base/list.h"
#include "base/text.h"
#include "compute/broker/consume/topic_uses.h"
#include "compute/broker/consume/trial.h"
#include "compute/ownership.h"
#include "compute/sleeping.h"
#include "net/proto/group_defaults.h"

#define FORMAT_ARRIVALS 4u /* the first format in which shards know which answers have arrived */
#define NS_PER_MS       UINT64_C(1000000)
#define ROAM_PERIOD     8     /* one poll in this many starts at any shard, local or not */
#define ASK_MS          1000u /* the shortest timeout for an answer from another node */
#define WAKE_MS         3000u /* the shortest wait for a sleeping instance */
#define WAKE_CHECK_MS   500u  /* a poll in WAKING notices a cancellation this soon */
#define SEEK_MS         3000u /* the wait for the next owner of a shard that may have the batch */
#define ABSENT_MS       100u  /* the pause before an absent shard is asked again */
#define PAUSE_MS_MIN    50u   /* between the rounds of a poll that cannot park */
#define PAUSE_MS_MAX    500u

enum state {
    STARTING,
    WAKING,      /* the instance is asleep */
    POSITIONING, /* a new group gets its first offsets */
    CHOOSING,
    ASKING,
    SEEKING,        /* the shard that may have the batch of an earlier attempt is absent */
    AWAITING_LEVEL, /* a shard that may have a higher priority is absent */
    PAUSING,        /* a shard cannot read its messages now, or has reserved the client */
    PARKED,
    BACKING_OFF,
    DONE
};

static const struct sm_state states[] = {
    [STARTING] = { "starting", SM_TO(WAKING) | SM_TO(POSITIONING) | SM_TO(CHOOSING) },
    [WAKING] = { "waking", SM_TO(WAKING) | SM_TO(POSITIONING) | SM_TO(CHOOSING) },
    [POSITIONING] = { "positioning", SM_TO(CHOOSING) },
    [CHOOSING] = { "choosing", SM_TO(ASKING) | SM_TO(SEEKING) | SM_TO(AWAITING_LEVEL) |
                                   SM_TO(PAUSING) | SM_TO(PARKED) | SM_TO(BACKING_OFF) |
                                   SM_TO(DONE) },
    [ASKING] = { "asking", SM_TO(CHOOSING) | SM_TO(DONE) },
    [SEEKING] = { "seeking", SM_TO(CHOOSING) },
    [AWAITING_LEVEL] = { "awaiting level", SM_TO(CHOOSING) },
    [PAUSING] = { "pausing", SM_TO(CHOOSING) },
    /* A cancelled poll returns to STARTING, so that its `done` runs from the event loop. */
    [PARKED] = { "parked", SM_TO(CHOOSING) | SM_TO(STARTING) | SM_TO(DONE) },
    [BACKING_OFF] = { "backing off", SM_TO(CHOOSING) | SM_TO(STARTING) },
    [DONE] = { "done", 0 },
};

struct consume_interest {
    struct forward_interest interest;
    uint32_t number; /* of the shard */
    struct consume_op *poll;
};

static void begin(struct consume_op *poll);
static void choose(struct consume_op *poll);
static void park(struct consume_op *poll, const struct view_topic *topic);
static void back_off(struct consume_op *poll);
static void finish(struct consume_op *poll, enum status status);

/* ---- starting -------------------------------------------------------------------------------- */

static bool is_local(const struct consume_op *poll, uint32_t number)
{
    const struct view_shard *row =
        cluster_view_shard_by_number(poll->broker->view, poll->instance, number);

    return row != NULL && router_find(poll->broker->router, row->row.id).place == ROUTER_HERE;
}

/* The polls of a group and topic start at this node's shards in turns. If all started at the same
 * shard, a backlog there would starve the others. */
static void pick_first_shard(struct consume_op *poll)
{
    uint32_t slot = (uint32_t)(poll->group.value * 31 + poll->topic.value) % BROKER_POLL_TURNS;
    uint32_t turn = poll->broker->poll_turns[slot]++;
    uint32_t local_count = 0;

    poll->is_roaming = turn % ROAM_PERIOD == ROAM_PERIOD - 1;
    poll->first = poll->shard_count == 0 ? 0 : layout_spread(turn / ROAM_PERIOD, poll->shard_count);
    if (poll->is_roaming)
        return;
    for (uint32_t number = 0; number < poll->shard_count; number++)
        local_count += is_local(poll, number);
    if (local_count == 0)
        return;
    uint32_t skip_count = (turn - turn / ROAM_PERIOD) % local_count;
    for (poll->first = 0; !is_local(poll, poll->first) || skip_count-- > 0;)
        poll->first++;
}

static void on_deferred(struct env_req *req)
{
    begin(CONTAINER_OF(req, struct consume_op, deferred));
}

void consume_submit(struct broker *broker, struct consume_op *poll)
{
    const struct view_instance *instance = cluster_view_instance(broker->view, poll->instance);

    ASSERT(poll->message_max >= 1);
    ASSERT(poll->message_max <= RECEIVE_MESSAGES_MAX);
    poll->broker = broker;
    poll->shard_count = instance == NULL ? 0 : instance->shard_count;
    poll->initial_shard_count = instance == NULL ? 1 : instance->initial_shard_count;
    poll->begun_ns = broker_mark_used(broker);
    pick_first_shard(poll);
    sm_init(&poll->sm, states, ARRAY_COUNT(states), STARTING);
    env_defer(broker->env, &poll->deferred, on_deferred);
}

static void on_shards_changed(struct router_wait *wait)
{
    struct consume_op *poll = CONTAINER_OF(wait, struct consume_op, wait);

    if (poll->sm.now == WAKING)
        begin(poll);
    else
        choose(poll);
}

/* Waits until a shard changes its owner, or until `until_ns`. */
static void await_shards(struct consume_op *poll, enum state state, uint64_t until_ns)
{
    sm_move(&poll->sm, state);
    poll->wait = (struct router_wait){ .done = on_shards_changed, .until_ns = until_ns };
    router_wait_start(poll->broker->router, &poll->wait);
}

/* Even a poll that does not park waits here. An empty answer would be wrong if the sleeping
 * instance has messages. Returns true if the poll waits. */
static bool await_instance(struct consume_op *poll)
{
    if (poll->is_cancelled || !sleeping_is_waking(poll->broker->sleeping, poll->instance))
        return false;
    uint64_t now_ns = env_now_ns(poll->broker->env);
    uint64_t until_ns = u64_max(
        poll->poll_until_ns, u64_min(poll->deadline_ns, poll->begun_ns + WAKE_MS * NS_PER_MS));
    if (now_ns >= until_ns)
        return false;
    await_shards(poll, WAKING, u64_min(until_ns, now_ns + WAKE_CHECK_MS * NS_PER_MS));
    return true;
}

static void on_positioned(struct group_start_wait *wait)
{
    choose(CONTAINER_OF(wait, struct consume_op, start));
}

/* Two kinds of poll need no first offsets. Dead letters are read from the oldest, and a lite
 * subscription names its own start. */
static void begin(struct consume_op *poll)
{
    if (await_instance(poll))
        return;
    poll->start.done = on_positioned;
    if (!poll->is_cancelled && !topic_is_dead(poll->topic) && poll->filter.lite_client == 0 &&
        group_start_submit(poll->broker->starts, poll->group, poll->topic, &poll->start))
        sm_move(&poll->sm, POSITIONING);
    else
        choose(poll);
}

/* ---- asking a shard -------------------------------------------------------------------------- */

/* Returns the shard at position `k` of a round, or NULL if the view lacks it. */
static const struct view_shard *shard_at(
    const struct consume_op *poll, uint32_t k, uint32_t *number)
{
    *number = layout_spread(poll->first + k, poll->shard_count);
    return cluster_view_shard_by_number(poll->broker->view, poll->instance, *number);
}

/* Finds a shard's first queue. Returns false if the shard cannot have a message of the topic. A
 * mirror stores a group's dead letters and retries in any shard, whatever their topic is. */
static bool find_queues(
    const struct consume_op *poll, const struct view_topic *topic, uint32_t number, uint32_t *first)
{
    const struct layout layout = view_topic_layout_from(topic, poll->initial_shard_count);

    *first = layout_queue(layout, number, 0);
    return *first < topic->queue_count || topic->mirror != META_MIRROR_NONE ||
           (topic->type == META_TOPIC_LITE && number < layout.span);
}

static bool may_have_taken(enum status status)
{
    return status == STATUS_OK || status == STATUS_CANCELLED ||
           status_class(status) == STATUS_CLASS_UNCERTAIN;
}

/* The shard is moving, or its node is gone. The poll can wait for the next owner. Messages that
 * were lost on the way are redelivered after their invisible time. */
static bool is_absence(enum status status)
{
    return status_class(status) == STATUS_CLASS_REROUTE ||
           status_class(status) == STATUS_CLASS_UNCERTAIN;
}

/* A shard does not let a receive wait for the bucket, because the poll has other shards to ask. */
static bool may_be_cold(const struct consume_op *poll, enum status status)
{
    return status == STATUS_UNAVAILABLE && cluster_view_has_bucket(poll->broker->view);
}

/* A poll by priority takes no lower level while the absence is recent. */
static void note_absence(struct consume_op *poll, struct shard_id shard)
{
    if (poll->filter.is_by_priority && !poll->is_seeking)
        poll->lacks_level =
            levels_wait_for(&poll->broker->absent, shard.value, env_now_ms(poll->broker->env));
}

static void note_throttled(struct consume_op *poll, const struct quota_refusal *refusal)
{
    if (poll->throttled.kind == 0 || refusal->retry_ms <= poll->throttled.retry_ms)
        poll->throttled = *refusal;
    /* Smaller messages in other local shards can pass one that waits for a loan. */
    poll->is_throttled_here |=
        !refusal->needs_loan && ownership_serving(poll->broker->ownership, poll->shard) != NULL;
}

static void restart_round(struct consume_op *poll)
{
    poll->asked_count = 0;
    poll->failure = STATUS_OK;
    poll->is_reserved = false;
}

static void on_outcome(struct shard_op *head)
{
    struct consume_op *poll = (struct consume_op *)head->context;
    const struct shard_receive *receive = &poll->attempt;
    enum status status = head->status;

    ASSERT(poll->sm.now == ASKING);
    if (status == STATUS_OK && !poll->is_cancelled) {
        poll->epoch = receive->epoch;
        poll->given = head->given;
        poll->messages = receive->messages;
        poll->message_count = receive->message_count;
        finish(poll, STATUS_OK);
        return;
    }
    arrivals_end(poll->broker->arrivals, poll->broker->env, &poll->taken, may_have_taken(status));
    if (status == STATUS_NOT_FOUND && poll->levels != NULL)
        levels_missed(poll->levels, receive->has_level_end, receive->level_end);
    if (status == STATUS_THROTTLED) {
        note_throttled(poll, &head->refusal);
    } else if (poll->push_client != 0 && (status == STATUS_CONFLICT || status == STATUS_IN_USE)) {
        poll->is_reserved = true;
        if (status == STATUS_CONFLICT)
            trial_begin(poll);
    } else if (status != STATUS_OK && status != STATUS_NOT_FOUND) {
        poll->failure = status;
        if (is_absence(status) || may_be_cold(poll, status))
            note_absence(poll, poll->shard);
    }
    if (poll->attempt_id != 0 && !poll->is_seeking && may_have_taken(status)) {
        poll->is_seeking = true; /* the shard may have given this attempt id a batch */
        restart_round(poll);
    }
    choose(poll);
}

struct view_group consume_lite_group(const struct view_group *group)
{
    const struct meta_group row = {
        .fifo = true, .retry = group->retry, .retry_fixed_ms = group->retry_fixed_ms
    };
    struct view_group ordered = *group;

    ordered.fifo = true;
    ordered.retry = group_retry(&row);
    ordered.retry_fixed_ms = group_retry_fixed_ms(&row);
    return ordered;
}

static void ask(struct consume_op *poll, const struct view_topic *topic,
    const struct view_group *group, const struct router_target *target, uint32_t number,
    uint32_t first_queue)
{
    struct broker *broker = poll->broker;

    if (poll->order != 0)
        topic_uses_note(broker, topic, META_USE_ORDERED);
    (void)text_copy(poll->topic_name, sizeof(poll->topic_name), bytes_from_text(topic->name));
    poll->attempt = (struct shard_receive){
        .head = { .kind = SHARD_OP_RECEIVE, .done = on_outcome, .context = poll },
        .group = poll->group,
        .topic = poll->topic,
        .queue_count = topic->queue_count,
        .queue_first = first_queue,
        .queue_step = poll->shard_count,
        .message_max = poll->message_max,
        .bytes_max = !poll->is_seeking && output_is_short(broker->output, poll->instance)
                         ? OUTPUT_SHRUNK_BYTES
                         : 0,
        .invisible_ms = poll->invisible_ms,
        .filter = poll->filter,
        .retry = { .kind = group->retry,
            .fixed_ms = group->retry_fixed_ms,
            .attempt_max = group->max_attempts,
            .dead_queue = number,
            .topic_name = bytes_from_text(poll->topic_name) },
        .client = poll->client != 0 ? poll->client : poll->push_client,
        .order = (uint8_t)(poll->order | (poll->is_seeking ? SHARD_ORDER_REPEAT_ONLY : 0)),
        .attempt_id = poll->attempt_id,
        .renew_ms_max = u64_min(group_renew_ms(group->max_renew_ms),
            poll->is_proxied ? broker->config->proxy_renew_ms : UINT64_MAX),
        .group_created_ms =
            poll->starts_at_oldest ? 0 : group_start_time_ms(broker->starts, group, poll->topic)
    };
    if (poll->client == 0 && poll->push_client != 0)
        poll->attempt.renew_ms_max = 0;
    if (poll->filter.lite_client != 0) {
        const struct view_group ordered = consume_lite_group(group);

        poll->attempt.retry.kind = ordered.retry;
        poll->attempt.retry.fixed_ms = ordered.retry_fixed_ms;
    }
    if (poll->denials != NULL)
        poll->attempt.denials = poll->denials(poll);
    if (BUG(broker->env, filter_not_forwarded) && target->place == ROUTER_THERE)
        poll->attempt.filter.sql = NULL;
    if (poll->client != 0 && broker_has_format(broker, FORMAT_ARRIVALS))
        arrivals_begin(broker->arrivals, broker->env, &poll->taken);
    poll->attempt.receive = poll->taken.number;
    sm_move(&poll->sm, ASKING);
    router_submit(broker->router, target, &poll->call, &poll->attempt.head,
        u64_max(poll->poll_until_ns, env_now_ns(broker->env) + ASK_MS * NS_PER_MS));
}

/* ---- choosing the next step ------------------------------------------------------------------ */

/* Every round goes down from the top level, so a backlog leaves by priority across shards. A
 * throttled level ends the round, because a lower one must not use the quota in its place. */
static bool next_by_priority(struct consume_op *poll, const struct view_topic *topic, uint32_t *k)
{
    uint32_t count = poll->shard_count, number;

    if (poll->levels == NULL)
        poll->levels = levels_create(poll->broker->env->mem, count);
    if (poll->asked_count++ == 0)
        levels_begin(poll->levels, view_topic_layout_from(topic, poll->initial_shard_count),
            topic->mirror != META_MIRROR_NONE);
    poll->asks_all = true;
    if (poll->throttled.kind != 0 && !BUG(poll->broker->env, throttled_level_passed))
        return false;
    if (poll->lacks_level || !levels_next(poll->levels, &number, &poll->filter.priority_min))
        return false;
    *k = (number + count - poll->first) % count;
    return true;
}

/* Sets `k` to the round's next position. Returns false if the round is over. */
static bool next_position(struct consume_op *poll, const struct view_topic *topic, uint32_t *k)
{
    if (poll->filter.is_by_priority)
        return next_by_priority(poll, topic, k);
    /* A loan for a large message is on its way, and would lapse if the poll moved on. */
    if (poll->throttled.needs_loan && poll->throttled.retry_ms == 0)
        return false;
    if (poll->asked_count >= poll->shard_count)
        return false;
    *k = poll->asked_count++;
    return true;
}

/* A remote shard is normally asked only after its hint. A roaming poll asks one first, so that a
 * local backlog cannot starve it. */
static bool should_ask(const struct consume_op *poll, enum router_place place, uint32_t k)
{
    if (place == ROUTER_HERE)
        return !poll->is_throttled_here;
    return place == ROUTER_THERE &&
           (poll->asks_all || poll->is_seeking || (k == 0 && (poll->has_hint || poll->is_roaming)));
}

/* Returns true if a shard was asked, and false if the round is over. */
static bool ask_next(
    struct consume_op *poll, const struct view_topic *topic, const struct view_group *group)
{
    uint32_t k, number, first_queue;

    while (next_position(poll, topic, &k)) {
        const struct view_shard *row = shard_at(poll, k, &number);

        if (row == NULL || !find_queues(poll, topic, number, &first_queue))
            continue;
        struct router_target target = router_find(poll->broker->router, row->row.id);
        if (target.place == ROUTER_NOWHERE && poll->is_seeking)
            poll->failure = STATUS_NOT_OWNER;
        if (target.place == ROUTER_NOWHERE && !row->row.is_asleep)
            note_absence(poll, row->row.id);
        if (!should_ask(poll, target.place, k))
            continue;
        poll->shard = row->row.id;
        /* Another node does not know how much waits here for the instance's clients. */
        if (target.place == ROUTER_THERE &&
            !output_admits(poll->broker->output, poll->instance, 1)) {
            const struct quota_refusal refusal = output_refusal();

            ceilings_hit(poll->broker->ceilings, poll->instance, CEILING_OUTPUT, NULL);
            note_throttled(poll, &refusal);
            continue;
        }
        ask(poll, topic, group, &target, number, first_queue);
        return true;
    }
    return false;
}

/* No shard that answered has a batch for the attempt id. Returns true if the poll waits for an
 * absent shard. Otherwise it continues as an ordinary poll. */
static bool keep_seeking(struct consume_op *poll)
{
    uint64_t now_ns = env_now_ns(poll->broker->env);
    bool has_absent = poll->failure != STATUS_OK && is_absence(poll->failure);

    if (poll->seek_until_ns == 0)
        poll->seek_until_ns = u64_min(poll->poll_until_ns, now_ns + SEEK_MS * NS_PER_MS);
    restart_round(poll);
    poll->is_seeking =
        has_absent && now_ns < poll->seek_until_ns && !poll->broker->self->is_stopping;
    if (poll->is_seeking)
        await_shards(poll, SEEKING, u64_min(poll->seek_until_ns, now_ns + ABSENT_MS * NS_PER_MS));
    else if (!has_absent) /* a shard that stays absent is waited for only once */
        poll->seek_until_ns = 0;
    return poll->is_seeking;
}

static void await_level(struct consume_op *poll)
{
    uint64_t now_ns = env_now_ns(poll->broker->env);

    poll->lacks_level = false;
    restart_round(poll);
    if (now_ns >= poll->poll_until_ns || poll->broker->self->is_stopping)
        finish(poll, STATUS_NOT_FOUND);
    else
        await_shards(
            poll, AWAITING_LEVEL, u64_min(poll->poll_until_ns, now_ns + ABSENT_MS * NS_PER_MS));
}

/* The poll cannot park: unreadable messages would wake it at once, and no hint tells a reserved
 * client of its next trial. Returns false if it has no time to wait. */
static bool pause_round(struct consume_op *poll)
{
    uint64_t now_ns = env_now_ns(poll->broker->env);
    uint64_t pause_ns =
        u64_min(PAUSE_MS_MIN * NS_PER_MS + (now_ns - poll->begun_ns) / 4, PAUSE_MS_MAX * NS_PER_MS);

    if (now_ns + pause_ns >= poll->poll_until_ns || poll->broker->self->is_stopping)
        return false;
    restart_round(poll);
    poll->throttled = (struct quota_refusal){ 0 };
    poll->is_throttled_here = false;
    await_shards(poll, PAUSING, now_ns + pause_ns);
    return true;
}

static void free_tables(struct consume_op *poll)
{
    struct mem *mem = poll->broker->env->mem;

    if (poll->interests != NULL)
        mem_free(mem, poll->interests);
    poll->interests = NULL;
    if (poll->levels != NULL)
        levels_destroy(mem, poll->levels);
    poll->levels = NULL;
}

static void include_new_shards(struct consume_op *poll)
{
    const struct view_instance *instance =
        cluster_view_instance(poll->broker->view, poll->instance);

    if (instance == NULL || instance->shard_count <= poll->shard_count)
        return;
    free_tables(poll);
    poll->shard_count = instance->shard_count;
    restart_round(poll);
}

static void choose(struct consume_op *poll)
{
    const struct view_topic *topic = cluster_view_topic_by_id(poll->broker->view, poll->topic);
    const struct view_group *group = cluster_view_group_by_id(poll->broker->view, poll->group);

    sm_move(&poll->sm, CHOOSING);
    if (poll->is_cancelled || topic == NULL || group == NULL ||
        (topic->permission & META_PERM_READ) == 0) {
        finish(poll, STATUS_CANCELLED);
        return;
    }
    if (topic->grown_ms != 0 || topic->mirror != META_MIRROR_NONE)
        include_new_shards(poll);
    if (ask_next(poll, topic, group))
        return;
    if (poll->lacks_level) {
        await_level(poll);
        return;
    }
    if (poll->is_seeking && poll->throttled.kind == 0 &&
        (keep_seeking(poll) || ask_next(poll, topic, group)))
        return;
    bool is_cold = may_be_cold(poll, poll->failure);
    bool is_reserved =
        poll->is_reserved || (poll->broker->trials != NULL && trial_is_running(poll));
    if ((poll->failure == STATUS_DENIED || is_cold || is_reserved) && !poll->asks_all) {
        poll->asks_all = true; /* a remote shard may have messages that can be read */
        poll->asked_count = 0;
        if (ask_next(poll, topic, group))
            return;
    }
    if (is_cold && pause_round(poll))
        return;
    if (poll->failure != STATUS_OK && !is_absence(poll->failure)) {
        finish(poll, poll->failure); /* also if it is cold, because the backlog is not empty */
    } else if (poll->throttled.kind != 0) {
        back_off(poll);
    } else if (is_reserved) {
        if (!pause_round(poll))
            finish(poll, STATUS_NOT_FOUND);
    } else if (env_now_ns(poll->broker->env) < poll->poll_until_ns) {
        park(poll, topic);
    } else if (poll->asks_all) {
        finish(poll, STATUS_NOT_FOUND);
    } else { /* there is no time to wait for hints, so the remote shards are asked directly */
        poll->asks_all = true;
        poll->asked_count = 0;
        if (!ask_next(poll, topic, group))
            finish(poll, STATUS_NOT_FOUND);
    }
}

/* ---- parking --------------------------------------------------------------------------------- */

static bool is_parked(const struct consume_op *poll)
{
    return poll->sm.now == PARKED || poll->sm.now == BACKING_OFF;
}

static void unpark(struct consume_op *poll)
{
    struct broker *broker = poll->broker;

    ASSERT(is_parked(poll));
    ASSERT(broker->metrics->poll_parked > 0);
    env_timer_stop(broker->env, &poll->timer);
    for (uint32_t i = 0; poll->sm.now == PARKED && i < poll->shard_count; i++)
        forward_interest_remove(&poll->interests[i].interest);
    backoff_end(&poll->backoff);
    DL_DELETE(broker->parked, poll);
    broker->metrics->poll_parked--;
}

static void resume(struct consume_op *poll)
{
    unpark(poll);
    restart_round(poll);
    poll->throttled = (struct quota_refusal){ 0 };
    poll->is_throttled_here = false;
    choose(poll);
}

static void on_hint(struct forward_interest *interest)
{
    struct consume_interest *from = CONTAINER_OF(interest, struct consume_interest, interest);
    struct consume_op *poll = from->poll;

    if (interest->is_refused) {
        poll->asks_all = true; /* other interests may have been refused as well */
    } else {
        poll->first = from->number;
        poll->has_hint = true;
    }
    resume(poll);
}

static void on_timer(struct env_timer *timer)
{
    struct consume_op *poll = CONTAINER_OF(timer, struct consume_op, timer);

    if (poll->sm.now == BACKING_OFF) {
        resume(poll);
        return;
    }
    unpark(poll);
    poll->has_ended_parked = true;
    finish(poll, STATUS_NOT_FOUND);
}

static void park_until(struct consume_op *poll, enum state state, uint64_t until_ns)
{
    sm_move(&poll->sm, state);
    DL_APPEND(poll->broker->parked, poll);
    poll->broker->metrics->poll_parked++;
    env_timer_start(poll->broker->env, &poll->timer, until_ns, on_timer);
}

static void park(struct consume_op *poll, const struct view_topic *topic)
{
    uint32_t number, first_queue;

    poll->asks_all = false;
    poll->filter.priority_min = 0;
    park_until(poll, PARKED, poll->poll_until_ns);
    if (poll->interests == NULL)
        poll->interests = (struct consume_interest *)mem_alloc(
            poll->broker->env->mem, poll->shard_count * sizeof(*poll->interests));
    for (uint32_t k = 0; k < poll->shard_count; k++) {
        struct consume_interest *to = &poll->interests[k];
        const struct view_shard *row = shard_at(poll, k, &number);

        if (row == NULL || !find_queues(poll, topic, number, &first_queue))
            continue;
        to->poll = poll;
        to->number = number;
        to->interest = (struct forward_interest){ .shard = row->row.id,
            .at = { .group = poll->group, .topic = poll->topic, .filter = poll->filter },
            .ready = on_hint };
        forward_interest_add(poll->broker->forwarder, &to->interest);
    }
}

/* A throttled poll leaves no interests, because they would fire at once. It gets no hints, so its
 * next round asks all shards. */
static void back_off(struct consume_op *poll)
{
    uint64_t until_ns = backoff_begin(&poll->backoff, &poll->broker->backoffs, poll->instance,
        &poll->throttled, poll->begun_ns, poll->poll_until_ns, poll->deadline_ns);

    if (until_ns == 0) {
        finish(poll, STATUS_NOT_FOUND);
        return;
    }
    poll->asks_all = true;
    park_until(poll, BACKING_OFF, until_ns);
}

void consume_wake(struct broker *broker, struct topic_id topic)
{
    /* A poll that stays or parks again goes to the end of the list, so each is visited once. */
    for (uint64_t count = broker->metrics->poll_parked; count > 0 && broker->parked != NULL;
        count--) {
        struct consume_op *poll = broker->parked;

        if (topic.value == 0 || poll->topic.value == topic.value) {
            resume(poll);
        } else {
            DL_DELETE(broker->parked, poll);
            DL_APPEND(broker->parked, poll);
        }
    }
}

/* ---- ending ---------------------------------------------------------------------------------- */

void consume_cancel(struct consume_op *poll)
{
    if (poll->broker == NULL || poll->is_cancelled || poll->sm.now == DONE)
        return;
    poll->is_cancelled = true;
    if (is_parked(poll)) {
        unpark(poll);
        sm_move(&poll->sm, STARTING);
        env_defer(poll->broker->env, &poll->deferred, on_deferred);
    } else if (poll->sm.now == ASKING) {
        router_cancel(poll->broker->router, &poll->call, &poll->attempt.head);
    }
}

/* A poll by priority may take a higher message from another shard than the one that sent the
 * hint. */
static bool has_used_hint(const struct consume_op *poll, enum status status)
{
    uint32_t number;

    if (status != STATUS_OK || !poll->filter.is_by_priority)
        return status == STATUS_OK;
    const struct view_shard *hinted = shard_at(poll, 0, &number);
    return hinted != NULL && hinted->row.id.value == poll->shard.value;
}

/* The hinted message would wait until the next hint, so another poll of the group takes over. */
static void pass_hint_on(const struct consume_op *poll)
{
    for (struct consume_op *other = poll->broker->parked; other != NULL; other = other->next) {
        if (other->group.value == poll->group.value && other->topic.value == poll->topic.value) {
            other->first = poll->first;
            other->has_hint = true;
            resume(other);
            return;
        }
    }
}

static void finish(struct consume_op *poll, enum status status)
{
    ASSERT(status != STATUS_OK || poll->message_count >= 1);
    sm_move(&poll->sm, DONE);
    free_tables(poll);
    if (poll->has_hint && !has_used_hint(poll, status))
        pass_hint_on(poll);
    poll->status = status;
    poll->done(poll);
}
