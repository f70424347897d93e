/* The jobs that raft_log.c gives to raft.db's thread. A job touches only its batch, log->sql and
 * log->path. Each batch is one transaction. A failure comes back in the batch, as a status and a
 * message. */
#pragma once

#include "meta/raft/raft_log.h"

struct raft_log_batch {
    struct raft_log *log;
    enum status status; /* out of the thread */
    char reason[RAFT_LOG_REASON_BYTES];

    /* a write */
    struct raft_record_state state; /* what raft.db and the head say afterwards */
    struct raft_log_written written;
    uint64_t cut;
    uint64_t trim;
    uint64_t first_index; /* of rows */
    uint32_t row_count;
    struct bytes *rows;
    uint8_t *bytes;
    uint8_t snapshot[RAFT_RECORD_BYTES_MAX];
    size_t snapshot_bytes; /* 0: none */

    /* a load */
    struct raft_record_snapshot loaded_snapshot;
    uint8_t loaded_configuration[RAFT_CONFIGURATION_BYTES];
    struct raft_log_entry **entries;
    uint32_t entry_count;
    uint32_t entry_capacity;
};

/* Writes a batch. `argument` is the struct raft_log_batch. */
void raft_log_job_write(void *argument);
/* Opens raft.db and reads it into a batch. The status is NOT_FOUND if nothing was ever written. */
void raft_log_job_load(void *argument);
/* Closes raft.db. `argument` is the struct raft_log. */
void raft_log_job_close(void *argument);
/* Returns a cache entry that holds a copy of `row`. Free it with mem_free(). */
struct raft_log_entry *raft_log_entry_make(
    struct mem *mem, const struct raft_record_entry *record, struct bytes row);
