/* The certificates of a running node: files that others renew, taken up without a restart. The
 * --tls directory is looked at every few seconds and when somebody asks (SIGHUP); a new pair serves
 * the sessions that begin from then on. A pair that cannot be used is refused with a WARN and the
 * old one stays.
 *
 * Each second the ends are compared with the wall clock: metric tidemq_certificate_expires_seconds,
 * and from seven days before an end one line a day. */
#pragma once

#include "net/tls_context.h"

#define TLS_FILES_SETS_MAX 2

struct tls_files;

/* `directory` is copied. Looks begin with the first timer. `own` makes a new key the owner's alone
 * before it is used, as at a start; it says so itself when it cannot. */
struct tls_files *tls_files_create(
    struct env *env, const char *directory, void (*own)(struct env *env, const char *path));
/* Keeps `context` (borrowed) as new as NAME.pem and NAME.key; `has_ca`: ca.pem belongs to it. The
 * name is static. */
void tls_files_add(
    struct tls_files *files, const char *name, struct tls_context *context, bool has_ca);
/* The same for a pair in another `directory` (borrowed). Another program owns that one, as the
 * kubelet does a mounted Secret, so the key's permissions stay as they are. */
void tls_files_add_from(
    struct tls_files *files, const char *directory, const char *name, struct tls_context *context);
/* Tells of each pair that was taken up, for a user with a TLS library of its own. The first look
 * tells of those that the node started with. */
typedef void (*tls_files_cb)(
    void *context, const char *name, struct bytes certificate_pem, struct bytes key_pem);
void tls_files_observe(struct tls_files *files, tls_files_cb on_taken, void *context);
/* Now, and say what came of it. */
void tls_files_look(struct tls_files *files);
/* No look begins any more; `closed` when none is in flight, never inside this call. */
void tls_files_close(struct tls_files *files, void (*closed)(void *context), void *context);
/* Behind it, and when nobody reads the metrics any more. */
void tls_files_destroy(struct tls_files *files);

/* Whole days until `ends_ms`, rounded down: negative behind it. */
int64_t tls_files_days_left(uint64_t now_ms, uint64_t ends_ms);
