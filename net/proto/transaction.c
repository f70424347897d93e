/* See transaction.h. */
#include "net/proto/transaction.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "base/text.h"
#include "net/proto/limits.h"

#define ID_BYTES     26u
#define SEALED_BYTES (ID_BYTES + 4u)

static_assert(2 * SEALED_BYTES + 1 == TRANSACTION_ID_TEXT_BYTES, "in hex");
static_assert(QUEUES_MAX <= UINT16_MAX, "a queue has two bytes");

uint64_t transaction_tag(struct bytes message_id)
{
    return checksum_xxh3(message_id) | 1u;
}

static void id_encode(struct writer *out, const struct transaction_id *id)
{
    writer_u64_le(out, id->topic.value);
    writer_u16_le(out, (uint16_t)id->queue);
    writer_u64_le(out, id->number);
    writer_u64_le(out, id->tag);
}

static enum status id_decode(struct reader *in, struct transaction_id *out)
{
    struct transaction_id id;
    uint16_t queue;

    TRY(reader_u64_le(in, &id.topic.value));
    TRY(reader_u16_le(in, &queue));
    TRY(reader_u64_le(in, &id.number));
    TRY(reader_u64_le(in, &id.tag));
    id.queue = queue;
    *out = id;
    return STATUS_OK;
}

void transaction_id_format(const struct transaction_id *id, char out[TRANSACTION_ID_TEXT_BYTES])
{
    uint8_t bytes[SEALED_BYTES];
    struct writer sealed = writer_make(bytes, sizeof(bytes));

    id_encode(&sealed, id);
    writer_u32_le(&sealed, crc32c(0, bytes, ID_BYTES));
    ASSERT(!sealed.failed);
    text_hex(bytes, sizeof(bytes), true, out);
}

enum status transaction_id_parse(struct bytes text, struct transaction_id *out)
{
    uint8_t bytes[SEALED_BYTES];
    struct transaction_id id;
    uint32_t crc;

    TRY(text_parse_hex(text, bytes, sizeof(bytes)));
    struct reader in = { bytes_make(bytes, sizeof(bytes)) };
    TRY(id_decode(&in, &id));
    TRY(reader_u32_le(&in, &crc));
    if (crc != crc32c(0, bytes, ID_BYTES))
        return STATUS_INVALID;
    *out = id;
    return STATUS_OK;
}

#define HAS_STAGE (1u << 31)

void transaction_open_encode(struct writer *out, const struct transaction_open *open)
{
    ASSERT(open->message_id.size_bytes <= TRANSACTION_MESSAGE_ID_BYTES);
    id_encode(out, &open->id);
    writer_u64_le(out, open->stored_ms);
    writer_u64_le(out, open->check_at_ms);
    writer_u32_le(out, open->check_count | (open->stage != TRANSACTION_OPEN ? HAS_STAGE : 0));
    writer_blob(out, open->message_id);
    if (open->stage == TRANSACTION_OPEN)
        return;
    writer_u8(out, open->stage);
    writer_u64_le(out, open->expires_ms);
}

enum status transaction_open_decode(struct reader *in, struct transaction_open *out)
{
    struct transaction_open open = { .stage = TRANSACTION_OPEN };

    TRY(id_decode(in, &open.id));
    TRY(reader_u64_le(in, &open.stored_ms));
    TRY(reader_u64_le(in, &open.check_at_ms));
    TRY(reader_u32_le(in, &open.check_count));
    TRY(reader_blob(in, TRANSACTION_MESSAGE_ID_BYTES, &open.message_id));
    if ((open.check_count & HAS_STAGE) != 0) {
        open.check_count &= ~HAS_STAGE;
        TRY(reader_u8(in, &open.stage));
        TRY(reader_u64_le(in, &open.expires_ms));
        if (open.stage != TRANSACTION_PARKED && open.stage != TRANSACTION_EXPIRED)
            return STATUS_INVALID;
    }
    *out = open;
    return STATUS_OK;
}

void transaction_end_encode(struct writer *out, const struct transaction_end *end)
{
    id_encode(out, &end->id);
    writer_u8(out, end->is_commit);
    writer_u8(out, end->by);
}

enum status transaction_end_decode(struct bytes request, struct transaction_end *out)
{
    struct reader in = { request };
    struct transaction_end end;
    uint8_t is_commit;

    TRY(id_decode(&in, &end.id));
    TRY(reader_u8(&in, &is_commit));
    TRY(reader_u8(&in, &end.by));
    if (reader_left(&in) != 0 || is_commit > 1 || topic_is_half(end.id.topic) ||
        (end.by != TRANSACTION_BY_PRODUCER && end.by != TRANSACTION_BY_OPERATOR))
        return STATUS_INVALID;
    end.is_commit = is_commit == 1;
    *out = end;
    return STATUS_OK;
}

void transaction_greeting_encode(struct writer *out, const struct transaction_greeting *greeting)
{
    writer_u64_le(out, greeting->topic.value);
    writer_u32_le(out, greeting->count_max);
    writer_u64_le(out, greeting->client);
    writer_u64_le(out, greeting->group);
    writer_u8(out, greeting->is_patient);
    id_encode(out, &greeting->from);
}

enum status transaction_greeting_decode(struct bytes request, struct transaction_greeting *out)
{
    struct reader in = { request };
    uint8_t is_patient;

    TRY(reader_u64_le(&in, &out->topic.value));
    TRY(reader_u32_le(&in, &out->count_max));
    TRY(reader_u64_le(&in, &out->client));
    TRY(reader_u64_le(&in, &out->group));
    TRY(reader_u8(&in, &is_patient));
    TRY(id_decode(&in, &out->from));
    out->is_patient = is_patient != 0;
    return reader_left(&in) == 0 && out->count_max > 0 && out->count_max <= TRANSACTION_CHECKS_MAX
               ? STATUS_OK
               : STATUS_INVALID;
}

void transaction_list_encode(struct writer *out, const struct transaction_list *list)
{
    writer_u64_le(out, list->topic.value);
    id_encode(out, &list->from);
}

enum status transaction_list_decode(struct bytes request, struct transaction_list *out)
{
    struct reader in = { request };
    struct transaction_list list;

    TRY(reader_u64_le(&in, &list.topic.value));
    TRY(id_decode(&in, &list.from));
    if (reader_left(&in) != 0)
        return STATUS_INVALID;
    *out = list;
    return STATUS_OK;
}

size_t transaction_check_bytes(const struct transaction_check *check)
{
    return ID_BYTES + 4 + 5 + check->message.size_bytes;
}

void transaction_check_encode(struct writer *out, const struct transaction_check *check)
{
    id_encode(out, &check->id);
    writer_u32_le(out, check->attempt);
    writer_blob(out, check->message);
}

enum status transaction_check_decode(struct reader *in, struct transaction_check *out)
{
    struct transaction_check check;

    TRY(id_decode(in, &check.id));
    TRY(reader_u32_le(in, &check.attempt));
    TRY(reader_blob(in, BLOCK_RAW_BYTES_MAX, &check.message));
    if (check.attempt == 0 || topic_is_half(check.id.topic))
        return STATUS_INVALID;
    *out = check;
    return STATUS_OK;
}

void transaction_senders_encode(struct writer *out, uint64_t wait_ms, bool wants_dues,
    const struct transaction_sender *list, uint32_t count)
{
    ASSERT(count <= TRANSACTION_SENDERS_MAX);
    writer_u64_le(out, wait_ms);
    writer_u8(out, wants_dues);
    for (uint32_t i = 0; i < count; i++) {
        writer_u64_le(out, list[i].client);
        writer_u8(out, list[i].takes_checks);
    }
}

enum status transaction_senders_decode(struct bytes request, struct transaction_senders *out)
{
    struct reader in = { request };
    uint64_t wait_ms;
    uint8_t wants_dues;

    TRY(reader_u64_le(&in, &wait_ms));
    TRY(reader_u8(&in, &wants_dues));
    if (wants_dues > 1 || reader_left(&in) % TRANSACTION_SENDER_BYTES != 0)
        return STATUS_INVALID;
    *out = (struct transaction_senders){ wait_ms, wants_dues == 1, in.rest };
    return STATUS_OK;
}

bool transaction_senders_find(
    const struct transaction_senders *senders, uint64_t of_message, struct transaction_sender *out)
{
    size_t low = 0, high = senders->list.size_bytes / TRANSACTION_SENDER_BYTES;

    while (low < high) {
        size_t middle = low + (high - low) / 2;
        struct reader in = { bytes_after(senders->list, middle * TRANSACTION_SENDER_BYTES) };
        uint64_t client;
        uint8_t takes_checks;

        if (reader_u64_le(&in, &client) != STATUS_OK || reader_u8(&in, &takes_checks) != STATUS_OK)
            return false;
        if (transaction_is_sender(client, of_message)) {
            *out = (struct transaction_sender){ client, takes_checks != 0 };
            return true;
        }
        if (client < of_message)
            low = middle + 1;
        else
            high = middle;
    }
    return false;
}

void transaction_due_encode(struct writer *out, const struct transaction_due *due)
{
    writer_u64_le(out, due->topic.value);
    writer_u64_le(out, due->client);
}

enum status transaction_due_decode(struct reader *in, struct transaction_due *out)
{
    struct transaction_due due;

    TRY(reader_u64_le(in, &due.topic.value));
    TRY(reader_u64_le(in, &due.client));
    *out = due;
    return STATUS_OK;
}

void transaction_member_encode(struct writer *out, const struct transaction_member *member)
{
    writer_u64_le(out, member->group);
    writer_u64_le(out, member->client);
}

static enum status member_decode(struct reader *in, struct transaction_member *out)
{
    TRY(reader_u64_le(in, &out->group));
    TRY(reader_u64_le(in, &out->client));
    return out->group == 0 ? STATUS_INVALID : STATUS_OK;
}

/* The search passes both neighbours of the place where the sender would stand. So it meets the
 * group, if the list has it. */
bool transaction_members_find(
    struct bytes members, uint64_t group, uint64_t of_message, struct transaction_member *out)
{
    size_t low = 0, high = members.size_bytes / TRANSACTION_MEMBER_BYTES;
    bool has_group = false;

    *out = (struct transaction_member){ group, 0 };
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        struct reader in = { bytes_after(members, middle * TRANSACTION_MEMBER_BYTES) };
        struct transaction_member member;

        if (member_decode(&in, &member) != STATUS_OK)
            return false;
        has_group |= member.group == group;
        if (member.group == group && member.client != 0 &&
            transaction_is_sender(member.client, of_message)) {
            *out = member;
            return true;
        }
        if (member.group < group || (member.group == group && member.client < of_message))
            low = middle + 1;
        else
            high = middle;
    }
    return has_group;
}

void transaction_group_due_encode(struct writer *out, const struct transaction_group_due *due)
{
    writer_u64_le(out, due->topic.value);
    transaction_member_encode(out, &due->member);
}

enum status transaction_group_due_decode(struct reader *in, struct transaction_group_due *out)
{
    TRY(reader_u64_le(in, &out->topic.value));
    return member_decode(in, &out->member);
}
