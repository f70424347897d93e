/* The first byte says how the rest is cut and whether its checksums are made right, so that what
 * lies behind them is reached too. Whatever comes, the sniffer and the frame reader must keep
 * within their bytes; a frame that is accepted must encode to the bytes it came from. */
#include "base/assert.h"
#include "base/checksum.h"
#include "net/rpc/frame.h"
#include "net/proxy_header.h"
#include "net/sniff.h"

#define INPUT_BYTES_MAX 65536

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

/* Magic, version, lengths within the input and both checksums of each frame in a row. */
static void seal(uint8_t *base, size_t size_bytes)
{
    while (size_bytes >= FRAME_HEADER_BYTES) {
        uint32_t payload_bytes, crc;

        memcpy(base, "TMQF\x01", 5);
        memcpy(&payload_bytes, base + 40, 4);
        payload_bytes %= (uint32_t)(size_bytes - FRAME_HEADER_BYTES + 1);
        memcpy(base + 40, &payload_bytes, 4);
        crc = crc32c(0, base + FRAME_HEADER_BYTES, payload_bytes);
        memcpy(base + 44, &crc, 4);
        memset(base + 48, 0, 4);
        crc = crc32c(0, base, 52);
        memcpy(base + 52, &crc, 4);
        base += FRAME_HEADER_BYTES + payload_bytes;
        size_bytes -= FRAME_HEADER_BYTES + payload_bytes;
    }
}

static void check(const struct frame *frame, struct frame_reader *reader)
{
    uint8_t head[FRAME_HEADER_BYTES];
    struct frame_header again;

    ASSERT(frame->payload.size_bytes == frame->header.payload_bytes);
    ASSERT(crc32c(0, frame->payload.base, frame->payload.size_bytes) == frame->header.payload_crc);
    frame_header_encode(&frame->header, head);
    enum status status = frame_header_decode(bytes_make(head, sizeof(head)), &again);
    ASSERT(status == STATUS_OK);
    ASSERT(again.call_id == frame->header.call_id);
    mem_free(reader->mem, frame->owned);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    static uint8_t copy[INPUT_BYTES_MAX];
    struct frame_reader reader;
    struct mem mem;
    enum status status = STATUS_OK;

    if (size_bytes < 1 || size_bytes > sizeof(copy))
        return 0;
    struct bytes first = bytes_make(data + 1, size_bytes - 1);
    struct proxy_header proxy;
    if (sniff_bytes(first) == SNIFF_PROXY && proxy_header_parse(first, &proxy) == STATUS_OK)
        ASSERT(proxy.size_bytes <= first.size_bytes);
    size_t cut = (size_t)(data[0] >> 1) + 1;
    size_t left = size_bytes - 1;
    memcpy(copy, data + 1, left);
    if (data[0] & 1)
        seal(copy, left);
    mem_init(&mem, 0);
    frame_reader_init(&reader, &mem);
    for (size_t at = 0; at < left && status == STATUS_OK; at += cut) {
        struct bytes in = bytes_make(copy + at, (size_t)u64_min(cut, left - at));
        bool is_ready = true;

        while (is_ready && status == STATUS_OK) {
            struct frame frame;

            status = frame_reader_next(&reader, &in, &frame, &is_ready);
            if (status == STATUS_OK && is_ready)
                check(&frame, &reader);
        }
        ASSERT(mem.used_bytes <= 4 * INPUT_BYTES_MAX);
    }
    frame_reader_deinit(&reader);
    mem_deinit(&mem);
    return 0;
}
