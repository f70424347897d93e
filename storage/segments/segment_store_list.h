/* Operation: READ_MANY. Reads a list of blocks of one segment, with one job of a thread for each
 * volume. If a volume's rows are not in memory, a job before that one reads only the footer pages
 * that hold the listed rows.
 *
 * Those pages have no checksum of their own. A block proves its row, because it must have the
 * row's size and chain value. So this operation never reports damage. It ends the list at the first
 * block that it cannot give. If that is the first block of the list, segment_store_read() decides
 * the result, from the whole and verified footer. */
#pragma once

#include "storage/core/read_plan.h"
#include "storage/segments/segment_store.h"

#define SEGMENT_STORE_LIST_BYTES_MAX (4u << 20) /* of a response; its first block may be larger */

struct segment_store_list {
    struct storage_read_many_request request;    /* in */
    void (*done)(struct segment_store_list *op); /* in: last touch */
    void *context;
    enum status status;                /* out: as of segment_store_read(), for the first block */
    struct storage_read_result result; /* out: a prefix; blocks are valid until done() returns */

    /* private */
    struct segment_store *store;
    struct instance_id instance;
    uint8_t *answer;
    uint32_t answer_bytes;
    /* A group is the next blocks of the list that lie in one volume. */
    struct volume *volume;
    uint32_t group_count;
    struct volume_row rows[STORAGE_READ_MANY_MAX];
    uint32_t places[STORAGE_READ_MANY_MAX]; /* in `buffer`: of each row, or of each block */
    struct env_range ranges[READ_PLAN_RANGES_MAX];
    uint8_t *buffer;
    uint32_t buffer_bytes;
    struct volume_open open;
    struct env_req req;
    struct segment_store_read first;
};

void segment_store_list(struct segment_store *store, struct segment_store_list *op);
