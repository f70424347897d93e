/* Common code for the calls of mqadmin, the dashboard and the exporter. A tool sees the caller's
 * instance as one cluster with one broker.
 *
 * Tools send some calls to every broker of a topic's route, and so also to the spare
 * (remoting_spare.h). Tables that a tool merges by their keys are the same at both nodes. Where a
 * tool adds numbers or joins lists, the spare answers with nothing. Both nodes carry out a change.
 *
 * As in request.h, a function that returns false or NULL has refused the op already. */
#pragma once

#include "compute/admin/traffic.h"
#include "compute/gateway/remoting/remoting_op.h"
#include "compute/router/ask_all.h"

/* Tools compare this between the pages of a list. Our lists have one page. */
#define REMOTING_ADMIN_DATA_VERSION "{\"counter\":0,\"stateVersion\":0,\"timestamp\":0}"

/* A rate as a decimal number, for remoting_text_put(). */
#define REMOTING_RATE_FORMAT "%llu.%03u"
#define REMOTING_RATE(per_1000_s)                                                                  \
    (unsigned long long)((per_1000_s) / 1000), (unsigned)((per_1000_s) % 1000)

/* ---- the text of an answer ----------------------------------------------------------------------
 * Some tables have objects as their keys, which no JSON library writes. Names of topics, groups and
 * brokers need no escapes. */

/* It starts zeroed but for `mem`, and holds no memory until something is put. */
struct remoting_text {
    struct mem *mem; /* borrowed */
    char *base;      /* owned */
    size_t used_bytes, size_bytes;
    bool is_too_large; /* for a frame; nothing more is put */
};

static inline struct remoting_text remoting_text_make(const struct remoting_op *op)
{
    return (struct remoting_text){ .mem = op->base.broker->env->mem };
}

/* Precondition: the result has less than 2 KiB. */
void remoting_text_put(struct remoting_text *text, const char *format, ...) PRINTF_LIKE(2, 3);
/* Puts a comma, unless an object or an array has just begun. */
void remoting_text_next(struct remoting_text *text);
/* Puts a client's text as a JSON string. Bytes that are not UTF-8 become '?'. */
void remoting_text_string(struct remoting_text *text, struct bytes string);
/* Puts the object that names a queue. */
void remoting_text_queue(
    struct remoting_text *text, const char *broker_name, const char *topic_name, uint32_t queue);
/* Answers with the text, and frees it. `answer` has further fields, or is NULL. */
void remoting_text_answer(
    struct remoting_op *op, struct remoting_text *text, struct remoting_out *answer);

/* ---- lookups ------------------------------------------------------------------------------------
 * These two take the name from the field `key`, and check that the user has one of `actions`. If
 * the view lacks the name, they also return NULL, and run `again` when the view has caught up. */

MUST_USE const struct view_topic *remoting_admin_topic_of(
    struct remoting_op *op, const char *key, unsigned actions, remoting_op_next again);
MUST_USE const struct view_group *remoting_admin_group_of(
    struct remoting_op *op, const char *key, unsigned actions, remoting_op_next again);
/* For questions about what a group has done. A group that does not exist has done nothing, as with
 * Apache, and gets the id 0. Otherwise it works like remoting_admin_group_of(). */
MUST_USE bool remoting_admin_group_id_of(
    struct remoting_op *op, const char *key, remoting_op_next again, struct group_id *out);
/* Returns true if the view has caught up during this request. If not, `again` runs when it has. */
MUST_USE bool remoting_admin_is_current(struct remoting_op *op, remoting_op_next again);
/* Returns the user in whose name a change goes into the audit. */
MUST_USE const struct view_user *remoting_admin_user(struct remoting_op *op);

/* Checks the right that figures and lists of the whole instance need. */
static inline MUST_USE bool remoting_admin_may_see_all(struct remoting_op *op)
{
    return request_may(&op->base, ACCESS_GET, ACCESS_TOPIC, BYTES_LITERAL("*"));
}

/* Returns true if lists show this name to the user. It does not refuse. */
static inline bool remoting_admin_shows(
    const struct remoting_op *op, enum access_resource resource, const char *name)
{
    return request_is_allowed(&op->base, ACCESS_ALL, resource, bytes_from_text(name));
}

/* ---- waiting --------------------------------------------------------------------------------- */

/* Refuses the op unless `status`, which is the outcome of a question to the shards, is OK. */
MUST_USE bool remoting_admin_check(struct remoting_op *op, enum status status);

/* Asks all shards, and runs `next` if all have answered. The answers are valid until it returns.
 * The request is the topic's id and name, or empty if `topic` is NULL. */
void remoting_admin_ask(struct remoting_op *op, enum ask_verb verb, const struct view_topic *topic,
    void (*next)(struct remoting_op *op, const struct ask_all *ask));

/* Sums the traffic of all nodes. Ids of 0 mean the whole instance. The figures live as long as the
 * op. */
void remoting_admin_measure(struct remoting_op *op, struct topic_id topic, struct group_id group,
    void (*next)(struct remoting_op *op, const struct traffic_figures *figures));
/* The same for figures that tools add over the brokers: for the spare they are 0. */
void remoting_admin_measure_once(struct remoting_op *op, bool is_spare, struct topic_id topic,
    struct group_id group,
    void (*next)(struct remoting_op *op, const struct traffic_figures *figures));
