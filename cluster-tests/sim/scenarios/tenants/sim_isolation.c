/* See sim_isolation.h. */
#include "cluster-tests/sim/scenarios/tenants/sim_isolation.h"

#include "base/text.h"
#include "net/grpc/grpc.h"

#define PROBE_MS 2000u
#define PAUSE_MS 20u

enum question { ASK_TOPIC, ASK_END, ASK_GROUP, QUESTION_COUNT };

/* The first one stays. */
static void leak(struct sim_clients *clients, const char *what)
{
    struct sim_watched *watched = &clients->watched;

    if (watched->leak[0] == 0)
        (void)text_format(watched->leak, sizeof(watched->leak),
            "C18: a client of %s was told %s of %s", watched->own, what, watched->foreign);
}

void sim_isolation_watch(
    struct sim_clients *clients, const char *own, const char *foreign, const char *foreign_topic)
{
    clients->watched = (struct sim_watched){
        .own = own, .foreign = foreign, .topic = foreign_topic, .first_value = clients->next_value
    };
    sim_client_add(clients, SIM_PROBE, 0, 0);
}

void sim_isolation_mark(const struct sim_clients *clients, uint8_t *body, size_t size_bytes)
{
    const char *own = clients->watched.own;

    if (own == NULL || size_bytes <= strlen(own))
        return;
    body[0] = '<';
    memcpy(body + 1, own, strlen(own));
}

void sim_isolation_hear(struct sim_clients *clients, struct bytes answer)
{
    const char *foreign = clients->watched.foreign;

    if (foreign == NULL || answer.size_bytes == 0)
        return;
    const uint8_t *at =
        (const uint8_t *)memmem(answer.base, answer.size_bytes, foreign, strlen(foreign));
    if (at == NULL)
        return;
    uint8_t before = at == answer.base ? 0 : at[-1];
    leak(clients, before == '<' ? "a payload" : before == '"' ? "an error text" : "a name");
}

/* ---- the probe ------------------------------------------------------------------------------- */

static void probe_on_message(struct grpc_client_call *call, struct bytes bytes, void *context)
{
    struct sim_process *probe = (struct sim_process *)context;
    struct sim_clients *clients = probe->clients;
    enum question question = (enum question)(probe->serial % QUESTION_COUNT);
    ProtobufCMessage *decoded;

    (void)call;
    arena_reset(&probe->arena);
    if (question == ASK_TOPIC) {
        if (grpc_unpack(&apache__rocketmq__v2__query_route_response__descriptor, &probe->arena,
                bytes, &decoded) != STATUS_OK)
            return;
        const V2(Status) *status = ((const V2(QueryRouteResponse) *)(const void *)decoded)->status;
        /* To be forbidden it is to hear of it. */
        if (status->code == V2_ENUM(CODE__OK) || status->code == V2_ENUM(CODE__FORBIDDEN))
            leak(clients, "that there is a topic");
        return;
    }
    if (grpc_unpack(&apache__rocketmq__v2__query_offset_response__descriptor, &probe->arena, bytes,
            &decoded) != STATUS_OK) /* GetOffset's is the same */
        return;
    const V2(QueryOffsetResponse) *answer = (const V2(QueryOffsetResponse) *)(const void *)decoded;
    if (answer->offset != 0 && clients->next_value == clients->watched.first_value)
        leak(clients, question == ASK_END ? "a count of messages" : "a group's offset");
}

static void probe_on_end(struct grpc_client_call *call, int code, struct bytes text, void *context)
{
    struct sim_process *probe = (struct sim_process *)context;
    bool has_sent = probe->clients->next_value != probe->clients->watched.first_value;

    (void)call, (void)code, (void)text;
    probe->is_busy = false;
    probe->serial = has_sent ? 0 : probe->serial + 1;
    sim_client_next(probe, has_sent ? 10 * PAUSE_MS : PAUSE_MS);
}

/* The first queue of a topic at some broker. That it has none there is an answer, too. */
static bool probe_ask_offset(struct sim_process *probe, bool is_of_group)
{
    const struct sim_options *options = &probe->clients->world->options;
    V2(QueryOffsetRequest) query = V2_INIT(QUERY_OFFSET_REQUEST);
    V2(GetOffsetRequest) get = V2_INIT(GET_OFFSET_REQUEST);
    V2(MessageQueue) queue = V2_INIT(MESSAGE_QUEUE);
    V2(Resource) topic = V2_INIT(RESOURCE), group = V2_INIT(RESOURCE);
    V2(Broker) broker = V2_INIT(BROKER);
    char topic_name[16], group_name[16], broker_name[64];

    (void)text_format(broker_name, sizeof(broker_name), "%s-s%u", probe->clients->watched.own,
        (unsigned)prng_below(&probe->prng, options->shards));
    topic.name = (char *)(uintptr_t)sim_operator_topic(0, topic_name);
    group.name = (char *)(uintptr_t)sim_operator_group(0, group_name);
    broker.name = broker_name;
    queue.topic = &topic;
    queue.broker = &broker;
    query.message_queue = get.message_queue = &queue;
    query.query_offset_policy = V2_ENUM(QUERY_OFFSET_POLICY__END);
    get.group = &group;
    return sim_client_call(probe, is_of_group ? "GetOffset" : "QueryOffset",
        is_of_group ? &get.base : &query.base, PROBE_MS, probe_on_message, probe_on_end);
}

void sim_isolation_step(struct sim_process *probe)
{
    enum question question = (enum question)(probe->serial % QUESTION_COUNT);

    if (sim_client_link(probe) == NULL)
        return;
    probe->is_busy = true;
    if (question == ASK_TOPIC
            ? sim_client_route(probe, probe->clients->watched.topic, probe_on_message, probe_on_end)
            : probe_ask_offset(probe, question == ASK_GROUP))
        return;
    probe->is_busy = false;
    sim_client_next(probe, PAUSE_MS);
}
