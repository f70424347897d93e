/* Goal: the admin calls act in the signer's instance, and only admins change something. Method:
 * frames over a connection to the node. */
#include "compute/gateway/remoting/remoting.h"
#include "compute/gateway/remoting/tests/classic_fixture.h"
#include "net/proto/group_defaults.h"
#include "net/proto/inspect.h"

static struct classic_request make_topic(const char *key, const char *name)
{
    return (struct classic_request){ .code = 17,
        .access_key = key,
        .fields = { "attributes", "+message.type=FIFO", "perm", "6", "readQueueNums", "3", "topic",
            name, "writeQueueNums", "3" } };
}

static enum status tell_queues(struct shard_id shard, struct shard_ask *op)
{
    static const struct inspect_queue row = { 5, 7, 9, 1234 };
    const struct bytes older = BYTES_LITERAL("\5\0\0\0\7\0\0\0\0\0\0\0\11\0\0\0\0\0\0\0");

    op->answer = op->verb == ASK_QUEUES ? older : bytes_make(&row, sizeof(row));
    if (shard.value != 13)
        op->answer = BYTES_NONE;
    return STATUS_OK;
}

/* The answer for the most queues is longer than a connection's buffer may be. */
Test(remoting_admin, offsets_of_a_topic, .init = classic_begin, .fini = classic_end)
{
    char name[TOPIC_NAME_BYTES_MAX + 1] = { 0 };

    fake_reads.on_ask = tell_queues;
    cr_assert_eq(classic_call(classic_about(202, "AK", "orders")), 0, "%s", classic.heard.remark);
    CLASSIC_EXPECT_HAS("{\"brokerName\":\"default\",\"queueId\":5,\"topic\":\"orders\"}:"
                       "{\"lastUpdateTimestamp\":1234,\"maxOffset\":9,\"minOffset\":7}");
    memset(name, 't', TOPIC_NAME_BYTES_MAX);
    compute_fixture_topic(name, 150, META_TOPIC_NORMAL, META_PERM_READ_WRITE, QUEUES_MAX);
    for (unsigned i = 0; i < 3; i++)
        classic_write(&classic.first, classic_about(202, "AK", name));
    for (unsigned i = 0; i < 3; i++) {
        cr_assert_eq(classic_hear(&classic.first), 0, "%s", classic.heard.remark);
        CLASSIC_EXPECT_HAS("\"queueId\":4095");
    }
    fake_reads.next_ask = STATUS_CORRUPT;
    cr_expect_eq(classic_call(classic_about(202, "AK", "orders")), 2);
}

Test(remoting_admin, the_older_calls_work_below_format_14, .fini = classic_end)
{
    compute_fixture_config(&classic.r);
    compute_fixture_open(&classic.r, 1);
    compute_fixture_format(FORMAT_MESSAGING);
    compute_fixture_second(&classic.r);
    classic_put_user(9, "BOSS", true);
    classic_connect(&classic.first, 9876, NULL);
    compute_fixture_run_ms(&classic.r, 200);
    fake_reads.on_ask = tell_queues;
    cr_expect_eq(classic_call(classic_about(105, "AK", "orders")), 0);
    cr_expect_not(classic_has(&classic.heard, "spare"));
    cr_expect_eq(classic_call(classic_about(202, "AK", "orders")), 0, "%s", classic.heard.remark);
    CLASSIC_EXPECT_HAS("{\"lastUpdateTimestamp\":0,\"maxOffset\":9,\"minOffset\":7}");
    cr_expect_eq(classic_call(make_topic("BOSS", "new")), 0, "%s", classic.heard.remark);
    cr_expect_eq(classic_call(classic_about(351, "AK", "new")), 0);
    CLASSIC_EXPECT_HAS("{\"message.type\":\"FIFO\"}");
    cr_expect_eq(classic_call((struct classic_request){
                     .code = 200, .access_key = "BOSS", .body = "{\"groupName\":\"new\"}" }),
        0);
    cr_expect_eq(classic_call(classic_about(215, "BOSS", "new")), 3);
    CLASSIC_EXPECT_HAS("format 14");
}

Test(remoting_admin, only_an_admin_makes_something, .init = classic_begin, .fini = classic_end)
{
    struct classic_request group = { .code = 200,
        .access_key = "AK",
        .body = "{\"groupName\":\"new\",\"consumeMessageOrderly\":true}" };

    cr_expect_eq(classic_call(make_topic("AK", "new")), 16);
    CLASSIC_EXPECT_HAS("tidectl user update AK --admin");
    cr_expect_eq(classic_call(group), 16);
    cr_expect_eq(fake_meta.ensure_count, 0);
    cr_assert_eq(classic_call(make_topic("BOSS", "new")), 0, "%s", classic.heard.remark);
    cr_expect_eq(fake_meta.ensure_user, 9);
    cr_expect_eq(
        cluster_view_topic(classic.r.node->view, (struct instance_id){ 1 }, BYTES_LITERAL("new"))
            ->type,
        META_TOPIC_FIFO);
    group.access_key = "BOSS";
    cr_assert_eq(classic_call(group), 0, "%s", classic.heard.remark);
    cr_expect(
        cluster_view_group(classic.r.node->view, (struct instance_id){ 1 }, BYTES_LITERAL("new"))
            ->fifo);
    fake_meta.ensure_status = STATUS_CONFLICT;
    cr_expect_eq(classic_call(group), 29);
    fake_meta.ensure_status = STATUS_UNAUTHENTICATED;
    cr_expect_eq(classic_call(group), 16);
    fake_meta.is_silent = true;
    cr_expect_eq(classic_call(group), 1);
    CLASSIC_EXPECT_HAS("may be done or not");
    classic_write(&classic.first, group); /* its connection and the node end while it waits */
    compute_fixture_run_ms(&classic.r, 10);
}

Test(remoting_admin, attributes_of_a_group, .init = classic_begin, .fini = classic_end)
{
    static const struct {
        const char *attributes;
        int code;
        bool has_lite_model, is_exclusive;
    } cases[] = {
        { "\"+lite.sub.model\":\"Exclusive\",\"+lite.bind.topic\":\"t\"", 0, true, true },
        { "\"lite.sub.model\":\"Shared\"", 0, true, false },
        { "\"-lite.sub.model\":\"\"", 0, true, false },
        { "\"+priority.factor\":\"100\",\"-lite.sub.client.quota\":\"\"", 0, false, false },
        { "\"+lite.sub.model\":\"Mine\"", 29, false, false },
        { "\"+priority.factor\":\"50\",\"+lite.bind.topic\":\"t\"", 29, false, false },
        { "\"+lite.sub.reset.offset.exclusive\":\"true\"", 29, false, false },
        { "\"\":\"1\"", 29, false, false },
    };
    char body[256], name[8];

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        (void)text_format(name, sizeof(name), "new%u", i);
        (void)text_format(body, sizeof(body), "{\"groupName\":\"%s\",\"attributes\":{%s}}", name,
            cases[i].attributes);
        cr_expect_eq(classic_call((struct classic_request){
                         .code = 200, .access_key = "BOSS", .body = body }),
            cases[i].code, "case %u: %s", i, classic.heard.remark);
        const struct view_group *group = cluster_view_group(
            classic.r.node->view, (struct instance_id){ 1 }, bytes_from_text(name));
        cr_expect_eq(group != NULL, cases[i].code == 0, "case %u", i);
        if (group == NULL)
            continue;
        cr_expect_eq(group->is_lite_exclusive, cases[i].is_exclusive, "case %u", i);
        cr_expect_eq(fake_meta.ensure_named, cases[i].has_lite_model ? GROUP_NAMES_LITE_MODEL : 0);
    }
}

Test(remoting_admin, no_credentials_where_none_are_asked_for, .fini = classic_end)
{
    compute_fixture_config(&classic.r);
    classic_open();
    access_destroy(
        classic.r.node->access); /* the setting is for 127.0.0.1, which no simulated host has */
    classic.r.node->broker.access = classic.r.node->access =
        access_create(classic.r.node->env, classic.r.node->view, true, true);
    cr_expect_eq(classic_call(classic_about(105, NULL, "orders")), 0);
    cr_expect_eq(classic_call(make_topic(NULL, "new")), 16);
    CLASSIC_EXPECT_HAS("tidectl user create anonymous --admin");
    classic_put_user(10, "anonymous", true);
    compute_fixture_run_ms(&classic.r, 10);
    cr_expect_eq(classic_call(make_topic(NULL, "new")), 0, "%s", classic.heard.remark);
    cr_expect_eq(fake_meta.ensure_user, 10);
}

Test(remoting_admin, a_flood_of_changes, .init = classic_begin, .fini = classic_end)
{
    uint64_t began_ms = compute_fixture_now_ms(&classic.r);
    unsigned made_count = 0;

    fake_meta.ensure_status = STATUS_CONFLICT;
    for (unsigned i = 0; i < 2 * REMOTING_CHANGES_BURST; i++)
        classic_write(&classic.first, make_topic("BOSS", "new"));
    for (unsigned i = 0; i < 2 * REMOTING_CHANGES_BURST; i++) {
        made_count += classic_hear(&classic.first) == 29;
        cr_assert(classic.heard.code == 29 || classic.heard.code == 2);
    }
    cr_expect_eq(made_count, fake_meta.ensure_count);
    cr_expect_geq(made_count, REMOTING_CHANGES_BURST);
    cr_expect_leq(made_count,
        REMOTING_CHANGES_BURST + 1 +
            (compute_fixture_now_ms(&classic.r) - began_ms) * REMOTING_CHANGES_PER_S / 1000);
    cr_expect_lt(made_count, 2 * REMOTING_CHANGES_BURST);
}
