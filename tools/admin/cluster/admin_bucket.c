/* `bucket status` and `bucket detach`; see admin_bucket.h. */
#include "tools/admin/cluster/admin_bucket.h"

#include "base/text.h"
#include "net/proto/point.h"
#include "net/proto/probe.h"
#include "net/proto/space.h"
#include "tools/admin/cluster/admin_cluster.h"
#include "tools/admin/cluster/admin_storage.h"
#include "tools/admin/cluster/bucket_damage.h"

#define CALL_MS      2000u
#define LOST_MS      500u
#define MARGIN_PARTS 8u /* A detach needs this part more, for the journal and for new messages. */

static const struct {
    const char *key, *gauge;
    bool is_share; /* The sum over the nodes is the cluster's value. */
} figures[] = {
    { "uploadedBytes", "tidemq_storage_bucket_uploaded_bytes", true },
    { "droppedBytes", "tidemq_storage_bucket_dropped_bytes", true },
    { "waitingBytes", "tidemq_storage_bucket_waiting_bytes", true },
    { "absentBytes", "tidemq_storage_bucket_absent_bytes", false },
    { "droppableBytes", "tidemq_storage_bucket_droppable_bytes", false },
    { "failingSeconds", "tidemq_storage_bucket_failing_seconds", false },
    { "diskLeftSeconds", "tidemq_storage_bucket_disk_left_seconds", false },
    { "expirySeconds", "tidemq_storage_bucket_expiry_seconds", false },
    { "archiveSeconds", "tidemq_storage_bucket_archive_seconds", false },
};

const char *const admin_bucket_styles[] = { "path", "virtual-host", NULL };
const char *const admin_bucket_encryptions[] = { "default", "s3", "kms", NULL };

bool admin_bucket_settings(const struct admin_view *view, struct bucket_settings *out)
{
    const struct meta_row *row = admin_view_next(view, META_TABLE_CLUSTER, NULL);

    return row != NULL && bucket_settings_decode(row->cluster.bucket, out) == STATUS_OK;
}

static struct json_value *node_json(struct admin_meta *meta, const struct meta_node *node)
{
    struct json_value *object = json_make_object();
    struct bucket_outcome outcome;
    struct bytes answer;
    struct probe probe;
    uint64_t limit_ms = admin_storage_is_there(node) ? CALL_MS : LOST_MS;

    json_put_bytes(object, "node", node->name);
    json_put_text(object, "state", "unknown");
    /* A node of an earlier version would log the question as an offence. */
    if (admin_view_format(&meta->view) < FORMAT_COLD ||
        admin_meta_call_node(meta, node, BUCKET_STATE, BYTES_NONE, limit_ms, &answer) !=
            STATUS_OK ||
        bucket_outcome_decode(answer, &outcome) != STATUS_OK ||
        admin_meta_call_node(meta, node, PROBE_GAUGES, BYTES_NONE, CALL_MS, &answer) != STATUS_OK ||
        probe_decode(answer, &probe) != STATUS_OK)
        return object;
    bool is_fine = outcome.fault == BUCKET_FAULT_NONE;
    json_put_text(object, "state", is_fine ? "ok" : bucket_fault_name(outcome.fault));
    json_put_text(object, "reason", is_fine ? NULL : outcome.reason);
    for (size_t i = 0; i < ARRAY_COUNT(figures); i++)
        json_put_u64(object, figures[i].key, probe_gauge(&probe, figures[i].gauge, "", 0));
    return object;
}

static void put_settings(struct json_value *object, const struct admin_view *view)
{
    const struct meta_row *row = admin_view_next(view, META_TABLE_CLUSTER, NULL);
    struct bucket_settings settings;

    json_put_text(object, "state", "none");
    if (row == NULL || !admin_bucket_settings(view, &settings))
        return;
    json_put_text(object, "state", row->cluster.detach_index != 0 ? "detaching" : "attached");
    json_put_text(object, "url", settings.url);
    json_put_text(object, "region", settings.region);
    json_put_text(object, "credentialsFile", settings.credentials_file);
    json_put_text(object, "profile", settings.profile);
    json_put_text(object, "style", admin_bucket_styles[settings.style]);
    json_put_text(object, "encryption", admin_bucket_encryptions[settings.encryption]);
    json_put_u64(object, "keepLocalMs", settings.keep_local_ms);
    json_put_u64(object, "graceMs", settings.grace_ms);
    json_put_u64(object, "uploadWithinMs", settings.within_ms);
    json_put_u64(object, "uploadRate", settings.upload_rate);
    json_put_text(object, "proxy", settings.proxy[0] != 0 ? settings.proxy : NULL);
}

static void put_point(struct json_value *object, const struct admin_meta *meta)
{
    const struct meta_row *row = admin_view_next(&meta->view, META_TABLE_CLUSTER, NULL);
    char taken[TEXT_TIME_BYTES];

    if (row == NULL || row->cluster.bucket.size_bytes == 0 || row->cluster.format < FORMAT_CUSTODY)
        return;
    json_put_bool(object, "hasPassphrase", row->cluster.has_point_key);
    json_put_text(object, "restorePoint", NULL);
    if (row->cluster.point.index == 0)
        return;
    struct json_value *point = json_make_object();
    text_time(row->cluster.point.time_ms, taken);
    json_put_text(point, "taken", taken);
    json_put_u64(point, "ageMs", point_age_ms(&row->cluster, env_wall_ms(meta->admin->env)));
    json_put_bool(point, "withSecrets", row->cluster.point.has_secrets);
    json_put(object, "restorePoint", point);
}

/* Adds the shares of the replicas that have not answered, from the segments' rows. They are taken
 * to have dropped the same part as the others, or else all that is released. */
static void add_silent_shares(struct json_value *object, const struct admin_view *view,
    const struct admin_storage_members *answered)
{
    uint64_t uploaded_bytes = json_get_u64(object, "uploadedBytes", 0);
    uint64_t dropped_bytes = json_get_u64(object, "droppedBytes", 0);
    uint64_t silent_bytes = 0, released_bytes = 0;

    ADMIN_VIEW_EACH (row, view, META_TABLE_SEGMENT) {
        const struct meta_segment *segment = &row->segment;

        if (segment->state != META_SEGMENT_SEALED || segment->upload.id == 0)
            continue;
        for (uint8_t i = 0; i < segment->replica_count; i++) {
            uint64_t share_bytes = segment->upload.size_bytes / segment->replica_count;

            if (admin_storage_member(answered, segment->replicas[i]) != NULL)
                continue;
            silent_bytes += share_bytes;
            released_bytes += segment->is_released ? share_bytes : 0;
        }
    }
    json_put_u64(object, "uploadedBytes", uploaded_bytes + silent_bytes);
    json_put_u64(object, "droppedBytes",
        dropped_bytes +
            u64_min(released_bytes, space_part(silent_bytes, dropped_bytes, uploaded_bytes)));
    json_put_bool(object, "estimated", silent_bytes > 0);
}

/* Puts how many nodes cannot use the bucket, and when the first of their disks will be full. */
static void put_outage(struct json_value *object, const struct json_value *nodes)
{
    uint64_t failing_count = 0, left_seconds = UINT64_MAX;

    for (size_t i = 0; i < json_count(nodes); i++) {
        uint64_t seconds = json_get_u64(json_at(nodes, i), "diskLeftSeconds", 0);

        if (json_get_text(json_at(nodes, i), "reason", NULL) == NULL)
            continue;
        failing_count++;
        if (seconds > 0)
            left_seconds = u64_min(left_seconds, seconds);
    }
    json_put_u64(object, "failingNodes", failing_count);
    json_put_text(object, "diskLeftSeconds", NULL);
    if (left_seconds != UINT64_MAX)
        json_put_u64(object, "diskLeftSeconds", left_seconds);
}

struct json_value *admin_bucket_json(struct admin_meta *meta)
{
    struct json_value *object = json_make_object(), *nodes = json_make_array();
    struct admin_storage_members members;
    struct copies copies;
    struct copies_node space;
    uint32_t answered_count = 0;
    bool has_space = admin_storage_copies(meta, &copies);

    put_settings(object, &meta->view);
    put_point(object, meta);
    admin_storage_members(&meta->view, &members);
    for (uint32_t i = 0; i < members.count; i++) {
        struct json_value *node = node_json(meta, &members.nodes[i]);

        if (has_space && copies_node_find(&copies, members.nodes[i].uuid, &space))
            json_put_u64(node, "freeBytes", space.free_bytes);
        if (json_get(node, "uploadedBytes") != NULL)
            members.nodes[answered_count++] = members.nodes[i];
        json_append(nodes, node);
    }
    members.count = answered_count;
    for (size_t i = 0; i < ARRAY_COUNT(figures) && figures[i].is_share; i++) {
        uint64_t sum = 0;

        for (size_t k = 0; k < json_count(nodes); k++)
            sum += json_get_u64(json_at(nodes, k), figures[i].key, 0);
        json_put_u64(object, figures[i].key, sum);
    }
    add_silent_shares(object, &meta->view, &members);
    put_outage(object, nodes);
    json_put(object, "nodes", nodes);
    json_put(object, "damaged", bucket_damage_json(meta));
    return object;
}

int admin_bucket_change(
    struct admin *admin, const struct meta_command *command, struct json_value **out)
{
    ADMIN_TRY(admin_meta_submit(admin->service, command, admin_deadline_ns(admin), "bucket"));
    ADMIN_TRY(admin_meta_look(admin->service, "bucket"));
    *out = admin_bucket_json(admin->service);
    return ADMIN_DONE;
}

static int status(
    struct admin *admin, UNUSED const struct admin_args *args, struct json_value **out)
{
    *out = admin_bucket_json(admin->service);
    return ADMIN_DONE;
}

static int check_fit(struct admin *admin, const struct json_value *nodes)
{
    for (size_t i = 0; i < json_count(nodes); i++) {
        const struct json_value *node = json_at(nodes, i);
        uint64_t needed_bytes = json_get_u64(node, "absentBytes", UINT64_MAX);
        uint64_t free_bytes = json_get_u64(node, "freeBytes", UINT64_MAX);

        if (needed_bytes == UINT64_MAX || free_bytes == UINT64_MAX)
            return admin_fail(admin, ADMIN_UNREACHABLE, "bucket", "start or remove that node",
                "%s has not reported its space, so nothing was changed",
                json_get_text(node, "node", ""));
        /* Blocks that could be dropped count as free, but a detach keeps them. */
        free_bytes -= u64_min(free_bytes, json_get_u64(node, "droppableBytes", 0));
        needed_bytes += needed_bytes / MARGIN_PARTS;
        if (needed_bytes > free_bytes)
            return admin_fail(admin, ADMIN_REFUSED, "bucket",
                "add disk space or shorten a retention",
                "%s needs %llu MiB for its cold segments and has %llu MiB free, so nothing was "
                "changed",
                json_get_text(node, "node", ""), (unsigned long long)needed_bytes >> 20,
                (unsigned long long)free_bytes >> 20);
    }
    return ADMIN_DONE;
}

static int detach(
    struct admin *admin, UNUSED const struct admin_args *args, struct json_value **out)
{
    struct json_value *before = admin_bucket_json(admin->service);

    if (json_get_u64(before, "failingNodes", 0) > 0)
        admin_advise(admin, "The bucket fails. A detach finishes only when its objects can be "
                            "read, or their loss is accepted.");
    if (strcmp(json_get_text(before, "state", ""), "attached") != 0) {
        *out = before;
        return ADMIN_DONE;
    }
    int code = check_fit(admin, json_get(before, "nodes"));
    json_release(before);
    ADMIN_TRY(code);
    ADMIN_TRY(
        admin_bucket_change(admin, &(struct meta_command){ .type = META_BUCKET_DETACH }, out));
    admin_advise(admin,
        "Keep the bucket until `tidectl bucket status` shows none. A detach deletes no objects.");
    return ADMIN_DONE;
}

const struct admin_command admin_bucket_status = ADMIN_COMMAND("bucket", "status", "",
    "Show the bucket, how much it holds, and whether each storage node can use it",
    "tidectl bucket status -o json", NULL, 0, 0, .kind = &admin_cluster_nodes, .is_view = true,
    .run = status);
const struct admin_command admin_bucket_detach = ADMIN_COMMAND("bucket", "detach", "",
    "Bring all cold segments back to the disks, and stop using the bucket",
    "tidectl bucket detach --dry-run", NULL, 0, 0, .kind = &admin_cluster_nodes, .run = detach);
