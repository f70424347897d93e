/* Goal: only a current token that the issuer has signed for this audience passes, and a person's
 * name is safe to log. Method: one signed token, with changes to it, the keys and the time. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "meta/console/oidc/oidc_token.h"
#include "meta/console/tests/oidc_fixture.h"

#define KEYS   "[" OIDC_FIXTURE_KEY "]"
#define HEADER "{\"alg\":\"ES256\"}"
#define CLAIMS "{\"iss\":\"I\",\"aud\":\"A\",\"sub\":\"S\",\"exp\":2000}"

static const char *why;

static struct json_value *parse(const char *text)
{
    char error[JSON_ERROR_BYTES];
    struct json_value *value = NULL;

    cr_assert_eq(json_parse(bytes_from_text(text), &value, error), STATUS_OK, "%s", text);
    return value;
}

static enum status verify(const char *token, const char *keys, uint64_t wall_ms)
{
    struct json_value *list = parse(keys), *claims = NULL;
    const struct oidc_rules rules = { "I", "A", list, wall_ms };
    struct mem mem;

    mem_init(&mem, 0);
    enum status status = oidc_token_verify(&mem, token, &rules, &claims, &why);
    mem_deinit(&mem);
    cr_expect_eq(claims != NULL, status == STATUS_OK);
    json_release(claims);
    json_release(list);
    return status;
}

Test(oidc_token, it_is_valid_between_its_times)
{
    const uint64_t first_ms = 1000000 - OIDC_TOKEN_EARLY_MS;

    cr_expect_eq(verify(OIDC_FIXTURE_TOKEN, KEYS, first_ms - 1), STATUS_UNAUTHENTICATED);
    cr_expect_eq(verify(OIDC_FIXTURE_TOKEN, KEYS, first_ms), STATUS_OK);
    cr_expect_eq(verify(OIDC_FIXTURE_TOKEN, KEYS, 1999999), STATUS_OK);
    cr_expect_eq(verify(OIDC_FIXTURE_TOKEN, KEYS, 2000000), STATUS_UNAUTHENTICATED);
}

Test(oidc_token, any_change_or_cut_breaks_it)
{
    char text[] = OIDC_FIXTURE_TOKEN;

    for (size_t i = 0; text[i] != 0; i++) {
        char original = text[i];

        text[i] = original == 'A' ? 'Q' : 'A';
        cr_expect_neq(verify(text, KEYS, OIDC_FIXTURE_WALL_MS), STATUS_OK, "changed at %zu", i);
        text[i] = '='; /* cjose aborts if padding follows the first digit of a group. */
        cr_expect_neq(verify(text, KEYS, OIDC_FIXTURE_WALL_MS), STATUS_OK, "padded at %zu", i);
        text[i] = 0;
        cr_expect_neq(verify(text, KEYS, OIDC_FIXTURE_WALL_MS), STATUS_OK, "cut at %zu", i);
        text[i] = original;
    }
    cr_expect_neq(verify(OIDC_FIXTURE_TOKEN "A", KEYS, OIDC_FIXTURE_WALL_MS), STATUS_OK);
    cr_expect_neq(verify(OIDC_FIXTURE_TOKEN ".x", KEYS, OIDC_FIXTURE_WALL_MS), STATUS_OK);
}

Test(oidc_token, only_a_key_for_this_signature_counts)
{
    static const char *const others[] = {
        "[]",
        "[{\"kty\":\"EC\",\"kid\":\"k1\",\"crv\":\"P-256\",\"x\":\"A===\",\"y\":\"A===\"}]",
        "[7,null,{\"kty\":\"EC\",\"kid\":\"k1\"}]",
        "[{\"kty\":\"EC\",\"kid\":\"k2\"," OIDC_FIXTURE_POINT "}]",
        "[{\"kty\":\"oct\",\"kid\":\"k1\"," OIDC_FIXTURE_POINT "}]",
        "[{\"kty\":\"EC\",\"kid\":\"k1\",\"use\":\"enc\"," OIDC_FIXTURE_POINT "}]",
        "[{\"kty\":\"EC\",\"kid\":\"k1\",\"alg\":\"ES384\"," OIDC_FIXTURE_POINT "}]",
    };

    for (size_t i = 0; i < ARRAY_COUNT(others); i++)
        cr_expect_eq(verify(OIDC_FIXTURE_TOKEN, others[i], OIDC_FIXTURE_WALL_MS), STATUS_NOT_FOUND,
            "%zu", i);
    cr_expect_eq(
        verify(OIDC_FIXTURE_TOKEN, "[{\"kty\":\"EC\",\"kid\":\"k1\"}," OIDC_FIXTURE_KEY "]",
            OIDC_FIXTURE_WALL_MS),
        STATUS_OK);
}

/* NOT_FOUND would make the node ask the issuer for new keys. */
Test(oidc_token, what_no_key_can_mend_is_refused_for_good)
{
    static const struct {
        const char *header, *claims, *reason;
    } cases[] = {
        { "{\"alg\":\"none\"}", CLAIMS, "not signed with" },
        { "{\"alg\":\"HS256\"}", CLAIMS, "not signed with" },
        { "{}", CLAIMS, "not signed with" },
        { "{\"alg\":\"ES256\",\"crit\":[\"b64\"]}", CLAIMS, "extension" },
        { "{\"alg\":\"ES256\",\"alg\":\"none\"}", CLAIMS, "cannot be read" },
        { HEADER, "[]", "cannot be read" },
        { HEADER, "{\"iss\":\"I/\"}", "another issuer" },
        { HEADER, "{\"iss\":\"I\",\"aud\":[\"AB\",7]}", "another audience" },
        { HEADER, "{\"iss\":\"I\",\"aud\":[\"A\"],\"exp\":\"2000\"}", "expired" },
        { HEADER, "{\"iss\":\"I\",\"aud\":\"A\",\"exp\":2000.5}", "no subject" },
    };
    char header[128], claims[128], token[300];

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        cr_assert_eq(
            text_base64_url(bytes_from_text(cases[i].header), header, sizeof(header)), STATUS_OK);
        cr_assert_eq(
            text_base64_url(bytes_from_text(cases[i].claims), claims, sizeof(claims)), STATUS_OK);
        (void)text_format(token, sizeof(token), "%s.%s.AAAA", header, claims);
        cr_expect_eq(verify(token, KEYS, OIDC_FIXTURE_WALL_MS), STATUS_UNAUTHENTICATED, "%zu", i);
        cr_expect_not_null(strstr(why, cases[i].reason), "%zu: %s", i, why);
    }
}

Test(oidc_token, a_name_is_verified_and_printable)
{
    static const struct {
        const char *claims, *claim, *name;
    } cases[] = {
        { "{\"email\":\"a@b\"}", "email", "a@b" },
        { "{\"email\":\"a@b\",\"email_verified\":true}", "email", "a@b" },
        { "{\"email\":\"a@b\",\"email_verified\":\"true\"}", "email", "a@b" },
        { "{\"sub\":\"S\",\"email\":\"a@b\",\"email_verified\":false}", "email", "S" },
        { "{\"sub\":\"S\",\"email\":\"a@b\",\"email_verified\":\"false\"}", "email", "S" },
        { "{\"sub\":\"S\",\"email\":7}", "email", "S" },
        { "{\"a\":{\"b\":\"nested\"}}", "a.b", "nested" },
        { "{\"a\":{\"b\":\"nested\"},\"a.b\":\"whole\"}", "a.b", "whole" },
        { "{\"sub\":\"S\",\"a\":7}", "a.b.c", "S" },
        { "{\"sub\":\"a \\n\\\"%\"}", "sub", "a%20%0A%22%25" },
        { "{\"sub\":\"\\u00e9\\u202e\"}", "sub", "\xc3\xa9%E2%80%AE" },
        { "{\"sub\":\"0123456789012345678901234\"}", "sub", "0123456789012345678" },
    };
    char name[24];

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct json_value *claims = parse(cases[i].claims);

        oidc_token_name(claims, cases[i].claim, name, sizeof(name));
        cr_expect_str_eq(name, cases[i].name);
        json_release(claims);
    }
}
