/* A CA in memory. Keys are EC P-256, signatures SHA-256. Times and
 * serials come from the env. */
#include "net/tls_context.h"

#include <openssl/bio.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "base/assert.h"
#include "base/text.h"
#include "net/tls_private.h"

#define TLS_CA_DAYS          3650
#define TLS_BACKDATE_SECONDS ((time_t)(TLS_BACKDATE_MS / 1000))
#define TLS_DAY_MS           UINT64_C(86400000)
#define TLS_SERIAL_BYTES     16
#define TLS_NAME_BYTES_MAX   64 /* X.509's limit of a common name */

struct tls_ca {
    struct env *env; /* borrowed */
    X509 *certificate;
    EVP_PKEY *key;
};

static bool tls_ca_extension(X509 *certificate, X509 *issuer, int nid, const char *value)
{
    X509V3_CTX context;

    X509V3_set_ctx_nodb(&context);
    X509V3_set_ctx(&context, issuer, certificate, NULL, NULL, 0);
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, &context, nid, value);
    if (extension == NULL)
        return false;
    int added = X509_add_ext(certificate, extension, -1);
    X509_EXTENSION_free(extension);
    return added == 1;
}

/* A new serial number, and dates. */
static bool tls_ca_stamp(struct env *env, X509 *certificate, uint64_t now_ms, uint64_t life_ms)
{
    uint8_t serial[TLS_SERIAL_BYTES];
    time_t start = (time_t)(now_ms / 1000) - TLS_BACKDATE_SECONDS;
    time_t end = start + TLS_BACKDATE_SECONDS + (time_t)(life_ms / 1000);

    env_secret(env, serial, sizeof(serial));
    serial[0] = (uint8_t)((serial[0] & 0x7F) | 0x40); /* positive, full length */
    BIGNUM *number = BN_bin2bn(serial, sizeof(serial), NULL);
    bool made = number != NULL &&
                BN_to_ASN1_INTEGER(number, X509_get_serialNumber(certificate)) != NULL &&
                ASN1_TIME_adj(X509_getm_notBefore(certificate), start, 0, 0) != NULL &&
                ASN1_TIME_adj(X509_getm_notAfter(certificate), end, 0, 0) != NULL;
    BN_free(number);
    return made;
}

/* Subject, key, serial, validity; issuer still open. */
static X509 *tls_ca_blank(struct env *env, const struct tls_issue *issue, EVP_PKEY *key)
{
    X509 *certificate = X509_new();

    ASSERT(certificate != NULL);
    if (X509_set_version(certificate, X509_VERSION_3) == 1 &&
        tls_ca_stamp(env, certificate, issue->now_ms != 0 ? issue->now_ms : env_wall_ms(env),
            issue->life_ms != 0 ? issue->life_ms : issue->days * TLS_DAY_MS) &&
        X509_NAME_add_entry_by_NID(X509_get_subject_name(certificate), NID_commonName,
            MBSTRING_UTF8, (const unsigned char *)issue->common_name, -1, -1, 0) == 1 &&
        X509_set_pubkey(certificate, key) == 1)
        return certificate;
    X509_free(certificate);
    return NULL;
}

/* Signed by its own key; NULL if that could not be made. */
static X509 *tls_ca_sign_own(struct env *env, const char *common_name, EVP_PKEY *key)
{
    const struct tls_issue issue = { .common_name = common_name, .days = TLS_CA_DAYS };
    X509 *certificate = tls_ca_blank(env, &issue, key);

    if (certificate != NULL &&
        X509_set_issuer_name(certificate, X509_get_subject_name(certificate)) == 1 &&
        tls_ca_extension(
            certificate, certificate, NID_basic_constraints, "critical,CA:TRUE,pathlen:0") &&
        tls_ca_extension(certificate, certificate, NID_key_usage, "critical,keyCertSign,cRLSign") &&
        tls_ca_extension(certificate, certificate, NID_subject_key_identifier, "hash") &&
        X509_sign(certificate, key, EVP_sha256()) != 0)
        return certificate;
    X509_free(certificate);
    ERR_clear_error();
    return NULL;
}

enum status tls_ca_create(struct env *env, const char *common_name, struct tls_ca **out)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");

    ASSERT(key != NULL);
    X509 *certificate = tls_ca_sign_own(env, common_name, key);
    if (certificate == NULL) {
        EVP_PKEY_free(key);
        return STATUS_INVALID;
    }
    *out = (struct tls_ca *)mem_alloc(env->mem, sizeof(**out));
    **out = (struct tls_ca){ env, certificate, key };
    return STATUS_OK;
}

enum status tls_ca_renew(struct tls_ca *ca)
{
    X509 *certificate = X509_dup(ca->certificate);

    if (certificate == NULL ||
        !tls_ca_stamp(ca->env, certificate, env_wall_ms(ca->env), TLS_CA_DAYS * TLS_DAY_MS) ||
        X509_sign(certificate, ca->key, EVP_sha256()) == 0) {
        X509_free(certificate);
        ERR_clear_error();
        return STATUS_INVALID;
    }
    X509_free(ca->certificate);
    ca->certificate = certificate;
    return STATUS_OK;
}

enum status tls_ca_load(
    struct env *env, struct bytes certificate_pem, struct bytes key_pem, struct tls_ca **out)
{
    X509 *certificate = tls_pem_certificate(certificate_pem);
    EVP_PKEY *key = tls_pem_key(key_pem);

    if (certificate == NULL || key == NULL || X509_check_private_key(certificate, key) != 1 ||
        X509_check_ca(certificate) != 1) {
        X509_free(certificate);
        EVP_PKEY_free(key);
        ERR_clear_error();
        return STATUS_INVALID;
    }
    *out = (struct tls_ca *)mem_alloc(env->mem, sizeof(**out));
    **out = (struct tls_ca){ env, certificate, key };
    return STATUS_OK;
}

void tls_ca_destroy(struct tls_ca *ca)
{
    if (ca == NULL)
        return;
    X509_free(ca->certificate);
    EVP_PKEY_free(ca->key);
    mem_free(ca->env->mem, ca);
}

/* ---- PEM ------------------------------------------------------------------------------------- */

static char *tls_ca_text(struct mem *mem, BIO *bio)
{
    const char *base = NULL;
    long size = BIO_get_mem_data(bio, &base);

    ASSERT(size > 0);
    char *text = (char *)mem_alloc(mem, (size_t)size + 1);
    memcpy(text, base, (size_t)size);
    BIO_free(bio);
    return text;
}

static char *tls_ca_certificate_text(struct mem *mem, X509 *certificate)
{
    BIO *bio = BIO_new(BIO_s_mem());

    ASSERT(bio != NULL);
    ASSERT(PEM_write_bio_X509(bio, certificate) == 1);
    return tls_ca_text(mem, bio);
}

char *tls_ca_key_text(struct mem *mem, EVP_PKEY *key)
{
    BIO *bio = BIO_new(BIO_s_secmem());

    ASSERT(bio != NULL);
    ASSERT(PEM_write_bio_PrivateKey(bio, key, NULL, NULL, 0, NULL, NULL) == 1);
    return tls_ca_text(mem, bio);
}

enum status tls_ca_export(struct tls_ca *ca, char **certificate_pem, char **key_pem)
{
    *certificate_pem = tls_ca_certificate_text(ca->env->mem, ca->certificate);
    if (key_pem != NULL)
        *key_pem = tls_ca_key_text(ca->env->mem, ca->key);
    return STATUS_OK;
}

/* ---- issuing --------------------------------------------------------------------------------- */

/* Takes `value`. */
static bool tls_ca_push_name(GENERAL_NAMES *names, int type, ASN1_STRING *value)
{
    GENERAL_NAME *name = GENERAL_NAME_new();

    if (name == NULL || value == NULL) {
        GENERAL_NAME_free(name);
        ASN1_STRING_free(value);
        return false;
    }
    GENERAL_NAME_set0_value(name, type, value);
    if (sk_GENERAL_NAME_push(names, name) > 0)
        return true;
    GENERAL_NAME_free(name);
    return false;
}

static bool tls_ca_push_text(GENERAL_NAMES *names, int type, const char *text)
{
    ASN1_STRING *value = ASN1_IA5STRING_new();

    if (value == NULL || text[0] == '\0' || ASN1_STRING_set(value, text, -1) != 1) {
        ASN1_STRING_free(value);
        return false;
    }
    return tls_ca_push_name(names, type, value);
}

static bool tls_ca_push_names(GENERAL_NAMES *names, const struct tls_issue *issue)
{
    char host[ENV_HOST_BYTES_MAX];
    bool fine = tls_ca_push_text(names, GEN_DNS, "localhost") &&
                tls_ca_push_name(names, GEN_IPADD, a2i_IPADDRESS("127.0.0.1")) &&
                tls_ca_push_name(names, GEN_IPADD, a2i_IPADDRESS("::1"));

    for (unsigned i = 0; fine && i < issue->dns_name_count; i++)
        fine = tls_ca_push_text(names, GEN_DNS, issue->dns_names[i]);
    for (unsigned i = 0; fine && i < issue->ip_address_count; i++)
        fine = tls_ca_push_name(names, GEN_IPADD, a2i_IPADDRESS(issue->ip_addresses[i]));
    for (struct bytes hosts = issue->hosts; fine && tls_hosts_next(&hosts, host);) {
        ASN1_OCTET_STRING *address = a2i_IPADDRESS(host);

        fine = address != NULL ? tls_ca_push_name(names, GEN_IPADD, address)
                               : tls_ca_push_text(names, GEN_DNS, host);
    }
    const char *role = tls_role_names[issue->role];
    if (!fine || role == NULL)
        return fine;
    char cluster[TEXT_UUID_BYTES], node[TEXT_UUID_BYTES], uri[128];
    text_hex(issue->cluster_uuid, 16, false, cluster);
    text_hex(issue->node_uuid, 16, false, node);
    (void)text_format(uri, sizeof(uri), "tidemq://%s/%s/%s", cluster, role, node);
    return tls_ca_push_text(names, GEN_URI, uri);
}

static bool tls_ca_add_names(X509 *certificate, const struct tls_issue *issue)
{
    GENERAL_NAMES *names = sk_GENERAL_NAME_new_null();
    bool fine = names != NULL && tls_ca_push_names(names, issue) &&
                X509_add1_ext_i2d(certificate, NID_subject_alt_name, names, 0, 0) == 1;

    GENERAL_NAMES_free(names);
    return fine;
}

static X509 *tls_ca_make(struct tls_ca *ca, const struct tls_issue *issue, EVP_PKEY *key)
{
    X509 *certificate = tls_ca_blank(ca->env, issue, key);

    if (certificate != NULL &&
        X509_set_issuer_name(certificate, X509_get_subject_name(ca->certificate)) == 1 &&
        tls_ca_extension(
            certificate, ca->certificate, NID_basic_constraints, "critical,CA:FALSE") &&
        tls_ca_extension(
            certificate, ca->certificate, NID_key_usage, "critical,digitalSignature") &&
        tls_ca_extension(certificate, ca->certificate, NID_ext_key_usage,
            issue->role == TLS_ROLE_CLIENT_PORT ? "serverAuth" : "serverAuth,clientAuth") &&
        tls_ca_extension(certificate, ca->certificate, NID_subject_key_identifier, "hash") &&
        tls_ca_extension(certificate, ca->certificate, NID_authority_key_identifier, "keyid") &&
        tls_ca_add_names(certificate, issue) && X509_sign(certificate, ca->key, EVP_sha256()) != 0)
        return certificate;
    X509_free(certificate);
    return NULL;
}

enum status tls_ca_issue(
    struct tls_ca *ca, const struct tls_issue *issue, char **certificate_pem, char **key_pem)
{
    ASSERT(issue->role != TLS_ROLE_NONE);
    if (issue->common_name == NULL || issue->common_name[0] == '\0' ||
        strlen(issue->common_name) > TLS_NAME_BYTES_MAX)
        return STATUS_INVALID;
    EVP_PKEY *key = EVP_EC_gen("P-256");
    ASSERT(key != NULL);
    X509 *certificate = tls_ca_make(ca, issue, key);
    if (certificate == NULL) {
        EVP_PKEY_free(key);
        ERR_clear_error();
        return STATUS_INVALID;
    }
    *certificate_pem = tls_ca_certificate_text(ca->env->mem, certificate);
    *key_pem = tls_ca_key_text(ca->env->mem, key);
    X509_free(certificate);
    EVP_PKEY_free(key);
    return STATUS_OK;
}

enum status tls_ca_certify(
    struct tls_ca *ca, const struct tls_issue *issue, struct bytes public_key, char **out)
{
    EVP_PKEY *key = tls_key_decode(public_key);
    X509 *certificate = key == NULL ? NULL : tls_ca_make(ca, issue, key);

    ASSERT(issue->role != TLS_ROLE_NONE);
    EVP_PKEY_free(key);
    ERR_clear_error();
    if (certificate == NULL)
        return STATUS_INVALID;
    *out = tls_ca_certificate_text(ca->env->mem, certificate);
    X509_free(certificate);
    return STATUS_OK;
}
