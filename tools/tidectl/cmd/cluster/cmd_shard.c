/* tidectl shard: who owns what, where it is going, and where its segments lie. */
#include <inttypes.h>

#include "base/text.h"
#include "tools/admin/admin_list.h"
#include "tools/admin/cluster/admin_shard.h"
#include "tools/tidectl/cmd/cmd.h"
#include "tools/tidectl/tool_print.h"

static const char *shard_state(const struct meta_shard *shard)
{
    if (uuid_is_zero(shard->owner.node))
        return "idle";
    /* As metadata knows it: an owner that is still recovering is said to serve. */
    return uuid_equal(shard->owner.node, shard->desired) ? "serving" : "moving";
}

static struct json_value *segment_json(
    const struct admin_view *view, const struct meta_segment *segment)
{
    struct json_value *object = json_make_object();
    struct json_value *replicas = json_make_array();

    json_put_u64(object, "seq", segment->id.seq);
    json_put_u64(object, "epoch", segment->id.epoch);
    json_put_text(object, "state", segment->state == META_SEGMENT_OPEN ? "open" : "sealed");
    json_put_u64(object, "base", segment->base);
    json_put_u64(object, "entries", segment->length);
    for (uint8_t i = 0; i < segment->replica_count; i++)
        json_append_bytes(replicas, admin_view_node_name(view, segment->replicas[i]));
    json_put(object, "replicas", replicas);
    if (segment->upload.id != 0) {
        json_put_u64(object, "uploadedBytes", segment->upload.size_bytes);
        json_put_bool(object, "released", segment->is_released);
    }
    return object;
}

static struct json_value *shard_json(const struct admin_view *view, const struct meta_row *shard)
{
    struct json_value *object = json_make_object();
    struct json_value *segments = json_make_array();
    char name[SHARD_NAME_BYTES];

    admin_shard_name(view, shard, name);
    json_put_text(object, "shard", name);
    api_json_put_id(object, "id", shard->shard.id.value);
    json_put_text(object, "state", shard_state(&shard->shard));
    json_put_u64(object, "epoch", shard->shard.epoch);
    json_put_bytes(object, "owner", admin_view_node_name(view, shard->shard.owner.node));
    json_put_bytes(object, "desired", admin_view_node_name(view, shard->shard.desired));
    json_put_u64(object, "trim", shard->shard.trim);
    ADMIN_VIEW_EACH (row, view, META_TABLE_SEGMENT) {
        if (row->segment.id.shard.value == shard->shard.id.value)
            json_append(segments, segment_json(view, &row->segment));
    }
    json_put(object, "segments", segments);
    return object;
}

static void names_cell(struct tool_table *table, const struct json_value *row, const char *key)
{
    const struct json_value *names = json_get(row, key);
    char text[REPLICAS_MAX * NAME_BYTES_MAX] = "";

    for (size_t i = 0, used = 0; i < json_count(names); i++, used = strlen(text))
        (void)text_format(text + used, sizeof(text) - used, "%s%s", i == 0 ? "" : ",",
            json_at_text(names, i, ""));
    tool_table_cell(table, "%s", text);
}

static void count_cell(struct tool_table *table, const struct json_value *row, const char *key)
{
    tool_table_cell(table, "%zu", json_count(json_get(row, key)));
}

/* The replicas of the newest segment. */
static void newest_cell(struct tool_table *table, const struct json_value *row, const char *key)
{
    const struct json_value *segments = json_get(row, key), *newest = json_at(segments, 0);

    for (size_t i = 1; i < json_count(segments); i++) {
        if (json_get_u64(newest, "seq", 0) < json_get_u64(json_at(segments, i), "seq", 0))
            newest = json_at(segments, i);
    }
    names_cell(table, newest, "replicas");
}

/* That of an open segment is not known to metadata. */
static void length_cell(struct tool_table *table, const struct json_value *row, const char *key)
{
    bool is_open = strcmp(json_get_text(row, "state", ""), "open") == 0;

    tool_table_cell(table, is_open ? "-" : "%" PRIu64, json_get_u64(row, key, 0));
}

static const struct tool_column columns[] = {
    { "SHARD", "shard", NULL },
    { "ID", "id", NULL },
    { "STATE", "state", NULL },
    { "EPOCH", "epoch", NULL },
    { "OWNER", "owner", NULL },
    { "DESIRED", "desired", NULL },
    { "SEGMENTS", "segments", count_cell },
    { "NEWEST ON", "segments", newest_cell },
    { 0 },
};

static const struct tool_column segment_columns[] = {
    { "SEGMENT", "seq", NULL },
    { "EPOCH", "epoch", NULL },
    { "STATE", "state", NULL },
    { "BASE", "base", NULL },
    { "LENGTH", "entries", length_cell },
    { "REPLICAS", "replicas", names_cell },
    { 0 },
};

static const struct admin_kind shards = { "shard", META_TABLE_SHARD, false, shard_json };

static int show(struct admin *admin, const struct admin_args *args)
{
    const struct admin_view *view = &admin->service->view;
    const struct meta_row *shard = admin_shard_find(view, args->words[0]);

    if (shard == NULL)
        return admin_meta_unknown(admin, "shard", args->words[0]);
    return tool_print(admin, segment_columns, shard_json(view, shard), "segments");
}

static const struct admin_flag loss_flags[] = {
    ADMIN_FLAG(BOOL, "force", "",
        "do not wait for a storage node that is down; data that only it has is lost"),
    { 0 },
};

const struct tool_command tool_cmd_shard[] = {
    { &(const struct admin_command)ADMIN_COMMAND("shard", "list", "[PATTERN]",
          "List the shards with their owner, intended owner and replicas", "tidectl shard list",
          NULL, 0, 1, .kind = &shards, .is_view = true, .run = admin_list_kind),
        .columns = columns },
    TOOL_COMMAND(show, "shard", "show", "NAME|ID", "Show the segments of a shard",
        "tidectl shard show default-s0 -o json", NULL, 1, 1, .kind = &shards, .is_view = true),
    TOOL_COMMAND(cmd_shard_accept_loss, "shard", "accept-loss",
        "NAME|ID [--dry-run] [--force] [--yes]",
        "Accept the loss of records that no replica has, so that a shard opens or a drain finishes",
        "tidectl shard accept-loss default-s0 --dry-run", loss_flags, 1, 1, .kind = &shards),
    { 0 },
};
