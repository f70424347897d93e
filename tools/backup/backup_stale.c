/* See backup_stale.h. */
#include "tools/backup/backup_stale.h"

#include <inttypes.h>

#include "tools/admin/admin_context.h"
#include "tools/admin/admin_file.h"

/* Instances whose waiting messages cannot be recalled. */
static struct json_value *stale_handles(
    const struct backup_restore *restore, const struct json_value *report)
{
    struct json_value *names = json_make_array();
    size_t at = 0;

    for (struct catalog_part part = { 0 }; catalog_next_part(&restore->dir->catalog, &part); at++) {
        if (json_get_u64(json_at(json_get(report, "instances"), at), "waiting", 0) > 0 &&
            backup_restore_instance(restore, part.instance).receipt_keys[1].id == 0)
            json_append_bytes(names, part.instance->name);
    }
    return names;
}

static uint64_t stale_secret_count(const struct backup_restore *restore)
{
    const struct catalog *catalog = &restore->dir->catalog;
    uint64_t count = 0;

    for (uint32_t i = 0; i < catalog->row_count; i++)
        count += catalog->rows[i].table == META_TABLE_USER &&
                 backup_restore_secret(restore, &catalog->rows[i].user).size_bytes == 0;
    return count;
}

static bool is_restored_user(const struct backup_restore *restore, const struct json_value *client)
{
    const struct catalog *catalog = &restore->dir->catalog;

    for (uint32_t i = 0; i < catalog->row_count; i++) {
        const struct meta_user *user = &catalog->rows[i].user;

        if (catalog->rows[i].table == META_TABLE_USER &&
            bytes_equal_text(user->access_key, json_get_text(client, "accessKey", "")))
            return bytes_equal_text(
                backup_restore_secret(restore, user), json_get_text(client, "secretKey", ""));
    }
    return false;
}

/* The file that `tidectl message` would use, if it has an access key. */
static void look_at_client(const struct backup_restore *restore, struct json_value *report)
{
    struct admin *admin = restore->meta->admin;
    char error[JSON_ERROR_BYTES] = "";
    struct admin_context context;
    struct json_value *client;

    if (admin->place.meta != NULL) /* the context may be of another cluster */
        return;
    if (admin_context_client(admin, &context) != ADMIN_DONE) {
        admin_warn(admin);
        return;
    }
    if (context.client[0] == 0 ||
        admin_file_json(admin, context.client, &client, error) != STATUS_OK)
        return;
    if (json_get_text(client, "accessKey", "")[0] != 0 && !is_restored_user(restore, client))
        json_put_text(report, "staleClient", context.client);
    json_release(client);
}

void backup_stale_json(const struct backup_restore *restore, struct json_value *report)
{
    json_put(report, "staleRecallHandles", stale_handles(restore, report));
    json_put_u64(report, "staleSecrets", stale_secret_count(restore));
    look_at_client(restore, report);
}

static const char *how_to_keep_handles(const struct backup_restore *restore)
{
    if (restore->secrets->plain == NULL && restore->dir->catalog.secrets.size_bytes > 0)
        return "restore with --passphrase-file, which also works with --new-secrets";
    if (restore->dir->source != NULL)
        return "a cluster needs `tidectl bucket set` with --passphrase-file before its loss";
    if (!restore->takes_keys)
        return "run `tidectl cluster upgrade finalize` before the restore";
    return "restore a backup that version 0.13 or later took with --with-secrets";
}

void backup_stale_say(const struct backup_restore *restore, const struct json_value *report)
{
    const struct json_value *names = json_get(report, "staleRecallHandles");
    uint64_t secret_count = json_get_u64(report, "staleSecrets", 0);
    const char *client = json_get_text(report, "staleClient", NULL);

    for (size_t i = 0; i < json_count(names); i++)
        admin_note(restore->dir->admin,
            "warning: the restore makes the recall handles of instance %s stale. Its delayed "
            "messages cannot be recalled and will be delivered when due, so consumers must "
            "skip those that are no longer wanted. To keep the handles, %s",
            json_at_text(names, i, ""), how_to_keep_handles(restore));
    if (secret_count > 0)
        admin_note(restore->dir->admin,
            "warning: the restore makes the secrets of %" PRIu64
            " users stale, so their clients will be refused. Give each client its new secret "
            "from the report, or generate another with `tidectl user rotate`. A backup taken "
            "with --with-secrets keeps the secrets",
            secret_count);
    if (client != NULL)
        admin_note(restore->dir->admin,
            "warning: the credentials in %s are stale after the restore, so `tidectl message` "
            "is refused: %s",
            client, admin_context_client_remedy(&restore->meta->context));
}
