/* The calls with which programs that were written for Apache RocketMQ make topics and groups.
 * All act in the instance of who has signed.
 *
 *   105  GET_ROUTEINFO_BY_TOPIC               a topic's brokers, or all of them
 *   106  GET_BROKER_CLUSTER_INFO              the cluster and its brokers
 *   202  GET_TOPIC_STATS_INFO                 a topic's queues with their offsets
 *   351  GET_TOPIC_CONFIG                     its settings: from 5.0 on Java asks with each 202
 *    17  UPDATE_AND_CREATE_TOPIC              for admin users: a metadata command in their name,
 *   200  UPDATE_AND_CREATE_SUBSCRIPTIONGROUP  see meta/state/fsm_admin.c
 *
 * A program makes its call at each broker. The second finds what the first has made. */
#include "base/assert.h"
#include "base/text.h"
#include "compute/gateway/remoting/remoting_op.h"
#include "compute/gateway/remoting/remoting_route.h"
#include "compute/gateway/remoting/admin/remoting_wish.h"
#include "compute/router/ask_all.h"
#include "compute/broker/validate.h"
#include "net/json.h"
#include "net/rpc/meta_client.h"

#define ROUTE_BYTES_PER_SHARD 1024u
#define STATS_BYTES_PER_QUEUE 448u

#define TEXT(slice) (int)u64_min((slice).size_bytes, NAME_BYTES_MAX), (const char *)(slice).base

/* NULL: the op was refused, or `again` runs when it is known whether the topic is there. */
static const struct view_topic *topic_of(
    struct remoting_op *op, const struct view_instance *instance, remoting_op_next again)
{
    struct bytes name = remoting_frame_field(&op->frame, "topic");
    const struct view_topic *topic = cluster_view_topic(op->base.broker->view, instance->id, name);

    if (topic == NULL && !op->base.is_confirmed)
        remoting_op_confirm(op, again);
    else if (topic == NULL)
        remoting_op_refuse(op, REMOTING_TOPIC_NOT_EXIST,
            "topic \"%.*s\" does not exist in instance \"%s\"", TEXT(name), instance->name);
    return topic;
}

void remoting_admin_topic_config(struct remoting_op *op)
{
    const struct view_instance *instance = remoting_op_instance(op);
    const struct view_topic *topic =
        instance == NULL ? NULL : topic_of(op, instance, remoting_admin_topic_config);

    if (topic == NULL)
        return;
    struct json_value *config = json_make_object(), *attributes = json_make_object();
    json_put_u64(config, "perm", remoting_route_permission(topic->permission));
    json_put_u64(config, "readQueueNums", topic->queue_count);
    json_put_u64(config, "topicSysFlag", 0);
    json_put_u64(config, "writeQueueNums", topic->queue_count);
    json_put_text(attributes, "message.type", validate_type_name(topic->type));
    json_put(config, "attributes", attributes);
    json_put_text(config, "topicName", topic->name);
    remoting_op_answer_json(op, config);
}

/* ---- a topic's offsets ----------------------------------------------------------------------- */

struct stats {
    struct remoting_op *op;
    struct view_topic topic; /* as it was when it was asked for */
    uint32_t shard_count;
    char instance[NAME_BYTES_MAX + 1];
    uint8_t request[sizeof(uint64_t)];
    struct ask_all ask;
};

struct stats_queue {
    uint64_t first, next;
};

/* A queue that no shard names has never had a message. */
static MUST_USE enum status stats_gather(const struct stats *stats, struct stats_queue *out)
{
    TRY(ask_all_status(&stats->ask));
    for (uint32_t i = 0; i < stats->ask.answer_count; i++) {
        struct reader in = { stats->ask.answers[i].bytes };

        while (reader_left(&in) > 0) {
            struct stats_queue offsets;
            uint32_t queue;

            TRY(reader_u32_le(&in, &queue));
            TRY(reader_u64_le(&in, &offsets.first));
            TRY(reader_u64_le(&in, &offsets.next));
            if (queue < stats->topic.queue_count)
                out[queue] = offsets;
        }
    }
    return STATUS_OK;
}

/* The keys of this table are objects, as fastjson writes them: no library of JSON does. Names have
 * nothing in them that needs an escape. */
static char *stats_print(const struct stats *stats, const struct stats_queue *queues)
{
    const struct view_topic *topic = &stats->topic;
    size_t size_bytes = ((size_t)topic->queue_count + 1) * STATS_BYTES_PER_QUEUE;
    char *text = (char *)mem_alloc(stats->op->base.broker->env->mem, size_bytes + 1);
    bool fits = text_format(text, size_bytes, "{\"offsetTable\":{");
    size_t used_bytes = strlen(text);

    for (uint32_t i = 0; i < topic->queue_count; i++) {
        fits &= text_format(text + used_bytes, size_bytes - used_bytes,
            "%s{\"brokerName\":\"%.64s\",\"queueId\":%u,\"topic\":\"%.160s\"}:"
            "{\"lastUpdateTimestamp\":0,\"maxOffset\":%llu,\"minOffset\":%llu}",
            i == 0 ? "" : ",", stats->instance, i, topic->name, (unsigned long long)queues[i].next,
            (unsigned long long)queues[i].first);
        used_bytes += strlen(text + used_bytes);
    }
    fits &= text_format(text + used_bytes, size_bytes - used_bytes, "}}");
    ASSERT(fits);
    return text;
}

static void stats_on_answers(struct ask_all *ask)
{
    struct stats *stats = CONTAINER_OF(ask, struct stats, ask);
    struct remoting_op *op = stats->op;
    struct mem *mem = op->base.broker->env->mem;
    struct stats_queue *queues =
        (struct stats_queue *)mem_alloc(mem, stats->topic.queue_count * sizeof(*queues));
    enum status status = stats_gather(stats, queues);

    char *text = status == STATUS_OK ? stats_print(stats, queues) : NULL;

    if (!request_resume(&op->base))
        (void)0;
    else if (status == STATUS_OK)
        remoting_op_answer_body(op, bytes_from_text(text));
    else if (status == STATUS_VERSION)
        remoting_op_refuse(op, REMOTING_SYSTEM_ERROR,
            "this needs a later format of the cluster: tidectl cluster upgrade finalize");
    else
        remoting_op_refuse(op, REMOTING_SYSTEM_BUSY, "a shard does not answer (%s): try again",
            status_text(status));
    mem_free(mem, text);
    mem_free(mem, queues);
}

/* The request names no broker, and each has the same address: the answer has all queues. */
void remoting_admin_topic_stats(struct remoting_op *op)
{
    const struct view_instance *instance = remoting_op_instance(op);
    const struct view_topic *topic =
        instance == NULL ? NULL : topic_of(op, instance, remoting_admin_topic_stats);

    if (topic == NULL ||
        !remoting_op_reserve(op, (size_t)topic->queue_count * STATS_BYTES_PER_QUEUE +
                                     (size_t)instance->shard_count * ROUTE_BYTES_PER_SHARD))
        return;
    struct stats *stats = (struct stats *)request_alloc(&op->base, sizeof(*stats));
    if (stats == NULL)
        return;
    struct writer request = writer_make(stats->request, sizeof(stats->request));
    writer_u64_le(&request, topic->id.value);
    stats->op = op;
    stats->topic = *topic;
    stats->shard_count = instance->shard_count;
    (void)text_copy(
        stats->instance, sizeof(stats->instance), bytes_from_text(instance->broker_name));
    stats->ask = (struct ask_all){ .request = { .instance = instance->id,
                                       .shard = ASK_EVERY_SHARD,
                                       .verb = ASK_QUEUES,
                                       .bytes = writer_slice(&request) },
        .until_ns = op->base.until_ns,
        .done = stats_on_answers };
    request_hold(&op->base);
    ask_all_submit(op->base.broker->asker, &stats->ask);
}

/* ---- topics and groups ----------------------------------------------------------------------- */

struct change {
    struct remoting_op *op;
    char user[NAME_BYTES_MAX + 1];
    struct meta_client_call call;
    struct cluster_view_confirm reach;
};

/* NULL: the op was refused, or `again` runs when it is known whether its user is an admin. */
static const struct view_user *admin_of(struct remoting_op *op, remoting_op_next again)
{
    char text[ACCESS_ADMIN_TEXT_BYTES];
    const struct view_user *user = access_admin(op->base.broker->access, &op->base.grant, text);

    if (user == NULL && !op->base.is_confirmed)
        remoting_op_confirm(op, again);
    else if (user == NULL)
        remoting_op_refuse(op, REMOTING_NO_PERMISSION, "%s", text);
    return user;
}

/* It is made, whether this node's view shows it or not. */
static void change_on_reached(struct cluster_view_confirm *reach)
{
    struct remoting_op *op = CONTAINER_OF(reach, struct change, reach)->op;

    if (request_resume(&op->base))
        remoting_op_answer_body(op, BYTES_NONE);
}

static void change_on_answer(struct meta_client_call *call)
{
    struct change *change = CONTAINER_OF(call, struct change, call);
    struct remoting_op *op = change->op;
    enum status_class outcome = status_class(call->status);
    struct bytes text = call->answer.text.size_bytes > 0
                            ? call->answer.text
                            : bytes_from_text(status_text(call->status));

    if (!request_resume(&op->base))
        return;
    if (outcome != STATUS_CLASS_FINAL && BUG(op->base.broker->env, unanswered_is_made)) {
        remoting_op_answer_body(op, BYTES_NONE);
    } else if (outcome == STATUS_CLASS_OK) {
        change->reach.done = change_on_reached;
        request_hold(&op->base);
        cluster_view_confirm_reach(op->base.broker->view, &change->reach, call->answer.index);
    } else if (call->status == STATUS_UNAUTHENTICATED) {
        remoting_op_refuse(op, REMOTING_NO_PERMISSION, "%.*s", TEXT(text));
    } else if (outcome == STATUS_CLASS_FINAL && call->status != STATUS_CANCELLED) {
        remoting_op_refuse(op, REMOTING_INVALID_PARAMETER, "%.*s", TEXT(text));
    } else {
        remoting_op_refuse(op, REMOTING_SYSTEM_ERROR,
            "the metadata service: %.*s; it may be done or not, and to ask again does no harm",
            TEXT(text));
    }
}

static void change_submit(struct remoting_op *op, const struct view_user *user,
    enum meta_command_type type, const struct meta_row *row, uint64_t named)
{
    if (!remoting_op_may_change(op))
        return;
    struct change *change = (struct change *)request_alloc(&op->base, sizeof(*change));
    if (change == NULL)
        return;
    change->op = op;
    (void)text_copy(change->user, sizeof(change->user), bytes_from_text(user->access_key));
    change->call.method = META_COMMAND;
    change->call.command = (struct meta_command){ .type = type,
        .position = user->id.value,
        .epoch = named,
        .payload = bytes_from_text(change->user),
        .row = *row };
    change->call.deadline_ns = op->base.until_ns;
    change->call.done = change_on_answer;
    request_hold(&op->base);
    meta_client_call(op->base.broker->meta, &change->call);
}

void remoting_admin_topic(struct remoting_op *op)
{
    const struct view_user *user = admin_of(op, remoting_admin_topic);
    struct meta_row row = { .table = META_TABLE_TOPIC };
    char why[REMOTING_WHY_BYTES];

    if (user == NULL)
        return;
    if (!remoting_wish_topic(&op->frame, &row.topic, why)) {
        remoting_op_refuse(op, REMOTING_INVALID_PARAMETER, "%s", why);
        return;
    }
    row.topic.instance = user->instance;
    change_submit(op, user, META_TOPIC_ENSURE, &row, 0);
}

void remoting_admin_group(struct remoting_op *op)
{
    const struct view_user *user = admin_of(op, remoting_admin_group);
    struct meta_row row = { .table = META_TABLE_GROUP };
    uint64_t named;
    char why[REMOTING_WHY_BYTES];

    if (user == NULL)
        return;
    if (!remoting_wish_group(&op->frame, &op->base.arena, &row.group, &named, why)) {
        remoting_op_refuse(op, REMOTING_INVALID_PARAMETER, "%s", why);
        return;
    }
    row.group.instance = user->instance;
    change_submit(op, user, META_GROUP_ENSURE, &row, named);
}
