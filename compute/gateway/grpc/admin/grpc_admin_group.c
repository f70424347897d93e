/* The Admin service's calls about consumer groups, on compute/admin/group_admin.h. No subscription
 * is stored: a group subscribes to the topics that its members name, and to those in which it has a
 * position. */
#include <apache/rocketmq/v2/admin.pb-c.h>

#include "base/text.h"
#include "compute/gateway/grpc/admin/grpc_admin.h"
#include "compute/gateway/grpc/admin/grpc_admin_list.h"
#include "compute/gateway/grpc/grpc_check.h"
#include "compute/admin/group_admin.h"

#define WALK_GROUPS_MAX 256u /* that are asked for the subscriptions of a topic */
#define ITEMS_MAX       65536u
#define TURN_MS         1u /* between two steps of a list, so that other requests are served */

struct state {
    struct grpc_op *op;
    PB(Resource) *const *topics; /* that are asked for, borrowed from the request; none: all */
    size_t topic_count, checked_count;
    struct group_id group;
    PB(Resource) * group_name;
    void (*on_lag)(struct state *state, const struct group_lag *lag);
    void (*on_members)(struct state *state, const struct group_members *members);
    void (*on_walked)(struct state *state);
    struct group_id *walk; /* the groups that are asked, one after the other */
    uint32_t walk_count, walk_index;
    void **items; /* of the answer's list */
    size_t item_count, item_capacity;
    /* Of the calls that list subscriptions. */
    struct grpc_admin_list *list;
    struct arena kept; /* the members of the group that is listed */
    struct env_timer turn;
    bool is_group_listed;
    struct ask_all *asking; /* NULL: nothing to cancel */
    union {
        struct group_admin_lag lag;
        struct group_admin_members members;
        struct group_admin_reset reset;
        struct ask_all positions;
    };
};

/* ---- parts of answers: without memory the op is refused, and NULL is returned ---------------- */

/* Clients refuse a string that is not UTF-8, and a header of a member may be anything. */
static char *text_of(struct grpc_op *op, struct bytes text)
{
    char *copy = (char *)request_alloc(&op->base, text.size_bytes + 1);

    if (copy != NULL && text_is_utf8(text))
        (void)text_copy(copy, text.size_bytes + 1, text);
    return copy;
}

static PB(Resource) * resource_of(struct grpc_op *op, struct bytes name)
{
    PB(Resource) *resource = (PB(Resource) *)request_alloc(&op->base, sizeof(*resource));

    if (resource == NULL)
        return NULL;
    *resource = (PB(Resource))PB_INIT(RESOURCE);
    resource->name = text_of(op, name);
    return resource;
}

/* One more of the answer's list, zeroed. */
static void *item_add(struct state *state, size_t size_bytes)
{
    if (state->item_count == ITEMS_MAX) {
        grpc_admin_fail(state->op, STATUS_TOO_LARGE);
        return NULL;
    }
    if (state->item_count == state->item_capacity) {
        size_t capacity = 2 * state->item_capacity + 16;
        void **items = (void **)request_alloc(&state->op->base, capacity * sizeof(*items));

        if (items == NULL)
            return NULL;
        for (size_t i = 0; i < state->item_count; i++)
            items[i] = state->items[i];
        state->items = items;
        state->item_capacity = capacity;
    }
    void *item = request_alloc(&state->op->base, size_bytes);
    if (item != NULL)
        state->items[state->item_count++] = item;
    return item;
}

static bool is_asked_for(const struct state *state, struct bytes topic)
{
    bool is_named = state->topic_count == 0;

    for (size_t i = 0; i < state->topic_count; i++)
        is_named = is_named || bytes_equal_text(topic, state->topics[i]->name);
    return is_named && request_is_allowed(&state->op->base, ACCESS_USE, ACCESS_TOPIC, topic);
}

/* ---- the steps that all calls take ----------------------------------------------------------- */

static void lag_on_done(struct group_admin_lag *lag)
{
    struct state *state = (struct state *)lag->context;

    state->asking = NULL;
    if (!request_resume(&state->op->base))
        return;
    if (lag->status == STATUS_OK)
        state->on_lag(state, &lag->lag);
    else
        grpc_admin_fail(state->op, lag->status);
}

static void lag_ask(struct state *state)
{
    struct grpc_op *op = state->op;

    state->lag = (struct group_admin_lag){ .instance = op->base.grant.instance,
        .group = state->group,
        .until_ns = op->base.until_ns,
        .done = lag_on_done,
        .context = state };
    state->asking = &state->lag.ask;
    request_hold(&op->base);
    group_admin_lag_submit(op->gateway->options.group_admin, &state->lag);
}

/* A list that may lack some is not given as if it were whole. */
static void members_on_done(struct group_admin_members *members)
{
    struct state *state = (struct state *)members->context;
    struct grpc_op *op = state->op;

    if (!request_resume(&op->base))
        return;
    if (members->silent_count > 0 && *cluster_view_format(op->base.broker->view) < ASK_FORMAT)
        grpc_admin_fail(op, STATUS_VERSION);
    else if (members->silent_count > 0)
        request_refuse_with(&op->base, CODE_PROXY_TIMEOUT,
            "%u nodes have not told their clients in time: try again", members->silent_count);
    else if (members->members.is_cut)
        grpc_admin_fail(op, STATUS_TOO_LARGE);
    else
        state->on_members(state, &members->members);
}

static void members_ask(struct state *state)
{
    state->members = (struct group_admin_members){ .instance = state->op->base.grant.instance,
        .group = state->group,
        .keep_in = state->list != NULL ? &state->kept : NULL,
        .done = members_on_done,
        .context = state };
    request_hold(&state->op->base);
    group_admin_members_submit(state->op->gateway->options.group_admin, &state->members);
}

/* Asks the next group, or ends. A group that was deleted meanwhile is left out. */
static void walk_step(struct state *state)
{
    struct grpc_op *op = state->op;
    const struct view_group *group = NULL;

    while (group == NULL && state->walk_index < state->walk_count)
        group = cluster_view_group_by_id(op->base.broker->view, state->walk[state->walk_index++]);
    if (op->is_answered)
        return;
    if (group == NULL) {
        state->on_walked(state);
        return;
    }
    state->group = group->id;
    state->group_name = resource_of(op, bytes_from_text(group->name));
    if (state->on_members != NULL)
        members_ask(state);
    else
        lag_ask(state);
}

static void walk_visit(const struct view_group *group, void *context)
{
    struct state *state = (struct state *)context;

    if (!request_is_allowed(
            &state->op->base, ACCESS_SUB | ACCESS_GET, ACCESS_GROUP, bytes_from_text(group->name)))
        return;
    if (state->walk_count++ < WALK_GROUPS_MAX)
        state->walk[state->walk_count - 1] = group->id;
}

/* Each topic that is named has to be there. */
static void on_topic(struct grpc_op *op, UNUSED const struct view_topic *topic)
{
    struct state *state = (struct state *)op->base.state;

    for (; state->checked_count < state->topic_count; state->checked_count++) {
        struct bytes name = bytes_from_text(state->topics[state->checked_count]->name);

        if (cluster_view_topic(op->base.broker->view, op->base.grant.instance, name) == NULL) {
            grpc_op_topic(op, name, on_topic);
            return;
        }
    }
    if (state->walk_count == 0)
        cluster_view_each_group(op->base.broker->view, op->base.grant.instance, walk_visit, state);
    if (state->walk_count <= WALK_GROUPS_MAX)
        walk_step(state);
    else
        request_refuse_with(&op->base, CODE_BAD_REQUEST,
            "the instance has more than %u groups: name the group, too", WALK_GROUPS_MAX);
}

static void on_group(struct grpc_op *op, const struct view_group *group)
{
    struct state *state = (struct state *)op->base.state;

    state->walk[state->walk_count++] = group->id;
    on_topic(op, NULL);
}

/* `wish` has the topics and the steps. Without `group` all of the instance are asked. */
static void begin(struct grpc_op *op, const char *deployment, PB(Resource) *const *group,
    const struct state *wish)
{
    bool is_good = grpc_admin_begin(op, deployment, group, NULL);

    if (is_good && wish->topic_count > WALK_GROUPS_MAX) {
        request_refuse_with(
            &op->base, CODE_BAD_REQUEST, "name %u topics at most, or none", WALK_GROUPS_MAX);
        return;
    }
    for (size_t i = 0; is_good && i < wish->topic_count; i++)
        is_good = grpc_admin_begin(op, "", NULL, &wish->topics[i]);
    struct state *state = is_good ? (struct state *)request_alloc(&op->base, sizeof(*state)) : NULL;
    if (state == NULL)
        return;
    *state = *wish;
    state->op = op;
    state->walk =
        (struct group_id *)request_alloc(&op->base, WALK_GROUPS_MAX * sizeof(*state->walk));
    op->base.state = state;
    if (op->rpc == &grpc_admin_list_rpc || op->rpc == &grpc_admin_describe_rpc)
        state->list = grpc_admin_list_create(op, wish->topic_count > 0 ? wish->topics[0] : NULL,
            op->rpc == &grpc_admin_describe_rpc);
    if (state->walk != NULL && group != NULL)
        grpc_op_group(op, bytes_from_text((*group)->name), on_group);
    else if (state->walk != NULL)
        on_topic(op, NULL);
}

static void cancel(struct request *base)
{
    struct state *state = (struct state *)base->state;

    if (state != NULL && state->asking != NULL)
        ask_all_cancel(state->asking);
}

static void release(struct grpc_op *op)
{
    struct state *state = (struct state *)op->base.state;

    if (state == NULL || state->list == NULL)
        return;
    env_timer_stop(op->gateway->env, &state->turn);
    grpc_admin_list_destroy(state->list);
    arena_deinit(&state->kept);
}

static bool refuses_lite(struct grpc_op *op, const char *lite_topic)
{
    if (lite_topic[0] != 0)
        request_refuse_with(&op->base, CODE_UNSUPPORTED,
            "groups are told of by topic, not by lite topic: leave that field empty");
    return lite_topic[0] != 0;
}

/* NULL: it is gone, or not asked for. */
static const struct view_topic *topic_of(const struct state *state, const struct group_queue *queue)
{
    const struct view_topic *topic =
        cluster_view_topic_by_id(state->op->base.broker->view, queue->topic);

    return topic != NULL && is_asked_for(state, bytes_from_text(topic->name)) ? topic : NULL;
}

#define RPC(name, function)                                                                        \
    { .request = PB_DESCRIPTOR(name),                                                              \
        .run = (function),                                                                         \
        .cancel = cancel,                                                                          \
        .release = release,                                                                        \
        .is_admin = true }

/* ---- DescribeGroupAccumulation --------------------------------------------------------------- */

struct accumulation {
    PB(DescribeGroupAccumulationResponse__TopicAccumulationEntry) entry;
    PB(DescribeGroupAccumulationResponse__GroupAccumulation) figures;
    Google__Protobuf__Duration delay;
    struct group_queue sum;
};

static void accumulation_finish(struct accumulation *to)
{
    char *key = to->entry.key;

    to->delay = (Google__Protobuf__Duration)GOOGLE__PROTOBUF__DURATION__INIT;
    to->delay.seconds = (int64_t)(to->sum.ready_ms / 1000);
    to->delay.nanos = (int32_t)(to->sum.ready_ms % 1000 * 1000000);
    to->figures = (PB(DescribeGroupAccumulationResponse__GroupAccumulation))PB_INIT(
        DESCRIBE_GROUP_ACCUMULATION_RESPONSE__GROUP_ACCUMULATION);
    to->figures.inflight_messages = (int64_t)to->sum.inflight;
    to->figures.ready_messages = (int64_t)to->sum.ready;
    to->figures.accumulation = (int64_t)group_queue_lag(&to->sum);
    to->figures.deliver_delay_time = &to->delay;
    to->entry = (PB(DescribeGroupAccumulationResponse__TopicAccumulationEntry))PB_INIT(
        DESCRIBE_GROUP_ACCUMULATION_RESPONSE__TOPIC_ACCUMULATION_ENTRY);
    to->entry.key = key;
    to->entry.value = &to->figures;
}

static void accumulation_on_lag(struct state *state, const struct group_lag *lag)
{
    PB(DescribeGroupAccumulationResponse) answer = PB_INIT(DESCRIBE_GROUP_ACCUMULATION_RESPONSE);
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");
    struct accumulation all = { .sum = { .queue = 0 } }, *one = NULL;

    for (uint32_t i = 0; i < lag->count; i++) {
        const struct view_topic *topic = topic_of(state, &lag->queues[i]);

        if (topic == NULL)
            continue;
        if (one == NULL || one->sum.topic.value != topic->id.value) {
            one = (struct accumulation *)item_add(state, sizeof(*one));
            if (one == NULL)
                return;
            one->sum.topic = topic->id;
            one->entry.key = text_of(state->op, bytes_from_text(topic->name));
        }
        group_queue_add(&one->sum, &lag->queues[i]);
        group_queue_add(&all.sum, &lag->queues[i]);
    }
    for (size_t i = 0; i < state->item_count; i++)
        accumulation_finish((struct accumulation *)state->items[i]);
    accumulation_finish(&all);
    answer.status = &ok;
    answer.accumulation = &all.figures;
    answer.topic_accumulation =
        (PB(DescribeGroupAccumulationResponse__TopicAccumulationEntry) **)state->items;
    answer.n_topic_accumulation = state->item_count;
    grpc_op_answer(state->op, &answer.base);
}

/* Of the calls that answer for their one group by themselves. */
static void on_group_gone(struct state *state)
{
    request_refuse_with(&state->op->base, CODE_CONSUMER_GROUP_NOT_FOUND, "the group was deleted");
}

static void accumulation_run(struct grpc_op *op)
{
    const PB(DescribeGroupAccumulationRequest) *request =
        (const PB(DescribeGroupAccumulationRequest) *)op->request;

    if (!refuses_lite(op, request->lite_topic))
        begin(op, request->deployment_name, &request->group,
            &(struct state){ .topics = request->topics,
                .topic_count = request->n_topics,
                .on_lag = accumulation_on_lag,
                .on_walked = on_group_gone });
}

const struct grpc_op_rpc grpc_admin_lag_rpc =
    RPC(describe_group_accumulation_request, accumulation_run);

/* ---- QueryTimeSpan --------------------------------------------------------------------------- */

struct span {
    PB(QueryTimeSpanResponse__QueueTimeSpan) span;
    PB(MessageQueue) queue;
    PB(Broker) broker;
    char name[80];
};

static void span_add(struct state *state, const struct view_instance *instance,
    const struct view_topic *topic, const struct group_queue *queue)
{
    struct span *to = (struct span *)item_add(state, sizeof(*to));
    uint64_t now_ms = cluster_view_time_ms(state->op->base.broker->view);
    uint64_t oldest_ms = u64_max(now_ms - u64_min(now_ms, queue->lag_ms), queue->first_time_ms);

    if (to == NULL)
        return;
    (void)text_format(to->name, sizeof(to->name), "%.64s-s%u", instance->name,
        view_topic_shard(topic, instance, (uint32_t)queue->queue));
    to->broker = (PB(Broker))PB_INIT(BROKER);
    to->broker.name = to->name;
    to->queue = (PB(MessageQueue))PB_INIT(MESSAGE_QUEUE);
    to->queue.topic = resource_of(state->op, bytes_from_text(topic->name));
    to->queue.id = (int32_t)layout_rank(view_topic_layout(topic, instance), (uint32_t)queue->queue);
    to->queue.broker = &to->broker;
    to->span = (PB(QueryTimeSpanResponse__QueueTimeSpan))PB_INIT(
        QUERY_TIME_SPAN_RESPONSE__QUEUE_TIME_SPAN);
    to->span.message_queue = &to->queue;
    to->span.min_timestamp = (int64_t)queue->first_time_ms;
    to->span.max_timestamp = (int64_t)queue->last_time_ms;
    to->span.consume_timestamp = (int64_t)u64_min(oldest_ms, queue->last_time_ms);
    to->span.delay_time_ms = (int64_t)queue->lag_ms;
}

static void span_on_lag(struct state *state, const struct group_lag *lag)
{
    PB(QueryTimeSpanResponse) answer = PB_INIT(QUERY_TIME_SPAN_RESPONSE);
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");
    const struct view_instance *instance = request_instance(&state->op->base);

    for (uint32_t i = 0; i < lag->count && instance != NULL && !state->op->is_answered; i++) {
        const struct view_topic *topic = topic_of(state, &lag->queues[i]);

        /* Lite topics and resent messages are in no queue of a route. */
        if (topic != NULL && lag->queues[i].queue < QUEUES_MAX)
            span_add(state, instance, topic, &lag->queues[i]);
    }
    answer.status = &ok;
    answer.queue_time_span_list = (PB(QueryTimeSpanResponse__QueueTimeSpan) **)state->items;
    answer.n_queue_time_span_list = state->item_count;
    grpc_op_answer(state->op, &answer.base);
}

static void span_run(struct grpc_op *op)
{
    const PB(QueryTimeSpanRequest) *request = (const PB(QueryTimeSpanRequest) *)op->request;

    begin(op, request->deployment_name, &request->group,
        &(struct state){ .topics = request->topics,
            .topic_count = request->n_topics,
            .on_lag = span_on_lag,
            .on_walked = on_group_gone });
}

const struct grpc_op_rpc grpc_admin_span_rpc = RPC(query_time_span_request, span_run);

/* ---- ListConsumerConnection, GetConsumerRunningInfo ------------------------------------------ */

static bool member_subscribes(const struct state *state, const struct group_member *member)
{
    struct reader in = { member->subscriptions };
    struct group_subscription subscription;
    bool is_wanted = state->topic_count == 0;

    while (!is_wanted && group_subscription_next(&in, &subscription) == STATUS_OK)
        is_wanted = is_asked_for(state, subscription.topic);
    return is_wanted;
}

static void filter_fill(
    struct grpc_op *op, const struct group_subscription *subscription, PB(FilterExpression) * to)
{
    *to = (PB(FilterExpression))PB_INIT(FILTER_EXPRESSION);
    to->type = subscription->is_sql ? PB_ENUM(FILTER_TYPE__SQL) : PB_ENUM(FILTER_TYPE__TAG);
    to->expression = text_of(op, subscription->expression);
}

static void connections_on_members(struct state *state, const struct group_members *members)
{
    PB(ListConsumerConnectionResponse) answer = PB_INIT(LIST_CONSUMER_CONNECTION_RESPONSE);
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");

    for (uint32_t i = 0; i < members->count; i++) {
        if (!member_subscribes(state, &members->members[i]))
            continue;
        PB(ClientInfo) *client = (PB(ClientInfo) *)item_add(state, sizeof(*client));
        if (client == NULL)
            return;
        if (!grpc_admin_list_client(&state->op->base.arena, &members->members[i], client)) {
            grpc_admin_fail(state->op, STATUS_TOO_LARGE);
            return;
        }
    }
    answer.status = &ok;
    answer.client_info = (PB(ClientInfo) **)state->items;
    answer.n_client_info = state->item_count;
    grpc_op_answer(state->op, &answer.base);
}

static void connections_run(struct grpc_op *op)
{
    const PB(ListConsumerConnectionRequest) *request =
        (const PB(ListConsumerConnectionRequest) *)op->request;

    if (!refuses_lite(op, request->litetopic))
        begin(op, request->deployment_name, &request->group,
            &(struct state){ .topics = &request->topic,
                .topic_count = request->topic != NULL,
                .on_members = connections_on_members,
                .on_walked = on_group_gone });
}

const struct grpc_op_rpc grpc_admin_connections_rpc =
    RPC(list_consumer_connection_request, connections_run);

struct running_subscription {
    PB(ConsumerRunningInfo__SubscriptionsEntry) entry;
    PB(FilterExpression) filter;
};

/* What the server knows of it. A client of this protocol tells nothing of its caches. */
static void running_answer(struct state *state, const struct group_member *member)
{
    PB(GetConsumerRunningInfoResponse) answer = PB_INIT(GET_CONSUMER_RUNNING_INFO_RESPONSE);
    PB(ConsumerRunningInfo) info = PB_INIT(CONSUMER_RUNNING_INFO);
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");
    const struct bytes pairs[][2] = {
        { BYTES_LITERAL("address"), member->address },
        { BYTES_LITERAL("hostname"), member->hostname },
        { BYTES_LITERAL("language"), member->language },
        { BYTES_LITERAL("version"), member->version },
    };
    PB(ConsumerRunningInfo__PropertiesEntry) entries[ARRAY_COUNT(pairs)], *list[ARRAY_COUNT(pairs)];
    struct reader in = { member->subscriptions };
    struct group_subscription subscription;

    for (unsigned i = 0; i < ARRAY_COUNT(pairs); i++) {
        entries[i] = (PB(ConsumerRunningInfo__PropertiesEntry))PB_INIT(
            CONSUMER_RUNNING_INFO__PROPERTIES_ENTRY);
        entries[i].key = text_of(state->op, pairs[i][0]);
        entries[i].value = text_of(state->op, pairs[i][1]);
        list[i] = &entries[i];
    }
    while (group_subscription_next(&in, &subscription) == STATUS_OK) {
        if (!is_asked_for(state, subscription.topic))
            continue;
        struct running_subscription *to =
            (struct running_subscription *)item_add(state, sizeof(*to));
        if (to == NULL)
            return;
        filter_fill(state->op, &subscription, &to->filter);
        to->entry = (PB(ConsumerRunningInfo__SubscriptionsEntry))PB_INIT(
            CONSUMER_RUNNING_INFO__SUBSCRIPTIONS_ENTRY);
        to->entry.key = text_of(state->op, subscription.topic);
        to->entry.value = &to->filter;
    }
    info.properties = list;
    info.n_properties = ARRAY_COUNT(pairs);
    info.subscriptions = (PB(ConsumerRunningInfo__SubscriptionsEntry) **)state->items;
    info.n_subscriptions = state->item_count;
    answer.status = &ok;
    answer.consumer_running_info = &info;
    grpc_op_answer(state->op, &answer.base);
}

static void running_on_members(struct state *state, const struct group_members *members)
{
    const char *id = ((const PB(GetConsumerRunningInfoRequest) *)state->op->request)->client_id;

    for (uint32_t i = 0; i < members->count; i++) {
        if (bytes_equal_text(members->members[i].client_id, id)) {
            running_answer(state, &members->members[i]);
            return;
        }
    }
    request_refuse_with(&state->op->base, CODE_NOT_FOUND,
        "the group has no consumer with this client_id: ListConsumerConnection names them");
}

static void running_run(struct grpc_op *op)
{
    const PB(GetConsumerRunningInfoRequest) *request =
        (const PB(GetConsumerRunningInfoRequest) *)op->request;

    begin(op, request->deployment_name, &request->group,
        &(struct state){ .on_members = running_on_members, .on_walked = on_group_gone });
}

const struct grpc_op_rpc grpc_admin_running_rpc =
    RPC(get_consumer_running_info_request, running_run);

/* ---- ListSubscription, DescribeSubscription -------------------------------------------------- */

/* Nothing holds the op meanwhile: if its call ends, release() stops the timer. */
static void list_on_turn(struct env_timer *timer)
{
    struct state *state = CONTAINER_OF(timer, struct state, turn);

    if (state->op->is_answered)
        return;
    if (state->is_group_listed) {
        arena_deinit(&state->kept);
        walk_step(state);
        return;
    }
    enum status status = grpc_admin_list_step(state->list);
    state->is_group_listed = status == STATUS_OK;
    if (status == STATUS_OK || status == STATUS_AGAIN)
        env_timer_after_ms(state->op->gateway->env, timer, TURN_MS, list_on_turn);
    else
        grpc_admin_fail(state->op, status);
}

static void list_on_positions(struct ask_all *ask)
{
    struct state *state = (struct state *)ask->context;

    state->asking = NULL;
    if (!request_resume(&state->op->base))
        return;
    enum status status = grpc_admin_list_positions(state->list, ask);
    if (status == STATUS_OK)
        env_timer_after_ms(state->op->gateway->env, &state->turn, TURN_MS, list_on_turn);
    else
        grpc_admin_fail(state->op, status);
}

static void list_on_members(struct state *state, const struct group_members *members)
{
    struct grpc_op *op = state->op;

    grpc_admin_list_group(state->list, state->group_name, members);
    state->is_group_listed = false;
    if (op->rpc == &grpc_admin_describe_rpc) {
        env_timer_after_ms(op->gateway->env, &state->turn, TURN_MS, list_on_turn);
        return;
    }
    state->positions =
        (struct ask_all){ .request = { .instance = op->base.grant.instance,
                              .shard = ASK_EVERY_SHARD,
                              .verb = ASK_GROUP_LAG,
                              .bytes = bytes_make(&state->group, sizeof(state->group)) },
            .until_ns = op->base.until_ns,
            .done = list_on_positions,
            .context = state };
    state->asking = &state->positions;
    request_hold(&op->base);
    ask_all_submit(op->base.broker->asker, &state->positions);
}

static void list_on_walked(struct state *state)
{
    grpc_op_answer_packed(state->op, grpc_admin_list_answer(state->list));
}

static void list_begin(struct grpc_op *op, const char *deployment, PB(Resource) *const *topic,
    PB(Resource) *const *group)
{
    if (*topic == NULL && *group == NULL) {
        request_refuse_with(&op->base, CODE_BAD_REQUEST, "name a topic, a group, or both");
        return;
    }
    begin(op, deployment, *group != NULL ? group : NULL,
        &(struct state){ .topics = topic,
            .topic_count = *topic != NULL,
            .on_members = list_on_members,
            .on_walked = list_on_walked });
}

static void list_run(struct grpc_op *op)
{
    const PB(ListSubscriptionRequest) *request = (const PB(ListSubscriptionRequest) *)op->request;

    list_begin(op, request->deployment_name, &request->topic, &request->group);
}

const struct grpc_op_rpc grpc_admin_list_rpc = RPC(list_subscription_request, list_run);

static void describe_run(struct grpc_op *op)
{
    const PB(DescribeSubscriptionRequest) *request =
        (const PB(DescribeSubscriptionRequest) *)op->request;

    list_begin(op, request->deployment_name, &request->topic, &request->group);
}

const struct grpc_op_rpc grpc_admin_describe_rpc = RPC(describe_subscription_request, describe_run);

/* ---- ResetGroupOffset ------------------------------------------------------------------------ */

static void reset_on_done(struct group_admin_reset *reset)
{
    struct state *state = (struct state *)reset->context;

    state->asking = NULL;
    if (!request_resume(&state->op->base))
        return;
    if (reset->status == STATUS_OK)
        grpc_op_answer_ok(&state->op->base);
    else if (reset->status == STATUS_VERSION)
        grpc_admin_fail(state->op, reset->status);
    else
        request_refuse_with(&state->op->base, CODE_INTERNAL_SERVER_ERROR,
            "not all shards have confirmed it (%s); some may have done it: ask again",
            status_text(reset->status));
}

static void reset_on_topic(struct grpc_op *op, const struct view_topic *topic)
{
    struct state *state = (struct state *)op->base.state;
    const struct view_group *group = cluster_view_group_by_id(op->base.broker->view, state->group);

    if (group == NULL) {
        on_group_gone(state);
        return;
    }
    /* The lookups may have waited. Only a user that exists has this right. */
    if (!request_may(&op->base, ACCESS_UPDATE, ACCESS_GROUP, bytes_from_text(group->name)))
        return;
    state->reset.group = group;
    state->reset.topic = topic;
    state->reset.user = request_user(&op->base)->access_key;
    state->asking = &state->reset.ask;
    request_hold(&op->base);
    group_admin_reset_submit(op->gateway->options.group_admin, &state->reset);
}

static void reset_on_group(struct grpc_op *op, const struct view_group *group)
{
    const PB(ResetGroupOffsetRequest) *request = (const PB(ResetGroupOffsetRequest) *)op->request;

    ((struct state *)op->base.state)->group = group->id;
    grpc_op_topic(op, bytes_from_text(request->topic->name), reset_on_topic);
}

static void reset_run(struct grpc_op *op)
{
    const PB(ResetGroupOffsetRequest) *request = (const PB(ResetGroupOffsetRequest) *)op->request;
    uint64_t time_ms;

    if (!grpc_admin_time_ms(request->reset_timestamp, &time_ms)) {
        request_refuse_with(
            &op->base, CODE_BAD_REQUEST, "reset_timestamp is missing, or before 1970");
        return;
    }
    if (!grpc_admin_begin(op, request->deployment_name, &request->group, &request->topic))
        return;
    struct state *state = (struct state *)request_alloc(&op->base, sizeof(*state));
    if (state == NULL)
        return;
    op->base.state = state;
    state->op = op;
    state->reset =
        (struct group_admin_reset){ .to = time_ms == 0 ? GROUP_TO_EARLIEST : GROUP_TO_TIME,
            .time_ms = time_ms,
            .until_ns = op->base.until_ns,
            .done = reset_on_done,
            .context = state };
    grpc_op_group(op, bytes_from_text(request->group->name), reset_on_group);
}

const struct grpc_op_rpc grpc_admin_reset_rpc = RPC(reset_group_offset_request, reset_run);
