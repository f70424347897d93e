/* The head file: proof of raft.db's tail. SQLite may drop the end of a damaged WAL silently; this
 * file says up to which transaction the database has been. Two slots of 4 KiB, written in turn with
 * O_DIRECT|O_DSYNC after each commit of raft.db and before anything that was promised on it leaves.
 *
 *    0 magic u64 "TIDEHEAD"    8 version u32 = 1   12 reserved u32 = 0
 *   16 generation u64         24 term u64          32 vote u64
 *   40 last index u64         48 chain u32         52 crc32c u32 of the 52 bytes before
 *   56 zero up to 4096
 *
 * Slot = generation % 2, and the log numbers so that it is not the newest one's: a torn write
 * leaves that. The newest slot that is whole counts.
 */
#pragma once

#include "base/env.h"

#define RAFT_HEAD_SLOT_BYTES 4096
#define RAFT_HEAD_FILE_BYTES ((size_t)2 * RAFT_HEAD_SLOT_BYTES)

struct raft_head {
    uint64_t generation; /* 0: none was ever written */
    uint64_t term;
    uint64_t vote;
    uint64_t last_index;
    uint32_t chain;
};

void raft_head_encode(const struct raft_head *head, uint8_t out[RAFT_HEAD_SLOT_BYTES]);
MUST_USE enum status raft_head_decode(struct bytes slot, struct raft_head *out);
/* The newest whole slot of a file's bytes. NOT_FOUND: the file is empty; CORRUPT: no slot is whole.
 */
MUST_USE enum status raft_head_pick(struct bytes file, struct raft_head *out);

struct raft_head_file;
typedef void (*raft_head_cb)(struct raft_head_file *file, enum status status);

/* One operation at a time. Zeroed before the first. */
struct raft_head_file {
    struct raft_head head; /* out of open; NOT_FOUND leaves it zero */

    /* private */
    struct env *env; /* borrowed */
    struct env_file *file;
    uint8_t *buffer; /* aligned, two slots */
    struct env_req req;
    raft_head_cb done;
};

/* OK; NOT_FOUND (no file, or an empty one made now by `create`: the handle is open then); CORRUPT;
 * DENIED, FULL, IO. */
void raft_head_file_open(
    struct raft_head_file *file, struct env *env, const char *path, bool create, raft_head_cb done);
void raft_head_file_write(
    struct raft_head_file *file, const struct raft_head *head, raft_head_cb done);
/* Frees everything but the struct. Safe when it was never opened: done comes deferred all the same.
 */
void raft_head_file_close(struct raft_head_file *file, raft_head_cb done);
