/* See sim_access.h. The topics stay empty, so a poll that is served ends without a message. */
#include "cluster-tests/sim/scenarios/tenants/sim_access.h"

#include "base/text.h"
#include "cluster-tests/sim/harness/sim_client.h"
#include "cluster-tests/sim/scenarios/tenants/sim_move.h"
#include "cluster-tests/sim/scenarios/tenants/sim_origin.h"
#include "net/grpc/grpc.h"
#include "net/hmac.h"
#include "net/proto/access_rule.h"

#define MS           UINT64_C(1000000)
#define EFFECT_MS    1000u
#define PHASE_MS     2200u
#define POLL_SECONDS 2
#define CALL_MS      6000u
#define PAUSE_MS     400u
#define POLLER_COUNT 6u
#define USER         "gated"

static const struct {
    enum access_change change;
    bool is_deny;
    bool had_right; /* before this step */
} steps[] = {
    { ACCESS_CHANGE_GRANT, false, false },
    { ACCESS_CHANGE_GRANT, true, true },
    { ACCESS_CHANGE_REVOKE, false, false }, /* it must keep the deny rule */
    { ACCESS_CHANGE_GRANT, false, false },
    { ACCESS_CHANGE_REVOKE, true, false },
    { ACCESS_CHANGE_REVOKE, false, true },
};

struct poller {
    struct sim_access *access;
    uint32_t number;
    struct env *env;
    struct env_timer timer;
    struct grpc_client *client; /* NULL: it pauses */
    bool asks_for_secret;
    uint64_t begun_ns;
};

struct sim_access {
    struct sim_operator *op;
    struct prng prng;
    struct instance_id instance;
    char authorization[160];
    struct poller pollers[POLLER_COUNT];
    struct sim_origin *origin;
    struct sim_move *move;
    bool is_stopped;

    struct meta_client_call call;
    struct env_timer timer;
    uint8_t rule[ACCESS_RULE_BYTES_MAX];
    bool is_changing;
    uint32_t step_count; /* that were confirmed */
    uint64_t changed_ns; /* when the last one was confirmed */

    uint32_t served_count, refused_count;
    char why[META_TEXT_BYTES_MAX];
};

static void object(struct sim_access *access, const char *why)
{
    if (access->why[0] == 0)
        (void)text_format(access->why, sizeof(access->why), "access rules: %s", why);
}

/* ---- the operator ---------------------------------------------------------------------------- */

static void change_rule(struct env_timer *timer);

static void on_changed(struct meta_client_call *call)
{
    struct sim_access *access = (struct sim_access *)call->context;
    struct sim_world *world = access->op->world;
    /* A revocation that is repeated after a timeout may find its rule gone. */
    bool is_done = call->status == STATUS_OK || call->status == STATUS_NOT_FOUND;

    access->is_changing = false;
    access->step_count += is_done;
    access->changed_ns = env_sim_now_ns(world->sim);
    if (!is_done && world->options.faults == 0)
        object(access, "a change failed without a fault");
    if (!access->is_stopped)
        env_timer_after_ms(world->operator_env, &access->timer, PHASE_MS, change_rule);
}

static void change_rule(struct env_timer *timer)
{
    struct sim_access *access = CONTAINER_OF(timer, struct sim_access, timer);
    uint32_t index = access->step_count % ARRAY_COUNT(steps);
    const struct access_rule rule = { .resource = ACCESS_TOPIC,
        .actions = ACCESS_SUB,
        .is_deny = steps[index].is_deny,
        .pattern = BYTES_LITERAL("op*") };

    access->is_changing = true;
    access->call = (struct meta_client_call){ .method = META_COMMAND,
        .command = { .type = META_USER_ACCESS,
            .position = steps[index].change,
            .row = { .table = META_TABLE_USER,
                .user = { .instance = access->instance,
                    .access_key = BYTES_LITERAL(USER),
                    .rules =
                        bytes_make(access->rule, access_rule_encode(&rule, access->rule)) } } },
        .deadline_ns = env_now_ns(access->op->world->operator_env) + CALL_MS * MS,
        .done = on_changed,
        .context = access };
    meta_client_call(access->op->meta, &access->call);
}

/* ---- the consumers --------------------------------------------------------------------------- */

static void judge(struct poller *poller, bool is_served)
{
    struct sim_access *access = poller->access;
    const struct sim_world *world = access->op->world;
    uint64_t effective_ns = access->changed_ns + EFFECT_MS * MS;
    bool has_right = steps[access->step_count % ARRAY_COUNT(steps)].had_right;

    if (poller->asks_for_secret) {
        if (is_served)
            object(access, "a topic that was never granted was served");
        return;
    }
    access->served_count += is_served;
    access->refused_count += !is_served;
    if (world->options.faults != 0 || access->is_changing)
        return;
    if (!has_right && is_served && env_sim_now_ns(world->sim) > effective_ns)
        object(access, "a poll was still served a second after its right was taken away");
    if (has_right && !is_served && poller->begun_ns > effective_ns)
        object(access, "a poll was still refused a second after its right was given");
}

static void on_message(UNUSED struct grpc_client_call *call, struct bytes bytes, void *context)
{
    struct poller *poller = (struct poller *)context;
    struct ProtobufCMessage *decoded;
    struct arena arena;

    arena_init(&arena, poller->env->mem, 1u << 20);
    if (grpc_unpack(&apache__rocketmq__v2__receive_message_response__descriptor, &arena, bytes,
            &decoded) == STATUS_OK) {
        const V2(ReceiveMessageResponse) *frame =
            (const V2(ReceiveMessageResponse) *)(const void *)decoded;
        bool is_status = frame->content_case == V2_ENUM(RECEIVE_MESSAGE_RESPONSE__CONTENT_STATUS);

        if (is_status && frame->status->code == V2_ENUM(CODE__MESSAGE_NOT_FOUND))
            judge(poller, true);
        else if (is_status && frame->status->code == V2_ENUM(CODE__FORBIDDEN))
            judge(poller, false);
    }
    arena_deinit(&arena);
}

static void on_end(
    UNUSED struct grpc_client_call *call, UNUSED int code, UNUSED struct bytes text, void *context)
{
    struct poller *poller = (struct poller *)context;

    if (poller->client != NULL)
        grpc_client_close(poller->client);
}

static void on_open(struct grpc_client *client, void *context)
{
    struct poller *poller = (struct poller *)context;
    struct sim_access *access = poller->access;
    V2(ReceiveMessageRequest) request = V2_INIT(RECEIVE_MESSAGE_REQUEST);
    V2(MessageQueue) queue = V2_INIT(MESSAGE_QUEUE);
    V2(Resource) topic = V2_INIT(RESOURCE);
    V2(Resource) group = V2_INIT(RESOURCE);
    Google__Protobuf__Duration wait = GOOGLE__PROTOBUF__DURATION__INIT;
    char names[][8] = { "open", "secret", "g" };
    uint8_t packed[128];
    const struct h2_header metadata[] = {
        { BYTES_LITERAL("x-mq-client-id"), BYTES_LITERAL("poller") },
        { BYTES_LITERAL("x-mq-date-time"), BYTES_LITERAL(SIM_DATE) },
        { BYTES_LITERAL("authorization"), bytes_from_text(access->authorization) },
    };

    poller->asks_for_secret = prng_below(&access->prng, 4) == 0;
    poller->begun_ns = env_sim_now_ns(access->op->world->sim);
    topic.name = names[poller->asks_for_secret];
    group.name = names[2];
    queue.topic = &topic;
    wait.seconds = POLL_SECONDS;
    request.group = &group;
    request.message_queue = &queue;
    request.batch_size = 1;
    request.auto_renew = true;
    request.long_polling_timeout = &wait;
    grpc_pack(&request.base, packed);
    const struct grpc_client_request start = {
        .path = "/apache.rocketmq.v2.MessagingService/ReceiveMessage",
        .metadata = metadata,
        .metadata_count = ARRAY_COUNT(metadata),
        .message = bytes_make(packed, grpc_packed_bytes(&request.base)),
        .timeout_ms = CALL_MS,
        .on_message = on_message,
        .on_end = on_end,
        .context = poller,
    };
    if (grpc_client_start(client, &start) == NULL)
        grpc_client_close(client);
}

static void poller_connect(struct env_timer *timer);

static void poller_pause(struct poller *poller)
{
    env_timer_stop(poller->env, &poller->timer);
    if (!poller->access->is_stopped)
        env_timer_after_ms(poller->env, &poller->timer,
            1 + prng_below(&poller->access->prng, PAUSE_MS), poller_connect);
}

static void on_close(UNUSED struct grpc_client *client, UNUSED enum status reason, void *context)
{
    struct poller *poller = (struct poller *)context;

    poller->client = NULL;
    poller_pause(poller);
}

static void on_late(struct env_timer *timer)
{
    grpc_client_close(CONTAINER_OF(timer, struct poller, timer)->client);
}

static void poller_connect(struct env_timer *timer)
{
    struct poller *poller = CONTAINER_OF(timer, struct poller, timer);
    const struct sim_world *world = poller->access->op->world;
    struct grpc_client_options options = { .env = poller->env,
        .address.port = 8081,
        .tls = world->client_tls[poller->number % SIM_MACHINES],
        .on_open = on_open,
        .on_close = on_close,
        .context = poller };

    (void)text_format(options.address.host, sizeof(options.address.host), "c%u",
        1 + (unsigned)(poller->number % world->options.compute));
    poller->client = grpc_client_open(&options);
    env_timer_after_ms(poller->env, timer, CALL_MS, on_late);
}

/* ---- start and end --------------------------------------------------------------------------- */

/* Runs a command about the scenario's instance, and leaves the operator with its own. */
static enum status submit(
    struct sim_access *access, enum meta_command_type type, struct meta_row row)
{
    struct sim_operator *op = access->op;
    struct instance_id own = op->instance;
    enum status status = sim_operator_command(op, &row, type);

    if (type == META_INSTANCE_CREATE)
        access->instance = op->instance;
    op->instance = own;
    return status;
}

static enum status create_tenant(struct sim_access *access)
{
    const struct access_rule rule = {
        .resource = ACCESS_GROUP, .actions = ACCESS_SUB, .pattern = BYTES_LITERAL("g")
    };

    TRY(submit(access, META_INSTANCE_CREATE,
        (struct meta_row){ .table = META_TABLE_INSTANCE,
            .instance = { .name = BYTES_LITERAL("gate"), .shard_count = 1 } }));
    for (unsigned i = 0; i < 2; i++)
        TRY(submit(access, META_TOPIC_CREATE,
            (struct meta_row){ .table = META_TABLE_TOPIC,
                .topic = { .instance = access->instance,
                    .name = bytes_from_text(i == 0 ? "open" : "secret"),
                    .type = META_TOPIC_NORMAL,
                    .permission = META_PERM_READ_WRITE,
                    .queue_count = 1 } }));
    return submit(access, META_USER_CREATE,
        (struct meta_row){ .table = META_TABLE_USER,
            .user = { .instance = access->instance,
                .access_key = BYTES_LITERAL(USER),
                .secret_key = BYTES_LITERAL(SIM_SECRET_KEY),
                .rules = bytes_make(access->rule, access_rule_encode(&rule, access->rule)),
                .is_restricted = true } });
}

static enum status create_retry_users(struct sim_access *access)
{
    const struct access_rule rule = {
        .actions = ACCESS_SUB, .is_deny = true, .pattern = BYTES_LITERAL("secret")
    };
    struct meta_row row = { .table = META_TABLE_USER,
        .user = { .instance = access->instance,
            .access_key = BYTES_LITERAL(SIM_ORIGIN_FREE),
            .secret_key = BYTES_LITERAL(SIM_SECRET_KEY) } };

    TRY(submit(access, META_GROUP_CREATE,
        (struct meta_row){ .table = META_TABLE_GROUP,
            .group = { .instance = access->instance, .name = BYTES_LITERAL("again") } }));
    TRY(submit(access, META_USER_CREATE, row));
    row.user.access_key = BYTES_LITERAL(SIM_ORIGIN_DENIED);
    row.user.rules = bytes_make(access->rule, access_rule_encode(&rule, access->rule));
    return submit(access, META_USER_CREATE, row);
}

static void sign(struct sim_access *access, struct mem *mem)
{
    struct hmac_key *key = hmac_key_create(mem, HMAC_SHA1, BYTES_LITERAL(SIM_SECRET_KEY));
    uint8_t mac[HMAC_SHA1];
    char hex[2 * HMAC_SHA1 + 1];

    hmac_sign(key, BYTES_LITERAL(SIM_DATE), mac);
    hmac_key_destroy(key);
    text_hex(mac, sizeof(mac), true, hex);
    (void)text_format(access->authorization, sizeof(access->authorization),
        "MQv2-HMAC-SHA1 Credential=" USER ", SignedHeaders=x-mq-date-time, Signature=%s", hex);
}

struct sim_access *sim_access_start(struct sim_operator *op)
{
    struct sim_world *world = op->world;
    struct env *env = world->operator_env;

    if (world->options.admin == 0)
        return NULL;
    struct sim_access *access = (struct sim_access *)mem_alloc(env->mem, sizeof(*access));
    access->op = op;
    prng_init(&access->prng, world->options.seed ^ 0xACCE55);
    sign(access, env->mem);
    if (create_tenant(access) != STATUS_OK || create_retry_users(access) != STATUS_OK)
        object(access, op->text);
    access->move = sim_move_start(op);
    access->origin = sim_origin_start(world);
    for (uint32_t i = 0; i < POLLER_COUNT; i++) {
        access->pollers[i] = (struct poller){
            .access = access, .number = i, .env = world->machine_env[i % SIM_MACHINES]
        };
        poller_pause(&access->pollers[i]);
    }
    env_timer_after_ms(env, &access->timer, PAUSE_MS, change_rule);
    return access;
}

static bool is_busy(const struct sim_access *access)
{
    for (uint32_t i = 0; i < POLLER_COUNT; i++) {
        if (access->pollers[i].client != NULL)
            return true;
    }
    return access->is_changing;
}

const char *sim_access_end(struct sim_access *access)
{
    if (access == NULL)
        return NULL;
    struct sim_operator *op = access->op;
    struct sim_world *world = op->world;
    char why[META_TEXT_BYTES_MAX];

    sim_origin_end(access->origin, why, sizeof(why));
    if (why[0] != 0)
        object(access, why);
    const char *fault = sim_move_end(access->move);
    if (fault != NULL)
        object(access, fault);
    access->is_stopped = true;
    env_timer_stop(world->operator_env, &access->timer);
    while (is_busy(access))
        sim_world_run_until(world, env_sim_now_ns(world->sim) + 10 * MS);
    for (uint32_t i = 0; i < POLLER_COUNT; i++)
        env_timer_stop(access->pollers[i].env, &access->pollers[i].timer);
    sim_world_say(world, "access rules changed %u times; %u polls were served, %u refused",
        access->step_count, access->served_count, access->refused_count);
    if (world->options.faults == 0 && access->step_count > 4 &&
        (access->served_count == 0 || access->refused_count == 0))
        object(access, "without a fault, all polls had the same outcome");
    enum status status = submit(access, META_INSTANCE_DELETE,
        (struct meta_row){ .table = META_TABLE_INSTANCE,
            .instance = { .id = access->instance, .name = BYTES_LITERAL("gate") } });
    if (status != STATUS_OK && status != STATUS_NOT_FOUND)
        object(access, "the instance cannot be deleted");
    (void)text_copy(op->text, sizeof(op->text), bytes_from_text(access->why));
    mem_free(world->operator_env->mem, access);
    return op->text[0] != 0 ? op->text : NULL;
}
