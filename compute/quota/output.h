/* The memory for messages on their way to consumers, which is `request-bytes` for a node. A message
 * counts at its shard's owner from when a receive takes it until that receive ends. It counts at
 * the gateway while the answer waits for its client.
 *
 * An instance's answers shrink when it has used half of its share. At the whole share its receives
 * back off, as under a quota. No connection is closed for that. */
#pragma once

#include "compute/quota/sharing.h"
#include "net/proto/quota.h"

#define OUTPUT_SHRUNK_BYTES (128u << 10) /* of an answer, which still has at least one message */
#define OUTPUT_RETRY_MS     4u

/* It starts zeroed, apart from the first two fields. */
struct output {
    struct cluster_view *view; /* borrowed */
    uint64_t limit_bytes;
    struct sharing bytes;
};

static inline bool output_fits(const struct output *output, struct instance_id instance,
    uint64_t limit_bytes, uint64_t size_bytes)
{
    return sharing_admits(
        output->view, sharing_use(&output->bytes, instance, limit_bytes), size_bytes);
}

static inline bool output_admits(
    const struct output *output, struct instance_id instance, uint64_t size_bytes)
{
    return output_fits(output, instance, output->limit_bytes, size_bytes);
}

static inline bool output_is_short(const struct output *output, struct instance_id instance)
{
    return !output_fits(output, instance, output->limit_bytes / 2, OUTPUT_SHRUNK_BYTES);
}

/* Answers from other nodes arrive unannounced, so they can exceed the share. */
static inline bool output_is_overrun(const struct output *output, struct instance_id instance)
{
    return !output_fits(output, instance, output->limit_bytes / 2 * 3, 1);
}

/* Returns the reason with which a read backs off. */
static inline struct quota_refusal output_refusal(void)
{
    return (struct quota_refusal){ .kind = QUOTA_INSTANCE_RECEIVE, .retry_ms = OUTPUT_RETRY_MS };
}
