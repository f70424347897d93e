/* See body_codec.h. No format says reliably how large its content is, so the output grows while the
 * body is decompressed. */
#include "net/body_codec.h"

#define ZLIB_CONST
#include <lz4frame.h>
#include <zlib.h>
#include <zstd.h>

#include "base/assert.h"

#define WINDOW_BITS          15
#define GZIP_WRAPPER         16 /* zlib adds these to the window bits */
#define ANY_WRAPPER          32
#define ZLIB_MEMORY_LEVEL    8
#define ZSTD_WINDOW_BITS_MAX 27 /* what its highest level uses */
#define RATIO_EXPECTED       8u

struct unpacking {
    struct mem *mem;
    struct bytes rest;
    struct body_buffer out;
    size_t capacity, max_bytes;
};

enum body_codec body_codec_of(struct bytes body)
{
    const uint8_t *first = body.base;

    if (body.size_bytes < 4)
        return BODY_CODEC_NONE;
    if (first[0] == 0x1F && first[1] == 0x8B)
        return BODY_CODEC_GZIP;
    if (memcmp(first, "\x04\x22\x4D\x18", 4) == 0)
        return BODY_CODEC_LZ4;
    if (memcmp(first, "\x28\xB5\x2F\xFD", 4) == 0)
        return BODY_CODEC_ZSTD;
    return (first[0] & 0x8F) == Z_DEFLATED && (first[0] << 8 | first[1]) % 31 == 0
               ? BODY_CODEC_ZLIB
               : BODY_CODEC_NONE;
}

const char *body_codec_name(enum body_codec codec)
{
    static const char *const names[] = { "none", "zlib", "lz4", "zstd", "gzip" };

    return (size_t)codec < ARRAY_COUNT(names) ? names[codec] : "unknown";
}

/* Makes space for at least one more byte. One byte beyond the limit shows that it is exceeded. */
static MUST_USE enum status make_space(struct unpacking *work)
{
    if (work->out.size_bytes > work->max_bytes)
        return STATUS_TOO_LARGE;
    if (work->out.size_bytes < work->capacity)
        return STATUS_OK;
    work->capacity = (size_t)u64_min(
        u64_max(2 * work->capacity, RATIO_EXPECTED * work->rest.size_bytes), work->max_bytes + 1);
    work->out.base = (uint8_t *)mem_realloc(work->mem, work->out.base, work->capacity);
    return STATUS_OK;
}

/* Returns CORRUPT if a step has done nothing, which means that the input is truncated. */
static MUST_USE enum status advance(struct unpacking *work, size_t read_bytes, size_t wrote_bytes)
{
    work->rest = bytes_after(work->rest, read_bytes);
    work->out.size_bytes += wrote_bytes;
    return read_bytes + wrote_bytes > 0 ? STATUS_OK : STATUS_CORRUPT;
}

/* Each of the three loops also reads further streams that follow the first one. */
static MUST_USE enum status run_zlib(struct unpacking *work, z_stream *stream)
{
    int result = Z_OK;

    while (result != Z_STREAM_END || work->rest.size_bytes > 0) {
        if (result == Z_STREAM_END && inflateReset(stream) != Z_OK)
            return STATUS_CORRUPT;
        TRY(make_space(work));
        size_t space_bytes = work->capacity - work->out.size_bytes;
        stream->next_in = work->rest.base;
        stream->avail_in = (uInt)work->rest.size_bytes;
        stream->next_out = work->out.base + work->out.size_bytes;
        stream->avail_out = (uInt)space_bytes;
        result = inflate(stream, Z_NO_FLUSH);
        if (result != Z_OK && result != Z_STREAM_END)
            return STATUS_CORRUPT;
        TRY(advance(
            work, work->rest.size_bytes - stream->avail_in, space_bytes - stream->avail_out));
    }
    return STATUS_OK;
}

static MUST_USE enum status run_lz4(struct unpacking *work, LZ4F_dctx *context)
{
    for (size_t wanted = 1; wanted != 0 || work->rest.size_bytes > 0;) {
        TRY(make_space(work));
        size_t read_bytes = work->rest.size_bytes;
        size_t wrote_bytes = work->capacity - work->out.size_bytes;
        wanted = LZ4F_decompress(context, work->out.base + work->out.size_bytes, &wrote_bytes,
            work->rest.base, &read_bytes, NULL);
        TRY(LZ4F_isError(wanted) ? STATUS_CORRUPT : advance(work, read_bytes, wrote_bytes));
    }
    return STATUS_OK;
}

static MUST_USE enum status run_zstd(struct unpacking *work, ZSTD_DCtx *context)
{
    if (ZSTD_isError(ZSTD_DCtx_setParameter(context, ZSTD_d_windowLogMax, ZSTD_WINDOW_BITS_MAX)))
        return STATUS_OVERLOAD;
    for (size_t wanted = 1; wanted != 0 || work->rest.size_bytes > 0;) {
        TRY(make_space(work));
        ZSTD_inBuffer in = { work->rest.base, work->rest.size_bytes, 0 };
        ZSTD_outBuffer out = { work->out.base + work->out.size_bytes,
            work->capacity - work->out.size_bytes, 0 };
        wanted = ZSTD_decompressStream(context, &out, &in);
        TRY(ZSTD_isError(wanted) ? STATUS_CORRUPT : advance(work, in.pos, out.pos));
    }
    return STATUS_OK;
}

static MUST_USE enum status run(struct unpacking *work, enum body_codec codec)
{
    enum status status = STATUS_OVERLOAD;

    if (codec == BODY_CODEC_LZ4) {
        LZ4F_dctx *context = NULL;

        if (!LZ4F_isError(LZ4F_createDecompressionContext(&context, LZ4F_VERSION)))
            status = run_lz4(work, context);
        (void)LZ4F_freeDecompressionContext(context);
    } else if (codec == BODY_CODEC_ZSTD) {
        ZSTD_DCtx *context = ZSTD_createDCtx();

        if (context != NULL)
            status = run_zstd(work, context);
        (void)ZSTD_freeDCtx(context);
    } else {
        z_stream stream = { 0 };

        if (inflateInit2(&stream, WINDOW_BITS + ANY_WRAPPER) == Z_OK)
            status = run_zlib(work, &stream);
        (void)inflateEnd(&stream);
    }
    return status;
}

enum status body_codec_unpack(
    struct mem *mem, struct bytes body, size_t max_bytes, struct body_buffer *out)
{
    struct unpacking work = { .mem = mem, .rest = body, .max_bytes = max_bytes };
    enum body_codec codec = body_codec_of(body);
    enum status status = codec == BODY_CODEC_NONE ? STATUS_CORRUPT : run(&work, codec);

    if (status == STATUS_OK && work.out.size_bytes > max_bytes)
        status = STATUS_TOO_LARGE;
    if (status == STATUS_OK)
        *out = work.out;
    else
        mem_free(mem, work.out.base);
    return status;
}

enum status body_codec_pack(
    struct mem *mem, enum body_codec codec, struct bytes body, struct body_buffer *out)
{
    z_stream stream = { .next_in = body.base, .avail_in = (uInt)body.size_bytes };

    ASSERT(codec == BODY_CODEC_ZLIB || codec == BODY_CODEC_GZIP);
    if (deflateInit2(&stream, Z_BEST_SPEED, Z_DEFLATED,
            WINDOW_BITS + (codec == BODY_CODEC_GZIP ? GZIP_WRAPPER : 0), ZLIB_MEMORY_LEVEL,
            Z_DEFAULT_STRATEGY) != Z_OK)
        return STATUS_OVERLOAD;
    size_t bound_bytes = deflateBound(&stream, body.size_bytes);
    uint8_t *base = (uint8_t *)mem_realloc(mem, NULL, bound_bytes);
    stream.next_out = base;
    stream.avail_out = (uInt)bound_bytes;
    int result = deflate(&stream, Z_FINISH);
    size_t size_bytes = bound_bytes - stream.avail_out;
    (void)deflateEnd(&stream);
    ASSERT(result == Z_STREAM_END);
    *out = (struct body_buffer){ (uint8_t *)mem_alloc(mem, size_bytes), size_bytes };
    memcpy(out->base, base, size_bytes); /* the bound is as large as the body */
    mem_free(mem, base);
    return STATUS_OK;
}
