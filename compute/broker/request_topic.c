/* See request_topic.h. Only BROKER_CREATIONS_MAX creations are in flight, for the reason given in
 * request_group.c. The others wait in the order of their arrival. */
#include "compute/broker/request_topic.h"

#include "base/list.h"
#include "base/text.h"
#include "net/rpc/meta_client.h"

#define CREATE_TIMEOUT_NS UINT64_C(2000000000)
#define NEW_QUEUE_COUNT   4u /* what a classic producer asks for by default */

static void begin_creation(struct request *request);

static void refuse_timeout(struct request *request)
{
    request_refuse_with(request, CODE_INTERNAL_SERVER_ERROR,
        "the metadata service does not answer, so topic \"%.*s\" cannot be created: try again",
        (int)request->name.size_bytes, (const char *)request->name.base);
}

static void resume_creators(struct broker *broker)
{
    while (broker->topic_creators != NULL && broker->topic_creating_count < BROKER_CREATIONS_MAX) {
        struct request *request = request_next_creator(&broker->topic_creators);

        if (!request_resume(request))
            continue;
        if (!request->has_deadline || env_turn_ns(broker->env) < request->until_ns)
            begin_creation(request);
        else
            refuse_timeout(request);
    }
}

/* Runs the caller's next step if the view has the topic. Returns false if it does not. */
static bool pass_topic(struct request *request)
{
    const struct view_topic *topic =
        cluster_view_topic(request->broker->view, request->grant.instance, request->name);

    if (topic == NULL)
        return false;
    request->is_confirmed = false;
    request->on_topic(request, topic);
    return true;
}

static void on_view_reached(struct request *request)
{
    if (!pass_topic(request)) /* it was deleted right after its creation */
        request_refuse_missing(request, CODE_TOPIC_NOT_FOUND, "topic");
}

static void on_topic_created(struct meta_client_call *call)
{
    struct request *request = (struct request *)call->context;
    enum status status = call->status;
    char text[META_TEXT_BYTES_MAX + 1];

    (void)text_copy(text, sizeof(text), call->answer.text);
    ASSERT(request->broker->topic_creating_count > 0);
    request->broker->topic_creating_count--;
    resume_creators(request->broker);
    if (!request_resume(request))
        return;
    if (status == STATUS_OK || status == STATUS_EXISTS)
        request_reach(request, call->answer.index, on_view_reached);
    else if (status_class(status) == STATUS_CLASS_FINAL)
        request_refuse_with(request, CODE_TOPIC_NOT_FOUND, "topic \"%.*s\" cannot be created: %s",
            (int)request->name.size_bytes, (const char *)request->name.base,
            text[0] != 0 ? text : status_text(status));
    else
        refuse_timeout(request);
}

/* A request that has waited looks first, because an earlier one may have created its topic. */
static void begin_creation(struct request *request)
{
    struct broker *broker = request->broker;

    if (pass_topic(request))
        return;
    if (broker->topic_creating_count == BROKER_CREATIONS_MAX) {
        request_await_creation(request, &broker->topic_creators);
        return;
    }
    request_hold(request);
    broker->topic_creating_count++;
    request->create->deadline_ns = env_now_ns(broker->env) + CREATE_TIMEOUT_NS;
    meta_client_call(broker->meta, request->create);
}

/* The access key is copied, because the user's row can change while the command is under way. */
struct topic_creation {
    struct meta_client_call call;
    char access_key[NAME_BYTES_MAX + 1];
};

void request_create_topic(
    struct request *request, struct bytes name, uint32_t queue_count, request_topic_next next)
{
    const struct view_user *user =
        cluster_view_user_by_id(request->broker->view, request->grant.user);
    struct topic_creation *creation =
        (struct topic_creation *)request_alloc(request, sizeof(*creation));

    if (creation == NULL)
        return;
    if (user != NULL)
        memcpy(creation->access_key, user->access_key, sizeof(creation->access_key));
    creation->call.method = META_COMMAND;
    creation->call.command = (struct meta_command){ .type = META_TOPIC_AUTO_CREATE,
        .position = request->grant.user.value,
        .payload = bytes_from_text(creation->access_key),
        .row = { .table = META_TABLE_TOPIC,
            .topic = {
                .instance = request->grant.instance, .name = name, .queue_count = queue_count } } };
    creation->call.done = on_topic_created;
    creation->call.context = request;
    request->name = name;
    request->on_topic = next;
    request->create = &creation->call;
    begin_creation(request);
}

static bool should_create(struct request *request, struct bytes name)
{
    const struct view_instance *instance = request_instance(request);

    return instance != NULL && instance->auto_create_topics &&
           cluster_view_topic(request->broker->view, instance->id, name) == NULL &&
           request_is_allowed(request, ACCESS_PUB, ACCESS_TOPIC, name);
}

void request_use_topic(struct request *request, struct bytes name, request_topic_next next)
{
    if (request->broker->config->dev_container && should_create(request, name))
        request_create_topic(request, name, NEW_QUEUE_COUNT, next);
    else
        request_find_topic(request, name, next);
}
