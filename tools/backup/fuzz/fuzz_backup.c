/* The files of a backup. The first byte says which: a catalog, whose checksum is made right; a
 * manifest, likewise; or blocks. What is accepted can be gone through. */
#include "base/assert.h"
#include "base/checksum.h"
#include "base/text.h"
#include "net/proto/point.h"
#include "tools/backup/backup_manifest.h"
#include "tools/backup/core/walk.h"

#define MANIFEST_HEAD_BYTES 27u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

/* The bytes stand for the manifest of a restore point, and then for the catalog in one. */
static void try_point(struct mem *mem, struct bytes in)
{
    const struct bytes objects[] = { in, point_manifest_encode(mem, in, BYTES_NONE) };
    struct point_manifest manifest;

    for (size_t i = 0; i < ARRAY_COUNT(objects); i++) {
        if (point_manifest_decode(mem, objects[i], &manifest) == STATUS_OK)
            point_manifest_deinit(&manifest, mem);
    }
    mem_free(mem, (void *)(uintptr_t)objects[1].base);
}

static void try_catalog(struct mem *mem, uint8_t *bytes, size_t size_bytes)
{
    struct backup_manifest manifest;
    struct catalog catalog;
    uint32_t crc = crc32c(0, bytes, size_bytes - sizeof(crc));

    memcpy(bytes + size_bytes - sizeof(crc), &crc, sizeof(crc));
    try_point(mem, bytes_make(bytes, size_bytes));
    if (catalog_decode(mem, bytes_make(bytes, size_bytes), &catalog) != STATUS_OK)
        return;
    char *text = backup_manifest_encode(mem, &catalog, crc);
    ASSERT(backup_manifest_decode(bytes_from_text(text), &manifest) == STATUS_OK);
    ASSERT(manifest.catalog_crc == crc);
    mem_free(mem, text);
    catalog_deinit(&catalog, mem);
}

static void try_manifest(uint8_t *bytes, size_t size_bytes)
{
    char head[MANIFEST_HEAD_BYTES + 1];
    struct backup_manifest manifest;

    (void)text_format(head, sizeof(head), "{\n  \"checksum\": \"%08x\",",
        crc32c(0, bytes + MANIFEST_HEAD_BYTES, size_bytes - MANIFEST_HEAD_BYTES));
    memcpy(bytes, head, MANIFEST_HEAD_BYTES);
    enum status status = backup_manifest_decode(bytes_make(bytes, size_bytes), &manifest);
    ASSERT(status == STATUS_OK || status == STATUS_CORRUPT || status == STATUS_VERSION);
}

static void try_blocks(struct bytes in)
{
    struct block_header header;
    struct walk walk = { 0 };
    size_t used_bytes;

    if (block_header_decode(in, &header) == STATUS_OK)
        walk = (struct walk){ .segment = header.segment, .base = header.base };
    for (uint64_t next = 0; in.size_bytes > 0; in = bytes_after(in, used_bytes), next = walk.next) {
        enum status status = walk_step(&walk, in, &header, &used_bytes);

        ASSERT(used_bytes > 0);
        ASSERT(used_bytes <= in.size_bytes);
        ASSERT(status == STATUS_OK ? walk.next > next : walk.next == next);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    struct mem mem;

    if (size_bytes <= MANIFEST_HEAD_BYTES + 1)
        return 0;
    mem_init(&mem, 0);
    uint8_t *bytes = (uint8_t *)mem_alloc(&mem, --size_bytes);
    memcpy(bytes, data + 1, size_bytes);
    if (data[0] % 3 == 0)
        try_catalog(&mem, bytes, size_bytes);
    else if (data[0] % 3 == 1)
        try_manifest(bytes, size_bytes);
    else
        try_blocks(bytes_make(bytes, size_bytes));
    mem_free(&mem, bytes);
    mem_deinit(&mem);
    return 0;
}
