/* The shards whose rows name this node as standby (compute/shard/standby.h). Few read at a time,
 * the others wait their turn. One is kept until its shard is opened here, goes elsewhere, or
 * STANDBYS_KEPT_MS have passed. */
#pragma once

#include "compute/compute_config.h"
#include "compute/compute_self.h"
#include "compute/shard/standby.h"

#define STANDBYS_READING_MAX 64u
#define STANDBYS_KEPT_MS     15000u /* above the waits for a standby and for a release together */

struct standbys;

/* All pointers are borrowed. */
struct standbys_options {
    struct env *env;
    const struct compute_config *config;
    const struct compute_self *self;
    struct meta_client *meta;
    struct storage_link *link;
    /* Returns the number of owned shards, with which the standbys share the cache. */
    uint32_t (*owned_count)(void *context);
    void *context;
};

struct standbys *standbys_create(const struct standbys_options *options);
void standbys_on_shard(struct standbys *standbys, const struct meta_shard *row);
struct standby *standbys_find(struct standbys *standbys, struct shard_id id); /* NULL: none */
void standbys_drop(struct standbys *standbys, struct shard_id id);
/* `done` from the loop, when all are gone. */
void standbys_stop(struct standbys *standbys, void (*done)(void *context), void *context);
void standbys_destroy(struct standbys *standbys);
