/* Blocking questions to many shards of a TideMQ instance at once, so that a look costs one round
 * trip, and a shard that is down does not hide the answers of the others. */
#pragma once

#include "tools/mirror/mirror_link.h"
#include "tools/mirror/mirror_problem.h"

#define MIRROR_HEALTH_HINT(side) "run `tidectl cluster health` for the " side " to find the cause"

/* Bytes that grow at their end. Zeroed: empty. */
struct mirror_buffer {
    uint8_t *base;
    size_t used_bytes, size_bytes;
};

void mirror_buffer_add(
    struct mirror_buffer *buffer, struct mem *mem, const void *base, size_t size);
void mirror_buffer_free(struct mirror_buffer *buffer, struct mem *mem);

static inline struct bytes mirror_buffer_bytes(const struct mirror_buffer *buffer)
{
    return bytes_make(buffer->base, buffer->used_bytes);
}

/* Sorts the buffer's items, which begin with a u64. */
void mirror_buffer_sort(struct mirror_buffer *buffer, size_t item_bytes);
/* Returns the item of a sorted buffer that begins with `id`, or NULL. */
void *mirror_buffer_find(const struct mirror_buffer *buffer, size_t item_bytes, uint64_t id);

/* One question or order for one shard. Zeroed: it is not sent. */
struct mirror_ask {
    uint16_t verb;
    uint32_t shard;
    struct mirror_buffer request, answer;
    struct mirror_call call; /* out: its status */

    /* private */
    bool is_missing_empty;
    uint32_t unknown_count;
    struct env_timer timer;
    uint32_t *open_count;
};

struct mirror_ask *mirror_asks_create(struct mem *mem, uint32_t count);
void mirror_asks_destroy(struct mem *mem, struct mirror_ask *asks, uint32_t count);
/* Sends them all at once, and repeats each until it succeeds or `deadline_ns` has come. With
 * `is_missing_empty`, a shard's NOT_FOUND counts as an empty answer. */
void mirror_asks_send(struct mirror_link *link, struct mirror_ask *asks, uint32_t count,
    uint64_t deadline_ns, bool is_missing_empty);
/* The same with the session's timeout and `is_missing_empty`. Returns false if one has failed.
 * `side` is "source" or "target". */
bool mirror_asks_run(struct mirror_link *link, const char *side, struct mirror_ask *asks,
    uint32_t count, struct mirror_problem *problem);
/* These two describe a failure, and return false. A passing failure is an outage. */
bool mirror_ask_explain(const struct mirror_call *call, const char *side, bool is_passing,
    struct mirror_problem *problem);
bool mirror_ask_explain_answer(const char *side, uint32_t shard, struct mirror_problem *problem);
/* The same for a call to the metadata service. */
bool mirror_ask_explain_meta(
    const char *side, enum status status, const char *sentence, struct mirror_problem *problem);
