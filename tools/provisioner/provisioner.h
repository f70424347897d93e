/* tidemq-provisioner starts the compute nodes that the autoscaler names (ADR 0021), as containers
 * or as pods. It keeps nothing: each look compares what runs with what is wanted, so it may die at
 * any moment. It never stops a node that serves: a surplus node ends by itself.
 *
 * In a Helm release it also adds storage pods, drains surplus ones, and expands the claims. */
#pragma once

#include "tools/admin/admin_meta.h"
#include "tools/provisioner/api.h"
#include "tools/provisioner/core/members.h"
#include "tools/provisioner/core/wish.h"
#include "tools/provisioner/release.h"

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

    /* These are used only with --release. */
    struct release release;
    struct members members;
    struct plan_view plan;
    uint64_t expand_at_ms, publish_at_ms; /* of the next attempt */
    uint32_t published_count;
};

/* Each kind has two. *_open: once; it completes `api`. *_look: makes what runs what is wanted. Both
 * answer NULL, or what is wrong. */
const char *container_open(struct provisioner *self);
const char *container_look(struct provisioner *self);
const char *kubernetes_open(struct provisioner *self);
const char *kubernetes_look(struct provisioner *self);

/* These follow release_read(). Only the last needs the cluster's rows, which must be newer than
 * what storage_pods_read() has seen. It returns NULL, or what is wrong. */
void volumes_look(struct provisioner *self);
void storage_pods_read(struct provisioner *self);
const char *storage_pods_look(struct provisioner *self);
