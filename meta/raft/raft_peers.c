/* See raft_peers.h. */
#include "meta/raft/raft_peers.h"

#include "base/assert.h"
#include "base/text.h"

#define MESSAGE_MS    2000
#define OF_VOTERS     (1u << TLS_ROLE_META)

struct raft_peers_out { /* one message on its way */
    struct raft_peers_out *prev, *next;
    struct raft_peer *peer;
    struct rpc_call call;
    size_t size_bytes;
    uint8_t bytes[];
};

struct raft_peer {
    struct raft_peers *peers;
    struct raft_voter voter;
    struct rpc_client *client; /* NULL: it is us */
    uint32_t inflight_count;
    size_t inflight_bytes;
    uint64_t incarnation; /* of the last message believed, and */
    uint64_t sequence;    /* its sequence */
    bool is_gone;         /* left the configuration: freed when its client is closed */
    bool is_refusing;     /* said no to our last message: told once */
    struct raft_peer *prev, *next;
};

struct raft_peers {
    struct raft_peers_options options;
    struct env *env;
    struct rpc_server *server;
    struct raft_peer *list;        /* by id; those that are gone, too */
    struct raft_peers_out *staged; /* not sent yet */
    uint64_t sequence;
    struct raft_peers_counts counts;
    bool is_closing;
    bool is_refusal_told; /* one line in the log for a run of refusals */
    struct env_req closed_req;
    bool has_closed_req;
    void (*closed)(void *context);
};

/* ---- life ------------------------------------------------------------------------------------ */

static void on_over(struct env_req *req)
{
    struct raft_peers *peers = CONTAINER_OF(req, struct raft_peers, closed_req);
    void (*closed)(void *context) = peers->closed;
    void *context = peers->options.context;

    mem_free(peers->env->mem, peers);
    closed(context);
}

static void close_if_over(struct raft_peers *peers)
{
    if (!peers->is_closing || peers->server != NULL || peers->list != NULL || peers->has_closed_req)
        return;
    peers->has_closed_req = true;
    env_defer(peers->env, &peers->closed_req, on_over);
}

static void on_client_closed(void *context)
{
    struct raft_peer *peer = (struct raft_peer *)context;
    struct raft_peers *peers = peer->peers;

    ASSERT(peer->inflight_count == 0);
    DL_DELETE(peers->list, peer);
    mem_free(peers->env->mem, peer);
    close_if_over(peers);
}

static void peer_leave(struct raft_peer *peer)
{
    if (peer->is_gone)
        return;
    peer->is_gone = true;
    if (peer->client != NULL) {
        rpc_client_close(peer->client, on_client_closed, peer);
        peer->client = NULL;
        return;
    }
    struct raft_peers *peers = peer->peers;
    DL_DELETE(peers->list, peer);
    mem_free(peers->env->mem, peer);
}

static struct raft_peer *find(struct raft_peers *peers, uint64_t id)
{
    struct raft_peer *peer;

    DL_FOREACH(peers->list, peer)
    {
        if (peer->voter.id == id && !peer->is_gone)
            return peer;
    }
    return NULL;
}

static void staged_free(struct raft_peers *peers, struct raft_peers_out *out)
{
    DL_DELETE(peers->staged, out);
    mem_free(peers->env->mem, out);
}

struct raft_peers *raft_peers_create(const struct raft_peers_options *options)
{
    struct raft_peers *peers = (struct raft_peers *)mem_alloc(options->env->mem, sizeof(*peers));

    ASSERT(options->incarnation > 0);
    peers->options = *options;
    peers->env = options->env;
    return peers;
}

static void on_server_closed(void *context)
{
    struct raft_peers *peers = (struct raft_peers *)context;

    peers->server = NULL;
    close_if_over(peers);
}

void raft_peers_close(struct raft_peers *peers, void (*closed)(void *context))
{
    struct raft_peer *peer, *next;

    ASSERT(!peers->is_closing);
    peers->is_closing = true;
    peers->closed = closed;
    while (peers->staged != NULL)
        staged_free(peers, peers->staged);
    DL_FOREACH_SAFE(peers->list, peer, next)
    {
        peer_leave(peer);
    }
    if (peers->server != NULL)
        rpc_server_close(peers->server, on_server_closed, peers);
    close_if_over(peers);
}

/* ---- who they are ---------------------------------------------------------------------------- */

static void peer_come(struct raft_peers *peers, const struct raft_voter *voter)
{
    struct raft_peer *peer = (struct raft_peer *)mem_alloc(peers->env->mem, sizeof(*peer));
    struct rpc_client_options options = {
        .env = peers->env, .tls = peers->options.tls, .expected_role = TLS_ROLE_META
    };

    peer->peers = peers;
    peer->voter = *voter;
    DL_APPEND(peers->list, peer);
    if (voter->id == peers->options.id)
        return;
    if (peers->options.tls == NULL)
        options.expected_role = TLS_ROLE_NONE;
    memcpy(options.cluster_uuid, peers->options.cluster.bytes, sizeof(options.cluster_uuid));
    enum status status = text_parse_address(bytes_from_text(voter->address), options.address.host,
        sizeof(options.address.host), &options.address.port);
    ASSERT(status == STATUS_OK); /* raft_voters_*() has parsed it before */
    peer->client = rpc_client_create(&options);
}

void raft_peers_set(
    struct raft_peers *peers, const struct raft_voters *voters, const struct raft_voters *places)
{
    struct raft_peer *peer, *next;
    struct raft_voters wanted = *voters;

    for (uint32_t i = 0; i < wanted.count; i++) {
        for (uint32_t k = 0; k < places->count; k++) {
            if (places->list[k].id == wanted.list[i].id)
                memcpy(wanted.list[i].address, places->list[k].address, RAFT_VOTERS_ADDRESS_BYTES);
        }
    }
    DL_FOREACH_SAFE(peers->list, peer, next)
    {
        const struct raft_voter *now = raft_voters_find(&wanted, peer->voter.id);

        if (now == NULL || strcmp(now->address, peer->voter.address) != 0)
            peer_leave(peer);
        else
            peer->voter.disk = now->disk;
    }
    for (uint32_t i = 0; i < wanted.count; i++) {
        if (find(peers, wanted.list[i].id) == NULL)
            peer_come(peers, &wanted.list[i]);
    }
}

struct rpc_client *raft_peers_client(struct raft_peers *peers, uint64_t id)
{
    struct raft_peer *peer = find(peers, id);

    return peer == NULL ? NULL : peer->client;
}

/* ---- out ------------------------------------------------------------------------------------- */

void raft_peers_stage(struct raft_peers *peers, const struct raft_message *message,
    const struct raft_log *log, const struct raft_record_snapshot *snapshot,
    const struct raft_ticket *ticket)
{
    struct raft_peer *peer = find(peers, message->server_id);
    struct raft_envelope envelope = { .from_id = peers->options.id,
        .from_disk = peers->options.disk,
        .incarnation = peers->options.incarnation };

    if (peer == NULL || peer->client == NULL || !rpc_client_is_up(peer->client)) {
        peers->counts.dropped++;
        return;
    }
    size_t size_bytes = raft_codec_bytes(message, log);
    struct raft_peers_out *out =
        (struct raft_peers_out *)mem_alloc(peers->env->mem, sizeof(*out) + size_bytes);
    struct writer writer = writer_make(out->bytes, size_bytes);
    envelope.sequence = ++peers->sequence;
    envelope.to_id = peer->voter.id;
    envelope.to_disk = peer->voter.disk;
    raft_codec_encode(&writer, &envelope, message, log, snapshot, ticket);
    ASSERT(!writer.failed);
    out->peer = peer;
    out->size_bytes = writer.used_bytes;
    DL_APPEND(peers->staged, out);
}

static void out_on_done(struct rpc_call *call)
{
    struct raft_peers_out *out = CONTAINER_OF(call, struct raft_peers_out, call);
    struct raft_peer *peer = out->peer;
    struct env *env = peer->peers->env;

    ASSERT(peer->inflight_count > 0);
    peer->inflight_count--;
    peer->inflight_bytes -= out->size_bytes;
    bool is_refusal = call->status == STATUS_DENIED || call->status == STATUS_INVALID;
    if (is_refusal && !peer->is_refusing)
        LOG_EVENT(env, LOG_WARN, "voter.refuses_us", "voter=%llu why=\"%.*s\"",
            (unsigned long long)peer->voter.id, (int)call->answer.size_bytes,
            (const char *)call->answer.base);
    if (is_refusal || call->status == STATUS_OK)
        peer->is_refusing = is_refusal;
    mem_free(env->mem, out);
}

static void out_send(struct raft_peers *peers, struct raft_peers_out *out)
{
    struct raft_peer *peer = out->peer;

    DL_DELETE(peers->staged, out);
    if (peer->is_gone || peer->inflight_count >= RAFT_PEERS_INFLIGHT_MAX ||
        peer->inflight_bytes + out->size_bytes > RAFT_PEERS_INFLIGHT_BYTES_MAX ||
        !rpc_client_is_up(peer->client)) {
        peers->counts.dropped++;
        mem_free(peers->env->mem, out);
        return;
    }
    peers->counts.sent++;
    peer->inflight_count++;
    peer->inflight_bytes += out->size_bytes;
    out->call = (struct rpc_call){ .method = RAFT_METHOD_MESSAGE,
        .payload = bytes_make(out->bytes, out->size_bytes),
        .deadline_ns = env_now_ns(peers->env) + (uint64_t)MESSAGE_MS * 1000000u,
        .done = out_on_done };
    rpc_client_call(peer->client, &out->call);
}

void raft_peers_release(struct raft_peers *peers)
{
    while (peers->staged != NULL)
        out_send(peers, peers->staged);
}

/* ---- in -------------------------------------------------------------------------------------- */

static void refuse(struct raft_peers *peers, struct rpc_request *request, enum status status,
    const struct raft_envelope *envelope, const char *why)
{
    peers->counts.refused++;
    if (!peers->is_refusal_told)
        LOG_EVENT(peers->env, LOG_WARN, "voter.refused", "voter=%llu incarnation=%llu why=\"%s\"",
            (unsigned long long)(envelope == NULL ? 0 : envelope->from_id),
            (unsigned long long)(envelope == NULL ? 0 : envelope->incarnation), why);
    peers->is_refusal_told = true;
    rpc_request_answer(request, status, bytes_from_text(why));
}

/* NULL: it is from whom it says, for us, and new. */
static const char *why_not(struct raft_peers *peers, const struct raft_peer *peer,
    const struct tls_peer *tls, const struct raft_envelope *envelope)
{
    if (envelope->to_id != peers->options.id)
        return "it is for another voter";
    if (!uuid_equal(envelope->to_disk, peers->options.disk))
        return "it is for this voter on another disk: this one has no vote";
    if (peer == NULL || peer->client == NULL)
        return "its sender is no voter of this cluster";
    if (!uuid_equal(envelope->from_disk, peer->voter.disk))
        return "its sender has another disk than the voter of that id";
    if (envelope->incarnation < peer->incarnation)
        return "its sender has started again since: an old process, or a restored disk";
    if (envelope->incarnation == peer->incarnation && envelope->sequence <= peer->sequence)
        return "it was seen before, or one after it was";
    if (peers->options.why_not == NULL)
        return NULL;
    return peers->options.why_not(peers->options.why_not_context, tls, envelope);
}

static void on_message(struct rpc_request *request, void *context)
{
    struct raft_peers *peers = (struct raft_peers *)context;
    struct raft_received *received;
    enum status status = raft_codec_decode(peers->env->mem, request->payload, &received);

    if (peers->is_closing) {
        if (status == STATUS_OK)
            raft_codec_free(peers->env->mem, received);
        rpc_request_answer(request, STATUS_UNAVAILABLE, BYTES_NONE);
        return;
    }
    if (status != STATUS_OK) {
        refuse(peers, request, status, NULL, "the message cannot be read");
        return;
    }
    struct raft_peer *peer = find(peers, received->envelope.from_id);
    const char *why = why_not(peers, peer, &request->peer, &received->envelope);
    if (why != NULL || peer == NULL) {
        refuse(peers, request, STATUS_DENIED, &received->envelope, why);
        raft_codec_free(peers->env->mem, received);
        return;
    }
    peers->is_refusal_told = false;
    peers->counts.received++;
    peer->incarnation = received->envelope.incarnation;
    peer->sequence = received->envelope.sequence;
    received->message.server_address = peer->voter.address;
    if (!peers->options.on_message(peers->options.context, received)) {
        raft_codec_free(peers->env->mem, received);
        status = STATUS_OVERLOAD;
    }
    rpc_request_answer(request, status, BYTES_NONE);
}

enum status raft_peers_listen(struct raft_peers *peers, uint32_t *holder_pid)
{
    struct rpc_server_options options = { .env = peers->env, .tls = peers->options.tls };

    TRY(text_parse_address(bytes_from_text(peers->options.listen), options.address.host,
        sizeof(options.address.host), &options.address.port));
    memcpy(options.cluster_uuid, peers->options.cluster.bytes, sizeof(options.cluster_uuid));
    TRY(rpc_server_open(&options, &peers->server, holder_pid));
    rpc_server_handle(peers->server, RAFT_METHOD_MESSAGE, OF_VOTERS, on_message, peers);
    rpc_server_handle(peers->server, RAFT_METHOD_HELLO, OF_VOTERS, peers->options.on_hello,
        peers->options.context);
    rpc_server_handle(peers->server, RAFT_METHOD_FETCH, OF_VOTERS, peers->options.on_fetch,
        peers->options.context);
    return STATUS_OK;
}

struct rpc_server *raft_peers_server(struct raft_peers *peers)
{
    return peers->server;
}

struct raft_peers_counts raft_peers_counts(const struct raft_peers *peers)
{
    return peers->counts;
}
