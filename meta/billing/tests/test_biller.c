/* Goal: the leader takes a report once, and none that was meant for another leader; it leaves a low
 * disk alone. Method: a metadata node with the test as its compute node. */
#include "meta/billing/ledger.h"
#include "meta/tests/meta_room.h"
#include "meta/voter_private.h"

static struct meta_room room;
static struct stub_meta_call call;
static uint8_t result[4096];
static bool is_done;

static void on_done(struct stub_meta_call *done)
{
    if (done->status == STATUS_OK && done->result.size_bytes > 0)
        memcpy(result, done->result.base, done->result.size_bytes);
    is_done = true;
}

/* `request` is empty afterwards. */
static struct reader ask(uint16_t method, struct bill_buffer *request)
{
    is_done = false;
    call = (struct stub_meta_call){ .method = method,
        .payload = bill_buffer_bytes(request),
        .deadline_ns = env_now_ns(room.client_env) + META_ROOM_WAIT_NS / 2,
        .done = on_done };
    stub_meta_call(room.stub, &call);
    cr_assert(meta_room_wait(&room, &is_done));
    cr_assert_eq(call.status, STATUS_OK);
    bill_buffer_free(request);
    return (struct reader){ bytes_make(result, call.result.size_bytes) };
}

static struct bill_order report(uint64_t term, uint64_t number, uint64_t outbound_bytes)
{
    struct bill_buffer request = { .mem = room.client_env->mem };
    struct bill_report head = { .term = term, .number = number };
    struct bill_tally tally = { 1, 0, outbound_bytes };
    struct uuid uuid = meta_room_uuid(33);
    struct bill_order order;

    memcpy(head.node, uuid.bytes, sizeof(head.node));
    BILL_PUT(&request, BILL_REPORT, head);
    BILL_PUT(&request, BILL_OUTBOUND, tally);
    struct reader in = ask(META_METER, &request);
    cr_assert_eq(BILL_TAKE(&in, BILL_ORDER, order), STATUS_OK);
    return order;
}

/* Renewals of two nodes give the leader its time. */
static void pass_s(uint64_t seconds)
{
    for (uint64_t i = 0; i < 4 * seconds; i++) {
        call = (struct stub_meta_call){ .method = META_RENEW,
            .renew = { .node = { meta_room_uuid(i % 2 == 0 ? 33 : 34), 1 },
                .state = META_NODE_ACTIVE,
                .wall_ms = 1,
                .format = FORMAT_LAST },
            .deadline_ns = env_now_ns(room.client_env) + 200000000u,
            .done = on_done };
        stub_meta_call(room.stub, &call);
        env_sim_run_until(room.world, env_sim_now_ns(room.world) + 250000000u);
        cr_assert(call.status == STATUS_OK && call.renew_result.is_known);
    }
}

static void begin(void)
{
    static struct meta_room_answer answer;
    struct meta_command commands[] = { meta_room_node(META_NODE_REGISTER, META_ROLE_COMPUTE, 33, 0),
        meta_room_node(META_NODE_REGISTER, META_ROLE_COMPUTE, 34, 0),
        meta_room_node(META_NODE_ACTIVATE, META_ROLE_COMPUTE, 33, 1),
        meta_room_node(META_NODE_ACTIVATE, META_ROLE_COMPUTE, 34, 1),
        meta_room_instance("default", 1) };

    commands[1].row.node.name = BYTES_LITERAL("second");
    meta_room_init(&room, 1);
    room.config.bill_speed = 600;
    cr_assert(meta_room_start(&room));
    for (size_t i = 0; i < ARRAY_COUNT(commands); i++) {
        meta_room_command(&room, &commands[i], &answer);
        cr_assert_eq(answer.status, STATUS_OK, "%s", answer.text);
    }
}

static uint64_t open_seq(void)
{
    static struct ledger_account account;
    struct bill_buffer request = { .mem = room.client_env->mem };
    struct bill_keys keys = { LEDGER_ACCOUNT, 0, UINT64_MAX };
    struct bytes row;

    BILL_PUT(&request, BILL_KEYS, keys);
    struct reader in = ask(META_LEDGER, &request);
    cr_assert_eq(BILL_TAKE(&in, BILL_KEYS, keys), STATUS_OK);
    cr_assert_eq(bill_take_text(&in, BILL_ROW_BYTES_MAX, &row), STATUS_OK);
    cr_assert_eq(ledger_account_decode(row, &account), STATUS_OK);
    return account.head.open_seq;
}

Test(biller, the_ledger_does_not_use_up_a_low_disk)
{
    begin();
    (void)report(0, 1, 1);
    pass_s(10);
    env_sim_disk_limit(
        room.node, room.voter->space.total_bytes - room.voter->space.free_bytes + MIB(40));
    pass_s(12);
    uint64_t seq = open_seq();
    pass_s(15);
    cr_assert_eq(open_seq(), seq);
    env_sim_disk_limit(room.node, MIB(1000));
    pass_s(15);
    cr_assert_gt(open_seq(), seq);
    meta_room_close(&room);
    meta_room_deinit(&room);
}

Test(biller, a_report_counts_once)
{
    static struct ledger_hour hour;
    struct bill_keys keys = { LEDGER_HOUR, 0, UINT64_MAX };
    uint64_t outbound_bytes = 0;
    struct bytes row;

    begin();
    uint64_t term = report(0, 1, 1).term;
    pass_s(10);
    cr_assert_neq(report(term, 2, 20).period, 0, "it bills");
    (void)report(term, 2, 20);
    (void)report(term + 1, 3, 300);
    (void)report(term, 4, 4000);
    pass_s(3);
    struct bill_buffer request = { .mem = room.client_env->mem };
    BILL_PUT(&request, BILL_KEYS, keys);
    for (struct reader in = ask(META_LEDGER, &request);
         BILL_TAKE(&in, BILL_KEYS, keys) == STATUS_OK;) {
        cr_assert_eq(bill_take_text(&in, BILL_ROW_BYTES_MAX, &row), STATUS_OK);
        cr_assert_eq(ledger_hour_decode(row, &hour), STATUS_OK);
        outbound_bytes += hour.head.samples.outbound_bytes;
    }
    cr_assert_eq(outbound_bytes, 4020, "%llu", (unsigned long long)outbound_bytes);
    meta_room_close(&room);
    meta_room_deinit(&room);
}
