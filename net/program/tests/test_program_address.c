/* Goal: from --advertise follow the addresses that are not said, and a node that only this host
 * could reach knows which flag is the cause. Method: a table of command lines. */
#include <criterion/criterion.h>

#include "net/program/program_private.h"

struct settings {
    char listen[CONFIG_TEXT_BYTES_MAX], advertise[CONFIG_TEXT_BYTES_MAX];
    char second[CONFIG_TEXT_BYTES_MAX], second_advertise[CONFIG_TEXT_BYTES_MAX];
};

#define TEXT(name, field, value)                                                                   \
    { name, CONFIG_TYPE_TEXT, offsetof(struct settings, field), 0, 0, 0, value, "" }

static bool has_ipv6;

/* "listen advertise second second_advertise local" */
static const char *settle(enum tls_role role, const char *said)
{
    static struct program_sources sources;
    static char out[5 * CONFIG_TEXT_BYTES_MAX];
    const struct config_entry entries[] = { TEXT("listen", listen, "127.0.0.1:11"),
        TEXT("advertise", advertise, ""),
        TEXT(role == TLS_ROLE_META ? "raft" : "rpc", second, "127.0.0.1:5"),
        TEXT("rpc-advertise", second_advertise, "") };
    const struct config_table table = { entries, ARRAY_COUNT(entries) };
    struct program program = { .name = "test", .role = role };
    struct settings config;
    struct program_settings settings = {
        .program = &program, .table = &table, .config = &config, .has_ipv6 = has_ipv6
    };

    program_sources_apply(&settings, &sources, said);
    const char *local = program_address_settle(&program, &settings);
    (void)text_format(out, sizeof(out), "%s %s %s %s %s", config.listen, config.advertise,
        config.second, config.second_advertise, local == NULL ? "-" : local);
    return out;
}

Test(program_address, what_follows_from_advertise)
{
    static const struct {
        enum tls_role role;
        const char *said, *settled;
    } cases[] = {
        { TLS_ROLE_STORAGE, "advertise=b", "0.0.0.0:11 b:11 127.0.0.1:5  -" },
        { TLS_ROLE_STORAGE, "listen=10.0.0.1:3", "10.0.0.1:3 10.0.0.1:3 127.0.0.1:5  -" },
        { TLS_ROLE_STORAGE, "", "127.0.0.1:11 127.0.0.1:11 127.0.0.1:5  --advertise" },
        { TLS_ROLE_STORAGE, "advertise=b\nlisten=127.0.0.1:3",
            "127.0.0.1:3 b:3 127.0.0.1:5  --listen" },
        { TLS_ROLE_META, "advertise=b:21", "0.0.0.0:21 b 0.0.0.0:20  -" },
        { TLS_ROLE_META, "advertise=b\nraft=127.0.0.1:3", "0.0.0.0:11 b 127.0.0.1:3  --raft" },
        { TLS_ROLE_COMPUTE, "advertise=d", "0.0.0.0:11 d:11 0.0.0.0:5 d:5 -" },
        { TLS_ROLE_COMPUTE, "advertise=lb:443\nlisten=0.0.0.0:11\nrpc-advertise=d",
            "0.0.0.0:11 lb:443 0.0.0.0:5 d:5 -" },
        { TLS_ROLE_COMPUTE, "advertise=d\nrpc=127.0.0.1:3",
            "0.0.0.0:11 d:11 127.0.0.1:3 127.0.0.1:3 --rpc" },
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++)
        cr_expect_str_eq(settle(cases[i].role, cases[i].said), cases[i].settled);
}

Test(program_address, a_wildcard_without_advertise_ends_it, .exit_code = 1)
{
    (void)settle(TLS_ROLE_STORAGE, "listen=0.0.0.0:3");
}

Test(program_address, names_and_ipv6_addresses_are_served_on_both_kinds)
{
    has_ipv6 = true;
    cr_expect_str_eq(
        settle(TLS_ROLE_STORAGE, "advertise=fd00::1"), "[::]:11 [fd00::1]:11 127.0.0.1:5  -");
    cr_expect_str_eq(settle(TLS_ROLE_STORAGE, "advertise=b"), "[::]:11 b:11 127.0.0.1:5  -");
    cr_expect_str_eq(settle(TLS_ROLE_META, "advertise=b"), "[::]:11 b [::]:10  -");
    cr_expect_str_eq(settle(TLS_ROLE_COMPUTE, "advertise=10.0.0.1\nrpc-advertise=d"),
        "0.0.0.0:11 10.0.0.1:11 [::]:5 d:5 -");
}

Test(program_address, an_ipv6_address_on_a_host_without_ends_it, .exit_code = 1)
{
    (void)settle(TLS_ROLE_STORAGE, "advertise=fd00::1");
}
