/* See backup_secrets.h. */
#include "tools/backup/backup_secrets.h"

#include <stdlib.h>

#include "base/text.h"
#include "meta/security/seal.h"

#define ENTRY_BYTES_MIN 9u

struct bytes backup_secrets_seal(struct env *env, const struct admin_passphrase *passphrase,
    struct uuid cluster, struct bytes plain)
{
    struct seal_salted key;

    seal_salted_derive(env, bytes_from_text(passphrase->text), &key);
    struct bytes sealed = seal_backup_wrap(env, &key, cluster, plain);
    explicit_bzero(&key, sizeof(key));
    return sealed;
}

static MUST_USE enum status list_decode(struct bytes plain, struct backup_secrets *out)
{
    for (struct reader in = { plain }; reader_left(&in) > 0; out->count++) {
        struct backup_secret *secret = &out->list[out->count];

        if (reader_u64_le(&in, &secret->user) != STATUS_OK ||
            reader_blob(&in, NAME_BYTES_MAX, &secret->key) != STATUS_OK ||
            (out->count > 0 && secret->user <= secret[-1].user))
            return STATUS_CORRUPT;
    }
    return STATUS_OK;
}

enum status backup_secrets_open(struct mem *mem, const struct admin_passphrase *passphrase,
    const struct catalog *catalog, struct backup_secrets *out)
{
    *out = (struct backup_secrets){ .plain_bytes = catalog->secrets.size_bytes };
    out->plain = (uint8_t *)mem_alloc(mem, out->plain_bytes + 1);
    out->list = (struct backup_secret *)mem_alloc(
        mem, (out->plain_bytes / ENTRY_BYTES_MIN + 1) * sizeof(out->list[0]));
    struct writer plain = writer_make(out->plain, out->plain_bytes);
    enum status status = seal_backup_unwrap(
        bytes_from_text(passphrase->text), catalog->cluster, catalog->secrets, &plain);
    if (status == STATUS_DENIED && passphrase->raw[0] != 0 &&
        strcmp(passphrase->raw, passphrase->text) != 0)
        status = seal_backup_unwrap(
            bytes_from_text(passphrase->raw), catalog->cluster, catalog->secrets, &plain);
    if (status == STATUS_OK)
        status = list_decode(writer_slice(&plain), out);
    if (status != STATUS_OK)
        backup_secrets_deinit(out, mem);
    return status;
}

int backup_secrets_unlock(struct admin *admin, struct admin_passphrase *passphrase,
    const struct catalog *catalog, struct backup_secrets *out)
{
    enum status status = backup_secrets_open(admin->mem, passphrase, catalog, out);

    explicit_bzero(passphrase, sizeof(*passphrase));
    if (status == STATUS_OK)
        return ADMIN_DONE;
    return admin_fail(admin, status == STATUS_DENIED ? ADMIN_DENIED : ADMIN_CHECK_FAILED,
        "passphrase", "if the passphrase is lost, restore with --new-secrets", "%s",
        status == STATUS_DENIED ? "wrong passphrase for this backup"
                                : "cannot decrypt the secrets of this backup");
}

static int user_compare(const void *user, const void *secret)
{
    uint64_t a = *(const uint64_t *)user, b = ((const struct backup_secret *)secret)->user;

    return (a > b) - (a < b);
}

struct bytes backup_secrets_find(const struct backup_secrets *secrets, struct user_id user)
{
    if (secrets->count == 0)
        return BYTES_NONE;
    const struct backup_secret *found = (const struct backup_secret *)bsearch(
        &user.value, secrets->list, secrets->count, sizeof(*found), user_compare);
    return found == NULL ? BYTES_NONE : found->key;
}

bool backup_secrets_recall_key(
    const struct backup_secrets *secrets, struct instance_id instance, struct meta_receipt_key *out)
{
    struct bytes key =
        backup_secrets_find(secrets, (struct user_id){ instance.value | BACKUP_KEY_BIT });

    if (key.size_bytes != sizeof(out->key))
        return false;
    out->id = BACKUP_KEY_ID;
    memcpy(out->key, key.base, sizeof(out->key));
    return true;
}

void backup_secrets_deinit(struct backup_secrets *secrets, struct mem *mem)
{
    if (secrets->plain != NULL)
        explicit_bzero(secrets->plain, secrets->plain_bytes);
    mem_free(mem, secrets->plain);
    mem_free(mem, secrets->list);
    *secrets = (struct backup_secrets){ 0 };
}
