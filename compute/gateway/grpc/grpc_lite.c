/* See grpc_lite.h. A SyncLiteSubscription is cut by the shards that its names live in, and each is
 * given its part. A COMPLETE action goes to all of them, since it ends what it does not name. */
#include "compute/gateway/grpc/grpc_lite.h"

#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/text.h"
#include "compute/gateway/grpc/grpc_check.h"
#include "compute/ownership.h"
#include "compute/broker/renewal.h"
#include "compute/router/ask_all.h"
#include "net/proto/group_defaults.h"

struct sync_part {
    struct ask_all ask;
    struct writer request;
    bool is_out;
};

struct sync_state {
    struct lite_sync sync;
    enum status failure;
    enum lite_verdict verdict;
    uint32_t open_count; /* the op is held once for all */
    uint32_t part_count;
    struct sync_part *parts; /* by lite_queue_of() */
};

bool grpc_lite_is_client(unsigned type)
{
    return type == PB_ENUM(CLIENT_TYPE__LITE_PUSH_CONSUMER) ||
           type == PB_ENUM(CLIENT_TYPE__LITE_SIMPLE_CONSUMER);
}

struct view_group grpc_lite_group(const struct view_group *group)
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

static bool check_format(struct grpc_op *op)
{
    if (*cluster_view_format(op->node->view) >= FORMAT_TYPES)
        return true;
    grpc_op_refuse_with(
        op, CODE_UNSUPPORTED, "lite topics are served after `tidectl cluster upgrade finalize`");
    return false;
}

static bool check_name(struct grpc_op *op, struct bytes name)
{
    if (lite_is_name(name))
        return true;
    grpc_op_refuse_with(op, CODE_ILLEGAL_LITE_TOPIC,
        "the name of a lite topic has 1 to %u letters, digits, _ and -", LITE_NAME_BYTES_MAX);
    return false;
}

static bool check_type(struct grpc_op *op, const struct view_topic *topic)
{
    if (topic->type == META_TOPIC_LITE)
        return check_format(op);
    grpc_op_refuse_with(op, CODE_ILLEGAL_TOPIC,
        "topic \"%s\" is of type %s: a lite consumer needs one of type LITE", topic->name,
        grpc_check_message_type_name(topic->type));
    return false;
}

/* ---- sends and receives ---------------------------------------------------------------------- */

bool grpc_lite_check_send(struct grpc_op *op, const struct record_message *messages, uint32_t count)
{
    for (uint32_t i = 1; i < count; i++) {
        if (!bytes_equal(messages[i].lite_topic, messages[0].lite_topic)) {
            grpc_op_refuse_with(op, CODE_ILLEGAL_LITE_TOPIC,
                "the messages of one send must have one lite topic: send to each by itself");
            return false;
        }
    }
    return check_name(op, messages[0].lite_topic) && check_format(op);
}

void grpc_lite_refuse_topic(struct grpc_op *op)
{
    grpc_op_refuse_with(op, CODE_LITE_TOPIC_QUOTA_EXCEEDED,
        "the shard of this lite topic has %llu already: give their topic a --lite-ttl, or raise "
        "the compute nodes' --lite-topics",
        (unsigned long long)op->node->config->lite_topics_max);
}

/* After a restart of this node nobody knows what a client is, until its next heartbeat. */
bool grpc_lite_prepare(struct grpc_op *op, const struct view_topic *topic, struct receive_op *poll)
{
    if (topic->type != META_TOPIC_LITE)
        return true;
    const struct session *session = grpc_op_find_session(op);
    if (session != NULL && session->lite == SESSION_NOT_LITE) {
        grpc_op_refuse_with(op, CODE_ILLEGAL_CONSUMER_GROUP,
            "topic \"%s\" is of type LITE: read it with a lite consumer", topic->name);
        return false;
    }
    poll->filter.lite_client = renewal_client(op->grant.instance, bytes_from_text(op->client_id));
    return check_format(op);
}

static void sweep_shard(struct shard *shard, UNUSED void *context)
{
    shard_lite_sweep(shard);
}

void grpc_lite_sweep(struct compute_node *node)
{
    ownership_each_serving(node->ownership, sweep_shard, NULL);
}

/* ---- who has lost a lite topic --------------------------------------------------------------- */

struct loser {
    struct instance_id instance;
    uint64_t client;
    struct session *session; /* NULL: it has none here */
};

static void loser_visit(struct session *session, void *context)
{
    struct loser *loser = (struct loser *)context;

    if (session->instance.value == loser->instance.value && session->lite == SESSION_LITE &&
        renewal_client(session->instance, bytes_from_text(session->client_id)) == loser->client)
        loser->session = session;
}

/* One that is not connected here is told where it next repeats its subscriptions. */
static void loser_tell(struct grpc_op *op, uint64_t client, struct bytes name)
{
    const struct sync_state *state = (const struct sync_state *)op->state;
    struct loser loser = { op->grant.instance, client, NULL };
    PB(NotifyUnsubscribeLiteCommand) notice = PB_INIT(NOTIFY_UNSUBSCRIBE_LITE_COMMAND);
    PB(TelemetryCommand) command = PB_INIT(TELEMETRY_COMMAND);
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");
    char text[LITE_NAME_BYTES_MAX + 1];

    if (client == state->sync.client)
        loser.session = grpc_op_find_session(op);
    else
        session_each(op->node->sessions, loser_visit, &loser);
    (void)text_copy(text, sizeof(text), name);
    command.status = &ok;
    notice.lite_topic = text;
    command.command_case = PB_ENUM(TELEMETRY_COMMAND__COMMAND_NOTIFY_UNSUBSCRIBE_LITE_COMMAND);
    command.notify_unsubscribe_lite_command = &notice;
    if (loser.session != NULL)
        grpc_session_notify(loser.session, &command.base);
}

/* ---- SyncLiteSubscription -------------------------------------------------------------------- */

static enum status sync_hear(struct grpc_op *op, struct bytes answer)
{
    struct sync_state *state = (struct sync_state *)op->state;
    struct reader in = { answer };
    struct bytes name;
    uint64_t client;
    uint8_t verdict;

    while (reader_left(&in) > 1) {
        TRY(reader_u64_le(&in, &client));
        if (!lite_name_next(&in, &name))
            return STATUS_INVALID;
        loser_tell(op, client, name);
    }
    TRY(reader_u8(&in, &verdict));
    if (verdict != LITE_DONE)
        state->verdict =
            verdict == LITE_TOO_MANY_TOPICS ? LITE_TOO_MANY_TOPICS : LITE_TOO_MANY_SUBSCRIPTIONS;
    return STATUS_OK;
}

static void sync_on_part(struct ask_all *ask)
{
    struct grpc_op *op = (struct grpc_op *)ask->context;
    struct sync_state *state = (struct sync_state *)op->state;
    enum status status = ask_all_status(ask);

    CONTAINER_OF(ask, struct sync_part, ask)->is_out = false;
    if (status == STATUS_OK)
        status = sync_hear(op, ask->answers[0].bytes);
    if (status != STATUS_OK)
        state->failure = status;
    if (--state->open_count > 0 || !grpc_op_resume(op))
        return;
    if (state->failure != STATUS_OK)
        grpc_op_fail(op, state->failure, ANSWER_SEND);
    else if (state->verdict == LITE_TOO_MANY_TOPICS)
        grpc_lite_refuse_topic(op);
    else if (state->verdict == LITE_TOO_MANY_SUBSCRIPTIONS)
        grpc_op_refuse_with(op, CODE_LITE_SUBSCRIPTION_QUOTA_EXCEEDED,
            "a client may have %u subscriptions, a lite topic %u in a group, and a shard %llu: end "
            "some, or raise the compute nodes' --lite-subscriptions",
            LITE_CLIENT_MAX, LITE_SUBSCRIBERS_MAX,
            (unsigned long long)op->node->config->lite_subscriptions_max);
    else
        grpc_op_answer_ok(op);
}

/* False: out of memory, refused. */
static bool sync_cut(struct grpc_op *op, struct sync_state *state)
{
    const PB(SyncLiteSubscriptionRequest) *request =
        (const PB(SyncLiteSubscriptionRequest) *)op->request;
    size_t *sizes = (size_t *)grpc_op_alloc(op, state->part_count * sizeof(*sizes));

    state->parts = (struct sync_part *)grpc_op_alloc(op, state->part_count * sizeof(*state->parts));
    if (sizes == NULL || state->parts == NULL)
        return false;
    for (size_t i = 0; i < request->n_lite_topic_set; i++) {
        struct bytes name = bytes_from_text(request->lite_topic_set[i]);

        sizes[lite_queue_of(name, state->part_count)] += 1 + name.size_bytes;
    }
    for (uint32_t k = 0; k < state->part_count; k++) {
        void *space = grpc_op_alloc(op, LITE_SYNC_HEAD_BYTES + sizes[k]);

        if (space == NULL)
            return false;
        state->parts[k].request = writer_make(space, LITE_SYNC_HEAD_BYTES + sizes[k]);
        state->sync.home = (uint8_t)k;
        lite_sync_encode(&state->parts[k].request, &state->sync);
    }
    for (size_t i = 0; i < request->n_lite_topic_set; i++) {
        struct bytes name = bytes_from_text(request->lite_topic_set[i]);

        writer_blob(&state->parts[lite_queue_of(name, state->part_count)].request, name);
    }
    return true;
}

static void sync_on_topic(struct grpc_op *op, const struct view_topic *topic)
{
    struct sync_state *state = (struct sync_state *)op->state;
    const struct view_instance *instance = grpc_op_instance(op);
    bool is_complete = state->sync.action >= LITE_COMPLETE_ADD;

    if (!grpc_op_may_read(op, topic) || !check_type(op, topic))
        return;
    if (instance == NULL || instance->shard_count == 0) {
        grpc_op_fail(op, STATUS_UNAVAILABLE, ANSWER_SEND);
        return;
    }
    state->sync.topic = topic->id;
    state->part_count = instance->shard_count;
    if (!sync_cut(op, state))
        return;
    for (uint32_t k = 0; k < state->part_count; k++) {
        struct sync_part *part = &state->parts[k];

        if (!is_complete && part->request.used_bytes == LITE_SYNC_HEAD_BYTES)
            continue;
        part->ask = (struct ask_all){ .request = { .instance = instance->id,
                                          .shard = cluster_view_shard_number(
                                              topic, instance->shard_count, k),
                                          .verb = ASK_LITE_SYNC,
                                          .bytes = writer_slice(&part->request) },
            .until_ns = op->until_ns,
            .done = sync_on_part,
            .context = op };
        part->is_out = true;
        state->open_count++;
        ask_all_submit(op->node, &part->ask);
    }
    if (state->open_count > 0)
        grpc_op_hold(op);
    else
        grpc_op_answer_ok(op);
}

static void sync_on_group(struct grpc_op *op, const struct view_group *group)
{
    const PB(SyncLiteSubscriptionRequest) *request =
        (const PB(SyncLiteSubscriptionRequest) *)op->request;
    struct sync_state *state = (struct sync_state *)op->state;

    if (access_authorize(&op->grant, ACCESS_SESSION, NULL, group) != STATUS_OK) {
        grpc_op_refuse_with(op, CODE_FORBIDDEN, "group \"%s\" is not yours", group->name);
        return;
    }
    state->sync.group = group->id;
    state->sync.is_exclusive = group->is_lite_exclusive;
    grpc_op_topic(op, bytes_from_text(request->topic->name), sync_on_topic);
}

/* False: it is none that the protocol has. */
static bool sync_start(const PB(OffsetOption) * option, struct lite_sync *sync)
{
    int64_t value = 0;

    if (option == NULL)
        return true;
    if (option->offset_type_case == PB_ENUM(OFFSET_OPTION__OFFSET_TYPE_POLICY)) {
        static_assert((int)PB_ENUM(OFFSET_OPTION__POLICY__MAX) == (int)LITE_START_MAX, "");
        sync->start = (uint8_t)option->policy;
        return (unsigned)option->policy <= LITE_START_MAX;
    }
    if (option->offset_type_case == PB_ENUM(OFFSET_OPTION__OFFSET_TYPE_OFFSET)) {
        sync->start = LITE_START_OFFSET;
        value = option->offset;
    } else if (option->offset_type_case == PB_ENUM(OFFSET_OPTION__OFFSET_TYPE_TAIL_N)) {
        sync->start = LITE_START_TAIL;
        value = option->tail_n;
    } else if (option->offset_type_case == PB_ENUM(OFFSET_OPTION__OFFSET_TYPE_TIMESTAMP)) {
        sync->start = LITE_START_TIME;
        value = option->timestamp;
    }
    sync->start_value = (uint64_t)value;
    return value >= 0;
}

static bool sync_check(
    const PB(SyncLiteSubscriptionRequest) * request, struct lite_sync *sync, struct refusal *out)
{
    if (!grpc_check_topic(request->topic, out) || !grpc_check_group(request->group, out))
        return false;
    if ((unsigned)request->action > LITE_COMPLETE_REMOVE)
        return grpc_answer_refuse(
            out, CODE_BAD_REQUEST, "action %d is not known: 0 to 3", (int)request->action);
    if (request->n_lite_topic_set > LITE_CLIENT_MAX)
        return grpc_answer_refuse(out, CODE_LITE_SUBSCRIPTION_QUOTA_EXCEEDED,
            "%zu lite topics in one request: a client may subscribe to %u",
            request->n_lite_topic_set, LITE_CLIENT_MAX);
    sync->action = (uint8_t)request->action;
    return sync_start(request->offset_option, sync) ||
           grpc_answer_refuse(out, CODE_ILLEGAL_OFFSET,
               "the offset option is LAST, MIN, MAX, or a number that is not negative");
}

static void sync_run(struct grpc_op *op)
{
    const PB(SyncLiteSubscriptionRequest) *request =
        (const PB(SyncLiteSubscriptionRequest) *)op->request;
    struct sync_state *state = (struct sync_state *)grpc_op_alloc(op, sizeof(*state));
    struct refusal refusal;

    if (state == NULL)
        return;
    grpc_route_release_access_point(op);
    if (!sync_check(request, &state->sync, &refusal)) {
        grpc_op_refuse(op, &refusal);
        return;
    }
    for (size_t i = 0; i < request->n_lite_topic_set; i++) {
        if (!check_name(op, bytes_from_text(request->lite_topic_set[i])))
            return;
    }
    state->sync.client = renewal_client(op->grant.instance, bytes_from_text(op->client_id));
    op->state = state;
    grpc_op_group(op, bytes_from_text(request->group->name), sync_on_group);
}

static void sync_cancel(struct grpc_op *op)
{
    struct sync_state *state = (struct sync_state *)op->state;

    for (uint32_t k = 0; state != NULL && state->parts != NULL && k < state->part_count; k++) {
        if (state->parts[k].is_out)
            ask_all_cancel(&state->parts[k].ask);
    }
}

const struct grpc_op_rpc grpc_lite_sync_rpc = {
    .request = PB_DESCRIPTOR(sync_lite_subscription_request), .run = sync_run, .cancel = sync_cancel
};
