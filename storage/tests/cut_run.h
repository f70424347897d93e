/* The power-cut campaign: owners of a few shards write to one segment store on a simulated disk;
 * the power is cut at a drawn disk operation; the segment store is opened again and compared with
 * what was sent and what was acknowledged. With rot, a drawn bit of what was durable flips while
 * the power is off. */
#pragma once

#include "storage/segments/segment_store.h"

struct cut_options {
    uint64_t seed;
    uint32_t cuts;
    uint32_t rot_in_thousand; /* chance that a cut comes with rot; the disk is new after it */
    uint32_t catalog_span;    /* 0: there is no catalog */
    bool is_verbose;
    const char *bug; /* planted: base/bug.h */
};

struct cut_result {
    uint64_t cuts, crashes_in_boot;
    uint64_t torn, cut_marks,
        kept_unacked; /* tails cut; segments marked; unacknowledged but there */
    uint64_t rots, rots_reported, rots_in_tail, rots_harmless, unreadable;
    uint64_t appends, acks, resends, fences, fences_refused, seals, trims, deletes, reads,
        blocks_read;
    uint64_t switched, recycled, returned, gaps, closes, refused_full, moved_bytes, copies;
    uint64_t volumes_unread, recoveries_repeated; /* with a catalog */
    uint64_t trace;                               /* of the last run: equal for equal options */
    char failure[512];                            /* "": all as it must be */
};

void cut_run(const struct cut_options *options, struct cut_result *result);
void cut_result_add(struct cut_result *sum, const struct cut_result *one);
void cut_result_print(const char *title, const struct cut_result *result);
