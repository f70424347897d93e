/* Finds messages of an instance by id, by key or by time, for a gateway: one page a call. Each
 * shard is asked in bounded steps (net/proto/search.h), and by id or key all shards search at once.
 * Nothing is kept between pages: `scroll` says where the next one begins. What a step found is
 * charged to the instance's receive quota at this node, and waits for it as a pull does. */
#pragma once

#include "compute/router/ask_all.h"
#include "net/proto/search.h"

#define MESSAGE_SEARCH_PAGE_MAX     256u
#define MESSAGE_SEARCH_OPEN_MAX     8u /* of one instance, at this node */
#define MESSAGE_SEARCH_SCROLL_BYTES ((SEARCH_CURSOR_BYTES_MAX + 16) * 4 / 3 + 4)

struct message_search_run;

/* The caller fills in the pointers, which are borrowed, and zeroes the rest. */
struct message_searcher {
    struct env *env;
    const struct compute_self *self;
    struct cluster_view *view;
    struct admission *admission;
    struct asker *asker;
    struct backoff_table *backoffs;

    /* private */
    struct message_search_run *searches;
};

struct message_search {
    struct instance_id instance; /* in */
    enum search_by by;           /* in: SEARCH_BY_ID, SEARCH_BY_KEY or SEARCH_BY_TIME */
    struct topic_id topic;       /* in: may be 0, for any, but not by time */
    struct bytes text;           /* in: the id or the key; borrowed until done */
    uint64_t from_ms, to_ms;     /* in: store times, both included; to_ms 0: no end */
    uint32_t message_max;        /* in: at least 1; a page has MESSAGE_SEARCH_PAGE_MAX at most */
    struct bytes scroll;         /* in: `next` of the page before, as a client gave it; or empty */
    uint64_t until_ns;           /* in: env_now_ns; no step begins in the last half of the time */
    /* in: the client cannot ask for another page. Steps go on until shortly before `until_ns`. */
    bool is_one_answer;
    void (*done)(struct message_search *op); /* in: once, never inside submit; the last touch */
    void *context;                           /* in */

    /* out. OK, also with no message. INVALID: the scroll is none of ours, or an id, key or topic
     * is missing. VERSION: the cluster's format is below FORMAT_TYPES. CORRUPT: a block that might
     * have one cannot be read. IN_USE: the instance has MESSAGE_SEARCH_OPEN_MAX. THROTTLED: the
     * quota did not admit the page in time. Else as ask_all_status(). */
    enum status status;
    struct quota_refusal refusal;           /* out: of THROTTLED */
    const struct record_message *messages;  /* out: valid until done returns */
    uint32_t message_count;                 /* out: a page may be short, and yet have a next */
    char next[MESSAGE_SEARCH_SCROLL_BYTES]; /* out: text; empty: all was searched */
    /* out, with is_one_answer: the time ran out, perhaps in the wait for a shard. The page has what
     * was found in any shard, so `next` is of no use. No message that was not searched is newer
     * than `reach_ms`, unless that is 0. */
    bool is_late;
    uint64_t reach_ms;

    /* private */
    struct message_search_run *run;
};

/* Who submits keeps the node from being destroyed until done. */
void message_search_submit(struct message_searcher *searcher, struct message_search *op);
/* Nobody waits for it any more. Done still comes. */
void message_search_cancel(struct message_search *op);
