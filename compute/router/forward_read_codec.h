/* Reads and what gateways tell of clients, as they travel between compute nodes; see
 * forward_codec.h.    DEAD      shard group topic u64, queue u32, offset u64, attempt u32, retry
 * QUERY     shard topic u64, queue u32, kind u8, time_ms, group u64; answer: offset u64   SET
 * shard group topic u64, queue u32, offset u64   PULL      shard topic u64, queue u32, offset u64,
 * message_max u32, is_waiting u8, tags             answer: next offset u64, count u8, then MESSAGE
 * records; of NOT_FOUND and INVALID too   CLIENTS   kind u8 (1: one is gone, 2: with receives),
 * period_ms u64, count u16, u64 of each;             kind 2: first, next u64, lost count u16, u64
 * of each. With 0x80 in the kind, from             format 7 on, then: count u16, and of each
 * instance its id u64 and count u16   retry     kind u8, fixed_ms u64, attempt_max, dead_queue u32,
 * length u16, the topic's name */
#pragma once

#include "compute/router/forward_codec.h"

#define FORWARD_CLIENTS_MAX 65535u
#define FORWARD_RETRY_BYTES (1 + 8 + 4 + 4 + 2 + NAME_BYTES_MAX)
#define FORWARD_READ_BYTES                                                                         \
    (FORWARD_SMALL_BYTES + FORWARD_RETRY_BYTES) /* all but tags and messages */

/* So many of the clients, next in their list, are this instance's. */
struct forward_clients_of {
    struct instance_id instance;
    uint32_t count;
};

struct forward_clients {
    bool is_gone;       /* the one that is named said goodbye */
    bool has_receives;  /* from format 4 on */
    bool has_instances; /* from format 7 on; without, the clients may be anybody's */
    uint32_t instance_count;
    const struct forward_clients_of *instances;
    struct shard_clients told;
};

void forward_read_codec_retry(struct writer *out, const struct shard_retry *retry);
MUST_USE enum status forward_read_codec_retry_decode(struct reader *in, struct shard_retry *retry);

void forward_read_codec_dead(
    struct writer *out, struct shard_id shard, const struct shard_op *head);
MUST_USE enum status forward_read_codec_dead_decode(
    struct bytes in, struct arena *arena, struct shard_id *shard, struct shard_op *head);
void forward_read_codec_query(
    struct writer *out, struct shard_id shard, const struct shard_op *head);
MUST_USE enum status forward_read_codec_query_decode(
    struct bytes in, struct arena *arena, struct shard_id *shard, struct shard_op *head);
void forward_read_codec_queried(struct writer *out, const struct shard_op *head);
MUST_USE enum status forward_read_codec_queried_decode(
    struct bytes in, struct arena *arena, struct shard_op *head);
void forward_read_codec_set(struct writer *out, struct shard_id shard, const struct shard_op *head);
MUST_USE enum status forward_read_codec_set_decode(
    struct bytes in, struct arena *arena, struct shard_id *shard, struct shard_op *head);
size_t forward_read_codec_pull_bytes(const struct shard_op *head);
void forward_read_codec_pull(
    struct writer *out, struct shard_id shard, const struct shard_op *head);
MUST_USE enum status forward_read_codec_pull_decode(
    struct bytes in, struct arena *arena, struct shard_id *shard, struct shard_op *head);
size_t forward_read_codec_pulled_bytes(const struct shard_op *head);
void forward_read_codec_pulled(struct writer *out, const struct shard_op *head);
MUST_USE enum status forward_read_codec_pulled_decode(
    struct bytes in, struct arena *arena, struct shard_op *head);
size_t forward_read_codec_clients_bytes(const struct forward_clients *clients);
void forward_read_codec_clients(struct writer *out, const struct forward_clients *clients);
MUST_USE enum status forward_read_codec_clients_decode(
    struct bytes in, struct arena *arena, struct forward_clients *clients);
