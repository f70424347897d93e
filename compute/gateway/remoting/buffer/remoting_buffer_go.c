/* Guesses whether a Go connection carries one-way sends, which that client does not mark.
 *
 * Many sends in flight suggest that no caller waits for their answers. They may also come from many
 * goroutines that call SendSync, and keeping their failed sends would store each repetition too. So
 * the node probes: it answers a few late sends with code 1, which only SendSync repeats by itself.
 * If one of these comes again, the connection's sends are refused like those of other clients. */
#include "base/checksum.h"
#include "compute/gateway/remoting/buffer/remoting_buffer_private.h"

#define PROBE_AFTER_MS 1500u  /* leaves time for the repetition before the other answers are due */
#define ATTENDED_MS    60000u /* then the connection is probed again */

static uint64_t id_of(const struct remoting_send *send)
{
    return checksum_xxh3(send->messages[0].message_id);
}

/* The memory of the connection's ops tells their number closely enough. Large sends pause the
 * connection before it has that many. */
bool remoting_buffer_seems_unattended(const struct remoting_op *op)
{
    const struct remoting_peer *peer = op->origin;

    return op->frame.language == REMOTING_LANGUAGE_GO &&
           env_turn_ns(op->remoting->env) >= peer->attended_until_ns &&
           ((peer->buffer != NULL && peer->buffer->is_unattended) ||
               peer->busy_bytes >=
                   u64_min(REMOTING_BUFFER_UNATTENDED * op->busy_bytes, REMOTING_BUSY_BYTES));
}

bool remoting_buffer_probe(
    struct remoting_buffer *buffer, const struct remoting_send *send, bool is_due)
{
    const struct remoting_op *op = send->op;
    struct buffered_probes *probes = &buffer->probes;

    if (!buffer->is_unattended || probes->count == ARRAY_COUNT(probes->ids) ||
        (!is_due &&
            env_turn_ns(op->remoting->env) < op->base.begun_ns + PROBE_AFTER_MS * NS_PER_MS))
        return false;
    probes->ids[probes->count++] = id_of(send);
    return true;
}

bool remoting_buffer_check_probes(struct remoting_buffer *buffer, const struct remoting_send *send)
{
    struct buffered_probes *probes = &buffer->probes;
    uint64_t id = id_of(send);

    ASSERT(buffer->is_unattended);
    probes->are_ids_reused |= probes->count == 0 && id == probes->last_id;
    probes->last_id = id;
    for (uint32_t i = 0; i < probes->count && !probes->are_ids_reused; i++) {
        if (probes->ids[i] != id)
            continue;
        *probes = (struct buffered_probes){ 0 };
        buffer->is_unattended = false;
        send->op->origin->attended_until_ns =
            env_turn_ns(buffer->remoting->env) + ATTENDED_MS * NS_PER_MS;
        return true;
    }
    return false;
}
