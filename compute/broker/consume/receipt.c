/* Layout before base64url, little endian:
 *   version u8 = 1, key id u8, then instance, group, topic, shard u64 each, queue u32, offset u64,
 *   attempt u32, epoch u64, invisible_until_ms u64, then the first 16 bytes of HMAC-SHA256 over all
 *   before. Version 2, from format 10 on, has `given` u64 before the HMAC. */
#include "compute/broker/consume/receipt.h"

#include "base/assert.h"
#include "base/reader.h"
#include "base/text.h"
#include "base/writer.h"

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
    struct hmac_job *jobs, size_t count)
{
    struct bytes secret = bytes_make(key->key, sizeof(key->key));

    if (signer == NULL) {
        for (size_t i = 0; i < count; i++)
            hmac_sha256(secret, jobs[i].first, jobs[i].mac);
        return;
    }
    if (signer->prepared == NULL ||
        !bytes_equal_evenly(secret, bytes_make(signer->key.key, sizeof(key->key)))) {
        hmac_key_destroy(signer->prepared);
        signer->prepared = hmac_key_create(signer->mem, HMAC_SHA256, secret);
        signer->key = *key;
    }
    hmac_sign_many(signer->prepared, jobs, count);
}

/* Writes all that stands before the MAC. */
static struct bytes receipt_write(
    const struct receipt *receipt, uint8_t key_id, uint8_t raw[RECEIPT_BYTES])
{
    struct writer to = writer_make(raw, RECEIPT_BYTES - RECEIPT_MAC_BYTES);

    writer_u8(&to, receipt->given != 0 ? RECEIPT_GIVEN : RECEIPT_VERSION);
    writer_u8(&to, key_id);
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
    ASSERT(writer_done(&to) == STATUS_OK);
    return writer_slice(&to);
}

void receipt_encode_many(struct receipt_signer *signer, const struct receipt *receipts,
    size_t count, const struct meta_receipt_key keys[2], char *const *out)
{
    uint8_t raws[RECEIPT_MANY_MAX][RECEIPT_BYTES];
    struct hmac_job jobs[RECEIPT_MANY_MAX];

    ASSERT(keys[0].id != 0);
    ASSERT(count <= RECEIPT_MANY_MAX);
    for (size_t i = 0; i < count; i++)
        jobs[i] = (struct hmac_job){ .first = receipt_write(&receipts[i], keys[0].id, raws[i]) };
    sign(signer, &keys[0], jobs, count);
    for (size_t i = 0; i < count; i++) {
        size_t body_bytes = jobs[i].first.size_bytes;

        memcpy(raws[i] + body_bytes, jobs[i].mac, RECEIPT_MAC_BYTES);
        ASSERT(text_base64_url(bytes_make(raws[i], body_bytes + RECEIPT_MAC_BYTES), out[i],
                   RECEIPT_TEXT_BYTES) == STATUS_OK);
    }
}

void receipt_encode(struct receipt_signer *signer, const struct receipt *receipt,
    const struct meta_receipt_key keys[2], char *out)
{
    receipt_encode_many(signer, receipt, 1, keys, &out);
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

/* A receipt whose MAC has not been checked yet. */
struct unchecked {
    const struct meta_receipt_key *key; /* NULL: it is refused already */
    size_t body_bytes;
    uint8_t raw[RECEIPT_BYTES];
};

static enum status receipt_parse(
    struct bytes text, const struct meta_receipt_key keys[2], struct unchecked *out)
{
    size_t raw_bytes = sizeof(out->raw);

    out->key = NULL;
    if (text_parse_base64_url(text, out->raw, &raw_bytes) != STATUS_OK || raw_bytes == 0 ||
        (out->raw[0] != RECEIPT_VERSION && out->raw[0] != RECEIPT_GIVEN))
        return STATUS_INVALID;
    out->body_bytes = RECEIPT_BODY_BYTES + (out->raw[0] == RECEIPT_GIVEN ? sizeof(uint64_t) : 0);
    if (raw_bytes != out->body_bytes + RECEIPT_MAC_BYTES)
        return STATUS_INVALID;
    for (unsigned i = 0; i < 2; i++) {
        if (keys[i].id != 0 && keys[i].id == out->raw[1])
            out->key = &keys[i];
    }
    return out->key == NULL ? STATUS_DENIED : STATUS_OK;
}

/* The job's text is a receipt's body, which the client's MAC follows in memory. */
static enum status receipt_accept(
    const struct hmac_job *job, struct instance_id instance, struct receipt *out)
{
    struct receipt found = { 0 };

    if (!hmac_equal(job->mac, job->first.base + job->first.size_bytes, RECEIPT_MAC_BYTES))
        return STATUS_DENIED;
    TRY(receipt_read(job->first, &found));
    if (found.instance.value != instance.value)
        return STATUS_DENIED;
    *out = found;
    return STATUS_OK;
}

void receipt_decode_many(struct receipt_signer *signer, struct receipt_check *checks, size_t count,
    struct instance_id instance, const struct meta_receipt_key keys[2])
{
    struct unchecked parsed[RECEIPT_MANY_MAX];

    ASSERT(count <= RECEIPT_MANY_MAX);
    for (size_t i = 0; i < count; i++)
        checks[i].status = receipt_parse(checks[i].text, keys, &parsed[i]);
    for (const struct meta_receipt_key *key = keys; key < keys + 2; key++) {
        struct receipt_check *chosen[RECEIPT_MANY_MAX];
        struct hmac_job jobs[RECEIPT_MANY_MAX];
        size_t job_count = 0;

        for (size_t i = 0; i < count; i++) {
            if (parsed[i].key != key)
                continue;
            chosen[job_count] = &checks[i];
            jobs[job_count++] =
                (struct hmac_job){ .first = bytes_make(parsed[i].raw, parsed[i].body_bytes) };
        }
        if (job_count > 0)
            sign(signer, key, jobs, job_count);
        for (size_t i = 0; i < job_count; i++)
            chosen[i]->status = receipt_accept(&jobs[i], instance, chosen[i]->receipt);
    }
}

enum status receipt_decode(struct receipt_signer *signer, struct bytes text,
    struct instance_id instance, const struct meta_receipt_key keys[2], struct receipt *out)
{
    struct receipt_check check = { .text = text, .receipt = out };

    receipt_decode_many(signer, &check, 1, instance, keys);
    return check.status;
}
