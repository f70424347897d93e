/* Puts the verdicts of a picture into words, each with its remedy. See mirror_picture.h. */
#include "base/text.h"
#include "tools/mirror/mirror_picture.h"
#include "tools/mirror/mirror_problem.h"

#define REPLACE_HINT                                                                               \
    "mirror into another instance with --instance, delete the topic here with `tidectl topic "     \
    "delete`, or leave it out with --topic"
#define GROUP_HINT                                                                                 \
    "move its consumers to a group that TideMQ allows, and delete this group at the source"
#define COPY_AGAIN_HINT                                                                            \
    "to keep the copy as it is, use `tidectl mirror switch --force`; to copy again from the "      \
    "start, delete it here with `tidectl topic delete` and run the mirror again"
/* A switched topic has messages of its own, so no remedy may tell the operator to delete it. */
#define SWITCHED_HINT                                                                              \
    "the switched topic stays as it is; move the source's remaining messages with `tidectl "       \
    "message import` or a consumer, and leave the topic out with --topic"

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
            ? "delete the topic here with `tidectl topic delete`, and run the mirror again to copy "
              "all its queues"
            : "if the added queues are empty, give the topic its former queues at the source; "
              "otherwise delete it here with `tidectl topic delete`, and run the mirror again to "
              "copy all its queues";
    char map[MIRROR_MAP_BYTES];

    if (topic->row->mirror == META_MIRROR_SWITCHED)
        hint = "consume the added queues at the source, or move their messages with `tidectl "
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

bool mirror_picture_explain_replaced(enum mirror_kind kind, const struct meta_topic *row,
    const char *evidence, struct mirror_problem *problem)
{
    const char *hint = "check that the flags name the right source; " COPY_AGAIN_HINT;

    if (kind != MIRROR_TOPIC)
        hint = "unless the group already consumes here, delete it here with `tidectl group delete` "
               "and run the mirror again, which copies its positions and dead letters anew";
    else if (row != NULL && row->mirror == META_MIRROR_SWITCHED)
        hint = SWITCHED_HINT;
    return mirror_problem_set(problem, ADMIN_CONFLICT, hint,
        "%s: the source has lost messages, or the %s was created again", evidence,
        kind == MIRROR_TOPIC ? "topic" : "group");
}

bool mirror_picture_check(const struct mirror_picture *picture,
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
        return mirror_problem_set(problem, ADMIN_CONFLICT,
            "delete the empty topic here with `tidectl topic delete`; the mirror then creates it",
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
        if (topic->row->mirror == META_MIRROR_SWITCHED)
            break; /* removing it from the source is the last step of a migration */
        return mirror_problem_set(problem, ADMIN_NOT_FOUND,
            "start its brokers; if it was deleted, open the copy with `tidectl mirror switch "
            "--force`, or delete the copy with `tidectl topic delete`",
            "the source no longer lists the topic: it was deleted there, or its brokers are down");
    }
    return true;
}

bool mirror_picture_check_group(
    const struct mirror_picture_group *group, struct mirror_problem *problem)
{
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
