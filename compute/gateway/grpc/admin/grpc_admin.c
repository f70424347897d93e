/* See grpc_admin.h. */
#include "compute/gateway/grpc/admin/grpc_admin.h"

#include <apache/rocketmq/v2/admin.pb-c.h>
#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/text.h"
#include "compute/broker/origin.h"
#include "compute/broker/tenant.h"
#include "compute/broker/validate.h"
#include "compute/gateway/grpc/grpc_check.h"
#include "compute/gateway/grpc/grpc_fit.h"
#include "compute/broker/consume/unpack.h"
#include "compute/gateway/grpc/admin/grpc_admin_route.h"
#include "compute/admin/message_search.h"
#include "compute/quota/metering.h"

#define NS_PER_MS      UINT64_C(1000000)
#define SAMPLE_MS      1000u
#define PAGE_DEFAULT   32
#define SECONDS_MAX    INT64_C(253402300799) /* the end of the year 9999 */
#define ID_DRAWN_BYTES 16

/* ---- what all calls share -------------------------------------------------------------------- */

static bool may_name(struct grpc_op *op, PB(Resource) *const *group, PB(Resource) *const *topic)
{
    unsigned on_group = op->rpc == &grpc_admin_reset_rpc ? ACCESS_UPDATE : ACCESS_SUB | ACCESS_GET;
    unsigned on_topic = ACCESS_USE;

    if (op->rpc == &grpc_admin_send_rpc)
        on_topic = ACCESS_PUB;
    else if (op->rpc == &grpc_admin_query_rpc)
        on_topic = ACCESS_SUB; /* it returns messages */
    return (group == NULL || request_may(&op->base, on_group, ACCESS_GROUP, GRPC_NAME(*group))) &&
           (topic == NULL || request_may(&op->base, on_topic, ACCESS_TOPIC, GRPC_NAME(*topic)));
}

/* The credential alone says whose a request is. Another name is refused, be it an instance's or
 * not. */
bool grpc_admin_begin(struct grpc_op *op, const char *deployment, PB(Resource) *const *group,
    PB(Resource) *const *topic)
{
    const struct view_instance *instance = request_instance(&op->base);
    struct refusal refusal;

    if (instance == NULL)
        (void)refusal_set(&refusal, CODE_UNAUTHORIZED, "the instance was deleted");
    else if (deployment[0] != 0 && strcmp(deployment, instance->name) != 0)
        (void)refusal_set(&refusal, CODE_FORBIDDEN,
            "deployment_name: this access key is of instance \"%s\"; name that one, or none",
            instance->name);
    else if ((group == NULL || validate_group(GRPC_NAME(*group), &refusal)) &&
             (topic == NULL || validate_topic(GRPC_NAME(*topic), &refusal)))
        return may_name(op, group, topic);
    grpc_op_refuse(op, &refusal);
    return false;
}

void grpc_admin_fail(struct grpc_op *op, enum status status)
{
    if (status == STATUS_VERSION)
        request_refuse_with(&op->base, CODE_UNSUPPORTED,
            "this needs a later format of the cluster: tidectl cluster upgrade finalize");
    else if (status_class(status) == STATUS_CLASS_UNCERTAIN)
        request_refuse_with(
            &op->base, CODE_PROXY_TIMEOUT, "a shard has not answered in time: try again");
    else if (status == STATUS_TOO_LARGE)
        request_refuse_with(
            &op->base, CODE_PAYLOAD_TOO_LARGE, "the answer is too large: ask for less");
    else
        request_fail(
            &op->base, status == STATUS_NOT_FOUND ? STATUS_UNAVAILABLE : status, ANSWER_RECEIPT);
}

bool grpc_admin_time_ms(const Google__Protobuf__Timestamp *time, uint64_t *out)
{
    if (time == NULL || time->seconds < 0 || time->seconds > SECONDS_MAX || time->nanos < 0 ||
        time->nanos >= 1000000000)
        return false;
    *out = (uint64_t)time->seconds * 1000u + (uint64_t)time->nanos / NS_PER_MS;
    return true;
}

void grpc_admin_time(uint64_t time_ms, Google__Protobuf__Timestamp *out)
{
    *out = (Google__Protobuf__Timestamp)GOOGLE__PROTOBUF__TIMESTAMP__INIT;
    out->seconds = (int64_t)(time_ms / 1000);
    out->nanos = (int32_t)(time_ms % 1000 * NS_PER_MS);
}

/* ---- DescribeTopicStatus, GetTopicRoute ------------------------------------------------------ */

static void topic_on_topic(struct grpc_op *op, const struct view_topic *topic)
{
    PB(DescribeTopicStatusResponse) answer = PB_INIT(DESCRIBE_TOPIC_STATUS_RESPONSE);
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");
    Google__Protobuf__Timestamp created;

    grpc_admin_time(topic->created_ms, &created);
    answer.status = &ok;
    answer.topic_message_type = topic->type == META_TOPIC_MIXED
                                    ? PB_ENUM(MESSAGE_TYPE__MESSAGE_TYPE_UNSPECIFIED)
                                    : (Apache__Rocketmq__V2__MessageType)topic->type;
    answer.create_timestamp = &created;
    grpc_op_answer(op, &answer.base);
}

static void topic_run(struct grpc_op *op)
{
    const PB(DescribeTopicStatusRequest) *request =
        (const PB(DescribeTopicStatusRequest) *)op->request;

    if (grpc_admin_begin(op, request->deployment_name, NULL, &request->topic))
        grpc_op_topic(op, bytes_from_text(request->topic->name), topic_on_topic);
}

const struct grpc_op_rpc grpc_admin_topic_rpc = {
    .request = PB_DESCRIPTOR(describe_topic_status_request), .run = topic_run, .is_admin = true
};

static void route_on_topic(struct grpc_op *op, const struct view_topic *topic)
{
    PB(GetTopicRouteResponse) answer = PB_INIT(GET_TOPIC_ROUTE_RESPONSE);
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");
    const struct view_instance *instance = request_instance(&op->base);

    if (instance == NULL) {
        grpc_admin_fail(op, STATUS_UNAVAILABLE);
        return;
    }
    answer.status = &ok;
    answer.topic_route_data = grpc_admin_route(op->base.broker, instance, topic);
    grpc_op_answer(op, &answer.base);
    mem_free(op->base.broker->env->mem, answer.topic_route_data);
}

static void route_run(struct grpc_op *op)
{
    const PB(GetTopicRouteRequest) *request = (const PB(GetTopicRouteRequest) *)op->request;

    if (grpc_admin_begin(op, request->deployment_name, NULL, &request->topic))
        grpc_op_topic(op, bytes_from_text(request->topic->name), route_on_topic);
}

const struct grpc_op_rpc grpc_admin_route_rpc = {
    .request = PB_DESCRIPTOR(get_topic_route_request), .run = route_run, .is_admin = true
};

/* ---- GetProxyRuntimeStats: of this node, and of the caller's instance alone ------------------ */

struct stats {
    struct grpc_op *op;
    struct metering_totals before;
    uint64_t before_ns;
    struct env_timer timer;
    int64_t producer_count, consumer_count;
};

static void stats_visit(struct session *session, void *context)
{
    struct stats *stats = (struct stats *)context;

    if (session->instance.value != stats->op->base.grant.instance.value ||
        !session_is_connected(session))
        return;
    stats->producer_count += session->kind == SESSION_PRODUCER;
    stats->consumer_count += session->kind != SESSION_PRODUCER && session->kind != SESSION_UNKNOWN;
}

/* A count falls where a topic was deleted. */
static double stats_rate(uint64_t before, uint64_t after, uint64_t span_ns)
{
    return (double)(u64_max(after, before) - before) * 1e9 / (double)u64_max(span_ns, 1);
}

static void stats_on_timer(struct env_timer *timer)
{
    struct stats *stats = CONTAINER_OF(timer, struct stats, timer);
    struct grpc_op *op = stats->op;
    PB(GetProxyRuntimeStatsResponse) answer = PB_INIT(GET_PROXY_RUNTIME_STATS_RESPONSE);
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");
    struct metering_totals after =
        metering_totals(op->base.broker->metering, op->base.grant.instance);
    uint64_t span_ns = env_now_ns(op->base.broker->env) - stats->before_ns;

    session_each(op->base.broker->sessions, stats_visit, stats);
    answer.status = &ok;
    answer.proxy_name = (char *)(uintptr_t)op->base.broker->config->name;
    answer.version = (char *)(uintptr_t)TIDE_VERSION;
    answer.in_tps = stats_rate(stats->before.sent_count, after.sent_count, span_ns);
    answer.out_tps = stats_rate(stats->before.received_count, after.received_count, span_ns);
    answer.connections = (int64_t)op->base.tenant->used.connection_count;
    answer.producers = stats->producer_count;
    answer.consumers = stats->consumer_count;
    grpc_op_answer(op, &answer.base);
}

/* Rates are measured while the call waits, so that no message pays for them. */
static void stats_run(struct grpc_op *op)
{
    /* The figures are sums over all topics. */
    if (!request_may(&op->base, ACCESS_GET, ACCESS_TOPIC, BYTES_LITERAL("*")))
        return;
    struct stats *stats = (struct stats *)request_alloc(&op->base, sizeof(*stats));
    if (stats == NULL)
        return;
    op->base.state = stats;
    stats->op = op;
    stats->before = metering_totals(op->base.broker->metering, op->base.grant.instance);
    stats->before_ns = env_now_ns(op->base.broker->env);
    env_timer_start(op->base.broker->env, &stats->timer,
        u64_min(op->base.until_ns, stats->before_ns + SAMPLE_MS * NS_PER_MS), stats_on_timer);
}

static void stats_release(struct grpc_op *op)
{
    if (op->base.state != NULL)
        env_timer_stop(op->base.broker->env, &((struct stats *)op->base.state)->timer);
}

const struct grpc_op_rpc grpc_admin_stats_rpc = {
    .request = PB_DESCRIPTOR(get_proxy_runtime_stats_request),
    .run = stats_run,
    .release = stats_release,
    .is_admin = true,
};

/* ---- AdminSendMessage: it becomes a SendMessage ---------------------------------------------- */

struct sending {
    PB(SendMessageRequest) request;
    PB(Message) message, *list[1];
    PB(SystemProperties) system;
    char *keys[1];
    char id[2 + 2 * ID_DRAWN_BYTES + 1];
    PB(AdminSendMessageResponse) answer;
};

static const struct ProtobufCMessage *send_reword(
    struct grpc_op *op, const struct ProtobufCMessage *message)
{
    struct sending *sending = (struct sending *)(void *)op->request;

    sending->answer = (PB(AdminSendMessageResponse))PB_INIT(ADMIN_SEND_MESSAGE_RESPONSE);
    sending->answer.status = ((const PB(SendMessageResponse) *)message)->status;
    sending->answer.message_id = sending->system.message_id;
    return &sending->answer.base;
}

static void send_fill_system(
    struct grpc_op *op, const PB(AdminSendMessageRequest) * request, struct sending *sending)
{
    PB(SystemProperties) *system = &sending->system;
    const uint64_t drawn[] = { env_random(op->base.broker->env), env_random(op->base.broker->env) };

    static_assert(sizeof(drawn) == ID_DRAWN_BYTES, "it fits the id");
    *system = (PB(SystemProperties))PB_INIT(SYSTEM_PROPERTIES);
    if (request->system_properties != NULL)
        *system = *request->system_properties;
    if (request->tag[0] != 0) {
        system->has_tag_case = PB_ENUM(SYSTEM_PROPERTIES__HAS_TAG_TAG);
        system->tag = request->tag;
    }
    if (request->key[0] != 0) {
        sending->keys[0] = request->key;
        system->keys = sending->keys;
        system->n_keys = 1;
    }
    if (system->message_id[0] == 0) { /* of the length that clients make */
        memcpy(sending->id, "01", 2);
        text_hex(drawn, sizeof(drawn), true, sending->id + 2);
        system->message_id = sending->id;
    }
}

static void send_on_topic(struct grpc_op *op, const struct view_topic *topic)
{
    const PB(AdminSendMessageRequest) *request = (const PB(AdminSendMessageRequest) *)op->request;
    size_t count = request->n_user_properties;
    bool is_half = request->system_properties != NULL &&
                   request->system_properties->message_type == PB_ENUM(MESSAGE_TYPE__TRANSACTION);

    if (topic->type == META_TOPIC_TRANSACTION || (topic->type == META_TOPIC_MIXED && is_half)) {
        request_refuse_with(&op->base, CODE_UNSUPPORTED,
            "no producer would commit this message: use a producer for topic \"%s\"", topic->name);
        return;
    }
    struct sending *sending = (struct sending *)request_alloc(&op->base, sizeof(*sending));
    PB(Message__UserPropertiesEntry) *entries =
        (PB(Message__UserPropertiesEntry) *)request_alloc(&op->base, count * sizeof(*entries));
    PB(Message__UserPropertiesEntry) **list =
        (PB(Message__UserPropertiesEntry) **)request_alloc(&op->base, count * sizeof(*list));
    if (sending == NULL || entries == NULL || list == NULL)
        return;
    for (size_t i = 0; i < count; i++) {
        entries[i] = (PB(Message__UserPropertiesEntry))PB_INIT(MESSAGE__USER_PROPERTIES_ENTRY);
        entries[i].key = request->user_properties[i]->key;
        entries[i].value = request->user_properties[i]->value;
        list[i] = &entries[i];
    }
    send_fill_system(op, request, sending);
    sending->message = (PB(Message))PB_INIT(MESSAGE);
    sending->message.topic = request->topic;
    sending->message.system_properties = &sending->system;
    sending->message.user_properties = list;
    sending->message.n_user_properties = count;
    sending->message.body = request->body;
    sending->list[0] = &sending->message;
    sending->request = (PB(SendMessageRequest))PB_INIT(SEND_MESSAGE_REQUEST);
    sending->request.messages = sending->list;
    sending->request.n_messages = 1;
    op->request = &sending->request.base;
    op->reword = send_reword;
    op->rpc = &grpc_send_rpc;
    op->rpc->run(op);
}

static void send_run(struct grpc_op *op)
{
    const PB(AdminSendMessageRequest) *request = (const PB(AdminSendMessageRequest) *)op->request;

    if (grpc_admin_begin(op, request->deployment_name, NULL, &request->topic))
        grpc_op_topic(op, bytes_from_text(request->topic->name), send_on_topic);
}

const struct grpc_op_rpc grpc_admin_send_rpc = {
    .request = PB_DESCRIPTOR(admin_send_message_request), .run = send_run, .is_admin = true
};

/* ---- QueryMessage ---------------------------------------------------------------------------- */

struct query {
    struct message_search search;
    struct view_topic topic;
    struct layout layout;
};

/* With a broker the queue is one of that broker's, as in routes; else as messages name it. */
static bool query_wants(const PB(ListMessageRequest) * request, const struct query *query,
    const struct record_message *message)
{
    bool has_broker = request->broker_name[0] != 0;
    PB(Broker) broker = PB_INIT(BROKER);
    PB(MessageQueue) queue = PB_INIT(MESSAGE_QUEUE);

    broker.name = request->broker_name;
    queue.broker = &broker;
    if (has_broker &&
        grpc_check_shard_number(&queue) != layout_shard(query->layout, message->queue))
        return false;
    return request->has_queue_id_case == 0 ||
           (uint32_t)request->queue_id ==
               (has_broker ? layout_rank(query->layout, message->queue) : message->queue);
}

static void query_answer(struct grpc_op *op, struct query *query)
{
    const PB(ListMessageRequest) *request = (const PB(ListMessageRequest) *)op->request;
    PB(ListMessageResponse) answer = PB_INIT(LIST_MESSAGE_RESPONSE);
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");
    PB(Message) * list[MESSAGE_SEARCH_PAGE_MAX];
    const struct record_message *found[MESSAGE_SEARCH_PAGE_MAX];

    for (uint32_t i = 0; i < query->search.message_count; i++) {
        if (!query_wants(request, query, &query->search.messages[i]) ||
            origin_is_denied(&op->base, &query->search.messages[i]))
            continue;
        struct record_message readable = query->search.messages[i];
        unpack_now(op->base.broker, &op->base.arena, &readable);
        PB(Message) *message = grpc_messages_make(op, &op->base.arena, &readable);
        if (message == NULL) {
            grpc_admin_fail(op, STATUS_TOO_LARGE);
            return;
        }
        message->topic = request->topic;
        found[answer.n_messages] = &query->search.messages[i];
        list[answer.n_messages++] = message;
    }
    answer.status = &ok;
    answer.messages = list;
    answer.scroll_id = query->search.next;
    /* A page ends behind a large message. If that makes it too large for most gRPC libraries, the
     * search is repeated without it, and it comes first on the next page. */
    if (answer.n_messages > 1 && grpc_packed_bytes(&answer.base) > GRPC_FIT_FRAME_BYTES_MAX) {
        query->search.message_max = query->search.message_count - 1;
        request_hold(&op->base);
        message_search_submit(op->gateway->options.searcher, &query->search);
        return;
    }
    for (size_t i = 0; i < answer.n_messages; i++)
        metering_received(
            op->base.broker->metering, query->topic.id, (struct group_id){ 0 }, found[i], 1);
    grpc_op_answer(op, &answer.base);
}

static void query_on_done(struct message_search *search)
{
    struct grpc_op *op = (struct grpc_op *)search->context;

    if (!request_resume(&op->base))
        return;
    if (search->status == STATUS_THROTTLED)
        op->base.ceiling = CEILING_NONE;
    if (search->status == STATUS_OK)
        query_answer(op, (struct query *)op->base.state);
    else if (search->status == STATUS_INVALID)
        request_refuse_with(&op->base, CODE_BAD_REQUEST,
            "the id or the key is empty or too long, or scroll_id is not of this query");
    else if (search->status == STATUS_IN_USE)
        request_refuse_with(&op->base, CODE_TOO_MANY_REQUESTS,
            "an instance has %u searches at once at a node: try again when one has ended",
            MESSAGE_SEARCH_OPEN_MAX);
    else if (search->status == STATUS_THROTTLED)
        request_refuse_with(&op->base, CODE_TOO_MANY_REQUESTS,
            "throttled: the instance's receive quota gives %u units a second, and this page did "
            "not "
            "fit in time; ask for a smaller page, or with a longer deadline",
            search->refusal.limit);
    else
        grpc_admin_fail(op, search->status);
}

static void query_on_topic(struct grpc_op *op, const struct view_topic *topic)
{
    struct query *query = (struct query *)op->base.state;
    const struct view_instance *instance = request_instance(&op->base);

    if (!request_may_read(&op->base, topic))
        return;
    query->topic = *topic;
    query->layout = instance == NULL ? layout_make(1, 0, 0) : view_topic_layout(topic, instance);
    if (!request_keep_layout(&op->base, &query->layout))
        return;
    query->search.topic = topic->id;
    request_hold(&op->base);
    message_search_submit(op->gateway->options.searcher, &query->search);
}

static bool query_check(
    const PB(ListMessageRequest) * request, struct message_search *out, struct refusal *refusal)
{
    int32_t count = request->page_size > 0 ? request->page_size : PAGE_DEFAULT;

    if (request->search_key_case == PB_ENUM(LIST_MESSAGE_REQUEST__SEARCH_KEY_MESSAGE_ID))
        out->by = SEARCH_BY_ID;
    else if (request->search_key_case == PB_ENUM(LIST_MESSAGE_REQUEST__SEARCH_KEY_MESSAGE_KEY))
        out->by = SEARCH_BY_KEY;
    else if (request->search_key_case == PB_ENUM(LIST_MESSAGE_REQUEST__SEARCH_KEY__NOT_SET))
        out->by = SEARCH_BY_TIME;
    else
        return refusal_set(refusal, CODE_UNSUPPORTED,
            "messages are found by message_id, by message_key, or with neither by time");
    if (request->page_num > 1)
        return refusal_set(refusal, CODE_UNSUPPORTED,
            "pages have no numbers: give the scroll_id of the page before");
    if ((request->begin_timestamp != NULL &&
            !grpc_admin_time_ms(request->begin_timestamp, &out->from_ms)) ||
        (request->end_timestamp != NULL &&
            (!grpc_admin_time_ms(request->end_timestamp, &out->to_ms) ||
                out->to_ms < u64_max(out->from_ms, 1))))
        return refusal_set(refusal, CODE_BAD_REQUEST,
            "begin_timestamp and end_timestamp are times after 1970, in this order");
    if (request->max_message_nums > 0 &&
        (request->page_size <= 0 || request->max_message_nums < count))
        count = request->max_message_nums;
    if (out->by != SEARCH_BY_TIME)
        out->text =
            bytes_from_text(out->by == SEARCH_BY_ID ? request->message_id : request->message_key);
    out->message_max = (uint32_t)count;
    out->scroll = bytes_from_text(request->scroll_id);
    return true;
}

static void query_run(struct grpc_op *op)
{
    const PB(ListMessageRequest) *request = (const PB(ListMessageRequest) *)op->request;
    struct refusal refusal;

    if (!grpc_admin_begin(op, request->deployment_name, NULL, &request->topic))
        return;
    struct query *query = (struct query *)request_alloc(&op->base, sizeof(*query));
    if (query == NULL)
        return;
    op->base.state = query;
    query->search = (struct message_search){ .instance = op->base.grant.instance,
        .until_ns = op->base.until_ns,
        .done = query_on_done,
        .context = op };
    if (query_check(request, &query->search, &refusal))
        grpc_op_topic(op, bytes_from_text(request->topic->name), query_on_topic);
    else
        grpc_op_refuse(op, &refusal);
}

static void query_cancel(struct request *base)
{
    if (base->state != NULL)
        message_search_cancel(&((struct query *)base->state)->search);
}

const struct grpc_op_rpc grpc_admin_query_rpc = { .request = PB_DESCRIPTOR(list_message_request),
    .run = query_run,
    .cancel = query_cancel,
    .is_admin = true };

/* ---- what is not offered --------------------------------------------------------------------- */

static void delete_run(struct grpc_op *op)
{
    request_refuse_with(&op->base, CODE_UNSUPPORTED,
        "no subscription is stored: it ends with its consumers. ResetGroupOffset skips what waits, "
        "and `tidectl group delete` drops a group's offsets");
}

const struct grpc_op_rpc grpc_admin_delete_rpc = { .run = delete_run, .is_admin = true };

static void command_run(struct grpc_op *op)
{
    request_refuse_with(&op->base, CODE_UNSUPPORTED,
        "this server gives no commands to clients: look at the client's own process, and at "
        "`tidectl message story` for what became of a message");
}

const struct grpc_op_rpc grpc_admin_command_rpc = { .run = command_run, .is_admin = true };

void grpc_admin_on_log_level(
    struct grpc_call *call, UNUSED struct bytes message, UNUSED void *context)
{
    grpc_call_finish(call, GRPC_PERMISSION_DENIED,
        "a node's log is its operator's, and no tenant's: start it with --log-level");
}
