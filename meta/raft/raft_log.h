/* Entries, term and vote on disk (raft.db, through env_sql), the head file that proves its tail,
 * and the cache of them in memory. What is staged goes out as one transaction: the group commit.
 *
 * Invariants
 *  - one batch in flight; the next begins when its head write returned
 *  - a batch is: transaction in raft.db (synchronous=FULL), then the head file, then on_written
 *  - indexes rise by one without gaps from base + 1 to last; each row's chain covers all before it
 *  - after a failed write nothing is known: the log takes nothing more (on_failed, once)
 *
 *   OPENING -> READY <-> WRITING -> (CLOSING) -> CLOSED;  any -> FAILED */
#pragma once

#include "meta/raft/raft_head.h"
#include "meta/raft/raft_record.h"
#include "net/program/start_refusal.h"

#define RAFT_LOG_REASON_BYTES 768

struct raft_log_entry { /* all that is kept on disk is cached */
    uint64_t index;
    uint64_t term;
    uint8_t type;
    uint32_t chain;
    struct bytes payload; /* inside row */
    struct bytes row;     /* as it is in raft.db; behind this struct */
};

struct raft_log_written {
    uint64_t last_index; /* durable; 0: the batch had no entries */
    bool has_vote;
    uint64_t snapshot_index; /* 0: the batch had none */
};

struct raft_log;
struct raft_log_batch;

struct raft_log_options {
    struct env *env;
    const char *directory; /* borrowed until open is done */
    bool create;           /* there is nothing yet */
    void (*on_open)(void *context, enum status status);
    void (*on_written)(void *context, const struct raft_log_written *written);
    void (*on_failed)(void *context, enum status status);
    void *context;
};

struct raft_log {
    /* out, after on_open */
    struct raft_record_state state;       /* as of the last staged change */
    struct raft_record_snapshot snapshot; /* index 0: none; configuration in snapshot_bytes */
    uint64_t durable_index;             /* entries up to here are in raft.db, proven by the head */
    uint64_t written_count;             /* batches */
    uint64_t written_ns;                /* what they took */
    char reason[RAFT_LOG_REASON_BYTES]; /* for a person, when a status is not OK */

    /* private */
    struct raft_log_options options;
    struct env *env;
    char path[ENV_PATH_BYTES_MAX];
    struct env_sql_thread *thread;
    struct sql *sql; /* used from the thread alone */
    struct env_req req;
    struct raft_head_file head;
    uint8_t snapshot_bytes[RAFT_CONFIGURATION_BYTES];
    struct raft_log_entry **cache; /* index & (capacity - 1) */
    uint64_t cache_capacity;       /* a power of two */
    uint64_t cache_first;          /* base + 1 */
    uint8_t *scratch;              /* one row */
    uint64_t pending_first;        /* entries from here on were not handed to a batch */
    uint64_t pending_cut;          /* 0: none; rows from here on go first */
    uint64_t pending_trim;         /* rows up to here go; 0: none */
    bool pending_vote;
    bool pending_snapshot;
    struct raft_log_batch *batch; /* in flight, or opening */
    uint64_t batch_begun_ns;
    bool failed;
    bool closing;
    void (*closed)(void *context);
};

/* Zeroed before. NOT_FOUND, CORRUPT (also: a database behind its head), VERSION, DENIED, FULL, IO,
 * with log->reason. After a failure only raft_log_close() may follow. */
void raft_log_open(struct raft_log *log, const struct raft_log_options *options);
/* Staging; nothing leaves before raft_log_flush(). Payload is copied. */
void raft_log_cut(struct raft_log *log, uint64_t index); /* entries from `index` on are gone */
void raft_log_append(
    struct raft_log *log, uint64_t term, enum raft_record_type type, struct bytes payload);
void raft_log_vote(struct raft_log *log, uint64_t term, uint64_t vote);
void raft_log_snapshot(struct raft_log *log, const struct raft_record_snapshot *snapshot);
/* All entries are void; the log goes on behind the snapshot, whose entry has that chain. */
void raft_log_install(
    struct raft_log *log, const struct raft_record_snapshot *snapshot, uint32_t chain);
/* Entries below `first` are not needed; first <= the snapshot's index + 1. */
void raft_log_trim(struct raft_log *log, uint64_t first);
/* Begins a batch if there is something and none is in flight; a batch's end begins the next. */
void raft_log_flush(struct raft_log *log);
bool raft_log_is_idle(const struct raft_log *log);
/* NULL: trimmed, or not there yet. */
const struct raft_log_entry *raft_log_at(const struct raft_log *log, uint64_t index);
/* The chain up to that entry; 0: it is not known here any more, or not yet. */
uint32_t raft_log_chain(const struct raft_log *log, uint64_t index);
uint64_t raft_log_first(const struct raft_log *log); /* lowest index kept on disk */
uint64_t raft_log_last(const struct raft_log *log);
/* Finishes the batch in flight, drops what is staged only. */
void raft_log_close(struct raft_log *log, void (*closed)(void *context));
