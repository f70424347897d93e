/* Goal: hours turn, take samples and close once; clocks that jump and prices that change touch no
 * closed hour; the ledger is bounded, hashed, and absent from a state that has no row of it.
 * Method: commands with the times that the test likes. */
#include "meta/billing/core/ledger.h"
#include "meta/state/store/store.h"
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"

#define HOUR_MS UINT64_C(3600000)
#define T0      (500000 * HOUR_MS)

static struct fsm_fixture fixture;
static struct fsm_heard heard;
static struct bill_buffer groups;
static struct arena arena;
static struct ledger_hour hour;
static uint64_t now_ms;

static enum status apply(struct meta_command command)
{
    command.time_ms = now_ms;
    command.payload = bill_buffer_bytes(&groups);
    enum status status = fsm_fixture_apply(&fixture, &command, &heard);
    bill_buffer_free(&groups);
    return status;
}

static enum status turn(uint64_t at_ms)
{
    struct bill_turn head = { 1, HOUR_MS, 3 };

    now_ms = at_ms;
    BILL_PUT(&groups, BILL_TURN, head);
    return apply((struct meta_command){ .type = META_BILL_TURN });
}

static enum status close_part(struct bill_close head, struct bill_cut cut)
{
    BILL_PUT(&groups, BILL_CLOSE, head);
    BILL_PUT(&groups, BILL_CUT, cut);
    return apply((struct meta_command){ .type = META_BILL_CLOSE });
}

static enum status close_hour(uint64_t seq)
{
    return close_part(
        (struct bill_close){ 1, seq, 0, 1, 0 }, (struct bill_cut){ 1, 1, seq, 10 * seq, 0, 0, 0 });
}

/* Empty: there is none. */
static struct bytes row_of(uint64_t kind, uint64_t seq)
{
    struct bytes row;

    return store_item_get(fixture.store, &arena, kind, ledger_key(1, seq), &row) == STATUS_OK
               ? row
               : BYTES_NONE;
}

static const struct ledger_hour *hour_of(uint64_t seq)
{
    cr_assert_eq(ledger_hour_decode(row_of(LEDGER_HOUR, seq), &hour), STATUS_OK);
    return &hour;
}

static void begin(void)
{
    struct meta_command instance = meta_fixture_instance("default", 1);

    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, BILL_FORMAT);
    groups.mem = fixture.env->mem;
    arena_init(&arena, fixture.env->mem, 1u << 20);
    instance.row.instance.replicas = instance.row.instance.ack_quorum = 1;
    now_ms = T0;
    cr_assert_eq(apply(instance), STATUS_OK, "%s", heard.text);
}

static void end(void)
{
    arena_deinit(&arena);
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

TestSuite(fsm_bill, .init = begin, .fini = end);

static void reserve(uint32_t tps)
{
    struct meta_command update = { .type = META_INSTANCE_UPDATE,
        .row = { .table = META_TABLE_INSTANCE,
            .instance = { .name = BYTES_LITERAL("default"),
                .capacity = { .mode = CAPACITY_RESERVED, .reserved = tps } } } };

    cr_assert_eq(apply(update), STATUS_OK, "%s", heard.text);
}

static void sample(struct bill_sample head)
{
    BILL_PUT(&groups, BILL_SAMPLE, head);
    cr_assert_eq(apply((struct meta_command){ .type = META_BILL_SAMPLE }), STATUS_OK);
}

Test(fsm_bill, samples)
{
    cr_assert_eq(turn(T0 + 5), STATUS_OK);
    cr_assert_eq(store_changes(fixture.store)->row_count, 0, "no watcher hears of it");
    reserve(9000);
    reserve(5000);
    struct meta_command topic = meta_fixture_topic(1, "orders", 1);
    topic.row.topic.type = META_TOPIC_NORMAL;
    topic.row.topic.permission = META_PERM_READ_WRITE;
    cr_assert_eq(apply(topic), STATUS_OK, "%s", heard.text);
    struct meta_command group = meta_fixture_group(1, "g");
    group.row.group.max_attempts = 3;
    group.row.group.max_renew_ms = 900000;
    cr_assert_eq(apply(group), STATUS_OK, "%s", heard.text);
    sample((struct bill_sample){ 1, 7, 100, 5800, T0 });
    sample((struct bill_sample){ 1, 3, 100, 9999, T0 + 20 * 60000 }); /* B7, B8 */
    cr_assert_eq(turn(T0 + HOUR_MS - 1), STATUS_CONFLICT);
    now_ms = T0 + HOUR_MS;
    reserve(20000); /* after the hour's end, before its turn */
    cr_assert_eq(turn(T0 + HOUR_MS), STATUS_OK);
    const struct rate_samples first = { 9000, 2, 7, 200, 5800 }, second = { 20000, 2, 0, 0, 0 };
    cr_assert_arr_eq(&hour_of(1)->head.samples, &first, sizeof(first));
    cr_assert_arr_eq(&hour_of(2)->head.samples, &second, sizeof(second));
}

Test(fsm_bill, clocks_jump_and_a_closed_hour_stays)
{
    cr_assert_eq(turn(T0 + 5), STATUS_OK);
    cr_assert_eq(close_hour(1), STATUS_CONFLICT, "it is open");
    cr_assert_eq(turn(T0 + 1000 * HOUR_MS + 5), STATUS_OK);
    cr_assert_eq(hour_of(2)->head.start_ms, T0 + 1000 * HOUR_MS, "none for the time between");
    cr_assert_eq(close_hour(1), STATUS_OK);
    struct bytes basis = row_of(LEDGER_HOUR, 1), lines = row_of(LEDGER_BILL, 1);
    cr_assert_eq(close_hour(1), STATUS_CONFLICT);
    now_ms = T0 + 60000;
    cr_assert_eq(apply((struct meta_command){ .type = META_CLUSTER_TIME }), STATUS_OK);
    cr_assert_eq(turn(now_ms), STATUS_OK, "set back: the open hour ends");
    cr_assert_eq(hour_of(3)->head.start_ms, T0);
    sample((struct bill_sample){ 1, 7, 100, 5800, T0 });
    cr_assert_eq(close_hour(2), STATUS_OK);
    cr_assert(
        bytes_equal(basis, row_of(LEDGER_HOUR, 1)) && bytes_equal(lines, row_of(LEDGER_BILL, 1)));
}

Test(fsm_bill, a_new_leader_begins_the_parts_anew)
{
    cr_assert(turn(T0) == STATUS_OK && turn(T0 + HOUR_MS) == STATUS_OK);
    for (uint64_t shard = 1; shard <= 2; shard++)
        cr_assert_eq(close_part((struct bill_close){ 1, 1, 0, 0, 0 },
                         (struct bill_cut){ .shard = shard, .position = 1 }),
            STATUS_OK);
    cr_assert_eq(
        close_part((struct bill_close){ 1, 1, 2, 1, 0 }, (struct bill_cut){ 0 }), STATUS_CONFLICT);
    cr_assert_eq(close_part((struct bill_close){ 1, 1, 1, 1, 0 },
                     (struct bill_cut){ .shard = 3, .position = 1 }),
        STATUS_OK);
    cr_assert(hour_of(1)->range_count == 2 && hour.ranges[0].shard == 2);
}

static void delete_instance(void)
{
    struct meta_row row;

    cr_assert_eq(store_get(fixture.store, &arena, META_TABLE_INSTANCE, 1, 0, &row), STATUS_OK);
    row.deleted = true;
    cr_assert(store_begin(fixture.store) == STATUS_OK &&
              store_put(fixture.store, &row) == STATUS_OK &&
              store_commit(fixture.store, ++fixture.index, 1) == STATUS_OK);
}

Test(fsm_bill, from_format_8_on_the_open_hour_takes_cuts_for_a_deletion)
{
    const struct bill_close early = { 1, 1, 0, 0, 7 }, last = { 1, 1, 0, 1, 0 };
    const struct bill_cut cut = { .shard = 1, .position = 9, .sent = 59 };
    struct rate_bill bill;

    cr_assert_eq(turn(T0), STATUS_OK);
    cr_assert_eq(close_part(early, cut), STATUS_CONFLICT);
    fsm_fixture_raise(&fixture, BILL_FORMAT_2);
    cr_assert_eq(close_part(last, cut), STATUS_CONFLICT, "it is open");
    cr_assert_eq(close_part(early, cut), STATUS_OK);
    delete_instance();
    cr_assert_eq(turn(T0 + 1), STATUS_OK);
    BILL_PUT(&groups, BILL_CLOSE, last);
    cr_assert_eq(apply((struct meta_command){ .type = META_BILL_CLOSE }), STATUS_OK);
    cr_assert_eq(ledger_bill_decode(row_of(LEDGER_BILL, 1), &bill), STATUS_OK);
    cr_assert(bill.usage.sent == 59 && bill.usage.peak == 7);
}

Test(fsm_bill, prices_wait_for_the_next_hour)
{
    struct rate_prices prices;

    rate_example(&prices);
    prices.tiers[0].price = 1;
    rate_prices_encode(&groups, &prices);
    cr_assert_eq(apply((struct meta_command){ .type = META_BILL_PRICES }), STATUS_OK);
    cr_assert(turn(T0 + 5) == STATUS_OK && turn(T0 + HOUR_MS) == STATUS_OK);
    cr_assert_eq(hour_of(1)->prices.head.is_example, 1);
    cr_assert(hour_of(2)->prices.head.is_example == 0 && hour.prices.tiers[0].price == 1);
    prices.tier_count--;
    rate_prices_encode(&groups, &prices);
    cr_assert_eq(apply((struct meta_command){ .type = META_BILL_PRICES }), STATUS_INVALID);
    cr_assert_eq(apply((struct meta_command){ .type = META_BILL_PRICES }), STATUS_INVALID);
}

Test(fsm_bill, old_hours_go_and_those_of_a_deleted_instance_stay_for_a_while)
{
    for (uint64_t seq = 0; seq <= 6; seq++)
        cr_assert(
            turn(T0 + seq * HOUR_MS) == STATUS_OK && (seq == 0 || close_hour(seq) == STATUS_OK));
    cr_assert(row_of(LEDGER_BILL, 2).size_bytes == 0 && row_of(LEDGER_BILL, 3).size_bytes > 0);
    delete_instance();
    cr_assert(turn(now_ms + 1) == STATUS_OK && close_hour(7) == STATUS_OK);
    cr_assert_eq(turn(T0 + 6 * HOUR_MS + LEDGER_KEEP_MS), STATUS_CONFLICT);
    cr_assert_gt(row_of(LEDGER_BILL, 7).size_bytes, 0);
    cr_assert_eq(turn(T0 + 7 * HOUR_MS + LEDGER_KEEP_MS), STATUS_OK);
    cr_assert_eq(row_of(LEDGER_BILL, 7).size_bytes, 0);
    cr_assert_eq(turn(now_ms), STATUS_NOT_FOUND);
}

static void copy_to(const char *path)
{
    struct store_copy_mark mark;
    struct store_copy *copy;

    cr_assert_eq(store_copy_begin(fixture.store, path, &copy), STATUS_OK);
    for (bool is_done = false; !is_done;)
        cr_assert_eq(store_copy_step(copy, &is_done, &mark), STATUS_OK);
    store_copy_end(copy);
}

Test(fsm_bill, snapshots_with_and_without_the_table)
{
    static const char *const paths[] = { "/without.db", "/with.db" };
    const char *vfs = env_sql_vfs(fixture.env);
    struct store_copy_mark mark;

    copy_to(paths[0]);
    cr_assert_eq(turn(T0), STATUS_OK);
    copy_to(paths[1]);
    for (size_t i = 0; i < 3; i++) {
        cr_assert_eq(store_copy_verify(fixture.env->mem, vfs, paths[i % 2], &mark), STATUS_OK);
        cr_assert_eq(store_copy_restore(fixture.store, paths[i % 2]), STATUS_OK);
        cr_assert_eq(row_of(LEDGER_HOUR, 1).size_bytes > 0, i == 1);
    }
    cr_assert_eq(turn(T0), STATUS_OK);
}
