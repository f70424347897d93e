/* A shard core with its log in memory: for tests of cores. Blocks that are closed go to `blocks`;
 * what the cache lost is loaded from there, as a storage node would. */
#pragma once

#include "compute/shard/core/ops/core_ask.h"
#include "compute/shard/core/receive/core_receive.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/send/core_send.h"
#include "compute/shard/core/state/tests/state_hash.h"

#define HARNESS_START_MS 1000000u

struct harness_block {
    uint8_t *raw;
    uint32_t raw_bytes;
    uint32_t record_count;
    uint64_t checkpoint; /* 1 + position where the newest complete one begins, when it was closed */
};

struct harness {
    struct mem mem;
    struct shard_core core;
    uint64_t now_ms;
    struct harness_block *blocks; /* by position */
    uint64_t block_count;
    uint64_t checkpoint; /* as above, now */
    uint64_t load_count;
    uint64_t send_count;
    uint32_t shard_number; /* for harness_ask() */
    uint8_t *answer;       /* of it */
};

void harness_init(struct harness *harness, const struct shard_limits *limits);
void harness_deinit(struct harness *harness);
/* Closes the open block, takes what is closed; all of it is durable. */
void harness_flush(struct harness *harness);
/* One message with this body and an id of its own; its offset. */
uint64_t harness_send(
    struct harness *harness, uint64_t topic, uint32_t queue, const char *body, const char *tag);
/* A block of the log into the cache. */
void harness_load(struct harness *harness, uint64_t position);
/* The block that it waits for, or an index page before that. */
void harness_load_for(struct harness *harness, struct shard_waiter *waiter);
/* Until it is no longer AGAIN, loading what it asks for. The answer is in op->messages on OK; the
 * caller deinits `work`. Flushes before the answer is read. */
enum status harness_receive(
    struct harness *harness, struct receive_work *work, struct shard_receive *op);
enum status harness_ack(struct harness *harness, uint64_t group, uint64_t topic, uint32_t queue,
    uint64_t offset, uint32_t attempt);
/* Until it is no longer AGAIN, loading what it asks for; then flushes. *answer lives until the
 * next. The core needs a format. */
enum status harness_ask(
    struct harness *harness, uint16_t verb, struct bytes request, struct bytes *answer);
/* A later owner: an empty core, filled from the log (from its checkpoint, if there is one). */
void harness_take_over(struct harness *harness);
/* Hash after folding [from, block_count) into an empty state. */
uint64_t harness_replay(struct harness *harness, uint64_t from, bool from_checkpoint);
