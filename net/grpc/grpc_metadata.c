/* See grpc_metadata.h. The texts stand behind the struct. */
#include "net/grpc/grpc_metadata.h"

#define KEPT_BYTES_MAX 1024 /* by a connection without calls */

/* A proxy's connection has the credentials of many. */
static bool is_same(
    const struct grpc_metadata *metadata, const struct bytes *values, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        if (!bytes_equal_evenly(metadata->values[i], values[i]) ||
            (metadata->values[i].base == NULL) != (values[i].base == NULL))
            return false;
    }
    return true;
}

struct grpc_metadata *grpc_metadata_take(
    struct mem *mem, struct grpc_metadata **last, const struct bytes *values, unsigned count)
{
    size_t size_bytes = sizeof(struct grpc_metadata);

    if (*last != NULL && is_same(*last, values, count)) {
        (*last)->refs++;
        return *last;
    }
    for (unsigned i = 0; i < count; i++)
        size_bytes += values[i].size_bytes;
    struct grpc_metadata *metadata = (struct grpc_metadata *)mem_try_alloc(mem, size_bytes);
    if (metadata == NULL)
        return NULL;
    *metadata = (struct grpc_metadata){ .size_bytes = size_bytes, .refs = 1 };
    uint8_t *text = (uint8_t *)(metadata + 1);
    for (unsigned i = 0; i < count; i++) {
        if (values[i].base == NULL)
            continue;
        memcpy(text, values[i].base, values[i].size_bytes);
        metadata->values[i] = bytes_make(text, values[i].size_bytes);
        text += values[i].size_bytes;
    }
    if (size_bytes <= KEPT_BYTES_MAX) {
        grpc_metadata_drop(mem, *last);
        *last = metadata;
        metadata->refs++;
    }
    return metadata;
}

void grpc_metadata_drop(struct mem *mem, struct grpc_metadata *metadata)
{
    if (metadata != NULL && --metadata->refs == 0)
        mem_free(mem, metadata);
}
