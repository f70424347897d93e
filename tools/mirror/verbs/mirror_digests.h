/* Reads consecutive messages of one queue, and keeps only their digests. */
#pragma once

#include "tools/mirror/mirror_source.h"

#define MIRROR_DIGESTS_MAX 4096u

struct mirror_digests {
    /* in */
    struct admin *admin;
    struct mirror_source *source;
    const struct mirror_topic *topic;
    uint32_t queue;

    /* out: as in struct mirror_read, but a read without a message counts as failed */
    enum status status;
    struct mirror_problem problem;
    uint64_t min_offset, max_offset;
    uint64_t first; /* the offset of digests[0] */
    uint64_t first_time_ms;
    uint32_t count;
    uint64_t digests[MIRROR_DIGESTS_MAX];
    bool is_delayed[MIRROR_DIGESTS_MAX];

    /* private */
    struct mirror_read read;
    bool is_open;
};

/* Begins to read at most `count` messages, so that two sides can be read at the same time. */
void mirror_digests_start(struct mirror_digests *digests, uint64_t offset, uint64_t count);
/* Runs the loop until the read has ended, if one was started. */
void mirror_digests_wait(struct mirror_digests *digests);
