/* Goal: in a full ring, the instance with the most records loses its oldest. Method: notes of
 * greedy instances and a quiet one, which are counted afterwards. */
#include "base/text.h"
#include "meta/state/audit.h"
#include "meta/state/tests/fsm_fixture.h"
#include "net/proto/ask.h"

#define CHANGE (ASK_AUDIT_BASE + ASK_TOPIC_PURGE)
#define SEND   (ASK_AUDIT_BASE + ASK_SEND)
#define DAY_MS (UINT64_C(24) * 3600 * 1000)

static struct fsm_fixture fixture;
static uint64_t now_ms = DAY_MS;

static void begin(void)
{
    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, FORMAT_TENANTS);
}

static void end(void)
{
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

TestSuite(fsm_evict, .init = begin, .fini = end);

static void note(const char *instance, uint16_t type, uint32_t count)
{
    static struct fsm_heard heard;
    const struct events_record record = { .type = type,
        .user = type > ASK_AUDIT_BASE ? BYTES_LITERAL("app") : BYTES_NONE,
        .instance = bytes_from_text(instance) };
    uint8_t bytes[EVENTS_RECORD_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));

    events_record_encode(&out, &record);
    const struct meta_command command = {
        .type = META_EVENTS_NOTE, .time_ms = now_ms, .payload = writer_slice(&out)
    };
    for (uint32_t i = 0; i < count; i++)
        cr_assert_eq(fsm_fixture_apply(&fixture, &command, &heard), STATUS_OK);
}

struct census {
    const char *instance;
    uint16_t type;
    uint32_t count, total_count;
};

static bool census_visit(void *context, UNUSED uint64_t key, struct bytes row)
{
    struct census *census = (struct census *)context;
    struct events_record record;

    cr_assert_eq(events_record_decode(row, &record), STATUS_OK);
    census->count +=
        record.type == census->type && bytes_equal_text(record.instance, census->instance);
    census->total_count++;
    return true;
}

/* Also checks that the ring is nearly full. */
static uint32_t kept(enum events_ring ring, const char *instance, uint16_t type)
{
    const struct bill_keys all = { audit_ring_kind(ring), 0, UINT64_MAX };
    struct census census = { .instance = instance, .type = type };

    cr_assert_eq(store_item_each(fixture.store, &all, census_visit, &census), STATUS_OK);
    cr_expect_leq(census.total_count, events_ring_limit(ring));
    cr_expect_gt(census.total_count, events_ring_limit(ring) - 64);
    return census.count;
}

Test(fsm_evict, a_hundred_instances_leave_the_audit_of_a_quiet_one)
{
    note("quiet", CHANGE, 20);
    for (unsigned i = 0; i < 100; i++) {
        char name[16];

        (void)text_format(name, sizeof(name), "greedy-%u", i);
        note(name, CHANGE, 110);
    }
    note("late", CHANGE, 20);
    cr_expect_eq(kept(EVENTS_USERS, "quiet", CHANGE), 20);
    cr_expect_eq(kept(EVENTS_USERS, "late", CHANGE), 20);
}

Test(fsm_evict, sends_replace_only_the_sends_of_the_largest_instance)
{
    note("quiet", SEND, 20);
    note("greedy", CHANGE, 20);
    note("greedy", SEND, events_ring_limit(EVENTS_USERS) + 100);
    cr_expect_eq(kept(EVENTS_USERS, "quiet", SEND), 20);
    cr_expect_eq(kept(EVENTS_USERS, "greedy", CHANGE), 20);
}

Test(fsm_evict, an_instance_leaves_the_events_of_nodes_until_they_expire)
{
    note("", EVENTS_NODE_LOST, 20);
    note("greedy", EVENTS_GROUP_MESSAGES_LOST, events_ring_limit(EVENTS_PASSING) + 100);
    cr_expect_eq(kept(EVENTS_PASSING, "", EVENTS_NODE_LOST), 20);
    now_ms += 91 * DAY_MS;
    note("greedy", EVENTS_GROUP_MESSAGES_LOST, 100);
    cr_expect_eq(kept(EVENTS_PASSING, "", EVENTS_NODE_LOST), 0);
}
