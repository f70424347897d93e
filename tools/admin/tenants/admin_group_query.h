/* Asks shards and compute nodes about a group. Each int is an enum admin_code. */
#pragma once

#include "net/proto/group.h"
#include "net/proto/loss.h"
#include "tools/admin/admin_ask.h"
#include "tools/admin/admin_command.h"
#include "tools/admin/tenants/client_survey.h"

/* A topic of the view, or a group's dead letters or retries, which have no row. */
struct admin_group_topic {
    struct topic_id id;
    struct layout layout; /* borrows from the view */
    char name[NAME_BYTES_MAX + 1];
};

struct admin_group_query {
    struct admin_meta *meta; /* borrowed */
    struct group_id group;
    char what[NAME_BYTES_MAX + 8]; /* "group billing" */
    uint32_t format;               /* of the cluster */
    struct admin_group_topic only; /* its id is 0 for all topics */
    struct arena arena;            /* of the answers; the caller ends with arena_deinit() */
};

/* admin_group_query.c */
void admin_group_query_init(
    struct admin_group_query *query, struct admin_meta *meta, const struct meta_group *group);
/* Limits the query to the topic of --topic, if that flag is given. */
int admin_group_query_narrow(struct admin_group_query *query, const struct admin_args *args);
/* Returns false if the topic is gone, or if the query is limited to another one. */
bool admin_group_query_topic(
    const struct admin_group_query *query, struct topic_id id, struct admin_group_topic *out);
/* Finds a topic by its name, also outside that limit. Returns false if there is none. */
bool admin_group_query_named(
    const struct admin_group_query *query, const char *name, struct admin_group_topic *out);
/* Returns a question about the group for every shard. It borrows from `query`. */
struct ask_request admin_group_query_request(
    const struct admin_group_query *query, enum ask_verb verb);
/* Gives the lag of the shards that answered, also after a failure. `is_answered` is by shard
 * number. */
int admin_group_query_lag(struct admin_group_query *query, struct group_lag *out,
    bool is_answered[SHARDS_PER_INSTANCE_MAX]);

/* admin_group_members.c */
/* Puts the gRPC members at all compute nodes into "members". */
int admin_group_members_grpc(struct admin_group_query *query, struct json_value *object);
/* Appends the classic members to "members", and puts "subscriptionsDiffer". */
int admin_group_members_classic(struct admin_group_query *query, struct json_value *object);
/* Puts the classic members' queue locks into "locks". */
int admin_group_members_locks(struct admin_group_query *query, struct json_value *object);
/* Writes the ids of the first few members in `object` that `is_meant`, and how many more there are.
 * Returns false if there is none. */
#define ADMIN_GROUP_NAMES_BYTES 400u
bool admin_group_members_name(const struct json_value *object,
    bool (*is_meant)(const struct json_value *member), char out[ADMIN_GROUP_NAMES_BYTES]);

/* admin_group_queues.c */
/* Puts which consumers hold which queue into "assignments". `object` has the topics, the members
 * and the locks already. `is_hurried`: a node has been silent, so little time is left. */
int admin_group_queues_put(
    struct admin_group_query *query, bool is_hurried, struct json_value *object);
/* The half of that function that needs no cluster. It sorts the clients. */
struct json_value *admin_group_queues_json(const struct admin_group_query *query,
    const struct json_value *object, struct client_survey *survey);

/* admin_group_losses.c */
/* Adds the shards' rows of that group and topic to `out`, which the caller frees. 0 stands for any.
 * Before format 21 there are none. */
int admin_group_losses_ask(struct admin_meta *meta, struct group_id group, struct topic_id topic,
    const char *what, struct loss_table *out);
/* Puts the group's lost messages into "lost" and "losses". */
int admin_group_losses_put(struct admin_group_query *query, struct json_value *object);

/* admin_group_followers.c */
/* Puts the number of message groups that wait for deliveries from before a reset into
 * "staleBatches", in `object` and in those of its "members" that hold some. */
int admin_group_stale_put(struct admin_group_query *query, struct json_value *object);
/* Passes a reset on to the consumers that keep their own offsets, and names all consumers that will
 * not follow it at once. `moves` are sorted by topic. A failure is only a warning. */
void admin_group_followers_tell(struct admin_group_query *query, const char *group,
    const struct group_move *moves, uint32_t count);
/* Deletes the group's offsets and losses in the topic that the query is narrowed to. */
MUST_USE int admin_group_offsets_delete(struct admin_group_query *query, const char *group);

/* admin_group_unsubscribe.c: removes the query's only topic from the group, for `group delete
 * --topic`. It adds the outcome to the group's settings in `object`. */
int admin_group_unsubscribe(struct admin_group_query *query, struct json_value *object);

/* admin_group_show.c: adds the lag and the members to the group's settings in `object`. */
int admin_group_show_state(
    struct admin_group_query *query, const struct admin_args *args, struct json_value *object);
/* admin_group_reset.c: the operation of `group reset`. */
int admin_group_reset_run(
    struct admin *admin, const struct admin_args *args, struct json_value **out);
