/* zstd's contexts live in the caller's mem, so a simulated crash frees them with the rest. That,
 * and reading a frame's header, are functions that zstd marks as static-only; they are exported by
 * its shared library too, and may change in another minor version. */
#include "base/compress.h"

#define ZSTD_STATIC_LINKING_ONLY
#include <zstd.h>
#include <zstd_errors.h>

#include "base/assert.h"

_Static_assert(ZSTD_VERSION_NUMBER >= 10404 && ZSTD_VERSION_NUMBER < 10600,
    "the static-only functions are those of zstd 1.4.4 to 1.5");
#if ZSTD_VERSION_NUMBER < 10501
#define ZSTD_ps_enable ZSTD_lcm_huffman
#endif

#define LEVEL          1
#define STEP           3 /* bytes passed over after a miss: a quarter faster for 4 % more bytes */
#define WINDOW_LOG_MAX 22
/* For small input zstd takes a table of up to 128 KiB. Between blocks that leaves the cache. */
#define SMALL_BYTES_MAX (16u << 10)
#define SMALL_HASH_LOG  12

struct compress {
    struct mem *mem; /* borrowed */
    ZSTD_CCtx *encoder;
    ZSTD_DCtx *decoder;
};

static void *zstd_alloc(void *opaque, size_t size_bytes)
{
    return mem_realloc((struct mem *)opaque, NULL, size_bytes);
}

static void zstd_free(void *opaque, void *pointer)
{
    mem_free((struct mem *)opaque, pointer);
}

struct compress *compress_create(struct mem *mem)
{
    struct compress *compress = (struct compress *)mem_alloc(mem, sizeof(*compress));
    ZSTD_customMem custom = { zstd_alloc, zstd_free, mem };

    compress->mem = mem;
    compress->encoder = ZSTD_createCCtx_advanced(custom);
    compress->decoder = ZSTD_createDCtx_advanced(custom);
    ASSERT(compress->encoder != NULL);
    ASSERT(compress->decoder != NULL);
    size_t code = ZSTD_CCtx_setParameter(compress->encoder, ZSTD_c_compressionLevel, LEVEL);
    ASSERT(!ZSTD_isError(code));
    code = ZSTD_CCtx_setParameter(compress->encoder, ZSTD_c_targetLength, STEP);
    ASSERT(!ZSTD_isError(code));
    code = ZSTD_CCtx_setParameter(
        compress->encoder, ZSTD_c_literalCompressionMode, ZSTD_ps_enable); /* a step turns it off */
    ASSERT(!ZSTD_isError(code));
    code = ZSTD_CCtx_setParameter(compress->encoder, ZSTD_c_contentSizeFlag, 1);
    ASSERT(!ZSTD_isError(code));
    code = ZSTD_CCtx_setParameter(compress->encoder, ZSTD_c_checksumFlag, 0); /* blocks have one */
    ASSERT(!ZSTD_isError(code));
    code = ZSTD_DCtx_setParameter(compress->decoder, ZSTD_d_windowLogMax, WINDOW_LOG_MAX);
    ASSERT(!ZSTD_isError(code));
    return compress;
}

void compress_destroy(struct compress *compress)
{
    if (compress == NULL)
        return;
    (void)ZSTD_freeCCtx(compress->encoder);
    (void)ZSTD_freeDCtx(compress->decoder);
    mem_free(compress->mem, compress);
}

enum status compress_encode(
    struct compress *compress, struct bytes raw, void *out, size_t *out_bytes)
{
    /* A frame that did not fit has left its session open. */
    size_t code = ZSTD_CCtx_reset(compress->encoder, ZSTD_reset_session_only);
    ASSERT(!ZSTD_isError(code));
    code = ZSTD_CCtx_setParameter(
        compress->encoder, ZSTD_c_hashLog, raw.size_bytes <= SMALL_BYTES_MAX ? SMALL_HASH_LOG : 0);
    ASSERT(!ZSTD_isError(code));
    size_t used_bytes =
        ZSTD_compress2(compress->encoder, out, *out_bytes, raw.base, raw.size_bytes);

    if (ZSTD_isError(used_bytes)) {
        /* Nothing else can go wrong: parameters are fixed and memory does not run out. */
        ASSERT(ZSTD_getErrorCode(used_bytes) == ZSTD_error_dstSize_tooSmall);
        return STATUS_TOO_LARGE;
    }
    *out_bytes = used_bytes;
    return STATUS_OK;
}

enum status compress_decode(
    struct compress *compress, struct bytes frame, void *out, size_t raw_bytes)
{
    ZSTD_frameHeader header;

    if (ZSTD_getFrameHeader(&header, frame.base, frame.size_bytes) != 0)
        return STATUS_CORRUPT;
    if (header.frameType != ZSTD_frame || header.dictID != 0)
        return STATUS_CORRUPT;
    if (header.frameContentSize != raw_bytes) /* also when it is not given */
        return STATUS_CORRUPT;
    if (header.windowSize > 1u << WINDOW_LOG_MAX)
        return STATUS_CORRUPT;
    if (ZSTD_findFrameCompressedSize(frame.base, frame.size_bytes) != frame.size_bytes)
        return STATUS_CORRUPT; /* exactly one frame, nothing behind it */
    if (ZSTD_decompressDCtx(compress->decoder, out, raw_bytes, frame.base, frame.size_bytes) !=
        raw_bytes)
        return STATUS_CORRUPT;
    return STATUS_OK;
}
