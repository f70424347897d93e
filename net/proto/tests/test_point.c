/* The manifests of restore points. */
#include <criterion/criterion.h>

#include "net/proto/point.h"

Test(point, any_damage_to_a_manifest_is_detected)
{
    const struct catalog catalog = { .cluster = { { 7 } },
        .head = { .generation = 1, .format = FORMAT_CUSTODY, .begun_ms = 5 } };
    const struct upload unnamed = { .id = 1 };
    struct point_manifest manifest;
    size_t size_bytes;
    struct mem mem;

    mem_init(&mem, 0);
    uint8_t *encoded = catalog_encode(&mem, &catalog, &size_bytes);
    struct bytes object = point_manifest_encode(&mem, bytes_make(encoded, size_bytes), BYTES_NONE);
    uint8_t *bytes = (uint8_t *)(uintptr_t)object.base;
    cr_assert_eq(point_manifest_decode(&mem, object, &manifest), STATUS_OK);
    cr_assert_eq(manifest.catalog.head.begun_ms, 5);
    point_manifest_deinit(&manifest, &mem);
    for (size_t i = 0; i < object.size_bytes; i++) {
        cr_assert_eq(point_manifest_decode(&mem, bytes_make(bytes, i), &manifest), STATUS_CORRUPT);
        bytes[i] ^= 1;
        cr_assert_eq(point_manifest_decode(&mem, object, &manifest), STATUS_CORRUPT);
        bytes[i] ^= 1;
    }
    mem_free(&mem, bytes);
    object = point_manifest_encode(&mem, bytes_make(encoded, size_bytes), BACKUP_BYTES(unnamed));
    cr_assert_eq(point_manifest_decode(&mem, object, &manifest), STATUS_CORRUPT);
    mem_free(&mem, (void *)(uintptr_t)object.base);
    mem_free(&mem, encoded);
    mem_deinit(&mem);
}
