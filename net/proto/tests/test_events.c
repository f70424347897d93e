/* Records of the events and the audit as bytes. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "net/proto/events.h"
#include "net/proto/meta_rpc.h"

/* Goal: the stored layout stays; a record that is cut is refused, one that has grown is read. */
Test(events, a_record_and_its_bytes)
{
    const struct events_record record = { .key = 1,
        .time_ms = 2,
        .index = 3,
        .type = EVENTS_NODE_BACK,
        .status = 5,
        .is_unchanged = true,
        .from = 6,
        .to = 7,
        .subject = BYTES_LITERAL("a"),
        .detail = BYTES_LITERAL("bc") };
    uint8_t bytes[128] = { 0 };
    char hex[2 * sizeof(bytes) + 1];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct events_record back;

    events_record_encode(&out, &record);
    text_hex(bytes, out.used_bytes, false, hex);
    cr_assert_str_eq(hex, "010000000000000002000000000000000300000000000000"
                          "0300050001"
                          "00000000000000000000000000000000"
                          "06000000000000000700000000000000"
                          "016100026263");
    for (size_t size_bytes = 0; size_bytes < out.used_bytes; size_bytes++)
        cr_assert_eq(events_record_decode(bytes_make(bytes, size_bytes), &back), STATUS_INVALID);
    cr_assert_eq(events_record_decode(bytes_make(bytes, sizeof(bytes)), &back), STATUS_OK);
    cr_assert(bytes_equal_text(back.detail, "bc"));
    cr_assert_str_eq(events_name(back.type), "node.back");
    cr_assert_str_eq(events_name(60000), "unknown");
}

Test(events, a_request_names_a_ring_that_exists)
{
    for (uint8_t ring = 0; ring <= EVENTS_RING_COUNT; ring++) {
        uint8_t bytes[32];
        struct writer out = writer_make(bytes, sizeof(bytes));
        struct events_request request = { .ring = ring };

        events_request_encode(&out, &request);
        cr_assert_eq(events_request_decode(writer_slice(&out), &request),
            ring < EVENTS_RING_COUNT ? STATUS_OK : STATUS_INVALID);
    }
}

/* Goal: no earlier version applies an entry that has a caller, or one that finalizes. */
Test(events, a_caller_and_finalize_make_an_entry_of_their_format)
{
    struct meta_command command = { .type = META_CLUSTER_TIME, .caller = { { 7 } } }, back;
    uint8_t bytes[META_COMMAND_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));

    cr_assert_eq(meta_command_format(&command), EVENTS_FORMAT);
    meta_command_encode(&out, &command);
    struct reader in = { writer_slice(&out) };
    cr_assert_eq(meta_command_decode(&in, &back), STATUS_OK);
    cr_assert(uuid_equal(back.caller, command.caller));

    command = (struct meta_command){ .type = META_CLUSTER_FINALIZE,
        .row = { .table = META_TABLE_CLUSTER, .cluster = { .format = FORMAT_LAST + 1 } } };
    out = writer_make(bytes, sizeof(bytes));
    meta_command_encode(&out, &command);
    in.rest = writer_slice(&out);
    cr_assert_eq(meta_command_decode(&in, &back), STATUS_VERSION);
}
