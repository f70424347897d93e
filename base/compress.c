/* zstd's contexts live in the caller's mem, so a simulated crash frees them with the rest. That,
 * reading a frame's header, and training with fixed parameters are functions that zstd marks as
 * static-only; its shared library exports them too, but another minor version may change them. */
#include "base/compress.h"

#define ZDICT_STATIC_LINKING_ONLY
#define ZSTD_STATIC_LINKING_ONLY
#include <stdatomic.h>
#include <zdict.h>
#include <zstd.h>
#include <zstd_errors.h>

#include "base/assert.h"
#include "base/checksum.h"

static_assert(ZSTD_VERSION_NUMBER >= 10404 && ZSTD_VERSION_NUMBER < 10600,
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
#define DICTIONARY_HASH_LOG 13

struct compress {
    struct mem *mem; /* borrowed */
    ZSTD_CCtx *encoder;
    ZSTD_DCtx *decoder;
};

struct compress_dictionary {
    struct mem *mem; /* borrowed */
    atomic_uint ref_count;
    uint32_t id;
    ZSTD_CDict *encoding;
    ZSTD_DDict *decoding;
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
    code = ZSTD_CCtx_setParameter(compress->encoder, ZSTD_c_dictIDFlag, 0);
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
    return compress_encode_with(compress, NULL, raw, out, out_bytes);
}

enum status compress_encode_with(struct compress *compress,
    const struct compress_dictionary *dictionary, struct bytes raw, void *out, size_t *out_bytes)
{
    ASSERT_IF(dictionary != NULL, dictionary->encoding != NULL);
    /* A frame that did not fit has left its session open. */
    size_t code = ZSTD_CCtx_reset(compress->encoder, ZSTD_reset_session_only);
    ASSERT(!ZSTD_isError(code));
    code = ZSTD_CCtx_setParameter(
        compress->encoder, ZSTD_c_hashLog, raw.size_bytes <= SMALL_BYTES_MAX ? SMALL_HASH_LOG : 0);
    ASSERT(!ZSTD_isError(code));
    code = ZSTD_CCtx_refCDict(compress->encoder, dictionary == NULL ? NULL : dictionary->encoding);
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
    return compress_decode_with(compress, NULL, frame, out, raw_bytes);
}

enum status compress_decode_with(struct compress *compress,
    const struct compress_dictionary *dictionary, struct bytes frame, void *out, size_t raw_bytes)
{
    ZSTD_frameHeader header;

    ASSERT_IF(dictionary != NULL, dictionary->decoding != NULL);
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
    if (ZSTD_decompress_usingDDict(compress->decoder, out, raw_bytes, frame.base, frame.size_bytes,
            dictionary == NULL ? NULL : dictionary->decoding) != raw_bytes)
        return STATUS_CORRUPT;
    return STATUS_OK;
}

/* ---- dictionaries ---------------------------------------------------------------------------- */

/* A search for the best parameters takes ten times as long, and gains about 1 %. */
size_t compress_train(
    const void *samples, const size_t *sizes, uint32_t count, void *out, size_t out_bytes)
{
    const ZDICT_fastCover_params_t parameters = { .k = (unsigned)u64_min(256, out_bytes / 2),
        .d = 8,
        .f = 16,
        .accel = 1,
        .zParams.compressionLevel = LEVEL };
    size_t size_bytes =
        ZDICT_trainFromBuffer_fastCover(out, out_bytes, samples, sizes, count, parameters);

    return ZDICT_isError(size_bytes) ? 0 : size_bytes;
}

static struct compress_dictionary *dictionary_create(
    struct mem *mem, struct bytes content, ZSTD_CDict *encoding, ZSTD_DDict *decoding)
{
    if (encoding == NULL && decoding == NULL)
        return NULL;
    struct compress_dictionary *dictionary =
        (struct compress_dictionary *)mem_alloc(mem, sizeof(*dictionary));

    dictionary->mem = mem;
    atomic_init(&dictionary->ref_count, 1);
    dictionary->id = u32_max(crc32c(0, content.base, content.size_bytes), 1);
    dictionary->encoding = encoding;
    dictionary->decoding = decoding;
    return dictionary;
}

struct compress_dictionary *compress_dictionary_for_encoding(struct mem *mem, struct bytes content)
{
    ZSTD_compressionParameters parameters = ZSTD_getCParams(LEVEL, KIB(1), content.size_bytes);

    parameters.hashLog = DICTIONARY_HASH_LOG;
    return dictionary_create(mem, content,
        ZSTD_createCDict_advanced(content.base, content.size_bytes, ZSTD_dlm_byCopy, ZSTD_dct_auto,
            parameters, (ZSTD_customMem){ zstd_alloc, zstd_free, mem }),
        NULL);
}

struct compress_dictionary *compress_dictionary_for_decoding(struct mem *mem, struct bytes content)
{
    return dictionary_create(mem, content, NULL,
        ZSTD_createDDict_advanced(content.base, content.size_bytes, ZSTD_dlm_byCopy, ZSTD_dct_auto,
            (ZSTD_customMem){ zstd_alloc, zstd_free, mem }));
}

struct compress_dictionary *compress_dictionary_ref(struct compress_dictionary *dictionary)
{
    if (dictionary != NULL)
        (void)atomic_fetch_add(&dictionary->ref_count, 1);
    return dictionary;
}

void compress_dictionary_unref(struct compress_dictionary *dictionary)
{
    if (dictionary == NULL || atomic_fetch_sub(&dictionary->ref_count, 1) > 1)
        return;
    (void)ZSTD_freeCDict(dictionary->encoding);
    (void)ZSTD_freeDDict(dictionary->decoding);
    mem_free(dictionary->mem, dictionary);
}

uint32_t compress_dictionary_id(const struct compress_dictionary *dictionary)
{
    return dictionary == NULL ? 0 : dictionary->id;
}
