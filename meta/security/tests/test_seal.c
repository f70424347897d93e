/* Goal: sealed bytes open with their key and purpose alone, and any change of them is noticed; the
 * key file is read strictly. Method: round trips, each bit turned, and bytes that are fixed. */
#include "meta/security/seal.h"

#include <criterion/criterion.h>

#include "base/text.h"

#define PURPOSE BYTES_LITERAL("user/app")
#define SECRET  BYTES_LITERAL("correct horse")
#define KEY_HEX "0101010101010101010101010101010101010101010101010101010101010101"

static uint8_t drawn;

static void count_up(UNUSED struct env *env, void *out, size_t size_bytes)
{
    memset(out, ++drawn, size_bytes);
}

static const struct env_ops ops = { .secret = count_up };
static struct env env = { .ops = &ops };

static enum status open_with(const struct seal_key *key, struct bytes purpose, struct bytes sealed)
{
    uint8_t bytes[64];
    struct writer out = writer_make(bytes, sizeof(bytes));
    enum status status = seal_unwrap(key, purpose, sealed, &out);

    cr_assert(bytes_equal(writer_slice(&out), status == STATUS_OK ? SECRET : BYTES_NONE));
    return status;
}

Test(seal, opens_with_its_key_and_purpose_alone)
{
    struct seal_key key, other;
    uint8_t bytes[64], small[4];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct writer tight = writer_make(small, sizeof(small));

    seal_key_draw(&env, &key);
    seal_key_draw(&env, &other);
    seal_wrap(&env, &key, PURPOSE, SECRET, &out);
    struct bytes sealed = writer_slice(&out);
    cr_assert_eq(sealed.size_bytes, SECRET.size_bytes + SEAL_OVERHEAD_BYTES);
    cr_assert_null(memmem(bytes, sealed.size_bytes, "horse", 5));
    cr_assert_eq(seal_fingerprint(sealed), seal_key_fingerprint(&key));
    cr_assert_eq(open_with(&key, PURPOSE, sealed), STATUS_OK);
    cr_assert_eq(open_with(&other, PURPOSE, sealed), STATUS_DENIED);
    cr_assert_eq(open_with(&key, BYTES_LITERAL("user/apq"), sealed), STATUS_CORRUPT);
    cr_assert_eq(seal_unwrap(&key, PURPOSE, sealed, &tight), STATUS_TOO_LARGE);
    for (size_t size_bytes = 0; size_bytes < sealed.size_bytes; size_bytes++)
        cr_assert_neq(open_with(&key, PURPOSE, bytes_make(bytes, size_bytes)), STATUS_OK);
    for (size_t bit = 0; bit < 8 * sealed.size_bytes; bit++) {
        bytes[bit / 8] ^= (uint8_t)(1u << bit % 8);
        cr_assert_neq(open_with(&key, PURPOSE, sealed), STATUS_OK);
        bytes[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
}

Test(seal, a_passphrase_and_a_salt_make_a_key)
{
    const uint8_t salt[SEAL_SALT_BYTES] = { 1 }, pepper[SEAL_SALT_BYTES] = { 2 };
    struct seal_key key, other;
    char hex[2 * SEAL_KEY_BYTES + 1];

    seal_key_derive(SECRET, salt, &key);
    seal_key_derive(SECRET, pepper, &other);
    text_hex(key.bytes, sizeof(key.bytes), false, hex);
    cr_assert_str_eq(hex, "c40f2b6d2435fd17ce31e117416b965b275d4f86110486b568d0d20eb7d45a77");
    cr_assert_neq(seal_key_fingerprint(&key), seal_key_fingerprint(&other));
}

Test(seal, the_key_file_is_read_strictly)
{
    static const char *const bad[] = { "", "# only this\n", "01\n", KEY_HEX "0\n", KEY_HEX "\nx" };
    struct seal_file file = { .count = SEAL_FILE_KEYS_MAX }, read;
    uint8_t bytes[SEAL_FILE_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));

    for (unsigned i = 0; i < file.count; i++)
        seal_key_draw(&env, &file.keys[i]);
    seal_file_encode(&out, &file);
    cr_assert_eq(seal_file_decode(writer_slice(&out), &read), STATUS_OK);
    cr_assert_arr_eq(&read, &file, sizeof(file));
    cr_assert_eq(seal_file_find(&read, seal_key_fingerprint(&file.keys[3])), &read.keys[3]);
    cr_assert_null(seal_file_find(&read, 7));
    writer_bytes(&out, BYTES_LITERAL(KEY_HEX));
    cr_assert_eq(seal_file_decode(writer_slice(&out), &read), STATUS_CORRUPT);
    cr_assert_eq(seal_file_decode(BYTES_LITERAL(KEY_HEX), &read), STATUS_OK);
    for (unsigned i = 0; i < ARRAY_COUNT(bad); i++)
        cr_assert_eq(seal_file_decode(bytes_from_text(bad[i]), &read), STATUS_CORRUPT, "%u", i);
}
