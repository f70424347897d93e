/* The calls that describe the instance as a broker: its settings, its state and its rates. */
#include "compute/gateway/remoting/admin/remoting_admin.h"
#include "compute/gateway/remoting/admin/remoting_spare.h"
#include "compute/gateway/remoting/remoting_route.h"
#include "net/proto/inspect.h"

/* ---- settings -------------------------------------------------------------------------------- */

/* 26, GET_BROKER_CONFIG. It has those of Apache's settings that have a meaning here, and those
 * without which exportConfigs of mqadmin 4 fails. */
void remoting_broker_config(struct remoting_op *op)
{
    const struct view_instance *instance = remoting_op_instance(op);
    char levels[DELAY_LEVELS_TEXT_BYTES];
    struct remoting_out answer;

    if (instance == NULL)
        return;
    delay_levels_format(&instance->delay_levels, ' ', levels);
    struct remoting_text text = remoting_text_make(op);
    remoting_text_put(&text,
        "brokerClusterName=" REMOTING_CLUSTER "\nbrokerName=%s\nbrokerId=0\n"
        "brokerRole=SYNC_MASTER\nflushDiskType=SYNC_FLUSH\nbrokerPermission=6\n"
        "autoCreateTopicEnable=%s\nautoCreateSubscriptionGroup=%s\nfileReservedTime=%llu\n"
        "maxMessageSize=%u\ntimerMaxDelaySec=%llu\nenablePropertyFilter=true\n"
        "messageDelayLevel=%s\n"
        "maxTransferCountOnMessageInMemory=%u\nmaxTransferCountOnMessageInDisk=%u\n"
        "msgTraceTopicName=RMQ_SYS_TRACE_TOPIC\ntraceOn=true\ntraceTopicEnable=true\n"
        "filterServerNums=0\nslaveReadEnable=false\nuseTLS=%s\n",
        instance->broker_name, instance->auto_create_topics ? "true" : "false",
        op->base.broker->config->auto_create_group ? "true" : "false",
        (unsigned long long)(instance->retention_ms / 3600000), BODY_BYTES_MAX,
        (unsigned long long)(instance->max_delay_ms / 1000), levels, instance->max_pull_messages,
        instance->max_pull_messages, op->peer != NULL && op->peer->is_secure ? "true" : "false");
    remoting_out_init(&answer, REMOTING_SUCCESS);
    remoting_out_put(&answer, "version", BYTES_LITERAL(REMOTING_ADMIN_DATA_VERSION));
    remoting_text_answer(op, &text, &answer);
}

/* ---- state ----------------------------------------------------------------------------------- */

/* These describe parts of Apache's broker that TideMQ lacks. Tools fail if they are missing. */
static const char *const zero_keys[] = { "ackThreadPoolQueueHeadWaitTimeMills",
    "ackThreadPoolQueueSize", "commitLogMaxOffset", "commitLogMinOffset", "consumeQueueDiskRatio",
    "dispatchBehindBytes", "dispatchMaxBuffer", "getMessageEntireTimeMax", "pageCacheLockTimeMills",
    "pullThreadPoolQueueCapacity", "pullThreadPoolQueueHeadWaitTimeMills",
    "pullThreadPoolQueueSize", "putMessageEntireTimeMax", "queryThreadPoolQueueCapacity",
    "queryThreadPoolQueueHeadWaitTimeMills", "queryThreadPoolQueueSize",
    "remainTransientStoreBufferNumbs", "sendThreadPoolQueueCapacity",
    "sendThreadPoolQueueHeadWaitTimeMills", "sendThreadPoolQueueSize",
    "startAcceptSendRequestTimeStamp", "timerDequeueTps", "timerEnqueueTps", "timerOffsetBehind",
    "timerReadBehind" };

static void put_number(struct remoting_text *text, const char *key, uint64_t value)
{
    remoting_text_put(text, ",\"%s\":\"%llu\"", key, (unsigned long long)value);
}

static void put_rates(struct remoting_text *text, const char *key, const struct traffic_flow *flow)
{
    remoting_text_put(text,
        ",\"%s\":\"" REMOTING_RATE_FORMAT " " REMOTING_RATE_FORMAT " " REMOTING_RATE_FORMAT "\"",
        key, REMOTING_RATE(flow->messages[TRAFFIC_TEN_SECONDS].per_1000_s),
        REMOTING_RATE(flow->messages[TRAFFIC_MINUTE].per_1000_s),
        REMOTING_RATE(flow->messages[TRAFFIC_TEN_MINUTES].per_1000_s));
}

/* Tools subtract these totals to get the counts of today and yesterday. */
static void put_days(struct remoting_text *text, const char *verb, const struct traffic_flow *flow)
{
    uint64_t total = flow->messages[TRAFFIC_SINCE_START].total;

    remoting_text_put(text,
        ",\"msg%sTotalYesterdayMorning\":\"%llu\",\"msg%sTotalTodayMorning\":\"%llu\","
        "\"msg%sTotalTodayNow\":\"%llu\"",
        verb, (unsigned long long)(total - flow->messages[TRAFFIC_SINCE_YESTERDAY].total), verb,
        (unsigned long long)(total - flow->messages[TRAFFIC_TODAY].total), verb,
        (unsigned long long)total);
}

static void put_traffic(struct remoting_text *text, const struct traffic_figures *figures)
{
    static const char *const received_keys[] = { "getFoundTps", "getTotalTps", "getTransferedTps",
        "getTransferredTps" };
    uint64_t sent_count = figures->sent.messages[TRAFFIC_SINCE_START].total;
    uint64_t sent_bytes = figures->sent.bytes[TRAFFIC_SINCE_START].total;

    put_rates(text, "putTps", &figures->sent);
    for (size_t i = 0; i < ARRAY_COUNT(received_keys); i++)
        put_rates(text, received_keys[i], &figures->received);
    put_days(text, "Put", &figures->sent);
    put_days(text, "Get", &figures->received);
    put_number(text, "putMessageTimesTotal", sent_count);
    put_number(text, "putMessageSizeTotal", sent_bytes);
    put_number(text, "putMessageAverageSize", sent_bytes / u64_max(sent_count, 1));
    remoting_text_put(text,
        ",\"getMissTps\":\"0.0 0.0 0.0\",\"putMessageDistributeTime\":\"[<=0ms]:0 [0~10ms]:0 "
        "[10~50ms]:0 [50~100ms]:0 [100~200ms]:0 [200~500ms]:0 [500ms~1s]:0 [1~2s]:0 [2~3s]:0 "
        "[3~4s]:0 [4~5s]:0 [5~10s]:0 [10s~]:0\"");
}

/* The disk is the instance's storage limit. An instance without a limit has a disk of 0 bytes. */
static void put_storage(struct remoting_text *text, uint64_t limit_bytes, uint64_t stored_bytes)
{
    uint64_t used_bytes = u64_min(stored_bytes, limit_bytes);
    uint64_t permille = used_bytes / u64_max((limit_bytes + 999) / 1000, 1);

    remoting_text_put(text,
        ",\"commitLogDirCapacity\":\"Total : %llu B, Free : %llu B.\","
        "\"commitLogDiskRatio\":\"" REMOTING_RATE_FORMAT "\",\"remainHowManyDataToFlush\":\"0 B\"",
        (unsigned long long)limit_bytes, (unsigned long long)(limit_bytes - used_bytes),
        REMOTING_RATE(permille));
}

static enum status sum_summaries(const struct ask_all *ask, struct inspect_summary *sum)
{
    for (uint32_t i = 0; i < ask->answer_count; i++) {
        struct reader in = { ask->answers[i].bytes };
        struct inspect_summary part;

        TRY(reader_copy(&in, &part, sizeof(part)));
        if (part.oldest_ms != 0)
            sum->oldest_ms = u64_min(sum->oldest_ms, part.oldest_ms);
        sum->stored_bytes += part.stored_bytes;
        sum->timer_count += part.timer_count;
    }
    return STATUS_OK;
}

static void state_on_answers(struct remoting_op *op, const struct ask_all *ask)
{
    const struct view_instance *instance = remoting_op_instance(op);

    if (instance == NULL)
        return;
    uint64_t now_ms = cluster_view_time_ms(op->base.broker->view);
    uint64_t up_ms = traffic_age_ms(op->base.broker->traffic);
    unsigned long long up_s = up_ms / 1000;
    struct inspect_summary summary = { .oldest_ms = now_ms };
    if (!remoting_admin_check(op, sum_summaries(ask, &summary)))
        return;
    if (remoting_route_homes(op).is_spare)
        summary.stored_bytes = summary.timer_count = 0;
    struct remoting_text text = remoting_text_make(op);
    remoting_text_put(&text,
        "{\"table\":{\"brokerActive\":\"true\",\"brokerVersion\":\"%d\","
        "\"brokerVersionDesc\":\"V5_3_3\",\"tidemqVersion\":\"%s\","
        "\"runtime\":\"[ %llu days, %llu hours, %llu minutes, %llu seconds ]\"",
        REMOTING_VERSION, TIDE_VERSION, up_s / 86400, up_s / 3600 % 24, up_s / 60 % 60, up_s % 60);
    put_number(&text, "bootTimestamp", now_ms - u64_min(now_ms, up_ms));
    put_number(&text, "earliestMessageTimeStamp", summary.oldest_ms);
    put_number(&text, "timerCongestNum", summary.timer_count);
    put_storage(&text, instance->max_storage_bytes, summary.stored_bytes);
    put_traffic(&text, (const struct traffic_figures *)op->context);
    for (size_t i = 0; i < ARRAY_COUNT(zero_keys); i++)
        put_number(&text, zero_keys[i], 0);
    remoting_text_put(&text, "}}");
    remoting_text_answer(op, &text, NULL);
}

static void state_on_measured(struct remoting_op *op, const struct traffic_figures *figures)
{
    op->context = (void *)(uintptr_t)figures;
    remoting_admin_ask(op, ASK_SUMMARY, NULL, state_on_answers);
}

/* The exporter asks each broker of call 106, so the spare's node reports no traffic. Other tools
 * ask only the first broker, again and again, so a repetition is not taken for the spare's. */
static void measure_broker(struct remoting_op *op,
    void (*next)(struct remoting_op *op, const struct traffic_figures *figures))
{
    remoting_admin_measure_once(op, remoting_route_homes(op).is_spare, (struct topic_id){ 0 },
        (struct group_id){ 0 }, next);
}

/* 28, GET_BROKER_RUNTIME_INFO. */
void remoting_broker_state(struct remoting_op *op)
{
    if (remoting_admin_may_see_all(op))
        measure_broker(op, state_on_measured);
}

/* ---- rates ----------------------------------------------------------------------------------- */

enum statistic_key { KEY_CLUSTER, KEY_TOPIC, KEY_TOPIC_AT_GROUP };

static const struct statistic {
    const char *name;
    enum statistic_key key;
    bool is_sent, is_bytes;
} statistics[] = {
    { "BROKER_PUT_NUMS", KEY_CLUSTER, true, false },
    { "BROKER_GET_NUMS", KEY_CLUSTER, false, false },
    { "TOPIC_PUT_NUMS", KEY_TOPIC, true, false },
    { "TOPIC_PUT_SIZE", KEY_TOPIC, true, true },
    { "GROUP_GET_NUMS", KEY_TOPIC_AT_GROUP, false, false },
    { "GROUP_GET_SIZE", KEY_TOPIC_AT_GROUP, false, true },
};

static const struct statistic *find_statistic(const struct remoting_op *op)
{
    for (size_t i = 0; i < ARRAY_COUNT(statistics); i++) {
        if (bytes_equal_text(remoting_op_field(op, "statsName"), statistics[i].name))
            return &statistics[i];
    }
    return NULL;
}

static void put_window(struct remoting_text *text, const char *key, struct traffic_amount amount)
{
    remoting_text_next(text);
    remoting_text_put(text, "\"%s\":{\"avgpt\":0.0,\"sum\":%llu,\"tps\":" REMOTING_RATE_FORMAT "}",
        key, (unsigned long long)amount.total, REMOTING_RATE(amount.per_1000_s));
}

static void rates_on_measured(struct remoting_op *op, const struct traffic_figures *figures)
{
    const struct statistic *statistic = (const struct statistic *)op->context;
    const struct traffic_flow *flow = statistic->is_sent ? &figures->sent : &figures->received;
    const struct traffic_amount *amounts = statistic->is_bytes ? flow->bytes : flow->messages;
    struct remoting_text text = remoting_text_make(op);

    remoting_text_put(&text, "{");
    put_window(&text, "statsDay", amounts[TRAFFIC_DAY]);
    put_window(&text, "statsHour", amounts[TRAFFIC_HOUR]);
    put_window(&text, "statsMinute", amounts[TRAFFIC_MINUTE]);
    remoting_text_put(&text, "}");
    remoting_text_answer(op, &text, NULL);
}

/* Tools expect code 1 for a statistic that does not exist. */
static void refuse_statistic(struct remoting_op *op)
{
    struct bytes name = remoting_op_field(op, "statsName"), key = remoting_op_field(op, "statsKey");

    remoting_op_refuse(op, REMOTING_SYSTEM_ERROR, "there is no statistic %.*s for \"%.*s\"",
        REMOTING_TEXT(name), REMOTING_TEXT(key));
}

static void measure_names(struct remoting_op *op, bool has_group)
{
    struct cluster_view *view = op->base.broker->view;
    struct bytes key = remoting_op_field(op, "statsKey");
    size_t topic_bytes = 0;

    while (topic_bytes < key.size_bytes && key.base[topic_bytes] != '@')
        topic_bytes++;
    if (topic_bytes == 0 ||
        (has_group ? topic_bytes + 1 >= key.size_bytes : topic_bytes != key.size_bytes)) {
        refuse_statistic(op);
        return;
    }
    struct bytes topic_name = bytes_make(key.base, topic_bytes);
    struct bytes group_name = bytes_after(key, topic_bytes + has_group);
    if (!request_may(&op->base, ACCESS_GET, ACCESS_TOPIC, topic_name) ||
        (has_group && !request_may(&op->base, ACCESS_GET, ACCESS_GROUP, group_name)))
        return;
    const struct view_topic *topic = cluster_view_topic(view, op->base.grant.instance, topic_name);
    const struct view_group *group =
        has_group ? cluster_view_group(view, op->base.grant.instance, group_name) : NULL;
    if (topic == NULL || (has_group && group == NULL) || remoting_spare_is_meant(op, topic))
        refuse_statistic(op);
    else
        remoting_admin_measure(
            op, topic->id, group != NULL ? group->id : (struct group_id){ 0 }, rates_on_measured);
}

/* 315, VIEW_BROKER_STATS_DATA */
void remoting_broker_rates(struct remoting_op *op)
{
    const struct statistic *statistic = find_statistic(op);

    op->context = (void *)(uintptr_t)statistic;
    if (statistic == NULL)
        refuse_statistic(op);
    else if (statistic->key != KEY_CLUSTER)
        measure_names(op, statistic->key == KEY_TOPIC_AT_GROUP);
    else if (remoting_admin_may_see_all(op))
        measure_broker(op, rates_on_measured);
}
