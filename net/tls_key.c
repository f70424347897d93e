/* See tls_key.h. */
#include "net/tls_key.h"

#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/pem.h>

#include "base/assert.h"
#include "net/tls_private.h"

#define TLS_SECURITY_BITS_MIN 112 /* RSA with 2,048 bits */

void tls_digest(struct bytes data, uint8_t out[TLS_DIGEST_BYTES])
{
    ASSERT(EVP_Digest(data.base, data.size_bytes, out, NULL, EVP_sha256(), NULL) == 1);
}

char *tls_key_create(struct mem *mem)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");

    ASSERT(key != NULL);
    char *text = tls_ca_key_text(mem, key);
    EVP_PKEY_free(key);
    return text;
}

void tls_key_free(struct mem *mem, char *key_pem)
{
    if (key_pem != NULL)
        explicit_bzero(key_pem, strlen(key_pem));
    mem_free(mem, key_pem);
}

enum status tls_key_encode(const EVP_PKEY *key, struct writer *out)
{
    int size = key == NULL ? 0 : i2d_PUBKEY(key, NULL);

    ERR_clear_error();
    if (size <= 0)
        return STATUS_INVALID;
    unsigned char *space = (unsigned char *)writer_reserve(out, (size_t)size);
    if (space == NULL)
        return STATUS_TOO_LARGE;
    ASSERT(i2d_PUBKEY(key, &space) == size);
    return STATUS_OK;
}

EVP_PKEY *tls_key_decode(struct bytes public_key)
{
    const unsigned char *at = public_key.base;

    if (public_key.size_bytes == 0 || public_key.size_bytes > TLS_PUBLIC_KEY_BYTES_MAX)
        return NULL;
    EVP_PKEY *key = d2i_PUBKEY(NULL, &at, (long)public_key.size_bytes);
    if (key != NULL && (at != public_key.base + public_key.size_bytes ||
                           EVP_PKEY_get_security_bits(key) < TLS_SECURITY_BITS_MIN)) {
        EVP_PKEY_free(key);
        key = NULL;
    }
    ERR_clear_error();
    return key;
}

enum status tls_key_public(struct bytes key_pem, struct writer *out)
{
    EVP_PKEY *key = tls_pem_key(key_pem);
    enum status status = tls_key_encode(key, out);

    EVP_PKEY_free(key);
    return status;
}

enum status tls_key_sign(struct bytes key_pem, struct bytes text, struct writer *out)
{
    uint8_t signature[TLS_SIGNATURE_BYTES_MAX];
    size_t signature_bytes = sizeof(signature);
    EVP_PKEY *key = tls_pem_key(key_pem);
    EVP_MD_CTX *context = EVP_MD_CTX_new();

    ASSERT(context != NULL);
    bool is_signed =
        key != NULL && EVP_PKEY_get_size(key) <= (int)sizeof(signature) &&
        EVP_DigestSignInit(context, NULL, EVP_sha256(), NULL, key) == 1 &&
        EVP_DigestSign(context, signature, &signature_bytes, text.base, text.size_bytes) == 1;
    EVP_MD_CTX_free(context);
    EVP_PKEY_free(key);
    ERR_clear_error();
    if (!is_signed)
        return STATUS_INVALID;
    writer_copy(out, signature, signature_bytes);
    return writer_done(out);
}

bool tls_key_verify(struct bytes public_key, struct bytes text, struct bytes signature)
{
    EVP_PKEY *key = tls_key_decode(public_key);
    EVP_MD_CTX *context = EVP_MD_CTX_new();

    ASSERT(context != NULL);
    bool is_good = key != NULL && signature.size_bytes > 0 &&
                   EVP_DigestVerifyInit(context, NULL, EVP_sha256(), NULL, key) == 1 &&
                   EVP_DigestVerify(context, signature.base, signature.size_bytes, text.base,
                       text.size_bytes) == 1;
    EVP_MD_CTX_free(context);
    EVP_PKEY_free(key);
    ERR_clear_error();
    return is_good;
}
