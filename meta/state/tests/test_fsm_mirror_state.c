/* Goal: the state of a mirror is stored within its limits, leaves no audit record, goes with its
 * instance, and is active only while the mirroring lasts. Method: commands against a store. */
#include "base/text.h"
#include "meta/mirrors.h"
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"

#define MANY_COUNT 3000u

static struct fsm_fixture fixture; /* tests are processes of their own */
static struct fsm_heard heard;
static struct arena arena;
static uint64_t time_ms;

static enum status apply(struct meta_command command)
{
    time_ms = u64_max(time_ms, store_time_ms(fixture.store)) + 1000;
    command.time_ms = time_ms;
    command.caller = meta_fixture_uuid(9);
    return fsm_fixture_apply(&fixture, &command, &heard);
}

static void begin(void)
{
    struct meta_command commands[] = { meta_fixture_node(
                                           META_NODE_REGISTER, META_ROLE_STORAGE, 32, 1),
        meta_fixture_node(META_NODE_ACTIVATE, META_ROLE_STORAGE, 32, 1),
        meta_fixture_instance("default", 1) };

    fsm_fixture_init(&fixture);
    arena_init(&arena, fixture.env->mem, MIRRORS_ARENA_BYTES);
    commands[2].row.instance.replicas = commands[2].row.instance.ack_quorum = 1;
    commands[2].row.instance.receipt_keys[0].id = 1;
    for (unsigned i = 0; i < ARRAY_COUNT(commands); i++)
        cr_assert_eq(fsm_fixture_apply(&fixture, &commands[i], &heard), STATUS_OK);
    fsm_fixture_raise(&fixture, FORMAT_SETTINGS);
}

static void end(void)
{
    arena_deinit(&arena);
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

TestSuite(fsm_mirror_state, .init = begin, .fini = end);

static struct topic_id topic_apply(
    enum meta_command_type type, const char *name, enum meta_mirror mirror)
{
    const struct meta_topic topic = { .instance = { 1 },
        .name = bytes_from_text(name),
        .type = META_TOPIC_NORMAL,
        .permission = META_PERM_READ_WRITE,
        .queue_count = 1,
        .mirror = (uint8_t)mirror,
        .mirror_source = BYTES_LITERAL("east"),
        .mirror_queues = BYTES_LITERAL("1") };

    cr_assert_eq(apply((struct meta_command){
                     .type = type, .row = { .table = META_TABLE_TOPIC, .topic = topic } }),
        STATUS_OK, "%s", heard.text);
    return heard.rows[0].topic.id;
}

static struct mirror_state_topic follow(const char *name)
{
    return (struct mirror_state_topic){ topic_apply(META_TOPIC_MIRROR, name, META_MIRROR_FOLLOWING),
        true };
}

static void note(uint64_t key, const char *selection, struct mirror_state state)
{
    uint8_t payload[MIRROR_STATE_BYTES_MAX];

    state.head.key = key;
    state.source = BYTES_LITERAL("east");
    state.selection = bytes_from_text(selection);
    cr_assert_eq(apply((struct meta_command){ .type = META_MIRROR_NOTE,
                     .position = 1,
                     .payload = mirror_state_encode(fixture.env->mem, &state, payload) }),
        STATUS_OK, "%s", heard.text);
}

static struct mirror_states stored(void)
{
    struct mirror_states states;

    cr_assert_eq(mirrors_read(fixture.store, &arena, (struct instance_id){ 0 }, time_ms, &states),
        STATUS_OK);
    return states;
}

static bool count_visit(void *context, UNUSED uint64_t key, UNUSED struct bytes item)
{
    ++*(uint32_t *)context;
    return true;
}

static uint32_t audit_count(void)
{
    uint32_t count = 0;

    for (uint64_t kind = STORE_KIND_EVENTS; kind < STORE_KIND_EVENTS_HEAD; kind++)
        cr_assert_eq(store_item_each(fixture.store, &(struct bill_keys){ kind, 0, UINT64_MAX },
                         count_visit, &count),
            STATUS_OK);
    return count;
}

static struct mirror_state_entry gap(const char *subject)
{
    return (struct mirror_state_entry){ .kind = MIRROR_STATE_GAP,
        .subject = bytes_from_text(subject),
        .why = BYTES_LITERAL("it already has messages here, and a mirror needs an empty topic") };
}

Test(fsm_mirror_state, a_state_is_replaced_without_an_audit_record_and_survives_a_restart)
{
    struct mirror_state_entry entry = gap("topic \033[2J\xff\n");
    uint32_t count = audit_count();

    note(7, "", (struct mirror_state){ .head.complete_ms = UINT64_MAX });
    cr_assert_eq(stored().all[0].head.complete_ms, time_ms, "no promise is about the future");
    note(7, "", (struct mirror_state){ .entries = &entry, .entry_count = 1 });
    fsm_fixture_reopen(&fixture);
    struct mirror_states states = stored();
    cr_assert_eq(states.count, 1);
    cr_assert_eq(states.all[0].head.written_ms, time_ms);
    cr_assert_eq(states.all[0].head.gap_count, 1);
    cr_assert_eq(mirror_state_lag_ms(states.all, time_ms), MIRROR_STATE_UNKNOWN);
    cr_assert(bytes_equal_text(states.all[0].entries[0].subject, "topic ?[2J??"));
    cr_assert_eq(audit_count(), count);
    cr_assert_eq(apply((struct meta_command){ .type = META_MIRROR_FORGET,
                     .row = { .table = META_TABLE_INSTANCE, .instance.id = { 1 } } }),
        STATUS_OK);
    cr_assert_eq(stored().instance.value, 0);
    cr_assert_eq(audit_count(), count + 1);
}

Test(fsm_mirror_state, the_lag_is_unknown_after_the_time_was_set_back)
{
    note(7, "", (struct mirror_state){ .head.complete_ms = 5 });
    cr_assert_eq(mirror_state_lag_ms(stored().all, time_ms + 10), time_ms + 5);
    cr_assert_eq(mirror_state_lag_ms(stored().all, time_ms - 1), MIRROR_STATE_UNKNOWN);
}

Test(fsm_mirror_state, the_oldest_state_makes_space_and_all_go_with_the_instance)
{
    for (uint64_t key = 1; key <= MIRROR_STATES_MAX + 1; key++)
        note(key, "a", (struct mirror_state){ .topic_count = 0 });
    struct mirror_states states = stored();
    cr_assert_eq(states.count, MIRROR_STATES_MAX);
    for (uint32_t i = 0; i < states.count; i++)
        cr_assert_neq(states.all[i].head.key, 1);
    cr_assert_eq(apply((struct meta_command){ .type = META_INSTANCE_DELETE,
                     .row = { .table = META_TABLE_INSTANCE,
                         .instance = { .id = { 1 }, .name = BYTES_LITERAL("default") } } }),
        STATUS_OK);
    cr_assert_eq(stored().instance.value, 0);
}

Test(fsm_mirror_state, a_state_ends_when_its_last_topic_is_switched_or_deleted)
{
    struct mirror_state_topic topics[2];

    topics[0] = follow("orders");
    topics[1] = follow("logs");
    note(7, "", (struct mirror_state){ .topics = topics, .topic_count = 2 });
    (void)topic_apply(META_TOPIC_MIRROR, "orders", META_MIRROR_SWITCHED);
    cr_assert(stored().all[0].is_active);
    (void)topic_apply(META_TOPIC_DELETE, "logs", META_MIRROR_NONE);
    cr_assert_not(stored().all[0].is_active);
}

Test(fsm_mirror_state, newer_mirrors_take_over_topics_and_their_gaps)
{
    struct mirror_state_entry entries[] = { gap("topic logs"), gap("topic payments") };
    struct mirror_state_topic topics[2];

    topics[0] = follow("orders");
    topics[1] = follow("logs");
    note(1, "",
        (struct mirror_state){
            .topics = topics, .topic_count = 2, .entries = entries, .entry_count = 2 });
    note(2, "logs", (struct mirror_state){ .topics = topics + 1, .topic_count = 1 });
    struct mirror_state first = stored().all[0];
    cr_assert(first.is_active, "no other mirror copies orders");
    cr_assert_eq(first.head.gap_count, 1);
    cr_assert_eq(first.entry_count, 1);
    cr_assert(bytes_equal_text(first.entries[0].subject, "topic payments"));
    note(3, "orders", (struct mirror_state){ .topics = topics, .topic_count = 1 });
    cr_assert_not(stored().all[0].is_active);
    cr_assert(stored().all[1].is_active);
    cr_assert(stored().all[2].is_active);
}

Test(fsm_mirror_state, a_state_without_topics_lasts_until_a_mirror_copies_the_whole_source)
{
    struct mirror_state_topic topic = follow("orders");

    note(1, "payments", (struct mirror_state){ .topic_count = 0 });
    note(2, "orders", (struct mirror_state){ .topics = &topic, .topic_count = 1 });
    cr_assert(stored().all[0].is_active);
    note(3, "", (struct mirror_state){ .topics = &topic, .topic_count = 1 });
    cr_assert_not(stored().all[0].is_active);
}

Test(fsm_mirror_state, gaps_that_find_no_space_are_counted)
{
    static struct mirror_state_entry entries[MANY_COUNT];
    static struct mirror_state_topic topics[MANY_COUNT];
    static char names[MANY_COUNT][32];

    for (uint32_t i = 0; i < MANY_COUNT; i++) {
        (void)text_format(names[i], sizeof(names[i]), "topic t-%08x", i * 2654435761u);
        entries[i] = gap(names[i]);
        topics[i] = (struct mirror_state_topic){ { i + 1 }, true };
    }
    note(7, "",
        (struct mirror_state){ .topics = topics,
            .entries = entries,
            .topic_count = MANY_COUNT,
            .entry_count = MANY_COUNT });
    struct mirror_state state = stored().all[0];
    cr_assert_eq(state.topic_count, MANY_COUNT);
    cr_assert_geq(state.entry_count, 100);
    cr_assert_eq(state.head.gap_count, MANY_COUNT);
    cr_assert_eq(state.entry_count + state.head.omitted_count, MANY_COUNT);
}

Test(fsm_mirror_state, bad_states_are_refused_or_left_out)
{
    struct mirror_state_entry entry = gap("topic logs");
    const struct mirror_state good = { .entries = &entry, .entry_count = 1 };
    uint8_t bytes[MIRROR_STATE_BYTES_MAX];
    struct meta_command command = { .type = META_MIRROR_NOTE, .position = 1 };

    cr_assert_eq(apply(command), STATUS_INVALID);
    command.payload = mirror_state_encode(fixture.env->mem, &good, bytes);
    command.position = 2;
    cr_assert_eq(apply(command), STATUS_NOT_FOUND);
    command.position = 1;
    bytes[sizeof(struct mirror_state_head)] ^= 1;
    cr_assert_eq(apply(command), STATUS_OK);
    cr_assert_eq(stored().count, 0);
    bytes[sizeof(struct mirror_state_head)] ^= 1;
    for (size_t i = 0; i < command.payload.size_bytes; i++) {
        struct mirror_state state;

        cr_assert_neq(mirror_state_decode(bytes_make(bytes, i), &arena, &state), STATUS_OK);
        bytes[i] ^= 0x55;
        if (mirror_state_decode(command.payload, &arena, &state) == STATUS_OK)
            cr_assert_leq(state.entry_count, state.head.body_bytes);
        bytes[i] ^= 0x55;
    }
}
