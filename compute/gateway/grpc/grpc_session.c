/* Telemetry, Heartbeat, NotifyClientTermination.
 *
 * A Telemetry stream is one grpc_op for as long as it is open:
 *
 *   on_open -> authenticate -> ready -> (settings -> group -> answer)* -> half-close, refusal, stop
 *
 * Settings that come while others are being looked at replace what waits: the last word counts. A
 * Node.js client's first answer is repeated, because it listens only after it has asked for all its
 * routes. Other clients get no repetition: Rust logs an error for what it did not wait for. A
 * client's newer stream does not end its older one, since two names of one node are two endpoints
 * to a client; more than four of them do. */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "compute/gateway/grpc/grpc_check.h"
#include "compute/broker/clients/recent_sends.h"
#include "compute/broker/consume/receive.h"
#include "compute/broker/tenant.h"
#include "compute/broker/validate.h"
#include "compute/gateway/grpc/grpc_private.h"
#include "compute/gateway/grpc/grpc_settings.h"
#include "compute/broker/transaction/transaction.h"
#include "compute/broker/consume/group_filters.h"
#include "compute/broker/consume/renewal.h"
#include "net/grpc/grpc.h"
#include "net/proto/group.h"

#define TELEMETRY_BYTES_MAX   (256u << 10) /* of one command: 900 topics with filters */
#define TELEMETRY_AGAIN_MS    1500
#define TELEMETRY_AGAIN_COUNT 10    /* outlasts three attempts at a route, with their pauses */
#define TELEMETRY_PROXIED_MS  25000 /* HTTP/2 proxies end a silent stream, often after a minute */
#define TELEMETRY_STREAMS_MAX 4 /* of one client */

struct telemetry {
    struct grpc_op *op;
    bool is_ready; /* authenticated */
    bool is_busy;  /* settings are being looked at */
    bool was_answered;
    uint8_t *waiting; /* a command that came meanwhile */
    size_t waiting_bytes;
    uint8_t *answer; /* the last, packed */
    size_t answer_bytes;
    struct session_profile profile;
    struct env_timer again;
    uint32_t again_count; /* repetitions of the first answer that are still to come */
    PB(TelemetryCommand) * command;
    uint64_t session_number;
    uint32_t denied_count;                 /* subscribed topics that its user may not read */
    struct transaction_producer *producer; /* NULL: it is no producer's stream */
    struct telemetry *next; /* an older one of the same client */
};

static void telemetry_take(struct telemetry *telemetry, struct bytes message);

/* ---- streams of a client --------------------------------------------------------------------- */

static struct session *telemetry_session(const struct telemetry *telemetry)
{
    const struct grpc_op *op = telemetry->op;
    struct session *session = request_find_session(&op->base);

    return session != NULL && session->number == telemetry->session_number ? session : NULL;
}

static void telemetry_leave(struct telemetry *telemetry)
{
    struct session *session = telemetry_session(telemetry);

    if (session != NULL) {
        struct telemetry *streams = (struct telemetry *)session->telemetry;

        LL_DELETE(streams, telemetry);
        session->telemetry = streams;
        session->profile = streams == NULL ? NULL : &streams->profile;
    }
    transaction_producer_end(&telemetry->producer);
    telemetry->next = NULL;
    telemetry->session_number = 0;
}

/* The newest is first; the one beyond the limit ends in order. */
static void telemetry_join(struct telemetry *telemetry, struct session *session)
{
    struct telemetry *older;
    uint32_t count = 1;

    if (telemetry->session_number == session->number)
        return;
    telemetry_leave(telemetry);
    telemetry->session_number = session->number;
    telemetry->next = (struct telemetry *)session->telemetry;
    session->telemetry = telemetry;
    session->profile = &telemetry->profile;
    for (older = telemetry->next; older != NULL; older = older->next) {
        if (++count > TELEMETRY_STREAMS_MAX)
            grpc_op_finish(older->op, GRPC_OK, NULL);
    }
}

/* Its streams stay, but stand for nobody: no later session has its number. */
static void session_end(struct session_table *table, struct session *session)
{
    for (struct telemetry *at = (struct telemetry *)session->telemetry; at != NULL; at = at->next)
        transaction_producer_end(&at->producer);
    receive_end_all(session);
    session_remove(table, session);
}

struct forgotten {
    struct session_table *table;
    struct instance_id instance;
};

static void forget_visit(struct session *session, void *context)
{
    const struct forgotten *forgotten = (const struct forgotten *)context;

    if (session->instance.value == forgotten->instance.value)
        session_end(forgotten->table, session);
}

void grpc_session_forget(struct grpc_gateway *gateway, struct instance_id instance)
{
    struct forgotten forgotten = { gateway->broker->sessions, instance };

    session_each(forgotten.table, forget_visit, &forgotten);
}

void grpc_session_notify(const struct session *session, const struct ProtobufCMessage *command)
{
    const struct telemetry *telemetry = (const struct telemetry *)session->telemetry;

    while (telemetry != NULL && (telemetry->op->call == NULL || telemetry->op->is_answered))
        telemetry = telemetry->next;
    if (telemetry == NULL || !grpc_call_is_writable(telemetry->op->call))
        return;
    struct mem *mem = telemetry->op->gateway->env->mem;
    size_t size_bytes = grpc_packed_bytes(command);
    uint8_t *packed = (uint8_t *)mem_alloc(mem, size_bytes);
    grpc_pack(command, packed);
    grpc_call_send(telemetry->op->call, bytes_make(packed, size_bytes));
    mem_free(mem, packed);
}

/* ---- access rules ---------------------------------------------------------------------------- */

static uint32_t count_denied_topics(const struct telemetry *telemetry)
{
    struct reader in = { telemetry->profile.subscriptions };
    struct group_subscription subscription;
    uint32_t count = 0;

    while (group_subscription_next(&in, &subscription) == STATUS_OK)
        count +=
            !request_is_allowed(&telemetry->op->base, ACCESS_SUB, ACCESS_TOPIC, subscription.topic);
    return count;
}

/* Returns false, after a refusal, if the session is in a group that the request may not use. */
static bool may_use_session(struct grpc_op *op, const struct session *session)
{
    const struct view_group *group =
        cluster_view_group_by_id(op->base.broker->view, session->group);

    return group == NULL ||
           request_may(&op->base, ACCESS_SUB, ACCESS_GROUP, bytes_from_text(group->name));
}

/* A push consumer that has lost a right cannot acknowledge the messages that it holds. Their
 * renewal must end, or the other consumers of its group would wait for them for hours. */
static void telemetry_recheck(struct grpc_op *op)
{
    struct telemetry *telemetry = (struct telemetry *)op->base.state;
    struct session *session = telemetry == NULL ? NULL : telemetry_session(telemetry);

    if (session == NULL)
        return;
    uint32_t denied_count = count_denied_topics(telemetry);
    bool has_lost = !may_use_session(op, session) || denied_count > telemetry->denied_count;
    telemetry->denied_count = denied_count;
    if (has_lost && session->kind == SESSION_PUSH)
        renewal_goodbye(
            op->base.broker->renewal, session->instance, bytes_from_text(session->client_id));
}

/* ---- settings -------------------------------------------------------------------------------- */

/* The command that came while none could be looked at. */
static void telemetry_take_waiting(struct telemetry *telemetry)
{
    uint8_t *waiting = telemetry->waiting;

    if (waiting == NULL)
        return;
    telemetry->waiting = NULL;
    telemetry_take(telemetry, bytes_make(waiting, telemetry->waiting_bytes));
    mem_free(telemetry->op->gateway->env->mem, waiting);
}

static void telemetry_on_again(struct env_timer *timer)
{
    struct telemetry *telemetry = CONTAINER_OF(timer, struct telemetry, again);
    struct grpc_op *op = telemetry->op;

    if (op->call == NULL || op->is_answered)
        return;
    if (telemetry->again_count > 0 && --telemetry->again_count > 0)
        env_timer_after_ms(op->gateway->env, timer, TELEMETRY_AGAIN_MS, telemetry_on_again);
    else if (grpc_call_is_proxied(op->call))
        env_timer_after_ms(op->gateway->env, timer, TELEMETRY_PROXIED_MS, telemetry_on_again);
    if (!telemetry->is_busy && grpc_call_is_writable(op->call))
        grpc_call_send(op->call, bytes_make(telemetry->answer, telemetry->answer_bytes));
}

static size_t count_topics(const PB(Settings) * settings)
{
    return settings->pub_sub_case == PB_ENUM(SETTINGS__PUB_SUB_PUBLISHING)
               ? settings->publishing->n_topics
               : settings->subscription->n_subscriptions;
}

/* Returns false if the command is equal to the last answer. */
static bool telemetry_keep_answer(struct telemetry *telemetry, const PB(TelemetryCommand) * command)
{
    struct mem *mem = telemetry->op->gateway->env->mem;
    size_t size_bytes = grpc_packed_bytes(&command->base);
    uint8_t *packed = (uint8_t *)mem_alloc(mem, size_bytes);

    grpc_pack(&command->base, packed);
    bool is_new = !bytes_equal(
        bytes_make(packed, size_bytes), bytes_make(telemetry->answer, telemetry->answer_bytes));
    mem_free(mem, telemetry->answer);
    telemetry->answer = packed;
    telemetry->answer_bytes = size_bytes;
    return is_new;
}

/* Adds the server's values to a client's settings. Returns false if there is no memory. */
static bool telemetry_merge(
    struct grpc_op *op, PB(Settings) * settings, const struct view_group *group, bool has_quota)
{
    return grpc_settings_merge(settings, &op->base.sdk, group, has_quota, &op->base.arena) &&
           grpc_settings_name_collector(
               settings, op->base.broker->config->client_metrics_collector, &op->base.arena);
}

/* The last answer has the client's own settings too, so it is merged with the group again. */
static void telemetry_update(struct telemetry *telemetry, const struct view_group *group)
{
    struct grpc_op *op = telemetry->op;
    struct ProtobufCMessage *unpacked;

    if (telemetry->is_busy || !telemetry->was_answered || op->call == NULL || op->is_answered)
        return;
    arena_reset(&op->base.arena);
    telemetry->command = NULL;
    if (grpc_unpack(PB_DESCRIPTOR(telemetry_command), &op->base.arena,
            bytes_make(telemetry->answer, telemetry->answer_bytes), &unpacked) != STATUS_OK)
        return;
    PB(TelemetryCommand) *command = (PB(TelemetryCommand) *)unpacked;
    if (telemetry_merge(op, command->settings, group, false) &&
        telemetry_keep_answer(telemetry, command) && grpc_call_is_writable(op->call))
        grpc_call_send(op->call, bytes_make(telemetry->answer, telemetry->answer_bytes));
}

static void update_session(struct session *session, void *context)
{
    const struct view_group *group = *(const struct view_group **)context;

    /* Rust's simple consumer logs a warning for each command, and no simple consumer retries. */
    if (session->group.value != group->id.value || session->kind != SESSION_PUSH ||
        session->telemetry == NULL)
        return;
    session->is_told_concurrent |= !group->fifo && session->lite != SESSION_LITE;
    for (struct telemetry *at = (struct telemetry *)session->telemetry; at != NULL; at = at->next)
        telemetry_update(at, group);
}

void grpc_gateway_group_changed(struct grpc_gateway *gateway, const struct view_group *group)
{
    session_each(gateway->broker->sessions, update_session, (void *)&group);
}

static void telemetry_answer(struct telemetry *telemetry)
{
    struct grpc_op *op = telemetry->op;
    struct mem *mem = op->gateway->env->mem;
    PB(TelemetryCommand) *command = telemetry->command;
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");

    grpc_members_profile(&telemetry->profile, mem, command->settings);
    telemetry->denied_count = count_denied_topics(telemetry);
    command->status = &ok;
    (void)telemetry_keep_answer(telemetry, command);
    command->status = NULL;
    if (!telemetry->was_answered && grpc_call_is_proxied(op->call))
        env_timer_after_ms(
            op->gateway->env, &telemetry->again, TELEMETRY_PROXIED_MS, telemetry_on_again);
    grpc_call_send(op->call, bytes_make(telemetry->answer, telemetry->answer_bytes));
    if (!telemetry->was_answered && sdk_has(&op->base.sdk, SDK_MISSES_FIRST_SETTINGS)) {
        telemetry->again_count = count_topics(command->settings) > 1 ? TELEMETRY_AGAIN_COUNT : 1;
        env_timer_after_ms(
            op->gateway->env, &telemetry->again, TELEMETRY_AGAIN_MS, telemetry_on_again);
    }
    telemetry->was_answered = true;
}

/* A topic lists a producer that has named it in its settings, also before the first send. */
static void announce_topic(struct request *request, struct bytes name)
{
    struct instance_id instance = request->grant.instance;
    const struct view_topic *topic = cluster_view_topic(request->broker->view, instance, name);
    uint64_t client = renewal_client(instance, bytes_from_text(request->client_id));

    if (topic != NULL && request_is_allowed(request, ACCESS_PUB, ACCESS_TOPIC, name))
        recent_sends_put(request->broker->sends, recent_sends_key(client, topic->id), 0);
}

static void telemetry_introduce(
    struct telemetry *telemetry, struct session *session, const struct view_group *group)
{
    const PB(Settings) *settings = telemetry->command->settings;

    session->kind = grpc_settings_kind(settings);
    if (settings->has_client_type_case != 0)
        session->lite =
            grpc_settings_is_lite(settings->client_type) ? SESSION_LITE : SESSION_NOT_LITE;
    session->group = group == NULL ? (struct group_id){ 0 } : group->id;
    session->is_told_concurrent |= (group == NULL || !group->fifo) && session->lite != SESSION_LITE;
    if (grpc_duration_ms(settings->request_timeout) > 0)
        session->request_timeout_ms = u64_min(grpc_duration_ms(settings->request_timeout), 600000);
    telemetry_join(telemetry, session);
    grpc_members_subscribe(telemetry->op, session, settings, !telemetry->was_answered);
    if (settings->pub_sub_case != PB_ENUM(SETTINGS__PUB_SUB_PUBLISHING))
        return;
    if (telemetry->producer == NULL)
        telemetry->producer = transaction_producer_begin(
            &telemetry->op->base, session, &grpc_transaction_channel, telemetry->op);
    for (size_t i = 0; i < settings->publishing->n_topics; i++) {
        struct bytes name = bytes_from_text(settings->publishing->topics[i]->name);

        transaction_producer_add(telemetry->producer, name);
        announce_topic(&telemetry->op->base, name);
    }
}

/* Refused settings end the start of most clients with the reason. The others are allowed to start.
 * They then log the errors of their assignments and calls, until the cause is fixed. */
static bool telemetry_can_fail(const struct grpc_op *op)
{
    return !sdk_has(&op->base.sdk, SDK_MISHANDLES_REFUSED_SETTINGS);
}

/* `group` is the consumer's, when it is known. */
static void telemetry_accept(struct telemetry *telemetry, const struct view_group *group)
{
    struct grpc_op *op = telemetry->op;
    struct session *session = tenant_session(&op->base);
    const struct view_instance *instance = request_instance(&op->base);

    telemetry->is_busy = false;
    op->on_refuse = NULL;
    if (session != NULL) {
        telemetry_introduce(telemetry, session, group);
    } else if (telemetry_can_fail(op)) {
        tenant_refuse_session(&op->base);
        return;
    }
    if (!telemetry_merge(op, telemetry->command->settings, group,
            instance != NULL && capacity_mode(&instance->capacity) != CAPACITY_UNLIMITED)) {
        request_refuse_with(&op->base, CODE_TOO_MANY_REQUESTS, "out of memory for these settings");
        return;
    }
    telemetry_answer(telemetry);
    if (!op->is_answered)
        telemetry_take_waiting(telemetry);
}

/* The group that refused settings name, where it is known and the client's: one of its filters may
 * be refused and others not, and what failed of those comes back as the group says. */
static const struct view_group *telemetry_named_group(const struct telemetry *telemetry)
{
    struct grpc_op *op = telemetry->op;
    const PB(Settings) *settings = telemetry->command->settings;

    if (settings->pub_sub_case != PB_ENUM(SETTINGS__PUB_SUB_SUBSCRIPTION) ||
        settings->subscription->group == NULL)
        return NULL;
    const struct view_group *group = cluster_view_group(op->base.broker->view,
        op->base.grant.instance, bytes_from_text(settings->subscription->group->name));
    return group != NULL && request_is_allowed(
                                &op->base, ACCESS_SUB, ACCESS_GROUP, bytes_from_text(group->name))
               ? group
               : NULL;
}

static void telemetry_on_refuse(struct grpc_op *op, const struct refusal *refusal)
{
    struct telemetry *telemetry = (struct telemetry *)op->base.state;

    (void)refusal;
    telemetry_accept(telemetry, telemetry_named_group(telemetry));
}

static void telemetry_on_group(struct grpc_op *op, const struct view_group *group)
{
    struct telemetry *telemetry = (struct telemetry *)op->base.state;
    bool is_push = grpc_settings_kind(telemetry->command->settings) == SESSION_PUSH;

    if (!request_may(&op->base, ACCESS_SUB, ACCESS_GROUP, bytes_from_text(group->name)))
        return;
    if (!is_push || !telemetry_can_fail(op) || receive_check_group(&op->base, group))
        telemetry_accept(telemetry, group);
}

static void telemetry_settings(struct telemetry *telemetry)
{
    struct grpc_op *op = telemetry->op;
    PB(Settings) *settings = telemetry->command->settings;
    struct refusal refusal;

    if (!grpc_check_client(settings, &refusal)) {
        grpc_op_refuse(op, &refusal);
        return;
    }
    if (!telemetry_can_fail(op))
        op->on_refuse = telemetry_on_refuse;
    if (!grpc_check_settings(settings, &op->base.arena, &refusal)) {
        grpc_op_refuse(op, &refusal);
        return;
    }
    telemetry->is_busy = true;
    if (settings->pub_sub_case == PB_ENUM(SETTINGS__PUB_SUB_SUBSCRIPTION))
        grpc_op_group(op, bytes_from_text(settings->subscription->group->name), telemetry_on_group);
    else
        telemetry_accept(telemetry, NULL);
}

/* One command of the client. Results of commands that nobody sent are nobody's. */
static void telemetry_take(struct telemetry *telemetry, struct bytes message)
{
    struct grpc_op *op = telemetry->op;
    struct ProtobufCMessage *command;

    arena_reset(&op->base.arena);
    if (grpc_unpack(PB_DESCRIPTOR(telemetry_command), &op->base.arena, message, &command) !=
        STATUS_OK) {
        grpc_op_finish(op, GRPC_INVALID_ARGUMENT, "the command is not a valid protobuf message");
        return;
    }
    telemetry->command = (PB(TelemetryCommand) *)command;
    if (telemetry->command->command_case == PB_ENUM(TELEMETRY_COMMAND__COMMAND_SETTINGS))
        telemetry_settings(telemetry);
}

/* ---- the stream ------------------------------------------------------------------------------ */

/* It is made by whatever comes first: the client's first command, or its authentication. */
static struct telemetry *telemetry_of(struct grpc_op *op)
{
    if (op->base.state == NULL) {
        op->base.state = mem_alloc(op->gateway->env->mem, sizeof(struct telemetry));
        ((struct telemetry *)op->base.state)->op = op;
    }
    return (struct telemetry *)op->base.state;
}

static void telemetry_run(struct grpc_op *op)
{
    struct telemetry *telemetry = telemetry_of(op);

    telemetry->is_ready = true;
    telemetry_take_waiting(telemetry);
}

static void telemetry_release(struct grpc_op *op)
{
    struct telemetry *telemetry = (struct telemetry *)op->base.state;
    struct mem *mem = op->gateway->env->mem;

    if (telemetry == NULL)
        return;
    if (telemetry->is_ready) {
        struct session *session = telemetry_session(telemetry);

        telemetry_leave(telemetry);
        if (session != NULL && session->telemetry == NULL)
            receive_end_all(session);
    }
    env_timer_stop(op->gateway->env, &telemetry->again);
    mem_free(mem, telemetry->waiting);
    mem_free(mem, telemetry->answer);
    mem_free(mem, telemetry->profile.memory);
    mem_free(mem, telemetry);
}

static void telemetry_stop(struct request *base)
{
    grpc_op_finish(grpc_op_of(base), GRPC_OK, NULL);
}

const struct grpc_op_rpc grpc_session_telemetry_rpc = {
    .run = telemetry_run,
    .stop = telemetry_stop,
    .release = telemetry_release,
    .recheck = telemetry_recheck,
    .urgency = TENANT_URGENT,
};

static void telemetry_keep(struct telemetry *telemetry, struct bytes message)
{
    struct mem *mem = telemetry->op->gateway->env->mem;

    mem_free(mem, telemetry->waiting);
    telemetry->waiting = (uint8_t *)mem_alloc(mem, message.size_bytes + 1);
    memcpy(telemetry->waiting, message.base, message.size_bytes);
    telemetry->waiting_bytes = message.size_bytes;
}

void grpc_session_on_message(struct grpc_call *call, struct bytes message, void *context)
{
    struct grpc_op *op = (struct grpc_op *)call->context;

    (void)context;
    if (op == NULL || op->is_answered)
        return; /* it was refused: its end is on the way */
    if (message.size_bytes > TELEMETRY_BYTES_MAX) {
        op->on_refuse = NULL;
        request_refuse_with(
            &op->base, CODE_BAD_REQUEST, "a command may have %u bytes", TELEMETRY_BYTES_MAX);
        return;
    }
    struct telemetry *telemetry = telemetry_of(op);
    if (!telemetry->is_ready || telemetry->is_busy)
        telemetry_keep(telemetry, message);
    else
        telemetry_take(telemetry, message);
}

void grpc_session_on_half_close(struct grpc_call *call, void *context)
{
    struct grpc_op *op = (struct grpc_op *)call->context;

    (void)context;
    if (op != NULL)
        grpc_op_finish(op, GRPC_OK, NULL);
}

/* ---- Heartbeat, goodbye ---------------------------------------------------------------------- */

static enum session_kind heartbeat_kind(Apache__Rocketmq__V2__ClientType type)
{
    if (type == PB_ENUM(CLIENT_TYPE__PRODUCER))
        return SESSION_PRODUCER;
    if (type == PB_ENUM(CLIENT_TYPE__PUSH_CONSUMER) ||
        type == PB_ENUM(CLIENT_TYPE__LITE_PUSH_CONSUMER))
        return SESSION_PUSH;
    if (type == PB_ENUM(CLIENT_TYPE__LITE_SIMPLE_CONSUMER))
        return SESSION_SIMPLE;
    return type == PB_ENUM(CLIENT_TYPE__SIMPLE_CONSUMER) ? SESSION_SIMPLE : SESSION_UNKNOWN;
}

/* Older clients, such as Java 5.0.3, name their type in their settings only. Without these, a
 * client that names no group is a producer. */
static enum session_kind heartbeat_kind_of_untyped(const struct grpc_op *op, bool has_group)
{
    const struct session *session = request_find_session(&op->base);

    if (session != NULL && session->kind != SESSION_UNKNOWN)
        return session->kind;
    return has_group ? SESSION_UNKNOWN : SESSION_PRODUCER;
}

/* A push consumer pauses its polls while its cache is full. A simple consumer does so while it
 * works on its messages, and polls several topics in turns. */
static bool may_pause_polls(const struct session *session)
{
    return session->kind == SESSION_PUSH || session->seen_ns < session->busy_until_ns ||
           session->filters.count > 1 ||
           (session->profile != NULL && session->profile->subscription_count > 1);
}

/* A client may get a new secret while it runs. Its stream must then outlast the old secret, because
 * the C# client never opens another. Anybody can claim a client id, so connections must match. */
static void heartbeat_renew_streams(const struct grpc_op *op, const struct session *session)
{
    for (struct telemetry *at = (struct telemetry *)session->telemetry; at != NULL; at = at->next) {
        if (at->op->base.connection == op->base.connection)
            access_renew(&at->op->base.grant, &op->base.grant);
    }
}

/* It says all that renewal has to know, so it is enough after a restart of this node. */
static void heartbeat_run(struct grpc_op *op)
{
    const PB(HeartbeatRequest) *request = (const PB(HeartbeatRequest) *)op->request;
    bool has_type = request->client_type != PB_ENUM(CLIENT_TYPE__CLIENT_TYPE_UNSPECIFIED);
    bool has_group = request->group != NULL && request->group->name[0] != 0;
    enum session_kind kind =
        has_type ? heartbeat_kind(request->client_type) : heartbeat_kind_of_untyped(op, has_group);
    const struct view_group *group = NULL;
    struct refusal refusal;

    if (has_type && kind == SESSION_UNKNOWN) {
        request_refuse_with(&op->base, CODE_UNRECOGNIZED_CLIENT_TYPE, "client type %d is not known",
            (int)request->client_type);
        return;
    }
    if (kind != SESSION_PRODUCER && (has_type || has_group)) {
        if (!validate_group(GRPC_NAME(request->group), &refusal)) {
            grpc_op_refuse(op, &refusal);
            return;
        }
        if (!request_may(&op->base, ACCESS_SUB, ACCESS_GROUP, GRPC_NAME(request->group)))
            return;
        group = cluster_view_group(
            op->base.broker->view, op->base.grant.instance, bytes_from_text(request->group->name));
    }
    struct session *session = tenant_session(&op->base);
    if (session == NULL) {
        tenant_refuse_session(&op->base);
        return;
    }
    if (!sdk_has(&op->base.sdk, SDK_HIDES_PUSH_CONSUMER) || session->kind != SESSION_PUSH ||
        kind != SESSION_SIMPLE)
        session->kind = kind;
    if (has_type && session->telemetry == NULL) /* its settings know better */
        session->lite =
            grpc_settings_is_lite(request->client_type) ? SESSION_LITE : SESSION_PERHAPS_LITE;
    if (group != NULL)
        session->group = group->id;
    if (kind == SESSION_PRODUCER)
        transaction_checks_start(op->base.broker);
    if (may_pause_polls(session))
        group_filters_renew(op->base.broker->filters, &session->filters);
    heartbeat_renew_streams(op, session);
    grpc_op_answer_ok(&op->base);
}

const struct grpc_op_rpc grpc_session_heartbeat_rpc = { .request = PB_DESCRIPTOR(heartbeat_request),
    .run = heartbeat_run };

/* Deliveries of a consumer that this node does not know any more may be its all the same. */
static void goodbye_run(struct grpc_op *op)
{
    const PB(NotifyClientTerminationRequest) *request =
        (const PB(NotifyClientTerminationRequest) *)op->request;
    struct bytes client_id = bytes_from_text(op->base.client_id);
    struct session *session =
        session_find(op->base.broker->sessions, op->base.grant.instance, client_id);

    /* A client may always end its own session, but another's only with the right to its group. */
    if (session != NULL && session->connection != op->base.connection + 1 &&
        !may_use_session(op, session))
        return;
    if (session == NULL && GRPC_NAME(request->group).size_bytes > 0 &&
        !request_may(&op->base, ACCESS_SUB, ACCESS_GROUP, GRPC_NAME(request->group)))
        return;
    /* The goodbye ends a push consumer's renewals, and a lite consumer's place as a subscriber. */
    if (session == NULL ? request->group != NULL
                        : session->kind == SESSION_PUSH || (session->kind == SESSION_SIMPLE &&
                                                               session->lite != SESSION_NOT_LITE))
        renewal_goodbye(op->base.broker->renewal, op->base.grant.instance, client_id);
    if (session != NULL)
        session_end(op->base.broker->sessions, session);
    grpc_op_answer_ok(&op->base);
}

const struct grpc_op_rpc grpc_session_goodbye_rpc = { .request = PB_DESCRIPTOR(
                                                          notify_client_termination_request),
    .run = goodbye_run,
    .urgency = TENANT_FINISHING };
