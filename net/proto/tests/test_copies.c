/* Goal: the leader's word on copies is read as written, and no cut of it is. */
#include <criterion/criterion.h>

#include "net/proto/copies.h"

Test(copies, it_is_read_whole_or_not_at_all)
{
    const struct copies_node told = { { { 7 } }, 11, 13, 17 };
    uint8_t bytes[COPIES_HEAD_BYTES + COPIES_NODE_BYTES + sizeof(uint64_t) + 1] = { 0 };
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct copies copies = { .rebalances = true, .blocked_count = 5, .node_count = 1 };
    struct copies_node node;

    copies_encode_begin(&out, &copies);
    copies_node_encode(&out, &told);
    for (size_t size_bytes = 0; size_bytes < out.used_bytes; size_bytes++)
        cr_assert_neq(copies_decode(bytes_make(bytes, size_bytes), &copies), STATUS_OK);
    copies = (struct copies){ 0 };
    cr_assert_eq(copies_decode(writer_slice(&out), &copies), STATUS_OK);
    cr_assert(
        copies_node_find(&copies, told.uuid, &node) && node.file_bytes == 0, "an older leader");
    writer_u64_le(&out, told.file_bytes);
    cr_assert_eq(copies_decode(bytes_make(bytes, sizeof(bytes)), &copies), STATUS_OK);
    cr_assert(copies.rebalances && !copies.is_settled && copies.blocked_count == 5);
    cr_assert(copies_node_find(&copies, told.uuid, &node));
    cr_assert(node.used_bytes == 11 && node.free_bytes == 13 && node.file_bytes == 17);
    cr_assert_not(copies_node_find(&copies, (struct uuid){ { 8 } }, &node));
}
