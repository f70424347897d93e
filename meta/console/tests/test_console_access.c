/* Who is let in without a login, which secrets fit, and how long an address is heard. */
#include "meta/console/console_access.h"

#include <criterion/criterion.h>

#include "base/text.h"

Test(console_access, loopback_under_its_own_name_is_local)
{
    const char *const hosts[] = { "localhost", "LocalHost:9702", "127.0.0.1", "127.0.0.1:9702",
        "127.8.9.10:1", "[::1]", "[::1]:9702" };
    const char *const strangers[] = { "", "10.0.0.7", "128.0.0.1", "::", "::11", "fe80::1",
        "::ffff:10.0.0.7", "1127.0.0.1", "127.0.0.6", "::ffff:127.0.0.6", "::6", "127.0.0.10" };

    for (size_t i = 0; i < ARRAY_COUNT(hosts); i++) {
        cr_assert(console_access_is_local("127.0.0.1", hosts[i]), "%s", hosts[i]);
        cr_assert(console_access_is_local("::1", hosts[i]));
        cr_assert(console_access_is_local("::ffff:127.0.0.1", hosts[i]));
        for (size_t j = 0; j < ARRAY_COUNT(strangers); j++)
            cr_assert_not(console_access_is_local(strangers[j], hosts[i]), "%s", strangers[j]);
    }
}

Test(console_access, another_name_for_loopback_is_not)
{
    const char *const hosts[] = {
        NULL, "", ":", ":9702", "[", "[]", "[::1", "example.test:9702", "127.0.0.1.example.test",
        "127.example.test:9702", "127.0.0.test", "localhost.example.test",
        "localhost:9702.example.test", "localhost@example.test", "127.0.0.1:99999", "0.0.0.0:9702",
        "127.0.0.1111111111111111111111111111111111111111111111111111111111111111111.example.test"
    };

    for (size_t i = 0; i < ARRAY_COUNT(hosts); i++)
        cr_assert_not(console_access_is_local("127.0.0.1", hosts[i]), "host %zu", i);
}

Test(console_access, only_the_whole_secret_fits)
{
    cr_assert(console_access_is_secret(BYTES_LITERAL("secret"), BYTES_LITERAL("secret")));
    cr_assert_not(console_access_is_secret(BYTES_LITERAL("secret"), BYTES_LITERAL("secre")));
    cr_assert_not(console_access_is_secret(BYTES_LITERAL("secret"), BYTES_LITERAL("secret\0")));
    cr_assert_not(console_access_is_secret(BYTES_LITERAL("secret"), BYTES_LITERAL("")));
    cr_assert_not(console_access_is_secret(BYTES_LITERAL(""), BYTES_LITERAL("")));
}

Test(console_access, a_password_is_one_long_line)
{
    const struct bytes good[] = { BYTES_LITERAL("0123456789abcdef"),
        BYTES_LITERAL("0123456789abcdef\n"),
        BYTES_LITERAL("\xef\xbb\xbf 0123456789abcdef \r\n\r\n") };
    static uint8_t huge[4096];
    const struct bytes bad[] = { BYTES_NONE, BYTES_LITERAL("\n"),
        BYTES_LITERAL("0123456789abcde\n"), BYTES_LITERAL("0123456789abcdef\nmore"),
        BYTES_LITERAL("0123456789abcdef\0more"), bytes_make(huge, CONSOLE_PASSWORD_BYTES_MAX + 1),
        bytes_make(huge, sizeof(huge)) };
    char password[CONSOLE_PASSWORD_BYTES_MAX + 1];

    memset(huge, 'x', sizeof(huge));
    for (size_t i = 0; i < ARRAY_COUNT(bad); i++) {
        console_access_password(good[i % ARRAY_COUNT(good)], password);
        cr_assert_str_eq(password, "0123456789abcdef");
        console_access_password(bad[i], password);
        cr_assert_str_empty(password, "file %zu", i);
    }
}

Test(console_access, guessing_stops_an_address_and_no_other)
{
    struct console_debts debts = { 0 };
    unsigned guess_count = 0;
    char peer[32];

    for (; console_access_is_heard(&debts, "10.0.0.7", 1000); guess_count++)
        console_access_charge(&debts, "10.0.0.7", 1000, CONSOLE_FAILED_LOGIN_MS);
    cr_assert_eq(guess_count, 10);
    for (unsigned i = 0; i < 2 * CONSOLE_DEBTORS_MAX; i++) { /* they do not push it out */
        (void)text_format(peer, sizeof(peer), "10.1.%u.%u", i / 256, i % 256);
        cr_assert(console_access_is_heard(&debts, peer, 1000));
        console_access_charge(&debts, peer, 1000, CONSOLE_FAILED_LOGIN_MS);
    }
    cr_assert_not(console_access_is_heard(&debts, "10.0.0.7", 1000));
    for (uint64_t now_ms = 1001; now_ms < 1001 + 600000; now_ms += 100) {
        if (!console_access_is_heard(&debts, "10.0.0.7", now_ms))
            continue;
        console_access_charge(&debts, "10.0.0.7", now_ms, CONSOLE_FAILED_LOGIN_MS);
        guess_count++;
    }
    cr_assert_eq(guess_count, 10 + 100); /* ten a minute */
}
