/* Goal: a report of space is read as it was written, and nothing that is cut or foreign is. */
#include <criterion/criterion.h>

#include "net/proto/space.h"

Test(space, a_report_is_read_whole_or_not_at_all)
{
    static const uint8_t groups[] = { BILL_SEGMENT, 3, 1, 2, 100, BILL_SEGMENT, 3, 1, 3, 7 };
    const struct space_report report = { { { 9 } }, 5000, bytes_make(groups, sizeof(groups)), 77 };
    uint8_t bytes[SPACE_REPORT_BYTES + sizeof(groups)];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct space_report read;
    uint32_t count;

    space_report_encode(&out, &report);
    cr_assert(!out.failed);
    cr_assert_eq(space_report_decode(writer_slice(&out), &read, &count), STATUS_OK);
    cr_expect(uuid_equal(read.node, report.node) && bytes_equal(read.segments, report.segments));
    cr_expect(read.free_bytes == 5000 && count == 2 && read.file_bytes == 77);
    const size_t older_bytes = sizeof(bytes) - sizeof(report.file_bytes);
    for (size_t i = 0; i < sizeof(bytes); i++) {
        enum status status = space_report_decode(bytes_make(bytes, i), &read, &count);

        cr_expect_eq(status == STATUS_OK, i == older_bytes);
    }
    cr_expect_eq(read.file_bytes, 0);
    bytes[older_bytes - sizeof(groups) + 5] = BILL_CLIENT;
    cr_expect_eq(space_report_decode(writer_slice(&out), &read, &count), STATUS_INVALID);
}
