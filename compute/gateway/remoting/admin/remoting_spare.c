/* See remoting_spare.h. */
#include "compute/gateway/remoting/admin/remoting_spare.h"

#include "base/checksum.h"
#include "compute/gateway/remoting/remoting_route.h"

static uint64_t request_hash(const struct remoting_op *op)
{
    static const char *const keys[] = { "topic", "topicList", "group", "consumerGroup", "key",
        "maxNum", "beginTimestamp", "endTimestamp", "statsName", "statsKey" };
    uint64_t hash = op->origin->id + (uint64_t)op->frame.code;

    for (size_t i = 0; i < ARRAY_COUNT(keys); i++)
        hash = checksum_xxh3_seeded(remoting_op_field(op, keys[i]), hash);
    return hash;
}

static bool completes_pair(const struct remoting_op *op)
{
    struct remoting_spare_pair *pairs = op->remoting->spare_pairs, *oldest = pairs;
    uint64_t hash = request_hash(op), now_ns = env_now_ns(op->remoting->env);

    for (unsigned i = 0; i < REMOTING_SPARE_PAIRS_MAX; i++) {
        if (pairs[i].hash == hash && now_ns < pairs[i].until_ns) {
            pairs[i].until_ns = 0;
            return true;
        }
        if (pairs[i].until_ns < oldest->until_ns)
            oldest = &pairs[i];
    }
    *oldest = (struct remoting_spare_pair){ hash, now_ns + REMOTING_SPARE_PAIR_MS * 1000000ull };
    return false;
}

bool remoting_spare_is_meant(const struct remoting_op *op, const struct view_topic *topic)
{
    const struct remoting_homes homes = remoting_route_homes(op);

    if (homes.spare == NULL || (topic != NULL && (topic->permission & META_PERM_WRITE) == 0))
        return false;
    return strcmp(homes.spare, homes.home) == 0 ? completes_pair(op) : homes.is_spare;
}
