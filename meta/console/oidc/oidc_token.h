/* Core. Verifies a signed token (a JWT) of an OpenID Connect issuer with cjose. */
#pragma once

#include "net/json.h"

#define OIDC_TOKEN_BYTES_MAX 24576u
#define OIDC_TOKEN_EARLY_MS  60000u /* The issuer's clock may be so far ahead. */

struct oidc_rules {
    const char *issuer, *audience;
    const struct json_value *keys; /* the member "keys" of the issuer's key set; may be NULL */
    uint64_t wall_ms;
};

/* Returns true if the text has the three parts of such a token. */
bool oidc_token_is_one(const char *text);
/* *out gets the claims, which the caller releases. Otherwise *why is a constant sentence, and the
 * result is UNAUTHENTICATED, or NOT_FOUND if a newer key set might verify the token. */
MUST_USE enum status oidc_token_verify(struct mem *mem, const char *text,
    const struct oidc_rules *rules, struct json_value **out, const char **why);
/* Returns the claim, or NULL. If no claim has the whole name, its dots lead into nested claims. */
const struct json_value *oidc_token_claim(const struct json_value *claims, const char *name);
/* Writes the person's name for logs: bytes other than printable characters become %XX. */
void oidc_token_name(
    const struct json_value *claims, const char *claim, char *out, size_t out_bytes);
