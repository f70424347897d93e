/* Users' secrets in a catalog, sealed under a passphrase (meta/security/seal.h: scrypt,
 * AES-256-GCM):
 *
 *   salt, then sealed for the purpose "backup/" and the cluster's uuid: (user id u64, blob)...
 *
 * The users come by rising id. Behind them come the instances' recall keys, with BACKUP_KEY_BIT in
 * their ids. Versions before 0.13 wrote none, and take them for secrets of unknown users. */
#pragma once

#include "tools/admin/cluster/admin_passphrase.h"
#include "net/proto/catalog.h"

struct backup_secret {
    uint64_t user;
    struct bytes key;
};

struct backup_secrets {
    struct backup_secret *list;
    size_t count;
    uint8_t *plain; /* which the list borrows from */
    size_t plain_bytes;
};

/* From env->mem. */
struct bytes backup_secrets_seal(struct env *env, const struct admin_passphrase *passphrase,
    struct uuid cluster, struct bytes plain);
/* DENIED: another passphrase. CORRUPT, VERSION. */
MUST_USE enum status backup_secrets_open(struct mem *mem, const struct admin_passphrase *passphrase,
    const struct catalog *catalog, struct backup_secrets *out);
/* Calls backup_secrets_open(), and wipes the passphrase. Returns an enum admin_code. */
int backup_secrets_unlock(struct admin *admin, struct admin_passphrase *passphrase,
    const struct catalog *catalog, struct backup_secrets *out);
/* Empty: it has none of this user. */
struct bytes backup_secrets_find(const struct backup_secrets *secrets, struct user_id user);
/* False: it has none of this instance. */
bool backup_secrets_recall_key(const struct backup_secrets *secrets, struct instance_id instance,
    struct meta_receipt_key *out);
void backup_secrets_deinit(struct backup_secrets *secrets, struct mem *mem);
