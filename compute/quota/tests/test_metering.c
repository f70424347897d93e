/* Goal: a node tells its shards the rules, answers asks for the shards that it serves, and counts
 * what it answers to clients outside the internal networks. Method: the test leads. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "compute/tests/compute_fixture.h"
#include "net/proto/bill.h"

static struct compute_fixture fixture;
static struct bill_order order = { .term = 1, .period = 60000, .again_ms = 100 };
static uint64_t outbound_bytes, resent_bytes, cut_count, client_count;

static struct bytes on_meter(struct bytes payload)
{
    /* Shard 11 from 5 on, and one that there is not. */
    static const struct bill_ask asks[] = { { .shard = 11, .from = 5 }, { .shard = 99 } };
    static uint8_t answer[128];
    struct reader in = { payload };
    struct bill_report report;
    struct bill_tally tally;
    struct bill_cut cut;
    struct mem mem;

    cr_assert_eq(BILL_TAKE(&in, BILL_REPORT, report), STATUS_OK);
    while (BILL_TAKE(&in, BILL_RESENT, tally) == STATUS_OK) {
        cr_assert(tally.id == 1 && tally.part == 60000 && report.term == order.term);
        resent_bytes += tally.value;
    }
    while (BILL_TAKE(&in, BILL_OUTBOUND, tally) == STATUS_OK)
        outbound_bytes += tally.id == 1 ? tally.value : 0;
    for (client_count = 0; BILL_TAKE(&in, BILL_CLIENT, tally) == STATUS_OK;)
        client_count++;
    for (; BILL_TAKE(&in, BILL_CUT, cut) == STATUS_OK; cut_count++)
        cr_assert(cut.shard == 11 && cut.position == 6);
    cr_assert_eq(reader_left(&in), 0);
    mem_init(&mem, 0);
    struct bill_buffer out = { .mem = &mem };
    BILL_PUT(&out, BILL_ORDER, order);
    BILL_PUT(&out, BILL_ASK, asks[0]);
    BILL_PUT(&out, BILL_ASK, asks[1]);
    struct bytes copy = bytes_make(memcpy(answer, out.base, out.used_bytes), out.used_bytes);
    bill_buffer_free(&out);
    mem_deinit(&mem);
    return copy;
}

/* One answer goes to a client outside. */
static void begin(uint32_t format)
{
    struct meta_row cluster = { .table = META_TABLE_CLUSTER, .cluster = { .format = format } };

    compute_fixture_config(&fixture);
    (void)text_copy(fixture.config.internal_networks, sizeof(fixture.config.internal_networks),
        BYTES_LITERAL("none"));
    compute_fixture_open(&fixture, 1);
    fake_meta.on_meter = on_meter;
    fake_meta_put(&cluster);
    compute_fixture_run_ms(&fixture, 1500);
    (void)send_one(&fixture, "orders", "x");
    compute_fixture_run_ms(&fixture, 1500);
    cr_assert_eq(fake_shard.unit_bytes, CAPACITY_UNIT_BYTES);
    cr_assert_gt(cut_count, 0);
}

static void lead(uint64_t term, uint64_t period)
{
    order.term = term;
    order.period = period;
    compute_fixture_run_ms(&fixture, 500);
}

Test(metering, a_client_outside)
{
    begin(BILL_FORMAT);
    lead(2, 60000);
    cr_assert(outbound_bytes > 0 && outbound_bytes < 1000, "one answer, told once");
    cr_assert_eq(resent_bytes, 0, "not in this format");
    cr_assert_eq(fake_shard.unsettled_second, UINT64_MAX, "nobody would say when seconds may go");
    compute_fixture_close(&fixture);
}

Test(metering, a_new_leader_hears_the_last_two_periods_again)
{
    order.unsettled_ms = 7000;
    begin(BILL_FORMAT_2);
    uint64_t told_bytes = outbound_bytes;
    lead(1, 120000);
    lead(2, 0);
    cr_assert_eq(resent_bytes, 0, "it does not know the time yet");
    lead(2, 180000);
    cr_assert(told_bytes > 0 && resent_bytes == told_bytes);
    lead(3, 180000);
    cr_assert(resent_bytes == told_bytes && outbound_bytes == told_bytes);
    cr_assert_eq(fake_shard.unsettled_second, 7);
    compute_fixture_close(&fixture);
}

static void heartbeat(const char *client_id)
{
    V2(HeartbeatRequest) request = V2_INIT(HEARTBEAT_REQUEST);
    struct asked asked;

    request.client_type = V2_ENUM(CLIENT_TYPE__PRODUCER);
    ask_start(&fixture, &asked, "Heartbeat", &request.base,
        &(struct caller){ .client_id = client_id }, 3000);
    ask_wait(&asked);
    compute_fixture_run_ms(&fixture, 500);
}

Test(metering, a_client_counts_while_its_connection_is_open)
{
    order.wants_lists = 1;
    begin(BILL_FORMAT_2);
    heartbeat("first");
    heartbeat("second");
    cr_assert_eq(client_count, 2);
    compute_fixture_disconnect(&fixture);
    compute_fixture_connect(&fixture, NULL);
    heartbeat("third");
    cr_assert_eq(client_count, 1);
    heartbeat("first");
    cr_assert_eq(client_count, 2);
    compute_fixture_close(&fixture);
}

Test(metering, a_bad_list_of_networks_stops_the_start)
{
    static struct compute_fixture r;

    compute_fixture_config(&r);
    (void)text_copy(r.config.internal_networks, sizeof(r.config.internal_networks),
        BYTES_LITERAL("10.0.0.0/33"));
    compute_fixture_make(&r, 1);
    compute_fixture_run_ms(&r, 1000);
    cr_assert(r.is_stopped && r.stop_reason == STATUS_INVALID);
    cr_assert_not_null(strstr(r.stop_text, "--internal-networks"));
    compute_fixture_close(&r);
}
