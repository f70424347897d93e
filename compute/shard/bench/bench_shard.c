/* What a message costs in the shard's core: decide, append, fold, pack, without I/O. Microseconds
 * per send, per packed message, per received and per acknowledged one, and per folded one at a
 * replay, by batch (messages per block). Bodies of 1 KB: half of each from a small alphabet, so
 * that zstd has something to do. --smoke: one short round, so that this file does not rot. */
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/env_uv/env_uv.h"
#include "base/prng.h"
#include "base/text.h"
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/receive/core_ack.h"
#include "compute/shard/core/receive/core_receive.h"
#include "compute/shard/core/send/core_send.h"
#include "compute/shard/log/block_pack.h"

#define BODY_BYTES 1024
#define BODIES     256 /* no body is twice in a block, where it would compress to nothing */
#define KEPT_BYTES (8u << 20) /* what a replay folds: they count against the cache */

static const uint32_t format = FORMAT_TYPES;

struct bench {
    struct env *env;
    struct shard_core core;
    struct block_pack_pool pool;
    uint8_t bodies[BODIES][BODY_BYTES];
    uint64_t send_ns, pack_ns, receive_ns, ack_ns, fold_ns;
    uint64_t raw_bytes, payload_bytes, blocks;
    struct raw_block *kept[4096];
    uint32_t kept_count;
    uint64_t ids;
};

static void bodies_make(struct bench *bench)
{
    struct prng prng;

    prng_init(&prng, 1);
    for (uint32_t i = 0; i < BODIES; i++) {
        prng_fill(&prng, bench->bodies[i], BODY_BYTES);
        for (uint32_t k = 0; k < BODY_BYTES; k++) {
            if (k % 16 >= 4)
                bench->bodies[i][k] = (uint8_t)("abcdefgh"[bench->bodies[i][k] % 8]);
        }
    }
}

static void send_batch(struct bench *bench, uint32_t batch)
{
    struct bytes key = BYTES_LITERAL("order-4711");
    struct record_property property = { BYTES_LITERAL("region"), BYTES_LITERAL("eu-central") };

    for (uint32_t i = 0; i < batch; i++) {
        char id[35];

        (void)text_format(
            id, sizeof(id), "01A1B2C3D4E5F6%020llX", (unsigned long long)bench->ids++);
        struct record_message message = { .message_id = bytes_from_text(id),
            .has_tag = true,
            .tag = BYTES_LITERAL("tag"),
            .keys = &key,
            .key_count = 1,
            .properties = &property,
            .property_count = 1,
            .born_host = BYTES_LITERAL("host-1"),
            .body = bytes_make(bench->bodies[i % BODIES], BODY_BYTES),
            .born_time_ms = 1790000000000u,
            .message_type = 1 };
        struct shard_send op = {
            .topic = {7}, .queue = i % 4, .messages = &message, .message_count = 1};
        enum status status = core_send(&bench->core, &op);

        ASSERT(status == STATUS_OK);
    }
}

static void pack_all(struct bench *bench)
{
    struct raw_block *block;

    shard_core_index(&bench->core);
    shard_core_close(&bench->core);
    while ((block = shard_core_take(&bench->core)) != NULL) {
        struct block_pack pack = {.compress = block_pack_take(&bench->pool),
            .mem = bench->env->mem,
            .raw = bytes_make(block->raw, block->raw_bytes)};

        block_pack_run(&pack);
        block_pack_return(&bench->pool, pack.compress);
        bench->raw_bytes += block->raw_bytes;
        bench->payload_bytes += pack.payload_bytes;
        bench->blocks++;
        mem_free(bench->env->mem, pack.frame);
        core_dispatch_durable(&bench->core, block->raw_bytes);
        if (bench->kept_count < ARRAY_COUNT(bench->kept) && bench->raw_bytes < KEPT_BYTES)
            bench->kept[bench->kept_count++] = block;
        else
            raw_block_unref(block);
    }
}

static uint32_t receive_batch(
    struct bench *bench, struct receive_work *work, struct shard_receive *op)
{
    *op = (struct shard_receive){.group = {1},
        .topic = {7},
        .message_max = 32,
        .bytes_max = BODY_BYTES_MAX,
        .invisible_ms = 60000};
    core_receive_init(work, op, bench->env->mem);
    enum status status = core_dispatch_receive(&bench->core, work);
    if (status == STATUS_NOT_FOUND)
        return 0;
    ASSERT(status == STATUS_OK);
    status = core_receive_answer(work);
    ASSERT(status == STATUS_OK);
    return op->message_count;
}

static void ack_batch(struct bench *bench, const struct shard_receive *op)
{
    for (uint32_t i = 0; i < op->message_count; i++) {
        struct shard_ack ack = {.group = {1},
            .topic = {7},
            .queue = op->messages[i].queue,
            .offset = op->messages[i].offset,
            .attempt = op->messages[i].attempt};
        enum status status = core_ack(&bench->core, &ack);

        ASSERT(status == STATUS_OK);
    }
}

static uint64_t lap(struct bench *bench, uint64_t *since_ns)
{
    uint64_t now_ns = env_now_ns(bench->env), spent_ns = now_ns - *since_ns;

    *since_ns = now_ns;
    return spent_ns;
}

static void fold_again(struct bench *bench)
{
    struct shard_state state;
    uint64_t since_ns = env_now_ns(bench->env);

    shard_state_init(&state, bench->env->mem, false);
    for (uint32_t i = 0; i < bench->kept_count; i++) {
        const struct raw_block *block = bench->kept[i];
        enum status status = shard_state_fold(
            &state, bytes_make(block->raw, block->raw_bytes), block->record_count, block->position);

        ASSERT(status == STATUS_OK);
    }
    bench->fold_ns = lap(bench, &since_ns) / u64_max(1, state.message_count);
    shard_state_deinit(&state);
}

static void round_run(struct bench *bench, uint32_t batch)
{
    struct receive_work work;
    struct shard_receive op;
    uint64_t since_ns = env_now_ns(bench->env);
    uint32_t count;

    send_batch(bench, batch);
    bench->send_ns += lap(bench, &since_ns);
    pack_all(bench);
    bench->pack_ns += lap(bench, &since_ns);
    do {
        since_ns = env_now_ns(bench->env);
        count = receive_batch(bench, &work, &op);
        bench->receive_ns += lap(bench, &since_ns);
        if (count > 0)
            ack_batch(bench, &op);
        bench->ack_ns += lap(bench, &since_ns);
        core_receive_deinit(&work);
    } while (count > 0);
    pack_all(bench);
}

static void measure(struct bench *bench, uint32_t batch, uint32_t messages)
{
    struct shard_limits none = {0};
    struct shard_limits limits = shard_core_limits(&none);
    uint32_t done = 0;

    shard_core_init(&bench->core, bench->env->mem, &limits);
    core_dispatch_start(&bench->core, 0);
    bench->core.format = &format;
    shard_core_own(&bench->core, 1, "bench");
    shard_core_time(&bench->core, 1790000000000u);
    bench->pool = (struct block_pack_pool){ .mem = bench->env->mem };
    bench->send_ns = bench->pack_ns = bench->receive_ns = bench->ack_ns = 0;
    bench->raw_bytes = bench->payload_bytes = bench->blocks = bench->kept_count = 0;
    for (; done < messages; done += batch)
        round_run(bench, batch);
    fold_again(bench);
    (void)printf("%8u %8u %8.2f %8.2f %8.2f %8.2f %8.2f %8.2f\n", batch, done,
        (double)bench->send_ns / done / 1000, (double)bench->pack_ns / done / 1000,
        (double)bench->receive_ns / done / 1000, (double)bench->ack_ns / done / 1000,
        (double)bench->fold_ns / 1000, (double)bench->raw_bytes / (double)bench->payload_bytes);
    for (uint32_t i = 0; i < bench->kept_count; i++)
        raw_block_unref(bench->kept[i]);
    block_pack_pool_deinit(&bench->pool);
    core_dispatch_deinit(&bench->core);
}

int main(int argc, char **argv)
{
    bool is_smoke = argc > 1 && strcmp(argv[1], "--smoke") == 0;
    static const uint32_t batches[] = {1, 16, 64, 256};
    static struct bench bench;

    struct env_uv_options options = {.log_level = LOG_WARN};

    if (env_uv_create(&options, &bench.env) != STATUS_OK)
        return 1;
    bodies_make(&bench);
    (void)printf(
        "us per message of %u bytes; fold: at a replay, acks and deliveries in\n", BODY_BYTES);
    (void)printf("%8s %8s %8s %8s %8s %8s %8s %8s\n", "batch", "messages", "send", "pack",
        "receive", "ack", "fold", "ratio");
    for (size_t i = 0; i < ARRAY_COUNT(batches); i++)
        measure(&bench, batches[i], is_smoke ? 512 : 50000);
    env_uv_destroy(bench.env);
    return 0;
}
