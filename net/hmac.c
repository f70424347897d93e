/* Digests. A key is kept as the two hash states after its inner and outer pad, so a signature costs
 * the blocks of the text and two more, without allocation. OpenSSL 3 offers these states only by
 * its older interface: EVP_MAC contexts would allocate for each signature. */
#define OPENSSL_SUPPRESS_DEPRECATED

#include "net/hmac.h"

#include <openssl/crypto.h>
#include <openssl/md5.h>
#include <openssl/sha.h>

#include "base/assert.h"
#include "net/sha_many.h"

#define HMAC_BLOCK_BYTES 64 /* of SHA-1 and of SHA-256 */
#define HMAC_LANES_MIN   3  /* fewer texts are faster one by one */

static_assert(HMAC_MANY_MAX == LANES_COUNT, "each text has a lane");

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

/* ---- several texts with one key -------------------------------------------------------------- */

static void hmac_get_words(enum hmac_digest digest, const union hmac_state *state, uint32_t *out)
{
    const uint32_t sha1[SHA_MANY_STATE_WORDS] = { state->sha1.h0, state->sha1.h1, state->sha1.h2,
        state->sha1.h3, state->sha1.h4 };

    memcpy(out, digest == HMAC_SHA1 ? sha1 : state->sha256.h, sizeof(sha1));
}

/* Starts all lanes behind the key's inner or outer pad. */
static void lanes_begin(struct sha_many *sha, enum hmac_digest digest, const union hmac_state *pad)
{
    uint32_t words[SHA_MANY_STATE_WORDS];

    hmac_get_words(digest, pad, words);
    for (size_t i = 0; i < SHA_MANY_STATE_WORDS; i++)
        sha->state[i] = (lanes_word){ 0 } + words[i];
}

static void lane_digest(
    const struct sha_many *sha, enum hmac_digest digest, size_t lane, uint8_t *out)
{
    for (size_t i = 0; i < (size_t)digest / sizeof(uint32_t); i++) {
        uint32_t word = __builtin_bswap32(sha->state[i][lane]);

        memcpy(out + i * sizeof(word), &word, sizeof(word));
    }
}

/* The padding is a byte 0x80, zeroes, and the length in 64 bits. */
static size_t job_block_count(const struct hmac_job *job)
{
    size_t size_bytes = job->first.size_bytes + job->second.size_bytes;

    return (size_bytes + sizeof(uint64_t)) / HMAC_BLOCK_BYTES + 1;
}

/* Ends a padded text. The length includes the block of the key's pad. */
static void block_put_length(uint8_t *block, size_t size_bytes)
{
    uint64_t bits = __builtin_bswap64(((uint64_t)size_bytes + HMAC_BLOCK_BYTES) * 8);

    memcpy(block + HMAC_BLOCK_BYTES - sizeof(bits), &bits, sizeof(bits));
}

/* Returns a block of the padded text. It is assembled in `space` unless it lies within one part. */
static const uint8_t *job_block(const struct hmac_job *job, size_t index, uint8_t *space)
{
    size_t at = index * HMAC_BLOCK_BYTES, end = at + HMAC_BLOCK_BYTES;
    size_t seam = job->first.size_bytes, size_bytes = seam + job->second.size_bytes;

    if (at >= seam && end <= size_bytes)
        return job->second.base + (at - seam);
    if (end <= seam)
        return job->first.base + at;
    memset(space, 0, HMAC_BLOCK_BYTES);
    if (at < seam)
        memcpy(space, job->first.base + at, seam - at);
    size_t from = (size_t)u64_max(at, seam), to = (size_t)u64_min(end, size_bytes);
    if (from < to)
        memcpy(space + (from - at), job->second.base + (from - seam), to - from);
    if (at <= size_bytes && size_bytes < end)
        space[size_bytes - at] = 0x80;
    if (index + 1 == job_block_count(job))
        block_put_length(space, size_bytes);
    return space;
}

/* A lane without a text, or behind its text, hashes a stale block. Its result is never read. */
void hmac_sign_in_lanes(const struct hmac_key *key, struct hmac_job *jobs, size_t count)
{
    uint8_t spaces[LANES_COUNT][HMAC_BLOCK_BYTES] = { { 0 } };
    const uint8_t *blocks[LANES_COUNT];
    size_t block_counts[LANES_COUNT], left_count = count;
    struct sha_many sha;

    ASSERT(count <= LANES_COUNT);
    for (size_t i = 0; i < LANES_COUNT; i++) {
        blocks[i] = spaces[i];
        block_counts[i] = i < count ? job_block_count(&jobs[i]) : 0;
    }
    lanes_begin(&sha, key->digest, &key->inner);
    for (size_t index = 0; left_count > 0; index++) {
        for (size_t i = 0; i < count; i++) {
            if (index < block_counts[i])
                blocks[i] = job_block(&jobs[i], index, spaces[i]);
        }
        sha_many_add(&sha, key->digest, blocks);
        for (size_t i = 0; i < count; i++) {
            if (index + 1 != block_counts[i])
                continue;
            memset(spaces[i], 0, HMAC_BLOCK_BYTES); /* It becomes the outer hash's only block. */
            lane_digest(&sha, key->digest, i, spaces[i]);
            spaces[i][key->digest] = 0x80;
            block_put_length(spaces[i], (size_t)key->digest);
            blocks[i] = spaces[i];
            left_count--;
        }
    }
    lanes_begin(&sha, key->digest, &key->outer);
    sha_many_add(&sha, key->digest, blocks);
    for (size_t i = 0; i < count; i++)
        lane_digest(&sha, key->digest, i, jobs[i].mac);
}

/* The lanes take as long as their longest text, so they pay only if they are full enough. */
static bool fills_lanes(const struct hmac_job *jobs, size_t count)
{
    size_t longest = 0, sum = 0;

    for (size_t i = 0; i < count; i++) {
        size_t block_count = job_block_count(&jobs[i]) + 1;

        longest = (size_t)u64_max(longest, block_count);
        sum += block_count;
    }
    return count > 0 && sum >= HMAC_LANES_MIN * longest;
}

void hmac_sign_many(struct hmac_key *key, struct hmac_job *jobs, size_t count)
{
    if (fills_lanes(jobs, count) && sha_many_is_faster()) {
        hmac_sign_in_lanes(key, jobs, count);
        return;
    }
    for (size_t i = 0; i < count; i++)
        hmac_sign_pair(key, jobs[i].first, jobs[i].second, jobs[i].mac);
}

/* ---- others ---------------------------------------------------------------------------------- */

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
