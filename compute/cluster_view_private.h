/* What cluster_view.c (rows) and cluster_view_confirm.c share. */
#pragma once

/* Each request looks up several rows, and uthash's own function takes 250 instructions for a
 * key. */
#define HASH_FUNCTION(key, size_bytes, out)                                                        \
    ((out) = (unsigned)checksum_xxh3(bytes_make(key, size_bytes)))

#include "base/checksum.h"
#include "base/hash.h"
#include "base/text.h"
#include "compute/cluster_view.h"
#include "net/meta_client.h"

struct view_name_key {
    uint64_t instance;
    uint64_t table;
    char name[NAME_BYTES_MAX + 1];
};

struct view_id_key {
    uint64_t table;
    uint8_t id[16];
};

struct view_number_key {
    uint64_t instance, number;
};

struct view_row {
    enum meta_table table;
    bool is_marked; /* not repeated by the snapshot so far */
    struct view_id_key id_key;
    struct view_name_key name_key;     /* name[0] == 0: no name */
    struct view_number_key number_key; /* shards only */
    union {
        struct view_node node;
        struct view_instance instance;
        struct view_shard shard;
        struct view_topic topic;
        struct view_group group;
        struct view_user user;
    };
    struct view_row *next_storage; /* in cluster_view.storages */
    UT_hash_handle hh_id, hh_name, hh_number;
};
struct cluster_view {
    struct env *env;
    struct meta_client *meta; /* borrowed */
    struct cluster_view_handlers handlers;
    struct meta_client_watch_handlers watch; /* the client borrows it */
    struct view_row *by_id, *by_name, *by_number;
    struct view_row *storages; /* nodes: asked for in turns of shards, where topics are many */
    bool is_ready, in_snapshot;
    uint64_t index;
    uint64_t time_ms, time_at_ns;
    bool has_time;        /* from a leader */
    uint64_t ahead_ms[2]; /* of our time, at the leader's last two words */
    uint32_t format;
    bool is_elastic;
    uint32_t instance_count;

    struct cluster_view_confirm *waiting;  /* for the barrier's answer */
    struct cluster_view_confirm *reaching; /* for the watch to reach their index */
    struct cluster_view_confirm *cached;   /* answered from the cache, deferred */
    struct meta_client_call barrier;
    bool barrier_inflight;
    uint64_t barrier_index, barrier_at_ns;
    struct env_req deferred;
    bool is_deferred;
    struct env_timer timer;
};

static inline void view_id_key_make(
    struct view_id_key *key, enum meta_table table, const void *id, size_t bytes)
{
    memset(key, 0, sizeof(*key));
    key->table = table;
    memcpy(key->id, id, bytes);
}

static inline void view_name_key_make(struct view_name_key *key, enum meta_table table,
    struct instance_id instance, struct bytes name)
{
    memset(key, 0, sizeof(*key));
    key->table = table;
    key->instance = instance.value;
    (void)text_copy(key->name, sizeof(key->name), name);
}

/* What is hashed of it: the name without what follows its end. */
static inline size_t view_name_key_bytes(const struct view_name_key *key)
{
    return offsetof(struct view_name_key, name) + strlen(key->name);
}

/* The watch has moved: whoever waits for an index that it has reached now is answered, outside this
 * call. */
void cluster_view_confirm_settle(struct cluster_view *view);
