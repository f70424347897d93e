/* Goal: the digests that clients and receipts rely on. Method: the vectors of RFC 2202 (HMAC-SHA1),
 * RFC 4231 (HMAC-SHA256), RFC 1321 (MD5) and FIPS 180 (SHA-1); keys are used twice, since signing
 * must not consume the prepared state. */
#include <criterion/criterion.h>

#include "base/prng.h"
#include "base/text.h"
#include "net/hmac.h"

struct vector {
    enum hmac_digest digest;
    size_t key_bytes; /* 0: key is text */
    uint8_t key_fill;
    const char *key;
    size_t text_bytes; /* 0: text */
    uint8_t text_fill;
    const char *text;
    const char *mac;
};

static const struct vector vectors[] = {
    { HMAC_SHA1, 20, 0x0B, NULL, 0, 0, "Hi There", "b617318655057264e28bc0b6fb378c8ef146be00" },
    { HMAC_SHA1, 0, 0, "Jefe", 0, 0, "what do ya want for nothing?",
        "effcdf6ae5eb2fa2d27416d5f184df9c259a7c79" },
    { HMAC_SHA1, 20, 0xAA, NULL, 50, 0xDD, NULL, "125d7342b9ac11cd91a39af48aa17b4f63f175d3" },
    { HMAC_SHA1, 80, 0xAA, NULL, 0, 0, "Test Using Larger Than Block-Size Key - Hash Key First",
        "aa4ae5e15272d00e95705637ce8a3b55ed402112" },
    { HMAC_SHA256, 20, 0x0B, NULL, 0, 0, "Hi There",
        "b0344c61d8db38535ca8afceaf0bf12b881dc200c9833da726e9376c2e32cff7" },
    { HMAC_SHA256, 0, 0, "Jefe", 0, 0, "what do ya want for nothing?",
        "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843" },
    { HMAC_SHA256, 20, 0xAA, NULL, 50, 0xDD, NULL,
        "773ea91e36800e46854db8ebd09181a72959098b3ef8c122d9635514ced565fe" },
    { HMAC_SHA256, 131, 0xAA, NULL, 0, 0, "Test Using Larger Than Block-Size Key - Hash Key First",
        "60e431591ee0b67f0d8a26aacbf5b77f8e0bc6213728c5140546040f0ee37f54" },
};

static struct bytes vector_bytes(
    uint8_t *fixture, size_t size_bytes, uint8_t fill, const char *text)
{
    if (text != NULL)
        return bytes_from_text(text);
    memset(fixture, fill, size_bytes);
    return bytes_make(fixture, size_bytes);
}

Test(hmac, vectors)
{
    struct mem mem;

    mem_init(&mem, 0);
    for (size_t i = 0; i < ARRAY_COUNT(vectors); i++) {
        const struct vector *vector = &vectors[i];
        uint8_t key_fixture[160], text_space[64], mac[32], again[32];
        char hex[65];
        struct bytes secret =
            vector_bytes(key_fixture, vector->key_bytes, vector->key_fill, vector->key);
        struct bytes text =
            vector_bytes(text_space, vector->text_bytes, vector->text_fill, vector->text);
        struct hmac_key *key = hmac_key_create(&mem, vector->digest, secret);

        hmac_sign(key, text, mac);
        hmac_sign(key, BYTES_NONE, again);
        cr_assert(!hmac_equal(mac, again, (size_t)vector->digest));
        hmac_sign(key, text, again);
        cr_assert(hmac_equal(mac, again, (size_t)vector->digest));
        text_hex(mac, (size_t)vector->digest, false, hex);
        cr_assert_str_eq(hex, vector->mac, "vector %zu", i);
        if (vector->digest == HMAC_SHA256) {
            hmac_sha256(secret, text, again);
            cr_assert_arr_eq(again, mac, 32);
        }
        hmac_key_destroy(key);
    }
    hmac_key_destroy(NULL);
    mem_deinit(&mem);
}

Test(hmac, plain_digests)
{
    uint8_t out[20];
    char hex[41];

    hmac_md5(BYTES_LITERAL("message digest"), out);
    text_hex(out, 16, false, hex);
    cr_assert_str_eq(hex, "f96b697d7cb7938d525a2f31aaf161d0");
    hmac_md5(BYTES_NONE, out);
    text_hex(out, 16, false, hex);
    cr_assert_str_eq(hex, "d41d8cd98f00b204e9800998ecf8427e");
    hmac_sha1(BYTES_LITERAL("abc"), out);
    text_hex(out, 20, false, hex);
    cr_assert_str_eq(hex, "a9993e364706816aba3e25717850c26c9cd0d89d");
}

/* Goal: the vector code agrees with OpenSSL. Method: every count of texts, with lengths and seams
 * on both sides of each block boundary, and with equal and mixed lengths. */
Test(hmac, many_texts_match_single_ones)
{
    static uint8_t pool[2048];
    struct hmac_job jobs[HMAC_MANY_MAX];
    uint8_t expected[HMAC_SHA256];
    struct prng prng;
    struct mem mem;

    mem_init(&mem, 0);
    prng_init(&prng, 1);
    prng_fill(&prng, pool, sizeof(pool));
    for (size_t round = 0; round < 4000; round++) {
        enum hmac_digest digest = prng_below(&prng, 2) == 0 ? HMAC_SHA1 : HMAC_SHA256;
        struct hmac_key *key = hmac_key_create(&mem, digest, bytes_make(pool, round % 100));
        size_t count = prng_below(&prng, HMAC_MANY_MAX + 1);

        for (size_t i = 0; i < count; i++) {
            size_t size_bytes = round < 2000 ? round % 200 : prng_below(&prng, 1000);
            size_t seam = prng_below(&prng, size_bytes + 1);

            jobs[i] = (struct hmac_job){ .first = bytes_make(seam == 0 ? NULL : pool + i, seam),
                .second = bytes_make(pool + 1000 + i, size_bytes - seam) };
        }
        if (round % 3 == 0)
            hmac_sign_many(key, jobs, count);
        else
            hmac_sign_in_lanes(key, jobs, count);
        for (size_t i = 0; i < count; i++) {
            hmac_sign_pair(key, jobs[i].first, jobs[i].second, expected);
            if (memcmp(jobs[i].mac, expected, (size_t)digest) != 0)
                cr_assert_fail("round %zu, text %zu", round, i);
        }
        hmac_key_destroy(key);
    }
    mem_deinit(&mem);
}
