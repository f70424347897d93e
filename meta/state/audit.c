/* See audit.h. What it writes is part of the format (fsm.h). */
#include "meta/state/audit.h"

#include "base/text.h"
#include "net/proto/api_key.h"
#include "net/proto/enrol.h"

/* *out is all zero if there is no such row. */
static MUST_USE enum status get(struct store *store, struct arena *arena, enum meta_table table,
    uint64_t id, struct meta_row *out)
{
    memset(out, 0, sizeof(*out));
    enum status status = id == 0 ? STATUS_NOT_FOUND : store_get(store, arena, table, id, 0, out);

    return status == STATUS_NOT_FOUND ? STATUS_OK : status;
}

static MUST_USE enum status name_shard(
    struct store *store, struct arena *arena, struct shard_id id, struct events_record *record)
{
    struct meta_row shard, instance;
    char name[NAME_BYTES_MAX + 1];

    TRY(get(store, arena, META_TABLE_SHARD, id.value, &shard));
    TRY(get(store, arena, META_TABLE_INSTANCE, shard.shard.instance.value, &instance));
    record->instance = instance.instance.name;
    if (instance.table == META_TABLE_INSTANCE)
        (void)text_format(name, sizeof(name), "%.*s-s%u", (int)record->instance.size_bytes,
            (const char *)record->instance.base, shard.shard.number);
    else
        (void)text_format(name, sizeof(name), "%llu", (unsigned long long)id.value);
    record->subject = arena_copy(arena, bytes_from_text(name));
    return record->subject.base == NULL ? STATUS_NO_MEMORY : STATUS_OK;
}

static MUST_USE enum status name_node(struct store *store, struct arena *arena,
    const struct meta_node *node, struct events_record *record)
{
    struct meta_row stored;
    enum status status = store_node(store, arena, node->uuid, &stored);

    record->subject = status == STATUS_OK ? stored.node.name : node->name;
    return status == STATUS_NOT_FOUND ? STATUS_OK : status;
}

enum status audit_name(struct store *store, struct arena *arena, const struct meta_row *row,
    struct events_record *record)
{
    struct meta_row stored;

    if (row->table == META_TABLE_NODE)
        return name_node(store, arena, &row->node, record);
    if (row->table == META_TABLE_SHARD)
        return name_shard(store, arena, row->shard.id, record);
    if (row->table == META_TABLE_SEGMENT)
        return name_shard(store, arena, row->segment.id.shard, record);
    if (row->table == META_TABLE_INSTANCE) {
        TRY(get(store, arena, META_TABLE_INSTANCE, row->instance.id.value, &stored));
        record->subject = record->instance =
            row->instance.name.size_bytes > 0 ? row->instance.name : stored.instance.name;
        return STATUS_OK;
    }
    if (row->table == META_TABLE_TOPIC)
        record->subject = row->topic.name;
    else if (row->table == META_TABLE_GROUP)
        record->subject = row->group.name;
    else if (row->table == META_TABLE_USER)
        record->subject = row->user.access_key;
    TRY(get(store, arena, META_TABLE_INSTANCE, meta_row_instance(row).value, &stored));
    record->instance = stored.instance.name;
    return STATUS_OK;
}

/* By its id, as `token list` shows it. */
static MUST_USE enum status name_token(
    struct arena *arena, const struct meta_command *command, struct events_record *record)
{
    struct reader in = { command->payload };
    struct enrol_ticket ticket;
    uint64_t id = command->position;
    char text[17];

    if (command->type == META_TOKEN_CREATE) {
        if (enrol_ticket_decode(&in, &ticket) != STATUS_OK)
            return STATUS_OK;
        id = enrol_id(ticket.hash);
        record->from = ticket.role;
        record->to = ticket.uses;
    }
    (void)text_format(text, sizeof(text), "%016llx", (unsigned long long)id);
    record->subject = arena_copy(arena, bytes_from_text(text));
    return record->subject.base == NULL ? STATUS_NO_MEMORY : STATUS_OK;
}

/* By its id, as `operator list` shows it: a name may be that of several. */
static MUST_USE enum status name_operator(
    struct arena *arena, const struct meta_command *command, struct events_record *record)
{
    char text[TEXT_UUID_BYTES];

    if (command->payload.size_bytes < sizeof(struct uuid))
        return STATUS_OK;
    text_hex(command->payload.base, sizeof(struct uuid), false, text);
    record->subject = arena_copy(arena, bytes_from_text(text));
    return record->subject.base == NULL ? STATUS_NO_MEMORY : STATUS_OK;
}

static void name_api_key(const struct meta_command *command, struct events_record *record)
{
    struct reader in = { command->payload };
    struct api_key key = { .name = command->payload };

    if (command->type == META_API_KEY_CREATE && api_key_decode(&in, &key) != STATUS_OK)
        return;
    record->subject = api_key_is_name(key.name) ? key.name : BYTES_NONE;
    record->from = key.role;
    record->to = key.expires_ms;
}

struct bytes audit_user(const struct meta_command *command)
{
    if (command->actor.size_bytes > 0)
        return command->actor;
    if (command->type != META_TOPIC_ENSURE && command->type != META_GROUP_ENSURE &&
        command->type != META_TOPIC_AUTO_CREATE && command->type != META_TOPIC_DROP &&
        command->type != META_GROUP_DROP && command->type != META_INSTANCE_TUNE)
        return BYTES_NONE;
    if (command->type == META_TOPIC_AUTO_CREATE && command->position == 0)
        return BYTES_LITERAL("(anonymous)"); /* no access key has parentheses */
    return bytes_make(command->payload.base, u64_min(command->payload.size_bytes, NAME_BYTES_MAX));
}

uint64_t audit_ring_kind(enum events_ring ring)
{
    return ring == EVENTS_USERS ? STORE_KIND_EVENTS_USERS : STORE_KIND_EVENTS + (uint64_t)ring;
}

enum status audit_describe(struct store *store, struct arena *arena,
    const struct meta_command *command, struct events_record *out)
{
    struct meta_row shown = command->row;
    uint8_t bytes[EVENTS_DETAIL_BYTES_MAX];
    struct writer row = writer_make(bytes, sizeof(bytes));

    *out = (struct events_record){
        .type = (uint16_t)command->type, .caller = command->caller, .to = command->position
    };
    out->user = audit_user(command);
    if (meta_actor_is_tenant(command->actor)) /* its ring pushes out no record of an operator */
        out->caller = (struct uuid){ 0 };
    if (command->type == META_TOKEN_CREATE || command->type == META_TOKEN_REVOKE)
        return name_token(arena, command, out);
    if (command->type == META_OPERATOR_REVOKE)
        return name_operator(arena, command, out);
    if (command->type == META_API_KEY_CREATE || command->type == META_API_KEY_REVOKE)
        name_api_key(command, out);
    if (shown.table == (enum meta_table)0)
        return command->shard.value == 0 ? STATUS_OK
                                         : name_shard(store, arena, command->shard, out);
    meta_row_hide_secrets(&shown);
    meta_row_encode(&row, &shown);
    if (!row.failed)
        out->detail = arena_copy(arena, writer_slice(&row));
    TRY(audit_name(store, arena, &command->row, out));
    if (command->type == META_USERS_MOVE) { /* its subject is the instance that they leave */
        TRY(get(store, arena, META_TABLE_INSTANCE, command->position, &shown));
        out->subject = shown.instance.name;
    }
    return STATUS_OK;
}
