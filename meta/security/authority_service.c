/* The calls of net/proto/enrol.h, as a voter answers them.
 *
 * Anybody may send GREET and ENROL. So what is cheap comes first: a token that is no good costs one
 * look into the state, and neither a signature, nor an entry of the log, nor a place in the limits
 * that holders of good tokens share. */
#include "base/assert.h"
#include "base/text.h"
#include "meta/security/authority.h"
#include "meta/state/token.h"
#include "net/tls_certificate.h"
#include "net/address.h"

#define INFLIGHT_MAX   16u
#define PER_SECOND_MAX 50u
#define ROLE(name)     (1u << TLS_ROLE_##name)

/* A call that waits for its command. */
struct pending {
    struct propose_command op;
    struct authority *authority;
    struct rpc_request *rpc;
    struct enrol_request request; /* borrows from rpc */
    struct enrol_member member;
    uint8_t payload[META_PAYLOAD_BYTES_MAX];
};

static void answer(struct authority *authority, struct rpc_request *rpc, enum status status,
    const struct writer *out, const char *why)
{
    uint8_t bytes[META_TEXT_BYTES_MAX + 32];
    struct writer refusal = writer_make(bytes, sizeof(bytes));

    if (status == STATUS_OK) {
        rpc_request_answer(rpc, status, writer_slice(out));
    } else if (status == STATUS_NOT_LEADER) {
        authority->redirect(authority->context, rpc);
    } else {
        meta_answer_encode_begin(
            &refusal, 0, bytes_from_text(why == NULL ? status_text(status) : why), 0);
        rpc_request_answer(rpc, status, writer_slice(&refusal));
    }
}

/* A cluster that is being founded will have its CA in a moment, and so will a voter that is new. */
static MUST_USE enum status stored_get(
    struct authority *authority, struct enrol_authority *out, const char **why)
{
    enum status status = token_authority(authority->store, store_scratch(authority->store), out);
    bool is_coming = authority->founding->key.size_bytes > 0 && !authority->is_founded;

    *why = "the metadata node does not have the cluster's CA yet";
    if (is_coming)
        return STATUS_AGAIN;
    if (status != STATUS_NOT_FOUND)
        return status;
    TRY(authority_leads(authority));
    *why = AUTHORITY_NONE;
    return STATUS_UNSUPPORTED;
}

static void on_greet(struct rpc_request *rpc, void *context)
{
    struct authority *authority = (struct authority *)context;
    const struct meta_config *config = authority->config;
    uint8_t bytes[ENROL_PEM_BYTES_MAX + 64], pin[TLS_DIGEST_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct enrol_authority stored;
    const char *why;
    enum status status = stored_get(authority, &stored, &why);

    /* An operator asks before it creates a token, which would be refused. A newcomer learns the
     * reason only when it has shown its token. */
    if (status == STATUS_OK && rpc->peer.role != TLS_ROLE_NEWCOMER)
        status = authority_check_seal(authority, &stored, &why);
    if (status == STATUS_OK) {
        bool is_before = stored.before.size_bytes > 0 &&
                         tls_certificate_digest(stored.before, pin) == STATUS_OK &&
                         bytes_equal(rpc->payload, bytes_make(pin, sizeof(pin)));

        enrol_greeting_encode(&out,
            &(struct enrol_greeting){ .cluster = authority->identity->cluster,
                .ca = is_before ? stored.before : stored.certificate,
                .wall_ms = authority_now_ms(authority),
                .life_ms = config->certificate_life_ms,
                .is_local = address_is_loopback(
                    config->advertise[0] != 0 ? config->advertise : authority->address->host) });
    }
    answer(authority, rpc, status, &out, why);
}

/* ---- ENROL ----------------------------------------------------------------------------------- */

/* A line for each doubling. */
static void enrol_refuse(
    struct authority *authority, struct rpc_request *rpc, enum status status, const char *why)
{
    bool is_final = status_class(status) == STATUS_CLASS_FINAL;
    uint64_t count = authority->refused_count += is_final;

    if (is_final && (count & (count - 1)) == 0)
        LOG_EVENT(authority->env, LOG_WARN, "enrolment.refused", "reason=\"%s\" count=%llu",
            why == NULL ? status_text(status) : why, (unsigned long long)count);
    answer(authority, rpc, status, NULL, why);
}

static void enrol_on_done(struct propose_command *op)
{
    struct pending *pending = CONTAINER_OF(op, struct pending, op);
    struct authority *authority = pending->authority;
    uint8_t bytes[ENROL_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));
    char text[META_TEXT_BYTES_MAX + 1] = "", id[TEXT_UUID_BYTES];
    struct meta_answer applied;
    enum status status = op->status;
    const char *why = op->why;

    if (meta_answer_decode(bytes_make(op->answer, op->answer_bytes), &applied) == STATUS_OK) {
        (void)text_copy(text, sizeof(text), applied.text);
        why = text;
    }
    const struct authority_order order = { &pending->request, pending->member.node,
        pending->request.key, bytes_from_text(text), true };
    if (status == STATUS_OK)
        status = authority_grant(authority, &order, &out, &why);
    if (status != STATUS_OK) {
        enrol_refuse(authority, pending->rpc, status, why);
        return;
    }
    authority->enrolled_count++;
    text_hex(order.node.bytes, sizeof(order.node.bytes), false, id);
    LOG_EVENT(authority->env, LOG_INFO, "enrolment.granted", "name=%s role=%s id=%s token=%016llx",
        text, enrol_role_name(pending->member.role), id,
        (unsigned long long)enrol_id(pending->member.hash));
    answer(authority, pending->rpc, STATUS_OK, &out, NULL);
}

/* Who it says it is. A new node's id is made of its key, so nobody else can ask for that id; one
 * that comes back has it in its old certificate. */
static void member_of(const struct enrol_request *request, struct enrol_member *out)
{
    uint8_t digest[TLS_DIGEST_BYTES];
    struct tls_certificate old;

    *out = (struct enrol_member){ .role = request->role, .name = request->name };
    tls_digest(bytes_make(request->secret, sizeof(request->secret)), out->hash);
    tls_digest(request->key, digest);
    bool is_back = request->certificate.size_bytes > 0 &&
                   tls_certificate_read(request->certificate, &old) == STATUS_OK;
    out->node = enrol_uuid(request->role, digest);
    if (is_back)
        memcpy(out->node.bytes, old.peer.node_uuid, sizeof(out->node.bytes));
}

/* It has the key that it names; and if it shows an old certificate, that is ours, for that key. */
static MUST_USE enum status prove(
    struct authority *authority, const struct enrol_request *request, const char **why)
{
    uint8_t text[ENROL_PROOF_BYTES], bytes[TLS_PUBLIC_KEY_BYTES_MAX];
    struct writer key = writer_make(bytes, sizeof(bytes));
    struct enrol_authority stored;
    struct tls_certificate old;

    *why = "the request is not signed by its key";
    if (!tls_key_verify(request->key, enrol_proof_text(request->secret, text), request->signature))
        return STATUS_DENIED;
    if (request->certificate.size_bytes == 0)
        return STATUS_OK;
    TRY(stored_get(authority, &stored, why));
    *why = "the old certificate is not of this cluster, role and key";
    if (tls_certificate_read(request->certificate, &old) != STATUS_OK ||
        (uint8_t)old.peer.role != request->role ||
        memcmp(old.peer.cluster_uuid, authority->identity->cluster.bytes, sizeof(struct uuid)) !=
            0 ||
        !tls_certificate_is_of(request->certificate, stored.certificate) ||
        tls_certificate_key(request->certificate, &key) != STATUS_OK ||
        (!bytes_equal(writer_slice(&key), request->key) &&
            !BUG(authority->env, old_key_not_proven)))
        return STATUS_DENIED;
    return STATUS_OK;
}

static MUST_USE enum status admit(struct authority *authority, const struct enrol_request *request,
    struct enrol_member *out, const char **why)
{
    uint64_t second = env_now_ms(authority->env) / 1000;
    struct enrol_ticket ticket;
    struct tls_ca *ca = NULL;

    *why = "the leader is still starting";
    TRY(authority_leads(authority));
    member_of(request, out);
    out->enrolled_ms = authority_now_ms(authority);
    TRY(token_judge(authority->store, store_scratch(authority->store), out, &ticket, why));
    *why = "the metadata node's disk is full: free some space";
    if (authority->reconcile->is_disk_full)
        return STATUS_FULL;
    if (second != authority->second)
        authority->second_count = 0;
    authority->second = second;
    *why = "too many nodes are joining at once";
    if (authority->inflight_count >= INFLIGHT_MAX || ++authority->second_count > PER_SECOND_MAX)
        return STATUS_OVERLOAD;
    TRY(prove(authority, request, why));
    *why = "the name is taken by a silent node, which has to be removed first: `tidectl cluster "
           "health` says whether that is safe";
    TRY(successors_note(&authority->successors, authority->store, out, env_now_ms(authority->env)));
    TRY(authority_open(authority, &ca, why)); /* no use is spent where nothing can be issued */
    tls_ca_destroy(ca);
    return STATUS_OK;
}

static struct pending *pending_create(
    struct authority *authority, struct rpc_request *rpc, propose_cb done)
{
    struct pending *pending = (struct pending *)propose_create(
        authority->propose, sizeof(*pending), &authority->inflight_count, done, NULL);

    pending->authority = authority;
    pending->rpc = rpc;
    return pending;
}

static void on_enrol(struct rpc_request *rpc, void *context)
{
    struct authority *authority = (struct authority *)context;
    const char *why = "the request cannot be read";
    struct enrol_request request;
    struct enrol_member member;
    enum status status = enrol_request_decode(rpc->payload, &request);

    if (status == STATUS_OK)
        status = admit(authority, &request, &member, &why);
    if (status != STATUS_OK) {
        enrol_refuse(authority, rpc, status, why);
        return;
    }
    struct pending *pending = pending_create(authority, rpc, enrol_on_done);
    struct writer payload = writer_make(pending->payload, sizeof(pending->payload));
    pending->request = request;
    pending->member = member;
    enrol_member_encode(&payload, &member);
    pending->op.command =
        (struct meta_command){ .type = META_TOKEN_USE, .payload = writer_slice(&payload) };
    propose_submit(authority->propose, NULL, &pending->op);
}

/* ---- for members ----------------------------------------------------------------------------- */

static void on_certify(struct rpc_request *rpc, void *context)
{
    struct authority *authority = (struct authority *)context;
    uint8_t bytes[ENROL_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct enrol_request request;
    const char *why = NULL;
    enum status status = enrol_request_decode(rpc->payload, &request);

    if (status == STATUS_OK)
        status = authority_leads(authority);
    if (status == STATUS_OK)
        status = authority_certify(authority, &rpc->peer, &request, &out, &why);
    answer(authority, rpc, status, &out, why);
}

static bool ticket_visit(void *context, UNUSED uint64_t key, struct bytes item)
{
    writer_bytes((struct writer *)context, item);
    return true;
}

static void on_tokens(struct rpc_request *rpc, void *context)
{
    struct authority *authority = (struct authority *)context;
    uint8_t bytes[sizeof(uint64_t) + ENROL_TOKENS_MAX * ENROL_TICKET_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));
    enum status status = authority_leads(authority);

    if (status == STATUS_OK) {
        writer_u64_le(&out, authority_now_ms(authority));
        status = store_item_each(authority->store,
            &(struct bill_keys){ STORE_KIND_TICKET, 0, UINT64_MAX }, ticket_visit, &out);
    }
    answer(authority, rpc, status, &out, NULL);
}

static void on_replacement(struct rpc_request *rpc, void *context)
{
    struct authority *authority = (struct authority *)context;
    uint8_t bytes[sizeof(struct replacement_answer)];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct replacement_answer found;
    enum status status = authority_leads(authority);

    if (status == STATUS_OK)
        status = successors_find(&authority->successors, authority->store, rpc->payload,
            env_now_ms(authority->env), &found);
    if (status == STATUS_OK)
        writer_copy(&out, &found, sizeof(found));
    answer(authority, rpc, status, &out, NULL);
}

static void adopt_on_done(struct propose_command *op)
{
    struct pending *pending = CONTAINER_OF(op, struct pending, op);
    const struct writer nothing = writer_make(NULL, 0);

    if (op->status == STATUS_OK)
        LOG_EVENT(pending->authority->env, LOG_INFO, "authority.adopted", "index=%llu",
            (unsigned long long)op->index);
    answer(pending->authority, pending->rpc, op->status, &nothing, op->why);
}

/* Only the CA of this voter's own certificate: with another, no node would believe what it issues.
 * EXISTS: the cluster holds it. */
static MUST_USE enum status adopt_check(
    struct authority *authority, struct bytes payload, struct writer *out, const char **why)
{
    uint8_t pin[TLS_DIGEST_BYTES];
    struct enrol_authority offered;
    const char *unused;
    struct tls_ca *ca = NULL;

    TRY(enrol_authority_decode(payload, &offered));
    TRY(authority_leads(authority));
    *why = "this is not the key of the cluster's CA, or ca.pem holds more than that CA";
    TRY(tls_certificate_digest(offered.certificate, pin));
    TRY(tls_ca_load(authority->env, offered.certificate, offered.key, &ca));
    tls_ca_destroy(ca);
    if (authority->tls != NULL && !tls_context_is_of(authority->tls, offered.certificate))
        return STATUS_INVALID;
    *why = "the cluster holds the key of its CA already";
    if (authority_open(authority, &ca, &unused) == STATUS_OK) {
        tls_ca_destroy(ca);
        return STATUS_EXISTS;
    }
    *why = "the cluster's format is below 9: upgrade every node, then run `tidectl cluster upgrade "
           "finalize`";
    if (store_format(authority->store) < 9)
        return STATUS_VERSION;
    return authority_seal(authority, &offered, out, why);
}

static void on_adopt(struct rpc_request *rpc, void *context)
{
    struct authority *authority = (struct authority *)context;
    uint8_t bytes[META_PAYLOAD_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));
    const char *why = NULL;
    enum status status = adopt_check(authority, rpc->payload, &out, &why);

    if (status != STATUS_OK) {
        answer(authority, rpc, status, NULL, why);
        return;
    }
    struct pending *pending = pending_create(authority, rpc, adopt_on_done);
    memcpy(pending->payload, bytes, out.used_bytes);
    pending->op.command = (struct meta_command){ .type = META_AUTHORITY_SET,
        .payload = bytes_make(pending->payload, out.used_bytes) };
    propose_submit(authority->propose, NULL, &pending->op);
}

void authority_register(struct authority *authority, struct rpc_server *server)
{
    authority->successors.bug = authority->env->bug;
    rpc_server_handle(
        server, META_GREET, ROLE(NEWCOMER) | ROLE(OPERATOR) | ROLE(META), on_greet, authority);
    rpc_server_handle(server, META_ENROL, ROLE(NEWCOMER), on_enrol, authority);
    rpc_server_handle(server, META_CERTIFY, ROLE(STORAGE) | ROLE(COMPUTE) | ROLE(OPERATOR),
        on_certify, authority);
    rpc_server_handle(server, META_TOKENS, ROLE(OPERATOR), on_tokens, authority);
    rpc_server_handle(server, REPLACEMENT_ASK, ROLE(OPERATOR), on_replacement, authority);
    rpc_server_handle(server, META_ADOPT, ROLE(OPERATOR), on_adopt, authority);
}
