/* The calls that show how far a group has read. See also remoting_progress.h. */
#include "compute/gateway/remoting/admin/remoting_progress.h"

#include <stdlib.h>

#include "compute/gateway/remoting/admin/remoting_spare.h"

/* ---- positions ------------------------------------------------------------------------------- */

struct question {
    struct remoting_op *op;
    bool wants_unread; /* also the topics in which the group has no position */
    struct group_admin_lag lag;
    void (*next)(struct remoting_op *op, const struct group_lag *lag);
};

static void on_lag(struct group_admin_lag *lag)
{
    struct question *question = CONTAINER_OF(lag, struct question, lag);
    struct remoting_op *op = question->op;

    if (!request_resume(&op->base))
        return;
    if (lag->status == STATUS_OK && question->wants_unread)
        lag->status = group_queues_collect(
            lag->ask.answers, lag->ask.answer_count, &op->base.arena, &lag->lag);
    if (remoting_admin_check(op, lag->status))
        question->next(op, &lag->lag);
}

static void submit_lag(struct remoting_op *op, struct group_admin_lag *lag, struct group_id group,
    void (*done)(struct group_admin_lag *lag))
{
    *lag = (struct group_admin_lag){ .instance = op->base.grant.instance,
        .group = group,
        .until_ns = op->base.until_ns,
        .done = done };
    request_hold(&op->base);
    group_admin_lag_submit(op->base.broker->group_admin, lag);
}

static void ask(struct remoting_op *op, struct group_id group, bool wants_unread,
    void (*next)(struct remoting_op *op, const struct group_lag *lag))
{
    struct question *question = (struct question *)request_alloc(&op->base, sizeof(*question));

    if (question == NULL)
        return;
    question->op = op;
    question->wants_unread = wants_unread;
    question->next = next;
    submit_lag(op, &question->lag, group, on_lag);
}

void remoting_progress_ask(struct remoting_op *op, struct group_id group,
    void (*next)(struct remoting_op *op, const struct group_lag *lag))
{
    ask(op, group, false, next);
}

static int compare_queues(const void *left, const void *right)
{
    const struct group_queue *a = (const struct group_queue *)left;
    const struct group_queue *b = (const struct group_queue *)right;

    if (a->topic.value != b->topic.value)
        return a->topic.value < b->topic.value ? -1 : 1;
    return (a->queue > b->queue) - (a->queue < b->queue);
}

struct group_queue remoting_progress_queue(
    const struct group_lag *lag, struct topic_id topic, uint32_t queue)
{
    const struct group_queue empty = { .topic = topic, .queue = queue };
    const struct group_queue *row = (const struct group_queue *)bsearch(
        &empty, lag->queues, lag->count, sizeof(empty), compare_queues);

    return row != NULL ? *row : empty;
}

/* Returns the next topic of the group that exists and that the user may see, or NULL. `*index`
 * starts at 0. */
static const struct view_topic *next_topic(
    const struct remoting_op *op, const struct group_lag *lag, uint32_t *index)
{
    while (*index < lag->count) {
        struct topic_id id = lag->queues[*index].topic;
        const struct view_topic *topic = cluster_view_topic_by_id(op->base.broker->view, id);

        while (*index < lag->count && lag->queues[*index].topic.value == id.value)
            (*index)++;
        if (topic != NULL &&
            request_is_allowed(&op->base, ACCESS_USE, ACCESS_TOPIC, bytes_from_text(topic->name)))
            return topic;
    }
    return NULL;
}

/* ---- the offset table ------------------------------------------------------------------------ */

struct table {
    struct remoting_op *op;
    struct remoting_text text;
    uint64_t lag_count, inflight_count; /* of all rows so far */
};

/* Apache gives the store time of the last message that the group has finished. A shard knows that
 * time only if there is no lag, so otherwise the first unfinished message stands in for it. */
static uint64_t consumed_time_ms(const struct remoting_op *op, const struct group_queue *row)
{
    uint64_t now_ms = cluster_view_time_ms(op->base.broker->view);

    if (row->committed == row->min_offset)
        return 0;
    return u64_min(row->last_time_ms, now_ms - u64_min(now_ms, row->lag_ms));
}

static void put_topic(struct table *table, const char *broker_name, const struct group_lag *lag,
    const struct view_topic *topic)
{
    for (uint32_t i = 0; i < topic->queue_count && !table->text.is_too_large; i++) {
        const struct group_queue row = remoting_progress_queue(lag, topic->id, i);

        remoting_text_next(&table->text);
        remoting_text_queue(&table->text, broker_name, topic->name, i);
        remoting_text_put(&table->text,
            ":{\"brokerOffset\":%llu,\"consumerOffset\":%llu,\"lastTimestamp\":%llu,"
            "\"pullOffset\":%llu}",
            (unsigned long long)row.max_offset, (unsigned long long)row.committed,
            (unsigned long long)consumed_time_ms(table->op, &row), (unsigned long long)row.next);
        table->lag_count += row.max_offset - row.committed;
        table->inflight_count += row.next - row.committed;
    }
}

/* Takes the first name off a list with semicolons. */
static struct bytes next_name(struct bytes *names)
{
    const uint8_t *end = (const uint8_t *)memchr(names->base, ';', names->size_bytes);
    const struct bytes name =
        bytes_make(names->base, end == NULL ? names->size_bytes : (size_t)(end - names->base));

    *names = bytes_after(*names, name.size_bytes + (end != NULL));
    return name;
}

/* A topic that the request names has rows even if the group has never read it. */
static void put_named_topics(
    struct table *table, const char *broker_name, const struct group_lag *lag, struct bytes names)
{
    const struct request *request = &table->op->base;

    while (names.size_bytes > 0 && !table->text.is_too_large) {
        const struct bytes name = next_name(&names);
        const struct view_topic *topic =
            cluster_view_topic(request->broker->view, request->grant.instance, name);

        if (topic != NULL && request_is_allowed(request, ACCESS_USE, ACCESS_TOPIC, name))
            put_topic(table, broker_name, lag, topic);
    }
}

/* Without `names`, the table has the topics in which the group has a position. */
static void put_stats(struct table *table, const char *broker_name, const struct group_lag *lag,
    struct bytes names, uint64_t received_per_1000_s)
{
    const struct view_topic *topic;

    remoting_text_put(&table->text, "{\"consumeTps\":" REMOTING_RATE_FORMAT ",\"offsetTable\":{",
        REMOTING_RATE(received_per_1000_s));
    put_named_topics(table, broker_name, lag, names);
    for (uint32_t index = 0;
        names.size_bytes == 0 && (topic = next_topic(table->op, lag, &index)) != NULL;)
        put_topic(table, broker_name, lag, topic);
    remoting_text_put(&table->text, "}}");
}

/* ---- one group ------------------------------------------------------------------------------- */

struct stats {
    struct group_id group;
    struct bytes names;
    uint64_t received_per_1000_s;
};

static void stats_on_lag(struct remoting_op *op, const struct group_lag *lag)
{
    const struct stats *stats = (const struct stats *)op->context;
    const struct view_instance *instance = remoting_op_instance(op);

    if (instance == NULL)
        return;
    struct table table = { .op = op, .text = remoting_text_make(op) };
    put_stats(&table, instance->broker_name, lag, stats->names, stats->received_per_1000_s);
    remoting_text_answer(op, &table.text, NULL);
}

static void stats_on_measured(struct remoting_op *op, const struct traffic_figures *figures)
{
    struct stats *stats = (struct stats *)op->context;

    stats->received_per_1000_s = figures->received.messages[TRAFFIC_MINUTE].per_1000_s;
    ask(op, stats->group, stats->names.size_bytes > 0, stats_on_lag);
}

/* 208, GET_CONSUME_STATS. The rate is that of the topic if one is named, else of all topics. */
void remoting_progress_stats(struct remoting_op *op)
{
    struct bytes names = remoting_op_field(op, "topicList");
    struct group_id group;

    if (!remoting_admin_group_id_of(op, "consumerGroup", remoting_progress_stats, &group))
        return;
    if (names.size_bytes == 0)
        names = remoting_op_field(op, "topic");
    const struct view_topic *topic =
        names.size_bytes == 0
            ? NULL
            : cluster_view_topic(op->base.broker->view, op->base.grant.instance, names);
    if (names.size_bytes > 0 && topic == NULL &&
        !remoting_admin_is_current(op, remoting_progress_stats))
        return;
    struct stats *stats = (struct stats *)request_alloc(&op->base, sizeof(*stats));
    if (stats == NULL)
        return;
    *stats = (struct stats){ .group = group, .names = names };
    op->context = stats;
    if (group.value == 0)
        ask(op, group, names.size_bytes > 0, stats_on_lag);
    else
        remoting_admin_measure_once(op, remoting_spare_is_meant(op, NULL),
            topic != NULL ? topic->id : (struct topic_id){ 0 }, group, stats_on_measured);
}

static void topics_on_lag(struct remoting_op *op, const struct group_lag *lag)
{
    struct remoting_text text = remoting_text_make(op);
    const struct view_topic *topic;

    remoting_text_put(&text, "{\"topicList\":[");
    for (uint32_t index = 0; (topic = next_topic(op, lag, &index)) != NULL;) {
        remoting_text_next(&text);
        remoting_text_put(&text, "\"%s\"", topic->name);
    }
    remoting_text_put(&text, "]}");
    remoting_text_answer(op, &text, NULL);
}

/* 343, QUERY_TOPICS_BY_CONSUMER */
void remoting_progress_topics(struct remoting_op *op)
{
    struct group_id group;

    if (remoting_admin_group_id_of(op, "group", remoting_progress_topics, &group))
        ask(op, group, false, topics_on_lag);
}

/* An empty queue has the time -1. */
static long long span_time_ms(const struct group_queue *row, uint64_t time_ms)
{
    return row->first_time_ms == 0 ? -1 : (long long)time_ms;
}

static void spans_on_lag(struct remoting_op *op, const struct group_lag *lag)
{
    const struct view_topic *topic = (const struct view_topic *)op->context;
    const struct view_instance *instance = remoting_op_instance(op);

    if (instance == NULL)
        return;
    struct remoting_text text = remoting_text_make(op);
    remoting_text_put(&text, "{\"consumeTimeSpanSet\":[");
    for (uint32_t i = 0; i < topic->queue_count; i++) {
        const struct group_queue row = remoting_progress_queue(lag, topic->id, i);

        remoting_text_next(&text);
        remoting_text_put(&text,
            "{\"consumeTimeStamp\":%lld,\"delayTime\":%llu,\"maxTimeStamp\":%lld,"
            "\"minTimeStamp\":%lld,\"messageQueue\":",
            span_time_ms(&row, u64_max(consumed_time_ms(op, &row), row.first_time_ms)),
            (unsigned long long)row.lag_ms, span_time_ms(&row, row.last_time_ms),
            span_time_ms(&row, row.first_time_ms));
        remoting_text_queue(&text, instance->broker_name, topic->name, i);
        remoting_text_put(&text, "}");
    }
    remoting_text_put(&text, "]}");
    remoting_text_answer(op, &text, NULL);
}

/* 303, QUERY_CONSUME_TIME_SPAN */
void remoting_progress_spans(struct remoting_op *op)
{
    const struct view_topic *topic =
        remoting_admin_topic_of(op, "topic", ACCESS_GET, remoting_progress_spans);
    struct group_id group;

    if (topic == NULL || !remoting_admin_group_id_of(op, "group", remoting_progress_spans, &group))
        return;
    if (remoting_spare_is_meant(op, topic)) {
        remoting_op_answer_body(op, BYTES_LITERAL("{\"consumeTimeSpanSet\":[]}"));
        return;
    }
    struct view_topic *copy = (struct view_topic *)request_alloc(&op->base, sizeof(*copy));
    if (copy == NULL)
        return;
    *copy = *topic;
    op->context = copy;
    ask(op, group, true, spans_on_lag);
}

/* ---- all groups ------------------------------------------------------------------------------ */

/* Asks about one group at a time, so only the text grows. */
struct survey {
    struct table table;
    struct group_id *groups;
    uint32_t group_count, asked_count;
    size_t reserved_bytes;
    struct group_admin_lag lag;
};

static void survey_on_lag(struct group_admin_lag *lag);

static void survey_step(struct survey *survey)
{
    struct table *table = &survey->table;

    if (survey->asked_count < survey->group_count && !table->text.is_too_large) {
        submit_lag(table->op, &survey->lag, survey->groups[survey->asked_count++], survey_on_lag);
        return;
    }
    remoting_text_put(&table->text, "],\"totalDiff\":%llu,\"totalInflightDiff\":%llu}",
        (unsigned long long)table->lag_count, (unsigned long long)table->inflight_count);
    remoting_text_answer(table->op, &table->text, NULL);
}

/* Returns false if the op has ended. The text is counted while the op waits with it. */
static bool survey_resume(struct survey *survey)
{
    struct remoting_op *op = survey->table.op;
    size_t used_bytes = survey->table.text.used_bytes;

    if (!request_resume(&op->base) || !remoting_admin_check(op, survey->lag.status) ||
        remoting_op_instance(op) == NULL ||
        !remoting_op_reserve(op, used_bytes - survey->reserved_bytes))
        return false;
    survey->reserved_bytes = used_bytes;
    return true;
}

static void survey_on_lag(struct group_admin_lag *lag)
{
    struct survey *survey = CONTAINER_OF(lag, struct survey, lag);
    struct table *table = &survey->table;
    const struct remoting_text text = table->text;

    if (!survey_resume(survey)) {
        mem_free(text.mem, text.base);
        return;
    }
    const struct request *request = &table->op->base;
    const struct view_group *group = cluster_view_group_by_id(request->broker->view, lag->group);
    if (group != NULL) {
        remoting_text_next(&table->text);
        remoting_text_put(&table->text, "{\"%s\":[", group->name);
        put_stats(table, request_instance(request)->broker_name, &lag->lag, BYTES_NONE, 0);
        remoting_text_put(&table->text, "]}");
    }
    survey_step(survey);
}

/* The first visit only counts. */
static void survey_add(const struct view_group *group, void *context)
{
    struct survey *survey = (struct survey *)context;

    if (!request_is_allowed(
            &survey->table.op->base, ACCESS_GET, ACCESS_GROUP, bytes_from_text(group->name)))
        return;
    if (survey->groups != NULL)
        survey->groups[survey->group_count] = group->id;
    survey->group_count++;
}

/* 317, GET_BROKER_CONSUME_STATS */
void remoting_progress_of_all(struct remoting_op *op)
{
    struct survey *survey = (struct survey *)request_alloc(&op->base, sizeof(*survey));
    struct cluster_view *view = op->base.broker->view;

    if (survey == NULL)
        return;
    survey->table = (struct table){ .op = op, .text = remoting_text_make(op) };
    cluster_view_each_group(view, op->base.grant.instance, survey_add, survey);
    struct group_id *groups =
        (struct group_id *)request_alloc(&op->base, (survey->group_count + 1) * sizeof(*groups));
    if (groups == NULL)
        return;
    survey->groups = groups;
    survey->group_count = 0;
    cluster_view_each_group(view, op->base.grant.instance, survey_add, survey);
    remoting_text_put(&survey->table.text, "{\"consumeStatsList\":[");
    survey_step(survey);
}
