/* Goal: an address pays for the time that its requests take on the loop. Method: a console at a
 * simulated metadata node. The test is its port, and lets the clock run while it is answered. */
#include "meta/console/console_private.h"
#include "meta/console/tests/port_fixture.h"
#include "meta/tests/meta_fixture.h"
#include "net/proto/access_rule.h"

#define PASSWORD "sixteen bytes or more"

static struct meta_fixture fixture;
static struct console console;
static uint64_t clock_ns, answer_ms;

static void let_time_pass(void)
{
    clock_ns += answer_ms * 1000000u;
}

static uint64_t read_clock(struct env *env)
{
    (void)env;
    return clock_ns;
}

/* How many requests are served before the first is refused. */
static unsigned ask_until_refused(const char *peer, uint64_t each_ms)
{
    unsigned count = 0;

    answer_ms = each_ms;
    port_fixture.on_answer = let_time_pass;
    for (port_fixture.code = CONSOLE_OK; port_fixture.code == CONSOLE_OK && count < 2000;
        count += port_fixture.code == CONSOLE_OK) {
        struct http_admin_request request = { .method = "GET",
            .path = "/api/v1/instances",
            .user = "@operator",
            .password = PASSWORD,
            .is_secure = true };

        memcpy(request.peer, peer, strlen(peer) + 1);
        console_on_request(&console, &request);
    }
    cr_expect_eq(port_fixture.code, CONSOLE_TOO_MANY);
    return count;
}

Test(console, slow_answers_are_charged_to_who_asked)
{
    meta_fixture_init(&fixture, 1);
    cr_assert(meta_fixture_start(&fixture));
    struct env_ops ops = *fixture.env->ops;
    struct env env = *fixture.env;

    ops.now_ns = read_clock;
    env.ops = &ops;
    console.env = &env;
    console.voter = fixture.voter;
    console.config = &fixture.config;
    arena_init(&console.arena, env.mem, 1u << 20);
    cr_assert(console_set_password(&console, BYTES_LITERAL(PASSWORD)));
    unsigned count = ask_until_refused("192.0.2.1", 100);
    cr_expect(count >= 30 && count <= 32, "a minute of debt, two seconds for each: %u", count);
    cr_expect_eq(ask_until_refused("192.0.2.2", 0), CONSOLE_DEBT_MS_MAX / CONSOLE_REQUEST_MS);
    arena_deinit(&console.arena);
    meta_fixture_deinit(&fixture);
}

static unsigned ask_as_user(const char *path, const char *peer)
{
    struct http_admin_request request = {
        .method = "GET", .path = path, .user = "AK", .password = PASSWORD, .is_secure = true
    };

    memcpy(request.peer, peer, strlen(peer) + 1);
    console_on_request(&console, &request);
    return port_fixture.code;
}

Test(console, an_instances_figures_need_get_on_all_topics)
{
    static struct meta_fixture_answer answer;
    struct access_rule rule = { .actions = ACCESS_GET, .pattern = BYTES_LITERAL("*") };
    struct meta_command instance = meta_fixture_instance("shop", 1);
    struct meta_command user = meta_fixture_user(1, "AK");
    uint8_t encoded[ACCESS_RULE_BYTES_MAX];
    struct networks networks;

    meta_fixture_init(&fixture, 1);
    cr_assert(meta_fixture_start(&fixture));
    cr_assert_eq(access_networks_parse("192.0.2.0/24", &networks, &rule.networks), STATUS_OK);
    user.row.user.secret_key = BYTES_LITERAL(PASSWORD);
    user.row.user.rules = bytes_make(encoded, access_rule_encode(&rule, encoded));
    user.row.user.is_restricted = true;
    meta_fixture_command(&fixture, &instance, &answer);
    meta_fixture_command(&fixture, &user, &answer);
    cr_assert_eq(answer.status, STATUS_OK, "%s", answer.text);
    console.env = fixture.env;
    console.voter = fixture.voter;
    console.config = &fixture.config;
    arena_init(&console.arena, fixture.env->mem, 1u << 20);
    cr_expect_eq(ask_as_user("/api/v1/instances/shop/capacity", "192.0.2.1"), CONSOLE_OK);
    cr_expect_eq(ask_as_user("/api/v1/instances/shop/capacity", "10.0.0.1"), CONSOLE_FORBIDDEN);
    cr_expect_eq(ask_as_user("/api/v1/instances/shop/usage", "10.0.0.1"), CONSOLE_FORBIDDEN);
    cr_expect_eq(ask_as_user("/api/v1/instances/shop/bill", "10.0.0.1"), CONSOLE_FORBIDDEN);
    cr_expect_eq(ask_as_user("/api/v1/instances", "10.0.0.1"), CONSOLE_OK);
    arena_deinit(&console.arena);
    meta_fixture_deinit(&fixture);
}
