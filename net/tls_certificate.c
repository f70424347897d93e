/* What a certificate says: whom it names, and from when until when. See tls_certificate.h. */
#include "net/tls_certificate.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include "base/assert.h"
#include "base/text.h"
#include "net/tls_private.h"

#define TLS_URI_PREFIX "tidemq://"

/* ---- whom it names --------------------------------------------------------------------------- */

const char *const tls_role_names[TLS_ROLE_CLIENT_PORT + 1] = {
    [TLS_ROLE_META] = "meta",
    [TLS_ROLE_STORAGE] = "storage",
    [TLS_ROLE_COMPUTE] = "compute",
    [TLS_ROLE_OPERATOR] = "operator",
};

static bool tls_role_of(struct bytes text, enum tls_role *out)
{
    for (unsigned role = 0; role < ARRAY_COUNT(tls_role_names); role++) {
        if (tls_role_names[role] != NULL && bytes_equal_text(text, tls_role_names[role])) {
            *out = (enum tls_role)role;
            return true;
        }
    }
    return false;
}

/* tidemq://<32 hex>/<role>/<32 hex>, nothing before or behind. */
static bool tls_peer_parse(struct bytes uri, struct tls_peer *out)
{
    const size_t prefix_bytes = sizeof(TLS_URI_PREFIX) - 1;
    struct tls_peer peer = { .role = TLS_ROLE_NONE };

    if (uri.size_bytes < prefix_bytes + 32 + 1 + 1 + 1 + 32)
        return false;
    if (memcmp(uri.base, TLS_URI_PREFIX, prefix_bytes) != 0)
        return false;
    const uint8_t *cluster = uri.base + prefix_bytes;
    const uint8_t *role = cluster + 32 + 1;
    const uint8_t *node = uri.base + uri.size_bytes - 32;
    if (role[-1] != '/' || node[-1] != '/' || node - 1 < role)
        return false;
    if (text_parse_hex(bytes_make(cluster, 32), peer.cluster_uuid, 16) != STATUS_OK ||
        text_parse_hex(bytes_make(node, 32), peer.node_uuid, 16) != STATUS_OK ||
        !tls_role_of(bytes_make(role, (size_t)(node - 1 - role)), &peer.role))
        return false;
    *out = peer;
    return true;
}

bool tls_certificate_peer(const struct x509_st *certificate, struct tls_peer *out)
{
    GENERAL_NAMES *names =
        (GENERAL_NAMES *)X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    bool found = false;

    for (int i = 0; i < sk_GENERAL_NAME_num(names) && !found; i++) {
        const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);

        if (name->type != GEN_URI)
            continue;
        const ASN1_IA5STRING *uri = name->d.uniformResourceIdentifier;
        found = tls_peer_parse(
            bytes_make(ASN1_STRING_get0_data(uri), (size_t)ASN1_STRING_length(uri)), out);
    }
    GENERAL_NAMES_free(names);
    return found;
}

/* ---- dates ----------------------------------------------------------------------------------- */

/* 0 for a date before 1970 and for none. */
static uint64_t tls_date_ms(const ASN1_TIME *date)
{
    ASN1_TIME *epoch = ASN1_TIME_set(NULL, 0);
    int days = 0, seconds = 0;

    ASSERT(epoch != NULL);
    bool is_read = ASN1_TIME_diff(&days, &seconds, epoch, date) == 1;
    ASN1_TIME_free(epoch);
    int64_t all = (int64_t)days * 86400 + seconds;
    return is_read && all > 0 ? (uint64_t)all * 1000 : 0;
}

void tls_certificate_of(const struct x509_st *certificate, struct tls_certificate *out)
{
    memset(out, 0, sizeof(*out));
    (void)tls_certificate_peer(certificate, &out->peer);
    out->begins_ms = tls_date_ms(X509_get0_notBefore(certificate));
    out->ends_ms = tls_date_ms(X509_get0_notAfter(certificate));
}

uint64_t tls_certificate_store_ends_ms(struct x509_store_st *store)
{
    STACK_OF(X509_OBJECT) *objects = X509_STORE_get0_objects(store);
    uint64_t ends_ms = 0;

    for (int i = 0; i < sk_X509_OBJECT_num(objects); i++) {
        const X509 *certificate = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(objects, i));

        if (certificate != NULL)
            ends_ms = u64_max(ends_ms, tls_date_ms(X509_get0_notAfter(certificate)));
    }
    return ends_ms;
}

bool tls_certificate_is_signed(struct ssl_ctx_st *ssl)
{
    X509_STORE_CTX *store = X509_STORE_CTX_new();
    STACK_OF(X509) *chain = NULL;

    ASSERT(store != NULL);
    (void)SSL_CTX_get0_chain_certs(ssl, &chain);
    ASSERT(X509_STORE_CTX_init(
               store, SSL_CTX_get_cert_store(ssl), SSL_CTX_get0_certificate(ssl), chain) == 1);
    X509_STORE_CTX_set_flags(store, X509_V_FLAG_NO_CHECK_TIME);
    bool is_signed = X509_verify_cert(store) == 1;
    X509_STORE_CTX_free(store);
    ERR_clear_error();
    return is_signed;
}

/* ---- PEM ------------------------------------------------------------------------------------- */

/* What has a pass phrase is refused instead of asking the terminal. */
static int tls_no_passphrase(
    UNUSED char *buffer, UNUSED int size, UNUSED int is_writing, UNUSED void *argument)
{
    return -1;
}

BIO *tls_pem_open(struct bytes pem)
{
    ASSERT(pem.size_bytes <= INT32_MAX);
    /* An empty file has no base. */
    BIO *bio =
        BIO_new_mem_buf(pem.size_bytes == 0 ? "" : (const void *)pem.base, (int)pem.size_bytes);
    ASSERT(bio != NULL);
    return bio;
}

X509 *tls_pem_next(BIO *bio)
{
    return PEM_read_bio_X509(bio, NULL, tls_no_passphrase, NULL);
}

X509 *tls_pem_certificate(struct bytes pem)
{
    BIO *bio = tls_pem_open(pem);
    X509 *certificate = tls_pem_next(bio);

    BIO_free(bio);
    ERR_clear_error();
    return certificate;
}

EVP_PKEY *tls_pem_key(struct bytes pem)
{
    BIO *bio = tls_pem_open(pem);
    EVP_PKEY *key = PEM_read_bio_PrivateKey(bio, NULL, tls_no_passphrase, NULL);

    BIO_free(bio);
    return key;
}

enum status tls_certificate_read(struct bytes pem, struct tls_certificate *out)
{
    X509 *certificate = tls_pem_certificate(pem);

    if (certificate == NULL)
        return STATUS_INVALID;
    tls_certificate_of(certificate, out);
    X509_free(certificate);
    return STATUS_OK;
}

bool tls_certificate_fits(struct bytes certificate_pem, struct bytes key_pem, struct bytes ca_pem)
{
    X509 *certificate = tls_pem_certificate(certificate_pem);
    X509 *ca = tls_pem_certificate(ca_pem);
    EVP_PKEY *key = tls_pem_key(key_pem);
    bool fits = certificate != NULL && ca != NULL && key != NULL &&
                X509_check_private_key(certificate, key) == 1 &&
                X509_verify(certificate, X509_get0_pubkey(ca)) == 1;

    X509_free(certificate);
    X509_free(ca);
    EVP_PKEY_free(key);
    ERR_clear_error();
    return fits;
}

bool tls_certificate_is_fresh(const struct tls_certificate *certificate, uint64_t wall_ms)
{
    if (wall_ms < certificate->begins_ms || wall_ms >= certificate->ends_ms)
        return false;
    return (certificate->ends_ms - wall_ms) * 3 > certificate->ends_ms - certificate->begins_ms;
}

uint64_t tls_certificate_life_ms(const struct tls_certificate *certificate)
{
    uint64_t all_ms = certificate->ends_ms - u64_min(certificate->begins_ms, certificate->ends_ms);

    return all_ms > TLS_BACKDATE_MS ? all_ms - TLS_BACKDATE_MS : all_ms; /* else: made by hand */
}

uint64_t tls_certificate_due_ms(const struct tls_certificate *certificate)
{
    return certificate->ends_ms - tls_certificate_life_ms(certificate) / 3;
}

/* ---- damage ---------------------------------------------------------------------------------- */

/* A key file holds both halves, and OpenSSL compares only the public one with the certificate. A
 * flipped bit in the private half would show only as failed handshakes. The check is left out for
 * RSA, which the cluster does not issue and for which it is slow. */
static bool tls_key_is_whole(EVP_PKEY *key)
{
    if (EVP_PKEY_is_a(key, "EC") != 1)
        return true;
    EVP_PKEY_CTX *context = EVP_PKEY_CTX_new_from_pkey(NULL, key, NULL);
    bool is_whole = context != NULL && EVP_PKEY_pairwise_check(context) == 1;

    EVP_PKEY_CTX_free(context);
    return is_whole;
}

enum tls_flaw tls_certificate_pair_flaw(struct bytes certificate_pem, struct bytes key_pem)
{
    X509 *certificate = tls_pem_certificate(certificate_pem);
    EVP_PKEY *key = tls_pem_key(key_pem);
    enum tls_flaw flaw = TLS_FLAW_NONE;

    if (key == NULL || !tls_key_is_whole(key))
        flaw = TLS_FLAW_KEY;
    else if (certificate == NULL || X509_get0_pubkey(certificate) == NULL)
        flaw = TLS_FLAW_CERTIFICATE;
    else if (X509_check_private_key(certificate, key) != 1)
        flaw = TLS_FLAW_PAIR;
    X509_free(certificate);
    EVP_PKEY_free(key);
    ERR_clear_error();
    return flaw;
}

static STACK_OF(X509) * tls_pem_all(struct bytes pem)
{
    STACK_OF(X509) *all = sk_X509_new_null();
    BIO *bio = tls_pem_open(pem);
    X509 *certificate;

    ASSERT(all != NULL);
    while ((certificate = tls_pem_next(bio)) != NULL)
        ASSERT(sk_X509_push(all, certificate) > 0);
    BIO_free(bio);
    return all;
}

static bool tls_is_named_issuer(const X509 *certificate, const X509 *ca)
{
    return X509_NAME_cmp(X509_get_issuer_name(certificate), X509_get_subject_name(ca)) == 0;
}

/* A handshake does not check the signature of a trusted CA, but a renewal does. */
static bool tls_cas_are_whole(STACK_OF(X509) * cas)
{
    for (int i = 0; i < sk_X509_num(cas); i++) {
        X509 *ca = sk_X509_value(cas, i);

        if (tls_is_named_issuer(ca, ca) && X509_verify(ca, X509_get0_pubkey(ca)) != 1)
            return false;
    }
    return sk_X509_num(cas) > 0;
}

enum tls_flaw tls_certificate_flaw(
    struct bytes certificate_pem, struct bytes key_pem, struct bytes ca_pem)
{
    enum tls_flaw flaw = tls_certificate_pair_flaw(certificate_pem, key_pem);

    if (flaw != TLS_FLAW_NONE)
        return flaw;
    STACK_OF(X509) *chain = tls_pem_all(certificate_pem);
    STACK_OF(X509) *cas = tls_pem_all(ca_pem);
    X509_STORE_CTX *store = X509_STORE_CTX_new();
    ASSERT(store != NULL);
    ASSERT(X509_STORE_CTX_init(store, NULL, sk_X509_value(chain, 0), chain) == 1);
    X509_STORE_CTX_set0_trusted_stack(store, cas);
    X509_STORE_CTX_set_flags(store, X509_V_FLAG_NO_CHECK_TIME);
    if (!tls_cas_are_whole(cas))
        flaw = TLS_FLAW_CA;
    else if (X509_verify_cert(store) != 1)
        flaw = TLS_FLAW_SIGNATURE;
    X509_STORE_CTX_free(store);
    sk_X509_pop_free(chain, X509_free);
    sk_X509_pop_free(cas, X509_free);
    ERR_clear_error();
    return flaw;
}

bool tls_certificate_names_issuer(struct bytes certificate_pem, struct bytes ca_pem)
{
    X509 *certificate = tls_pem_certificate(certificate_pem);
    X509 *ca = tls_pem_certificate(ca_pem);
    bool names = certificate != NULL && ca != NULL && tls_is_named_issuer(certificate, ca);

    X509_free(certificate);
    X509_free(ca);
    return names;
}

/* ---- for those who issue --------------------------------------------------------------------- */

bool tls_certificate_is_of(struct bytes certificate_pem, struct bytes ca_pem)
{
    X509 *certificate = tls_pem_certificate(certificate_pem);
    X509 *ca = tls_pem_certificate(ca_pem);
    bool is_of =
        certificate != NULL && ca != NULL && X509_verify(certificate, X509_get0_pubkey(ca)) == 1;

    X509_free(certificate);
    X509_free(ca);
    ERR_clear_error();
    return is_of;
}

bool tls_hosts_next(struct bytes *hosts, char out[ENV_HOST_BYTES_MAX])
{
    if (hosts->size_bytes == 0)
        return false;
    const uint8_t *comma = (const uint8_t *)memchr(hosts->base, ',', hosts->size_bytes);
    size_t size_bytes = comma == NULL ? hosts->size_bytes : (size_t)(comma - hosts->base);

    if (!text_copy(out, ENV_HOST_BYTES_MAX, bytes_make(hosts->base, size_bytes)))
        out[0] = 0;
    *hosts = bytes_after(*hosts, size_bytes + (comma != NULL));
    return true;
}

bool tls_certificate_covers(struct bytes certificate_pem, struct bytes hosts)
{
    X509 *certificate = tls_pem_certificate(certificate_pem);
    char host[ENV_HOST_BYTES_MAX];
    bool covers = certificate != NULL;

    while (covers && tls_hosts_next(&hosts, host))
        covers = X509_check_ip_asc(certificate, host, 0) == 1 ||
                 X509_check_host(certificate, host, 0, 0, NULL) == 1;
    X509_free(certificate);
    ERR_clear_error();
    return covers;
}

enum status tls_certificate_key(struct bytes certificate_pem, struct writer *out)
{
    X509 *certificate = tls_pem_certificate(certificate_pem);
    enum status status =
        tls_key_encode(certificate == NULL ? NULL : X509_get0_pubkey(certificate), out);

    X509_free(certificate);
    return status;
}

enum status tls_certificate_digest(struct bytes pem, uint8_t out[TLS_DIGEST_BYTES])
{
    BIO *bio = tls_pem_open(pem);
    X509 *certificate = tls_pem_next(bio);
    X509 *second = certificate == NULL ? NULL : tls_pem_next(bio);
    bool is_one = certificate != NULL && second == NULL &&
                  X509_digest(certificate, EVP_sha256(), out, NULL) == 1;

    X509_free(certificate);
    X509_free(second);
    BIO_free(bio);
    ERR_clear_error();
    return is_one ? STATUS_OK : STATUS_INVALID;
}
