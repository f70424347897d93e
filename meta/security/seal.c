/* See seal.h. With arguments that are right, OpenSSL fails here only when memory runs out. */
#include "meta/security/seal.h"

#include <openssl/evp.h>

#include "base/assert.h"
#include "base/reader.h"
#include "base/text.h"
#include "net/hmac.h"

#define VERSION_MOVED 2 /* a permit follows the tag */
#define VERSION       1
#define NONCE_AT      9
#define NONCE_BYTES   12
#define HEAD_BYTES    (NONCE_AT + NONCE_BYTES)
#define TAG_BYTES     16
static_assert(HEAD_BYTES + TAG_BYTES == SEAL_OVERHEAD_BYTES, "the layout in seal.h");

#define SCRYPT_COST       (1u << 15)
#define SCRYPT_BLOCK      8
#define SCRYPT_MEMORY_MAX (64u << 20)

void seal_key_draw(struct env *env, struct seal_key *out)
{
    env_secret(env, out->bytes, sizeof(out->bytes));
}

void seal_key_derive(
    struct bytes passphrase, const uint8_t salt[SEAL_SALT_BYTES], struct seal_key *out)
{
    int result =
        EVP_PBE_scrypt((const char *)passphrase.base, passphrase.size_bytes, salt, SEAL_SALT_BYTES,
            SCRYPT_COST, SCRYPT_BLOCK, 1, SCRYPT_MEMORY_MAX, out->bytes, sizeof(out->bytes));

    ASSERT(result == 1);
}

uint64_t seal_key_fingerprint(const struct seal_key *key)
{
    uint8_t digest[HMAC_SHA256];
    uint64_t fingerprint;

    hmac_sha256(
        bytes_make(key->bytes, sizeof(key->bytes)), BYTES_LITERAL("tidemq fingerprint"), digest);
    memcpy(&fingerprint, digest, sizeof(fingerprint));
    return u64_max(fingerprint, 1);
}

/* Both directions. `tag` is written when it encrypts, else read. False: the tag does not fit. */
static bool cipher(const struct seal_key *key, bool encrypts, const uint8_t head[HEAD_BYTES],
    struct bytes purpose, struct bytes in, uint8_t *out, uint8_t tag[TAG_BYTES])
{
    EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();
    uint8_t rest[EVP_MAX_BLOCK_LENGTH];
    int size_bytes;

    ASSERT(context != NULL);
    ASSERT(purpose.size_bytes > 0);
    bool is_begun =
        EVP_CipherInit_ex(
            context, EVP_aes_256_gcm(), NULL, key->bytes, head + NONCE_AT, encrypts) == 1 &&
        EVP_CipherUpdate(context, NULL, &size_bytes, head, HEAD_BYTES) == 1 &&
        EVP_CipherUpdate(context, NULL, &size_bytes, purpose.base, (int)purpose.size_bytes) == 1 &&
        (in.size_bytes == 0 ||
            EVP_CipherUpdate(context, out, &size_bytes, in.base, (int)in.size_bytes) == 1) &&
        (encrypts || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_SET_TAG, TAG_BYTES, tag) == 1);
    ASSERT(is_begun);
    bool is_whole =
        EVP_CipherFinal_ex(context, rest, &size_bytes) == 1 &&
        (!encrypts || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_GET_TAG, TAG_BYTES, tag) == 1);
    EVP_CIPHER_CTX_free(context);
    return is_whole;
}

void seal_wrap(struct env *env, const struct seal_key *key, struct bytes purpose,
    struct bytes secret, struct writer *out)
{
    uint8_t nonce[NONCE_BYTES], tag[TAG_BYTES];
    size_t at = out->used_bytes;

    ASSERT(secret.size_bytes <= SEAL_SECRET_BYTES_MAX);
    env_secret(env, nonce, sizeof(nonce));
    writer_u8(out, VERSION);
    writer_u64_le(out, seal_key_fingerprint(key));
    writer_copy(out, nonce, sizeof(nonce));
    writer_bytes(out, secret);
    if (out->failed)
        return;
    uint8_t *body = out->base + at + HEAD_BYTES;
    bool is_done =
        cipher(key, true, out->base + at, purpose, bytes_make(body, secret.size_bytes), body, tag);
    ASSERT(is_done);
    writer_copy(out, tag, sizeof(tag));
}

uint64_t seal_fingerprint(struct bytes sealed)
{
    uint64_t fingerprint;

    if (sealed.size_bytes < SEAL_OVERHEAD_BYTES ||
        (sealed.base[0] != VERSION && sealed.base[0] != VERSION_MOVED))
        return 0;
    memcpy(&fingerprint, sealed.base + 1, sizeof(fingerprint));
    return fingerprint;
}

enum status seal_unwrap(
    const struct seal_key *key, struct bytes purpose, struct bytes sealed, struct writer *out)
{
    uint8_t tag[TAG_BYTES];

    if (sealed.size_bytes < SEAL_OVERHEAD_BYTES || sealed.size_bytes > SEAL_SECRET_BYTES_MAX)
        return STATUS_CORRUPT;
    if (sealed.base[0] != VERSION)
        return STATUS_VERSION;
    if (seal_fingerprint(sealed) != seal_key_fingerprint(key))
        return STATUS_DENIED;
    struct bytes body =
        bytes_make(sealed.base + HEAD_BYTES, sealed.size_bytes - SEAL_OVERHEAD_BYTES);
    if (out->failed || out->size_bytes - out->used_bytes < body.size_bytes)
        return STATUS_TOO_LARGE;
    uint8_t *secret = out->base + out->used_bytes;
    memcpy(tag, body.base + body.size_bytes, sizeof(tag));
    if (!cipher(key, false, sealed.base, purpose, body, secret, tag)) {
        explicit_bzero(secret, body.size_bytes);
        return STATUS_CORRUPT;
    }
    out->used_bytes += body.size_bytes;
    return STATUS_OK;
}

/* ---- permits --------------------------------------------------------------------------------- */

void seal_permit_make(
    const struct seal_key *key, uint64_t origin, uint64_t instance, struct writer *out)
{
    uint8_t bytes[32], mac[HMAC_SHA256];
    struct writer text = writer_make(bytes, sizeof(bytes));

    writer_bytes(&text, BYTES_LITERAL("permit/"));
    writer_u64_le(&text, origin);
    writer_u64_le(&text, instance);
    hmac_sha256(bytes_make(key->bytes, sizeof(key->bytes)), writer_slice(&text), mac);
    writer_u64_le(out, origin);
    writer_copy(out, mac, SEAL_PERMIT_BYTES - sizeof(origin));
}

struct bytes seal_permit_find(struct bytes permits, uint64_t origin)
{
    for (size_t at = 0; at + SEAL_PERMIT_BYTES <= permits.size_bytes; at += SEAL_PERMIT_BYTES) {
        if (memcmp(permits.base + at, &origin, sizeof(origin)) == 0)
            return bytes_make(permits.base + at, SEAL_PERMIT_BYTES);
    }
    return BYTES_NONE;
}

struct bytes seal_permit_of(struct bytes sealed)
{
    if (sealed.size_bytes < SEAL_OVERHEAD_BYTES + SEAL_PERMIT_BYTES ||
        sealed.base[0] != VERSION_MOVED)
        return BYTES_NONE;
    return bytes_after(sealed, sealed.size_bytes - SEAL_PERMIT_BYTES);
}

void seal_permit_set(struct bytes sealed, struct bytes permit, struct writer *out)
{
    ASSERT(sealed.size_bytes > 0);
    writer_u8(out, permit.size_bytes > 0 ? VERSION_MOVED : VERSION);
    writer_copy(out, sealed.base + 1, sealed.size_bytes - 1 - seal_permit_of(sealed).size_bytes);
    writer_bytes(out, permit);
}

uint64_t seal_origin(struct bytes sealed, uint64_t instance)
{
    struct bytes permit = seal_permit_of(sealed);
    uint64_t origin = instance;

    if (permit.size_bytes > 0)
        memcpy(&origin, permit.base, sizeof(origin));
    return origin;
}

/* ---- the key file ---------------------------------------------------------------------------- */

void seal_file_encode(struct writer *out, const struct seal_file *file)
{
    char line[2 * SEAL_KEY_BYTES + 1];

    writer_bytes(out, BYTES_LITERAL("# TideMQ: this opens the secrets in the metadata.\n"));
    for (uint32_t i = 0; i < file->count; i++) {
        text_hex(file->keys[i].bytes, SEAL_KEY_BYTES, false, line);
        writer_bytes(out, bytes_from_text(line));
        writer_u8(out, '\n');
    }
    explicit_bzero(line, sizeof(line));
}

enum status seal_file_decode(struct bytes in, struct seal_file *out)
{
    struct seal_file file = { 0 };
    bool is_good = in.size_bytes <= SEAL_FILE_BYTES_MAX;

    for (size_t at = 0; is_good && at < in.size_bytes;) {
        const uint8_t *end = (const uint8_t *)memchr(in.base + at, '\n', in.size_bytes - at);
        struct bytes line =
            bytes_make(in.base + at, (end == NULL ? in.size_bytes : (size_t)(end - in.base)) - at);

        at += line.size_bytes + 1;
        if (line.size_bytes > 0 && line.base[0] != '#')
            is_good =
                file.count < SEAL_FILE_KEYS_MAX &&
                text_parse_hex(line, file.keys[file.count++].bytes, SEAL_KEY_BYTES) == STATUS_OK;
    }
    is_good = is_good && file.count > 0;
    if (is_good)
        *out = file;
    explicit_bzero(&file, sizeof(file));
    return is_good ? STATUS_OK : STATUS_CORRUPT;
}

const struct seal_key *seal_file_find(const struct seal_file *file, uint64_t fingerprint)
{
    for (uint32_t i = 0; i < file->count; i++)
        if (seal_key_fingerprint(&file->keys[i]) == fingerprint)
            return &file->keys[i];
    return NULL;
}

/* ---- the secrets of a backup ----------------------------------------------------------------- */

struct backup_purpose {
    char text[7];
    struct uuid cluster;
};

static struct backup_purpose backup_purpose_of(struct uuid cluster)
{
    return (struct backup_purpose){ { 'b', 'a', 'c', 'k', 'u', 'p', '/' }, cluster };
}

void seal_salted_derive(struct env *env, struct bytes passphrase, struct seal_salted *out)
{
    env_secret(env, out->salt, sizeof(out->salt));
    seal_key_derive(passphrase, out->salt, &out->key);
}

struct bytes seal_backup_wrap(
    struct env *env, const struct seal_salted *key, struct uuid cluster, struct bytes secrets)
{
    size_t size_bytes = SEAL_SALT_BYTES + SEAL_OVERHEAD_BYTES + secrets.size_bytes;
    struct writer out = writer_make(mem_alloc(env->mem, size_bytes), size_bytes);
    const struct backup_purpose purpose = backup_purpose_of(cluster);

    writer_copy(&out, key->salt, sizeof(key->salt));
    seal_wrap(env, &key->key, bytes_make(&purpose, sizeof(purpose)), secrets, &out);
    ASSERT(!out.failed);
    return writer_slice(&out);
}

enum status seal_backup_unwrap(
    struct bytes passphrase, struct uuid cluster, struct bytes sealed, struct writer *out)
{
    const struct backup_purpose purpose = backup_purpose_of(cluster);
    struct seal_key key;

    if (sealed.size_bytes < SEAL_SALT_BYTES)
        return STATUS_CORRUPT;
    seal_key_derive(passphrase, sealed.base, &key);
    enum status status = seal_unwrap(
        &key, bytes_make(&purpose, sizeof(purpose)), bytes_after(sealed, SEAL_SALT_BYTES), out);
    explicit_bzero(&key, sizeof(key));
    return status;
}
