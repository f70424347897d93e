/* Applies a user's deny rules to classic pulls of retries and dead letters, and to sends to a retry
 * topic (compute/broker/origin.h).
 *
 * A classic consumer has one offset in a queue, so it cannot leave a message out. A denied retry of
 * its group is therefore stored again behind a delay, with the same count of attempts, and the pull
 * moves past it only then. Every other pull stops at a denied message. */
#pragma once

#include "compute/broker/origin.h"
#include "compute/gateway/remoting/remoting_op.h"

/* Returns true if the caller answers with the pull, which may have become shorter. Otherwise the op
 * is refused, or `on_postponed` runs later with a pull that has no message and a new next offset.
 * Precondition: the request's state is a pull that has found messages. */
MUST_USE bool remoting_origin_check_pull(struct remoting_op *op, request_next on_postponed);
/* Checks the origin that a client has named in a send to the retry topic of `group`, and adds the
 * namespace to it if that is missing. Returns false if the op is refused. */
MUST_USE bool remoting_origin_check_send(
    struct remoting_op *op, const struct view_group *group, struct record_message *message);
