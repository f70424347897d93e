/* Names the groups that lose messages to the retention, or are about to. It also names the paused
 * groups, because a forgotten pause ends that way, and the nodes with parked transactions. */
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

static void say_group(struct health_judge *judge, const struct health_loss *loss)
{
    char name[NAMES_BYTES] = "";

    health_list_add(name, sizeof(name), loss->group);
    health_say_named(judge, HEALTH_ABOUT_GROUP, name);
    COMMAND(judge, "tidectl group show '%.*s' --instance %.*s", TEXT(loss->group),
        TEXT(loss->instance));
}

static void judge_expiring(struct health_judge *judge, const struct health_loss *loss)
{
    const struct loss_alarm *alarm = &loss->alarm;
    uint64_t left_ms = alarm->retention_ms - u64_min(alarm->retention_ms, alarm->row.unread_ms);
    char when[HEALTH_WHEN_BYTES];

    FIND(judge, HEALTH_EXPIRING, loss->instance,
        "Group %.*s has unread messages in topic %s, and the oldest %s%s.", TEXT(loss->group),
        loss->topic, left_ms == 0 ? "has reached the end of its retention" : "expires in ",
        left_ms == 0        ? ""
        : left_ms < 120000u ? "less than 2 minutes"
                            : health_when(left_ms / 1000, when));
    ADVISE(judge,
        "Start or add consumers, or raise the %s's retention. If the group no longer reads the "
        "topic, remove that subscription with `tidectl group delete GROUP --topic TOPIC`.",
        loss->has_own_retention ? "topic" : "instance");
    say_group(judge, loss);
}

static void judge_losing(struct health_judge *judge, const struct health_loss *loss)
{
    const struct loss_count *lost = &loss->alarm.row.by[LOSS_RETENTION];

    FIND(judge, HEALTH_LOSING, loss->instance,
        "Group %.*s has lost messages of topic %s, which expired before it had finished them.",
        TEXT(loss->group), loss->topic);
    ADVISE(judge,
        "The last ones were lost %llu s ago. Find out why the consumers fell behind, or raise the "
        "%s's retention. This finding ends %u minutes after the last loss.",
        (unsigned long long)(lost->age_ms / 1000), loss->has_own_retention ? "topic" : "instance",
        LOSS_RECENT_MS / 60000u);
    say_group(judge, loss);
}

static void judge_parked(struct health_judge *judge, const struct health_node *node)
{
    FIND(judge, HEALTH_PARKED, node->row.name,
        "This node's shards have parked transactions. No check brought a decision, so their "
        "messages are not delivered, and expire after the instance's retention.");
    ADVISE(judge, "The events name their instances and topics. List them with `tidectl message "
                  "transactions`, and end them with `tidectl message resolve`.");
    COMMAND(judge, "tidectl cluster events");
}

void health_judge_groups(struct health_judge *judge)
{
    for (uint32_t i = 0; judge->facts->paused_count > 0 && i < judge->facts->instance_count; i++)
        judge_instance(judge, &judge->facts->instances[i]);
    for (uint32_t i = 0; i < judge->facts->loss_count; i++) {
        const struct health_loss *loss = &judge->facts->losses[i];

        if (loss_is_recent(&loss->alarm.row))
            judge_losing(judge, loss);
        if (loss_is_expiring(&loss->alarm))
            judge_expiring(judge, loss);
    }
    for (uint32_t i = 0; i < judge->facts->node_count; i++) {
        if (judge->facts->nodes[i].detects[HEALTH_PARKED])
            judge_parked(judge, &judge->facts->nodes[i]);
    }
}
