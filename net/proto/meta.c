/* Commands, answers and calls of the metadata service as bytes. Commands are also the entries of
 * meta's log. Layouts, little endian, in the order of the code. What format 1 has is written as
 * format 1 wrote it, so its logs and ours are the same; a command with something later in it has a
 * head with its format and its size:
 *
 *   command  1 u8, type u8, body
 *            2 u8, format u8, size u32 (of the rest), type u16, body
 *   body     flags u8 (1 roll, 2 row, 4 rules, 8 shards, 16 bill), time u64, request 16,
 *            owner 16 + u64, shard u64, epoch u64, position u64, desired 16, [roll],
 *            [rules (capacity.c)], [shards: blob of u64], [bill: blob], [row]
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

#define HEAD_FIRST  1
#define HEAD_SIZED  2
#define SIZED_BYTES 6 /* in front of what `size` counts */
#define FLAG_ROLL   1u
#define FLAG_ROW    2u
#define FLAG_RULES  4u
#define FLAG_SHARDS 8u
#define FLAG_BILL   16u
#define RULES_SINCE 7u
#define BATCH_SINCE 7u

static const struct {
    const char *name;
    uint32_t since;
} commands[] = {
#define META_COMMAND(number, NAME, name, since, ...) [number] = { #name, since },
#include "net/proto/meta_command.def"
#undef META_COMMAND
};

static void uuid_encode(struct writer *out, const struct uuid *uuid)
{
    writer_copy(out, uuid->bytes, sizeof(uuid->bytes));
}

static MUST_USE enum status uuid_decode(struct reader *in, struct uuid *out)
{
    return reader_copy(in, out->bytes, sizeof(out->bytes));
}

static void owner_encode(struct writer *out, const struct owner_id *owner)
{
    uuid_encode(out, &owner->node);
    writer_u64_le(out, owner->incarnation);
}

static MUST_USE enum status owner_decode(struct reader *in, struct owner_id *out)
{
    TRY(uuid_decode(in, &out->node));
    return reader_u64_le(in, &out->incarnation);
}

static MUST_USE enum status flag_decode(struct reader *in, bool *out)
{
    uint8_t value;

    TRY(reader_u8(in, &value));
    if (value > 1)
        return STATUS_INVALID;
    *out = value == 1;
    return STATUS_OK;
}

/* ---- commands -------------------------------------------------------------------------------- */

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
    if (command->bill.size_bytes > 0)
        since = u32_max(since, BILL_FORMAT);
    return command->row.table == (enum meta_table)0
               ? since
               : u32_max(since, meta_row_format(&command->row));
}

static bool roll_is_empty(const struct meta_roll *roll)
{
    return roll->segment.shard.value == 0;
}

static void roll_encode(struct writer *out, const struct meta_roll *roll)
{
    writer_u64_le(out, roll->segment.shard.value);
    writer_u64_le(out, roll->segment.epoch);
    writer_u32_le(out, roll->segment.seq);
    writer_u64_le(out, roll->epoch);
    writer_u64_le(out, roll->length);
    writer_u8(out, roll->open_next);
    writer_u8(out, roll->replica_count);
    for (unsigned i = 0; i < REPLICAS_MAX; i++)
        uuid_encode(out, &roll->replicas[i]);
}

static MUST_USE enum status roll_decode(struct reader *in, struct meta_roll *out)
{
    TRY(reader_u64_le(in, &out->segment.shard.value));
    TRY(reader_u64_le(in, &out->segment.epoch));
    TRY(reader_u32_le(in, &out->segment.seq));
    TRY(reader_u64_le(in, &out->epoch));
    TRY(reader_u64_le(in, &out->length));
    TRY(flag_decode(in, &out->open_next));
    TRY(reader_u8(in, &out->replica_count));
    if (out->replica_count > REPLICAS_MAX || roll_is_empty(out))
        return STATUS_INVALID;
    for (unsigned i = 0; i < REPLICAS_MAX; i++)
        TRY(uuid_decode(in, &out->replicas[i]));
    return STATUS_OK;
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

    writer_u8(out, (uint8_t)((has_roll ? FLAG_ROLL : 0) | (has_row ? FLAG_ROW : 0) |
                             (has_rules ? FLAG_RULES : 0) | (has_shards ? FLAG_SHARDS : 0) |
                             (command->bill.size_bytes > 0 ? FLAG_BILL : 0)));
    writer_u64_le(out, command->time_ms);
    writer_copy(out, command->request, sizeof(command->request));
    owner_encode(out, &command->owner);
    writer_u64_le(out, command->shard.value);
    writer_u64_le(out, command->epoch);
    writer_u64_le(out, command->position);
    uuid_encode(out, &command->desired);
    if (has_roll)
        roll_encode(out, &command->roll);
    if (has_rules)
        capacity_rules_encode(out, &command->rules);
    if (has_shards)
        writer_blob(out, command->shards);
    if (command->bill.size_bytes > 0)
        writer_blob(out, command->bill);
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
    if ((flags & ~(FLAG_ROLL | FLAG_ROW | FLAG_RULES | FLAG_SHARDS | FLAG_BILL)) != 0)
        return STATUS_VERSION;
    TRY(reader_u64_le(in, &out->time_ms));
    TRY(reader_copy(in, out->request, sizeof(out->request)));
    TRY(owner_decode(in, &out->owner));
    TRY(reader_u64_le(in, &out->shard.value));
    TRY(reader_u64_le(in, &out->epoch));
    TRY(reader_u64_le(in, &out->position));
    TRY(uuid_decode(in, &out->desired));
    if ((flags & FLAG_ROLL) != 0)
        TRY(roll_decode(in, &out->roll));
    if ((flags & FLAG_RULES) != 0)
        TRY(capacity_rules_decode(in, &out->rules));
    if ((flags & FLAG_SHARDS) != 0)
        TRY(shards_decode(in, &out->shards));
    if ((flags & FLAG_BILL) != 0)
        TRY(reader_blob(in, BILL_COMMAND_BYTES_MAX, &out->bill));
    if ((flags & FLAG_BILL) != 0 && out->bill.size_bytes == 0)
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

void meta_watch_request_encode(struct writer *out, const struct meta_watch_request *request)
{
    writer_u64_le(out, request->from_index);
    writer_u8(out, request->with_secrets);
    writer_u64_le(out, request->history);
}

enum status meta_watch_request_decode(struct reader *in, struct meta_watch_request *out)
{
    struct reader rest = *in;
    struct meta_watch_request request;

    TRY(reader_u64_le(&rest, &request.from_index));
    TRY(flag_decode(&rest, &request.with_secrets));
    TRY(reader_u64_le(&rest, &request.history));
    *out = request;
    *in = rest;
    return STATUS_OK;
}

void meta_watch_encode_begin(struct writer *out, const struct meta_watch *item)
{
    writer_u8(out, (uint8_t)item->kind);
    writer_u64_le(out, item->index);
    writer_u64_le(out, item->time_ms);
    writer_u64_le(out, item->history);
    writer_u32_le(out, item->row_count);
}

enum status meta_watch_decode(struct bytes in, struct meta_watch *out)
{
    struct reader rest = { in };
    struct meta_watch item;
    uint8_t kind;

    TRY(reader_u8(&rest, &kind));
    if (kind < META_WATCH_SNAPSHOT_BEGIN || kind > META_WATCH_TIME)
        return STATUS_INVALID;
    item.kind = (enum meta_watch_kind)kind;
    TRY(reader_u64_le(&rest, &item.index));
    TRY(reader_u64_le(&rest, &item.time_ms));
    TRY(reader_u64_le(&rest, &item.history));
    TRY(reader_u32_le(&rest, &item.row_count));
    if (item.row_count != 0 && item.kind != META_WATCH_ROWS)
        return STATUS_INVALID;
    TRY(rows_verify(rest, item.row_count));
    item.rows = rest;
    *out = item;
    return STATUS_OK;
}

/* ---- renew and status ------------------------------------------------------------------------ */

void meta_renew_encode(struct writer *out, const struct meta_renew *renew)
{
    owner_encode(out, &renew->node);
    writer_u64_le(out, renew->watch_index);
    writer_u8(out, renew->state);
    writer_u64_le(out, renew->rss_bytes);
    writer_u64_le(out, renew->tps);
    writer_u32_le(out, renew->cpu_in_thousand);
    writer_u64_le(out, renew->wall_ms);
    writer_u32_le(out, renew->format);
    writer_u64_le(out, renew->time_ms);
    writer_u64_le(out, renew->journal);
}

enum status meta_renew_decode(struct reader *in, struct meta_renew *out)
{
    struct reader rest = *in;
    struct meta_renew renew = { 0 };

    TRY(owner_decode(&rest, &renew.node));
    TRY(reader_u64_le(&rest, &renew.watch_index));
    TRY(reader_u8(&rest, &renew.state));
    if (renew.state > META_NODE_REMOVED)
        return STATUS_INVALID;
    TRY(reader_u64_le(&rest, &renew.rss_bytes));
    TRY(reader_u64_le(&rest, &renew.tps));
    TRY(reader_u32_le(&rest, &renew.cpu_in_thousand));
    TRY(reader_u64_le(&rest, &renew.wall_ms));
    if (reader_left(&rest) > 0)
        TRY(reader_u32_le(&rest, &renew.format));
    if (reader_left(&rest) > 0)
        TRY(reader_u64_le(&rest, &renew.time_ms));
    if (reader_left(&rest) > 0)
        TRY(reader_u64_le(&rest, &renew.journal));
    *out = renew;
    *in = rest;
    return STATUS_OK;
}

void meta_renew_result_encode(struct writer *out, const struct meta_renew_result *result)
{
    writer_u64_le(out, result->time_ms);
    writer_u64_le(out, result->index);
    writer_u8(out, result->is_known);
}

enum status meta_renew_result_decode(struct reader *in, struct meta_renew_result *out)
{
    struct reader rest = *in;
    struct meta_renew_result result;

    TRY(reader_u64_le(&rest, &result.time_ms));
    TRY(reader_u64_le(&rest, &result.index));
    TRY(flag_decode(&rest, &result.is_known));
    *out = result;
    *in = rest;
    return STATUS_OK;
}

void meta_status_encode(struct writer *out, const struct meta_status_result *result)
{
    uuid_encode(out, &result->cluster);
    writer_u32_le(out, result->node_id);
    writer_u32_le(out, result->leader_id);
    writer_u64_le(out, result->term);
    writer_u64_le(out, result->commit_index);
    writer_u64_le(out, result->applied_index);
    writer_u64_le(out, result->state_hash);
    writer_blob(out, result->leader_rpc);
    writer_u64_le(out, result->time_ms);
    writer_u64_le(out, (uint64_t)result->apart_ms);
}

enum status meta_status_decode(struct reader *in, struct meta_status_result *out)
{
    struct reader rest = *in;
    struct meta_status_result result = { 0 };
    uint64_t apart_ms = 0;

    TRY(uuid_decode(&rest, &result.cluster));
    TRY(reader_u32_le(&rest, &result.node_id));
    TRY(reader_u32_le(&rest, &result.leader_id));
    TRY(reader_u64_le(&rest, &result.term));
    TRY(reader_u64_le(&rest, &result.commit_index));
    TRY(reader_u64_le(&rest, &result.applied_index));
    TRY(reader_u64_le(&rest, &result.state_hash));
    TRY(reader_blob(&rest, NAME_BYTES_MAX, &result.leader_rpc));
    if (reader_left(&rest) > 0) {
        TRY(reader_u64_le(&rest, &result.time_ms));
        TRY(reader_u64_le(&rest, &apart_ms));
        result.apart_ms = (int64_t)apart_ms;
    }
    *out = result;
    *in = rest;
    return STATUS_OK;
}
