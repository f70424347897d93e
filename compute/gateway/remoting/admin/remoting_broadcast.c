/* See remoting_broadcast.h. It tells one member at a time, so only one copy of the table waits. */
#include "compute/gateway/remoting/admin/remoting_broadcast.h"

#include "compute/broker/clients/classic_roster.h"
#include "compute/gateway/remoting/remoting_forward.h"
#include "compute/gateway/remoting/remoting_pull.h"

struct telling {
    struct remoting_op *op;
    struct bytes table;
    bool only_back;
    struct member_roster roster;
    uint32_t next_index;
    struct bytes unable; /* the id of a member that cannot follow, or empty */
};

static bool is_affected(const struct remoting_op *op, const struct member_line *member)
{
    struct member_subscription subscription;

    return member->has_description && member->description.is_broadcast &&
           member_subscription_find(member->description.subscriptions,
               remoting_op_field(op, "topic"), &subscription, NULL);
}

/* Pull consumers ignore the request. A push consumer drops its queues and restarts from its file,
 * so one that has not written the new offsets there could skip messages. */
static bool can_follow(const struct member_description *description)
{
    return description->type == MEMBER_PUSHED && description->language == REMOTING_LANGUAGE_JAVA &&
           remoting_pull_java_saves_offset((int32_t)description->version);
}

static void on_told(void *context, enum status status, const struct remoting_out *response);

static void tell(struct telling *telling, struct bytes client)
{
    struct remoting_op *op = telling->op;
    struct remoting_out out;

    remoting_out_init(&out, REMOTING_RESET_CLIENT_CODE);
    remoting_out_put(&out, "topic", remoting_op_field(op, "topic"));
    remoting_out_put(&out, "group", remoting_op_field(op, "group"));
    remoting_out_put_number(&out, "timestamp", remoting_frame_number(&op->frame, "timestamp", -1));
    remoting_out_put(&out, "isForce", BYTES_LITERAL("true"));
    out.body = telling->table;
    request_hold(&op->base);
    remoting_forward_call(op, client, &out, on_told, telling);
}

/* The refusals avoid code 1, which one of the tools' methods counts as a success. */
static void step(struct telling *telling)
{
    while (telling->next_index < telling->roster.count) {
        const struct member_line *member = &telling->roster.members[telling->next_index++];

        if (!is_affected(telling->op, member))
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
