/* `group show` adds a group's lag, members, filters and assignments to its settings. The part of a
 * node that does not answer is left out, and then "complete" is false. */
#include "net/proto/filter_live.h"
#include "net/proto/layout.h"
#include "tools/admin/messages/handled_letters.h"
#include "tools/admin/tenants/admin_group_query.h"

#define LINES_MAX 4096u /* different filters of all topics together; further ones are left out */

/* ---- lag ------------------------------------------------------------------------------------- */

static void put_counts(struct json_value *object, const struct group_queue *counts)
{
    json_put_u64(object, "inflight", counts->inflight);
    json_put_u64(object, "ready", counts->ready);
    json_put_u64(object, "lag", group_queue_lag(counts));
    json_put_u64(object, "lagMs", counts->lag_ms);
    json_put_u64(object, "inflightMs", counts->inflight_ms);
    json_put_u64(object, "readyMs", counts->ready_ms);
}

static struct json_value *queue_json(const struct group_queue *queue, uint32_t shard)
{
    struct json_value *object = json_make_object();

    json_put_u64(object, "queue", queue->queue);
    json_put_u64(object, "shard", shard);
    json_put_u64(object, "minOffset", queue->min_offset);
    json_put_u64(object, "maxOffset", queue->max_offset);
    json_put_u64(object, "consumed", queue->committed);
    json_put_u64(object, "delivered", queue->next);
    put_counts(object, queue);
    return object;
}

/* `rows`: those of the topic, by queue. A queue without one never had a message. Lite topics are in
 * the sum alone. */
static struct json_value *topic_json(const struct admin_group_topic *topic,
    const struct group_lag *rows, const bool *is_answered, struct group_queue *total)
{
    struct json_value *object = json_make_object(), *queues = json_make_array();
    struct group_queue sum = { 0 };

    for (uint32_t i = 0; i < rows->count; i++)
        group_queue_add(&sum, &rows->queues[i]);
    for (uint32_t number = 0, i = 0; number < topic->layout.queue_count; number++) {
        uint32_t shard = layout_shard(topic->layout, number);
        struct group_queue queue = { .queue = number };

        if (i < rows->count && rows->queues[i].queue == number)
            queue = rows->queues[i++];
        if (is_answered[shard])
            json_append(queues, queue_json(&queue, shard));
    }
    json_put_text(object, "topic", topic->name);
    put_counts(object, &sum);
    json_put(object, "queues", queues);
    group_queue_add(total, &sum);
    return object;
}

/* Replaces the null that put_lag() has put. The shards are asked later than for `deadLetters`, so
 * the count leaves out newer letters. */
static int put_unhandled(struct admin_group_query *query, struct json_value *object)
{
    struct handled_letters letters = {
        .meta = query->meta, .group = query->group, .what = query->what
    };
    int code = handled_letters_read(&letters, false);

    if (code == ADMIN_DONE && handled_letters_are_kept(query->meta))
        json_put_u64(object, "unhandledDeadLetters",
            u64_min(
                handled_letters_unhandled_count(&letters), json_get_u64(object, "deadLetters", 0)));
    handled_letters_deinit(&letters);
    return code;
}

static int put_lag(struct admin_group_query *query, struct json_value *object)
{
    bool is_answered[SHARDS_PER_INSTANCE_MAX] = { false };
    struct json_value *topics = json_make_array();
    struct group_queue total = { 0 };
    struct group_lag lag;
    int code = admin_group_query_lag(query, &lag, is_answered);

    for (uint32_t first = 0; first < lag.count;) {
        struct group_lag rows = { .queues = &lag.queues[first] };
        struct topic_id id = rows.queues[0].topic;
        struct admin_group_topic topic;

        for (; first < lag.count && lag.queues[first].topic.value == id.value; first++)
            rows.count++;
        if (admin_group_query_topic(query, id, &topic))
            json_append(topics, topic_json(&topic, &rows, is_answered, &total));
    }
    put_counts(object, &total);
    json_put_u64(object, "deadLetters", lag.dead_count);
    json_put_text(object, "unhandledDeadLetters", NULL);
    json_put(object, "topics", topics);
    return code;
}

/* ---- filters --------------------------------------------------------------------------------- */

/* Each filter once, however many shards name it. Returns how many there are. */
static uint32_t collect(const struct admin_asked *asked, struct filter_live_line *lines)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < asked->count; i++) {
        struct reader in = { asked->answers[i].status == STATUS_OK ? asked->answers[i].bytes
                                                                   : BYTES_NONE };
        struct filter_live_line line;

        while (filter_live_line_next(&in, &line) == STATUS_OK) {
            uint32_t k = 0;

            while (
                k < count && (lines[k].topic.value != line.topic.value || lines[k].id != line.id))
                k++;
            if (k < count)
                lines[k].left_ms = u64_max(lines[k].left_ms, line.left_ms);
            else if (count < LINES_MAX)
                lines[count++] = line;
        }
    }
    return count;
}

/* Takes the lines of the first one's topic out of `lines`, by clearing their topic. */
static struct json_value *filters_json(struct filter_live_line *lines, uint32_t count)
{
    struct json_value *list = json_make_array();
    struct topic_id topic = lines[0].topic;

    for (uint32_t i = 0; i < count; i++) {
        if (lines[i].topic.value != topic.value)
            continue;
        struct json_value *entry = json_make_object();
        json_put_text(entry, "filterType", lines[i].is_sql ? "sql" : "tag");
        json_put_bytes(entry, "filter", lines[i].text);
        json_put_u64(entry, "liveMs", lines[i].left_ms);
        json_append(list, entry);
        lines[i].topic.value = 0;
    }
    return list;
}

/* Puts the topics that the members poll with different filters, if the shards can be asked. The
 * shards' owners know them, so a member that has just gone still counts. */
static void put_filters(struct admin_group_query *query, struct json_value *object)
{
    const struct ask_request request = admin_group_query_request(query, ASK_GROUP_FILTERS);
    struct admin_meta *meta = query->meta;
    struct admin_asked asked;

    if (query->format < FORMAT_MESSAGING ||
        admin_ask(meta, &request, query->what, &asked) != ADMIN_DONE)
        return;
    struct json_value *topics = json_make_array();
    struct filter_live_line *lines =
        (struct filter_live_line *)mem_alloc(meta->admin->mem, LINES_MAX * sizeof(*lines));
    uint32_t count = collect(&asked, lines);
    for (uint32_t i = 0; i < count; i++) {
        struct admin_group_topic topic;

        if (lines[i].topic.value == 0 || !admin_group_query_topic(query, lines[i].topic, &topic))
            continue;
        struct json_value *entry = json_make_object();
        json_put_text(entry, "topic", topic.name);
        json_put(entry, "filters", filters_json(lines + i, count - i));
        json_append(topics, entry);
    }
    json_put(object, "differingFilters", topics);
    mem_free(meta->admin->mem, lines);
    admin_ask_free(meta, &asked);
}

/* ---- all parts ------------------------------------------------------------------------------- */

static int gather(struct admin_group_query *query, struct json_value *object)
{
    json_put_bool(object, "complete", false); /* its place is before the parts */
    int code = put_lag(query, object);
    int grpc_code = admin_group_members_grpc(query, object);

    ADMIN_TRY(code); /* a silent shard has used up the time already */
    ADMIN_TRY(put_unhandled(query, object));
    ADMIN_TRY(admin_group_losses_put(query, object));
    put_filters(query, object);
    ADMIN_TRY(admin_group_members_classic(query, object));
    ADMIN_TRY(admin_group_stale_put(query, object));
    ADMIN_TRY(admin_group_members_locks(query, object));
    ADMIN_TRY(admin_group_queues_put(query, grpc_code != ADMIN_DONE, object));
    json_put_bool(object, "complete", grpc_code == ADMIN_DONE);
    return grpc_code;
}

int admin_group_show_state(
    struct admin_group_query *query, const struct admin_args *args, struct json_value *object)
{
    struct admin *admin = query->meta->admin;
    /* Scripts that read a group's settings need no shard, and must not keep an instance awake. */
    bool is_strict = admin_args_has(args, "lag");

    if (query->format < ASK_FORMAT) {
        admin_note(
            admin, "note: lag and members are shown only after `tidectl cluster upgrade finalize`");
    } else if (!is_strict && query->meta->instance.is_asleep) {
        admin_note(admin, "note: the instance is asleep; --lag wakes it and shows the lag");
    } else {
        int code = gather(query, object);

        if (code != ADMIN_DONE && is_strict)
            return code;
        admin_warn(admin);
    }
    return ADMIN_DONE;
}
