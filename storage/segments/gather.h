/* Operation: copies the live blocks of a full volume to the end of the journal, and reads each part
 * of the volume once.
 *
 * The blocks of all segments are mixed in a volume. So it reads one *span* of the volume at a time,
 * and then writes the span's blocks by segment, in *pieces* of one commit each.
 *
 * It copies only blocks that it can read and verify, and reports no damage. Whatever it leaves in
 * the volume is for the caller, who reads it in the usual way. */
#pragma once

#include "storage/segments/segment_store.h"

#define GATHER_SPAN_BYTES MIB(16)

struct gather;

enum gather_event {
    GATHER_READY,   /* a piece is ready; call gather_write() when it should go */
    GATHER_SPAN,    /* a span is done, and more may follow; call gather_read() to go on */
    GATHER_DONE,    /* nothing else can be copied in this way */
    GATHER_STOPPED, /* the journal has no space, has failed, or is closing */
};

/* Nothing is in flight when this is called, so it may destroy the operation. */
typedef void (*gather_cb)(struct segment_store *store, enum gather_event event);

/* The caller keeps `volume` pinned. A piece has about `piece_bytes`, or one larger block. */
struct gather *gather_create(
    struct segment_store *store, struct volume *volume, uint64_t piece_bytes, gather_cb on_event);
/* Precondition: it is new, or has had its event since the last call of one of the next two. */
void gather_destroy(struct gather *gather);
/* Both may call `on_event` before they return. */
void gather_read(struct gather *gather);
void gather_write(struct gather *gather);
/* Returns true between GATHER_READY and gather_write(). */
bool gather_is_ready(const struct gather *gather);
