/* See remoting_client.h. Heartbeats are not served yet, so no connection has a client. */
#include "compute/gateway/remoting/remoting_client.h"

struct remoting_clients *remoting_clients_create(UNUSED struct remoting *remoting)
{
    return NULL;
}
void remoting_clients_stop(UNUSED struct remoting_clients *clients)
{
}
void remoting_clients_destroy(UNUSED struct remoting_clients *clients)
{
}
void remoting_client_on_close(UNUSED struct remoting_peer *peer, UNUSED bool is_by_client)
{
}
bool remoting_client_consumer(UNUSED const struct remoting_peer *peer, UNUSED struct group_id group,
    UNUSED struct bytes topic_name, UNUSED struct remoting_consumer *out)
{
    return false;
}
void remoting_client_ask_group(struct remoting_op *op, UNUSED struct group_id group,
    UNUSED struct bytes topic_name,
    void (*next)(struct remoting_op *op, const struct remoting_consumer *consumer))
{
    next(op, NULL);
}
struct bytes remoting_client_id(UNUSED const struct remoting_peer *peer)
{
    return BYTES_NONE;
}
struct remoting_peer *remoting_client_find(UNUSED struct remoting *remoting,
    UNUSED struct instance_id instance, UNUSED struct bytes client_id)
{
    return NULL;
}
struct bytes remoting_client_producer_group(
    UNUSED const struct remoting_peer *peer, UNUSED uint32_t index)
{
    return BYTES_NONE;
}
