/* Core. Cuts the records of one append round into several blocks, because a reader has to load the
 * whole block of each message that it wants (ADR 0012).
 *
 * - A block is cut before a send that would take it above the limit `block_cut_bytes`.
 * - From FORMAT_READS on, a send to a quiet topic gets a block without other sends. A shard earns
 *   one such block with every 100 messages. When these run short, only quieter topics get them.
 *
 * A cut is made only before a send, so it never separates the records of one operation. The blocks
 * between two calls of shard_core_close() are a *group*. The log compresses and sends a group as if
 * it were one block. Nothing here is state of the log: a new owner learns the rates again. */
#pragma once

#include "net/proto/ids.h"

#define CORE_CUT_BYTES_DEFAULT (64u << 10)
#define CORE_CUT_COUNTERS_BITS 9u

struct shard_core;

/* All zero at first. */
struct core_cut {
    /* private */
    uint64_t continued;                  /* 1 + position of the block after the last cut */
    uint32_t group_bytes, group_records; /* of the group's blocks before that one */
    uint64_t quiet;                      /* 1 + position of the last block for a quiet topic */
    struct topic_id quiet_topic;
    uint64_t quiet_bytes_max; /* other sends may fill that block so far */
    uint32_t debt;            /* messages that have yet to pay for the cuts around quiet topics */
    uint32_t message_count;   /* recent messages of all topics */
    uint16_t counters[2][1u << CORE_CUT_COUNTERS_BITS]; /* the same by topic: a count-min sketch */
};

/* Cuts or closes the open block if the send belongs in a new one.
 * Precondition: the caller writes at least one record next. */
void core_cut_before_send(
    struct shard_core *core, struct topic_id topic, uint32_t message_count, uint64_t size_bytes);
/* Returns the number of records in the open block and in the earlier blocks of its group.
 * Precondition: a block is open. */
uint32_t core_cut_record_count(const struct shard_core *core);
