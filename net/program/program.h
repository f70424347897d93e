/* What the programs of the three roles do alike: settings, the event loop, certificates, signals,
 * the admin port, the exit. A main.c calls these in the order in which they stand here. An error at
 * the start prints one line for a person and exits 1. */
#pragma once

#include "base/env_uv/env_uv.h"
#include "net/program/http_admin.h"
#include "net/proto/enrol.h"
#include "net/tls_files.h"

#define PROGRAM_PATH_BYTES   (ENV_PATH_BYTES_MAX + CONFIG_TEXT_BYTES_MAX)
#define PROGRAM_REASON_BYTES (CONFIG_TEXT_BYTES_MAX + 128)
#define PROGRAM_NO_TLS       "--tls: specify a directory with node.pem, node.key and ca.pem; see --help"

struct program {
    const char *name;                           /* in: "tidemq-storage" */
    const char *usage;                          /* in: what --help says before the settings */
    enum tls_role role;                         /* in: that node.pem has to name */
    void (*stop)(struct program *program);      /* in: SIGTERM, SIGINT; ends in program_stopped() */
    void (*on_hangup)(struct program *program); /* in: SIGHUP, for the role's files; may be NULL */
    const char *public_directory;               /* in: --public-tls; NULL or empty: none */
    struct env *env;                            /* out */
    struct tls_context *tls;   /* out: of internal connections; the role destroys it */
    struct uuid cluster, node; /* out: as node.pem says */
    struct tls_files *files;   /* out */
    const char *tls_directory; /* out, borrowed */
    int exit_code;             /* out */
    /* in: what the start still waits for, static text; NULL: systemd is told that it is over */
    const char *(*waits_for)(struct program *program);
    /* in, of a voter: answers a META_CERTIFY from its own state. Not OK: *why */
    enum status (*certify)(
        struct program *program, struct bytes request, struct writer *out, const char **why);
    /* in, of a voter: opens the cluster's CA from the state on disk, before the node runs */
    enum status (*open_ca)(struct program *program, struct env *env, struct tls_ca **out);
    const char *data;                 /* out, borrowed: where node.conf is; NULL: it has none */
    const char *meta;                 /* private: the setting */
    char hosts[ENROL_TEXT_BYTES_MAX]; /* private: of its public certificate */
    const char *unreachable;         /* private: the setting by which other hosts cannot reach it */
    uint64_t memory_bytes;           /* private: its limit or its share; 0: it has none */
    bool is_supervised;              /* private: it is one of several `processes` */
    bool renews;                     /* private */
    struct program_renewal *renewal; /* private */
    struct env_timer notify_timer;   /* private */
    const char *notified;            /* private */
};

NO_RETURN void program_die(const struct program *program, const char *format, ...)
    PRINTF_LIKE(2, 3);
/* Says why the node stops: the exit code will be 1. */
void program_fail(struct program *program, const char *reason);

/* First in main. `config` gets its defaults, then DIR/node.conf, then `--config FILE`, then the
 * rest of the command line. A node that has not joined yet does so here, and its setting `tls` is
 * filled in. --help, --version and --enrol-only end here, and so does the supervisor of several
 * `processes`. */
void program_parse(
    struct program *program, const struct config_table *table, void *config, int argc, char **argv);
/* Checks the setting `zone`, and puts the name of the host into an empty one. */
void program_zone(const struct program *program, char zone[CONFIG_TEXT_BYTES_MAX]);
enum log_level program_log_level(const struct program *program, const char *text);
/* Makes the env and the context of node.pem, node.key and ca.pem. */
void program_open(
    struct program *program, enum log_level level, const char *tls_directory, bool may_dump_core);
/* A file of the --tls directory, NUL-terminated; the caller frees it. With a `public_directory`,
 * public.pem and public.key come from there. */
char *program_load(const struct program *program, const char *name, struct bytes *out);
/* The context of the options, with the pair `certificate` and `key` of the --tls directory. */
struct tls_context *program_context(const struct program *program,
    struct tls_context_options options, const char *certificate, const char *key);
/* Who we are comes from node.pem. `noun`: "storage", for the refusal of another role's. */
void program_identify(struct program *program, const char *noun);
/* From now on a renewed node.pem is taken up; the role may add a pair to `files`. */
void program_watch_files(struct program *program);
/* The same for public.pem. `context` is borrowed. */
void program_watch_public(struct program *program, struct tls_context *context);
/* The port at `address`, which `flag` gave. False: `reason` says why not. */
MUST_USE bool program_open_admin(const struct program *program, struct http_admin_options options,
    const char *flag, const char *address, struct http_admin **out,
    char reason[PROGRAM_REASON_BYTES]);
/* Until program_stopped(). The role destroys what it has, and the env last. */
void program_run(struct program *program);
void program_stopped(struct program *program);
/* The metadata nodes are others now; `context` is the program. They go into node.conf. */
void program_on_voters(void *context, const char *addresses);

/* For a unit of Type=notify: STATUS= while the start waits, READY=1, STOPPING=1. */
void program_notify_start(struct program *program);
void program_notify_stop(struct program *program);

/* Lowers the defaults in `config` to shares of a memory limit, unless that is 0. */
void program_memory_fit(const struct config_table *table, void *config, uint64_t limit_bytes);
void program_memory_log(const struct program *program);
