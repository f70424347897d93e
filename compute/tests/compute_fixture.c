/* See compute_fixture.h. */
#include "compute/tests/compute_fixture.h"

#include <criterion/criterion.h>
#include <stdio.h>

#include "base/env_sim/env_sim.h"
#include "base/text.h"
#include "net/hmac.h"
#include "net/grpc/grpc.h"

extern const struct config_table compute_config_table;

/* ---- the node -------------------------------------------------------------------------------- */

void compute_fixture_config(struct compute_fixture *r)
{
    memset(r, 0, sizeof(*r));
    config_defaults(&compute_config_table, &r->config);
    (void)text_copy(r->config.listen, sizeof(r->config.listen), BYTES_LITERAL("n1:8081"));
    (void)text_copy(r->config.http, sizeof(r->config.http), BYTES_LITERAL("n1:0"));
    (void)text_copy(r->config.meta, sizeof(r->config.meta), BYTES_LITERAL("m1:9701"));
    (void)text_copy(r->config.rpc, sizeof(r->config.rpc), BYTES_LITERAL("n1:9721"));
    r->config.allow_clear = true;
    r->config.linger_min_ms = 100;
    r->config.linger_idle_ms = 50;
}

static void on_serving(struct compute_node *node)
{
    (void)node;
}

static struct compute_fixture *the_fixture;

static void on_second_stopped(struct compute_node *node, enum status reason, const char *text)
{
    cr_assert_eq(node, the_fixture->second.node);
    cr_assert_eq(reason, STATUS_OK, "%s", text);
    the_fixture->second.is_stopped = true;
}

void compute_fixture_second(struct compute_fixture *r)
{
    const struct net_identity internal = { .role = TLS_ROLE_COMPUTE, .node = CR_SECOND };
    const struct net_identity public_port = { .is_public_port = true, .wants_h2 = true };
    struct compute_second *second = &r->second;

    memset(second, 0, sizeof(*second));
    second->machine = env_sim_node_add((struct env_sim_world *)r->fixture.world, "n3");
    second->env = env_sim_node_start(second->machine);
    second->config = r->config;
    (void)text_copy(second->config.name, sizeof(second->config.name), BYTES_LITERAL("compute-2"));
    (void)text_copy(second->config.listen, sizeof(second->config.listen), BYTES_LITERAL("n3:8081"));
    (void)text_copy(second->config.http, sizeof(second->config.http), BYTES_LITERAL("n3:0"));
    (void)text_copy(second->config.rpc, sizeof(second->config.rpc), BYTES_LITERAL("n3:9721"));
    struct compute_node_options options = { .env = second->env,
        .config = &second->config,
        .tls_internal = net_context(&r->pki, second->env, &internal),
        .tls_public = net_context(&r->pki, second->env, &public_port),
        .on_stopped = on_second_stopped };
    net_uuid(1, options.cluster.bytes);
    net_uuid(CR_SECOND, options.uuid.bytes);
    second->node = compute_node_create(&options);
    compute_fixture_run_ms(r, 200);
    cr_assert(second->node->self.is_registered);
}

void compute_fixture_shard(struct compute_fixture *r, uint64_t id, uint8_t owner, uint8_t desired)
{
    static uint64_t epoch = 100;
    struct meta_row row = { .table = META_TABLE_SHARD,
        .shard = {
            .id = { id }, .instance = { 1 }, .number = (uint32_t)(id - 11), .epoch = ++epoch } };

    if (owner != 0) {
        net_uuid(owner, row.shard.owner.node.bytes);
        row.shard.owner.incarnation =
            owner == CR_NODE ? r->node->self.incarnation : r->second.node->self.incarnation;
    }
    net_uuid(desired, row.shard.desired.bytes);
    fake_meta_put(&row);
}

static void second_close(struct compute_fixture *r)
{
    struct compute_second *second = &r->second;

    if (second->env == NULL)
        return;
    if (!second->is_stopped) {
        compute_node_stop(second->node);
        fixture_run(&r->fixture, &second->is_stopped);
    }
    compute_node_destroy(second->node);
    compute_fixture_run_ms(r, 500);
    second->env = NULL;
}

static void on_stopped(struct compute_node *node, enum status reason, const char *text)
{
    cr_assert_eq(node, the_fixture->node);
    cr_assert(!the_fixture->is_stopped, "stopped twice");
    the_fixture->is_stopped = true;
    the_fixture->stop_reason = reason;
    (void)text_copy(the_fixture->stop_text, sizeof(the_fixture->stop_text), bytes_from_text(text));
}

void compute_fixture_topic(const char *name, uint64_t id, enum meta_topic_type type,
    enum meta_permission permission, uint32_t queues)
{
    const struct meta_row row = { .table = META_TABLE_TOPIC,
        .topic = { .id = { id },
            .instance = { 1 },
            .name = bytes_from_text(name),
            .type = (uint8_t)type,
            .permission = (uint8_t)permission,
            .queue_count = queues,
            .number = (uint32_t)(id % 16384),
            .shard_base = 1 } };

    fake_meta_put(&row);
}

static void put_instance(uint64_t id, const char *name, uint32_t shards, struct uuid desired)
{
    struct meta_row row = { .table = META_TABLE_INSTANCE,
        .instance = { .id = { id },
            .name = bytes_from_text(name),
            .shard_count = shards,
            .replicas = 1,
            .ack_quorum = 1,
            .receipt_keys = { { .id = 1, .key = { 1, 2, 3 } } } } };

    fake_meta_put(&row);
    for (uint32_t i = 0; i < shards; i++) {
        row = (struct meta_row){ .table = META_TABLE_SHARD,
            .shard = { .id = { id * 10 + 1 + i },
                .instance = { id },
                .number = i,
                .epoch = 3,
                .desired = desired } };
        fake_meta_put(&row);
    }
}

static void put_user(uint64_t id, uint64_t instance, const char *ak, const char *sk, bool enabled)
{
    const struct meta_row row = { .table = META_TABLE_USER,
        .user = { .id = { id },
            .instance = { instance },
            .access_key = bytes_from_text(ak),
            .secret_key = bytes_from_text(sk),
            .enabled = enabled } };

    fake_meta_put(&row);
}

static void put_group(uint64_t id, const char *name, bool fifo, uint64_t fixed_ms)
{
    const struct meta_row row = { .table = META_TABLE_GROUP,
        .group = { .id = { id },
            .instance = { 1 },
            .name = bytes_from_text(name),
            .fifo = fifo,
            .max_attempts = 16,
            .retry = fixed_ms > 0 ? META_RETRY_FIXED : META_RETRY_LADDER,
            .retry_fixed_ms = fixed_ms,
            .created_ms = 1 } };

    fake_meta_put(&row);
}

static void put_rows(struct uuid node)
{
    put_instance(1, "default", CR_SHARDS, node);
    put_instance(2, "other", 1, node);
    compute_fixture_topic("orders", 101, META_TOPIC_NORMAL, META_PERM_READ_WRITE, 8);
    compute_fixture_topic("fifo", 102, META_TOPIC_FIFO, META_PERM_READ_WRITE, 4);
    compute_fixture_topic("delay", 103, META_TOPIC_DELAY, META_PERM_READ_WRITE, 4);
    compute_fixture_topic("tx", 104, META_TOPIC_TRANSACTION, META_PERM_READ_WRITE, 4);
    compute_fixture_topic("reads", 105, META_TOPIC_NORMAL, META_PERM_READ, 4);
    compute_fixture_topic("writes", 106, META_TOPIC_NORMAL, META_PERM_WRITE, 4);
    compute_fixture_topic("one", 107, META_TOPIC_NORMAL, META_PERM_READ_WRITE, 1);
    put_group(201, "g", false, 0);
    put_group(202, "gfifo", true, 0);
    put_group(203, "gfixed", false, 7000);
    put_user(1, 1, "AK", "SK", true);
    put_user(2, 1, "OFF", "SK", false);
    put_user(3, 2, "AK2", "SK2", true);
}

void compute_fixture_make(struct compute_fixture *r, uint64_t seed)
{
    const struct net_identity internal = { .role = TLS_ROLE_COMPUTE };
    const struct net_identity public_port = { .is_public_port = true, .wants_h2 = true };
    const struct net_identity client = { .is_public_client = true, .wants_h2 = true };

    fake_shard_reset();
    net_fixture_open_sim(&r->fixture, seed);
    arena_init(&r->arena, r->fixture.client->mem, MIB(256));
    net_pki_open(&r->pki, r->fixture.client);
    the_fixture = r;
    r->block_count = r->fixture.env->mem->block_count;
    struct compute_node_options options = { .env = r->fixture.env,
        .config = &r->config,
        .tls_internal = net_context(&r->pki, r->fixture.env, &internal),
        .tls_public = net_context(&r->pki, r->fixture.env, &public_port),
        .on_serving = on_serving,
        .on_stopped = on_stopped };
    r->client_tls = net_context(&r->pki, r->fixture.client, &client);
    net_uuid(1, options.cluster.bytes);
    net_uuid(CR_NODE, options.uuid.bytes);
    r->node = compute_node_create(&options);
    put_rows(options.uuid);
    r->address = (struct env_address){ .host = "n1", .port = 8081 };
}

void compute_fixture_format(uint32_t format)
{
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_CLUSTER, .cluster.format = format });
}

void compute_fixture_run_ms(struct compute_fixture *r, uint64_t ms)
{
    struct env_sim_world *world = (struct env_sim_world *)r->fixture.world;

    env_sim_run_until(world, env_sim_now_ns(world) + ms * 1000000u);
}

uint64_t compute_fixture_now_ms(struct compute_fixture *r)
{
    return env_sim_now_ns((struct env_sim_world *)r->fixture.world) / 1000000u;
}

static void on_open(struct grpc_client *client, void *context)
{
    (void)client;
    ((struct compute_fixture *)context)->is_open = true;
}

static void on_close(struct grpc_client *client, enum status reason, void *context)
{
    struct compute_fixture *r = (struct compute_fixture *)context;

    (void)client;
    (void)reason;
    r->is_closed = true;
    r->client = NULL;
}

void compute_fixture_connect(struct compute_fixture *r, struct tls_context *tls)
{
    const struct grpc_client_options options = { .env = r->fixture.client,
        .address = r->address,
        .tls = tls,
        .authority = "localhost",
        .on_open = on_open,
        .on_close = on_close,
        .context = r };

    r->is_open = r->is_closed = false;
    r->client = grpc_client_open(&options);
    fixture_run(&r->fixture, &r->is_open);
}

void compute_fixture_disconnect(struct compute_fixture *r)
{
    if (r->client == NULL)
        return;
    grpc_client_close(r->client);
    fixture_run(&r->fixture, &r->is_closed);
}

void compute_fixture_open(struct compute_fixture *r, uint64_t seed)
{
    compute_fixture_make(r, seed);
    compute_fixture_run_ms(r, 50);
    cr_assert(r->node->self.is_registered);
    compute_fixture_connect(r, NULL);
}

void compute_fixture_close(struct compute_fixture *r)
{
    compute_fixture_disconnect(r);
    second_close(r);
    if (!r->is_stopped) {
        compute_node_stop(r->node);
        fixture_run(&r->fixture, &r->is_stopped);
    }
    compute_node_destroy(r->node);
    compute_fixture_run_ms(r, 500); /* closed streams go a little later */
    /* One block more: the table of metrics grew. Everything else came back. */
    cr_assert_leq(r->fixture.env->mem->block_count, r->block_count + 1);
    tls_context_destroy(r->client_tls);
    net_pki_close(&r->pki);
    arena_deinit(&r->arena);
    fixture_close_sim(&r->fixture);
}

/* ---- calls ----------------------------------------------------------------------------------- */

static void ask_on_message(struct grpc_client_call *call, struct bytes message, void *context)
{
    struct asked *asked = (struct asked *)context;

    (void)call;
    cr_assert_lt(asked->frame_count, CR_FRAMES_MAX);
    asked->frames[asked->frame_count] = arena_copy(&asked->r->arena, message);
    cr_assert_not_null(asked->frames[asked->frame_count].base);
    asked->frame_count++;
    asked->has_frame = true;
}

static void ask_on_end(
    struct grpc_client_call *call, int grpc_code, struct bytes text, void *context)
{
    struct asked *asked = (struct asked *)context;

    (void)call;
    asked->is_done = true;
    asked->grpc_code = grpc_code;
    (void)text_copy(asked->text, sizeof(asked->text), text);
}

/* Headers as an SDK makes them; the count. */
static unsigned headers_make(
    struct compute_fixture *r, const struct caller *caller, struct h2_header headers[8])
{
    static const struct caller nobody = { .access_key = NULL };
    static char authorization[1024], hex[64];
    const struct caller *who = caller == NULL ? &nobody : caller;
    const char *ak = who->access_key == NULL ? "AK" : who->access_key;
    const char *sk = who->secret_key == NULL ? "SK" : who->secret_key;
    const char *date = who->date_time == NULL ? "20260101T000000Z" : who->date_time;
    unsigned count = 0;
    uint8_t mac[HMAC_SHA1];

    struct hmac_key *key = hmac_key_create(r->fixture.client->mem, HMAC_SHA1, bytes_from_text(sk));
    hmac_sign(key, bytes_from_text(date), mac);
    hmac_key_destroy(key);
    text_hex(mac, sizeof(mac), !who->is_lower, hex);
    (void)snprintf(authorization, sizeof(authorization),
        "MQv2-HMAC-SHA1 Credential=%s%s, SignedHeaders=x-mq-date-time, Signature=%s", ak,
        who->scope == NULL ? "" : who->scope, hex);
    if (who->authorization != NULL)
        (void)text_copy(authorization, sizeof(authorization), bytes_from_text(who->authorization));
    if (!who->is_unsigned)
        headers[count++] =
            (struct h2_header){ BYTES_LITERAL("authorization"), bytes_from_text(authorization) };
    if (!who->has_no_date)
        headers[count++] =
            (struct h2_header){ BYTES_LITERAL("x-mq-date-time"), bytes_from_text(date) };
    if (!who->has_no_id)
        headers[count++] = (struct h2_header){ BYTES_LITERAL("x-mq-client-id"),
            bytes_from_text(who->client_id == NULL ? "client-1" : who->client_id) };
    if (who->language != NULL)
        headers[count++] =
            (struct h2_header){ BYTES_LITERAL("x-mq-language"), bytes_from_text(who->language) };
    if (who->version != NULL)
        headers[count++] = (struct h2_header){ BYTES_LITERAL("x-mq-client-version"),
            bytes_from_text(who->version) };
    if (who->is_proxied)
        headers[count++] =
            (struct h2_header){ BYTES_LITERAL("x-forwarded-for"), BYTES_LITERAL("192.0.2.7") };
    return count;
}

static void start(struct compute_fixture *r, struct asked *asked, const char *rpc,
    struct bytes message, const struct caller *caller, uint64_t timeout_ms, bool keep_open)
{
    struct h2_header headers[8];
    char path[128];

    memset(asked, 0, sizeof(*asked));
    asked->r = r;
    (void)snprintf(path, sizeof(path), "/apache.rocketmq.v2.%s%s",
        strchr(rpc, '/') == NULL ? "MessagingService/" : "", rpc);
    const struct grpc_client_request request = { .path = rpc[0] == '/' ? rpc : path,
        .metadata = headers,
        .metadata_count = headers_make(r, caller, headers),
        .message = message,
        .keep_open = keep_open,
        .timeout_ms = timeout_ms,
        .on_message = ask_on_message,
        .on_end = ask_on_end,
        .context = asked };
    asked->call = grpc_client_start(r->client, &request);
    cr_assert_not_null(asked->call);
}

void ask_start(struct compute_fixture *r, struct asked *asked, const char *rpc,
    const struct ProtobufCMessage *request, const struct caller *caller, uint64_t timeout_ms)
{
    size_t size_bytes = grpc_packed_bytes(request);
    void *packed = arena_alloc(&r->arena, size_bytes + 1);

    cr_assert_not_null(packed);
    grpc_pack(request, packed);
    start(r, asked, rpc, bytes_make(packed, size_bytes), caller, timeout_ms, false);
}

void ask_stream(
    struct compute_fixture *r, struct asked *asked, const char *rpc, const struct caller *caller)
{
    start(r, asked, rpc, BYTES_NONE, caller, 0, true);
}

void ask_wait(struct asked *asked)
{
    fixture_run(&asked->r->fixture, &asked->is_done);
}

void ask(struct compute_fixture *r, struct asked *asked, const char *rpc,
    const struct ProtobufCMessage *request)
{
    ask_start(r, asked, rpc, request, NULL, 3000);
    ask_wait(asked);
    cr_assert_eq(asked->grpc_code, 0, "%s: grpc %d %s", rpc, asked->grpc_code, asked->text);
}

struct ProtobufCMessage *asked_unpack(
    const struct asked *asked, unsigned i, const ProtobufCMessageDescriptor *descriptor)
{
    struct ProtobufCMessage *message = NULL;

    cr_assert_lt(i, asked->frame_count, "frame %u of %u", i, asked->frame_count);
    cr_assert_eq(grpc_unpack(descriptor, &asked->r->arena, asked->frames[i], &message), STATUS_OK);
    return message;
}

static V2(Status) * status_of(const struct asked *asked, unsigned i)
{
    V2(HeartbeatResponse) *answer = (V2(HeartbeatResponse) *)asked_unpack(
        asked, i, &apache__rocketmq__v2__heartbeat_response__descriptor);

    cr_assert_not_null(answer->status, "frame %u has no status", i);
    cr_assert_neq(answer->status->message[0], 0, "a status without words");
    return answer->status;
}

int asked_code(const struct asked *asked, unsigned i)
{
    return (int)status_of(asked, i)->code;
}

const char *asked_message(const struct asked *asked, unsigned i)
{
    return status_of(asked, i)->message;
}

/* ---- requests -------------------------------------------------------------------------------- */

#define MAKE(r, type, init, name)                                                                  \
    V2(type) *name = (V2(type) *)arena_alloc(&(r)->arena, sizeof(*name));                          \
    *name = (V2(type))V2_INIT(init)

V2(Resource) * make_resource(struct compute_fixture *r, const char *name)
{
    MAKE(r, Resource, RESOURCE, resource);

    resource->name = (char *)(uintptr_t)arena_copy(&r->arena, bytes_from_text(name)).base;
    return resource;
}

V2(Message) * make_message(struct compute_fixture *r, const char *topic, const char *body)
{
    static unsigned number;
    char id[40];
    MAKE(r, Message, MESSAGE, message);
    MAKE(r, SystemProperties, SYSTEM_PROPERTIES, system);

    (void)snprintf(id, sizeof(id), "01AABBCCDDEEFF%020X", ++number);
    message->topic = make_resource(r, topic);
    message->system_properties = system;
    message->body.len = strlen(body);
    message->body.data = (uint8_t *)(uintptr_t)arena_copy(&r->arena, bytes_from_text(body)).base;
    system->message_id = (char *)(uintptr_t)arena_copy(&r->arena, bytes_from_text(id)).base;
    system->message_type = V2_ENUM(MESSAGE_TYPE__NORMAL);
    system->body_encoding = V2_ENUM(ENCODING__IDENTITY);
    return message;
}

V2(SendMessageRequest) * make_send(struct compute_fixture *r, V2(Message) * message)
{
    MAKE(r, SendMessageRequest, SEND_MESSAGE_REQUEST, request);
    V2(Message) **list = (V2(Message) **)arena_alloc(&r->arena, sizeof(*list));

    list[0] = message;
    request->n_messages = 1;
    request->messages = list;
    return request;
}

Google__Protobuf__Duration *make_duration(struct compute_fixture *r, int64_t ms)
{
    Google__Protobuf__Duration *duration =
        (Google__Protobuf__Duration *)arena_alloc(&r->arena, sizeof(*duration));

    *duration = (Google__Protobuf__Duration)GOOGLE__PROTOBUF__DURATION__INIT;
    duration->seconds = ms / 1000;
    duration->nanos = (int32_t)(ms % 1000) * 1000000;
    return duration;
}

V2(ReceiveMessageRequest) *
    make_receive(struct compute_fixture *r, const char *topic, const char *group, int batch)
{
    MAKE(r, ReceiveMessageRequest, RECEIVE_MESSAGE_REQUEST, request);
    MAKE(r, MessageQueue, MESSAGE_QUEUE, queue);

    queue->topic = make_resource(r, topic);
    request->group = make_resource(r, group);
    request->message_queue = queue;
    request->batch_size = batch;
    request->invisible_duration = make_duration(r, 10000);
    request->long_polling_timeout = make_duration(r, 0);
    return request;
}

int64_t send_one(struct compute_fixture *r, const char *topic, const char *body)
{
    struct asked asked;

    ask(r, &asked, "SendMessage", &make_send(r, make_message(r, topic, body))->base);
    cr_assert_eq(asked_code(&asked, 0), 20000, "%s", asked_message(&asked, 0));
    V2(SendMessageResponse) *answer = (V2(SendMessageResponse) *)asked_unpack(
        &asked, 0, &apache__rocketmq__v2__send_message_response__descriptor);
    cr_assert_eq(answer->n_entries, 1);
    return answer->entries[0]->offset;
}

uint64_t compute_fixture_scrape(struct compute_fixture *fixture, const char *name, const char *end)
{
    struct mem *mem = fixture->node->env->mem;
    uint64_t value = UINT64_MAX;
    char *page, *rest;
    size_t page_bytes;

    metrics_render(fixture->node->env->metrics, mem, &page, &page_bytes);
    for (char *line = strtok_r(page, "\n", &rest); line != NULL;
         line = strtok_r(NULL, "\n", &rest)) {
        const char *at = strstr(line, end);

        if (strncmp(line, name, strlen(name)) == 0 && at != NULL)
            cr_assert_eq(text_parse_u64(bytes_from_text(at + strlen(end)), &value), STATUS_OK);
    }
    mem_free(mem, page);
    return value;
}
