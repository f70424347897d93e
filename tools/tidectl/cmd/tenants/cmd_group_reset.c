/* tidectl group reset. Each shard resets its queues by itself, without waiting for the others. */
#include <inttypes.h>
#include <stdio.h>

#include "base/text.h"
#include "tools/admin/admin_kind.h"
#include "tools/admin/messages/message_from.h"
#include "tools/tidectl/cmd/tenants/cmd_group.h"

#define FUTURE_MS  60000u /* more than clocks differ by */
#define TOPICS_MAX ((ASK_REQUEST_BYTES_MAX - GROUP_RESET_HEAD_BYTES) / sizeof(struct group_topic))

struct run {
    struct admin *admin;
    struct meta_group group;
    const char *name;
    char what[CMD_GROUP_WHAT_BYTES];
    struct cmd_group_topic only; /* its id is 0: all that the group has read */
    struct group_reset reset;
    struct arena arena;
};

static int target_parse(struct admin *admin, const struct admin_args *args, struct group_reset *out)
{
    const char *hint = "use earliest, latest, a time such as 2026-12-18T12:00:00Z, or a relative "
                       "time such as -15m";
    const char *text = admin_args_text(args, "to", NULL);
    uint64_t now_ms = env_wall_ms(admin->env);
    struct message_from from;

    if (text == NULL)
        return tool_fail(ADMIN_USAGE, "--to", hint, "this flag is required");
    if (message_from_parse(text, now_ms, &from) != STATUS_OK || from.kind == MESSAGE_FROM_OFFSET ||
        from.kind == MESSAGE_FROM_LAST)
        return tool_fail(ADMIN_USAGE, "--to", hint, "invalid value \"%s\"", text);
    if (from.kind == MESSAGE_FROM_TIME && from.value > now_ms + FUTURE_MS)
        return tool_fail(ADMIN_USAGE, "--to",
            "check the time zone, or use `latest` to skip all stored messages",
            "%s is in the future", text);
    out->to = from.kind == MESSAGE_FROM_EARLIEST ? GROUP_TO_EARLIEST
              : from.kind == MESSAGE_FROM_LATEST ? GROUP_TO_LATEST
                                                 : GROUP_TO_TIME;
    out->time_ms = from.value;
    return ADMIN_DONE;
}

/* Those in which the group has a position. */
static int topics_find(struct run *run)
{
    bool is_answered[SHARDS_PER_INSTANCE_MAX];
    struct admin_meta *meta = run->admin->service;
    struct group_lag lag;
    int code = cmd_group_lag(meta, &run->group, run->what, &run->arena, &lag, is_answered);
    size_t size_bytes = TOPICS_MAX * sizeof(struct group_topic);
    struct writer out = writer_make(arena_space(&run->arena, size_bytes), size_bytes);

    if (code != ADMIN_DONE)
        return code;
    for (uint32_t i = 0; out.base != NULL && i < lag.count; i++) {
        struct cmd_group_topic found;

        if ((i == 0 || lag.queues[i].topic.value != lag.queues[i - 1].topic.value) &&
            !topic_is_retry(lag.queues[i].topic) && /* only if --topic names it */
            cmd_group_topic(meta, lag.queues[i].topic, &found))
            writer_copy(&out, &found.topic, sizeof(found.topic));
    }
    if (out.failed)
        return tool_fail(ADMIN_USAGE, run->what, "reset them one by one, with --topic",
            "the group has read more than %zu topics, which is too many for one reset", TOPICS_MAX);
    if (out.used_bytes == 0)
        return tool_fail(ADMIN_NOT_FOUND, run->what,
            "use --topic to set its start position in a topic",
            "the group has not read any topic yet");
    run->reset.topics = writer_slice(&out);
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

static void print(
    const struct run *run, const struct group_move *moves, uint32_t count, bool is_complete)
{
    static const struct tool_column columns[] = { { "TOPIC", "topic", NULL },
        { "QUEUES", "queueCount", NULL }, { "LAG BEFORE", "lagBefore", NULL },
        { "LAG AFTER", "lag", NULL }, { 0 } };
    struct json_value *object = json_make_object(), *topics = json_make_array();
    struct admin *admin = run->admin;
    char to[TEXT_TIME_BYTES];

    for (uint32_t first = 0, end; first < count; first = end) {
        struct cmd_group_topic topic;

        for (end = first; end < count && moves[end].topic.value == moves[first].topic.value;)
            end++;
        if (cmd_group_topic(admin->service, moves[first].topic, &topic))
            json_append(topics, topic_json(topic.name, moves + first, end - first));
    }
    group_reset_target(&run->reset, to);
    json_put_text(object, "group", run->name);
    json_put_text(object, "to", to);
    json_put_bool(object, "dryRun", admin->is_dry_run);
    json_put_bool(object, "complete", is_complete);
    json_put(object, "topics", topics);
    if (!tool_is_json())
        printf("%s %s reset to %s%s\n", run->what, admin->is_dry_run ? "would be" : "is", to,
            is_complete ? "" : ", but not in all queues: run this command again");
    (void)tool_print(admin, columns, object, "topics");
}

static int order(struct run *run)
{
    struct admin_meta *meta = run->admin->service;
    size_t size_bytes = GROUP_RESET_HEAD_BYTES + run->reset.topics.size_bytes;
    struct writer out = writer_make(mem_alloc(run->admin->mem, size_bytes), size_bytes);
    char detail[ASK_DETAIL_BYTES_MAX];
    struct group_move *moves = NULL;
    struct admin_asked asked;
    uint32_t count = 0;

    group_reset_encode(&out, &run->reset);
    group_reset_text(
        &run->reset, run->only.topic.id.value == 0 ? NULL : run->only.name, detail, sizeof(detail));
    const struct ask_request request = { .instance = meta->instance.id,
        .shard = ASK_EVERY_SHARD,
        .verb = run->admin->is_dry_run ? ASK_GROUP_PLAN : ASK_GROUP_RESET,
        .note = { .subject = bytes_from_text(run->name), .detail = bytes_from_text(detail) },
        .bytes = writer_slice(&out) };
    int code = admin_ask(meta, &request, run->what, &asked);
    if (code == ADMIN_DONE) {
        code = admin_ask_report(run->admin, &request, &asked, STATUS_OK, run->what);
        if (code == ADMIN_USAGE)
            tool_say("note: one reset covers at most %u queues in each shard; use --topic to reset "
                     "fewer",
                GROUP_RESET_QUEUES_MAX);
        if (group_moves_collect(asked.answers, asked.count, &run->arena, &moves, &count) !=
            STATUS_OK)
            code = tool_fail(ADMIN_UNCERTAIN, run->what,
                "`tidectl group show` shows the group's current offsets",
                "cannot read the responses of the shards");
        admin_ask_free(meta, &asked);
    }
    if (count > 0)
        print(run, moves, count, code == ADMIN_DONE);
    mem_free(run->admin->mem, out.base);
    return code;
}

int cmd_group_reset(struct admin *admin, const struct admin_args *args)
{
    struct run run = { .admin = admin, .name = args->words[0] };
    struct meta_row row;
    int code = target_parse(admin, args, &run.reset);

    if (code == ADMIN_DONE)
        code = admin_kind_find(admin, args, &row);
    if (code == ADMIN_DONE)
        code = cmd_group_topic_named(admin->service, args, &run.only);
    if (code != ADMIN_DONE)
        return code;
    (void)text_format(run.what, sizeof(run.what), "group %s", run.name);
    run.group = row.group;
    run.reset.group = row.group.id;
    run.reset.shard_count = admin->service->instance.shard_count;
    run.reset.topics = bytes_make(&run.only.topic, sizeof(run.only.topic));
    arena_init(&run.arena, admin->mem, CMD_GROUP_ARENA_BYTES);
    if (run.only.topic.id.value == 0)
        code = topics_find(&run);
    if (code == ADMIN_DONE)
        code = order(&run);
    if (code == ADMIN_DONE)
        cmd_group_classic_warn_of_reset(admin->service, &run.group, run.what, &run.arena);
    arena_deinit(&run.arena);
    return code;
}
