/* The send buffer of a classic connection. A client cannot see the refusal of a one-way send, so
 * the node copies such a send into this buffer, and retries it until it is stored.
 *
 * Two kinds of sends that get an answer wait here too:
 *
 *   - A send to a queue that has buffered sends, so that it does not overtake them.
 *   - A Go client's send after a transient failure. Go does not mark its one-way sends, so
 *     remoting_buffer_go.c guesses whether to keep the send or to refuse it a little later.
 *
 * The buffer is large, because a paused connection is the last resort: Java closes a connection
 * whose heartbeat times out, and discards the sends that it has not written yet. */
#pragma once

#include "compute/gateway/remoting/remoting_send.h"

/* A send is dropped when its queue has accepted nothing for this long. */
#define REMOTING_BUFFER_WAIT_MS    30000u
#define REMOTING_BUFFER_PAUSE_MS   900u    /* the longest pause of a connection with a consumer */
#define REMOTING_BUFFER_UNATTENDED 16u     /* sends of Go in flight that may be one-way */
#define REMOTING_BUFFER_RECENT_MS  300000u /* `cluster health` reports a drop for this long */

struct remoting_buffers *remoting_buffers_create(struct remoting *remoting);
/* Precondition: no send is buffered. */
void remoting_buffers_destroy(struct remoting_buffers *buffers);

/* Returns true for a one-way send to a user's topic. Its op ends within the turn, so the limits on
 * requests in flight do not apply to it. */
bool remoting_buffer_takes(const struct remoting_op *op);
/* Buffers or drops a decoded one-way send, and ends its op. A negative `queue` means any. */
void remoting_buffer_add(struct remoting_send *send, int64_t queue);
/* These two return true if the buffer has taken over the send, and will answer it. The first comes
 * in place of produce_start(), and the second in place of produce_finish() after a failure. */
MUST_USE bool remoting_buffer_join(struct remoting_send *send, const struct view_topic *topic);
MUST_USE bool remoting_buffer_adopt(struct remoting_send *send);
/* Counts a one-way send that was refused outside the buffer. It ignores other requests. */
void remoting_buffer_note_refusal(
    const struct remoting_op *op, enum remoting_code code, const char *reason);

/* Sets `peer->is_slowed` from the state of the buffer. */
void remoting_buffer_pace(struct remoting_peer *peer);
/* The peer is about to be freed. Its buffered sends are still stored. */
void remoting_buffer_detach(struct remoting_peer *peer);
