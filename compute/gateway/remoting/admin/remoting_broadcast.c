/* See remoting_broadcast.h. It tells one member at a time, so only one copy of the table waits. */
#include "compute/gateway/remoting/admin/remoting_broadcast.h"

#include "compute/broker/clients/classic_roster.h"
#include "compute/gateway/remoting/admin/remoting_admin.h"
#include "compute/gateway/remoting/remoting_client_private.h"
#include "compute/gateway/remoting/remoting_forward.h"
#include "compute/gateway/remoting/remoting_pull.h"
#include "net/proto/custody.h"
#include "net/proto/group.h"
#include "net/rpc/rpc_server.h"

struct telling {
    struct remoting_op *op;
    struct bytes table;
    bool only_back;
    struct member_roster roster;
    uint32_t next_index;
    struct bytes unable; /* the id of a member that cannot follow, or empty */
};

static bool is_affected(const struct member_description *description, struct bytes topic)
{
    struct member_subscription subscription;

    return description->is_broadcast &&
           member_subscription_find(description->subscriptions, topic, &subscription, NULL);
}

/* Pull consumers ignore the request. A push consumer drops its queues and restarts from its file,
 * so one that has not written the new offsets there could skip messages. */
static bool can_follow(const struct member_description *description)
{
    return description->type == MEMBER_PUSHED && description->language == REMOTING_LANGUAGE_JAVA &&
           remoting_pull_java_saves_offset((int32_t)description->version);
}

/* Clients only log the timestamp. */
void remoting_broadcast_request(
    struct remoting_out *out, struct bytes group, struct bytes topic, struct bytes table)
{
    remoting_out_init(out, REMOTING_RESET_CLIENT_CODE);
    remoting_out_put(out, "topic", topic);
    remoting_out_put(out, "group", group);
    remoting_out_put_number(out, "timestamp", -1);
    remoting_out_put(out, "isForce", BYTES_LITERAL("true"));
    out->body = table;
}

/* ---- for mqadmin ----------------------------------------------------------------------------- */

static void on_told(void *context, enum status status, const struct remoting_out *response);

static void tell(struct telling *telling, struct bytes client)
{
    struct remoting_op *op = telling->op;
    struct remoting_out out;

    remoting_broadcast_request(
        &out, remoting_op_field(op, "group"), remoting_op_field(op, "topic"), telling->table);
    request_hold(&op->base);
    remoting_forward_call(op, client, &out, on_told, telling);
}

/* The refusals avoid code 1, which one of the tools' methods counts as a success. */
static void step(struct telling *telling)
{
    while (telling->next_index < telling->roster.count) {
        const struct member_line *member = &telling->roster.members[telling->next_index++];

        if (!member->has_description ||
            !is_affected(&member->description, remoting_op_field(telling->op, "topic")))
            continue;
        if (!telling->only_back && can_follow(&member->description)) {
            tell(telling, member->client);
            return;
        }
        telling->unable = member->client;
    }
    if (telling->unable.size_bytes == 0)
        remoting_op_answer_body(telling->op, telling->table);
    else if (telling->only_back)
        remoting_op_refuse(telling->op, REMOTING_NOT_SUPPORTED,
            "the broadcasting consumer \"%.*s\" keeps its own offsets and was not reset: a reset "
            "could move it forward, so it must be forced",
            REMOTING_TEXT(telling->unable));
    else
        remoting_op_refuse(telling->op, REMOTING_NOT_SUPPORTED,
            "the broadcasting consumer \"%.*s\" keeps its own offsets and was not reset: only push "
            "consumers of Java 4.9.8 and of 5.5 or later can follow; stop it and edit its offset "
            "file",
            REMOTING_TEXT(telling->unable));
}

/* A member that has just left is not an error. */
static void on_told(void *context, enum status status, UNUSED const struct remoting_out *response)
{
    struct telling *telling = (struct telling *)context;
    struct bytes client = telling->roster.members[telling->next_index - 1].client;

    if (!request_resume(&telling->op->base))
        return;
    if (status == STATUS_OK || status == STATUS_NOT_FOUND)
        step(telling);
    else
        remoting_op_refuse(telling->op, REMOTING_SYSTEM_BUSY,
            "the broadcasting consumer \"%.*s\" %s", REMOTING_TEXT(client),
            remoting_forward_explain(status));
}

static void on_roster(struct request *request, const struct member_roster *roster)
{
    struct telling *telling = (struct telling *)remoting_op_of(request)->context;

    telling->roster = *roster;
    step(telling);
}

void remoting_broadcast_reset(
    struct remoting_op *op, struct group_id group, struct bytes table, bool only_back)
{
    struct telling *telling = (struct telling *)request_alloc(&op->base, sizeof(*telling));

    if (telling == NULL)
        return;
    *telling = (struct telling){ .op = op, .table = table, .only_back = only_back };
    op->context = telling;
    classic_roster_fetch(&op->base, group, on_roster);
}

/* ---- for tidectl and the console ------------------------------------------------------------- */

static enum status write_table(struct reader *in, uint64_t queue_count, const char *broker_name,
    const char *topic_name, struct remoting_text *text)
{
    remoting_text_put(text, "{\"offsetTable\":{");
    for (uint64_t i = 0; i < queue_count; i++) {
        uint64_t queue, offset;

        TRY(reader_u64_le(in, &queue));
        TRY(reader_u64_le(in, &offset));
        if (queue >= QUEUES_MAX || offset > INT64_MAX)
            return STATUS_INVALID;
        remoting_text_next(text);
        remoting_text_queue(text, broker_name, topic_name, (uint32_t)queue);
        remoting_text_put(text, ":%llu", (unsigned long long)offset);
    }
    remoting_text_put(text, "}}");
    return text->is_too_large ? STATUS_TOO_LARGE : STATUS_OK;
}

static bool is_listed(struct bytes numbers, uint64_t number)
{
    struct reader in = { numbers };
    uint64_t listed;

    while (reader_u64_le(&in, &listed) == STATUS_OK) {
        if (listed == number)
            return true;
    }
    return false;
}

/* A client with two connections is told once, because each request pauses it for ten seconds. */
static void tell_connected(struct broker *broker, const struct group_broadcast *head,
    const struct remoting_out *request, struct bytes topic, struct bytes known, struct writer *told)
{
    for (const struct remoting_peer *at = remoting_forward_peers(broker); at != NULL;
        at = at->next) {
        const struct remoting_seat *seat = remoting_client_find_seat(at, head->group);

        if (seat == NULL || !is_affected(&seat->description, topic) ||
            !can_follow(&seat->description))
            continue;
        uint64_t number = custody_client(head->instance, seat->client->id);
        if (!is_listed(known, number) && !is_listed(writer_slice(told), number) &&
            told->used_bytes < told->size_bytes && remoting_peer_tell(seat->client->peer, request))
            writer_u64_le(told, number);
    }
}

static enum status serve(struct broker *broker, struct bytes payload, struct writer *told)
{
    struct remoting_text text = { .mem = broker->env->mem };
    struct reader in = { payload };
    struct group_broadcast head;
    struct remoting_out request;

    TRY(reader_copy(&in, &head, sizeof(head)));
    const struct view_instance *instance = cluster_view_instance(broker->view, head.instance);
    const struct view_group *group = cluster_view_group_by_id(broker->view, head.group);
    const struct view_topic *topic = cluster_view_topic_by_id(broker->view, head.topic);
    if (instance == NULL || group == NULL || topic == NULL ||
        group->instance.value != head.instance.value ||
        topic->instance.value != head.instance.value)
        return STATUS_NOT_FOUND;
    enum status status =
        write_table(&in, head.queue_count, instance->broker_name, topic->name, &text);
    if (status == STATUS_OK) {
        remoting_broadcast_request(&request, bytes_from_text(group->name),
            bytes_from_text(topic->name), bytes_make(text.base, text.used_bytes));
        tell_connected(broker, &head, &request, bytes_from_text(topic->name), in.rest, told);
    }
    mem_free(text.mem, text.base);
    return status;
}

static void on_request(struct rpc_request *request, void *context)
{
    struct broker *broker = (struct broker *)context;
    struct writer told =
        writer_make(mem_alloc(broker->env->mem, GROUP_TOLD_BYTES_MAX), GROUP_TOLD_BYTES_MAX);
    enum status status = serve(broker, request->payload, &told);

    rpc_request_answer(request, status, writer_slice(&told));
    mem_free(broker->env->mem, told.base);
}

void remoting_broadcast_serve(struct broker *broker, struct rpc_server *server)
{
    rpc_server_handle(
        server, GROUP_BROADCAST, 1u << TLS_ROLE_OPERATOR | 1u << TLS_ROLE_META, on_request, broker);
}
