/* The commands by which `tidectl mirror` makes topics and groups copies of those in another
 * cluster. TOPIC_MIRROR sets a topic's state:
 *
 *   no topic, or NONE --> FOLLOWING --> SWITCHED        FOLLOWING or SWITCHED --> NONE
 *
 * Each step may be repeated. A switched topic never follows again, because it may hold messages
 * that its source does not have. Metadata cannot know whether a topic is empty: its shards check
 * that when a lane begins (net/proto/mirror.h).
 *
 * With META_MIRROR_UPDATES, TOPIC_MIRROR gives a following topic its source's queues and settings.
 * From format 19 on, it also gives a switched topic the queues that a TideMQ source has added.
 * With META_MIRROR_REPLACES, it deletes a copy that the mirror has found empty, and creates the
 * command's topic in its place. These two and GROUP_MIRROR name the row's id, so that a delayed
 * command cannot change a later row of the same name. */
#include "base/text.h"
#include "meta/state/growth/fsm_growth.h"
#include "meta/state/rules/name_rule.h"
#include "net/proto/growth.h"

static enum status refuse_other_source(struct fsm_call *call, const struct meta_topic *topic)
{
    return fsm_call_refuse(call, STATUS_CONFLICT,
        "topic %.*s is a mirror of another source, %.*s: mirror into another instance, or delete "
        "the topic here",
        FSM_NAME(topic->name), FSM_NAME(topic->mirror_source));
}

static enum status put_checked(struct fsm_call *call, struct meta_row *row)
{
    const char *why = row_rule_topic(&row->topic);

    return why != NULL ? fsm_call_refuse(call, STATUS_INVALID, "%s", why) : fsm_call_put(call, row);
}

/* The source's clock may be ahead of this cluster's. */
static uint64_t source_grown_ms(const struct fsm_call *call)
{
    return u64_min(call->command->row.topic.grown_ms, call->command->time_ms);
}

static enum status create(struct fsm_call *call)
{
    struct meta_row row = call->command->row;

    row.topic.grown_ms = source_grown_ms(call);
    return fsm_topic_new(call, &row);
}

/* Before FORMAT_GROWTH, all these fields are 0 in both rows. */
static void take_growth(
    const struct fsm_call *call, const struct meta_topic *asked, struct meta_topic *topic)
{
    topic->growth = asked->growth;
    topic->uses |= asked->uses;
    topic->grown_ms = u64_max(topic->grown_ms, source_grown_ms(call));
    if (asked->initial_queue_count != 0)
        topic->initial_queue_count = asked->initial_queue_count;
    topic->asked_queue_count = asked->asked_queue_count;
    topic->open_queue_count = asked->open_queue_count;
    topic->classic_queue_count = asked->classic_queue_count;
}

/* Marks a topic that exists and is no mirror yet. It keeps its settings, except for its growth,
 * which depends on the clients that come from the source. */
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
    topic->initial_queue_count = 0;
    take_growth(call, asked, topic);
    if (topic->growth == META_GROWTH_AUTO && !growth_type_can_grow(topic->type))
        topic->growth = META_GROWTH_FIXED; /* until an update brings the source's type */
    return put_checked(call, row);
}

static enum status follow(struct fsm_call *call, const struct meta_topic *asked)
{
    struct meta_row row;
    enum status status = store_find(
        call->store, call->arena, META_TABLE_TOPIC, asked->instance.value, asked->name, &row);

    if (status == STATUS_NOT_FOUND)
        return create(call);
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

static enum status refuse_changed(struct fsm_call *call, const char *kind, struct bytes name)
{
    return fsm_call_refuse(call, STATUS_CONFLICT,
        "%s %.*s has changed since the mirror looked at it", kind, FSM_NAME(name));
}

static MUST_USE enum status add_queues(
    struct fsm_call *call, struct meta_topic *topic, uint32_t queue_count)
{
    struct meta_row row;

    /* put_checked() refuses too many queues. */
    if (call->format < FORMAT_GROWTH || queue_count > QUEUES_MAX) {
        topic->queue_count = queue_count;
        return STATUS_OK;
    }
    TRY(fsm_call_get(call, META_TABLE_INSTANCE, topic->instance.value, &row));
    fsm_growth_add_queues(call, &row.instance, topic, queue_count);
    return STATUS_OK;
}

/* A switched topic has its own producers and settings, and may have grown here. So it only gets a
 * queue for each of the source's. Producers get those by the rules of an automatic growth. */
static enum status extend(
    struct fsm_call *call, const struct meta_topic *asked, struct meta_row *row)
{
    struct meta_topic *topic = &row->topic;
    uint64_t mapped_count, asked_count;

    if (!bytes_equal(topic->mirror_source, asked->mirror_source))
        return refuse_other_source(call, topic);
    /* The queue map of a TideMQ source is one number. */
    if (topic->mirror != META_MIRROR_SWITCHED ||
        text_parse_u64(topic->mirror_queues, &mapped_count) != STATUS_OK ||
        text_parse_u64(asked->mirror_queues, &asked_count) != STATUS_OK ||
        asked_count != asked->queue_count || asked_count < mapped_count)
        return refuse_changed(call, "topic", topic->name);
    topic->mirror_queues = asked->mirror_queues;
    if (asked->queue_count <= topic->queue_count)
        return put_checked(call, row);
    topic->asked_queue_count = meta_topic_asked_queues(topic);
    if (topic->classic_queue_count == 0)
        topic->classic_queue_count = topic->queue_count;
    if (topic->open_queue_count == 0 && growth_type_can_grow(topic->type))
        topic->open_queue_count = topic->queue_count;
    TRY(add_queues(call, topic, asked->queue_count));
    return put_checked(call, row);
}

static enum status update(
    struct fsm_call *call, const struct meta_topic *asked, struct meta_row *row)
{
    struct meta_topic *topic = &row->topic;

    if (asked->mirror == META_MIRROR_SWITCHED && call->format >= FORMAT_GROWTH)
        return extend(call, asked, row);
    if (topic->mirror != META_MIRROR_FOLLOWING || asked->queue_count < topic->queue_count)
        return refuse_changed(call, "topic", topic->name);
    if (!bytes_equal(topic->mirror_source, asked->mirror_source))
        return refuse_other_source(call, topic);
    /* The readers of a priority topic compute the shards of its levels. */
    if (asked->type == META_TOPIC_PRIORITY && topic->placed_shards.size_bytes > 0)
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "topic %.*s cannot become a PRIORITY topic: delete it here, and the mirror creates it",
            FSM_NAME(topic->name));
    topic->type = asked->type;
    topic->permission = asked->permission;
    topic->max_send_tps = asked->max_send_tps;
    topic->cap_ceiling = asked->cap_ceiling;
    topic->retention_ms = asked->retention_ms;
    TRY(add_queues(call, topic, asked->queue_count));
    take_growth(call, asked, topic);
    topic->mirror_queues = asked->mirror_queues;
    topic->ordered_queue_count = asked->ordered_queue_count;
    topic->write_queue_count =
        asked->write_queue_count == asked->queue_count ? 0 : asked->write_queue_count;
    return put_checked(call, row);
}

/* A refusal must not follow the deletion, so this function first checks all that the creation could
 * refuse. */
static enum status replace(
    struct fsm_call *call, const struct meta_topic *asked, const struct meta_row *row)
{
    const struct meta_topic *old = &row->topic;
    const char *why = name_rule_topic(asked->name, call->format);
    struct meta_row instance;
    uint64_t count;

    /* Any other topic may have got a producer's message since the mirror found it empty. */
    if (old->mirror != META_MIRROR_FOLLOWING)
        return refuse_changed(call, "topic", old->name);
    if (why == NULL)
        why = row_rule_topic(asked);
    if (why != NULL)
        return fsm_call_refuse(call, STATUS_INVALID, "%s", why);
    /* The topics of a deleted instance stay until a sweep removes them. */
    TRY(fsm_call_get(call, META_TABLE_INSTANCE, old->instance.value, &instance));
    TRY(fsm_call_count(call, "topics", old->instance.value, 0, &count));
    if (count > FSM_TOPICS_MAX)
        return fsm_call_refuse(call, STATUS_TOO_LARGE, "the instance has too many topics");
    /* The answer has both rows, and it must fit into STORE_ANSWER_BYTES_MAX. */
    if (old->mirror_queues.size_bytes + asked->mirror_queues.size_bytes >
        META_MIRROR_QUEUES_BYTES_MAX)
        return fsm_call_refuse(call, STATUS_TOO_LARGE,
            "the lists of the source's queues are too long to replace topic %.*s: delete it here",
            FSM_NAME(old->name));
    TRY(fsm_topic_delete(call));
    return create(call);
}

static enum status adapt(struct fsm_call *call, const struct meta_topic *asked)
{
    struct meta_row row;

    TRY(fsm_call_find(call, META_TABLE_TOPIC, &row));
    if (row.topic.id.value != asked->id.value)
        return refuse_changed(call, "topic", asked->name);
    if (call->command->position == META_MIRROR_UPDATES)
        return update(call, asked, &row);
    if (call->command->position == META_MIRROR_REPLACES)
        return replace(call, asked, &row);
    return fsm_call_refuse(call, STATUS_INVALID, "a mirror updates a topic or replaces it");
}

/* The group takes all settings of the command. It also takes the creation time, because a group
 * without a position begins at the messages that were stored after that time. */
enum status fsm_group_mirror(struct fsm_call *call)
{
    struct meta_row wanted = call->command->row, before;

    if (wanted.table != META_TABLE_GROUP || wanted.group.mirror_id == 0)
        return fsm_call_refuse(call, STATUS_INVALID, "the source's group is missing");
    const char *why = row_rule_group(&wanted.group);
    if (why != NULL)
        return fsm_call_refuse(call, STATUS_INVALID, "%s", why);
    TRY(fsm_call_find(call, META_TABLE_GROUP, &before));
    if (before.group.id.value != wanted.group.id.value)
        return refuse_changed(call, "group", wanted.group.name);
    wanted.group.number = before.group.number;
    wanted.group.reused_ms = before.group.reused_ms;
    if (wanted.group.created_ms == 0 || wanted.group.created_ms > call->command->time_ms)
        wanted.group.created_ms = call->command->time_ms;
    return fsm_call_put(call, &wanted);
}

enum status fsm_topic_mirror(struct fsm_call *call)
{
    const struct meta_topic *asked = &call->command->row.topic;
    struct meta_row row;

    if (call->command->row.table != META_TABLE_TOPIC)
        return fsm_call_refuse(call, STATUS_INVALID, "a topic's settings are missing");
    if (call->command->position != 0 && call->format >= FORMAT_SETTINGS)
        return adapt(call, asked);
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
