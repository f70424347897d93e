/* What the shards of a node share on their way to storage. All that they append in a turn of the
 * loop leaves as one APPEND per storage node: one write, one TLS record, one commit there. The link
 * repeats nothing: who submitted a part decides. It also lends its clock and a timer to the append
 * rounds, which say when a block may close. FENCE and READ are single calls on `peers`. */
#pragma once

#include "compute/shard/log/block_pack.h"
#include "compute/shard/log/core/append_rounds.h"
#include "compute/shard/log/dictionary_cache.h"
#include "net/proto/meta_rpc.h"
#include "net/proto/storage_rpc.h"
#include "net/rpc/rpc_peers.h"

#define STORAGE_LINK_FOLLOW_MS 5u

struct log_sets;

struct storage_link_part {
    struct uuid node;                             /* in */
    struct storage_append_part append;            /* in; blocks borrowed until done */
    void (*done)(struct storage_link_part *part); /* in: last touch, never inside submit */
    enum status status;                           /* out: of the call; OK: see result */
    struct storage_append_result result;          /* out: result.status is the part's own */

    /* private */
    struct storage_link_part *prev, *next;
};

/* Asks for a call just before other parts leave, so that its own parts can share their commit. */
struct storage_link_follower {
    void (*on_flush)(struct storage_link_follower *follower); /* in: it may append parts */

    /* private */
    uint64_t from_ns;
    struct storage_link_follower *prev, *next;
};

struct storage_link {
    struct env *env;         /* borrowed */
    struct rpc_peers *peers; /* the storage nodes; borrowed */
    struct log_sets *sets;   /* borrowed; NULL: the replicas of a segment never change */
    const uint32_t *format;  /* the cluster's, as it rises; borrowed; NULL: the first */
    bool has_bucket;         /* also while it is being detached */
    struct block_pack_pool pool;
    struct dictionary_cache dictionaries;
    uint32_t dictionary_count;              /* of log_dictionary.h: shards that have or make one */
    uint64_t trained_count, declined_count; /* the same: dictionaries, and refusals at the limit */

    /* private */
    struct link_node *nodes;
    struct storage_link_follower *followers; /* by from_ns */
    struct env_req flush;
    bool is_flushing;
    uint8_t *buffer; /* a request is encoded here */
    size_t buffer_bytes;
    uint32_t packing_count; /* blocks with workers */
    bool is_held;           /* parts wait for these */
    uint64_t held_ns;       /* since then */
    struct append_rounds rounds;
    struct env_timer timer;
    uint64_t timer_at_ns; /* 0: off */
    uint64_t tidy_ns;     /* until then rolls that no client waits for have had their turn */
};

struct storage_link *storage_link_create(struct env *env, struct rpc_peers *peers);
/* No shard is left. */
void storage_link_destroy(struct storage_link *link);

void storage_link_append(struct storage_link *link, struct storage_link_part *part);
/* Calls the follower once, at the first flush that is at least STORAGE_LINK_FOLLOW_MS from now. A
 * second request replaces the first. */
void storage_link_follow(struct storage_link *link, struct storage_link_follower *follower);
void storage_link_unfollow(struct storage_link *link, struct storage_link_follower *follower);
/* A block is with a worker; it is back. What is ready meanwhile waits, so that all of a turn's
 * blocks leave together, until one is back after APPEND_ROUND_NS_MAX. */
void storage_link_packs(struct storage_link *link);
void storage_link_packed(struct storage_link *link);

/* The events of append_rounds.h, now. A member that was refused is told by its on_ready(). */
bool storage_link_may_close(
    struct storage_link *link, struct append_member *member, uint32_t record_count);
uint8_t storage_link_closed(
    struct storage_link *link, struct append_member *member, uint32_t record_count);
void storage_link_durable(struct storage_link *link, struct append_member *member, uint8_t ticket);
void storage_link_leave(struct storage_link *link, struct append_member *member);

/* May a shard roll for a storage node's sake now, although no client waits for it? Five a second
 * may, and a minute's at once: when a node restarts, thousands of shards that are idle would. */
bool storage_link_may_tidy(struct storage_link *link);

/* A node whose disk hangs keeps its connection, and each read that begins there waits for its
 * deadline. So for a while readers begin with another replica. */
void storage_link_note_silent(struct storage_link *link, struct uuid node);
bool storage_link_is_silent(struct storage_link *link, struct uuid node);
/* Returns `preferred` if no replica is silent. Otherwise it returns the next one after the silent
 * replica, so that a reader that tries them in turn comes to the silent one last. If all are
 * silent, it returns the one that was noted longest ago. */
uint8_t storage_link_first_replica(
    struct storage_link *link, const struct meta_segment *segment, uint8_t preferred);
