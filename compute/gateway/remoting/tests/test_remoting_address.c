/* Goal: the store host follows the advertised names, also while they change or do not resolve.
 * Method: a node whose resolver the test controls, and the id that a send returns. */
#include "compute/gateway/remoting/remoting_address.h"
#include "compute/gateway/remoting/tests/classic_fixture.h"

static struct env_ops hooked;
static struct env_ipv4_list of_balancer, of_node;

static void resolve(
    struct env *env, struct env_req *req, const char *host, struct env_ipv4_list *out)
{
    *out = strcmp(host, "lb") == 0 ? of_balancer : of_node;
    env->ops->defer(env, req);
}

static void begin(void)
{
    compute_fixture_config(&classic.r);
    (void)text_copy(classic.r.config.remoting_advertise,
        sizeof(classic.r.config.remoting_advertise), BYTES_LITERAL("lb:256"));
    classic_open();
    hooked = *classic.r.fixture.env->ops;
    hooked.resolve = resolve;
    classic.r.fixture.env->ops = &hooked;
    cr_assert_eq(classic_call(classic_about(105, "AK", "orders")), 0);
}

TestSuite(remoting_address, .init = begin, .fini = classic_end);

/* Returns the address and the port in a message id, after the next lookups. */
static const char *next_store_host(void)
{
    const struct classic_request send = {
        .code = 310, .access_key = "AK", .fields = { "b", "orders", "e", "0" }, .body = "x"
    };

    compute_fixture_run_ms(&classic.r, REMOTING_ADDRESS_REFRESH_MS + 100);
    cr_assert_eq(classic_call(send), 0, "%s", classic.heard.remark);
    (void)classic_field(&classic.heard, "msgId", classic.field);
    classic.field[16] = 0;
    return classic.field;
}

Test(remoting_address, it_follows_the_balancers_name)
{
    of_node = (struct env_ipv4_list){ { 0x0A000009 }, 1 };
    cr_expect_str_eq(next_store_host(), "0A00000900001F91", "the node stands in");
    of_balancer = (struct env_ipv4_list){ { 0xC0000201, 0xC0000202 }, 2 };
    cr_expect_str_eq(next_store_host(), "C000020100000100");
    of_balancer = (struct env_ipv4_list){ { 0xC0000202, 0xC0000201 }, 2 };
    cr_expect_str_eq(next_store_host(), "C000020100000100", "a rotation changes nothing");
    of_balancer.count = 0;
    cr_expect_str_eq(next_store_host(), "C000020100000100", "a failure changes nothing");
    of_balancer.count = 1;
    cr_expect_str_eq(next_store_host(), "C000020200000100");
}

Test(remoting_address, a_name_at_loopback_comes_last)
{
    of_balancer = (struct env_ipv4_list){ { 0x7F000101 }, 1 };
    cr_expect_str_eq(next_store_host(), "7F00010100000100");
    of_node = (struct env_ipv4_list){ { 0x0A000009 }, 1 };
    cr_expect_str_eq(next_store_host(), "0A00000900001F91");
}
