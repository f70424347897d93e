/* What comes first on the public port, in pieces as it may come: what is decided once stays decided
 * whatever follows. */
#include "base/assert.h"
#include "net/sniff.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    enum sniff_result decided = SNIFF_MORE;

    for (size_t size = 0; size <= size_bytes && size < 64; size++) {
        enum sniff_result now = sniff_bytes(bytes_make(data, size));

        ASSERT(decided == SNIFF_MORE || now == decided);
        decided = now;
    }
    ASSERT(size_bytes < 64 || decided != SNIFF_MORE);
    return 0;
}
