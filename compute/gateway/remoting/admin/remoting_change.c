/* The calls that create, change and delete topics and groups. Each change is a metadata command in
 * the user's name (meta/state/fsm_admin.c). They are idempotent, because tools repeat them at
 * each broker and each name server. */
#include "compute/gateway/remoting/admin/remoting_admin.h"
#include "compute/gateway/remoting/admin/remoting_wish.h"
#include "net/proto/access_tenant.h"
#include "net/proto/group_defaults.h"
#include "net/rpc/meta_client.h"

struct changing {
    struct remoting_op *op;
    enum meta_command_type type;
    struct remoting_wish *wishes;
    uint32_t count, done_count;
    char user[NAME_BYTES_MAX + 1];
    struct meta_client_call call;
    struct cluster_view_confirm reach;
};

/* ---- what a wish would change ---------------------------------------------------------------- */

enum effect { EFFECT_NONE, EFFECT_CREATES, EFFECT_UPDATES };

static enum effect effect_on_topic(const struct view_topic *topic, const struct meta_topic *wish)
{
    uint64_t ttl_ms = wish->lite_ttl_ms == META_LITE_TTL_NONE ? 0 : wish->lite_ttl_ms;
    uint64_t retention_ms = wish->retention_ms == META_RETENTION_NONE ? 0 : wish->retention_ms;

    if (topic == NULL)
        return EFFECT_CREATES;
    bool is_same = (wish->type == 0 || wish->type == topic->type) &&
                   (wish->lite_ttl_ms == 0 || ttl_ms == topic->lite_ttl_ms) &&
                   (wish->retention_ms == 0 || retention_ms == topic->retention_ms) &&
                   wish->permission == topic->permission &&
                   wish->queue_count <= topic->queue_count &&
                   (wish->write_queue_count == 0 ||
                       wish->write_queue_count == view_topic_classic_queues(topic));
    return is_same ? EFFECT_NONE : EFFECT_UPDATES;
}

static enum effect effect_on_group(const struct view_group *group, const struct remoting_wish *wish)
{
    const struct meta_group *row = &wish->row.group;

    if (group == NULL)
        return EFFECT_CREATES;
    bool is_same = row->fifo == group->fifo && row->is_paused == group->is_paused &&
                   row->max_attempts == group->max_attempts && row->retry == group->retry &&
                   row->retry_fixed_ms == group->retry_fixed_ms &&
                   ((wish->named & GROUP_NAMES_LITE_MODEL) == 0 ||
                       row->is_lite_exclusive == group->is_lite_exclusive);
    return is_same ? EFFECT_NONE : EFFECT_UPDATES;
}

static struct bytes name_of(const struct remoting_wish *wish)
{
    return wish->row.table == META_TABLE_TOPIC ? wish->row.topic.name : wish->row.group.name;
}

static enum effect effect_of(const struct remoting_op *op, const struct remoting_wish *wish)
{
    struct cluster_view *view = op->base.broker->view;
    struct instance_id instance = op->base.grant.instance;

    if (wish->row.table == META_TABLE_TOPIC)
        return effect_on_topic(cluster_view_topic(view, instance, name_of(wish)), &wish->row.topic);
    return effect_on_group(cluster_view_group(view, instance, name_of(wish)), wish);
}

static bool is_deletion(const struct changing *changing)
{
    return changing->type == META_TOPIC_DROP || changing->type == META_GROUP_DROP;
}

/* Only this node knows the client's address, so it checks the right `delete`. It leaves an
 * operator's caps to the metadata service, because its view does not say who owns a cap. */
static bool needs_delete(const struct changing *changing, const struct view_topic *topic,
    const struct remoting_wish *wish)
{
    const struct view_instance *instance = request_instance(&changing->op->base);
    const struct meta_command command = { .type = changing->type, .row = wish->row };
    const struct access_tenant_settings stored = {
        .instance_retention_ms = instance == NULL ? 0 : instance->retention_ms,
        .retention_ms = topic->retention_ms,
        .lite_ttl_ms = topic->lite_ttl_ms
    };
    const char *why;

    return (access_tenant_needs(&stored, &command, &why) & ACCESS_TENANT_NEEDS_DELETE) != 0;
}

/* A user who may only create can repeat its request. */
static bool check_wish(const struct changing *changing, const struct remoting_wish *wish)
{
    static const unsigned needed[] = { [EFFECT_NONE] = ACCESS_CREATE | ACCESS_UPDATE,
        [EFFECT_CREATES] = ACCESS_CREATE,
        [EFFECT_UPDATES] = ACCESS_UPDATE };
    struct remoting_op *op = changing->op;
    bool is_topic = wish->row.table == META_TABLE_TOPIC;
    unsigned actions = is_deletion(changing) ? ACCESS_DELETE : needed[effect_of(op, wish)];

    if (!request_may(&op->base, actions, is_topic ? ACCESS_TOPIC : ACCESS_GROUP, name_of(wish)))
        return false;
    const struct view_topic *topic =
        is_topic ? cluster_view_topic(op->base.broker->view, op->base.grant.instance, name_of(wish))
                 : NULL;
    if (topic != NULL && needs_delete(changing, topic, wish) &&
        !request_may(&op->base, ACCESS_DELETE, ACCESS_TOPIC, name_of(wish)))
        return false;
    return topic == NULL || topic_owner_group(topic->id).value == 0 ||
           remoting_op_refuse(op, REMOTING_INVALID_PARAMETER,
               "topic \"%s\" belongs to its group: it can always be read, has no settings, and is "
               "deleted with the group",
               topic->name);
}

/* ---- the commands ---------------------------------------------------------------------------- */

static void step(struct changing *changing);

/* The change is made, whether this node's view shows it or not. */
static void on_reached(struct cluster_view_confirm *reach)
{
    struct changing *changing = CONTAINER_OF(reach, struct changing, reach);

    if (request_resume(&changing->op->base))
        step(changing);
}

static void on_answer(struct meta_client_call *call)
{
    struct changing *changing = CONTAINER_OF(call, struct changing, call);
    struct remoting_op *op = changing->op;
    enum status_class outcome = status_class(call->status);
    struct bytes text = call->answer.text.size_bytes > 0
                            ? call->answer.text
                            : bytes_from_text(status_text(call->status));
    struct bytes name = name_of(&changing->wishes[changing->done_count++]);

    if (!request_resume(&op->base))
        return;
    if ((outcome != STATUS_CLASS_FINAL && BUG(op->base.broker->env, unanswered_is_made)) ||
        (call->status == STATUS_NOT_FOUND && is_deletion(changing))) {
        step(changing);
    } else if (outcome == STATUS_CLASS_OK) {
        changing->reach = (struct cluster_view_confirm){ .done = on_reached };
        request_hold(&op->base);
        cluster_view_confirm_reach(op->base.broker->view, &changing->reach, call->answer.index);
    } else if (call->status == STATUS_UNAUTHENTICATED || call->status == STATUS_DENIED) {
        remoting_op_refuse(op, REMOTING_NO_PERMISSION, "%.*s", REMOTING_TEXT(text));
    } else if (outcome != STATUS_CLASS_FINAL || call->status == STATUS_CANCELLED) {
        remoting_op_refuse(op, REMOTING_SYSTEM_ERROR,
            "the metadata service: %.*s; it may be done or not, and to ask again does no harm",
            REMOTING_TEXT(text));
    } else if (changing->count == 1) {
        remoting_op_refuse(op, REMOTING_INVALID_PARAMETER, "%.*s", REMOTING_TEXT(text));
    } else {
        remoting_op_refuse(op, REMOTING_INVALID_PARAMETER,
            "\"%.*s\": %.*s; the entries before it were applied", REMOTING_TEXT(name),
            REMOTING_TEXT(text));
    }
}

/* A list skips what is done already. So each retry of a list that has run into the instance's rate
 * of changes gets further. */
static void step(struct changing *changing)
{
    struct remoting_op *op = changing->op;

    while (changing->count > 1 && changing->done_count < changing->count &&
           effect_of(op, &changing->wishes[changing->done_count]) == EFFECT_NONE)
        changing->done_count++;
    if (changing->done_count == changing->count) {
        remoting_op_answer_body(op, BYTES_NONE);
        return;
    }
    struct remoting_wish *wish = &changing->wishes[changing->done_count];
    const struct view_user *user = check_wish(changing, wish) ? remoting_admin_user(op) : NULL;
    if (user == NULL || !remoting_op_may_change(op))
        return;
    if (wish->row.table == META_TABLE_TOPIC)
        wish->row.topic.instance = user->instance;
    else
        wish->row.group.instance = user->instance;
    memcpy(changing->user, user->access_key, sizeof(changing->user));
    changing->call = (struct meta_client_call){ .method = META_COMMAND,
        .command = { .type = changing->type,
            .position = user->id.value,
            .epoch = wish->named,
            .payload = bytes_from_text(changing->user),
            .row = wish->row },
        .deadline_ns = op->base.until_ns,
        .done = on_answer };
    request_hold(&op->base);
    meta_client_call(op->base.broker->meta, &changing->call);
}

static void on_current(struct remoting_op *op)
{
    struct changing *changing = (struct changing *)op->context;

    for (uint32_t i = 0; i < changing->count; i++) {
        if (!check_wish(changing, &changing->wishes[i]))
            return;
    }
    step(changing);
}

/* Returns true if a stale view could lead to a wrong decision on rights, or to a wrong skip. */
static bool depends_on_view(const struct changing *changing)
{
    const struct request *request = &changing->op->base;
    enum access_resource resource =
        changing->type == META_TOPIC_ENSURE ? ACCESS_TOPIC : ACCESS_GROUP;
    const struct meta_topic *topic = &changing->wishes[0].row.topic;
    struct bytes name = name_of(&changing->wishes[0]);

    return changing->count > 1 || is_deletion(changing) ||
           (resource == ACCESS_TOPIC && (topic->retention_ms != 0 || topic->lite_ttl_ms != 0)) ||
           !request_is_allowed(request, ACCESS_CREATE, resource, name) ||
           !request_is_allowed(request, ACCESS_UPDATE, resource, name);
}

/* Until the upgrade is finalized, a request works as before unless it needs the new format. */
static bool fit_format(struct remoting_op *op, const struct remoting_wishes *wishes)
{
    for (uint32_t i = 0; i < wishes->count; i++) {
        if (wishes->type == META_TOPIC_ENSURE && wishes->at[i].row.topic.retention_ms != 0)
            return request_has_format(&op->base, FORMAT_GROWTH, "topics with reserve.time");
    }
    if (broker_has_format(op->base.broker, FORMAT_SETTINGS))
        return true;
    for (uint32_t i = 0; i < wishes->count; i++) {
        struct meta_row *row = &wishes->at[i].row;

        if (row->table == META_TABLE_TOPIC &&
            row->topic.write_queue_count == row->topic.queue_count)
            row->topic.write_queue_count = 0;
        if (meta_row_format(row) >= FORMAT_SETTINGS)
            return request_has_format(
                &op->base, FORMAT_SETTINGS, "consumeEnable=false and a lower writeQueueNums");
    }
    return true;
}

void remoting_change(struct remoting_op *op)
{
    struct remoting_wishes wishes = { .count = 0 };
    char why[REMOTING_WHY_BYTES];

    if (!remoting_wish_all(&op->frame, &op->base.arena, &wishes, why)) {
        remoting_op_refuse(op, REMOTING_INVALID_PARAMETER, "%s", why);
        return;
    }
    if (!fit_format(op, &wishes))
        return;
    struct changing *changing = (struct changing *)request_alloc(&op->base, sizeof(*changing));
    if (changing == NULL)
        return;
    changing->op = op;
    changing->type = wishes.type;
    changing->wishes = wishes.at;
    changing->count = wishes.count;
    op->context = changing;
    if (!depends_on_view(changing) || remoting_admin_is_current(op, on_current))
        on_current(op);
}
