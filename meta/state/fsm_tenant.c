/* See fsm_tenant.h. An instance has one item with the operator's caps of deleted rows. Each entry
 * is the u64 hash of the row's table and name, and the cap as a u32. */
#include "meta/state/fsm_tenant.h"

#include "base/checksum.h"
#include "base/text.h"
#include "meta/state/audit.h"
#include "net/proto/access_rule.h"

#define ENTRY_BYTES 12u
#define ENTRIES_MAX 4096u

bool fsm_tenant_is_sender(const struct meta_command *command)
{
    if (command->row.table != META_TABLE_TOPIC && command->row.table != META_TABLE_GROUP)
        return false;
    /* A compute node creates a group at its first use, and names no user for that. */
    if (command->type == META_GROUP_CREATE && command->actor.size_bytes == 0)
        return uuid_is_zero(command->caller) && command->row.group.max_receive_tps == 0;
    return meta_actor_is_tenant(audit_user(command));
}

static bool applies(const struct fsm_call *call)
{
    return call->format >= FORMAT_TENANTS && fsm_tenant_is_sender(call->command);
}

/* ---- the check ------------------------------------------------------------------------------- */

/* The command lacks the client's address, which its sender has checked. So an allow rule counts
 * here whatever its networks are, and a deny rule only if it has none. */
static bool may_delete(const struct meta_user *user, struct bytes topic)
{
    const struct access_question question = {
        .actions = ACCESS_DELETE, .resource = ACCESS_TOPIC, .name = topic
    };
    struct bytes rest = user->rules;
    bool is_allowed = user->role == ACCESS_ROLE_OWNER;

    for (struct access_rule rule; access_rule_next(&rest, &rule);) {
        if (!rule.is_deny)
            rule.networks = BYTES_NONE;
        if ((rule.actions & ACCESS_DELETE) == 0 || !access_rule_matches(&rule, &question))
            continue;
        if (rule.is_deny)
            return false;
        is_allowed = true;
    }
    return is_allowed;
}

static MUST_USE enum status check(
    struct store *store, struct arena *arena, const struct meta_command *command, char *why)
{
    struct instance_id id = meta_row_instance(&command->row);
    struct bytes name = meta_row_name(&command->row);
    struct meta_row row, instance, user;
    const char *clause = NULL;

    TRY(store_find(store, arena, command->row.table, id.value, name, &row));
    TRY(store_get(store, arena, META_TABLE_INSTANCE, id.value, 0, &instance));
    const struct access_tenant_settings stored =
        access_tenant_settings_of(&row, &instance.instance, store_format(store));
    unsigned needs = access_tenant_needs(&stored, command, &clause);
    if (needs == 0)
        return STATUS_OK;
    if (needs == ACCESS_TENANT_NEEDS_DELETE) {
        if (store_format(store) >= FORMAT_ROLES && meta_actor_is_person(command->actor))
            return STATUS_OK;
        enum status status =
            store_find(store, arena, META_TABLE_USER, 0, audit_user(command), &user);

        if (status != STATUS_NOT_FOUND && (status != STATUS_OK || may_delete(&user.user, name)))
            return status;
    }
    ASSERT(clause != NULL);
    (void)text_format(why, META_TEXT_BYTES_MAX, "%s; nothing was changed", clause);
    return STATUS_DENIED;
}

enum status fsm_tenant_check(
    struct store *store, struct arena *arena, const struct meta_command *command, char *why)
{
    if (!fsm_tenant_is_sender(command))
        return STATUS_OK;
    enum status status = check(store, arena, command, why);
    /* The command's handler creates a missing row, or refuses. */
    return status == STATUS_NOT_FOUND ? STATUS_OK : status;
}

/* ---- the caps of deleted rows ---------------------------------------------------------------- */

struct deleted_caps {
    struct bytes entries;
    uint64_t hash;
    size_t position; /* of the row's entry, or the end */
    uint32_t tps;    /* 0: the row has no entry */
};

static MUST_USE enum status deleted_load(
    struct fsm_call *call, const struct meta_row *row, struct deleted_caps *out)
{
    struct deleted_caps caps = { .hash = checksum_xxh3_seeded(meta_row_name(row), row->table) };
    enum status status = store_item_get(call->store, call->arena, STORE_KIND_DELETED_CAPS,
        meta_row_instance(row).value, &caps.entries);

    if (status != STATUS_OK && status != STATUS_NOT_FOUND)
        return status;
    for (struct reader in = { caps.entries }; reader_left(&in) > 0; caps.position += ENTRY_BYTES) {
        uint64_t hash;
        uint32_t tps;

        if (reader_u64_le(&in, &hash) != STATUS_OK || reader_u32_le(&in, &tps) != STATUS_OK)
            return STATUS_CORRUPT;
        if (hash == caps.hash) {
            caps.tps = tps;
            break;
        }
    }
    *out = caps;
    return STATUS_OK;
}

/* Replaces the row's entry. A cap of 0 removes it. */
static MUST_USE enum status deleted_put(
    struct fsm_call *call, const struct meta_row *row, uint32_t tps)
{
    struct deleted_caps caps;

    TRY(deleted_load(call, row, &caps));
    if (caps.tps == tps)
        return STATUS_OK;
    if (caps.position >= (size_t)ENTRIES_MAX * ENTRY_BYTES)
        return fsm_call_refuse(call, STATUS_DENIED,
            "the instance keeps the operator's caps of %u deleted topics and groups, the limit, so "
            "only an operator may delete this one",
            ENTRIES_MAX);
    size_t size_bytes = caps.entries.size_bytes + ENTRY_BYTES;
    void *bytes = arena_alloc(call->arena, size_bytes);
    if (bytes == NULL)
        return STATUS_NO_MEMORY;
    struct writer out = writer_make(bytes, size_bytes);
    writer_bytes(&out, bytes_make(caps.entries.base, caps.position));
    if (caps.position < caps.entries.size_bytes)
        writer_bytes(&out, bytes_after(caps.entries, caps.position + ENTRY_BYTES));
    if (tps != 0) {
        writer_u64_le(&out, caps.hash);
        writer_u32_le(&out, tps);
    }
    ASSERT(!out.failed);
    return store_item_put(
        call->store, STORE_KIND_DELETED_CAPS, meta_row_instance(row).value, writer_slice(&out));
}

enum status fsm_tenant_remember_cap(struct fsm_call *call, const struct meta_row *row)
{
    return applies(call)
               ? deleted_put(call, row, access_tenant_operator_tps(access_tenant_cap_of(row)))
               : STATUS_OK;
}

enum status fsm_tenant_forget_cap(struct fsm_call *call, const struct meta_row *row)
{
    return call->format >= FORMAT_TENANTS ? deleted_put(call, row, 0) : STATUS_OK;
}

enum status fsm_tenant_forget_caps(struct fsm_call *call, struct instance_id instance)
{
    if (call->format < FORMAT_TENANTS)
        return STATUS_OK;
    return store_item_put(call->store, STORE_KIND_DELETED_CAPS, instance.value, BYTES_NONE);
}

/* ---- the caps of stored rows ----------------------------------------------------------------- */

void fsm_tenant_update_cap(
    const struct fsm_call *call, struct access_tenant_cap before, struct meta_row *row)
{
    if (applies(call))
        access_tenant_cap_put(row, access_tenant_cap_set(before, access_tenant_cap_of(row).tps));
}

enum status fsm_tenant_create_cap(struct fsm_call *call, struct meta_row *row)
{
    struct deleted_caps caps;

    if (!applies(call))
        return STATUS_OK;
    TRY(deleted_load(call, row, &caps));
    if (caps.tps != 0 && access_tenant_cap_of(row).tps > caps.tps)
        return fsm_call_refuse(call, STATUS_DENIED,
            "an operator has capped the deleted %s %.*s at %u TPS, and only an operator may raise "
            "that cap; nothing was created",
            meta_row_table_name(row->table), FSM_NAME(meta_row_name(row)), caps.tps);
    fsm_tenant_update_cap(call, (struct access_tenant_cap){ caps.tps, 0 }, row);
    return STATUS_OK;
}

bool fsm_tenant_repeats_cap(
    const struct fsm_call *call, const struct meta_row *stored, uint32_t wanted_tps)
{
    struct access_tenant_cap cap = access_tenant_cap_of(stored);

    return wanted_tps == cap.tps || (applies(call) && wanted_tps == 0 && cap.ceiling == 0);
}
