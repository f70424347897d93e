/* Changes a client's subscriptions to lite topics. The shards keep them
 * (compute/shard/core/lite/core_lite.h), so a client can subscribe at one node and receive at
 * another. Each shard gets the names that it stores. A COMPLETE action goes to all shards, because
 * it ends the subscriptions that it does not name. */
#pragma once

#include "compute/broker/request.h"
#include "net/proto/lite.h"

/* It starts zeroed, apart from the inputs. Their memory must stay valid as long as the request. */
struct subscription_op {
    /* Inputs. */
    struct bytes topic_name, group_name;
    const struct bytes *names;
    uint32_t name_count;
    struct lite_sync sync; /* only the action and the start */
    /* Tells a client at this node that another one has taken over its exclusive lite topic. */
    void (*on_lost)(struct session *session, struct bytes name);
    request_next done; /* runs after a success */

    /* private */
    enum status failure;
    enum lite_verdict verdict;
    uint32_t open_count; /* parts in flight; the request is held once for all of them */
    uint32_t part_count;
    struct subscription_part *parts; /* indexed by layout_lite_home() */
};

/* Makes `op` the request's state. Precondition: `name_count` is at most LITE_CLIENT_MAX. */
void subscription_sync(struct request *request, struct subscription_op *op);
/* Precondition: the request is abandoned. */
void subscription_cancel(struct request *request);

MUST_USE bool subscription_check_name(struct request *request, struct bytes name);
/* Refuses the request because a shard has too many lite topics. */
void subscription_refuse_topic(struct request *request);
