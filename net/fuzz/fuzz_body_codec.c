/* A message's body: whatever decompresses stays within the limit, and survives being compressed and
 * decompressed again. */
#include "base/assert.h"
#include "net/body_codec.h"

#define LIMIT_BYTES (64u << 10)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    struct body_buffer plain = { 0 }, packed = { 0 }, again = { 0 };
    struct mem mem;

    mem_init(&mem, 0);
    if (body_codec_unpack(&mem, bytes_make(data, size_bytes), LIMIT_BYTES, &plain) == STATUS_OK) {
        struct bytes body = bytes_make(plain.base, plain.size_bytes);

        ASSERT(plain.size_bytes <= LIMIT_BYTES);
        ASSERT(body_codec_pack(&mem, BODY_CODEC_GZIP, body, &packed) == STATUS_OK);
        ASSERT(body_codec_unpack(&mem, bytes_make(packed.base, packed.size_bytes), LIMIT_BYTES,
                   &again) == STATUS_OK);
        ASSERT(bytes_equal(body, bytes_make(again.base, again.size_bytes)));
    }
    mem_free(&mem, plain.base);
    mem_free(&mem, packed.base);
    mem_free(&mem, again.base);
    mem_deinit(&mem);
    return 0;
}
