/* Certificates and keys of one end, loaded from PEM text. Internal connections are mutual TLS 1.3
 * with the role in the certificate's SAN URI:
 *     tidemq://<cluster uuid hex>/<role>/<node uuid hex>     role: meta storage compute operator
 * The public port presents a certificate without client verification, TLS 1.2 and 1.3, ALPN h2.
 * Session tickets are off. Certificates are checked at the time of the local clock, or at cluster
 * time where that is at most 48 h ahead of it. */
#pragma once

#include "net/conn.h"

struct tls_context_options {
    struct bytes certificate_pem; /* chain, leaf first */
    struct bytes key_pem;
    struct bytes ca_pem;      /* empty: peers are not verified (public port, clients by choice) */
    bool is_public_port;      /* no client certificate is asked for */
    bool wants_h2;            /* ALPN h2 is offered (client) or answered (server) */
    bool verify_internal;     /* the peer must carry a tidemq:// SAN of this cluster */
    bool is_newcomer;         /* with verify_internal: we have no certificate yet */
    uint8_t cluster_uuid[16]; /* with verify_internal; all zero: our own certificate's */
};

void tls_process_init(void); /* once, by main, before the first loop */

/* INVALID with a reason in `error` (256 bytes) for a person. */
MUST_USE enum status tls_context_create(struct env *env, const struct tls_context_options *options,
    struct tls_context **out, char *error);
void tls_context_destroy(struct tls_context *context);
/* Other files (the PEM texts of `options`, its other fields are not looked at) for sessions that
 * begin from now on; those that stand keep theirs. INVALID with a reason: a pair that does not fit,
 * another node's, an expired one, one that the CA did not sign; what is in use stays. */
MUST_USE enum status tls_context_reload(
    struct tls_context *context, const struct tls_context_options *options, char *error);
/* notAfter of our certificate and of the CA, milliseconds since 1970; 0: there is none. */
uint64_t tls_context_ends_ms(const struct tls_context *context);
uint64_t tls_context_ca_ends_ms(const struct tls_context *context);
/* Why the last session failed, for a person; "" if none did. */
const char *tls_context_refusal(const struct tls_context *context);
#define TLS_CLOCK_HINT ": is a clock wrong?" /* ends a refusal that only a wrong clock explains */
/* Who our own certificate says we are: role, cluster, node. False: it has no tidemq:// SAN. */
bool tls_context_self(const struct tls_context *context, struct tls_peer *out);
/* Has this CA signed our own certificate? */
bool tls_context_is_of(const struct tls_context *context, struct bytes ca_pem);
void tls_context_set_time(struct tls_context *context, uint64_t wall_ms); /* cluster time */

/* ---- making certificates --------------------------------------------------------------------- */

struct tls_ca; /* a CA's key and certificate in memory */

MUST_USE enum status tls_ca_create(struct env *env, const char *common_name, struct tls_ca **out);
MUST_USE enum status tls_ca_load(
    struct env *env, struct bytes certificate_pem, struct bytes key_pem, struct tls_ca **out);
/* New dates for the same name and key: what it has signed stays good, also for those who still have
 * its older certificate. */
MUST_USE enum status tls_ca_renew(struct tls_ca *ca);
void tls_ca_destroy(struct tls_ca *ca);
/* PEM texts from env->mem, the caller's to free; key may be NULL. */
MUST_USE enum status tls_ca_export(struct tls_ca *ca, char **certificate_pem, char **key_pem);

struct tls_issue {
    enum tls_role role; /* CLIENT_PORT: a plain server certificate without tidemq:// SAN */
    uint8_t cluster_uuid[16];
    uint8_t node_uuid[16];
    const char *common_name;
    const char *const *dns_names; /* SAN entries; localhost, 127.0.0.1, ::1 are always added */
    unsigned dns_name_count;
    const char *const *ip_addresses;
    unsigned ip_address_count;
    struct bytes hosts; /* more of both kinds, with commas between */
    uint32_t days;      /* notBefore is 48 h back */
    uint64_t life_ms;   /* in place of days, if not 0 */
    uint64_t now_ms;    /* 0: the wall clock */
};

MUST_USE enum status tls_ca_issue(
    struct tls_ca *ca, const struct tls_issue *issue, char **certificate_pem, char **key_pem);
/* The same for a key that somebody else has: `public_key` is DER (tls_key.h). INVALID. */
MUST_USE enum status tls_ca_certify(
    struct tls_ca *ca, const struct tls_issue *issue, struct bytes public_key, char **out);
