/* Limits that several peers must agree on, and how they relate. */
#pragma once

#include "base/base.h"

#define BODY_BYTES_MAX            (4u << 20)  /* one message's body */
#define PROPERTIES_BYTES_MAX      (16u << 10) /* user properties, tag and keys together */
#define SEND_MESSAGES_MAX         32          /* in one SendMessage */
#define RECEIVE_MESSAGES_MAX      32
#define GRPC_REQUEST_BYTES_MAX    (16u << 20)
#define GRPC_FRAME_OUT_BYTES_MAX  (5u << 20)
#define BLOCK_RAW_BYTES_TARGET    (1u << 20) /* a block under load; one message may exceed it */
#define BLOCK_RAW_BYTES_MAX       (5u << 20)
#define BLOCK_SMALL_BYTES         (256u << 10) /* below: one unacknowledged block per shard */
#define BLOCK_BYTES_MAX           (BLOCK_RAW_BYTES_MAX + (64u << 10)) /* header, incompressible */
#define COMMIT_BYTES_TARGET       (256u << 10)
#define APPEND_BYTES_MAX          (12u << 20) /* blocks in one APPEND rpc */
#define REPLICAS_MAX              3
#define NAME_BYTES_MAX            255
#define TOPIC_NAME_BYTES_MAX      128 /* at creation */
#define GROUP_NAME_BYTES_MAX      120
#define QUEUES_MAX                4096 /* per topic */
#define SHARDS_PER_INSTANCE_MAX   256
#define INSTANCE_DELAY_MS_DEFAULT (40 * UINT64_C(86400000))
#define INSTANCE_DELAY_MS_MIN     UINT64_C(1000)
#define INSTANCE_DELAY_MS_MAX     (3650 * UINT64_C(86400000))

/* Of classic clients. */
#define CLASSIC_PROPERTIES_BYTES_MAX 32767u /* user properties, tag and keys together */
#define SEND_BATCH_MESSAGES_MAX      32768  /* in one batch */
#define PULL_MESSAGES_DEFAULT        32u /* in one pull, unless the instance sets its own limit */
#define PULL_MESSAGES_MAX            1024u

static_assert(BODY_BYTES_MAX + (64u << 10) <= BLOCK_RAW_BYTES_MAX, "a message fits a block");
static_assert(BODY_BYTES_MAX + (64u << 10) <= GRPC_FRAME_OUT_BYTES_MAX, "and a frame out");
static_assert(BLOCK_BYTES_MAX <= APPEND_BYTES_MAX, "a block fits an APPEND");
