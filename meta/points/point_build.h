/* Makes the manifest of a restore point, from the logs and the metadata as it is now. The metadata
 * is newer than the cuts, so it knows every topic and group that the logs refer to. */
#pragma once

#include "meta/points/point_log.h"
#include "meta/security/seal_keeper.h"

struct point_build {
    struct env *env;              /* in; the pointers are borrowed */
    struct store *store;          /* in */
    struct seal_keeper *keeper;   /* in */
    const struct point_log *logs; /* in: done, and by shard */
    uint32_t log_count;           /* in */
    struct meta_point point;      /* in: index and time_ms; out: has_secrets */
    struct bytes manifest;        /* out: from env->mem */
};

/* Returns NULL, or a constant text that says why there is no manifest. */
const char *point_build(struct point_build *build);
