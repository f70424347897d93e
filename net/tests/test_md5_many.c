/* Goal: each digest is that of its text alone, whatever stands beside it. Method: against OpenSSL,
 * for every length around the ends of blocks, and for any number of texts of mixed lengths. */
#include <criterion/criterion.h>

#include "base/prng.h"
#include "net/hmac.h"
#include "net/md5_many.h"

#define TEXTS_MAX 40u

static uint8_t pool[8192];
static struct bytes texts[TEXTS_MAX];
static struct prng prng;

static void fill(void)
{
    prng_init(&prng, 1);
    prng_fill(&prng, pool, sizeof(pool));
}

static void check(size_t count)
{
    struct md5_many_digest got[TEXTS_MAX];
    uint8_t wanted[MD5_MANY_BYTES];

    md5_many(texts, count, got);
    for (size_t i = 0; i < count; i++) {
        hmac_md5(texts[i], wanted);
        if (memcmp(got[i].bytes, wanted, sizeof(wanted)) != 0)
            cr_assert_fail("text %zu of %zu, %zu bytes", i, count, texts[i].size_bytes);
    }
}

TestSuite(md5_many, .init = fill);

Test(md5_many, texts_of_one_length)
{
    for (size_t size_bytes = 0; size_bytes < 200; size_bytes++) {
        for (size_t i = 0; i < TEXTS_MAX; i++)
            texts[i] = size_bytes == 0 ? BYTES_NONE : bytes_make(pool + 7 * i, size_bytes);
        check(1 + size_bytes % 3);
        check(TEXTS_MAX);
    }
}

Test(md5_many, texts_of_mixed_lengths)
{
    for (size_t round = 0; round < 1000; round++) {
        for (size_t i = 0; i < TEXTS_MAX; i++)
            texts[i] = bytes_make(pool + prng_next(&prng) % 4096,
                prng_next(&prng) % (prng_next(&prng) % 4 == 0 ? 4096 : 300));
        check(round % (TEXTS_MAX + 1));
    }
}
