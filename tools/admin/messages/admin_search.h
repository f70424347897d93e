/* A search in the logs of an instance (net/proto/search.h), from its first step to its last; and
 * how what it finds is shown. */
#pragma once

#include "net/proto/search.h"
#include "tools/admin/admin_ask.h"
#include "tools/admin/admin_kind.h"

#define ADMIN_SEARCH_NAME_BYTES (NAME_BYTES_MAX + 32)
#define ADMIN_SEARCH_LATE       "the search ran out of time, so something may be missing"

extern const struct admin_kind admin_search_kind; /* for a command's line in its table */

struct admin_search {
    struct admin_meta *meta;   /* in: with a view and an instance */
    const char *what;          /* in: "message 01AB" */
    uint32_t shard;            /* in: its number, or ASK_EVERY_SHARD */
    struct search_query query; /* in: on_hit may narrow its times */
    /* in. The record lives until return. False: no more of this shard is wanted. */
    bool (*on_hit)(struct admin_search *search, uint32_t shard, const struct search_hit *hit,
        const struct record *record);
    /* in: may be NULL */
    void (*on_standing)(
        struct admin_search *search, uint32_t shard, const struct search_standing *standing);
    void *context; /* in */
    /* in: a shard that does not answer, or the command's time limit, is no failure of the run;
     * admin_search_check() tells of both */
    bool may_lack_shards;
    /* in: a timeout names no range to continue with, because the command would then miss messages.
     * A hit by id sets this too, unless the command returns partial results (may_lack_shards). */
    bool needs_whole_range;
    bool is_quiet;       /* in: the caller shows the progress */
    bool has_body_limit; /* in: see admin_search_limit_bodies() */
    uint64_t body_limit_bytes;
    struct bytes contains; /* in: see admin_search_body_matches(); empty: every body matches */

    uint32_t shard_count;        /* out: that were asked */
    struct search_effort effort; /* out: of all steps */
    uint32_t silent_count;       /* out: shards that were left out, */
    uint32_t silent_shard;       /* and the last of them */
    bool is_late;                /* out: the time limit has ended it, and later runs do nothing */
    uint64_t reach_ms;           /* out, if late: as in struct search_reach, for all shards */
};

/* Shards take turns, a step each, until all are done or the command's time limit is near. */
int admin_search_run(struct admin_search *search);
bool admin_search_is_out_of_time(const struct admin_search *search);
/* Takes the answer of a shard, whose number is valid. A failure means that it cannot be read. */
typedef enum status (*admin_search_take)(
    struct admin_search *search, const struct ask_answer *answer, void *context);
/* Asks a shard, or ASK_EVERY_SHARD, for one step. `take` is not called for a shard that is left
 * out. */
int admin_search_step(struct admin_search *search, uint32_t shard, struct bytes cursor,
    admin_search_take take, void *context);
/* Adds the effort of a step to that of the search. */
void admin_search_count(struct admin_search *search, const struct search_effort *step);
/* Fails because the answer of a shard cannot be read. */
int admin_search_unreadable(const struct admin_search *search, uint32_t shard);
/* After a run that found nothing: says what was searched, and gives the exit code. `none`: "no
 * message has this id". */
int admin_search_none(const struct admin_search *search, const char *none, const char *hint);
/* After a run: `code`, or a failure if blocks could not be read, shards were left out or the
 * time ran out. */
int admin_search_check(const struct admin_search *search, int code);

/* These two give an enum admin_code. A topic by its name, "%DLQ%" and a group's too; NULL: 0. */
int admin_search_topic(const struct admin_meta *meta, const char *name, struct topic_id *out);
/* The flag --time, FROM or FROM..TO, into the query. */
int admin_search_time(
    struct admin *admin, const struct admin_args *args, struct search_query *query);
/* Applies the flag --body-limit, if it is given: admin_search_message() then decompresses each body
 * and cuts it to that size. */
void admin_search_limit_bodies(struct admin_search *search, const struct admin_args *args);
#define ADMIN_FLAG_BODY_LIMIT                                                                      \
    ADMIN_FLAG(SIZE, "body-limit", "SIZE", "decompress bodies, and cut them to this size")

/* Returns true if the decompressed body has the text search->contains. ASCII letters match in
 * either case. Precondition: the query asks for whole bodies. */
bool admin_search_body_matches(
    const struct admin_search *search, const struct record_message *message);

/* Whether the topic that a sender named is gone. It is false for a topic of dead letters. */
bool admin_search_is_deleted(const struct admin_meta *meta, struct topic_id topic);
/* Puts names; of what was deleted, its id. */
void admin_search_put_group(
    const struct admin_meta *meta, struct json_value *object, struct group_id group);
/* "topic", "queue", "offset". The last two are null in a queue that no route names. */
void admin_search_put_place(
    const struct admin_meta *meta, struct json_value *object, struct search_place place);
/* "shard", "position" */
void admin_search_put_position(
    const struct admin_meta *meta, struct json_value *object, uint32_t shard, uint64_t position);
/* With its body if that is whole, and else as "bodyBegin" what there is of it. */
struct json_value *admin_search_message(const struct admin_search *search, uint32_t shard,
    const struct search_hit *hit, const struct record_message *message);
