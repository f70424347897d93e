/* Names the instances that compute nodes refuse, and the groups that they starve
 * (net/proto/ceiling.h). */
#include "meta/health/core/health_private.h"

static void judge_starved(struct health_judge *judge, const struct health_ceiling *ceiling)
{
    const struct ceiling_words *words = ceiling_words(ceiling->hit.ceiling);
    char name[NAMES_BYTES] = "";

    FIND(judge, HEALTH_STARVED, ceiling->instance,
        "Group %.*s of instance %.*s has got no new messages from a queue of topic %s for %llu s, "
        "because %s.",
        TEXT(ceiling->group), TEXT(ceiling->instance), ceiling->topic,
        (unsigned long long)(ceiling->hit.lasting_ms / 1000), words->cause);
    ADVISE(judge, "%s", words->remedy);
    health_list_add(name, sizeof(name), ceiling->group);
    health_say_named(judge, HEALTH_ABOUT_GROUP, name);
    COMMAND(judge, "tidectl group show '%.*s' --instance %.*s", TEXT(ceiling->group),
        TEXT(ceiling->instance));
}

void health_judge_ceiling(struct health_judge *judge, const struct health_ceiling *ceiling)
{
    const struct ceiling_hit *hit = &ceiling->hit;
    const struct ceiling_words *words = ceiling_words(hit->ceiling);
    /* A connection names its instance only after the port has accepted it. */
    bool is_of_port = hit->ceiling == CEILING_PORT || hit->ceiling == CEILING_ADDRESS;
    char whose[NAME_BYTES_MAX + 64] = "connections";

    if (hit->group.value != 0) {
        judge_starved(judge, ceiling);
        return;
    }
    if (ceiling->instance.size_bytes > 0)
        SAY(whose,
            is_of_port ? "connections, of which instance %.*s has most,"
                       : "requests of instance %.*s",
            TEXT(ceiling->instance));
    FIND(judge, HEALTH_REFUSED, ceiling->instance,
        "For %llu s, %s have been %s %llu times at %s, because %s.%s%s",
        (unsigned long long)(hit->lasting_ms / 1000), whose,
        hit->ceiling == CEILING_OUTPUT ? "held back" : "refused", (unsigned long long)hit->count,
        ceiling->nodes, words->cause, hit->text[0] != 0 ? " The last error was: " : "", hit->text);
    if (ceiling->instance.size_bytes == 0)
        judge->finding->about.kind = HEALTH_ABOUT_CLUSTER;
    ADVISE(judge, "%s", words->remedy);
    COMMAND(judge, "%s", "tidectl compute capacity");
}
