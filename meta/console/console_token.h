/* Core. A login token stands in for a login's secret until it expires, or until a logout.
 * It is the lower-case hex of these bytes:
 *
 *    0 signer      u8, enum console_signer
 *    1 expires_ms  u64, little endian, by the clock of the node that issued it
 *    9 mac         32 bytes of HMAC-SHA256
 *   41 login       an access key, "@operator", or "@key:" and the name of an API key
 *
 * The MAC covers the other fields and the login's current secret, so a new secret revokes the
 * token. Its key is known only to metadata nodes, so a token cannot be used to test guesses of the
 * secret, and a secret cannot be used to make a token with a later expiry. */
#pragma once

#include "meta/security/seal.h"
#include "net/hmac.h"
#include "net/proto/limits.h"

#define CONSOLE_TOKEN_LIFE_MS    (UINT64_C(12) * 3600 * 1000)
#define CONSOLE_TOKEN_SKEW_MS    (UINT64_C(3600) * 1000) /* how far an issuer may be ahead */
#define CONSOLE_TOKEN_HEAD_BYTES 41u
#define CONSOLE_TOKEN_TEXT_BYTES (2 * (CONSOLE_TOKEN_HEAD_BYTES + NAME_BYTES_MAX) + 1)

enum console_signer {
    CONSOLE_SIGNER_CLUSTER = 1, /* the key that seals the cluster's secrets */
    CONSOLE_SIGNER_PROCESS,     /* a random key of one process, while the node has no such key */
};

struct console_token {
    enum console_signer signer;
    uint64_t expires_ms;
    uint8_t mac[HMAC_SHA256];
    char login[NAME_BYTES_MAX + 1];
};

/* A change of any of these fields revokes the tokens of a login. */
struct console_credential {
    struct bytes secret;          /* empty: the login does not exist, or is disabled */
    uint64_t user_id, rotated_ms; /* 0 for the operator */
};

/* Sets the MAC. Precondition: the credential has a secret. */
void console_token_sign(struct console_token *token, const struct seal_key *key,
    const struct console_credential *credential);
/* Returns true if the token was signed for this credential. Compares in constant time. */
bool console_token_is_signed(const struct console_token *token, const struct seal_key *key,
    const struct console_credential *credential);
/* Returns false if the token has expired, or comes from a node whose clock is far ahead. */
bool console_token_is_current(const struct console_token *token, uint64_t wall_ms);
void console_token_format(const struct console_token *token, char out[CONSOLE_TOKEN_TEXT_BYTES]);
/* Returns INVALID for any text that console_token_format() does not write. */
MUST_USE enum status console_token_parse(struct bytes text, struct console_token *out);
