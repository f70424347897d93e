/* Reads all blocks that a segment store holds, and proves each. It goes volume by volume: blocks of
 * many segments lie between each other, so that segment by segment each byte would be read often.
 * What moves meanwhile is proven when it moves. */
#pragma once

#include "base/heap.h"
#include "storage/segments/segment_store.h"

struct segment_store_check {
    uint64_t generation;      /* in, and out: volumes before it are done. 0: from the beginning */
    uint64_t last_generation; /* in */
    void (*done)(struct segment_store_check *op); /* in: last touch of a step */
    /* out: OK (a step); END; CORRUPT (the block below is suspect); AGAIN (later); IO (where the
     * blocks of a volume lie cannot be read: `unread_count` of them) */
    enum status status;
    struct segment_id segment;
    uint64_t index;
    uint64_t read_bytes, checked_bytes, unread_count; /* out: of this step */
    uint64_t looked_count; /* out: how often it has looked at a run to find the next blocks */

    /* private */
    struct segment_store *store;
    struct segment_store_cursor *cursors; /* none: no volume is at work */
    uint32_t cursor_count, number;
    struct heap stretches; /* with is_planned: by the generation of their next blocks */
    bool is_planned;
    struct volume *volume;
    uint64_t position, alone_until;
    uint8_t *buffer;
    struct segment_store_rows rows;
    struct volume_open open;
    struct env_req req;
};

void segment_store_check_step(struct segment_store *store, struct segment_store_check *op);
/* Between steps: frees what it holds, and forgets all but `generation`. */
void segment_store_check_reset(struct segment_store_check *op, struct mem *mem);
/* Of the blocks that a check would read now, about. */
uint64_t segment_store_check_bytes(const struct segment_store *store);

/* Flips a bit of a durable block on the disk, as rot would. */
struct segment_store_inject {
    struct segment_id segment;                     /* in */
    uint64_t index;                                /* in */
    void (*done)(struct segment_store_inject *op); /* in: last touch */
    enum status
        status; /* out: OK, AGAIN, NOT_FOUND, FULL, IO; CONFLICT: damaged, or the only copy */

    /* private */
    struct segment_store *store;
    uint64_t position;
    uint8_t *page;
    struct volume_open open;
    struct env_req req;
};

void segment_store_inject(struct segment_store *store, struct segment_store_inject *op);
