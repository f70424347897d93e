/* How much the peer may send on each stream. A window is wide, so that a message needs no round
 * trip. But then a thousand streams can bring a thousand windows that nobody has asked for. So the
 * windows of a session can be made narrow, by SETTINGS; a stream whose bytes are consumed gets the
 * difference back, once. */
#include "net/grpc/h2_private.h"

static void widen_if_read(struct h2 *h2, struct h2_stream *stream)
{
    if (stream->is_widened || stream->consumed_bytes < H2_NARROW_BYTES / 2 ||
        stream->is_remote_ended || stream->is_reset)
        return;
    stream->is_widened = true;
    h2_write_window(h2, stream->id, h2->options.window_bytes - H2_NARROW_BYTES);
}

void h2_consume(struct h2 *h2, struct h2_stream *stream, size_t size_bytes)
{
    if (stream->is_closed || stream->is_remote_ended || stream->is_reset)
        return;
    stream->consumed_bytes =
        (uint32_t)u64_min(stream->consumed_bytes + size_bytes, stream->received_bytes);
    if (h2->is_narrow)
        widen_if_read(h2, stream);
    if (stream->consumed_bytes == 0 || stream->consumed_bytes < h2->options.window_bytes / 2)
        return;
    h2_write_window(h2, stream->id, stream->consumed_bytes);
    stream->received_bytes -= stream->consumed_bytes;
    stream->consumed_bytes = 0;
}

void h2_narrow(struct h2 *h2, bool is_narrow)
{
    if (h2->is_dead || h2->is_narrow == is_narrow || h2->options.window_bytes <= H2_NARROW_BYTES)
        return;
    uint8_t *at = h2_write_frame(h2, (struct h2_frame){ 6, 0, H2_SETTINGS, 0 });

    at[0] = 0;
    at[1] = H2_INITIAL_WINDOW_SIZE;
    h2_put_u32(at + 2, is_narrow ? H2_NARROW_BYTES : h2->options.window_bytes);
    h2->is_narrow = is_narrow;
    for (uint32_t i = 0; is_narrow && i < h2->slot_count; i++)
        widen_if_read(h2, h2->slots[i].stream);
}
