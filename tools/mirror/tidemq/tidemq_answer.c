/* See tidemq_answer.h. */
#include "tools/mirror/tidemq/tidemq_answer.h"

static bool is_failure(uint32_t status)
{
    return status == STATUS_NOT_FOUND || status == STATUS_CORRUPT || status == STATUS_UNAVAILABLE;
}

enum status tidemq_answer_slice(
    struct reader *in, uint32_t wish_count, struct mirror_slice *out, struct bytes *out_blobs)
{
    struct bytes body;

    if (reader_left(in) == 0)
        return STATUS_END;
    TRY(reader_copy(in, out, sizeof(*out)));
    if (out->wish >= wish_count || out->min_offset > out->max_offset ||
        (out->status != STATUS_OK && out->message_count > 0))
        return STATUS_INVALID;
    if (out->status != STATUS_OK && !is_failure(out->status))
        out->status = STATUS_UNAVAILABLE; /* another reason why a block was not loaded */
    *out_blobs = in->rest;
    for (uint64_t i = 0; i < out->message_count; i++)
        TRY(reader_blob(in, BLOCK_RAW_BYTES_MAX, &body));
    out_blobs->size_bytes -= reader_left(in);
    return STATUS_OK;
}

enum status tidemq_answer_messages(const struct mirror_wish *wish, const struct mirror_slice *slice,
    struct bytes blobs, struct arena *arena, struct record_message **out)
{
    struct reader in = { blobs };
    struct bytes body;

    if (slice->message_count > wish->message_max)
        return STATUS_INVALID;
    struct record_message *messages =
        (struct record_message *)arena_space(arena, (slice->message_count + 1) * sizeof(*messages));
    if (messages == NULL)
        return STATUS_NO_MEMORY;
    for (uint64_t i = 0; i < slice->message_count; i++) {
        TRY(reader_blob(&in, BLOCK_RAW_BYTES_MAX, &body));
        TRY(record_message_decode(body, arena, &messages[i]));
        if (messages[i].topic.value != wish->topic.value || messages[i].queue != wish->queue ||
            messages[i].offset != wish->offset + i)
            return STATUS_INVALID;
    }
    *out = messages;
    return STATUS_OK;
}

enum status tidemq_answer_client(struct reader *in, struct tidemq_client *out)
{
    if (reader_left(in) == 0)
        return STATUS_END;
    TRY(reader_u64_le(in, &out->group.value));
    TRY(reader_blob(in, NAME_BYTES_MAX, &out->id));
    TRY(reader_blob(in, NAME_BYTES_MAX, &out->address));
    TRY(reader_blob(in, NAME_BYTES_MAX, &out->language));
    return reader_blob(in, NAME_BYTES_MAX, &out->version);
}
