/* Goal: what is asked and answered keeps its bytes, and what is cut short or too long is refused.
 * Method: golden bytes, each prefix of them, and one byte more. */
#include "net/proto/ask.h"

#include <criterion/criterion.h>

#include "net/proto/events.h"

Test(ask, a_request_keeps_its_bytes)
{
    const struct ask_request request = { .instance = { 3 },
        .shard = ASK_EVERY_SHARD,
        .verb = ASK_QUEUES,
        .note = { BYTES_LITERAL("g"), BYTES_LITERAL("to"), true },
        .bytes = BYTES_LITERAL("abc") };
    const struct bytes golden = BYTES_LITERAL("\3\0\0\0\0\0\0\0\377\377\377\377\1\0\1\1g\2to\3abc");
    uint8_t bytes[128] = { 0 };
    struct writer out = writer_make(bytes, ask_request_bytes(&request));
    struct ask_request found;

    ask_request_encode(&out, &request);
    cr_assert(bytes_equal(writer_slice(&out), golden));
    cr_assert_eq(ask_request_decode(golden, &found), STATUS_OK);
    cr_expect(found.instance.value == 3 && found.shard == ASK_EVERY_SHARD && found.note.is_sequel);
    cr_expect(bytes_equal(found.note.detail, request.note.detail));
    cr_expect(bytes_equal(found.bytes, request.bytes));
    for (size_t size_bytes = 0; size_bytes <= out.used_bytes + 1; size_bytes++)
        cr_expect_eq(ask_request_decode(bytes_make(bytes, size_bytes), &found),
            size_bytes == out.used_bytes ? STATUS_OK : STATUS_INVALID);
}

Test(ask, answers_follow_each_other)
{
    uint8_t bytes[128];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct ask_answer found;

    ask_answer_encode(&out, &(struct ask_answer){ 2, STATUS_NOT_FOUND, BYTES_LITERAL("no") });
    ask_answer_encode(&out, &(struct ask_answer){ SHARDS_PER_INSTANCE_MAX, STATUS_OK, BYTES_NONE });
    struct reader in = { writer_slice(&out) };
    cr_assert_eq(ask_answer_next(&in, &found), STATUS_OK);
    cr_expect(found.shard == 2 && found.status == STATUS_NOT_FOUND);
    cr_expect(bytes_equal(found.bytes, BYTES_LITERAL("no")));
    cr_expect_eq(ask_answer_next(&in, &found), STATUS_INVALID);
    cr_expect_eq(ask_answer_next(&in, &found), STATUS_END);
}

Test(ask, verbs_have_a_name_and_a_manner)
{
    cr_expect_eq(ask_manner(ASK_QUEUES), ASK_QUESTION);
    cr_expect_eq(ask_manner(0), ASK_UNKNOWN);
    cr_expect_eq(ask_manner(999), ASK_UNKNOWN);
    cr_expect_str_eq(ask_name(999), "unknown");
    cr_expect_str_eq(events_command_name(ASK_AUDIT_BASE + ASK_QUEUES), "queues");
}
