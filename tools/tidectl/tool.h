/* What every command of tidectl shares: one run of the program, how it speaks and how it ends.
 *
 * The loop of the production backend is run until an answer is there (tool_wait), so commands read
 * from top to bottom. Exit codes and sentences are a contract with scripts
 * (docs/reference/cli.md). */
#pragma once

#include "base/env_uv/env_uv.h"
#include "net/proto/ids.h"
#include "tools/tidectl/tool_args.h"

#define TOOL_PATH_BYTES 1024

enum tool_exit {
    TOOL_DONE = 0,
    TOOL_FAILED = 1,
    TOOL_USAGE = 2,
    TOOL_UNREACHABLE = 3,
    TOOL_NOT_FOUND = 4,
    TOOL_CONFLICT = 5,
    TOOL_DENIED = 6,
    TOOL_REFUSED = 7, /* by a limit */
    TOOL_UNCERTAIN = 8,
    TOOL_CHECK_FAILED = 9,
};

enum tool_output { TOOL_TABLE, TOOL_JSON };

struct json_value;
struct tool;
struct tool_kind;
struct tool_meta;

struct tool_command {
    const char *noun;     /* "topic" */
    const char *verb;     /* "create"; "": the noun is the whole command */
    const char *synopsis; /* "NAME [--queues N]" */
    const char *about;    /* one sentence */
    const char *example;
    const struct tool_flag *flags;
    unsigned word_count_min, word_count_max;
    /* What it is about: then tool_kind_begin() has been called before `run`. NULL: it needs no
     * metadata, or looks at its flags before it connects. */
    const struct tool_kind *kind;
    int (*run)(struct tool *tool, const struct tool_args *args); /* enum tool_exit */
};

struct tool {
    struct env *env;
    struct mem *mem;
    const struct tool_command *command;
    enum tool_output output;
    uint64_t timeout_ms;
    uint64_t end_ns; /* of the whole command, see tool_limit.h; 0: it has no limit */
    bool is_dry_run;
    bool is_watched; /* this run is one refresh of --watch */
    /* Where the cluster is; NULL: not said. What the environment says about another cluster than
     * the command line is left out. */
    const char *meta, *tls, *context, *dir;
    bool is_place_said;                /* --dir or --context stands on the command line */
    char program_dir[TOOL_PATH_BYTES]; /* where this program and the roles' programs lie */
    struct tool_meta *service;         /* of tool_kind_begin() */
    /* The console's user, in whose name changes go into the audit. NULL outside the console. */
    const char *actor;
    /* In the console's API, where tool_print_json() leaves its value instead of printing it. All
     * commands of such a request share one `service`. NULL outside the API. */
    struct json_value **answer;

    /* private to tool.c */
    struct env_timer timer;
    bool timed_out;
};

/* `tidectl: WHAT: WHY (hint: NEXT STEP)` on stderr; hint may be NULL. Returns `code`. */
int tool_fail(enum tool_exit code, const char *what, const char *hint, const char *why, ...)
    PRINTF_LIKE(4, 5);
/* Progress and remarks, on stderr, so that what is printed stays for scripts. */
void tool_say(const char *format, ...) PRINTF_LIKE(1, 2);
enum tool_exit tool_exit_of(enum status status);

/* Runs the loop until tool_wake() or `until_ns` (env_now_ns; 0: never). False: time is up. */
bool tool_wait(struct tool *tool, uint64_t until_ns);
void tool_wake(struct tool *tool);
uint64_t tool_deadline_ns(struct tool *tool); /* of one wait that begins now */
/* Runs the loop for `pause_ms` before another try. False at once if that would end at or behind
 * `deadline_ns` or the command's time limit. */
bool tool_pause(struct tool *tool, uint64_t pause_ms, uint64_t deadline_ns);

/* Before what cannot be undone: --yes, or a person's answer to `question`. Without a terminal the
 * command is refused with `hint` and `loss`. An enum tool_exit. */
int tool_confirm(const struct tool_args *args, const char *what, const char *hint, const char *loss,
    const char *question);

#define TOOL_SECRET_BYTES 33 /* 32 characters of a-z, A-Z, 0-9, from the kernel's randomness */
void tool_secret_draw(struct tool *tool, char *out /* TOOL_SECRET_BYTES */);
struct uuid tool_secret_uuid(struct tool *tool);

/* ---- files ----------------------------------------------------------------------------------- */

/* NUL-terminated, from tool->mem. NOT_FOUND, DENIED, TOO_LARGE, IO. */
MUST_USE enum status tool_file_load(
    struct tool *tool, const char *path, char **out, size_t *out_bytes);
/* The same as JSON. INVALID: it is none, and `error` (JSON_ERROR_BYTES) says why. */
MUST_USE enum status tool_file_json(
    struct tool *tool, const char *path, struct json_value **out, char *error);
/* Written beside, synced, renamed: the old text or the new one, never half. `mode` as chmod. */
MUST_USE enum status tool_file_replace(const char *path, struct bytes text, unsigned mode);
/* The cluster's directory: tool->dir or ./.tidemq. */
const char *tool_dir(const struct tool *tool);
/* A cluster's directory says whom to talk to, and holds the keys for it. So it has to belong to the
 * caller or to root, and nobody else may write there; rights that others have without a use are
 * taken away. An enum tool_exit: what is wrong was said. One that is not there is fine. */
int tool_dir_check(const char *dir);
struct tool_contents {
    bool has_some, has_cluster, has_lock;
    bool has_strangers; /* somebody else put something there while it was open to others */
};
struct tool_contents tool_dir_contents(const char *dir);
/* Takes places from the environment where the command line names none. */
void tool_place_from_environment(struct tool *tool);
