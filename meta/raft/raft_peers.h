/* The lines between voters: a port of our own with mutual TLS, one connection to each peer, and
 * bounded traffic on both. Messages go out in the order in which they were staged, once what they
 * promise is durable; what does not fit, or finds no connection, is dropped: raft says it again.
 *
 * What comes in is believed only if the certificate is a metadata node's of this cluster, the frame
 * is for this voter on this disk, its sender is a voter that the configuration names with that
 * disk, its certificate is that node's, and its sequence is higher than all seen of that start:
 * frames that are forged, late, repeated or for somebody else are refused with a reason. */
#pragma once

#include "meta/raft/raft_codec.h"
#include "meta/raft/raft_voters.h"
#include "net/rpc_client.h"
#include "net/rpc_server.h"

#define RAFT_PEERS_INFLIGHT_MAX       512
#define RAFT_PEERS_INFLIGHT_BYTES_MAX (16u << 20)

enum raft_method {
    RAFT_METHOD_MESSAGE = 0x0181, /* raft_codec.h; the answer is the verdict, a sentence with it */
    RAFT_METHOD_HELLO = 0x0182,   /* raft_bootstrap.c */
    RAFT_METHOD_FETCH = 0x0183,   /* raft_snapshot.h */
};

struct raft_peers;

struct raft_peers_options {
    struct env *env;
    struct tls_context *tls; /* borrowed; NULL: clear, tests only */
    struct uuid cluster;
    uint64_t id;
    struct uuid disk;
    uint64_t incarnation;
    const char *listen; /* "host:port" */
    /* A message that is believed; it is the callee's. false: no space now. */
    bool (*on_message)(void *context, struct raft_received *received);
    /* NULL: this node of this life may speak for that disk; else why not, static text. */
    const char *(*why_not)(
        void *context, const struct tls_peer *peer, const struct raft_envelope *envelope);
    void *why_not_context; /* the function may be NULL itself */
    rpc_handler on_hello;
    rpc_handler on_fetch;
    void *context;
};

struct raft_peers_counts {
    uint64_t sent, dropped, received, refused;
};

struct raft_peers *raft_peers_create(const struct raft_peers_options *options);
/* IN_USE (holder), DENIED, INVALID. */
MUST_USE enum status raft_peers_listen(struct raft_peers *peers, uint32_t *holder_pid);
/* More may be answered there; borrowed. NULL before raft_peers_listen(). */
struct rpc_server *raft_peers_server(struct raft_peers *peers);
/* Who the peers are from now on; we are among them or not. Addresses of `places` go before. */
void raft_peers_set(
    struct raft_peers *peers, const struct raft_voters *voters, const struct raft_voters *places);
/* Of the peer; NULL: no such one. For calls of other methods. */
struct rpc_client *raft_peers_client(struct raft_peers *peers, uint64_t id);
/* Encoded now, sent by raft_peers_release(). */
void raft_peers_stage(struct raft_peers *peers, const struct raft_message *message,
    const struct raft_log *log, const struct raft_record_snapshot *snapshot,
    const struct raft_ticket *ticket);
void raft_peers_release(struct raft_peers *peers);
struct raft_peers_counts raft_peers_counts(const struct raft_peers *peers);
/* Everything of it ends; `closed` fires last. */
void raft_peers_close(struct raft_peers *peers, void (*closed)(void *context));
