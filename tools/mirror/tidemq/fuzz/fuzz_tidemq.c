/* Any bytes as the answer of a TideMQ source. The parsers must not crash or leak, and must let
 * through only the messages that were asked for. */
#include "base/assert.h"
#include "net/proto/handled.h"
#include "net/proto/mirror_timers.h"
#include "tools/mirror/tidemq/tidemq_answer.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static void read_slices(struct reader in, struct arena *arena)
{
    const struct mirror_wish wish = { .topic = { 1 }, .message_max = 8 };
    struct record_message *messages;
    struct mirror_slice slice;
    struct bytes blobs;

    while (tidemq_answer_slice(&in, 2, &slice, &blobs) == STATUS_OK &&
           tidemq_answer_messages(&wish, &slice, blobs, arena, &messages) == STATUS_OK) {
        ASSERT(slice.wish < 2);
        ASSERT(slice.message_count <= wish.message_max);
        for (uint64_t i = 0; i < slice.message_count; i++)
            ASSERT(messages[i].offset == i);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    const struct reader whole = { bytes_make(data, size_bytes) };
    struct tidemq_client client;
    struct mirror_timer event;
    struct handled_queue letters;
    struct arena arena;
    struct bytes body;
    struct mem mem;

    mem_init(&mem, 0);
    arena_init(&arena, &mem, 1u << 20);
    read_slices(whole, &arena);
    for (struct reader in = whole; tidemq_answer_client(&in, &client) == STATUS_OK;)
        ASSERT(client.id.size_bytes <= NAME_BYTES_MAX);
    for (struct reader in = whole; mirror_timer_next(&in, &event, &body) == STATUS_OK;)
        ASSERT(event.kind <= MIRROR_TIMER_LOST);
    if (handled_answer_decode(whole.rest, &letters, &body) == STATUS_OK)
        ASSERT(handled_words_find(body, UINT64_MAX) == 0);
    arena_deinit(&arena);
    mem_deinit(&mem);
    return 0;
}
