/* Names the paused groups, because a forgotten pause loses messages when the retention ends. */
#include "meta/health/core/health_private.h"

static void judge_instance(struct health_judge *judge, const struct meta_instance *instance)
{
    const struct meta_group *first = NULL;
    char names[NAMES_BYTES] = "";

    for (uint32_t i = 0; i < judge->facts->paused_count; i++) {
        const struct meta_group *group = &judge->facts->paused_groups[i];

        if (group->instance.value != instance->id.value)
            continue;
        first = first == NULL ? group : first;
        health_list_add(names, sizeof(names), group->name);
    }
    if (first == NULL)
        return;
    FIND(judge, HEALTH_PAUSED, instance->name,
        "These groups are paused, so their consumers get no messages: %s.", names);
    health_say_named(judge, HEALTH_ABOUT_GROUP, names);
    ADVISE(judge, "Resume each group before retention deletes its unread messages.");
    /* The quotes are for the shell, because a group's name may contain a |. */
    COMMAND(judge, "tidectl group resume '%.*s' --instance %.*s", TEXT(first->name),
        TEXT(instance->name));
}

void health_judge_groups(struct health_judge *judge)
{
    for (uint32_t i = 0; judge->facts->paused_count > 0 && i < judge->facts->instance_count; i++)
        judge_instance(judge, &judge->facts->instances[i]);
}
