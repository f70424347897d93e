/* state.db: the state machine's tables (SQLite on the loop, WAL, synchronous NORMAL), one table per
 * kind of row with the row's bytes in it, one transaction per turn with the applied index inside.
 *
 * The hash of the state is the sum of xxh3 of every encoded row, counter and remembered answer,
 * kept by the statements that write; store_open() proves the file with it. NORMAL means that a
 * power cut may take the last transactions: the log above store_durable_index() must be kept.
 *
 * Any status that is not OK (or NOT_FOUND where a function says so) is a failure of the disk: the
 * transaction must be given up and the node stops. Rows that are read borrow from the arena. */
#pragma once

#include "base/arena.h"
#include "base/env.h"
#include "net/proto/bill.h"
#include "net/proto/meta_rpc.h"

#define STORE_REQUESTS_MAX     4096       /* answers remembered */
#define STORE_ANSWER_BYTES_MAX (8u << 10) /* of one of them; larger ones are read again */

struct store;

/* What one command changed, for watchers: encoded rows, one behind the other. */
struct store_changes {
    uint8_t *bytes; /* the store's */
    size_t used_bytes;
    size_t capacity_bytes;
    uint32_t row_count;
};

struct store_options {
    struct mem *mem;
    const char *vfs;
    const char *path;
    uint64_t max_requests; /* 0: STORE_REQUESTS_MAX */
    bool read_only;        /* tools: nothing is written, begin and checkpoint are mistakes */
};

/* A new file is made when there is none. CORRUPT also when the hash does not match; VERSION. */
MUST_USE enum status store_open(const struct store_options *options, struct store **out);
void store_close(struct store *store);

uint64_t store_applied_index(const struct store *store); /* committed */
uint64_t store_applied_term(const struct store *store);
uint64_t store_durable_index(const struct store *store); /* survives a power cut */
uint64_t store_hash(const struct store *store);
/* Returns how many rows have been read from the tables since the store was opened. */
uint64_t store_read_count(const struct store *store);
uint32_t store_format(const struct store *store);  /* the cluster's: what may be written */
uint64_t store_time_ms(const struct store *store); /* of the last command */
void store_set_time_ms(struct store *store, uint64_t time_ms);

MUST_USE enum status store_begin(struct store *store);
MUST_USE enum status store_commit(struct store *store, uint64_t index, uint64_t term);
/* A trial is a transaction that is always rolled back. After a failure of either call, the store is
 * only good for store_close(). */
MUST_USE enum status store_trial_begin(struct store *store);
/* Returns `status`, the outcome of the trial's own statements, if that is a failure. */
MUST_USE enum status store_trial_end(struct store *store, enum status status);
/* Moves the WAL into the database: what is committed becomes durable. Outside a transaction. */
MUST_USE enum status store_checkpoint(struct store *store);

/* For what is only looked at: an arena that is emptied by each call. */
struct arena *store_scratch(struct store *store);

struct sql *store_database(struct store *store); /* for tests */
struct store_changes *store_changes(struct store *store);
void store_changes_reset(struct store *store);

/* ---- rows ------------------------------------------------------------------------------------ */

/* Told of each row before store_put() writes it. It may read rows and put items. NULL: nobody. */
typedef enum status (*store_observer)(void *context, const struct meta_row *row);
void store_observe(struct store *store, store_observer observer, void *context);
/* Inserts or replaces by key; row->deleted removes it. Remembered in store_changes(). */
MUST_USE enum status store_put(struct store *store, const struct meta_row *row);
/* NODE, INSTANCE, SHARD, TOPIC, GROUP, USER by id; CLUSTER by 1; SEGMENT by shard and seq.
 * NOT_FOUND. */
MUST_USE enum status store_get(struct store *store, struct arena *arena, enum meta_table table,
    uint64_t a, uint64_t b, struct meta_row *out);
/* NODE by uuid (scope 0), INSTANCE by name (0), USER by access key (0), TOPIC and GROUP by instance
 * and name. NOT_FOUND. */
MUST_USE enum status store_find(struct store *store, struct arena *arena, enum meta_table table,
    uint64_t scope, struct bytes name, struct meta_row *out);
MUST_USE enum status store_node(
    struct store *store, struct arena *arena, struct uuid uuid, struct meta_row *out);

/* In order of key, from (a, b) on; the visitor may not write. *is_done: the table ended. A visitor
 * that returns false stops after its row; *a and *b are then the key after the last row visited. */
typedef bool (*store_visit)(void *context, const struct meta_row *row, struct bytes encoded);
MUST_USE enum status store_each(struct store *store, enum meta_table table, uint64_t *a,
    uint64_t *b, store_visit visit, void *context, bool *is_done);

/* The same from the beginning: of a table, or of one shard's segments. */
typedef bool (*store_row_visit)(void *context, const struct meta_row *row);
MUST_USE enum status store_all(
    struct store *store, enum meta_table table, store_row_visit visit, void *context);
MUST_USE enum status store_segments(
    struct store *store, struct shard_id shard, store_row_visit visit, void *context);
/* Counts the shards that are desired at the node. Only the first call reads the table. */
MUST_USE enum status store_desired_count(struct store *store, struct uuid node, uint32_t *out);

/* ---- items ----------------------------------------------------------------------------------- */

/* Bytes by (kind, key), part of the state's hash and unknown to watchers. The first item makes the
 * table: so a state of an earlier format has none, wherever it comes from, and gets none before the
 * cluster has the format. The table is called `ledger`, after its first use. */

/* Numbers are stored: never changed or reused. */
enum store_kind {
    STORE_KIND_BILL_LAST = 15, /* up to here: enum ledger_kind */
    STORE_KIND_AUTHORITY = 16, /* key 0; these three are in net/proto/enrol.h */
    STORE_KIND_TICKET = 17,
    STORE_KIND_MEMBER = 18,
    STORE_KIND_SEAL = 24,          /* fsm_seal.h */
    STORE_KIND_OPERATOR = 25,      /* net/proto/operators.h */
    STORE_KIND_VOTER = 28,         /* by voter id: the disk that it was given to */
    STORE_KIND_REBALANCE_OFF = 32, /* key 0, one byte: there while an operator wants none */
    STORE_KIND_EVENTS = 44,        /* and the next three: enum events_ring */
    STORE_KIND_EVENTS_HEAD = 48,
    STORE_KIND_EVENTS_USERS = 49, /* the fifth ring */
    STORE_KIND_RESTORE = 40,      /* this and the next: meta/state/fsm_restore.c */
    STORE_KIND_RESTORED_SHARD = 41,
    STORE_KIND_NUMBERS = 52,       /* meta/state/fsm_number.c */
    STORE_KIND_DELETED_NAMES = 56, /* meta/state/fsm_reuse.c */
    STORE_KIND_MIRROR = 60,        /* meta/state/mirror/fsm_mirror_state.c */
    STORE_KIND_POINT_KEY = 64,     /* key 0: see seal_keeper_point_key() */
    STORE_KIND_DELETED_CAPS = 68,  /* meta/state/fsm_tenant.c */
    STORE_KIND_API_KEY = 72,       /* net/proto/api_key.h */
    STORE_KIND_LOGOUTS = 73,       /* meta/state/logins/fsm_logout.h */
};

/* NOT_FOUND. *out borrows from the arena. */
MUST_USE enum status store_item_get(
    struct store *store, struct arena *arena, uint64_t kind, uint64_t key, struct bytes *out);
/* In a transaction. An empty row removes what is there. */
MUST_USE enum status store_item_put(
    struct store *store, uint64_t kind, uint64_t key, struct bytes row);
/* In order of key, until the visitor, which may not write, returns false. */
MUST_USE enum status store_item_each(struct store *store, const struct bill_keys *keys,
    bool (*visit)(void *context, uint64_t key, struct bytes row), void *context);

/* ---- counters and remembered answers --------------------------------------------------------- */

/* Adds and answers the sum; a counter begins at 0. Never reused: ids come from here. */
MUST_USE enum status store_count(
    struct store *store, struct bytes name, uint64_t add, uint64_t *out);
/* Writes nothing: also outside a transaction. */
MUST_USE enum status store_count_get(struct store *store, struct bytes name, uint64_t *out);
MUST_USE enum status store_count_drop(struct store *store, struct bytes name);
/* NOT_FOUND. *out borrows from the arena. */
MUST_USE enum status store_request_get(
    struct store *store, struct arena *arena, const uint8_t request[16], struct bytes *out);
/* The oldest beyond the limit go. */
MUST_USE enum status store_request_put(
    struct store *store, const uint8_t request[16], uint64_t index, struct bytes answer);

/* The first one above *index, which becomes its own. NOT_FOUND. *out borrows from the arena. */
MUST_USE enum status store_request_next(
    struct store *store, struct arena *arena, uint64_t *index, struct bytes *out);
MUST_USE enum status store_request_replace(
    struct store *store, uint64_t index, struct bytes answer);

/* ---- the whole state as a file --------------------------------------------------------------- */

/* For a voter that is too far behind to be sent the log: made in steps beside the applying of
 * commands, whole as of its last step; and put in place of a state. */
struct store_copy;

struct store_copy_mark { /* what a copy holds */
    uint64_t index;
    uint64_t term;
    uint64_t hash;
};

/* `path` must not be there. The store is not in a transaction, here and at each step. */
MUST_USE enum status store_copy_begin(
    struct store *store, const char *path, struct store_copy **out);
/* Some pages; *is_done: it is whole, and *mark says what it is. */
MUST_USE enum status store_copy_step(
    struct store_copy *copy, bool *is_done, struct store_copy_mark *mark);
/* Closes it, done or not; only a done one is worth anything. */
void store_copy_end(struct store_copy *copy);
/* Reads all of a copy: CORRUPT when its rows are not what its hash says. */
MUST_USE enum status store_copy_verify(
    struct mem *mem, const char *vfs, const char *path, struct store_copy_mark *mark);
/* All that the store holds is replaced, durable when this returns. After a failure the store is
 * only good for store_close(). */
MUST_USE enum status store_copy_restore(struct store *store, const char *path);
