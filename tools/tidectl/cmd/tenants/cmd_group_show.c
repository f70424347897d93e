/* tidectl group show: lag from the shards' owners, members from all compute nodes. What does not
 * answer is left out, and then "complete" is false and the exit code says so. */
#include <inttypes.h>
#include <stdio.h>

#include "base/text.h"
#include "tools/tidectl/cmd/tenants/cmd_group.h"

#define DEAD_PREFIX     "%DLQ%"
#define RETRY_PREFIX    "%RETRY%"
#define MEMBERS_CALL_MS 3000u
#define CELL_BYTES      200u

/* ---- topics ---------------------------------------------------------------------------------- */

/* With a group's row it is the group's retries, or else its dead letters. */
static void topic_of_row(const struct admin_meta *meta, const struct meta_row *row, bool is_retry,
    struct cmd_group_topic *out)
{
    struct bytes name = row->table == META_TABLE_GROUP ? row->group.name : row->topic.name;
    const char *prefix = "";

    if (row->table == META_TABLE_GROUP) {
        out->topic =
            (struct group_topic){ is_retry ? topic_retry(row->group.id) : topic_dead(row->group.id),
                meta->instance.shard_count, 0 };
        prefix = is_retry ? RETRY_PREFIX : DEAD_PREFIX;
    } else {
        out->topic =
            (struct group_topic){ row->topic.id, row->topic.queue_count, row->topic.shard_base };
    }
    (void)text_format(out->name, sizeof(out->name), "%s%.*s", prefix, (int)name.size_bytes,
        (const char *)name.base);
}

bool cmd_group_topic(const struct admin_meta *meta, struct topic_id id, struct cmd_group_topic *out)
{
    struct group_id group = topic_owner_group(id);
    enum meta_table table = group.value != 0 ? META_TABLE_GROUP : META_TABLE_TOPIC;
    const struct meta_row *row = NULL;

    while ((row = admin_view_next_of(&meta->view, table, meta->instance.id, row)) != NULL) {
        if (group.value != 0 ? row->group.id.value != group.value : row->topic.id.value != id.value)
            continue;
        topic_of_row(meta, row, topic_is_retry(id), out);
        return true;
    }
    return false;
}

int cmd_group_topic_named(
    const struct admin_meta *meta, const struct admin_args *args, struct cmd_group_topic *out)
{
    const char *name = admin_args_text(args, "topic", NULL);

    *out = (struct cmd_group_topic){ .name = "" };
    if (name == NULL)
        return ADMIN_DONE;
    bool is_dead = strncmp(name, DEAD_PREFIX, strlen(DEAD_PREFIX)) == 0;
    bool is_retry = strncmp(name, RETRY_PREFIX, strlen(RETRY_PREFIX)) == 0;
    size_t prefix_bytes = is_dead ? strlen(DEAD_PREFIX) : is_retry ? strlen(RETRY_PREFIX) : 0;
    const struct meta_row *row =
        admin_view_find(&meta->view, prefix_bytes > 0 ? META_TABLE_GROUP : META_TABLE_TOPIC,
            meta->instance.id, name + prefix_bytes);
    if (row == NULL)
        return admin_meta_unknown(meta->admin, "topic", name);
    topic_of_row(meta, row, is_retry, out);
    return ADMIN_DONE;
}

/* ---- lag ------------------------------------------------------------------------------------- */

int cmd_group_lag(struct admin_meta *meta, const struct meta_group *group, const char *what,
    struct arena *arena, struct group_lag *out, bool is_answered[SHARDS_PER_INSTANCE_MAX])
{
    const struct ask_request request = { .instance = meta->instance.id,
        .shard = ASK_EVERY_SHARD,
        .verb = ASK_GROUP_LAG,
        .bytes = bytes_make(&group->id, sizeof(group->id)) };
    struct admin_asked asked;
    int code = admin_ask(meta, &request, what, &asked);

    *out = (struct group_lag){ 0 };
    if (code != ADMIN_DONE)
        return code;
    enum status status = group_lag_collect(group->id, asked.answers, asked.count, arena, out);
    for (uint32_t i = 0; i < asked.count; i++)
        is_answered[asked.answers[i].shard] = asked.answers[i].status == STATUS_OK;
    code = status != STATUS_OK
               ? tool_fail(ADMIN_FAILED, what, NULL, "cannot read the responses of the shards")
               : admin_ask_report(meta->admin, &request, &asked, STATUS_OK, what);
    admin_ask_free(meta, &asked);
    return code;
}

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
static struct json_value *topic_json(const struct admin_meta *meta,
    const struct cmd_group_topic *topic, const struct group_lag *rows, const bool *is_answered,
    struct group_queue *total)
{
    struct json_value *object = json_make_object(), *queues = json_make_array();
    struct group_queue sum = { 0 };

    for (uint32_t i = 0; i < rows->count; i++)
        group_queue_add(&sum, &rows->queues[i]);
    for (uint32_t number = 0, i = 0; number < topic->topic.queue_count; number++) {
        uint32_t shard = (topic->topic.shard_base + number) % meta->instance.shard_count;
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

static void put_lag(struct json_value *object, const struct admin_meta *meta,
    const struct group_lag *lag, const bool *is_answered, struct topic_id only)
{
    struct json_value *topics = json_make_array();
    struct group_queue total = { 0 };

    for (uint32_t first = 0; first < lag->count;) {
        struct group_lag rows = { .queues = &lag->queues[first] };
        struct topic_id id = rows.queues[0].topic;
        struct cmd_group_topic topic;

        for (; first < lag->count && lag->queues[first].topic.value == id.value; first++)
            rows.count++;
        if ((only.value == 0 || only.value == id.value) && cmd_group_topic(meta, id, &topic))
            json_append(topics, topic_json(meta, &topic, &rows, is_answered, &total));
    }
    put_counts(object, &total);
    json_put_u64(object, "deadLetters", lag->dead_count);
    json_put(object, "topics", topics);
}

/* ---- members --------------------------------------------------------------------------------- */

/* A node that was lost has no clients any more. */
int cmd_group_members_ask(struct admin_meta *meta, const struct meta_group *group, const char *what,
    struct arena *arena, struct group_members *out)
{
    const uint64_t request[] = { meta->instance.id.value, group->id.value };
    struct meta_node *nodes =
        (struct meta_node *)arena_alloc(arena, meta->view.count * sizeof(*nodes));
    const struct meta_row *row = NULL;
    uint32_t count = 0;
    int code = ADMIN_DONE;

    while (nodes != NULL && (row = admin_view_next(&meta->view, META_TABLE_NODE, row)) != NULL) {
        if (row->node.role == META_ROLE_COMPUTE &&
            (row->node.state == META_NODE_ACTIVE || row->node.state == META_NODE_DRAINING))
            nodes[count++] = row->node;
    }
    for (uint32_t i = 0; i < count; i++) {
        struct bytes answer;
        enum status status = admin_meta_call_node(meta, &nodes[i], GROUP_MEMBERS,
            bytes_make(request, sizeof(request)),
            u64_max(MEMBERS_CALL_MS, meta->admin->timeout_ms / 2), &answer);

        if (status == STATUS_OK)
            status = group_members_add(out, answer, arena);
        if (status != STATUS_OK && nodes[i].state == META_NODE_ACTIVE)
            code =
                tool_fail(ADMIN_UNREACHABLE, what, "run `tidectl cluster health` to find the cause",
                    "cannot list the members that are connected to %.*s: %s",
                    (int)nodes[i].name.size_bytes, (const char *)nodes[i].name.base,
                    status_text(status));
    }
    if (out->is_cut)
        tool_say("note: the member list of a node exceeds %u MiB, so some members are not shown",
            GROUP_MEMBERS_BYTES_MAX >> 20);
    return code;
}

static void put_told(struct json_value *object, const char *key, struct bytes text)
{
    if (text.size_bytes > 0)
        json_put_bytes(object, key, text);
    else
        json_put_text(object, key, NULL);
}

static struct json_value *member_json(const struct group_member *member)
{
    static const char *const kinds[] = { NULL, "push", "simple" };
    struct json_value *object = json_make_object(), *list = json_make_array();
    struct reader in = { member->subscriptions };
    struct group_subscription subscription;

    put_told(object, "clientId", member->client_id);
    json_put_text(object, "protocol", "grpc");
    json_put_text(object, "type", kinds[member->kind]);
    put_told(object, "language", member->language);
    put_told(object, "version", member->version);
    put_told(object, "address", member->address);
    put_told(object, "hostname", member->hostname);
    json_put_bool(object, "connected", member->is_connected);
    json_put_u64(object, "silentMs", member->silent_ms);
    while (group_subscription_next(&in, &subscription) == STATUS_OK) {
        struct json_value *entry = json_make_object();

        json_put_bytes(entry, "topic", subscription.topic);
        json_put_text(entry, "filterType", subscription.is_sql ? "sql" : "tag");
        json_put_bytes(entry, "filter", subscription.expression);
        json_append(list, entry);
    }
    json_put(object, "subscriptions", list);
    return object;
}

/* ---- tables ---------------------------------------------------------------------------------- */

void cmd_group_cell_age(struct tool_table *table, const struct json_value *row, const char *key)
{
    uint64_t ms = json_get_u64(row, key, 0), s = ms / 1000;

    if (ms < 1000)
        tool_table_cell(table, "%.0" PRIu64 "%s", ms, ms > 0 ? "ms" : "");
    else if (s < 60)
        tool_table_cell(table, "%" PRIu64 "s", s);
    else if (s < 3600)
        tool_table_cell(table, "%" PRIu64 "m%02" PRIu64 "s", s / 60, s % 60);
    else
        tool_table_cell(table, "%" PRIu64 "h%02" PRIu64 "m", s / 3600, s / 60 % 60);
}

/* Clients choose these texts: none of them steers the terminal. */
static void cell_clean(struct tool_table *table, char *text)
{
    for (char *at = text; *at != 0; at++) {
        if ((unsigned char)*at < ' ' || (unsigned char)*at > '~')
            *at = '?';
    }
    tool_table_cell(table, "%s", text);
}

static void cell_told(struct tool_table *table, const struct json_value *row, const char *key)
{
    char text[NAME_BYTES_MAX + 1];

    (void)text_format(text, sizeof(text), "%s", json_get_text(row, key, ""));
    cell_clean(table, text);
}

static void cell_subscriptions(
    struct tool_table *table, const struct json_value *row, const char *key)
{
    const struct json_value *list = json_get(row, key);
    char text[CELL_BYTES] = "";

    for (size_t i = 0; i < json_count(list); i++) {
        size_t used = strlen(text);

        if (!text_format(text + used, sizeof(text) - used, "%s%s (%s)", i == 0 ? "" : ", ",
                json_get_text(json_at(list, i), "topic", "?"),
                json_get_text(json_at(list, i), "filter", "?")))
            memcpy(text + sizeof(text) - sizeof("..."), "...", sizeof("..."));
    }
    cell_clean(table, text);
}

#define COUNT_COLUMNS                                                                              \
    { "LAG", "lag", NULL }, { "IN FLIGHT", "inflight", NULL }, { "READY", "ready", NULL },         \
        { "LAG AGE", "lagMs", cmd_group_cell_age },                                                \
        { "IN FLIGHT AGE", "inflightMs", cmd_group_cell_age },                                     \
    {                                                                                              \
        "READY AGE", "readyMs", cmd_group_cell_age                                                 \
    }

static void print_tables(struct admin *admin, const struct json_value *object, bool with_queues)
{
    static const struct tool_column topic_columns[] = { { "TOPIC", "topic", NULL }, COUNT_COLUMNS,
        { 0 } };
    static const struct tool_column queue_columns[] = { { "QUEUE", "queue", NULL },
        { "SHARD", "shard", NULL }, { "MIN", "minOffset", NULL }, { "CONSUMED", "consumed", NULL },
        { "MAX", "maxOffset", NULL }, COUNT_COLUMNS, { 0 } };
    static const struct tool_column member_columns[] = { { "MEMBER", "clientId", cell_told },
        { "TYPE", "type", NULL }, { "ADDRESS", "address", cell_told },
        { "LANGUAGE", "language", cell_told }, { "VERSION", "version", cell_told },
        { "CONNECTED", "connected", NULL }, { "SILENT", "silentMs", cmd_group_cell_age },
        { "SUBSCRIPTIONS", "subscriptions", cell_subscriptions }, { 0 } };
    static const struct tool_column lock_columns[] = { { "LOCKED TOPIC", "topic", NULL },
        { "QUEUE", "queue", NULL }, { "MEMBER", "clientId", cell_told },
        { "EXPIRES IN", "expiresMs", cmd_group_cell_age }, { 0 } };
    const struct json_value *topics = json_get(object, "topics"),
                            *members = json_get(object, "members");
    bool is_complete = json_get_bool(object, "complete", false);

    printf("\n");
    if (json_count(topics) > 0)
        tool_print_table(admin, topic_columns, topics);
    else if (is_complete)
        printf("The group has not read %s yet.\n", with_queues ? "this topic" : "any topic");
    for (size_t i = 0; with_queues && i < json_count(topics); i++) {
        printf("\n");
        tool_print_table(admin, queue_columns, json_get(json_at(topics, i), "queues"));
    }
    printf("\nDead letters: %" PRIu64 "\n\n", json_get_u64(object, "deadLetters", 0));
    if (json_count(members) > 0)
        tool_print_table(admin, member_columns, members);
    else
        printf("The group has no known members.\n");
    if (json_count(json_get(object, "locks")) > 0) {
        printf("\n");
        tool_print_table(admin, lock_columns, json_get(object, "locks"));
    }
    cmd_group_classic_print(object);
    cmd_group_filters_print(object);
    if (!is_complete)
        printf("\nThis output is incomplete: some shards or nodes did not respond.\n");
}

static int gather(struct admin_meta *meta, const struct meta_group *group, struct topic_id only,
    struct json_value *object)
{
    bool is_answered[SHARDS_PER_INSTANCE_MAX] = { false };
    struct json_value *list = json_make_array();
    struct group_members members = { 0 };
    char what[CMD_GROUP_WHAT_BYTES];
    struct group_lag lag;
    struct arena arena;

    (void)text_format(what, sizeof(what), "group %s", json_get_text(object, "group", ""));
    arena_init(&arena, meta->admin->mem, CMD_GROUP_ARENA_BYTES);
    int code = cmd_group_lag(meta, group, what, &arena, &lag, is_answered);
    int members_code = cmd_group_members_ask(meta, group, what, &arena, &members);
    json_put_bool(object, "complete", code == ADMIN_DONE && members_code == ADMIN_DONE);
    put_lag(object, meta, &lag, is_answered, only);
    for (uint32_t i = 0; i < members.count; i++)
        json_append(list, member_json(&members.members[i]));
    json_put(object, "members", list);
    if (code == ADMIN_DONE) /* a silent shard has used up the time already */
        cmd_group_filters_put(meta, group, only, what, object);
    if (code == ADMIN_DONE)
        code = cmd_group_classic_put(meta, group, only, what, object);
    if (code != ADMIN_DONE)
        json_put_bool(object, "complete", false);
    arena_deinit(&arena);
    return code != ADMIN_DONE ? code : members_code;
}

int cmd_group_show(struct admin *admin, const struct admin_args *args,
    const struct meta_group *group, const struct tool_column *columns, struct json_value *object)
{
    const struct meta_row *cluster =
        admin_view_next(&admin->service->view, META_TABLE_CLUSTER, NULL);
    bool is_asked = !admin_args_has(args, "settings");
    /* Scripts that read a group's settings need no shard, and must not keep an instance awake. */
    bool is_strict = admin_args_has(args, "lag");
    struct cmd_group_topic only;
    int code = cmd_group_topic_named(admin->service, args, &only);

    if (code != ADMIN_DONE) {
        json_release(object);
        return code;
    }
    if (is_asked && (cluster == NULL || cluster->cluster.format < ASK_FORMAT)) {
        tool_say("note: lag and members are shown only after `tidectl cluster upgrade finalize`");
        is_asked = false;
    }
    if (is_asked && !is_strict && admin->service->instance.is_asleep) {
        tool_say("note: the instance is asleep; --lag wakes it and shows the lag");
        is_asked = false;
    }
    if (!is_asked)
        return tool_print(admin, columns, object, NULL);
    code = gather(admin->service, group, only.topic.id, object);
    if (!is_strict)
        code = ADMIN_DONE;
    if (tool_is_json()) {
        (void)tool_print_json(admin, object);
        return code;
    }
    tool_print_table(admin, columns, object);
    print_tables(admin, object, only.topic.id.value != 0);
    json_release(object);
    return code;
}
