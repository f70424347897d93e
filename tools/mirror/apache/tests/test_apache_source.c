/* Goal: the source lists and reads exactly what the brokers have, and reports each fault of theirs
 * without skipping anything. Method: the servers of apache_fixture.h, with faults switched on. */
#include "base/text.h"
#include "tools/mirror/apache/apache_source.h"
#include "tools/mirror/apache/tests/apache_fixture.h"

#define EXPECT_PART(text, part) cr_expect(strstr(text, part) != NULL, "%s", text)
#define CALL(function)                                                                             \
    fixture.source->ops->function(fixture.source, &fixture.catalog, &fixture.problem)

static struct fixture_server *const a = &fixture.brokers[0], *const b = &fixture.brokers[1];
static struct mirror_catalog *const catalog = &fixture.catalog;
static struct mirror_read last;
static bool is_done;
static char origin[64];

TestSuite(
    apache_source, .init = apache_fixture_setup, .fini = apache_fixture_teardown, .timeout = 120);

static struct mirror_topic *topic_named(const char *name)
{
    struct mirror_topic *topic = apache_catalog_topic(catalog, bytes_from_text(name));

    cr_assert_not_null(topic, "%s", name);
    return topic;
}

static const char *note_text(const char *code, const char *subject)
{
    for (uint32_t i = 0; i < catalog->note_count; i++) {
        if (strcmp(catalog->notes[i].code, code) == 0 &&
            bytes_equal_text(catalog->notes[i].subject, subject))
            return (const char *)catalog->notes[i].text.base;
    }
    return "";
}

static void on_read(struct mirror_read *read)
{
    for (uint32_t i = 0; i < read->message_count; i++) {
        const struct record_message *message = &read->messages[i];

        cr_assert_eq(message->offset, read->offset + i);
        cr_assert(message->body.size_bytes > 8 ||
                  bytes_equal(message->body, bytes_make(&message->offset, 8)));
        (void)text_copy(origin, sizeof(origin), message->origin_topic);
    }
    if (read->problem != NULL)
        fixture.problem = *read->problem;
    is_done = true;
    admin_wake(&fixture.admin);
}

static void read_start(const char *topic, uint32_t queue, uint64_t offset)
{
    last = (struct mirror_read){ .topic = topic_named(topic),
        .queue = queue,
        .offset = offset,
        .bytes_max = 1u << 20,
        .message_max = 1000,
        .done = on_read };
    is_done = false;
    fixture.source->ops->read(fixture.source, &last);
    cr_assert_not(is_done);
}

static enum status read_at(const char *topic, uint32_t queue, uint64_t offset)
{
    read_start(topic, queue, offset);
    while (!is_done)
        (void)admin_wait(&fixture.admin, 0);
    return last.status;
}

/* Returns the offset of the first read that brings nothing. */
static uint64_t read_on(uint64_t offset)
{
    while (read_at("orders", 0, offset) == STATUS_OK && last.message_count > 0)
        offset += last.message_count;
    return offset;
}

/* ---- the catalog ----------------------------------------------------------------------------- */

Test(apache_source, the_catalog_has_the_queues_of_all_brokers_and_nothing_of_the_system)
{
    a->topics = ",\"kv\":{\"attributes\":{\"cleanup.policy\":\"COMPACTION\"},\"perm\":6,"
                "\"readQueueNums\":1,\"writeQueueNums\":1},"
                "\"steps\":{\"attributes\":{\"message.type\":\"FIFO\"},\"perm\":4,"
                "\"readQueueNums\":3,\"writeQueueNums\":1}";
    b->packs_tables = true;
    cr_assert(apache_fixture_catalog(NULL), "%s", fixture.problem.why);
    cr_expect(bytes_equal_text(catalog->identity, "rocketmq C"));
    cr_assert(catalog->topic_count == 5 && catalog->group_count == 2);
    const struct mirror_topic *orders = topic_named("orders"), *steps = topic_named("steps");
    cr_assert(orders->queue_count == 4 && orders->settings.type == META_TOPIC_MIXED);
    cr_expect(bytes_equal_text(orders->queues[1].broker, "a") && orders->queues[1].id == 1);
    cr_expect(bytes_equal_text(orders->queues[2].broker, "b") && orders->queues[2].id == 0);
    cr_expect(steps->queue_count == 3 && steps->settings.type == META_TOPIC_FIFO &&
              steps->settings.permission == META_PERM_READ);
    const struct mirror_topic *pop = topic_named("%RETRY%billing_orders");
    cr_expect(pop->kind == MIRROR_RETRY && bytes_equal_text(pop->group, "billing"));
    cr_expect_neq(pop->queues[0].key, topic_named("%RETRY%billing")->queues[0].key);
    cr_expect_eq(topic_named("%DLQ%billing")->kind, MIRROR_DEAD);
    cr_expect(catalog->groups[0].settings.fifo && catalog->groups[0].settings.max_attempts == 4);
    EXPECT_PART(note_text("topic_left_out", "topic kv"), "compacted");
    EXPECT_PART(note_text("write_queues", "topic steps"), "FIFO");
}

static bool is_orders(UNUSED const void *context, struct bytes topic)
{
    return bytes_equal_text(topic, "orders");
}

Test(apache_source, looks_find_bounds_commits_and_members_and_take_no_more_memory)
{
    a->topics = ",\"audit\":{\"perm\":6,\"readQueueNums\":1,\"writeQueueNums\":1}";
    b->min_offset = 3;
    cr_assert(apache_fixture_catalog(&(struct mirror_selection){ is_orders, NULL }));
    cr_assert(catalog->topic_count == 4 && catalog->group_count == 1);
    cr_assert(CALL(look) && CALL(look_groups));
    const struct mirror_queue *queue = &topic_named("orders")->queues[2];
    cr_expect(queue->is_seen && queue->min_offset == 3 && queue->max_offset == 100 &&
              queue->last_time_ms == 2000);
    const struct mirror_group *group = &catalog->groups[0];
    cr_assert(group->is_seen && group->commit_count == 4 && group->member_count == 1);
    cr_expect(group->commits[2].offset == 5 && group->commits[3].offset == 7 &&
              group->commits[3].queue == 3 && group->commits[3].topic == 3);
    cr_expect(bytes_equal_text(group->other_topics, "audit"));
    size_t used_bytes = catalog->arena.used_bytes;
    cr_assert(CALL(look) && CALL(look_groups));
    cr_expect_eq(catalog->arena.used_bytes, used_bytes);
}

/* Before version 5.3, a topic's statistics have only the queues that are written. */
Test(apache_source, a_queue_that_is_only_read_has_bounds_too)
{
    b->topics = ",\"shrunk\":{\"perm\":6,\"readQueueNums\":4,\"writeQueueNums\":2}";
    b->min_offset = 3;
    cr_assert(apache_fixture_catalog(NULL) && CALL(look), "%s", fixture.problem.why);
    const struct mirror_topic *topic = topic_named("shrunk");
    cr_assert_eq(topic->queue_count, 4);
    for (const struct mirror_queue *queue = topic->queues; queue < topic->queues + 4; queue++)
        cr_expect(queue->is_seen && queue->min_offset == 3 && queue->max_offset == 100);
}

/* Go clients before version 2.1.2 consume under this name if the application gives none. */
Test(apache_source, the_default_group_of_go_clients_is_not_hidden)
{
    b->refused_request = APACHE_GROUPS;
    b->broken_body = "{\"subscriptionGroupTable\":{\"DEFAULT_CONSUMER\":{}}}";
    cr_assert(apache_fixture_catalog(NULL), "%s", fixture.problem.why);
    cr_expect_not_null(apache_catalog_group(catalog, BYTES_LITERAL("DEFAULT_CONSUMER")));
}

Test(apache_source, the_survey_tells_of_the_waiting_retries_of_pop_consumers)
{
    a->refused_request = APACHE_SETTINGS;
    a->broken_body = "brokerName=a\npopConsumerKVServiceEnable=true\n";
    b->refused_request = APACHE_TIMER_COUNTS;
    b->broken_body = "{\"timingCount\":{\"rmq_sys_REVIVE_LOG_C\":{\"count\":3}}}";
    cr_assert(
        apache_fixture_catalog(NULL) && CALL(look) && CALL(survey), "%s", fixture.problem.why);
    EXPECT_PART(note_text("waiting_delayed", "POP and gRPC consumers"), ": 3.");
    EXPECT_PART(note_text("pop_mode", "broker a"), "cannot count");
    EXPECT_PART(note_text("not_checked", "POP retries at broker a"), "does not show");
}

static void survey(void)
{
    cr_assert(
        apache_fixture_catalog(NULL) && CALL(look) && CALL(survey), "%s", fixture.problem.why);
}

#define EIGHTEEN_LEVELS "1s 1s 1s 1s 1s 1s 1s 1s 1s 1s 1s 1s 1s 1s 1s 1s 1s 1s"
#define ROW(name, read, write)                                                                     \
    ",\"" name "\":{\"perm\":6,\"readQueueNums\":" #read ",\"writeQueueNums\":" #write "}"

Test(apache_source, messages_are_counted_in_queues_that_the_broker_does_not_list)
{
    static const struct fixture_hidden hidden[] = { { "SCHEDULE_TOPIC_XXXX", 0, 0, 8 },
        { "SCHEDULE_TOPIC_XXXX", 18, 0, 12 }, { "SCHEDULE_TOPIC_XXXX", 70, 4, 6 },
        { "RMQ_SYS_TRANS_HALF_TOPIC", 0, 0, 100 }, { "rmq_sys_wheel_timer", 0, 0, 11 },
        { "orders", 15, 5, 5 }, { "orders", 30, 0, 6 }, { 0 } };

    a->hidden = hidden;
    a->settings = "messageDelayLevel=" EIGHTEEN_LEVELS " 1d\n";
    a->topics = ROW("%RETRY%deleted", 1, 1) ROW("closed", 0, 0);
    survey();
    EXPECT_PART(note_text("waiting_delayed", "source"), ": 13.");
    EXPECT_PART(note_text("waiting_delayed", "broker a"), "no longer has: 2.");
    EXPECT_PART(note_text("waiting_delayed", "timer wheel"), ": 4.");
    EXPECT_PART(note_text("open_transactions", "source"), "at most 10.");
    EXPECT_PART(note_text("removed_queues", "topic orders"), ": 6.");
    EXPECT_PART(note_text("not_copied", "topic %RETRY%deleted"), "100 messages");
    EXPECT_PART(note_text("not_copied", "topic closed"), "100 messages");
    cr_expect_str_empty(note_text("not_checked", "broker a"));
}

Test(apache_source, only_a_checkpoint_behind_the_commit_waits_in_the_revive_log)
{
    static const struct fixture_hidden hidden[] = { { "rmq_sys_REVIVE_LOG_C", 0, 0, 100 }, { 0 } };

    a->hidden = hidden;
    a->topics = ROW("rmq_sys_REVIVE_LOG_C", 8, 8);
    a->checkpoint_offset = 9;
    survey();
    cr_expect_str_empty(note_text("waiting_delayed", "POP and gRPC consumers"));
    a->checkpoint_offset = 97;
    survey();
    EXPECT_PART(note_text("waiting_delayed", "POP and gRPC consumers"), ": 3.");
}

Test(apache_source, what_a_broker_does_not_show_is_not_checked)
{
    static const int32_t requests[] = { APACHE_SETTINGS, APACHE_DELAY_OFFSETS, APACHE_COMMITS,
        APACHE_MAX_OFFSET, APACHE_TIMER_COUNTS, APACHE_TIMER_PROGRESS, APACHE_PRODUCERS };

    a->refusal_code = REMOTING_SYSTEM_BUSY;
    for (size_t i = 0; i < ARRAY_COUNT(requests); i++) {
        a->refused_request = requests[i];
        survey();
        EXPECT_PART(note_text("not_checked", "broker a"), "refused");
        cr_expect_str_empty(note_text("not_checked", "broker b"));
    }
    b->refused_request = APACHE_TIMER_COUNTS;
    b->broken_body = "{\"timingCount\":{\"orders\":{\"count\":-1}}}";
    survey();
    EXPECT_PART(note_text("not_checked", "timers of topic orders"), "cannot be right");
}

Test(apache_source, the_settings_of_all_brokers_become_one)
{
    a->settings = b->settings = "messageDelayLevel=1s 120s\nmaxTransferCountOnMessageInMemory=99\n";
    a->topics = ROW("tail", 2, 2) ROW("middle", 2, 1) ROW("sealed", 2, 0);
    b->topics = ROW("tail", 4, 1) ROW("middle", 2, 2);
    b->refused_request = APACHE_GROUPS;
    b->broken_body = "{\"subscriptionGroupTable\":{\"billing\":{\"consumeEnable\":false}}}";
    cr_assert(apache_fixture_catalog(NULL));
    cr_expect_str_eq(catalog->delay_levels, "1s,2m");
    cr_expect_eq(catalog->max_pull_messages, 99);
    cr_expect_eq(topic_named("tail")->settings.write_queue_count, 3);
    cr_expect_eq(topic_named("orders")->settings.write_queue_count, 0);
    cr_expect_eq(topic_named("middle")->settings.write_queue_count, 0);
    EXPECT_PART(note_text("write_queues", "topic middle"), "3 of its 4");
    EXPECT_PART(note_text("write_queues", "topic sealed"), "at least one");
    cr_expect(catalog->groups[0].settings.is_paused && !catalog->groups[1].settings.is_paused);
    EXPECT_PART(note_text("group_disabled", "group billing"), "some brokers");
    b->settings = "maxTransferCountOnMessageInMemory=5000\n";
    cr_assert(apache_fixture_catalog(NULL));
    cr_expect(catalog->delay_levels[0] == 0 && catalog->max_pull_messages == PULL_MESSAGES_MAX);
    EXPECT_PART(note_text("delay_levels", "delay levels"), "disagree");
    EXPECT_PART(note_text("pull_limit", "pull limit"), "5000");
    a->settings = b->settings = "messageDelayLevel=" EIGHTEEN_LEVELS " " EIGHTEEN_LEVELS
                                " " EIGHTEEN_LEVELS " " EIGHTEEN_LEVELS "\n";
    cr_assert(apache_fixture_catalog(NULL));
    cr_expect_str_empty(catalog->delay_levels);
    EXPECT_PART(note_text("delay_levels", "broker a"), "not copied");
}

Test(apache_source, the_survey_lists_clients_once_and_says_what_stays_behind)
{
    b->refused_request = APACHE_POP_MODES;
    b->refusal_code = REMOTING_NO_PERMISSION;
    cr_assert(apache_fixture_catalog(&(struct mirror_selection){ is_orders, NULL }));
    cr_assert(CALL(look) && CALL(survey), "%s", fixture.problem.why);
    cr_assert_eq(catalog->client_count, 2);
    cr_expect(catalog->clients[0].is_producer &&
              bytes_equal_text(catalog->clients[0].address, "10.0.0.8:2"));
    cr_expect(bytes_equal_text(catalog->clients[1].id, "a@\"b") &&
              bytes_equal_text(catalog->clients[1].version, "4.9.7"));
    cr_expect_eq(topic_named("orders")->message_bytes, 20);
    EXPECT_PART(note_text("broadcast_offsets", "group billing"), "their own files");
    EXPECT_PART(note_text("waiting_delayed", "topic orders"), ": 42.");
    EXPECT_PART(note_text("message_size", "broker a"), "8388608");
    EXPECT_PART(note_text("topic_unreadable", "topic %DLQ%billing"), "-r 1 -w 1 -p 6");
    EXPECT_PART(note_text("not_checked", "broker b"), "refused");
}

/* ---- reads ----------------------------------------------------------------------------------- */

Test(apache_source, a_backlog_is_read_with_many_pulls_at_once_whatever_a_pull_brings)
{
    a->max_offset = 5000;
    cr_assert(apache_fixture_catalog(NULL));
    cr_assert_eq(read_at("orders", 0, 0), STATUS_OK);
    cr_assert_eq(read_at("orders", 0, 32), STATUS_OK);
    cr_expect_eq(last.message_count, 1000);
    a->pull_limit = 7;
    cr_assert_eq(read_at("orders", 0, 1032), STATUS_OK);
    cr_expect_gt(last.message_count, 990);
    a->pull_limit = 32;
    a->pull_count = 0;
    cr_expect_eq(read_on(2000), 5000);
    cr_expect(last.status == STATUS_OK && last.max_offset == 5000);
    cr_expect_lt(a->pull_count, 140, "the pulls have grown again");
}

Test(apache_source, a_read_keeps_to_its_size_when_messages_become_large)
{
    a->max_offset = 1100;
    a->large_offset = 40;
    cr_assert(apache_fixture_catalog(NULL));
    cr_assert_eq(read_at("orders", 0, 0), STATUS_OK);
    cr_assert_eq(read_at("orders", 0, 40), STATUS_OK);
    cr_expect(last.message_count >= 1 && last.message_count <= 5);
    cr_expect_eq(read_on(1080), 1100);
}

Test(apache_source, a_missing_or_damaged_message_stops_the_read_exactly_there)
{
    a->max_offset = 500;
    a->missing_offset = 70;
    a->damaged_offset = 300;
    cr_assert(apache_fixture_catalog(NULL));
    cr_expect(read_on(0) == 70 && last.status == STATUS_CORRUPT);
    EXPECT_PART(fixture.problem.why, "message 70 in queue 0 of topic orders at broker a");
    cr_expect(read_on(71) == 300 && last.status == STATUS_CORRUPT);
    EXPECT_PART(fixture.problem.why, "checksum");
    cr_expect(read_on(301) == 500 && last.status == STATUS_OK);
}

Test(apache_source, no_pull_is_made_outside_the_known_bounds)
{
    a->min_offset = 10;
    cr_assert(apache_fixture_catalog(NULL));
    cr_expect(read_at("orders", 0, 9) == STATUS_NOT_FOUND && last.min_offset == 10);
    cr_expect(read_at("orders", 0, 101) == STATUS_NOT_FOUND && last.max_offset == 100);
    cr_expect_eq(a->outside_pull_count, 0);
    cr_expect_eq(read_at("orders", 0, 10), STATUS_OK);
    a->min_offset = 60;
    cr_expect(read_at("orders", 0, 42) == STATUS_NOT_FOUND && last.min_offset == 60);
}

Test(apache_source, a_closed_topic_names_the_command_that_opens_it)
{
    cr_assert(apache_fixture_catalog(NULL));
    cr_expect_eq(read_at("%DLQ%billing", 0, 0), STATUS_DENIED);
    EXPECT_PART(fixture.problem.hint, "-t '%DLQ%billing' -r 1 -w 1 -p 6");
    cr_expect(read_at("%DLQ%billing", 0, 100) == STATUS_OK && a->pull_count == 0);
    cr_expect_eq(read_at("%RETRY%billing_orders", 0, 0), STATUS_OK);
    cr_expect_str_eq(origin, "orders");
}

Test(apache_source, guarded_retries_are_read_as_their_group_and_no_group_is_invented)
{
    a->guards_retries = true;
    cr_assert(apache_fixture_catalog(NULL));
    cr_expect(read_at("%RETRY%billing", 0, 0) == STATUS_OK && last.message_count == 32);
    cr_expect_eq(read_at("%RETRY%billing_orders", 0, 100), STATUS_OK);
    cr_expect_eq(read_at("%RETRY%billing_orders", 0, 99), STATUS_DENIED);
    EXPECT_PART(fixture.problem.hint, "finish its retries");
}

Test(apache_source, a_cancelled_read_is_never_done)
{
    cr_assert(apache_fixture_catalog(NULL));
    for (int i = 0; i < 2; i++) { /* before and after the connection exists */
        read_start("orders", 0, 0);
        fixture.source->ops->cancel(fixture.source, &last);
        cr_assert(CALL(look));
        cr_expect_not(is_done);
        cr_expect_eq(read_on(0), 100);
    }
}

/* ---- faults ---------------------------------------------------------------------------------- */

Test(apache_source, a_vanished_broker_is_silent_and_is_found_at_its_new_address)
{
    cr_assert(apache_fixture_catalog(NULL));
    apache_fixture_stop(b);
    b->is_unlisted = true;
    cr_assert(apache_fixture_catalog(NULL) && CALL(look) && CALL(look_groups));
    cr_expect(bytes_equal_text(catalog->silent_brokers, "b"));
    const struct mirror_topic *orders = topic_named("orders");
    cr_assert_eq(orders->queue_count, 4);
    cr_expect(orders->queues[0].is_seen && !orders->queues[2].is_seen);
    cr_expect_not(catalog->groups[0].is_seen);
    cr_expect(
        read_at("orders", 2, 0) == STATUS_UNAVAILABLE && fixture.problem.code == ADMIN_UNREACHABLE);

    apache_fixture_start(b);
    b->is_unlisted = false;
    while (read_at("orders", 2, 0) != STATUS_OK)
        cr_assert_eq(fixture.problem.code, ADMIN_UNREACHABLE);
    apache_fixture_stop(&fixture.name_server);
    cr_assert(apache_fixture_catalog(NULL), "known brokers need no name server");
    cr_expect_eq(catalog->silent_brokers.size_bytes, 0);
}

Test(apache_source, another_broker_at_the_same_address_is_not_read)
{
    cr_assert(apache_fixture_catalog(NULL));
    b->is_unlisted = true;
    b->name = "c";
    cr_expect(read_at("orders", 2, 0) == STATUS_UNAVAILABLE && b->pull_count == 0);
    EXPECT_PART(fixture.problem.why, "broker c has that address");
}

Test(apache_source, a_server_that_never_answers_is_unreachable)
{
    fixture.admin.timeout_ms = 1;
    apache_fixture_open(NULL, NULL);
    fixture.name_server.is_mute = true;
    cr_assert_not(apache_fixture_catalog(NULL));
    cr_expect_eq(fixture.problem.code, ADMIN_UNREACHABLE);
}

Test(apache_source, requests_are_signed_and_a_refusal_names_the_right)
{
    apache_fixture_open("mirror", "secret");
    cr_assert(apache_fixture_catalog(NULL) && CALL(look));
    /* printf mirrororders | openssl dgst -sha1 -hmac secret -binary | base64 */
    cr_expect_str_eq(a->signature, "H4PEu1v8Zr8PuGGmBLL1jo9aO4Y=");
    a->refused_request = APACHE_PULL;
    a->refusal_code = REMOTING_SYSTEM_ERROR;
    a->refusal = "org.apache.rocketmq.acl.common.AclException: No default permission\x1b[2J";
    cr_expect(read_at("orders", 0, 0) == STATUS_DENIED && fixture.problem.code == ADMIN_DENIED);
    EXPECT_PART(fixture.problem.why, "read topic orders: No default permission?[2J");
    EXPECT_PART(fixture.problem.hint, "Sub on topic orders and on group TOOLS_CONSUMER");
}

Test(apache_source, a_damaged_table_and_a_tidemq_cluster_are_refused)
{
    b->refused_request = APACHE_RUNTIME;
    b->broken_body = "{\"table\":{\"tidemqVersion\":\"0.15.0\"}}";
    cr_expect(!apache_fixture_catalog(NULL) && fixture.problem.code == ADMIN_USAGE);
    EXPECT_PART(fixture.problem.hint, "--from-context");
    b->refused_request = APACHE_TOPICS;
    b->broken_body = "{\"topicConfigTable\":{\"orders\":{\"perm\":6,";
    cr_expect(!apache_fixture_catalog(NULL) && fixture.problem.code == ADMIN_FAILED);
    EXPECT_PART(fixture.problem.why, "malformed");
}

Test(apache_source, wrong_options_are_refused)
{
    const struct mirror_apache_options wrong[] = {
        { .name_servers = "" }, { .name_servers = "127.0.0.1:x" },
        { .name_servers = "127.0.0.1", .access_key = "a" },
        { .name_servers = "127.0.0.1", .is_tls = true, .tls_ca = "/dev/null" },
        { .name_servers = "127.0.0.1", .is_tls = true, .is_tls_unverified = true, .tls_key = "k" }
    };

    for (size_t i = 0; i < ARRAY_COUNT(wrong); i++) {
        cr_expect_null(mirror_apache_open(&fixture.admin, &wrong[i], &fixture.problem));
        cr_expect_eq(fixture.problem.code, ADMIN_USAGE);
    }
}
