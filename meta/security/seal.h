/* Sealing: what is secret in the cluster's state is stored encrypted, under one key that each voter
 * keeps in a file of its own. AES-256-GCM by OpenSSL. No I/O here: tidectl uses it, too.
 *
 * Sealed bytes:
 *
 *    0 version      u8 = 1
 *    1 fingerprint  u64 of the key, little endian
 *    9 nonce        12 random bytes
 *   21 the secret, encrypted
 *    . tag          16 bytes, over all of the above and the purpose
 *
 * The purpose says what the secret is and whose ("user/KEY"). It is not stored, and the bytes open
 * for no other: so nobody who can write the state moves a secret to another place.
 *
 * A user's purpose names its instance. The state machine has no key, so it cannot seal a secret
 * again when the user moves. It sets the version to 2 instead, and appends the leader's permit:
 *
 *    0 origin       u64, the instance that the purpose names
 *    8 mac          16 bytes of HMAC-SHA256, over the origin and the user's present instance
 *
 * The key file is text, mode 0600: a line of 64 hex digits for each key. Lines that begin with #
 * are comments. Keys are only ever added, so no write can take away one that is relied on. */
#pragma once

#include "base/env.h"
#include "base/writer.h"
#include "net/proto/ids.h"

#define SEAL_KEY_BYTES        32
#define SEAL_SALT_BYTES       16
#define SEAL_OVERHEAD_BYTES   37 /* sealed bytes are so much longer than their secret */
#define SEAL_PERMIT_BYTES     24
#define SEAL_SECRET_BYTES_MAX (1u << 30)
#define SEAL_FILE_NAME        "seal.key" /* in a voter's directory, unless a setting says where */
#define SEAL_FILE_KEYS_MAX    16
#define SEAL_FILE_BYTES_MAX   4096

struct seal_key {
    uint8_t bytes[SEAL_KEY_BYTES];
};

struct seal_file {
    uint32_t count;
    struct seal_key keys[SEAL_FILE_KEYS_MAX];
};

void seal_key_draw(struct env *env, struct seal_key *out);
/* By scrypt: 32 MiB and a tenth of a second. Draw the salt, and keep it beside what is sealed. */
void seal_key_derive(
    struct bytes passphrase, const uint8_t salt[SEAL_SALT_BYTES], struct seal_key *out);
/* Names a key and tells nothing of it. Never 0. People see it as "%016llx". */
uint64_t seal_key_fingerprint(const struct seal_key *key);

/* Appends the sealed secret; `out` fails if it has no space. */
void seal_wrap(struct env *env, const struct seal_key *key, struct bytes purpose,
    struct bytes secret, struct writer *out);
/* Appends the secret. DENIED: sealed under another key. CORRUPT: changed, or of another purpose.
 * VERSION. TOO_LARGE: `out` has no space. After a failure nothing is appended. */
MUST_USE enum status seal_unwrap(
    const struct seal_key *key, struct bytes purpose, struct bytes sealed, struct writer *out);
/* The fingerprint of the key that would open them; 0: they are no sealed bytes. */
uint64_t seal_fingerprint(struct bytes sealed);

/* The key that a passphrase gives, with the salt that is stored beside what it seals. */
struct seal_salted {
    uint8_t salt[SEAL_SALT_BYTES];
    struct seal_key key;
};

void seal_salted_derive(struct env *env, struct bytes passphrase, struct seal_salted *out);
/* The secrets of a backup are the salt, and then sealed bytes for the purpose "backup/" and the
 * cluster's uuid. The result is from env->mem. */
struct bytes seal_backup_wrap(
    struct env *env, const struct seal_salted *key, struct uuid cluster, struct bytes secrets);
/* Works as seal_unwrap(). DENIED: it is another passphrase. */
MUST_USE enum status seal_backup_unwrap(
    struct bytes passphrase, struct uuid cluster, struct bytes sealed, struct writer *out);

/* Appends a permit with which the secrets that were sealed for `origin` open in `instance`. */
void seal_permit_make(
    const struct seal_key *key, uint64_t origin, uint64_t instance, struct writer *out);
/* Returns the permit for `origin` in a sequence of permits, or no bytes. */
struct bytes seal_permit_find(struct bytes permits, uint64_t origin);
/* Returns the permit of sealed bytes, or no bytes. */
struct bytes seal_permit_of(struct bytes sealed);
/* Appends the sealed bytes with this permit in place of their own. An empty one removes it. */
void seal_permit_set(struct bytes sealed, struct bytes permit, struct writer *out);
/* Returns the instance for which the secret of a user of `instance` was sealed. */
uint64_t seal_origin(struct bytes sealed, uint64_t instance);

/* `out` needs SEAL_FILE_BYTES_MAX at most. */
void seal_file_encode(struct writer *out, const struct seal_file *file);
/* CORRUPT: a line that is no key, too many keys, or none. */
MUST_USE enum status seal_file_decode(struct bytes in, struct seal_file *out);
/* NULL: it has none with this fingerprint. */
const struct seal_key *seal_file_find(const struct seal_file *file, uint64_t fingerprint);
