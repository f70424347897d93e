/* See oidc_token.h. The token's header chooses only among the issuer's public keys. It never
 * supplies a key, and cannot choose an algorithm with a shared secret, or none.
 *
 * cjose 0.6.2 aborts the process on some invalid Base64. So it gets only texts that have been
 * decoded here, and only a signature that has the size of the key's signatures. */
#include "meta/console/oidc/oidc_token.h"

#include <cjose/cjose.h>

#include "base/text.h"

#define KEYS_TRIED_MAX   4u
#define RSA_BYTES_MIN    256u  /* RFC 7518 requires 2,048 bits. */
#define NUMBER_BYTES_MAX 1025u /* 8,192 bits, and a leading zero */
#define REFUSE(sentence) (*why = (sentence), STATUS_UNAUTHENTICATED)

bool oidc_token_is_one(const char *text)
{
    const char *dot = strchr(text, '.');

    return dot != NULL && strchr(dot + 1, '.') != NULL;
}

/* Returns the JSON object that the first part of `text` encodes, or NULL. */
static struct json_value *part_parse(struct mem *mem, const char *text)
{
    size_t size_bytes = strcspn(text, ".");
    uint8_t *decoded = (uint8_t *)mem_alloc(mem, size_bytes + 1);
    char error[JSON_ERROR_BYTES];
    struct json_value *value = NULL;

    if (text_parse_base64_url(bytes_make(text, size_bytes), decoded, &size_bytes) != STATUS_OK ||
        json_parse(bytes_make(decoded, size_bytes), &value, error) != STATUS_OK)
        value = NULL;
    mem_free(mem, decoded);
    if (json_is_map(value))
        return value;
    json_release(value);
    return NULL;
}

/* Returns the type of key that an accepted algorithm needs, or NULL. */
static const char *key_type_of(const char *algorithm)
{
    if (strlen(algorithm) != 5 ||
        (strcmp(algorithm + 1, "S256") != 0 && strcmp(algorithm + 1, "S384") != 0 &&
            strcmp(algorithm + 1, "S512") != 0))
        return NULL;
    return algorithm[0] == 'R' || algorithm[0] == 'P' ? "RSA" : algorithm[0] == 'E' ? "EC" : NULL;
}

static bool may_have_signed(const struct json_value *key, const struct json_value *header)
{
    const char *algorithm = json_get_text(header, "alg", ""),
               *id = json_get_text(header, "kid", NULL);

    return strcmp(json_get_text(key, "kty", ""), key_type_of(algorithm)) == 0 &&
           strcmp(json_get_text(key, "use", "sig"), "sig") == 0 &&
           strcmp(json_get_text(key, "alg", algorithm), algorithm) == 0 &&
           (id == NULL || strcmp(json_get_text(key, "kid", ""), id) == 0);
}

/* Copies a number of a key, without the padding that some issuers add. Returns its size without
 * leading zeros, or 0 if it is invalid. */
static size_t number_copy(const struct json_value *key, const char *name, struct json_value *copy)
{
    const char *text = json_get_text(key, name, "");
    struct bytes digits = bytes_make(text, strcspn(text, "="));
    uint8_t number[NUMBER_BYTES_MAX];
    size_t size_bytes = sizeof(number), zero_count = 0;

    if (text_parse_base64_url(digits, number, &size_bytes) != STATUS_OK)
        return 0;
    json_put_bytes(copy, name, digits);
    while (zero_count < size_bytes && number[zero_count] == 0)
        zero_count++;
    return size_bytes - zero_count;
}

/* Copies a key's public members. Returns the size of its signatures, or 0 if it is unusable. */
static size_t key_copy(const struct json_value *key, struct json_value *copy)
{
    const char *type = json_get_text(key, "kty", ""), *curve = json_get_text(key, "crv", "");

    json_put_text(copy, "kty", type);
    if (strcmp(type, "RSA") == 0) {
        size_t size_bytes = number_copy(key, "n", copy);

        return size_bytes >= RSA_BYTES_MIN && number_copy(key, "e", copy) > 0 ? size_bytes : 0;
    }
    json_put_text(copy, "crv", curve);
    if (number_copy(key, "x", copy) == 0 || number_copy(key, "y", copy) == 0)
        return 0;
    return strcmp(curve, "P-256") == 0   ? 64
           : strcmp(curve, "P-384") == 0 ? 96
           : strcmp(curve, "P-521") == 0 ? 132
                                         : 0;
}

static bool is_signed_by(
    struct mem *mem, const char *text, size_t signature_bytes, const struct json_value *key)
{
    struct json_value *copy = json_make_object();
    char *encoded =
        key_copy(key, copy) == signature_bytes ? json_print(mem, copy, JSON_STYLE_WIRE) : NULL;

    json_release(copy);
    if (encoded == NULL)
        return false;
    cjose_jwk_t *jwk = cjose_jwk_import(encoded, strlen(encoded), NULL);
    cjose_jws_t *jws = jwk == NULL ? NULL : cjose_jws_import(text, strlen(text), NULL);
    bool is_signed = jws != NULL && cjose_jws_verify(jws, jwk, NULL);

    if (jws != NULL)
        cjose_jws_release(jws);
    if (jwk != NULL)
        (void)cjose_jwk_release(jwk);
    mem_free(mem, encoded);
    return is_signed;
}

static enum status signature_check(struct mem *mem, const char *text,
    const struct json_value *header, const struct json_value *keys, const char **why)
{
    struct bytes digits = bytes_from_text(strchr(strchr(text, '.') + 1, '.') + 1);
    uint8_t signature[NUMBER_BYTES_MAX];
    size_t size_bytes = sizeof(signature);
    uint32_t tried_count = 0;

    if (key_type_of(json_get_text(header, "alg", "")) == NULL)
        return REFUSE("the token is not signed with RSA or ECDSA");
    if (json_get(header, "crit") != NULL)
        return REFUSE("the token needs an extension that is not supported");
    if (text_parse_base64_url(digits, signature, &size_bytes) != STATUS_OK || size_bytes == 0)
        return REFUSE("the token's signature cannot be read");
    for (size_t i = 0; i < json_count(keys) && tried_count < KEYS_TRIED_MAX; i++) {
        if (!may_have_signed(json_at(keys, i), header))
            continue;
        if (is_signed_by(mem, text, size_bytes, json_at(keys, i)))
            return STATUS_OK;
        tried_count++;
    }
    *why = "the token is not signed by a key of the issuer";
    return STATUS_NOT_FOUND; /* Some issuers give a new key the id of the old one. */
}

static bool has_audience(const struct json_value *claims, const char *wanted)
{
    const struct json_value *list = json_get(claims, "aud");

    for (size_t i = 0; i < json_count(list); i++) {
        if (strcmp(json_at_text(list, i, ""), wanted) == 0)
            return true;
    }
    return strcmp(json_get_text(claims, "aud", ""), wanted) == 0;
}

static enum status claims_check(
    const struct json_value *claims, const struct oidc_rules *rules, const char **why)
{
    if (strcmp(json_get_text(claims, "iss", ""), rules->issuer) != 0)
        return REFUSE("the token is from another issuer");
    if (!has_audience(claims, rules->audience))
        return REFUSE("the token is meant for another audience");
    if (json_as_number(json_get(claims, "exp")) * 1000 <= (double)rules->wall_ms)
        return REFUSE("the token has expired: log in again");
    if (json_as_number(json_get(claims, "nbf")) * 1000 >
        (double)(rules->wall_ms + OIDC_TOKEN_EARLY_MS))
        return REFUSE("the token is not valid yet");
    if (json_get_text(claims, "sub", "")[0] == 0)
        return REFUSE("the token names no subject");
    return STATUS_OK;
}

/* The claims come first, so that only a plausible token causes a request to the issuer. */
enum status oidc_token_verify(struct mem *mem, const char *text, const struct oidc_rules *rules,
    struct json_value **out, const char **why)
{
    if (strlen(text) > OIDC_TOKEN_BYTES_MAX || !oidc_token_is_one(text))
        return REFUSE("the token cannot be read");
    struct json_value *header = part_parse(mem, text);
    struct json_value *claims = part_parse(mem, strchr(text, '.') + 1);
    enum status status = STATUS_UNAUTHENTICATED;

    *why = "the token cannot be read";
    if (header != NULL && claims != NULL)
        status = claims_check(claims, rules, why);
    if (status == STATUS_OK)
        status = signature_check(mem, text, header, rules->keys, why);
    json_release(header);
    if (status == STATUS_OK)
        *out = claims;
    else
        json_release(claims);
    return status;
}

const struct json_value *oidc_token_claim(const struct json_value *claims, const char *name)
{
    char key[128];

    for (const char *dot; json_get(claims, name) == NULL && (dot = strchr(name, '.')) != NULL;) {
        (void)text_copy(key, sizeof(key), bytes_make(name, (size_t)(dot - name)));
        claims = json_get(claims, key);
        name = dot + 1;
    }
    return json_get(claims, name);
}

/* A person could have typed another person's address. Some issuers send the claim as a text. */
static bool is_email_unverified(const struct json_value *claims)
{
    return !json_get_bool(claims, "email_verified", true) ||
           strcmp(json_get_text(claims, "email_verified", "true"), "true") != 0;
}

void oidc_token_name(
    const struct json_value *claims, const char *claim, char *out, size_t out_bytes)
{
    const char *name = json_as_text(oidc_token_claim(claims, claim));
    size_t used = 0;

    if (name == NULL || name[0] == 0 ||
        (strcmp(claim, "email") == 0 && is_email_unverified(claims)))
        name = json_get_text(claims, "sub", "");
    for (struct bytes rest = bytes_from_text(name); rest.size_bytes > 0 && used + 5 < out_bytes;) {
        size_t size_bytes = text_utf8_size(rest);
        uint8_t first = rest.base[0];
        /* 0xC2 and 0xE2 begin the control characters, and those that change the direction. */
        bool is_plain = size_bytes > 0 && first > ' ' && strchr("\"%\\\x7f\xc2\xe2", first) == NULL;

        if (is_plain)
            memcpy(out + used, rest.base, size_bytes);
        else
            (void)text_format(out + used, out_bytes - used, "%%%02X", first);
        used += is_plain ? size_bytes : 3;
        rest = bytes_after(rest, is_plain ? size_bytes : 1);
    }
    out[used] = 0;
}
