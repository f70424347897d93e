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
    TRY(fsm_user_mirror_note_change(call, &row.user));
    row.user.secret_key = call->command->row.user.secret_key;
    row.user.sealed = call->command->row.user.sealed;
    if (call->format >= FORMAT_MIRROR) /* it differs after each rotation, whatever the clock says */
        row.user.rotated_ms = u64_max(call->command->time_ms, row.user.rotated_ms + 1);
    return put_with_secret(call, &row);
}

enum status fsm_user_update(struct fsm_call *call)
{
    struct meta_row row;

    TRY(fsm_user_find(call, &row));
    if (row.user.is_admin == call->command->row.user.is_admin) {
        meta_row_hide_secrets(&row);
        return fsm_call_unchanged(call, &row);
    }
    TRY(fsm_user_mirror_note_change(call, &row.user));
    row.user.is_admin = call->command->row.user.is_admin;
    return fsm_call_put(call, &row);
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
