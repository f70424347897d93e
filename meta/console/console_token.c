/* See console_token.h. */
#include "meta/console/console_token.h"

#include "base/assert.h"
#include "base/reader.h"
#include "base/text.h"

#define TOKEN_BYTES_MAX (CONSOLE_TOKEN_HEAD_BYTES + NAME_BYTES_MAX)

static void mac_make(const struct console_token *token, const struct seal_key *key,
    const struct console_credential *credential, uint8_t out[HMAC_SHA256])
{
    uint8_t token_key[HMAC_SHA256], login_key[HMAC_SHA256], bytes[TOKEN_BYTES_MAX];
    struct writer fields = writer_make(bytes, sizeof(bytes));

    writer_u8(&fields, (uint8_t)token->signer);
    writer_u64_le(&fields, token->expires_ms);
    writer_u64_le(&fields, credential->user_id);
    writer_u64_le(&fields, credential->rotated_ms);
    writer_bytes(&fields, bytes_from_text(token->login));
    ASSERT(!fields.failed);
    /* The seal key also encrypts, so the tokens get a key that is derived from it. */
    hmac_sha256(
        bytes_make(key->bytes, sizeof(key->bytes)), BYTES_LITERAL("console token"), token_key);
    hmac_sha256(bytes_make(token_key, sizeof(token_key)), credential->secret, login_key);
    hmac_sha256(bytes_make(login_key, sizeof(login_key)), writer_slice(&fields), out);
    explicit_bzero(token_key, sizeof(token_key));
    explicit_bzero(login_key, sizeof(login_key));
}

void console_token_sign(struct console_token *token, const struct seal_key *key,
    const struct console_credential *credential)
{
    ASSERT(credential->secret.size_bytes > 0);
    mac_make(token, key, credential, token->mac);
}

bool console_token_is_signed(const struct console_token *token, const struct seal_key *key,
    const struct console_credential *credential)
{
    uint8_t wanted[HMAC_SHA256];

    mac_make(token, key, credential, wanted);
    return hmac_equal(wanted, token->mac, sizeof(wanted)) && credential->secret.size_bytes > 0;
}

bool console_token_is_current(const struct console_token *token, uint64_t wall_ms)
{
    return token->expires_ms > wall_ms &&
           token->expires_ms - wall_ms <= CONSOLE_TOKEN_LIFE_MS + CONSOLE_TOKEN_SKEW_MS;
}

void console_token_format(const struct console_token *token, char out[CONSOLE_TOKEN_TEXT_BYTES])
{
    uint8_t bytes[TOKEN_BYTES_MAX];
    struct writer writer = writer_make(bytes, sizeof(bytes));

    writer_u8(&writer, (uint8_t)token->signer);
    writer_u64_le(&writer, token->expires_ms);
    writer_copy(&writer, token->mac, sizeof(token->mac));
    ASSERT(writer.used_bytes == CONSOLE_TOKEN_HEAD_BYTES);
    writer_bytes(&writer, bytes_from_text(token->login));
    ASSERT(!writer.failed);
    text_hex(bytes, writer.used_bytes, false, out);
}

enum status console_token_parse(struct bytes text, struct console_token *out)
{
    struct console_token token = { .expires_ms = 0 };
    char canonical[CONSOLE_TOKEN_TEXT_BYTES];
    uint8_t bytes[TOKEN_BYTES_MAX], signer;
    size_t size_bytes = text.size_bytes / 2;

    if (size_bytes <= CONSOLE_TOKEN_HEAD_BYTES || size_bytes > sizeof(bytes) ||
        text_parse_hex(text, bytes, size_bytes) != STATUS_OK)
        return STATUS_INVALID;
    struct reader in = { bytes_make(bytes, size_bytes) };
    TRY(reader_u8(&in, &signer));
    TRY(reader_u64_le(&in, &token.expires_ms));
    TRY(reader_copy(&in, token.mac, sizeof(token.mac)));
    if (signer != CONSOLE_SIGNER_CLUSTER && signer != CONSOLE_SIGNER_PROCESS)
        return STATUS_INVALID;
    token.signer = (enum console_signer)signer;
    (void)text_copy(token.login, sizeof(token.login), in.rest);
    /* This refuses upper-case digits, and a login with a zero byte. */
    console_token_format(&token, canonical);
    if (!bytes_equal_text(text, canonical))
        return STATUS_INVALID;
    *out = token;
    return STATUS_OK;
}
