/* The verbs of `tidectl message` that read the logs. They ask as an operator, not as a client. */
#pragma once

#include "tools/admin/messages/admin_search.h"
#include "tools/tidectl/cmd/messages/message_print.h"

#define MESSAGE_LIMIT_DEFAULT 32u
#define MESSAGE_LIMIT_MAX     10000u
#define MESSAGE_LISTED_BYTES  256u       /* of a body in a list */
#define MESSAGE_LIST_BYTES    (8u << 20) /* of the rows of a bounded list */

extern const struct admin_flag cmd_message_id_flags[], cmd_message_show_flags[],
    cmd_message_query_flags[], cmd_message_dlq_flags[], cmd_message_export_flags[],
    cmd_message_import_flags[];
extern const struct tool_column cmd_message_query_columns[];

int cmd_message_show(struct admin *admin, const struct admin_args *args);
int cmd_message_query(struct admin *admin, const struct admin_args *args);
int cmd_message_story(struct admin *admin, const struct admin_args *args);
int cmd_message_dlq(struct admin *admin, const struct admin_args *args);
int cmd_message_page(struct admin *admin, const struct admin_args *args); /* tail --cursor */
int cmd_message_export(struct admin *admin, const struct admin_args *args);
int cmd_message_import(struct admin *admin, const struct admin_args *args);

/* ---- what they share ------------------------------------------------------------------------- */

struct message_row {
    struct json_value *json;
    uint64_t time_ms, position, id_hash;
    uint32_t shard, number;
    bool is_readable;
    struct search_place place; /* as later records name it */
    bool is_followed;          /* a search has looked for its recall or rollback */
    size_t size_bytes;         /* in a bounded list */
};

/* Messages that were found, to be shown by their times. */
struct message_list {
    struct mem *mem; /* in */
    /* in: only the oldest rows that fit MESSAGE_LIST_BYTES are kept. The rest is zero at first. */
    bool is_bounded;
    bool is_cut;                      /* rows were dropped for their size */
    struct message_row first_dropped; /* its JSON is gone */
    size_t size_bytes;
    struct message_row *rows;
    uint32_t count, capacity;
    bool has_waiting; /* a timer or a half message was added */
    uint32_t shard_counts[SHARDS_PER_INSTANCE_MAX];
};

/* Returns its JSON, borrowed until the next call. A timer or a half message has one row with the
 * later records of its message: that of the last. */
struct json_value *cmd_message_list_add(struct message_list *list,
    const struct admin_search *search, uint32_t shard, const struct search_hit *hit,
    const struct record *record);
/* An object: "messages", the oldest `limit`, and "more". The list is gone after it. */
struct json_value *cmd_message_list_end(struct message_list *list, uint32_t limit);
/* These give an enum admin_code. The flag --limit. */
int cmd_message_limit(const struct admin_args *args, uint32_t *out);
/* A search by the id that is the first word, with cmd_message_id_flags. `what` has 128 bytes. */
int cmd_message_by_id(
    struct admin *admin, const struct admin_args *args, char *what, struct admin_search *out);
/* Of a hit of such a search: where it was sent, older logs need not be read. */
void cmd_message_narrow(struct admin_search *search, const struct record *record);
int cmd_message_no_id(const struct admin_search *search);
