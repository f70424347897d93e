/* Names the topics that need to grow and may not (meta/capacity/core/growth_alarm.h). */
#include "meta/health/core/health_private.h"
#include "net/proto/growth.h"

static void find(struct health_judge *judge, const struct health_held *held, const char *reason)
{
    char names[NAMES_BYTES] = "";

    FIND(judge, HEALTH_CANNOT_GROW, held->instance->name,
        "Topic %.*s needs more shards for its traffic. It cannot grow by itself, because %s.",
        TEXT(held->topic->name), reason);
    health_list_add(names, sizeof(names), held->topic->name);
    health_say_named(judge, HEALTH_ABOUT_TOPIC, names);
    /* The quotes are for the shell, because a topic's name may contain a |. */
    COMMAND(judge, "tidectl topic show '%.*s' --instance %.*s", TEXT(held->topic->name),
        TEXT(held->instance->name));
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
        ADVISE(judge, "Raise cluster-shards on all metadata nodes, or delete unused instances.");
        break;
    }
}
