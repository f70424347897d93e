/* The lines between voters: a port of our own with mutual TLS, one connection to each peer, and
 * bounded traffic on both. Messages go out in the order in which they were staged, once what they
 * promise is durable; what does not fit, or finds no connection, is dropped: raft says it again.
 *
 * What comes in is believed only if the certificate is a metadata node's of this cluster, the frame
 * is for this voter on this disk, its sender is a voter that the configuration names with that
 * disk, its certificate is that node's, and its sequence is higher than all seen of that start:
 * frames that are forged, late, repeated or for somebody else are refused with a reason.
 *
 * A member that is behind does not know who has joined or moved since, and may be led by just that
 * one. It asks such a sender to introduce itself, and then has it as a guest: believed like a
 * member, and answered at the address that it gave, for as long as that works and is needed. */
#pragma once

#include "meta/raft/raft_codec.h"
#include "meta/raft/raft_voters.h"
#include "net/rpc/rpc_client.h"
#include "net/rpc/rpc_server.h"

#define RAFT_PEERS_INFLIGHT_MAX       512
#define RAFT_PEERS_INFLIGHT_BYTES_MAX (16u << 20)

enum raft_method {
    RAFT_METHOD_MESSAGE = 0x0181, /* raft_codec.h; the answer is the verdict, a sentence with it */
    RAFT_METHOD_HELLO = 0x0182,   /* raft_bootstrap.c */
    RAFT_METHOD_FETCH = 0x0183,   /* raft_snapshot.h */
    RAFT_METHOD_INTRODUCE = 0x0184, /* raft_codec.h; after NOT_FOUND, or an OK that is not empty */
};

struct raft_peers;

struct raft_peers_options {
    struct env *env;
    struct tls_context *tls; /* borrowed; NULL: clear, tests only */
    struct uuid cluster;
    uint64_t id; /* 0: none yet */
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
/* Who we are, and where others reach us. */
void raft_peers_set_own(struct raft_peers *peers, uint64_t id, const char *address);
/* Of a peer that has a client: where that goes, and when its last message came (0: never). */
const char *raft_peers_address(struct raft_peers *peers, uint64_t id);
uint64_t raft_peers_heard_ns(struct raft_peers *peers, uint64_t id);
/* Of the peer; NULL: no such one. For calls of other methods. */
struct rpc_client *raft_peers_client(struct raft_peers *peers, uint64_t id);
/* Encoded now, sent by raft_peers_release(). */
void raft_peers_stage(struct raft_peers *peers, const struct raft_message *message,
    const struct raft_log *log, const struct raft_record_snapshot *snapshot,
    const struct raft_ticket *ticket);
void raft_peers_release(struct raft_peers *peers);
/* Tells all peers our address. A voter that sends no message would not be found after a move. */
void raft_peers_introduce(struct raft_peers *peers);
struct raft_peers_counts raft_peers_counts(const struct raft_peers *peers);
/* Everything of it ends; `closed` fires last. */
void raft_peers_close(struct raft_peers *peers, void (*closed)(void *context));
