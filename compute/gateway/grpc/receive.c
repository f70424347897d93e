/* A receive, from request to answer. The steps stand below in this order:
 *
 *      net/grpc/grpc_call.c     has the whole request from TLS and HTTP/2
 *      grpc_op.c           learns who asks (access.c), and unpacks the protobuf
 *   1  receive_run         checks the request, and finds its topic and group in the view
 *   2  receive_start       decides how long the poll may wait, and how many messages it may take
 *   3  receive_submit      waits for an instance that sleeps, and for a new group's first offsets
 *   4  poll_step           asks the topic's shards, one after the other:
 *      router/router.c       to the node that owns the shard, this one or another;
 *      shard/shard.c         the shard takes what is due or fresh, as far as admission.h allows,
 *                            and makes it invisible by a DELIVERY record in its open block;
 *      shard/log/, storage/  when a quorum has that block on disk, the shard answers
 *   5  poll_park           if none had anything: leaves an interest at each, and waits for a hint
 *   6  receive_on_done     answers in frames: the status, each message with its receipt, the time
 *      grpc_messages.c     makes those frames
 *      grpc_given.c        learns whether a push consumer got the answer: then it is renewed
 *      grpc_ack.c          takes the receipt back; without it the message becomes visible again
 *
 * An empty poll is MESSAGE_NOT_FOUND, never OK without a message. Steps 3 to 5 know no protocol
 * (receive.h). Their states:
 *
 *   ASKING --messages, a failure, or nothing and no time left--> SETTLED
 *     |  ^
 *     |  +--a hint, a new shard or queue, time is over, cancel--+
 *     +--nothing in any shard, time left--> PARKED -------------+
 *
 * A hint is a shard's word that it may have something; an interest asks for one. The view is this
 * node's copy of the metadata. The last section slows clients that would ask again at once.
 *
 * Interests exist only while PARKED, and all of them go with the first hint: a hint wakes one poll
 * of a group, so a poll that is busy must not swallow one. A poll that was throttled is PARKED
 * without interests, which would fire at once, until its timer. */
#include "compute/gateway/grpc/receive.h"

#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "compute/broker/core/levels.h"
#include "compute/gateway/grpc/grpc_check.h"
#include "compute/gateway/grpc/grpc_fit.h"
#include "compute/gateway/grpc/grpc_lite.h"
#include "compute/gateway/grpc/grpc_ordered.h"
#include "compute/gateway/grpc/grpc_private.h"
#include "compute/broker/group_filters.h"
#include "compute/membership.h"
#include "compute/quota/metering.h"
#include "compute/ownership.h"
#include "compute/broker/renewal.h"
#include "compute/sleeping.h"
#include "net/proto/group_defaults.h"

#define NS_PER_MS             UINT64_C(1000000)
#define RECEIVE_LATE_MS       1000
#define RECEIVE_SHORT_MS      1000
#define RECEIVE_UNKNOWN_BYTES 4096 /* of a request that is held without credentials; Go's: 1,200 */
#define POLL_ROAM             8    /* one poll in so many begins wherever its first shard is */
#define POLL_ASK_MS           1000
#define POLL_WAKE_MS          3000u
#define POLL_LOOK_MS          500u /* who waits for a wake notices so soon that its client left */
#define POLL_SEEK_MS          3000u /* for the next owner of a shard that may have its batch */
#define POLL_SEEK_AGAIN_MS    100u

struct receive_state {
    const PB(ReceiveMessageRequest) * request;
    struct receive_op poll; /* filled in step by step; submitted when it has its `done` */
    uint64_t session_number;           /* 0: not counted */
    struct receive_state *prev, *next; /* the same client's that wait */
    struct grpc_op *op;
    struct env_timer late;
    bool is_push;
    bool is_late;                  /* answered after a moment, and asks no shard */
    const struct refusal *refusal; /* with it; NULL: there is no new message */
};

enum poll_state { ASKING, PARKED, SETTLED };

static const struct sm_state poll_states[] = {
    [ASKING] = { "asking", SM_TO(PARKED) | SM_TO(SETTLED) },
    [PARKED] = { "parked", SM_TO(ASKING) | SM_TO(SETTLED) },
    [SETTLED] = { "settled", 0 },
};

struct receive_interest {
    struct forward_interest interest;
    uint32_t number;
    struct receive_op *poll;
};

static void receive_on_topic(struct grpc_op *op, const struct view_topic *topic);
static void receive_on_group(struct grpc_op *op, const struct view_group *group);
static void receive_start(struct grpc_op *op);
static void receive_hold(struct grpc_op *op, const struct session *session);
static void receive_on_refuse(struct grpc_op *op, const struct refusal *refusal);
static void receive_on_done(struct receive_op *poll);
static void poll_begin(struct receive_op *poll);
static void poll_step(struct receive_op *poll);
static void poll_park(struct receive_op *poll, const struct view_topic *topic);
static void poll_back_off(struct receive_op *poll);
static void poll_finish(struct receive_op *poll, enum status status);

/* ---- 1. the request, its topic and its group ------------------------------------------------- */

static bool receive_check(struct grpc_op *op, struct receive_state *state, struct refusal *refusal)
{
    const PB(ReceiveMessageRequest) *request = state->request;

    if (!grpc_check_group(request->group, refusal))
        return false;
    if (!grpc_check_topic(
            request->message_queue == NULL ? NULL : request->message_queue->topic, refusal))
        return false;
    if (!grpc_filter_of(op, request->filter_expression, &state->poll.filter, refusal))
        return false;
    state->poll.invisible_ms = op->node->config->invisible_push_ms;
    return state->is_push || grpc_check_invisible(request->invisible_duration,
                                 CHECK_INVISIBLE_MS_MIN, &state->poll.invisible_ms, refusal);
}

static void receive_run(struct grpc_op *op)
{
    struct receive_state *state = (struct receive_state *)grpc_op_alloc(op, sizeof(*state));
    struct refusal refusal;

    if (state == NULL)
        return;
    state->request = (const PB(ReceiveMessageRequest) *)op->request;
    op->state = state;
    state->is_push = grpc_ordered_is_push(op);
    op->on_refuse = receive_on_refuse;
    if (BUG(op->node->env, payload_crossed))
        op->grant.instance = (struct instance_id){ 1 };
    if (!receive_check(op, state, &refusal)) {
        grpc_op_refuse(op, &refusal);
        return;
    }
    grpc_op_topic(
        op, bytes_from_text(state->request->message_queue->topic->name), receive_on_topic);
}

static void receive_on_topic(struct grpc_op *op, const struct view_topic *topic)
{
    struct receive_state *state = (struct receive_state *)op->state;

    if (!grpc_op_may_read(op, topic) || !grpc_lite_prepare(op, topic, &state->poll))
        return;
    state->poll.topic = topic->id;
    state->poll.filter.is_by_priority =
        topic->type == META_TOPIC_PRIORITY && *cluster_view_format(op->node->view) >= FORMAT_TYPES;
    grpc_op_group(op, bytes_from_text(state->request->group->name), receive_on_group);
}

static void receive_on_drain(struct grpc_call *call)
{
    call->on_drain = NULL;
    receive_start((struct grpc_op *)call->context);
}

static void receive_on_group(struct grpc_op *op, const struct view_group *group)
{
    struct receive_state *state = (struct receive_state *)op->state;
    const struct view_instance *instance = grpc_op_instance(op);

    if (!grpc_ordered_may(op, group))
        return;
    if (instance == NULL || instance->receipt_keys[0].id == 0) {
        grpc_op_fail(op, STATUS_UNAVAILABLE, ANSWER_RECEIVE);
        return;
    }
    state->poll.group = group->id;
    state->poll.filter.is_by_priority &= !group->fifo; /* order goes before priority */
    if (group->fifo || state->poll.filter.lite_client != 0)
        grpc_ordered_prepare(op, &state->poll);
    /* A client that does not read what it was given already gets no more. */
    if (grpc_call_is_writable(op->call))
        receive_start(op);
    else
        op->call->on_drain = receive_on_drain;
}

/* ---- 2. a poll among its client's ------------------------------------------------------------ */

/* Whose polls are waited for by others of the same client. A Rust push consumer looks for the
 * queues of its topics one by one; each time it ends its workers for all others, and waits for
 * their polls. One of Python had a few threads for all its polls before 5.1.2, and with several
 * topics several polls for each queue: behind those that wait a message waited for minutes. */
static bool receive_is_waited_for(const struct grpc_op *op, const struct session *session)
{
    const struct receive_state *state = (const struct receive_state *)op->state;

    return state->is_push &&
           (op->language == CLIENT_RUST ||
               (op->language == CLIENT_PYTHON && op->version < CLIENT_VERSION(5, 1, 2) &&
                   session != NULL && session->poll_count > 1));
}

/* A poll with little time left is shortened, never refused. A client that names no time means its
 * deadline without what it keeps for the way. */
static uint64_t receive_poll_until_ns(struct grpc_op *op, const struct session *session)
{
    const struct receive_state *state = (const struct receive_state *)op->state;
    const Google__Protobuf__Duration *wanted = state->request->long_polling_timeout;
    uint64_t now_ns = env_now_ns(op->gateway->env);
    uint64_t deadline_ns = op->call->deadline_ns;
    uint64_t margin_ns = GATEWAY_MARGIN_POLL_MS * NS_PER_MS;
    uint64_t poll_ns = op->node->config->poll_max_ms * NS_PER_MS;

    if (op->node->is_stopping)
        return 0;
    if (wanted != NULL) {
        poll_ns = u64_min(grpc_check_duration_ms(wanted), 24u * 3600 * 1000) * NS_PER_MS;
    } else if (deadline_ns != 0) {
        uint64_t kept_ns = (session == NULL ? 3000 : session->request_timeout_ms) * NS_PER_MS;

        poll_ns =
            deadline_ns < now_ns + kept_ns ? 0 : u64_min(poll_ns, deadline_ns - kept_ns - now_ns);
    }
    if (receive_is_waited_for(op, session))
        poll_ns = u64_min(poll_ns, RECEIVE_SHORT_MS * NS_PER_MS);
    if (deadline_ns != 0 && now_ns + poll_ns > deadline_ns - margin_ns)
        return deadline_ns < now_ns + margin_ns ? 0 : deadline_ns - margin_ns;
    return now_ns + poll_ns;
}

/* Whether a C++ client goes on elsewhere when the node that it speaks to is gone. It does with
 * several addresses, or with a name; over TLS it may have been told one address. */
static bool receive_can_move(const PB(Broker) * told)
{
    return told != NULL && told->endpoints != NULL &&
           (told->endpoints->n_addresses > 1 ||
               told->endpoints->scheme == PB_ENUM(ADDRESS_SCHEME__DOMAIN_NAME));
}

/* Who gets what only while somebody can say what became of it: C++ tells any of the addresses that
 * it was given, others the one where they received. Rust speaks to its access points only, to any
 * of them: a node that hears from it can be told. */
static uint64_t receive_client(const struct grpc_op *op)
{
    const struct receive_state *state = (const struct receive_state *)op->state;
    struct bytes client_id = bytes_from_text(op->client_id);
    bool is_anywhere =
        op->language == CLIENT_RUST || grpc_route_must_last(op) ||
        (op->language == CLIENT_CPP && receive_can_move(state->request->message_queue->broker));

    return is_anywhere ? renewal_client(op->grant.instance, client_id)
                       : renewal_receiver(op->node, op->grant.instance, client_id);
}

static void receive_count(struct receive_state *state, struct session *session)
{
    struct receive_state *polls = (struct receive_state *)session->polls;

    DL_APPEND(polls, state);
    session->polls = polls;
    session->poll_count++;
    state->session_number = session->number;
}

/* The poll's place among its client's is free again. */
static void receive_uncount(struct grpc_op *op)
{
    struct receive_state *state = (struct receive_state *)op->state;
    struct session *session = grpc_op_find_session(op);

    if (session == NULL || session->number != state->session_number)
        return; /* and its list went with it */
    struct receive_state *polls = (struct receive_state *)session->polls;
    DL_DELETE(polls, state);
    session->polls = polls;
    session->poll_count--;
}

void receive_end_polls(struct session *session)
{
    struct receive_state *polls = (struct receive_state *)session->polls, *state, *next;

    DL_FOREACH_SAFE(polls, state, next)
    {
        receive_cancel(&state->poll);
    }
}

static void receive_start(struct grpc_op *op)
{
    struct receive_state *state = (struct receive_state *)op->state;
    struct receive_op *poll = &state->poll;
    struct session *session = grpc_op_session(op);
    int32_t batch = state->request->batch_size;

    if (session == NULL) {
        grpc_op_refuse_session(op);
        return;
    }
    /* Only push consumers leave renewal to the server. */
    if (state->is_push)
        session->kind = SESSION_PUSH;
    session->group = poll->group;
    session_filters_polled(&session->filters, op->node->env->mem, poll->group, poll->topic,
        &poll->filter, env_turn_ns(op->node->env) / NS_PER_MS);
    uint64_t allowance = u64_min(grpc_given_allowance(op, session), grpc_ordered_batch(op, poll));
    if (session->poll_count >= op->node->config->poll_limit_per_client || allowance == 0) {
        receive_hold(op, session);
        return;
    }
    receive_count(state, session);
    poll->instance = op->grant.instance;
    poll->message_max = batch < 1 ? 1 : (uint32_t)u64_min(allowance, (uint64_t)batch);
    poll->client = state->is_push ? receive_client(op) : 0;
    poll->is_proxied = state->is_push && op->call != NULL && grpc_call_is_proxied(op->call) &&
                       !BUG(op->node->env, proxy_trusted);
    poll->poll_until_ns = receive_poll_until_ns(op, session);
    poll->deadline_ns = op->until_ns;
    poll->done = receive_on_done;
    poll->context = op;
    grpc_op_hold(op);
    receive_submit(op->node, poll);
}

/* ---- 3. before the first shard is asked ------------------------------------------------------ */

static bool poll_is_here(const struct receive_op *poll, uint32_t number)
{
    const struct view_shard *row =
        cluster_view_shard_by_number(poll->node->view, poll->instance, number);

    return row != NULL && router_find(poll->node, row->row.id).place == ROUTER_HERE;
}

/* Each group and topic begins at this node's shards in turns, whatever others poll for beside, and
 * whichever shard a client names: what is asked first by every poll would starve the others. */
static void poll_take_turn(struct receive_op *poll)
{
    uint32_t slot = (uint32_t)(poll->group.value * 31 + poll->topic.value) % COMPUTE_POLL_TURNS;
    uint32_t turn = poll->node->poll_turns[slot]++;
    uint32_t here_count = 0;

    poll->is_roaming = turn % POLL_ROAM == POLL_ROAM - 1;
    poll->first = poll->shard_count == 0 ? 0 : turn / POLL_ROAM % poll->shard_count;
    if (poll->is_roaming)
        return;
    for (uint32_t number = 0; number < poll->shard_count; number++)
        here_count += poll_is_here(poll, number);
    if (here_count == 0)
        return;
    uint32_t left = (turn - turn / POLL_ROAM) % here_count;
    for (poll->first = 0; !poll_is_here(poll, poll->first) || left-- > 0;)
        poll->first++;
}

static void poll_on_deferred(struct env_req *req)
{
    poll_begin(CONTAINER_OF(req, struct receive_op, deferred));
}

void receive_submit(struct compute_node *node, struct receive_op *poll)
{
    const struct view_instance *instance = cluster_view_instance(node->view, poll->instance);

    ASSERT(poll->message_max >= 1);
    ASSERT(poll->message_max <= RECEIVE_MESSAGES_MAX);
    node->used_ns = env_turn_ns(node->env);
    poll->node = node;
    poll->shard_count = instance == NULL ? 0 : instance->shard_count;
    poll->begun_ns = node->used_ns;
    poll_take_turn(poll);
    sm_init(&poll->sm, poll_states, ARRAY_COUNT(poll_states), ASKING);
    env_defer(node->env, &poll->deferred, poll_on_deferred);
}

static void poll_on_waited(struct router_wait *wait)
{
    poll_begin(CONTAINER_OF(wait, struct receive_op, wait));
}

/* However short a poll is, it does not hear "no message" because its instance sleeps. */
static bool poll_waits_for_wake(struct receive_op *poll)
{
    if (poll->is_cancelled || !sleeping_is_waking(poll->node->sleeping, poll->instance))
        return false;
    uint64_t now_ns = env_now_ns(poll->node->env);
    uint64_t until_ns = u64_max(poll->poll_until_ns,
        u64_min(poll->deadline_ns, poll->begun_ns + POLL_WAKE_MS * UINT64_C(1000000)));
    if (now_ns >= until_ns)
        return false;
    poll->wait = (struct router_wait){ .done = poll_on_waited,
        .until_ns = u64_min(until_ns, now_ns + POLL_LOOK_MS * UINT64_C(1000000)) };
    router_wait_start(poll->node, &poll->wait);
    return true;
}

static void poll_on_begun(struct group_start_wait *wait)
{
    poll_step(CONTAINER_OF(wait, struct receive_op, start));
}

/* Dead letters are history: who reads them wants all. In a lite topic a subscription says it. */
static void poll_begin(struct receive_op *poll)
{
    if (poll_waits_for_wake(poll))
        return;
    poll->start.done = poll_on_begun;
    if (poll->is_cancelled || topic_is_dead(poll->topic) || poll->filter.lite_client != 0 ||
        !group_start_submit(poll->node->starts, poll->group, poll->topic, &poll->start))
        poll_step(poll);
}

/* ---- 4. ask the shards ----------------------------------------------------------------------- */

/* The row of the k-th shard of this poll's round; NULL: the view has none. */
static const struct view_shard *poll_row(
    const struct receive_op *poll, uint32_t k, uint32_t *number)
{
    *number = (poll->first + k) % poll->shard_count;
    return cluster_view_shard_by_number(poll->node->view, poll->instance, *number);
}

/* Queues of the topic in shard `number`: first, first + S, ...; false: none. */
static bool poll_queues(
    const struct view_topic *topic, uint32_t shard_count, uint32_t number, uint32_t *first)
{
    *first = (number + shard_count - topic->shard_base % shard_count) % shard_count;
    return *first < topic->queue_count || topic->type == META_TOPIC_LITE;
}

static bool may_have_taken(enum status status)
{
    return status == STATUS_OK || status == STATUS_CANCELLED ||
           status_class(status) == STATUS_CLASS_UNCERTAIN;
}

/* The shard moves, or its node went away: a parked poll finds it again. What was taken and lost on
 * the way is visible again after its invisible time. */
static bool poll_can_wait(enum status status)
{
    return status_class(status) == STATUS_CLASS_REROUTE ||
           status_class(status) == STATUS_CLASS_UNCERTAIN;
}

/* This shard did not answer. A poll by priority takes no lower level while that is new. */
static void poll_note_absent(struct receive_op *poll, struct shard_id shard)
{
    if (poll->filter.is_by_priority && !poll->is_seeking)
        poll->waits_for_level =
            levels_wait_for(&poll->node->absent, shard.value, env_now_ms(poll->node->env));
}

static void poll_on_outcome(struct shard_op *head)
{
    const struct shard_receive *receive = (const struct shard_receive *)head;
    struct receive_op *poll = (struct receive_op *)head->context;

    poll->is_asking = false;
    if (head->status != STATUS_OK || poll->is_cancelled)
        arrivals_end(
            &poll->node->arrivals, poll->node->env, &poll->taken, may_have_taken(head->status));
    if (head->status == STATUS_OK && !poll->is_cancelled) {
        poll->epoch = receive->epoch;
        poll->given = head->given;
        poll->messages = receive->messages;
        poll->message_count = receive->message_count;
        poll_finish(poll, STATUS_OK);
        return;
    }
    if (head->status == STATUS_NOT_FOUND && poll->levels != NULL)
        levels_missed(poll->levels, receive->has_level_end, receive->level_end);
    if (head->status == STATUS_THROTTLED) {
        if (poll->throttled.kind == 0 || head->refusal.retry_ms <= poll->throttled.retry_ms)
            poll->throttled = head->refusal;
        /* Smaller messages of the other shards here can pass one that waits for a loan. */
        poll->is_throttled_here |= !head->refusal.needs_loan &&
                                   ownership_serving(poll->node->ownership, poll->shard) != NULL;
    } else if (head->status != STATUS_OK && head->status != STATUS_NOT_FOUND) {
        poll->failure = head->status;
        if (poll_can_wait(head->status))
            poll_note_absent(poll, poll->shard);
    }
    if (poll->attempt_id != 0 && !poll->is_seeking && may_have_taken(head->status)) {
        poll->is_seeking = true; /* for what was taken and lost on the way */
        poll->tried = 0;
        poll->failure = STATUS_OK;
    }
    poll_step(poll);
}

/* Another node's answer is waited for so long: what it gave and nobody heard of is visible again
 * after its invisible time. */
static uint64_t poll_limit_ns(const struct receive_op *poll)
{
    return u64_max(poll->poll_until_ns, env_now_ns(poll->node->env) + POLL_ASK_MS * 1000000u);
}

/* A shard of another node is asked when it said that it has something, when this poll has no time
 * to wait for such a word, and first in some polls: so that what is here never starves it. */
static bool poll_asks_there(const struct receive_op *poll, uint32_t k)
{
    return poll->asks_all || poll->is_seeking || (k == 0 && (poll->is_told || poll->is_roaming));
}

/* Every round goes down the levels from the top, so a backlog leaves by priority across shards. A
 * throttled level ends the round: a lower one must not use the quota in its place. */
static bool poll_next_by_priority(
    struct receive_op *poll, const struct view_topic *topic, uint32_t *k)
{
    uint32_t count = poll->shard_count, number;

    if (poll->levels == NULL)
        poll->levels = levels_create(poll->node->env->mem, count);
    if (poll->tried++ == 0)
        levels_begin(poll->levels, topic->queue_count, topic->shard_base);
    poll->asks_all = true;
    if (poll->throttled.kind != 0 && !BUG(poll->node->env, throttled_level_passed))
        return false;
    if (poll->waits_for_level || !levels_next(poll->levels, &number, &poll->filter.priority_min))
        return false;
    *k = (number + count - poll->first) % count;
    return true;
}

/* Which shard of the round is next; false: none. */
static bool poll_next(struct receive_op *poll, const struct view_topic *topic, uint32_t *k)
{
    uint32_t count = poll->shard_count;

    if (poll->filter.is_by_priority)
        return poll_next_by_priority(poll, topic, k);
    /* A large message's loan is on its way, and would lapse if the poll went on to other shards. */
    if (poll->throttled.needs_loan && poll->throttled.retry_ms == 0)
        return false;
    *k = poll->tried;
    poll->tried += *k < count;
    return *k < count;
}

/* Asks the next shard; true: an answer will come. */
static bool poll_ask(
    struct receive_op *poll, const struct view_topic *topic, const struct view_group *group)
{
    uint32_t k, number, first;

    while (poll_next(poll, topic, &k)) {
        const struct view_shard *row = poll_row(poll, k, &number);

        if (row == NULL || !poll_queues(topic, poll->shard_count, number, &first))
            continue;
        struct router_target target = router_find(poll->node, row->row.id);
        if (target.place == ROUTER_NOWHERE && poll->is_seeking)
            poll->failure = STATUS_NOT_OWNER;
        if (target.place == ROUTER_NOWHERE && !row->row.is_asleep)
            poll_note_absent(poll, row->row.id);
        if (target.place == ROUTER_NOWHERE ||
            (target.place == ROUTER_HERE && poll->is_throttled_here) ||
            (target.place == ROUTER_THERE && !poll_asks_there(poll, k)))
            continue;
        poll->shard = row->row.id;
        (void)text_copy(poll->topic_name, sizeof(poll->topic_name), bytes_from_text(topic->name));
        poll->attempt = (struct shard_receive){
            .head = { .kind = SHARD_OP_RECEIVE, .done = poll_on_outcome, .context = poll },
            .group = poll->group,
            .topic = poll->topic,
            .queue_count = topic->queue_count,
            .queue_first = first,
            .queue_step = poll->shard_count,
            .message_max = poll->message_max,
            .invisible_ms = poll->invisible_ms,
            .filter = poll->filter,
            .retry = { .kind = group->retry,
                .fixed_ms = group->retry_fixed_ms,
                .attempt_max = group->max_attempts,
                .dead_queue = number,
                .topic_name = bytes_from_text(poll->topic_name) },
            .client = poll->client,
            .order = (uint8_t)(poll->order | (poll->is_seeking ? SHARD_ORDER_REPEAT_ONLY : 0)),
            .attempt_id = poll->attempt_id,
            .renew_ms_max = u64_min(group_renew_ms(group->max_renew_ms),
                poll->is_proxied ? poll->node->config->proxy_renew_ms : UINT64_MAX),
            .group_created_ms = group_start_time_ms(poll->node->starts, group, poll->topic)
        };
        if (poll->filter.lite_client != 0) {
            const struct view_group ordered = grpc_lite_group(group);

            poll->attempt.retry.kind = ordered.retry;
            poll->attempt.retry.fixed_ms = ordered.retry_fixed_ms;
        }
        if (BUG(poll->node->env, filter_not_forwarded) && target.place == ROUTER_THERE)
            poll->attempt.filter.sql = NULL;
        if (poll->client != 0 && *cluster_view_format(poll->node->view) >= 4)
            arrivals_begin(&poll->node->arrivals, poll->node->env, &poll->taken);
        poll->attempt.receive = poll->taken.number;
        poll->is_asking = true;
        router_submit(poll->node, &target, &poll->call, &poll->attempt.head, poll_limit_ns(poll));
        return true;
    }
    return false;
}

static void poll_on_sought(struct router_wait *wait)
{
    poll_step(CONTAINER_OF(wait, struct receive_op, wait));
}

/* No shard that answered has a batch for its attempt id. True: it waits a little for the others,
 * and asks again. False: it goes on as any poll. */
static bool poll_seeks_on(struct receive_op *poll)
{
    uint64_t now_ns = env_now_ns(poll->node->env);
    bool is_open = poll->failure != STATUS_OK && poll_can_wait(poll->failure);

    if (poll->seek_until_ns == 0)
        poll->seek_until_ns = u64_min(poll->poll_until_ns, now_ns + POLL_SEEK_MS * NS_PER_MS);
    poll->tried = 0;
    poll->failure = STATUS_OK;
    poll->is_seeking = is_open && now_ns < poll->seek_until_ns && !poll->node->is_stopping;
    if (!poll->is_seeking) {
        if (!is_open) /* a shard that stays away is waited for once */
            poll->seek_until_ns = 0;
        return false;
    }
    poll->wait = (struct router_wait){ .done = poll_on_sought,
        .until_ns = u64_min(poll->seek_until_ns, now_ns + POLL_SEEK_AGAIN_MS * NS_PER_MS) };
    router_wait_start(poll->node, &poll->wait);
    return true;
}

/* Begins the round again soon, or ends the poll empty if it has no time left. */
static void poll_wait_for_level(struct receive_op *poll)
{
    uint64_t now_ns = env_now_ns(poll->node->env);

    poll->waits_for_level = false;
    poll->tried = 0;
    poll->failure = STATUS_OK;
    if (now_ns >= poll->poll_until_ns || poll->node->is_stopping) {
        poll_finish(poll, STATUS_NOT_FOUND);
        return;
    }
    poll->wait = (struct router_wait){ .done = poll_on_sought,
        .until_ns = u64_min(poll->poll_until_ns, now_ns + POLL_SEEK_AGAIN_MS * NS_PER_MS) };
    router_wait_start(poll->node, &poll->wait);
}

static void poll_step(struct receive_op *poll)
{
    const struct view_topic *topic = cluster_view_topic_by_id(poll->node->view, poll->topic);
    const struct view_group *group = cluster_view_group_by_id(poll->node->view, poll->group);

    ASSERT(poll->sm.now == ASKING);
    if (poll->is_cancelled) {
        poll_finish(poll, STATUS_CANCELLED);
        return;
    }
    if (topic == NULL || group == NULL || (topic->permission & META_PERM_READ) == 0) {
        poll_finish(poll, STATUS_CANCELLED); /* deleted or closed meanwhile */
        return;
    }
    if (poll_ask(poll, topic, group))
        return;
    if (poll->waits_for_level) {
        poll_wait_for_level(poll);
        return;
    }
    if (poll->is_seeking && poll->throttled.kind == 0 &&
        (poll_seeks_on(poll) || poll_ask(poll, topic, group)))
        return;
    bool is_over = poll->poll_until_ns <= env_now_ns(poll->node->env);
    if (poll->failure != STATUS_OK && !poll_can_wait(poll->failure)) {
        poll_finish(poll, poll->failure);
        return;
    }
    if (poll->throttled.kind != 0) {
        poll_back_off(poll);
        return;
    }
    if (is_over && !poll->asks_all) { /* nobody will say anything any more: ask the others */
        poll->asks_all = true;
        poll->tried = 0;
        if (poll_ask(poll, topic, group))
            return;
    }
    if (is_over)
        poll_finish(poll, STATUS_NOT_FOUND);
    else
        poll_park(poll, topic);
}

/* ---- 5. park, and look again ----------------------------------------------------------------- */

static void poll_unpark(struct receive_op *poll)
{
    ASSERT(poll->sm.now == PARKED);
    env_timer_stop(poll->node->env, &poll->timer); /* who asks looks at the time itself */
    for (uint32_t i = 0; poll->backoff.count == NULL && i < poll->shard_count; i++)
        forward_interest_remove(&poll->interests[i].interest);
    throttled_backoff_end(&poll->backoff);
    DL_DELETE(poll->node->parked, poll);
    poll->node->metrics.poll_parked--;
}

static void poll_ask_again(struct receive_op *poll)
{
    poll_unpark(poll);
    sm_move(&poll->sm, ASKING);
    poll->tried = 0;
    poll->failure = STATUS_OK;
    poll->throttled = (struct quota_refusal){ 0 };
    poll->is_throttled_here = false;
    poll_step(poll);
}

static void poll_on_ready(struct forward_interest *interest)
{
    struct receive_interest *from = CONTAINER_OF(interest, struct receive_interest, interest);
    struct receive_op *poll = from->poll;

    if (interest->is_refused) {
        poll->asks_all = true; /* others may have been refused, too */
    } else {
        poll->first = from->number;
        poll->is_told = true;
    }
    poll_ask_again(poll);
}

static void poll_on_timer(struct env_timer *timer)
{
    struct receive_op *poll = CONTAINER_OF(timer, struct receive_op, timer);

    if (poll->backoff.count != NULL) {
        poll_ask_again(poll);
        return;
    }
    poll_unpark(poll);
    poll->has_ended_parked = true;
    poll_finish(poll, STATUS_NOT_FOUND);
}

static void poll_wait(struct receive_op *poll, uint64_t until_ns)
{
    sm_move(&poll->sm, PARKED);
    DL_APPEND(poll->node->parked, poll);
    poll->node->metrics.poll_parked++;
    env_timer_start(poll->node->env, &poll->timer, until_ns, poll_on_timer);
}

static void poll_park(struct receive_op *poll, const struct view_topic *topic)
{
    struct env *env = poll->node->env;
    uint32_t number, first;

    poll->asks_all = false;
    poll->filter.priority_min = 0;
    poll_wait(poll, poll->poll_until_ns);
    if (poll->interests == NULL)
        poll->interests = (struct receive_interest *)mem_alloc(
            env->mem, poll->shard_count * sizeof(*poll->interests));
    for (uint32_t k = 0; k < poll->shard_count; k++) {
        struct receive_interest *to = &poll->interests[k];
        const struct view_shard *row = poll_row(poll, k, &number);

        if (row == NULL || !poll_queues(topic, poll->shard_count, number, &first))
            continue;
        to->poll = poll;
        to->number = number;
        to->interest = (struct forward_interest){ .shard = row->row.id,
            .at = { .group = poll->group, .topic = poll->topic, .filter = poll->filter },
            .ready = poll_on_ready };
        forward_interest_add(poll->node->forwarder, &to->interest);
    }
}

/* Receives are slowed, never failed. Without interests nobody tells it of other nodes' messages:
 * it asks them all next time. */
static void poll_back_off(struct receive_op *poll)
{
    uint64_t until_ns = throttled_backoff_begin(&poll->backoff, poll->node, poll->instance,
        &poll->throttled, poll->begun_ns, poll->poll_until_ns, poll->deadline_ns);

    if (until_ns == 0) {
        poll_finish(poll, STATUS_NOT_FOUND);
        return;
    }
    poll->asks_all = true;
    poll_wait(poll, until_ns);
}

void receive_look_again(struct compute_node *node, struct topic_id topic)
{
    /* Each parked poll once, from the head: those that stay or park again are appended behind. */
    for (uint64_t count = node->metrics.poll_parked; count > 0 && node->parked != NULL; count--) {
        struct receive_op *poll = node->parked;

        if (topic.value == 0 || poll->topic.value == topic.value) {
            poll_ask_again(poll);
            continue;
        }
        DL_DELETE(node->parked, poll);
        DL_APPEND(node->parked, poll);
    }
}

void receive_cancel(struct receive_op *poll)
{
    if (poll->is_cancelled || poll->sm.now == SETTLED)
        return;
    poll->is_cancelled = true;
    if (poll->sm.now == PARKED) {
        poll_unpark(poll);
        sm_move(&poll->sm, ASKING);
        env_defer(poll->node->env, &poll->deferred, poll_on_deferred);
        return;
    }
    if (poll->is_asking)
        router_cancel(poll->node, &poll->call, &poll->attempt.head);
}

/* A poll by priority may take a higher message from another shard than the one that told it. */
static bool poll_took_elsewhere(const struct receive_op *poll)
{
    uint32_t number;
    const struct view_shard *told = poll_row(poll, 0, &number);

    return told == NULL || told->row.id.value != poll->shard.value;
}

/* A poll that was told of a message and ends without taking it tells the next of its group. */
static void poll_pass_on(const struct receive_op *poll)
{
    struct receive_op *other;

    DL_FOREACH(poll->node->parked, other)
    {
        if (other->group.value == poll->group.value && other->topic.value == poll->topic.value) {
            other->first = poll->first;
            other->is_told = true;
            poll_ask_again(other);
            return;
        }
    }
}

static void poll_finish(struct receive_op *poll, enum status status)
{
    sm_move(&poll->sm, SETTLED);
    env_timer_stop(poll->node->env, &poll->timer);
    if (poll->interests != NULL)
        mem_free(poll->node->env->mem, poll->interests);
    poll->interests = NULL;
    if (poll->levels != NULL)
        levels_destroy(poll->node->env->mem, poll->levels);
    poll->levels = NULL;
    if (poll->is_told &&
        (status != STATUS_OK || (poll->filter.is_by_priority && poll_took_elsewhere(poll))))
        poll_pass_on(poll);
    poll->status = status;
    poll->done(poll);
}

/* ---- 6. the answer --------------------------------------------------------------------------- */

static void receive_answer(struct grpc_op *op, struct receive_op *poll)
{
    const struct receive_state *state = (const struct receive_state *)op->state;
    const struct receipt receipt = { .instance = op->grant.instance,
        .group = poll->group,
        .topic = poll->topic,
        .shard = poll->shard,
        .epoch = poll->epoch,
        .given = poll->given };
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");

    if (!grpc_fit_receive(op, poll, state->request->message_queue->topic, &receipt))
        return;
    uint32_t count = poll->message_count;
    ASSERT(count >= 1);
    struct session *session = poll->client == 0 ? grpc_op_find_session(op) : NULL;
    if (session != NULL)
        session->busy_until_ns = u64_max(
            session->busy_until_ns, env_turn_ns(op->node->env) + poll->invisible_ms * NS_PER_MS);
    if (poll->client != 0)
        op->given = grpc_given_create(op, poll);
    enum status status = grpc_messages_send(
        op, &ok, state->request->message_queue->topic, poll->messages, count, &receipt);
    if (status == STATUS_TOO_LARGE) /* what was taken comes back after its invisible time */
        grpc_op_refuse_with(op, CODE_TOO_MANY_REQUESTS, "out of memory for this answer");
    else if (status != STATUS_OK)
        grpc_op_finish(op, GRPC_RESOURCE_EXHAUSTED, "no memory for the answer");
    if (status != STATUS_OK)
        return;
    metering_received(op->node->metering, poll->topic, poll->group, poll->messages, count);
    if (poll->client != 0)
        grpc_given_sent(op);
    else
        membership_gave(op->node->membership, poll->invisible_ms);
    grpc_messages_send_time(op);
    grpc_op_finish(op, GRPC_OK, NULL);
}

static void receive_on_done(struct receive_op *poll)
{
    struct grpc_op *op = (struct grpc_op *)poll->context;

    receive_uncount(op);
    op->node->metrics.receive_count++;
    /* A poll that was parked for long has reached every shard. */
    if (!poll->has_ended_parked ||
        env_turn_ns(op->node->env) < poll->begun_ns + GROUP_FILTERS_LONG_POLL_MS * NS_PER_MS)
        group_filters_polled(op->node->filters, poll->group, poll->topic, &poll->filter);
    if (op->call == NULL) /* nobody is there for it */
        arrivals_end(&op->node->arrivals, op->gateway->env, &poll->taken, true);
    if (!grpc_op_resume(op))
        return;
    if (poll->status == STATUS_OK)
        receive_answer(op, poll);
    else if (poll->status == STATUS_NOT_FOUND || poll->status == STATUS_CANCELLED)
        grpc_op_refuse_with(op, CODE_MESSAGE_NOT_FOUND, "no new message");
    else
        grpc_op_fail(op, poll->status, ANSWER_RECEIVE);
}

/* ---- clients that would ask again at once are answered late ---------------------------------- */

static void receive_on_late(struct env_timer *timer)
{
    struct receive_state *state = CONTAINER_OF(timer, struct receive_state, late);
    struct grpc_op *op = state->op;

    state->is_late = false;
    if (!grpc_op_resume(op))
        return;
    if (state->refusal != NULL)
        grpc_op_refuse(op, state->refusal);
    else
        grpc_op_refuse_with(op, CODE_MESSAGE_NOT_FOUND, "no new message");
}

/* One poll more than a client may park. Clients ask again some milliseconds after a refusal, so it
 * gets none: it waits a little and finds nothing. */
static void receive_hold(struct grpc_op *op, const struct session *session)
{
    struct receive_state *state = (struct receive_state *)op->state;
    struct env *env = op->gateway->env;
    uint64_t until_ns = env_now_ns(env) + RECEIVE_LATE_MS * NS_PER_MS;

    state->op = op;
    state->is_late = true;
    grpc_op_hold(op);
    env_timer_start(
        env, &state->late, u64_min(until_ns, receive_poll_until_ns(op, session)), receive_on_late);
}

/* Whether the client asks again some milliseconds after it hears this, without end: Rust after each
 * refusal, push consumers of Go after all but one, the others after that one. */
static bool receive_is_repeated(const struct grpc_op *op, enum client_code code)
{
    const struct receive_state *state = (const struct receive_state *)op->state;

    if (code == CODE_MESSAGE_NOT_FOUND || code == CODE_UNAUTHORIZED)
        return false; /* the one waited, the other ends the connection */
    return op->language == CLIENT_RUST ||
           (state->is_push && (code == CODE_TOO_MANY_REQUESTS) != (op->language == CLIENT_GO));
}

/* Who would ask again at once is told later. */
static void receive_on_refuse(struct grpc_op *op, const struct refusal *refusal)
{
    struct receive_state *state = (struct receive_state *)op->state;
    struct refusal *kept = NULL;

    if (receive_is_repeated(op, refusal->code))
        kept = (struct refusal *)arena_alloc(&op->arena, sizeof(*kept));
    if (kept == NULL) {
        grpc_op_refuse(op, refusal);
        return;
    }
    *kept = *refusal;
    state->refusal = kept;
    receive_hold(op, NULL);
}

/* Anybody can send these: they are small, and held only while the node has little else. */
bool receive_refuse_later(struct grpc_op *op, const char *text)
{
    struct env *env = op->gateway->env;

    if (op->rpc != &receive_rpc || (op->language != CLIENT_GO && op->language != CLIENT_RUST) ||
        op->node->is_stopping || op->gateway->op_count > op->gateway->op_count_max / 8 ||
        grpc_call_held_bytes(op->call) > RECEIVE_UNKNOWN_BYTES)
        return false;
    struct receive_state *state = (struct receive_state *)arena_alloc(&op->arena, sizeof(*state));
    struct refusal *refusal = (struct refusal *)arena_alloc(&op->arena, sizeof(*refusal));
    if (state == NULL || refusal == NULL)
        return false;
    *refusal = (struct refusal){ .code = CODE_UNAUTHORIZED };
    (void)text_format(refusal->text, sizeof(refusal->text), "%s", text);
    *state = (struct receive_state){ .op = op, .is_late = true, .refusal = refusal };
    op->state = state;
    grpc_op_hold(op);
    env_timer_start(env, &state->late,
        u64_min(env_now_ns(env) + RECEIVE_LATE_MS * NS_PER_MS, op->until_ns), receive_on_late);
    return true;
}

/* ---- the method ------------------------------------------------------------------------------ */

/* The call is over, or the node stops. */
static void receive_on_cancel(struct grpc_op *op)
{
    struct receive_state *state = (struct receive_state *)op->state;

    if (state == NULL)
        return;
    if (state->is_late && op->call != NULL) { /* the node stops */
        env_timer_start(op->gateway->env, &state->late, 0, receive_on_late);
    } else if (state->is_late) {
        state->is_late = false;
        env_timer_stop(op->gateway->env, &state->late);
        grpc_op_unhold(op);
    } else if (state->poll.done != NULL) {
        receive_cancel(&state->poll);
    }
}

const struct grpc_op_rpc receive_rpc = { .request = PB_DESCRIPTOR(receive_message_request),
    .run = receive_run,
    .cancel = receive_on_cancel,
    .stop = receive_on_cancel };
