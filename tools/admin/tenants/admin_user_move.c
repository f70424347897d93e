/* See admin_user_move.h. meta/state/growth/fsm_users_move.c applies the command. */
#include "tools/admin/tenants/admin_user_move.h"

#include "base/text.h"
#include "meta/state/fsm_call.h"
#include "net/proto/users_move.h"

#define WHAT "user move"

static int check_topics(struct admin_meta *meta, const struct admin_user_move *move,
    struct instance_id source, struct instance_id target)
{
    char name[NAME_BYTES_MAX + 1];

    ADMIN_VIEW_EACH_OF (row, &meta->view, META_TABLE_TOPIC, source) {
        (void)text_copy(name, sizeof(name), row->topic.name);
        const struct meta_row *copy = admin_view_find(&meta->view, META_TABLE_TOPIC, target, name);

        if (copy == NULL || copy->topic.mirror == META_MIRROR_NONE)
            return admin_fail(meta->admin, ADMIN_CONFLICT, WHAT,
                row->topic.type == META_TOPIC_LITE
                    ? "a mirror copies no messages of a lite topic: switch all other topics, and "
                      "then add --force"
                    : "copy the topic with `tidectl mirror run`, or add --force to move the users "
                      "without the topic's messages",
                "instance %s has no copy of topic %s, so no user was moved", move->target, name);
        if (copy->topic.mirror == META_MIRROR_FOLLOWING)
            return admin_fail(meta->admin, ADMIN_CONFLICT, WHAT,
                "open the topics with `tidectl mirror switch --all`",
                "topic %s of instance %s is not switched and refuses sends, so no user was moved",
                name, move->target);
    }
    return ADMIN_DONE;
}

/* Classic clients keep their queues, and broadcasting consumers their offsets, by this name. */
static int check_broker(
    struct admin *admin, const struct meta_instance *source, const struct meta_instance *target)
{
    struct bytes name = meta_instance_broker_name(source);
    char hint[ADMIN_HINT_BYTES];

    if (bytes_equal(name, meta_instance_broker_name(target)))
        return ADMIN_DONE;
    (void)text_format(hint, sizeof(hint), "tidectl instance update %.*s --broker-name %.*s",
        ADMIN_TEXT(target->name), ADMIN_TEXT(name));
    return admin_fail(admin, ADMIN_CONFLICT, WHAT, hint,
        "classic clients would see another broker name, and broadcasting consumers would lose "
        "their offsets, so no user was moved");
}

int admin_user_move_prepare(struct admin_meta *meta, struct admin_user_move *move)
{
    struct admin *admin = meta->admin;
    const struct admin_view *view = &meta->view;
    const struct instance_id any = { 0 };
    const struct meta_row *source = admin_view_find(view, META_TABLE_INSTANCE, any, move->source);
    const struct meta_row *target = admin_view_find(view, META_TABLE_INSTANCE, any, move->target);

    if (source == NULL || target == NULL)
        return admin_meta_unknown(admin, "instance", source == NULL ? move->source : move->target);
    if (source == target)
        return admin_fail(admin, ADMIN_USAGE, WHAT,
            "--instance names the old instance, and --to the new one",
            "the users are in instance %s already", move->source);
    if (admin_view_format(view) < FORMAT_GROWTH)
        return admin_fail(admin, ADMIN_CONFLICT, WHAT,
            "upgrade all nodes, then run `tidectl cluster upgrade finalize`",
            "this command needs format %u, which the cluster does not have yet", FORMAT_GROWTH);
    move->command = (struct meta_command){ .type = META_USERS_MOVE,
        .position = source->instance.id.value,
        .row = { .table = META_TABLE_INSTANCE, .instance.id = target->instance.id } };
    move->user_count = 0;
    ADMIN_VIEW_EACH_OF (row, view, META_TABLE_USER, source->instance.id) {
        if (users_move_leaves(&row->user))
            admin_note(admin, "note: user %.*s and its clients stay in instance %s",
                ADMIN_TEXT(row->user.access_key), move->source);
        else
            move->user_count++;
    }
    if (move->user_count == 0)
        return ADMIN_DONE;
    uint32_t count = move->user_count;
    ADMIN_VIEW_EACH_OF (row, view, META_TABLE_USER, target->instance.id)
        count++;
    if (count > FSM_USERS_MAX)
        return admin_fail(admin, ADMIN_REFUSED, WHAT, "delete some users first",
            "instance %s would have %u users, and the limit is %u", move->target, count,
            FSM_USERS_MAX);
    if (move->is_forced)
        return ADMIN_DONE;
    ADMIN_TRY(check_topics(meta, move, source->instance.id, target->instance.id));
    return check_broker(admin, &source->instance, &target->instance);
}

int admin_user_move_run(
    struct admin_meta *meta, const struct admin_user_move *move, struct json_value **out)
{
    struct admin *admin = meta->admin;
    const struct instance_id source = { move->command.position };
    struct json_value *result = json_make_object(), *users = json_make_array();
    int code = ADMIN_DONE;

    ADMIN_VIEW_EACH_OF (row, &meta->view, META_TABLE_USER, source) {
        if (!users_move_leaves(&row->user))
            json_append_bytes(users, row->user.access_key);
    }
    json_put_text(result, "from", move->source);
    json_put_text(result, "to", move->target);
    json_put(result, "users", users);
    json_put_bool(result, "dryRun", admin->is_dry_run);
    json_put_text(result, "outcome", move->user_count == 0 ? "unchanged" : "moved");
    if (move->user_count > 0)
        code = admin_meta_submit(meta, &move->command, admin_deadline_ns(admin), WHAT);
    if (code == ADMIN_DONE)
        *out = result;
    else
        json_release(result);
    return code;
}
