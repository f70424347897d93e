/* Start and stop of a node, its refusals with words, and requests that wait for a shard. */
#include "compute/compute_node.h"

#include <criterion/criterion.h>
#include <stdio.h>

#include "base/text.h"
#include "compute/router/router.h"
#include "compute/tests/compute_fixture.h"

extern const struct config_table compute_config_table;

static struct compute_fixture r;

static void expect_stop(enum status reason, const char *words)
{
    fixture_run(&r.fixture, &r.is_stopped);
    cr_assert_eq(r.stop_reason, reason, "%s", status_name(r.stop_reason));
    cr_assert_not_null(strstr(r.stop_text, words), "%s", r.stop_text);
    compute_fixture_close(&r);
}

static void set(char *to, const char *text)
{
    (void)text_copy(to, CONFIG_TEXT_BYTES_MAX, bytes_from_text(text));
}

Test(compute_node, starts_that_fail)
{
    static const struct {
        const char *listen, *http, *meta, *words;
    } cases[] = {
        { "nonsense", NULL, NULL, "--listen nonsense" },
        { NULL, "nonsense", NULL, "--http nonsense" },
        { NULL, "n1:5557", NULL, "in use by process 77" },
        { NULL, NULL, "nonsense", "--meta nonsense" },
        { NULL, NULL, "a:1,,b:2", "--meta" },
        { NULL, NULL, "", "--meta" },
        { "0.0.0.0:8081", NULL, NULL, "--advertise" },
    };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        compute_fixture_config(&r);
        if (cases[i].listen != NULL)
            set(r.config.listen, cases[i].listen);
        if (cases[i].http != NULL)
            set(r.config.http, cases[i].http);
        if (cases[i].meta != NULL)
            set(r.config.meta, cases[i].meta);
        compute_fixture_make(&r, 1);
        expect_stop(
            cases[i].http != NULL && i == 2 ? STATUS_IN_USE : STATUS_INVALID, cases[i].words);
    }
}

/* What a shard does with the rate is in test_shard_pace.c. */
Test(compute_node, shards_get_the_catch_up_rate_of_the_command_line)
{
    char program[] = "tidemq-compute", flag[] = "--catch-up-rate=123456";
    char *words[] = { program, flag };
    struct config_error error;

    compute_fixture_config(&r);
    cr_assert_eq(config_parse_args(&compute_config_table, &r.config, 2, words, &error), STATUS_OK);
    compute_fixture_open(&r, 1);
    cr_assert_not_null(fake_shard.pace);
    cr_expect_eq(fake_shard.pace->rate, 123456);
    compute_fixture_close(&r);
}

Test(compute_node, refused_by_meta)
{
    compute_fixture_config(&r);
    compute_fixture_make(&r, 1);
    fake_meta.refuses_register = true;
    expect_stop(STATUS_DENIED, "not you");
}

/* Another process with the same certificate: the older one goes. */
Test(compute_node, replaced)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    fake_meta.forgets_node = fake_meta.has_later_life = true;
    expect_stop(STATUS_CONFLICT, "this node's certificate");
}

/* Silent for too long, not replaced: the same life registers again, and what it owns goes on. */
Test(compute_node, forgotten)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    uint64_t incarnation = r.node->self.incarnation;
    fake_meta.forgets_node = true;
    compute_fixture_run_ms(&r, 300);
    fake_meta.forgets_node = false;
    compute_fixture_run_ms(&r, 300);
    cr_assert_geq(fake_meta.register_count, 2);
    cr_assert_eq(r.node->self.incarnation, incarnation);
    cr_assert_eq(send_one(&r, "one", "x"), 0);
    cr_assert(!r.is_stopped);
    compute_fixture_close(&r);
}

/* Who asks for no credentials is there for this machine alone. */
Test(compute_node, insecure_is_for_loopback)
{
    static const char *const listens[] = { "n1:8081", "0.0.0.0:8081", "[::]:8081" };

    for (unsigned i = 0; i < ARRAY_COUNT(listens); i++) {
        compute_fixture_config(&r);
        r.config.insecure = true;
        set(r.config.listen, listens[i]);
        set(r.config.advertise, "n1:8081");
        compute_fixture_make(&r, 1);
        cr_assert_null(r.node->port, "it listened for a moment");
        expect_stop(STATUS_INVALID, "--insecure");
    }
}

Test(compute_node, meta_comes_later)
{
    compute_fixture_config(&r);
    compute_fixture_make(&r, 1);
    fake_meta.is_silent = true;
    compute_fixture_run_ms(&r, 20000);
    cr_assert(!r.node->self.is_registered);
    fake_meta.is_silent = false;
    compute_fixture_run_ms(&r, 6000);
    cr_assert(r.node->self.is_registered);
    cr_assert_str_eq(r.node->self.advertise, "n1:8081");
    fake_meta.is_silent = true; /* a silent meta stops nothing here */
    compute_fixture_run_ms(&r, 30000);
    compute_fixture_connect(&r, NULL);
    cr_assert_eq(send_one(&r, "one", "x"), 0);
    compute_fixture_close(&r);
}

/* Other nodes have to reach it: an address that is none needs another to be told. */
Test(compute_node, rpc_advertise)
{
    compute_fixture_config(&r);
    set(r.config.rpc, "0.0.0.0:9721");
    compute_fixture_make(&r, 1);
    expect_stop(STATUS_INVALID, "--rpc-advertise");
    compute_fixture_config(&r);
    set(r.config.rpc_advertise, "tide-1.internal:9721");
    compute_fixture_open(&r, 1);
    cr_assert_str_eq(r.node->self.rpc, "tide-1.internal:9721");
    compute_fixture_close(&r);
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    cr_assert_str_eq(r.node->self.rpc, "n1:9721");
    compute_fixture_close(&r);
}

Test(compute_node, advertise)
{
    compute_fixture_config(&r);
    set(r.config.advertise, "tide.example:443");
    compute_fixture_open(&r, 1);
    cr_assert_str_eq(r.node->self.advertise, "tide.example:443");
    compute_fixture_close(&r);
}

/* ---- waits ----------------------------------------------------------------------------------- */

static unsigned woken;
static bool is_inside;

static void on_wait(struct router_wait *wait)
{
    cr_assert(!is_inside);
    woken++;
    if (wait->context != NULL && wait->status == STATUS_OK) /* waits again, as a send would */
        router_wait_start(r.node->router, wait);
}

Test(compute_node, waits)
{
    struct router_wait waits[4];

    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    woken = 0;
    for (unsigned i = 0; i < 4; i++) {
        waits[i] = (struct router_wait){ .done = on_wait, .context = i == 3 ? &r : NULL };
        waits[i].until_ns = env_now_ns(r.fixture.env) + (i + 1) * UINT64_C(100000000);
        is_inside = true;
        router_wait_start(r.node->router, &waits[i]);
        is_inside = false;
    }
    compute_fixture_run_ms(&r, 150);
    cr_assert_eq(woken, 1);
    cr_assert_eq(waits[0].status, STATUS_TIMEOUT);
    router_wait_cancel(&waits[1]);
    compute_node_shard_serving(r.node);
    cr_assert_eq(woken, 3);
    cr_assert_eq(waits[2].status, STATUS_OK);
    compute_fixture_run_ms(&r, 300); /* the one that waits again runs into its time */
    cr_assert_eq(woken, 4);
    waits[0].until_ns = env_now_ns(r.fixture.env) + UINT64_C(100000000000);
    router_wait_start(r.node->router, &waits[0]);
    compute_node_stop(r.node);
    compute_fixture_run_ms(&r, 1);
    cr_assert_eq(woken, 5);
    cr_assert_eq(waits[0].status, STATUS_CANCELLED);
    compute_fixture_close(&r);
}
