/* Goal: the set has what was added and not removed, and its bytes are read back or refused. Method:
 * random steps against an array. */
#include "compute/shard/core/state/offset_set.h"

#include <criterion/criterion.h>

#include "base/prng.h"

#define WORDS 40u
#define END   (WORDS * OFFSET_SET_WORD_BITS)

static void expect_equal(const struct offset_set *set, const uint64_t words[WORDS])
{
    uint64_t next = OFFSET_SET_NONE, count = 0;

    for (uint64_t offset = END; offset-- > 0;) {
        if ((words[offset_set_word(offset)] & offset_set_bit(offset)) != 0) {
            next = offset;
            count++;
        }
        if (offset_set_next(set, offset) != next)
            cr_assert_fail("offset %llu", (unsigned long long)offset);
    }
    cr_assert_eq(set->count, count);
}

Test(offset_set, random_steps)
{
    static uint8_t buffer[WORDS * OFFSET_SET_WORD_BYTES];
    uint64_t words[WORDS] = { 0 };
    struct offset_set set = { 0 }, loaded = { 0 };
    struct prng prng;
    struct mem mem;

    mem_init(&mem, 0);
    prng_init(&prng, 1);
    for (uint32_t i = 0; i < 500; i++) {
        uint64_t word = prng_below(&prng, WORDS), lot = prng_below(&prng, 100);
        uint64_t bits = lot % 2 == 0 ? prng_next(&prng) : UINT64_MAX;
        struct writer out = writer_make(buffer, sizeof(buffer));

        if (lot < 55) {
            cr_assert(offset_set_add(&set, &mem, word, bits));
            words[word] |= bits;
        } else if (lot < 98) {
            offset_set_remove(&set, &mem, word, bits);
            words[word] &= ~bits;
        } else {
            offset_set_trim(&set, &mem, word * OFFSET_SET_WORD_BITS + 5);
            memset(words, 0, word * sizeof(words[0]));
            words[word] &= ~UINT64_C(31);
        }
        expect_equal(&set, words);
        offset_set_encode(&out, &set);
        cr_assert_eq(offset_set_decode(&(struct reader){ writer_slice(&out) }, &mem, END, &loaded),
            STATUS_OK);
        expect_equal(&loaded, words);
        offset_set_clear(&loaded, &mem);
    }
    offset_set_clear(&set, &mem);
    mem_deinit(&mem);
}

Test(offset_set, what_no_owner_writes_is_refused)
{
    const struct bytes bad[] = {
        BYTES_LITERAL("\1\0\0\0\0\0\0\0\0\0"),                   /* an empty word */
        BYTES_LITERAL("\1\1\4\0\0\0\0\0\0\0"),                   /* offset 66, the end */
        BYTES_LITERAL("\1\2\1\0\0\0\0\0\0\0"),                   /* a word behind it */
        BYTES_LITERAL("\2\0\1\0\0\0\0\0\0\0\0\2\0\0\0\0\0\0\0"), /* one word twice */
        BYTES_LITERAL("\1\0\1"),
    };
    struct offset_set set = { 0 };
    struct mem mem;

    mem_init(&mem, 0);
    for (size_t i = 0; i < ARRAY_COUNT(bad); i++) {
        cr_assert_neq(offset_set_decode(&(struct reader){ bad[i] }, &mem, 66, &set), STATUS_OK);
        offset_set_clear(&set, &mem);
    }
    for (uint64_t word = 0; word < OFFSET_SET_WORDS_MAX; word++)
        (void)offset_set_add(&set, &mem, word, 1);
    cr_assert(offset_set_add(&set, &mem, 7, 2));
    cr_assert(!offset_set_add(&set, &mem, OFFSET_SET_WORDS_MAX, 1));
    offset_set_clear(&set, &mem);
    mem_deinit(&mem);
}
