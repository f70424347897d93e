/* Rows of raft.db and the head file as bytes: they come back, each flipped bit and each cut is
 * found, a chain holds its order. */
#include <criterion/criterion.h>

#include "base/prng.h"
#include "meta/raft/raft_head.h"
#include "meta/raft/raft_record.h"

Test(raft_record, entries_are_chained)
{
    uint8_t rows[3][128];
    struct bytes row[3];
    struct raft_record_entry entry, back;
    uint32_t chain = 0;

    for (unsigned i = 0; i < 3; i++) {
        struct writer out = writer_make(rows[i], sizeof(rows[i]));

        entry = (struct raft_record_entry){ .index = i + 1,
            .term = 2,
            .type = RAFT_RECORD_COMMAND,
            .payload = bytes_make("abcdef", i * 2) };
        raft_record_entry_encode(&out, chain, &entry);
        row[i] = writer_slice(&out);
        cr_assert_eq(row[i].size_bytes, 8 + 8 + 1 + 1 + i * 2 + 4);
        cr_assert_eq(raft_record_entry_decode(row[i], chain, &back), STATUS_OK);
        cr_assert_eq(back.index, i + 1);
        cr_assert(bytes_equal(back.payload, entry.payload));
        cr_assert_eq(raft_record_entry_decode(row[i], chain ^ 1, &back), STATUS_CORRUPT);
        chain = entry.chain;
    }
    cr_assert_eq(raft_record_entry_decode(row[2], 0, &back), STATUS_CORRUPT); /* out of order */
    for (size_t cut = 0; cut < row[0].size_bytes; cut++)
        cr_assert_eq(raft_record_entry_decode(bytes_make(rows[0], cut), 0, &back), STATUS_CORRUPT);
    for (size_t bit = 0; bit < row[0].size_bytes * 8; bit++) {
        rows[0][bit / 8] ^= (uint8_t)(1u << (bit % 8));
        cr_assert_eq(raft_record_entry_decode(row[0], 0, &back), STATUS_CORRUPT, "bit %zu", bit);
        rows[0][bit / 8] ^= (uint8_t)(1u << (bit % 8));
    }
}

Test(raft_record, state_and_snapshot_prove_themselves)
{
    struct raft_record_state state = { 9, 8, 1, 100, 0xAA, 300, 0xBB }, state_back;
    struct raft_record_snapshot snapshot = { 200, 7, 5, BYTES_LITERAL("conf") }, snapshot_back;
    uint8_t bytes[2][256];
    struct writer out[2] = { writer_make(bytes[0], 256), writer_make(bytes[1], 256) };

    raft_record_state_encode(&out[0], &state);
    raft_record_snapshot_encode(&out[1], &snapshot);
    cr_assert_eq(raft_record_state_decode(writer_slice(&out[0]), &state_back), STATUS_OK);
    cr_assert_arr_eq(&state_back, &state, sizeof(uint64_t));
    cr_assert_eq(state_back.last_chain, 0xBB);
    cr_assert_eq(raft_record_snapshot_decode(writer_slice(&out[1]), &snapshot_back), STATUS_OK);
    cr_assert(bytes_equal_text(snapshot_back.configuration, "conf"));
    for (unsigned k = 0; k < 2; k++) {
        struct bytes whole = writer_slice(&out[k]);

        for (size_t bit = 0; bit < whole.size_bytes * 8; bit++) {
            bytes[k][bit / 8] ^= (uint8_t)(1u << (bit % 8));
            cr_assert_neq(raft_record_state_decode(whole, &state_back), STATUS_OK);
            cr_assert_neq(raft_record_snapshot_decode(whole, &snapshot_back), STATUS_OK);
            bytes[k][bit / 8] ^= (uint8_t)(1u << (bit % 8));
        }
        for (size_t cut = 0; cut < whole.size_bytes; cut++) {
            struct bytes part = bytes_make(bytes[k], cut);

            cr_assert_neq(raft_record_state_decode(part, &state_back), STATUS_OK);
            cr_assert_neq(raft_record_snapshot_decode(part, &snapshot_back), STATUS_OK);
        }
    }
    state.last_index = 99; /* below its base */
    out[0] = writer_make(bytes[0], 256);
    raft_record_state_encode(&out[0], &state);
    cr_assert_eq(raft_record_state_decode(writer_slice(&out[0]), &state_back), STATUS_CORRUPT);
    snapshot.configuration_index = 201; /* above its index */
    out[1] = writer_make(bytes[1], 256);
    raft_record_snapshot_encode(&out[1], &snapshot);
    cr_assert_eq(
        raft_record_snapshot_decode(writer_slice(&out[1]), &snapshot_back), STATUS_CORRUPT);
}

static void put(uint8_t file[RAFT_HEAD_FILE_BYTES], uint64_t generation)
{
    struct raft_head head = { generation, 3, 1, generation * 10, 0xC0FFEE };

    raft_head_encode(&head, file + (generation % 2) * RAFT_HEAD_SLOT_BYTES);
}

Test(raft_record, the_newest_whole_slot_counts)
{
    uint8_t file[RAFT_HEAD_FILE_BYTES] = { 0 };
    struct bytes whole = bytes_make(file, sizeof(file));
    struct raft_head head;

    cr_assert_eq(raft_head_pick(BYTES_NONE, &head), STATUS_NOT_FOUND);
    cr_assert_eq(raft_head_pick(whole, &head), STATUS_CORRUPT);
    put(file, 4);
    cr_assert_eq(raft_head_pick(whole, &head), STATUS_OK);
    cr_assert_eq(head.generation, 4);
    put(file, 5);
    cr_assert_eq(raft_head_pick(whole, &head), STATUS_OK);
    cr_assert_eq(head.generation, 5);
    cr_assert_eq(head.last_index, 50);
    file[RAFT_HEAD_SLOT_BYTES + 20] ^= 1; /* torn: the other one is whole */
    cr_assert_eq(raft_head_pick(whole, &head), STATUS_OK);
    cr_assert_eq(head.generation, 4);
    memcpy(file + RAFT_HEAD_SLOT_BYTES, file, RAFT_HEAD_SLOT_BYTES); /* a slot in the wrong place */
    memset(file, 0, RAFT_HEAD_SLOT_BYTES);
    cr_assert_eq(raft_head_pick(whole, &head), STATUS_CORRUPT);
    put(file, 6);
    for (size_t bit = 0; bit < 56 * 8; bit++) {
        file[bit / 8] ^= (uint8_t)(1u << (bit % 8));
        cr_assert_neq(raft_head_pick(whole, &head), STATUS_OK, "bit %zu", bit);
        file[bit / 8] ^= (uint8_t)(1u << (bit % 8));
    }
}
