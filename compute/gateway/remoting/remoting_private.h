/* What remoting.c and remoting_admin.c share. One request is one remoting_op:
 *
 *   decode -> authenticate (perhaps confirm) -> run -> answer -> written -> release
 *
 * A call ends in exactly one answer, also when its connection is gone, and does not touch the op
 * after it. Nothing is cancelled: all that an op waits for ends by its deadline. */
#pragma once

#include "compute/broker/request.h"
#include "compute/gateway/remoting/remoting.h"
#include "compute/gateway/remoting/remoting_frame.h"

struct remoting_op;
typedef void (*remoting_op_next)(struct remoting_op *op);

struct remoting_op {
    struct request base;
    struct remoting_request request;

    /* private to remoting.c */
    struct remoting *remoting;
    struct remoting_peer *peer; /* NULL: the connection is gone */
    remoting_op_next on_confirmed;
    size_t held_bytes; /* counted for its instance */
    bool is_answered;
    char *body;
    struct bytes unwritten[2]; /* of head and body */
    struct remoting_op *prev, *next;
};

/* NULL: it is none of the admin calls. */
remoting_op_next remoting_admin_call(int32_t code);

/* `body`, from the node's memory, becomes the op's; it may be NULL. */
void remoting_op_answer(struct remoting_op *op, const char *remark, char *body);
void remoting_op_refuse(struct remoting_op *op, enum remoting_code code, const char *format, ...)
    PRINTF_LIKE(3, 4);
/* Goes on when the view is as new as the leader's state is now; or refuses. */
void remoting_op_confirm(struct remoting_op *op, remoting_op_next next);
/* The op may come to hold so much more memory. False: it was refused. */
MUST_USE bool remoting_op_reserve(struct remoting_op *op, size_t size_bytes);
/* Zeroed. NULL: the op was refused. */
void *remoting_op_alloc(struct remoting_op *op, size_t size_bytes);
/* The op is about to give a metadata command. False: it was refused. */
MUST_USE bool remoting_op_may_change(struct remoting_op *op);
