/* Resets a group's offsets. Each shard resets its queues without waiting for the others. */
#include "base/text.h"
#include "tools/admin/admin_kind.h"
#include "tools/admin/messages/message_from.h"
#include "tools/admin/tenants/admin_group_query.h"

#define FUTURE_MS  60000u /* more than clocks differ by */
#define TOPICS_MAX ((ASK_REQUEST_BYTES_MAX - GROUP_RESET_HEAD_BYTES) / sizeof(struct group_topic))

static int target_parse(struct admin *admin, const struct admin_args *args, struct group_reset *out)
{
    const char *hint = "use earliest, latest, a time such as 2026-12-18T12:00:00Z, or a relative "
                       "time such as -15m";
    const char *text = admin_args_text(args, "to", NULL);
    uint64_t now_ms = env_wall_ms(admin->env);
    struct message_from from;

    if (text == NULL)
        return admin_fail(admin, ADMIN_USAGE, "--to", hint, "this flag is required");
    if (message_from_parse(text, now_ms, &from) != STATUS_OK || from.kind == MESSAGE_FROM_OFFSET ||
        from.kind == MESSAGE_FROM_LAST)
        return admin_fail(admin, ADMIN_USAGE, "--to", hint, "invalid value \"%s\"", text);
    if (from.kind == MESSAGE_FROM_TIME && from.value > now_ms + FUTURE_MS)
        return admin_fail(admin, ADMIN_USAGE, "--to",
            "check the time zone, or use `latest` to skip all stored messages",
            "%s is in the future", text);
    out->to = from.kind == MESSAGE_FROM_EARLIEST ? GROUP_TO_EARLIEST
              : from.kind == MESSAGE_FROM_LATEST ? GROUP_TO_LATEST
                                                 : GROUP_TO_TIME;
    out->time_ms = from.value;
    return ADMIN_DONE;
}

/* Those in which the group has a position. */
static int topics_find(struct admin_group_query *query, struct bytes *topics)
{
    bool is_answered[SHARDS_PER_INSTANCE_MAX];
    struct admin *admin = query->meta->admin;
    size_t size_bytes = TOPICS_MAX * sizeof(struct group_topic);
    struct group_lag lag;

    ADMIN_TRY(admin_group_query_lag(query, &lag, is_answered));
    struct writer out = writer_make(arena_space(&query->arena, size_bytes), size_bytes);
    for (uint32_t i = 0; out.base != NULL && i < lag.count; i++) {
        struct admin_group_topic found;

        if ((i == 0 || lag.queues[i].topic.value != lag.queues[i - 1].topic.value) &&
            !topic_is_retry(lag.queues[i].topic) && /* only if --topic names it */
            admin_group_query_topic(query, lag.queues[i].topic, &found))
            group_topic_encode(&out, query->meta->instance.shard_count, found.id, found.layout);
    }
    if (out.failed)
        return admin_fail(admin, ADMIN_USAGE, query->what, "reset them one by one, with --topic",
            "the group has read too many topics for one reset");
    if (out.used_bytes == 0)
        return admin_fail(admin, ADMIN_NOT_FOUND, query->what,
            "use --topic to set its start position in a topic, or to move broadcasting consumers",
            "the server has no offsets of the group");
    *topics = writer_slice(&out);
    return ADMIN_DONE;
}

static struct json_value *topic_json(
    const char *name, const struct group_move *moves, uint32_t count)
{
    struct json_value *object = json_make_object(), *queues = json_make_array();
    uint64_t before = 0, after = 0, queue_count = 0;

    for (const struct group_move *move = moves; move < moves + count; move++) {
        before += move->lag;
        after += move->max_offset - move->to;
        if (move->queue >= GROUP_LITE_QUEUE)
            continue; /* lite topics and resent messages count in the topic's lag only */
        struct json_value *queue = json_make_object();
        json_put_u64(queue, "queue", move->queue);
        if (move->had_position != 0)
            json_put_u64(queue, "from", move->from);
        else
            json_put_text(queue, "from", NULL);
        json_put_u64(queue, "to", move->to);
        json_put_u64(queue, "maxOffset", move->max_offset);
        json_put_u64(queue, "lagBefore", move->lag);
        json_put_u64(queue, "lag", move->max_offset - move->to);
        json_append(queues, queue);
        queue_count++;
    }
    json_put_text(object, "topic", name);
    json_put_u64(object, "queueCount", queue_count);
    json_put_u64(object, "lagBefore", before);
    json_put_u64(object, "lag", after);
    json_put(object, "queues", queues);
    return object;
}

static struct json_value *reset_json(const struct admin_group_query *query, const char *name,
    const struct group_reset *reset, const struct group_move *moves, uint32_t count,
    bool is_complete)
{
    struct json_value *object = json_make_object(), *topics = json_make_array();
    char to[TEXT_TIME_BYTES];

    for (uint32_t first = 0, end; first < count; first = end) {
        struct admin_group_topic topic;

        for (end = first; end < count && moves[end].topic.value == moves[first].topic.value;)
            end++;
        if (admin_group_query_topic(query, moves[first].topic, &topic))
            json_append(topics, topic_json(topic.name, moves + first, end - first));
    }
    group_reset_target(reset, to);
    json_put_text(object, "group", name);
    json_put_text(object, "to", to);
    json_put_bool(object, "dryRun", query->meta->admin->is_dry_run);
    json_put_bool(object, "complete", is_complete);
    json_put(object, "topics", topics);
    return object;
}

static int order(struct admin_group_query *query, const char *name, const struct group_reset *reset,
    struct json_value **result)
{
    struct admin *admin = query->meta->admin;
    struct ask_request request =
        admin_group_query_request(query, admin->is_dry_run ? ASK_GROUP_PLAN : ASK_GROUP_RESET);
    size_t size_bytes = GROUP_RESET_HEAD_BYTES + reset->topics.size_bytes;
    struct writer out = writer_make(mem_alloc(admin->mem, size_bytes), size_bytes);
    char detail[ASK_DETAIL_BYTES_MAX];
    struct group_move *moves = NULL;
    struct admin_asked asked;
    uint32_t count = 0;

    group_reset_encode(&out, reset);
    group_reset_text(
        reset, query->only.id.value == 0 ? NULL : query->only.name, detail, sizeof(detail));
    request.note.subject = bytes_from_text(name);
    request.note.detail = bytes_from_text(detail);
    request.bytes = writer_slice(&out);
    int code = admin_ask(query->meta, &request, query->what, &asked);
    if (code == ADMIN_DONE) {
        code = admin_ask_report(admin, &request, &asked, STATUS_OK, query->what);
        if (code == ADMIN_USAGE)
            admin_note(admin,
                "note: one reset covers at most %u queues in each shard; use --topic to reset "
                "fewer",
                GROUP_RESET_QUEUES_MAX);
        if (group_moves_collect(asked.answers, asked.count, &query->arena, &moves, &count) !=
            STATUS_OK)
            code = admin_fail(admin, ADMIN_UNCERTAIN, query->what,
                "`tidectl group show` shows the group's current offsets",
                "cannot read the responses of the shards");
        admin_ask_free(query->meta, &asked);
    }
    if (count > 0)
        *result = reset_json(query, name, reset, moves, count, code == ADMIN_DONE);
    if (code == ADMIN_DONE)
        admin_group_followers_tell(query, name, moves, count);
    mem_free(admin->mem, out.base);
    return code;
}

int admin_group_reset_run(
    struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    struct group_reset reset = { .shard_count = admin->service->instance.shard_count };
    uint8_t only_bytes[GROUP_TOPIC_BYTES_MAX];
    struct writer only = writer_make(only_bytes, sizeof(only_bytes));
    struct admin_group_query query;
    struct meta_row row;

    ADMIN_TRY(target_parse(admin, args, &reset));
    ADMIN_TRY(admin_kind_find(admin, args, &row));
    admin_group_query_init(&query, admin->service, &row.group);
    int code = admin_group_query_narrow(&query, args);
    reset.group = row.group.id;
    group_topic_encode(&only, reset.shard_count, query.only.id, query.only.layout);
    reset.topics = writer_slice(&only);
    if (code == ADMIN_DONE && query.only.id.value == 0)
        code = topics_find(&query, &reset.topics);
    if (code == ADMIN_DONE)
        code = order(&query, args->words[0], &reset, out);
    arena_deinit(&query.arena);
    return code;
}
