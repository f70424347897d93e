/* The command TOPIC_MIRROR: whether `tidectl mirror` copies a topic from another cluster.
 *
 *   no topic, or NONE --> FOLLOWING --> SWITCHED        FOLLOWING or SWITCHED --> NONE
 *
 * Each step may be repeated. A switched topic never follows again, because it may hold messages
 * that its source does not have. Metadata cannot know whether a topic is empty: its shards check
 * that when a lane begins (net/proto/mirror.h). */
#include "meta/state/fsm_call.h"

static enum status refuse_other_source(struct fsm_call *call, const struct meta_topic *topic)
{
    return fsm_call_refuse(call, STATUS_CONFLICT,
        "topic %.*s is a mirror of another source, %.*s: mirror into another instance, or delete "
        "the topic here",
        FSM_NAME(topic->name), FSM_NAME(topic->mirror_source));
}

/* Marks a topic that exists and is no mirror yet. It keeps its settings. */
static enum status mark(struct fsm_call *call, const struct meta_topic *asked, struct meta_row *row)
{
    struct meta_topic *topic = &row->topic;

    if (topic->queue_count != asked->queue_count)
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "topic %.*s has %u queues here and %u at the source: delete it here, and the mirror "
            "creates it",
            FSM_NAME(topic->name), topic->queue_count, asked->queue_count);
    topic->mirror = META_MIRROR_FOLLOWING;
    topic->reused_ms = 0; /* its consumers bring valid offsets from the source */
    topic->mirror_source = asked->mirror_source;
    topic->mirror_queues = asked->mirror_queues;
    /* After the switch, a message group has to stay in the queue that it had at the source. */
    topic->ordered_queue_count = asked->ordered_queue_count;
    const char *why = row_rule_topic(topic);
    return why != NULL ? fsm_call_refuse(call, STATUS_INVALID, "%s", why) : fsm_call_put(call, row);
}

static enum status follow(struct fsm_call *call, const struct meta_topic *asked)
{
    struct meta_row row;
    enum status status = store_find(
        call->store, call->arena, META_TABLE_TOPIC, asked->instance.value, asked->name, &row);

    if (status == STATUS_NOT_FOUND)
        return fsm_topic_new(call, &call->command->row);
    TRY(status);
    if (row.topic.mirror == META_MIRROR_NONE)
        return mark(call, asked, &row);
    if (!bytes_equal(row.topic.mirror_source, asked->mirror_source))
        return refuse_other_source(call, &row.topic);
    if (row.topic.mirror == META_MIRROR_SWITCHED)
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "topic %.*s has been switched, so it cannot follow its source again",
            FSM_NAME(asked->name));
    if (!bytes_equal(row.topic.mirror_queues, asked->mirror_queues) ||
        row.topic.queue_count != asked->queue_count)
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "the queues of topic %.*s have changed at the source since the mirror began: change "
            "them back there, or delete the topic here and copy it again",
            FSM_NAME(asked->name));
    return fsm_call_unchanged(call, &row);
}

enum status fsm_topic_mirror(struct fsm_call *call)
{
    const struct meta_topic *asked = &call->command->row.topic;
    struct meta_row row;

    if (call->command->row.table != META_TABLE_TOPIC)
        return fsm_call_refuse(call, STATUS_INVALID, "a topic's settings are missing");
    if (asked->mirror == META_MIRROR_FOLLOWING)
        return follow(call, asked);
    TRY(fsm_call_find(call, META_TABLE_TOPIC, &row));
    if (row.topic.mirror == META_MIRROR_NONE && asked->mirror == META_MIRROR_SWITCHED)
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "topic %.*s is not a mirror, so there is nothing to switch", FSM_NAME(asked->name));
    /* A command that names no source means whichever the topic has. */
    if (row.topic.mirror != META_MIRROR_NONE && asked->mirror_source.size_bytes > 0 &&
        !bytes_equal(row.topic.mirror_source, asked->mirror_source))
        return refuse_other_source(call, &row.topic);
    if (row.topic.mirror == asked->mirror)
        return fsm_call_unchanged(call, &row);
    row.topic.mirror = asked->mirror;
    if (asked->mirror == META_MIRROR_NONE)
        row.topic.mirror_source = row.topic.mirror_queues = BYTES_NONE;
    return fsm_call_put(call, &row);
}
