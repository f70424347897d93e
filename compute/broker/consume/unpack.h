/* Decompresses bodies for a consumer of the other protocol, in a worker thread. A body is stored as
 * it arrived. But classic clients cannot read gzip, and not every gRPC SDK reads zlib, lz4 or zstd.
 *
 * One answer could grow to 32 times the largest body. So when its plain bodies exceed a budget, the
 * rest are compressed again, in the consumer's own way. A body that cannot be decompressed, or that
 * expands beyond the limit of a body, is delivered as it is stored. */
#pragma once

#include "compute/broker/broker.h"
#include "net/body_codec.h"
#include "net/proto/record.h"

#define UNPACK_PLAIN_BYTES (4u << 20) /* the budget */

struct unpack_body {
    struct bytes stored;       /* input; empty: this one needs nothing */
    struct body_buffer result; /* output; a NULL base: deliver what is stored */
    bool is_packed;            /* output: the result is in `again` */
};

struct unpack_op {
    /* Inputs. */
    struct unpack_body *bodies;
    uint32_t count;
    enum body_codec again; /* ZLIB or GZIP; NONE: the consumer reads neither */
    /* Runs once, never inside unpack_submit(). The results are freed when it returns, so `bodies`
     * must outlive it. */
    void (*done)(struct unpack_op *op);

    /* private */
    struct broker *broker;
    struct env_req work;
};

/* `op` and its bodies are one allocation from the node's memory, which is freed after `done`. */
void unpack_submit(struct broker *broker, struct unpack_op *op);

/* Returns true if a gRPC consumer cannot read one of these messages. */
static inline bool unpack_is_needed(const struct record_message *messages, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (messages[i].classic.codec != RECORD_CODEC_NONE)
            return true;
    }
    return false;
}

/* Copies the messages, and passes them to `done` with bodies that a gRPC consumer can read. They
 * are valid until it returns. It runs once, never inside this call. */
typedef void (*unpack_done)(void *context, const struct record_message *messages);
void unpack_messages(struct broker *broker, const struct record_message *messages, uint32_t count,
    bool reads_gzip, unpack_done done, void *context);
/* Does the same for one message at once, into the arena. It is for admin calls. */
void unpack_now(struct broker *broker, struct arena *arena, struct record_message *message);
