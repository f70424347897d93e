/* Puts the verdicts of a picture into words, each with its remedy. See mirror_picture.h. */
#include <inttypes.h>

#include "base/text.h"
#include "tools/mirror/mirror_catalog.h"
#include "tools/mirror/mirror_picture.h"
#include "tools/mirror/mirror_problem.h"

#define REPLACE_HINT                                                                               \
    "mirror into another instance with --instance, delete the topic here with `tidectl topic "     \
    "delete`, or leave it out with --topic"
#define EMPTY_HINT                                                                                 \
    "delete the empty topic here with `tidectl topic delete`; the mirror then creates it"
#define GROUP_HINT                                                                                 \
    "move its consumers to a group that TideMQ allows, and delete this group at the source"
#define COPY_AGAIN_HINT                                                                            \
    "to keep the copy as it is, use `tidectl mirror switch --force`; to copy again from the "      \
    "start, delete it here with `tidectl topic delete` and run the mirror again"
/* A switched topic has messages of its own, so no remedy may tell the operator to delete it. */
#define SWITCHED_HINT                                                                              \
    "the switched topic stays as it is; move the source's remaining messages with `tidectl "       \
    "message import` or a consumer, and leave the topic out with --topic"

/* Makes the hint name the one command after which a running mirror continues. It has a topic's id,
 * because an operator may run it when the next copy exists already. Returns false. */
static bool delete_hint(const struct mirror_picture *picture, const struct meta_topic *row,
    struct bytes name, struct mirror_problem *problem)
{
    const char *quote = memchr(name.base, '|', name.size_bytes) != NULL ? "'" : "";
    char id[32] = "";

    if (row != NULL)
        (void)text_format(id, sizeof(id), " --id %" PRIu64, row->id.value);
    return mirror_problem_hint(problem,
        "at the standby, run `tidectl %s delete %s%.*s%s --if-standby%s%s`, which deletes its "
        "messages there; the mirror then continues by itself",
        row != NULL ? "topic" : "group", quote, ADMIN_TEXT(name), quote, id, picture->flags);
}

static bool is_tidemq(const struct mirror_picture *picture)
{
    return picture->source != NULL && picture->source->is_tidemq;
}

static bool has_queue_at(const struct mirror_topic *topic, struct bytes broker)
{
    for (uint32_t i = 0; topic != NULL && i < topic->queue_count; i++) {
        if (bytes_equal(topic->queues[i].broker, broker))
            return true;
    }
    return false;
}

/* Returns the first broker of the stored map that has no queue in the catalog. */
static struct bytes missing_broker(const struct mirror_picture_topic *topic)
{
    struct bytes map = topic->row->mirror_queues, broker = BYTES_NONE;

    while (mirror_layout_next_broker(&map, &broker) && has_queue_at(topic->source, broker))
        ;
    return broker;
}

static bool added_explain(const struct mirror_picture *picture,
    const struct mirror_picture_topic *topic, struct mirror_problem *problem)
{
    const char *hint =
        picture->source->is_tidemq
            ? "a running mirror adds them once the target has format 17; if it has an earlier one, "
              "upgrade its nodes and run `tidectl cluster upgrade finalize`"
            : "if the added queues are empty, give the topic its former queues at the source; "
              "otherwise delete it here with `tidectl topic delete`, and run the mirror again to "
              "copy all its queues";
    char map[MIRROR_MAP_BYTES];

    if (topic->row->mirror == META_MIRROR_SWITCHED)
        hint = picture->source->is_tidemq
                   ? "a running mirror adds them if the target has format 19; otherwise consume "
                     "them at the source, or move their messages with `tidectl message import`"
                   : "consume the added queues at the source, or move their messages with `tidectl "
                     "message import`";
    (void)mirror_layout_map(topic->source, map);
    return mirror_problem_set(problem, ADMIN_CONFLICT, hint,
        "the added queues are not copied: the source has changed the topic's queues from %.*s to "
        "%s",
        ADMIN_TEXT(topic->row->mirror_queues), map);
}

static bool changed_explain(
    const struct mirror_picture_topic *topic, struct mirror_problem *problem)
{
    const char *hint = "give the topic its former queues at the source, or delete it here with "
                       "`tidectl topic delete` and run the mirror again to copy it from the start";
    char map[MIRROR_MAP_BYTES];

    (void)mirror_layout_map(topic->source, map);
    return mirror_problem_set(problem, ADMIN_CONFLICT,
        topic->row->mirror == META_MIRROR_SWITCHED ? SWITCHED_HINT : hint,
        "the source has changed the topic's queues from %.*s to %s",
        ADMIN_TEXT(topic->row->mirror_queues), map);
}

bool mirror_picture_explain_replaced(const struct mirror_picture *picture, enum mirror_kind kind,
    struct bytes name, const char *evidence, struct mirror_problem *problem)
{
    const struct meta_topic *row = mirror_picture_row(picture, name);
    bool is_switched = row != NULL && row->mirror == META_MIRROR_SWITCHED;
    const char *hint = "check that the flags name the right source; " COPY_AGAIN_HINT;

    if (kind != MIRROR_TOPIC)
        hint = "unless the group already consumes here, delete it here with `tidectl group delete` "
               "and run the mirror again, which copies its positions and dead letters anew";
    else if (is_switched)
        hint = SWITCHED_HINT;
    (void)mirror_problem_set(problem, ADMIN_CONFLICT, hint,
        "%s: the source has lost messages, or the %s was created again", evidence,
        kind == MIRROR_TOPIC ? "topic" : "group");
    if (!is_tidemq(picture) || is_switched)
        return false;
    if (kind == MIRROR_TOPIC)
        return row != NULL && delete_hint(picture, row, name, problem);
    const struct mirror_topic *topic = (const struct mirror_topic *)mirror_catalog_find(
        name, picture->catalog.topics, picture->catalog.topic_count, sizeof(*topic));

    return topic != NULL && !picture->has_switched &&
           delete_hint(picture, NULL, topic->group, problem);
}

static bool verdict_check(const struct mirror_picture *picture,
    const struct mirror_picture_topic *topic, struct mirror_problem *problem)
{
    struct bytes broker;

    switch (topic->verdict) {
    case MIRROR_NEW:
    case MIRROR_EMPTY:
    case MIRROR_RESUMABLE:
        break;
    case MIRROR_QUEUES_ADDED:
        return added_explain(picture, topic, problem);
    case MIRROR_BROKER_MISSING:
        broker = missing_broker(topic);
        return mirror_problem_set(problem, ADMIN_UNREACHABLE,
            "start that broker; if it is lost for good, open the topic with `tidectl mirror switch "
            "--force`",
            "the source's broker %.*s is down or no longer has the topic, so its queues are not "
            "copied",
            ADMIN_TEXT(broker));
    case MIRROR_MAP_UNKNOWN:
        return mirror_problem_set(problem, ADMIN_UNREACHABLE,
            "start that broker; if it was removed for good, start the mirror again",
            "the topic's queues are not known, because these brokers do not answer: %.*s",
            ADMIN_TEXT(picture->catalog.silent_brokers));
    case MIRROR_NOT_ALLOWED:
        return mirror_problem_set(problem, ADMIN_USAGE,
            topic->kind != MIRROR_TOPIC
                ? GROUP_HINT
                : "leave it out with --topic, and move its clients to a topic that TideMQ allows",
            "TideMQ does not allow %s: %s",
            topic->kind == MIRROR_TOPIC ? "this topic" : "its group", topic->refusal);
    case MIRROR_HAS_MESSAGES:
        return mirror_problem_set(problem, ADMIN_CONFLICT, REPLACE_HINT,
            "the topic already has messages here, and a mirror needs an empty topic");
    case MIRROR_OTHER_SHAPE:
        if (topic->row->type == META_TOPIC_LITE)
            return mirror_problem_set(problem, ADMIN_CONFLICT, EMPTY_HINT,
                "it is a LITE topic here, but has another type at the source");
        return mirror_problem_set(problem, ADMIN_CONFLICT, EMPTY_HINT,
            "the topic has %u queues here, but %u at the source", topic->row->queue_count,
            topic->source->queue_count);
    case MIRROR_OTHER_SOURCE:
        return mirror_problem_set(problem, ADMIN_CONFLICT, REPLACE_HINT,
            "the topic here is a mirror of %.*s, but this source is %.*s",
            ADMIN_TEXT(topic->row->mirror_source), ADMIN_TEXT(picture->catalog.identity));
    case MIRROR_QUEUES_CHANGED:
        return changed_explain(topic, problem);
    case MIRROR_REPLACED:
        return mirror_problem_set(problem, ADMIN_CONFLICT,
            topic->row->mirror == META_MIRROR_SWITCHED ? SWITCHED_HINT : COPY_AGAIN_HINT,
            "the topic was deleted and created again at the source, and this is the copy of the "
            "earlier one");
    case MIRROR_GONE:
        /* Removing a topic from the source is the last step of a migration. A TideMQ source lists
         * its topics also while nodes are down, so it lacks only those that were deleted. */
        if (topic->row->mirror == META_MIRROR_SWITCHED || is_tidemq(picture))
            break;
        return mirror_problem_set(problem, ADMIN_NOT_FOUND,
            "start its brokers; if it was deleted, open the copy with `tidectl mirror switch "
            "--force`, or delete the copy with `tidectl topic delete`",
            "the source no longer lists the topic: it was deleted there, or its brokers are down");
    }
    return true;
}

bool mirror_picture_check(const struct mirror_picture *picture,
    const struct mirror_picture_topic *topic, struct mirror_problem *problem)
{
    bool is_in_the_way = topic->verdict == MIRROR_REPLACED ||
                         topic->verdict == MIRROR_OTHER_SHAPE ||
                         topic->verdict == MIRROR_HAS_MESSAGES;

    if (verdict_check(picture, topic, problem))
        return true;
    bool is_copy = topic->row != NULL && topic->row->mirror == META_MIRROR_FOLLOWING;

    /* The instance's own topic may be in use after a switch, or if this is the wrong instance. */
    return is_in_the_way && is_tidemq(picture) &&
           (is_copy || (picture->has_mirrors && !picture->has_switched)) &&
           delete_hint(picture, topic->row, topic->name, problem);
}

bool mirror_picture_check_lite(const struct mirror_picture *picture, const struct mirror_lite *lite,
    struct mirror_problem *problem)
{
    const struct meta_topic *row = mirror_picture_row(picture, lite->name);

    if (row != NULL && row->type != META_TOPIC_LITE) {
        (void)mirror_problem_set(problem, ADMIN_CONFLICT, SWITCHED_HINT,
            "it is a LITE topic at the source, but the topic here has another type");
        return row->mirror != META_MIRROR_SWITCHED &&
               delete_hint(picture, row, lite->name, problem);
    }
    if (!lite->has_messages)
        return true;
    (void)mirror_problem_set(problem, ADMIN_CONFLICT, NULL,
        "it has messages at the source, and a mirror does not copy those of a LITE topic");
    return mirror_problem_hint(problem,
        "if a failover may lose them, run the mirror with --accept-loss '%.*s'",
        ADMIN_TEXT(lite->name));
}

const char *mirror_picture_group_remedy(
    const struct mirror_picture *picture, const struct mirror_picture_group *group)
{
    if (mirror_picture_has_switched_group(picture, group->source))
        return "topics are switched, so the group here stays as it is; move its consumers here, "
               "and "
               "delete the group at the source";
    if (picture->is_standby)
        return "keep the mirror running: it removes those positions";
    return "upgrade the target's nodes, and run `tidectl cluster upgrade finalize`; the mirror "
           "then "
           "removes those positions";
}

bool mirror_picture_check_spared(const struct mirror_picture *picture,
    const struct mirror_picture_group *group, const struct mirror_picture_topic *only,
    struct mirror_problem *problem)
{
    for (uint32_t i = 0; i < group->source->commit_count; i++) {
        const struct mirror_commit *commit = &group->source->commits[i];
        const struct mirror_picture_topic *topic = &picture->topics[commit->topic];

        if (!commit->is_spared || (only != NULL && topic != only))
            continue;
        const struct mirror_cursor *cursor = topic->lanes[commit->queue].cursor;
        if (cursor == NULL ||
            commit->offset + cursor->copied_count + cursor->skipped_count < cursor->next)
            return mirror_problem_set(problem, ADMIN_CONFLICT,
                "let the group finish them at the source, or drop them there with `tidectl group "
                "reset`",
                "it has unacknowledged messages of topic %.*s that are not copied, because they "
                "were purged or expired before the copy began",
                ADMIN_TEXT(topic->name));
    }
    return true;
}

bool mirror_picture_check_group(
    const struct mirror_picture_group *group, struct mirror_problem *problem)
{
    if (group->earlier != NULL)
        return mirror_problem_set(problem, ADMIN_CONFLICT, group->remedy,
            "the group was created again at the source, and the copy has the positions of the "
            "earlier one");
    return group->refusal == NULL ||
           mirror_problem_set(problem, ADMIN_USAGE, GROUP_HINT,
               "TideMQ does not allow this group, so its positions and dead letters are not "
               "copied: %s",
               group->refusal);
}

bool mirror_picture_explain_lease(
    const struct mirror_cursor *cursor, struct mirror_problem *problem)
{
    return mirror_problem_set(problem, ADMIN_CONFLICT,
        "stop that mirror first, or give the two mirrors different topics with --topic",
        "another mirror is copying this topic: %s", cursor->runner.name);
}
