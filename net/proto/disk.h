/* What storage nodes answer about their disks: to each other, and to an operator. Little endian.
 *
 *   DISK_PULL   a READ (storage_rpc.h) whose blocks come in small items, at a rate that the caller
 *               names. Request: that of READ, bytes a second u64. Item: the size of all blocks u32,
 *               the node's steady clock in ns u64, the next bytes. The answer is
 *               empty, with READ's status
 *   DISK_SCRUB  action u8, segment, index u64. Answer: struct disk_state, field by field, and a
 *               reader leaves what it does not know at the end.
 *   DISK_LACKS  shard u64; 0: all. Answer: segment, index u64, up to DISK_LACKS_MAX times. Each is
 *               a block of a sealed segment that the node cannot give, and that nobody gave up. */
#pragma once

#include "net/proto/storage_rpc.h"

#define DISK_FORMAT 9u /* a node that reads it answers these */
#define DISK_PULL   0x0140
#define DISK_SCRUB  0x0141
#define DISK_LACKS  0x0142

#define DISK_REQUEST_BYTES   64u /* no request is larger */
#define DISK_PULL_ITEM_BYTES 12u /* without its part of the blocks */
/* From format 22 on, a pull gets this status if the node has only the locator of the segment. */
#define DISK_PULL_ONLY_COLD STATUS_EXPIRED

#define DISK_PULL_BYTES_MAX MIB(1) /* that may be asked for; one block may be larger */
#define DISK_PULL_RATE_MIN  MIB(1)
#define DISK_STATE_BYTES    256u /* at most */
#define DISK_LACKS_MAX      64u

struct disk_pull {
    struct storage_read_request read;
    uint64_t rate;
};

struct disk_pull_item {
    uint32_t total_bytes;
    uint64_t sent_ns;
    struct bytes part; /* borrowed */
};

void disk_pull_encode(struct writer *out, const struct disk_pull *pull);
MUST_USE enum status disk_pull_decode(struct bytes in, struct disk_pull *out);
void disk_pull_item_encode(struct writer *out, const struct disk_pull_item *item);
MUST_USE enum status disk_pull_item_decode(struct bytes in, struct disk_pull_item *out);

enum disk_action {
    DISK_LOOK,
    DISK_START,  /* a scrub, now; one that a person has started goes on */
    DISK_INJECT, /* damages that block, then starts one from the beginning */
};

struct disk_scrub {
    uint8_t action;
    struct segment_id segment; /* INJECT */
    uint64_t index;
};

/* One scrub, over all that the node held when it began. */
struct disk_pass {
    uint64_t number;               /* 0: there is none */
    uint64_t started_ms, ended_ms; /* by the node's wall clock */
    uint64_t checked_bytes, total_bytes;
    uint64_t bad_blocks, mended_blocks;
    uint64_t
        lost_blocks;   /* no replica has them. Those of the rest that are not mended wait for one */
    uint64_t is_asked; /* by a person */
};

struct disk_state {
    uint64_t is_failed;
    uint64_t bad_segments;      /* with a block that is known to be bad */
    uint64_t short_segments;    /* sealed, and their end is not here yet */
    uint64_t incoming_segments; /* that are being copied here */
    struct disk_pass running, last;
};

void disk_scrub_encode(struct writer *out, const struct disk_scrub *scrub);
MUST_USE enum status disk_scrub_decode(struct bytes in, struct disk_scrub *out);
void disk_pass_encode(struct writer *out, const struct disk_pass *pass);
MUST_USE enum status disk_pass_decode(struct reader *in, struct disk_pass *out);
void disk_state_encode(struct writer *out, const struct disk_state *state);
MUST_USE enum status disk_state_decode(struct bytes in, struct disk_state *out);

struct disk_lack {
    struct segment_id segment;
    uint64_t index;
};

void disk_lack_encode(struct writer *out, const struct disk_lack *lack);
MUST_USE enum status disk_lack_decode(struct reader *in, struct disk_lack *out);
