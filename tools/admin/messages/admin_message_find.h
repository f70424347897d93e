/* What the operations that search for messages share: lists, and searches by id. */
#pragma once

#include "tools/admin/messages/admin_message.h"
#include "tools/admin/messages/admin_search.h"
#include "tools/admin/messages/tail_cursor.h"

#define MESSAGE_LISTED_BYTES 256u       /* of a body in a list */
#define MESSAGE_LIST_BYTES   (8u << 20) /* of the rows of a bounded list */

#define MESSAGE_FLAG_TIME                                                                          \
    ADMIN_FLAG(                                                                                    \
        TEXT, "time", "FROM[..TO]", "search only this time range, such as -2h; this is faster")

struct message_row {
    struct json_value *json;
    uint64_t time_ms, position, id_hash;
    uint32_t shard, number;
    bool is_readable;
    struct search_place place; /* as later records name it */
    bool is_followed;          /* a search has looked for its recall or rollback */
    size_t size_bytes;         /* in a bounded list */
    bool has_ended;            /* as in struct search_hit */
};

/* Messages that were found, to be shown by their times. */
struct message_list {
    struct mem *mem;            /* in */
    uint32_t limit;             /* in: of the rows in the result */
    struct message_sieve sieve; /* in: of `message query` */
    bool is_newest; /* in: the rows stay in the order in which they were added (admin_newest.h) */
    /* in: only the oldest rows that fit MESSAGE_LIST_BYTES are kept. The rest is zero at first. */
    bool is_bounded;
    bool is_cut;                      /* rows were dropped for their size, or older ones are left */
    struct message_row first_dropped; /* its JSON is gone */
    size_t size_bytes;
    struct message_row *rows;
    uint32_t count, capacity;
    bool has_waiting; /* a timer or a half message was added */
    uint32_t shard_counts[SHARDS_PER_INSTANCE_MAX];
    char older[TAIL_CURSOR_TEXT_BYTES]; /* the cursor of the next page; empty: none */
    uint64_t searched_ms; /* the limit of work ended the search at this time; else 0 */
};

/* Returns its JSON, borrowed until the next call. A timer or a half message has one row with the
 * later records of its message: that of the last. */
struct json_value *admin_message_list_add(struct message_list *list,
    const struct admin_search *search, uint32_t shard, const struct search_hit *hit,
    const struct record *record);
/* Gives a "state" to the timers and half messages that were recalled or rolled back. Drops those
 * that are known to have ended otherwise, because a later record has their message. */
int admin_message_list_settle(struct message_list *list, struct admin_search *search);
/* Frees the list, and returns `code`. If that is ADMIN_DONE, *out is an object with "messages",
 * which are the first list->limit, and "more". It may have "older" and "searchedTo". */
int admin_message_list_end(struct message_list *list, int code, struct json_value **out);
/* Applies the flags --limit and --body-limit to a list and its search. */
int admin_message_list_limit(
    struct message_list *list, struct admin_search *search, const struct admin_args *args);
/* Prepares a search by the id in the first word, with --time and --topic. `what` has 128 bytes. */
int admin_message_by_id(
    struct admin *admin, const struct admin_args *args, char *what, struct admin_search *out);
/* Of a hit of such a search: where it was sent, older logs need not be read. */
void admin_message_narrow(struct admin_search *search, const struct record *record);
int admin_message_no_id(const struct admin_search *search);
