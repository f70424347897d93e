/* tidemq-provisioner starts the compute nodes that the autoscaler names (ADR 0021), as containers
 * or as pods. It keeps nothing: each look compares what runs with what is wanted, so it may die at
 * any moment. It never stops a node that serves: a surplus node ends by itself. */
#pragma once

#include "tools/admin/admin_meta.h"
#include "tools/provisioner/api.h"
#include "tools/provisioner/core/wish.h"

#define CONFIG_NAME provisioner_config
#define CONFIG_DEF  "tools/provisioner/config.def"
#include "base/config/config_table.h"

struct provisioner {
    struct provisioner_config config;
    struct admin admin;
    struct admin_meta meta;
    struct api api;
    struct wish wish;
    char api_prefix[API_VERSION_BYTES + 2]; /* container: "/v1.41", or empty */
    bool is_changed, is_waiting;
    struct { /* by ordinal: a container that keeps ending is started more and more slowly */
        uint64_t at_ms, pause_ms;
    } starts[POOL_NODES_MAX + 1];
};

/* Each kind has two. *_open: once; it completes `api`. *_look: makes what runs what is wanted. Both
 * answer NULL, or what is wrong. */
const char *container_open(struct provisioner *self);
const char *container_look(struct provisioner *self);
const char *kubernetes_open(struct provisioner *self);
const char *kubernetes_look(struct provisioner *self);
