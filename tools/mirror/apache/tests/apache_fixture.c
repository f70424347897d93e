/* See apache_fixture.h. */
#include "tools/mirror/apache/tests/apache_fixture.h"

#include "base/env_uv/env_uv.h"
#include "base/text.h"
#include "net/body_codec.h"
#include "net/crc32.h"
#include "tools/mirror/apache/apache_names.h"

#define LARGE_BYTES (200u << 10)
#define TOPIC(name, read, write, perm)                                                             \
    "\"" name "\":{\"perm\":" #perm ",\"readQueueNums\":" #read ",\"writeQueueNums\":" #write "}"

struct fixture fixture;
static char text[8192];
static uint8_t large[LARGE_BYTES], messages[8u << 20];

static void host_encode(struct writer *out, bool is_v6)
{
    if (is_v6)
        writer_bytes(out, BYTES_LITERAL("\x20\x01\x0d\xb8\0\0\0\0\0\0\0\0"));
    writer_u32_be(out, 0x0A000007);
    writer_u32_be(out, 4711);
}

void apache_fixture_encode(struct writer *out, const struct fixture_message *message)
{
    size_t first = out->used_bytes;

    writer_u32_be(out, 0);
    writer_u32_be(out, message->has_long_topic ? 0xDAA320AB : 0xDAA320A7);
    writer_u32_be(out, (crc32_ieee(message->body) & INT32_MAX) ^ message->has_wrong_crc);
    writer_u32_be(out, 0);
    writer_u32_be(out, 5); /* the flag */
    writer_u64_be(out, message->offset);
    writer_u64_be(out, 0x1234);
    writer_u32_be(out, message->sys_flag);
    writer_u64_be(out, 1000); /* the born time */
    host_encode(out, (message->sys_flag & 0x10) != 0);
    writer_u64_be(out, 2000); /* the store time */
    host_encode(out, (message->sys_flag & 0x20) != 0);
    writer_u32_be(out, 3); /* the reconsume count */
    writer_u64_be(out, 0);
    writer_u32_be(out, (uint32_t)message->body.size_bytes);
    writer_bytes(out, message->body);
    if (message->has_long_topic)
        writer_u8(out, (uint8_t)(strlen(message->topic) >> 8));
    writer_u8(out, (uint8_t)strlen(message->topic));
    writer_bytes(out, bytes_from_text(message->topic));
    writer_u16_be(out, (uint16_t)strlen(message->properties));
    writer_bytes(out, bytes_from_text(message->properties));
    cr_assert(!out->failed);
    struct writer size = writer_make(out->base + first, sizeof(uint32_t));
    writer_u32_be(&size, (uint32_t)(out->used_bytes - first));
}

/* ---- answers --------------------------------------------------------------------------------- */

static void answer_pull(
    struct fixture_server *server, const struct remoting_frame *in, struct remoting_out *out)
{
    uint64_t offset = (uint64_t)remoting_frame_number(in, "queueOffset", 0);
    uint64_t count =
        u64_min((uint64_t)remoting_frame_number(in, "maxMsgNums", 0), server->pull_limit);
    struct writer body = writer_make(messages, sizeof(messages));

    struct bytes group = remoting_frame_field(in, "consumerGroup");
    bool is_owner = bytes_equal_text(group, "billing") &&
                    bytes_equal_text(remoting_frame_field(in, "topic"), "%RETRY%billing");

    cr_assert(bytes_equal_text(group, "TOOLS_CONSUMER") || (server->guards_retries && is_owner));
    if (server->guards_retries && !is_owner) {
        out->code = REMOTING_NO_PERMISSION;
        out->remark = BYTES_LITERAL("retry topic does not match consumer group.");
        return;
    }
    cr_assert_eq(remoting_frame_number(in, "sysFlag", 1) & 1, 0, "a pull must not commit");
    server->pull_count++;
    remoting_out_put_number(out, "minOffset", (int64_t)server->min_offset);
    remoting_out_put_number(out, "maxOffset", (int64_t)server->max_offset);
    if (offset < server->min_offset || offset > server->max_offset) {
        server->outside_pull_count++;
        out->code = REMOTING_PULL_OFFSET_MOVED;
        return;
    }
    (void)text_copy(text, sizeof(text), remoting_frame_field(in, "topic"));
    for (; offset < server->max_offset && count > 0; offset++) {
        bool is_large = server->large_offset != 0 && offset >= server->large_offset;
        const struct fixture_message message = { .topic = text,
            .properties = offset != 0 && offset == server->checkpoint_offset ? "TAGS\1ck\2"
                                                                             : "UNIQ_KEY\1id\2",
            .body =
                is_large ? bytes_make(large, sizeof(large)) : bytes_make(&offset, sizeof(offset)),
            .offset = offset,
            .has_wrong_crc = offset != 0 && offset == server->damaged_offset };

        if (offset != 0 && offset == server->missing_offset)
            continue;
        apache_fixture_encode(&body, &message);
        count = is_large ? 0 : count - 1;
    }
    out->body = writer_slice(&body);
    out->code = body.used_bytes > 0 ? REMOTING_SUCCESS : REMOTING_PULL_NOT_FOUND;
}

static void put_brokers(void)
{
    const char *separator = "";

    (void)text_format(text, sizeof(text), "{\"brokerAddrTable\":{");
    for (size_t i = ARRAY_COUNT(fixture.brokers); i-- > 0;) {
        const struct fixture_server *broker = &fixture.brokers[i];

        if (broker->is_unlisted)
            continue;
        (void)text_format(text + strlen(text), sizeof(text) - strlen(text),
            "%s\"%s\":{\"brokerAddrs\":{0:\"127.0.0.1:%u\"},\"brokerName\":\"%s\",\"cluster\":"
            "\"C\"}",
            separator, broker->name, broker->address.port, broker->name);
        separator = ",";
    }
    (void)text_format(text + strlen(text), sizeof(text) - strlen(text), "}}");
}

/* The table comes in two pages. */
static void put_topics(
    const struct fixture_server *server, const struct remoting_frame *in, struct remoting_out *out)
{
    static const char *const first[] = { TOPIC("orders", 2, 2, 6), TOPIC("C", 1, 1, 7),
        TOPIC("TBW102", 8, 8, 7), TOPIC("%DLQ%billing", 1, 1, 2), TOPIC("%RETRY%billing", 1, 1, 6),
        TOPIC("%RETRY%billing_orders", 1, 1, 6) };

    remoting_out_put_number(out, "totalTopicNum", ARRAY_COUNT(first) + 1);
    if (remoting_frame_number(in, "topicSeq", 0) == 0) {
        (void)text_format(text, sizeof(text),
            "{\"dataVersion\":{\"counter\":4},\"topicConfigTable\":{%s,%s,%s,%s,%s,%s}}", first[0],
            first[1], first[2], first[3], first[4], first[5]);
        return;
    }
    cr_assert(bytes_equal_text(remoting_frame_field(in, "dataVersion"), "{\"counter\":4}"));
    (void)text_format(text, sizeof(text),
        "{\"dataVersion\":{\"counter\":4},\"topicConfigTable\":{" TOPIC("%s", 1, 1, 7) "%s}}",
        server->name, server->topics != NULL ? server->topics : "");
}

static void put_bounds(const struct fixture_server *server)
{
    unsigned long long min = server->min_offset, max = server->max_offset;

    (void)text_format(text, sizeof(text),
        "{\"offsetTable\":{{\"queueId\":1}:{\"maxOffset\":%llu,\"minOffset\":%llu},"
        "{\"queueId\":0}:{\"lastUpdateTimestamp\":2000,\"maxOffset\":%llu,\"minOffset\":%llu}}}",
        max, min, max, min);
}

static uint64_t bound_of(const struct fixture_server *server, const struct remoting_frame *in)
{
    struct bytes topic = remoting_frame_field(in, "topic");
    int64_t queue = remoting_frame_number(in, "queueId", 0);
    int64_t count = bytes_equal_text(topic, "shrunk") ? 4 : 1 + bytes_equal_text(topic, "orders");
    bool is_min = in->code == APACHE_MIN_OFFSET;

    for (const struct fixture_hidden *at = server->hidden; at != NULL && at->topic != NULL; at++) {
        if (bytes_equal_text(topic, at->topic) && at->queue == queue)
            return is_min ? at->min_offset : at->max_offset;
    }
    if (queue >= count || apache_names_is_system_topic(topic))
        return 0;
    return is_min ? server->min_offset : server->max_offset;
}

static const char *fixed_body(int32_t code)
{
    switch (code) {
    case APACHE_GROUPS:
        return "{\"subscriptionGroupTable\":{\"TOOLS_CONSUMER\":{},\"other\":{},"
               "\"billing\":{\"retryMaxTimes\":3,\"consumeMessageOrderly\":true}}}";
    case APACHE_TOPIC_GROUPS:
        return "{\"groupList\":[\"billing\"]}";
    case APACHE_COMMITS:
        return "{\"offsetTable\":{\"orders@billing\":{1:7,0:5,9:1},\"audit@billing\":{0:1},"
               "\"rmq_sys_REVIVE_LOG_C@CID_RMQ_SYS_REVIVE_GROUP\":{0:9},"
               "\"RMQ_SYS_TRANS_HALF_TOPIC@CID_RMQ_SYS_TRANS\":{0:90}}}";
    case APACHE_CONSUMERS:
        return "{\"connectionSet\":[{\"clientAddr\":\"10.0.0.9:1\",\"clientId\":\"a\\u0040\\\"b\","
               "\"language\":\"JAVA\",\"version\":407}],\"messageModel\":\"BROADCASTING\"}";
    case APACHE_PRODUCERS:
        return "{\"data\":{\"CLIENT_INNER_PRODUCER\":[{\"clientId\":\"x\"}],"
               "\"shop\":[{\"clientId\":\"p\",\"remoteIP\":\"/10.0.0.8:2\"}]}}";
    case APACHE_TIMER_COUNTS:
        return "{\"timingCount\":{\"orders\":{\"count\":21}}}";
    case APACHE_DELAY_OFFSETS:
        return "{\"offsetTable\":{1:5,19:2}}";
    case APACHE_RUNTIME:
    case APACHE_POP_MODES:
        return "{}";
    default:
        cr_assert_fail("the request %d might change the source", code);
        return "";
    }
}

static void answer_make(
    struct fixture_server *server, const struct remoting_frame *in, struct remoting_out *out)
{
    text[0] = '\0';
    if (in->code == APACHE_TOPIC_BOUNDS)
        (void)text_copy(
            server->signature, sizeof(server->signature), remoting_frame_field(in, "Signature"));
    if (in->code == server->refused_request) {
        out->code = server->refusal_code;
        out->remark = bytes_from_text(server->refusal);
        out->body = bytes_from_text(server->broken_body);
        return;
    }
    if (in->code == APACHE_PULL) {
        answer_pull(server, in, out);
        return;
    }
    if (in->code == APACHE_TIMER_PROGRESS) {
        static const uint8_t checkpoint[56] = { [31] = 7 }; /* its offset in the timer topic */

        out->body = bytes_make(checkpoint, sizeof(checkpoint));
        return;
    }
    if (in->code == APACHE_MIN_OFFSET || in->code == APACHE_MAX_OFFSET)
        remoting_out_put_number(out, "offset", (int64_t)bound_of(server, in));
    else if (in->code == APACHE_BROKERS)
        put_brokers();
    else if (in->code == APACHE_TOPICS)
        put_topics(server, in, out);
    else if (in->code == APACHE_TOPIC_BOUNDS)
        put_bounds(server);
    else if (in->code == APACHE_SETTINGS)
        (void)text_format(text, sizeof(text), "maxMessageSize=8388608\nbrokerName=%s\n%s",
            server->name, server->settings != NULL ? server->settings : "");
    else
        (void)text_format(text, sizeof(text), "%s", fixed_body(in->code));
    out->body = bytes_from_text(text);
}

static void request_serve(struct fixture_peer *peer, size_t frame_bytes)
{
    uint8_t head[2048];
    struct writer writer = writer_make(head, sizeof(head));
    struct body_buffer packed = { 0 };
    struct remoting_frame in;
    struct remoting_out out;
    struct arena arena;

    arena_init(&arena, fixture.admin.mem, 1u << 20);
    cr_assert_eq(remoting_frame_decode(peer->input, frame_bytes, &arena, &in), STATUS_OK);
    remoting_out_init(&out, REMOTING_SUCCESS);
    answer_make(peer->server, &in, &out);
    if (peer->server->packs_tables && in.code == APACHE_TOPICS) {
        cr_assert_eq(
            body_codec_pack(fixture.admin.mem, BODY_CODEC_ZLIB, out.body, &packed), STATUS_OK);
        out.body = bytes_make(packed.base, packed.size_bytes);
    }
    remoting_frame_encode_head(&writer, &out, in.opaque, REMOTING_FLAG_RESPONSE, false);
    conn_write(peer->conn, writer_slice(&writer));
    conn_write(peer->conn, out.body);
    mem_free(fixture.admin.mem, packed.base);
    arena_deinit(&arena);
}

/* ---- servers --------------------------------------------------------------------------------- */

static void on_data(UNUSED struct conn *conn, struct bytes data, void *context)
{
    struct fixture_peer *peer = (struct fixture_peer *)context;
    struct remoting_prefix prefix;

    if (peer->server->is_mute)
        return;
    cr_assert_leq(peer->input_bytes + data.size_bytes, sizeof(peer->input));
    memcpy(peer->input + peer->input_bytes, data.base, data.size_bytes);
    peer->input_bytes += data.size_bytes;
    while (
        remoting_frame_prefix(bytes_make(peer->input, peer->input_bytes), &prefix) == STATUS_OK &&
        prefix.frame_bytes <= peer->input_bytes) {
        request_serve(peer, prefix.frame_bytes);
        peer->input_bytes -= prefix.frame_bytes;
        memmove(peer->input, peer->input + prefix.frame_bytes, peer->input_bytes);
    }
}

static void on_close(UNUSED struct conn *conn, UNUSED enum status reason, void *context)
{
    ((struct fixture_peer *)context)->conn = NULL;
    admin_wake(&fixture.admin);
}

static void on_accept(
    UNUSED struct env_listener *listener, struct env_stream *stream, void *context)
{
    static const struct conn_handlers handlers = { .on_data = on_data, .on_close = on_close };
    struct fixture_server *server = (struct fixture_server *)context;
    struct fixture_peer *peer = server->peers;

    while (peer->conn != NULL)
        cr_assert(++peer < server->peers + FIXTURE_CONNS_MAX);
    peer->server = server;
    peer->input_bytes = 0;
    peer->conn = conn_create(&(struct conn_options){
        .env = fixture.admin.env, .stream = stream, .handlers = &handlers, .context = peer });
}

void apache_fixture_start(struct fixture_server *server)
{
    const struct env_listen_options options = { { "127.0.0.1", 0 }, 16, on_accept, server };
    uint32_t holder;

    cr_assert_eq(env_listen(fixture.admin.env, &options, &server->listener, &holder), STATUS_OK);
    env_listener_address(fixture.admin.env, server->listener, &server->address);
}

static void on_stopped(struct env_req *req)
{
    CONTAINER_OF(req, struct fixture_server, closing)->listener = NULL;
    admin_wake(&fixture.admin);
}

void apache_fixture_stop(struct fixture_server *server)
{
    if (server->listener != NULL)
        env_listener_close(fixture.admin.env, &server->closing, server->listener, on_stopped);
    while (server->listener != NULL)
        (void)admin_wait(&fixture.admin, 0);
    for (struct fixture_peer *peer = server->peers; peer < server->peers + FIXTURE_CONNS_MAX;
        peer++) {
        if (peer->conn != NULL)
            conn_close(peer->conn, 0);
        while (peer->conn != NULL)
            (void)admin_wait(&fixture.admin, 0);
    }
}

void apache_fixture_setup(void)
{
    const struct env_uv_options options = { .log_level = LOG_ERROR };

    cr_assert_eq(env_uv_create(&options, &fixture.admin.env), STATUS_OK);
    fixture.admin.host = (struct admin_host){ .run = env_uv_run, .stop = env_uv_stop };
    fixture.admin.mem = fixture.admin.env->mem;
    fixture.admin.timeout_ms = 30000;
    apache_fixture_start(&fixture.name_server);
    for (size_t i = 0; i < ARRAY_COUNT(fixture.brokers); i++) {
        fixture.brokers[i].name = i == 0 ? "a" : "b";
        fixture.brokers[i].max_offset = 100;
        fixture.brokers[i].pull_limit = 32;
        apache_fixture_start(&fixture.brokers[i]);
    }
}

void apache_fixture_open(const char *access_key, const char *secret_key)
{
    const struct mirror_apache_options options = {
        .name_servers = text, .access_key = access_key, .secret_key = secret_key
    };
    uint16_t old_port = fixture.name_server.address.port;

    apache_fixture_stop(&fixture.name_server);
    apache_fixture_start(&fixture.name_server);
    (void)text_format(text, sizeof(text), "127.0.0.1:%u; 127.0.0.1:%u", old_port,
        fixture.name_server.address.port);
    fixture.source = mirror_apache_open(&fixture.admin, &options, &fixture.problem);
    cr_assert_not_null(fixture.source, "%s", fixture.problem.why);
}

bool apache_fixture_catalog(const struct mirror_selection *selection)
{
    if (fixture.source == NULL)
        apache_fixture_open(NULL, NULL);
    arena_deinit(&fixture.catalog.arena);
    return fixture.source->ops->catalog(
        fixture.source, selection, &fixture.catalog, &fixture.problem);
}

/* The end of the loop also checks that all memory was freed. */
void apache_fixture_teardown(void)
{
    arena_deinit(&fixture.catalog.arena);
    if (fixture.source != NULL)
        fixture.source->ops->close(fixture.source);
    apache_fixture_stop(&fixture.name_server);
    for (size_t i = 0; i < ARRAY_COUNT(fixture.brokers); i++)
        apache_fixture_stop(&fixture.brokers[i]);
    env_uv_destroy(fixture.admin.env);
}
