/* Any bytes as a block's records: no crash, no read beyond the end, and what decodes as a message
 * encodes to a record that decodes again. */
#include <stdlib.h>

#include "base/assert.h"
#include "net/proto/record.h"
#include "net/proto/transaction.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static void try_message(struct bytes body, struct arena *arena)
{
    struct record_message message, again;

    if (record_message_decode(body, arena, &message) != STATUS_OK)
        return;
    size_t buffer_bytes = record_message_bytes(&message);
    uint8_t *bytes = (uint8_t *)malloc(buffer_bytes);
    struct writer out = writer_make(bytes, buffer_bytes);
    struct record_frame frame;
    record_message_encode(&out, &message);
    ASSERT(!out.failed);
    struct reader in = { writer_slice(&out) };
    ASSERT(record_next(&in, &frame) == STATUS_OK);
    ASSERT(record_message_peek(frame.body, &again) == STATUS_OK);
    ASSERT(again.offset == message.offset);
    ASSERT(again.message_type == message.message_type);
    ASSERT(again.classic.serial == message.classic.serial);
    ASSERT(again.classic.origin.value == message.classic.origin.value);
    ASSERT(bytes_equal(again.body, message.body));
    free(bytes);
}

/* The same bytes as what is said of transactions. */
static void try_transaction(struct bytes bytes)
{
    struct transaction_check check;
    struct transaction_open open;
    struct transaction_list list;
    struct transaction_end end;
    struct transaction_id id;
    struct transaction_group_due due;
    struct transaction_member member;

    (void)!transaction_id_parse(bytes, &id);
    (void)!transaction_end_decode(bytes, &end);
    (void)!transaction_list_decode(bytes, &list);
    if (transaction_check_decode(&(struct reader){ bytes }, &check) == STATUS_OK)
        ASSERT(check.message.size_bytes < bytes.size_bytes);
    if (transaction_open_decode(&(struct reader){ bytes }, &open) == STATUS_OK)
        ASSERT(open.message_id.size_bytes <= TRANSACTION_MESSAGE_ID_BYTES);
    if (transaction_group_due_decode(&(struct reader){ bytes }, &due) == STATUS_OK &&
        transaction_members_find(bytes, due.topic.value, due.member.client, &member)) {
        ASSERT(member.group == due.topic.value);
        ASSERT(member.client == 0 || transaction_is_sender(member.client, due.member.client));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    struct reader in = { bytes_make(data, size_bytes) };
    struct record_frame frame;
    struct mem mem;
    struct arena arena;

    try_transaction(in.rest);
    mem_init(&mem, 0);
    arena_init(&arena, &mem, 1u << 20);
    while (record_next(&in, &frame) == STATUS_OK) {
        struct record record;
        struct bytes body;

        (void)!record_decode(&frame, &record);
        if (record_message_body(&frame, &body) == STATUS_OK)
            try_message(body, &arena);
        arena_reset(&arena);
    }
    arena_deinit(&arena);
    mem_deinit(&mem);
    return 0;
}
