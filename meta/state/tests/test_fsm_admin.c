/* Goal: only an admin user of the instance makes or changes its topics and groups, what operators
 * set stays, and each wish is in the audit under the user's name. Method: two instances. */
#include "base/text.h"
#include "meta/state/audit.h"
#include "net/proto/ask.h"
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"
#include "net/proto/group_defaults.h"

static struct fsm_fixture fixture;
static struct fsm_heard heard;

static enum status apply(struct meta_command command)
{
    return fsm_fixture_apply(&fixture, &command, &heard);
}

static enum status user(
    enum meta_command_type type, uint64_t instance, const char *key, bool is_admin)
{
    struct meta_command command = meta_fixture_user(instance, key);

    command.type = type;
    command.row.user.secret_key = BYTES_LITERAL("12345678");
    command.row.user.is_admin = is_admin;
    return apply(command);
}

/* Users 1 and 2 are of instance 1, and the first is an admin; so is user 3, of instance 2. */
static void begin(void)
{
    static const char *const names[] = { "one", "two" };

    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, FORMAT_TYPES);
    for (unsigned i = 0; i < 2; i++) {
        struct meta_command command = meta_fixture_instance(names[i], 1);

        command.row.instance.replicas = command.row.instance.ack_quorum = 1;
        command.row.instance.receipt_keys[0].id = 1;
        cr_assert_eq(apply(command), STATUS_OK, "%s", heard.text);
    }
    cr_assert_eq(user(META_USER_CREATE, 1, "boss", true), STATUS_OK, "%s", heard.text);
    cr_assert_eq(user(META_USER_CREATE, 1, "app", false), STATUS_OK);
    cr_assert_eq(user(META_USER_CREATE, 2, "stranger", true), STATUS_OK);
}

static void end(void)
{
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

TestSuite(fsm_admin, .init = begin, .fini = end);

static enum status topic(const char *key, uint64_t id, uint8_t type, uint32_t queue_count)
{
    return apply((struct meta_command){ .type = META_TOPIC_ENSURE,
        .position = id,
        .payload = bytes_from_text(key),
        .row = { .table = META_TABLE_TOPIC,
            .topic = { .instance = { 1 },
                .name = BYTES_LITERAL("orders"),
                .type = type,
                .permission = META_PERM_READ_WRITE,
                .queue_count = queue_count,
                .max_send_tps = CAPACITY_TPS_NONE } } });
}

static enum status group(enum meta_command_type type, bool fifo, uint32_t attempts, uint32_t tps)
{
    return apply((struct meta_command){ .type = type,
        .position = 1,
        .payload = BYTES_LITERAL("boss"),
        .row = { .table = META_TABLE_GROUP,
            .group = { .instance = { 1 },
                .name = BYTES_LITERAL("billing"),
                .fifo = fifo,
                .max_attempts = attempts,
                .max_receive_tps = tps } } });
}

struct listing {
    char text[512];
    uint32_t count;
};

static bool list_visit(void *context, UNUSED uint64_t key, struct bytes row)
{
    struct listing *listing = (struct listing *)context;
    size_t used = strlen(listing->text);
    struct events_record record;

    cr_assert_eq(events_record_decode(row, &record), STATUS_OK);
    (void)text_format(listing->text + used, sizeof(listing->text) - used, "%.*s:%.*s/%.*s:%s ",
        (int)record.user.size_bytes,
        record.user.size_bytes == 0 ? "" : (const char *)record.user.base,
        (int)record.instance.size_bytes, (const char *)record.instance.base,
        (int)record.subject.size_bytes, (const char *)record.subject.base,
        status_name((enum status)record.status));
    listing->count++;
    return true;
}

static struct listing list(enum events_ring ring)
{
    const struct bill_keys keys = { audit_ring_kind(ring), 0, UINT64_MAX };
    struct listing listing = { .count = 0 };

    cr_assert_eq(store_item_each(fixture.store, &keys, list_visit, &listing), STATUS_OK);
    return listing;
}

Test(fsm_admin, who_may)
{
    cr_expect_eq(topic("app", 2, 0, 4), STATUS_UNAUTHENTICATED);
    cr_expect_eq(topic("stranger", 3, 0, 4), STATUS_UNAUTHENTICATED);
    cr_expect_eq(topic("boss", 7, 0, 4), STATUS_UNAUTHENTICATED, "an earlier user of that key");
    cr_expect_eq(topic("boss", 1, 0, 4), STATUS_OK, "%s", heard.text);
    cr_assert_eq(user(META_USER_UPDATE, 1, "boss", false), STATUS_OK);
    cr_expect_not(meta_row_has_secrets(&heard.rows[0]));
    cr_assert_eq(user(META_USER_UPDATE, 1, "boss", false), STATUS_OK);
    cr_expect_str_eq(heard.text, "unchanged");
    cr_expect_not(meta_row_has_secrets(&heard.rows[0]));
    cr_expect_eq(topic("boss", 1, 0, 8), STATUS_UNAUTHENTICATED);
    cr_expect_eq(user(META_USER_UPDATE, 2, "boss", true), STATUS_NOT_FOUND);
    cr_assert_eq(user(META_USER_ROTATE, 2, "stranger", false), STATUS_OK);
    cr_expect(heard.rows[0].user.is_admin, "a new secret changes nothing else");
    struct listing audit = list(EVENTS_USERS);
    cr_expect_str_eq(audit.text,
        "app:one/orders:UNAUTHENTICATED stranger:one/orders:UNAUTHENTICATED "
        "boss:one/orders:UNAUTHENTICATED boss:one/orders:OK "
        "boss:one/orders:UNAUTHENTICATED ");
}

Test(fsm_admin, a_topic_is_made_then_changed)
{
    struct meta_command cap = meta_fixture_topic(1, "orders", 0);

    cr_assert_eq(topic("boss", 1, META_TOPIC_FIFO, 4), STATUS_OK, "%s", heard.text);
    cap.type = META_TOPIC_UPDATE;
    cap.row.topic.type = 0;
    cap.row.topic.max_send_tps = 50;
    cr_assert_eq(apply(cap), STATUS_OK, "%s", heard.text);
    cr_assert_eq(topic("boss", 1, 0, 2), STATUS_OK);
    cr_expect_str_eq(heard.text, "unchanged");
    cr_assert_eq(topic("boss", 1, META_TOPIC_FIFO, 8), STATUS_OK);
    cr_expect_eq(heard.rows[0].topic.queue_count, 8);
    cr_expect_eq(heard.rows[0].topic.type, META_TOPIC_FIFO);
    cr_expect_eq(heard.rows[0].topic.max_send_tps, 50);
    cr_expect_eq(topic("boss", 1, META_TOPIC_NORMAL, 8), STATUS_CONFLICT);
    cr_expect_eq(topic("boss", 1, 0, QUEUES_MAX + 1), STATUS_INVALID);
}

Test(fsm_admin, a_group_is_made_then_changed)
{
    cr_assert_eq(group(META_GROUP_ENSURE, true, 4, 0), STATUS_OK, "%s", heard.text);
    cr_assert_eq(group(META_GROUP_UPDATE, true, 4, 50), STATUS_OK);
    cr_assert_eq(group(META_GROUP_ENSURE, true, 4, 0), STATUS_OK);
    cr_expect_str_eq(heard.text, "unchanged");
    cr_assert_eq(group(META_GROUP_ENSURE, true, 9, 0), STATUS_OK);
    cr_expect_eq(heard.rows[0].group.max_attempts, 9);
    cr_expect_eq(heard.rows[0].group.max_receive_tps, 50);
    cr_expect_eq(group(META_GROUP_ENSURE, false, 9, 0), STATUS_CONFLICT);
    cr_expect_eq(group(META_GROUP_ENSURE, true, 1001, 0), STATUS_INVALID);
}

Test(fsm_admin, the_order_of_a_group_changes_when_the_format_allows_it)
{
    struct meta_command raise = { .type = META_CLUSTER_RAISE,
        .row = { .table = META_TABLE_CLUSTER, .cluster = { .format = FORMAT_MESSAGING } } };

    cr_assert_eq(group(META_GROUP_ENSURE, false, 4, 0), STATUS_OK, "%s", heard.text);
    uint64_t id = heard.rows[0].group.id.value;
    cr_expect_eq(group(META_GROUP_UPDATE, true, 4, 0), STATUS_CONFLICT);
    cr_assert_eq(apply(raise), STATUS_OK, "%s", heard.text);
    cr_assert_eq(group(META_GROUP_UPDATE, true, 4, 0), STATUS_OK, "%s", heard.text);
    cr_expect(heard.rows[0].group.fifo);
    cr_assert_eq(group(META_GROUP_ENSURE, false, 4, 0), STATUS_OK, "%s", heard.text);
    cr_expect_not(heard.rows[0].group.fifo);
    cr_expect_eq(heard.rows[0].group.id.value, id);
}

static bool is_exclusive_after(uint64_t named, bool is_exclusive)
{
    cr_assert_eq(apply((struct meta_command){ .type = META_GROUP_ENSURE,
                     .position = 1,
                     .epoch = named,
                     .payload = BYTES_LITERAL("boss"),
                     .row = { .table = META_TABLE_GROUP,
                         .group = { .instance = { 1 },
                             .name = BYTES_LITERAL("agents"),
                             .max_attempts = 3,
                             .is_lite_exclusive = is_exclusive } } }),
        STATUS_OK, "%s", heard.text);
    return heard.rows[0].group.is_lite_exclusive;
}

Test(fsm_admin, a_lite_model_stays_unless_it_is_named)
{
    cr_expect(is_exclusive_after(GROUP_NAMES_LITE_MODEL, true));
    cr_expect(is_exclusive_after(0, false));
    cr_expect_not(is_exclusive_after(GROUP_NAMES_LITE_MODEL, false));
    cr_expect(is_exclusive_after(GROUP_NAMES_LITE_MODEL, true));
}

static uint64_t ttl_after(const char *name, uint64_t ttl_ms)
{
    struct meta_command command = meta_fixture_topic(1, name, 4);

    command.type = META_TOPIC_ENSURE;
    command.position = 1;
    command.payload = BYTES_LITERAL("boss");
    command.row.topic.type = META_TOPIC_LITE;
    command.row.topic.permission = META_PERM_READ_WRITE;
    command.row.topic.lite_ttl_ms = ttl_ms;
    cr_assert_eq(apply(command), STATUS_OK, "%s", heard.text);
    return heard.rows[0].topic.lite_ttl_ms;
}

Test(fsm_admin, a_lite_ttl_stays_unless_it_is_named)
{
    cr_expect_eq(ttl_after("sessions", 60000), 60000);
    cr_expect_eq(ttl_after("sessions", 0), 60000);
    cr_expect_eq(ttl_after("sessions", 120000), 120000);
    cr_expect_eq(ttl_after("sessions", META_LITE_TTL_NONE), 0);
    cr_expect_eq(ttl_after("sessions", META_LITE_TTL_NONE), 0);
    cr_expect_str_eq(heard.text, "unchanged");
    cr_expect_eq(ttl_after("other", META_LITE_TTL_NONE), 0);
}

Test(fsm_admin, users_push_out_no_record_of_an_operator)
{
    struct meta_command command = meta_fixture_topic(2, "kept", 1);

    command.caller.bytes[0] = 1;
    command.row.topic.type = META_TOPIC_NORMAL;
    command.row.topic.permission = META_PERM_READ_WRITE;
    cr_assert_eq(apply(command), STATUS_OK, "%s", heard.text);
    uint32_t count = list(EVENTS_AUDIT).count;
    cr_assert_gt(count, 0);
    for (uint32_t i = 0; i < events_ring_limit(EVENTS_USERS) + 2; i++)
        cr_assert_eq(topic("boss", 1, 0, 4), STATUS_OK);
    cr_expect_eq(list(EVENTS_USERS).count, events_ring_limit(EVENTS_USERS));
    cr_expect_eq(list(EVENTS_AUDIT).count, count);
}

Test(fsm_admin, sends_push_out_no_change)
{
    const struct events_record send = { .type = ASK_AUDIT_BASE + ASK_SEND,
        .user = BYTES_LITERAL("app"),
        .instance = BYTES_LITERAL("i"),
        .subject = BYTES_LITERAL("t") };
    uint8_t bytes[EVENTS_RECORD_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));

    cr_assert_eq(topic("boss", 1, 0, 4), STATUS_OK);
    events_record_encode(&out, &send);
    for (uint32_t i = 0; i < events_ring_limit(EVENTS_USERS) + 2; i++)
        cr_assert_eq(
            apply((struct meta_command){ .type = META_ORDER_NOTE, .payload = writer_slice(&out) }),
            STATUS_OK);
    struct listing listing = list(EVENTS_USERS);
    cr_expect_eq(listing.count, events_ring_limit(EVENTS_USERS));
    cr_expect_eq(strncmp(listing.text, "boss:", 5), 0, "%.40s", listing.text);
}

static enum status as_user(
    enum meta_command_type type, const char *key, uint64_t id, struct meta_command command)
{
    command.type = type;
    command.position = id;
    command.payload = bytes_from_text(key);
    return apply(command);
}

static enum status auto_create(const char *key, uint64_t id, const char *name)
{
    return as_user(META_TOPIC_AUTO_CREATE, key, id, meta_fixture_topic(1, name, 4));
}

static enum status set_classic(uint64_t sets, bool creates_topics, const char *broker_name)
{
    return apply((struct meta_command){ .type = META_INSTANCE_UPDATE,
        .position = sets,
        .row = { .table = META_TABLE_INSTANCE,
            .instance = { .name = BYTES_LITERAL("one"),
                .broker_name = bytes_from_text(broker_name),
                .auto_create_topics = creates_topics } } });
}

Test(fsm_admin, the_settings_for_classic_clients_change_only_when_they_are_named)
{
    const struct meta_instance *instance = &heard.rows[0].instance;

    fsm_fixture_raise(&fixture, FORMAT_CLASSIC);
    cr_assert_eq(set_classic(META_SETS_AUTO_CREATE, true, ""), STATUS_OK);
    cr_assert_eq(set_classic(0, false, "broker-a"), STATUS_OK);
    cr_expect(instance->auto_create_topics);
    cr_assert_eq(set_classic(META_SETS_AUTO_CREATE, false, ""), STATUS_OK);
    cr_expect_not(instance->auto_create_topics);
    cr_expect(bytes_equal_text(meta_instance_broker_name(instance), "broker-a"));
    cr_expect_eq(set_classic(0, false, "a b"), STATUS_INVALID);
    cr_assert_eq(set_classic(0, false, "one"), STATUS_OK);
    cr_expect_eq(instance->broker_name.size_bytes, 0);
    cr_assert_eq(set_classic(0, false, "one"), STATUS_OK);
    cr_expect_str_eq(heard.text, "unchanged");
}

Test(fsm_admin, a_send_creates_a_mixed_topic_if_the_instance_allows_it)
{
    static const char *const reserved[] = { "TBW102", "DefaultCluster",
        "DefaultCluster_REPLY_TOPIC", "%RETRY%g" };

    fsm_fixture_raise(&fixture, FORMAT_CLASSIC);
    cr_expect_eq(auto_create("app", 2, "orders"), STATUS_CONFLICT);
    cr_expect_not_null(strstr(heard.text, "tidectl topic create orders --instance one"));
    cr_assert_eq(set_classic(META_SETS_AUTO_CREATE, true, ""), STATUS_OK);
    cr_expect_eq(auto_create("stranger", 3, "orders"), STATUS_UNAUTHENTICATED);
    cr_assert_eq(auto_create("app", 2, "orders"), STATUS_OK, "%s", heard.text);
    cr_expect_eq(heard.rows[0].topic.type, META_TOPIC_MIXED);
    cr_expect_eq(heard.rows[0].topic.queue_count, 4);
    cr_expect_eq(heard.rows[0].topic.number, 1);
    cr_assert_eq(auto_create("", 0, "RMQ_SYS_TRACE_TOPIC"), STATUS_OK, "%s", heard.text);
    struct listing audit = list(EVENTS_USERS);
    cr_expect_str_eq(audit.text, "app:one/orders:CONFLICT stranger:one/orders:UNAUTHENTICATED "
                                 "app:one/orders:OK (anonymous):one/RMQ_SYS_TRACE_TOPIC:OK ");
    for (unsigned i = 0; i < ARRAY_COUNT(reserved); i++)
        cr_expect_eq(auto_create("app", 2, reserved[i]), STATUS_INVALID, "%s", reserved[i]);

    cr_assert_eq(topic("boss", 1, 0, 8), STATUS_OK, "%s", heard.text);
    cr_expect_eq(heard.rows[0].topic.type, META_TOPIC_MIXED);
    cr_expect_eq(heard.rows[0].topic.ordered_queue_count, 4, "message groups keep their queues");
    cr_assert_eq(auto_create("app", 2, "orders"), STATUS_OK);
    cr_expect_str_eq(heard.text, "unchanged");
    cr_expect_eq(heard.rows[0].topic.queue_count, 8);
}

Test(fsm_admin, a_user_drops_topics_and_groups_of_its_instance)
{
    const struct meta_command orders = meta_fixture_topic(1, "orders", 0);
    struct meta_command billing = meta_fixture_group(1, "billing");
    struct meta_row row;

    fsm_fixture_raise(&fixture, FORMAT_CLASSIC);
    billing.row.group.max_attempts = 1;
    cr_assert_eq(apply(billing), STATUS_OK, "%s", heard.text);
    cr_assert_eq(topic("boss", 1, 0, 4), STATUS_OK);
    cr_expect_eq(as_user(META_TOPIC_DROP, "stranger", 3, orders), STATUS_UNAUTHENTICATED);
    cr_expect_eq(as_user(META_GROUP_DROP, "stranger", 3, billing), STATUS_UNAUTHENTICATED);
    cr_expect_eq(as_user(META_TOPIC_DROP, "app", 2, orders), STATUS_OK);
    cr_expect_eq(as_user(META_GROUP_DROP, "app", 2, billing), STATUS_OK);
    cr_expect_eq(as_user(META_TOPIC_DROP, "app", 2, orders), STATUS_NOT_FOUND);
    cr_expect_not_null(strstr(list(EVENTS_USERS).text, "app:one/orders:OK app:one/billing:OK"));
    cr_assert_eq(
        store_get(fixture.store, store_scratch(fixture.store), META_TABLE_INSTANCE, 1, 0, &row),
        STATUS_OK);
    cr_expect_eq(row.instance.deleted_topic_max, 1);
    cr_expect_eq(row.instance.deleted_group_max, 1);
}

/* Writes the user's row directly, so that the layout of its rules does not matter here. */
static void put_restricted(uint64_t id, const char *key)
{
    static const uint8_t blob[META_USER_RULES_BYTES_MAX] = { 1 };
    const struct meta_row row = { .table = META_TABLE_USER,
        .user = { .id = { id },
            .instance = { 1 },
            .access_key = bytes_from_text(key),
            .enabled = true,
            .networks = bytes_make(blob, META_USER_NETWORKS_BYTES_MAX),
            .rules = bytes_make(blob, sizeof(blob)),
            .is_restricted = true } };

    cr_assert_eq(store_begin(fixture.store), STATUS_OK);
    cr_assert_eq(store_put(fixture.store, &row), STATUS_OK);
    cr_assert_eq(store_commit(fixture.store, ++fixture.index, 1), STATUS_OK);
}

Test(fsm_admin, a_restricted_user_need_not_be_an_admin)
{
    fsm_fixture_raise(&fixture, FORMAT_CLASSIC);
    put_restricted(2, "app");
    cr_expect_eq(topic("app", 2, 0, 4), STATUS_OK, "%s", heard.text);
}

Test(fsm_admin, an_instance_with_the_most_users_and_rules_can_be_deleted)
{
    struct meta_command command = meta_fixture_instance("one", 1);
    char key[16];

    fsm_fixture_raise(&fixture, FORMAT_CLASSIC);
    for (uint32_t id = 4; id < 4 + 1022; id++) {
        (void)text_format(key, sizeof(key), "user%u", id);
        put_restricted(id, key);
    }
    command.type = META_INSTANCE_DELETE;
    command.row.instance.id.value = 1;
    cr_expect_eq(apply(command), STATUS_OK, "%s", heard.text);
    cr_expect_lt(store_changes(fixture.store)->used_bytes, KIB(128));
}
