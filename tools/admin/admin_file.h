/* The operator's own files: contexts, certificates, and the directory of a local cluster. */
#pragma once

#include "base/env_uv/env_uv.h"
#include "tools/admin/admin.h"

/* NUL-terminated, from admin->mem. NOT_FOUND, DENIED, TOO_LARGE, IO. */
MUST_USE enum status admin_file_load(
    struct admin *admin, const char *path, char **out, size_t *out_bytes);
/* The same as JSON. INVALID: it is none, and `error` (JSON_ERROR_BYTES) says why. */
MUST_USE enum status admin_file_json(
    struct admin *admin, const char *path, struct json_value **out, char *error);
/* Written beside, synced, renamed: the old text or the new one, never half. `mode` as chmod. */
MUST_USE enum status admin_file_replace(const char *path, struct bytes text, unsigned mode);
/* The cluster's directory: admin->place.dir or ./.tidemq. */
const char *admin_dir(const struct admin *admin);
/* A cluster's directory says whom to talk to, and holds the keys for it. So it has to belong to the
 * caller or to root, and nobody else may write there; rights that others have without a use are
 * taken away. One that is not there is fine. */
int admin_dir_check(struct admin *admin, const char *dir);
struct admin_contents {
    bool has_some, has_cluster, has_lock;
    bool has_strangers; /* somebody else put something there while it was open to others */
};
struct admin_contents admin_dir_contents(const char *dir);
/* Takes places from the environment where the command line names none. */
void admin_place_from_environment(struct admin *admin);
