/* See topic_clients.h. */
#include "net/proto/topic_clients.h"

#include "base/assert.h"
#include "net/proto/limits.h"

#define FLAG_CLASSIC   1u
#define FLAG_BROADCAST 2u

void topic_clients_request_encode(struct writer *out, const struct topic_clients_request *request)
{
    writer_u64_le(out, request->instance.value);
    writer_u8(out, (uint8_t)request->role);
    writer_u64_le(out, request->id);
}

enum status topic_clients_request_decode(struct bytes in, struct topic_clients_request *out)
{
    struct reader reader = { in };
    struct topic_clients_request request;
    uint8_t role;

    TRY(reader_u64_le(&reader, &request.instance.value));
    TRY(reader_u8(&reader, &role));
    TRY(reader_u64_le(&reader, &request.id));
    if (role > TOPIC_CLIENTS_CONSUMERS || request.instance.value == 0 || request.id == 0)
        return STATUS_INVALID;
    request.role = (enum topic_clients_role)role;
    *out = request;
    return STATUS_OK;
}

void topic_clients_begin(struct writer *out)
{
    ASSERT(out->used_bytes == 0);
    writer_u8(out, 0);
}

void topic_clients_cut(struct writer *out)
{
    ASSERT(out->used_bytes > 0);
    out->base[0] = 1;
}

void topic_clients_add(struct writer *out, const struct topic_client *client)
{
    size_t used_bytes = out->used_bytes;

    writer_u8(out, (uint8_t)((client->is_classic ? FLAG_CLASSIC : 0) |
                             (client->is_broadcast ? FLAG_BROADCAST : 0)));
    writer_u64_le(out, client->topic.value);
    writer_u32_le(out, client->queue);
    writer_u64_le(out, client->idle_ms);
    writer_blob(out, client->client_id);
    writer_blob(out, client->address);
    writer_blob(out, client->language);
    writer_blob(out, client->version);
    if (!out->failed)
        return;
    out->failed = false;
    out->used_bytes = used_bytes;
    topic_clients_cut(out);
}

enum status topic_clients_next(struct reader *in, struct topic_client *out)
{
    struct topic_client client;
    uint8_t flags;

    if (reader_left(in) == 0)
        return STATUS_END;
    if (reader_u8(in, &flags) != STATUS_OK || reader_u64_le(in, &client.topic.value) != STATUS_OK ||
        reader_u32_le(in, &client.queue) != STATUS_OK ||
        reader_u64_le(in, &client.idle_ms) != STATUS_OK ||
        reader_blob(in, NAME_BYTES_MAX, &client.client_id) != STATUS_OK ||
        reader_blob(in, NAME_BYTES_MAX, &client.address) != STATUS_OK ||
        reader_blob(in, NAME_BYTES_MAX, &client.language) != STATUS_OK ||
        reader_blob(in, NAME_BYTES_MAX, &client.version) != STATUS_OK)
        return STATUS_CORRUPT;
    client.is_classic = (flags & FLAG_CLASSIC) != 0;
    client.is_broadcast = (flags & FLAG_BROADCAST) != 0;
    *out = client;
    return STATUS_OK;
}

enum status topic_clients_open(struct bytes answer, bool *is_cut, struct reader *clients)
{
    struct topic_client client;
    enum status status;

    if (answer.size_bytes == 0)
        return STATUS_CORRUPT;
    struct reader in = { bytes_after(answer, 1) };
    do
        status = topic_clients_next(&in, &client);
    while (status == STATUS_OK);
    if (status != STATUS_END)
        return status;
    *is_cut = answer.base[0] != 0;
    *clients = (struct reader){ bytes_after(answer, 1) };
    return STATUS_OK;
}
