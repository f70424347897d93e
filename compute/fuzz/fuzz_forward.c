/* Operations as another compute node sends them. The first byte says which; what is accepted keeps
 * its limits, and is accepted again when it is encoded again. */
#include <stdlib.h>

#include "base/assert.h"
#include "compute/router/forward_codec.h"

#define MEMORY_BYTES (16u << 20)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

struct again {
    uint8_t *bytes;
    struct writer out;
};

static struct again begin(size_t size_bytes)
{
    struct again again = { .bytes = (uint8_t *)malloc(size_bytes) };

    ASSERT(again.bytes != NULL);
    again.out = writer_make(again.bytes, size_bytes);
    return again;
}

static void send(struct bytes in, struct arena *arena)
{
    struct shard_send op = { .queue = 0 }, same = { .queue = 0 };
    struct shard_id shard;

    if (forward_codec_send_decode(in, arena, &shard, &op.head) != STATUS_OK)
        return;
    ASSERT(op.message_count >= 1 && op.message_count <= SEND_MESSAGES_MAX);
    struct again again = begin(forward_codec_send_bytes(&op.head));
    forward_codec_send_encode(&again.out, shard, &op.head);
    ASSERT(writer_done(&again.out) == STATUS_OK);
    ASSERT(forward_codec_send_decode(writer_slice(&again.out), arena, &shard, &same.head) ==
           STATUS_OK);
    ASSERT(same.message_count == op.message_count);
    ASSERT(bytes_equal(same.messages[0].body, op.messages[0].body));
    free(again.bytes);
}

static void receive(struct bytes in, struct arena *arena)
{
    struct shard_receive op = { .queue_count = 0 }, same = { .queue_count = 0 };
    struct shard_id shard;

    if (forward_codec_receive_decode(in, arena, &shard, &op.head) != STATUS_OK)
        return;
    ASSERT(op.message_max >= 1 && op.message_max <= RECEIVE_MESSAGES_MAX);
    ASSERT(op.queue_step >= 1);
    struct again again = begin(forward_codec_receive_bytes(&op.head));
    forward_codec_receive_encode(&again.out, shard, &op.head);
    ASSERT(writer_done(&again.out) == STATUS_OK);
    ASSERT(forward_codec_receive_decode(writer_slice(&again.out), arena, &shard, &same.head) ==
           STATUS_OK);
    ASSERT(same.tag_count == op.tag_count);
    free(again.bytes);
}

static void received(struct bytes in, struct arena *arena)
{
    struct shard_receive op = { .message_max = RECEIVE_MESSAGES_MAX };

    if (forward_codec_receive_result_decode(in, arena, &op.head) != STATUS_OK)
        return;
    ASSERT(op.message_count >= 1 && op.message_count <= op.message_max);
    struct again again = begin(forward_codec_receive_result_bytes(&op.head));
    forward_codec_receive_result_encode(&again.out, &op.head);
    ASSERT(writer_done(&again.out) == STATUS_OK);
    free(again.bytes);
}

static void interest(struct bytes in, struct arena *arena)
{
    struct shard_interest found = { .tag_count = 0 };
    struct shard_id shard;

    if (forward_codec_interest_decode(in, arena, &shard, &found) != STATUS_OK)
        return;
    ASSERT(found.tag_count <= FORWARD_TAGS_MAX);
    struct again again = begin(forward_codec_interest_bytes(&found));
    forward_codec_interest_encode(&again.out, shard, &found);
    ASSERT(writer_done(&again.out) == STATUS_OK);
    ASSERT(again.out.used_bytes == in.size_bytes);
    free(again.bytes);
}

static void receipt(struct bytes in)
{
    struct forward_receipt found;
    uint8_t bytes[FORWARD_SMALL_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));

    if (forward_codec_receipt_decode(in, &found) != STATUS_OK)
        return;
    forward_codec_receipt_encode(&out, &found);
    ASSERT(bytes_equal(writer_slice(&out), in));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    struct arena arena;
    struct mem mem;

    if (size_bytes == 0)
        return 0;
    struct bytes in = bytes_make(data + 1, size_bytes - 1);
    mem_init(&mem, 0);
    arena_init(&arena, &mem, MEMORY_BYTES);
    switch (data[0] % 5) {
    case 0:
        send(in, &arena);
        break;
    case 1:
        receive(in, &arena);
        break;
    case 2:
        received(in, &arena);
        break;
    case 3:
        interest(in, &arena);
        break;
    default:
        receipt(in);
        break;
    }
    arena_deinit(&arena);
    mem_deinit(&mem);
    return 0;
}
