/* A producer as the SDKs are: it asks for the topic's route, keeps a connection to each endpoint
 * there, takes the queues in turn, gives an attempt three seconds, sets an endpoint aside that
 * failed one and tries the next, three times in all. What SDKs do more rarely than a short run
 * lasts is left out: heartbeats that bring an endpoint back (10 s), the next route (30 s).
 *
 * All of it is one `bench_connection`; its link is a struct producer. */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/assert.h"
#include "base/text.h"
#include "net/grpc/grpc_client.h"
#include "tools/tidebench/bench_load.h"

#define ATTEMPT_MS    3000
#define ATTEMPTS_MAX  3
#define AGAIN_MS      5
#define ENDPOINTS_MAX 16
#define QUEUES_MAX    1024

struct endpoint {
    struct producer *producer;
    struct env_address address;
    struct grpc_client *grpc; /* NULL: closed */
    bool is_aside;            /* it failed, or is not open yet */
};

struct producer {
    struct bench_connection *connection; /* borrowed */
    struct endpoint endpoints[ENDPOINTS_MAX];
    uint32_t endpoint_count, queue_count, next_queue;
    uint8_t queues[QUEUES_MAX]; /* the endpoint of each */
    struct bench_call route;
    bool is_routed;
};

struct send {
    uint32_t body, attempt_count;
    struct endpoint *endpoint;
    int code;          /* of the last attempt */
    uint64_t sequence; /* again with the same ids */
};

/* ---- sends ---------------------------------------------------------------------------------- */

static bool attempt(struct bench_call *call);

static void on_again(struct env_timer *timer)
{
    struct bench_call *call = CONTAINER_OF(timer, struct bench_call, timer);
    struct bench_load *load = call->connection->load;

    if (call->connection->link == NULL)
        return;
    if (load->is_over)
        bench_load_on_answer(call, true);
    else if (!attempt(call))
        env_timer_after_ms(load->options.env, &call->timer, AGAIN_MS, on_again);
}

static void on_sent(struct bench_call *call, const void *message)
{
    struct bytes text = BYTES_NONE;

    ((struct send *)call->state)->code = bench_grpc_sent_code(message, &text);
}

static void on_send_end(struct bench_call *call, int grpc_code, struct bytes text)
{
    struct bench_load *load = call->connection->load;
    struct send *send = (struct send *)call->state;

    call->is_good = grpc_code == 0 && send->code == BENCH_CODE_OK;
    if (call->is_good || load->is_over || send->attempt_count == ATTEMPTS_MAX) {
        if (!call->is_good)
            bench_load_fail(load, text, grpc_code != 0 ? grpc_code : send->code);
        bench_load_on_answer(call, true);
        return;
    }
    send->endpoint->is_aside = true;
    if (!attempt(call))
        env_timer_after_ms(load->options.env, &call->timer, AGAIN_MS, on_again);
}

static const struct bench_method sending = { BENCH_SERVICE "SendMessage", ATTEMPT_MS,
    &apache__rocketmq__v2__send_message_response__descriptor, on_sent, on_send_end };

/* The next queue whose endpoint is not aside; if all are, simply the next. */
static struct endpoint *choose(struct producer *producer)
{
    struct endpoint *endpoint = producer->endpoints;

    for (uint32_t i = 0; i < producer->queue_count; i++) {
        uint32_t queue = producer->next_queue++ % producer->queue_count;

        endpoint = &producer->endpoints[producer->queues[queue]];
        if (!endpoint->is_aside)
            break;
    }
    return endpoint;
}

static bool attempt(struct bench_call *call)
{
    struct producer *producer = (struct producer *)call->connection->link;
    struct send *send = (struct send *)call->state;

    send->endpoint = choose(producer);
    send->code = 0;
    if (send->endpoint->grpc == NULL ||
        !bench_grpc_send(send->endpoint->grpc, call, &sending, send->body, send->sequence))
        return false;
    send->attempt_count++;
    return true;
}

static bool producer_start(struct bench_call *call, uint32_t body)
{
    if (call->state == NULL)
        call->state = mem_alloc(call->connection->load->options.env->mem, sizeof(struct send));
    struct send *send = (struct send *)call->state;

    call->message_count = (uint32_t)call->connection->load->config->batch;
    send->body = body;
    send->attempt_count = 0;
    send->sequence = call->connection->load->sequence;
    return attempt(call);
}

/* ---- endpoints ------------------------------------------------------------------------------ */

static void ask_route(struct endpoint *endpoint);

static void on_open(struct grpc_client *grpc, void *context)
{
    struct endpoint *endpoint = (struct endpoint *)context;
    struct producer *producer = endpoint->producer;

    (void)grpc;
    endpoint->is_aside = false;
    if (!producer->is_routed)
        ask_route(endpoint);
}

/* The run goes on with the others; its last endpoint ends it. */
static void on_close(struct grpc_client *grpc, enum status reason, void *context)
{
    struct endpoint *endpoint = (struct endpoint *)context;
    struct producer *producer = endpoint->producer;
    struct bench_connection *connection = producer->connection;

    (void)grpc;
    endpoint->grpc = NULL;
    endpoint->is_aside = true;
    for (uint32_t i = 0; i < producer->endpoint_count; i++) {
        if (producer->endpoints[i].grpc != NULL)
            return;
    }
    bench_load_on_closed(connection, reason);
    mem_free(connection->load->options.env->mem, producer);
}

/* The endpoint with that address, connected to if it is new; NULL: too many. */
static struct endpoint *endpoint_get(struct producer *producer, const struct env_address *address)
{
    const struct bench_load_options *options = &producer->connection->load->options;
    struct endpoint *endpoint = producer->endpoints;

    for (; endpoint < producer->endpoints + producer->endpoint_count; endpoint++) {
        if (endpoint->address.port == address->port &&
            strcmp(endpoint->address.host, address->host) == 0)
            return endpoint;
    }
    if (producer->endpoint_count == ENDPOINTS_MAX)
        return NULL;
    producer->endpoint_count++;
    endpoint->producer = producer;
    endpoint->address = *address;
    endpoint->is_aside = true;
    const struct grpc_client_options to = { .env = options->env,
        .address = *address,
        .tls = options->tls,
        .on_open = on_open,
        .on_close = on_close,
        .context = endpoint };
    endpoint->grpc = grpc_client_open(&to);
    return endpoint;
}

/* ---- route ---------------------------------------------------------------------------------- */

static void take_queue(struct producer *producer, const Apache__Rocketmq__V2__MessageQueue *queue)
{
    struct env_address address = { 0 };

    if (queue->broker == NULL || queue->broker->endpoints == NULL ||
        queue->broker->endpoints->n_addresses == 0 || producer->queue_count == QUEUES_MAX)
        return;
    const Apache__Rocketmq__V2__Address *from = queue->broker->endpoints->addresses[0];
    if (!text_copy(address.host, sizeof(address.host), bytes_from_text(from->host)))
        return;
    address.port = (uint16_t)from->port;
    const struct endpoint *endpoint = endpoint_get(producer, &address);
    if (endpoint != NULL)
        producer->queues[producer->queue_count++] = (uint8_t)(endpoint - producer->endpoints);
}

static void on_route(struct bench_call *call, const void *message)
{
    struct producer *producer = (struct producer *)call->state;
    const Apache__Rocketmq__V2__QueryRouteResponse *answer =
        (const Apache__Rocketmq__V2__QueryRouteResponse *)message;

    if (answer == NULL)
        return;
    for (size_t i = 0; i < answer->n_message_queues; i++)
        take_queue(producer, answer->message_queues[i]);
}

static void producer_close(struct bench_connection *connection);

static void on_route_end(struct bench_call *call, int grpc_code, struct bytes text)
{
    struct producer *producer = (struct producer *)call->state;
    struct bench_connection *connection = producer->connection;

    producer->is_routed = true;
    if (producer->queue_count == 0) {
        bench_load_fail(connection->load, text, grpc_code);
        producer_close(connection);
    } else { /* as SDKs do: who cannot be reached now is no reason to wait */
        bench_load_on_open(connection);
    }
}

static const struct bench_method routing = { BENCH_SERVICE "QueryRoute", ATTEMPT_MS,
    &apache__rocketmq__v2__query_route_response__descriptor, on_route, on_route_end };

static void ask_route(struct endpoint *endpoint)
{
    struct producer *producer = endpoint->producer;
    struct bench_load *load = producer->connection->load;
    Apache__Rocketmq__V2__QueryRouteRequest request =
        APACHE__ROCKETMQ__V2__QUERY_ROUTE_REQUEST__INIT;
    Apache__Rocketmq__V2__Resource topic = APACHE__ROCKETMQ__V2__RESOURCE__INIT;
    Apache__Rocketmq__V2__Endpoints endpoints = APACHE__ROCKETMQ__V2__ENDPOINTS__INIT;
    Apache__Rocketmq__V2__Address address = APACHE__ROCKETMQ__V2__ADDRESS__INIT;
    Apache__Rocketmq__V2__Address *addresses[] = { &address };

    topic.name = (char *)(uintptr_t)load->config->topic;
    address.host = endpoint->address.host;
    address.port = endpoint->address.port;
    endpoints.scheme = APACHE__ROCKETMQ__V2__ADDRESS_SCHEME__IPv4;
    endpoints.n_addresses = 1;
    endpoints.addresses = addresses;
    request.topic = &topic;
    request.endpoints = &endpoints;
    producer->route.connection = producer->connection;
    producer->route.state = producer;
    bool is_out = bench_grpc_call(endpoint->grpc, &producer->route, &routing, &request.base);
    ASSERT(is_out); /* the connection's first call */
}

/* ---- life ----------------------------------------------------------------------------------- */

static void *producer_open(struct bench_connection *connection)
{
    struct bench_load *load = connection->load;
    struct producer *producer =
        (struct producer *)mem_alloc(load->options.env->mem, sizeof(*producer));

    producer->connection = connection;
    (void)endpoint_get(producer, &load->options.address);
    return producer;
}

static void producer_close(struct bench_connection *connection)
{
    struct producer *producer = (struct producer *)connection->link;

    for (uint32_t i = 0; i < producer->endpoint_count; i++) {
        if (producer->endpoints[i].grpc != NULL)
            grpc_client_close(producer->endpoints[i].grpc);
    }
}

const struct bench_protocol bench_producer = { producer_open, producer_start, producer_close };
