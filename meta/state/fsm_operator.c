/* Operators: who they are is kept in items (net/proto/operators.h). Who is revoked also stands in
 * the cluster's row, since every node has to know that (net/rpc/revoked.h). */
#include "meta/state/fsm_call.h"
#include "net/proto/operators.h"
#include "net/rpc/revoked.h"

#define REVOKED_DAYS 370u /* no certificate that the cluster makes lasts so long */

struct census {
    struct uuid but;
    uint64_t now_ms;
    uint32_t count, present_count;
    uint64_t idlest_key, idlest_ms;
};

static bool census_visit(void *context, uint64_t key, struct bytes item)
{
    struct census *census = (struct census *)context;
    struct operators_entry entry;

    if (operators_decode(&(struct reader){ item }, &entry) != STATUS_OK)
        return true;
    census->present_count +=
        !uuid_equal(entry.uuid, census->but) && operators_is_present(&entry, census->now_ms);
    if (census->count++ == 0 || entry.seen_ms < census->idlest_ms) {
        census->idlest_key = key;
        census->idlest_ms = entry.seen_ms;
    }
    return true;
}

static MUST_USE enum status census_take(struct fsm_call *call, struct uuid but, struct census *out)
{
    *out = (struct census){ .but = but, .now_ms = call->command->time_ms };
    return store_item_each(
        call->store, &(struct bill_keys){ STORE_KIND_OPERATOR, 0, UINT64_MAX }, census_visit, out);
}

/* One that is not there comes out new. */
static MUST_USE enum status get(
    struct fsm_call *call, struct uuid uuid, struct operators_entry *out, bool *is_new)
{
    struct reader in;
    enum status status = store_item_get(
        call->store, call->arena, STORE_KIND_OPERATOR, operators_key(uuid), &in.rest);

    *out = (struct operators_entry){ .uuid = uuid, .first_ms = call->command->time_ms };
    *is_new = status == STATUS_NOT_FOUND;
    if (status != STATUS_OK)
        return *is_new ? STATUS_OK : status;
    return operators_decode(&in, out) == STATUS_OK ? STATUS_OK : STATUS_CORRUPT;
}

static MUST_USE enum status put(
    struct fsm_call *call, const struct operators_entry *entry, bool is_new)
{
    uint8_t bytes[OPERATORS_ENTRY_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct census census = { .count = 0 };

    if (is_new)
        TRY(census_take(call, entry->uuid, &census));
    if (census.count >= OPERATORS_MAX)
        TRY(store_item_put(call->store, STORE_KIND_OPERATOR, census.idlest_key, BYTES_NONE));
    operators_encode(&out, entry);
    ASSERT(!out.failed);
    return store_item_put(
        call->store, STORE_KIND_OPERATOR, operators_key(entry->uuid), writer_slice(&out));
}

enum status fsm_operator_check(struct fsm_call *call, struct uuid uuid)
{
    struct operators_entry entry;
    bool is_new;

    TRY(get(call, uuid, &entry, &is_new));
    if (entry.revoked_ms == 0)
        return STATUS_OK;
    return fsm_call_refuse(call, STATUS_DENIED,
        "this operator's key was revoked: delete its directory, and log in again");
}

enum status fsm_operator_note(struct fsm_call *call, struct uuid uuid, struct bytes name)
{
    struct operators_entry entry;
    bool is_new;

    TRY(get(call, uuid, &entry, &is_new));
    entry.seen_ms = call->command->time_ms;
    if (name.size_bytes > 0)
        entry.name = bytes_make(name.base, u64_min(name.size_bytes, OPERATORS_NAME_BYTES_MAX));
    return put(call, &entry, is_new);
}

enum status fsm_operator_seen(struct fsm_call *call)
{
    struct reader in = { call->command->payload };
    struct uuid uuid;

    if (reader_copy(&in, uuid.bytes, sizeof(uuid.bytes)) != STATUS_OK)
        return fsm_call_refuse(call, STATUS_INVALID, "no operator is named");
    return fsm_operator_note(call, uuid, BYTES_NONE);
}

/* The list with one more at its end. Only if it is full do those go whose certificates have ended;
 * `out` fails if that makes no space. */
static void list_add(struct bytes list, struct uuid uuid, uint32_t today, struct writer *out)
{
    bool is_full = list.size_bytes + REVOKED_ENTRY_BYTES > out->size_bytes;
    struct reader in = { list };
    struct bytes other;
    uint32_t last_day;

    while (reader_bytes(&in, sizeof(struct uuid), &other) == STATUS_OK &&
           reader_u32_le(&in, &last_day) == STATUS_OK) {
        if (is_full && last_day < today)
            continue;
        writer_bytes(out, other);
        writer_u32_le(out, last_day);
    }
    writer_copy(out, uuid.bytes, sizeof(uuid.bytes));
    writer_u32_le(out, today + REVOKED_DAYS);
}

/* One that was never seen can be revoked, too. Of two at once, that of the last one is refused. */
enum status fsm_operator_revoke(struct fsm_call *call)
{
    struct reader in = { call->command->payload };
    uint8_t list[META_REVOKED_BYTES_MAX], may_be_last;
    struct writer out = writer_make(list, sizeof(list));
    struct operators_entry entry;
    struct census census;
    struct meta_row row;
    struct uuid uuid;
    bool is_new;

    if (reader_copy(&in, uuid.bytes, sizeof(uuid.bytes)) != STATUS_OK ||
        reader_u8(&in, &may_be_last) != STATUS_OK)
        return fsm_call_refuse(call, STATUS_INVALID, "no operator is named");
    enum status status = store_node(call->store, call->arena, uuid, &row);
    if (status == STATUS_OK)
        return fsm_call_refuse(
            call, STATUS_INVALID, "this is node %.*s: remove it instead", FSM_NAME(row.node.name));
    if (status != STATUS_NOT_FOUND)
        return status;
    TRY(get(call, uuid, &entry, &is_new));
    if (entry.revoked_ms != 0)
        return fsm_call_unchanged(call, NULL);
    TRY(census_take(call, uuid, &census));
    if (census.present_count == 0 && may_be_last != 1)
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "no other operator was here in 30 days: let one log in first, or say --yes");
    TRY(fsm_call_get(call, META_TABLE_CLUSTER, 1, &row));
    list_add(row.cluster.revoked, uuid, (uint32_t)(call->command->time_ms / REVOKED_DAY_MS), &out);
    if (out.failed)
        return fsm_call_refuse(call, STATUS_TOO_LARGE,
            "%u operators were revoked within %u days, the limit",
            META_REVOKED_BYTES_MAX / REVOKED_ENTRY_BYTES, REVOKED_DAYS);
    entry.revoked_ms = u64_max(call->command->time_ms, 1);
    TRY(put(call, &entry, is_new));
    row.cluster.revoked = writer_slice(&out);
    return store_put(call->store, &row);
}
