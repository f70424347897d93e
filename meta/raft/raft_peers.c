/* See raft_peers.h. */
#include "meta/raft/raft_peers.h"

#include "base/assert.h"
#include "base/text.h"

#define MESSAGE_MS    2000
#define LOOK_MS       500          /* at guests */
#define ASTRAY_NS     3000000000u  /* it is heard, and was not reached for so long: where is it? */
#define GUEST_NS      10000000000u /* of silence, then one that is no member is forgotten */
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
    uint64_t heard_ns;    /* when it came */
    uint64_t up_ns;       /* when the client was made, or last seen to be up */
    bool is_guest;        /* `voter` is what it said itself */
    bool is_introducing;  /* we to it: `introduction` is in flight */
    struct rpc_call introduction;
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
    struct raft_voters members;    /* where the configuration and the settings say they are */
    char own_address[RAFT_VOTERS_ADDRESS_BYTES];
    struct env_timer guest_timer;
    uint64_t introduce_ns; /* raft_peers_introduce() does nothing before then */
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

static void staged_free(struct raft_peers *peers, struct raft_peers_out *out)
{
    DL_DELETE(peers->staged, out);
    mem_free(peers->env->mem, out);
}

static void peer_leave(struct raft_peer *peer)
{
    struct raft_peers *peers = peer->peers;
    struct raft_peers_out *out, *next;

    if (peer->is_gone)
        return;
    peer->is_gone = true;
    DL_FOREACH_SAFE(peers->staged, out, next)
    {
        if (out->peer == peer)
            staged_free(peers, out);
    }
    if (peer->client != NULL) {
        rpc_client_close(peer->client, on_client_closed, peer);
        peer->client = NULL;
        return;
    }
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
    env_timer_stop(peers->env, &peers->guest_timer);
    DL_FOREACH_SAFE(peers->list, peer, next)
    {
        peer_leave(peer);
    }
    if (peers->server != NULL)
        rpc_server_close(peers->server, on_server_closed, peers);
    close_if_over(peers);
}

/* ---- who they are ---------------------------------------------------------------------------- */

static struct raft_peer *peer_come(struct raft_peers *peers, const struct raft_voter *voter)
{
    struct raft_peer *peer = (struct raft_peer *)mem_alloc(peers->env->mem, sizeof(*peer));
    struct rpc_client_options options = {
        .env = peers->env, .tls = peers->options.tls, .expected_role = TLS_ROLE_META
    };

    peer->peers = peers;
    peer->voter = *voter;
    peer->up_ns = env_now_ns(peers->env);
    DL_APPEND(peers->list, peer);
    if (voter->id == peers->options.id)
        return peer;
    if (peers->options.tls == NULL)
        options.expected_role = TLS_ROLE_NONE;
    memcpy(options.cluster_uuid, peers->options.cluster.bytes, sizeof(options.cluster_uuid));
    enum status status = text_parse_address(bytes_from_text(voter->address), options.address.host,
        sizeof(options.address.host), &options.address.port);
    ASSERT(status == STATUS_OK); /* raft_voters_*() has parsed it before */
    peer->client = rpc_client_create(&options);
    return peer;
}

/* The id is known to be another disk's. That of a standby may have been given in an entry that is
 * lost, and a sole voter's first entry names no disk. */
static bool is_taken(struct raft_peers *peers, uint64_t id, struct uuid disk)
{
    const struct raft_voter *member = raft_voters_find(&peers->members, id);

    return member != NULL && !member->is_standby && !uuid_is_zero(member->disk) &&
           !uuid_equal(member->disk, disk);
}

static void peers_follow_members(struct raft_peers *peers)
{
    struct raft_peer *peer, *next;

    DL_FOREACH_SAFE(peers->list, peer, next)
    {
        const struct raft_voter *now = raft_voters_find(&peers->members, peer->voter.id);
        bool is_there = now != NULL && strcmp(now->address, peer->voter.address) == 0;

        if (peer->is_guest && !(is_there && uuid_equal(now->disk, peer->voter.disk)) &&
            !is_taken(peers, peer->voter.id, peer->voter.disk))
            continue;
        peer->is_guest = false;
        if (!is_there) {
            peer_leave(peer);
        } else if (!uuid_equal(peer->voter.disk, now->disk)) {
            peer->voter.disk = now->disk;
            peer->incarnation = peer->sequence = 0;
        }
    }
    for (uint32_t i = 0; i < peers->members.count; i++) {
        if (find(peers, peers->members.list[i].id) == NULL)
            (void)peer_come(peers, &peers->members.list[i]);
    }
}

void raft_peers_set(
    struct raft_peers *peers, const struct raft_voters *voters, const struct raft_voters *places)
{
    peers->members = *voters;
    for (uint32_t k = 0; k < places->count; k++) {
        struct raft_voter *member = raft_voters_find(&peers->members, places->list[k].id);

        if (member != NULL)
            memcpy(member->address, places->list[k].address, sizeof(member->address));
    }
    peers_follow_members(peers);
}

void raft_peers_set_own(struct raft_peers *peers, uint64_t id, const char *address)
{
    peers->options.id = id;
    (void)text_copy(peers->own_address, sizeof(peers->own_address), bytes_from_text(address));
}

const char *raft_peers_address(struct raft_peers *peers, uint64_t id)
{
    const struct raft_peer *peer = find(peers, id);

    ASSERT(peer != NULL);
    return peer->voter.address;
}

uint64_t raft_peers_heard_ns(struct raft_peers *peers, uint64_t id)
{
    const struct raft_peer *peer = find(peers, id);

    ASSERT(peer != NULL);
    return peer->heard_ns;
}

static bool is_astray(struct raft_peer *peer)
{
    uint64_t now_ns = env_now_ns(peer->peers->env);

    if (rpc_client_is_up(peer->client))
        peer->up_ns = now_ns;
    return now_ns - peer->up_ns > ASTRAY_NS;
}

static void guests_on_timer(struct env_timer *timer)
{
    struct raft_peers *peers = CONTAINER_OF(timer, struct raft_peers, guest_timer);
    struct raft_peer *peer, *next;

    DL_FOREACH_SAFE(peers->list, peer, next)
    {
        if (!peer->is_guest || peer->is_gone)
            continue;
        if (is_astray(peer) || (raft_voters_find(&peers->members, peer->voter.id) == NULL &&
                                   env_now_ns(peers->env) - peer->heard_ns > GUEST_NS))
            peer_leave(peer);
        else
            env_timer_after_ms(peers->env, &peers->guest_timer, LOOK_MS, guests_on_timer);
    }
    peers_follow_members(peers);
}

/* false: there are too many. */
static bool guest_come(struct raft_peers *peers, const struct raft_voter *guest)
{
    struct raft_peer *known = find(peers, guest->id), *peer;
    uint32_t count = 0;

    if (known != NULL && uuid_equal(known->voter.disk, guest->disk) &&
        (strcmp(known->voter.address, guest->address) == 0 || !is_astray(known)))
        return true;
    DL_COUNT(peers->list, peer, count);
    if (count >= 3 * RAFT_VOTERS_MAX)
        return false;
    if (known != NULL)
        peer_leave(known);
    peer = peer_come(peers, guest);
    peer->is_guest = true;
    peer->heard_ns = env_now_ns(peers->env);
    LOG_EVENT(peers->env, LOG_INFO, "voter.introduced", "voter=%llu address=%s",
        (unsigned long long)guest->id, guest->address);
    env_timer_after_ms(peers->env, &peers->guest_timer, LOOK_MS, guests_on_timer);
    return true;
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

static void note_verdict(struct raft_peer *peer, const struct rpc_call *call)
{
    bool is_refusal = call->status == STATUS_DENIED || call->status == STATUS_INVALID;

    if (is_refusal && !peer->is_refusing)
        LOG_EVENT(peer->peers->env, LOG_WARN, "voter.refuses_us", "voter=%llu why=\"%.*s\"",
            (unsigned long long)peer->voter.id, (int)call->answer.size_bytes,
            (const char *)call->answer.base);
    if (is_refusal || call->status == STATUS_OK)
        peer->is_refusing = is_refusal;
}

static void introduction_on_done(struct rpc_call *call)
{
    struct raft_peer *peer = CONTAINER_OF(call, struct raft_peer, introduction);

    peer->is_introducing = false;
    note_verdict(peer, call);
}

static void introduce(struct raft_peer *peer)
{
    struct raft_peers *peers = peer->peers;
    uint8_t bytes[128 + RAFT_VOTERS_ADDRESS_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));
    const struct raft_envelope envelope = { .from_id = peers->options.id,
        .from_disk = peers->options.disk,
        .incarnation = peers->options.incarnation,
        .sequence = peers->sequence,
        .to_id = peer->voter.id,
        .to_disk = peer->voter.disk };

    if (peer->is_gone || peer->is_introducing)
        return;
    raft_codec_introduction_encode(&out, &envelope, peers->own_address);
    ASSERT(!out.failed);
    peer->is_introducing = true;
    peer->introduction = (struct rpc_call){ .method = RAFT_METHOD_INTRODUCE,
        .payload = writer_slice(&out),
        .deadline_ns = env_now_ns(peers->env) + (uint64_t)MESSAGE_MS * 1000000u,
        .done = introduction_on_done };
    rpc_client_call(peer->client, &peer->introduction);
}

void raft_peers_introduce(struct raft_peers *peers)
{
    if (env_now_ns(peers->env) < peers->introduce_ns)
        return;
    peers->introduce_ns = env_now_ns(peers->env) + ASTRAY_NS / 2;
    peers->sequence++;
    for (struct raft_peer *peer = peers->list; peer != NULL; peer = peer->next) {
        if (peer->client != NULL && rpc_client_is_up(peer->client))
            introduce(peer);
    }
}

static void out_on_done(struct rpc_call *call)
{
    struct raft_peers_out *out = CONTAINER_OF(call, struct raft_peers_out, call);
    struct raft_peer *peer = out->peer;

    ASSERT(peer->inflight_count > 0);
    peer->inflight_count--;
    peer->inflight_bytes -= out->size_bytes;
    note_verdict(peer, call);
    if (call->status == STATUS_NOT_FOUND ||
        (call->status == STATUS_OK && call->answer.size_bytes > 0))
        introduce(peer);
    mem_free(peer->peers->env->mem, out);
}

static void out_send(struct raft_peers *peers, struct raft_peers_out *out)
{
    struct raft_peer *peer = out->peer;

    DL_DELETE(peers->staged, out);
    if (peer->inflight_count >= RAFT_PEERS_INFLIGHT_MAX ||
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

/* NULL: it is for us, and its sender may be who it says. */
static const char *why_not(
    struct raft_peers *peers, const struct tls_peer *tls, const struct raft_envelope *envelope)
{
    if (envelope->to_id != peers->options.id)
        return "it is for another voter";
    if (!uuid_equal(envelope->to_disk, peers->options.disk))
        return "it is for this voter on another disk: this one has no vote";
    if (envelope->from_id == peers->options.id)
        return "its sender has the id of this voter";
    if (is_taken(peers, envelope->from_id, envelope->from_disk))
        return "its sender has another disk than the voter of that id";
    if (peers->options.why_not == NULL)
        return NULL;
    return peers->options.why_not(peers->options.why_not_context, tls, envelope);
}

/* NULL: it is new. */
static const char *why_old(const struct raft_peer *peer, const struct raft_envelope *envelope)
{
    if (envelope->incarnation < peer->incarnation)
        return "its sender has started again since: an old process, or a restored disk";
    if (envelope->incarnation == peer->incarnation && envelope->sequence <= peer->sequence)
        return "it was seen before, or one after it was";
    return NULL;
}

/* false: the request is answered. `decoded`: how reading it went. */
static bool is_admitted(struct raft_peers *peers, struct rpc_request *request, enum status decoded,
    const struct raft_envelope *envelope)
{
    if (peers->is_closing || peers->options.id == 0) {
        rpc_request_answer(request, STATUS_UNAVAILABLE, BYTES_NONE);
        return false;
    }
    if (decoded != STATUS_OK) {
        refuse(peers, request, decoded, NULL, "the message cannot be read");
        return false;
    }
    const char *why = why_not(peers, &request->peer, envelope);
    if (why != NULL)
        refuse(peers, request, STATUS_DENIED, envelope, why);
    return why == NULL;
}

static void on_introduction(struct rpc_request *request, void *context)
{
    struct raft_peers *peers = (struct raft_peers *)context;
    struct raft_envelope envelope;
    struct raft_voter guest;
    enum status status = raft_codec_introduction_decode(request->payload, &envelope, &guest);

    if (!is_admitted(peers, request, status, &envelope))
        return;
    if (BUG(peers->env, strangers_not_heard) && peers->members.count > 1)
        status = STATUS_UNAVAILABLE;
    else if (!guest_come(peers, &guest))
        status = STATUS_OVERLOAD;
    rpc_request_answer(request, status, BYTES_NONE);
}

/* Answers the request. false: the message was not taken. */
static bool message_take(
    struct raft_peers *peers, struct rpc_request *request, struct raft_received *received)
{
    const struct raft_envelope *envelope = &received->envelope;
    struct raft_peer *peer = find(peers, envelope->from_id);

    if (peer == NULL || !uuid_equal(envelope->from_disk, peer->voter.disk)) {
        rpc_request_answer(
            request, STATUS_NOT_FOUND, BYTES_LITERAL("its sender is not known here"));
        return false;
    }
    const char *why = why_old(peer, envelope);
    if (why != NULL) {
        refuse(peers, request, STATUS_DENIED, envelope, why);
        return false;
    }
    peers->is_refusal_told = false;
    peers->counts.received++;
    peer->incarnation = envelope->incarnation;
    peer->sequence = envelope->sequence;
    peer->heard_ns = env_now_ns(peers->env);
    bool has_space = peers->options.on_message(peers->options.context, received);
    rpc_request_answer(request, has_space ? STATUS_OK : STATUS_OVERLOAD,
        is_astray(peer) ? BYTES_LITERAL("its sender is not reached from here") : BYTES_NONE);
    return has_space;
}

static void on_message(struct rpc_request *request, void *context)
{
    struct raft_peers *peers = (struct raft_peers *)context;
    struct raft_received *received = NULL;
    enum status status = raft_codec_decode(peers->env->mem, request->payload, &received);

    if (status != STATUS_OK) {
        (void)is_admitted(peers, request, status, NULL);
        return;
    }
    if (!is_admitted(peers, request, status, &received->envelope) ||
        !message_take(peers, request, received))
        raft_codec_free(peers->env->mem, received);
}

enum status raft_peers_listen(struct raft_peers *peers, uint32_t *holder_pid)
{
    struct rpc_server_options options = { .env = peers->env, .tls = peers->options.tls };

    TRY(text_parse_address(bytes_from_text(peers->options.listen), options.address.host,
        sizeof(options.address.host), &options.address.port));
    memcpy(options.cluster_uuid, peers->options.cluster.bytes, sizeof(options.cluster_uuid));
    TRY(rpc_server_open(&options, &peers->server, holder_pid));
    rpc_server_handle(peers->server, RAFT_METHOD_MESSAGE, OF_VOTERS, on_message, peers);
    rpc_server_handle(peers->server, RAFT_METHOD_INTRODUCE, OF_VOTERS, on_introduction, peers);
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
