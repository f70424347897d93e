/* `mirror plan`: shows what `mirror run` would do. It only reads, on both sides. */
#include "base/assert.h"
#include "base/text.h"
#include "tools/admin/tenants/list_figures.h"
#include "tools/admin/tenants/row_settings.h"
#include "tools/mirror/verbs/mirror_verbs_private.h"

/* Of what is left to copy, with the dead letters. */
struct plan_total {
    uint64_t message_count, size_bytes;
    uint32_t refused_count;
};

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
        mirror_result_put_name(object, "topic", topic->name);
        json_put_text(object, "type",
            row_settings_type_name(topic->source != NULL ? &topic->source->settings : topic->row));
        json_put_u64(object, "queues", sum.lane_count);
        json_put_u64(object, "sourceMessages", sum.stored_count);
        json_put_u64(object, "messages", sum.left_count);
        mirror_result_put_count(object, "bytes", sum.left_count * message_bytes,
            message_bytes != 0 || sum.left_count == 0);
        json_put_text(object, "action", topic_action(topic, is_fine));
        mirror_result_put_problem(object, is_fine ? NULL : &problem);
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

        mirror_result_put_name(object, "group", name);
        json_put(object, "topics", mirror_summary_topics(picture, group->source));
        json_put_u64(object, "lag", group_lag(picture, group->source));
        json_put_u64(object, "members", group->source->member_count);
        json_put_u64(
            object, "deadLetters", mirror_summary_of_group(picture, name, MIRROR_DEAD).left_count);
        json_put_u64(
            object, "retries", mirror_summary_of_group(picture, name, MIRROR_RETRY).left_count);
        json_put_text(object, "action", is_fine ? action : "refused");
        mirror_result_put_problem(object, is_fine ? NULL : &problem);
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
        mirror_result_put_name(object, "group", client->group);
        mirror_result_put_name(object, "clientId", client->id);
        mirror_result_put_name(object, "address", client->address);
        mirror_result_put_name(object, "language", client->language);
        mirror_result_put_name(object, "version", client->version);
        json_append(clients, object);
    }
    return clients;
}

static struct json_value *plan_json(const struct mirror_picture *picture,
    const struct mirror_target *target, const struct admin_args *args)
{
    struct json_value *plan = json_make_object();
    char words[MIRROR_FROM_WORDS_BYTES], next[MIRROR_FROM_WORDS_BYTES + 32];
    struct plan_total total = { 0 };
    struct json_value *topics = topics_json(picture, &total),
                      *groups = groups_json(picture, &total);

    json_put_text(plan, "instance", target->name);
    json_put(plan, "source", mirror_result_source(&picture->catalog));
    json_put_u64(plan, "messages", total.message_count);
    json_put_u64(plan, "bytes", total.size_bytes);
    json_put_u64(plan, "refused", total.refused_count);
    json_put(plan, "topics", topics);
    json_put(plan, "groups", groups);
    json_put(plan, "clients", clients_json(&picture->catalog));
    json_put(plan, "notes", mirror_plan_notes(picture, target, args, total.size_bytes));
    (void)text_format(next, sizeof(next), "tidectl mirror run%s", mirror_from_words(args, words));
    json_put_text(plan, "next", next);
    return plan;
}

int mirror_plan(struct admin *admin, const struct admin_args *args, struct mirror_source *source,
    struct json_value **out)
{
    const struct mirror_selection selection = mirror_from_selection(args, "topic");
    struct mirror_target *target = (struct mirror_target *)mem_alloc(admin->mem, sizeof(*target));
    struct mirror_picture picture = { 0 };
    struct mirror_problem problem;

    ASSERT(source != NULL);
    bool is_taken = mirror_target_open(target, admin->service, &problem) &&
                    mirror_summary_take(&picture, source, target, &selection,
                        MIRROR_PICTURE_GROUPS | MIRROR_PICTURE_SURVEY, &problem);
    *out = is_taken ? plan_json(&picture, target, args) : NULL;
    mirror_picture_free(&picture, admin->mem);
    if (!is_taken)
        return mirror_problem_fail(admin, &problem, "mirror plan");
    return json_get_u64(*out, "refused", 0) > 0 ? ADMIN_CHECK_FAILED : ADMIN_DONE;
}
