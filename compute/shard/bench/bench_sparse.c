/* What a message of a quiet topic's backlog costs in the shard's core: planning the loads,
 * decompressing and indexing their blocks, and answering. One message in 136 belongs to the topic,
 * and a round has eight messages of 1 KiB. The backlog is read once by pulls and once by receives.
 * With --smoke it is short: cluster-tests/perf/instructions counts sparse_read() then. */
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/prng.h"
#include "compute/shard/core/classic/core_read.h"
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/ops/loads/load_reads.h"
#include "compute/shard/core/receive/core_receive.h"
#include "compute/shard/core/send/core_send.h"
#include "compute/shard/log/block_pack.h"

#define QUIET_TOPIC  7u
#define BUSY_TOPIC   8u
#define SHARE        136u
#define BLOCK_SENDS  8u
#define BODY_BYTES   1024u
#define BODIES       61u
#define RANGE_BLOCKS 80u /* of a dense load */

static const uint32_t format = FORMAT_READS;

/* A block is compressed only when it is first loaded, because most blocks never are. */
struct stored_block {
    uint8_t *raw;
    uint32_t raw_bytes, record_count;
    struct block_pack pack;
};

struct bench {
    struct mem mem;
    struct shard_core core;
    struct compress *compress;
    struct prng prng;
    uint8_t bodies[BODIES][BODY_BYTES];
    struct stored_block *blocks;
    uint64_t block_count, send_count;
    uint64_t load_count, loaded_bytes, answer_count, message_count;
};

/* These two are not static or inlined, because callgrind finds them by their names. */
void sparse_pack(struct bench *bench, struct stored_block *stored);
void sparse_read(struct bench *bench);

static void flush(struct bench *bench)
{
    struct raw_block *block;

    shard_core_close(&bench->core);
    while ((block = shard_core_take(&bench->core)) != NULL) {
        uint8_t *raw = (uint8_t *)mem_realloc(&bench->mem, NULL, block->raw_bytes);

        if ((bench->block_count & (bench->block_count - 1)) == 0) /* 0, or a power of two */
            bench->blocks = (struct stored_block *)mem_realloc(
                &bench->mem, bench->blocks, (2 * bench->block_count + 1) * sizeof(*bench->blocks));
        memcpy(raw, block->raw, block->raw_bytes);
        bench->blocks[bench->block_count++] = (struct stored_block){
            .raw = raw, .raw_bytes = block->raw_bytes, .record_count = block->record_count
        };
        core_dispatch_durable(&bench->core, block->raw_bytes);
        raw_block_unref(block);
    }
}

static void send_one(struct bench *bench, uint64_t topic)
{
    uint64_t id = bench->send_count++;
    struct record_message message = { .message_id = bytes_make(&id, sizeof(id)),
        .body = bytes_make(bench->bodies[id % BODIES], BODY_BYTES),
        .message_type = 1 };
    struct shard_send op = { .topic = { topic }, .messages = &message, .message_count = 1 };
    enum status status = core_send(&bench->core, &op);

    ASSERT(status == STATUS_OK);
    if (bench->send_count % BLOCK_SENDS == 0)
        flush(bench);
}

static void fill(struct bench *bench, uint32_t count)
{
    for (uint32_t i = 0; i < BODIES; i++) {
        for (uint32_t k = 0; k < BODY_BYTES; k++)
            bench->bodies[i][k] = (uint8_t)('a' + prng_below(&bench->prng, 8));
    }
    send_one(bench, QUIET_TOPIC);
    while (!core_dispatch_checkpoint_step(&bench->core)) /* it makes the index fine */
        flush(bench);
    for (uint32_t sent = 1; sent < count;) {
        bool is_quiet = prng_below(&bench->prng, SHARE) == 0;

        send_one(bench, is_quiet ? QUIET_TOPIC : BUSY_TOPIC);
        sent += is_quiet;
    }
    flush(bench);
}

__attribute__((noinline)) void sparse_pack(struct bench *bench, struct stored_block *stored)
{
    stored->pack = (struct block_pack){ .compress = bench->compress,
        .mem = &bench->mem,
        .raw = bytes_make(stored->raw, stored->raw_bytes) };
    block_pack_run(&stored->pack);
}

static void load_block(struct bench *bench, uint64_t position)
{
    struct stored_block *stored = &bench->blocks[position];
    uint8_t *raw = (uint8_t *)mem_realloc(&bench->mem, NULL, stored->raw_bytes);
    enum status status = STATUS_OK;
    struct raw_block *block;

    if (stored->pack.frame == NULL)
        sparse_pack(bench, stored);
    const struct bytes payload =
        bytes_make(stored->pack.frame + BLOCK_HEADER_BYTES, stored->pack.payload_bytes);
    if (stored->pack.codec == BLOCK_CODEC_ZSTD)
        status = compress_decode(bench->compress, payload, raw, stored->raw_bytes);
    else
        memcpy(raw, payload.base, stored->raw_bytes);
    ASSERT(status == STATUS_OK);
    status =
        raw_block_load(&bench->mem, position, raw, stored->raw_bytes, stored->record_count, &block);
    ASSERT(status == STATUS_OK);
    raw_cache_add(&bench->core.cache, block, true);
    raw_block_unref(block);
    bench->loaded_bytes += BLOCK_HEADER_BYTES + payload.size_bytes;
}

static void load(struct bench *bench, struct shard_waiter *waiter)
{
    struct load_plan plan;

    load_reads_plan(&bench->core, waiter, &plan);
    const struct load_list *list = plan.hints.count > 0 ? &plan.hints : &plan.blocks;
    uint64_t count =
        plan.is_dense ? u64_min(RANGE_BLOCKS, bench->block_count - plan.first) : list->count;
    while (count-- > 0)
        load_block(bench, plan.is_dense ? plan.first + count : list->positions[count]);
    bench->load_count++;
}

/* Both return how many messages the answer has. */
static uint32_t pull(struct bench *bench, uint64_t offset)
{
    struct pull_work work;
    struct shard_pull op = { .head.wait.kind = SHARD_OP_PULL,
        .topic = { QUIET_TOPIC },
        .offset = offset,
        .message_max = PULL_MESSAGES_DEFAULT,
        .work = &work };
    enum status status;

    core_read_pull_init(&work, &op, &bench->mem);
    while ((status = core_read_pull(&bench->core, &work)) == STATUS_AGAIN)
        load(bench, &op.head.wait);
    flush(bench);
    if (status == STATUS_OK)
        status = core_read_pull_answer(&work);
    ASSERT(status == STATUS_OK || status == STATUS_NOT_FOUND);
    core_read_pull_deinit(&work);
    return op.message_count;
}

static uint32_t receive(struct bench *bench, UNUSED uint64_t offset)
{
    struct receive_work work;
    struct shard_receive op = { .head.wait.kind = SHARD_OP_RECEIVE,
        .group = { 1 },
        .topic = { QUIET_TOPIC },
        .message_max = RECEIVE_MESSAGES_MAX,
        .invisible_ms = 60000,
        .work = &work };
    enum status status;

    core_receive_init(&work, &op, &bench->mem);
    while ((status = core_dispatch_receive(&bench->core, &work)) == STATUS_AGAIN)
        load(bench, &op.head.wait);
    flush(bench);
    if (status == STATUS_OK)
        status = core_receive_answer(&work);
    ASSERT(status == STATUS_OK || status == STATUS_NOT_FOUND);
    core_receive_deinit(&work);
    return op.message_count;
}

static void empty_cache(struct bench *bench)
{
    raw_cache_limit(&bench->core.cache, 0);
    raw_cache_limit(&bench->core.cache, bench->core.limits.cache_bytes_max);
}

static void read_all(struct bench *bench, uint32_t (*next)(struct bench *bench, uint64_t offset))
{
    uint64_t offset = 0;

    for (uint32_t count; (count = next(bench, offset)) > 0; offset += count)
        bench->answer_count++;
    bench->message_count += offset;
    empty_cache(bench);
}

__attribute__((noinline)) void sparse_read(struct bench *bench)
{
    read_all(bench, pull);
    read_all(bench, receive);
}

int main(int argc, char **argv)
{
    static struct bench bench;
    uint32_t count = argc > 1 && strcmp(argv[1], "--smoke") == 0 ? 96 : 1024;
    const struct shard_limits limits = shard_core_limits(&(struct shard_limits){ 0 });

    mem_init(&bench.mem, 0);
    prng_init(&bench.prng, 1);
    bench.compress = compress_create(&bench.mem);
    shard_core_init(&bench.core, &bench.mem, &limits);
    core_dispatch_start(&bench.core, 0);
    bench.core.format = &format;
    shard_core_time(&bench.core, 1790000000000u);
    fill(&bench, count);
    empty_cache(&bench);
    sparse_read(&bench);
    ASSERT(bench.message_count == 2 * (uint64_t)count);
    (void)printf("%llu messages in %llu answers and %llu loads, %llu bytes loaded for each\n",
        (unsigned long long)bench.message_count, (unsigned long long)bench.answer_count,
        (unsigned long long)bench.load_count,
        (unsigned long long)(bench.loaded_bytes / bench.message_count));
    for (uint64_t i = 0; i < bench.block_count; i++) {
        mem_free(&bench.mem, bench.blocks[i].raw);
        mem_free(&bench.mem, bench.blocks[i].pack.frame);
    }
    mem_free(&bench.mem, bench.blocks);
    core_dispatch_deinit(&bench.core);
    compress_destroy(bench.compress);
    mem_deinit(&bench.mem);
    return 0;
}
