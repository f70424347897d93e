/* Goal: heartbeats, member lists and locks reach the right shards, members on every node hear of a
 * change, and no client gets an incomplete answer. Method: frames over connections to two nodes.
 * The shards are a script that keeps a list of members, and records what it is asked. */
#include <criterion/criterion.h>

#include "base/bug.h"
#include "base/log.h"
#include "base/text.h"
#include "compute/gateway/remoting/remoting_client_private.h"
#include "compute/tests/classic_client.h"
#include "compute/tests/compute_fixture.h"
#include "net/proto/ask.h"
#include "net/proto/ids_codec.h"
#include "net/proto/member.h"

#define GROUP_G      201
#define NOTIFICATION 40

struct client {
    struct net_end end;
    size_t read_bytes;
    unsigned notification_count;
    const char *access_key;
    bool is_open;
};

static struct compute_fixture r;
static struct client a, b;
static struct classic_answer heard;

/* Client ids are single letters. */
static struct {
    bool is_member['z' + 1];    /* of group g */
    struct bytes subscriptions; /* of every member */
    uint8_t renew_flags;
    uint64_t silent_shard;
    char trace[512];
    unsigned named_count;
} shards;

static void trace(const char *verb, uint64_t number, struct bytes client)
{
    size_t at = strlen(shards.trace);

    cr_assert(text_format(shards.trace + at, sizeof(shards.trace) - at, "%s%s %u %.*s",
        at == 0 ? "" : ", ", verb, (unsigned)number, (int)client.size_bytes, client.base));
}

static uint64_t version_of_g(void)
{
    uint64_t version = 1;

    for (unsigned id = 'a'; id <= 'z'; id++)
        version |= (uint64_t)shards.is_member[id] << (id - 'a' + 1);
    return version;
}

static void answer_change(struct shard_ask *op, struct writer *out)
{
    bool is_join = op->verb == ASK_MEMBER_JOIN;
    struct member_change change;

    cr_assert_eq(member_change_decode(op->request, &change), STATUS_OK);
    cr_assert_eq(op->shard_number, change.group.value % CR_SHARDS);
    trace(is_join           ? "join"
          : change.is_final ? "unregister"
                            : "close",
        change.group.value, change.client);
    bool *is_member = &shards.is_member[change.group.value == GROUP_G ? change.client.base[0] : 0];
    uint8_t flags = *is_member != is_join ? MEMBER_NEWS_CHANGED : 0;
    *is_member = is_join;
    member_news_encode(out, &(struct member_news){ change.group, version_of_g(), flags, { 0 } });
}

static void answer_renewal(struct shard_ask *op, struct writer *out)
{
    struct reader in = { bytes_after(op->request, sizeof(struct uuid)) };
    struct member_renewal renewal;
    struct bytes client = BYTES_NONE, address;

    while (member_renewal_next(&in, &renewal) == STATUS_OK) {
        cr_assert_eq(op->shard_number, renewal.group.value % CR_SHARDS);
        for (uint32_t i = 0; i < renewal.count; i++, shards.named_count++) {
            (void)member_active_next(&in);
            cr_assert_eq(member_name_next(&in, &client, &address), STATUS_OK);
        }
        if (renewal.version != version_of_g() || shards.renew_flags != 0)
            member_news_encode(out,
                &(struct member_news){ renewal.group, version_of_g(), shards.renew_flags, client });
    }
    cr_assert_eq(reader_left(&in), 0);
}

/* Queue 3 is another client's. */
static void answer_locks(struct shard_ask *op, struct writer *out)
{
    struct member_locks locks;
    struct topic_id topic;
    uint32_t queue;

    cr_assert_eq(member_locks_decode(op->request, &locks), STATUS_OK);
    trace(op->verb == ASK_LOCK_TAKE ? "lock" : "unlock", op->shard_number, locks.client);
    struct reader in = { locks.queues };
    while (member_queue_next(&in, &topic, &queue) == STATUS_OK)
        writer_u8(out, queue != 3);
}

static enum status on_ask(struct shard_id shard, struct shard_ask *op)
{
    static uint8_t buffers[64][256];
    static unsigned turn;
    struct writer out = writer_make(buffers[turn++ % 64], sizeof(buffers[0]));

    if (shard.value == shards.silent_shard)
        return STATUS_OVERLOAD;
    if (op->verb == ASK_MEMBER_JOIN || op->verb == ASK_MEMBER_LEAVE)
        answer_change(op, &out);
    else if (op->verb == ASK_MEMBER_RENEW)
        answer_renewal(op, &out);
    else if (op->verb == ASK_LOCK_TAKE || op->verb == ASK_LOCK_RELEASE)
        answer_locks(op, &out);
    for (uint8_t id = 'a'; op->verb == ASK_MEMBER_LIST && id <= 'z'; id++) {
        if (shards.is_member[id])
            member_line_encode(&out, &(struct member_line){ .client = bytes_make(&id, 1),
                                         .has_description = shards.subscriptions.size_bytes > 0,
                                         .description.subscriptions = shards.subscriptions });
    }
    op->answer = writer_slice(&out);
    return out.used_bytes == 0 && op->verb != ASK_MEMBER_LIST ? STATUS_NOT_FOUND : STATUS_OK;
}

/* ---- clients --------------------------------------------------------------------------------- */

static void connect_to(struct client *client, bool is_second_node)
{
    const struct env_address second = { .host = "n3", .port = 8081 };

    *client = (struct client){ .access_key = "AK", .is_open = true };
    net_end_init(&client->end, &r.fixture, r.fixture.client);
    client->end.conn = conn_create(&(struct conn_options){ .env = r.fixture.client,
        .stream = net_connect(&r.fixture, is_second_node ? &second : &r.address),
        .is_client = true,
        .handlers = &net_end_handlers,
        .context = &client->end });
}

static void disconnect(struct client *client)
{
    if (!client->is_open)
        return;
    client->is_open = false;
    if (client->end.conn != NULL)
        net_end_close(&client->end, 100);
    fixture_run(&r.fixture, &client->end.is_closed);
    net_end_deinit(&client->end);
}

static void open_configured(void)
{
    compute_fixture_open(&r, 1);
    compute_fixture_format(FORMAT_CLASSIC);
    memset(&shards, 0, sizeof(shards));
    fake_reads.on_ask = on_ask;
    compute_fixture_run_ms(&r, 100);
    connect_to(&a, false);
}

static void begin(void)
{
    compute_fixture_config(&r);
    open_configured();
}

static void end(void)
{
    disconnect(&a);
    disconnect(&b);
    compute_fixture_close(&r);
}

/* Returns true if a response has arrived. Notifications are counted. */
static bool read_frames(struct client *client)
{
    while (classic_decode(
        bytes_after(bytes_make(client->end.got, client->end.got_bytes), client->read_bytes),
        &heard)) {
        client->read_bytes += heard.frame_bytes;
        if (heard.code != NOTIFICATION)
            return true;
        client->notification_count++;
    }
    return false;
}

/* The body has ' in place of ". */
static void send_request(struct client *client, struct classic_request request)
{
    uint8_t bytes[CLASSIC_REQUEST_BYTES];
    char body[CLASSIC_REQUEST_BYTES];

    cr_assert(text_copy(body, sizeof(body), bytes_from_text(request.body)));
    for (char *at = body; (at = strchr(at, '\'')) != NULL;)
        *at = '"';
    request.body = body;
    request.access_key = client->access_key;
    request.secret_key = "SK";
    struct bytes frame = classic_encode(r.fixture.client->mem, &request, bytes);
    net_end_write(&client->end, frame.base, frame.size_bytes);
}

static int call(struct client *client, struct classic_request request)
{
    send_request(client, request);
    for (unsigned ms = 0; !read_frames(client); ms++) {
        cr_assert_lt(ms, 20000, "no answer");
        compute_fixture_run_ms(&r, 1);
    }
    return heard.code;
}

static unsigned notifications(struct client *client)
{
    compute_fixture_run_ms(&r, 200);
    cr_assert_not(read_frames(client));
    unsigned count = client->notification_count;
    client->notification_count = 0;
    return count;
}

#define CONSUMER(group, model, topic, version)                                                     \
    "{'groupName':'" group "','messageModel':'" model "','subscriptionDataSet':[{'topic':'" topic  \
    "','subString':'*','subVersion':" version "}]}"
#define PLAIN(group) CONSUMER(group, "CLUSTERING", "orders", "1")
#define HEARTBEAT(id, consumers)                                                                   \
    ((struct classic_request){                                                                     \
        .code = 34, .body = "{'clientID':'" id "','consumerDataSet':[" consumers "]}" })
#define LIST                 ((struct classic_request){ .code = 38, .fields = { "consumerGroup", "g" } })
#define QUEUE(topic, number) "{'brokerName':'x','queueId':" number ",'topic':'" topic "'}"
#define LOCKS(request_code, queues)                                                                \
    ((struct classic_request){ .code = (request_code),                                             \
        .body = "{'consumerGroup':'g','clientId':'a','mqSet':[" queues "]}" })

static void expect_trace(const char *expected)
{
    cr_assert_str_eq(shards.trace, expected);
    shards.trace[0] = 0;
}

static void expect_body(const char *expected)
{
    char body[512];

    cr_assert(text_copy(body, sizeof(body), heard.body));
    for (char *at = body; (at = strchr(at, '"')) != NULL;)
        *at = '\'';
    cr_assert_str_eq(body, expected);
}

/* ---- members --------------------------------------------------------------------------------- */

Test(remoting_group, members_on_two_nodes_see_each_other, .init = begin, .fini = end)
{
    compute_fixture_second(&r);
    connect_to(&b, true);
    cr_assert_eq(call(&a, HEARTBEAT("a", PLAIN("g"))), 0, "%s", heard.remark);
    cr_assert_eq(notifications(&a), 1);
    cr_assert_eq(call(&b, HEARTBEAT("b", PLAIN("g"))), 0, "%s", heard.remark);
    cr_assert_eq(notifications(&a), 1);
    cr_assert_eq(call(&a, LIST), 0);
    expect_body("{'consumerIdList':['a','b']}");
    r.node->env->bug = "members_of_one_gateway";
    cr_assert_eq(call(&a, LIST), 0);
    expect_body(BUG_COMPILED ? "{'consumerIdList':['a']}" : "{'consumerIdList':['a','b']}");
    r.node->env->bug = NULL;

    cr_assert_eq(call(&b, (struct classic_request){ .code = 35,
                              .fields = { "clientID", "b", "consumerGroup", "g" } }),
        0);
    cr_assert_eq(notifications(&a), 1);
    disconnect(&b);
    disconnect(&a);
    compute_fixture_run_ms(&r, 100);
    expect_trace("join 201 a, join 201 b, unregister 201 b, close 201 a");
}

Test(remoting_group, producers_touch_no_shard, .init = begin, .fini = end)
{
    cr_assert_eq(call(&a, (struct classic_request){ .code = 34,
                              .body = "{'clientID':'a','producerDataSet':[{'groupName':'p'}]}" }),
        0);
    cr_assert_eq(call(&a, (struct classic_request){ .code = 35,
                              .fields = { "clientID", "a", "producerGroup", "p" } }),
        0);
    compute_fixture_run_ms(&r, 2 * MEMBER_RENEW_MS);
    expect_trace("");
    cr_assert_eq(shards.named_count, 0);
}

/* The time is simulated. Until a member is told, it consumes the queues of the new one too. */
Test(remoting_group, a_small_group_is_told_of_a_join_without_delay, .init = begin, .fini = end)
{
    connect_to(&b, false);
    cr_assert_eq(call(&a, HEARTBEAT("a", PLAIN("g"))), 0);
    cr_assert_eq(notifications(&a), 1);
    cr_assert_eq(call(&b, HEARTBEAT("b", PLAIN("g"))), 0);
    compute_fixture_run_ms(&r, 5);
    cr_assert_not(read_frames(&a));
    cr_assert_eq(a.notification_count, 1);
}

Test(remoting_group, a_new_version_and_broadcasts_notify_nobody, .init = begin, .fini = end)
{
    connect_to(&b, false);
    cr_assert_eq(call(&b, HEARTBEAT("b", CONSUMER("g", "BROADCASTING", "orders", "1"))), 0);
    cr_assert_eq(call(&a, HEARTBEAT("a", PLAIN("g"))), 0);
    cr_assert_gt(notifications(&a), 0);
    cr_assert_eq(call(&a, HEARTBEAT("a", CONSUMER("g", "CLUSTERING", "orders", "2"))), 0);
    compute_fixture_run_ms(&r, 2 * MEMBER_RENEW_MS);
    cr_assert_eq(notifications(&a), 0);
    cr_assert_eq(notifications(&b), 0);
}

static void on_log_line(
    void *context, UNUSED enum log_level level, const char *line, size_t size_bytes)
{
    writer_copy((struct writer *)context, line, size_bytes);
}

static uint64_t no_time(UNUSED void *context)
{
    return 0;
}

/* Runs for that long, and returns the node's warnings. */
static const char *warnings_of(uint64_t ms)
{
    static char text[2048];
    struct writer out = writer_make(text, sizeof(text));
    struct env *env = r.node->env;
    struct log *usual = env->log;

    env->log = log_create(env->mem, &(struct log_options){ LOG_WARN, on_log_line, no_time, &out });
    compute_fixture_run_ms(&r, ms);
    log_destroy(env->log);
    env->log = usual;
    writer_u8(&out, 0);
    return text;
}

Test(remoting_group, renewals_report_changes_and_end_without_heartbeats, .init = begin, .fini = end)
{
    cr_assert_eq(call(&a, HEARTBEAT("a", PLAIN("g"))), 0);
    cr_assert_eq(notifications(&a), 1);
    shards.is_member['z'] = true;
    shards.renew_flags = MEMBER_NEWS_DIFFER | MEMBER_NEWS_DUPLICATE | MEMBER_NEWS_NAMESPACES;
    const char *warnings = warnings_of(MEMBER_RENEW_MS);
    cr_assert_eq(notifications(&a), 1);
    cr_assert_not_null(strstr(warnings, "group.subscriptions_differ"), "%s", warnings);
    cr_assert_not_null(strstr(warnings, "group.namespaces_differ"), "%s", warnings);
    cr_assert_not_null(strstr(warnings, "group=g client=\"a\""), "%s", warnings);
    shards.renew_flags = 0;
    for (int i = 0; i < 5; i++) {
        compute_fixture_run_ms(&r, 30000);
        cr_assert_eq(call(&a, LIST), 0);
    }
    cr_assert(shards.named_count == 23 || shards.named_count == 24, "%u", shards.named_count);
    cr_assert_eq(notifications(&a), 0);
}

Test(remoting_group, a_list_without_the_asker_is_an_error, .init = begin, .fini = end)
{
    connect_to(&b, false);
    cr_assert_eq(call(&b, LIST), 1);
    cr_assert_eq(call(&a, HEARTBEAT("a", PLAIN("g"))), 0);
    shards.is_member['a'] = false;
    shards.is_member['z'] = true;
    cr_assert_eq(call(&a, LIST), 1);
    expect_trace("join 201 a, join 201 a");
    cr_assert_eq(call(&b, LIST), 0, "a connection without heartbeats");
    expect_body("{'consumerIdList':['a','z']}");

    shards.silent_shard = 11 + GROUP_G % CR_SHARDS;
    cr_assert_eq(call(&a, LIST), 1);
    cr_assert_neq(call(&a, HEARTBEAT("a", PLAIN("g"))), 0);
    cr_assert(classic_has(&heard, "does not answer"), "%s", heard.remark);
    shards.silent_shard = 0;
}

Test(remoting_group, go_gets_no_error_in_place_of_a_list, .init = begin, .fini = end)
{
    struct classic_request list = LIST;

    list.is_go = true;
    send_request(&a, list);
    compute_fixture_run_ms(&r, 5000);
    cr_assert_not(read_frames(&a));
    cr_assert_eq(call(&a, HEARTBEAT("a", PLAIN("g"))), 0);
    cr_assert_eq(call(&a, list), 0);
    expect_body("{'consumerIdList':['a']}");
}

/* Go says TAG whatever its filter is, and cannot apply an SQL92 filter itself. */
Test(remoting_group, a_go_pull_before_its_heartbeat_has_the_groups_filter, .init = begin,
    .fini = end)
{
    const struct classic_request pull = { .code = 11,
        .is_go = true,
        .fields = { "consumerGroup", "g", "expressionType", "TAG", "queueId", "0", "queueOffset",
            "0", "topic", "orders" } };
    struct member_subscription subscription = { .topic = BYTES_LITERAL("orders") };
    uint8_t bytes[64];

    cr_assert_eq(call(&a, pull), 24, "the group has no member");
    shards.is_member['z'] = true;
    for (int is_sql = 0; is_sql <= 1; is_sql++) {
        struct writer out = writer_make(bytes, sizeof(bytes));

        subscription.is_sql = is_sql;
        subscription.expression = bytes_from_text(is_sql ? "a > 1" : "a");
        member_subscription_encode(&out, &subscription);
        shards.subscriptions = writer_slice(&out);
        cr_assert_eq(call(&a, pull), 19, "%s", heard.remark);
        cr_expect_eq(filter_takes_all(&fake_reads.last_pull.filter), !is_sql);
    }
}

Test(remoting_group, a_refused_group_keeps_no_other_from_joining, .init = begin, .fini = end)
{
    cr_assert_neq(call(&a, HEARTBEAT("a", PLAIN("no good"))), 0);
    cr_assert_eq(call(&a, HEARTBEAT("a", PLAIN("no good") "," PLAIN("new") "," PLAIN("g"))), 0);
    cr_assert(classic_has(&heard, "consumer group"), "%s", heard.remark);
    const struct view_group *created =
        cluster_view_group(r.node->view, (struct instance_id){ 1 }, BYTES_LITERAL("new"));
    char expected[128];
    cr_assert_not_null(created);
    (void)text_format(
        expected, sizeof(expected), "join 201 a, join %u a", (unsigned)created->id.value);
    expect_trace(expected);

    /* A group that a later heartbeat does not name is left. */
    compute_fixture_run_ms(&r, REMOTING_CLIENT_REORDER_MS);
    fake_meta.group_status = STATUS_DENIED;
    cr_assert_eq(call(&a, HEARTBEAT("a", PLAIN("other") "," PLAIN("new"))), 0);
    cr_assert(classic_has(&heard, "cannot be created"), "%s", heard.remark);
    (void)text_format(
        expected, sizeof(expected), "join %u a, close 201 a", (unsigned)created->id.value);
    expect_trace(expected);
}

/* Sends both requests while the group "new" is being created. Returns the sum of their codes. */
static int overlap(struct classic_request first, struct classic_request second)
{
    int sum = 0;

    fake_meta.is_watch_held = true;
    send_request(&a, first);
    send_request(&a, second);
    compute_fixture_run_ms(&r, 50);
    fake_meta.is_watch_held = false;
    fake_meta_tell();
    compute_fixture_run_ms(&r, 200);
    for (int i = 0; i < 2; i++) {
        cr_assert(read_frames(&a));
        sum += heard.code;
    }
    return sum;
}

/* The C++ client sends heartbeats from two threads when it starts. */
Test(remoting_group, overlapping_heartbeats_both_succeed, .init = begin, .fini = end)
{
    cr_assert_eq(overlap(HEARTBEAT("a", PLAIN("new")), HEARTBEAT("a", PLAIN("new"))), 0);
    cr_assert_not_null(strstr(shards.trace, "join"));
}

/* One of those threads may have built its heartbeat before the consumer existed. */
Test(remoting_group, an_outdated_heartbeat_neither_prevents_nor_ends_a_membership, .init = begin,
    .fini = end)
{
    cr_assert_eq(overlap(HEARTBEAT("a", PLAIN("new")), HEARTBEAT("a", "")), 0);
    cr_assert_not_null(strstr(shards.trace, "join"));
    shards.trace[0] = 0;
    cr_assert_eq(call(&a, HEARTBEAT("a", PLAIN("g"))), 0);
    cr_assert_eq(call(&a, HEARTBEAT("a", "")), 0);
    compute_fixture_run_ms(&r, 200);
    expect_trace("join 201 a");
}

Test(remoting_group, a_heartbeat_does_not_overtake_an_unregistration, .init = begin, .fini = end)
{
    const struct classic_request unregister = { .code = 35,
        .fields = { "clientID", "a", "consumerGroup", "new" } };

    cr_assert_eq(overlap(HEARTBEAT("a", PLAIN("new")), unregister), 2);
    expect_trace("");
}

Test(remoting_group, a_close_does_not_overtake_a_join, .init = begin, .fini = end)
{
    shards.silent_shard = 11 + GROUP_G % CR_SHARDS;
    send_request(&a, HEARTBEAT("a", PLAIN("g")));
    compute_fixture_run_ms(&r, 20);
    disconnect(&a);
    shards.silent_shard = 0;
    compute_fixture_run_ms(&r, 500);
    expect_trace("join 201 a, close 201 a");
}

Test(remoting_group, a_node_that_closes_a_connection_removes_no_member, .init = begin, .fini = end)
{
    cr_assert_eq(call(&a, HEARTBEAT("a", PLAIN("g"))), 0);
    compute_fixture_run_ms(&r, 200000);
    cr_assert(a.end.is_closed, "it was idle");
    expect_trace("join 201 a");
}

Test(remoting_group, a_denied_topic_stops_no_other_topic, .init = begin, .fini = end)
{
    uint8_t rule[ACCESS_RULE_BYTES_MAX];
    size_t rule_bytes =
        access_rule_encode(&(struct access_rule){ ACCESS_TOPIC, ACCESS_SUB | ACCESS_GET, true,
                               BYTES_LITERAL("orders"), { 0 } },
            rule);

    fake_meta_put(&(struct meta_row){ .table = META_TABLE_USER,
        .user = { .id = { 9 },
            .instance = { 1 },
            .access_key = BYTES_LITERAL("LIMITED"),
            .secret_key = BYTES_LITERAL("SK"),
            .rules = bytes_make(rule, rule_bytes),
            .enabled = true } });
    a.access_key = "LIMITED";
    cr_assert_eq(
        call(&a, HEARTBEAT("a", PLAIN("g") "," CONSUMER("gfifo", "CLUSTERING", "fifo", "1"))), 0);
    cr_assert(classic_has(&heard, "orders"), "%s", heard.remark);
    cr_assert_eq(call(&a, LOCKS(41, QUEUE("orders", "0"))), 16);
    cr_assert_eq(call(&a, LOCKS(42, QUEUE("orders", "0"))), 16);
    cr_assert_eq(call(&a, LOCKS(41, QUEUE("orders", "0") "," QUEUE("%RETRY%g", "0"))), 0);
    expect_body("{'lockOKMQSet':[" QUEUE("%RETRY%g", "0") "]}");
    expect_trace("join 201 a, join 202 a, lock 0 a");

    /* Java 4 would time out and close its connection, also one that has had no heartbeat yet. */
    struct classic_request query = { .code = 14,
        .version = 409,
        .fields = { "consumerGroup", "g", "queueId", "0", "topic", "orders" } };
    connect_to(&b, false);
    b.access_key = "LIMITED";
    cr_expect_eq(call(&b, query), 0);
    query.version = 479;
    cr_expect_eq(call(&b, query), 16);
}

Test(remoting_group, clients_are_limited, .fini = end)
{
    compute_fixture_config(&r);
    r.config.client_limit = 2; /* one for each of the two instances */
    open_configured();
    connect_to(&b, false);
    cr_assert_eq(call(&a, HEARTBEAT("a", "")), 0);
    cr_assert_eq(call(&b, HEARTBEAT("b", "")), 2);
    cr_assert(classic_has(&heard, "client-limit"), "%s", heard.remark);
    disconnect(&a);
    compute_fixture_run_ms(&r, 10);
    cr_assert_eq(call(&b, HEARTBEAT("b", "")), 0);
}

Test(remoting_group, invalid_requests_are_explained, .init = begin, .fini = end)
{
    cr_assert_eq(call(&a, (struct classic_request){ .code = 34, .body = "{" }), 29);
    cr_assert_eq(call(&a, HEARTBEAT("", PLAIN("g"))), 29);
    cr_assert_eq(call(&a, (struct classic_request){ .code = 35 }), 29);
    cr_assert_eq(call(&a, (struct classic_request){ .code = 38 }), 29);
    cr_assert_eq(call(&a, (struct classic_request){ .code = 41, .body = "[]" }), 29);
    cr_assert_eq(
        call(&a, (struct classic_request){ .code = 46,
                     .body = "{'subscriptionData':{'expressionType':'SQL92','subString':'a >'}}" }),
        23);
    cr_assert_eq(
        call(&a, (struct classic_request){ .code = 46,
                     .body = "{'subscriptionData':{'expressionType':'SQL92','subString':'a>1'}}" }),
        0);
    expect_trace("");
}

/* ---- locks ----------------------------------------------------------------------------------- */

/* The queues of orders begin in shard 1, and those of retries in shard 0. */
#define SOME_QUEUES                                                                                \
    QUEUE("orders", "4")                                                                           \
    "," QUEUE("orders", "3") "," QUEUE("%RETRY%g", "0") "," QUEUE("orders", "8") "," QUEUE(        \
        "none", "0") "," QUEUE("orders", "0")

Test(remoting_group, each_shard_is_asked_once_for_its_locks, .init = begin, .fini = end)
{
    cr_assert_eq(call(&a, LOCKS(41, SOME_QUEUES)), 0, "%s", heard.remark);
    expect_body("{'lockOKMQSet':[" QUEUE("orders", "4") "," QUEUE("%RETRY%g", "0") "," QUEUE(
        "orders", "0") "]}");
    expect_trace("lock 0 a, lock 1 a");
    cr_assert_eq(call(&a, LOCKS(41, "")), 0);
    expect_body("{'lockOKMQSet':[]}");

    shards.silent_shard = 11;
    uint64_t begun_ms = compute_fixture_now_ms(&r);
    cr_assert_eq(call(&a, LOCKS(41, SOME_QUEUES)), 1);
    cr_assert_lt(compute_fixture_now_ms(&r) - begun_ms, 1000, "in simulated time");
}

Test(remoting_group, a_release_notifies_the_members_on_other_nodes, .init = begin, .fini = end)
{
    compute_fixture_second(&r);
    connect_to(&b, true);
    cr_assert_eq(call(&b, HEARTBEAT("b", PLAIN("g"))), 0);
    cr_assert_eq(notifications(&b), 1);
    cr_assert_eq(call(&a, LOCKS(42, QUEUE("orders", "3"))), 0);
    cr_assert_eq(notifications(&b), 0, "nothing was released");

    /* Clients close right behind a one-way release. */
    struct classic_request release = LOCKS(42, QUEUE("orders", "0"));
    release.flag = 2;
    send_request(&a, release);
    disconnect(&a);
    cr_assert_eq(notifications(&b), 1);
    expect_trace("join 201 b, unlock 0 a, unlock 1 a");
}

Test(remoting_group, names_of_locks_and_checks_may_have_any_letter_case, .init = begin, .fini = end)
{
    cr_assert_eq(call(&a, (struct classic_request){ .code = 41,
                              .body = "{'ConsumerGroup':'g','ClientId':'a','MqSet':["
                                      "{'BrokerName':'x','QueueId':1,'Topic':'orders'}]}" }),
        0);
    expect_body("{'lockOKMQSet':[" QUEUE("orders", "1") "]}");
    cr_assert_eq(call(&a, (struct classic_request){ .code = 46,
                              .body = "{'SubscriptionData':{'ExpressionType':'SQL92',"
                                      "'SubString':'a >'}}" }),
        23);
}
