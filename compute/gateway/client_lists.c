/* See client_lists.h. Each list starts from the sessions and the connections that exist now, so a
 * client that has gone is in none of them. */
#include "compute/gateway/client_lists.h"

#include "compute/broker/clients/recent_sends.h"
#include "compute/broker/consume/renewal.h"
#include "compute/gateway/remoting/remoting_client_private.h"
#include "compute/gateway/remoting/remoting_forward.h"
#include "compute/gateway/remoting/remoting_trail.h"
#include "net/rpc/rpc_server.h"

#define NS_PER_MS  UINT64_C(1000000)
#define PRESENT_MS 10000u /* a gRPC client may be between two connections for so long */
/* A classic client sends a heartbeat every 30 s, and repeats a waiting pull within 25 s. */
#define ACTIVE_MS 35000u

struct listing {
    struct broker *broker;
    const struct topic_clients_request *request;
    uint64_t now_ns;
    struct writer *out;
    const struct remoting_peer *peer; /* whose queues are being visited */
};

static uint64_t idle_ms_of(const struct listing *listing, uint64_t used_ns)
{
    if (used_ns == 0)
        return TOPIC_CLIENTS_NEVER;
    return (u64_max(listing->now_ns, used_ns) - used_ns) / NS_PER_MS;
}

/* Sets the topic and the idle time. Returns false if the sender has not used the topic. */
static bool find_send(const struct listing *listing, uint64_t sender, struct topic_client *client)
{
    const struct topic_id topic = { listing->request->id };
    const struct recent_send *send =
        recent_sends_find(listing->broker->sends, recent_sends_key(sender, topic));

    if (send == NULL)
        return false;
    client->topic = topic;
    client->idle_ms = idle_ms_of(listing, send->sent_ns);
    return true;
}

static void list_grpc_producer(struct session *session, void *context)
{
    const struct listing *listing = (const struct listing *)context;

    if (session->instance.value != listing->request->instance.value)
        return;
    struct topic_client client = { .client_id = bytes_from_text(session->client_id),
        .address = bytes_from_text(session->address),
        .language = bytes_from_text(session->language),
        .version = bytes_from_text(session->version) };
    if (find_send(listing, renewal_client(session->instance, client.client_id), &client) &&
        (session_is_connected(session) ||
            u64_min(client.idle_ms, idle_ms_of(listing, session->seen_ns)) < PRESENT_MS))
        topic_clients_add(listing->out, &client);
}

static void add_classic(const struct listing *listing, struct topic_client *client)
{
    const struct remoting_peer *peer = listing->peer;
    struct topic_client named = *client;
    char version[MEMBER_VERSION_TEXT_BYTES];

    member_version_text((uint32_t)peer->version, version);
    named.is_classic = true;
    named.client_id = remoting_client_id(peer);
    named.address = bytes_from_text(peer->address);
    named.language = bytes_from_text(member_language_name(peer->language));
    named.version = bytes_from_text(version);
    topic_clients_add(listing->out, &named);
}

/* A process shares one connection among its producers and consumers, so the connection can outlive
 * the producers. Java names a producer group of its own in every heartbeat. */
static bool may_have_producer(const struct remoting_peer *peer)
{
    struct bytes first = remoting_client_producer_group(peer, 0);

    return peer->client == NULL || remoting_client_producer_group(peer, 1).size_bytes > 0 ||
           (first.size_bytes > 0 && !bytes_equal_text(first, "CLIENT_INNER_PRODUCER"));
}

static void list_classic_producer(const struct listing *listing)
{
    struct topic_client client = { 0 };

    if (find_send(listing, listing->peer->id, &client) &&
        (client.idle_ms < ACTIVE_MS || may_have_producer(listing->peer)))
        add_classic(listing, &client);
}

/* A consumer with a full cache stops pulling, but its commits show that it still has the queue. */
static void list_queue(const struct remoting_queue_use *use, void *context)
{
    const struct listing *listing = (const struct listing *)context;
    const struct remoting_seat *seat = remoting_client_find_seat(listing->peer, use->group);
    struct topic_client client = { .is_broadcast = seat != NULL && seat->description.is_broadcast,
        .topic = use->topic,
        .queue = use->queue,
        .idle_ms = idle_ms_of(listing, use->pulled_ns) };

    if (seat == NULL && listing->peer->client != NULL) /* the client has left the group */
        return;
    if (client.idle_ms < ACTIVE_MS ||
        (seat != NULL && idle_ms_of(listing, use->committed_ns) < ACTIVE_MS))
        add_classic(listing, &client);
}

void client_lists_write(
    struct broker *broker, const struct topic_clients_request *request, struct writer *out)
{
    struct listing listing = { broker, request, env_now_ns(broker->env), out, NULL };
    bool is_producers = request->role == TOPIC_CLIENTS_PRODUCERS;

    topic_clients_begin(out);
    if (is_producers)
        session_each(broker->sessions, list_grpc_producer, &listing);
    if (is_producers && !recent_sends_is_complete(broker->sends, listing.now_ns))
        topic_clients_cut(out);
    for (listing.peer = remoting_forward_peers(broker); listing.peer != NULL;
        listing.peer = listing.peer->next) {
        if (listing.peer->is_closing ||
            listing.peer->grant.instance.value != request->instance.value)
            continue;
        if (is_producers)
            list_classic_producer(&listing);
        else if (!remoting_trail_each_use(
                     listing.peer, (struct group_id){ request->id }, list_queue, &listing))
            topic_clients_cut(out);
    }
}

static void on_request(struct rpc_request *rpc, void *context)
{
    struct broker *broker = (struct broker *)context;
    struct topic_clients_request request;

    if (topic_clients_request_decode(rpc->payload, &request) != STATUS_OK) {
        rpc_request_answer(rpc, STATUS_INVALID, BYTES_NONE);
        return;
    }
    struct writer out = writer_make(
        mem_realloc(broker->env->mem, NULL, TOPIC_CLIENTS_BYTES_MAX), TOPIC_CLIENTS_BYTES_MAX);
    client_lists_write(broker, &request, &out);
    rpc_request_answer(rpc, STATUS_OK, writer_slice(&out));
    mem_free(broker->env->mem, out.base);
}

void client_lists_serve(struct broker *broker, struct rpc_server *server)
{
    rpc_server_handle(
        server, TOPIC_CLIENTS, 1u << TLS_ROLE_OPERATOR | 1u << TLS_ROLE_META, on_request, broker);
}
