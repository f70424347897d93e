/* See raft_codec.h. */
#include "meta/raft/raft_codec.h"

#include "base/assert.h"
#include "base/text.h"
#include "meta/raft/raft_check.h"
#include "net/proto/fields.h"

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

static const struct fields_entry envelope_fields[] = {
    FIXED_FIELD(raft_envelope, from_id, 8),
    FIXED_FIELD(raft_envelope, from_disk, 16),
    FIXED_FIELD(raft_envelope, incarnation, 8),
    FIXED_FIELD(raft_envelope, sequence, 8),
    FIXED_FIELD(raft_envelope, to_id, 8),
    FIXED_FIELD(raft_envelope, to_disk, 16),
};

static const struct fields_entry append_fields[] = {
    FIXED_FIELD(raft_append_entries, term, 8),
    FIXED_FIELD(raft_append_entries, prev_log_index, 8),
    FIXED_FIELD(raft_append_entries, prev_log_term, 8),
    FIXED_FIELD(raft_append_entries, leader_commit, 8),
};

static const struct fields_entry append_result_fields[] = {
    FIXED_FIELD(raft_append_entries_result, term, 8),
    FIXED_FIELD(raft_append_entries_result, rejected, 8),
    FIXED_FIELD(raft_append_entries_result, last_log_index, 8),
    FIXED_FIELD(raft_append_entries_result, features, 2),
    FIXED_FIELD(raft_append_entries_result, capacity, 2),
};

static const struct fields_entry vote_fields[] = {
    FIXED_FIELD(raft_request_vote, term, 8),
    FIXED_FIELD(raft_request_vote, candidate_id, 8),
    FIXED_FIELD(raft_request_vote, last_log_index, 8),
    FIXED_FIELD(raft_request_vote, last_log_term, 8),
    FLAG_FIELD(raft_request_vote, disrupt_leader),
    FLAG_FIELD(raft_request_vote, pre_vote),
};

static const struct fields_entry vote_result_fields[] = {
    FIXED_FIELD(raft_request_vote_result, term, 8),
    FLAG_FIELD(raft_request_vote_result, vote_granted),
    FLAG_FIELD(raft_request_vote_result, pre_vote),
    FIXED_FIELD(raft_request_vote_result, features, 2),
    FIXED_FIELD(raft_request_vote_result, capacity, 2),
};

static const struct fields_entry install_fields[] = {
    FIXED_FIELD(raft_install_snapshot, term, 8),
    FIXED_FIELD(raft_install_snapshot, last_index, 8),
    FIXED_FIELD(raft_install_snapshot, last_term, 8),
    FIXED_FIELD(raft_install_snapshot, conf_index, 8),
};

static const struct fields_entry ticket_fields[] = {
    FIXED_FIELD(raft_ticket, chain, 4),
    FIXED_FIELD(raft_ticket, size_bytes, 8),
    FIXED_FIELD(raft_ticket, state_hash, 8),
};

static const struct fields_entry timeout_now_fields[] = {
    FIXED_FIELD(raft_timeout_now, term, 8),
    FIXED_FIELD(raft_timeout_now, last_log_index, 8),
    FIXED_FIELD(raft_timeout_now, last_log_term, 8),
};

/* ---- out ------------------------------------------------------------------------------------- */

static void encode_append(
    struct writer *out, const struct raft_append_entries *append, const struct raft_log *log)
{
    fields_encode(out, FIELDS(append_fields), append);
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

void raft_codec_encode(struct writer *out, const struct raft_envelope *envelope,
    const struct raft_message *message, const struct raft_log *log,
    const struct raft_record_snapshot *snapshot, const struct raft_ticket *ticket)
{
    writer_u8(out, VERSION);
    writer_u8(out, (uint8_t)message->type);
    fields_encode(out, FIELDS(envelope_fields), envelope);
    switch (message->type) {
    case RAFT_APPEND_ENTRIES:
        encode_append(out, &message->append_entries, log);
        return;
    case RAFT_APPEND_ENTRIES_RESULT:
        fields_encode(out, FIELDS(append_result_fields), &message->append_entries_result);
        return;
    case RAFT_REQUEST_VOTE:
        fields_encode(out, FIELDS(vote_fields), &message->request_vote);
        return;
    case RAFT_REQUEST_VOTE_RESULT:
        fields_encode(out, FIELDS(vote_result_fields), &message->request_vote_result);
        return;
    case RAFT_INSTALL_SNAPSHOT:
        /* Of the copy that there is, which may be newer than what the core has named. */
        fields_encode(out, FIELDS(install_fields),
            &(struct raft_install_snapshot){ .term = message->install_snapshot.term,
                .last_index = snapshot->index,
                .last_term = snapshot->term,
                .conf_index = snapshot->configuration_index });
        writer_blob(out, snapshot->configuration);
        fields_encode(out, FIELDS(ticket_fields), ticket);
        return;
    case RAFT_TIMEOUT_NOW:
        fields_encode(out, FIELDS(timeout_now_fields), &message->timeout_now);
        return;
    }
    ASSERT(false && "a message of no kind");
}

/* ---- in -------------------------------------------------------------------------------------- */

static MUST_USE enum status decode_envelope(
    struct reader *in, struct raft_envelope *out, uint8_t *kind)
{
    uint8_t version;

    TRY(reader_u8(in, &version));
    if (version != VERSION)
        return STATUS_VERSION;
    TRY(reader_u8(in, kind));
    TRY(fields_decode(in, FIELDS(envelope_fields), out));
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
    uint32_t count;

    TRY(fields_decode(in, FIELDS(append_fields), append));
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

    TRY(fields_decode(in, FIELDS(append_result_fields), result));
    result->version = APPEND_RESULT_VERSION;
    return result->term > 0 ? STATUS_OK : STATUS_INVALID;
}

static MUST_USE enum status decode_vote(struct reader *in, struct raft_received *out)
{
    struct raft_request_vote *vote = &out->message.request_vote;

    TRY(fields_decode(in, FIELDS(vote_fields), vote));
    vote->version = VOTE_VERSION;
    /* Nobody asks for another's sake. */
    return vote->term > 0 && vote->candidate_id == out->envelope.from_id ? STATUS_OK
                                                                         : STATUS_INVALID;
}

static MUST_USE enum status decode_vote_result(struct reader *in, struct raft_received *out)
{
    struct raft_request_vote_result *result = &out->message.request_vote_result;

    TRY(fields_decode(in, FIELDS(vote_result_fields), result));
    result->version = VOTE_RESULT_VERSION;
    return STATUS_OK;
}

static MUST_USE enum status decode_install(struct reader *in, struct raft_received *out)
{
    struct raft_install_snapshot *install = &out->message.install_snapshot;

    TRY(fields_decode(in, FIELDS(install_fields), install));
    TRY(reader_blob(in, RAFT_CONFIGURATION_BYTES, &out->configuration));
    TRY(fields_decode(in, FIELDS(ticket_fields), &out->ticket));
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

    TRY(fields_decode(in, FIELDS(timeout_now_fields), now));
    now->version = TIMEOUT_NOW_VERSION;
    return now->term > 0 ? STATUS_OK : STATUS_INVALID;
}

static MUST_USE enum status decode_message(
    struct mem *mem, struct reader *in, uint8_t kind, struct raft_received *out)
{
    switch (kind) {
    case RAFT_APPEND_ENTRIES:
        return decode_append(mem, in, out);
    case RAFT_APPEND_ENTRIES_RESULT:
        return decode_append_result(in, out);
    case RAFT_REQUEST_VOTE:
        return decode_vote(in, out);
    case RAFT_REQUEST_VOTE_RESULT:
        return decode_vote_result(in, out);
    case RAFT_INSTALL_SNAPSHOT:
        return decode_install(in, out);
    case RAFT_TIMEOUT_NOW:
        return decode_timeout_now(in, out);
    default:
        return STATUS_INVALID;
    }
}

static MUST_USE enum status decode_all(
    struct mem *mem, struct reader *in, struct raft_received *out)
{
    uint8_t kind;

    TRY(decode_envelope(in, &out->envelope, &kind));
    out->message.server_id = out->envelope.from_id;
    out->message.type = (enum raft_message_type)kind;
    TRY(decode_message(mem, in, kind, out));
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

void raft_codec_introduction_encode(
    struct writer *out, const struct raft_envelope *envelope, const char *address)
{
    writer_u8(out, VERSION);
    writer_u8(out, 0);
    fields_encode(out, FIELDS(envelope_fields), envelope);
    writer_blob(out, bytes_from_text(address));
}

enum status raft_codec_introduction_decode(
    struct bytes bytes, struct raft_envelope *envelope, struct raft_voter *sender)
{
    struct reader in = { bytes };
    struct env_address parsed;
    struct bytes address;
    uint8_t kind;

    TRY(decode_envelope(&in, envelope, &kind));
    TRY(reader_blob(&in, RAFT_VOTERS_ADDRESS_BYTES - 1, &address));
    TRY(text_parse_address(address, parsed.host, sizeof(parsed.host), &parsed.port));
    if (kind != 0 || reader_left(&in) != 0 || uuid_is_zero(envelope->from_disk))
        return STATUS_INVALID;
    *sender = (struct raft_voter){ .id = envelope->from_id, .disk = envelope->from_disk };
    return text_copy(sender->address, sizeof(sender->address), address) ? STATUS_OK
                                                                        : STATUS_INVALID;
}

void raft_codec_free(struct mem *mem, struct raft_received *received)
{
    mem_free(mem, received->entries);
    mem_free(mem, received->owned);
    mem_free(mem, received);
}
