/* See request.h. request_group.c has the lookup of groups. */
#include "compute/broker/request.h"

/* ---- errors and memory ----------------------------------------------------------------------- */

bool request_refuse_with(struct request *request, enum client_code code, const char *format, ...)
{
    struct refusal refusal;
    va_list arguments;

    va_start(arguments, format);
    refusal_set_list(&refusal, code, format, arguments);
    va_end(arguments);
    request_refuse(request, &refusal);
    return false;
}

/* An error that no code has explained still counts, so a new limit cannot hide from health. */
void request_count_refusal(struct request *request, enum client_code code, const char *text)
{
    enum ceiling ceiling = (enum ceiling)request->ceiling;

    if (ceiling == CEILING_UNKNOWN && code / 100 == CODE_TOO_MANY_REQUESTS / 100)
        ceiling = CEILING_BUSY;
    if (ceiling == CEILING_UNKNOWN && code >= CODE_INTERNAL_SERVER_ERROR &&
        code != CODE_UNSUPPORTED)
        ceiling = CEILING_UNAVAILABLE;
    if (ceiling != CEILING_UNKNOWN && request->grant.instance.value != 0)
        ceilings_hit(request->broker->ceilings, request->grant.instance, ceiling, text);
    request->ceiling = CEILING_NONE; /* one refusal may pass here twice */
}

/* In a new cluster with too few storage nodes, a retry cannot help. Counting the nodes walks the
 * view, so it is done only for a request that has waited until its deadline. */
static void explain_missing_storage(const struct request *request, struct refusal *refusal)
{
    const struct view_instance *instance = request_instance(request);

    if (instance == NULL || env_now_ns(request->broker->env) < request->until_ns)
        return;
    uint32_t count = cluster_view_storage_count(request->broker->view);
    if (count < instance->replicas)
        (void)refusal_set(refusal, refusal->code,
            "the instance keeps %u %s, and the cluster has %u storage node%s: nothing "
            "happened; an operator must add storage nodes",
            instance->replicas, instance->replicas == 1 ? "copy" : "copies", count,
            count == 1 ? "" : "s");
}

void request_fail(struct request *request, enum status status, enum answer_kind kind)
{
    enum status_class outcome = status_class(status);
    struct refusal refusal;

    if (request->broker->self->is_stopping &&
        (outcome == STATUS_CLASS_RETRY || outcome == STATUS_CLASS_REROUTE)) {
        request->protocol->redirect(request);
        return;
    }
    refusal_from_status(status, kind, &refusal);
    if (status == STATUS_AGAIN || status == STATUS_UNAVAILABLE || outcome == STATUS_CLASS_REROUTE)
        explain_missing_storage(request, &refusal);
    request_refuse(request, &refusal);
}

void *request_alloc(struct request *request, size_t size_bytes)
{
    void *memory = arena_alloc(&request->arena, size_bytes);

    if (memory == NULL)
        request_refuse_with(request, CODE_TOO_MANY_REQUESTS, "out of memory for this request");
    return memory;
}

bool request_has_format(struct request *request, uint32_t format, const char *feature)
{
    return broker_has_format(request->broker, format) ||
           request_refuse_with(request, CODE_UNSUPPORTED,
               "%s need format %u of the cluster: an operator must run `tidectl cluster upgrade "
               "finalize`",
               feature, format);
}

/* ---- catching up with the leader ------------------------------------------------------------- */

static void on_view_current(struct cluster_view_confirm *confirm)
{
    struct request *request = CONTAINER_OF(confirm, struct request, confirm);

    if (!request_resume(request))
        return;
    if (confirm->status == STATUS_OK)
        request->on_confirmed(request);
    else
        request_refuse_with(request, CODE_INTERNAL_SERVER_ERROR,
            "the metadata service does not answer, so this node cannot look up a name that it "
            "does not know: try again");
}

static void await_view(struct request *request, request_next next)
{
    request->on_confirmed = next;
    request->confirm = (struct cluster_view_confirm){ .done = on_view_current };
    request_hold(request);
}

void request_confirm(struct request *request, request_next next)
{
    request->is_confirmed = true;
    await_view(request, next);
    cluster_view_confirm_submit(request->broker->view, &request->confirm);
}

void request_reach(struct request *request, uint64_t index, request_next next)
{
    await_view(request, next);
    cluster_view_confirm_reach(request->broker->view, &request->confirm, index);
}

/* ---- topics ---------------------------------------------------------------------------------- */

void request_refuse_missing(struct request *request, enum client_code code, const char *what)
{
    const struct view_instance *row = cluster_view_instance(
        request->broker->view, BUG(request->broker->env, text_crossed) ? (struct instance_id){ 1 }
                                                                       : request->grant.instance);
    const char *instance = row == NULL ? "?" : row->name;
    const char *name = (const char *)request->name.base;
    int name_bytes = (int)request->name.size_bytes;
    bool needs_flag = strcmp(instance, "default") != 0;
    const char *apache_text =
        code == CODE_TOPIC_NOT_FOUND ? " (No topic route info in name server for the topic)" : "";

    /* A user without any right to the name does not learn whether it exists. */
    if (!request_may(request, ACCESS_ALL,
            code == CODE_TOPIC_NOT_FOUND ? ACCESS_TOPIC : ACCESS_GROUP, request->name))
        return;
    request_refuse_with(request, code,
        "%s \"%.*s\" does not exist in instance \"%s\"%s; to create it: tidectl %s create %.*s%s%s",
        what, name_bytes, name, instance, apache_text, what, name_bytes, name,
        needs_flag ? " --instance " : "", needs_flag ? instance : "");
}

static void look_up_topic(struct request *request)
{
    struct cluster_view *view = request->broker->view;
    const struct view_topic *topic =
        cluster_view_topic(view, request->grant.instance, request->name);

    if (topic == NULL && BUG(request->broker->env, topic_crossed))
        topic = cluster_view_topic(view, (struct instance_id){ 1 }, request->name);
    if (topic != NULL && topic->queue_count > 0) {
        request->is_confirmed = false;
        request->on_topic(request, topic);
    } else if (!request->is_confirmed) {
        request_confirm(request, look_up_topic);
    } else if (request->is_topic_optional) {
        request->on_topic(request, NULL);
    } else {
        request_refuse_missing(request, CODE_TOPIC_NOT_FOUND, "topic");
    }
}

void request_find_topic(struct request *request, struct bytes name, request_topic_next next)
{
    request->name = name;
    request->on_topic = next;
    look_up_topic(request);
}

void request_find_optional_topic(
    struct request *request, struct bytes name, request_topic_next next)
{
    request->is_topic_optional = true;
    request_find_topic(request, name, next);
}

bool request_confirm_strictly(struct request *request)
{
    if (request->is_strictly_confirmed)
        return false;
    request->is_strictly_confirmed = request->is_confirmed = true;
    await_view(request, look_up_topic);
    request->confirm.is_strict = true;
    cluster_view_confirm_submit(request->broker->view, &request->confirm);
    return true;
}

bool request_keep_layout(struct request *request, struct layout *layout)
{
    if (layout->placed.size_bytes == 0)
        return true;
    void *copy = request_alloc(request, layout->placed.size_bytes);
    if (copy == NULL)
        return false;
    layout->placed.base =
        (const uint8_t *)memcpy(copy, layout->placed.base, layout->placed.size_bytes);
    return true;
}

bool request_may_read(struct request *request, const struct view_topic *topic)
{
    return access_authorize(&request->grant, ACCESS_SUBSCRIBE, topic, NULL) == STATUS_OK ||
           request_refuse_with(request, CODE_FORBIDDEN,
               "no readable queue: topic \"%s\" may not be read", topic->name);
}

/* ---- rights ---------------------------------------------------------------------------------- */

bool request_may(
    struct request *request, unsigned actions, enum access_resource resource, struct bytes name)
{
    char text[REFUSAL_TEXT_BYTES];

    if (request_is_allowed(request, actions, resource, name))
        return true;
    access_explain(
        request->broker->access, &request->grant, actions, resource, name, text, sizeof(text));
    return request_refuse_with(request, CODE_FORBIDDEN, "%s", text);
}
