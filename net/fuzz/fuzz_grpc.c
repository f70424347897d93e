/* gRPC's encodings: messages come out the same however the bytes are cut; gzip, timeouts and texts
 * never crash, and stay within their limits. */
#include "base/assert.h"
#include "net/grpc/grpc.h"

#define MESSAGE_BYTES_MAX 65536

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

/* A running sum over all messages, and how the reading ended. */
static uint64_t read_all(struct mem *mem, struct bytes data, size_t piece, enum status *last)
{
    struct grpc_reader reader;
    uint64_t sum = 1;

    grpc_reader_init(&reader, mem, MESSAGE_BYTES_MAX);
    *last = STATUS_AGAIN;
    while (data.size_bytes > 0 && *last == STATUS_AGAIN) {
        size_t size = data.size_bytes < piece ? data.size_bytes : piece;
        struct bytes input = bytes_make(data.base, size);
        struct bytes message;
        bool is_compressed;

        while ((*last = grpc_reader_next(&reader, &input, &message, &is_compressed)) == STATUS_OK) {
            ASSERT(message.size_bytes <= MESSAGE_BYTES_MAX);
            sum = sum * 31 + is_compressed;
            for (size_t i = 0; i < message.size_bytes; i++)
                sum = sum * 31 + message.base[i];
            uint8_t *given = sum % 2 == 0 ? grpc_reader_give(&reader, message) : NULL;
            mem_free(mem, given);
        }
        data = bytes_make(data.base + size, data.size_bytes - size);
    }
    sum = sum * 31 + grpc_reader_is_between(&reader);
    grpc_reader_deinit(&reader);
    return sum;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    static char text[3 * GRPC_TEXT_BYTES_MAX], back[3 * GRPC_TEXT_BYTES_MAX];
    struct mem mem;
    enum status whole, cut;
    uint8_t *out;
    size_t out_bytes;
    uint64_t ns;

    if (size_bytes < 2)
        return 0;
    mem_init(&mem, 0);
    struct bytes rest = bytes_make(data + 1, size_bytes - 1);
    uint64_t sum = read_all(&mem, rest, SIZE_MAX, &whole);
    ASSERT(read_all(&mem, rest, (size_t)data[0] + 1, &cut) == sum);
    ASSERT(whole == cut);
    if (grpc_gunzip(&mem, rest, MESSAGE_BYTES_MAX, &out, &out_bytes) == STATUS_OK) {
        ASSERT(out_bytes <= MESSAGE_BYTES_MAX);
        mem_free(&mem, out);
    }
    if (grpc_timeout_parse(rest, &ns) == STATUS_OK) {
        uint64_t again;
        char timeout[GRPC_TIMEOUT_BYTES];

        grpc_timeout_format(ns, timeout);
        ASSERT(grpc_timeout_parse(bytes_from_text(timeout), &again) == STATUS_OK);
        ASSERT(again >= ns || ns > UINT64_C(99999999) * 3600000000000u);
    }
    if (rest.size_bytes <= GRPC_TEXT_BYTES_MAX) {
        size_t used = grpc_percent_encode(rest, text);
        used = grpc_percent_decode(bytes_make(text, used), back);
        ASSERT(bytes_equal(bytes_make(back, used), rest));
        (void)grpc_percent_decode(rest, back);
    }
    mem_deinit(&mem);
    return 0;
}
