/* A log as storage gives it back: u8 (1: from a checkpoint, 2: behind a gap), then blocks of u16
 * length and records. Whatever the fold accepts is a state that an owner can go on from: its
 * checkpoint loads, and what is loaded equals it. */
#include "base/assert.h"
#include "compute/shard/core/state/checkpoint.h"
#include "compute/shard/core/state/shard_state.h"
#include "compute/shard/core/state/tests/state_hash.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static uint32_t count_records(struct bytes raw)
{
    struct reader in = { raw };
    struct record_frame frame;
    uint32_t count = 0;

    while (record_next(&in, &frame) == STATUS_OK)
        count++;
    return count;
}

static void apply(struct shard_state *state, struct bytes record, uint64_t position)
{
    enum status status = shard_state_fold(state, record, 1, position);

    ASSERT(status == STATUS_OK);
}

/* The owner writes a checkpoint, the next owner loads it. */
static void go_on(struct shard_state *state, struct mem *mem, uint64_t position)
{
    struct checkpoint_writer writer = { 0 };
    struct record_checkpoint record;
    struct shard_state loaded;
    uint8_t *part = NULL;
    size_t part_bytes = 0;

    shard_state_init(&loaded, mem, true);
    checkpoint_begin(&writer, state, 77, 64, &part, &part_bytes, &record);
    for (;;) {
        size_t buffer_bytes =
            RECORD_SMALL_BYTES_MAX + record.content.size_bytes + record.ids.size_bytes;
        uint8_t *buffer = (uint8_t *)mem_alloc(mem, buffer_bytes);
        struct writer out = writer_make(buffer, buffer_bytes);

        record_encode(&out, &(struct record){ .type = RECORD_CHECKPOINT, .checkpoint = record });
        ASSERT(!out.failed);
        apply(state, writer_slice(&out), position);
        apply(&loaded, writer_slice(&out), position);
        mem_free(mem, buffer);
        if (record.kind == RECORD_CHECKPOINT_END)
            break;
        checkpoint_next(&writer, state, &part, &part_bytes, &record);
    }
    ASSERT(!loaded.is_loading);
    ASSERT(shard_state_hash(&loaded) == shard_state_hash(state));
    mem_free(mem, part);
    shard_state_deinit(&loaded);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    struct reader in = { bytes_make(data, size_bytes) };
    struct mem mem;
    struct shard_state state;
    uint8_t flags;
    enum status status = STATUS_OK;
    uint64_t position = 0;

    if (reader_u8(&in, &flags) != STATUS_OK)
        return 0;
    mem_init(&mem, 0);
    shard_state_init(&state, &mem, (flags & 1) != 0);
    state.has_gap = (flags & 3) == 2;
    while (status == STATUS_OK && reader_left(&in) > 2) {
        uint8_t low, high;
        struct bytes raw;

        if (reader_u8(&in, &low) != STATUS_OK || reader_u8(&in, &high) != STATUS_OK)
            break;
        size_t want = (size_t)(low + 256u * high);
        if (want > reader_left(&in))
            want = reader_left(&in);
        if (reader_bytes(&in, want, &raw) != STATUS_OK)
            break;
        status = shard_state_fold(&state, raw, count_records(raw), position++);
    }
    state.has_gap = false;
    /* An owner restates these in records of their own, which go_on() does not write. */
    log_index_deinit(&state.index, &mem);
    run_directory_deinit(&state.runs, &mem);
    account_deinit_all(&state.accounts, &mem);
    if (status == STATUS_OK && !state.is_loading)
        go_on(&state, &mem, position);
    shard_state_deinit(&state);
    mem_deinit(&mem);
    return 0;
}
