/* Paths and arguments are a stranger's bytes: what is not exactly a route is none. */
#include "meta/console/console_route.h"

#include <criterion/criterion.h>

#include "meta/console/console_private.h"
#include "net/json.h"

Test(console_route, knows_its_paths)
{
    struct console_route route;

    cr_assert_eq(console_route_parse("/api/v1/instances", &route), STATUS_OK);
    cr_assert_eq(route.noun, CONSOLE_INSTANCES);
    cr_assert_eq(console_route_parse("/api/v1/instances/a-B_9/bill", &route), STATUS_OK);
    cr_assert_eq(route.noun, CONSOLE_BILL);
    cr_assert(bytes_equal_text(route.instance, "a-B_9"));
}

Test(console_route, knows_no_others)
{
    const char *const paths[] = { "", "/usage", "/bill", "/api/v1", "/api/v1/cluster/",
        "/api/v2/cluster", "/API/v1/cluster", "/api/v1/instances/", "/api/v1/instances/a",
        "/api/v1/instances//usage", "/api/v1/instances/a/", "/api/v1/instances/a/usage/",
        "/api/v1/instances/a/../b/usage", "/api/v1/instances/a/api/v1/cluster",
        "/api/v1/instances/<b>/usage", "/api/v1/instances/\xff/usage",
        "/api/v1/instances/aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa/bill",
        "/../console.js", "//", "/console.js/", "/console.password" };
    struct console_route route;
    struct bytes body;
    const char *type;

    for (size_t i = 0; i < ARRAY_COUNT(paths); i++) {
        cr_assert_eq(console_route_parse(paths[i], &route), STATUS_NOT_FOUND, "%s", paths[i]);
        cr_assert_not(console_files_find(paths[i], &type, &body), "%s", paths[i]);
    }
}

Test(console_route, since_is_a_second_to_an_hour)
{
    const char *const bad[] = { "", "0", "0s", "s", "-1", "+1", " 1", "1 ", "1.5m", "1ms", "61m",
        "3601", "2h", "1d", "18446744073709551617", "5124095576030432h" };
    const struct {
        const char *text;
        uint32_t seconds;
    } good[] = { { NULL, 3600 }, { "1", 1 }, { "90s", 90 }, { "60m", 3600 }, { "1h", 3600 } };
    uint32_t seconds = 0;

    for (size_t i = 0; i < ARRAY_COUNT(bad); i++)
        cr_assert_eq(console_route_since(bad[i], &seconds), STATUS_INVALID, "%s", bad[i]);
    for (size_t i = 0; i < ARRAY_COUNT(good); i++) {
        cr_assert_eq(console_route_since(good[i].text, &seconds), STATUS_OK);
        cr_assert_eq(seconds, good[i].seconds);
    }
}

Test(console_route, a_packed_file_is_whole)
{
    char error[JSON_ERROR_BYTES];
    struct json_value *value;
    struct bytes body;
    const char *type;

    cr_assert(console_files_find("/api/v1/openapi.json", &type, &body));
    cr_assert_eq(json_parse(body, &value, error), STATUS_OK, "%s", error);
    cr_assert_not_null(json_get(json_get(value, "paths"), "/instances/{instance}/usage"));
    json_release(value);
}
