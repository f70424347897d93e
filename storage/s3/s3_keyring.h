/* Holds the credentials from a file that another program may rewrite at any time.
 *
 * A missing or invalid file leaves the current credentials in place. A half-written file can also
 * look valid, with a truncated secret or without its token. So the credentials that the server
 * accepted last remain as a fallback for a short time after a change.
 *
 * If the profile names a source instead of keys, a read also renews the temporary credentials when
 * that is due. */
#pragma once

#include "base/env.h"
#include "net/proto/bucket.h"
#include "storage/s3/s3_issuer.h"

#define S3_KEYRING_REFRESH_MS  3000u
#define S3_KEYRING_FALLBACK_MS 10000u

struct s3_keyring {
    struct env *env;                             /* in, once: borrowed */
    const struct bucket_settings *settings;      /* in, once: borrowed */
    void (*on_read)(struct s3_keyring *keyring); /* in, once: may free the keyring */

    struct s3_credentials current, fallback;
    bool has_current;
    bool is_accepted; /* in: the server has accepted `current` */
    bool is_rejected; /* in: the server has rejected `current` */
    uint64_t version; /* rises whenever `current` changes */
    uint64_t fallback_until_ms, fresh_until_ms;
    uint64_t read_count; /* of finished reads */
    bool is_reading;
    const char *problem; /* of the last read, or NULL */

    /* private */
    struct env_req req;
    struct env_file *file;
    uint8_t *text;
    size_t text_bytes;
    enum status status;
    bool is_read_stale; /* the settings changed during the read */
    bool may_name;      /* The file may name a source. */
    struct s3_issuer issuer;
    uint64_t renew_ms, retry_ms; /* when the issuer runs next, and when it may do so early */
    uint64_t expiry_ms;          /* of `current`, or 0 */
};

/* Starts reading the file, unless a read is in progress. */
void s3_keyring_read(struct s3_keyring *keyring);
/* Erases temporary credentials that have expired. Returns true if it has. */
bool s3_keyring_expire(struct s3_keyring *keyring);
/* Erases all credentials. Call it when the settings name another file or profile. */
void s3_keyring_clear(struct s3_keyring *keyring);
/* Ends a read in progress soon. */
void s3_keyring_cancel(struct s3_keyring *keyring);
/* Reports the problem of the last read. */
void s3_keyring_explain(const struct s3_keyring *keyring, struct bucket_outcome *out);
