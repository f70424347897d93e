/* A node's own key. It is made where it is used and never travels: the cluster gets its public
 * half, and a signature that shows who has the rest. */
#pragma once

#include "base/mem.h"
#include "base/status.h"
#include "base/writer.h"

#define TLS_DIGEST_BYTES         32  /* SHA-256 */
#define TLS_PUBLIC_KEY_BYTES_MAX 640 /* RSA with 4,096 bits fits; ours are EC P-256 */
#define TLS_SIGNATURE_BYTES_MAX  512

void tls_digest(struct bytes data, uint8_t out[TLS_DIGEST_BYTES]);

/* A new key as PEM text, from `mem`. */
char *tls_key_create(struct mem *mem);
/* Overwrites a text that holds a key, and frees it. NULL is fine. */
void tls_key_free(struct mem *mem, char *key_pem);
/* These two append to `out`: the public half as DER, and a signature of `text`. INVALID: it is no
 * key. TOO_LARGE. */
MUST_USE enum status tls_key_public(struct bytes key_pem, struct writer *out);
MUST_USE enum status tls_key_sign(struct bytes key_pem, struct bytes text, struct writer *out);
/* False also for bytes that are no public key, or one that is too weak. */
bool tls_key_verify(struct bytes public_key, struct bytes text, struct bytes signature);
