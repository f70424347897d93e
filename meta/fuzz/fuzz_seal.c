/* Any bytes as a key file, as sealed bytes and as an operator's entry: nothing crashes, what is
 * read is written the same, and nothing opens that was not sealed. */
#include "base/assert.h"
#include "meta/security/seal.h"
#include "net/proto/operators.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    static const struct seal_key key = { { 1 } };
    struct bytes in = bytes_make(data, size_bytes);
    uint8_t bytes[SEAL_FILE_BYTES_MAX], sealed[256];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct writer forged = writer_make(sealed, sizeof(sealed));
    struct seal_file file, again;
    struct operators_entry entry;

    if (seal_file_decode(in, &file) == STATUS_OK) {
        seal_file_encode(&out, &file);
        ASSERT(seal_file_decode(writer_slice(&out), &again) == STATUS_OK);
        ASSERT(memcmp(&file, &again, sizeof(file)) == 0);
    }
    if (operators_decode(&(struct reader){ in }, &entry) == STATUS_OK) {
        out = writer_make(bytes, OPERATORS_ENTRY_BYTES);
        operators_encode(&out, &entry);
        ASSERT(!out.failed);
    }
    out = writer_make(bytes, sizeof(bytes));
    ASSERT(seal_unwrap(&key, BYTES_LITERAL("user"), in, &out) != STATUS_OK);
    writer_u8(&forged, 1); /* a head that fits, so that the cipher gets the rest */
    writer_u64_le(&forged, seal_key_fingerprint(&key));
    writer_bytes(&forged, in);
    ASSERT(seal_unwrap(&key, BYTES_LITERAL("user"), writer_slice(&forged), &out) != STATUS_OK);
    ASSERT(out.used_bytes == 0);
    return 0;
}
