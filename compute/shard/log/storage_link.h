/* The node's one link to storage: what all shards append in a turn of the loop leaves as one APPEND
 * rpc per storage node: one write, one TLS record, one commit there. Fences and reads go through it
 * as single calls. It repeats nothing: who submitted a part decides.  The round
 * (docs/adr/0012-append-rounds.md): small blocks of all shards close in one turn, when those of the
 * turn before are durable, so that they share a commit; and, once many records are on their way,
 * not with the first one that comes: with five eighths of what was on its way or waited when the
 * last round was over, or after half as long as that round took, 0.5 ms at most. When a third of
 * that waits, and 32 records, a second round begins beside the one that is out: the disks are not
 * idle while blocks are packed. Lone records and small rounds wait for nothing. A shard whose
 * storage does not answer holds the others back once, for ROUND_MS_MAX. */
#pragma once

#include "compute/shard/log/block_pack.h"
#include "compute/shard/shard.h"
#include "net/proto/storage_rpc.h"
#include "net/storage_client.h"

#define STORAGE_LINK_ROUNDS 2u /* on their way at once */

struct storage_link_part;
typedef void (*storage_link_cb)(struct storage_link_part *part);

struct storage_link_part {
    struct uuid node;                    /* in */
    struct storage_append_part append;   /* in; blocks borrowed until done */
    storage_link_cb done;                /* in: last touch, never inside submit */
    void *context;                       /* in */
    enum status status;                  /* out: of the call; OK: see result */
    struct storage_append_result result; /* out: result.status is the part's own */

    /* private */
    struct storage_link_part *prev, *next;
};

/* A shard's place in the rounds; all zero at first. */
struct storage_link_step {
    void (*may_close)(struct storage_link_step *step); /* after a refusal: ask again */

    /* private */
    uint32_t record_count; /* of the block that waits */
    bool is_waiting;
    struct {
        uint64_t number;
        uint32_t count; /* its small blocks that are not durable */
    } rounds[STORAGE_LINK_ROUNDS];
    struct storage_link_step *refused_prev, *refused_next; /* with is_waiting */
};

/* Whether it may ask at all: it is not in all rounds that there can be. */
bool storage_link_has_place(const struct storage_link_step *step);
/* May a small block of so many records close now? If not, step->may_close() says when to ask again.
 */
bool storage_link_may_close(
    struct storage_link *link, struct storage_link_step *step, uint32_t record_count);
/* One has closed. Returns what to name it by when it is durable; 0: it counts nowhere. */
uint8_t storage_link_small_out(
    struct storage_link *link, struct storage_link_step *step, uint32_t record_count);
void storage_link_small_in(struct storage_link *link, struct storage_link_step *step, uint8_t name);
/* A block is with a worker; it is back. What is ready meanwhile waits, so that all of a turn's
 * blocks leave together, until one is back after ROUND_MS_MAX. */
void storage_link_packs(struct storage_link *link);
void storage_link_packed(struct storage_link *link);
/* It asks no more, and nothing of it will be durable any more. */
void storage_link_leave(struct storage_link *link, struct storage_link_step *step);

/* May a shard roll for a storage node's sake now, although no client waits for it? Five a second
 * may, and a minute's at once: when a node restarts, thousands of shards that are idle would. */
bool storage_link_may_tidy(struct storage_link *link);

void storage_link_append(struct storage_link *link, struct storage_link_part *part);
bool storage_link_is_up(const struct storage_link *link, struct uuid node);
/* An operator said that it will not come back. */
bool storage_link_is_removed(const struct storage_link *link, struct uuid node);
/* FENCE and READ: as storage_client_call() and storage_client_cancel(). */
void storage_link_call(struct storage_link *link, struct uuid node, struct rpc_call *call);
void storage_link_cancel(struct storage_link *link, struct uuid node, struct rpc_call *call);
struct block_pack_pool *storage_link_pool(struct storage_link *link);
