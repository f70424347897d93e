/* The lag, rates and sizes that `topic list`, `topic show` and `group list` add to the settings.
 * They take one call to each compute node (net/proto/figures.h), and never fail a command: a figure
 * that is not known is null. */
#pragma once

#include "net/proto/figures.h"
#include "tools/admin/admin_kind.h"
#include "tools/admin/admin_meta.h"

struct list_figures {
    struct mem *mem;
    struct figures_head answered;                               /* by all nodes so far */
    bool knows_lag, knows_stored, knows_handled, knows_traffic; /* set by list_figures_finish() */

    /* private */
    struct list_part *parts; /* the rows of all answers */
    size_t part_count;
    uint32_t answer_count;
    struct list_sum *sums;
};

/* Returns copies of the compute nodes that may have clients. The caller frees them. */
struct meta_node *list_figures_nodes(const struct admin_meta *meta, uint32_t *out_count);
/* Asks about meta->instance, and gives a note if something stays unknown. `only` is a topic, or 0
 * for all. The view may change meanwhile. */
void list_figures_ask(struct admin_meta *meta, struct topic_id only, struct list_figures *out);
void list_figures_free(struct list_figures *figures);

/* The two halves of list_figures_ask() that need no cluster. `figures` starts with only its `mem`.
 * CORRUPT: the answer cannot be read, and nothing of it was added. */
MUST_USE enum status list_figures_add(struct list_figures *figures, struct bytes answer);
void list_figures_finish(struct list_figures *figures, const struct admin_view *view,
    const struct meta_instance *instance, bool has_every_node);

/* Puts null if the count is not known. */
void list_figures_put_count(
    struct json_value *object, const char *key, bool is_known, uint64_t count);
/* Puts sendRate, receiveRate, storedBytes, messages and groupCount. */
void list_figures_put_topic(
    const struct list_figures *figures, struct topic_id topic, struct json_value *object);
/* Puts minOffset, maxOffset and lastMessage. `shard` is the number of the queue's shard. */
void list_figures_put_queue(const struct list_figures *figures, struct topic_id topic,
    uint32_t queue, uint32_t shard, struct json_value *object);
/* Puts lag and lagMs. */
void list_figures_put_lag(
    const struct list_figures *figures, struct group_id group, struct json_value *object);
/* Puts these two, deadLetters, unhandledDeadLetters and receiveRate. */
void list_figures_put_group(
    const struct list_figures *figures, struct group_id group, struct json_value *object);
/* True if the group has a position in one of the topics that were asked about. */
bool list_figures_is_reader(const struct list_figures *figures, struct group_id group);

/* The operation of `topic list` and `group list`. With --settings it asks no compute node. */
int list_figures_list(struct admin *admin, const struct admin_args *args, struct json_value **out);
