/* The TideMQ source of a mirror (mirror_source.h). It uses an operator's certificate of the source.
 *
 *   tidemq_source.c   opening, and the catalog, which comes from the metadata view
 *   tidemq_answer.c   the parsers of the shards' and nodes' answers
 *   tidemq_look.c     the bounds of queues, and the commits and members of groups
 *   tidemq_clients.c  the gRPC clients of all compute nodes
 *   tidemq_survey.c   what `plan` and `switch` show
 *   tidemq_read.c     reading messages
 *   tidemq_users.c    copying users
 *   tidemq_timers.c   copying waiting delayed messages
 *   tidemq_copies.c   copying resent dead letters
 *   tidemq_handled.c  copying which dead letters are handled
 *
 * In a catalog, the `settings` of every topic and group have its id at the source. */
#pragma once

#include "net/proto/layout.h"
#include "tools/mirror/mirror_ask.h"
#include "tools/mirror/mirror_catalog.h"
#include "tools/mirror/tidemq/tidemq_answer.h"

struct tidemq {
    struct mirror_source base;
    struct admin *admin;
    struct admin_meta *meta; /* borrowed */
    char name[NAME_BYTES_MAX + 1];
    char identity[META_MIRROR_SOURCE_BYTES_MAX + 1];

    /* These are set by the first catalog. */
    struct instance_id instance;
    uint32_t initial_shard_count;
    struct mirror_link link;
    uint32_t shard_count; /* of the last catalog */

    struct mirror_buffer starts; /* tidemq_look.c's */
    uint64_t newest_ids[2];      /* the highest topic id and group id that a shard has told */
    struct tidemq_clients *clients;
    struct tidemq_reader *reader;
    struct tidemq_users *users;
    struct tidemq_timers *timers;
    struct tidemq_copies *copies;
    struct tidemq_handled *handled;
};

static inline struct tidemq *tidemq_of(struct mirror_source *source)
{
    return CONTAINER_OF(source, struct tidemq, base);
}

static inline uint32_t tidemq_shard_of(
    const struct tidemq *source, const struct mirror_topic *topic, uint32_t queue)
{
    return layout_shard(layout_of_topic(&topic->settings, source->initial_shard_count), queue);
}

/* Brings the source's view up to date, and checks that it has the instance. */
bool tidemq_view(struct tidemq *source, struct mirror_problem *problem);

/* No shard tells this kind of fact. The facts behind it are those of shard `queue`. */
#define TIDEMQ_FACT_SHARD UINT32_MAX

/* Collects the struct mirror_fact of all shards. The caller frees `out`, also after a failure. */
bool tidemq_facts(struct tidemq *source, bool with_groups, struct mirror_buffer *out,
    struct mirror_problem *problem);
bool tidemq_look(
    struct mirror_source *base, struct mirror_catalog *catalog, struct mirror_problem *problem);
bool tidemq_look_groups(
    struct mirror_source *base, struct mirror_catalog *catalog, struct mirror_problem *problem);

/* Finds a catalog's topics and groups by their ids at the source. */
struct tidemq_index {
    struct mirror_buffer topics, groups;
};

void tidemq_index_init(
    struct tidemq_index *index, struct mem *mem, const struct mirror_catalog *catalog);
void tidemq_index_deinit(struct tidemq_index *index, struct mem *mem);
/* Returns the index in the catalog, or UINT32_MAX. `ids` is one of the two buffers. */
uint32_t tidemq_index_find(const struct mirror_buffer *ids, uint64_t id);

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

bool tidemq_users_copy(struct mirror_source *base, struct admin_meta *target,
    struct mirror_users_step *step, struct mirror_problem *problem);
/* Copies a bounded step, and sets *has_more if more is left. It never clears it. */
bool tidemq_timers_copy(struct tidemq *source, struct admin_meta *target,
    const struct mirror_pair *pairs, uint32_t pair_count, bool *has_more,
    struct mirror_problem *problem);
void tidemq_users_close(struct tidemq *source);
uint64_t tidemq_timers_copied_ms(struct mirror_source *base, const struct mirror_topic *topic);
void tidemq_timers_close(struct tidemq *source);

/* Selects the queues that are behind, and returns their number. The search starts at `turn` and
 * advances it, so that queues which stay behind cannot starve the others. */
uint32_t tidemq_copies_select(
    struct mirror_catalog *catalog, uint32_t *turn, struct mirror_copies **out, uint32_t count_max);
bool tidemq_copies_copy(struct mirror_source *base, struct admin_meta *target,
    struct mirror_catalog *catalog, bool *has_more, struct mirror_problem *problem);
void tidemq_copies_close(struct tidemq *source);

bool tidemq_handled_copy(struct mirror_source *base, struct admin_meta *target,
    const struct mirror_letters *lanes, uint32_t count, bool *has_more,
    struct mirror_problem *problem);
bool tidemq_handled_compare(struct mirror_source *base, struct admin_meta *target,
    const struct mirror_letters *letters, uint64_t *out_count, struct mirror_problem *problem);
void tidemq_handled_close(struct tidemq *source);
