/* Goal: whatever a child writes, the headers of the answer are harmless. */
#include <criterion/criterion.h>

#include "meta/console/console_reply.h"

static struct console_reply reply;

static enum status parse(const char *output)
{
    return console_reply_parse(bytes_from_text(output), &reply);
}

Test(console_reply, a_download_has_a_harmless_name_and_type)
{
    cr_assert_eq(parse("{\"status\":404,\"type\":\"application/json\"}\n{}\n"), STATUS_OK);
    cr_expect(reply.code == 404 && bytes_equal_text(reply.body, "{}\n"));
    cr_expect_str_eq(reply.type, "application/json");
    cr_expect_str_empty(reply.disposition);
    cr_assert_eq(
        parse("{\"status\":200,\"type\":\"text/html\",\"filename\":\"../a\\\"\\r\\nB: c.csv\"}\n"),
        STATUS_OK);
    cr_expect_str_eq(reply.type, "application/octet-stream");
    cr_expect_str_eq(reply.disposition, "attachment; filename=\".._a___B__c.csv\"");
    cr_assert_eq(parse("{\"status\":200,\"type\":\"text/csv\"}\n"), STATUS_OK);
    cr_expect_str_eq(reply.type, "text/csv; charset=utf-8");
}

Test(console_reply, other_output_is_refused)
{
    static const char *const bad[] = { "", "\n", "usage: tidectl\n", "{\"status\":200}", "[]\n",
        "{\"status\":101}\n", "{\"status\":600}\n", "{\"status\":\"200\"}\n" };

    for (size_t i = 0; i < ARRAY_COUNT(bad); i++)
        cr_expect_eq(parse(bad[i]), STATUS_INVALID, "%s", bad[i]);
}
