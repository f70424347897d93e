/* What the files of program.h share. */
#pragma once

#include "base/text.h"
#include "net/program/node_files.h"
#include "net/program/program.h"
#include "net/tls_certificate.h"

#define PROGRAM_CONFIG_BYTES_MAX (64u << 10)
#define PROGRAM_ARGUMENTS_MAX    256
#define PROGRAM_FLAW_BYTES       (2 * ENV_PATH_BYTES_MAX + 128)
#define PROGRAM_META_PORT        9701
#define PROGRAM_NO_LOOP                                                                            \
    "the event loop could not be created: allow the process more descriptors (ulimit -n) or "      \
    "memory"

/* What the operator says, read once: --config may name a pipe. */
struct program_sources {
    char *arguments[PROGRAM_ARGUMENTS_MAX];
    int argument_count;
    char text[TEXT_DECODED_BYTES(PROGRAM_CONFIG_BYTES_MAX)];
    char overrides[NODE_FILES_CONF_BYTES]; /* from a supervisor; they win over both */
};

/* The settings of any role, by name. */
struct program_settings {
    const struct program *program;
    const struct config_table *table;
    void *config;
    bool is_said[256]; /* by entry: a text or duration that node.conf, a file or a flag gives */
    bool has_ipv6;     /* this host */
    const char *data;  /* borrowed: the directory of node.conf */
};

void program_sources_read(const struct program *program, const struct config_table *table, int argc,
    char **argv, struct program_sources *out);
/* Defaults, then `remembered` (node.conf), then the sources. */
void program_sources_apply(
    struct program_settings *settings, struct program_sources *sources, const char *remembered);
void *program_setting(const struct program_settings *settings, const char *name); /* NULL: none */
bool program_setting_is_said(const struct program_settings *settings, const char *name);

/* Makes all addresses of a joined node from those that are said, and program->hosts. Returns the
 * flag by which only this host can reach it, or NULL. */
const char *program_address_settle(struct program *program, struct program_settings *settings);
/* For a node that has its certificates from elsewhere: program->hosts, and a port where
 * --advertise has none. */
void program_address_complete(struct program *program, struct program_settings *settings);

/* Says what is wrong, with the paths. `certificate` and `key` are names of files in `directory`. */
void program_check_describe(enum tls_flaw flaw, const char *directory, const char *certificate,
    const char *key, char out[PROGRAM_FLAW_BYTES]);
/* `what` continues the sentence "DIR/node.conf ...". */
NO_RETURN void program_check_refuse_conf(
    const struct program *program, const char *data, const char *what);

void program_renew_start(struct program *program);
/* `closed` when nothing is in flight any more; perhaps inside this call. */
void program_renew_close(struct program *program, void (*closed)(struct program *program));
