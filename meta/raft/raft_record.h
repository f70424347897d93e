/* Rows of raft.db, little endian, each with a CRC32C. SQLite drops a damaged tail of its WAL
 * without a word, so entries are chained: chain(i) = crc32c(chain(i - 1), bytes of row i before the
 * chain).
 *
 *   entry     index u64, term u64, type u8, payload blob, chain u32
 *   state     version u8 = 1, generation u64, term u64, vote u64, base index u64, base chain u32,
 *             last index u64, last chain u32, crc u32
 *   snapshot  version u8 = 1, index u64, term u64, configuration index u64, configuration blob,
 *             crc u32
 *
 * The base is the entry before the first one kept (0 and chain 0: nothing was trimmed yet). */
#pragma once

#include "base/reader.h"
#include "base/writer.h"

#define RAFT_ENTRY_BYTES_MAX     (64u << 10) /* payload of one entry */
#define RAFT_CONFIGURATION_BYTES 4096
#define RAFT_RECORD_BYTES_MAX    (RAFT_CONFIGURATION_BYTES + 64)
/* The tables of raft.db. */
#define RAFT_RECORD_SCHEMA                                                                         \
    "CREATE TABLE IF NOT EXISTS entry(idx INTEGER PRIMARY KEY, row BLOB NOT NULL) STRICT;"         \
    "CREATE TABLE IF NOT EXISTS record(name TEXT PRIMARY KEY, row BLOB NOT NULL)"                  \
    " STRICT, WITHOUT ROWID;"

enum raft_record_type { RAFT_RECORD_COMMAND = 1, RAFT_RECORD_BARRIER, RAFT_RECORD_CHANGE };

struct raft_record_entry {
    uint64_t index;
    uint64_t term;
    uint8_t type; /* enum raft_record_type, libraft's numbers */
    struct bytes payload;
    uint32_t chain;
};

struct raft_record_state {
    uint64_t generation; /* of the last transaction; the head file follows it */
    uint64_t term;
    uint64_t vote;
    uint64_t base_index;
    uint32_t base_chain;
    uint64_t last_index;
    uint32_t last_chain;
};

struct raft_record_snapshot {
    uint64_t index; /* 0: none */
    uint64_t term;
    uint64_t configuration_index;
    struct bytes configuration;
};

/* Fills entry->chain from the chain before it. */
void raft_record_entry_encode(
    struct writer *out, uint32_t chain_before, struct raft_record_entry *entry);
/* CORRUPT: not one whole row, or not the one that follows `chain_before`. */
MUST_USE enum status raft_record_entry_decode(
    struct bytes in, uint32_t chain_before, struct raft_record_entry *out);
void raft_record_state_encode(struct writer *out, const struct raft_record_state *state);
MUST_USE enum status raft_record_state_decode(struct bytes in, struct raft_record_state *out);
void raft_record_snapshot_encode(struct writer *out, const struct raft_record_snapshot *snapshot);
MUST_USE enum status raft_record_snapshot_decode(struct bytes in, struct raft_record_snapshot *out);
