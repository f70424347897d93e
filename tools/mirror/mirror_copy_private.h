/* What the files of the copy share: mirror_copy.c has the tables, mirror_copy_read.c the reads,
 * mirror_copy_append.c the appends, and mirror_copy_report.c the reports. */
#pragma once

#include "tools/mirror/mirror_copy.h"

#define MIRROR_PLACE_BYTES (NAME_BYTES_MAX + 32)

/* The request of one append: a struct mirror_append, then records of consecutive messages. A batch
 * without messages moves the cursor over a loss. */
struct mirror_batch {
    uint64_t first, last_time_ms, last_digest;
    uint32_t count;
    bool is_sealed; /* it was sent or has to stay alone, so it takes no more messages */
    uint8_t *bytes;
    size_t used_bytes, capacity_bytes;
    struct mirror_batch *prev, *next;
};

/* Starts the append and the read that the flow is ready for. */
void mirror_copy_step(struct mirror_flow *flow);
/* Drops the flow's read and its batches, so that reading goes on at the cursor. */
void mirror_copy_rewind(struct mirror_flow *flow);
/* Writes "queue broker-a/3" into `out` (MIRROR_PLACE_BYTES). */
void mirror_copy_place(const struct mirror_flow *flow, char *out);

void mirror_copy_read_step(struct mirror_flow *flow);
void mirror_copy_read_cancel(struct mirror_flow *flow);
/* Starts the reads whose turn has come. */
void mirror_copy_read_pump(struct mirror_copy *copy);
/* Skips the messages from the cursor to `end` if the operator has accepted their loss, and stops
 * the track otherwise. `why` says what happened to them. Precondition: the flow has no batch. */
void mirror_copy_lose(struct mirror_flow *flow, uint64_t end, const char *why);

void mirror_copy_append_step(struct mirror_flow *flow);
void mirror_copy_append_cancel(struct mirror_flow *flow);
/* Adds the message at read_offset to the flow's batches. `bound_bytes` is the upper bound of its
 * record, and `expected_bytes` that of it and the messages that will follow at once. */
void mirror_copy_append_add(struct mirror_flow *flow, const struct record_message *message,
    size_t bound_bytes, size_t expected_bytes);
/* Adds a batch that moves the cursor to `end`. */
void mirror_copy_append_skip(struct mirror_flow *flow, uint64_t end);
void mirror_copy_append_drop(struct mirror_flow *flow);

void mirror_copy_report_start(struct mirror_copy *copy);
void mirror_copy_report_stop(struct mirror_copy *copy);
