/* Finds out whether an instance's classic clients can use two compute nodes. Only then does a spare
 * broker help, and only then did the routes name one before FORMAT_CLIENTS. */
#pragma once

#include "base/checksum.h"
#include "net/proto/meta_rpc.h"

struct spare_broker_addresses {
    uint32_t count; /* of different addresses, up to 2 */
    uint64_t first_hash;
};

/* It starts zeroed but for `instance`. */
struct spare_broker_census {
    struct instance_id instance;
    struct spare_broker_addresses shared, dedicated;
};

static inline void spare_broker_add_node(
    struct spare_broker_census *census, const struct meta_node *node)
{
    bool is_shared = node->dedicated_to.value == 0;

    if (node->role != META_ROLE_COMPUTE || node->state != META_NODE_ACTIVE ||
        (!is_shared && node->dedicated_to.value != census->instance.value))
        return;
    struct spare_broker_addresses *addresses = is_shared ? &census->shared : &census->dedicated;
    uint64_t hash = checksum_xxh3(node->advertise);
    if (addresses->count == 0)
        *addresses = (struct spare_broker_addresses){ 1, hash };
    else if (hash != addresses->first_hash)
        addresses->count = 2;
}

/* An instance with dedicated nodes uses no shared node. */
static inline bool spare_broker_has_second_node(const struct spare_broker_census *census)
{
    return (census->dedicated.count > 0 ? census->dedicated.count : census->shared.count) > 1;
}
