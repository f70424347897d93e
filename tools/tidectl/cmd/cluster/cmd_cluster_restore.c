/* tidectl cluster restore: all that can be refused is, before the first write. The report says what
 * is there, and what is not. */
#include <inttypes.h>
#include <stdio.h>

#include "base/env_uv/env_uv_command.h"
#include "base/env_uv/env_uv_http.h"
#include "tools/admin/cluster/admin_bucket.h"
#include "tools/admin/cluster/admin_cluster.h"
#include "tools/backup/backup_bucket.h"
#include "tools/backup/backup_stale.h"
#include "tools/backup/backup_uploads.h"
#include "tools/tidectl/cmd/cluster/cmd_cluster.h"

#define MINUTE_MS 60000u

const struct admin_flag cmd_cluster_restore_flags[] = {
    ADMIN_FLAG(TEXT, "passphrase-file", "FILE",
        "read the passphrase from the first line of FILE (default: prompt)"),
    ADMIN_FLAG(BOOL, "new-secrets", "",
        "give all users new secrets, even if the backup contains theirs", .not_with = "abort"),
    ADMIN_FLAG(NUMBER, "replicas", "N",
        "number of replicas for every instance (default: as in the backup)", .not_with = "abort"),
    ADMIN_FLAG(DURATION, "retention", "TIME",
        "minimum retention for every instance and topic, to keep old messages",
        .not_with = "abort"),
    ADMIN_FLAG(BOOL, "accept-loss", "",
        "continue without the blocks that are damaged in the backup", .not_with = "abort"),
    ADMIN_FLAG(
        SIZE, "rate", "SIZE", "maximum bytes per second (default: no limit)", .not_with = "abort"),
    ADMIN_FLAG(BOOL, "abort", "", "cancel an unfinished restore; needs no DIR"),
    ADMIN_BUCKET_FLAGS("this host"),
    { 0 },
};

static const char *const not_restored[] = {
    "billed hours: the old cluster bills all usage in the backup",
    "receipts: messages in flight are delivered again after their invisible time",
    "recalls after the backup: those delayed messages are scheduled again, so repeat the recalls",
    "raised thresholds and sleep: instances start awake, at their lossless threshold",
    "nodes, certificates, tokens, the region and the audit log: the new cluster has its own",
    "API keys, and the old secrets that `user rotate --keep-old` has kept",
    "the bucket: give the new cluster a prefix of its own",
    "the creation times of users: they are set to the time of the restore",
};

static const struct tool_column secret_columns[] = {
    { "INSTANCE", "instance", NULL },
    { "ACCESS KEY", "accessKey", NULL },
    { "NEW SECRET KEY", "secretKey", NULL },
    { 0 },
};

struct run {
    struct admin_meta meta;
    struct backup_dir dir; /* of a bucket, it is a copy of `bucket.dir` */
    struct backup_bucket bucket;
    struct backup_survey survey;
    struct backup_secrets secrets;
    struct backup_restore restore;
    struct json_value *report;
};

/* ---- before the first write ------------------------------------------------------------------ */

static int check_backup(const struct run *run, const struct admin_args *args)
{
    const struct backup_survey *survey = &run->survey;

    if (survey->broken_count > 0)
        return tool_fail(ADMIN_CHECK_FAILED, run->dir.path, "take another backup",
            "the logs of %" PRIu64 " shards cannot be replayed", survey->broken_count);
    if (survey->damaged_block_count > 0 && !admin_args_has(args, "accept-loss"))
        return tool_fail(ADMIN_CHECK_FAILED, run->dir.path,
            run->dir.source != NULL
                ? "put the objects back, or use --accept-loss to restore everything else"
                : "get these files from another copy, or use --accept-loss to restore everything "
                  "else",
            "%" PRIu64 " blocks are damaged", survey->damaged_block_count);
    if (survey->lacking_count > 0 && !admin_args_has(args, "accept-loss"))
        return tool_fail(ADMIN_CHECK_FAILED, run->dir.path,
            "take another backup, or use --accept-loss to restore everything else",
            "%" PRIu64 " shards lack delayed or half messages", survey->lacking_count);
    for (uint32_t i = 0; i < run->dir.catalog.shard_count; i++) {
        if (survey->logs[i].run_count > RESTORE_SEGMENTS_MAX)
            return tool_fail(ADMIN_REFUSED, run->dir.path, NULL,
                "a shard would have %u segments, but the limit is %u", survey->logs[i].run_count,
                RESTORE_SEGMENTS_MAX);
    }
    return ADMIN_DONE;
}

static int check_nodes(const struct run *run, const struct meta_instance *instance)
{
    bool counts_full = backup_uploads_are_on(&run->meta.view); /* Uploads will free their space. */
    unsigned count = 0;

    ADMIN_VIEW_EACH (row, &run->meta.view, META_TABLE_NODE)
        count += row->node.role == META_ROLE_STORAGE &&
                 (row->node.state == META_NODE_ACTIVE ||
                     (counts_full && row->node.state == META_NODE_DRAINING)) &&
                 !meta_node_is_leaving(&row->node);
    if (count >= instance->replicas)
        return ADMIN_DONE;
    return tool_fail(ADMIN_CONFLICT, "restore", "start more storage nodes, or use --replicas N",
        "instance %.*s has %u replicas, but only %u storage nodes are serving",
        ADMIN_TEXT(instance->name), instance->replicas, count);
}

/* To retention the time since the backup is a pause, which it makes up for at twice the pace
 * (compute/shard/core/ops/shard_core.c). Gives whether all messages are older than it. */
static bool look_at_age(const struct run *run, const struct catalog_part *part,
    const struct meta_instance *instance, struct json_value *entry)
{
    uint64_t now_ms = env_wall_ms(run->meta.admin->env), retention_ms = instance->retention_ms;
    uint64_t oldest_ms = UINT64_MAX, newest_ms = 0;

    for (uint32_t k = 0; k < instance->shard_count; k++) {
        const struct backup_log *log = &run->survey.logs[part->first_shard + k];

        if (log->message_count > 0)
            oldest_ms = u64_min(oldest_ms, log->oldest_ms);
        newest_ms = u64_max(newest_ms, log->newest_ms);
    }
    uint64_t age_ms = now_ms - u64_min(now_ms, oldest_ms);
    json_put_bool(entry, "pastRetention", age_ms > retention_ms);
    if (age_ms <= retention_ms)
        return false;
    uint64_t young_ms = now_ms - u64_min(now_ms, newest_ms);
    uint64_t left_ms = u64_max(retention_ms / 2, retention_ms - u64_min(retention_ms, young_ms));
    tool_say("warning: instance %.*s has messages past its retention. The oldest may be deleted "
             "immediately, and all within about %" PRIu64 "m. --retention %" PRIu64
             "m keeps them as long as new messages",
        ADMIN_TEXT(instance->name), left_ms / MINUTE_MS + 1,
        (age_ms + retention_ms) / MINUTE_MS + 1);
    return young_ms > retention_ms;
}

/* Warns of topics whose own retention is shorter than the age of the backup. */
static void look_at_topics(const struct run *run, const struct catalog_part *part)
{
    const struct catalog *catalog = &run->dir.catalog;
    uint64_t now_ms = env_wall_ms(run->meta.admin->env);
    uint64_t age_ms = now_ms - u64_min(now_ms, catalog->head.begun_ms);

    for (uint32_t i = part->first_row; i < part->end_row; i++) {
        const struct meta_topic *topic = &catalog->rows[i].topic;

        if (catalog->rows[i].table == META_TABLE_TOPIC && topic->retention_ms != 0 &&
            backup_restore_topic_retention_ms(&run->restore, topic) < age_ms)
            tool_say("warning: the backup is older than the retention of topic %.*s in instance "
                     "%.*s, so its messages will be deleted soon. --retention %" PRIu64
                     "m keeps them",
                ADMIN_TEXT(topic->name), ADMIN_TEXT(part->instance->name),
                (age_ms + 2 * topic->retention_ms) / MINUTE_MS + 1);
    }
}

static int check_instances(struct run *run, const struct admin_args *args)
{
    bool is_expired = false;
    size_t at = 0;

    for (struct catalog_part part = { 0 }; catalog_next_part(&run->dir.catalog, &part); at++) {
        const struct meta_instance instance = backup_restore_instance(&run->restore, part.instance);
        struct json_value *entry = json_at(json_get(run->report, "instances"), at);

        ADMIN_TRY(check_nodes(run, &instance));
        json_put_u64(entry, "replicas", instance.replicas);
        json_put_u64(entry, "retentionMs", instance.retention_ms);
        is_expired |= look_at_age(run, &part, &instance, entry);
        look_at_topics(run, &part);
    }
    if (!is_expired || run->meta.admin->is_dry_run || admin_args_has(args, "yes"))
        return ADMIN_DONE;
    return tool_fail(ADMIN_CONFLICT, "restore",
        "use --retention TIME to keep the messages, or --yes to accept their deletion",
        "all messages of an instance are past its retention");
}

/* ---- the restore ----------------------------------------------------------------------------- */

static void report_print(struct run *run, uint32_t unserved_count)
{
    struct json_value *report = run->report, *left = json_make_array();
    struct admin *admin = run->meta.admin;

    for (size_t i = 0; i < ARRAY_COUNT(not_restored); i++)
        json_append_bytes(left, bytes_from_text(not_restored[i]));
    json_put(report, "notRestored", left);
    json_put_bool(report, "dryRun", admin->is_dry_run);
    json_put_bool(report, "resumed", run->restore.is_resumed);
    json_put_u64(report, "copiedBytes", run->restore.pace.bytes);
    json_put_u64(report, "unservedShards", unserved_count);
    backup_stale_json(&run->restore, report);
    backup_stale_say(&run->restore, report);
    if (tool_is_json()) {
        (void)tool_print_json(admin, report);
        run->report = NULL;
        return;
    }
    printf("%s: the %s of %s", admin->is_dry_run ? "would be restored" : "restored",
        run->dir.source != NULL ? "restore point" : "backup", json_get_text(report, "taken", ""));
    if (run->dir.source != NULL)
        printf(", which is %" PRIu64 " s old", json_get_u64(report, "ageMs", 0) / 1000);
    printf("\n");
    tool_print_table(admin, cmd_cluster_backup_columns, json_get(report, "instances"));
    for (size_t i = 0; i < ARRAY_COUNT(not_restored); i++)
        printf("not restored: %s\n", not_restored[i]);
    if (admin->is_dry_run && (run->secrets.plain == NULL || run->restore.has_new_secrets))
        printf("not restored: secrets: each user gets a new one\n");
    if (json_count(run->restore.new_secrets) == 0)
        return;
    printf("\nThese users have new secrets. They are shown only now:\n");
    tool_print_table(admin, secret_columns, run->restore.new_secrets);
}

/* The report comes before the last command: a run that is killed in between is resumed, and shows
 * secrets again. */
static int write_all(struct run *run)
{
    struct backup_restore *restore = &run->restore;

    ADMIN_TRY(backup_restore_begin(restore));
    if (run->meta.admin->is_dry_run) {
        report_print(run, 0);
        return ADMIN_DONE;
    }
    ADMIN_TRY(backup_restore_write(restore));
    uint32_t unserved_count = backup_restore_wait(restore);
    report_print(run, unserved_count);
    if (fflush(stdout) != 0)
        return tool_fail(
            ADMIN_FAILED, "restore", "run the command again", "the report cannot be written");
    int code = backup_restore_end(restore);
    if (code != ADMIN_DONE || unserved_count == 0)
        return code;
    return tool_fail(ADMIN_CHECK_FAILED, "restore",
        "check that a compute node is running; `tidectl shard list` shows the shards",
        "the restore has finished, but %u shards are not serving yet", unserved_count);
}

static int restore_from(struct run *run, const struct admin_args *args)
{
    struct admin *admin = run->dir.admin;

    ADMIN_TRY(admin_meta_begin(admin, &run->meta));
    ADMIN_TRY(backup_restore_check(&run->meta, &run->dir.catalog));
    if (run->bucket.skipped_count > 0 && run->dir.catalog.secrets.size_bytes > 0)
        tool_say("note: if the passphrase was changed lately, this point needs the earlier one");
    if (run->dir.catalog.secrets.size_bytes > 0 &&
        (!admin_args_has(args, "new-secrets") || admin_args_has(args, "passphrase-file")))
        ADMIN_TRY(cmd_cluster_backup_unlock(args, &run->dir, &run->secrets));
    ADMIN_TRY(backup_survey_take(&run->dir, &run->survey));
    run->report = backup_survey_json(&run->dir, &run->survey);
    if (run->dir.source != NULL) {
        uint64_t now_ms = env_wall_ms(admin->env);

        json_put_u64(
            run->report, "ageMs", now_ms - u64_min(now_ms, run->dir.catalog.head.begun_ms));
        json_put_u64(run->report, "skippedPoints", run->bucket.skipped_count);
    }
    run->restore = (struct backup_restore){ .meta = &run->meta,
        .dir = &run->dir,
        .survey = &run->survey,
        .secrets = &run->secrets,
        .pace = { .admin = admin, .rate = admin_args_number(args, "rate", 0) },
        .replicas = (uint8_t)admin_args_number(args, "replicas", 0),
        .retention_ms = admin_args_number(args, "retention", 0),
        .has_new_secrets = admin_args_has(args, "new-secrets"),
        .takes_keys = admin_view_format(&run->meta.view) >= FORMAT_MESSAGING,
        .new_secrets = json_make_array() };
    json_put(run->report, "newSecrets", run->restore.new_secrets);
    backup_survey_say(run->dir.admin, run->report);
    ADMIN_TRY(check_backup(run, args));
    ADMIN_TRY(admin_meta_look(&run->meta, "restore")); /* the survey may have taken long */
    ADMIN_TRY(check_instances(run, args));
    return write_all(run);
}

static int restore_from_bucket(struct run *run, struct admin *admin, const struct admin_args *args)
{
    struct bucket_settings settings = admin_bucket_defaults();

    ADMIN_TRY(admin_bucket_take_flags(admin, args, "restore", &settings));
    env_uv_http_start(admin->env);
    env_uv_command_start(admin->env, NULL);
    int code =
        backup_bucket_open(&run->bucket, admin, &settings, admin_args_has(args, "accept-loss"));
    run->dir = run->bucket.dir;
    if (code == ADMIN_DONE)
        code = restore_from(run, args);
    backup_bucket_close(&run->bucket);
    env_uv_command_stop(admin->env);
    env_uv_http_stop(admin->env);
    return code;
}

static int restore_from_dir(struct run *run, struct admin *admin, const struct admin_args *args)
{
    int code = backup_dir_open(&run->dir, admin, args->words[0], false);

    if (code == ADMIN_DONE)
        code = restore_from(run, args);
    backup_dir_close(&run->dir);
    return code;
}

static int refuse_bucket_flags(const struct admin_args *args)
{
    const size_t end = ARRAY_COUNT(cmd_cluster_restore_flags) - 1;

    for (size_t i = end - ADMIN_BUCKET_FLAG_COUNT; i < end; i++) {
        if (admin_args_has(args, cmd_cluster_restore_flags[i].name))
            return tool_fail(ADMIN_USAGE, "restore", NULL, "--%s needs the URL of a bucket",
                cmd_cluster_restore_flags[i].name);
    }
    return ADMIN_DONE;
}

/* It takes nothing that the backup has not, so nobody is asked. */
static int give_up(struct admin_meta *meta)
{
    const struct restore_size size = { .is_dry = 1 };
    struct meta_command command = { .type = META_RESTORE_END, .position = RESTORE_ABORT };
    struct admin *admin = meta->admin;
    struct admin_answer answer;

    if (admin->is_dry_run)
        command =
            (struct meta_command){ .type = META_RESTORE_BEGIN, .payload = BACKUP_BYTES(size) };
    admin_meta_command(meta, &command, admin_deadline_ns(admin), &answer);
    bool was_running = admin->is_dry_run ? answer.status == STATUS_CONFLICT
                                         : answer.status == STATUS_OK && answer.text[0] == 0;
    if (!was_running && answer.status != STATUS_OK && answer.status != STATUS_IN_USE)
        return admin_meta_report(meta->admin, answer.status, "restore", answer.text);
    struct json_value *object = json_make_object();
    json_put_bool(object, "aborted", was_running);
    json_put_bool(object, "dryRun", admin->is_dry_run);
    if (!was_running)
        return cmd_cluster_print(admin, object, "no restore is in progress\n");
    return cmd_cluster_print(admin, object,
        "the restore %s cancelled; completely restored instances are kept: see `tidectl instance "
        "list`\n",
        admin->is_dry_run ? "would be" : "is");
}

int cmd_cluster_restore(struct admin *admin, const struct admin_args *args)
{
    struct run *run = (struct run *)mem_alloc(admin->mem, sizeof(*run)); /* ends with the program */
    uint64_t replicas = admin_args_number(args, "replicas", 1);
    bool is_abort = admin_args_has(args, "abort");

    if (args->word_count == 0 && !is_abort)
        return tool_fail(ADMIN_USAGE, "restore", "use `tidectl cluster restore DIR`",
            "the backup directory is missing");
    if (replicas < 1 || replicas > REPLICAS_MAX)
        return tool_fail(
            ADMIN_USAGE, "--replicas", NULL, "the value must be from 1 to %d", REPLICAS_MAX);
    if (admin_args_number(args, "retention", 0) > RESTORE_NUMBER_MAX)
        return tool_fail(ADMIN_USAGE, "--retention", NULL, "the value is too large");
    bool is_url = args->word_count > 0 && strstr(args->words[0], "://") != NULL;
    if (!is_url)
        ADMIN_TRY(refuse_bucket_flags(args));
    if (is_abort) {
        ADMIN_TRY(admin_meta_begin(admin, &run->meta));
        return give_up(&run->meta);
    }
    int code = is_url ? restore_from_bucket(run, admin, args) : restore_from_dir(run, admin, args);
    json_release(run->report);
    backup_survey_deinit(&run->survey, admin->mem);
    backup_secrets_deinit(&run->secrets, admin->mem);
    return code;
}
