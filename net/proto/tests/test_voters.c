/* The calls about the members of the metadata service. Method: each goes there and back, and every
 * shorter piece of it is refused. */
#include <criterion/criterion.h>

#include "net/proto/voters.h"

Test(voters_proto, a_list)
{
    static uint8_t bytes[VOTERS_LIST_BYTES];
    static char longest[VOTERS_TEXT_BYTES];
    const struct bytes text = bytes_make(longest, sizeof(longest));
    struct voters_list list = { .own_id = 2, .term = 7, .count = VOTERS_LISTED_MAX }, back;
    struct writer out = writer_make(bytes, sizeof(bytes));

    for (uint32_t i = 0; i < list.count; i++)
        list.members[i] = (struct voters_member){ .id = i,
            .role = VOTERS_ROLE_NON_VOTER,
            .lag = 9,
            .name = text,
            .zone = text,
            .rpc = text,
            .raft = text };
    voters_list_encode(&out, &list);
    cr_assert_eq(writer_done(&out), STATUS_OK, "the largest one fits");
    cr_assert_eq(voters_list_decode(writer_slice(&out), &back), STATUS_OK);
    cr_assert_eq(back.term, 7);
    cr_assert_eq(back.members[15].id, 15);
    cr_assert_eq(back.members[15].lag, 9);
    for (size_t cut = 0; cut < out.used_bytes; cut += 7)
        cr_assert_eq(voters_list_decode(bytes_make(bytes, cut), &back), STATUS_INVALID);
    bytes[36] = VOTERS_LISTED_MAX + 1;
    cr_assert_eq(voters_list_decode(writer_slice(&out), &back), STATUS_INVALID);
}

Test(voters_proto, a_join_has_addresses_that_can_be_reached)
{
    uint8_t bytes[VOTERS_JOIN_BYTES];
    struct voters_join back, join = { .node = { { 1 } },
        .disk = { { 2 } },
        .name = BYTES_LITERAL("meta-2"),
        .rpc = BYTES_LITERAL("b:9701"),
        .raft = BYTES_LITERAL("b:9700") };
    struct writer out = writer_make(bytes, sizeof(bytes));

    voters_join_encode(&out, &join);
    cr_assert_eq(voters_join_decode(writer_slice(&out), &back), STATUS_OK);
    cr_assert(bytes_equal_text(back.raft, "b:9700"));
    for (size_t cut = 0; cut < out.used_bytes; cut++)
        cr_assert_eq(voters_join_decode(bytes_make(bytes, cut), &back), STATUS_INVALID);
    join.raft = BYTES_LITERAL("0.0.0.0:9700");
    out = writer_make(bytes, sizeof(bytes));
    voters_join_encode(&out, &join);
    cr_assert_eq(voters_join_decode(writer_slice(&out), &back), STATUS_INVALID);
}

Test(voters_proto, a_change)
{
    uint8_t bytes[VOTERS_CHANGE_BYTES];
    struct voters_change back;
    struct writer out = writer_make(bytes, sizeof(bytes));

    voters_change_encode(&out, &(struct voters_change){ VOTERS_REMOVE, true, 4, { { 1 } }, 0 });
    cr_assert_eq(voters_change_decode(writer_slice(&out), &back), STATUS_OK);
    cr_assert(back.is_dry_run);
    cr_assert_eq(back.id, 4);
    bytes[0] = VOTERS_SNAPSHOT + 1;
    cr_assert_eq(voters_change_decode(writer_slice(&out), &back), STATUS_INVALID);
}

Test(voters_proto, whom_an_address_reaches)
{
    cr_assert_eq(voters_reach(BYTES_LITERAL("[::]:1")), VOTERS_REACH_NOBODY);
    cr_assert_eq(voters_reach(BYTES_LITERAL("a:0")), VOTERS_REACH_NOBODY);
    cr_assert_eq(voters_reach(BYTES_LITERAL("a")), VOTERS_REACH_NOBODY);
    cr_assert_eq(voters_reach(BYTES_LITERAL("127.0.0.2:1")), VOTERS_REACH_LOOPBACK);
    cr_assert_eq(voters_reach(BYTES_LITERAL("[::1]:1")), VOTERS_REACH_LOOPBACK);
    cr_assert_eq(voters_reach(BYTES_LITERAL("127.example:1")), VOTERS_REACH_NETWORK);
}
