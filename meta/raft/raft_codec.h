/* Messages between voters as bytes, little endian; inside an internal frame, which has checksums
 * and the cluster's uuid.
 *
 *   envelope  version u8 = 1, kind u8, from id u64, from disk 16, from incarnation u64,
 *             sequence u64, to id u64, to disk 16
 *   append    term, previous index, previous term, leader commit u64 each, previous chain u32,
 *             count u32, count x (term u64, type u8, payload blob)
 *   append result   term, rejected, last index u64, features u16, capacity u16
 *   vote      term, candidate, last index, last term u64, disrupt u8, pre u8
 *   vote result     term u64, granted u8, pre u8, features u16, capacity u16
 *   install   term, index, index's term, configuration index u64, configuration blob, then the
 *             ticket: chain u32, size u64, state hash u64
 *   timeout now     term, last index, last term u64
 *   introduction    (kind 0, a call of its own) the sender's "host:port" blob
 *
 * The bytes are a peer's: they are checked and refused. A chain is raft_log.h's: it covers all
 * entries before it, so two logs that agree on (index, term) and differ in what they hold are
 * found out. */
#pragma once

#include "base/list.h"
#include "base/mem.h"
#include "meta/raft/raft_log.h"
#include "meta/raft/raft_private.h"
#include "meta/raft/raft_voters.h"
#include "net/proto/ids.h"

#define RAFT_CODEC_ENTRIES_MAX 1024
#define RAFT_CODEC_BYTES_MAX   (24u << 20)

struct raft_envelope {
    uint64_t from_id; /* of the voter */
    struct uuid from_disk;
    uint64_t incarnation; /* of the sender: counts its starts */
    uint64_t sequence;    /* rises within an incarnation */
    uint64_t to_id;
    struct uuid to_disk;
};

/* What follows an InstallSnapshot: how to know the state when it was fetched. */
struct raft_ticket {
    uint32_t chain; /* of the entry at the snapshot's index */
    uint64_t size_bytes;
    uint64_t state_hash;
};

struct raft_codec_entry {
    uint64_t term;
    uint8_t type; /* enum raft_record_type */
    struct bytes payload;
};

/* One received message; freed by raft_codec_free(). */
struct raft_received {
    struct raft_received *prev, *next;
    struct raft_envelope envelope;
    /* entries, configuration and data stay empty: what they hold stands below */
    struct raft_message message;
    uint32_t prev_chain;
    struct raft_codec_entry *entries;
    unsigned entry_count;
    unsigned entry_at; /* of the first one that was not taken yet */
    struct bytes configuration;
    struct raft_ticket ticket;
    uint8_t *owned; /* the bytes that slices point into */
};

/* An upper bound for what raft_codec_encode() writes. */
size_t raft_codec_bytes(const struct raft_message *message, const struct raft_log *log);
/* Entries of an append come from the log. `snapshot` and `ticket` go with an install. */
void raft_codec_encode(struct writer *out, const struct raft_envelope *envelope,
    const struct raft_message *message, const struct raft_log *log,
    const struct raft_record_snapshot *snapshot, const struct raft_ticket *ticket);
/* INVALID, VERSION. *out comes from `mem` and has a copy of the bytes. */
MUST_USE enum status raft_codec_decode(
    struct mem *mem, struct bytes bytes, struct raft_received **out);
void raft_codec_introduction_encode(
    struct writer *out, const struct raft_envelope *envelope, const char *address);
/* INVALID, VERSION. */
MUST_USE enum status raft_codec_introduction_decode(
    struct bytes bytes, struct raft_envelope *envelope, struct raft_voter *sender);
void raft_codec_free(struct mem *mem, struct raft_received *received);
