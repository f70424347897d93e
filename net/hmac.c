/* Digests. A key is kept as the two hash states after its inner and outer pad, so a signature costs
 * the blocks of the text and two more, without allocation. OpenSSL 3 offers these states only by
 * its older interface: EVP_MAC contexts would allocate for each signature. */
#define OPENSSL_SUPPRESS_DEPRECATED

#include "net/hmac.h"

#include <openssl/crypto.h>
#include <openssl/md5.h>
#include <openssl/sha.h>

#include "base/assert.h"

#define HMAC_BLOCK_BYTES 64 /* of SHA-1 and of SHA-256 */

union hmac_state {
    SHA_CTX sha1;
    SHA256_CTX sha256;
};

struct hmac_key {
    struct mem *mem; /* borrowed */
    enum hmac_digest digest;
    union hmac_state inner, outer;
};

static void hmac_begin(enum hmac_digest digest, union hmac_state *state)
{
    if (digest == HMAC_SHA1)
        SHA1_Init(&state->sha1);
    else
        SHA256_Init(&state->sha256);
}

static void hmac_update(
    enum hmac_digest digest, union hmac_state *state, const void *base, size_t size_bytes)
{
    if (digest == HMAC_SHA1)
        SHA1_Update(&state->sha1, base, size_bytes);
    else
        SHA256_Update(&state->sha256, base, size_bytes);
}

static void hmac_end(enum hmac_digest digest, union hmac_state *state, uint8_t *out)
{
    if (digest == HMAC_SHA1)
        SHA1_Final(out, &state->sha1);
    else
        SHA256_Final(out, &state->sha256);
}

static void hmac_prepare(struct hmac_key *key, enum hmac_digest digest, struct bytes secret)
{
    uint8_t block[HMAC_BLOCK_BYTES] = { 0 };

    ASSERT(digest == HMAC_SHA1 || digest == HMAC_SHA256);
    key->digest = digest;
    if (secret.size_bytes > sizeof(block)) {
        hmac_begin(digest, &key->inner);
        hmac_update(digest, &key->inner, secret.base, secret.size_bytes);
        hmac_end(digest, &key->inner, block);
    } else if (secret.size_bytes > 0) {
        memcpy(block, secret.base, secret.size_bytes);
    }
    for (size_t i = 0; i < sizeof(block); i++)
        block[i] ^= 0x36;
    hmac_begin(digest, &key->inner);
    hmac_update(digest, &key->inner, block, sizeof(block));
    for (size_t i = 0; i < sizeof(block); i++)
        block[i] ^= 0x36 ^ 0x5C;
    hmac_begin(digest, &key->outer);
    hmac_update(digest, &key->outer, block, sizeof(block));
    OPENSSL_cleanse(block, sizeof(block));
}

struct hmac_key *hmac_key_create(struct mem *mem, enum hmac_digest digest, struct bytes secret)
{
    struct hmac_key *key = (struct hmac_key *)mem_alloc(mem, sizeof(*key));

    key->mem = mem;
    hmac_prepare(key, digest, secret);
    return key;
}

void hmac_key_destroy(struct hmac_key *key)
{
    struct mem *mem;

    if (key == NULL)
        return;
    mem = key->mem;
    OPENSSL_cleanse(key, sizeof(*key));
    mem_free(mem, key);
}

void hmac_sign_pair(struct hmac_key *key, struct bytes first, struct bytes second, uint8_t *out)
{
    union hmac_state state = key->inner;
    uint8_t digest[HMAC_SHA256];

    hmac_update(key->digest, &state, first.base, first.size_bytes);
    if (second.size_bytes > 0)
        hmac_update(key->digest, &state, second.base, second.size_bytes);
    hmac_end(key->digest, &state, digest);
    state = key->outer;
    hmac_update(key->digest, &state, digest, (size_t)key->digest);
    hmac_end(key->digest, &state, out);
}

void hmac_sign(struct hmac_key *key, struct bytes text, uint8_t *out)
{
    hmac_sign_pair(key, text, BYTES_NONE, out);
}

void hmac_sha256(struct bytes secret, struct bytes text, uint8_t out[32])
{
    struct hmac_key key = { 0 };

    hmac_prepare(&key, HMAC_SHA256, secret);
    hmac_sign(&key, text, out);
    OPENSSL_cleanse(&key, sizeof(key));
}

bool hmac_equal(const uint8_t *a, const uint8_t *b, size_t size_bytes)
{
    return CRYPTO_memcmp(a, b, size_bytes) == 0;
}

void hmac_md5(struct bytes data, uint8_t out[16])
{
    MD5_CTX state;

    MD5_Init(&state);
    MD5_Update(&state, data.base, data.size_bytes);
    MD5_Final(out, &state);
}

void hmac_md5_block(uint32_t state[4], const uint8_t *block)
{
    MD5_CTX words;

    words.A = state[0];
    words.B = state[1];
    words.C = state[2];
    words.D = state[3];
    MD5_Transform(&words, block);
    state[0] = words.A;
    state[1] = words.B;
    state[2] = words.C;
    state[3] = words.D;
}

void hmac_sha1(struct bytes data, uint8_t out[20])
{
    SHA_CTX state;

    SHA1_Init(&state);
    SHA1_Update(&state, data.base, data.size_bytes);
    SHA1_Final(out, &state);
}
