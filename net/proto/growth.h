/* Core. Decides whether a topic may get more queues without a command, and which producers may use
 * them. The metadata service enforces these rules, and the tools explain them.
 *
 * A gRPC send gets its queue from the server, so more queues cannot change its order. A classic
 * producer may choose by a hash modulo the number of queues, which the server cannot recognize. So
 * classic producers get more queues only with the user's *consent*. */
#pragma once

#include "net/proto/meta_rpc.h"

/* X(NAME, name in JSON, end of the sentence "The topic cannot grow by itself, because ...") */
#define GROWTH_BARS(X)                                                                             \
    X(TYPE, "type", "its type ties messages to their queues")                                      \
    X(MIRROR, "mirror", "it is a mirror, and has the queues of its source")                        \
    X(LIMIT, "limit", "no further queues can be placed for it")                                    \
    X(DRAINING, "draining", "some of its queues are draining")                                     \
    X(NEVER, "never", "its growth is set to never")                                                \
    X(SINGLE, "single-queue", "it has one queue, so applications may rely on its order")           \
    X(ORDERED, "ordered-group", "an ordered group has used it")                                    \
    X(ORDERLY, "orderly-consumer", "an orderly consumer has used it")                              \
    X(BROADCAST, "broadcasting-consumer", "a broadcasting consumer has used it")                   \
    X(ASSIGNED, "self-assigning-consumer", "a consumer that chooses its own queues has used it")   \
    X(PULLED, "pulled", "a consumer has pulled from it by offset")                                 \
    X(FIXED, "fixed", "its number of queues is fixed")

/* The rules that can forbid the automatic growth of a topic. */
enum growth_bar {
    GROWTH_FREE,
#define GROWTH_ENUM(NAME, name, text) GROWTH_BAR_##NAME,
    GROWTH_BARS(GROWTH_ENUM)
#undef GROWTH_ENUM
};

enum growth_bar growth_bar_of(const struct meta_topic *topic, const struct meta_instance *instance);
/* Returns true if `--queues auto` would remove the bar. */
bool growth_bar_yields_to_consent(enum growth_bar bar);
/* These two return NULL for GROWTH_FREE. */
const char *growth_bar_name(enum growth_bar bar);
const char *growth_bar_text(enum growth_bar bar);

bool growth_type_can_grow(uint8_t type);
/* Returns true if the topic's added queues may be offered to classic producers too. */
bool growth_has_consent(const struct meta_topic *topic, const struct meta_instance *instance);
/* Returns true if TOPIC_OPEN would offer producers more queues than they have now. */
bool growth_can_open(const struct meta_topic *topic, const struct meta_instance *instance);

/* Checks a topic's fields of FORMAT_GROWTH, except the layout. Returns NULL or the broken rule. */
const char *growth_check_topic(const struct meta_topic *topic);

/* These two check fields that no user sets, in rows from a backup or a storage node. `instance` is
 * the topic's and is valid, or is NULL if it is not known. */
const char *growth_check_layout(
    const struct meta_topic *topic, const struct meta_instance *instance);
const char *growth_check_shards(const struct meta_instance *instance);
