/* See authority.h. A certificate is issued for the key that its holder has: nothing is stored. The
 * CA's key is unsealed for each use and does not stay in memory. */
#include "meta/security/authority.h"

#include "base/assert.h"
#include "base/text.h"
#include "meta/security/seal_keeper.h"
#include "meta/state/token.h"
#include "net/tls_certificate.h"

#define PURPOSE      BYTES_LITERAL("authority")
#define AGAIN_MS_MAX 60000u /* so a shorter certificate-life, or a renewed CA, is soon known */
#define AGAIN_MS_MIN 200u

static_assert((int)ENROL_META == TLS_ROLE_META && (int)ENROL_STORAGE == TLS_ROLE_STORAGE &&
                  (int)ENROL_COMPUTE == TLS_ROLE_COMPUTE &&
                  (int)ENROL_OPERATOR == TLS_ROLE_OPERATOR,
    "a token's role is its certificate's");
static_assert(ENROL_DIGEST_BYTES == TLS_DIGEST_BYTES, "both are SHA-256");

enum status authority_leads(struct authority *authority)
{
    if (lifecycle_is(authority->life, NODE_CLOSING) || !raft_node_status(authority->raft).is_leader)
        return STATUS_NOT_LEADER;
    return authority->reconcile->is_leading ? STATUS_OK : STATUS_AGAIN;
}

uint64_t authority_now_ms(struct authority *authority)
{
    struct cluster_clock *clock = &authority->propose->clock;

    if (!cluster_clock_is_known(clock) || !clock->time.has_clocks)
        return env_wall_ms(authority->env);
    return (uint64_t)((int64_t)cluster_clock_ms(clock) + clock->time.apart_ms);
}

/* ---- the key --------------------------------------------------------------------------------- */

enum status authority_seal(struct authority *authority, const struct enrol_authority *clear,
    struct writer *out, const char **why)
{
    uint8_t bytes[ENROL_PEM_BYTES_MAX];
    struct writer sealed = writer_make(bytes, sizeof(bytes));
    const struct seal_key *key = seal_keeper_key(authority->keeper);

    *why = "the cluster has no sealing key yet";
    if (key == NULL)
        return STATUS_AGAIN;
    seal_wrap(authority->env, key, PURPOSE, clear->key, &sealed);
    enrol_authority_encode(
        out, &(struct enrol_authority){ clear->certificate, writer_slice(&sealed), BYTES_NONE });
    *why = "the CA and its key are too large: EC P-256 and RSA with 2,048 bits fit";
    TRY(writer_done(&sealed));
    return writer_done(out);
}

enum status authority_check_seal(
    const struct authority *authority, const struct enrol_authority *stored, const char **why)
{
    const struct seal_key *key = seal_keeper_key(authority->keeper);

    if (key == NULL || seal_fingerprint(stored->key) == seal_key_fingerprint(key))
        return STATUS_OK;
    *why = "the CA's key was encrypted with a key that is lost: import it again with `tidectl "
           "cluster adopt-ca`";
    return STATUS_UNSUPPORTED;
}

enum status authority_open(struct authority *authority, struct tls_ca **out, const char **why)
{
    uint8_t bytes[ENROL_PEM_BYTES_MAX];
    struct writer clear = writer_make(bytes, sizeof(bytes));
    struct enrol_authority stored;
    enum status status =
        token_authority(authority->store, store_scratch(authority->store), &stored);

    *why = AUTHORITY_NONE;
    if (status != STATUS_OK)
        return status == STATUS_NOT_FOUND ? STATUS_UNSUPPORTED : status;
    const struct seal_key *key = seal_keeper_key(authority->keeper);
    *why = "this voter lacks the key that encrypts the CA's key";
    if (key == NULL)
        return STATUS_AGAIN;
    TRY(authority_check_seal(authority, &stored, why));
    *why = "the CA in the state cannot be used";
    status = seal_unwrap(key, PURPOSE, stored.key, &clear);
    if (status == STATUS_OK)
        status = tls_ca_load(authority->env, stored.certificate, writer_slice(&clear), out);
    explicit_bzero(bytes, sizeof(bytes));
    return status;
}

/* ---- issuing --------------------------------------------------------------------------------- */

struct issuing {
    struct authority *authority;
    struct tls_ca *ca; /* opened when it is needed: most calls only ask */
    uint64_t now_ms, due_ms;
    const char *why;
};

/* Does what it has do for now? Also not if it lives longer than the setting says by now. */
static bool is_good(struct issuing *issuing, struct bytes pem)
{
    struct tls_certificate certificate;

    if (tls_certificate_read(pem, &certificate) != STATUS_OK ||
        certificate.begins_ms > issuing->now_ms ||
        tls_certificate_due_ms(&certificate) <= issuing->now_ms ||
        tls_certificate_life_ms(&certificate) > issuing->authority->config->certificate_life_ms)
        return false;
    issuing->due_ms = u64_min(issuing->due_ms, tls_certificate_due_ms(&certificate));
    return true;
}

static MUST_USE enum status issue(
    struct issuing *issuing, struct tls_issue wanted, struct bytes key, char **out)
{
    struct authority *authority = issuing->authority;

    if (issuing->ca == NULL)
        TRY(authority_open(authority, &issuing->ca, &issuing->why));
    wanted.now_ms = issuing->now_ms;
    wanted.life_ms = authority->config->certificate_life_ms;
    memcpy(wanted.cluster_uuid, authority->identity->cluster.bytes, sizeof(wanted.cluster_uuid));
    issuing->why = "no certificate can be made for this key and these names";
    TRY(tls_ca_certify(issuing->ca, &wanted, key, out));
    (void)is_good(issuing, bytes_from_text(*out));
    authority->issued_count++;
    return STATUS_OK;
}

static MUST_USE enum status issue_both(
    struct issuing *issuing, const struct authority_order *order, char **own, char **public_one)
{
    const struct enrol_request *request = order->request;
    struct tls_issue wanted = { .role = (enum tls_role)request->role,
        .common_name = enrol_role_name(request->role) };

    memcpy(wanted.node_uuid, order->node.bytes, sizeof(wanted.node_uuid));
    if (order->is_forced || !is_good(issuing, request->certificate))
        TRY(issue(issuing, wanted, order->key, own));
    if (request->public_key.size_bytes == 0 ||
        (request->role != ENROL_COMPUTE && request->role != ENROL_META))
        return STATUS_OK;
    if (!order->is_forced && tls_certificate_covers(request->public_certificate, request->hosts) &&
        is_good(issuing, request->public_certificate))
        return STATUS_OK;
    wanted = (struct tls_issue){
        .role = TLS_ROLE_CLIENT_PORT, .common_name = "TideMQ", .hosts = request->hosts
    };
    return issue(issuing, wanted, request->public_key, public_one);
}

static bool voter_visit(void *context, const struct meta_row *row)
{
    struct writer *out = (struct writer *)context;

    if (row->node.role != META_ROLE_META || row->node.state == META_NODE_REMOVED)
        return true;
    if (out->used_bytes + 1 + row->node.rpc.size_bytes > out->size_bytes)
        return false;
    if (out->used_bytes > 0)
        writer_u8(out, ',');
    writer_bytes(out, row->node.rpc);
    return true;
}

enum status authority_grant(struct authority *authority, const struct authority_order *order,
    struct writer *out, const char **why)
{
    struct issuing issuing = { .authority = authority,
        .now_ms = authority_now_ms(authority),
        .due_ms = UINT64_MAX,
        .why = "the state cannot be read" };
    char list[ENROL_TEXT_BYTES_MAX], *own = NULL, *public_one = NULL;
    struct writer voters = writer_make(list, sizeof(list));
    struct enrol_authority stored;

    enum status status = issue_both(&issuing, order, &own, &public_one);
    if (status == STATUS_OK)
        status = store_all(authority->store, META_TABLE_NODE, voter_visit, &voters);
    if (status == STATUS_OK)
        status = token_authority(authority->store, store_scratch(authority->store), &stored);
    if (status == STATUS_OK) {
        uint64_t again_ms = u64_min(issuing.due_ms - issuing.now_ms, AGAIN_MS_MAX);

        enrol_grant_encode(
            out, &(struct enrol_grant){ .name = order->name,
                     .ca = stored.certificate,
                     .certificate = bytes_from_text(own == NULL ? "" : own),
                     .public_certificate = bytes_from_text(public_one == NULL ? "" : public_one),
                     .voters = writer_slice(&voters),
                     .again_ms = u64_max(again_ms, AGAIN_MS_MIN) });
        status = writer_done(out);
    }
    *why = issuing.why;
    tls_ca_destroy(issuing.ca);
    mem_free(authority->env->mem, own);
    mem_free(authority->env->mem, public_one);
    return status;
}

static MUST_USE enum status grant_unless_removed(struct authority *authority,
    const struct authority_order *order, struct writer *out, const char **why)
{
    struct meta_row row;
    enum status status =
        store_node(authority->store, store_scratch(authority->store), order->node, &row);

    *why = "the node was removed and gets no certificate";
    if (status == STATUS_OK && row.node.state == META_NODE_REMOVED)
        return STATUS_DENIED;
    *why = "the state cannot be read";
    if (status != STATUS_OK && status != STATUS_NOT_FOUND)
        return status;
    return authority_grant(authority, order, out, why);
}

enum status authority_certify_own(
    struct authority *authority, struct bytes encoded, struct writer *out, const char **why)
{
    struct enrol_request request;
    struct enrol_authority stored;

    *why = "this voter does not have the cluster's CA yet";
    if (authority->store == NULL || lifecycle_is(authority->life, NODE_FAILED) ||
        (authority->founding->key.size_bytes > 0 && !authority->is_founded) ||
        token_authority(authority->store, store_scratch(authority->store), &stored) != STATUS_OK)
        return STATUS_AGAIN;
    *why = "the request cannot be read";
    TRY(enrol_request_decode(encoded, &request));
    const struct authority_order order = {
        .request = &request, .node = authority->identity->node, .key = request.key
    };
    return grant_unless_removed(authority, &order, out, why);
}

/* `compute remove` cannot reach a compute node that has no row. So that one renews only while the
 * token of its join is good. */
static MUST_USE enum status compute_check(struct authority *authority, struct uuid uuid)
{
    struct arena *arena = store_scratch(authority->store);
    struct enrol_member member;
    struct enrol_ticket ticket;
    struct meta_row row;
    const char *why;
    enum status status = store_node(authority->store, arena, uuid, &row);

    if (status != STATUS_NOT_FOUND)
        return status;
    status = token_member(authority->store, arena, uuid, &member);
    if (status != STATUS_OK)
        return status == STATUS_NOT_FOUND ? STATUS_DENIED : status;
    member.enrolled_ms = authority_now_ms(authority);
    return uuid_equal(member.node, uuid)
               ? token_judge(authority->store, arena, &member, &ticket, &why)
               : STATUS_DENIED;
}

/* The key comes from the certificate that it shows, which names the caller and is the CA's. */
enum status authority_certify(struct authority *authority, const struct tls_peer *peer,
    const struct enrol_request *request, struct writer *out, const char **why)
{
    uint8_t bytes[TLS_PUBLIC_KEY_BYTES_MAX];
    struct writer key = writer_make(bytes, sizeof(bytes));
    struct authority_order order = { .request = request };
    struct tls_certificate shown;
    struct enrol_authority stored;
    enum status status =
        token_authority(authority->store, store_scratch(authority->store), &stored);

    *why = AUTHORITY_NONE;
    if (status != STATUS_OK)
        return status == STATUS_NOT_FOUND ? STATUS_UNSUPPORTED : status;
    *why = "the certificate to be renewed is not the caller's, or not of this cluster's CA";
    if (tls_certificate_read(request->certificate, &shown) != STATUS_OK ||
        shown.peer.role != peer->role || request->role != (uint8_t)peer->role ||
        memcmp(shown.peer.node_uuid, peer->node_uuid, sizeof(peer->node_uuid)) != 0 ||
        !tls_certificate_is_of(request->certificate, stored.certificate) ||
        tls_certificate_key(request->certificate, &key) != STATUS_OK)
        return STATUS_DENIED;
    memcpy(order.node.bytes, peer->node_uuid, sizeof(order.node.bytes));
    order.key = writer_slice(&key);
    *why = "this compute node is not registered, and gets no certificate until it is";
    if (peer->role == TLS_ROLE_COMPUTE)
        TRY(compute_check(authority, order.node));
    return grant_unless_removed(authority, &order, out, why);
}
