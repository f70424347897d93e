/* The producer and the gRPC consumers of a run with two regions. Each makes one call at a time, and
 * connects to another node after a failure. No send is repeated, so the source stores a message at
 * most once. See sim_regions_model.h. */
#include <inttypes.h>

#include "base/assert.h"
#include "base/text.h"
#include "cluster-tests/sim/harness/sim_client.h"
#include "cluster-tests/sim/scenarios/regions/sim_regions_model.h"
#include "net/grpc/grpc.h"
#include "tools/admin/admin_client.h"

#define CALL_MS       3000u
#define CONNECT_NS    UINT64_C(1000000000)
#define BATCH_MAX     8u
#define ANSWERS_MAX   (BATCH_MAX + 4)
#define ARENA_BYTES   (1u << 20)
#define SEND_PAUSE_MS 300u
#define POLL_MS       50

/* The callbacks of a connection that was given up may come later, so each has its own memory. */
struct connection {
    struct admin *admin;
    struct grpc_client *grpc; /* NULL: it is closed */
    bool is_open;
};

struct client {
    struct sim_actor *actor;
    struct connection *connection;
    struct arena arena;
    const ProtobufCMessageDescriptor *descriptor;
    ProtobufCMessage *answers[ANSWERS_MAX];
    uint32_t answer_count;
    bool is_calling, has_failed;
};

/* ---- calls ----------------------------------------------------------------------------------- */

struct env_address sim_regions_gateway(struct sim_actor *client)
{
    struct sim_world *world = client->regions->worlds[client->regions->side];
    uint32_t number = (uint32_t)prng_between(&client->prng, 1, world->options.compute);
    struct env_address address = { .port = 8081 };

    (void)text_format(
        address.host, sizeof(address.host), "%s", sim_world_node(world, SIM_COMPUTE, number)->name);
    return address;
}

static void on_open(UNUSED struct grpc_client *grpc, void *context)
{
    struct connection *connection = (struct connection *)context;

    connection->is_open = true;
    admin_wake(connection->admin);
}

static void on_close(UNUSED struct grpc_client *grpc, UNUSED enum status reason, void *context)
{
    struct connection *connection = (struct connection *)context;

    connection->grpc = NULL;
    connection->is_open = false;
    admin_wake(connection->admin);
}

static bool connect(struct client *client)
{
    struct admin *admin = client->actor->program.admin;
    struct connection *connection = client->connection;
    uint64_t until_ns = env_now_ns(admin->env) + CONNECT_NS;

    if (connection != NULL && connection->is_open && !client->has_failed)
        return true;
    if (connection != NULL && connection->grpc != NULL)
        grpc_client_close(connection->grpc);
    client->has_failed = false;
    client->connection = connection =
        (struct connection *)mem_alloc(admin->mem, sizeof(*connection));
    connection->admin = admin;
    connection->grpc = grpc_client_open(&(struct grpc_client_options){ .env = admin->env,
        .address = sim_regions_gateway(client->actor),
        .on_open = on_open,
        .on_close = on_close,
        .context = connection });
    while (connection->grpc != NULL && !connection->is_open && admin_wait(admin, until_ns))
        ;
    return connection->is_open;
}

static void on_message(UNUSED struct grpc_client_call *call, struct bytes message, void *context)
{
    struct client *client = (struct client *)context;

    ASSERT(client->answer_count < ANSWERS_MAX);
    ASSERT(grpc_unpack(client->descriptor, &client->arena, arena_copy(&client->arena, message),
               &client->answers[client->answer_count++]) == STATUS_OK);
}

static void on_end(
    UNUSED struct grpc_client_call *call, int code, UNUSED struct bytes text, void *context)
{
    struct client *client = (struct client *)context;

    client->is_calling = false;
    client->has_failed = code != 0;
    admin_wake(client->actor->program.admin);
}

/* The answers stay valid until the arena is reset. */
static void call(struct client *client, const char *method, const ProtobufCMessage *request,
    const ProtobufCMessageDescriptor *descriptor)
{
    struct admin *admin = client->actor->program.admin;
    char path[128], authorization[256];
    uint8_t packed[1024];

    client->answer_count = 0;
    client->descriptor = descriptor;
    if (!connect(client))
        return;
    ASSERT(grpc_packed_bytes(request) <= sizeof(packed));
    grpc_pack(request, packed);
    (void)text_format(path, sizeof(path), "/apache.rocketmq.v2.MessagingService/%s", method);
    admin_client_sign(
        admin->mem, SIM_ACCESS_KEY, SIM_SECRET_KEY, SIM_DATE, authorization, sizeof(authorization));
    const struct h2_header metadata[] = {
        { BYTES_LITERAL("x-mq-client-id"), bytes_from_text(client->actor->program.name) },
        { BYTES_LITERAL("x-mq-date-time"), BYTES_LITERAL(SIM_DATE) },
        { BYTES_LITERAL("authorization"), bytes_from_text(authorization) },
    };
    const struct grpc_client_request start = { .path = path,
        .metadata = metadata,
        .metadata_count = ARRAY_COUNT(metadata),
        .message = bytes_make(packed, grpc_packed_bytes(request)),
        .timeout_ms = CALL_MS,
        .on_message = on_message,
        .on_end = on_end,
        .context = client };

    client->is_calling = grpc_client_start(client->connection->grpc, &start) != NULL;
    client->has_failed = !client->is_calling;
    while (client->is_calling)
        (void)admin_wait(admin, 0);
}

static struct client *client_create(struct sim_program *program)
{
    struct client *client = (struct client *)mem_alloc(program->admin->mem, sizeof(*client));

    client->actor = sim_regions_actor(program);
    arena_init(&client->arena, program->admin->mem, ARENA_BYTES);
    return client;
}

/* ---- the producer ---------------------------------------------------------------------------- */

/* Returns the id of the life, or 0 unless all compute nodes know it. A node that is behind would
 * store a message in the deleted topic of that name. */
static uint64_t known_id(struct sim_regions *regions, char letter, uint32_t number)
{
    const struct sim_world *world = regions->worlds[SIM_SOURCE];
    const struct instance_id instance = regions->ops[SIM_SOURCE]->instance;
    const struct sim_regions_name name = sim_regions_name(letter, number);
    uint64_t id = letter == 't' ? regions->topics[number].life.id : regions->groups[number].life.id;

    for (const struct sim_node *node = world->nodes; node < world->nodes + world->count; node++) {
        if (node->role != SIM_COMPUTE || node->env == NULL || !env_sim_node_is_up(node->machine))
            continue;
        const struct view_topic *topic =
            cluster_view_topic(node->compute->view, instance, bytes_from_text(name.text));
        const struct view_group *group =
            cluster_view_group(node->compute->view, instance, bytes_from_text(name.text));

        if ((topic != NULL ? topic->id.value : group != NULL ? group->id.value : 0) != id)
            return 0;
    }
    return id;
}

static bool send(struct client *client, uint32_t value, uint64_t delay_ms)
{
    struct sim_regions_name id = sim_regions_id(value);
    const struct sim_regions *regions = client->actor->regions;
    struct sim_regions_name name = sim_regions_name('t', regions->sent[value].topic);
    struct sim_regions_name key = sim_regions_name('k', value % 5);
    uint64_t due_ms = env_wall_ms(client->actor->program.admin->env) + delay_ms;
    Google__Protobuf__Timestamp due = GOOGLE__PROTOBUF__TIMESTAMP__INIT;
    V2(SendMessageRequest) request = V2_INIT(SEND_MESSAGE_REQUEST);
    V2(SystemProperties) system = V2_INIT(SYSTEM_PROPERTIES);
    V2(Resource) topic = V2_INIT(RESOURCE);
    V2(Message) message = V2_INIT(MESSAGE), *messages[] = { &message };

    topic.name = name.text;
    due.seconds = (int64_t)(due_ms / 1000);
    due.nanos = (int32_t)(due_ms % 1000 * 1000000);
    system.message_id = id.text;
    system.message_type =
        delay_ms != 0 ? V2_ENUM(MESSAGE_TYPE__DELAY) : V2_ENUM(MESSAGE_TYPE__NORMAL);
    system.delivery_timestamp = delay_ms != 0 ? &due : NULL;
    if (regions->topics[regions->sent[value].topic].type == META_TOPIC_FIFO) {
        system.message_type = V2_ENUM(MESSAGE_TYPE__FIFO);
        system.message_group = key.text;
    }
    system.body_encoding = V2_ENUM(ENCODING__IDENTITY);
    message.topic = &topic;
    message.system_properties = &system;
    message.body = (ProtobufCBinaryData){ strlen(id.text), (uint8_t *)id.text };
    request.n_messages = 1;
    request.messages = messages;
    arena_reset(&client->arena);
    call(client, "SendMessage", &request.base,
        &apache__rocketmq__v2__send_message_response__descriptor);
    const V2(SendMessageResponse) *answer = (const V2(SendMessageResponse) *)client->answers[0];

    return client->answer_count == 1 && (int)answer->status->code == SIM_CODE_OK;
}

void sim_regions_produce(struct sim_program *program)
{
    struct client *client = client_create(program);
    struct sim_regions *regions = client->actor->regions;
    struct prng *prng = &client->actor->prng;

    while (!regions->is_calm && regions->sent_count < SIM_REGIONS_VALUES_MAX) {
        uint32_t number = (uint32_t)prng_below(prng, SIM_REGIONS_TOPICS);
        const struct sim_regions_topic *topic = &regions->topics[number];
        bool is_delayed =
            topic->type == META_TOPIC_DELAY ||
            (topic->type == META_TOPIC_MIXED && sim_regions_has(regions, SIM_REGIONS_DELAY) &&
                prng_chance(prng, 400));
        uint64_t delay_ms = is_delayed ? prng_between(prng, 1, SIM_REGIONS_DELAY_MS_MAX) : 0;
        uint32_t value = regions->sent_count++;
        struct sim_sent *sent = &regions->sent[value];

        sent->topic = number;
        sent->topic_id = known_id(regions, 't', number);
        for (uint32_t i = 0; i < SIM_REGIONS_GROUPS; i++)
            sent->group_ids[i] = known_id(regions, 'g', i);
        sent->began_ms = sim_regions_now_ms(regions);
        sent->due_ms = is_delayed ? sent->began_ms + delay_ms : 0;
        if (send(client, value, delay_ms))
            sent->stored_ms = sim_regions_now_ms(regions);
        sim_world_say(program->world, "message %u to t%u with a delay of %" PRIu64 " ms: %s", value,
            number, delay_ms, sent->stored_ms != 0 ? "stored" : "failed");
        sim_program_sleep(program, prng_below(prng, SEND_PAUSE_MS));
    }
}

/* ---- consumers ------------------------------------------------------------------------------- */

static void settle(struct client *client, V2(Resource) * group, const V2(Message) * message)
{
    enum sim_verdict verdict =
        sim_regions_deliver(client->actor, bytes_make(message->body.data, message->body.len));
    const V2(SystemProperties) *system = message->system_properties;
    V2(AckMessageEntry) entry = V2_INIT(ACK_MESSAGE_ENTRY), *entries[] = { &entry };
    V2(AckMessageRequest) ack = V2_INIT(ACK_MESSAGE_REQUEST);
    V2(ChangeInvisibleDurationRequest) retry = V2_INIT(CHANGE_INVISIBLE_DURATION_REQUEST);
    V2(ForwardMessageToDeadLetterQueueRequest)
    dead = V2_INIT(FORWARD_MESSAGE_TO_DEAD_LETTER_QUEUE_REQUEST);
    Google__Protobuf__Duration invisible = GOOGLE__PROTOBUF__DURATION__INIT;

    ack.group = retry.group = dead.group = group;
    ack.topic = retry.topic = dead.topic = message->topic;
    entry.message_id = retry.message_id = dead.message_id = system->message_id;
    entry.receipt_handle = retry.receipt_handle = dead.receipt_handle = system->receipt_handle;
    ack.n_entries = 1;
    ack.entries = entries;
    invisible.seconds = (int64_t)prng_between(&client->actor->prng, 1, 5);
    retry.invisible_duration = &invisible;
    dead.delivery_attempt = dead.max_delivery_attempts = system->delivery_attempt;
    if (verdict == SIM_VERDICT_DONE)
        call(client, "AckMessage", &ack.base,
            &apache__rocketmq__v2__ack_message_response__descriptor);
    else if (verdict == SIM_VERDICT_RETRY)
        call(client, "ChangeInvisibleDuration", &retry.base,
            &apache__rocketmq__v2__change_invisible_duration_response__descriptor);
    else
        call(client, "ForwardMessageToDeadLetterQueue", &dead.base,
            &apache__rocketmq__v2__forward_message_to_dead_letter_queue_response__descriptor);
}

static void receive(struct client *client, uint32_t number)
{
    struct sim_regions_name topic_name = sim_regions_name('t', number);
    struct sim_regions_name group_name = sim_regions_name('g', client->actor->group);
    V2(ReceiveMessageRequest) request = V2_INIT(RECEIVE_MESSAGE_REQUEST);
    V2(Resource) topic = V2_INIT(RESOURCE), group = V2_INIT(RESOURCE);
    V2(MessageQueue) queue = V2_INIT(MESSAGE_QUEUE);
    Google__Protobuf__Duration invisible = GOOGLE__PROTOBUF__DURATION__INIT;
    Google__Protobuf__Duration polling = GOOGLE__PROTOBUF__DURATION__INIT;
    const V2(Message) * messages[ANSWERS_MAX];
    uint32_t count = 0;

    topic.name = topic_name.text;
    group.name = group_name.text;
    queue.topic = &topic;
    queue.id = -1;
    invisible.seconds = 10;
    polling.nanos = POLL_MS * 1000000;
    request.group = &group;
    request.message_queue = &queue;
    request.batch_size = BATCH_MAX;
    request.invisible_duration = &invisible;
    request.long_polling_timeout = &polling;
    arena_reset(&client->arena);
    call(client, "ReceiveMessage", &request.base,
        &apache__rocketmq__v2__receive_message_response__descriptor);
    for (uint32_t i = 0; i < client->answer_count; i++) {
        const V2(ReceiveMessageResponse) *answer =
            (const V2(ReceiveMessageResponse) *)client->answers[i];

        if (answer->content_case == V2_ENUM(RECEIVE_MESSAGE_RESPONSE__CONTENT_MESSAGE))
            messages[count++] = answer->message;
    }
    for (uint32_t i = 0; i < count; i++)
        settle(client, &group, messages[i]);
}

/* Each consumer has its own speed at the source, so that some groups have a backlog. */
void sim_regions_consume(struct sim_program *program)
{
    struct client *client = client_create(program);
    struct sim_actor *consumer = client->actor;
    struct sim_regions *regions = consumer->regions;
    uint64_t pause_ms = regions->side == SIM_SOURCE ? 300u << prng_below(&consumer->prng, 4) : 300;

    sim_regions_consume_classic(consumer);
    for (uint32_t turn = 0; !regions->is_calm; turn++) {
        if (regions->groups[consumer->group].life.id != 0)
            receive(client, turn % SIM_REGIONS_TOPICS);
        sim_program_sleep(program, 1 + prng_below(&consumer->prng, pause_ms));
    }
}
