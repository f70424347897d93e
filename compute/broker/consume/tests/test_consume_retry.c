/* Goal: a receive tells its shard what the group's settings say of failures, and whether its
 * delivery is renewed, for whom and how long. Method: receives of two groups, as simple and push
 * consumer. */
#include "net/proto/group_defaults.h"

#include <criterion/criterion.h>

#include "compute/broker/consume/renewal.h"
#include "compute/tests/compute_fixture.h"

static struct compute_fixture r;
static struct asked asked;

static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
}

Test(receive_retry, what_a_shard_is_told, .init = open_fixture)
{
    V2(ReceiveMessageRequest) *request = make_receive(&r, "one", "g", 1);
    const struct shard_receive *told = &fake_reads.last_receive;

    ask(&r, &asked, "ReceiveMessage", &request->base);
    cr_assert_eq(told->retry.kind, META_RETRY_LADDER);
    cr_assert_eq(told->retry.attempt_max, 16);
    cr_assert_eq(told->retry.dead_queue, 1, "topic `one` lives in shard 1");
    cr_assert_eq(told->client, 0, "a simple consumer says itself how long it needs");
    request = make_receive(&r, "one", "gfixed", 1);
    request->auto_renew = true;
    request->invisible_duration = NULL;
    ask(&r, &asked, "ReceiveMessage", &request->base);
    cr_assert_eq(told->retry.kind, META_RETRY_FIXED);
    cr_assert_eq(told->retry.fixed_ms, 7000);
    cr_assert_eq(told->client,
        renewal_receiver(r.node->renewal, (struct instance_id){ 1 }, bytes_from_text("client-1")));
    cr_assert_eq(told->invisible_ms, 60000);
    cr_assert_eq(told->renew_ms_max, 3 * 3600 * 1000);
    compute_fixture_close(&r);
}

/* Who acknowledges at any node keeps what it works on when the node that gave it is gone. */
Test(receive_retry, for_whom_it_is_renewed, .init = open_fixture)
{
    static const struct {
        const char *language;
        V2(AddressScheme) scheme; /* of what the client was told */
        size_t address_count;
        bool is_anywhere;
    } cases[] = {
        { "CPP", V2_ENUM(ADDRESS_SCHEME__IPv4), 2, true },
        { "CPP", V2_ENUM(ADDRESS_SCHEME__IPv4), 1, false }, /* over TLS */
        { "CPP", V2_ENUM(ADDRESS_SCHEME__DOMAIN_NAME), 1, true },
        { "RUST", V2_ENUM(ADDRESS_SCHEME__IPv4), 1, true }, /* which is not where it speaks */
        { "JAVA", V2_ENUM(ADDRESS_SCHEME__DOMAIN_NAME), 1, false },
    };
    const struct instance_id instance = { 1 };
    const struct bytes client_id = BYTES_LITERAL("client-1");
    V2(Address) address = V2_INIT(ADDRESS), *addresses[] = { &address, &address };
    V2(Endpoints) endpoints = V2_INIT(ENDPOINTS);
    V2(Broker) broker = V2_INIT(BROKER);

    endpoints.addresses = addresses;
    broker.endpoints = &endpoints;
    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        const struct caller caller = { .language = cases[i].language };
        V2(ReceiveMessageRequest) *request = make_receive(&r, "one", "g", 1);

        endpoints.scheme = cases[i].scheme;
        endpoints.n_addresses = cases[i].address_count;
        request->message_queue->broker = &broker;
        request->auto_renew = true;
        ask_start(&r, &asked, "ReceiveMessage", &request->base, &caller, 3000);
        ask_wait(&asked);
        cr_assert_eq(fake_reads.last_receive.client,
            cases[i].is_anywhere ? renewal_client(instance, client_id)
                                 : renewal_receiver(r.node->renewal, instance, client_id),
            "case %u", i);
    }
    compute_fixture_close(&r);
}

Test(receive_retry, renewal_in_all)
{
    struct view_group group = { 0 };

    cr_assert_eq(group_renew_ms(group.max_renew_ms), 10800000);
    group.max_renew_ms = 900000; /* what earlier versions wrote when nobody said anything */
    cr_assert_eq(group_renew_ms(group.max_renew_ms), 10800000);
    group.max_renew_ms = 5;
    cr_assert_eq(group_renew_ms(group.max_renew_ms), 5);
}

static uint64_t renewed_for(const struct caller *caller)
{
    V2(ReceiveMessageRequest) *request = make_receive(&r, "one", "g", 1);

    request->auto_renew = true;
    ask_start(&r, &asked, "ReceiveMessage", &request->base, caller, 3000);
    ask_wait(&asked);
    return fake_reads.last_receive.client;
}

/* In an elastic cluster Node.js is told its access point only, which may lead to any node. Java is
 * told the nodes themselves. */
Test(receive_retry, who_knows_only_the_access_point_is_renewed_anywhere, .init = open_fixture)
{
    static const struct caller node_js = { .language = "NODE_JS" }, java = { .language = "JAVA" };
    const struct instance_id instance = { 1 };
    const struct bytes id = BYTES_LITERAL("client-1");

    cr_expect_eq(renewed_for(&node_js), renewal_receiver(r.node->renewal, instance, id));
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_CLUSTER,
        .cluster = { .format = FORMAT_LAST, .provisioner = POOL_PROCESS } });
    compute_fixture_run_ms(&r, 50);
    cr_expect_eq(renewed_for(&node_js), renewal_client(instance, id));
    cr_expect_eq(renewed_for(&java), renewal_receiver(r.node->renewal, instance, id));
    compute_fixture_close(&r);
}
