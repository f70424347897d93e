/* Receipt and recall handles as a client sends them. Nothing is accepted but what encoding would
 * give back byte for byte; the decoder is given the chance by a signature made right: the last byte
 * of the input says whether the text is signed before it is read. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/text.h"
#include "compute/broker/produce/recall.h"
#include "compute/broker/consume/receipt.h"
#include "net/hmac.h"

#define MAC_BYTES 16

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static const struct meta_receipt_key keys[2] = { { 1, { 1, 2, 3 } }, { 2, { 4 } } };

static void decode_recall(struct bytes text)
{
    char again[RECALL_TEXT_BYTES];
    struct recall recall, same;
    const struct instance_id instance = { 1 };

    if (recall_decode(text, instance, keys, &recall) != STATUS_OK)
        return;
    recall_encode(&recall, keys, again);
    ASSERT(recall_decode(bytes_from_text(again), instance, keys, &same) == STATUS_OK);
    ASSERT(same.timer == recall.timer);
    ASSERT(strcmp(same.message_id, recall.message_id) == 0);
}

static void decode(struct bytes text)
{
    char again[RECEIPT_TEXT_BYTES];
    struct receipt receipt;
    const struct instance_id instance = { 1 };

    decode_recall(text);
    if (receipt_decode(NULL, text, instance, keys, &receipt) != STATUS_OK)
        return;
    ASSERT(receipt.instance.value == 1);
    receipt_encode(NULL, &receipt, keys, again);
    struct receipt same;
    ASSERT(receipt_decode(NULL, bytes_from_text(again), instance, keys, &same) == STATUS_OK);
    ASSERT(same.offset == receipt.offset);
    ASSERT(same.attempt == receipt.attempt);
    ASSERT(same.queue == receipt.queue);
    ASSERT(same.shard.value == receipt.shard.value);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    uint8_t raw[256];
    uint8_t mac[HMAC_SHA256];
    char text[512];

    decode(bytes_make(data, size_bytes));
    if (size_bytes < 2 || size_bytes > 200)
        return 0;
    memcpy(raw, data, size_bytes);
    hmac_sha256(bytes_make(keys[(raw[1] + 1) % 2].key, sizeof(keys[0].key)),
        bytes_make(raw, size_bytes), mac);
    memcpy(raw + size_bytes, mac, MAC_BYTES);
    if (text_base64_url(bytes_make(raw, size_bytes + MAC_BYTES), text, sizeof(text)) == STATUS_OK)
        decode(bytes_from_text(text));
    return 0;
}
