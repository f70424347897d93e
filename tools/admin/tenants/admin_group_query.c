/* Finds the topics of a query, and asks for the group's lag; see admin_group_query.h. */
#include "tools/admin/tenants/admin_group_query.h"

#include "base/text.h"
#include "tools/admin/cluster/admin_cluster.h"

#define DEAD_PREFIX  "%DLQ%"
#define RETRY_PREFIX "%RETRY%"
#define ARENA_BYTES  ((size_t)1 << 30)

void admin_group_query_init(
    struct admin_group_query *query, struct admin_meta *meta, const struct meta_group *group)
{
    *query = (struct admin_group_query){
        .meta = meta, .group = group->id, .format = admin_view_format(&meta->view)
    };
    (void)text_format(query->what, sizeof(query->what), "group %.*s", ADMIN_TEXT(group->name));
    arena_init(&query->arena, meta->admin->mem, ARENA_BYTES);
}

/* With a group's row it is the group's retries, or else its dead letters. */
static void topic_of_row(const struct admin_meta *meta, const struct meta_row *row, bool is_retry,
    struct admin_group_topic *out)
{
    struct bytes name = row->table == META_TABLE_GROUP ? row->group.name : row->topic.name;
    const char *prefix = "";

    if (row->table == META_TABLE_GROUP) {
        out->id = is_retry ? topic_retry(row->group.id) : topic_dead(row->group.id);
        out->layout = layout_make(meta->instance.shard_count, 0, meta->instance.shard_count);
        prefix = is_retry ? RETRY_PREFIX : DEAD_PREFIX;
    } else {
        out->id = row->topic.id;
        out->layout = layout_of_topic(&row->topic, meta_instance_initial_shards(&meta->instance));
    }
    (void)text_format(out->name, sizeof(out->name), "%s%.*s", prefix, ADMIN_TEXT(name));
}

bool admin_group_query_topic(
    const struct admin_group_query *query, struct topic_id id, struct admin_group_topic *out)
{
    const struct admin_meta *meta = query->meta;
    struct group_id group = topic_owner_group(id);
    enum meta_table table = group.value != 0 ? META_TABLE_GROUP : META_TABLE_TOPIC;

    if (query->only.id.value != 0 && query->only.id.value != id.value)
        return false;
    ADMIN_VIEW_EACH_OF (row, &meta->view, table, meta->instance.id) {
        if (group.value != 0 ? row->group.id.value != group.value : row->topic.id.value != id.value)
            continue;
        topic_of_row(meta, row, topic_is_retry(id), out);
        return true;
    }
    return false;
}

bool admin_group_query_named(
    const struct admin_group_query *query, const char *name, struct admin_group_topic *out)
{
    const struct admin_meta *meta = query->meta;
    bool is_dead = strncmp(name, DEAD_PREFIX, strlen(DEAD_PREFIX)) == 0;
    bool is_retry = strncmp(name, RETRY_PREFIX, strlen(RETRY_PREFIX)) == 0;
    size_t prefix_bytes = is_dead ? strlen(DEAD_PREFIX) : is_retry ? strlen(RETRY_PREFIX) : 0;
    const struct meta_row *row =
        admin_view_find(&meta->view, prefix_bytes > 0 ? META_TABLE_GROUP : META_TABLE_TOPIC,
            meta->instance.id, name + prefix_bytes);
    if (row == NULL)
        return false;
    topic_of_row(meta, row, is_retry, out);
    return true;
}

int admin_group_query_narrow(struct admin_group_query *query, const struct admin_args *args)
{
    const char *name = admin_args_text(args, "topic", NULL);

    if (name != NULL && !admin_group_query_named(query, name, &query->only))
        return admin_meta_unknown(query->meta->admin, "topic", name);
    return ADMIN_DONE;
}

struct ask_request admin_group_query_request(
    const struct admin_group_query *query, enum ask_verb verb)
{
    return (struct ask_request){ .instance = query->meta->instance.id,
        .shard = ASK_EVERY_SHARD,
        .verb = (uint16_t)verb,
        .bytes = bytes_make(&query->group, sizeof(query->group)) };
}

int admin_group_query_lag(struct admin_group_query *query, struct group_lag *out,
    bool is_answered[SHARDS_PER_INSTANCE_MAX])
{
    const struct ask_request request = admin_group_query_request(query, ASK_GROUP_LAG);
    struct admin *admin = query->meta->admin;
    struct admin_asked asked;

    *out = (struct group_lag){ 0 };
    ADMIN_TRY(admin_ask(query->meta, &request, query->what, &asked));
    for (uint32_t i = 0; i < asked.count; i++)
        is_answered[asked.answers[i].shard] = asked.answers[i].status == STATUS_OK;
    int code =
        group_lag_collect(query->group, asked.answers, asked.count, &query->arena, out) == STATUS_OK
            ? admin_ask_report(admin, &request, &asked, STATUS_OK, query->what)
            : admin_fail(admin, ADMIN_FAILED, query->what, NULL,
                  "cannot read the responses of the shards");
    admin_ask_free(query->meta, &asked);
    return code;
}
