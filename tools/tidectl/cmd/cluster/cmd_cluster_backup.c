/* tidectl cluster backup: takes a cut of a running cluster, copies what the directory lacks of it,
 * and makes that the backup. Or checks one. */
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "base/text.h"
#include "meta/billing/core/ledger.h"
#include "tools/admin/billing/admin_bill.h"
#include "tools/backup/backup_copy.h"
#include "tools/backup/backup_manifest.h"
#include "tools/backup/backup_secrets.h"
#include "tools/backup/backup_survey.h"
#include "tools/tidectl/cmd/cluster/cmd_cluster.h"

#define CUTS_MAX 16u /* each copies only what the one before has not */

const struct admin_flag cmd_cluster_backup_flags[] = {
    ADMIN_FLAG(BOOL, "verify", "", "read and check the whole backup in DIR; needs no cluster"),
    ADMIN_FLAG(BOOL, "with-secrets", "",
        "include user secrets and recall keys, encrypted with a passphrase"),
    ADMIN_FLAG(TEXT, "passphrase-file", "FILE",
        "read the passphrase from the first line of FILE (default: prompt)"),
    ADMIN_FLAG(SIZE, "rate", "SIZE", "maximum bytes per second (default 64MiB; 0 means no limit)",
        .not_with = "verify"),
    { 0 },
};

#define COLUMNS                                                                                    \
    { "INSTANCE", "instance", NULL }, { "TOPICS", "topics", NULL }, { "GROUPS", "groups", NULL },  \
        { "USERS", "users", NULL },                                                                \
    {                                                                                              \
        "BYTES", "bytes", NULL                                                                     \
    }

static const struct tool_column columns[] = { COLUMNS, { 0 } };
const struct tool_column cmd_cluster_backup_columns[] = { COLUMNS, { "MESSAGES", "messages", NULL },
    { "REPLICAS", "replicas", NULL }, { 0 } };

struct run {
    struct admin_meta meta;
    struct backup_dir dir;
    struct backup_copy copy;
    struct backup_cut cut;
    struct admin_passphrase passphrase;
    bool with_secrets;
    struct bill_buffer secrets; /* in clear */
    uint64_t dropped_bytes;
};

/* ---- the passphrase -------------------------------------------------------------------------- */

/* getpass() turns the echo off, and on again. */
static bool ask(const char *prompt, struct admin_passphrase *out)
{
    char *typed = getpass(prompt);

    if (typed == NULL)
        return false;
    (void)text_copy(out->text, sizeof(out->text), bytes_from_text(typed));
    explicit_bzero(typed, strlen(typed));
    return true;
}

/* Takes the first line of --passphrase-file, or what is typed at the terminal. */
static int passphrase_get(
    struct admin *admin, const struct admin_args *args, bool is_new, struct admin_passphrase *out)
{
    const char *path = admin_args_text(args, "passphrase-file", NULL);
    struct admin_passphrase again = { .text = "" };

    if (path != NULL) {
        ADMIN_TRY(admin_passphrase_read(admin, path, out));
    } else if (!isatty(STDIN_FILENO) || !ask("Passphrase of the backup: ", out)) {
        return tool_fail(ADMIN_USAGE, "passphrase",
            is_new ? "use --passphrase-file FILE"
                   : "use --passphrase-file FILE; if the passphrase is lost, restore with "
                     "--new-secrets",
            "the secrets need a passphrase, but there is no terminal to ask for it");
    } else if (is_new &&
               (!ask("Repeat the passphrase: ", &again) || strcmp(again.text, out->text) != 0)) {
        return tool_fail(ADMIN_USAGE, "passphrase", NULL, "the two passphrases do not match");
    }
    explicit_bzero(&again, sizeof(again));
    return is_new ? admin_passphrase_check(admin, out) : ADMIN_DONE;
}

int cmd_cluster_backup_unlock(
    const struct admin_args *args, const struct backup_dir *dir, struct backup_secrets *out)
{
    struct admin_passphrase passphrase;

    ADMIN_TRY(passphrase_get(dir->admin, args, false, &passphrase));
    return backup_secrets_unlock(dir->admin, &passphrase, &dir->catalog, out);
}

/* ---- --verify -------------------------------------------------------------------------------- */

static int verify(struct admin *admin, const struct admin_args *args, const struct backup_dir *dir)
{
    struct backup_secrets secrets = { 0 };
    struct backup_survey survey;
    int code = ADMIN_DONE;

    if (admin_args_has(args, "passphrase-file") || admin_args_has(args, "with-secrets"))
        code = dir->catalog.secrets.size_bytes == 0
                   ? tool_fail(ADMIN_CHECK_FAILED, dir->path, NULL, "this backup has no secrets")
                   : cmd_cluster_backup_unlock(args, dir, &secrets);
    backup_secrets_deinit(&secrets, admin->mem);
    if (code != ADMIN_DONE)
        return code;
    code = backup_survey_take(dir, &survey);
    bool is_whole =
        survey.damaged_file_count == 0 && survey.broken_count == 0 && survey.lacking_count == 0;
    if (code == ADMIN_DONE) {
        struct json_value *report = backup_survey_json(dir, &survey);

        json_put_bool(report, "whole", is_whole);
        backup_survey_say(admin, report);
        if (!tool_is_json())
            printf("backup of %s: %s\n", json_get_text(report, "taken", ""),
                is_whole ? "whole" : "damaged");
        (void)tool_print(admin, cmd_cluster_backup_columns, report, "instances");
    }
    backup_survey_deinit(&survey, admin->mem);
    if (code != ADMIN_DONE || is_whole)
        return code;
    return tool_fail(ADMIN_CHECK_FAILED, dir->path,
        "delete the damaged files and run the backup again to replace them",
        "the backup is damaged");
}

/* ---- what no watch tells --------------------------------------------------------------------- */

static void secrets_add(struct bill_buffer *secrets, struct bytes more)
{
    secrets->space_bytes = secrets->used_bytes + more.size_bytes + 1;
    secrets->base = (uint8_t *)mem_realloc(secrets->mem, secrets->base, secrets->space_bytes);
    memcpy(secrets->base + secrets->used_bytes, more.base, more.size_bytes);
    secrets->used_bytes += more.size_bytes;
}

/* Behind the cut, so that the counters cover its logs. A user that was deleted since has no secret
 * here, and gets a new one. */
static int ask_leader(struct run *run)
{
    struct backup_ask ask = { .with_secrets =
                                  run->with_secrets ? BACKUP_ALL_SECRETS : BACKUP_NO_SECRETS };
    struct admin_answer answer;
    struct bytes secret;

    run->secrets.used_bytes = 0;
    for (bool has_more = true; has_more;) {
        admin_meta_call(&run->meta, BACKUP_META, BACKUP_BYTES(ask),
            admin_deadline_ns(run->meta.admin), &answer);
        struct reader in = { answer.result };
        if (answer.status == STATUS_UNSUPPORTED)
            return tool_fail(ADMIN_FAILED, "backup", "upgrade the cluster first",
                "the metadata leader runs a version that does not support backups");
        if (answer.status == STATUS_OK)
            answer.status = BACKUP_TAKE(&in, run->cut.catalog.head.counters);
        has_more = answer.status == STATUS_OK && reader_left(&in) > 0;
        if (has_more)
            secrets_add(&run->secrets, in.rest);
        while (answer.status == STATUS_OK && reader_left(&in) > 0) {
            uint64_t before = ask.after_user;

            if (reader_u64_le(&in, &ask.after_user) != STATUS_OK || ask.after_user <= before ||
                reader_blob(&in, NAME_BYTES_MAX, &secret) != STATUS_OK)
                answer.status = STATUS_INVALID;
        }
        if (answer.status != STATUS_OK)
            return admin_meta_report(run->dir.admin, answer.status, "backup", answer.text);
    }
    return ADMIN_DONE;
}

/* The table for the next hour comes last. */
static void prices_visit(void *context, UNUSED uint64_t key, struct bytes row)
{
    ((struct catalog *)context)->prices = row;
}

/* ---- the backup ------------------------------------------------------------------------------ */

static int take_cut(struct run *run)
{
    const struct catalog *before = &run->dir.catalog;
    struct catalog *catalog = &run->cut.catalog;

    ADMIN_TRY(backup_cut_take(&run->meta, &run->cut));
    catalog->head.generation = before->head.generation + 1;
    if (before->head.generation > 0 && !uuid_equal(before->cluster, catalog->cluster))
        return tool_fail(ADMIN_CONFLICT, run->dir.path, "use a new directory for this cluster",
            "the directory holds the backup of another cluster");
    if (catalog->head.index < before->head.index)
        return tool_fail(ADMIN_CONFLICT, run->dir.path, "keep this backup, and use a new directory",
            "the backup is newer than the cluster's metadata, which may have been restored from an "
            "old copy");
    int code = ask_leader(run);
    if (code != ADMIN_DONE || catalog->head.format < BILL_FORMAT)
        return code;
    return admin_bill_rows(&run->meta,
        (struct bill_keys){ LEDGER_PRICES, LEDGER_PRICES_NOW, LEDGER_PRICES_NEXT + 1 },
        prices_visit, catalog);
}

static int copy_all(struct run *run)
{
    for (uint32_t count = 0; count < CUTS_MAX; count++) {
        ADMIN_TRY(take_cut(run));
        ADMIN_TRY(backup_copy_run(&run->copy, &run->cut));
        if (!run->copy.is_overtaken)
            return ADMIN_DONE;
        tool_say("the cluster trimmed or deleted data during the backup: catching up");
    }
    return tool_fail(ADMIN_FAILED, "backup", "raise --rate; the previous backup is still intact",
        "retention deletes blocks faster than the backup copies them");
}

static int report(struct run *run)
{
    const struct catalog *catalog = &run->cut.catalog;
    struct json_value *object = backup_manifest_json(catalog);
    struct admin *admin = run->meta.admin;
    uint32_t unconfirmed_count = 0;

    for (uint32_t i = 0; i < catalog->shard_count; i++)
        unconfirmed_count += catalog->shards[i].is_unconfirmed != 0;
    json_put_u64(object, "copiedBytes", run->copy.pace.bytes);
    json_put_u64(object, "droppedBytes", run->dropped_bytes);
    if (!tool_is_json())
        printf("backup of %s, %s secrets: %" PRIu64 " bytes copied, %" PRIu64 " dropped\n",
            json_get_text(object, "taken", ""), run->with_secrets ? "with" : "without",
            run->copy.pace.bytes, run->dropped_bytes);
    (void)tool_print(admin, columns, object, "instances");
    if (unconfirmed_count == 0)
        return ADMIN_DONE;
    return tool_fail(ADMIN_CHECK_FAILED, "backup",
        "`tidectl shard list` shows these shards; run the backup again when they are serving",
        "the backup was written, but %u shards had no owner, so their last records may be missing",
        unconfirmed_count);
}

static int take(struct run *run, const struct admin_args *args)
{
    struct admin *admin = run->meta.admin;
    struct catalog *catalog = &run->cut.catalog;

    if (!run->with_secrets && run->dir.catalog.secrets.size_bytes > 0)
        tool_say("note: this backup had secrets; they are removed from it because --with-secrets "
                 "is not given");
    run->secrets.mem = admin->mem;
    run->copy = (struct backup_copy){ .meta = &run->meta,
        .dir = &run->dir,
        .pace = { .admin = admin, .rate = admin_args_number(args, "rate", BACKUP_RATE_DEFAULT) } };
    int code = copy_all(run);
    struct bytes sealed = BYTES_NONE;
    if (code == ADMIN_DONE && run->with_secrets)
        catalog->secrets = sealed = backup_secrets_seal(
            admin->env, &run->passphrase, catalog->cluster, bill_buffer_bytes(&run->secrets));
    if (code == ADMIN_DONE)
        code = backup_dir_commit(&run->dir, catalog, &run->dropped_bytes);
    if (code == ADMIN_DONE)
        code = report(run);
    mem_free(admin->mem, (void *)(uintptr_t)sealed.base);
    bill_buffer_free(&run->secrets);
    backup_copy_deinit(&run->copy);
    backup_cut_deinit(&run->cut, admin->mem);
    return code;
}

int cmd_cluster_backup(struct admin *admin, const struct admin_args *args)
{
    struct run *run = (struct run *)mem_alloc(admin->mem, sizeof(*run)); /* ends with the program */
    bool is_verify = admin_args_has(args, "verify");

    run->with_secrets = admin_args_has(args, "with-secrets");
    if (admin->is_dry_run && !is_verify)
        return tool_fail(ADMIN_USAGE, "--dry-run", "--verify checks DIR without changing it",
            "a backup has no dry run, because it changes nothing in the cluster");
    if (!is_verify && !run->with_secrets && admin_args_has(args, "passphrase-file"))
        return tool_fail(ADMIN_USAGE, "--passphrase-file", "add --with-secrets",
            "the passphrase encrypts only the secrets, and this backup would include none");
    if (!is_verify && run->with_secrets)
        ADMIN_TRY(passphrase_get(admin, args, true, &run->passphrase));
    if (!is_verify)
        ADMIN_TRY(admin_meta_begin(admin, &run->meta));
    int code = backup_dir_open(&run->dir, admin, args->words[0], !is_verify);
    if (code == ADMIN_DONE)
        code = is_verify ? verify(admin, args, &run->dir) : take(run, args);
    backup_dir_close(&run->dir);
    return code;
}
