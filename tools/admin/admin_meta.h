/* The metadata service, asked so that a command reads from top to bottom: one connection for the
 * run, commands, and a view: a copy of its rows as of a barrier. */
#pragma once

#include "base/arena.h"
#include "meta/console/api_json.h"
#include "net/rpc/meta_client.h"
#include "net/rpc/rpc_client.h"
#include "tools/admin/admin_context.h"
#include "tools/admin/admin_view.h"

#define ADMIN_META_PEERS_MAX 256u  /* connections that are kept */
#define ADMIN_META_NODES_MAX 1024u /* that segments are placed on */

struct tls_context;

struct admin_peer {
    struct uuid node;
    struct bytes address;
    struct rpc_client *client;
    bool is_refused;
};

struct admin_meta {
    struct admin *admin;
    struct admin_context context;
    struct tls_context *tls;
    struct meta_client *client;
    struct arena arena; /* of everything that was answered */
    struct admin_view view;
    struct meta_instance instance; /* of admin_kind_begin(); else its id is 0 */
    struct bytes denials;          /* of the console's user (net/proto/access_origin.h); borrowed */

    /* private */
    struct meta_client_watch_handlers handlers;
    bool (*admits)(const struct meta_row *row, const void *context); /* of admin_meta_narrow() */
    const void *admits_context;
    bool is_watching, is_waiting, is_untried;
    enum status view_status;
    uint64_t barrier; /* the view is to be at least this new */
    struct admin_peer peers[ADMIN_META_PEERS_MAX];
    uint32_t peer_count;
    uint8_t *peer_answer;
};

struct admin_answer {
    enum status status;
    char text[META_TEXT_BYTES_MAX + 1]; /* the service's sentence, or empty */
    struct meta_row row; /* the first that a command wrote; its table is 0 if there is none */
    struct meta_status_result meta; /* of META_STATUS */
    uint64_t barrier_index;         /* of META_BARRIER */
    struct bytes result;            /* of other methods */
};

/* Finds the cluster and loads the certificate. Nothing is sent yet. */
int admin_meta_open(struct admin *admin, struct admin_meta *meta);
/* For a program that runs on: renews the certificate if it is due, and takes up one that others
 * have renewed. A failure is a warning, and the old certificate stays. */
void admin_meta_refresh(struct admin_meta *meta);
/* Asks until `deadline_ns`. */
void admin_meta_command(struct admin_meta *meta, const struct meta_command *command,
    uint64_t deadline_ns, struct admin_answer *out);
/* The same, except in a dry run: then the leader only tries the command, and answers no row. */
void admin_meta_change(struct admin_meta *meta, const struct meta_command *command,
    uint64_t deadline_ns, struct admin_answer *out);
/* Calls admin_meta_change() where only the outcome counts. It fails as admin_meta_report() does. */
int admin_meta_submit(struct admin_meta *meta, const struct meta_command *command,
    uint64_t deadline_ns, const char *what);
/* META_STATUS of one node at "host:port". */
void admin_meta_status_of(
    struct admin_meta *meta, struct bytes address, uint64_t deadline_ns, struct admin_answer *out);
/* Any method, of that node alone. */
void admin_meta_call_at(struct admin_meta *meta, struct bytes address, uint16_t method,
    struct bytes payload, uint64_t deadline_ns, struct admin_answer *out);
/* Any other method. */
void admin_meta_call(struct admin_meta *meta, uint16_t method, struct bytes payload,
    uint64_t deadline_ns, struct admin_answer *out);
/* The same of one that takes an id alone: META_STORED an instance's, META_WAKE a shard's. */
void admin_meta_call_id(struct admin_meta *meta, uint16_t method, uint64_t id, uint64_t deadline_ns,
    struct admin_answer *out);
/* One call to a node of the view; *answer lives until the next. UNAVAILABLE,
 * TIMEOUT: it is not there. */
MUST_USE enum status admin_meta_call_node(struct admin_meta *meta, const struct meta_node *node,
    uint16_t method, struct bytes payload, uint64_t timeout_ms, struct bytes *answer);
/* Opens a connection of the caller's own to a node. `options` has its address and its role. */
struct rpc_client *admin_meta_connect(
    const struct admin_meta *meta, struct uuid node, struct rpc_client_options options);
/* True if the last connection of admin_meta_call_node() to that node failed in its TLS
 * handshake. */
bool admin_meta_is_refused(const struct admin_meta *meta, const struct meta_node *node);
/* True if that connection was accepted and is still open, so a process listens there. */
bool admin_meta_is_accepted(const struct admin_meta *meta, const struct meta_node *node);
/* meta->view is what is at the moment of the call or later. It changes only in calls from here. */
MUST_USE enum status admin_meta_view(struct admin_meta *meta, uint64_t deadline_ns);
/* The same from any voter, without a leader: the rows may be stale. */
MUST_USE enum status admin_meta_view_any(struct admin_meta *meta, uint64_t deadline_ns);
/* Removes the rows that `admits` refuses from the view, also those that arrive later. */
void admin_meta_narrow(struct admin_meta *meta,
    bool (*admits)(const struct meta_row *row, const void *context), const void *context);
/* For a program that runs on: frees all answers, and the old versions of the view's rows. Only the
 * view and meta->instance stay valid; slices that were copied out of them end. */
void admin_meta_compact(struct admin_meta *meta);
/* Fails with `sentence`, unless the status is OK. `what`: "topic orders". */
int admin_meta_report(
    struct admin *admin, enum status status, const char *what, const char *sentence);
/* Takes a view within the session's timeout. */
int admin_meta_look(struct admin_meta *meta, const char *what);
/* What most commands begin with: opens, and looks. */
int admin_meta_begin(struct admin *admin, struct admin_meta *meta);
/* Fails because there is no `kind` ("topic") of that name. */
int admin_meta_unknown(struct admin *admin, const char *kind, const char *name);
