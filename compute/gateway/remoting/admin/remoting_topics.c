/* The calls that list and describe topics. */
#include "compute/broker/validate.h"
#include "compute/gateway/remoting/admin/remoting_admin.h"
#include "compute/gateway/remoting/admin/remoting_spare.h"
#include "compute/gateway/remoting/remoting_route.h"
#include "net/proto/inspect.h"

struct listing {
    struct remoting_op *op;
    struct remoting_text text;
    uint32_t count; /* of settings */
};

/* ---- names ----------------------------------------------------------------------------------- */

static void list_topic(const struct view_topic *topic, void *context)
{
    struct listing *listing = (struct listing *)context;

    if (!remoting_admin_shows(listing->op, ACCESS_TOPIC, topic->name))
        return;
    remoting_text_next(&listing->text);
    remoting_text_put(&listing->text, "\"%s\"", topic->name);
}

/* Tools find the groups by their retry topics. */
static void list_topics_of_group(const struct view_group *group, void *context)
{
    struct listing *listing = (struct listing *)context;

    if (!remoting_admin_shows(listing->op, ACCESS_GROUP, group->name))
        return;
    remoting_text_next(&listing->text);
    remoting_text_put(&listing->text, "\"%s%s\",\"%s%s\"", RETRY_TOPIC_PREFIX, group->name,
        DEAD_TOPIC_PREFIX, group->name);
}

/* 206, GET_ALL_TOPIC_LIST_FROM_NAMESERVER */
void remoting_topics_list(struct remoting_op *op)
{
    struct listing listing = { op, remoting_text_make(op), 0 };
    struct cluster_view *view = op->base.broker->view;

    remoting_text_put(&listing.text, "{\"topicList\":[");
    cluster_view_each_topic(view, op->base.grant.instance, list_topic, &listing);
    cluster_view_each_group(view, op->base.grant.instance, list_topics_of_group, &listing);
    remoting_text_put(&listing.text, "]}");
    remoting_text_answer(op, &listing.text, NULL);
}

/* 224, GET_TOPICS_BY_CLUSTER */
void remoting_topics_of_cluster(struct remoting_op *op)
{
    if (bytes_equal_text(remoting_op_field(op, "cluster"), REMOTING_CLUSTER))
        remoting_topics_list(op);
    else
        remoting_op_answer_body(op, BYTES_LITERAL("{\"topicList\":[]}"));
}

/* 304 and 305, the system topics. Tools hide these names. Apache also lists the broker's name, but
 * here a user's topic may have that name. */
void remoting_topics_of_system(struct remoting_op *op)
{
    remoting_op_answer_body(
        op, BYTES_LITERAL("{\"topicList\":[\"TBW102\",\"RMQ_SYS_TRACE_TOPIC\",\"" REMOTING_CLUSTER
                          "\",\"" REMOTING_CLUSTER "_REPLY_TOPIC\"]}"));
}

/* ---- settings -------------------------------------------------------------------------------- */

static void put_config(struct remoting_text *text, const struct view_topic *topic)
{
    remoting_text_put(
        text, "{\"attributes\":{\"message.type\":\"%s\"", validate_type_name(topic->type));
    if (topic->lite_ttl_ms != 0)
        remoting_text_put(text, ",\"lite.topic.expiration\":\"%llu\"",
            (unsigned long long)((topic->lite_ttl_ms + 59999) / 60000));
    if (topic->retention_ms != 0) /* rounded up, so that writing it back removes no message */
        remoting_text_put(text, ",\"reserve.time\":\"%llu\"",
            (unsigned long long)((topic->retention_ms + 3599999) / 3600000));
    remoting_text_put(text,
        "},\"order\":false,\"perm\":%u,\"readQueueNums\":%u,\"topicFilterType\":\"SINGLE_TAG\","
        "\"topicName\":\"%s\",\"topicSysFlag\":0,\"writeQueueNums\":%u}",
        remoting_route_permission(topic->permission), topic->queue_count, topic->name,
        view_topic_classic_queues(topic));
}

/* 351, GET_TOPIC_CONFIG. Java 5 also sends it with each 202 and 208. */
void remoting_topics_config(struct remoting_op *op)
{
    const struct view_topic *topic =
        remoting_admin_topic_of(op, "topic", ACCESS_ALL, remoting_topics_config);

    if (topic == NULL)
        return;
    struct remoting_text text = remoting_text_make(op);
    put_config(&text, topic);
    remoting_text_answer(op, &text, NULL);
}

static void list_config(const struct view_topic *topic, void *context)
{
    struct listing *listing = (struct listing *)context;

    if (!remoting_admin_shows(listing->op, ACCESS_TOPIC, topic->name))
        return;
    remoting_text_next(&listing->text);
    remoting_text_put(&listing->text, "\"%s\":", topic->name);
    put_config(&listing->text, topic);
    listing->count++;
}

/* 21, GET_ALL_TOPIC_CONFIG. Without the topics of groups, an instance's topics always fit one
 * frame. So the first page has them all. */
void remoting_topics_all_configs(struct remoting_op *op)
{
    struct listing listing = { op, remoting_text_make(op), 0 };
    struct remoting_out answer;

    remoting_text_put(
        &listing.text, "{\"dataVersion\":" REMOTING_ADMIN_DATA_VERSION ",\"topicConfigTable\":{");
    cluster_view_each_topic(op->base.broker->view, op->base.grant.instance, list_config, &listing);
    remoting_text_put(&listing.text, "}}");
    remoting_out_init(&answer, REMOTING_SUCCESS);
    remoting_out_put_number(&answer, "totalTopicNum", listing.count);
    remoting_text_answer(op, &listing.text, &answer);
}

/* ---- offsets --------------------------------------------------------------------------------- */

struct stats {
    struct view_topic topic;
    uint64_t sent_per_1000_s;
    bool has_times; /* from format 14 on */
};

static enum status read_queue(struct reader *in, bool has_times, struct inspect_queue *out)
{
    uint32_t queue;

    if (has_times)
        return reader_copy(in, out, sizeof(*out));
    TRY(reader_u32_le(in, &queue));
    out->queue = queue;
    TRY(reader_u64_le(in, &out->min_offset));
    return reader_u64_le(in, &out->max_offset);
}

/* A queue that no shard names has never had a message. */
static enum status collect_queues(
    const struct stats *stats, const struct ask_all *ask, struct inspect_queue *queues)
{
    for (uint32_t i = 0; i < ask->answer_count; i++) {
        struct reader in = { ask->answers[i].bytes };

        while (reader_left(&in) > 0) {
            struct inspect_queue row = { 0 };

            TRY(read_queue(&in, stats->has_times, &row));
            if (row.queue < stats->topic.queue_count)
                queues[row.queue] = row;
        }
    }
    return STATUS_OK;
}

static void stats_on_answers(struct remoting_op *op, const struct ask_all *ask)
{
    const struct stats *stats = (const struct stats *)op->context;
    const struct view_instance *instance = remoting_op_instance(op);

    if (instance == NULL)
        return;
    struct inspect_queue *queues = (struct inspect_queue *)request_alloc(
        &op->base, (stats->topic.queue_count + 1) * sizeof(*queues));
    if (queues == NULL || !remoting_admin_check(op, collect_queues(stats, ask, queues)))
        return;
    struct remoting_text text = remoting_text_make(op);
    remoting_text_put(&text, "{\"offsetTable\":{");
    for (uint32_t i = 0; i < stats->topic.queue_count; i++) {
        remoting_text_next(&text);
        remoting_text_queue(&text, instance->broker_name, stats->topic.name, i);
        remoting_text_put(&text,
            ":{\"lastUpdateTimestamp\":%llu,\"maxOffset\":%llu,\"minOffset\":%llu}",
            (unsigned long long)queues[i].last_time_ms, (unsigned long long)queues[i].max_offset,
            (unsigned long long)queues[i].min_offset);
    }
    remoting_text_put(&text, "},\"topicPutTps\":" REMOTING_RATE_FORMAT "}",
        REMOTING_RATE(stats->sent_per_1000_s));
    remoting_text_answer(op, &text, NULL);
}

static void stats_on_measured(struct remoting_op *op, const struct traffic_figures *figures)
{
    struct stats *stats = (struct stats *)op->context;

    stats->sent_per_1000_s = figures->sent.messages[TRAFFIC_MINUTE].per_1000_s;
    stats->has_times = broker_has_format(op->base.broker, FORMAT_CLASSIC);
    remoting_admin_ask(
        op, stats->has_times ? ASK_TOPIC_QUEUES : ASK_QUEUES, &stats->topic, stats_on_answers);
}

/* 202, GET_TOPIC_STATS_INFO */
void remoting_topics_stats(struct remoting_op *op)
{
    const struct view_topic *topic =
        remoting_admin_topic_of(op, "topic", ACCESS_GET, remoting_topics_stats);
    struct stats *stats =
        topic == NULL ? NULL : (struct stats *)request_alloc(&op->base, sizeof(*stats));

    if (stats == NULL)
        return;
    stats->topic = *topic;
    op->context = stats;
    remoting_admin_measure_once(op, remoting_spare_is_meant(op, topic), topic->id,
        (struct group_id){ 0 }, stats_on_measured);
}
