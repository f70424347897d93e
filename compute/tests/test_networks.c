/* Goal: peers of both families are found in their networks and in no others; what is no list of
 * networks is refused. Method: tables. */
#include <criterion/criterion.h>

#include "net/proto/networks.h"

Test(networks, peers)
{
    static const char *const inside[] = { "172.16.0.1:5", "172.31.255.255:5",
        "[::ffff:172.20.1.1]:5", "[::1]:5", "[fd12:3456::1]:5", "[fe80::1%eth0]:5", "192.0.2.7:5" };
    static const char *const outside[] = { "172.32.0.1:5", "172.15.0.1:5", "[::2]:5",
        "[2001:db8::1]:5", "[fe00::1]:5", "192.0.2.8:5", "host:5", "" };
    struct networks networks;

    cr_assert_eq(
        networks_parse("172.16.0.0/12, ::1,FC00::/7,fe80::/10,192.0.2.7", &networks), STATUS_OK);
    for (size_t i = 0; i < ARRAY_COUNT(inside); i++)
        cr_expect(networks_has(&networks, inside[i]), "%s", inside[i]);
    for (size_t i = 0; i < ARRAY_COUNT(outside); i++)
        cr_expect_not(networks_has(&networks, outside[i]), "%s", outside[i]);
    cr_assert_eq(networks_parse("none", &networks), STATUS_OK);
    cr_assert_not(networks_has(&networks, "127.0.0.1:5"));
    cr_assert_eq(networks_parse("::/0", &networks), STATUS_OK);
    cr_assert(networks_has(&networks, "192.0.2.8:5"));
}

Test(networks, refused)
{
    static const char *const bad[] = { "10.0.0", "10.0.0.0.0", "10.0.0.256", "10.0.0.0/33",
        "10.0.0.0/", "::/129", "1::2::3", "1:2:3:4:5:6:7", "1:2:3:4:5:6:7:8:9", "12345::", "::1,",
        "lan", ":" };
    struct networks networks;

    for (size_t i = 0; i < ARRAY_COUNT(bad); i++)
        cr_expect_eq(networks_parse(bad[i], &networks), STATUS_INVALID, "%s", bad[i]);
}
