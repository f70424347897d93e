/* The cluster as its own certificate authority. The CA's key is in the state, sealed, so that any
 * voter can issue. net/proto/enrol.h has the calls, meta/state/fsm_token.c the commands.
 *
 *   authority.c         the CA, and what it issues
 *   authority_service.c newcomers, renewals, the list of tokens
 *   authority_duty.c    the leader's part: a new cluster's first things, the CA's own dates */
#pragma once

#include "meta/replicas/successors.h"
#include "meta/security/seal_keeper.h"
#include "net/program/node_identity.h"
#include "net/proto/enrol.h"
#include "net/rpc/rpc_server.h"
#include "net/tls_context.h"

#define AUTHORITY_NONE                                                                             \
    "this cluster does not hold the key of its CA, so it issues no certificates: hand the key "    \
    "over with `tidectl cluster adopt-ca`. A cluster from `dev up` gets nodes with `tidectl dev "  \
    "add`"

/* A part of the metadata node. */
struct authority {
    /* in: all is borrowed */
    struct env *env;
    const struct meta_config *config;
    const struct lifecycle *life;
    const struct node_identity *identity;
    const struct env_address *address;      /* of the RPC port */
    const struct enrol_authority *founding; /* the CA of a new cluster; without a key: none */
    struct tls_context *tls;                /* NULL: clear text, in tests only */
    struct store *store;                    /* NULL until the node has opened its state */
    struct raft_node *raft;
    struct propose *propose;
    const struct reconcile *reconcile;
    struct seal_keeper *keeper;
    void (*on_founded)(void *context); /* the state now holds `founding` */
    /* Responds with NOT_LEADER and the leader's address. */
    void (*redirect)(void *context, struct rpc_request *request);
    void *context;

    struct successors successors; /* out */

    /* private */
    uint32_t inflight_count, duty_count; /* commands: of calls, and of the leader's own */
    uint64_t second, second_count;       /* of the monotonic clock, and the enrolments in it */
    uint64_t duty_at_ns;                 /* the leader looks at its duty again then */
    bool is_founded;                     /* `founding` is dealt with */
    uint64_t enrolled_count, refused_count, issued_count; /* metrics */
};

void authority_register(struct authority *authority, struct rpc_server *server);
void authority_duty_look(struct authority *authority); /* now and then, while the node serves */

/* Answers a META_CERTIFY of this voter itself from its own state, without a leader: it may be the
 * end of their certificates that keeps the voters apart. It may ask in the role of an operator,
 * too. Not OK: *why is a static sentence. */
MUST_USE enum status authority_certify_own(
    struct authority *authority, struct bytes request, struct writer *out, const char **why);

/* ---- between the three files ----------------------------------------------------------------- */

struct authority_order {
    const struct enrol_request *request;
    struct uuid node;
    struct bytes key;  /* DER */
    struct bytes name; /* of the answer */
    bool is_forced;    /* new certificates, whatever it has */
};

/* Appends an enrol_grant. Not OK: *why. */
MUST_USE enum status authority_grant(struct authority *authority,
    const struct authority_order *order, struct writer *out, const char **why);
/* The same for a member that shows the certificate that it has. */
MUST_USE enum status authority_certify(struct authority *authority, const struct tls_peer *peer,
    const struct enrol_request *request, struct writer *out, const char **why);
/* Returns UNSUPPORTED, and sets *why, if the CA's key is sealed with a key that was given up. */
MUST_USE enum status authority_check_seal(
    const struct authority *authority, const struct enrol_authority *stored, const char **why);
/* The CA with its key; the caller destroys it. Not OK: *why. */
MUST_USE enum status authority_open(
    struct authority *authority, struct tls_ca **out, const char **why);
/* Appends the payload of AUTHORITY_SET for a CA whose key is not sealed yet. Not OK: *why. */
MUST_USE enum status authority_seal(struct authority *authority,
    const struct enrol_authority *clear, struct writer *out, const char **why);
/* What the nodes' clocks say, by which they will judge a certificate: their median where the leader
 * knows it, else ours. Cluster time would not do: it may wait for a person, or for more nodes. */
uint64_t authority_now_ms(struct authority *authority);
/* It leads, and its state is the newest. Else NOT_LEADER or AGAIN. */
MUST_USE enum status authority_leads(struct authority *authority);
