/* See raft_codec.h. */
#include "meta/raft/raft_codec.h"

#include "base/assert.h"
#include "meta/raft/raft_check.h"

#define VERSION        1
#define ENVELOPE_BYTES 66
#define FIXED_BYTES    64 /* of any kind, without entries and configuration */

size_t raft_codec_bytes(const struct raft_message *message, const struct raft_log *log)
{
    size_t bytes = ENVELOPE_BYTES + FIXED_BYTES;

    if (message->type == RAFT_INSTALL_SNAPSHOT)
        return bytes + RAFT_CONFIGURATION_BYTES + 16;
    if (message->type != RAFT_APPEND_ENTRIES)
        return bytes;
    for (unsigned i = 0; i < message->append_entries.n_entries; i++) {
        const struct raft_log_entry *entry =
            raft_log_at(log, message->append_entries.prev_log_index + 1 + i);

        ASSERT(entry != NULL);
        bytes += 24 + entry->payload.size_bytes;
    }
    return bytes;
}

/* Of libraft's structs: what 0.22.1 writes itself. */
enum {
    APPEND_VERSION = 0,
    APPEND_RESULT_VERSION = 2,
    VOTE_VERSION = 2,
    VOTE_RESULT_VERSION = 2,
    INSTALL_VERSION = 0,
    TIMEOUT_NOW_VERSION = 0,
};

/* ---- out ------------------------------------------------------------------------------------- */

static void encode_append(
    struct writer *out, const struct raft_append_entries *append, const struct raft_log *log)
{
    writer_u64_le(out, append->term);
    writer_u64_le(out, append->prev_log_index);
    writer_u64_le(out, append->prev_log_term);
    writer_u64_le(out, append->leader_commit);
    writer_u32_le(out, raft_log_chain(log, append->prev_log_index));
    writer_u32_le(out, append->n_entries);
    for (unsigned i = 0; i < append->n_entries; i++) {
        const struct raft_log_entry *entry = raft_log_at(log, append->prev_log_index + 1 + i);

        ASSERT(entry != NULL);
        writer_u64_le(out, entry->term);
        writer_u8(out, entry->type);
        writer_blob(out, entry->payload);
    }
}

static void encode_append_result(
    struct writer *out, const struct raft_append_entries_result *result)
{
    writer_u64_le(out, result->term);
    writer_u64_le(out, result->rejected);
    writer_u64_le(out, result->last_log_index);
    writer_u16_le(out, result->features);
    writer_u16_le(out, result->capacity);
}

static void encode_vote(struct writer *out, const struct raft_request_vote *vote)
{
    writer_u64_le(out, vote->term);
    writer_u64_le(out, vote->candidate_id);
    writer_u64_le(out, vote->last_log_index);
    writer_u64_le(out, vote->last_log_term);
    writer_u8(out, vote->disrupt_leader);
    writer_u8(out, vote->pre_vote);
}

static void encode_vote_result(struct writer *out, const struct raft_request_vote_result *result)
{
    writer_u64_le(out, result->term);
    writer_u8(out, result->vote_granted);
    writer_u8(out, result->pre_vote);
    writer_u16_le(out, result->features);
    writer_u16_le(out, result->capacity);
}

static void encode_install(struct writer *out, const struct raft_install_snapshot *install,
    const struct raft_record_snapshot *snapshot, const struct raft_ticket *ticket)
{
    writer_u64_le(out, install->term);
    writer_u64_le(out, snapshot->index);
    writer_u64_le(out, snapshot->term);
    writer_u64_le(out, snapshot->configuration_index);
    writer_blob(out, snapshot->configuration);
    writer_u32_le(out, ticket->chain);
    writer_u64_le(out, ticket->size_bytes);
    writer_u64_le(out, ticket->state_hash);
}

void raft_codec_encode(struct writer *out, const struct raft_envelope *envelope,
    const struct raft_message *message, const struct raft_log *log,
    const struct raft_record_snapshot *snapshot, const struct raft_ticket *ticket)
{
    writer_u8(out, VERSION);
    writer_u8(out, (uint8_t)message->type);
    writer_u64_le(out, envelope->from_id);
    writer_copy(out, envelope->from_disk.bytes, sizeof(struct uuid));
    writer_u64_le(out, envelope->incarnation);
    writer_u64_le(out, envelope->sequence);
    writer_u64_le(out, envelope->to_id);
    writer_copy(out, envelope->to_disk.bytes, sizeof(struct uuid));
    switch (message->type) {
    case RAFT_APPEND_ENTRIES:
        encode_append(out, &message->append_entries, log);
        return;
    case RAFT_APPEND_ENTRIES_RESULT:
        encode_append_result(out, &message->append_entries_result);
        return;
    case RAFT_REQUEST_VOTE:
        encode_vote(out, &message->request_vote);
        return;
    case RAFT_REQUEST_VOTE_RESULT:
        encode_vote_result(out, &message->request_vote_result);
        return;
    case RAFT_INSTALL_SNAPSHOT:
        encode_install(out, &message->install_snapshot, snapshot, ticket);
        return;
    case RAFT_TIMEOUT_NOW:
        writer_u64_le(out, message->timeout_now.term);
        writer_u64_le(out, message->timeout_now.last_log_index);
        writer_u64_le(out, message->timeout_now.last_log_term);
        return;
    }
    ASSERT(false && "a message of no kind");
}

/* ---- in -------------------------------------------------------------------------------------- */

static MUST_USE enum status read_flag(struct reader *in, bool *out)
{
    uint8_t byte;

    TRY(reader_u8(in, &byte));
    if (byte > 1)
        return STATUS_INVALID;
    *out = byte == 1;
    return STATUS_OK;
}

static MUST_USE enum status read_numbers(
    struct reader *in, unsigned long long *const *out, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        uint64_t value;

        TRY(reader_u64_le(in, &value));
        *out[i] = value;
    }
    return STATUS_OK;
}

static MUST_USE enum status decode_envelope(
    struct reader *in, struct raft_envelope *out, uint8_t *kind)
{
    uint8_t version;

    TRY(reader_u8(in, &version));
    if (version != VERSION)
        return STATUS_VERSION;
    TRY(reader_u8(in, kind));
    TRY(reader_u64_le(in, &out->from_id));
    TRY(reader_copy(in, out->from_disk.bytes, sizeof(struct uuid)));
    TRY(reader_u64_le(in, &out->incarnation));
    TRY(reader_u64_le(in, &out->sequence));
    TRY(reader_u64_le(in, &out->to_id));
    TRY(reader_copy(in, out->to_disk.bytes, sizeof(struct uuid)));
    return out->from_id > 0 && out->to_id > 0 && out->incarnation > 0 && out->sequence > 0
               ? STATUS_OK
               : STATUS_INVALID;
}

/* Terms never fall along a log and never pass the leader's; a configuration is one that libraft's
 * decoder may see (T12). */
static MUST_USE enum status decode_entries(
    struct mem *mem, struct reader *in, uint32_t count, struct raft_received *out)
{
    uint64_t term = out->message.append_entries.prev_log_term;

    if (count > RAFT_CODEC_ENTRIES_MAX)
        return STATUS_INVALID;
    if (count > 0)
        out->entries =
            (struct raft_codec_entry *)mem_alloc(mem, count * sizeof(struct raft_codec_entry));
    for (uint32_t i = 0; i < count; i++) {
        struct raft_codec_entry *entry = &out->entries[i];

        TRY(reader_u64_le(in, &entry->term));
        TRY(reader_u8(in, &entry->type));
        TRY(reader_blob(in, RAFT_ENTRY_BYTES_MAX, &entry->payload));
        if (entry->term < term || entry->term == 0 ||
            entry->term > out->message.append_entries.term || entry->payload.size_bytes == 0 ||
            entry->type < RAFT_RECORD_COMMAND || entry->type > RAFT_RECORD_CHANGE)
            return STATUS_INVALID;
        if (entry->type == RAFT_RECORD_CHANGE &&
            (raft_check_configuration(entry->payload) != STATUS_OK ||
                entry->payload.size_bytes > RAFT_CONFIGURATION_BYTES))
            return STATUS_INVALID;
        if (entry->type == RAFT_RECORD_BARRIER && entry->payload.size_bytes != 8)
            return STATUS_INVALID;
        term = entry->term;
        out->entry_count++;
    }
    return STATUS_OK;
}

static MUST_USE enum status decode_append(
    struct mem *mem, struct reader *in, struct raft_received *out)
{
    struct raft_append_entries *append = &out->message.append_entries;
    unsigned long long *const numbers[] = { &append->term, &append->prev_log_index,
        &append->prev_log_term, &append->leader_commit };
    uint32_t count;

    TRY(read_numbers(in, numbers, ARRAY_COUNT(numbers)));
    TRY(reader_u32_le(in, &out->prev_chain));
    TRY(reader_u32_le(in, &count));
    if (append->term == 0 || (append->prev_log_index == 0) != (append->prev_log_term == 0) ||
        append->prev_log_term > append->term)
        return STATUS_INVALID;
    append->version = APPEND_VERSION;
    return decode_entries(mem, in, count, out);
}

static MUST_USE enum status decode_append_result(struct reader *in, struct raft_received *out)
{
    struct raft_append_entries_result *result = &out->message.append_entries_result;
    unsigned long long *const numbers[] = { &result->term, &result->rejected,
        &result->last_log_index };

    TRY(read_numbers(in, numbers, ARRAY_COUNT(numbers)));
    TRY(reader_u16_le(in, &result->features));
    TRY(reader_u16_le(in, &result->capacity));
    result->version = APPEND_RESULT_VERSION;
    return result->term > 0 ? STATUS_OK : STATUS_INVALID;
}

static MUST_USE enum status decode_vote(struct reader *in, struct raft_received *out)
{
    struct raft_request_vote *vote = &out->message.request_vote;
    unsigned long long *const numbers[] = { &vote->term, &vote->candidate_id, &vote->last_log_index,
        &vote->last_log_term };

    TRY(read_numbers(in, numbers, ARRAY_COUNT(numbers)));
    TRY(read_flag(in, &vote->disrupt_leader));
    TRY(read_flag(in, &vote->pre_vote));
    vote->version = VOTE_VERSION;
    /* Nobody asks for another's sake. */
    return vote->term > 0 && vote->candidate_id == out->envelope.from_id ? STATUS_OK
                                                                         : STATUS_INVALID;
}

static MUST_USE enum status decode_vote_result(struct reader *in, struct raft_received *out)
{
    struct raft_request_vote_result *result = &out->message.request_vote_result;
    unsigned long long *const numbers[] = { &result->term };

    TRY(read_numbers(in, numbers, ARRAY_COUNT(numbers)));
    TRY(read_flag(in, &result->vote_granted));
    TRY(read_flag(in, &result->pre_vote));
    TRY(reader_u16_le(in, &result->features));
    TRY(reader_u16_le(in, &result->capacity));
    result->version = VOTE_RESULT_VERSION;
    return STATUS_OK;
}

static MUST_USE enum status decode_install(struct reader *in, struct raft_received *out)
{
    struct raft_install_snapshot *install = &out->message.install_snapshot;
    unsigned long long *const numbers[] = { &install->term, &install->last_index,
        &install->last_term, &install->conf_index };

    TRY(read_numbers(in, numbers, ARRAY_COUNT(numbers)));
    TRY(reader_blob(in, RAFT_CONFIGURATION_BYTES, &out->configuration));
    TRY(reader_u32_le(in, &out->ticket.chain));
    TRY(reader_u64_le(in, &out->ticket.size_bytes));
    TRY(reader_u64_le(in, &out->ticket.state_hash));
    install->version = INSTALL_VERSION;
    if (install->term == 0 || install->last_index == 0 || install->last_term == 0 ||
        install->last_term > install->term || install->conf_index == 0 ||
        install->conf_index > install->last_index || out->ticket.size_bytes == 0)
        return STATUS_INVALID;
    return raft_check_configuration(out->configuration) == STATUS_OK ? STATUS_OK : STATUS_INVALID;
}

static MUST_USE enum status decode_timeout_now(struct reader *in, struct raft_received *out)
{
    struct raft_timeout_now *now = &out->message.timeout_now;
    unsigned long long *const numbers[] = { &now->term, &now->last_log_index, &now->last_log_term };

    TRY(read_numbers(in, numbers, ARRAY_COUNT(numbers)));
    now->version = TIMEOUT_NOW_VERSION;
    return now->term > 0 ? STATUS_OK : STATUS_INVALID;
}

static MUST_USE enum status decode_all(
    struct mem *mem, struct reader *in, struct raft_received *out)
{
    enum status status = STATUS_INVALID;
    uint8_t kind;

    TRY(decode_envelope(in, &out->envelope, &kind));
    out->message.server_id = out->envelope.from_id;
    out->message.type = (enum raft_message_type)kind;
    switch (kind) {
    case RAFT_APPEND_ENTRIES:
        status = decode_append(mem, in, out);
        break;
    case RAFT_APPEND_ENTRIES_RESULT:
        status = decode_append_result(in, out);
        break;
    case RAFT_REQUEST_VOTE:
        status = decode_vote(in, out);
        break;
    case RAFT_REQUEST_VOTE_RESULT:
        status = decode_vote_result(in, out);
        break;
    case RAFT_INSTALL_SNAPSHOT:
        status = decode_install(in, out);
        break;
    case RAFT_TIMEOUT_NOW:
        status = decode_timeout_now(in, out);
        break;
    default:
        break;
    }
    if (status != STATUS_OK)
        return STATUS_INVALID; /* an end that comes too early, too */
    return reader_left(in) == 0 ? STATUS_OK : STATUS_INVALID;
}

enum status raft_codec_decode(struct mem *mem, struct bytes bytes, struct raft_received **out)
{
    struct raft_received *received;

    if (bytes.size_bytes > RAFT_CODEC_BYTES_MAX || bytes.size_bytes < ENVELOPE_BYTES)
        return STATUS_INVALID;
    received = (struct raft_received *)mem_alloc(mem, sizeof(*received));
    received->owned = (uint8_t *)mem_alloc(mem, bytes.size_bytes);
    memcpy(received->owned, bytes.base, bytes.size_bytes);
    struct reader in = { bytes_make(received->owned, bytes.size_bytes) };
    enum status status = decode_all(mem, &in, received);
    if (status != STATUS_OK) {
        raft_codec_free(mem, received);
        return status;
    }
    *out = received;
    return STATUS_OK;
}

void raft_codec_free(struct mem *mem, struct raft_received *received)
{
    mem_free(mem, received->entries);
    mem_free(mem, received->owned);
    mem_free(mem, received);
}
