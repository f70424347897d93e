/* Finds the group that a request names, and creates it on first use (request.h). Only
 * BROKER_CREATIONS_MAX creations are in flight. Thousands would delay the renewal of this node's
 * lease, and the metadata service would declare the node lost. */
#include "base/list.h"
#include "base/text.h"
#include "compute/broker/tenant.h"
#include "net/proto/group_defaults.h"
#include "net/rpc/meta_client.h"

#define CREATE_TIMEOUT_NS UINT64_C(2000000000)
#define CREATORS_FEW      4u

static void look_up_group(struct request *request);

static void refuse_timeout(struct request *request)
{
    request_refuse_with(request, CODE_INTERNAL_SERVER_ERROR,
        "the metadata service does not answer, so group \"%.*s\" cannot be created: try again",
        (int)request->name.size_bytes, (const char *)request->name.base);
}

/* An instance with few waiting requests goes first, or it would wait behind thousands. */
void request_await_creation(struct request *request, struct request **list)
{
    request_hold(request);
    if (request->tenant != NULL && request->tenant->creator_count++ < CREATORS_FEW)
        DL_PREPEND2(*list, request, creator_prev, creator_next);
    else
        DL_APPEND2(*list, request, creator_prev, creator_next);
}

struct request *request_next_creator(struct request **list)
{
    struct request *request = *list;

    DL_DELETE2(*list, request, creator_prev, creator_next);
    if (request->tenant != NULL)
        request->tenant->creator_count--;
    return request;
}

/* A waiting request looks again first, because an earlier one may have created its group. */
static void resume_creators(struct broker *broker)
{
    while (broker->creators != NULL && broker->creating_count < BROKER_CREATIONS_MAX) {
        struct request *request = request_next_creator(&broker->creators);

        if (!request_resume(request))
            continue;
        if (!request->has_deadline || env_turn_ns(broker->env) < request->until_ns)
            look_up_group(request);
        else
            refuse_timeout(request);
    }
}

static void on_group_created(struct meta_client_call *call)
{
    struct request *request = (struct request *)call->context;
    enum status status = call->status;
    char text[META_TEXT_BYTES_MAX + 1];

    (void)text_copy(text, sizeof(text), call->answer.text);
    ASSERT(request->broker->creating_count > 0);
    request->broker->creating_count--;
    resume_creators(request->broker);
    if (!request_resume(request))
        return;
    if (status == STATUS_OK || status == STATUS_EXISTS || status == STATUS_CONFLICT)
        request_reach(request, call->answer.index, look_up_group);
    else if (status_class(status) == STATUS_CLASS_FINAL)
        request_refuse_with(request, CODE_ILLEGAL_CONSUMER_GROUP,
            "group \"%.*s\" cannot be created: %s", (int)request->name.size_bytes,
            (const char *)request->name.base, text[0] != 0 ? text : status_text(status));
    else
        refuse_timeout(request);
}

static void create_group(struct request *request)
{
    struct broker *broker = request->broker;

    if (broker->creating_count == BROKER_CREATIONS_MAX) {
        request_await_creation(request, &broker->creators);
        return;
    }
    struct meta_client_call *call =
        (struct meta_client_call *)request_alloc(request, sizeof(*call));
    if (call == NULL)
        return;
    request->create = call;
    broker->creating_count++;
    call->method = META_COMMAND;
    call->command = (struct meta_command){ .type = META_GROUP_CREATE,
        .row = { .table = META_TABLE_GROUP,
            .group = { .instance = request->grant.instance,
                .name = request->name,
                .max_attempts = GROUP_ATTEMPTS_DEFAULT,
                .retry = META_RETRY_LADDER } } };
    call->deadline_ns = env_now_ns(broker->env) + CREATE_TIMEOUT_NS;
    call->done = on_group_created;
    call->context = request;
    request_hold(request);
    meta_client_call(broker->meta, call);
}

static void look_up_group(struct request *request)
{
    const struct view_group *group =
        cluster_view_group(request->broker->view, request->grant.instance, request->name);
    bool has_created = request->create != NULL;

    if (group != NULL) {
        request->is_confirmed = false;
        request->on_group(request, group);
    } else if (!has_created && request->may_create_group &&
               request->broker->config->auto_create_group) {
        /* The command is idempotent, so a stale view does no harm. */
        if (request_may(request, ACCESS_SUB, ACCESS_GROUP, request->name))
            create_group(request);
    } else if (!has_created && !request->is_confirmed) {
        request_confirm(request, look_up_group);
    } else {
        request_refuse_missing(request, CODE_CONSUMER_GROUP_NOT_FOUND, "group");
    }
}

void request_find_group(struct request *request, struct bytes name, request_group_next next)
{
    request->name = name;
    request->on_group = next;
    request->create = NULL;
    look_up_group(request);
}
