/* See instance_growth.h. */
#include "tools/tidectl/cmd/tenants/instance_growth.h"

#include "net/proto/growth.h"
#include "tools/admin/cluster/admin_cluster.h"
#include "tools/admin/tenants/admin_instance.h"
#include "tools/tidectl/tool.h"

int instance_growth_read(const struct admin_args *args, struct meta_command *command)
{
    struct meta_instance *instance = &command->row.instance;
    const char *route = admin_args_text(args, "route", "direct");
    const char *consent = admin_args_text(args, "auto-queues", NULL);

    if (strcmp(route, "direct") != 0 && strcmp(route, "access-point") != 0)
        return tool_fail(
            ADMIN_USAGE, "--route", "use direct or access-point", "invalid value \"%s\"", route);
    if (consent != NULL && strcmp(consent, "true") != 0 && strcmp(consent, "false") != 0)
        return tool_fail(
            ADMIN_USAGE, "--auto-queues", "use true or false", "invalid value \"%s\"", consent);
    instance->shard_count = (uint32_t)u64_min(admin_args_number(args, "shards", 0), UINT32_MAX);
    instance->route = strcmp(route, "direct") == 0 ? META_ROUTE_DIRECT : META_ROUTE_ACCESS_POINT;
    if (consent != NULL)
        instance->auto_queues = strcmp(consent, "true") == 0 ? META_SWITCH_ON : META_SWITCH_OFF;
    if (command->type == META_INSTANCE_UPDATE)
        command->position |= (admin_args_has(args, "shards") ? META_SETS_SHARDS : 0) |
                             (admin_args_has(args, "route") ? META_SETS_ROUTE : 0);
    return ADMIN_DONE;
}

static int confirm_consent(
    const struct admin_meta *meta, const struct admin_args *args, struct meta_instance instance)
{
    uint32_t count = 0;

    instance.auto_queues = META_SWITCH_ON;
    ADMIN_VIEW_EACH_OF (row, &meta->view, META_TABLE_TOPIC, instance.id) {
        struct meta_topic topic = row->topic;

        /* A mirror and a drain only postpone the growth. */
        topic.mirror = META_MIRROR_NONE;
        topic.write_queue_count = 0;
        if (topic.growth != META_GROWTH_UNSET || !growth_has_consent(&topic, &instance))
            continue;
        if (count++ == 0)
            tool_say("The earlier use of these topics is unknown, because they predate the upgrade "
                     "or come from another cluster:");
        tool_say("  %.*s", ADMIN_TEXT(topic.name));
    }
    if (count == 0 || meta->admin->is_dry_run)
        return ADMIN_DONE;
    return tool_confirm(args, "--auto-queues",
        "`tidectl topic update NAME --growth never` leaves a topic out",
        "more queues break the order of producers that choose their queue, and a broadcasting "
        "consumer that is offline misses messages",
        "more queues break the order of producers that choose their queue, and a broadcasting "
        "consumer that is offline misses messages. Let these topics grow");
}

int instance_growth_prepare(
    struct admin_meta *meta, const struct admin_args *args, const struct meta_command *command)
{
    const struct meta_instance *wanted = &command->row.instance;

    if (wanted->shard_count == 0 && wanted->auto_queues != META_SWITCH_ON)
        return ADMIN_DONE;
    ADMIN_TRY(admin_meta_look(meta, "instance"));
    const struct meta_row *row = admin_view_find(
        &meta->view, META_TABLE_INSTANCE, (struct instance_id){ 0 }, args->words[0]);
    if (row == NULL || admin_view_format(&meta->view) < FORMAT_GROWTH)
        return ADMIN_DONE; /* The metadata service explains its refusal. */
    const struct meta_instance found = row->instance;
    if (wanted->auto_queues == META_SWITCH_ON && found.auto_queues != META_SWITCH_ON)
        ADMIN_TRY(confirm_consent(meta, args, found));
    if (!found.is_asleep || wanted->shard_count <= found.shard_count || meta->admin->is_dry_run)
        return ADMIN_DONE;
    return admin_meta_report(meta->admin,
        admin_instance_wake(meta, found.id, admin_deadline_ns(meta->admin)), "instance", "");
}

void instance_growth_advise(const struct admin_args *args)
{
    if (admin_args_has(args, "shards"))
        tool_say("note: existing queues stay in their shards. New topics use new shards, and so do "
                 "the queues of `tidectl topic update NAME --queues N`");
    if (admin_args_has(args, "route"))
        tool_say("note: clients follow the route after their next route update, usually in 30 s");
    if (strcmp(admin_args_text(args, "auto-queues", ""), "true") == 0)
        tool_say("note: the server cannot see whether a classic producer chooses its queue by a "
                 "key. Leave such a topic out with `tidectl topic update NAME --growth never`");
}
