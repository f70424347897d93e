/* Digests by OpenSSL: signatures of clients (HMAC-SHA1), MACs of receipts (HMAC-SHA256), body
 * digests (MD5). Keys are kept as prepared schedules. */
#pragma once

#include "base/bytes.h"
#include "base/mem.h"
#include "base/status.h"

enum hmac_digest { HMAC_SHA1 = 20, HMAC_SHA256 = 32 }; /* value: bytes of the result */

struct hmac_key; /* a prepared key */
struct hmac_key *hmac_key_create(struct mem *mem, enum hmac_digest digest, struct bytes secret);
void hmac_key_destroy(struct hmac_key *key); /* zeroises */
/* `out` has `digest` bytes. */
void hmac_sign(struct hmac_key *key, struct bytes text, uint8_t *out);
/* Signs `first` followed by `second`. */
void hmac_sign_pair(struct hmac_key *key, struct bytes first, struct bytes second, uint8_t *out);

/* ---- several texts with one key -------------------------------------------------------------- */

#define HMAC_MANY_MAX 8u

struct hmac_job {
    struct bytes first, second; /* in: the text is `first` followed by `second` */
    uint8_t mac[HMAC_SHA256];   /* out: as many bytes as the key's digest has */
};

/* Signs up to HMAC_MANY_MAX texts, in the way that is fastest on this processor. */
void hmac_sign_many(struct hmac_key *key, struct hmac_job *jobs, size_t count);
/* The same, but always on vectors, so that a test reaches that code on every processor. */
void hmac_sign_in_lanes(const struct hmac_key *key, struct hmac_job *jobs, size_t count);

/* ---- others ---------------------------------------------------------------------------------- */

/* One signature with a key that is not kept: receipts. */
void hmac_sha256(struct bytes secret, struct bytes text, uint8_t out[32]);
/* Constant time. */
bool hmac_equal(const uint8_t *a, const uint8_t *b, size_t size_bytes);
void hmac_md5(struct bytes data, uint8_t out[16]);
/* MD5's step over one block of 64 bytes, for who does the padding itself. */
void hmac_md5_block(uint32_t state[4], const uint8_t *block);
void hmac_sha1(struct bytes data, uint8_t out[20]);
