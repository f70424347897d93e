/* Makes a push consumer drop the messages that a reset or a purge has outdated.
 *
 * A consumer usually learns of a reset from the answer to its next pull. But one with a full cache
 * makes no pull, and the C++ library keeps its cache after that answer. Such a consumer still
 * commits its offsets and renews its locks. The gateway then asks the queue's shard, and sends the
 * consumer request 220. Only these consumers get it, because Java and Go pause for 10 s after it.
 * It needs no state from the reset, so it also works after a failover and with any tool. */
#pragma once

#include "compute/gateway/remoting/remoting_trail.h"

/* The connection has shown that it holds the queue. `use` may be NULL. */
void remoting_outdated_check(struct remoting_peer *peer, struct remoting_queue_use *use);
