/* The calls that list and describe consumer groups. */
#include <stdlib.h>

#include "compute/gateway/remoting/admin/remoting_admin.h"

/* ---- settings -------------------------------------------------------------------------------- */

/* A program that sends this back in call 200 changes nothing. */
static void put_config(struct remoting_text *text, const struct view_group *group)
{
    remoting_text_put(text,
        "{\"attributes\":{%s},\"brokerId\":0,\"consumeBroadcastEnable\":true,"
        "\"consumeEnable\":%s,\"consumeFromMinEnable\":true,\"consumeMessageOrderly\":%s,"
        "\"consumeTimeoutMinute\":15,\"groupName\":\"%s\",\"groupRetryPolicy\":",
        group->is_lite_exclusive ? "\"lite.sub.model\":\"Exclusive\"" : "",
        group->is_paused ? "false" : "true", group->fifo ? "true" : "false", group->name);
    if (group->retry == META_RETRY_FIXED)
        remoting_text_put(text,
            "{\"customizedRetryPolicy\":{\"next\":[%llu]},\"type\":\"CUSTOMIZED\"}",
            (unsigned long long)group->retry_fixed_ms);
    else
        remoting_text_put(text, "{\"type\":\"%s\"}",
            group->retry == META_RETRY_EXPONENTIAL ? "EXPONENTIAL" : "CUSTOMIZED");
    remoting_text_put(text,
        ",\"groupSysFlag\":0,\"notifyConsumerIdsChangedEnable\":true,\"retryMaxTimes\":%u,"
        "\"retryQueueNums\":1,\"whichBrokerWhenConsumeSlowly\":1}",
        u32_max(group->max_attempts, 1) - 1);
}

/* 352, GET_SUBSCRIPTIONGROUP_CONFIG */
void remoting_groups_config(struct remoting_op *op)
{
    const struct view_group *group =
        remoting_admin_group_of(op, "group", ACCESS_ALL, remoting_groups_config);

    if (group == NULL)
        return;
    struct remoting_text text = remoting_text_make(op);
    put_config(&text, group);
    remoting_text_answer(op, &text, NULL);
}

struct listing {
    struct remoting_op *op;
    struct remoting_text text;
    uint32_t count; /* of settings */
};

static void list_config(const struct view_group *group, void *context)
{
    struct listing *listing = (struct listing *)context;

    if (!remoting_admin_shows(listing->op, ACCESS_GROUP, group->name))
        return;
    remoting_text_next(&listing->text);
    remoting_text_put(&listing->text, "\"%s\":", group->name);
    put_config(&listing->text, group);
    listing->count++;
}

/* 201, GET_ALL_SUBSCRIPTIONGROUP_CONFIG. An instance's groups always fit one frame. */
void remoting_groups_all_configs(struct remoting_op *op)
{
    struct listing listing = { op, remoting_text_make(op), 0 };
    struct remoting_out answer;

    remoting_text_put(&listing.text, "{\"dataVersion\":" REMOTING_ADMIN_DATA_VERSION
                                     ",\"forbiddenTable\":{},\"subscriptionGroupTable\":{");
    cluster_view_each_group(op->base.broker->view, op->base.grant.instance, list_config, &listing);
    remoting_text_put(&listing.text, "}}");
    remoting_out_init(&answer, REMOTING_SUCCESS);
    remoting_out_put_number(&answer, "totalGroupNum", listing.count);
    remoting_text_answer(op, &listing.text, &answer);
}

/* ---- the groups of a topic ------------------------------------------------------------------- */

struct readers {
    struct listing listing;
    const struct ask_all *ask;
};

/* An answer's bytes need not be aligned. */
static int compare_ids(const void *left, const void *right)
{
    uint64_t a, b;

    memcpy(&a, left, sizeof(a));
    memcpy(&b, right, sizeof(b));
    return (a > b) - (a < b);
}

static bool is_named(const struct ask_all *ask, struct group_id group)
{
    for (uint32_t i = 0; i < ask->answer_count; i++) {
        struct bytes ids = ask->answers[i].bytes;
        size_t count = ids.size_bytes / sizeof(group);

        if (count > 0 && bsearch(&group, ids.base, count, sizeof(group), compare_ids) != NULL)
            return true;
    }
    return false;
}

static void list_reader(const struct view_group *group, void *context)
{
    struct readers *readers = (struct readers *)context;

    if (!is_named(readers->ask, group->id) ||
        !remoting_admin_shows(readers->listing.op, ACCESS_GROUP, group->name))
        return;
    remoting_text_next(&readers->listing.text);
    remoting_text_put(&readers->listing.text, "\"%s\"", group->name);
}

static void readers_on_answers(struct remoting_op *op, const struct ask_all *ask)
{
    struct readers readers = { { op, remoting_text_make(op), 0 }, ask };

    remoting_text_put(&readers.listing.text, "{\"groupList\":[");
    cluster_view_each_group(op->base.broker->view, op->base.grant.instance, list_reader, &readers);
    remoting_text_put(&readers.listing.text, "]}");
    remoting_text_answer(op, &readers.listing.text, NULL);
}

/* 300, QUERY_TOPIC_CONSUME_BY_WHO */
void remoting_groups_of_topic(struct remoting_op *op)
{
    const struct view_topic *topic =
        remoting_admin_topic_of(op, "topic", ACCESS_GET, remoting_groups_of_topic);

    if (topic != NULL)
        remoting_admin_ask(op, ASK_TOPIC_GROUPS, topic, readers_on_answers);
}
