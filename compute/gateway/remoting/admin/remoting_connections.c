/* The calls that list clients and their subscriptions. A group's list has its classic members and
 * its gRPC consumers, at all nodes. */
#include <stdlib.h>

#include "base/text.h"
#include "compute/admin/group_admin.h"
#include "compute/broker/clients/classic_roster.h"
#include "compute/gateway/remoting/admin/remoting_admin.h"
#include "compute/gateway/remoting/remoting_forward.h"

#define VERSION_OF_GRPC 413    /* RocketMQ 5.0.0, which Apache also shows for every gRPC client */
#define SILENT_MS_MAX   35000u /* Rust sends a heartbeat every 30 s, and the others more often */

static void put_connection(struct remoting_text *text, struct bytes client_id, struct bytes address,
    const char *language, int64_t version)
{
    remoting_text_next(text);
    remoting_text_put(text, "{\"clientAddr\":");
    remoting_text_string(text, address);
    remoting_text_put(text, ",\"clientId\":");
    remoting_text_string(text, client_id);
    remoting_text_put(text, ",\"language\":\"%s\",\"version\":%lld}", language, (long long)version);
}

/* ---- subscriptions --------------------------------------------------------------------------- */

/* Puts Java's hash code of the tag, which is computed over UTF-16. */
static void put_tag_code(struct remoting_text *text, struct bytes tag)
{
    uint32_t hash = 0;

    while (tag.size_bytes > 0) {
        size_t size_bytes = u64_max(text_utf8_size(tag), 1);
        uint32_t point = tag.base[0] & (size_bytes == 1 ? 0xffu : 0x7fu >> size_bytes);

        for (size_t i = 1; i < size_bytes; i++)
            point = point << 6 | (tag.base[i] & 0x3fu);
        if (point > 0xffff) {
            hash = hash * 31 + 0xd800 + ((point - 0x10000) >> 10);
            point = 0xdc00 + (point & 0x3ff);
        }
        hash = hash * 31 + point;
        tag = bytes_after(tag, size_bytes);
    }
    remoting_text_put(text, "%d", (int32_t)hash);
}

static void put_tags(struct remoting_text *text, struct bytes rest,
    void (*put)(struct remoting_text *text, struct bytes tag))
{
    while (rest.size_bytes > 0) {
        const uint8_t *bars = (const uint8_t *)memmem(rest.base, rest.size_bytes, "||", 2);
        size_t size_bytes = bars == NULL ? rest.size_bytes : (size_t)(bars - rest.base);
        struct bytes tag = text_trim(bytes_make(rest.base, size_bytes));

        if (tag.size_bytes > 0 && !bytes_equal_text(tag, "*")) {
            remoting_text_next(text);
            put(text, tag);
        }
        rest = bytes_after(rest, size_bytes + (bars != NULL ? 2 : 0));
    }
}

static void put_subscription(
    struct remoting_text *text, const struct member_subscription *subscription)
{
    const struct bytes tags = subscription->is_sql ? BYTES_NONE : subscription->expression;

    remoting_text_put(text, "{\"classFilterMode\":false,\"expressionType\":\"%s\",\"subString\":",
        subscription->is_sql ? "SQL92" : "TAG");
    remoting_text_string(text, subscription->expression);
    remoting_text_put(text, ",\"subVersion\":0,\"tagsSet\":[");
    put_tags(text, tags, remoting_text_string);
    remoting_text_put(text, "],\"codeSet\":[");
    put_tags(text, tags, put_tag_code);
    remoting_text_put(text, "],\"topic\":");
    remoting_text_string(text, subscription->topic);
    remoting_text_put(text, "}");
}

/* The subscriptions of one member, which stands for its group. */
struct subscriptions {
    struct reader in;
    bool is_classic;
};

static bool next_subscription(struct subscriptions *list, struct member_subscription *out)
{
    struct group_subscription subscription;

    if (list->is_classic)
        return member_subscription_next(&list->in, out) == STATUS_OK;
    if (group_subscription_next(&list->in, &subscription) != STATUS_OK)
        return false;
    *out = (struct member_subscription){ subscription.topic, subscription.is_sql,
        subscription.expression };
    return true;
}

/* ---- consumers ------------------------------------------------------------------------------- */

struct consumers {
    struct remoting_op *op;
    struct member_roster classic;
    struct group_admin_members grpc;
    void (*answer)(const struct consumers *consumers);
};

/* Describes the group by its first classic member, or else by its gRPC consumers. */
static struct member_description describe(
    const struct consumers *consumers, struct subscriptions *out)
{
    const struct group_members *grpc = &consumers->grpc.members;
    struct member_description description = { .type = MEMBER_PULLS };

    for (uint32_t i = 0; i < consumers->classic.count; i++) {
        const struct member_line *member = &consumers->classic.members[i];

        if (!member->has_description)
            continue;
        *out = (struct subscriptions){ { member->description.subscriptions }, true };
        return member->description;
    }
    for (uint32_t i = 0; i < grpc->count; i++) {
        if (grpc->members[i].kind == GROUP_MEMBER_PUSH)
            description.type = MEMBER_PUSHED;
        if (description.subscriptions.size_bytes == 0)
            description.subscriptions = grpc->members[i].subscriptions;
    }
    *out = (struct subscriptions){ { description.subscriptions }, false };
    return description;
}

static const char *language_of_grpc(struct bytes language)
{
    static const char *const names[][2] = { { "JAVA", "JAVA" }, { "CPP", "CPP" },
        { "DOTNET", "DOTNET" }, { "GOLANG", "GO" }, { "GO", "GO" }, { "PYTHON", "PYTHON" },
        { "RUST", "RUST" } };

    for (size_t i = 0; i < ARRAY_COUNT(names); i++) {
        if (bytes_equal_text(language, names[i][0]))
            return names[i][1];
    }
    return "OTHER";
}

/* The polls of a classic POP consumer have sessions too, in which no language is named. The roster
 * lists that consumer, and knows when it leaves. A gRPC client that has gone without its goodbye
 * also keeps its session for a while, but is not online. */
static void keep_online(struct group_members *sessions)
{
    uint32_t kept_count = 0;

    for (uint32_t i = 0; i < sessions->count; i++) {
        const struct group_member *member = &sessions->members[i];

        if ((member->kind != GROUP_MEMBER_UNKNOWN || member->language.size_bytes > 0) &&
            (member->is_connected || member->silent_ms < SILENT_MS_MAX))
            sessions->members[kept_count++] = *member;
    }
    sessions->count = kept_count;
}

static void put_consumers(struct remoting_text *text, const struct consumers *consumers)
{
    for (uint32_t i = 0; i < consumers->classic.count; i++) {
        const struct member_line *member = &consumers->classic.members[i];

        put_connection(text, member->client,
            member->seat_count > 0 ? member->seats[0].address : BYTES_NONE,
            remoting_language_name(member->description.language),
            (int32_t)member->description.version);
    }
    for (uint32_t i = 0; i < consumers->grpc.members.count; i++) {
        const struct group_member *member = &consumers->grpc.members.members[i];

        put_connection(text, member->client_id, member->address, language_of_grpc(member->language),
            VERSION_OF_GRPC);
    }
}

static void answer_connections(const struct consumers *consumers)
{
    struct remoting_op *op = consumers->op;
    struct remoting_text text = remoting_text_make(op);
    struct subscriptions list;
    const struct member_description description = describe(consumers, &list);
    struct member_subscription subscription;

    if (consumers->classic.count + consumers->grpc.members.count == 0) {
        struct bytes name = remoting_op_field(op, "consumerGroup");

        remoting_op_refuse(op, REMOTING_CONSUMER_NOT_ONLINE,
            "group \"%.*s\" has no consumer online", REMOTING_TEXT(name));
        return;
    }
    remoting_text_put(&text, "{\"connectionSet\":[");
    put_consumers(&text, consumers);
    remoting_text_put(&text,
        "],\"consumeFromWhere\":\"%s\",\"consumeType\":\"%s\",\"messageModel\":\"%s\","
        "\"subscriptionTable\":{",
        member_start_name(description.start), member_type_name(description.type),
        description.is_broadcast ? "BROADCASTING" : "CLUSTERING");
    while (next_subscription(&list, &subscription)) {
        if (!request_is_allowed(&op->base, ACCESS_USE, ACCESS_TOPIC, subscription.topic))
            continue;
        remoting_text_next(&text);
        remoting_text_string(&text, subscription.topic);
        remoting_text_put(&text, ":");
        put_subscription(&text, &subscription);
    }
    remoting_text_put(&text, "}}");
    remoting_text_answer(op, &text, NULL);
}

static void answer_subscription(const struct consumers *consumers)
{
    struct remoting_op *op = consumers->op;
    struct remoting_text text = remoting_text_make(op);
    struct bytes topic = remoting_op_field(op, "topic");
    struct subscriptions list;
    struct member_subscription subscription;

    (void)describe(consumers, &list);
    remoting_text_put(&text, "{\"group\":");
    remoting_text_string(&text, remoting_op_field(op, "group"));
    remoting_text_put(&text, ",\"topic\":");
    remoting_text_string(&text, topic);
    while (next_subscription(&list, &subscription)) {
        if (!bytes_equal(subscription.topic, topic))
            continue;
        remoting_text_put(&text, ",\"subscriptionData\":");
        put_subscription(&text, &subscription);
        break;
    }
    remoting_text_put(&text, "}");
    remoting_text_answer(op, &text, NULL);
}

/* A node that does not answer has usually lost its clients, so it does not fail the call. */
static void on_grpc_members(struct group_admin_members *members)
{
    struct consumers *consumers = CONTAINER_OF(members, struct consumers, grpc);

    if (!request_resume(&consumers->op->base))
        return;
    keep_online(&members->members);
    consumers->answer(consumers);
}

static void on_roster(struct request *request, const struct member_roster *roster)
{
    struct consumers *consumers = (struct consumers *)remoting_op_of(request)->context;

    consumers->classic = *roster;
    request_hold(request);
    group_admin_members_submit(request->broker->group_admin, &consumers->grpc);
}

static void fetch_consumers(struct remoting_op *op, struct group_id group,
    void (*answer)(const struct consumers *consumers))
{
    struct consumers *consumers = (struct consumers *)request_alloc(&op->base, sizeof(*consumers));

    if (consumers == NULL)
        return;
    consumers->op = op;
    consumers->answer = answer;
    consumers->grpc = (struct group_admin_members){
        .instance = op->base.grant.instance, .group = group, .done = on_grpc_members
    };
    op->context = consumers;
    if (group.value == 0)
        answer(consumers);
    else
        classic_roster_fetch(&op->base, group, on_roster);
}

/* 203, GET_CONSUMER_CONNECTION_LIST */
void remoting_connections_of_group(struct remoting_op *op)
{
    struct group_id group;

    if (remoting_admin_group_id_of(op, "consumerGroup", remoting_connections_of_group, &group))
        fetch_consumers(op, group, answer_connections);
}

/* 345, QUERY_SUBSCRIPTION_BY_CONSUMER */
void remoting_connections_subscription(struct remoting_op *op)
{
    struct group_id group;

    if (remoting_admin_group_id_of(op, "group", remoting_connections_subscription, &group) &&
        remoting_admin_topic_of(op, "topic", ACCESS_USE, remoting_connections_subscription) != NULL)
        fetch_consumers(op, group, answer_subscription);
}

/* ---- producers ------------------------------------------------------------------------------- */

static void answer_producer_group(
    struct remoting_op *op, const struct remoting_producer *producers, uint32_t count)
{
    struct remoting_text text = remoting_text_make(op);
    struct bytes name = remoting_op_field(op, "producerGroup");

    if (count == 0) {
        remoting_op_refuse(op, REMOTING_SYSTEM_ERROR,
            "producer group \"%.*s\" has no producer online", REMOTING_TEXT(name));
        return;
    }
    remoting_text_put(&text, "{\"connectionSet\":[");
    for (uint32_t i = 0; i < count; i++)
        put_connection(&text, producers[i].client_id, producers[i].address,
            remoting_language_name(producers[i].language), producers[i].version);
    remoting_text_put(&text, "]}");
    remoting_text_answer(op, &text, NULL);
}

/* 204, GET_PRODUCER_CONNECTION_LIST */
void remoting_connections_of_producers(struct remoting_op *op)
{
    struct bytes name = remoting_op_field(op, "producerGroup");

    if (name.size_bytes == 0 || name.size_bytes > NAME_BYTES_MAX)
        remoting_op_refuse(op, REMOTING_INVALID_PARAMETER,
            "the field producerGroup must be a name of 1 to %d characters", NAME_BYTES_MAX);
    else if (remoting_admin_may_see_all(op))
        remoting_forward_producers(op, name, answer_producer_group);
}

static int compare_by_group(const void *left, const void *right)
{
    const struct remoting_producer *a = (const struct remoting_producer *)left;
    const struct remoting_producer *b = (const struct remoting_producer *)right;
    int order = member_compare(a->group, b->group);

    return order != 0 ? order : member_compare(a->client_id, b->client_id);
}

static void put_producer(
    struct remoting_text *text, const struct remoting_producer *producer, uint64_t now_ms)
{
    remoting_text_next(text);
    remoting_text_put(text, "{\"clientId\":");
    remoting_text_string(text, producer->client_id);
    remoting_text_put(text, ",\"remoteIP\":");
    remoting_text_string(text, producer->address);
    remoting_text_put(text, ",\"language\":\"%s\",\"lastUpdateTimestamp\":%llu,\"version\":%d}",
        remoting_language_name(producer->language),
        (unsigned long long)(now_ms - u64_min(now_ms, producer->idle_ms)), producer->version);
}

static void answer_all_producers(
    struct remoting_op *op, const struct remoting_producer *producers, uint32_t count)
{
    struct remoting_text text = remoting_text_make(op);
    uint64_t now_ms = cluster_view_time_ms(op->base.broker->view);
    struct remoting_producer *sorted =
        (struct remoting_producer *)mem_alloc(text.mem, (count + 1) * sizeof(*sorted));

    for (uint32_t i = 0; i < count; i++)
        sorted[i] = producers[i];
    qsort(sorted, count, sizeof(*sorted), compare_by_group);
    remoting_text_put(&text, "{\"data\":{");
    for (uint32_t i = 0; i < count;) {
        struct bytes group = sorted[i].group;

        remoting_text_next(&text);
        remoting_text_string(&text, group);
        remoting_text_put(&text, ":[");
        for (; i < count && bytes_equal(sorted[i].group, group); i++)
            put_producer(&text, &sorted[i], now_ms);
        remoting_text_put(&text, "]");
    }
    remoting_text_put(&text, "}}");
    mem_free(text.mem, sorted);
    remoting_text_answer(op, &text, NULL);
}

/* 328, GET_ALL_PRODUCER_INFO */
void remoting_connections_all_producers(struct remoting_op *op)
{
    if (remoting_admin_may_see_all(op))
        remoting_forward_producers(op, BYTES_NONE, answer_all_producers);
}
