/* See list_figures.h. */
#define uthash_malloc(size)    mem_alloc(figures->mem, size)
#define uthash_free(ptr, size) mem_free(figures->mem, ptr)

#include "tools/admin/tenants/list_figures.h"

#include "base/hash.h"
#include "net/proto/handled.h"
#include "tools/admin/cluster/cluster_json.h"

#define CALL_MS 2000u /* a list waits no longer for a silent node */

struct list_part {
    struct figures_row row;
    uint32_t answer; /* which one it came in */
};

/* The sum of a topic, of a queue, or of a group in all topics. That of a group has topic 0. */
struct list_sum {
    struct figures_row row;
    uint64_t reader_count;  /* of a topic */
    uint64_t handled_count; /* of a topic of dead letters */
    UT_hash_handle hh;
};

/* ---- sums ------------------------------------------------------------------------------------ */

static struct figures_key key_of_topic(struct topic_id topic)
{
    return (struct figures_key){ topic, FIGURES_TOPIC, 0 };
}

static struct figures_key key_of_group(struct group_id group)
{
    return (struct figures_key){ { 0 }, FIGURES_GROUP, group.value };
}

static struct list_sum *sum_find(const struct list_figures *figures, struct figures_key key)
{
    struct list_sum *sum;

    HASH_FIND(hh, figures->sums, &key, sizeof(key), sum);
    return sum;
}

static struct list_sum *sum_make(struct list_figures *figures, struct figures_key key)
{
    struct list_sum *sum = sum_find(figures, key);

    if (sum != NULL)
        return sum;
    sum = (struct list_sum *)mem_alloc(figures->mem, sizeof(*sum));
    sum->row.key = key;
    HASH_ADD(hh, figures->sums, row.key, sizeof(key), sum);
    return sum;
}

static const struct list_sum *sum_or_zero(
    const struct list_figures *figures, struct figures_key key)
{
    static const struct list_sum zero = { .reader_count = 0 };
    const struct list_sum *sum = sum_find(figures, key);

    return sum == NULL ? &zero : sum;
}

static int compare_parts(const void *left, const void *right)
{
    const struct list_part *a = (const struct list_part *)left;
    const struct list_part *b = (const struct list_part *)right;

    if (a->row.key.topic.value != b->row.key.topic.value)
        return a->row.key.topic.value < b->row.key.topic.value ? -1 : 1;
    if (a->row.key.kind != b->row.key.kind)
        return a->row.key.kind < b->row.key.kind ? -1 : 1;
    if (a->row.key.number != b->row.key.number)
        return a->row.key.number < b->row.key.number ? -1 : 1;
    return a->answer < b->answer ? -1 : a->answer > b->answer;
}

/* The parts with one key, in the order of their answers. */
struct run {
    const struct list_part *first, *end;
};

static void add_topic(struct list_sum *sum, struct run run)
{
    for (const struct list_part *part = run.first; part < run.end; part++) {
        sum->row.topic.message_count += part->row.topic.message_count;
        sum->row.topic.stored_bytes += part->row.topic.stored_bytes;
        sum->row.topic.sent_per_1000_s += part->row.topic.sent_per_1000_s;
        sum->row.topic.received_per_1000_s += part->row.topic.received_per_1000_s;
    }
}

static void add_handled(struct list_sum *sum, struct run run)
{
    for (const struct list_part *part = run.first; part < run.end; part++)
        sum->handled_count += part->row.handled_count;
}

/* As in `group show`, a group that reads a topic is behind by all messages of the queues in which
 * it has no position. Returns whether it reads the topic. */
static bool add_group(struct figures_row *sum, struct run group, struct run topic)
{
    uint64_t position_count = 0;

    for (const struct list_part *part = group.first; part < group.end; part++) {
        position_count += part->row.group.position_count;
        sum->group.lag += part->row.group.lag;
        sum->group.lag_ms = u64_max(sum->group.lag_ms, part->row.group.lag_ms);
        sum->group.received_per_1000_s += part->row.group.received_per_1000_s;
    }
    sum->group.position_count += position_count;
    for (const struct list_part *part = topic.first; position_count > 0 && part < topic.end;
        part++) {
        while (group.first < group.end && group.first->answer < part->answer)
            group.first++;
        bool has_part = group.first < group.end && group.first->answer == part->answer;
        uint64_t counted = has_part ? group.first->row.group.counted : 0;

        sum->group.lag += u64_max(part->row.topic.counted, counted) - counted;
        if (counted == 0)
            sum->group.lag_ms = u64_max(sum->group.lag_ms, part->row.topic.oldest_age_ms);
    }
    return position_count > 0;
}

/* Only what has a row gets a sum, because shards forget deleted topics and groups late. */
static void make_sums(
    struct list_figures *figures, const struct admin_view *view, struct instance_id instance)
{
    ADMIN_VIEW_EACH_OF (row, view, META_TABLE_TOPIC, instance)
        (void)sum_make(figures, key_of_topic(row->topic.id));
    ADMIN_VIEW_EACH_OF (row, view, META_TABLE_GROUP, instance)
        (void)sum_make(figures, key_of_group(row->group.id));
}

static void add_parts(struct list_figures *figures)
{
    const struct list_part *end = figures->parts + figures->part_count;
    struct run topic = { figures->parts, figures->parts };

    for (struct run run = topic; run.end < end;) {
        const struct figures_key key = run.end->row.key;

        run.first = run.end;
        while (run.end < end && memcmp(&run.end->row.key, &key, sizeof(key)) == 0)
            run.end++;
        if (key.kind == FIGURES_TOPIC)
            topic = run;
        else if (topic.first->row.key.topic.value != key.topic.value)
            topic = (struct run){ run.first, run.first };
        struct list_sum *sum = sum_find(figures, key_of_topic(key.topic));
        if (sum == NULL && sum_find(figures, key_of_group(topic_owner_group(key.topic))) != NULL)
            sum = sum_make(figures, key_of_topic(key.topic));
        if (sum == NULL)
            continue;
        struct list_sum *group = sum_find(figures, key_of_group((struct group_id){ key.number }));
        if (key.kind == FIGURES_TOPIC)
            add_topic(sum, run);
        else if (key.kind == FIGURES_QUEUE)
            sum_make(figures, key)->row = run.first->row;
        else if (key.kind == FIGURES_HANDLED)
            add_handled(sum, run);
        else if (key.kind == FIGURES_GROUP && group != NULL)
            sum->reader_count += add_group(&group->row, run, topic);
    }
}

enum status list_figures_add(struct list_figures *figures, struct bytes answer)
{
    struct figures_head head;

    if (answer.size_bytes < sizeof(head) ||
        (answer.size_bytes - sizeof(head)) % sizeof(struct figures_row) != 0)
        return STATUS_CORRUPT;
    memcpy(&head, answer.base, sizeof(head));
    for (size_t i = 0; i < ARRAY_COUNT(head.served.bits); i++) {
        figures->answered.served.bits[i] |= head.served.bits[i];
        figures->answered.asleep.bits[i] |= head.asleep.bits[i];
    }
    size_t count = (answer.size_bytes - sizeof(head)) / sizeof(struct figures_row);
    figures->parts = (struct list_part *)mem_realloc(
        figures->mem, figures->parts, (figures->part_count + count + 1) * sizeof(*figures->parts));
    for (size_t i = 0; i < count; i++) {
        struct list_part *part = &figures->parts[figures->part_count++];

        memcpy(&part->row, answer.base + sizeof(head) + i * sizeof(part->row), sizeof(part->row));
        part->answer = figures->answer_count;
    }
    figures->answer_count++;
    return STATUS_OK;
}

void list_figures_finish(struct list_figures *figures, const struct admin_view *view,
    const struct meta_instance *instance, bool has_every_node)
{
    figures->knows_lag = figures->knows_stored = true;
    figures->knows_traffic = has_every_node && figures->answer_count > 0;
    for (uint32_t i = 0; i < instance->shard_count; i++) {
        bool is_served = figures_shards_has(&figures->answered.served, i);

        figures->knows_stored &= is_served;
        figures->knows_lag &= is_served || figures_shards_has(&figures->answered.asleep, i);
    }
    figures->knows_handled = figures->knows_stored && admin_view_format(view) >= HANDLED_FORMAT;
    if (figures->part_count == 0)
        return;
    qsort(figures->parts, figures->part_count, sizeof(*figures->parts), compare_parts);
    make_sums(figures, view, instance->id);
    add_parts(figures);
}

void list_figures_free(struct list_figures *figures)
{
    struct list_sum *sum = figures->sums;

    HASH_CLEAR(hh, figures->sums);
    while (sum != NULL) {
        struct list_sum *next = (struct list_sum *)sum->hh.next;

        mem_free(figures->mem, sum);
        sum = next;
    }
    mem_free(figures->mem, figures->parts);
}

/* ---- asking ---------------------------------------------------------------------------------- */

static enum status ask_node(struct admin_meta *meta, const struct meta_node *node,
    struct topic_id only, struct list_figures *figures)
{
    struct figures_request request = { .instance = meta->instance.id, .topic = only };
    struct bytes answer;

    for (size_t i = 0; i < ARRAY_COUNT(request.known.bits); i++)
        request.known.bits[i] = figures->answered.served.bits[i] | figures->answered.asleep.bits[i];
    TRY(admin_meta_call_node(meta, node, FIGURES_QUERY, bytes_make(&request, sizeof(request)),
        u64_min(CALL_MS, meta->admin->timeout_ms / 4 + 1), &answer));
    return list_figures_add(figures, answer);
}

struct meta_node *list_figures_nodes(const struct admin_meta *meta, uint32_t *out_count)
{
    struct meta_node *nodes =
        (struct meta_node *)mem_alloc(meta->admin->mem, (meta->view.count + 1) * sizeof(*nodes));

    *out_count = 0;
    ADMIN_VIEW_EACH (row, &meta->view, META_TABLE_NODE) {
        if (row->node.role == META_ROLE_COMPUTE && api_json_is_running(&row->node))
            nodes[(*out_count)++] = row->node;
    }
    return nodes;
}

void list_figures_ask(struct admin_meta *meta, struct topic_id only, struct list_figures *out)
{
    struct admin *admin = meta->admin;
    uint32_t count;
    struct meta_node *nodes = list_figures_nodes(meta, &count);
    uint64_t until_ns = env_now_ns(admin->env) + admin->timeout_ms / 2 * 1000000u;
    bool has_every_node = true;

    *out = (struct list_figures){ .mem = admin->mem };
    for (uint32_t i = 0; i < count; i++) {
        enum status status = env_now_ns(admin->env) < until_ns
                                 ? ask_node(meta, &nodes[i], only, out)
                                 : STATUS_TIMEOUT;

        if (status == STATUS_OK || nodes[i].state != META_NODE_ACTIVE)
            continue;
        if (has_every_node)
            admin_note(meta->admin,
                "note: some figures are unknown, because %.*s did not give its part: %s",
                ADMIN_TEXT(nodes[i].name), status_text(status));
        has_every_node = false;
    }
    mem_free(admin->mem, nodes);
    list_figures_finish(out, &meta->view, &meta->instance, has_every_node);
    if (has_every_node && !out->knows_lag)
        admin_note(meta->admin,
            "note: some figures are unknown, because a shard has no owner at the moment");
}

/* ---- output ---------------------------------------------------------------------------------- */

void list_figures_put_count(
    struct json_value *object, const char *key, bool is_known, uint64_t count)
{
    if (is_known)
        json_put_u64(object, key, count);
    else
        json_put_text(object, key, NULL);
}

static void put_rate(struct json_value *object, const char *key, bool is_known, uint64_t per_1000_s)
{
    if (is_known)
        json_put_real(object, key, (double)per_1000_s / 1000);
    else
        json_put_text(object, key, NULL);
}

void list_figures_put_topic(
    const struct list_figures *figures, struct topic_id topic, struct json_value *object)
{
    const struct list_sum *sum = sum_or_zero(figures, key_of_topic(topic));

    put_rate(object, "sendRate", figures->knows_traffic, sum->row.topic.sent_per_1000_s);
    put_rate(object, "receiveRate", figures->knows_traffic, sum->row.topic.received_per_1000_s);
    list_figures_put_count(
        object, "storedBytes", figures->knows_stored, sum->row.topic.stored_bytes);
    list_figures_put_count(object, "messages", figures->knows_stored, sum->row.topic.message_count);
    list_figures_put_count(object, "groupCount", figures->knows_lag, sum->reader_count);
}

void list_figures_put_queue(const struct list_figures *figures, struct topic_id topic,
    uint32_t queue, uint32_t shard, struct json_value *object)
{
    const struct figures_row *row =
        &sum_or_zero(figures, (struct figures_key){ topic, FIGURES_QUEUE, queue })->row;
    bool is_known = figures_shards_has(&figures->answered.served, shard);

    list_figures_put_count(object, "minOffset", is_known, row->queue.min_offset);
    list_figures_put_count(object, "maxOffset", is_known, row->queue.max_offset);
    cluster_json_time(object, "lastMessage", row->queue.last_time_ms);
}

void list_figures_put_lag(
    const struct list_figures *figures, struct group_id group, struct json_value *object)
{
    const struct figures_row *row = &sum_or_zero(figures, key_of_group(group))->row;

    list_figures_put_count(object, "lag", figures->knows_lag, row->group.lag);
    list_figures_put_count(object, "lagMs", figures->knows_lag, row->group.lag_ms);
}

void list_figures_put_group(
    const struct list_figures *figures, struct group_id group, struct json_value *object)
{
    const struct figures_row *row = &sum_or_zero(figures, key_of_group(group))->row;
    const struct list_sum *dead = sum_or_zero(figures, key_of_topic(topic_dead(group)));
    uint64_t dead_count = dead->row.topic.message_count;

    list_figures_put_lag(figures, group, object);
    list_figures_put_count(object, "deadLetters", figures->knows_stored, dead_count);
    list_figures_put_count(object, "unhandledDeadLetters", figures->knows_handled,
        dead_count - u64_min(dead_count, dead->handled_count));
    put_rate(object, "receiveRate", figures->knows_traffic, row->group.received_per_1000_s);
}

bool list_figures_is_reader(const struct list_figures *figures, struct group_id group)
{
    return sum_or_zero(figures, key_of_group(group))->row.group.position_count > 0;
}

int list_figures_list(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    const struct admin_kind *kind = admin->command->kind;
    struct admin_meta *meta = admin->service;
    struct list_figures figures;

    if (admin_args_has(args, "settings"))
        return admin_kind_list(admin, args, out);
    list_figures_ask(meta, (struct topic_id){ 0 }, &figures);
    const struct meta_row **rows = admin_kind_sorted(meta, kind->table, args->words[0]);
    *out = json_make_array();
    for (size_t i = 0; rows[i] != NULL; i++) {
        struct json_value *object = kind->json(&meta->view, rows[i]);

        if (kind->table == META_TABLE_TOPIC)
            list_figures_put_topic(&figures, rows[i]->topic.id, object);
        else
            list_figures_put_group(&figures, rows[i]->group.id, object);
        json_append(*out, object);
    }
    mem_free(admin->mem, (void *)rows);
    list_figures_free(&figures);
    return ADMIN_DONE;
}
