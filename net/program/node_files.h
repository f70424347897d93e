/* What a node that has joined keeps in its directory, and an operator in that of a context:
 *
 *   DIR/node.conf                  settings that it remembers
 *   DIR/tls/node.key, public.key   made here before anybody is asked, and never changed
 *   DIR/tls/ca.pem, public.pem
 *   DIR/tls/node.pem               written last: with it the node has joined
 *   DIR/tls/ca.key                 of a new cluster, until its state has it
 *   DIR/operator/                  a voter keeps an operator's certificate fresh here
 *
 * A renewal replaces certificates alone, each by one rename. So whenever the power fails, each
 * certificate fits its key. These calls block, as those of env_uv_store_*() do. */
#pragma once

#include "base/env_uv/env_uv.h"
#include "net/rpc/enrol_client.h"

#define NODE_FILES_CONF_BYTES 8192

/* A directory of certificates as it was read; what is not there is empty. */
struct node_files {
    char directory[ENV_PATH_BYTES_MAX]; /* in */
    bool has_public;                    /* in */
    char failed[ENV_PATH_BYTES_MAX];    /* out: the path of a failure */
    char key[ENROL_PEM_BYTES_MAX], certificate[ENROL_PEM_BYTES_MAX], ca[ENROL_PEM_BYTES_MAX];
    /* Both empty where the operator has put a certificate of another CA there: that one stays. */
    char public_key[ENROL_PEM_BYTES_MAX], public_certificate[ENROL_PEM_BYTES_MAX];
};

MUST_USE enum status node_files_load(struct node_files *files);
/* Makes the directory and the keys that are missing, and loads. */
MUST_USE enum status node_files_prepare(struct node_files *files, struct mem *mem);
/* Writes what is new in the grant. */
MUST_USE enum status node_files_store(struct node_files *files, const struct enrol_grant *grant);
struct enrol_holding node_files_holding(const struct node_files *files, const char *hosts);
void node_files_wipe(struct node_files *files); /* the keys, in memory */

/* Makes `name = value` the one line of that name in a text of settings. An empty value changes
 * nothing. False: no space, or a value that no line can hold. */
bool node_files_set(char text[NODE_FILES_CONF_BYTES], const char *name, struct bytes value);
#define NODE_FILES_CONF_HEAD                                                                       \
    "# Saved settings of this node. Flags and --config FILE override them.\n"
