/* tidectl bucket: prints the status that each of its operations returns. */
#include <stdio.h>

#include "base/config/config.h"
#include "meta/health/core/health.h"
#include "tools/admin/cluster/admin_bucket.h"
#include "tools/tidectl/cmd/cluster/cmd_cluster.h"
#include "tools/tidectl/cmd/cluster/damage_print.h"

static const struct tool_column node_columns[] = { { "NODE", "node", NULL },
    { "STATE", "state", NULL }, { "UPLOADED", "uploadedBytes", tool_cell_size },
    { "DROPPED", "droppedBytes", tool_cell_size }, { "WAITING", "waitingBytes", tool_cell_size },
    { "FREE", "freeBytes", tool_cell_size }, { "REASON", "reason", NULL }, { 0 } };

static void print_size(const char *label, uint64_t size_bytes)
{
    bool is_large = size_bytes >= MIB(1024);

    printf("%-12s %.1f %s\n", label, (double)size_bytes / (double)MIB(is_large ? 1024 : 1),
        is_large ? "GiB" : "MiB");
}

static void print_duration(const char *label, uint64_t duration_ms)
{
    char text[CONFIG_NUMBER_BYTES];

    config_format_duration_ms(duration_ms, text);
    printf("%-12s %s\n", label, text);
}

static void print_rule(const struct json_value *nodes)
{
    char rule[BUCKET_REASON_BYTES] = "";

    for (size_t i = 0; i < json_count(nodes) && rule[0] == 0; i++)
        bucket_rules_text(json_get_u64(json_at(nodes, i), "expirySeconds", 0) / BUCKET_DAY_SECONDS,
            json_get_u64(json_at(nodes, i), "archiveSeconds", 0) / BUCKET_DAY_SECONDS, rule);
    if (rule[0] != 0)
        printf("%s\n", rule);
}

static void print_point(const struct json_value *result)
{
    const struct json_value *point = json_get(result, "restorePoint");

    if (point == NULL)
        return;
    if (json_is_nothing(point))
        printf("The bucket has no restore point yet.\n");
    else
        printf("The newest restore point is %llu s old (%s). It has %s secrets.\n",
            (unsigned long long)json_get_u64(point, "ageMs", 0) / 1000,
            json_get_text(point, "taken", ""),
            json_get_bool(point, "withSecrets", false) ? "the users'" : "no");
}

static void print_totals(const struct json_value *result)
{
    const struct json_value *nodes = json_get(result, "nodes");
    uint64_t left_seconds = json_get_u64(result, "diskLeftSeconds", 0), absent_bytes = 0;
    char when[HEALTH_WHEN_BYTES];

    for (size_t i = 0; i < json_count(nodes); i++)
        absent_bytes += json_get_u64(json_at(nodes, i), "absentBytes", 0);
    print_size("uploaded", json_get_u64(result, "uploadedBytes", 0));
    print_size("dropped", json_get_u64(result, "droppedBytes", 0));
    if (strcmp(json_get_text(result, "state", ""), "detaching") == 0)
        print_size("to download", absent_bytes);
    else
        print_size("waiting", json_get_u64(result, "waitingBytes", 0));
    if (json_get(result, "url") != NULL) {
        print_duration("keep-local", json_get_u64(result, "keepLocalMs", 0));
        print_duration("grace", json_get_u64(result, "graceMs", 0));
        printf("%-12s %s\n", "encryption", json_get_text(result, "encryption", ""));
    }
    if (json_get_u64(result, "uploadWithinMs", 0) != 0)
        print_duration("within", json_get_u64(result, "uploadWithinMs", 0));
    if (json_get_u64(result, "uploadRate", 0) != 0)
        printf("%-12s %llu KiB/s\n", "rate",
            (unsigned long long)json_get_u64(result, "uploadRate", 0) >> 10);
    if (json_get_text(result, "proxy", NULL) != NULL)
        printf("%-12s %s\n", "proxy", json_get_text(result, "proxy", ""));
    print_point(result);
    if (json_get_u64(result, "uploadedBytes", 0) + json_get_u64(result, "waitingBytes", 0) == 0)
        printf("Only sealed segments are uploaded. A shard seals one when it is full or old.\n");
    if (json_get_bool(result, "estimated", false))
        printf("These totals are estimates, because some replicas have not answered.\n");
    print_rule(nodes);
    if (left_seconds > 0)
        printf("The bucket fails. At the current rate, the disks will last %s.\n",
            health_when(left_seconds, when));
    else if (json_get_u64(result, "failingNodes", 0) > 0)
        printf("The bucket fails. Nothing is being written, so the disks will last.\n");
    printf("\n");
}

static void print(
    struct admin *admin, UNUSED const struct admin_args *args, const struct json_value *result)
{
    const char *url = json_get_text(result, "url", NULL);

    if (admin->is_dry_run && !admin->command->is_view)
        printf("The command would be accepted. Nothing was changed, and this is the status:\n");
    if (url == NULL)
        printf("The cluster has no bucket.\n");
    else
        printf("The bucket %s is %s.\n", url, json_get_text(result, "state", ""));
    if (url != NULL || json_get_u64(result, "uploadedBytes", 0) > 0) {
        print_totals(result);
        tool_print_table(admin, node_columns, json_get(result, "nodes"));
    }
    damage_print_table(admin, json_get(result, "damaged"));
}

const struct tool_command tool_cmd_bucket[] = {
    { &admin_bucket_set, .print = print },
    { &admin_bucket_status, .print = print },
    { &admin_bucket_detach, .print = print },
    { 0 },
};
