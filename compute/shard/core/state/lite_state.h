/* Core. What a shard's log says of lite topics (net/proto/lite.h): which queue has which name, and
 * which clients of a group subscribe to it. All else about a lite topic is what any queue has.
 * Changed by the fold only.
 *
 * The dead letters that were resent to a group lie in a further queue beside their lite topic. Its
 * name is that of the lite topic, a '%', and the group's id in hex, so no client can name it. The
 * group's subscribers of the lite topic read it too, before the lite topic's own messages.
 *
 * In a checkpoint these stand before the object that they tell more of:
 *   20, before a queue  name
 *   21, before a group  count client:u64..., count offset...: its subscribers, what is suspended
 *   22, before a group  its lite_start, then as 21 */
#pragma once

#include "net/proto/lite.h"
#include "net/proto/record.h"

#define LITE_OBJECT_QUEUE 20
#define LITE_OBJECT_GROUP 21
#define LITE_OBJECT_START 22

struct consumption;
struct shard_queue;
struct shard_state;
struct state_key;

/* One client's to one lite topic. */
struct lite_subscription {
    struct lite_subscriber *subscriber; /* borrowed */
    struct consumption *consumption;    /* borrowed: it holds this */
    struct lite_subscription *other;    /* of the same consumption, by client */
    /* Not of the log: its subscriber's, the one that waits longest for its turn first. */
    struct lite_subscription *prev, *next;
    bool is_named; /* by the request that is looked at */
};

/* There while it has a subscription. */
struct lite_subscriber {
    struct topic_id topic;
    struct group_id group;
    uint64_t client;
    struct lite_subscription *subscriptions;
    uint32_t count;
    uint64_t seen_ms; /* not of the log: when this owner last heard of it; 0: not yet */
    bool has_left;    /* not of the log: the client has said goodbye */
};

struct lite_list {
    void **at;
    uint32_t count, capacity;
};

struct lite_state {
    struct lite_list names;       /* queues, borrowed, by topic and name */
    struct lite_list subscribers; /* owned, by topic, group and client */
    uint32_t subscription_count;
    uint32_t resent_count; /* of the names: queues of resent copies */
};

/* NULL: there is none. */
struct shard_queue *lite_state_find(
    const struct shard_state *state, struct topic_id topic, struct bytes name);
struct lite_subscriber *lite_state_subscriber(
    const struct shard_state *state, struct topic_id topic, struct group_id group, uint64_t client);
struct lite_subscription *lite_state_subscription(
    const struct consumption *consumption, uint64_t client);
uint64_t lite_state_memory(const struct shard_state *state);

/* ---- resent copies --------------------------------------------------------------------------- */

bool lite_state_is_resent(const struct shard_queue *queue);
/* The queue of a group's copies for the lite topic `name`. NULL: there is none. */
struct shard_queue *lite_state_find_resent(const struct shard_state *state, struct topic_id topic,
    struct bytes name, struct group_id group);
/* The lite topic that a queue of copies belongs to. NULL: it has ended. */
struct shard_queue *lite_state_source(
    const struct shard_state *state, const struct shard_queue *resent);
/* For a group's position in a lite topic or among its copies: its position in the lite topic
 * itself, if that has subscribers. Otherwise NULL. */
const struct consumption *lite_state_subscribed(
    const struct shard_state *state, const struct consumption *group);
/* Which of the two positions a subscriber receives from now. Only one of them has a batch out. */
struct consumption *lite_state_turn(const struct lite_subscription *subscription);

/* ---- for the fold ---------------------------------------------------------------------------- */

/* Whatever comes first gives a queue its name: a message, or a subscription. */
MUST_USE enum status lite_state_name(
    struct shard_state *state, struct shard_queue *queue, struct bytes name);
MUST_USE enum status lite_state_name_resent(
    struct shard_state *state, struct shard_queue *queue, struct bytes name, struct group_id group);
/* `has_queue`, `has_group`: whether those objects are loaded. */
MUST_USE enum status lite_state_fold(
    struct shard_state *state, const struct record_lite *record, bool has_queue, bool has_group);
/* Before these are destroyed. */
void lite_state_drop_group(struct shard_state *state, struct consumption *consumption);
void lite_state_drop_queue(struct shard_state *state, struct shard_queue *queue);
/* Before all queues of a topic are, or with topic 0 of all topics: it saves moving the list. */
void lite_state_drop_names(struct shard_state *state, struct topic_id topic);
void lite_state_deinit(struct shard_state *state);

static inline bool lite_state_is_object(uint8_t kind)
{
    return kind >= LITE_OBJECT_QUEUE && kind <= LITE_OBJECT_START;
}
size_t lite_state_object_bytes(const struct consumption *consumption);
/* Of a queue with a name. NULL: the queue itself. */
void lite_state_object_encode(
    struct writer *out, const struct shard_queue *queue, const struct consumption *consumption);
/* What follows `kind`, with the object behind it. */
MUST_USE enum status lite_state_object_decode(
    struct reader *in, uint8_t kind, struct shard_state *state, struct state_key *key);
