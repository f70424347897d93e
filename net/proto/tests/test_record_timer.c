/* Goal: the records of timers keep their bytes for ever, belong to format 10, and no truncation or
 * wild field gets through. Method: each encoded, compared, decoded, and cut at every byte. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "net/proto/record.h"

#define MESSAGE     .message = { .topic = { 7 }, .delivery_time_ms = 9, .body = BYTES_LITERAL("b") }
#define MESSAGE_HEX "070000000020000000000000090162"

static uint8_t buffer[256];

static enum status round_trip(const struct record *record, struct record_frame *frame)
{
    struct writer out = writer_make(buffer, sizeof(buffer));
    struct record read;

    record_encode(&out, record);
    cr_assert(!out.failed);
    cr_assert_eq(record_next(&(struct reader){ writer_slice(&out) }, frame), STATUS_OK);
    return record_decode(frame, &read);
}

Test(record_timer, golden_and_cut)
{
    const struct {
        struct record record;
        uint8_t type;
        const char *hex;
    } golden[] = {
        { { .type = RECORD_TIMER, .timer = { 1, 2, 300 }, MESSAGE }, 18, "0102ac02" MESSAGE_HEX },
        { { .type = RECORD_CARRY, .timer = { 1, 2, 0 }, MESSAGE }, 19, "010200" MESSAGE_HEX },
        { { .type = RECORD_DUE, .timer_end = { .page = 3, .number = 4 }, MESSAGE }, 20,
            "0304" MESSAGE_HEX },
        { { .type = RECORD_RECALL, .time_ms = 1, .timer_end = { { 7 }, 3, 4, 9, 300 } }, 21,
            "0107030409ac02" },
        { { .type = RECORD_STEP, .time_ms = 1, .step = { { 7 }, 3, RECORD_STEP_SPOT, 5, 10 } }, 22,
            "01070301050a" },
    };
    struct record_frame frame;
    struct record read;
    char hex[2 * sizeof(buffer) + 1];

    for (size_t i = 0; i < ARRAY_COUNT(golden); i++) {
        cr_assert_eq(round_trip(&golden[i].record, &frame), STATUS_OK);
        text_hex(frame.body.base, frame.body.size_bytes, false, hex);
        cr_expect_str_eq(hex, golden[i].hex);
        cr_expect_eq(frame.type, golden[i].type);
        cr_expect_eq(record_format(&frame), FORMAT_TYPES);
        while (frame.body.size_bytes-- > 0)
            cr_expect_neq(record_decode(&frame, &read), STATUS_OK, "%s", golden[i].hex);
    }
}

Test(record_timer, wild_fields)
{
    const struct record wild[] = {
        { .type = RECORD_TIMER, .timer = { .index = RECORD_TIMER_INDEXES }, MESSAGE },
        { .type = RECORD_STEP, .step = { .kind = 0 } },
        { .type = RECORD_STEP, .step = { .kind = RECORD_STEP_RETRY + 1 } },
    };
    struct record_frame frame;

    for (size_t i = 0; i < ARRAY_COUNT(wild); i++)
        cr_expect_eq(round_trip(&wild[i], &frame), STATUS_INVALID, "%zu", i);
}
