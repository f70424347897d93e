/* See point.h. */
#include "net/proto/point.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "base/compress.h"

#define MAGIC        0x50514d54u
#define VERSION      1u
#define HEAD_BYTES   24u
#define AGE_LIMIT_MS 3600000u /* without --upload-within */

struct bytes point_manifest_encode(struct mem *mem, struct bytes catalog, struct bytes uploads)
{
    size_t content_bytes = catalog.size_bytes + uploads.size_bytes;

    if (content_bytes > CATALOG_BYTES_MAX)
        return BYTES_NONE;
    size_t size_bytes =
        u64_min(content_bytes + content_bytes / 64 + 1024, POINT_MANIFEST_BYTES_MAX);
    size_t frame_bytes = size_bytes - HEAD_BYTES - sizeof(uint32_t);
    struct writer content = writer_make(mem_realloc(mem, NULL, content_bytes), content_bytes);
    struct writer out = writer_make(mem_realloc(mem, NULL, size_bytes), size_bytes);
    struct compress *compress = compress_create(mem);

    writer_bytes(&content, catalog);
    writer_bytes(&content, uploads);
    writer_u32_le(&out, MAGIC);
    writer_u32_le(&out, VERSION);
    writer_u64_le(&out, catalog.size_bytes);
    writer_u64_le(&out, content_bytes);
    enum status status =
        compress_encode(compress, writer_slice(&content), out.base + HEAD_BYTES, &frame_bytes);
    compress_destroy(compress);
    mem_free(mem, content.base);
    if (status != STATUS_OK) {
        mem_free(mem, out.base);
        return BYTES_NONE;
    }
    out.used_bytes += frame_bytes;
    writer_u32_le(&out, crc32c(0, out.base, out.used_bytes));
    ASSERT(!out.failed);
    return writer_slice(&out);
}

static MUST_USE enum status uploads_decode(
    struct mem *mem, struct bytes in, struct point_manifest *out)
{
    if (in.size_bytes != out->catalog.piece_count * sizeof(out->uploads[0]))
        return STATUS_CORRUPT;
    out->uploads = (struct upload *)mem_alloc(mem, in.size_bytes + 1);
    memcpy(out->uploads, in.base, in.size_bytes);
    for (uint32_t i = 0; i < out->catalog.piece_count; i++) {
        const struct upload *upload = &out->uploads[i];
        uint64_t end = out->catalog.pieces[i].end;

        if (upload->id != 0 ? !upload_is_valid(upload) || upload->length < end : end > UINT32_MAX)
            return STATUS_CORRUPT;
    }
    return STATUS_OK;
}

static MUST_USE enum status content_decode(
    struct mem *mem, struct reader *in, struct point_manifest *out)
{
    uint64_t catalog_bytes, content_bytes;

    TRY(reader_u64_le(in, &catalog_bytes));
    TRY(reader_u64_le(in, &content_bytes));
    if (catalog_bytes == 0 || catalog_bytes > content_bytes || content_bytes > CATALOG_BYTES_MAX)
        return STATUS_CORRUPT;
    struct compress *compress = compress_create(mem);
    out->content = (uint8_t *)mem_realloc(mem, NULL, content_bytes);
    out->content_bytes = content_bytes;
    enum status status = compress_decode(compress, in->rest, out->content, content_bytes);
    compress_destroy(compress);
    TRY(status);
    TRY(catalog_decode(mem, bytes_make(out->content, catalog_bytes), &out->catalog));
    return uploads_decode(
        mem, bytes_after(bytes_make(out->content, content_bytes), catalog_bytes), out);
}

enum status point_manifest_decode(struct mem *mem, struct bytes in, struct point_manifest *out)
{
    struct reader body;

    *out = (struct point_manifest){ .content = NULL };
    TRY(catalog_unwrap(in, MAGIC, VERSION, &body));
    enum status status = content_decode(mem, &body, out);
    if (status == STATUS_OK)
        return status;
    point_manifest_deinit(out, mem);
    return status == STATUS_VERSION ? status : STATUS_CORRUPT;
}

void point_manifest_deinit(struct point_manifest *manifest, struct mem *mem)
{
    catalog_deinit(&manifest->catalog, mem);
    mem_free(mem, manifest->uploads);
    mem_free(mem, manifest->content);
    *manifest = (struct point_manifest){ .content = NULL };
}

uint64_t point_age_ms(const struct meta_cluster *cluster, uint64_t time_ms)
{
    uint64_t since_ms = cluster->point.index != 0 ? cluster->point.time_ms : cluster->point.due_ms;

    return since_ms == 0 ? 0 : time_ms - u64_min(time_ms, since_ms);
}

uint64_t point_age_limit_ms(const struct meta_cluster *cluster)
{
    struct bucket_settings settings;

    if (cluster->format < FORMAT_CUSTODY || !meta_cluster_uploads(cluster) ||
        bucket_settings_decode(cluster->bucket, &settings) != STATUS_OK)
        return 0;
    return settings.within_ms != 0 ? settings.within_ms : AGE_LIMIT_MS;
}
