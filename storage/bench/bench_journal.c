/* Append rate and latency of the real journal in a real directory, durable when answered.
 *
 *   bench_journal [--smoke] [--dir DIR] [--seconds N]
 *
 * `depth` shards have one block in flight each, of `bytes` on the wire; latency is from submit to
 * the answer. Old blocks are trimmed, so that volumes are used again as in a node that runs for
 * long. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/checksum.h"
#include "base/env_uv/env_uv.h"
#include "base/text.h"
#include "storage/segments/segment_store.h"

#define DEPTH_MAX   128
#define SAMPLES_MAX (1u << 21)
#define TRIM_BLOCKS 4096 /* kept per shard */

struct lane {
    struct bench *bench;
    struct segment_id segment;
    uint64_t next, at_ns;
    uint32_t chain;
    uint8_t *block;
    struct storage_append_part part;
    struct storage_append_result result;
    struct segment_store_append op;
};

struct bench {
    struct env *env;
    struct segment_store *store;
    struct lane lanes[DEPTH_MAX];
    uint32_t payload_bytes, depth, inflight, case_index;
    uint64_t seconds_ns, start_ns, end_ns;
    uint64_t epoch;
    uint64_t *samples;
    uint32_t sample_count;
    struct journal_stats before;
    bool is_smoke;
};

static const struct {
    uint32_t payload_bytes, depth;
} cases[] = { { 900, 1 }, { 4000, 1 }, { 16000, 1 }, { 64000, 1 }, { 250000, 1 }, { 4000, 4 },
    { 4000, 16 }, { 4000, 64 }, { 64000, 4 }, { 64000, 16 }, { 1000000, 4 } };

static void lane_send(struct lane *lane);
static void bench_next(struct bench *bench);

static int by_value(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return x < y ? -1 : x > y;
}

static void bench_report(struct bench *bench)
{
    const struct journal_stats *now = &bench->store->journal.stats;
    uint64_t ns = bench->end_ns - bench->start_ns, count = bench->sample_count;
    uint64_t commits = now->commits - bench->before.commits;

    qsort(bench->samples, bench->sample_count, sizeof(bench->samples[0]), by_value);
#define QUANTILE(in_thousand) (bench->samples[count * (in_thousand) / 1000] / 1000)
    printf("%8u B  depth %3u  %8llu appends/s  %7.1f MB/s  p50 %6llu us  p99 %6llu us  "
           "max %7llu us  %6llu commits/s  %7llu B/commit\n",
        bench->payload_bytes, bench->depth, (unsigned long long)(count * 1000000000u / ns),
        (double)(count * bench->payload_bytes) * 1000.0 / (double)ns,
        (unsigned long long)QUANTILE(500), (unsigned long long)QUANTILE(990),
        (unsigned long long)bench->samples[count - 1] / 1000,
        (unsigned long long)(commits * 1000000000u / ns),
        (unsigned long long)((now->commit_bytes - bench->before.commit_bytes) / commits));
#undef QUANTILE
    (void)fflush(stdout);
}

static void lane_on_appended(struct segment_store_append *op)
{
    struct lane *lane = (struct lane *)op->context;
    struct bench *bench = lane->bench;
    uint64_t now_ns = env_now_ns(bench->env);

    if (lane->result.status != STATUS_OK) {
        printf("append: %s\n", status_name(lane->result.status));
        exit(1);
    }
    if (bench->sample_count < SAMPLES_MAX)
        bench->samples[bench->sample_count++] = now_ns - lane->at_ns;
    lane->next++;
    uint64_t kept = bench->is_smoke ? 2 : TRIM_BLOCKS; /* a short run is to trim, too */
    if (lane->next % kept == 0)
        segment_store_trim(bench->store, lane->segment.shard, lane->next - kept / 2);
    if (now_ns - bench->start_ns < bench->seconds_ns) {
        lane_send(lane);
        return;
    }
    bench->end_ns = now_ns;
    if (--bench->inflight > 0)
        return;
    bench_report(bench);
    bench->case_index++;
    bench_next(bench);
}

static void lane_send(struct lane *lane)
{
    struct bench *bench = lane->bench;
    struct block_header header = { .segment = lane->segment,
        .record_count = 1,
        .index = lane->next,
        .raw_bytes = bench->payload_bytes,
        .payload_bytes = bench->payload_bytes };

    memcpy(lane->block + BLOCK_HEADER_BYTES, &lane->next, sizeof(lane->next));
    header.payload_crc = crc32c(0, lane->block + BLOCK_HEADER_BYTES, bench->payload_bytes);
    lane->part.chain_prev = lane->chain;
    lane->chain = header.chain = block_chain(lane->chain, &header);
    block_header_encode(&header, lane->block);
    lane->part.first = lane->part.lac = lane->next;
    lane->part.blocks = bytes_make(lane->block, BLOCK_HEADER_BYTES + bench->payload_bytes);
    lane->at_ns = env_now_ns(bench->env);
    segment_store_append(bench->store, &lane->op);
}

static void lane_open(struct bench *bench, struct lane *lane, uint32_t index)
{
    /* Each case has shards of its own: nothing can be appended below a trim of the one before. */
    struct shard_id shard = { bench->case_index * DEPTH_MAX + index + 1 };

    *lane = (struct lane){
        .bench = bench, .segment = { shard, bench->epoch, 1 }, .block = lane->block
    };
    for (uint32_t at = 0; at < bench->payload_bytes; at++)
        lane->block[BLOCK_HEADER_BYTES + at] = (uint8_t)env_random(bench->env);
    lane->part = (struct storage_append_part){ .segment = lane->segment,
        .owner = { { { 1 } }, 1 },
        .epoch = bench->epoch,
        .count = 1,
        .replica_count = 1 };
    lane->op = (struct segment_store_append){ .parts = &lane->part,
        .part_count = 1,
        .results = &lane->result,
        .done = lane_on_appended,
        .context = lane };
    lane_send(lane);
}

static void bench_on_closed(
    UNUSED struct segment_store *store, UNUSED enum status status, void *context)
{
    env_uv_stop(((struct bench *)context)->env);
}

static void bench_next(struct bench *bench)
{
    if (bench->case_index == ARRAY_COUNT(cases) || (bench->is_smoke && bench->case_index == 3)) {
        segment_store_close(bench->store, bench_on_closed, bench);
        return;
    }
    for (uint32_t i = 0; i < bench->depth; i++)
        segment_store_delete(bench->store, bench->lanes[i].segment);
    bench->payload_bytes = cases[bench->case_index].payload_bytes;
    bench->depth = bench->inflight = cases[bench->case_index].depth;
    bench->epoch++;
    bench->sample_count = 0;
    bench->before = bench->store->journal.stats;
    bench->start_ns = env_now_ns(bench->env);
    for (uint32_t i = 0; i < bench->depth; i++)
        lane_open(bench, &bench->lanes[i], i);
}

static void bench_on_started(struct segment_store *store, enum status status, void *context)
{
    if (status != STATUS_OK) {
        printf("%s\n", store->error);
        exit(1);
    }
    bench_next((struct bench *)context);
}

static void bench_on_recovered(struct segment_store *store, enum status status, void *context)
{
    if (status != STATUS_OK)
        bench_on_started(store, status, context);
    else
        segment_store_start(store, bench_on_started, context);
}

static void remove_all(const char *dir)
{
    char path[ENV_PATH_BYTES_MAX];

    for (uint32_t number = 1; number < 64; number++) {
        (void)text_format(path, sizeof(path), "%s/journal/%08x.vol", dir, number);
        (void)unlink(path);
    }
    (void)text_format(path, sizeof(path), "%s/journal", dir);
    (void)rmdir(path);
    (void)rmdir(dir);
}

int main(int argc, char **argv)
{
    static struct bench bench = { .seconds_ns = 2000000000u, .epoch = 1 };
    const char *where = ".";
    char dir[512], path[600];
    struct env_uv_options env_options = { .log_level = LOG_WARN };

    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--smoke") == 0) {
            bench.is_smoke = true;
            bench.seconds_ns = 50000000u;
        } else if (strcmp(argv[i], "--dir") == 0 && i + 1 < argc) {
            where = argv[++i];
        } else if (strcmp(argv[i], "--seconds") == 0 && i + 1 < argc) {
            bench.seconds_ns = (uint64_t)strtoull(argv[++i], NULL, 10) * 1000000000u;
        }
    }
    (void)text_format(dir, sizeof(dir), "%s/bench-journal-XXXXXX", where);
    if (mkdtemp(dir) == NULL || env_uv_create(&env_options, &bench.env) != STATUS_OK) {
        printf("cannot make a directory in %s\n", where);
        return 1;
    }
    (void)text_format(path, sizeof(path), "%s/journal", dir);
    struct segment_store_options options = { .env = bench.env,
        .dir = path,
        .incarnation = 1,
        .volume_bytes = MIB(64),
        .first_volume_bytes = MIB(16),
        .queue_bytes_limit = MIB(256),
        .read_bytes_limit = MIB(16) };
    bench.samples = (uint64_t *)mem_alloc(bench.env->mem, SAMPLES_MAX * sizeof(uint64_t));
    for (unsigned i = 0; i < DEPTH_MAX; i++)
        bench.lanes[i].block = (uint8_t *)mem_alloc(bench.env->mem, BLOCK_BYTES_MAX);
    bench.store = segment_store_create(&options);
    segment_store_recover(bench.store, bench_on_recovered, &bench);
    env_uv_run(bench.env);
    segment_store_destroy(bench.store);
    for (unsigned i = 0; i < DEPTH_MAX; i++)
        mem_free(bench.env->mem, bench.lanes[i].block);
    mem_free(bench.env->mem, bench.samples);
    env_uv_destroy(bench.env);
    remove_all(dir);
    return 0;
}
