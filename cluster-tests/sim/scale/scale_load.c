/* See scale_load.h. A message's body holds its serial number and the number of its instance. */
#include "cluster-tests/sim/scale/scale_load.h"

#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/arena.h"
#include "base/assert.h"
#include "base/text.h"
#include "net/grpc/grpc.h"
#include "net/grpc/grpc_client.h"
#include "net/hmac.h"

#define V2(name)      Apache__Rocketmq__V2__##name
#define V2_INIT(name) APACHE__ROCKETMQ__V2__##name##__INIT
#define V2_ENUM(name) APACHE__ROCKETMQ__V2__##name
#define TEXT(literal) ((char *)(uintptr_t)(literal))

#define SERVICE      "/apache.rocketmq.v2.MessagingService/"
#define DATE         "20260101T000000Z"
#define CODE_OK      20000
#define MESSAGES_MAX (1u << 23)
#define BODY_WORDS   32
#define CALL_MS      3000u
#define POLL_S       10
#define INVISIBLE_S  15
#define RETRY_MS     200u
#define ROUTE_MS     30000u
#define BATCH_MAX    32
#define ARENA_BYTES  (1u << 20)

enum mark { ACKNOWLEDGED = 1, RECEIVED = 2 };

struct held {
    char *id, *receipt;
};

struct tenant {
    struct scale_load *load; /* borrowed */
    uint32_t number;
    char name[32];
    struct grpc_client *grpc; /* NULL: not connected */
    bool is_open, is_sending, is_consuming;
    uint32_t serial; /* of the message in flight */
    int code;        /* of the response to that send */
    uint64_t routed_ms;
    struct env_timer send_timer, receive_timer;
    struct held held[BATCH_MAX];
    uint32_t held_count;
};

struct scale_load {
    struct scale_cluster *cluster; /* borrowed */
    struct env *env;
    struct arena arena;
    char signature[2 * HMAC_SHA1 + 1];
    uint64_t period_ms; /* 0 while the load drains */
    struct tenant *tenants;
    uint32_t tenant_count, sending_count, next_serial;
    uint8_t *marks; /* enum mark, by serial number */
    struct scale_load_counts counts;
};

static void mark(struct scale_load *load, uint32_t serial, enum mark flag)
{
    load->counts.missing_count -= load->marks[serial] == ACKNOWLEDGED;
    load->marks[serial] |= (uint8_t)flag;
    load->counts.missing_count += load->marks[serial] == ACKNOWLEDGED;
}

static void body_make(const struct tenant *tenant, uint32_t serial, uint32_t body[BODY_WORDS])
{
    body[0] = serial;
    for (uint32_t i = 1; i < BODY_WORDS; i++)
        body[i] = tenant->number + i * serial;
}

/* ---- calls ----------------------------------------------------------------------------------- */

static void on_open(UNUSED struct grpc_client *grpc, void *context)
{
    ((struct tenant *)context)->is_open = true;
}

static void on_close(UNUSED struct grpc_client *grpc, UNUSED enum status reason, void *context)
{
    struct tenant *tenant = (struct tenant *)context;

    tenant->grpc = NULL;
    tenant->is_open = false;
}

/* Returns false while the connection is being opened. */
static bool tenant_connect(struct tenant *tenant)
{
    struct scale_load *load = tenant->load;
    struct grpc_client_options options = { .env = load->env,
        .address = { .port = 8081 },
        .on_open = on_open,
        .on_close = on_close,
        .context = tenant };

    if (tenant->grpc != NULL)
        return tenant->is_open;
    (void)text_format(options.address.host, sizeof(options.address.host), "c%u",
        1 + (uint32_t)(env_random(load->env) % load->cluster->size.compute_count));
    tenant->grpc = grpc_client_open(&options);
    return false;
}

/* `request` has the path, the timeout and the callbacks. Returns false if nothing was sent. */
static bool tenant_call(
    struct tenant *tenant, const ProtobufCMessage *message, struct grpc_client_request request)
{
    char authorization[160];
    size_t size_bytes = grpc_packed_bytes(message);
    void *packed = mem_alloc(tenant->load->env->mem, size_bytes);

    (void)text_format(authorization, sizeof(authorization),
        "MQv2-HMAC-SHA1 Credential=%s, SignedHeaders=x-mq-date-time, Signature=%s", tenant->name,
        tenant->load->signature);
    const struct h2_header metadata[] = {
        { BYTES_LITERAL("x-mq-client-id"), bytes_from_text(tenant->name) },
        { BYTES_LITERAL("x-mq-date-time"), BYTES_LITERAL(DATE) },
        { BYTES_LITERAL("authorization"), bytes_from_text(authorization) },
    };
    grpc_pack(message, packed);
    request.metadata = metadata;
    request.metadata_count = ARRAY_COUNT(metadata);
    request.message = bytes_make(packed, size_bytes);
    request.context = tenant;
    bool is_started = tenant->is_open && grpc_client_start(tenant->grpc, &request) != NULL;
    mem_free(tenant->load->env->mem, packed);
    return is_started;
}

/* The result is valid until the next call. */
static const void *unpack(
    struct scale_load *load, const ProtobufCMessageDescriptor *descriptor, struct bytes bytes)
{
    ProtobufCMessage *decoded;

    arena_reset(&load->arena);
    if (grpc_unpack(descriptor, &load->arena, bytes, &decoded) != STATUS_OK)
        scale_cluster_fail(load->cluster, SCALE_EXIT_WRONG, "a %s is invalid", descriptor->name);
    return decoded;
}

static void ignore_message(
    UNUSED struct grpc_client_call *call, UNUSED struct bytes bytes, UNUSED void *context)
{
}

static void ignore_end(UNUSED struct grpc_client_call *call, UNUSED int code,
    UNUSED struct bytes text, UNUSED void *context)
{
}

/* ---- producers ------------------------------------------------------------------------------- */

/* The official clients ask for their routes this often, so the nodes have to do that work. */
static void refresh_route(struct tenant *tenant, V2(Resource) * topic)
{
    V2(QueryRouteRequest) request = V2_INIT(QUERY_ROUTE_REQUEST);
    V2(Endpoints) endpoints = V2_INIT(ENDPOINTS);
    V2(Address) address = V2_INIT(ADDRESS);
    V2(Address) * addresses[] = { &address };

    if (tenant->routed_ms != 0 && env_now_ms(tenant->load->env) < tenant->routed_ms + ROUTE_MS)
        return;
    tenant->routed_ms = env_now_ms(tenant->load->env);
    address.host = TEXT("balancer");
    address.port = 8081;
    endpoints.scheme = V2_ENUM(ADDRESS_SCHEME__DOMAIN_NAME);
    endpoints.n_addresses = 1;
    endpoints.addresses = addresses;
    request.topic = topic;
    request.endpoints = &endpoints;
    (void)tenant_call(tenant, &request.base,
        (struct grpc_client_request){ .path = SERVICE "QueryRoute",
            .timeout_ms = CALL_MS,
            .on_message = ignore_message,
            .on_end = ignore_end });
}

static void send_step(struct env_timer *timer);

static void send_later(struct tenant *tenant)
{
    struct scale_load *load = tenant->load;

    if (load->period_ms != 0)
        env_timer_after_ms(load->env, &tenant->send_timer,
            env_random(load->env) % (2 * load->period_ms), send_step);
}

static void send_on_message(UNUSED struct grpc_client_call *call, struct bytes bytes, void *context)
{
    struct tenant *tenant = (struct tenant *)context;
    const V2(SendMessageResponse) *response = (const V2(SendMessageResponse) *)unpack(
        tenant->load, &apache__rocketmq__v2__send_message_response__descriptor, bytes);

    tenant->code = response->status == NULL ? 0 : (int)response->status->code;
}

static void send_on_end(
    UNUSED struct grpc_client_call *call, int code, UNUSED struct bytes text, void *context)
{
    struct tenant *tenant = (struct tenant *)context;
    struct scale_load *load = tenant->load;

    if (code == 0 && tenant->code == CODE_OK) {
        load->counts.acknowledged_count++;
        mark(load, tenant->serial, ACKNOWLEDGED);
    } else {
        load->counts.failed_count++;
    }
    tenant->is_sending = false;
    load->sending_count--;
    send_later(tenant);
}

static void send_step(struct env_timer *timer)
{
    struct tenant *tenant = CONTAINER_OF(timer, struct tenant, send_timer);
    struct scale_load *load = tenant->load;
    V2(SendMessageRequest) request = V2_INIT(SEND_MESSAGE_REQUEST);
    V2(Resource) topic = V2_INIT(RESOURCE);
    V2(SystemProperties) system = V2_INIT(SYSTEM_PROPERTIES);
    V2(Message) message = V2_INIT(MESSAGE);
    V2(Message) * messages[] = { &message };
    uint32_t body[BODY_WORDS];
    char id[40];

    if (load->period_ms == 0 || tenant->is_sending)
        return;
    if (!tenant_connect(tenant)) {
        env_timer_after_ms(load->env, timer, RETRY_MS, send_step);
        return;
    }
    ASSERT(load->next_serial < MESSAGES_MAX);
    tenant->serial = load->next_serial++;
    tenant->code = 0;
    body_make(tenant, tenant->serial, body);
    (void)text_format(id, sizeof(id), "01AABBCCDDEEFF0000%016X", tenant->serial);
    topic.name = TEXT(SCALE_TOPIC);
    system.message_id = system.message_group = id;
    system.has_message_group_case = V2_ENUM(SYSTEM_PROPERTIES__HAS_MESSAGE_GROUP_MESSAGE_GROUP);
    system.message_type = V2_ENUM(MESSAGE_TYPE__FIFO);
    system.body_encoding = V2_ENUM(ENCODING__IDENTITY);
    message.topic = &topic;
    message.system_properties = &system;
    message.body = (ProtobufCBinaryData){ sizeof(body), (uint8_t *)body };
    request.n_messages = 1;
    request.messages = messages;
    refresh_route(tenant, &topic);
    tenant->is_sending = tenant_call(tenant, &request.base,
        (struct grpc_client_request){ .path = SERVICE "SendMessage",
            .timeout_ms = CALL_MS,
            .on_message = send_on_message,
            .on_end = send_on_end });
    load->sending_count += tenant->is_sending;
    if (!tenant->is_sending)
        send_later(tenant);
}

/* ---- consumers ------------------------------------------------------------------------------- */

static void receive_step(struct env_timer *timer);

static void receive_on_message(
    UNUSED struct grpc_client_call *call, struct bytes bytes, void *context)
{
    struct tenant *tenant = (struct tenant *)context;
    struct scale_load *load = tenant->load;
    const V2(ReceiveMessageResponse) *response = (const V2(ReceiveMessageResponse) *)unpack(
        load, &apache__rocketmq__v2__receive_message_response__descriptor, bytes);
    uint32_t serial = UINT32_MAX, body[BODY_WORDS];

    if (response->content_case != V2_ENUM(RECEIVE_MESSAGE_RESPONSE__CONTENT_MESSAGE))
        return;
    const V2(Message) *message = response->message;
    if (message->body.len == sizeof(body))
        memcpy(&serial, message->body.data, sizeof(serial));
    body_make(tenant, serial, body);
    if (serial >= load->next_serial || memcmp(body, message->body.data, sizeof(body)) != 0 ||
        tenant->held_count == BATCH_MAX)
        scale_cluster_fail(load->cluster, SCALE_EXIT_WRONG,
            "%s has received a message that it has not sent or not asked for", tenant->name);
    mark(load, serial, RECEIVED);
    tenant->held[tenant->held_count++] =
        (struct held){ mem_copy_text(load->env->mem, message->system_properties->message_id),
            mem_copy_text(load->env->mem, message->system_properties->receipt_handle) };
}

/* If the acknowledgement fails, the messages come again. */
static void acknowledge(struct tenant *tenant)
{
    V2(AckMessageRequest) request = V2_INIT(ACK_MESSAGE_REQUEST);
    V2(Resource) topic = V2_INIT(RESOURCE), group = V2_INIT(RESOURCE);
    V2(AckMessageEntry) entries[BATCH_MAX], *pointers[BATCH_MAX];

    for (uint32_t i = 0; i < tenant->held_count; i++) {
        entries[i] = (V2(AckMessageEntry))V2_INIT(ACK_MESSAGE_ENTRY);
        entries[i].message_id = tenant->held[i].id;
        entries[i].receipt_handle = tenant->held[i].receipt;
        pointers[i] = &entries[i];
    }
    topic.name = TEXT(SCALE_TOPIC);
    group.name = TEXT(SCALE_GROUP);
    request.topic = &topic;
    request.group = &group;
    request.n_entries = tenant->held_count;
    request.entries = pointers;
    (void)tenant_call(tenant, &request.base,
        (struct grpc_client_request){ .path = SERVICE "AckMessage",
            .timeout_ms = CALL_MS,
            .on_message = ignore_message,
            .on_end = ignore_end });
    for (uint32_t i = 0; i < tenant->held_count; i++) {
        mem_free(tenant->load->env->mem, tenant->held[i].id);
        mem_free(tenant->load->env->mem, tenant->held[i].receipt);
    }
    tenant->held_count = 0;
}

static void receive_on_end(
    UNUSED struct grpc_client_call *call, UNUSED int code, UNUSED struct bytes text, void *context)
{
    struct tenant *tenant = (struct tenant *)context;

    env_timer_after_ms(tenant->load->env, &tenant->receive_timer,
        tenant->held_count > 0 ? 0 : RETRY_MS, receive_step);
}

static void receive_step(struct env_timer *timer)
{
    struct tenant *tenant = CONTAINER_OF(timer, struct tenant, receive_timer);
    V2(ReceiveMessageRequest) request = V2_INIT(RECEIVE_MESSAGE_REQUEST);
    V2(Resource) topic = V2_INIT(RESOURCE), group = V2_INIT(RESOURCE);
    V2(MessageQueue) queue = V2_INIT(MESSAGE_QUEUE);
    Google__Protobuf__Duration invisible = GOOGLE__PROTOBUF__DURATION__INIT;
    Google__Protobuf__Duration polling = GOOGLE__PROTOBUF__DURATION__INIT;

    if (tenant->held_count > 0)
        acknowledge(tenant);
    tenant->is_consuming = tenant->number % 2 == 0 || tenant->load->period_ms == 0;
    if (!tenant->is_consuming)
        return;
    topic.name = TEXT(SCALE_TOPIC);
    group.name = TEXT(SCALE_GROUP);
    queue.topic = &topic;
    queue.id = -1;
    invisible.seconds = INVISIBLE_S;
    polling.seconds = POLL_S;
    request.group = &group;
    request.message_queue = &queue;
    request.batch_size = BATCH_MAX;
    request.invisible_duration = &invisible;
    request.long_polling_timeout = &polling;
    if (!tenant_connect(tenant) ||
        !tenant_call(tenant, &request.base,
            (struct grpc_client_request){ .path = SERVICE "ReceiveMessage",
                .timeout_ms = POLL_S * 1000 + CALL_MS,
                .on_message = receive_on_message,
                .on_end = receive_on_end }))
        env_timer_after_ms(tenant->load->env, timer, RETRY_MS, receive_step);
}

static void start_consumer(struct tenant *tenant)
{
    struct env *env = tenant->load->env;

    if (!tenant->is_consuming)
        env_timer_after_ms(env, &tenant->receive_timer, env_random(env) % RETRY_MS, receive_step);
}

/* ---- the whole ------------------------------------------------------------------------------- */

struct scale_load *scale_load_create(struct scale_cluster *cluster, uint32_t instances_max)
{
    struct mem *mem = cluster->clients_env->mem;
    struct scale_load *load = (struct scale_load *)mem_alloc(mem, sizeof(*load));
    struct hmac_key *key = hmac_key_create(mem, HMAC_SHA1, BYTES_LITERAL(SCALE_SECRET_KEY));
    uint8_t mac[HMAC_SHA1];

    load->cluster = cluster;
    load->env = cluster->clients_env;
    load->tenants = (struct tenant *)mem_alloc(mem, instances_max * sizeof(struct tenant));
    load->marks = (uint8_t *)mem_alloc(mem, MESSAGES_MAX);
    arena_init(&load->arena, mem, ARENA_BYTES);
    hmac_sign(key, BYTES_LITERAL(DATE), mac);
    hmac_key_destroy(key);
    text_hex(mac, sizeof(mac), true, load->signature);
    return load;
}

void scale_load_run(struct scale_load *load, uint64_t period_ms, bool reconnects)
{
    load->period_ms = period_ms;
    load->tenant_count = load->cluster->size.instance_count;
    for (uint32_t i = 0; i < load->tenant_count; i++) {
        struct tenant *tenant = &load->tenants[i];

        tenant->load = load;
        tenant->number = i;
        (void)text_format(tenant->name, sizeof(tenant->name), SCALE_NAME_FORMAT, i);
        if (reconnects && tenant->is_open) {
            tenant->is_open = false;
            grpc_client_close(tenant->grpc);
        }
        send_later(tenant);
        start_consumer(tenant);
    }
}

void scale_load_drain(struct scale_load *load)
{
    load->period_ms = 0;
    for (uint32_t i = 0; i < load->tenant_count; i++)
        start_consumer(&load->tenants[i]);
}

bool scale_load_is_drained(const struct scale_load *load)
{
    return load->sending_count == 0 && load->counts.missing_count == 0;
}

struct scale_load_counts scale_load_counts(const struct scale_load *load)
{
    return load->counts;
}
