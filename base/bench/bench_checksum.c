/* What a byte costs in checksums and zstd: MB/s at the sizes of a record, a commit and a block.
 * --smoke: one short round, so that this file does not rot. The body is half noise, half zeros. */
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/checksum.h"
#include "base/compress.h"
#include "base/env_uv/env_uv.h"
#include "base/prng.h"

#define FRAME_BYTES_MAX(raw_bytes) ((raw_bytes) + (raw_bytes) / 256 + 64) /* zstd's bound */
#define BODY_BYTES_MAX (256 * 1024)

struct bench {
    struct env *env;
    struct compress *compress;
    uint8_t *body, *frame, *back;
    size_t body_bytes, frame_bytes;
    uint64_t sink; /* keeps the work from being optimised away */
};

static void run_crc32c(struct bench *bench)
{
    bench->sink += crc32c(0, bench->body, bench->body_bytes);
}

static void run_crc32c_portable(struct bench *bench)
{
    bench->sink += checksum_crc32c_portable(0, bench->body, bench->body_bytes);
}

static void run_xxh3(struct bench *bench)
{
    bench->sink += checksum_xxh3(bytes_make(bench->body, bench->body_bytes));
}

static void run_encode(struct bench *bench)
{
    bench->frame_bytes = FRAME_BYTES_MAX(BODY_BYTES_MAX);
    enum status status = compress_encode(bench->compress,
        bytes_make(bench->body, bench->body_bytes), bench->frame, &bench->frame_bytes);

    ASSERT(status == STATUS_OK);
}

static void run_decode(struct bench *bench)
{
    enum status status = compress_decode(bench->compress,
        bytes_make(bench->frame, bench->frame_bytes), bench->back, bench->body_bytes);

    ASSERT(status == STATUS_OK);
}

static const struct {
    const char *name;
    void (*run)(struct bench *bench);
} rows[] = {
    { "crc32c", run_crc32c }, { "crc32c_portable", run_crc32c_portable }, { "xxh3", run_xxh3 },
    { "compress_encode", run_encode },
    { "compress_decode", run_decode }, /* of the frame before it */
};

static void measure(struct bench *bench, size_t row, uint64_t least_ns)
{
    uint64_t start_ns = env_now_ns(bench->env);
    uint64_t spent_ns = 0;
    uint64_t done_bytes = 0;

    do {
        for (unsigned i = 0; i < 16; i++)
            rows[row].run(bench);
        done_bytes += 16 * bench->body_bytes;
        spent_ns = env_now_ns(bench->env) - start_ns;
    } while (spent_ns < least_ns);
    (void)printf("%-16s %7zu bytes %9llu MB/s\n", rows[row].name, bench->body_bytes,
        (unsigned long long)(done_bytes * 1000 / (spent_ns + 1)));
}

int main(int argc, char **argv)
{
    static const size_t sizes[] = { 1024, 16 * 1024, BODY_BYTES_MAX };
    bool is_smoke = argc > 1 && strcmp(argv[1], "--smoke") == 0;
    struct env_uv_options options = { .log_level = LOG_WARN };
    struct bench bench = { .sink = 0 };
    struct prng prng;

    if (env_uv_create(&options, &bench.env) != STATUS_OK)
        return 1;
    struct mem *mem = bench.env->mem;
    bench.compress = compress_create(mem);
    bench.body = (uint8_t *)mem_alloc(mem, BODY_BYTES_MAX);
    bench.back = (uint8_t *)mem_alloc(mem, BODY_BYTES_MAX);
    bench.frame = (uint8_t *)mem_alloc(mem, FRAME_BYTES_MAX(BODY_BYTES_MAX));
    prng_init(&prng, 1);
    for (size_t i = 0; i < BODY_BYTES_MAX; i += 128)
        prng_fill(&prng, bench.body + i, 64);
    for (size_t i = 0; i < ARRAY_COUNT(sizes); i++) {
        bench.body_bytes = sizes[i];
        for (size_t row = 0; row < ARRAY_COUNT(rows); row++)
            measure(&bench, row, is_smoke ? 0 : 300000000u);
    }
    compress_destroy(bench.compress);
    mem_free(mem, bench.body);
    mem_free(mem, bench.back);
    mem_free(mem, bench.frame);
    env_uv_destroy(bench.env);
    return bench.sink == 1 ? 1 : 0;
}
