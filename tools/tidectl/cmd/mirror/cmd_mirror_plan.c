/* tidectl mirror plan: shows what `mirror run` would do. It only reads, on both sides. */
#include <inttypes.h>
#include <stdio.h>

#include "base/text.h"
#include "tools/admin/tenants/list_figures.h"
#include "tools/admin/tenants/row_settings.h"
#include "tools/mirror/mirror_problem.h"
#include "tools/tidectl/cmd/mirror/cmd_mirror.h"
#include "tools/tidectl/cmd/mirror/mirror_plan_notes.h"
#include "tools/tidectl/cmd/mirror/mirror_print.h"
#include "tools/tidectl/cmd/mirror/mirror_summary.h"

const struct admin_flag cmd_mirror_plan_flags[] = { MIRROR_TOPIC_FLAG, MIRROR_FROM_FLAGS, { 0 } };

/* Of what is left to copy, with the dead letters. */
struct plan_total {
    uint64_t message_count, size_bytes;
    uint32_t refused_count;
};

/* ---- JSON ------------------------------------------------------------------------------------ */

static const char *topic_action(const struct mirror_picture_topic *topic, bool is_fine)
{
    if (!is_fine)
        return topic->verdict == MIRROR_QUEUES_ADDED ? "partial" : "refused";
    if (topic->verdict == MIRROR_NEW)
        return "create";
    if (topic->verdict == MIRROR_EMPTY)
        return "use-empty";
    return topic->row->mirror == META_MIRROR_SWITCHED ? "switched" : "resume";
}

static struct json_value *topics_json(
    const struct mirror_picture *picture, struct plan_total *total)
{
    struct json_value *topics = json_make_array();

    for (uint32_t i = 0; i < picture->topic_count; i++) {
        const struct mirror_picture_topic *topic = &picture->topics[i];
        const struct mirror_summary sum = mirror_summary_of_topic(topic);
        uint64_t message_bytes = topic->source != NULL ? topic->source->message_bytes : 0;
        struct mirror_problem problem;
        bool is_fine = mirror_summary_check(picture, topic, &problem);

        if (is_fine && topic->kind != MIRROR_RETRY) {
            total->message_count += sum.left_count;
            total->size_bytes += sum.left_count * message_bytes;
        }
        if (topic->kind != MIRROR_TOPIC)
            continue;
        struct json_value *object = json_make_object();
        mirror_print_put_name(object, "topic", topic->name);
        json_put_text(object, "type",
            row_settings_type_name(topic->source != NULL ? &topic->source->settings : topic->row));
        json_put_u64(object, "queues", sum.lane_count);
        json_put_u64(object, "sourceMessages", sum.stored_count);
        json_put_u64(object, "messages", sum.left_count);
        mirror_print_put_count(object, "bytes", sum.left_count * message_bytes,
            message_bytes != 0 || sum.left_count == 0);
        json_put_text(object, "action", topic_action(topic, is_fine));
        mirror_print_put_problem(object, is_fine ? NULL : &problem);
        json_append(topics, object);
        total->refused_count += !is_fine;
    }
    return topics;
}

static uint64_t group_lag(const struct mirror_picture *picture, const struct mirror_group *group)
{
    uint64_t count = 0;

    for (uint32_t i = 0; i < group->commit_count; i++) {
        const struct mirror_topic *topic = &picture->catalog.topics[group->commits[i].topic];
        const struct mirror_queue *queue = &topic->queues[group->commits[i].queue];
        uint64_t first = u64_max(group->commits[i].offset, queue->min_offset);

        if (topic->kind == MIRROR_TOPIC)
            count += queue->max_offset - u64_min(first, queue->max_offset);
    }
    return count;
}

static struct json_value *groups_json(
    const struct mirror_picture *picture, struct plan_total *total)
{
    struct json_value *groups = json_make_array();

    for (uint32_t i = 0; i < picture->group_count; i++) {
        const struct mirror_picture_group *group = &picture->groups[i];
        struct json_value *object = json_make_object();
        struct bytes name = group->source->name;
        struct mirror_problem problem;
        bool is_fine = mirror_picture_check_group(group, &problem);
        const char *action = group->row != NULL ? "exists" : "create";

        mirror_print_put_name(object, "group", name);
        json_put(object, "topics", mirror_summary_topics(picture, group->source));
        json_put_u64(object, "lag", group_lag(picture, group->source));
        json_put_u64(object, "members", group->source->member_count);
        json_put_u64(
            object, "deadLetters", mirror_summary_of_group(picture, name, MIRROR_DEAD).left_count);
        json_put_u64(
            object, "retries", mirror_summary_of_group(picture, name, MIRROR_RETRY).left_count);
        json_put_text(object, "action", is_fine ? action : "refused");
        mirror_print_put_problem(object, is_fine ? NULL : &problem);
        json_append(groups, object);
        total->refused_count += !is_fine;
    }
    return groups;
}

static struct json_value *clients_json(const struct mirror_catalog *catalog)
{
    struct json_value *clients = json_make_array();

    for (uint32_t i = 0; i < catalog->client_count; i++) {
        const struct mirror_client *client = &catalog->clients[i];
        struct json_value *object = json_make_object();

        json_put_text(object, "kind", client->is_producer ? "producer" : "consumer");
        mirror_print_put_name(object, "group", client->group);
        mirror_print_put_name(object, "clientId", client->id);
        mirror_print_put_name(object, "address", client->address);
        mirror_print_put_name(object, "language", client->language);
        mirror_print_put_name(object, "version", client->version);
        json_append(clients, object);
    }
    return clients;
}

static struct json_value *plan_json(const struct mirror_picture *picture,
    const struct mirror_target *target, const struct admin_args *args, const char *words)
{
    struct json_value *plan = json_make_object();
    char next[MIRROR_FROM_WORDS_BYTES + 32];
    struct plan_total total = { 0 };
    struct json_value *topics = topics_json(picture, &total),
                      *groups = groups_json(picture, &total);

    json_put_text(plan, "instance", target->name);
    json_put(plan, "source", mirror_print_source(&picture->catalog));
    json_put_u64(plan, "messages", total.message_count);
    json_put_u64(plan, "bytes", total.size_bytes);
    json_put_u64(plan, "refused", total.refused_count);
    json_put(plan, "topics", topics);
    json_put(plan, "groups", groups);
    json_put(plan, "clients", clients_json(&picture->catalog));
    json_put(plan, "notes", mirror_plan_notes(picture, target, args, total.size_bytes));
    (void)text_format(next, sizeof(next), "tidectl mirror run%s", words);
    json_put_text(plan, "next", next);
    return plan;
}

/* ---- for people ------------------------------------------------------------------------------ */

static void plan_print(struct admin *admin, const struct json_value *plan)
{
    static const struct tool_column topic_columns[] = { { "TOPIC", "topic", NULL },
        { "ACTION", "action", NULL }, { "TYPE", "type", NULL }, { "QUEUES", "queues", NULL },
        { "MESSAGES", "sourceMessages", NULL }, { "TO COPY", "messages", NULL },
        { "SIZE TO COPY", "bytes", tool_cell_size }, { 0 } };
    static const struct tool_column group_columns[] = { { "GROUP", "group", NULL },
        { "ACTION", "action", NULL }, { "MEMBERS", "members", NULL }, { "LAG", "lag", NULL },
        { "DEAD LETTERS", "deadLetters", NULL }, { "RETRIES", "retries", NULL },
        { "TOPICS", "topics", mirror_print_cell_names }, { 0 } };
    static const struct tool_column client_columns[] = { { "CLIENT", "clientId", NULL },
        { "KIND", "kind", NULL }, { "GROUP", "group", NULL }, { "ADDRESS", "address", NULL },
        { "LANGUAGE", "language", NULL }, { "VERSION", "version", NULL }, { 0 } };
    const struct json_value *source = json_get(plan, "source"), *notes = json_get(plan, "notes");
    uint64_t count = json_get_u64(plan, "messages", 0), refused = json_get_u64(plan, "refused", 0);
    char size[MIRROR_PRINT_SIZE_BYTES];

    mirror_print_line("mirror of %s (%s) into instance %s", json_get_text(source, "identity", "?"),
        json_get_text(source, "version", "unknown version"), json_get_text(plan, "instance", ""));
    mirror_print_table(admin, topic_columns, json_get(plan, "topics"));
    mirror_print_table(admin, group_columns, json_get(plan, "groups"));
    mirror_print_table(admin, client_columns, json_get(plan, "clients"));
    if (json_count(json_get(plan, "clients")) == 0)
        printf("\nThe source lists no connected client.\n");
    mirror_print_problems(json_get(plan, "topics"), "topic");
    mirror_print_problems(json_get(plan, "groups"), "group");
    if (json_count(notes) > 0)
        printf("\nBefore you begin:\n");
    for (size_t i = 0; i < json_count(notes); i++)
        mirror_print_line("- %s: %s", json_get_text(json_at(notes, i), "subject", "source"),
            json_get_text(json_at(notes, i), "text", ""));
    printf("\nThe mirror would copy %" PRIu64 " message%s, about %s. Nothing was changed.\n", count,
        mirror_print_plural(count), mirror_print_size(json_get_u64(plan, "bytes", 0), size));
    if (refused > 0)
        printf("It would leave out the %" PRIu64 " refused %s above.\n", refused,
            refused == 1 ? "entry" : "entries");
    mirror_print_line("Next: %s", json_get_text(plan, "next", ""));
}

static int plan_show(struct admin *admin, const struct admin_args *args, struct mirror_from *from,
    struct mirror_picture *picture)
{
    const struct mirror_selection selection = mirror_from_selection(args);
    struct mirror_target *target = (struct mirror_target *)mem_alloc(admin->mem, sizeof(*target));
    struct mirror_problem problem;

    if (!mirror_target_open(target, admin->service, &problem) ||
        !mirror_summary_take(picture, from->source, target, &selection,
            MIRROR_PICTURE_GROUPS | MIRROR_PICTURE_SURVEY, &problem))
        return mirror_problem_print(&problem, "mirror plan");
    mirror_from_words_topics(args, from->words);
    struct json_value *plan = plan_json(picture, target, args, from->words);
    int code = json_get_u64(plan, "refused", 0) > 0 ? ADMIN_CHECK_FAILED : ADMIN_DONE;
    if (tool_is_json()) {
        (void)tool_print_json(admin, plan);
        return code;
    }
    plan_print(admin, plan);
    json_release(plan);
    return code;
}

int cmd_mirror_plan(struct admin *admin, const struct admin_args *args)
{
    struct mirror_picture picture = { 0 };
    struct mirror_from from;
    int code = mirror_from_open(admin, args, true, &from);

    if (code == ADMIN_DONE)
        code = plan_show(admin, args, &from, &picture);
    mirror_picture_free(&picture, admin->mem);
    mirror_from_close(&from);
    return code;
}
