/* What the files of TLS share. OpenSSL's types are only named here. */
#pragma once

#include "net/tls_certificate.h"
#include "net/tls_context.h"

struct ssl_st;
struct ssl_ctx_st;
struct bio_method_st;
struct bio_st;
struct evp_pkey_st;
struct x509_st;
struct x509_store_st;

#define TLS_REFUSAL_BYTES   192
#define TLS_KEY_RECORDS_MAX (1u << 23) /* RFC 8446 5.5 allows 2^24.5 under one key of AES-GCM */

struct tls_context {
    struct env *env; /* borrowed */
    struct ssl_ctx_st *ssl;
    struct bio_method_st *bio; /* of tls.c's memory BIO */
    bool is_public_port;
    bool verify_peer;
    bool verify_internal;
    bool wants_h2;
    uint8_t cluster_uuid[16];
    uint64_t time_ms;           /* last cluster time; 0: none yet */
    struct tls_certificate own; /* all zero: without one */
    uint64_t ca_ends_ms;        /* the last of them; 0: none */
    uint64_t key_records_max;   /* 0: TLS_KEY_RECORDS_MAX; tests lower it */
    uint64_t refused_since_ns;  /* the minute that `refused_count` is of */
    uint32_t refused_count;
    char refusal[TLS_REFUSAL_BYTES]; /* of the last session that failed */
};

/* The memory BIO's functions; OpenSSL keeps them per method object. */
struct bio_method_st *tls_bio_method_create(void);
/* A session with this context's settings. Its app data is a struct tls_certificate that gets the
 * dates of a certificate that is refused, or NULL. */
struct ssl_st *tls_context_session(
    struct tls_context *context, bool is_client, const char *server_name);
/* As a SAN has them; NULL: that role is not named there. */
extern const char *const tls_role_names[TLS_ROLE_CLIENT_PORT + 1];
/* A PEM text: its certificates one by one, its first, its key. NULL: there is none (more). */
struct bio_st *tls_pem_open(struct bytes pem);
struct x509_st *tls_pem_next(struct bio_st *bio);
struct x509_st *tls_pem_certificate(struct bytes pem);
struct evp_pkey_st *tls_pem_key(struct bytes pem);
char *tls_ca_key_text(struct mem *mem, struct evp_pkey_st *key); /* PEM */
/* A public key as DER. NULL: it is none, or too weak. */
MUST_USE enum status tls_key_encode(const struct evp_pkey_st *key, struct writer *out);
struct evp_pkey_st *tls_key_decode(struct bytes public_key);
/* Takes the first of a list with commas; one that is too long comes out empty. */
bool tls_hosts_next(struct bytes *hosts, char out[ENV_HOST_BYTES_MAX]);
/* From a certificate's SAN; false: it has none of ours. */
bool tls_certificate_peer(const struct x509_st *certificate, struct tls_peer *out);
void tls_certificate_of(const struct x509_st *certificate, struct tls_certificate *out);
/* The end of the one that lasts longest; 0: the store is empty. */
uint64_t tls_certificate_store_ends_ms(struct x509_store_st *store);
/* The loaded certificate comes from the loaded CA, whatever the time is. */
bool tls_certificate_is_signed(struct ssl_ctx_st *ssl);
