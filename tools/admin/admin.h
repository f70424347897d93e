/* A session of administration: what all operations of the admin library share.
 *
 * The library prints nothing. A function that returns an int returns an enum admin_code, and if
 * that is not ADMIN_DONE, admin->error says what went wrong:
 *
 *     struct json_value *topic = NULL;
 *
 *     if (admin_command_run(admin, &admin_topic_create, &args, &topic) != ADMIN_DONE)
 *         show(admin->error.text, admin->error.hint);
 *
 * An operation blocks until its answer is there, so it reads from top to bottom. Meanwhile the
 * session's host runs the event loop: libuv's in a program, or the steps of a simulation. */
#pragma once

#include "base/env.h"
#include "net/proto/ids.h"

#define ADMIN_PATH_BYTES   1024
#define ADMIN_LINE_BYTES   16384 /* of an error or a note */
#define ADMIN_HINT_BYTES   2048
#define ADMIN_TIMEOUT_MS   10000u
#define ADMIN_SECRET_BYTES 33 /* 32 characters of a-z, A-Z and 0-9 */

/* These are also the exit codes of tidectl, on which scripts rely (docs/reference/cli.md). */
enum admin_code {
    ADMIN_DONE = 0,
    ADMIN_FAILED = 1,
    ADMIN_USAGE = 2,
    ADMIN_UNREACHABLE = 3,
    ADMIN_NOT_FOUND = 4,
    ADMIN_CONFLICT = 5,
    ADMIN_DENIED = 6,
    ADMIN_REFUSED = 7, /* by a limit */
    ADMIN_UNCERTAIN = 8,
    ADMIN_CHECK_FAILED = 9,
};

/* The arguments of "%.*s" for a struct bytes. */
#define ADMIN_TEXT(text) (int)(text).size_bytes, (const char *)(text).base

/* Returns a failure to the caller, as TRY() does for an enum status. */
#define ADMIN_TRY(call)                                                                            \
    do {                                                                                           \
        int admin_try_code = (call);                                                               \
        if (admin_try_code != ADMIN_DONE)                                                          \
            return admin_try_code;                                                                 \
    } while (0)

struct admin;
struct admin_command;
struct admin_meta;
struct json_value;

/* Tells a front end without --time how to continue a search. At most one of the times is set. */
struct admin_search_rest {
    bool is_late;            /* the search ran out of time */
    uint64_t from_ms, to_ms; /* the new start or the new end of its time range; 0: unchanged */
};

/* The texts may quote users, so a front end escapes them (admin_text.h). */
struct admin_error {
    enum admin_code code;        /* ADMIN_DONE: there is no error */
    char text[ADMIN_LINE_BYTES]; /* "topic orders: there is no topic orders" */
    char hint[ADMIN_HINT_BYTES]; /* what the user can do next; may be empty */
    struct admin_search_rest rest;
};

/* What the program around the library provides. All but the first two may be NULL. */
struct admin_host {
    void (*run)(struct env *env); /* runs the event loop until `stop` is called */
    void (*stop)(struct env *env);
    /* Receives a remark on work that is under way. */
    void (*on_note)(const char *text);
    /* Receives an error after which the work continues. */
    void (*on_warning)(const struct admin_error *error);
    /* Receives a line of progress that replaces the last one, or NULL at the end. Without it,
     * progress comes as occasional notes. */
    void (*on_progress)(const char *line);
    /* Is called when admin->end_ns has changed. */
    void (*on_limit)(struct admin *admin);
};

/* Where the cluster is; see admin_context.h. The texts are borrowed, and NULL if not given. */
struct admin_place {
    const char *meta, *tls, *context, *dir;
    bool is_said; /* the user has given `dir` or `context`, and not the environment */
};

struct admin {
    struct env *env;
    struct mem *mem;
    struct admin_host host;
    struct admin_place place;
    uint64_t timeout_ms; /* of one wait */
    uint64_t end_ns;     /* of the whole command, see admin_limit.h; 0: it has no limit */
    bool is_dry_run;
    /* The console's user, in whose name changes go into the audit. NULL outside the console. */
    const char *actor;

    const struct admin_command *command; /* the one that runs */
    struct admin_meta *service;          /* of admin_kind_begin(); all commands share it */
    struct admin_error error;            /* out: the last failure */
    char advice[ADMIN_LINE_BYTES];       /* out: the lines of admin_advise() */

    /* private */
    struct env_timer timer;
    bool is_waiting, timed_out;
};

/* ---- errors and notes ------------------------------------------------------------------------ */

/* Sets admin->error to "WHAT: WHY", and returns `code`. `hint` may be NULL. An earlier error that
 * is still there becomes a warning. */
int admin_fail(struct admin *admin, enum admin_code code, const char *what, const char *hint,
    const char *why, ...) PRINTF_LIKE(5, 6);
/* Passes admin->error, if there is one, to the host as a warning, and clears its code. Call it
 * to continue after a failure. */
void admin_warn(struct admin *admin);
/* Writes "TEXT (hint: HINT)" to `out` (ADMIN_LINE_BYTES). */
void admin_error_format(const struct admin_error *error, char *out);
/* Passes a remark to the host at once. */
void admin_note(struct admin *admin, const char *format, ...) PRINTF_LIKE(2, 3);
/* Keeps a line that the user should read after the result. */
void admin_advise(struct admin *admin, const char *format, ...) PRINTF_LIKE(2, 3);
enum admin_code admin_code_of(enum status status);

/* ---- waiting --------------------------------------------------------------------------------- */

/* Runs the loop until admin_wake() or `until_ns` (env_now_ns; 0: never). Returns false if the time
 * is up. Precondition: the caller is not a callback of the loop. */
bool admin_wait(struct admin *admin, uint64_t until_ns);
void admin_wake(struct admin *admin);
uint64_t admin_deadline_ns(struct admin *admin); /* of one wait that begins now */
/* Runs the loop for `pause_ms` before a retry. Returns false at once if that would end at or after
 * `deadline_ns` or the command's time limit. */
bool admin_pause(struct admin *admin, uint64_t pause_ms, uint64_t deadline_ns);

/* ---- secrets, from the kernel's randomness --------------------------------------------------- */

void admin_secret_draw(struct admin *admin, char *out /* ADMIN_SECRET_BYTES */);
struct uuid admin_secret_uuid(struct admin *admin);
