/* Commands, answers and calls of the metadata service as bytes. Commands are also the entries of
 * meta's log. Layouts, little endian, in the order of the code. What format 1 has is written as
 * format 1 wrote it, so its logs and ours are the same; a command with something later in it has a
 * head with its format and its size:
 *
 *   command  1 u8, type u8, body
 *            2 u8, format u8, size u32 (of the rest), type u16, body
 *   body     flags u8 (1 roll, 2 row, 4 rules, 8 shards, 16 payload, 32 caller, 64 actor),
 *            time u64, request 16, owner 16 + u64, shard u64, epoch u64, position u64, desired 16,
 *            [roll], [rules (capacity.c)], [shards: blob of u64], [payload: blob], [caller 16],
 *            [actor: blob], [row]
 *   roll     shard u64, epoch u64, seq u32, caller's epoch u64, length u64, open_next u8, count u8,
 *            3 x 16
 *   answer   index u64, text blob, row_count u32, rows
 *   watch    kind u8, index u64, time u64, history u64, row_count u32, rows
 *
 * Calls that nodes make before they know the cluster's format (renew, status) may grow at their
 * end: who reads takes what is missing as 0 and leaves what it does not know. */
#include "net/proto/meta_rpc.h"

#include "base/assert.h"
#include "net/proto/bill.h"
#include "net/proto/events.h"
#include "net/proto/fields.h"
#include "net/proto/meta_scope.h"

#define HEAD_FIRST  1
#define HEAD_SIZED  2
#define SIZED_BYTES 6 /* in front of what `size` counts */
#define FLAG_ROLL   1u
#define FLAG_ROW    2u
#define FLAG_RULES  4u
#define FLAG_SHARDS 8u
#define FLAG_PAYLOAD 16u
#define FLAG_CALLER  32u
#define FLAG_ACTOR   64u
#define FLAGS_KNOWN  127u
#define RULES_SINCE 7u
#define BATCH_SINCE 7u

static_assert(BILL_COMMAND_BYTES_MAX <= META_PAYLOAD_BYTES_MAX, "the bill travels as a payload");

static const struct {
    const char *name;
    uint32_t since;
} commands[] = {
#define META_COMMAND(number, NAME, name, since, ...) [number] = { #name, since },
#include "net/proto/meta_command.def"
#undef META_COMMAND
};

/* ---- commands -------------------------------------------------------------------------------- */

static const struct fields_entry body_fields[] = {
    FIXED_FIELD(meta_command, time_ms, 8),
    FIXED_FIELD(meta_command, request, 16),
    FIXED_FIELD(meta_command, owner.node, 16),
    FIXED_FIELD(meta_command, owner.incarnation, 8),
    FIXED_FIELD(meta_command, shard, 8),
    FIXED_FIELD(meta_command, epoch, 8),
    FIXED_FIELD(meta_command, position, 8),
    FIXED_FIELD(meta_command, desired, 16),
};

static const struct fields_entry roll_fields[] = {
    FIXED_FIELD(meta_roll, segment.shard, 8),
    FIXED_FIELD(meta_roll, segment.epoch, 8),
    FIXED_FIELD(meta_roll, segment.seq, 4),
    FIXED_FIELD(meta_roll, epoch, 8),
    FIXED_FIELD(meta_roll, length, 8),
    FLAG_FIELD(meta_roll, open_next),
    FIXED_FIELD(meta_roll, replica_count, 1),
    FIXED_FIELD(meta_roll, replicas, 48),
};
static_assert(REPLICAS_MAX == 3, "16 bytes each");

static bool is_known(enum meta_command_type type)
{
    return (unsigned)type < ARRAY_COUNT(commands) && commands[type].name != NULL;
}

const char *meta_command_name(enum meta_command_type type)
{
    return is_known(type) ? commands[type].name : "unknown";
}

uint32_t meta_command_format(const struct meta_command *command)
{
    ASSERT(is_known(command->type));
    uint32_t since = commands[command->type].since;

    if (command->rules.unit_bytes != 0)
        since = u32_max(since, RULES_SINCE);
    if (command->shards.size_bytes > 0)
        since = u32_max(since, BATCH_SINCE);
    if (command->payload.size_bytes > 0)
        since = u32_max(since, BILL_FORMAT);
    if (!uuid_is_zero(command->caller))
        since = u32_max(since, EVENTS_FORMAT);
    if (command->actor.size_bytes > 0)
        since = u32_max(since, FORMAT_CONSOLE);
    if (command->type == META_INSTANCE_UPDATE &&
        (command->position & (META_SETS_ROUTE | META_SETS_SHARDS)) != 0)
        since = u32_max(since, FORMAT_GROWTH);
    if ((command->type == META_USER_UPDATE || command->type == META_USER_ROTATE) &&
        command->position != 0)
        since = u32_max(since, FORMAT_ROLES);
    if (command->type == META_CLUSTER_FINALIZE && command->row.table == META_TABLE_CLUSTER)
        since = u32_max(since, command->row.cluster.format);
    return command->row.table == (enum meta_table)0
               ? since
               : u32_max(since, meta_row_format(&command->row));
}

static bool roll_is_empty(const struct meta_roll *roll)
{
    return roll->segment.shard.value == 0;
}

static MUST_USE enum status roll_decode(struct reader *in, struct meta_roll *out)
{
    TRY(fields_decode(in, FIELDS(roll_fields), out));
    return out->replica_count > REPLICAS_MAX || roll_is_empty(out) ? STATUS_INVALID : STATUS_OK;
}

static MUST_USE enum status shards_decode(struct reader *in, struct bytes *out)
{
    TRY(reader_blob(in, META_BATCH_SHARDS_MAX * sizeof(uint64_t), out));
    return out->size_bytes > 0 && out->size_bytes % sizeof(uint64_t) == 0 ? STATUS_OK
                                                                          : STATUS_INVALID;
}

static void body_encode(struct writer *out, const struct meta_command *command)
{
    bool has_roll = !roll_is_empty(&command->roll);
    bool has_row = command->row.table != (enum meta_table)0;
    bool has_rules = command->rules.unit_bytes != 0;
    bool has_shards = command->shards.size_bytes > 0;
    bool has_caller = !uuid_is_zero(command->caller);
    bool has_actor = command->actor.size_bytes > 0;

    writer_u8(out, (uint8_t)((has_roll ? FLAG_ROLL : 0) | (has_row ? FLAG_ROW : 0) |
                             (has_rules ? FLAG_RULES : 0) | (has_shards ? FLAG_SHARDS : 0) |
                             (command->payload.size_bytes > 0 ? FLAG_PAYLOAD : 0) |
                             (has_caller ? FLAG_CALLER : 0) | (has_actor ? FLAG_ACTOR : 0)));
    fields_encode(out, FIELDS(body_fields), command);
    if (has_roll)
        fields_encode(out, FIELDS(roll_fields), &command->roll);
    if (has_rules)
        capacity_rules_encode(out, &command->rules);
    if (has_shards)
        writer_blob(out, command->shards);
    if (command->payload.size_bytes > 0)
        writer_blob(out, command->payload);
    if (has_caller)
        writer_copy(out, command->caller.bytes, sizeof(command->caller.bytes));
    if (has_actor)
        writer_blob(out, command->actor);
    if (has_row)
        meta_row_encode(out, &command->row);
}

void meta_command_encode(struct writer *out, const struct meta_command *command)
{
    uint32_t format = meta_command_format(command);
    size_t at = out->used_bytes;

    if (format == FORMAT_FIRST) {
        writer_u8(out, HEAD_FIRST);
        writer_u8(out, (uint8_t)command->type);
        body_encode(out, command);
        return;
    }
    writer_u8(out, HEAD_SIZED);
    writer_u8(out, (uint8_t)format);
    writer_u32_le(out, 0);
    writer_u16_le(out, (uint16_t)command->type);
    body_encode(out, command);
    writer_patch_u32_le(out, at + 2, (uint32_t)(out->used_bytes - at - SIZED_BYTES));
}

static MUST_USE enum status body_decode(struct reader *in, struct meta_command *out)
{
    uint8_t flags;

    TRY(reader_u8(in, &flags));
    if ((flags & ~FLAGS_KNOWN) != 0)
        return STATUS_VERSION;
    TRY(fields_decode(in, FIELDS(body_fields), out));
    if ((flags & FLAG_ROLL) != 0)
        TRY(roll_decode(in, &out->roll));
    if ((flags & FLAG_RULES) != 0)
        TRY(capacity_rules_decode(in, &out->rules));
    if ((flags & FLAG_SHARDS) != 0)
        TRY(shards_decode(in, &out->shards));
    if ((flags & FLAG_PAYLOAD) != 0)
        TRY(reader_blob(in, META_PAYLOAD_BYTES_MAX, &out->payload));
    if ((flags & FLAG_PAYLOAD) != 0 && out->payload.size_bytes == 0)
        return STATUS_INVALID;
    if ((flags & FLAG_CALLER) != 0)
        TRY(reader_copy(in, out->caller.bytes, sizeof(out->caller.bytes)));
    if ((flags & FLAG_CALLER) != 0 && uuid_is_zero(out->caller))
        return STATUS_INVALID;
    if ((flags & FLAG_ACTOR) != 0)
        TRY(reader_blob(in, NAME_BYTES_MAX, &out->actor));
    if ((flags & FLAG_ACTOR) != 0 && out->actor.size_bytes == 0)
        return STATUS_INVALID;
    return (flags & FLAG_ROW) != 0 ? meta_row_decode(in, &out->row) : STATUS_OK;
}

/* The head with a size: a reader that does not know the format still knows where it ends. */
static MUST_USE enum status sized_decode(struct reader *in, struct meta_command *out)
{
    struct reader rest;
    uint32_t size_bytes;
    uint16_t type;
    uint8_t format;

    TRY(reader_u8(in, &format));
    TRY(reader_u32_le(in, &size_bytes));
    TRY(reader_bytes(in, size_bytes, &rest.rest));
    if (format > FORMAT_LAST)
        return STATUS_VERSION;
    TRY(reader_u16_le(&rest, &type));
    out->type = (enum meta_command_type)type;
    if (!is_known(out->type))
        return STATUS_VERSION;
    TRY(body_decode(&rest, out));
    /* One content has one form: voters compare their states by bytes. */
    return reader_left(&rest) == 0 && meta_command_format(out) == format ? STATUS_OK
                                                                         : STATUS_INVALID;
}

enum status meta_command_decode(struct reader *in, struct meta_command *out)
{
    struct reader rest = *in;
    struct meta_command command;
    uint8_t head, type;

    memset(&command, 0, sizeof(command));
    TRY(reader_u8(&rest, &head));
    if (head == HEAD_SIZED) {
        TRY(sized_decode(&rest, &command));
    } else if (head == HEAD_FIRST) {
        TRY(reader_u8(&rest, &type));
        command.type = (enum meta_command_type)type;
        if (!is_known(command.type))
            return STATUS_VERSION;
        TRY(body_decode(&rest, &command));
        if (meta_command_format(&command) != FORMAT_FIRST)
            return STATUS_INVALID;
    } else {
        return STATUS_VERSION;
    }
    *out = command;
    *in = rest;
    return STATUS_OK;
}

/* ---- answers and watch ----------------------------------------------------------------------- */

/* All rows are there, each is well formed, and nothing is behind them. */
static MUST_USE enum status rows_verify(struct reader rows, uint32_t row_count)
{
    for (uint32_t i = 0; i < row_count; i++) {
        struct meta_row row;

        TRY(meta_row_decode(&rows, &row));
    }
    return reader_left(&rows) == 0 ? STATUS_OK : STATUS_INVALID;
}

void meta_answer_encode_begin(
    struct writer *out, uint64_t index, struct bytes text, uint32_t row_count)
{
    ASSERT(row_count <= META_ANSWER_ROWS_MAX);
    writer_u64_le(out, index);
    writer_blob(out, text);
    writer_u32_le(out, row_count);
}

enum status meta_answer_decode(struct bytes in, struct meta_answer *out)
{
    struct reader rest = { in };
    struct meta_answer answer;

    TRY(reader_u64_le(&rest, &answer.index));
    TRY(reader_blob(&rest, META_TEXT_BYTES_MAX, &answer.text));
    TRY(reader_u32_le(&rest, &answer.row_count));
    if (answer.row_count > META_ANSWER_ROWS_MAX)
        return STATUS_INVALID;
    TRY(rows_verify(rest, answer.row_count));
    answer.rows = rest;
    *out = answer;
    return STATUS_OK;
}

static const struct fields_entry watch_request_fields[] = {
    FIXED_FIELD(meta_watch_request, from_index, 8),
    FLAG_FIELD(meta_watch_request, with_secrets),
    FIXED_FIELD(meta_watch_request, history, 8),
};

void meta_watch_request_encode(struct writer *out, const struct meta_watch_request *request)
{
    fields_encode(out, FIELDS(watch_request_fields), request);
}

enum status meta_watch_request_decode(struct reader *in, struct meta_watch_request *out)
{
    struct meta_watch_request request = { 0 };

    TRY(fields_decode(in, FIELDS(watch_request_fields), &request));
    *out = request;
    return STATUS_OK;
}

void meta_scope_encode(struct writer *out, const struct meta_scope *scope)
{
    if (scope->kind == META_SCOPE_ALL)
        return;
    writer_u8(out, (uint8_t)scope->kind);
    writer_blob(out, scope->name);
}

enum status meta_scope_decode(struct bytes rest, struct meta_scope *out)
{
    struct reader in = { rest };
    struct bytes name = BYTES_NONE;
    uint8_t kind = META_SCOPE_ALL;

    if (rest.size_bytes > 0 && (reader_u8(&in, &kind) != STATUS_OK ||
                                   (kind != META_SCOPE_INSTANCE && kind != META_SCOPE_USER) ||
                                   reader_blob(&in, NAME_BYTES_MAX, &name) != STATUS_OK ||
                                   name.size_bytes == 0 || reader_left(&in) != 0))
        return STATUS_INVALID;
    *out = (struct meta_scope){ (enum meta_scope_kind)kind, name };
    return STATUS_OK;
}

static const struct fields_entry watch_fields[] = {
    FIXED_FIELD(meta_watch, kind, 1),
    FIXED_FIELD(meta_watch, index, 8),
    FIXED_FIELD(meta_watch, time_ms, 8),
    FIXED_FIELD(meta_watch, history, 8),
    FIXED_FIELD(meta_watch, row_count, 4),
};

void meta_watch_encode_begin(struct writer *out, const struct meta_watch *item)
{
    fields_encode(out, FIELDS(watch_fields), item);
}

enum status meta_watch_decode(struct bytes in, struct meta_watch *out)
{
    struct reader rest = { in };
    struct meta_watch item;

    TRY(fields_decode(&rest, FIELDS(watch_fields), &item));
    if (item.kind < META_WATCH_SNAPSHOT_BEGIN || item.kind > META_WATCH_TIME)
        return STATUS_INVALID;
    if (item.row_count != 0 && item.kind != META_WATCH_ROWS)
        return STATUS_INVALID;
    TRY(rows_verify(rest, item.row_count));
    item.rows = rest;
    *out = item;
    return STATUS_OK;
}

/* ---- renew and status ------------------------------------------------------------------------ */

static const struct fields_entry renew_fields[] = {
    FIXED_FIELD(meta_renew, node.node, 16),
    FIXED_FIELD(meta_renew, node.incarnation, 8),
    FIXED_FIELD(meta_renew, watch_index, 8),
    FIXED_FIELD(meta_renew, state, 1),
    FIXED_FIELD(meta_renew, rss_bytes, 8),
    FIXED_FIELD(meta_renew, tps, 8),
    FIXED_FIELD(meta_renew, cpu_in_thousand, 4),
    FIXED_FIELD(meta_renew, wall_ms, 8),
    LATER_FIELDS,
    FIXED_FIELD(meta_renew, format, 4),
    LATER_FIELDS,
    FIXED_FIELD(meta_renew, time_ms, 8),
    LATER_FIELDS,
    FIXED_FIELD(meta_renew, journal, 8),
    LATER_FIELDS,
    FLAG_FIELD(meta_renew, is_copy),
    FLAG_FIELD(meta_renew, links.is_known),
    FLAG_FIELD(meta_renew, links.is_stalled),
    FIXED_FIELD(meta_renew, links.storage_count, 2),
    FIXED_FIELD(meta_renew, links.storage_cut_count, 2),
    FIXED_FIELD(meta_renew, links.peer_cut_count, 2),
    FIXED_FIELD(meta_renew, links.cut_peer_ids, sizeof(uint32_t) * META_LINKS_PEERS_MAX),
    LATER_FIELDS,
    FLAG_FIELD(meta_renew, has_uses),
    FIXED_FIELD(meta_renew, uses, sizeof(struct pool_uses)),
};
#define RENEW_USES_FIELDS 3u /* the last ones */

void meta_renew_encode(struct writer *out, const struct meta_renew *renew)
{
    size_t count = ARRAY_COUNT(renew_fields) - (renew->has_uses ? 0 : RENEW_USES_FIELDS);

    fields_encode(out, renew_fields, count, renew);
}

enum status meta_renew_decode(struct reader *in, struct meta_renew *out)
{
    struct meta_renew renew = { 0 };

    TRY(fields_decode(in, FIELDS(renew_fields), &renew));
    if (renew.state > META_NODE_REMOVED)
        return STATUS_INVALID;
    *out = renew;
    return STATUS_OK;
}

static const struct fields_entry renew_result_fields[] = {
    FIXED_FIELD(meta_renew_result, time_ms, 8),
    FIXED_FIELD(meta_renew_result, index, 8),
    FLAG_FIELD(meta_renew_result, is_known),
    LATER_FIELDS,
    FLAG_FIELD(meta_renew_result, is_excluded),
};

void meta_renew_result_encode(struct writer *out, const struct meta_renew_result *result)
{
    fields_encode(out, FIELDS(renew_result_fields), result);
}

enum status meta_renew_result_decode(struct reader *in, struct meta_renew_result *out)
{
    struct meta_renew_result result = { 0 };

    TRY(fields_decode(in, FIELDS(renew_result_fields), &result));
    *out = result;
    return STATUS_OK;
}

static const struct fields_entry status_fields[] = {
    FIXED_FIELD(meta_status_result, cluster, 16),
    FIXED_FIELD(meta_status_result, node_id, 4),
    FIXED_FIELD(meta_status_result, leader_id, 4),
    FIXED_FIELD(meta_status_result, term, 8),
    FIXED_FIELD(meta_status_result, commit_index, 8),
    FIXED_FIELD(meta_status_result, applied_index, 8),
    FIXED_FIELD(meta_status_result, state_hash, 8),
    BLOB_FIELD(meta_status_result, leader_rpc, NAME_BYTES_MAX),
    LATER_FIELDS,
    FIXED_FIELD(meta_status_result, time_ms, 8),
    FIXED_FIELD(meta_status_result, apart_ms, 8),
};

void meta_status_encode(struct writer *out, const struct meta_status_result *result)
{
    fields_encode(out, FIELDS(status_fields), result);
}

enum status meta_status_decode(struct reader *in, struct meta_status_result *out)
{
    struct meta_status_result result = { 0 };

    TRY(fields_decode(in, FIELDS(status_fields), &result));
    *out = result;
    return STATUS_OK;
}
