/* See sim_caller.h. */
#include "cluster-tests/sim/harness/sim_caller.h"

#include "base/assert.h"
#include "base/text.h"
#include "net/grpc/grpc.h"
#include "tools/admin/admin_client.h"

#define CALL_MS     3000u
#define CONNECT_NS  UINT64_C(1000000000)
#define ARENA_BYTES (1u << 20)
#define POLL_MS     50

/* The callbacks of a connection that was given up may come later, so each has its own memory. */
struct sim_connection {
    struct admin *admin;
    struct grpc_client *grpc; /* NULL: it is closed */
    bool is_open;
};

struct sim_caller *sim_caller_create(
    struct sim_program *program, struct sim_world *world, struct prng *prng)
{
    struct sim_caller *caller =
        (struct sim_caller *)mem_alloc(program->admin->mem, sizeof(*caller));

    *caller = (struct sim_caller){
        .world = world, .access_key = SIM_ACCESS_KEY, .program = program, .prng = prng
    };
    arena_init(&caller->arena, program->admin->mem, ARENA_BYTES);
    return caller;
}

struct env_address sim_caller_gateway(struct sim_world *world, struct prng *prng)
{
    uint32_t number = (uint32_t)prng_between(prng, 1, world->options.compute);
    struct env_address address = { .port = 8081 };

    (void)text_format(
        address.host, sizeof(address.host), "%s", sim_world_node(world, SIM_COMPUTE, number)->name);
    return address;
}

static void on_open(UNUSED struct grpc_client *grpc, void *context)
{
    struct sim_connection *connection = (struct sim_connection *)context;

    connection->is_open = true;
    admin_wake(connection->admin);
}

static void on_close(UNUSED struct grpc_client *grpc, UNUSED enum status reason, void *context)
{
    struct sim_connection *connection = (struct sim_connection *)context;

    connection->grpc = NULL;
    connection->is_open = false;
    admin_wake(connection->admin);
}

static bool connect(struct sim_caller *caller)
{
    struct admin *admin = caller->program->admin;
    struct sim_connection *connection = caller->connection;
    uint64_t until_ns = env_now_ns(admin->env) + CONNECT_NS;

    if (connection != NULL && connection->is_open && !caller->has_failed)
        return true;
    if (connection != NULL && connection->grpc != NULL)
        grpc_client_close(connection->grpc);
    caller->has_failed = false;
    caller->connection = connection =
        (struct sim_connection *)mem_alloc(admin->mem, sizeof(*connection));
    connection->admin = admin;
    connection->grpc = grpc_client_open(&(struct grpc_client_options){ .env = admin->env,
        .address = sim_caller_gateway(caller->world, caller->prng),
        .on_open = on_open,
        .on_close = on_close,
        .context = connection });
    while (connection->grpc != NULL && !connection->is_open && admin_wait(admin, until_ns))
        ;
    return connection->is_open;
}

static void on_message(UNUSED struct grpc_client_call *call, struct bytes message, void *context)
{
    struct sim_caller *caller = (struct sim_caller *)context;

    ASSERT(caller->answer_count < SIM_CALLER_ANSWERS_MAX);
    ASSERT(grpc_unpack(caller->descriptor, &caller->arena, arena_copy(&caller->arena, message),
               &caller->answers[caller->answer_count++]) == STATUS_OK);
}

static void on_end(
    UNUSED struct grpc_client_call *call, int code, UNUSED struct bytes text, void *context)
{
    struct sim_caller *caller = (struct sim_caller *)context;

    caller->is_calling = false;
    caller->has_failed = code != 0;
    admin_wake(caller->program->admin);
}

void sim_caller_call(struct sim_caller *caller, const char *method, const ProtobufCMessage *request,
    const ProtobufCMessageDescriptor *descriptor)
{
    struct admin *admin = caller->program->admin;
    char path[128], authorization[256];
    uint8_t packed[1024];

    caller->answer_count = 0;
    caller->descriptor = descriptor;
    if (!connect(caller))
        return;
    ASSERT(grpc_packed_bytes(request) <= sizeof(packed));
    grpc_pack(request, packed);
    (void)text_format(path, sizeof(path), "/apache.rocketmq.v2.MessagingService/%s", method);
    admin_client_sign(admin->mem, caller->access_key, SIM_SECRET_KEY, SIM_DATE, authorization,
        sizeof(authorization));
    const struct h2_header metadata[] = {
        { BYTES_LITERAL("x-mq-client-id"), bytes_from_text(caller->program->name) },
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
        .context = caller };

    caller->is_calling = grpc_client_start(caller->connection->grpc, &start) != NULL;
    caller->has_failed = !caller->is_calling;
    while (caller->is_calling)
        (void)admin_wait(admin, 0);
}

bool sim_caller_send(struct sim_caller *caller, char *topic, V2(SystemProperties) * system)
{
    V2(SendMessageRequest) request = V2_INIT(SEND_MESSAGE_REQUEST);
    V2(Resource) resource = V2_INIT(RESOURCE);
    V2(Message) message = V2_INIT(MESSAGE), *messages[] = { &message };

    resource.name = topic;
    system->body_encoding = V2_ENUM(ENCODING__IDENTITY);
    message.topic = &resource;
    message.system_properties = system;
    message.body =
        (ProtobufCBinaryData){ strlen(system->message_id), (uint8_t *)system->message_id };
    request.n_messages = 1;
    request.messages = messages;
    arena_reset(&caller->arena);
    sim_caller_call(caller, "SendMessage", &request.base,
        &apache__rocketmq__v2__send_message_response__descriptor);
    const V2(SendMessageResponse) *answer = (const V2(SendMessageResponse) *)caller->answers[0];

    return caller->answer_count == 1 && (int)answer->status->code == SIM_CODE_OK;
}

uint32_t sim_caller_receive(struct sim_caller *caller, char *topic, char *group,
    const V2(Message) * out[SIM_CALLER_ANSWERS_MAX])
{
    struct sim_receive receive;
    uint32_t count = 0;

    sim_client_receive_init(&receive, topic, group, SIM_CALLER_BATCH_MAX, POLL_MS);
    arena_reset(&caller->arena);
    sim_caller_call(caller, "ReceiveMessage", &receive.request.base,
        &apache__rocketmq__v2__receive_message_response__descriptor);
    for (uint32_t i = 0; i < caller->answer_count; i++) {
        const V2(ReceiveMessageResponse) *answer =
            (const V2(ReceiveMessageResponse) *)caller->answers[i];

        if (answer->content_case == V2_ENUM(RECEIVE_MESSAGE_RESPONSE__CONTENT_MESSAGE))
            out[count++] = answer->message;
    }
    return count;
}
