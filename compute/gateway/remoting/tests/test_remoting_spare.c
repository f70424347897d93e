/* Goal: only the instance's setting decides whether routes name a spare broker, and tools count
 * nothing twice. Method: requests to one node, before and after a second one joins. */
#include "compute/gateway/remoting/admin/remoting_spare.h"
#include "compute/gateway/remoting/tests/classic_fixture.h"

#define SPARE_AT_HOME "{\"0\":\"n1:8081\"},\"brokerName\":\"default-spare\""

TestSuite(remoting_spare, .init = classic_begin, .fini = classic_end);

static void set_spare(enum meta_spare spare)
{
    compute_fixture_format(FORMAT_CLIENTS);
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_INSTANCE,
        .instance = { .id = { 1 },
            .name = BYTES_LITERAL("default"),
            .shard_count = 4,
            .replicas = 1,
            .ack_quorum = 1,
            .spare_broker = (uint8_t)spare } });
}

static bool names(int code, const char *text)
{
    cr_assert_eq(classic_call(classic_about(code, "AK", "orders")), 0);
    return classic_has(&classic.heard, text);
}

static bool has_statistic(const char *name, const char *key)
{
    return classic_call((struct classic_request){ .code = 315,
               .access_key = "BOSS",
               .fields = { "statsKey", key, "statsName", name } }) == 0;
}

Test(remoting_spare, the_setting_decides)
{
    set_spare(META_SPARE_ON);
    cr_expect(names(105, SPARE_AT_HOME) && names(106, SPARE_AT_HOME));
    compute_fixture_second(&classic.r);
    compute_fixture_run_ms(&classic.r, 200);
    cr_expect(names(105, "n1:8081") && names(105, "n3:8081"));
    set_spare(META_SPARE_OFF);
    cr_expect_not(names(105, "spare") || names(106, "spare"));
    set_spare(META_SPARE_ON);
    (void)text_copy(classic.r.config.remoting_advertise,
        sizeof(classic.r.config.remoting_advertise), BYTES_LITERAL("lb:1"));
    cr_expect_not(names(105, "spare") || names(106, "spare"));
}

Test(remoting_spare, at_one_address_the_second_request_is_the_spares)
{
    set_spare(META_SPARE_ON);
    for (unsigned i = 0; i < 5; i++) {
        cr_expect_eq(has_statistic("TOPIC_PUT_NUMS", "orders"), i % 2 == 0);
        cr_expect_eq(has_statistic("TOPIC_PUT_SIZE", "orders"), i % 2 == 0);
        cr_expect(has_statistic("TOPIC_PUT_NUMS", "reads"), "a read-only topic has no spare");
    }
    compute_fixture_run_ms(&classic.r, REMOTING_SPARE_PAIR_MS);
    cr_expect(has_statistic("TOPIC_PUT_NUMS", "orders"), "a single request is forgotten");
    set_spare(META_SPARE_OFF);
    cr_expect(has_statistic("TOPIC_PUT_NUMS", "orders"));
}
