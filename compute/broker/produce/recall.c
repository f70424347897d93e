/* Layout before base64url, little endian:
 *   'R', key id u8, instance, topic u64, shard u32, timer, due_ms, key u64, the message id, then
 *   the first 16 bytes of HMAC-SHA256 over all before. No receipt begins with that letter. */
#include "compute/broker/produce/recall.h"

#include "base/assert.h"
#include "base/reader.h"
#include "base/text.h"
#include "base/writer.h"
#include "net/hmac.h"
#include "net/proto/backup.h"

#define VERSION    'R'
#define MAC_BYTES  16
#define HEAD_BYTES (2 + 2 * 8 + 4 + 3 * 8)
#define BYTES_MAX  (HEAD_BYTES + NAME_BYTES_MAX + MAC_BYTES)

static_assert((BYTES_MAX * 4 + 2) / 3 < RECALL_TEXT_BYTES, "the text fits");

void recall_encode(const struct recall *recall, const struct meta_receipt_key keys[2], char *out)
{
    uint8_t raw[BYTES_MAX];
    uint8_t mac[HMAC_SHA256];
    struct writer to = writer_make(raw, sizeof(raw));
    const struct meta_receipt_key *key = backup_recall_key(keys);

    ASSERT(key->id != 0);
    writer_u8(&to, VERSION);
    writer_u8(&to, key->id);
    writer_u64_le(&to, recall->instance.value);
    writer_u64_le(&to, recall->topic.value);
    writer_u32_le(&to, recall->shard);
    writer_u64_le(&to, recall->timer);
    writer_u64_le(&to, recall->due_ms);
    writer_u64_le(&to, recall->key);
    writer_bytes(&to, bytes_from_text(recall->message_id));
    hmac_sha256(bytes_make(key->key, sizeof(key->key)), writer_slice(&to), mac);
    writer_copy(&to, mac, MAC_BYTES);
    ASSERT(!to.failed);
    ASSERT(text_base64_url(writer_slice(&to), out, RECALL_TEXT_BYTES) == STATUS_OK);
}

static enum status recall_read(struct reader in, struct recall *out)
{
    TRY(reader_u64_le(&in, &out->instance.value));
    TRY(reader_u64_le(&in, &out->topic.value));
    TRY(reader_u32_le(&in, &out->shard));
    TRY(reader_u64_le(&in, &out->timer));
    TRY(reader_u64_le(&in, &out->due_ms));
    TRY(reader_u64_le(&in, &out->key));
    return reader_copy(&in, out->message_id, reader_left(&in));
}

enum status recall_decode(struct bytes text, struct instance_id instance,
    const struct meta_receipt_key keys[2], struct recall *out)
{
    uint8_t raw[BYTES_MAX];
    uint8_t mac[HMAC_SHA256];
    size_t raw_bytes = sizeof(raw);
    struct recall found = { 0 };

    if (text_parse_base64_url(text, raw, &raw_bytes) != STATUS_OK ||
        raw_bytes < HEAD_BYTES + MAC_BYTES || raw[0] != VERSION)
        return STATUS_INVALID;
    /* A restored key has signed handles under another id of its own, and of its instance. */
    bool is_restored = backup_recall_key(keys)->id == BACKUP_KEY_ID;
    const struct meta_receipt_key *key = keys[0].id == raw[1] && !is_restored ? &keys[0] : &keys[1];
    struct bytes body = bytes_make(raw, raw_bytes - MAC_BYTES);
    if (key->id == 0 || (key->id != raw[1] && !is_restored))
        return STATUS_DENIED;
    hmac_sha256(bytes_make(key->key, sizeof(key->key)), body, mac);
    if (!hmac_equal(mac, raw + body.size_bytes, MAC_BYTES))
        return STATUS_DENIED;
    TRY(recall_read((struct reader){ bytes_after(body, 2) }, &found));
    if (found.instance.value != instance.value && !is_restored)
        return STATUS_DENIED;
    *out = found;
    return STATUS_OK;
}
