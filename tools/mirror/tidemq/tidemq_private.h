/* The TideMQ source of a mirror (mirror_source.h). It uses an operator's certificate of the source.
 *
 *   tidemq_source.c   opening, and the catalog, which comes from the metadata view
 *   tidemq_ask.c      blocking questions to many shards at once
 *   tidemq_answer.c   the parsers of the shards' and nodes' answers
 *   tidemq_look.c     the bounds of queues, and the commits and members of groups
 *   tidemq_clients.c  the gRPC clients of all compute nodes
 *   tidemq_survey.c   what `plan` and `switch` show
 *   tidemq_read.c     reading messages
 *   tidemq_users.c    copying users
 *   tidemq_timers.c   copying waiting delayed messages
 *
 * In a catalog, the `settings` of every topic and group have its id at the source. */
#pragma once

#include "tools/mirror/mirror_link.h"
#include "tools/mirror/mirror_problem.h"
#include "tools/mirror/tidemq/tidemq_answer.h"

#define TIDEMQ_NS_PER_MS   UINT64_C(1000000)
#define TIDEMQ_HEALTH_HINT "run `tidectl cluster health` for the source to find the cause"

/* Bytes that grow at their end. Zeroed: empty. */
struct tidemq_buffer {
    uint8_t *base;
    size_t used_bytes, size_bytes;
};

struct tidemq {
    struct mirror_source base;
    struct admin *admin;
    struct admin_meta *meta; /* borrowed */
    char name[NAME_BYTES_MAX + 1];
    char identity[META_MIRROR_SOURCE_BYTES_MAX + 1];

    /* These are set by the first catalog. */
    struct instance_id instance;
    uint32_t shard_count;
    struct mirror_link link;

    struct tidemq_buffer group_ids; /* of the last catalog, as sorted u64 */
    struct tidemq_buffer starts;    /* tidemq_look.c's */
    struct tidemq_clients *clients;
    struct tidemq_reader *reader;
    struct tidemq_users *users;
    struct tidemq_timers *timers;
};

static inline struct tidemq *tidemq_of(struct mirror_source *source)
{
    return CONTAINER_OF(source, struct tidemq, base);
}

static inline uint32_t tidemq_shard_of(
    const struct tidemq *source, const struct mirror_topic *topic, uint32_t queue)
{
    return (topic->settings.shard_base + queue) % source->shard_count;
}

/* ---- tidemq_ask.c ---------------------------------------------------------------------------- */

void tidemq_buffer_add(
    struct tidemq_buffer *buffer, struct mem *mem, const void *base, size_t size);
void tidemq_buffer_free(struct tidemq_buffer *buffer, struct mem *mem);

static inline struct bytes tidemq_buffer_bytes(const struct tidemq_buffer *buffer)
{
    return bytes_make(buffer->base, buffer->used_bytes);
}

/* Orders items that begin with a u64, for qsort() and bsearch(). */
int tidemq_id_compare(const void *left, const void *right);
/* Sorts the buffer's items, which begin with a u64. */
void tidemq_buffer_sort(struct tidemq_buffer *buffer, size_t item_bytes);
/* Returns the item of a sorted buffer that begins with `id`, or NULL. */
void *tidemq_buffer_find(const struct tidemq_buffer *buffer, size_t item_bytes, uint64_t id);

/* One question or order for one shard. Zeroed: it is not sent. */
struct tidemq_ask {
    uint16_t verb;
    uint32_t shard;
    struct tidemq_buffer request, answer;

    /* private */
    struct mirror_call call;
    struct env_timer timer;
    uint32_t *open_count;
};

struct tidemq_ask *tidemq_asks_create(struct mem *mem, uint32_t count);
void tidemq_asks_destroy(struct mem *mem, struct tidemq_ask *asks, uint32_t count);
/* Sends them all at once, and repeats each until it succeeds or the timeout is over. `side` is
 * "source" or "target". A shard's NOT_FOUND counts as an empty answer. */
bool tidemq_asks_run(struct mirror_link *link, const char *side, struct tidemq_ask *asks,
    uint32_t count, struct mirror_problem *problem);
/* These two describe a failure, and return false. */
bool tidemq_explain(
    const struct mirror_call *call, const char *side, struct mirror_problem *problem);
bool tidemq_explain_answer(const char *side, uint32_t shard, struct mirror_problem *problem);
/* The same for a call to the metadata service. */
bool tidemq_explain_meta(
    const char *side, enum status status, const char *sentence, struct mirror_problem *problem);

/* ---- the other files ------------------------------------------------------------------------- */

/* Brings the source's view up to date, and checks that it has the instance. */
bool tidemq_view(struct tidemq *source, struct mirror_problem *problem);
/* Returns zeroed memory or a copy from the catalog's arena, which has no limit. */
void *tidemq_array(struct mirror_catalog *catalog, size_t count, size_t item_bytes);

/* Collects the struct mirror_fact of all shards. The caller frees `out`, also after a failure. */
bool tidemq_facts(struct tidemq *source, bool with_groups, struct tidemq_buffer *out,
    struct mirror_problem *problem);
bool tidemq_look(
    struct mirror_source *base, struct mirror_catalog *catalog, struct mirror_problem *problem);
bool tidemq_look_groups(
    struct mirror_source *base, struct mirror_catalog *catalog, struct mirror_problem *problem);

/* Finds a catalog's topics and groups by their ids at the source. */
struct tidemq_index {
    struct tidemq_buffer topics, groups;
};

void tidemq_index_init(
    struct tidemq_index *index, struct mem *mem, const struct mirror_catalog *catalog);
void tidemq_index_deinit(struct tidemq_index *index, struct mem *mem);
/* Returns the index in the catalog, or UINT32_MAX. `ids` is one of the two buffers. */
uint32_t tidemq_index_find(const struct tidemq_buffer *ids, uint64_t id);

/* Asks all compute nodes for their gRPC clients. */
void tidemq_clients_start(struct tidemq *source);
/* Waits for their answers, and lists each client once, sorted by group. The list is valid until the
 * next start. Returns false if a node did not tell all its clients. */
bool tidemq_clients_wait(
    struct tidemq *source, const struct tidemq_client **out, uint32_t *out_count);
void tidemq_clients_close(struct tidemq *source);

bool tidemq_survey(
    struct mirror_source *base, struct mirror_catalog *catalog, struct mirror_problem *problem);

void tidemq_read(struct mirror_source *base, struct mirror_read *read);
void tidemq_read_cancel(struct mirror_source *base, struct mirror_read *read);
void tidemq_read_close(struct tidemq *source);

/* Both copy a bounded step, and set *has_more if more is left. They never clear it. */
bool tidemq_users_copy(struct tidemq *source, struct admin_meta *target, bool *has_more,
    struct mirror_problem *problem);
bool tidemq_timers_copy(struct tidemq *source, struct admin_meta *target,
    const struct mirror_pair *pairs, uint32_t pair_count, bool *has_more,
    struct mirror_problem *problem);
void tidemq_users_close(struct tidemq *source);
void tidemq_timers_close(struct tidemq *source);
