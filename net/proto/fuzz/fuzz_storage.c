/* Storage's calls: the first byte says which is read; parts that are accepted lie within the input,
 * and encode to the bytes they came from. */
#include "base/assert.h"
#include "net/proto/disk.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static uint8_t again[1 << 17];

static void check(const struct writer *out, struct bytes before, const struct reader *after)
{
    ASSERT(!out->failed);
    ASSERT(out->used_bytes == before.size_bytes - reader_left(after));
    ASSERT(memcmp(out->base, before.base, out->used_bytes) == 0);
}

static void read_parts(struct reader *in, unsigned kind)
{
    uint16_t count;
    enum status status = storage_parts_decode_begin(in, &count);

    for (unsigned i = 0; status == STATUS_OK && i < count; i++) {
        struct writer out = writer_make(again, sizeof(again));
        struct bytes before = in->rest;

        if (kind == 0) {
            struct storage_append_part part;

            status = storage_append_decode_part(in, &part);
            if (status == STATUS_OK)
                storage_append_encode_part(&out, &part);
        } else if (kind == 1) {
            struct storage_fence_part part;

            status = storage_fence_decode_part(in, &part);
            if (status == STATUS_OK)
                storage_fence_encode_part(&out, &part);
        } else if (kind == 2) {
            struct storage_append_result result;

            status = storage_append_result_decode(in, &result);
            if (status == STATUS_OK)
                storage_append_result_encode(&out, &result);
        } else {
            struct storage_fence_result result;

            status = storage_fence_result_decode(in, &result);
            if (status == STATUS_OK)
                storage_fence_result_encode(&out, &result);
        }
        if (status == STATUS_OK)
            check(&out, before, in);
    }
}

/* These take all of their input, or leave its end. */
static void read_disk(struct bytes in)
{
    struct writer out = writer_make(again, sizeof(again));
    struct disk_pull pull;
    struct disk_pull_item item;
    struct disk_scrub scrub;
    struct disk_state state;

    if (disk_pull_decode(in, &pull) == STATUS_OK)
        disk_pull_encode(&out, &pull);
    else if (disk_scrub_decode(in, &scrub) == STATUS_OK)
        disk_scrub_encode(&out, &scrub);
    else if (disk_pull_item_decode(in, &item) == STATUS_OK)
        disk_pull_item_encode(&out, &item);
    else if (disk_state_decode(in, &state) == STATUS_OK)
        disk_state_encode(&out, &state);
    check(&out, in, &(struct reader){ bytes_after(in, out.used_bytes) });
}

static void read_many(struct bytes bytes)
{
    struct reader in = { bytes };
    struct writer out = writer_make(again, sizeof(again));
    struct storage_read_many_request request;

    if (storage_read_many_decode(&in, &request) != STATUS_OK)
        return;
    ASSERT(request.count > 0);
    for (uint32_t i = 1; i < request.count; i++)
        ASSERT(request.indexes[i] > request.indexes[i - 1]);
    storage_read_many_encode(&out, &request);
    ASSERT(out.used_bytes <= STORAGE_READ_MANY_BYTES);
    check(&out, bytes, &in);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    if (size_bytes < 1 || size_bytes > 65536)
        return 0;
    struct reader in = { bytes_make(data + 1, size_bytes - 1) };
    struct writer out = writer_make(again, sizeof(again));
    struct bytes before = in.rest;
    struct storage_read_request request;
    struct storage_read_result result;

    read_disk(in.rest);
    read_many(in.rest);
    switch (data[0] % 6) {
    case 4:
        if (storage_read_decode(&in, &request) == STATUS_OK) {
            storage_read_encode(&out, &request);
            check(&out, before, &in);
        }
        return 0;
    case 5:
        if (storage_read_result_decode(&in, &result) == STATUS_OK) {
            storage_read_result_encode(&out, &result);
            check(&out, before, &in);
        }
        return 0;
    default:
        read_parts(&in, data[0] % 6);
        return 0;
    }
}
