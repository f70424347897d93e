/* Users: an access key names one user of one instance in the whole cluster, because a client's
 * tenant comes from its credential alone. A command touches users of the instance that it names:
 * what another one has is not there. Secrets come inside the command: the leader draws them,
 * and from format 9 on it seals them. */
#include "meta/security/seal.h"
#include "meta/state/fsm_user.h"
#include "meta/state/rules/name_rule.h"

#define SECRET_BYTES_MIN 8u

bool fsm_user_is_too_short(const struct meta_user *user)
{
    return user->secret_key.size_bytes < SECRET_BYTES_MIN &&
           user->sealed.size_bytes < SECRET_BYTES_MIN + SEAL_OVERHEAD_BYTES;
}

static MUST_USE enum status find(struct fsm_call *call, struct meta_row *out)
{
    return store_find(
        call->store, call->arena, META_TABLE_USER, 0, call->command->row.user.access_key, out);
}

/* The first format looked at the key alone. */
enum status fsm_user_find(struct fsm_call *call, struct meta_row *out)
{
    const struct meta_row *asked = &call->command->row;
    enum status status = asked->table == META_TABLE_USER ? find(call, out) : STATUS_NOT_FOUND;

    if (status == STATUS_NOT_FOUND || (status == STATUS_OK && call->format >= 2 &&
                                          out->user.instance.value != asked->user.instance.value))
        return fsm_call_refuse(
            call, STATUS_NOT_FOUND, "no user of this instance has this access key");
    return status;
}

static enum status refuse_taken(struct fsm_call *call, struct instance_id holder)
{
    struct bytes key = call->command->row.user.access_key;
    char flag[FSM_FLAG_BYTES];

    if (holder.value != call->command->row.user.instance.value)
        return fsm_call_refuse(
            call, STATUS_EXISTS, "the access key is in use in this cluster: choose another one");
    TRY(fsm_call_flag(call, holder, flag));
    return fsm_call_refuse(call, STATUS_EXISTS,
        "the access key is in use; give it a new secret with: tidectl user rotate %.*s%s",
        FSM_NAME(key), flag);
}

/* The one time at which a secret is shown: to who has asked for a new one. */
static MUST_USE enum status put_with_secret(struct fsm_call *call, const struct meta_row *row)
{
    TRY(store_put(call->store, row));
    fsm_call_add(call, row);
    return STATUS_OK;
}

enum status fsm_user_create(struct fsm_call *call)
{
    struct meta_row row = call->command->row;
    struct meta_row before, instance;

    if (row.table != META_TABLE_USER)
        return fsm_call_refuse(call, STATUS_INVALID, "a user's settings are missing");
    const char *why = name_rule_access_key(row.user.access_key, call->format);
    if (why != NULL)
        return fsm_call_refuse(call, STATUS_INVALID, "%s", why);
    if (fsm_user_is_too_short(&row.user))
        return fsm_call_refuse(call, STATUS_INVALID, "a secret key has at least 8 characters");
    TRY(fsm_call_get(call, META_TABLE_INSTANCE, row.user.instance.value, &instance));
    enum status status = find(call, &before);
    if (status == STATUS_OK)
        return refuse_taken(call, before.user.instance);
    if (status != STATUS_NOT_FOUND)
        return status;
    TRY(fsm_acl_check(call, &row.user));
    TRY(fsm_call_one_more(call, "users", row.user.instance, FSM_USERS_MAX));
    TRY(store_count(call->store, BYTES_LITERAL("user"), 1, &row.user.id.value));
    row.user.enabled = true;
    row.user.created_ms = call->command->time_ms;
    return put_with_secret(call, &row);
}

enum status fsm_user_rotate(struct fsm_call *call)
{
    struct meta_row row;

    TRY(fsm_user_find(call, &row));
    if (fsm_user_is_too_short(&call->command->row.user))
        return fsm_call_refuse(call, STATUS_INVALID, "a secret key has at least 8 characters");
    const struct meta_user *asked = &call->command->row.user;
    uint64_t keep_ms = call->format >= FORMAT_ROLES ? call->command->position : 0;
    if (keep_ms > META_OLD_SECRET_MS_MAX)
        return fsm_call_refuse(call, STATUS_INVALID, "an old secret is kept for at most 90 days");
    if (keep_ms != 0 && !BUG(call, rotation_keeps_stale_secret) &&
        (asked->id.value != row.user.id.value || asked->rotated_ms != row.user.rotated_ms))
        return fsm_call_refuse(
            call, STATUS_CONFLICT, "another request has changed the user's secret in the meantime");
    TRY(fsm_user_mirror_note_change(call, &row.user));
    row.user.secret_key = asked->secret_key;
    row.user.old_secret_key = asked->old_secret_key;
    row.user.sealed = asked->sealed;
    row.user.old_until_ms = keep_ms == 0 ? 0 : call->command->time_ms + keep_ms;
    row.user.old_used_ms = 0;
    if (call->format >= FORMAT_MIRROR) /* it differs after each rotation, whatever the clock says */
        row.user.rotated_ms = u64_max(call->command->time_ms, row.user.rotated_ms + 1);
    return put_with_secret(call, &row);
}

enum status fsm_user_update(struct fsm_call *call)
{
    uint64_t changes = call->format >= FORMAT_ROLES ? call->command->position : 0;
    struct meta_row row;

    TRY(fsm_user_find(call, &row));
    const struct meta_user before = row.user;
    if (changes == 0)
        row.user.is_admin = call->command->row.user.is_admin;
    if ((changes & META_USER_SETS_ROLE) != 0)
        row.user.role = call->command->row.user.role;
    /* A time in the past ends it on every node, whatever that node's clock says. */
    if ((changes & META_USER_DROPS_OLD) != 0)
        row.user.old_until_ms = u64_min(row.user.old_until_ms, row.user.rotated_ms);
    if (row.user.is_admin == before.is_admin && row.user.role == before.role &&
        row.user.old_until_ms == before.old_until_ms) {
        meta_row_hide_secrets(&row);
        return fsm_call_unchanged(call, &row);
    }
    TRY(fsm_user_mirror_note_change(call, &before));
    return fsm_call_put(call, &row);
}

/* A note that predates the last rotation is about another secret. */
enum status fsm_old_secret_note(struct fsm_call *call)
{
    struct reader in = { call->command->payload };
    uint64_t id, used_ms;
    struct meta_row row;

    call->is_read = true;
    while (reader_u64_le(&in, &id) == STATUS_OK && reader_u64_le(&in, &used_ms) == STATUS_OK) {
        enum status status = store_get(call->store, call->arena, META_TABLE_USER, id, 0, &row);

        if (status == STATUS_NOT_FOUND)
            continue;
        TRY(status);
        used_ms = u64_min(used_ms, call->command->time_ms);
        if (row.user.old_until_ms == 0 || used_ms < row.user.rotated_ms ||
            used_ms <= row.user.old_used_ms)
            continue;
        row.user.old_used_ms = used_ms;
        TRY(store_put(call->store, &row));
    }
    return STATUS_OK;
}

enum status fsm_user_delete(struct fsm_call *call)
{
    struct meta_row row;

    TRY(fsm_user_find(call, &row));
    TRY(fsm_user_mirror_note_deletion(call, &row.user));
    row.deleted = true;
    TRY(fsm_call_one_less(call, "users", row.user.instance));
    return fsm_call_put(call, &row);
}
