/* Receipts: what comes back is what went out; every flipped bit, foreign instance, unknown key and
 * invented text is refused. */
#include "compute/broker/consume/receipt.h"

#include <criterion/criterion.h>
#include <signal.h>
#include <string.h>

#include "base/prng.h"
#include "base/text.h"

static const struct meta_receipt_key keys[2] = { { 7, { 1, 2, 3 } }, { 6, { 9, 9 } } };

static struct receipt make(struct prng *prng)
{
    return (struct receipt){ .instance = { 5 },
        .group = { prng_next(prng) },
        .topic = { prng_next(prng) },
        .shard = { prng_next(prng) },
        .queue = (uint32_t)prng_next(prng),
        .offset = prng_next(prng),
        .attempt = (uint32_t)prng_next(prng),
        .epoch = prng_next(prng),
        .invisible_until_ms = prng_next(prng) };
}

static bool equal(const struct receipt *a, const struct receipt *b)
{
    return a->instance.value == b->instance.value && a->group.value == b->group.value &&
           a->topic.value == b->topic.value && a->shard.value == b->shard.value &&
           a->queue == b->queue && a->offset == b->offset && a->attempt == b->attempt &&
           a->epoch == b->epoch && a->invisible_until_ms == b->invisible_until_ms;
}

static enum status decode(
    const char *text, uint64_t instance, const struct meta_receipt_key *with, struct receipt *out)
{
    return receipt_decode(NULL, bytes_from_text(text), (struct instance_id){ instance }, with, out);
}

Test(receipt, round_trip)
{
    char text[RECEIPT_TEXT_BYTES];
    struct receipt got;
    struct prng prng;

    prng_init(&prng, 1);
    for (unsigned i = 0; i < 200; i++) {
        struct receipt receipt = make(&prng);

        receipt_encode(NULL, &receipt, keys, text);
        cr_assert_lt(strlen(text), RECEIPT_TEXT_BYTES);
        for (const char *c = text; *c != 0; c++)
            cr_assert(*c > ' ' && *c < 0x7F);
        cr_assert_eq(decode(text, 5, keys, &got), STATUS_OK);
        cr_assert(equal(&receipt, &got));
    }
}

Test(receipt, two_generations_of_keys)
{
    const struct meta_receipt_key later[2] = { { 8, { 4, 4 } }, { 7, { 1, 2, 3 } } };
    const struct meta_receipt_key latest[2] = { { 9, { 5 } }, { 8, { 4, 4 } } };
    const struct meta_receipt_key changed[2] = { { 7, { 1, 2, 4 } }, { 0, { 0 } } };
    char text[RECEIPT_TEXT_BYTES];
    struct receipt got;
    struct prng prng;

    prng_init(&prng, 2);
    struct receipt receipt = make(&prng);
    receipt_encode(NULL, &receipt, keys, text);
    cr_assert_eq(decode(text, 5, later, &got), STATUS_OK);
    cr_assert_eq(decode(text, 5, latest, &got), STATUS_DENIED);
    cr_assert_eq(decode(text, 5, changed, &got), STATUS_DENIED);
    cr_assert_eq(decode(text, 6, keys, &got), STATUS_DENIED); /* another instance's client */
    receipt.instance.value = 6; /* signed with an equal key, for another instance */
    receipt_encode(NULL, &receipt, keys, text);
    cr_assert_eq(decode(text, 5, keys, &got), STATUS_DENIED);
}

Test(receipt, every_bit_counts)
{
    char text[RECEIPT_TEXT_BYTES], broken[RECEIPT_TEXT_BYTES];
    uint8_t raw[RECEIPT_TEXT_BYTES];
    struct receipt got = { .offset = 77 };
    struct prng prng;

    prng_init(&prng, 3);
    struct receipt receipt = make(&prng);
    receipt_encode(NULL, &receipt, keys, text);
    size_t raw_bytes = sizeof(raw);
    cr_assert_eq(text_parse_base64_url(bytes_from_text(text), raw, &raw_bytes), STATUS_OK);
    for (size_t bit = 0; bit < raw_bytes * 8; bit++) {
        raw[bit / 8] ^= (uint8_t)(1u << bit % 8);
        cr_assert_eq(
            text_base64_url(bytes_make(raw, raw_bytes), broken, sizeof(broken)), STATUS_OK);
        cr_assert_neq(decode(broken, 5, keys, &got), STATUS_OK, "bit %zu", bit);
        raw[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
    for (size_t size = 0; size < strlen(text); size++) {
        memcpy(broken, text, size);
        broken[size] = 0;
        cr_assert_eq(decode(broken, 5, keys, &got), STATUS_INVALID, "size %zu", size);
    }
    cr_assert_eq(got.offset, 77, "untouched on failure");
}

Test(receipt, invented)
{
    static const char *const texts[] = { "", "x", "0 1700000000000 60000 0 0 broker 0 1 2", "AQ",
        "!!!!", "\xff\xfe" };
    static char long_text[4096];
    struct receipt got;

    for (unsigned i = 0; i < ARRAY_COUNT(texts); i++)
        cr_assert_eq(decode(texts[i], 5, keys, &got), STATUS_INVALID, "%u", i);
    memset(long_text, 'A', sizeof(long_text) - 1);
    cr_assert_eq(decode(long_text, 5, keys, &got), STATUS_INVALID);
}

Test(receipt, no_key_is_our_mistake, .signal = SIGABRT)
{
    const struct meta_receipt_key none[2] = { { 0, { 0 } }, { 0, { 0 } } };
    const struct receipt receipt = { .instance = { 1 } };
    char text[RECEIPT_TEXT_BYTES];

    receipt_encode(NULL, &receipt, none, text);
}

/* Goal: receipts that are handled together get the results that each would get alone. Method: a
 * batch mixes both keys, both versions, another instance, and one damaged receipt at each place. */
Test(receipt, many_match_single_ones)
{
    const struct meta_receipt_key older[2] = { keys[1] };
    struct receipt receipts[RECEIPT_MANY_MAX], got[RECEIPT_MANY_MAX], alone;
    char texts[RECEIPT_MANY_MAX][RECEIPT_TEXT_BYTES], *out[RECEIPT_MANY_MAX];
    char single[RECEIPT_TEXT_BYTES];
    struct receipt_check checks[RECEIPT_MANY_MAX];
    struct prng prng;
    struct mem mem;

    mem_init(&mem, 0);
    prng_init(&prng, 1);
    struct receipt_signer signer = { .mem = &mem };
    for (size_t damaged = 0; damaged < RECEIPT_MANY_MAX; damaged++) {
        for (size_t i = 0; i < RECEIPT_MANY_MAX; i++) {
            receipts[i] = make(&prng);
            receipts[i].given = i % 2;
            receipts[i].instance.value += i == 3;
            out[i] = texts[i];
        }
        receipt_encode_many(&signer, receipts, RECEIPT_MANY_MAX, keys, out);
        for (size_t i = 0; i < RECEIPT_MANY_MAX; i++) {
            receipt_encode(NULL, &receipts[i], keys, single);
            cr_assert_str_eq(texts[i], single);
        }
        receipt_encode(NULL, &receipts[5], older, texts[5]);
        texts[damaged][12 * damaged] = texts[damaged][12 * damaged] == 'B' ? 'C' : 'B';
        for (size_t i = 0; i < RECEIPT_MANY_MAX; i++)
            checks[i] = (struct receipt_check){ bytes_from_text(texts[i]), &got[i], STATUS_IO };
        receipt_decode_many(&signer, checks, RECEIPT_MANY_MAX, (struct instance_id){ 5 }, keys);
        for (size_t i = 0; i < RECEIPT_MANY_MAX; i++) {
            cr_assert_eq(checks[i].status, decode(texts[i], 5, keys, &alone));
            cr_assert_eq(checks[i].status == STATUS_OK, i != damaged && i != 3);
            cr_assert(checks[i].status != STATUS_OK || equal(&got[i], &receipts[i]));
        }
    }
    receipt_signer_deinit(&signer);
    mem_deinit(&mem);
}
