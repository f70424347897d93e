/* See sim_client.h: machines, links, calls, routes. */
#include "cluster-tests/sim/harness/sim_client.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "base/text.h"
#include "cluster-tests/sim/scenarios/messages/sim_filter.h"
#include "cluster-tests/sim/scenarios/tenants/sim_isolation.h"
#include "cluster-tests/sim/scenarios/tenants/sim_suffering.h"
#include "cluster-tests/sim/scenarios/messages/sim_offsets.h"
#include "cluster-tests/sim/scenarios/messages/sim_poison.h"
#include "cluster-tests/sim/scenarios/mirror/sim_mirror.h"
#include "cluster-tests/sim/scenarios/messages/sim_transaction.h"
#include "net/hmac.h"
#include "net/grpc/grpc.h"

#define ARENA_BYTES   (8u << 20)
#define ROUTE_NS      5000000000u /* QueryRoute again */
#define ROUTE_MS      2000u
#define LINK_PATIENCE 3000000000u /* a connection that does not open is given up */
#define MS            1000000ull
#define SERVICE       "/apache.rocketmq.v2.MessagingService/"

uint64_t sim_client_now_us(const struct sim_clients *clients)
{
    return env_sim_now_ns(clients->world->sim) / 1000;
}

/* The last 16 digits of an id are its value, or those of the property: see sim_producer.c. */
uint64_t sim_client_value_of(struct bytes message_id, struct bytes property)
{
    uint8_t raw[8];
    uint64_t value = 0;

    if (message_id.size_bytes != 34)
        return 0;
    if (property.size_bytes == 0)
        property = bytes_make(message_id.base + 18, 16);
    if (text_parse_hex(property, raw, sizeof(raw)) != STATUS_OK)
        return 0;
    for (unsigned i = 0; i < sizeof(raw); i++)
        value = value << 8 | raw[i];
    return value;
}

uint64_t sim_client_hash(struct bytes message_id, struct bytes body)
{
    return checksum_xxh3_seeded(body, checksum_xxh3(message_id));
}

/* 40x: refused, nothing happened. 50001 says so in words. 40800, 50002, 504xx: uncertain. */
enum history_outcome sim_client_outcome(int code, bool is_answered)
{
    if (!is_answered || code == 0)
        return HISTORY_INFO;
    if (code == SIM_CODE_OK)
        return HISTORY_OK;
    if (code == 40800 || code == 50002 || code / 100 == 504)
        return HISTORY_INFO;
    return code / 10000 == 4 || code == 50001 ? HISTORY_FAIL : HISTORY_INFO;
}

/* ---- what is done ------------------------------------------------------------------------------
 */

static bool reads_dead_letters(const struct sim_process *process)
{
    return process->topic >= SIM_TOPICS_MAX;
}

void sim_client_exists(struct sim_clients *clients, uint64_t value)
{
    if (value == 0 || value >= SIM_VALUES_MAX || (clients->values[value] & 1) != 0)
        return;
    clients->values[value] |= 1;
    for (uint32_t g = 0; g < SIM_GROUPS_MAX; g++) { /* who does not want it has done with it */
        if (sim_filter_may_skip(clients, g, value))
            clients->values[value] |= (uint8_t)(2u << g);
    }
    for (uint32_t g = 0; g <= SIM_GROUPS_MAX; g++)
        clients->pending[g] += (clients->values[value] >> (1 + g) & 1) == 0;
}

void sim_client_unsure(struct sim_clients *clients, uint64_t value)
{
    for (size_t i = 0; i < clients->history.count; i++) {
        const struct history_event *event = &clients->history.events[i];

        if (event->kind == HISTORY_GOT && event->value == value)
            return;
    }
    for (uint32_t g = 0; g <= SIM_GROUPS_MAX; g++)
        clients->pending[g] -= clients->values[value] & 1;
    clients->values[value] = 0;
}

void sim_client_done(struct sim_process *process, uint64_t value)
{
    struct sim_clients *clients = process->clients;
    uint32_t g = reads_dead_letters(process) ? process->topic - SIM_TOPICS_MAX : process->group;

    if (value == 0 || value >= SIM_VALUES_MAX || (clients->values[value] >> (1 + g) & 1) != 0)
        return;
    clients->values[value] = (uint8_t)(clients->values[value] | 2u << g);
    clients->last_news_ns = env_sim_now_ns(clients->world->sim);
    clients->pending[g] -= clients->values[value] & 1;
}

bool sim_client_is_drained(const struct sim_clients *clients, bool with_auditor)
{
    for (uint32_t g = 0; g < clients->world->options.groups; g++) {
        if (clients->pending[g] > 0)
            return false;
    }
    return !with_auditor || clients->pending[SIM_GROUPS_MAX] == 0;
}

/* ---- links -------------------------------------------------------------------------------------
 */

static void link_on_open(struct grpc_client *grpc, void *context)
{
    (void)grpc;
    ((struct sim_link *)context)->is_open = true;
}

static void link_on_close(struct grpc_client *grpc, enum status reason, void *context)
{
    struct sim_link *link = (struct sim_link *)context;

    (void)reason;
    if (link->grpc != grpc)
        return;
    link->grpc = NULL;
    link->is_open = false;
}

static void link_open(struct sim_link *link)
{
    struct sim_clients *clients = link->clients;
    struct grpc_client_options options = { .env = link->machine->env,
        .tls = clients->world->client_tls[link->machine->number],
        .on_open = link_on_open,
        .on_close = link_on_close,
        .context = link };

    (void)text_format(options.address.host, sizeof(options.address.host), "c%u", link->compute);
    options.address.port = 8081;
    link->opened_ns = env_now_ns(link->machine->env);
    link->is_open = false;
    link->grpc = grpc_client_open(&options);
}

/* An open one, or NULL: it opens meanwhile. */
static struct sim_link *link_get(struct sim_machine *machine, uint32_t compute)
{
    struct sim_link *link = &machine->links[compute - 1];

    if (link->grpc == NULL)
        link_open(link);
    else if (!link->is_open && env_now_ns(machine->env) - link->opened_ns > LINK_PATIENCE)
        grpc_client_close(link->grpc);
    return link->is_open ? link : NULL;
}

/* ---- calls -------------------------------------------------------------------------------------
 */

static void call_on_message(struct grpc_client_call *call, struct bytes message, void *context)
{
    struct sim_process *process = (struct sim_process *)context;

    sim_isolation_hear(process->clients, message);
    sim_suffering_on_message(process, message);
    process->on_message(call, message, process);
}

static void call_on_end(struct grpc_client_call *call, int code, struct bytes text, void *context)
{
    struct sim_process *process = (struct sim_process *)context;

    sim_isolation_hear(process->clients, text);
    sim_suffering_on_end(process, code);
    process->on_end(call, code, text, process);
}

bool sim_client_call(struct sim_process *process, const char *method,
    const struct ProtobufCMessage *request, uint64_t timeout_ms, sim_message_cb on_message,
    sim_end_cb on_end)
{
    struct sim_machine *machine = process->machine;
    char path[128];
    size_t size_bytes = grpc_packed_bytes(request);
    void *message = mem_alloc(machine->env->mem, size_bytes + 1);
    const struct h2_header metadata[] = {
        { BYTES_LITERAL("x-mq-client-id"), bytes_from_text(machine->client_id) },
        { BYTES_LITERAL("x-mq-date-time"), BYTES_LITERAL(SIM_DATE) },
        { BYTES_LITERAL("authorization"), bytes_from_text(machine->authorization) },
        { BYTES_LITERAL("via"), BYTES_LITERAL("2 proxy") },
    };
    bool is_proxied = process->clients->world->options.push == SIM_PUSH_PROXIED;

    (void)text_format(path, sizeof(path), SERVICE "%s", method);
    grpc_pack(request, message);
    process->on_message = on_message;
    process->on_end = on_end;
    const struct grpc_client_request start = { .path = path,
        .metadata = metadata,
        .metadata_count = ARRAY_COUNT(metadata) - (is_proxied ? 0 : 1),
        .message = bytes_make(message, size_bytes),
        .timeout_ms = timeout_ms,
        .on_message = call_on_message,
        .on_end = call_on_end,
        .context = process };
    bool is_started = process->link->grpc != NULL && process->link->is_open &&
                      grpc_client_start(process->link->grpc, &start) != NULL;
    mem_free(machine->env->mem, message);
    process->clients->calls += is_started;
    return is_started;
}

/* ---- routes ------------------------------------------------------------------------------------
 */

static void route_on_message(struct grpc_client_call *call, struct bytes bytes, void *context)
{
    struct sim_process *process = (struct sim_process *)context;
    ProtobufCMessage *decoded;
    uint64_t number;

    (void)call;
    arena_reset(&process->arena);
    if (grpc_unpack(&apache__rocketmq__v2__query_route_response__descriptor, &process->arena, bytes,
            &decoded) != STATUS_OK)
        return;
    const V2(QueryRouteResponse) *answer = (const V2(QueryRouteResponse) *)(const void *)decoded;
    process->route_count = 0;
    for (size_t i = 0; i < answer->n_message_queues; i++) {
        const char *host = answer->message_queues[i]->broker->endpoints->addresses[0]->host;
        uint32_t k = 0;

        if (text_parse_u64(bytes_from_text(host + 1), &number) != STATUS_OK || number == 0 ||
            number > SIM_COMPUTES_MAX)
            continue;
        while (k < process->route_count && process->route[k] != number)
            k++;
        if (k == process->route_count)
            process->route[process->route_count++] = (uint32_t)number;
    }
}

static void route_on_end(struct grpc_client_call *call, int code, struct bytes text, void *context)
{
    struct sim_process *process = (struct sim_process *)context;

    (void)call;
    (void)text;
    process->is_busy = process->is_routing = false;
    if (code == 0 && process->route_count > 0)
        process->routed_ns = env_now_ns(process->machine->env);
    sim_client_next(process, process->route_count > 0 ? 1 : 100);
}

bool sim_client_route(
    struct sim_process *process, const char *name, sim_message_cb on_message, sim_end_cb on_end)
{
    V2(QueryRouteRequest) request = V2_INIT(QUERY_ROUTE_REQUEST);
    V2(Resource) topic = V2_INIT(RESOURCE);
    V2(Endpoints) endpoints = V2_INIT(ENDPOINTS);
    V2(Address) address = V2_INIT(ADDRESS);
    V2(Address) * addresses[] = { &address };
    char host[16];

    (void)text_format(host, sizeof(host), "c%u", process->link->compute);
    topic.name = (char *)(uintptr_t)name;
    address.host = host;
    address.port = 8081;
    endpoints.scheme = V2_ENUM(ADDRESS_SCHEME__DOMAIN_NAME);
    endpoints.n_addresses = 1;
    endpoints.addresses = addresses;
    request.topic = &topic;
    request.endpoints = &endpoints;
    return sim_client_call(process, "QueryRoute", &request.base, ROUTE_MS, on_message, on_end);
}

/* Asks any node; false: none can be asked now. */
static bool route_ask(struct sim_process *process)
{
    char name[16];
    uint32_t compute =
        1 + (uint32_t)prng_below(&process->prng, process->clients->world->options.compute);

    process->link = link_get(process->machine, compute);
    if (process->link == NULL)
        return false;
    process->is_busy = process->is_routing = true;
    if (sim_client_route(
            process, sim_operator_topic(process->topic, name), route_on_message, route_on_end))
        return true;
    process->is_busy = process->is_routing = false;
    return false;
}

struct sim_link *sim_client_link(struct sim_process *process)
{
    uint64_t now_ns = env_now_ns(process->machine->env);

    if (process->route_count == 0 || now_ns - process->routed_ns > ROUTE_NS) {
        if (!route_ask(process))
            sim_client_next(process, 50);
        return NULL;
    }
    process->link = link_get(
        process->machine, process->route[prng_below(&process->prng, process->route_count)]);
    if (process->link == NULL) {
        if (prng_chance(&process->prng, 200))
            process->route_count = 0; /* perhaps it moved */
        sim_client_next(process, 50);
    }
    return process->link;
}

struct sim_link *sim_client_link_to(struct sim_process *process, uint32_t compute)
{
    process->link = link_get(process->machine, compute);
    if (process->link == NULL)
        sim_client_next(process, 50);
    return process->link;
}

/* ---- processes ---------------------------------------------------------------------------------
 */

static void on_timer(struct env_timer *timer)
{
    struct sim_process *process = CONTAINER_OF(timer, struct sim_process, timer);

    if (!process->is_on)
        return;
    ASSERT(!process->is_busy);
    if (process->clients->world->is_pause)
        sim_client_next(process, 1 + prng_below(&process->prng, 100));
    else if (process->kind == SIM_PRODUCER && process->topic == 0 &&
             process->clients->world->options.transactions != 0)
        sim_transaction_step(process);
    else if (process->kind == SIM_PRODUCER)
        sim_producer_step(process);
    else if (process->kind == SIM_COMMITTER)
        sim_offsets_step(process);
    else if (process->kind == SIM_MIRROR_CLIENT)
        sim_mirror_step(process);
    else if (process->kind == SIM_PROBE)
        sim_isolation_step(process);
    else
        sim_consumer_step(process);
}

void sim_client_next(struct sim_process *process, uint64_t ms)
{
    if (process->is_on)
        env_timer_after_ms(process->machine->env, &process->timer, ms, on_timer);
}

void sim_client_add(
    struct sim_clients *clients, enum sim_kind_of_process kind, uint32_t topic, uint32_t group)
{
    uint32_t number = clients->process_count++;
    struct sim_process *process = &clients->processes[number];

    ASSERT(clients->process_count <= SIM_PROCESSES_MAX);
    process->clients = clients;
    process->machine = &clients->machines[number % SIM_MACHINES];
    process->kind = kind;
    process->number = number;
    process->topic = topic;
    process->group = group;
    if (sim_poison_is_worker(process))
        process->machine += SIM_MACHINES;
    prng_init(&process->prng, clients->world->options.seed ^ (0xc11e47u + number * 7919ull));
    arena_init(&process->arena, process->machine->env->mem, ARENA_BYTES);
}

static void add_machine(struct sim_clients *clients, uint32_t number, const char *access_key)
{
    struct sim_machine *machine = &clients->machines[number];
    uint8_t mac[HMAC_SHA1];
    char hex[2 * HMAC_SHA1 + 1];

    machine->clients = clients;
    machine->number = number % SIM_MACHINES;
    machine->env = clients->world->machine_env[machine->number];
    struct hmac_key *key =
        hmac_key_create(machine->env->mem, HMAC_SHA1, BYTES_LITERAL(SIM_SECRET_KEY));
    hmac_sign(key, BYTES_LITERAL(SIM_DATE), mac);
    hmac_key_destroy(key);
    text_hex(mac, sizeof(mac), true, hex);
    (void)text_format(machine->authorization, sizeof(machine->authorization),
        "MQv2-HMAC-SHA1 Credential=%s, SignedHeaders=x-mq-date-time, Signature=%s", access_key,
        hex);
    (void)text_format(machine->client_id, sizeof(machine->client_id), "sim@%u", number);
    for (uint32_t i = 0; i < SIM_COMPUTES_MAX; i++)
        machine->links[i] =
            (struct sim_link){ .clients = clients, .machine = machine, .compute = i + 1 };
}

struct sim_clients *sim_client_create(struct sim_world *world, const char *access_key)
{
    const struct sim_options *options = &world->options;
    struct mem *mem = world->operator_env->mem;
    struct sim_clients *clients = (struct sim_clients *)mem_alloc(mem, sizeof(*clients));

    clients->world = world;
    clients->suffering =
        sim_suffering_create(clients, strcmp(access_key, SIM_ACCESS_KEY) == 0 ? "default" : access_key);
    clients->values = (uint8_t *)mem_alloc(mem, SIM_VALUES_MAX);
    if (options->poison != 0)
        clients->killed_attempts = (uint8_t *)mem_alloc(mem, SIM_VALUES_MAX);
    clients->next_value = 1;
    clients->think_ms = options->think_ms;
    history_init(&clients->history, mem);
    for (uint32_t i = 0; i < ARRAY_COUNT(clients->machines); i++)
        add_machine(clients, i, access_key);
    for (uint32_t i = 0; i < options->producers; i++)
        sim_client_add(clients, SIM_PRODUCER, i % (uint32_t)options->topics, 0);
    for (uint32_t t = 0; t < options->topics; t++) {
        for (uint32_t g = 0; g < options->groups; g++) {
            for (uint32_t i = 0; i < options->consumers; i++)
                sim_client_add(clients, SIM_CONSUMER, t, g);
        }
        sim_client_add(clients, SIM_CONSUMER, t, SIM_GROUPS_MAX);
    }
    for (uint32_t g = 0; g < options->groups; g++)
        sim_client_add(clients, SIM_CONSUMER, SIM_TOPICS_MAX + g, SIM_GROUPS_MAX);
    return clients;
}

uint64_t sim_client_sends_late(const struct sim_clients *clients, uint64_t ms)
{
    uint64_t now_us = sim_client_now_us(clients), late = 0;

    for (uint32_t i = 0; i < clients->process_count; i++) {
        const struct sim_process *process = &clients->processes[i];

        late += process->kind == SIM_PRODUCER && process->is_busy && !process->is_routing &&
                now_us > process->invoked_us + ms * 1000;
    }
    return late;
}

static void turn_on(struct sim_process *process)
{
    process->is_on = true;
    sim_client_next(process, 1 + prng_below(&process->prng, 200));
}

void sim_client_start(struct sim_clients *clients)
{
    for (uint32_t i = 0; i < clients->process_count; i++) {
        if (clients->processes[i].group < SIM_GROUPS_MAX ||
            reads_dead_letters(&clients->processes[i]))
            turn_on(&clients->processes[i]);
    }
}

void sim_client_audit(struct sim_clients *clients, bool is_on)
{
    for (uint32_t i = 0; i < clients->process_count; i++) {
        struct sim_process *process = &clients->processes[i];

        if (process->group < SIM_GROUPS_MAX || reads_dead_letters(process))
            continue;
        process->is_on = false;
        env_timer_stop(process->machine->env, &process->timer);
        if (is_on)
            turn_on(process);
    }
}

void sim_client_send_again(struct sim_clients *clients)
{
    clients->only_drain = false;
    for (uint32_t i = 0; i < clients->process_count; i++) {
        if (clients->processes[i].kind == SIM_PRODUCER)
            turn_on(&clients->processes[i]);
    }
}

static bool is_quiet(const struct sim_clients *clients)
{
    for (uint32_t i = 0; i < clients->process_count; i++) {
        if (clients->processes[i].is_busy)
            return false;
    }
    for (uint32_t i = 0; i < ARRAY_COUNT(clients->machines) * SIM_COMPUTES_MAX; i++) {
        if (clients->machines[i / SIM_COMPUTES_MAX].links[i % SIM_COMPUTES_MAX].grpc != NULL)
            return false;
    }
    return true;
}

void sim_client_stop(struct sim_clients *clients)
{
    for (uint32_t i = 0; i < clients->process_count; i++) {
        clients->processes[i].is_on = false;
        env_timer_stop(clients->processes[i].machine->env, &clients->processes[i].timer);
    }
    for (uint32_t i = 0; i < ARRAY_COUNT(clients->machines) * SIM_COMPUTES_MAX; i++) {
        struct sim_link *link =
            &clients->machines[i / SIM_COMPUTES_MAX].links[i % SIM_COMPUTES_MAX];

        if (link->grpc != NULL)
            grpc_client_close(link->grpc);
    }
    while (!is_quiet(clients))
        sim_world_run_until(clients->world, env_sim_now_ns(clients->world->sim) + 10 * MS);
}

void sim_client_destroy(struct sim_clients *clients)
{
    struct mem *mem = clients->world->operator_env->mem;

    for (uint32_t i = 0; i < clients->process_count; i++)
        arena_deinit(&clients->processes[i].arena);
    sim_suffering_destroy(clients->suffering);
    history_deinit(&clients->history);
    mem_free(mem, clients->values);
    mem_free(mem, clients->killed_attempts);
    mem_free(mem, clients->offsets);
    mem_free(mem, clients);
}

void sim_client_receive_init(
    struct sim_receive *receive, char *topic, char *group, uint32_t batch, int32_t poll_ms)
{
    ASSERT(poll_ms < 1000);
    *receive = (struct sim_receive){ V2_INIT(RECEIVE_MESSAGE_REQUEST), V2_INIT(RESOURCE),
        V2_INIT(RESOURCE), V2_INIT(MESSAGE_QUEUE), GOOGLE__PROTOBUF__DURATION__INIT,
        GOOGLE__PROTOBUF__DURATION__INIT };
    receive->topic.name = topic;
    receive->group.name = group;
    receive->queue.topic = &receive->topic;
    receive->queue.id = -1;
    receive->invisible.seconds = 10;
    receive->polling.nanos = poll_ms * 1000000;
    receive->request.group = &receive->group;
    receive->request.message_queue = &receive->queue;
    receive->request.batch_size = (int32_t)batch;
    receive->request.invisible_duration = &receive->invisible;
    receive->request.long_polling_timeout = &receive->polling;
}
