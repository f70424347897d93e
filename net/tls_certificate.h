/* What a certificate says of itself, for those who renew it and for those who watch its end. */
#pragma once

#include "net/conn.h"
#include "net/tls_key.h"

#define TLS_BACKDATE_MS (48u * 3600u * 1000u) /* how far clocks of nodes may differ */

struct tls_certificate {
    uint64_t begins_ms, ends_ms; /* notBefore, notAfter: milliseconds since 1970 */
    struct tls_peer peer;        /* role NONE: it names no node of ours */
};

/* The first certificate of a PEM text. INVALID: there is none. */
MUST_USE enum status tls_certificate_read(struct bytes pem, struct tls_certificate *out);

/* May they be used together: the key belongs to the certificate, and the CA signed it? Dates are
 * not looked at. */
bool tls_certificate_fits(struct bytes certificate_pem, struct bytes key_pem, struct bytes ca_pem);

/* The first thing that makes a node's files unusable. Dates are not looked at. */
enum tls_flaw {
    TLS_FLAW_NONE,
    TLS_FLAW_KEY,         /* the key cannot be read, or its two halves do not match */
    TLS_FLAW_CERTIFICATE, /* the certificate cannot be read */
    TLS_FLAW_PAIR,        /* the certificate is for another key */
    TLS_FLAW_CA,          /* the CA cannot be read, or its own signature is wrong */
    TLS_FLAW_SIGNATURE,   /* the CA has not signed the certificate */
};
enum tls_flaw tls_certificate_pair_flaw(struct bytes certificate_pem, struct bytes key_pem);
/* The certificate may bring a chain, and `ca_pem` may hold several CAs. */
enum tls_flaw tls_certificate_flaw(
    struct bytes certificate_pem, struct bytes key_pem, struct bytes ca_pem);
/* Does the certificate claim to come from this CA? Its signature is not checked. */
bool tls_certificate_names_issuer(struct bytes certificate_pem, struct bytes ca_pem);

/* Valid now, with more than a third of its life before it: else it is time for the next one. */
bool tls_certificate_is_fresh(const struct tls_certificate *certificate, uint64_t wall_ms);
/* When two thirds of its life are over. Its life began when it was made, not at notBefore. */
uint64_t tls_certificate_due_ms(const struct tls_certificate *certificate);
uint64_t tls_certificate_life_ms(const struct tls_certificate *certificate);

/* Dates are not looked at by any of these. */
bool tls_certificate_is_of(struct bytes certificate_pem, struct bytes ca_pem);
/* Is it for each of these hosts? Names and addresses, with commas between. */
bool tls_certificate_covers(struct bytes certificate_pem, struct bytes hosts);
/* Appends its public key as DER. INVALID, TOO_LARGE. */
MUST_USE enum status tls_certificate_key(struct bytes certificate_pem, struct writer *out);
/* SHA-256 of it as DER. INVALID unless the text holds exactly one: else trust in the first would
 * let the others in. */
MUST_USE enum status tls_certificate_digest(struct bytes pem, uint8_t out[TLS_DIGEST_BYTES]);
