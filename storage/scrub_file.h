/* DIR/scrub: how far the scrub has come, and what the last one found. It is written in place and
 * not synced: a node that cannot read it scrubs again, no more. Little endian.
 *
 *   0 magic u32 "TMQS"    4 crc32c of all behind it u32
 *   8 when the next one is due, by the wall clock u64
 *  16 generation u64, last generation u64: the volumes that the running one has before it
 *  32 the running one, then the last one, as net/proto/disk.h has them */
#pragma once

#include "base/env.h"
#include "net/proto/disk.h"

#define SCRUB_FILE_BYTES 176u

struct scrub_progress {
    uint64_t due_ms; /* 0: not known */
    uint64_t generation, last_generation;
    struct disk_pass running, last;
};

void scrub_file_encode(const struct scrub_progress *progress, uint8_t out[SCRUB_FILE_BYTES]);
MUST_USE enum status scrub_file_decode(struct bytes in, struct scrub_progress *out);

struct scrub_file {
    struct env *env;                     /* in */
    const char *dir;                     /* in: borrowed */
    void (*done)(struct scrub_file *op); /* in: last touch, whatever came of it */

    /* private */
    struct scrub_progress *out; /* NULL: it writes */
    struct env_file *file;
    struct env_req req;
    uint8_t bytes[SCRUB_FILE_BYTES];
};

/* *out stays as it is if the file cannot be read. */
void scrub_file_read(struct scrub_file *op, struct scrub_progress *out);
void scrub_file_write(struct scrub_file *op, const struct scrub_progress *progress);
