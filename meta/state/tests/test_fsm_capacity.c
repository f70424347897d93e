/* Goal: an instance's capacity and its history are state like any other: refused whole, repeated
 * without effect, bounded, and there after a restart. Method: commands to a state machine. */
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"

static struct fsm_fixture fixture;
static struct fsm_heard heard;
static struct arena arena;

static enum status apply(struct meta_command command)
{
    return fsm_fixture_apply(&fixture, &command, &heard);
}

static enum status specify(enum meta_command_type type, struct capacity wanted)
{
    struct meta_command command = meta_fixture_instance("a", 4);

    command.type = type;
    command.row.instance.replicas = command.row.instance.ack_quorum = 1;
    command.row.instance.capacity = wanted;
    return apply(command);
}

static struct meta_instance stored(void)
{
    struct meta_row row;

    cr_assert_eq(store_get(fixture.store, &arena, META_TABLE_INSTANCE, 1, 0, &row), STATUS_OK);
    return row.instance;
}

static enum status scale(uint32_t revision, uint32_t threshold)
{
    uint8_t entry[CAPACITY_CHANGE_BYTES];
    struct writer out = writer_make(entry, sizeof(entry));

    capacity_change_encode(
        &out, &(struct capacity_change){ .to = threshold, .reason = CAPACITY_IN });
    return apply((struct meta_command){ .type = META_INSTANCE_SCALE,
        .row = { .table = META_TABLE_INSTANCE,
            .instance = { .id = { 1 },
                .capacity = { .threshold = threshold, .revision = revision },
                .history = writer_slice(&out) } } });
}

static void begin(void)
{
    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, 7);
    arena_init(&arena, fixture.env->mem, 1 << 20);
}

static void end(void)
{
    arena_deinit(&arena);
    fsm_fixture_deinit(&fixture);
}

Test(fsm_capacity, only_what_may_be_asked_for_is_taken, .init = begin, .fini = end)
{
    const struct capacity wanted = { .mode = CAPACITY_RESERVED, .reserved = 5000, .threshold = 7 };

    cr_assert_eq(specify(META_INSTANCE_CREATE, (struct capacity){ .mode = CAPACITY_RESERVED }),
        STATUS_INVALID);
    cr_assert_eq(specify(META_INSTANCE_CREATE, wanted), STATUS_OK);
    cr_assert_eq(stored().capacity.threshold, 15000);
    cr_assert_eq(scale(stored().capacity.revision, 20000), STATUS_OK);
    cr_assert_eq(specify(META_INSTANCE_CREATE, wanted), STATUS_OK);
    cr_assert_str_eq(heard.text, "unchanged", "wherever traffic has moved it");
    cr_assert_eq(specify(META_INSTANCE_UPDATE, wanted), STATUS_OK);
    cr_assert_str_eq(heard.text, "unchanged");
    cr_assert_eq(specify(META_INSTANCE_CREATE, (struct capacity){ 0 }), STATUS_CONFLICT);
    cr_assert_eq(specify(META_INSTANCE_UPDATE, (struct capacity){ .ratio = 1 }), STATUS_INVALID);
    cr_assert_eq(stored().history.size_bytes, 2 * CAPACITY_CHANGE_BYTES);
}

Test(fsm_capacity, an_instance_without_a_mode_is_stored_as_ever, .init = begin, .fini = end)
{
    cr_assert_eq(
        specify(META_INSTANCE_CREATE, (struct capacity){ .mode = CAPACITY_UNLIMITED }), STATUS_OK);
    cr_assert_eq(meta_row_format(&heard.rows[0]), FORMAT_FIRST);
    cr_assert_eq(
        specify(META_INSTANCE_UPDATE, (struct capacity){ .mode = CAPACITY_CUMULATIVE }), STATUS_OK);
    cr_assert_eq(stored().capacity.threshold, 50000);
}

Test(fsm_capacity, an_operator_goes_before_a_decision_that_did_not_know_of_it, .init = begin,
    .fini = end)
{
    struct capacity_change change;

    cr_assert_eq(
        specify(META_INSTANCE_CREATE, (struct capacity){ .mode = CAPACITY_CUMULATIVE }), STATUS_OK);
    uint32_t revision = stored().capacity.revision;
    cr_assert_eq(specify(META_INSTANCE_UPDATE, (struct capacity){ .max_tps = 100 }), STATUS_OK);
    cr_assert_eq(scale(revision, 75000), STATUS_CONFLICT);
    cr_assert_eq(stored().capacity.threshold, 100);

    for (uint32_t i = 1; i <= 100; i++)
        cr_assert_eq(scale(stored().capacity.revision, i), STATUS_OK);
    fsm_fixture_reopen(&fixture);
    struct reader history = { stored().history };
    for (uint32_t i = 100 - CAPACITY_HISTORY_COUNT + 1; i <= 100; i++) {
        cr_assert_eq(capacity_change_decode(&history, &change), STATUS_OK);
        cr_assert_eq(change.to, i);
    }
    cr_assert_eq(reader_left(&history), 0);
}
