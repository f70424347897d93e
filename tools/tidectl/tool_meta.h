/* The metadata service, asked so that a command reads from top to bottom: one connection for the
 * run, commands, and a view: a copy of its rows as of a barrier. */
#pragma once

#include "base/arena.h"
#include "net/proto/quota.h"
#include "net/meta_client.h"
#include "tools/tidectl/tool.h"
#include "tools/tidectl/tool_context.h"

#define TOOL_META_ROWS_MAX 16

struct json_value;
struct tls_context;

struct tool_view {
    struct meta_row *rows;
    unsigned count, limit;
    uint64_t index;
    bool is_whole; /* private: the snapshot is complete, what comes now are deltas */
    uint64_t highest[META_TABLE_LAST + 1]; /* private: of the keys that came */
};

struct tool_meta {
    struct tool *tool;
    struct tool_context context;
    struct tls_context *tls;
    struct meta_client *client;
    struct arena arena; /* of everything that was answered */
    struct tool_view view;

    /* private */
    struct meta_client_watch_handlers handlers;
    bool is_watching, is_waiting;
    enum status view_status;
    uint64_t barrier; /* the view is to be at least this new */
};

struct tool_answer {
    enum status status;
    char text[META_TEXT_BYTES_MAX + 1]; /* the service's sentence, or empty */
    struct meta_row rows[TOOL_META_ROWS_MAX];
    unsigned row_count;
    struct meta_status_result meta;     /* of tool_meta_status() */
    struct quota_usage usage;           /* of tool_meta_usage() */
    uint64_t stored_bytes, limit_bytes; /* of tool_meta_stored(); limit 0: none */
};

/* An enum tool_exit; what is wrong was said. Nothing is sent yet. */
int tool_meta_open(struct tool *tool, struct tool_meta *meta);
/* Asks until `deadline_ns`. */
void tool_meta_command(struct tool_meta *meta, const struct meta_command *command,
    uint64_t deadline_ns, struct tool_answer *out);
void tool_meta_status(struct tool_meta *meta, uint64_t deadline_ns, struct tool_answer *out);
/* The same of one node at "host:port". */
void tool_meta_status_of(
    struct tool_meta *meta, struct bytes address, uint64_t deadline_ns, struct tool_answer *out);
/* All seconds of an instance that the leader knows. */
void tool_meta_usage(struct tool_meta *meta, struct instance_id instance, uint64_t deadline_ns,
    struct tool_answer *out);
void tool_meta_stored(struct tool_meta *meta, struct instance_id instance, uint64_t deadline_ns,
    struct tool_answer *out);
/* Asks that the shard's instance be woken; the view tells when it is. */
void tool_meta_wake(
    struct tool_meta *meta, struct shard_id shard, uint64_t deadline_ns, struct tool_answer *out);
/* meta->view is what is at the moment of the call or later. It changes only in calls from here. */
MUST_USE enum status tool_meta_view(struct tool_meta *meta, uint64_t deadline_ns);
/* Says why (nothing for OK) and gives the exit code. `what`: "topic orders". */
int tool_meta_report(enum status status, const char *what, const char *sentence);
/* A view until the run's deadline, or why there is none. An enum tool_exit. */
int tool_meta_look(struct tool_meta *meta, const char *what);

/* The next row of a table after `after` (NULL: the first), or NULL. Not in any order but the
 * service's. */
const struct meta_row *tool_view_next(
    const struct tool_view *view, enum meta_table table, const struct meta_row *after);
/* By name, of one instance (value 0: any). NULL: there is none. */
const struct meta_row *tool_view_find(const struct tool_view *view, enum meta_table table,
    struct instance_id instance, const char *name);
/* Name of a row, where its table has one. */
struct bytes tool_row_name(const struct meta_row *row);

/* What every command about an instance's things begins with: opens, takes a view, finds the
 * instance that --instance names. */
int tool_meta_begin(struct tool *tool, const struct tool_args *args, struct tool_meta *meta,
    const struct meta_row **instance);
/* A command that changes something, its report and its sentence: `done` ("topic orders created")
 * for people, the row by `json` for -o json. With --dry-run nothing is sent. */
int tool_meta_change(struct tool_meta *meta, const struct meta_command *command, const char *what,
    const char *done, struct json_value *(*json)(const struct meta_row *row));
#define TOOL_FLAG_INSTANCE                                                                         \
    {                                                                                              \
        "instance", 0, TOOL_FLAG_TEXT, "NAME", "instance (default: default)"                       \
    }
