/* See enrol_client.h. Each call has a connection of its own:
 *
 *   IDLE -> WAITING -> CONNECTING -> CALLING -> CLOSING -> WAITING ... -> IDLE
 *
 * Until the CA is known, the call is GREET, and its connection proves nothing. From then on it is
 * ENROL, and only to a metadata node of that CA and of the token's cluster. */
#include "net/rpc/enrol_client.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/text.h"
#include "net/address.h"
#include "net/tls_certificate.h"
#include "net/tls_context.h"

#define CALL_MS        5000u
#define CONNECT_MS     30000u /* glibc waits 5 s for each name server that is down, twice */
#define BACKOFF_MS_MIN 50u
#define BACKOFF_MS_MAX 1000u
#define SAID_FROM      8u      /* attempts; then at each doubling */
#define APART_SAID_MS  300000u /* clocks that differ by more are worth a line */

enum { IDLE, WAITING, CONNECTING, CALLING, CLOSING };

static const struct sm_state enrol_states[] = {
    [IDLE] = { "idle", SM_TO(WAITING) },
    [WAITING] = { "waiting", SM_TO(CONNECTING) | SM_TO(IDLE) },
    [CONNECTING] = { "connecting", SM_TO(CALLING) },
    [CALLING] = { "calling", SM_TO(CLOSING) },
    [CLOSING] = { "closing", SM_TO(WAITING) },
};

static void on_timer(struct env_timer *timer);

/* ---- requests and grants --------------------------------------------------------------------- */

static MUST_USE enum status request_encode(
    struct enrol_request request, const struct enrol_holding *holding, struct writer *out)
{
    uint8_t bytes[TLS_PUBLIC_KEY_BYTES_MAX];
    struct writer key = writer_make(bytes, sizeof(bytes));

    if (holding->public_key.size_bytes > 0)
        TRY(tls_key_public(holding->public_key, &key));
    request.certificate = holding->certificate;
    request.public_key = writer_slice(&key);
    request.public_certificate = holding->public_certificate;
    request.hosts = holding->hosts;
    enrol_request_encode(out, &request);
    return writer_done(out);
}

enum status enrol_renewal_encode(
    uint8_t role, const struct enrol_holding *holding, struct writer *out)
{
    uint8_t bytes[TLS_PUBLIC_KEY_BYTES_MAX];
    struct writer key = writer_make(bytes, sizeof(bytes));

    TRY(tls_key_public(holding->key, &key));
    return request_encode(
        (struct enrol_request){ .role = role, .key = writer_slice(&key) }, holding, out);
}

static const char *pair_why_not(
    struct bytes pem, struct bytes key, struct bytes ca, uint64_t wall_ms)
{
    struct tls_certificate certificate;

    if (pem.size_bytes == 0)
        return NULL;
    if (tls_certificate_read(pem, &certificate) != STATUS_OK || !tls_certificate_fits(pem, key, ca))
        return "the new certificate does not match our key, or is not signed by our CA";
    if (wall_ms < certificate.begins_ms || wall_ms >= certificate.ends_ms)
        return "the new certificate is not valid by this host's clock: is a clock wrong?";
    return NULL;
}

const char *enrol_grant_why_not(
    const struct enrol_grant *grant, const struct enrol_holding *holding, uint64_t wall_ms)
{
    struct tls_certificate ca, old, next;
    uint8_t pin[TLS_DIGEST_BYTES];

    /* A renewed CA has the key of the one before: each has signed the other. */
    if (tls_certificate_digest(grant->ca, pin) != STATUS_OK ||
        !tls_certificate_is_of(grant->ca, holding->ca) ||
        !tls_certificate_is_of(holding->ca, grant->ca))
        return "the answer names another CA";
    if (tls_certificate_read(grant->ca, &ca) != STATUS_OK || wall_ms < ca.begins_ms ||
        wall_ms >= ca.ends_ms)
        return "the CA is not valid by this host's clock: is a clock wrong?";
    if (tls_certificate_read(holding->certificate, &old) == STATUS_OK &&
        tls_certificate_read(grant->certificate, &next) == STATUS_OK &&
        memcmp(&old.peer, &next.peer, sizeof(old.peer)) != 0)
        return "the new certificate names another node";
    const char *why = pair_why_not(grant->certificate, holding->key, grant->ca, wall_ms);
    return why != NULL
               ? why
               : pair_why_not(grant->public_certificate, holding->public_key, grant->ca, wall_ms);
}

/* ---- answers --------------------------------------------------------------------------------- */

/* What came of the last attempt, behind the address that was asked. */
static void PRINTF_LIKE(3, 4)
    note(struct enrol_client *client, enum status status, const char *format, ...)
{
    va_list values;

    address_format(&client->target, client->why, sizeof(client->why));
    size_t used = strlen(client->why);
    va_start(values, format);
    (void)vsnprintf(client->why + used, sizeof(client->why) - used, format, values);
    va_end(values);
    for (char *at = client->why; *at != 0; at++) { /* a stranger's words reach a terminal */
        if (*at < ' ' || *at > '~' || *at == '"')
            *at = '?';
    }
    client->status = status;
    client->is_over = status_class(status) == STATUS_CLASS_FINAL;
}

/* Our clock was read before the voter's, and is read again after it: a slow answer is no skew. */
static bool clocks_agree(struct enrol_client *client, const struct enrol_greeting *greeting)
{
    uint64_t now_ms = env_wall_ms(client->env), theirs_ms = greeting->wall_ms;
    uint64_t ahead_ms = client->asked_ms - u64_min(client->asked_ms, theirs_ms);
    uint64_t behind_ms = theirs_ms - u64_min(theirs_ms, now_ms);
    char ours[TEXT_TIME_BYTES], theirs[TEXT_TIME_BYTES];

    text_time(now_ms, ours);
    text_time(theirs_ms, theirs);
    if (behind_ms >= TLS_BACKDATE_MS || ahead_ms >= greeting->life_ms / 3) {
        note(client, STATUS_CONFLICT,
            ": its clock says %s and this host's %s, which is too far apart for certificates. "
            "Correct the wrong clock. The token was not used",
            theirs, ours);
        return false;
    }
    if (ahead_ms + behind_ms >= APART_SAID_MS)
        LOG_EVENT(
            client->env, LOG_WARN, "enrolment.clocks_apart", "ours=%s theirs=%s", ours, theirs);
    return true;
}

static void on_greeting(struct enrol_client *client, struct bytes answer)
{
    struct enrol_greeting greeting;
    uint8_t pin[TLS_DIGEST_BYTES];

    if (enrol_greeting_decode(answer, &greeting) != STATUS_OK ||
        tls_certificate_digest(greeting.ca, pin) != STATUS_OK ||
        (memcmp(pin, client->token.pin, sizeof(pin)) != 0 && !BUG(client->env, pin_not_checked))) {
        note(client, STATUS_DENIED,
            " does not belong to the cluster that created this token: it has another CA. Check the "
            "address; the token's secret was not sent");
        return;
    }
    if (!clocks_agree(client, &greeting))
        return;
    if (client->local_flag != NULL && !greeting.is_local) {
        note(client, STATUS_INVALID,
            ": the cluster is not limited to this host, but %s is a loopback address or is not "
            "set. Set --advertise to a name or address at which other nodes reach this node",
            client->local_flag);
        return;
    }
    (void)text_copy(client->ca, sizeof(client->ca), greeting.ca);
    note(client, STATUS_AGAIN, ": it has not answered");
    client->has_reason = false;
    client->is_greeted = client->is_told = true;
}

static void on_grant(struct enrol_client *client, struct bytes answer)
{
    struct enrol_holding holding = client->holding;
    struct enrol_grant *grant = &client->grant;
    const char *why = "its answer cannot be read";

    holding.ca = bytes_from_text(client->ca);
    if (answer.size_bytes > 0 && answer.size_bytes <= sizeof(client->bytes)) {
        memcpy(client->bytes, answer.base, answer.size_bytes);
        if (enrol_grant_decode(bytes_make(client->bytes, answer.size_bytes), grant) == STATUS_OK &&
            grant->certificate.size_bytes > 0)
            why = enrol_grant_why_not(grant, &holding, env_wall_ms(client->env));
    }
    if (why != NULL) {
        note(client, STATUS_CONFLICT, ": %s", why);
        return;
    }
    client->status = STATUS_OK;
    client->is_over = true;
}

/* A redirect says nothing about why the join waits, so it keeps the reason of an earlier attempt.
 * Attempts alternate between the follower and the leader, and either may be the last. */
static void on_redirect(struct enrol_client *client, struct bytes answer)
{
    struct env_address leader;

    client->is_told =
        text_parse_address(answer, leader.host, sizeof(leader.host), &leader.port) == STATUS_OK;
    if (!client->is_told) {
        note(client, STATUS_NOT_LEADER, ": the metadata service has no leader");
        client->has_reason = false;
        return;
    }
    client->target = leader;
    if (!client->has_reason)
        note(client, STATUS_NOT_LEADER, ": it is the leader, but has not answered yet");
}

static void on_refusal(struct enrol_client *client, enum status status, struct bytes answer)
{
    const char *refusal = tls_context_refusal(client->tls);
    struct meta_answer said;

    client->has_reason = true;
    if (meta_answer_decode(answer, &said) == STATUS_OK && said.text.size_bytes > 0) {
        note(client, status, ": %.*s", (int)said.text.size_bytes, (const char *)said.text.base);
    } else if (refusal[0] != 0 && client->is_greeted) {
        note(client, STATUS_UNAVAILABLE, ": %s", refusal);
    } else if (refusal[0] != 0 || status_class(status) == STATUS_CLASS_FINAL) {
        note(client, STATUS_UNAVAILABLE,
            " does not accept tokens: the address must be the RPC port of a metadata node (9701), "
            "version 0.9 or later");
    } else {
        note(client, status, ": %s", status_text(status));
    }
}

/* ---- attempts -------------------------------------------------------------------------------- */

static void finish(struct enrol_client *client)
{
    sm_move(&client->sm, IDLE);
    client->done(client);
}

static void on_closed(void *context)
{
    struct enrol_client *client = (struct enrol_client *)context;
    uint32_t count = ++client->attempt_count;
    uint64_t wait_ms = u64_min((uint64_t)BACKOFF_MS_MIN * count, BACKOFF_MS_MAX);

    wait_ms =
        client->is_told && count < SAID_FROM ? 0 : wait_ms / 2 + env_random(client->env) % wait_ms;
    client->is_over =
        client->is_over || env_now_ns(client->env) + wait_ms * 1000000u >= client->deadline_ns;
    if (!client->is_over && count >= SAID_FROM && (count & (count - 1)) == 0)
        LOG_EVENT(client->env, LOG_WARN, "enrolment.waiting", "attempts=%u reason=\"%s\"", count,
            client->why);
    if (!client->is_told)
        client->target = client->addresses[count % client->address_count];
    sm_move(&client->sm, WAITING);
    env_timer_after_ms(client->env, &client->timer, client->is_over ? 0 : wait_ms, on_timer);
}

static void on_answer(struct rpc_call *call)
{
    struct enrol_client *client = CONTAINER_OF(call, struct enrol_client, call);

    client->is_told = false;
    if (call->status == STATUS_NOT_LEADER)
        on_redirect(client, call->answer);
    else if (call->status != STATUS_OK)
        on_refusal(client, call->status, call->answer);
    else if (call->method == META_GREET)
        on_greeting(client, call->answer);
    else
        on_grant(client, call->answer);
    sm_move(&client->sm, CLOSING);
    rpc_client_close(client->rpc, on_closed, client);
}

static void on_unreached(struct env_timer *timer)
{
    struct enrol_client *client = CONTAINER_OF(timer, struct enrol_client, timer);

    client->call.status = STATUS_UNAVAILABLE;
    on_answer(&client->call);
}

/* The call's timeout begins with the connection, because name resolution alone can use it up. */
static void on_state(struct rpc_client *rpc, bool is_up, UNUSED enum status reason, void *context)
{
    struct enrol_client *client = (struct enrol_client *)context;

    if (client->sm.now != CONNECTING)
        return;
    sm_move(&client->sm, CALLING);
    if (!is_up) {
        env_timer_after_ms(client->env, &client->timer, 0, on_unreached);
        return;
    }
    client->asked_ms = env_wall_ms(client->env);
    client->call.deadline_ns = env_now_ns(client->env) + CALL_MS * UINT64_C(1000000);
    rpc_client_call(rpc, &client->call);
}

static MUST_USE enum status enrolment_encode(const struct enrol_client *client, struct writer *out)
{
    uint8_t text[ENROL_PROOF_BYTES], bytes[TLS_PUBLIC_KEY_BYTES_MAX], more[TLS_SIGNATURE_BYTES_MAX];
    struct writer key = writer_make(bytes, sizeof(bytes));
    struct writer signature = writer_make(more, sizeof(more));
    struct enrol_request request = { .role = client->token.role, .name = client->name };

    memcpy(request.secret, client->token.secret, sizeof(request.secret));
    TRY(tls_key_public(client->holding.key, &key));
    TRY(tls_key_sign(client->holding.key, enrol_proof_text(request.secret, text), &signature));
    request.key = writer_slice(&key);
    request.signature = writer_slice(&signature);
    return request_encode(request, &client->holding, out);
}

static void on_timer(struct env_timer *timer)
{
    struct enrol_client *client = CONTAINER_OF(timer, struct enrol_client, timer);
    struct rpc_client_options options = { .env = client->env,
        .address = client->target,
        .connect_ms = CONNECT_MS,
        .on_state = on_state,
        .context = client };
    struct tls_context_options tls = { .is_newcomer = true };
    struct writer out = writer_make(client->bytes, sizeof(client->bytes));
    char error[256] = "Our key cannot be read.";
    enum status status = STATUS_OK;

    tls_context_destroy(client->tls); /* not before: a session outlasts the word of its close */
    client->tls = NULL;
    if (client->is_over) {
        finish(client);
        return;
    }
    if (client->is_greeted) {
        tls.verify_internal = true;
        tls.ca_pem = bytes_from_text(client->ca);
        memcpy(tls.cluster_uuid, client->token.cluster.bytes, sizeof(tls.cluster_uuid));
        options.expected_role = TLS_ROLE_META;
        status = enrolment_encode(client, &out);
    } else {
        writer_copy(&out, client->token.pin, sizeof(client->token.pin));
    }
    if (status != STATUS_OK ||
        tls_context_create(client->env, &tls, &client->tls, error) != STATUS_OK) {
        note(client, STATUS_INVALID, " was not contacted. %s", error);
        finish(client);
        return;
    }
    sm_move(&client->sm, CONNECTING);
    options.tls = client->tls;
    client->call = (struct rpc_call){ .method = client->is_greeted ? META_ENROL : META_GREET,
        .payload = writer_slice(&out),
        .done = on_answer };
    client->rpc = rpc_client_create(&options);
}

void enrol_client_start(struct enrol_client *client)
{
    ASSERT(client->address_count > 0);
    sm_init(&client->sm, enrol_states, ARRAY_COUNT(enrol_states), IDLE);
    sm_move(&client->sm, WAITING);
    client->target = client->addresses[0];
    env_timer_after_ms(client->env, &client->timer, 0, on_timer);
}
