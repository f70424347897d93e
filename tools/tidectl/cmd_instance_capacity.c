/* tidectl instance: capacity, usage. */
#include "tools/tidectl/cmd_instance.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/text.h"
#include "net/json.h"
#include "tools/tidectl/capacity_text.h"
#include "tools/tidectl/tool_meta.h"

#define SINCE_MS (3600ull * 1000)

static int begin(
    struct tool *tool, const char *name, struct tool_meta *meta, struct meta_instance *out)
{
    int code = tool_meta_open(tool, meta);

    if (code == TOOL_DONE)
        code = tool_meta_look(meta, "instance");
    if (code != TOOL_DONE)
        return code;
    const struct meta_row *row =
        tool_view_find(&meta->view, META_TABLE_INSTANCE, (struct instance_id){ 0 }, name);
    if (row == NULL)
        return tool_fail(TOOL_NOT_FOUND, "instance", "tidectl instance list shows all",
            "there is no instance %s", name);
    *out = row->instance;
    return TOOL_DONE;
}

/* ---- capacity -------------------------------------------------------------------------------- */

static bool owns_a_shard(
    const struct tool_view *view, struct uuid node, struct instance_id instance)
{
    const struct meta_row *row = NULL;

    while ((row = tool_view_next(view, META_TABLE_SHARD, row)) != NULL) {
        if (row->shard.instance.value == instance.value && uuid_equal(row->shard.owner.node, node))
            return true;
    }
    return false;
}

static uint32_t owner_count(const struct tool_view *view, struct instance_id instance)
{
    const struct meta_row *row = NULL;
    uint32_t count = 0;

    while ((row = tool_view_next(view, META_TABLE_NODE, row)) != NULL)
        count += owns_a_shard(view, row->node.uuid, instance);
    return count;
}

static const char *state_name(const struct capacity *capacity)
{
    if (capacity->target == 0)
        return "steady";
    return capacity->target > capacity->threshold ? "scaling-out" : "scaling-in";
}

/* Why no nodes come for a scale-out that is due; NULL: nothing stops one. */
static const char *stopped_by(const struct capacity *capacity)
{
    switch (capacity->stopped_by) {
    case CAPACITY_STOP_PROVISIONER:
        return "provisioner";
    case CAPACITY_STOP_MAX_COMPUTE:
        return "max-compute";
    case CAPACITY_STOP_SHARDS:
        return "maxNodes";
    default:
        return NULL;
    }
}

static struct json_value *capacity_json(const struct meta_instance *instance, uint32_t node_count)
{
    const struct capacity *capacity = &instance->capacity;
    struct json_value *object = json_make_object();
    char ready[TEXT_TIME_BYTES];

    text_time(capacity->ready_ms, ready);
    json_put_bytes(object, "instance", instance->name);
    capacity_text_put(object, capacity);
    json_put_u64(object, "lossless", capacity->lossless);
    json_put_u64(object, "maximum", capacity->maximum);
    json_put_u64(object, "current", capacity->threshold);
    json_put_u64(object, "sendTps", capacity_send_tps(capacity));
    json_put_u64(object, "receiveTps", capacity_receive_tps(capacity));
    json_put_u64(object, "target", capacity->target != 0 ? capacity->target : capacity->threshold);
    json_put_text(object, "state", state_name(capacity));
    json_put_text(object, "readyAt", capacity->target != 0 ? ready : NULL);
    json_put_text(object, "stoppedBy", stopped_by(capacity));
    json_put_u64(object, "nodes", node_count);
    json_put_u64(object, "maxNodes", instance->shard_count);
    return object;
}

static void capacity_print(
    struct tool *tool, const struct meta_instance *instance, uint32_t node_count)
{
    const struct capacity *capacity = &instance->capacity;
    const uint32_t numbers[] = { capacity->reserved, capacity->lossless, capacity->maximum,
        capacity->threshold, capacity_send_tps(capacity), capacity_receive_tps(capacity) };
    struct tool_table table;
    char ready[TEXT_TIME_BYTES];

    tool_table_init(&table, tool, 10, "MODE", "POLICY", "RESERVED", "LOSSLESS", "MAXIMUM",
        "CURRENT", "SEND", "RECEIVE", "NODES", "STATE");
    tool_table_cell(&table, "%s", capacity_mode_name(capacity_mode(capacity)));
    tool_table_cell(&table, "%s", capacity_policy_name(capacity_policy(capacity)));
    for (size_t i = 0; i < ARRAY_COUNT(numbers); i++)
        tool_table_cell(&table, "%.0u", numbers[i]); /* 0 is none, and an empty cell a dash */
    tool_table_cell(&table, "%u of %u", node_count, instance->shard_count);
    text_time(capacity->ready_ms, ready);
    if (capacity->target == 0)
        tool_table_cell(&table, "%s", state_name(capacity));
    else if (stopped_by(capacity) != NULL)
        tool_table_cell(&table, "%s to %u, stopped by %s", state_name(capacity), capacity->target,
            stopped_by(capacity));
    else
        tool_table_cell(&table, "%s to %u at %s", state_name(capacity), capacity->target, ready);
    tool_table_print(&table);
}

int cmd_instance_capacity(struct tool *tool, const struct tool_args *args)
{
    struct tool_meta meta;
    struct meta_instance instance = { 0 };
    struct capacity_change change;
    struct tool_table table;
    int code = begin(tool, args->words[0], &meta, &instance);

    if (code != TOOL_DONE)
        return code;
    uint32_t node_count = owner_count(&meta.view, instance.id);
    struct json_value *history = json_make_array();
    struct reader in = { instance.history };
    tool_table_init(&table, tool, 4, "AT", "FROM", "TO", "REASON");
    while (capacity_change_decode(&in, &change) == STATUS_OK)
        capacity_text_change(&change, history, &table);
    if (tool->output == TOOL_JSON) {
        struct json_value *object = capacity_json(&instance, node_count);

        json_put(object, "history", history);
        tool_print_json(tool, object);
        return TOOL_DONE;
    }
    capacity_print(tool, &instance, node_count);
    if (json_count(history) > 0) {
        printf("\n");
        tool_table_print(&table);
    }
    return TOOL_DONE;
}

/* ---- usage ----------------------------------------------------------------------------------- */

static void second_add(
    const struct quota_second *second, struct json_value *array, struct tool_table *table)
{
    struct json_value *object = json_make_object();
    char at[TEXT_TIME_BYTES];

    text_time(second->second * 1000, at);
    json_put_text(object, "at", at);
    json_put_u64(object, "sent", second->sent);
    json_put_u64(object, "received", second->received);
    json_put_u64(object, "throttledSent", second->throttled_sent);
    json_put_u64(object, "throttledReceived", second->throttled_received);
    json_put_u64(object, "overSent", second->over_sent);
    json_put_u64(object, "overReceived", second->over_received);
    json_append(array, object);
    tool_table_cell(table, "%s", at);
    tool_table_cell(table, "%u", second->sent);
    tool_table_cell(table, "%u", second->received);
    tool_table_cell(table, "%u", second->throttled_sent);
    tool_table_cell(table, "%u", second->throttled_received);
}

/* The last `count` seconds. The leader leaves out those without traffic. */
static void usage_print(struct tool *tool, const struct meta_instance *instance,
    const struct quota_usage *usage, uint64_t count)
{
    struct json_value *object = json_make_object(), *seconds = json_make_array();
    struct tool_table table;
    uint32_t next = 0;

    tool_table_init(
        &table, tool, 5, "AT", "SENT", "RECEIVED", "THROTTLED-SENT", "THROTTLED-RECEIVED");
    for (uint64_t second = usage->end_second - count; second < usage->end_second; second++) {
        const struct quota_second idle = { .second = second };

        while (next < usage->second_count && usage->seconds[next].second < second)
            next++;
        bool has_traffic = next < usage->second_count && usage->seconds[next].second == second;
        second_add(has_traffic ? &usage->seconds[next] : &idle, seconds, &table);
    }
    json_put_bytes(object, "instance", instance->name);
    capacity_text_put(object, &instance->capacity);
    json_put_u64(object, "unitBytes", capacity_unit_bytes(&instance->capacity));
    json_put(object, "seconds", seconds);
    if (tool->output == TOOL_JSON)
        tool_print_json(tool, object);
    else
        tool_table_print(&table);
}

int cmd_instance_usage(struct tool *tool, const struct tool_args *args)
{
    uint64_t wanted = tool_args_number(args, "since", SINCE_MS) / 1000;
    struct meta_instance instance = { 0 };
    struct tool_meta meta;
    struct tool_answer answer;

    if (wanted == 0)
        return tool_fail(TOOL_USAGE, "--since", "--since 5m", "usage is counted in whole seconds");
    int code = begin(tool, args->words[0], &meta, &instance);
    if (code != TOOL_DONE)
        return code;
    tool_meta_usage(&meta, instance.id, tool_deadline_ns(tool), &answer);
    if (answer.status != STATUS_OK)
        return tool_meta_report(answer.status, "instance usage", answer.text);
    const struct quota_usage *usage = &answer.usage;
    uint64_t known = u64_min(
        usage->end_second - u64_min(usage->first_second, usage->end_second), QUOTA_SECONDS_MAX);
    if (known < wanted)
        tool_say("note: only the last %" PRIu64 " s are known: the metadata leader keeps usage in "
                 "its memory, for an hour at most and since it began to lead",
            known);
    usage_print(tool, &instance, usage, u64_min(known, wanted));
    return TOOL_DONE;
}

const struct tool_flag cmd_instance_usage_flags[] = {
    { "since", 0, TOOL_FLAG_DURATION, "TIME", "how far back (1h, which is all that is kept)" },
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};
