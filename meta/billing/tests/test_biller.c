/* Goal: the leader takes a report once, and none that was meant for another leader; a change of
 * leader or a deletion loses no usage; many instances neither stall it nor use up its disk. Method:
 * a metadata node with the test as its other nodes. */
#include <sqlite3.h>

#include "base/text.h"
#include "meta/billing/core/ledger.h"
#include "meta/state/store/store.h"
#include "meta/tests/meta_fixture.h"
#include "meta/node/metadata_node_private.h"

static struct meta_fixture fixture;
static struct meta_client_call call;
static uint8_t result[1u << 16];
static bool is_done;
static struct meta_fixture_answer answer;
static struct ledger_account account;
static struct ledger_hour hour;
static struct bill_buffer groups; /* for the next report */
static struct reader asks;        /* of the last one's answer */

static void on_done(struct meta_client_call *done)
{
    if (done->status == STATUS_OK && done->result.size_bytes > 0)
        memcpy(result, done->result.base, done->result.size_bytes);
    is_done = true;
}

/* `request` is empty afterwards. */
static struct reader ask(uint16_t method, struct bill_buffer *request)
{
    is_done = false;
    call = (struct meta_client_call){ .method = method,
        .payload = bill_buffer_bytes(request),
        .deadline_ns = env_now_ns(fixture.client_env) + META_FIXTURE_WAIT_NS / 2,
        .done = on_done };
    meta_client_call(fixture.meta, &call);
    cr_assert(meta_fixture_wait(&fixture, &is_done));
    cr_assert_eq(call.status, STATUS_OK);
    bill_buffer_free(request);
    return (struct reader){ bytes_make(result, call.result.size_bytes) };
}

static struct bill_order report_of(uint8_t node, struct bill_report head)
{
    struct bill_buffer request = { .mem = fixture.client_env->mem };
    struct uuid uuid = meta_fixture_uuid(node);
    struct bill_order order;

    memcpy(head.node, uuid.bytes, sizeof(head.node));
    BILL_PUT(&request, BILL_REPORT, head);
    request.space_bytes = request.used_bytes + groups.used_bytes;
    request.base = (uint8_t *)mem_realloc(request.mem, request.base, request.space_bytes);
    if (groups.used_bytes > 0)
        memcpy(request.base + request.used_bytes, groups.base, groups.used_bytes);
    request.used_bytes = request.space_bytes;
    bill_buffer_free(&groups);
    asks = ask(META_METER, &request);
    cr_assert_eq(BILL_TAKE(&asks, BILL_ORDER, order), STATUS_OK);
    return order;
}

static void tell(enum bill_tag tag, uint64_t id, uint64_t part, uint64_t value)
{
    struct bill_tally tally = { id, part, value };

    BILL_PUT(&groups, tag, tally);
}

static struct bill_order report(uint64_t term, uint64_t number, uint64_t outbound_bytes)
{
    tell(BILL_OUTBOUND, 1, 0, outbound_bytes);
    return report_of(33, (struct bill_report){ .term = term, .number = number });
}

/* As a node that follows its order. */
static struct bill_order follow(uint8_t node, struct bill_order order)
{
    static uint64_t number = 100;

    return report_of(
        node, (struct bill_report){
                  .term = order.term, .period = order.period, .number = ++number, .has_lists = 1 });
}

static struct bill_order order_now(uint8_t node)
{
    return follow(node, (struct bill_order){ 0 });
}

/* Renewals of two nodes give the leader its time. */
static void pass_s(uint64_t seconds)
{
    for (uint64_t i = 0; i < 4 * seconds; i++) {
        call = (struct meta_client_call){ .method = META_RENEW,
            .renew = { .node = { meta_fixture_uuid(i % 2 == 0 ? 33 : 34), 1 },
                .state = META_NODE_ACTIVE,
                .wall_ms = 1,
                .format = FORMAT_LAST },
            .deadline_ns = env_now_ns(fixture.client_env) + 200000000u,
            .done = on_done };
        meta_client_call(fixture.meta, &call);
        env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + 250000000u);
        cr_assert(call.status == STATUS_OK && call.renew_result.is_known);
    }
}

static void command(struct meta_command wanted)
{
    meta_fixture_command(&fixture, &wanted, &answer);
    cr_assert_eq(answer.status, STATUS_OK, "%s", answer.text);
}

/* Compute nodes 33 and 34, storage node 35; instance 1 has shard 1. */
static void begin_at(uint64_t speed)
{
    struct meta_command commands[] = { meta_fixture_node(
                                           META_NODE_REGISTER, META_ROLE_COMPUTE, 33, 0),
        meta_fixture_node(META_NODE_REGISTER, META_ROLE_COMPUTE, 34, 0),
        meta_fixture_node(META_NODE_REGISTER, META_ROLE_STORAGE, 35, 0),
        meta_fixture_node(META_NODE_ACTIVATE, META_ROLE_COMPUTE, 33, 1),
        meta_fixture_node(META_NODE_ACTIVATE, META_ROLE_COMPUTE, 34, 1),
        meta_fixture_instance("default", 1) };

    commands[1].row.node.name = BYTES_LITERAL("second");
    commands[2].row.node.name = BYTES_LITERAL("third");
    meta_fixture_init(&fixture, 1);
    fixture.config.bill_speed = speed;
    fixture.config.create_wait_ms = 1;
    cr_assert(meta_fixture_start(&fixture));
    groups.mem = fixture.client_env->mem;
    for (size_t i = 0; i < ARRAY_COUNT(commands); i++)
        command(commands[i]);
}

static void begin(void)
{
    begin_at(600);
}

static void end(void)
{
    meta_fixture_close(&fixture);
    meta_fixture_deinit(&fixture);
}

static struct bytes row_of(uint64_t kind, uint64_t key)
{
    struct bill_buffer request = { .mem = fixture.client_env->mem };
    struct bill_keys keys = { kind, key, key + 1 };
    struct bytes row;

    BILL_PUT(&request, BILL_KEYS, keys);
    struct reader in = ask(META_LEDGER, &request);
    cr_assert_eq(BILL_TAKE(&in, BILL_KEYS, keys), STATUS_OK, "no row of kind %d", (int)kind);
    cr_assert_eq(bill_take_text(&in, BILL_ROW_BYTES_MAX, &row), STATUS_OK);
    return row;
}

static uint64_t open_seq(void)
{
    cr_assert_eq(ledger_account_decode(row_of(LEDGER_ACCOUNT, 1), &account), STATUS_OK);
    return account.head.open_seq;
}

static const struct rate_samples *samples_of(uint64_t seq)
{
    cr_assert_eq(ledger_hour_decode(row_of(LEDGER_HOUR, ledger_key(1, seq)), &hour), STATUS_OK);
    return &hour.head.samples;
}

/* Gives the shard's owner. */
static uint8_t acquire(uint64_t shard)
{
    for (uint8_t node = 33;; node++) {
        struct meta_command wanted = {
            .type = META_SHARD_ACQUIRE, .shard = { shard }, .owner = { meta_fixture_uuid(node), 1 }
        };

        meta_fixture_command(&fixture, &wanted, &answer);
        if (answer.status == STATUS_OK)
            return node;
        cr_assert_eq(node, 33, "%s", answer.text);
    }
}

/* Until a period has just begun, the first of an hour if so wanted. */
static struct bill_order next_period(bool is_first)
{
    uint64_t before = order_now(33).period, hour_ms = 3600000 / fixture.config.bill_speed;

    for (;; pass_s(1)) {
        struct bill_order order = order_now(33);

        if (before != 0 && order.period != before && (!is_first || order.period % hour_ms == 0))
            return order;
        before = order.period;
    }
}

static void change_leader(void)
{
    meta_fixture_crash(&fixture);
    cr_assert(meta_fixture_start(&fixture));
    while (order_now(33).period == 0)
        pass_s(1);
}

Test(biller, the_ledger_does_not_use_up_a_low_disk)
{
    begin();
    (void)report(0, 1, 1);
    pass_s(10);
    env_sim_disk_limit(
        fixture.node, fixture.voter->disk.total_bytes - fixture.voter->disk.free_bytes + MIB(40));
    pass_s(12);
    uint64_t seq = open_seq();
    pass_s(15);
    cr_assert_eq(open_seq(), seq);
    env_sim_disk_limit(fixture.node, MIB(1000));
    pass_s(15);
    cr_assert_gt(open_seq(), seq);
    end();
}

Test(biller, a_report_counts_once)
{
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
    struct bill_buffer request = { .mem = fixture.client_env->mem };
    BILL_PUT(&request, BILL_KEYS, keys);
    for (struct reader in = ask(META_LEDGER, &request);
         BILL_TAKE(&in, BILL_KEYS, keys) == STATUS_OK;) {
        cr_assert_eq(bill_take_text(&in, BILL_ROW_BYTES_MAX, &row), STATUS_OK);
        cr_assert_eq(ledger_hour_decode(row, &hour), STATUS_OK);
        outbound_bytes += hour.head.samples.outbound_bytes;
    }
    cr_assert_eq(outbound_bytes, 4020, "%llu", (unsigned long long)outbound_bytes);
    end();
}

Test(biller, hours_turn_without_a_compute_node)
{
    begin();
    (void)acquire(1);
    (void)order_now(35);
    pass_s(10);
    uint64_t seq = open_seq();
    for (unsigned i = 0; i < 30 && open_seq() == seq; i++)
        pass_s(1);
    pass_s(4);
    cr_assert_eq(open_seq(), seq + 1);
    cr_assert_eq(account.head.unsettled_seq, seq, "the peak waits for a compute node");
    pass_s(4);
    cr_assert(open_seq() > seq && account.head.unsettled_seq > seq, "but not for ever");
    end();
}

Test(biller, clients_and_storage_outlive_the_leader)
{
    begin_at(4); /* periods of 15 s */
    struct bill_order order = next_period(true);
    tell(BILL_CLIENT, 1, 77, 1);
    (void)follow(33, order);
    tell(BILL_SEGMENT, 1, 1, 5000);
    (void)follow(35, order);
    pass_s(8);
    change_leader();
    const struct rate_samples *samples = samples_of(open_seq());
    cr_assert(samples->clients == 1 && samples->stored_bytes == 5000);
    cr_assert_eq(order_now(33).unsettled_ms, hour.head.start_ms);
    end();
}

Test(biller, network_bytes_outlive_the_leader_and_count_once)
{
    uint64_t sum = 0;

    begin_at(4);
    struct bill_order booked = next_period(false);
    tell(BILL_OUTBOUND, 1, 0, 20);
    (void)follow(33, booked);
    struct bill_order lost = next_period(false);
    tell(BILL_OUTBOUND, 1, 0, 300);
    (void)follow(33, lost);
    change_leader();
    struct bill_order order = order_now(33);
    tell(BILL_RESENT, 1, booked.period, 20);
    tell(BILL_RESENT, 1, lost.period, 300);
    tell(BILL_RESENT, 1, order.period + 15000, 4000); /* it could not be known as booked */
    (void)follow(33, order);
    pass_s(17);
    for (uint64_t seq = open_seq(); seq > 0; seq--)
        sum += samples_of(seq)->outbound_bytes;
    cr_assert_eq(sum, 320, "%llu", (unsigned long long)sum);
    end();
}

static void on_deleted(struct meta_client_call *done)
{
    cr_assert_eq(done->status, STATUS_OK);
    *(bool *)done->context = true;
}

/* Further instances, each with an ended hour that waits for a silent owner. Their accounts are made
 * from the first one's, past the log: there is one voter. */
static void add_closings(uint64_t count)
{
    struct store *ledger = fixture.voter->store;
    char name[16];

    for (uint64_t id = 2; id < 2 + count; id++) {
        (void)text_format(name, sizeof(name), "shop%u", (unsigned)id);
        command(meta_fixture_instance(name, 1));
        (void)acquire(id);
        if (id % 16 == 0)
            pass_s(1);
    }
    pass_s(2);
    uint64_t seq = open_seq();
    (void)samples_of(seq);
    hour.head.end_ms = hour.head.start_ms + 1;
    account.head.open_seq++;
    for (uint64_t id = 2; id < 2 + count; id++) {
        ledger_hour_encode(&groups, &hour);
        cr_assert_eq(
            store_item_put(ledger, LEDGER_HOUR, ledger_key(id, seq), bill_buffer_bytes(&groups)),
            STATUS_OK);
        bill_buffer_free(&groups);
        ledger_account_encode(&groups, &account);
        cr_assert_eq(
            store_item_put(ledger, LEDGER_ACCOUNT, id, bill_buffer_bytes(&groups)), STATUS_OK);
        bill_buffer_free(&groups);
    }
    pass_s(2);
}

static bool is_first_shard_asked(struct bill_ask *out)
{
    while (BILL_TAKE(&asks, BILL_ASK, *out) == STATUS_OK) {
        if (out->shard == 1)
            return true;
    }
    return false;
}

/* The shard's owner says 59 units, 7 in one second, if it answers. Gives the last hour's bill. */
static struct rate_bill delete_instance(bool owner_answers, uint64_t other_count)
{
    bool is_deleted = false;
    struct meta_client_call deletion = { .method = META_COMMAND,
        .command = { .type = META_INSTANCE_DELETE,
            .row = { .table = META_TABLE_INSTANCE,
                .instance = { .id = { 1 }, .name = BYTES_LITERAL("default") } } },
        .done = on_deleted,
        .context = &is_deleted };
    struct rate_bill bill;
    struct bill_ask wanted;

    begin_at(1);
    uint8_t owner = acquire(1);
    struct bill_order order = next_period(false);
    tell(BILL_OUTBOUND, 1, 0, 300);
    (void)follow(owner, order);
    if (other_count > 0)
        add_closings(other_count);
    deletion.deadline_ns = env_now_ns(fixture.client_env) + 10000000000u; /* as tidectl's */
    meta_client_call(fixture.meta, &deletion);
    while (!is_deleted) {
        pass_s(1);
        (void)follow(owner, order);
        if (!owner_answers || !is_first_shard_asked(&wanted))
            continue;
        struct bill_cut cut = { .shard = 1, .epoch = 1, .position = 9, .sent = 59 };
        BILL_PUT(&groups, BILL_CUT, cut);
        tell(BILL_SECOND, wanted.start_second, 0, 7);
        (void)follow(owner, order);
        env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + 300000000u);
        break;
    }
    while (!is_deleted)
        pass_s(1);
    if (other_count == 0)
        change_leader();
    pass_s(other_count == 0 ? 3 : 130); /* what was counted is rated when its turn comes */
    uint64_t seq = open_seq() - 1;
    cr_assert_eq(ledger_bill_decode(row_of(LEDGER_BILL, ledger_key(1, seq)), &bill), STATUS_OK);
    (void)samples_of(seq);
    end();
    return bill;
}

Test(biller, the_last_hour_of_a_deleted_instance_is_billed)
{
    struct rate_bill bill = delete_instance(true, 0);

    cr_assert(bill.usage.sent == 59 && bill.usage.peak == 7);
    cr_assert_eq(hour.head.samples.outbound_bytes, 300);
}

Test(biller, a_silent_shard_does_not_stop_a_deletion)
{
    cr_assert_eq(delete_instance(false, 0).usage.sent, 0);
}

/* They are more than are closed at once. */
Test(biller, the_last_hour_does_not_wait_for_the_hours_of_others)
{
    cr_assert_eq(delete_instance(true, 260).usage.sent, 59);
}

/* ---- many instances -------------------------------------------------------------------------- */

/* Written past the log: there is one voter. */
static void put_accounts(uint64_t first, uint64_t count, struct ledger_head head)
{
    struct store *store = fixture.voter->store;

    account = (struct ledger_account){ .head = head };
    ledger_account_encode(&groups, &account);
    cr_assert_eq(sql_exec(store_database(store), "BEGIN"), STATUS_OK);
    for (uint64_t id = first; id < first + count; id++)
        cr_assert_eq(
            store_item_put(store, LEDGER_ACCOUNT, id, bill_buffer_bytes(&groups)), STATUS_OK);
    cr_assert_eq(sql_exec(store_database(store), "COMMIT"), STATUS_OK);
    bill_buffer_free(&groups);
}

static const struct ledger_head deleted = { .end_ms = INT64_MAX, .is_gone = 1 };

Test(biller, deleted_instances_do_not_shorten_the_history_of_others)
{
    begin();
    pass_s(10);
    put_accounts(2, 300, deleted);
    put_accounts(
        1, 1, (struct ledger_head){ .first_seq = 1, .unsettled_seq = 999, .open_seq = 999 });
    (void)order_now(33);
    pass_s(3);
    cr_assert(open_seq() > 999 && account.head.first_seq == 1);
    end();
}

Test(biller, samples_leave_fixture_for_other_commands)
{
    begin_at(20);
    struct bill_order order = next_period(false);
    put_accounts(2, 4500, deleted);
    for (uint64_t id = 2; id < 4502; id++)
        tell(BILL_OUTBOUND, id, 0, 1);
    uint64_t before = fixture.voter->propose.count;
    (void)follow(33, order);
    pass_s(4);
    uint64_t count = fixture.voter->propose.count - before;
    cr_assert(count >= 4096 && count < 4110, "%llu", (unsigned long long)count);
    end();
}

static uint64_t scan_count;

static int on_statement(unsigned kind, void *context, void *statement, void *text)
{
    (void)kind;
    (void)context;
    (void)statement;
    scan_count +=
        strstr((const char *)text, "FROM shard") != NULL && strchr((const char *)text, '>') != NULL;
    return 0;
}

static int trace(sqlite3 *database, char **error, const struct sqlite3_api_routines *api)
{
    (void)error;
    (void)api;
    return sqlite3_trace_v2(database, SQLITE_TRACE_STMT, on_statement, NULL);
}

Test(biller, hours_that_end_together_scan_the_shards_once)
{
    char name[16];

    sql_process_init();
    cr_assert_eq(sqlite3_auto_extension((void (*)(void))trace), SQLITE_OK);
    begin();
    for (unsigned i = 0; i < 60; i++) {
        (void)text_format(name, sizeof(name), "shop%u", i);
        command(meta_fixture_instance(name, 1));
    }
    (void)next_period(true);
    pass_s(3);
    uint64_t seq = open_seq();
    scan_count = 0;
    pass_s(6);
    cr_assert(open_seq() == seq + 1 && account.head.unsettled_seq == seq + 1);
    cr_assert(scan_count > 0 && scan_count < 10, "%llu", (unsigned long long)scan_count);
    end();
}
