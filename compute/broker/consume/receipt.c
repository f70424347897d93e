/* Layout before base64url, little endian:
 *   version u8 = 1, key id u8, then instance, group, topic, shard u64 each, queue u32, offset u64,
 *   attempt u32, epoch u64, invisible_until_ms u64, then the first 16 bytes of HMAC-SHA256 over all
 *   before. Version 2, from format 10 on, has `given` u64 before the HMAC. */
#include "compute/broker/consume/receipt.h"

#include "base/assert.h"
#include "base/reader.h"
#include "base/text.h"
#include "base/writer.h"
#include "net/hmac.h"

#define RECEIPT_VERSION    1
#define RECEIPT_GIVEN      2 /* the version with that */
#define RECEIPT_MAC_BYTES  16
#define RECEIPT_BODY_BYTES (2 + 4 * 8 + 4 + 8 + 4 + 8 + 8)
#define RECEIPT_BYTES      (RECEIPT_BODY_BYTES + 8 + RECEIPT_MAC_BYTES) /* at most */

static_assert((RECEIPT_BYTES * 4 + 2) / 3 < RECEIPT_TEXT_BYTES, "the text fits");

void receipt_signer_deinit(struct receipt_signer *signer)
{
    hmac_key_destroy(signer->prepared);
    *signer = (struct receipt_signer){ .mem = signer->mem };
}

static void sign(struct receipt_signer *signer, const struct meta_receipt_key *key,
    struct bytes text, uint8_t *mac)
{
    struct bytes secret = bytes_make(key->key, sizeof(key->key));

    if (signer == NULL) {
        hmac_sha256(secret, text, mac);
        return;
    }
    if (signer->prepared == NULL ||
        !bytes_equal_evenly(secret, bytes_make(signer->key.key, sizeof(key->key)))) {
        hmac_key_destroy(signer->prepared);
        signer->prepared = hmac_key_create(signer->mem, HMAC_SHA256, secret);
        signer->key = *key;
    }
    hmac_sign(signer->prepared, text, mac);
}

void receipt_encode(struct receipt_signer *signer, const struct receipt *receipt,
    const struct meta_receipt_key keys[2], char *out)
{
    uint8_t raw[RECEIPT_BYTES];
    uint8_t mac[HMAC_SHA256];
    struct writer to = writer_make(raw, sizeof(raw));

    ASSERT(keys[0].id != 0);
    writer_u8(&to, receipt->given != 0 ? RECEIPT_GIVEN : RECEIPT_VERSION);
    writer_u8(&to, keys[0].id);
    writer_u64_le(&to, receipt->instance.value);
    writer_u64_le(&to, receipt->group.value);
    writer_u64_le(&to, receipt->topic.value);
    writer_u64_le(&to, receipt->shard.value);
    writer_u32_le(&to, receipt->queue);
    writer_u64_le(&to, receipt->offset);
    writer_u32_le(&to, receipt->attempt);
    writer_u64_le(&to, receipt->epoch);
    writer_u64_le(&to, receipt->invisible_until_ms);
    ASSERT(to.used_bytes == RECEIPT_BODY_BYTES);
    if (receipt->given != 0)
        writer_u64_le(&to, receipt->given);
    sign(signer, &keys[0], writer_slice(&to), mac);
    writer_copy(&to, mac, RECEIPT_MAC_BYTES);
    ASSERT(writer_done(&to) == STATUS_OK);
    ASSERT(text_base64_url(writer_slice(&to), out, RECEIPT_TEXT_BYTES) == STATUS_OK);
}

static enum status receipt_read(struct bytes raw, struct receipt *out)
{
    struct reader in = { raw };
    uint8_t version, key;

    TRY(reader_u8(&in, &version));
    TRY(reader_u8(&in, &key));
    TRY(reader_u64_le(&in, &out->instance.value));
    TRY(reader_u64_le(&in, &out->group.value));
    TRY(reader_u64_le(&in, &out->topic.value));
    TRY(reader_u64_le(&in, &out->shard.value));
    TRY(reader_u32_le(&in, &out->queue));
    TRY(reader_u64_le(&in, &out->offset));
    TRY(reader_u32_le(&in, &out->attempt));
    TRY(reader_u64_le(&in, &out->epoch));
    TRY(reader_u64_le(&in, &out->invisible_until_ms));
    return version == RECEIPT_GIVEN ? reader_u64_le(&in, &out->given) : STATUS_OK;
}

enum status receipt_decode(struct receipt_signer *signer, struct bytes text,
    struct instance_id instance, const struct meta_receipt_key keys[2], struct receipt *out)
{
    uint8_t raw[RECEIPT_BYTES];
    uint8_t mac[HMAC_SHA256];
    size_t raw_bytes = sizeof(raw);
    struct receipt found = { 0 };

    if (text_parse_base64_url(text, raw, &raw_bytes) != STATUS_OK || raw_bytes == 0 ||
        (raw[0] != RECEIPT_VERSION && raw[0] != RECEIPT_GIVEN))
        return STATUS_INVALID;
    size_t body_bytes = RECEIPT_BODY_BYTES + (raw[0] == RECEIPT_GIVEN ? sizeof(found.given) : 0);
    if (raw_bytes != body_bytes + RECEIPT_MAC_BYTES)
        return STATUS_INVALID;
    const struct meta_receipt_key *key = NULL;
    for (unsigned i = 0; i < 2; i++) {
        if (keys[i].id != 0 && keys[i].id == raw[1])
            key = &keys[i];
    }
    if (key == NULL)
        return STATUS_DENIED;
    sign(signer, key, bytes_make(raw, body_bytes), mac);
    if (!hmac_equal(mac, raw + body_bytes, RECEIPT_MAC_BYTES))
        return STATUS_DENIED;
    TRY(receipt_read(bytes_make(raw, body_bytes), &found));
    if (found.instance.value != instance.value)
        return STATUS_DENIED;
    *out = found;
    return STATUS_OK;
}
