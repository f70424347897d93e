/* The calls by which a client joins and leaves its groups, and learns the other members:
 * the heartbeat (34), unregistering (35), the list of members (38), and the check of a
 * subscription (46). */
#include "base/assert.h"
#include "base/bug.h"
#include "base/log.h"
#include "compute/broker/clients/classic_roster.h"
#include "compute/broker/validate.h"
#include "compute/gateway/remoting/message/remoting_json.h"
#include "compute/gateway/remoting/remoting_client_private.h"

#define LOOKUP_ARENA_BYTES (64u << 10)
#define REFUSAL_LOG_MS     600000u /* between two log lines about one connection */

/* ---- heartbeats ---------------------------------------------------------------------------------
 * Groups that this node knows are joined at once. The others are found or created one after the
 * other. Checks and lookups use a request of their own, so that the refusal of one group does not
 * end the op.
 *
 * The answer names the first refusal, but is an error only if no group was joined. Java learns the
 * server's version only from a success, and makes no pull with an SQL92 filter before that. */

struct heartbeat {
    struct remoting_op *op;
    struct remoting_heartbeat parsed;
    uint64_t number; /* as `heartbeat` of the client */
    struct request lookup;
    bool *is_missing;    /* for each consumer */
    uint32_t next_index; /* of the consumer that is looked up, or is next */
    uint32_t join_count; /* in flight */
    bool is_looking, is_stepping, has_new_filter, is_refused, has_joined;
    struct refusal refusal;
};

struct join {
    struct heartbeat *heartbeat;
    struct bytes group;
};

static void step(struct heartbeat *heartbeat);

static void explain_join(struct bytes group, enum status status, struct refusal *out)
{
    if (status == STATUS_TOO_LARGE)
        (void)refusal_set(out, CODE_TOO_MANY_REQUESTS,
            "group \"%.*s\" cannot be joined: it has %u members, or its shard has no more memory "
            "for members",
            REMOTING_TEXT(group), MEMBER_GROUP_MAX);
    else
        (void)refusal_set(out, CODE_INTERNAL_SERVER_ERROR,
            "the shard of group \"%.*s\" does not answer (%s): try again", REMOTING_TEXT(group),
            status_text(status));
}

static void note_refusal(struct heartbeat *heartbeat, const struct refusal *refusal)
{
    if (!heartbeat->is_refused)
        heartbeat->refusal = *refusal;
    heartbeat->is_refused = true;
}

static void end_lookup(struct heartbeat *heartbeat)
{
    heartbeat->is_looking = false;
    heartbeat->next_index++;
    step(heartbeat);
}

static void on_lookup_refused(struct request *lookup, const struct refusal *refusal)
{
    struct heartbeat *heartbeat = CONTAINER_OF(lookup, struct heartbeat, lookup);

    note_refusal(heartbeat, refusal);
    if (heartbeat->is_looking)
        end_lookup(heartbeat);
}

static void on_lookup_redirected(struct request *lookup)
{
    request_refuse_with(lookup, CODE_INTERNAL_SERVER_ERROR, "this node is stopping: try again");
}

/* A lookup is never abandoned, and has no session and no tenant. */
static const struct request_protocol lookup_protocol = { .refuse = on_lookup_refused,
    .redirect = on_lookup_redirected };

static void on_joined(enum status status, void *context)
{
    const struct join *join = (const struct join *)context;
    struct heartbeat *heartbeat = join->heartbeat;
    struct refusal refusal;

    if (status != STATUS_OK) {
        explain_join(join->group, status, &refusal);
        note_refusal(heartbeat, &refusal);
    }
    heartbeat->has_joined |= status == STATUS_OK;
    ASSERT(heartbeat->join_count > 0);
    heartbeat->join_count--;
    step(heartbeat);
}

/* Returns NULL if the connection has closed, or its client has left a group or changed its id.
 * A later heartbeat does not count: it may have been built earlier, and lack this one's groups. */
static struct remoting_client *client_of(const struct heartbeat *heartbeat)
{
    const struct remoting_op *op = heartbeat->op;
    struct remoting_client *client =
        op->base.is_abandoned || op->peer == NULL ? NULL : op->peer->client;

    return client != NULL && heartbeat->number >= client->first_heartbeat ? client : NULL;
}

/* Returns the description for the group's list of members, where denied topics are marked. Clients
 * give such a member queues that it cannot read, and the operator has to see why. The seat keeps
 * the real filters, so its pulls work as soon as the user has the right. */
static struct bytes describe_member(struct request *request, const struct remoting_seat *seat)
{
    const struct bytes mark = REMOTING_HEARTBEAT_REFUSED("the user lacks the right sub");
    struct reader in = { seat->description.subscriptions };
    struct member_subscription one;
    size_t more_bytes = 0;

    while (member_subscription_next(&in, &one) == STATUS_OK) {
        if (!request_is_allowed(request, ACCESS_SUB, ACCESS_TOPIC, one.topic))
            more_bytes += mark.size_bytes;
    }
    size_t size_bytes =
        u64_min(seat->encoded.size_bytes + more_bytes, MEMBER_DESCRIPTION_BYTES_MAX);
    void *memory = more_bytes == 0 ? NULL : arena_space(&request->arena, size_bytes);
    if (memory == NULL)
        return seat->encoded;
    struct writer out = writer_make(memory, size_bytes);
    writer_copy(&out, seat->encoded.base,
        seat->encoded.size_bytes - seat->description.subscriptions.size_bytes);
    in.rest = seat->description.subscriptions;
    while (member_subscription_next(&in, &one) == STATUS_OK) {
        if (!request_is_allowed(request, ACCESS_SUB, ACCESS_TOPIC, one.topic))
            one = (struct member_subscription){ one.topic, true, mark };
        member_subscription_encode(&out, &one);
    }
    return out.failed ? seat->encoded : writer_slice(&out);
}

static void join_group(struct heartbeat *heartbeat, uint32_t index, struct group_id group)
{
    const struct remoting_heartbeat_consumer *consumer = &heartbeat->parsed.consumers[index];
    struct remoting_client *client = client_of(heartbeat);
    struct join *join = (struct join *)arena_alloc(&heartbeat->op->base.arena, sizeof(*join));
    const struct remoting_seat *seat = client == NULL || join == NULL
                                           ? NULL
                                           : remoting_client_seat(client, heartbeat->number, group,
                                                 consumer, &heartbeat->has_new_filter);
    struct refusal refusal;

    if (seat == NULL) {
        (void)refusal_set(&refusal, CODE_TOO_MANY_REQUESTS, "group \"%.*s\" was not joined: %s",
            REMOTING_TEXT(consumer->group),
            client == NULL ? "a newer request of this client came first"
                           : "this node has no more memory for clients' groups");
        note_refusal(heartbeat, &refusal);
        return;
    }
    *join = (struct join){ heartbeat, consumer->group };
    heartbeat->join_count++;
    classic_groups_join(heartbeat->lookup.broker->classic_groups, &seat->base,
        describe_member(&heartbeat->op->base, seat), on_joined, join);
}

static void on_group_found(struct request *lookup, const struct view_group *group)
{
    struct heartbeat *heartbeat = CONTAINER_OF(lookup, struct heartbeat, lookup);

    join_group(heartbeat, heartbeat->next_index, group->id);
    end_lookup(heartbeat);
}

/* A client shows its application nothing of a heartbeat's answer. */
static void log_refusal(const struct heartbeat *heartbeat)
{
    struct env *env = heartbeat->op->remoting->env;
    struct remoting_client *client = client_of(heartbeat);

    if (client == NULL || heartbeat->refusal.code == CODE_INTERNAL_SERVER_ERROR ||
        env_now_ms(env) < client->quiet_until_ms)
        return;
    client->quiet_until_ms = env_now_ms(env) + REFUSAL_LOG_MS;
    char why[REFUSAL_TEXT_BYTES];
    memcpy(why, heartbeat->refusal.text, sizeof(why));
    for (char *at = why; *at != 0; at++) {
        if (*at == '"' || (uint8_t)*at < ' ')
            *at = '\'';
    }
    LOG_EVENT(env, LOG_WARN, "group.subscription_refused",
        "instance=%llu client=\"%.*s\" why=\"%s\"", (unsigned long long)client->instance.value,
        REMOTING_TEXT(client->id), why);
}

static void finish(struct heartbeat *heartbeat)
{
    struct remoting_op *op = heartbeat->op;
    struct remoting_out answer;

    arena_deinit(&heartbeat->lookup.arena);
    if (!request_resume(&op->base))
        return;
    remoting_out_init(&answer, REMOTING_SUCCESS);
    if (heartbeat->is_refused) {
        log_refusal(heartbeat);
        answer.remark = bytes_from_text(heartbeat->refusal.text);
    }
    if (heartbeat->is_refused && !heartbeat->has_joined)
        request_refuse(&op->base, &heartbeat->refusal);
    else
        remoting_op_answer(op, &answer);
}

static void step(struct heartbeat *heartbeat)
{
    const struct remoting_heartbeat *parsed = &heartbeat->parsed;

    if (heartbeat->is_stepping)
        return;
    heartbeat->is_stepping = true;
    while (!heartbeat->is_looking && heartbeat->next_index < parsed->consumer_count) {
        if (!heartbeat->is_missing[heartbeat->next_index] || heartbeat->op->base.is_abandoned) {
            heartbeat->next_index++;
            continue;
        }
        heartbeat->is_looking = true;
        arena_reset(&heartbeat->lookup.arena);
        request_find_group(
            &heartbeat->lookup, parsed->consumers[heartbeat->next_index].group, on_group_found);
    }
    heartbeat->is_stepping = false;
    if (!heartbeat->is_looking && heartbeat->join_count == 0)
        finish(heartbeat);
}

/* A refused subscription is noted, but the consumer joins for the sake of its other topics. */
static bool may_join(struct request *lookup, const struct remoting_heartbeat_consumer *consumer)
{
    struct member_description description;
    struct member_subscription subscription;
    struct refusal refusal;

    if (!validate_group(consumer->group, &refusal)) {
        request_refuse(lookup, &refusal);
        return false;
    }
    if (consumer->fault != NULL)
        return request_refuse_with(lookup, CODE_BAD_REQUEST, "group \"%.*s\" was not joined: %s",
            REMOTING_TEXT(consumer->group), consumer->fault);
    if (!request_may(lookup, ACCESS_SUB, ACCESS_GROUP, consumer->group))
        return false;
    if (consumer->refusal != NULL)
        request_refuse_with(lookup, CODE_BAD_REQUEST,
            "a subscription of group \"%.*s\" is not served: %s", REMOTING_TEXT(consumer->group),
            consumer->refusal);
    enum status status = member_description_decode(consumer->description, &description);
    ASSERT(status == STATUS_OK); /* this node has encoded it */
    struct reader in = { description.subscriptions };
    while (member_subscription_next(&in, &subscription) == STATUS_OK) {
        if (!request_may(lookup, ACCESS_SUB, ACCESS_TOPIC, subscription.topic))
            break;
    }
    return true;
}

static void join_groups(struct heartbeat *heartbeat, struct remoting_client *client)
{
    struct remoting_op *op = heartbeat->op;

    heartbeat->number = client->heartbeat;
    heartbeat->lookup = (struct request){ .broker = op->base.broker,
        .protocol = &lookup_protocol,
        .grant = op->base.grant,
        .until_ns = op->base.until_ns,
        .has_deadline = true,
        .may_create_group = true };
    arena_init(&heartbeat->lookup.arena, op->remoting->env->mem, LOOKUP_ARENA_BYTES);
    request_hold(&op->base);
    for (uint32_t i = 0; i < heartbeat->parsed.consumer_count; i++) {
        const struct remoting_heartbeat_consumer *consumer = &heartbeat->parsed.consumers[i];

        /* mqadmin reads with this group, which has no row and no members. */
        if (bytes_equal_text(consumer->group, "TOOLS_CONSUMER") ||
            !may_join(&heartbeat->lookup, consumer))
            continue;
        const struct view_group *group =
            cluster_view_group(op->base.broker->view, op->base.grant.instance, consumer->group);
        if (group != NULL)
            join_group(heartbeat, i, group->id);
        heartbeat->is_missing[i] = group == NULL;
    }
    remoting_client_leave_unnamed(client);
    if (heartbeat->has_new_filter)
        remoting_op_hurry_all(op->peer); /* parked pulls still have the old filter */
    step(heartbeat);
}

/* This server never offers partial heartbeats. A client may have learned of them from another
 * server at the same address, and sends a full one after this answer. */
static void ask_for_subscriptions(struct remoting_op *op)
{
    struct remoting_out answer;

    remoting_out_init(&answer, REMOTING_SUCCESS);
    remoting_out_put(&answer, "IS_SUB_CHANGE", BYTES_LITERAL("true"));
    remoting_op_answer(op, &answer);
}

static bool parse_heartbeat(struct remoting_op *op, struct remoting_heartbeat *out)
{
    struct json_value *json = remoting_op_json(op);
    const char *why;

    if (json == NULL)
        return false;
    struct member_description sender = { .language = op->frame.language,
        .version = (uint32_t)op->frame.version };
    /* Members on a node of an earlier version would seem to have another namespace. */
    if (*cluster_view_format(op->base.broker->view) >= FORMAT_LOSSES)
        sender.namespace_v2 = remoting_op_field(op, "ns");
    enum status status = remoting_heartbeat_decode(json, sender, &op->base.arena, out, &why);
    json_release(json);
    if (status == STATUS_INVALID)
        return remoting_op_refuse(op, REMOTING_INVALID_PARAMETER, "%s", why);
    return status == STATUS_OK ||
           remoting_op_refuse(op, REMOTING_SYSTEM_BUSY, "this heartbeat needs too much memory");
}

void remoting_group_heartbeat(struct remoting_op *op)
{
    struct heartbeat *heartbeat = (struct heartbeat *)request_alloc(&op->base, sizeof(*heartbeat));

    if (heartbeat == NULL || !parse_heartbeat(op, &heartbeat->parsed))
        return;
    if (op->peer == NULL || op->peer->is_closing) {
        remoting_op_answer_body(op, BYTES_NONE);
        return;
    }
    if (heartbeat->parsed.is_partial) {
        ask_for_subscriptions(op);
        return;
    }
    heartbeat->op = op;
    heartbeat->is_missing =
        (bool *)request_alloc(&op->base, (heartbeat->parsed.consumer_count + 1) * sizeof(bool));
    struct remoting_client *client =
        heartbeat->is_missing == NULL ? NULL : remoting_client_hear(op, &heartbeat->parsed);
    if (client != NULL)
        join_groups(heartbeat, client);
}

/* ---- leaving --------------------------------------------------------------------------------- */

static void on_left(enum status status, void *context)
{
    struct remoting_op *op = (struct remoting_op *)context;

    if (!request_resume(&op->base))
        return;
    if (status == STATUS_OK)
        remoting_op_answer_body(op, BYTES_NONE);
    else
        remoting_op_refuse(op, REMOTING_SYSTEM_ERROR,
            "the group's shard does not answer (%s); the client leaves within %u s",
            status_text(status), MEMBER_SILENT_MS / 1000);
}

void remoting_group_unregister(struct remoting_op *op)
{
    struct bytes id = remoting_op_field(op, "clientID");
    struct bytes name = remoting_op_field(op, "consumerGroup");
    const char *fault = remoting_heartbeat_client_fault(id);
    bool is_own = op->peer != NULL && bytes_equal(remoting_client_id(op->peer), id);

    if (fault != NULL) {
        remoting_op_refuse(op, REMOTING_INVALID_PARAMETER, "%s", fault);
        return;
    }
    if (is_own)
        remoting_client_drop_producer(op->peer->client, remoting_op_field(op, "producerGroup"));
    if (name.size_bytes > 0 && !request_may(&op->base, ACCESS_SUB, ACCESS_GROUP, name))
        return;
    if (name.size_bytes > 0 && is_own)
        remoting_client_drop_consumer(op->peer->client, name);
    const struct view_group *group =
        name.size_bytes == 0
            ? NULL
            : cluster_view_group(op->base.broker->view, op->base.grant.instance, name);
    if (group == NULL) {
        remoting_op_answer_body(op, BYTES_NONE);
        return;
    }
    const struct classic_seat seat = { .instance = op->base.grant.instance,
        .group = group->id,
        .client = id,
        .address = bytes_from_text(op->peer == NULL ? "" : op->peer->address) };
    request_hold(&op->base);
    classic_groups_leave(op->base.broker->classic_groups, &seat, true, on_left, op);
}

/* ---- the list of members ------------------------------------------------------------------------
 * A client that is not in the list gives up all its queues, but keeps them after an error. */

static void on_rejoined(enum status status, void *context)
{
    struct remoting_op *op = (struct remoting_op *)context;
    struct bytes name = remoting_op_field(op, "consumerGroup");
    struct refusal refusal;

    if (!request_resume(&op->base))
        return;
    if (status == STATUS_OK)
        (void)refusal_set(&refusal, CODE_INTERNAL_SERVER_ERROR,
            "this client has only just joined group \"%.*s\": try again", REMOTING_TEXT(name));
    else
        explain_join(name, status, &refusal);
    remoting_op_refuse(op, REMOTING_SYSTEM_ERROR, "%s", refusal.text);
}

static bool is_listed(const struct remoting_op *op, struct bytes client)
{
    return !BUG(op->remoting->env, members_of_one_gateway) ||
           remoting_client_find(op->remoting, op->base.grant.instance, client) != NULL;
}

static void on_roster(struct request *request, const struct member_roster *roster, void *context)
{
    struct remoting_op *op = remoting_op_of(request);
    const struct remoting_seat *seat =
        remoting_client_find_seat(op->peer, *(const struct group_id *)context);

    if (seat != NULL && member_roster_find(roster, seat->base.client) == NULL) {
        if (!remoting_op_reserve(op, seat->encoded.size_bytes))
            return;
        request_hold(request);
        classic_groups_join(request->broker->classic_groups, &seat->base,
            describe_member(request, seat), on_rejoined, op);
        return;
    }
    if (roster->count == 0) {
        remoting_op_refuse(op, REMOTING_SYSTEM_ERROR, "no consumer of group \"%.*s\" is online",
            REMOTING_TEXT(remoting_op_field(op, "consumerGroup")));
        return;
    }
    struct json_value *json = json_make_object(), *ids = json_make_array();
    for (uint32_t i = 0; i < roster->count; i++) {
        if (is_listed(op, roster->members[i].client))
            json_append_bytes(ids, roster->members[i].client);
    }
    json_put(json, "consumerIdList", ids);
    remoting_op_answer_json(op, json);
}

static void on_listed_group(struct request *request, const struct view_group *group)
{
    struct group_id *id = (struct group_id *)request_alloc(request, sizeof(*id));

    if (id == NULL)
        return;
    *id = group->id;
    remoting_op_of(request)->refusal_code = REMOTING_SYSTEM_ERROR;
    classic_roster_query(request,
        &(struct member_query){ .group = *id, .detail = MEMBER_DETAIL_IDS }, on_roster, id);
}

void remoting_group_members(struct remoting_op *op)
{
    struct bytes name = remoting_op_field(op, "consumerGroup");
    struct refusal refusal;

    if (!validate_group(name, &refusal))
        request_refuse(&op->base, &refusal);
    else if (request_may(&op->base, ACCESS_SUB | ACCESS_GET, ACCESS_GROUP, name))
        request_find_group(&op->base, name, on_listed_group);
}

/* ---- checking a subscription ----------------------------------------------------------------- */

void remoting_group_check(struct remoting_op *op)
{
    struct json_value *json = remoting_op_json(op);
    struct member_subscription subscription;
    struct filter filter;

    if (json == NULL)
        return;
    const char *fault =
        remoting_heartbeat_filter(remoting_json_get(json, "subscriptionData"), &subscription);
    if (fault != NULL)
        remoting_op_refuse(op, REMOTING_SUBSCRIPTION_PARSE_FAILED, "%s", fault);
    else if (remoting_op_filter(op, subscription.is_sql, subscription.expression, &filter))
        remoting_op_answer_body(op, BYTES_NONE);
    json_release(json);
}
