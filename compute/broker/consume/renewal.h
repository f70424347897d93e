/* Push deliveries are renewed while their client lives. What this node hears of
 * clients, and which answers reached them (arrivals.h), goes to all shards, here and at other
 * nodes, each sixth of a push delivery's invisible time; who says goodbye is told at once. A
 * shard hears of its own instance's clients alone: their numbers are hashes of what a client calls
 * itself, and another tenant could choose a name with the same one. */
#pragma once

#include "compute/broker/consume/arrivals.h"
#include "compute/broker/clients/session.h"
#include "compute/reach.h"
#include "compute/router/forward_codec.h"
#include "net/proto/custody.h"

struct renewal;

/* All pointers are borrowed. */
struct renewal_options {
    struct env *env;
    const struct compute_config *config;
    const struct compute_self *self;
    struct cluster_view *view;
    struct ownership *ownership;
    const struct reach *reach;
    struct forwarder *forwarder;
    struct session_table *sessions;
    struct arrivals *arrivals;
};

struct renewal *renewal_create(const struct renewal_options *options);
void renewal_stop(struct renewal *renewal);
void renewal_destroy(struct renewal *renewal);
/* The number by which shards know a client; never 0. */
static inline uint64_t renewal_client(struct instance_id instance, struct bytes client_id)
{
    return custody_client(instance, client_id);
}

/* As deliveries name it: XOR the number of this node's address, where the client has to acknowledge
 * what it got from here. Behind an access point any node will do. */
uint64_t renewal_receiver(
    const struct renewal *renewal, struct instance_id instance, struct bytes client_id);
/* At once, before this node goes: what it gave is renewed after it. */
void renewal_tell(struct renewal *renewal);
void renewal_goodbye(struct renewal *renewal, struct instance_id instance, struct bytes client_id);
/* Serves FORWARD_CLIENTS, by which other nodes report their clients to the shards here. */
void renewal_serve(struct renewal *renewal, struct rpc_server *server);
