/* Where a cluster is. The command line goes before the environment: --meta with --tls, --context,
 * --dir; then TIDEMQ_META with TIDEMQ_TLS, TIDEMQ_CONTEXT, TIDEMQ_DIR; then ./.tidemq and the
 * selected context of config.toml. A cluster that is named and is not there is an error: going on
 * to the next place would change another cluster than the one that was meant.
 *
 *     # $XDG_CONFIG_HOME/tidemq/config.toml
 *     current = "dev"
 *     [contexts.dev]
 *     meta = "127.0.0.1:9701"
 *     tls = "/home/me/.tidemq/operator"
 *     client = "/home/me/.tidemq/client.json" */
#pragma once

#include "tools/admin/admin.h"

#define ADMIN_CONTEXT_NAME_BYTES 128

struct admin_context {
    char meta[ADMIN_PATH_BYTES];         /* host:port[,host:port] */
    char tls[ADMIN_PATH_BYTES];          /* directory of an operator's certificate */
    char client[ADMIN_PATH_BYTES];       /* client.json */
    char name[ADMIN_CONTEXT_NAME_BYTES]; /* in config.toml, if `meta` is from there; else empty */
};

/* Empty where nothing says it. */
int admin_context_find(struct admin *admin, struct admin_context *out);
/* The same for out->client alone. Addresses of a metadata service do not name a public endpoint, so
 * --meta is refused unless it agrees with the cluster that is found. */
int admin_context_client(struct admin *admin, struct admin_context *out);
/* Returns true if `user create --save` may write the context's client.json. That of `dev up` has
 * more fields, which the command would drop. */
bool admin_context_can_save(const struct admin_context *context);
/* Returns what to do about a client.json that is missing or stale, as a clause. */
const char *admin_context_client_remedy(const struct admin_context *context);
/* Writes or replaces a context and selects it if none is selected. Where there is no home, nothing
 * happens. Best effort: a cluster that runs is worth more than a line in a file. */
void admin_context_write(
    struct admin *admin, const char *name, const struct admin_context *context);

/* The metadata nodes are at `addresses` now. A context of config.toml keeps that. */
void admin_context_learn(struct admin *admin, struct admin_context *context, const char *addresses);
/* Writes or replaces the context of that name, and selects it. */
MUST_USE enum status admin_context_select(struct admin *admin, const struct admin_context *context);
bool admin_context_path(char *out, size_t out_bytes); /* of config.toml; false: there is no home */

/* ---- the text of config.toml ----------------------------------------------------------------- */

/* Writes the file's path (ADMIN_PATH_BYTES), and loads its text from admin->mem. A missing file is
 * an empty one. Returns an enum admin_code. */
int admin_context_load(struct admin *admin, char *path, char **text);
/* Writes the name (ADMIN_CONTEXT_NAME_BYTES) of the next context in *text, and moves *text behind
 * its heading. Returns false if none is left. */
bool admin_context_next(const char **text, char *name);
/* Returns `text` with `name` as its current context, from `mem`. All other lines stay. */
char *admin_context_with_current(struct mem *mem, const char *text, const char *name);

/* `text`, which may be empty, with the context in it. From admin->mem. */
char *admin_context_edit(
    struct mem *mem, const char *text, const char *name, const struct admin_context *context);
/* Value of `key` in [contexts.<name>], or at the top when name is NULL. False: not there. */
bool admin_context_read(
    const char *text, const char *name, const char *key, char *out, size_t out_bytes);
