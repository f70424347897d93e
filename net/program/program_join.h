/* The state of a start with --data and without --tls. program_join.c enrols the node, and
 * program_check.c looks for damage in the files that an earlier enrolment has left. */
#pragma once

#include "net/program/node_files.h"
#include "net/program/node_identity.h"
#include "net/program/program_private.h"

struct join {
    struct program *program;
    struct program_settings settings;
    struct program_sources sources;
    char data[CONFIG_TEXT_BYTES_MAX];
    char conf[NODE_FILES_CONF_BYTES];
    struct node_files files;
    struct node_identity identity;   /* of node.id; all zero if that cannot be read */
    char damage[PROGRAM_FLAW_BYTES]; /* why a node that has joined enrols again, or empty */
    struct enrol_client client;
    struct env_timer timer;
};

static inline char *text_of(const struct join *join, const char *name)
{
    return (char *)program_setting(&join->settings, name);
}

static inline const char *path_of(
    const struct join *join, const char *name, char out[PROGRAM_PATH_BYTES])
{
    (void)text_format(out, PROGRAM_PATH_BYTES, "%s/%s", join->data, name);
    return out;
}

static inline bool has_file(const struct join *join, const char *name)
{
    char path[PROGRAM_PATH_BYTES];

    return env_uv_store_exists(path_of(join, name, path));
}

static inline bool has_token(const struct join *join)
{
    return text_of(join, "token")[0] != 0 || text_of(join, "token-file")[0] != 0;
}

/* Returns the number that a value of the setting `processes` stands for, or 0 if it is invalid. */
uint32_t program_processes_parse(const char *text, uint64_t core_count);
/* In a supervised process, this completes join->sources. */
void program_processes_attach(struct join *join);
/* Returns how many nodes this process has to run. Ends the program if the setting is invalid. */
uint32_t program_processes_count(const struct join *join);
/* Supervises them, and exits. Returns only if `count` is 1. Precondition: the first has joined. */
void program_processes_run(const struct join *join, uint32_t count);

/* Each of these ends the program with a remedy if it finds damage that it cannot repair. */

void program_check_disk(const struct join *join, enum status status, const char *path);
/* Deals with a `flaw` of node.pem, node.key or ca.pem. True: the node must enrol again, and it has
 * a token. False: it is a voter, and has repaired the files. */
bool program_check_node(struct join *join, struct env *env, enum tls_flaw flaw);
/* Checks public.pem and public.key. True: the node must enrol again, and it has a token. */
bool program_check_public(struct join *join, struct env *env);
/* Checks that node.conf is complete, and that it belongs to the node that node.pem names. */
void program_check_conf(struct join *join);
/* Notes in join->conf which node it belongs to. */
void program_check_sign_conf(struct join *join, struct bytes certificate_pem);
