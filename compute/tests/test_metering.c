/* Goal: a node tells its shards the rules, answers asks for the shards that it serves, and counts
 * what it answers to clients outside the internal networks. Method: the test leads. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "compute/tests/compute_room.h"
#include "net/proto/bill.h"

static uint64_t outbound_bytes, cut_count;

static struct bytes on_meter(struct bytes payload)
{
    /* Term 1, again in 100 ms; shard 11 from 5 on, and one that there is not. */
    static const uint8_t answer[] = { BILL_ORDER, 3, 1, 0, 100, BILL_ASK, 2, 11, 5, BILL_ASK, 1,
        99 };
    struct reader in = { payload };
    struct bill_report report;
    struct bill_tally tally;
    struct bill_cut cut;

    cr_assert_eq(BILL_TAKE(&in, BILL_REPORT, report), STATUS_OK);
    while (BILL_TAKE(&in, BILL_OUTBOUND, tally) == STATUS_OK)
        outbound_bytes += tally.id == 1 ? tally.value : 0;
    for (; BILL_TAKE(&in, BILL_CUT, cut) == STATUS_OK; cut_count++)
        cr_assert(cut.shard == 11 && cut.position == 6);
    cr_assert_eq(reader_left(&in), 0);
    return bytes_make(answer, sizeof(answer));
}

static void run(const char *internal)
{
    static struct compute_room r;
    struct meta_row cluster = { .table = META_TABLE_CLUSTER, .cluster = { .format = BILL_FORMAT } };

    compute_room_config(&r);
    (void)text_copy(
        r.config.internal_networks, sizeof(r.config.internal_networks), bytes_from_text(internal));
    compute_room_open(&r, 1);
    fake_meta.on_meter = on_meter;
    fake_meta_put(&cluster);
    compute_room_run_ms(&r, 1500);
    (void)send_one(&r, "orders", "x");
    compute_room_run_ms(&r, 1500);
    cr_assert_eq(fake_shard.unit_bytes, CAPACITY_UNIT_BYTES);
    cr_assert_gt(cut_count, 0);
    compute_room_close(&r);
}

Test(metering, a_client_outside)
{
    run("none");
    cr_assert(outbound_bytes > 0 && outbound_bytes < 1000, "one answer, told once");
}

Test(metering, a_bad_list_of_networks_stops_the_start)
{
    static struct compute_room r;

    compute_room_config(&r);
    (void)text_copy(r.config.internal_networks, sizeof(r.config.internal_networks),
        BYTES_LITERAL("10.0.0.0/33"));
    compute_room_make(&r, 1);
    compute_room_run_ms(&r, 1000);
    cr_assert(r.is_stopped && r.stop_reason == STATUS_INVALID);
    cr_assert_not_null(strstr(r.stop_text, "--internal-networks"));
    compute_room_close(&r);
}
