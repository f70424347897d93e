/* The calls that detect stale metadata and recover from it (docs/internals/recovery.md, "Stale
 * metadata").
 *
 * Every node is a *witness*: it remembers the last committed entry of the metadata log that it has
 * seen, its *mark*, and reports that mark to every voter. A voter that lacks a reported entry has
 * missed commands. All layouts are little endian, and decoders ignore bytes that a later version
 * appends. */
#pragma once

#include "net/proto/ids_codec.h"
#include "net/proto/meta_rpc.h"

enum witness_method {
    WITNESS_REPORT = 0x0170, /* to any voter: witness_report; answer: witness_standing */
    WITNESS_HOLDINGS =
        0x0171,               /* to a storage node: u8, 1 to pause new segments; answer: holdings */
    WITNESS_RECOVER = 0x0172, /* to one voter: witness_order; answer: witness_outcome */
    WITNESS_SURVIVE = 0x0173, /* the same, and that voter continues as the only one */
};

/* One entry of the metadata log. The chain is a checksum of the log up to that entry, so it also
 * distinguishes two logs that used the same term. An index of 0 means that there is no entry. */
struct witness_mark {
    uint64_t index;
    uint64_t term;
    uint32_t chain;
};

/* Each recovery continues the log at the next multiple of 2^32, which begins a new *era*. */
#define WITNESS_ERA_BITS 32
static inline uint64_t witness_era(uint64_t index)
{
    return index >> WITNESS_ERA_BITS;
}

/* Orders marks as Raft orders logs in an election, but by their eras first: voters that were left
 * behind by a recovery can reach any term. */
static inline bool witness_is_before(struct witness_mark a, struct witness_mark b)
{
    if (witness_era(a.index) != witness_era(b.index))
        return a.index < b.index;
    return a.term != b.term ? a.term < b.term : a.index < b.index;
}

void witness_mark_encode(struct writer *out, struct witness_mark mark);
MUST_USE enum status witness_mark_decode(struct reader *in, struct witness_mark *out);

/* ---- WITNESS_REPORT -------------------------------------------------------------------------- */

struct witness_report {
    struct uuid node;
    uint8_t role; /* enum meta_role; 0: an operator, who only asks */
    struct witness_mark mark;
    /* This storage node holds a segment that the metadata of all eras below this one has forgotten.
     * 0: it has found none. */
    uint64_t needed_era;
    struct uuid leader; /* that lacks nothing and has answered in the last seconds; zero: none */
};
#define WITNESS_REPORT_BYTES       61u
#define WITNESS_REPORT_BYTES_LEAST 45u /* version 0.12.0 sends no leader */

struct witness_standing {
    struct uuid node;
    struct witness_mark applied; /* committed, as far as this voter knows */
    struct witness_mark last;    /* the end of its log */
    struct witness_mark floor;   /* the latest mark that was reported to it */
    uint64_t term;
    uint64_t watch_index; /* of its last command; a watch reaches this index */
    bool is_leader;
    bool has_leader;
    bool is_alarmed;  /* the leader or a majority has been stale for seconds */
    bool is_waiting;  /* it has started, and too few witnesses have reported since */
    bool is_lacking;  /* its log lacks a reported entry */
    bool is_forked;   /* it has applied other entries than a witness saw, or forgotten a segment */
    bool is_restored; /* as the leader it has found a follower that forgot acknowledged entries */
};
#define WITNESS_STANDING_BYTES 99u

/* The caller may take `applied` as its next mark: this voter has the caller's mark. */
static inline bool witness_vouches(const struct witness_standing *standing)
{
    return !standing->is_waiting && !standing->is_lacking && !standing->is_forked;
}

struct witness_answer { /* of one voter to an operator */
    bool has_answered;  /* false also for a voter of an earlier version */
    struct witness_standing told;
};

void witness_report_encode(struct writer *out, const struct witness_report *report);
MUST_USE enum status witness_report_decode(struct bytes in, struct witness_report *out);
void witness_standing_encode(struct writer *out, const struct witness_standing *standing);
MUST_USE enum status witness_standing_decode(struct bytes in, struct witness_standing *out);

/* ---- WITNESS_HOLDINGS ------------------------------------------------------------------------ */

/* The tables whose recent rows a storage node keeps for a recovery to name or restore. */
#define WITNESS_NOTED_TABLES 4u
extern const enum meta_table witness_noted_tables[WITNESS_NOTED_TABLES];
uint64_t witness_row_id(const struct meta_row *row); /* of a row of one of those tables */

/* Returns true if two versions of a topic have their common queues in the same shards. */
bool witness_layouts_agree(const struct meta_topic *a, const struct meta_topic *b);
/* Adds to `topic` the growth that `other` shows: its queues, its opened queues and its uses. Both
 * have the same id, and either may be the later one. Returns true if `topic` has changed; it may
 * then borrow from `other`. */
bool witness_topic_merge(struct meta_topic *topic, const struct meta_topic *other);
/* Keeps the later growth and the longer retention. Returns true if `instance` has changed. */
bool witness_instance_merge(struct meta_instance *instance, const struct meta_instance *other);
/* Compares two retentions of a topic, where 0 means the instance's. Versions have no reliable
 * order, and only the longer retention is sure to remove no message that was meant to stay. */
uint64_t witness_longer_retention(uint64_t a_ms, uint64_t b_ms);

/* Segments name their shard only by its id. This says which shard of which instance that is. */
struct witness_shard {
    struct shard_id id;
    struct instance_id instance;
    uint8_t number;
};
#define WITNESS_SHARD_BYTES 17u

struct witness_fence {
    struct shard_id shard;
    uint64_t epoch;
    uint64_t trim;
};
#define WITNESS_FENCE_BYTES 24u

/* One node's copy of a segment. It has the blocks [first, length). */
struct witness_copy {
    struct segment_id id;
    uint64_t base, first, length;
    uint64_t lac;
    uint64_t sealed_length; /* UINT64_MAX: this node knows of no seal */
    uint8_t replica_count;
    struct uuid replicas[REPLICAS_MAX];
};
#define WITNESS_COPY_BYTES_MAX (61u + REPLICAS_MAX * 16u)

/* A storage node that this one has heard of. A stale voter may have forgotten it. */
struct witness_peer {
    struct uuid node;
    struct bytes name, rpc;
};
#define WITNESS_PEER_TEXT_BYTES_MAX 300u
#define WITNESS_PEER_BYTES_MAX      (24u + 2 * WITNESS_PEER_TEXT_BYTES_MAX)

struct witness_holdings {
    struct uuid node;
    struct witness_mark mark;
    bool has_leader; /* a leader that lacks nothing has answered it in the last seconds */
    uint64_t highest_ids[WITNESS_NOTED_TABLES];
    struct bytes rows;   /* encoded meta_rows, without secrets */
    struct bytes fences; /* encoded witness_fences */
    struct bytes copies; /* encoded witness_copies */
    struct bytes peers;  /* encoded witness_peers; version 0.12.0 ends before this field */
    struct bytes shards; /* encoded witness_shards; left out if empty, as before FORMAT_GROWTH */
};
#define WITNESS_HOLDINGS_BYTES 128u /* without the lists */

void witness_shard_encode(struct writer *out, const struct witness_shard *shard);
MUST_USE enum status witness_shard_decode(struct reader *in, struct witness_shard *out);
void witness_fence_encode(struct writer *out, const struct witness_fence *fence);
MUST_USE enum status witness_fence_decode(struct reader *in, struct witness_fence *out);
void witness_copy_encode(struct writer *out, const struct witness_copy *copy);
MUST_USE enum status witness_copy_decode(struct reader *in, struct witness_copy *out);
void witness_peer_encode(struct writer *out, const struct witness_peer *peer);
MUST_USE enum status witness_peer_decode(struct reader *in, struct witness_peer *out);
void witness_holdings_encode(struct writer *out, const struct witness_holdings *holdings);
/* Checks every item of the lists, which stay borrowed from `in`. */
MUST_USE enum status witness_holdings_decode(struct bytes in, struct witness_holdings *out);

/* ---- WITNESS_RECOVER ------------------------------------------------------------------------- */

struct witness_order {
    bool is_dry_run;
    bool is_forced;        /* go on although some storage nodes did not answer */
    uint64_t term;         /* the highest that any voter has told the operator */
    struct bytes holdings; /* one blob for each storage node that answered */
};
#define WITNESS_ORDER_BYTES 16u /* without the holdings */

enum witness_item_kind { WITNESS_RECOVERED = 1, WITNESS_GONE, WITNESS_NOTE };

struct witness_item {
    uint8_t kind; /* enum witness_item_kind */
    struct bytes subject, text;
};

struct witness_outcome {
    uint64_t missing_count; /* segments and rows that this voter's state did not have */
    uint64_t omitted_count; /* items that did not fit */
    struct bytes items;     /* encoded witness_items */
};
#define WITNESS_ITEMS_BYTES_MAX (1u << 20)

void witness_order_encode(struct writer *out, const struct witness_order *order);
MUST_USE enum status witness_order_decode(struct bytes in, struct witness_order *out);
void witness_item_encode(struct writer *out, const struct witness_item *item);
MUST_USE enum status witness_item_decode(struct reader *in, struct witness_item *out);
void witness_outcome_encode(struct writer *out, const struct witness_outcome *outcome);
MUST_USE enum status witness_outcome_decode(struct bytes in, struct witness_outcome *out);
