/* A send, from request to answer. The steps stand below in this order:
 *
 *      net/grpc/grpc_call.c     has the whole request from TLS and HTTP/2
 *      grpc_op.c           learns who asks (access.c), and unpacks the protobuf
 *   1  send_run            checks the messages (grpc_check.c), and converts them
 *   2  send_on_topic       has the topic from the view: may it be written, do the types fit?
 *   3  send_find           chooses a queue, and with it a shard; is held while none serves
 *   4  send_attempt        hands the messages on:
 *      router/router.c       to the node that owns the shard, this one or another,
 *      admission_send.c      which charges them to their quotas;
 *      shard/shard.c         the shard gives them offsets, as records in its open block;
 *      shard/log/            the log compresses the block and appends it to the replicas;
 *      storage/              each storage node writes it to its journal;
 *      shard/shard.c         when a quorum has it on disk, the shard answers
 *   5  send_on_outcome     tries again, or ends
 *   6  send_on_done        answers the client: one entry for each message, in order
 *
 * The view is this node's copy of the metadata. Behind step 6 stands what only C++ clients need.
 *
 * Steps 3 to 5 know no protocol (send.h). They keep a message from being stored twice. A shard that
 * has taken nothing costs a second attempt, perhaps on another shard. After an uncertain outcome
 * only that shard is asked, wherever it is by then: it knows the ids of the last minute, and an
 * attempt that was late to one owner is fenced, or known to the next. What such a repetition is
 * refused with clears no uncertainty. */
#include "compute/gateway/grpc/send.h"

#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/assert.h"
#include "base/checksum.h"
#include "compute/gateway/grpc/grpc_check.h"
#include "compute/gateway/grpc/grpc_delay.h"
#include "compute/gateway/grpc/grpc_lite.h"
#include "compute/gateway/grpc/grpc_ordered.h"
#include "compute/gateway/grpc/grpc_priority.h"
#include "compute/gateway/grpc/grpc_private.h"
#include "compute/gateway/grpc/throttled.h"
#include "compute/gateway/grpc/transaction.h"
#include "compute/quota/metering.h"
#include "compute/broker/renewal.h"
#include "compute/shard/core/state/order.h"
#include "compute/shard/core/sent_ids.h"

#define SEND_ROUTE_NS UINT64_C(35000000000) /* clients ask for the route each 30 s */
#define SEND_AGAIN_MS 30000u                /* an uncertain send is repeated for so long */
#define REPEAT_SLOTS  8192
#define REPEAT_MS     1000

static_assert(SEND_AGAIN_MS < SENT_IDS_MS, "a repetition comes while the first is remembered");

struct send_state {
    const PB(SendMessageRequest) * request;
    struct send_op send;
    struct record_message messages[];
};

static void send_on_topic(struct grpc_op *op, const struct view_topic *topic);
static void send_on_soon(struct shard_op *head);
static void send_on_outcome(struct shard_op *head);
static void send_on_done(struct send_op *send);
static uint32_t repeat_begin(struct grpc_op *op, const char *message_id);
static void repeat_succeeded(struct grpc_op *op, const char *message_id);

/* ---- 1. check and convert -------------------------------------------------------------------- */

static uint64_t send_time_ms(const Google__Protobuf__Timestamp *time)
{
    if (time == NULL || time->seconds < 0 || time->seconds > INT64_MAX / 1000000 || time->nanos < 0)
        return 0;
    return (uint64_t)time->seconds * 1000u + (uint64_t)time->nanos / 1000000u;
}

/* Keys and properties as slices; false: out of memory, refused. */
static bool send_fill_lists(struct grpc_op *op, const PB(Message) * from, struct record_message *to)
{
    const PB(SystemProperties) *system = from->system_properties;
    size_t size_bytes = system->n_keys * sizeof(struct bytes) +
                        from->n_user_properties * sizeof(struct record_property);

    if (size_bytes == 0)
        return true;
    struct bytes *keys = (struct bytes *)grpc_op_alloc(op, size_bytes);
    if (keys == NULL)
        return false;
    struct record_property *properties = (struct record_property *)(keys + system->n_keys);
    for (size_t i = 0; i < system->n_keys; i++)
        keys[i] = bytes_from_text(system->keys[i]);
    for (size_t i = 0; i < from->n_user_properties; i++)
        properties[i] = (struct record_property){ bytes_from_text(from->user_properties[i]->key),
            bytes_from_text(from->user_properties[i]->value) };
    to->keys = keys;
    to->key_count = (uint32_t)system->n_keys;
    to->properties = properties;
    to->property_count = (uint32_t)from->n_user_properties;
    return true;
}

static bool send_fill(struct grpc_op *op, const PB(Message) * from, struct record_message *to)
{
    const PB(SystemProperties) *system = from->system_properties;

    *to = (struct record_message){
        .message_id = bytes_from_text(system->message_id),
        .body = bytes_make(from->body.data, from->body.len),
        .born_host = bytes_from_text(
            system->born_host[0] != 0 ? system->born_host : grpc_call_peer(op->call)),
        .born_time_ms = send_time_ms(system->born_timestamp),
        .body_encoding = system->body_encoding == PB_ENUM(ENCODING__GZIP)
                             ? PB_ENUM(ENCODING__GZIP)
                             : PB_ENUM(ENCODING__IDENTITY),
        .message_type = (uint8_t)grpc_check_message_type(from),
        .has_tag = system->has_tag_case != 0,
        .has_trace_context = system->has_trace_context_case != 0,
        .has_message_group = system->has_message_group_case != 0,
    };
    if (system->born_host[0] == 0) /* the peer's name lives no longer than its connection */
        to->born_host = arena_copy(&op->arena, to->born_host);
    if (*cluster_view_format(op->node->view) >= 2)
        to->client =
            BUG(op->node->env, client_not_in_key)
                ? 1
                : renewal_client(op->grant.instance, bytes_from_text(op->client_id)) +
                      (op->language == CLIENT_CPP ? repeat_begin(op, system->message_id) : 0);
    if (to->born_time_ms == 0)
        to->born_time_ms = cluster_view_time_ms(op->node->view);
    if (to->has_tag)
        to->tag = bytes_from_text(system->tag);
    if (to->has_trace_context)
        to->trace_context = bytes_from_text(system->trace_context);
    if (to->has_message_group)
        to->message_group = bytes_from_text(system->message_group);
    if (to->message_type == META_TOPIC_LITE)
        to->lite_topic = bytes_from_text(system->lite_topic);
    to->has_priority = to->message_type == META_TOPIC_PRIORITY;
    if (to->has_priority)
        to->priority = (uint32_t)system->priority;
    return send_fill_lists(op, from, to);
}

static void send_run(struct grpc_op *op)
{
    const PB(SendMessageRequest) *request = (const PB(SendMessageRequest) *)op->request;
    struct refusal refusal;

    if (!grpc_check_message_send(request, &refusal)) {
        grpc_op_refuse(op, &refusal);
        return;
    }
    struct send_state *state = (struct send_state *)grpc_op_alloc(
        op, sizeof(*state) + request->n_messages * sizeof(state->messages[0]));
    if (state == NULL)
        return;
    state->request = request;
    for (size_t i = 0; i < request->n_messages; i++) {
        if (!send_fill(op, request->messages[i], &state->messages[i]))
            return;
    }
    op->state = state;
    grpc_op_topic(op, bytes_from_text(request->messages[0]->topic->name), send_on_topic);
}

/* ---- 2. the topic ---------------------------------------------------------------------------- */

/* Types are compared with the topic's; then each type has its own checks. */
static bool send_check_types(
    struct grpc_op *op, struct send_state *state, const struct view_topic *topic)
{
    for (size_t i = 0; i < state->request->n_messages; i++) {
        int type = state->messages[i].message_type;

        if (type != topic->type) {
            grpc_op_refuse_with(op, CODE_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE,
                "message %zu is of type %s, topic \"%s\" takes %s: send it to a topic of type %s "
                "(TopicMessageType validate failed, the expected type is %s, but actual type is "
                "%s)",
                i + 1, grpc_check_message_type_name(type), topic->name,
                grpc_check_message_type_name(topic->type), grpc_check_message_type_name(type),
                grpc_check_message_type_name(topic->type), grpc_check_message_type_name(type));
            return false;
        }
    }
    if (topic->type == META_TOPIC_PRIORITY)
        return grpc_priority_check_send(
            op, topic, state->messages, (uint32_t)state->request->n_messages);
    if (topic->type == META_TOPIC_LITE)
        return grpc_lite_check_send(op, state->messages, (uint32_t)state->request->n_messages);
    if (topic->type == META_TOPIC_FIFO)
        return grpc_ordered_check_send(op, state->messages, (uint32_t)state->request->n_messages);
    if (topic->type == META_TOPIC_DELAY)
        return grpc_delay_fill(op, state->request, state->messages);
    if (topic->type == META_TOPIC_TRANSACTION)
        return transaction_send_begin(op, topic, state->request, &state->messages[0]);
    return true;
}

static void send_on_topic(struct grpc_op *op, const struct view_topic *topic)
{
    struct send_state *state = (struct send_state *)op->state;

    if (access_authorize(&op->grant, ACCESS_PUBLISH, topic, NULL) != STATUS_OK) {
        grpc_op_refuse_with(
            op, CODE_FORBIDDEN, "no writable queue: topic \"%s\" may not be written", topic->name);
        return;
    }
    if (!send_check_types(op, state, topic))
        return;
    state->send = (struct send_op){ .instance = op->grant.instance,
        .topic = topic->id,
        .messages = state->messages,
        .message_count = (uint32_t)state->request->n_messages,
        .deadline_ns = op->until_ns,
        .follows_routes = cluster_view_is_elastic(op->node->view) && grpc_route_is_followed(op),
        .done = send_on_done,
        .context = op };
    grpc_op_hold(op);
    send_submit(op->node, &state->send);
}

/* ---- 3. choose a queue ----------------------------------------------------------------------- */

/* Clients spread their sends over the nodes by the route. Where nodes come by themselves that would
 * leave new ones without work: so a send also goes to a shard elsewhere that its client cannot know
 * to be there. */
static bool send_is_spread(const struct send_op *send, const struct view_shard *row)
{
    return cluster_view_is_elastic(send->node->view) &&
           (!send->follows_routes || (row->moved_ns != 0 && env_turn_ns(send->node->env) <
                                                                row->moved_ns + SEND_ROUTE_NS));
}

/* A message group stays in its queue for ever, also when the topic gets more. */
static uint32_t send_ordered_queue(const struct send_op *send, const struct view_topic *topic)
{
    bool is_kept = topic->ordered_queue_count != 0 && !BUG(send->node->env, group_moves_on_growth);

    return (uint32_t)(order_key(&send->messages[0]) %
                      (is_kept ? topic->ordered_queue_count : topic->queue_count));
}

static uint32_t send_fixed_queue(
    const struct send_op *send, const struct view_topic *topic, uint32_t shard_count)
{
    if (topic->type == META_TOPIC_LITE)
        return lite_queue_of(send->messages[0].lite_topic, shard_count);
    return topic->type == META_TOPIC_PRIORITY ? grpc_priority_queue(topic, &send->messages[0])
                                              : send_ordered_queue(send, topic);
}

/* A client's queue id is only advice. The choice goes by the message id, so that a resend finds
 * what it repeats: a queue that is served here, else one that is served elsewhere. */
static struct router_target send_choose(
    struct send_op *send, const struct view_topic *topic, uint32_t shard_count, uint32_t *queue)
{
    const struct record_message *first = &send->messages[0];
    bool is_grouped = topic->type == META_TOPIC_FIFO || topic->type == META_TOPIC_LITE ||
                      topic->type == META_TOPIC_PRIORITY;
    struct router_target best = { .place = ROUTER_NOWHERE };
    uint32_t start = first->message_id.size_bytes > 0 ? (uint32_t)checksum_xxh3(first->message_id)
                                                      : (uint32_t)env_random(send->node->env);

    for (uint32_t i = 0; i < topic->queue_count; i++) {
        uint32_t candidate = is_grouped ? send_fixed_queue(send, topic, shard_count)
                                        : (start + i) % topic->queue_count;
        const struct view_shard *row = cluster_view_shard_by_number(send->node->view,
            send->instance, cluster_view_shard_number(topic, shard_count, candidate));
        struct router_target target = { .place = ROUTER_NOWHERE };

        if (row != NULL)
            target = router_find(send->node, row->row.id);
        if (target.place > ROUTER_NOWHERE && best.place == ROUTER_NOWHERE) {
            best = target;
            *queue = candidate;
        }
        if (target.place == ROUTER_HERE) {
            best = target;
            *queue = candidate;
        }
        if (i == 0 && send->route.attempt_count == 1 && target.place == ROUTER_THERE &&
            send_is_spread(send, row))
            break;
        if (is_grouped || target.place == ROUTER_HERE)
            break; /* a group's queue is its own: order is worth more than an answer now */
    }
    return best;
}

static enum status send_find(struct router_request *route, struct router_target *out)
{
    struct send_op *send = CONTAINER_OF(route, struct send_op, route);
    const struct view_topic *topic = cluster_view_topic_by_id(send->node->view, send->topic);
    const struct view_instance *instance = cluster_view_instance(send->node->view, send->instance);
    bool is_uncertain = send->uncertain != STATUS_OK;

    if (topic == NULL || instance == NULL || topic->queue_count == 0)
        return STATUS_NOT_FOUND;
    if (instance->is_full && !is_uncertain) { /* only the shard clears an uncertainty */
        send->is_instance_full = true;
        return STATUS_FULL;
    }
    if (is_uncertain && !BUG(send->node->env, uncertain_sent_again))
        *out = router_find(send->node, route->target.id);
    else
        *out = send_choose(send, topic, instance->shard_count, &send->queue);
    /* Only a shard here that took nothing is worth another attempt when time is over. */
    if ((is_uncertain || route->target.place == ROUTER_THERE) && !router_request_has_time(route))
        return STATUS_UNAVAILABLE;
    return STATUS_OK;
}

/* ---- 4. to the shard ------------------------------------------------------------------------- */

static void send_attempt(struct router_request *route)
{
    struct send_op *send = CONTAINER_OF(route, struct send_op, route);

    send->attempt = (struct shard_send){ .head = { .kind = SHARD_OP_SEND,
                                             .done = send_on_outcome,
                                             .soon = send_on_soon,
                                             .context = send },
        .topic = send->topic,
        .queue = send->queue,
        .messages = send->messages,
        .message_count = send->message_count };
    send->is_at_shard = true;
    router_request_submit(route, &send->attempt.head, send->deadline_ns);
}

static void send_on_ending(struct env_timer *timer)
{
    struct send_op *send = CONTAINER_OF(timer, struct send_op, ending);

    send->done(send);
}

static void send_give_up(struct router_request *route, enum status status)
{
    struct send_op *send = CONTAINER_OF(route, struct send_op, route);

    send->status = send->uncertain != STATUS_OK ? send->uncertain : status;
    env_timer_after_ms(send->node->env, &send->ending, 0, send_on_ending);
}

static const struct router_steps send_steps = { .find = send_find,
    .attempt = send_attempt,
    .give_up = send_give_up,
    .repeats_uncertain = true,
    .is_persistent = true };

void send_submit(struct compute_node *node, struct send_op *send)
{
    ASSERT(send->message_count >= 1);
    ASSERT(send->message_count <= SEND_MESSAGES_MAX);
    node->used_ns = env_turn_ns(node->env);
    send->node = node;
    send->again_ns_max =
        u64_min(send->deadline_ns, node->used_ns + SEND_AGAIN_MS * UINT64_C(1000000));
    send->route.steps = &send_steps;
    send->route.until_ns = send->deadline_ns;
    router_request_start(node, &send->route, NULL);
}

void send_cancel(struct send_op *send)
{
    if (router_request_cancel(&send->route))
        send_give_up(&send->route, STATUS_CANCELLED);
    else if (send->is_at_shard)
        router_cancel(send->node, &send->route.call, &send->attempt.head);
}

/* ---- 5. the outcome -------------------------------------------------------------------------- */

/* The same ids once more: without ids it would be another message. */
static bool send_again(struct send_op *send)
{
    for (uint32_t i = 0; i < send->message_count; i++) {
        if (send->messages[i].message_id.size_bytes == 0)
            return false;
    }
    send->route.until_ns = send->again_ns_max;
    if (!router_request_retry(&send->route, send->uncertain))
        return false;
    send->node->metrics.send_again_count++;
    return true;
}

/* What the outcome and the answer will read; nothing of it is read here. */
static void send_on_soon(struct shard_op *head)
{
    struct send_op *send = CONTAINER_OF(head, struct send_op, attempt.head);

    prefetch(send, offsetof(struct send_op, route));
    prefetch(&send->attempt.queue, PREFETCH_LINE_BYTES);
    prefetch(&send->attempt.first_offset,
        sizeof(*send) - offsetof(struct send_op, attempt.first_offset) + sizeof(*send->messages));
}

static void send_on_outcome(struct shard_op *head)
{
    struct send_op *send = (struct send_op *)head->context;
    enum status status = head->status;

    send->is_at_shard = false;
    send->queue = send->attempt.queue;
    if (status_class(status) == STATUS_CLASS_UNCERTAIN)
        send->uncertain = status;
    if (status != STATUS_OK && send->uncertain != STATUS_OK) {
        if (send_again(send))
            return;
        status = send->uncertain;
    } else if (status != STATUS_OK && router_request_retry(&send->route, status)) {
        return;
    }
    send->status = status_class(status) == STATUS_CLASS_REROUTE ? STATUS_UNAVAILABLE : status;
    send->throttled = head->refusal;
    send->first_offset = send->attempt.first_offset;
    send->offsets = send->attempt.offsets;
    send->done(send);
}

/* ---- 6. the answer --------------------------------------------------------------------------- */

static void send_count(struct grpc_op *op, const struct send_op *send)
{
    struct compute_metrics *metrics = &op->node->metrics;

    metrics->send_count++;
    metrics_histogram_add(&metrics->send_ns, env_turn_ns(op->gateway->env) - op->begun_ns);
    if (send->status != STATUS_OK) {
        metrics->send_failed_count++;
        return;
    }
    metrics->send_message_count += send->message_count;
    metering_sent(op->node->metering, send->topic, send->messages, send->message_count);
}

static void send_answer(struct grpc_op *op, const struct send_state *state)
{
    uint32_t count = state->send.message_count;
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");
    PB(SendMessageResponse) answer = PB_INIT(SEND_MESSAGE_RESPONSE);
    PB(SendResultEntry) entries[SEND_MESSAGES_MAX], *list[SEND_MESSAGES_MAX];
    char transaction_id[TRANSACTION_ID_TEXT_BYTES];

    for (uint32_t i = 0; i < count; i++) {
        entries[i] = (PB(SendResultEntry))PB_INIT(SEND_RESULT_ENTRY);
        entries[i].status = &ok;
        entries[i].message_id =
            (char *)(uintptr_t)state->messages[i].message_id.base; /* a C string */
        entries[i].offset = (int64_t)state->send.offsets[i];
        list[i] = &entries[i];
        if (op->language == CLIENT_CPP)
            repeat_succeeded(op, entries[i].message_id);
    }
    if (state->messages[0].message_type == META_TOPIC_TRANSACTION) {
        transaction_id_format(
            &(struct transaction_id){ state->send.topic, state->send.queue, state->send.offsets[0],
                transaction_tag(state->messages[0].message_id) },
            transaction_id);
        entries[0].transaction_id = transaction_id;
    } else if (state->messages[0].delivery_time_ms != 0 &&
               !grpc_delay_answer(op, &state->send, entries)) {
        return;
    }
    answer.status = &ok;
    answer.n_entries = count;
    answer.entries = list;
    grpc_op_answer(op, &answer.base);
}

static void send_on_done(struct send_op *send)
{
    struct grpc_op *op = (struct grpc_op *)send->context;
    struct send_state *state = CONTAINER_OF(send, struct send_state, send);

    prefetch(op, sizeof(*op));
    prefetch(state->messages[0].message_id.base, state->messages[0].message_id.size_bytes);
    if (op->call != NULL)
        grpc_call_prefetch(op->call);
    send_count(op, send);
    if (!grpc_op_resume(op))
        return;
    if (send->status == STATUS_OK)
        send_answer(op, state);
    else if (send->status == STATUS_DENIED && state->messages[0].message_type == META_TOPIC_LITE)
        grpc_lite_refuse_topic(op);
    else if (send->status == STATUS_THROTTLED)
        throttled_refuse(op, send->topic, &send->throttled);
    else if (send->status == STATUS_FULL && send->is_instance_full)
        throttled_refuse_full(op);
    else if (send->status == STATUS_IN_USE)
        transaction_send_refuse_many(op, send->topic);
    else
        grpc_op_fail(op, send->status, ANSWER_SEND);
}

/* ---- C++ clients: one message, sent again on purpose ----------------------------------------- */

/* What a C++ client sent last, by message id. */
struct send_repeat {
    uint64_t key, connection;
    uint32_t number;    /* how many times it was sent on purpose before */
    bool has_succeeded; /* and the client knows */
};

/* A message object of C++ has one id for ever. An application that sends it a second time looks
 * like a client that repeats a send whose answer it did not get, and its message would be swallowed
 * as a resend. It is none if the first answer was an OK, a second or more before the client would
 * have given up, and the connection still stands. The shards tell messages apart by id and client:
 * each time on purpose counts as another client. What a slot forgot is taken for a resend. */
static struct send_repeat *repeat_slot(struct grpc_op *op, const char *message_id, uint64_t *key)
{
    struct grpc_gateway *gateway = op->gateway;

    *key = checksum_xxh3_seeded(bytes_from_text(message_id),
        renewal_client(op->grant.instance, bytes_from_text(op->client_id)));
    if (gateway->repeats == NULL)
        gateway->repeats = (struct send_repeat *)mem_alloc(
            gateway->env->mem, REPEAT_SLOTS * sizeof(*gateway->repeats));
    return &gateway->repeats[*key % REPEAT_SLOTS];
}

static uint32_t repeat_begin(struct grpc_op *op, const char *message_id)
{
    const struct view_instance *instance = grpc_op_instance(op);
    uint64_t key;

    /* A proxy may repeat it on a connection of its own that stands. */
    if (instance == NULL || instance->route == META_ROUTE_ACCESS_POINT)
        return 0;
    struct send_repeat *slot = repeat_slot(op, message_id, &key);
    if (slot->key != key)
        *slot = (struct send_repeat){ .key = key };
    else if (slot->has_succeeded && slot->connection == grpc_call_connection(op->call))
        slot->number++;
    slot->has_succeeded = false;
    return slot->number;
}

static void repeat_succeeded(struct grpc_op *op, const char *message_id)
{
    uint64_t key, now_ns = env_now_ns(op->gateway->env), deadline_ns = op->call->deadline_ns;
    struct send_repeat *slot = repeat_slot(op, message_id, &key);

    if (slot->key != key)
        return;
    slot->connection = grpc_call_connection(op->call);
    slot->has_succeeded = deadline_ns == 0 || now_ns + REPEAT_MS * UINT64_C(1000000) <= deadline_ns;
}

/* ---- the method ------------------------------------------------------------------------------ */

/* The client went away: what is only held is not stored behind its back. */
static void send_on_cancel(struct grpc_op *op)
{
    struct send_state *state = (struct send_state *)op->state;

    if (state != NULL && state->send.done != NULL)
        send_cancel(&state->send);
}

const struct grpc_op_rpc send_rpc = {
    .request = PB_DESCRIPTOR(send_message_request), .run = send_run, .cancel = send_on_cancel
};
