/* Certificates, keys and rules of one end. The peer's proof is checked inside the handshake, so a
 * peer that is refused gets an alert and we never see it OPEN.
 *
 * Rules by kind:
 *   internal (verify_internal)  TLS 1.3 only, both sides show a certificate of the CA with a
 *                               tidemq:// SAN of this cluster; names of hosts prove nothing
 *   public port                 TLS 1.2 and 1.3, no client certificate, ALPN h2 or none
 *   client of a public port     TLS 1.2 and 1.3, verified if there is a CA, host name if given */
#include "net/tls_context.h"

#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include "base/assert.h"
#include "base/text.h"
#include "net/tls_private.h"

#define TLS_ERROR_BYTES 256
#define TLS_CIPHERS_12                                                                             \
    "ECDHE-ECDSA-AES128-GCM-SHA256:ECDHE-RSA-AES128-GCM-SHA256:ECDHE-ECDSA-AES256-GCM-SHA384:"     \
    "ECDHE-RSA-AES256-GCM-SHA384:ECDHE-ECDSA-CHACHA20-POLY1305:ECDHE-RSA-CHACHA20-POLY1305"

static_assert(sizeof(time_t) >= 8, "certificates outlive 2038");

/* ---- who is it ------------------------------------------------------------------------------- */

static bool tls_uuid_is_zero(const uint8_t uuid[16])
{
    static const uint8_t zero[16] = { 0 };

    return memcmp(uuid, zero, 16) == 0;
}

/* OpenSSL forgets the certificate that it refuses; its dates are what a person needs. */
static void tls_keep_dates(X509_STORE_CTX *store)
{
    SSL *ssl = (SSL *)X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());
    struct tls_certificate *refused =
        ssl == NULL ? NULL : (struct tls_certificate *)SSL_get_app_data(ssl);
    const X509 *certificate = X509_STORE_CTX_get_current_cert(store);

    if (refused != NULL && certificate != NULL)
        tls_certificate_of(certificate, refused);
}

/* Replaces OpenSSL's verification: its own first, then the name. */
static int tls_on_verify(X509_STORE_CTX *store, void *argument)
{
    const struct tls_context *context = (const struct tls_context *)argument;
    struct tls_peer peer;

    if (X509_verify_cert(store) != 1) {
        tls_keep_dates(store);
        return 0;
    }
    if (!context->verify_internal)
        return 1;
    if (tls_certificate_peer(X509_STORE_CTX_get0_cert(store), &peer) &&
        (tls_uuid_is_zero(context->cluster_uuid) ||
            memcmp(peer.cluster_uuid, context->cluster_uuid, 16) == 0))
        return 1;
    X509_STORE_CTX_set_error(store, X509_V_ERR_APPLICATION_VERIFICATION);
    return 0;
}

/* The client offered protocols: h2 or nothing. Without an offer this is not called. */
static int tls_on_alpn(UNUSED SSL *ssl, const unsigned char **out, unsigned char *out_bytes,
    const unsigned char *in, unsigned in_bytes, UNUSED void *argument)
{
    for (unsigned at = 0; at < in_bytes; at += 1u + in[at]) {
        if (in_bytes - at >= 3 && in[at] == 2 && memcmp(in + at + 1, "h2", 2) == 0) {
            *out = in + at + 1;
            *out_bytes = 2;
            return SSL_TLSEXT_ERR_OK;
        }
    }
    return SSL_TLSEXT_ERR_ALERT_FATAL;
}

/* ---- loading --------------------------------------------------------------------------------- */

static enum status tls_say(char *error, const char *sentence)
{
    const char *detail = ERR_reason_error_string(ERR_peek_last_error());

    if (detail != NULL)
        text_format(error, TLS_ERROR_BYTES, "%s (%s).", sentence, detail);
    else
        text_format(error, TLS_ERROR_BYTES, "%s.", sentence);
    ERR_clear_error();
    return STATUS_INVALID;
}

/* Our own chain, leaf first, or the certificates of the CA. */
static enum status tls_load_certificates(SSL_CTX *ssl, struct bytes pem, bool is_ca, char *error)
{
    BIO *bio = tls_pem_open(pem);
    X509 *certificate;
    int count = 0;
    int loaded = 1;

    while (loaded == 1 && (certificate = tls_pem_next(bio)) != NULL) {
        if (is_ca)
            loaded = X509_STORE_add_cert(SSL_CTX_get_cert_store(ssl), certificate);
        else if (count == 0)
            loaded = SSL_CTX_use_certificate(ssl, certificate);
        else
            loaded = (int)SSL_CTX_add1_chain_cert(ssl, certificate);
        X509_free(certificate);
        count++;
    }
    BIO_free(bio);
    if (loaded != 1)
        return tls_say(error, is_ca ? "A certificate of the CA file cannot be used"
                                    : "The certificate cannot be used");
    if (count == 0)
        return tls_say(error, is_ca ? "The CA file holds no PEM certificate"
                                    : "The certificate file holds no PEM certificate");
    ERR_clear_error(); /* the end of the file is an error to PEM_read */
    return STATUS_OK;
}

static enum status tls_load_key(SSL_CTX *ssl, struct bytes pem, char *error)
{
    EVP_PKEY *key = tls_pem_key(pem);

    if (key == NULL)
        return tls_say(error, "The key file holds no PEM private key without a pass phrase");
    int loaded = SSL_CTX_use_PrivateKey(ssl, key);
    EVP_PKEY_free(key);
    if (loaded != 1 || SSL_CTX_check_private_key(ssl) != 1)
        return tls_say(error, "The private key does not belong to the certificate");
    return STATUS_OK;
}

static enum status tls_load(const struct tls_context *context, SSL_CTX *ssl,
    const struct tls_context_options *options, char *error)
{
    if (context->verify_internal && options->ca_pem.size_bytes == 0)
        return tls_say(error, "Internal connections need the CA of the cluster");
    if ((context->verify_internal || context->is_public_port) && !options->is_newcomer &&
        options->certificate_pem.size_bytes == 0)
        return tls_say(error, "A certificate is needed and none was given");
    if (options->certificate_pem.size_bytes > 0) {
        TRY(tls_load_certificates(ssl, options->certificate_pem, false, error));
        TRY(tls_load_key(ssl, options->key_pem, error));
    }
    if (context->verify_peer)
        TRY(tls_load_certificates(ssl, options->ca_pem, true, error));
    return STATUS_OK;
}

static SSL_CTX *tls_configure(struct tls_context *context)
{
    SSL_CTX *ssl = SSL_CTX_new(TLS_method());

    ASSERT(ssl != NULL);
    ASSERT(SSL_CTX_set_min_proto_version(
               ssl, context->verify_internal ? TLS1_3_VERSION : TLS1_2_VERSION) == 1);
    ASSERT(SSL_CTX_set_cipher_list(ssl, TLS_CIPHERS_12) == 1);
    SSL_CTX_set_options(ssl, SSL_OP_NO_COMPRESSION | SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET |
                                 SSL_OP_CIPHER_SERVER_PREFERENCE);
    SSL_CTX_set_num_tickets(ssl, 0);
    SSL_CTX_set_session_cache_mode(ssl, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_mode(ssl, SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    if (!context->verify_internal) /* between nodes connections are few, and never idle */
        SSL_CTX_set_mode(ssl, SSL_MODE_RELEASE_BUFFERS);
    SSL_CTX_set_cert_verify_callback(ssl, tls_on_verify, context);
    if (context->verify_peer)
        SSL_CTX_set_verify(ssl, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    else
        SSL_CTX_set_verify(ssl, SSL_VERIFY_NONE, NULL);
    if (!context->wants_h2)
        return ssl;
    SSL_CTX_set_alpn_select_cb(ssl, tls_on_alpn, NULL);
    ASSERT(SSL_CTX_set_alpn_protos(ssl, (const unsigned char *)"\x02h2", 3) == 0);
    return ssl;
}

/* What is loaded now; ends of the context's own certificates. */
static void tls_take(struct tls_context *context, SSL_CTX *ssl)
{
    const X509 *certificate = SSL_CTX_get0_certificate(ssl);

    SSL_CTX_free(context->ssl); /* sessions that stand keep it */
    context->ssl = ssl;
    memset(&context->own, 0, sizeof(context->own));
    if (certificate != NULL)
        tls_certificate_of(certificate, &context->own);
    context->ca_ends_ms = tls_certificate_store_ends_ms(SSL_CTX_get_cert_store(ssl));
}

enum status tls_context_create(struct env *env, const struct tls_context_options *options,
    struct tls_context **out, char *error)
{
    ERR_clear_error();
    struct tls_context *context = (struct tls_context *)mem_alloc(env->mem, sizeof(*context));
    context->env = env;
    context->bio = tls_bio_method_create();
    context->is_public_port = options->is_public_port;
    context->verify_peer = options->ca_pem.size_bytes > 0 && !options->is_public_port;
    context->verify_internal = options->verify_internal;
    context->wants_h2 = options->wants_h2;
    memcpy(context->cluster_uuid, options->cluster_uuid, sizeof(context->cluster_uuid));
    SSL_CTX *ssl = tls_configure(context);
    enum status status = tls_load(context, ssl, options, error);
    if (status != STATUS_OK) {
        SSL_CTX_free(ssl);
        tls_context_destroy(context);
        return status;
    }
    tls_take(context, ssl);
    if (tls_uuid_is_zero(context->cluster_uuid))
        memcpy(context->cluster_uuid, context->own.peer.cluster_uuid, 16);
    *out = context;
    return STATUS_OK;
}

/* What would make this end of every new connection useless is not taken. */
static enum status tls_check_successor(const struct tls_context *context, SSL_CTX *ssl, char *error)
{
    struct tls_certificate next;
    char date[TEXT_TIME_BYTES];
    uint64_t now_ms = env_wall_ms(context->env);

    tls_certificate_of(SSL_CTX_get0_certificate(ssl), &next);
    if (next.peer.role != context->own.peer.role ||
        memcmp(next.peer.cluster_uuid, context->own.peer.cluster_uuid, 16) != 0 ||
        memcmp(next.peer.node_uuid, context->own.peer.node_uuid, 16) != 0)
        return tls_say(error, "The certificate belongs to another node than the one in use");
    if (next.ends_ms <= now_ms || next.begins_ms > now_ms) {
        text_time(next.ends_ms <= now_ms ? next.ends_ms : next.begins_ms, date);
        text_format(error, TLS_ERROR_BYTES, "The certificate %s %s.",
            next.ends_ms <= now_ms ? "expired on" : "is not valid before", date);
        return STATUS_INVALID;
    }
    if (context->verify_internal && !tls_certificate_is_signed(ssl))
        return tls_say(error, "The certificate is not signed by the CA in its directory");
    return STATUS_OK;
}

enum status tls_context_reload(
    struct tls_context *context, const struct tls_context_options *options, char *error)
{
    ERR_clear_error();
    if (options->certificate_pem.size_bytes == 0)
        return tls_say(error, "The certificate file is empty");
    SSL_CTX *ssl = tls_configure(context);
    enum status status = tls_load(context, ssl, options, error);
    if (status == STATUS_OK)
        status = tls_check_successor(context, ssl, error);
    if (status != STATUS_OK) {
        SSL_CTX_free(ssl);
        return status;
    }
    tls_take(context, ssl);
    return STATUS_OK;
}

bool tls_context_self(const struct tls_context *context, struct tls_peer *out)
{
    if (context->own.peer.role == TLS_ROLE_NONE)
        return false;
    *out = context->own.peer;
    return true;
}

bool tls_context_is_of(const struct tls_context *context, struct bytes ca_pem)
{
    X509 *own = SSL_CTX_get0_certificate(context->ssl), *ca = tls_pem_certificate(ca_pem);
    bool is_of = own != NULL && ca != NULL && X509_verify(own, X509_get0_pubkey(ca)) == 1;

    X509_free(ca);
    ERR_clear_error();
    return is_of;
}

uint64_t tls_context_ends_ms(const struct tls_context *context)
{
    return context->own.ends_ms;
}

uint64_t tls_context_ca_ends_ms(const struct tls_context *context)
{
    return context->ca_ends_ms;
}

const char *tls_context_refusal(const struct tls_context *context)
{
    return context != NULL ? context->refusal : ""; /* a simulation runs without TLS */
}

void tls_context_destroy(struct tls_context *context)
{
    if (context == NULL)
        return;
    SSL_CTX_free(context->ssl);
    BIO_meth_free(context->bio);
    mem_free(context->env->mem, context);
}

void tls_context_set_time(struct tls_context *context, uint64_t wall_ms)
{
    context->time_ms = wall_ms;
}

/* Cluster time saves a node whose own clock is behind. It is believed as far as certificates are
 * made to bear: one leap of the clocks must not end every handshake from then on. */
static uint64_t tls_now_ms(const struct tls_context *context)
{
    uint64_t wall_ms = env_wall_ms(context->env);

    return context->time_ms > wall_ms && context->time_ms - wall_ms <= TLS_BACKDATE_MS
               ? context->time_ms
               : wall_ms;
}

/* ---- sessions -------------------------------------------------------------------------------- */

/* A name is sent to the server and, where certificates are made for hosts, checked. */
static void tls_set_server_name(struct tls_context *context, SSL *ssl, const char *server_name)
{
    X509_VERIFY_PARAM *param = SSL_get0_param(ssl);
    bool is_checked = context->verify_peer && !context->verify_internal;
    ASN1_OCTET_STRING *ip = a2i_IPADDRESS(server_name);

    ERR_clear_error();
    if (ip != NULL) {
        ASN1_OCTET_STRING_free(ip);
        if (is_checked)
            ASSERT(X509_VERIFY_PARAM_set1_ip_asc(param, server_name) == 1);
        return;
    }
    SSL_set_tlsext_host_name(ssl, server_name);
    if (is_checked)
        ASSERT(X509_VERIFY_PARAM_set1_host(param, server_name, 0) == 1);
}

struct ssl_st *tls_context_session(
    struct tls_context *context, bool is_client, const char *server_name)
{
    SSL *ssl = SSL_new(context->ssl);

    ASSERT(ssl != NULL);
    X509_VERIFY_PARAM_set_time(SSL_get0_param(ssl), (time_t)(tls_now_ms(context) / 1000));
    if (is_client) {
        SSL_set_connect_state(ssl);
        if (server_name != NULL && server_name[0] != '\0')
            tls_set_server_name(context, ssl, server_name);
    } else {
        SSL_set_accept_state(ssl);
    }
    return ssl;
}
