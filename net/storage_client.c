/* A rpc_peers whose peers are storage nodes. */
#include "net/storage_client.h"

static struct rpc_peers *peers(struct storage_client *client)
{
    return (struct rpc_peers *)client;
}

struct storage_client *storage_client_create(const struct storage_client_options *options)
{
    const struct rpc_peers_options peers_options = { .env = options->env,
        .tls = options->tls,
        .role = TLS_ROLE_STORAGE,
        .cluster = options->cluster,
        .on_state = options->on_state,
        .context = options->context };

    return (struct storage_client *)rpc_peers_create(&peers_options);
}

void storage_client_node(
    struct storage_client *client, struct uuid node, const struct env_address *address)
{
    rpc_peers_node(peers(client), node, address);
}

void storage_client_call(struct storage_client *client, struct uuid node, struct rpc_call *call)
{
    rpc_peers_call(peers(client), node, call);
}

void storage_client_cancel(struct storage_client *client, struct uuid node, struct rpc_call *call)
{
    rpc_peers_cancel(peers(client), node, call);
}

bool storage_client_is_up(const struct storage_client *client, struct uuid node)
{
    return rpc_peers_is_up((const struct rpc_peers *)client, node);
}

void storage_client_remove(struct storage_client *client, struct uuid node)
{
    rpc_peers_remove(peers(client), node);
}

bool storage_client_is_removed(const struct storage_client *client, struct uuid node)
{
    return rpc_peers_is_removed((const struct rpc_peers *)client, node);
}

void storage_client_close(
    struct storage_client *client, void (*closed)(void *context), void *context)
{
    rpc_peers_close(peers(client), closed, context);
}
