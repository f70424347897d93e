/* The connections of one node to all storage nodes, by uuid; addresses come from Watch. */
#pragma once

#include "net/proto/storage_rpc.h"
#include "net/rpc_peers.h"

struct storage_client;

struct storage_client_options {
    struct env *env;
    struct tls_context *tls;
    struct uuid cluster;
    /* A node's connection came up or went. May be NULL. */
    void (*on_state)(struct uuid node, bool is_up, void *context);
    void *context;
};

struct storage_client *storage_client_create(const struct storage_client_options *options);
/* From a NODE row (role storage); a changed address reconnects. */
void storage_client_node(
    struct storage_client *client, struct uuid node, const struct env_address *address);
/* call->method is one of enum storage_method; unknown node: ends UNAVAILABLE. */
void storage_client_call(struct storage_client *client, struct uuid node, struct rpc_call *call);
void storage_client_cancel(struct storage_client *client, struct uuid node, struct rpc_call *call);
bool storage_client_is_up(const struct storage_client *client, struct uuid node);
/* Its NODE row says that it was removed: what only its disk had is given up. */
void storage_client_remove(struct storage_client *client, struct uuid node);
bool storage_client_is_removed(const struct storage_client *client, struct uuid node);
void storage_client_close(
    struct storage_client *client, void (*closed)(void *context), void *context);
