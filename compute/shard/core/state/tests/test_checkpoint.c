/* Goal: parts of many queues, with records between them that touch loaded and unloaded objects,
 * give the owner's state; an unfinished checkpoint and a bent part do not. (Random mixes:
 * test_core_model.c.) */
#include <criterion/criterion.h>

#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/tests/shard_harness.h"

static void grow(struct harness *harness, uint64_t topics, uint32_t messages)
{
    for (uint64_t topic = 1; topic <= topics; topic++) {
        for (uint32_t i = 0; i < messages; i++)
            (void)harness_send(harness, topic, i % 4, "body", NULL);
    }
}

static void receive_some(struct harness *harness, uint64_t group, uint64_t topic)
{
    struct receive_work work;
    struct shard_receive op = {
        .group = { group }, .topic = { topic }, .message_max = 8, .invisible_ms = 1000
    };

    (void)harness_receive(harness, &work, &op);
    core_receive_deinit(&work);
}

Test(checkpoint, several_parts_with_records_between_them)
{
    struct shard_limits limits = { 0 };
    struct harness harness;
    uint32_t steps = 0;
    bool is_end;

    harness_init(&harness, &limits);
    grow(&harness, 3000, 4);
    for (uint64_t topic = 1; topic <= 3000; topic++)
        receive_some(&harness, 1 + topic % 3, topic);
    do {
        is_end = core_dispatch_checkpoint_step(&harness.core);
        receive_some(&harness, 2, 1 + 700 * steps);   /* an old group, loaded or not */
        receive_some(&harness, 9, 3000 - 50 * steps); /* a new one */
        (void)harness_send(&harness, 1 + 900 * steps, 0, "between", NULL);
        (void)harness_send(&harness, 5000 + steps, 0, "new topic", NULL);
        struct state_key at = harness.core.checkpoint.at; /* the first that is not loaded */
        if (at.topic != 0) {
            (void)harness_send(&harness, at.topic, at.queue, "at the border", NULL);
            receive_some(&harness, u64_max(at.group, 1), at.topic);
        }
        harness_flush(&harness);
        steps++;
    } while (!is_end);
    cr_expect_geq(steps, 4, "begin, two parts at least, end: %u", steps);
    grow(&harness, 10, 4);
    harness_flush(&harness);
    uint64_t want = shard_state_hash(&harness.core.state);
    cr_expect_eq(harness_replay(&harness, 0, false), want);
    cr_expect_eq(harness_replay(&harness, harness.core.checkpoint_begin, true), want);
    harness_deinit(&harness);
}

Test(checkpoint, an_unfinished_one_leaves_the_state_loading)
{
    struct shard_limits limits = { 0 };
    struct harness harness;
    struct shard_state state;

    harness_init(&harness, &limits);
    grow(&harness, 10, 4);
    harness_flush(&harness);
    uint64_t from = harness.block_count;
    cr_assert(!core_dispatch_checkpoint_step(&harness.core)); /* BEGIN alone */
    grow(&harness, 10, 4);
    harness_flush(&harness);
    shard_state_init(&state, &harness.mem, true);
    for (uint64_t i = from; i < harness.block_count; i++) {
        const struct harness_block *block = &harness.blocks[i];
        cr_assert_eq(shard_state_fold(
                         &state, bytes_make(block->raw, block->raw_bytes), block->record_count, i),
            STATUS_OK);
    }
    cr_expect(state.is_loading);
    cr_expect_eq(state.queue_count, 0, "what no part brought is not known");
    shard_state_deinit(&state);
    cr_expect_eq(harness_replay(&harness, 0, false), shard_state_hash(&harness.core.state));
    harness_deinit(&harness);
}

Test(checkpoint, a_bent_part_is_refused)
{
    struct shard_limits limits = { 0 };
    struct harness harness;
    struct checkpoint_writer writer = { 0 };
    struct record_checkpoint record;
    uint8_t *buffer = NULL;
    size_t buffer_bytes = 0;
    uint32_t refused = 0;

    harness_init(&harness, &limits);
    grow(&harness, 2, 8);
    receive_some(&harness, 1, 1);
    checkpoint_begin(
        &writer, &harness.core.state, 1, CHECKPOINT_PART_BYTES, &buffer, &buffer_bytes, &record);
    checkpoint_next(&writer, &harness.core.state, &buffer, &buffer_bytes, &record);
    cr_assert_eq(record.kind, RECORD_CHECKPOINT_PART);
    cr_assert(record.is_last);
    for (size_t cut = 0; cut < record.content.size_bytes; cut++) {
        struct shard_state state;
        struct reader in = { bytes_make(record.content.base, cut) };
        struct state_key key;
        enum status status = STATUS_OK;

        shard_state_init(&state, &harness.mem, true);
        while (status == STATUS_OK && reader_left(&in) > 0)
            status = checkpoint_object_decode(&in, &state, &key);
        refused += status != STATUS_OK ? 1 : 0;
        shard_state_deinit(&state);
    }
    cr_expect_gt(refused, record.content.size_bytes - 16, "only whole objects are taken");
    checkpoint_next(&writer, &harness.core.state, &buffer, &buffer_bytes, &record);
    cr_expect_eq(record.kind, RECORD_CHECKPOINT_END);
    cr_expect_eq(record.part_count, 1);
    cr_expect(!writer.is_open);
    mem_free(&harness.mem, buffer);
    harness_deinit(&harness);
}

/* A part as an owner would write it, but for one thing. */
struct bent_part {
    uint64_t next_offset, min_offset, last_time_ms, last_position, last_raw_bytes;
    uint64_t entry_offset, entry_position, entry_time_ms;
    uint64_t group_next;        /* 0: no group */
    uint64_t from_queue, queue; /* [from_queue, end_queue) is the part, this its queue */
    uint64_t end_queue;
    bool is_twice;
};

static void bent_object(struct writer *out, const struct bent_part *bent)
{
    writer_u8(out, 1);
    writer_varint(out, 7);
    writer_varint(out, bent->queue);
    writer_varint(out, bent->next_offset);
    writer_varint(out, bent->min_offset);
    writer_varint(out, 1);
    writer_varint(out, bent->last_time_ms);
    writer_varint(out, bent->last_position);
    writer_u8(out, 0);
    writer_varint(out, bent->last_raw_bytes);
    writer_varint(out, 1);
    writer_varint(out, bent->entry_offset);
    writer_varint(out, bent->entry_position);
    writer_varint(out, bent->entry_time_ms);
    if (bent->group_next == 0)
        return;
    writer_u8(out, 2);
    writer_varint(out, 7);
    writer_varint(out, bent->queue);
    writer_varint(out, 3);
    writer_varint(out, bent->group_next);
    writer_varint(out, 0);
}

static enum status fold_bent(struct mem *mem, const struct bent_part *bent)
{
    uint8_t objects[512], records[2048];
    struct writer content = writer_make(objects, sizeof(objects));
    struct writer out = writer_make(records, sizeof(records));
    struct shard_state state;

    bent_object(&content, bent);
    if (bent->is_twice)
        bent_object(&content, bent);
    struct record_checkpoint begin = {
        .kind = RECORD_CHECKPOINT_BEGIN, .id = 1, .raw_bytes = 1000
    };
    struct record_checkpoint first = {
        .kind = RECORD_CHECKPOINT_PART, .id = 1, .topic = { 7 }, .queue = (uint32_t)bent->from_queue
    };
    struct record_checkpoint part = { .kind = RECORD_CHECKPOINT_PART,
        .id = 1,
        .topic = { 7 },
        .queue = (uint32_t)bent->end_queue,
        .is_last = bent->end_queue == 0,
        .content = writer_slice(&content) };
    struct record_message next = {
        .topic = { 7 }, .queue = (uint32_t)bent->queue, .offset = 5, .store_time_ms = 50
    };
    record_encode(&out, &(struct record){ .type = RECORD_CHECKPOINT, .checkpoint = begin });
    record_encode(&out, &(struct record){ .type = RECORD_CHECKPOINT, .checkpoint = first });
    record_encode(&out, &(struct record){ .type = RECORD_CHECKPOINT, .checkpoint = part });
    record_message_encode(&out, &next);
    shard_state_init(&state, mem, true);
    enum status status = shard_state_fold(&state, writer_slice(&out), 4, 20);
    shard_state_deinit(&state);
    return status;
}

Test(checkpoint, a_part_that_no_fold_could_have_made_is_refused)
{
    static const struct bent_part good = { .next_offset = 5,
        .last_time_ms = 50,
        .last_position = 9,
        .last_raw_bytes = 900,
        .entry_offset = 4,
        .entry_position = 9,
        .entry_time_ms = 50,
        .group_next = 5,
        .from_queue = 2,
        .queue = 2,
        .end_queue = 3 };
    struct mem mem;

    mem_init(&mem, 0);
    cr_assert_eq(fold_bent(&mem, &good), STATUS_OK);
    for (uint32_t i = 0; i < 13; i++) {
        struct bent_part bent = good;

        switch (i) {
        case 0: /* the index is ahead of the queue */
            bent.entry_offset = 5;
            break;
        case 1:
            bent.entry_position = 10;
            break;
        case 2:
            bent.entry_time_ms = 51;
            break;
        case 3: /* of a log that is longer than this one */
            bent.last_raw_bytes = 100000;
            break;
        case 4:
            bent.min_offset = 6;
            break;
        case 5:
            bent.next_offset = UINT64_MAX;
            break;
        case 6: /* more than there is was delivered */
            bent.group_next = 6;
            break;
        case 7: /* before the part */
            bent.queue = 1;
            break;
        case 8: /* at its end */
            bent.queue = 3;
            break;
        case 9:
            bent.end_queue = 1;
            break;
        case 10:
            bent.is_twice = true;
            break;
        case 11: /* and the group again with its queue */
            bent.is_twice = true;
            bent.group_next = 0;
            break;
        case 12: /* the last part, and its queue before it */
            bent.queue = 1;
            bent.end_queue = 0;
            break;
        }
        cr_expect_eq(fold_bent(&mem, &bent), STATUS_CORRUPT, "case %u", i);
    }
    mem_deinit(&mem);
}

/* Goal: what is forgotten while a checkpoint is written comes back from no part of it, and what is
 * sent later, by who has not heard of it, begins anew for every owner. */
Test(checkpoint, what_is_forgotten_between_its_parts)
{
    static const uint32_t format = 6;

    for (uint32_t at = 0; at < 12; at++) {
        struct shard_limits limits = { .checkpoint_part_bytes = 1 };
        struct harness harness;

        harness_init(&harness, &limits);
        harness.core.format = &format;
        for (uint32_t i = 0; i < 12; i++)
            (void)harness_send(&harness, 7 + i % 3, i % 2, "body", NULL);
        for (uint64_t topic = 7; topic < 10; topic++) {
            for (uint64_t group = 1; group < 4; group++)
                receive_some(&harness, group, topic);
        }
        harness_flush(&harness);
        bool is_whole = false;
        for (uint32_t step = 0; !is_whole; step++) {
            if (step == at)
                shard_core_forget(&harness.core, (struct topic_id){ 8 }, (struct group_id){ 0 });
            if (step == at + 1)
                shard_core_forget(&harness.core, (struct topic_id){ 0 }, (struct group_id){ 2 });
            if (step == at + 2) {
                cr_expect_eq(harness_send(&harness, 8, 0, "late", NULL), 0);
                receive_some(&harness, 2, 7);
            }
            is_whole = core_dispatch_checkpoint_step(&harness.core);
            harness_flush(&harness);
        }
        uint64_t hash = shard_state_hash(&harness.core.state);
        cr_expect_eq(harness_replay(&harness, 0, false), hash, "at %u", at);
        cr_expect_eq(
            harness_replay(&harness, harness.core.checkpoint_begin, true), hash, "at %u", at);
        cr_expect_null(shard_state_queue(&harness.core.state, (struct topic_id){ 8 }, 1));
        harness_deinit(&harness);
    }
}
