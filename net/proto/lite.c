/* See lite.h. */
#include "net/proto/lite.h"

bool lite_is_name(struct bytes name)
{
    for (size_t i = 0; i < name.size_bytes; i++) {
        uint8_t c = name.base[i];

        if (!(c >= 'a' && c <= 'z') && !(c >= 'A' && c <= 'Z') && !(c >= '0' && c <= '9') &&
            c != '_' && c != '-')
            return false;
    }
    return name.size_bytes >= 1 && name.size_bytes <= LITE_NAME_BYTES_MAX;
}

void lite_sync_encode(struct writer *out, const struct lite_sync *sync)
{
    writer_u64_le(out, sync->topic.value);
    writer_u64_le(out, sync->group.value);
    writer_u64_le(out, sync->client);
    writer_u8(out, sync->home);
    writer_u8(out, sync->action);
    writer_u8(out, sync->is_exclusive);
    writer_u8(out, sync->start);
    writer_u64_le(out, sync->start_value);
    writer_bytes(out, sync->names);
}

bool lite_name_next(struct reader *in, struct bytes *out)
{
    return reader_blob(in, LITE_NAME_BYTES_MAX, out) == STATUS_OK && lite_is_name(*out);
}

enum status lite_sync_decode(struct bytes request, struct lite_sync *out)
{
    struct reader in = { request };
    struct lite_sync sync;
    struct bytes name;
    uint8_t is_exclusive;

    TRY(reader_u64_le(&in, &sync.topic.value));
    TRY(reader_u64_le(&in, &sync.group.value));
    TRY(reader_u64_le(&in, &sync.client));
    TRY(reader_u8(&in, &sync.home));
    TRY(reader_u8(&in, &sync.action));
    TRY(reader_u8(&in, &is_exclusive));
    TRY(reader_u8(&in, &sync.start));
    TRY(reader_u64_le(&in, &sync.start_value));
    if (sync.topic.value == 0 || sync.group.value == 0 || sync.client == 0 ||
        sync.action > LITE_COMPLETE_REMOVE || is_exclusive > 1 || sync.start > LITE_START_TIME)
        return STATUS_INVALID;
    sync.is_exclusive = is_exclusive == 1;
    sync.names = in.rest;
    for (uint32_t count = 0; reader_left(&in) > 0; count++) {
        if (count == LITE_CLIENT_MAX || !lite_name_next(&in, &name))
            return STATUS_INVALID;
    }
    *out = sync;
    return STATUS_OK;
}
