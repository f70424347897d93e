/* Names the topics whose load growth cannot relieve (meta/capacity/core/growth_alarm.h). */
#include "meta/health/core/health_private.h"
#include "net/proto/growth.h"

static void name_topic(struct health_judge *judge, const struct health_held *held)
{
    char names[NAMES_BYTES] = "";

    health_list_add(names, sizeof(names), held->topic->name);
    health_say_named(judge, HEALTH_ABOUT_TOPIC, names);
    /* The quotes are for the shell, because a topic's name may contain a |. */
    COMMAND(judge, "tidectl topic show '%.*s' --instance %.*s", TEXT(held->topic->name),
        TEXT(held->instance->name));
}

static void find(struct health_judge *judge, const struct health_held *held, const char *reason)
{
    char shard[NAME_BYTES_MAX + 48] = "";

    if (held->shard_number != GROWTH_SHARD_UNKNOWN)
        SAY(shard, ", which is too much for shard %.*s-s%u", TEXT(held->instance->name),
            held->shard_number);
    FIND(judge, HEALTH_CANNOT_GROW, held->instance->name,
        "Topic %.*s needs more shards for its traffic%s. It cannot grow by itself, because %s.",
        TEXT(held->topic->name), shard, reason);
    name_topic(judge, held);
}

static void find_overloaded(
    struct health_judge *judge, const struct health_held *held, const char *reason)
{
    FIND(judge, HEALTH_SHARD_OVERLOADED, held->instance->name,
        "Shard %.*s-s%u has more load than one compute node carries, mainly from topic %.*s. "
        "Scaling does not relieve it, because %s.",
        TEXT(held->instance->name), held->shard_number, TEXT(held->topic->name), reason);
    name_topic(judge, held);
}

static void advise_consent(struct health_judge *judge, const struct health_held *held)
{
    ADVISE(judge, "Allow more queues if no application depends on their number. A producer that "
                  "chooses queues by a key would lose the order of its messages.");
    COMMAND(judge, "tidectl topic update '%.*s' --instance %.*s --queues auto",
        TEXT(held->topic->name), TEXT(held->instance->name));
}

static void advise_new_topic(struct health_judge *judge)
{
    ADVISE(judge, "Give the instance more --shards, and move the traffic to a new topic with more "
                  "queues.");
}

static void judge_bar(struct health_judge *judge, const struct health_held *held)
{
    enum growth_bar bar = growth_bar_of(held->topic, held->instance);

    if (bar == GROWTH_FREE)
        return;
    find(judge, held, growth_bar_text(bar));
    if (growth_bar_yields_to_consent(bar))
        advise_consent(judge, held);
    else if (bar == GROWTH_BAR_DRAINING)
        ADVISE(judge, "Open all of its queues for sends again.");
    else
        advise_new_topic(judge);
}

/* The rows may be newer than the alarm, so the rules are checked again. */
void health_judge_growth(struct health_judge *judge, const struct health_held *held)
{
    switch (held->hold) {
    case GROWTH_HOLD_NONE:
        break;
    case GROWTH_HOLD_BAR:
        judge_bar(judge, held);
        break;
    case GROWTH_HOLD_CONSENT:
        if (growth_has_consent(held->topic, held->instance))
            break;
        find(judge, held, "its classic producers get more queues only with your consent");
        advise_consent(judge, held);
        break;
    case GROWTH_HOLD_PINNED:
        find(judge, held, "its ordered messages have to stay in their queues");
        advise_new_topic(judge);
        break;
    case GROWTH_HOLD_MAX_SHARDS:
        find(judge, held, "its instance has as many shards as the setting max-shards allows");
        ADVISE(
            judge, "Raise max-shards on all metadata nodes, or move topics to another instance.");
        break;
    case GROWTH_HOLD_CLUSTER_SHARDS:
        find(judge, held, "the setting cluster-shards leaves its instance no more shards");
        ADVISE(judge, "Raise cluster-shards on all metadata nodes, or delete unused instances. The "
                      "value 0 turns automatic growth off.");
        break;
    case GROWTH_HOLD_NODES:
        find(judge, held, "no further compute node is available for a new shard");
        ADVISE(judge, "%s The topic then grows by itself.",
            judge->facts->cluster.provisioner == POOL_NONE
                ? "Add compute nodes, or set up a provisioner."
                : "Raise max-compute on all metadata nodes, or repair the provisioner.");
        COMMAND(judge, "tidectl compute capacity");
        break;
    case GROWTH_HOLD_UNEVEN:
        find_overloaded(judge, held,
            "the topic's traffic is uneven, as with one hot queue, key or message group");
        ADVISE(judge, "Spread the messages over more message groups, keys or queues. If the "
                      "producers do that already, let them connect to all compute nodes.");
        break;
    case GROWTH_HOLD_COSTLY:
        find_overloaded(judge, held, "its node's CPU is saturated by too few TPS for a growth");
        ADVISE(judge, "Give the instance more --shards and the topic more --queues, or lower "
                      "node-tps on all metadata nodes.");
        break;
    }
}
