/* Goal: an address is read with or without its port, what is none is refused, and a node listens
 * where it can be reached. Method: tables. */
#include <criterion/criterion.h>

#include "net/address.h"

Test(address, ports_may_be_left_out)
{
    static const char *const cases[][2] = { { "a", "a:7" }, { "a:9", "a:9" }, { " a ", "a:7" },
        { "10.0.0.1", "10.0.0.1:7" }, { "fe80::1", "[fe80::1]:7" }, { "[::1]", "[::1]:7" },
        { "[::1]:9", "[::1]:9" }, { "", NULL }, { "a:", NULL }, { ":9", NULL }, { "a:65536", NULL },
        { "a:b", NULL }, { "a b", NULL }, { "[a]", NULL }, { "a\"", NULL } };
    char text[ADDRESS_TEXT_BYTES];
    struct env_address address;

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        enum status status = address_parse(bytes_from_text(cases[i][0]), 7, &address);

        cr_assert_eq(status == STATUS_OK, cases[i][1] != NULL, "%s", cases[i][0]);
        if (status != STATUS_OK)
            continue;
        address_format(&address, text, sizeof(text));
        cr_expect_str_eq(text, cases[i][1]);
    }
}

Test(address, a_list_has_a_limit)
{
    struct env_address list[2];
    uint32_t count = 0;

    cr_assert_eq(address_parse_list(BYTES_LITERAL("a,b:2"), 7, list, 2, &count), STATUS_OK);
    cr_expect(count == 2 && list[0].port == 7 && list[1].port == 2);
    cr_expect_eq(address_parse_list(BYTES_LITERAL("a,b,c"), 7, list, 2, &count), STATUS_INVALID);
    cr_expect_eq(address_parse_list(BYTES_LITERAL("a,,b"), 7, list, 2, &count), STATUS_INVALID);
    cr_expect_eq(address_parse_list(BYTES_NONE, 7, list, 2, &count), STATUS_INVALID);
}

Test(address, only_loopback_listens_on_loopback)
{
    static const char *const cases[][2] = { { "127.0.0.2", "127.0.0.2" }, { "::1", "::1" },
        { "localhost", "localhost" }, { "127.example.com", "::" }, { "b", "::" },
        { "10.0.0.1", "0.0.0.0" }, { "fd00::1", "::" } };
    struct env_address address;

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        cr_assert_eq(address_parse(bytes_from_text(cases[i][0]), 7, &address), STATUS_OK);
        address = address_to_listen(&address, true);
        cr_expect_str_eq(address.host, cases[i][1]);
        cr_expect_eq(address.port, 7);
    }
}
