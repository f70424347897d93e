/* node.id and the scrub's file: what is accepted encodes to the bytes it came from. */
#include "base/assert.h"
#include "base/checksum.h"
#include "net/program/node_identity.h"
#include "storage/scrub_file.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static void read_scrub(const uint8_t *data, size_t size_bytes)
{
    uint8_t bytes[SCRUB_FILE_BYTES] = { 0 }, again[SCRUB_FILE_BYTES];
    struct scrub_progress progress;

    size_bytes = u64_min(size_bytes, sizeof(bytes));
    memcpy(bytes, data, size_bytes);
    uint32_t crc = crc32c(0, bytes + 8, size_bytes - u64_min(size_bytes, 8));
    memcpy(bytes + 4, &crc, sizeof(crc));
    if (scrub_file_decode(bytes_make(bytes, size_bytes), &progress) != STATUS_OK)
        return;
    scrub_file_encode(&progress, again);
    ASSERT(memcmp(again, bytes, sizeof(again)) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    uint8_t bytes[256], again[NODE_IDENTITY_BYTES];
    struct node_identity identity;

    if (size_bytes < 1 || size_bytes > sizeof(bytes))
        return 0;
    read_scrub(data, size_bytes);
    size_t left = size_bytes - 1;
    memcpy(bytes, data + 1, left);
    if ((data[0] & 1) && left == NODE_IDENTITY_BYTES) {
        uint32_t crc = crc32c(0, bytes, NODE_IDENTITY_BYTES - 4);
        memcpy(bytes + NODE_IDENTITY_BYTES - 4, &crc, 4);
    }
    if (node_identity_decode(bytes_make(bytes, left), &identity) == STATUS_OK) {
        node_identity_encode(&identity, again);
        ASSERT(memcmp(again, bytes, sizeof(again)) == 0);
    }
    return 0;
}
