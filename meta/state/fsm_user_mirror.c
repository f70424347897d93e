/* The users that `tidectl mirror` copies between two clusters. A copy names its source, and has the
 * source's created_ms and rotated_ms. So the mirror can tell a copy from a user that was made here,
 * and needs to read a secret only when it has changed. */
#include "meta/state/fsm_user.h"
#include "meta/state/rules/name_rule.h"

/* The secret is read by a command, so that it is never given out without a record in the audit. */
enum status fsm_user_secret(struct fsm_call *call)
{
    struct meta_row row;

    TRY(fsm_user_find(call, &row));
    fsm_call_add(call, &row);
    return STATUS_OK;
}

static MUST_USE enum status create(struct fsm_call *call, struct meta_row *row)
{
    const char *why = name_rule_access_key(row->user.access_key, call->format);
    struct meta_row instance;

    if (why != NULL)
        return fsm_call_refuse(call, STATUS_INVALID, "%s", why);
    TRY(fsm_call_get(call, META_TABLE_INSTANCE, row->user.instance.value, &instance));
    TRY(fsm_acl_check(call, &row->user));
    TRY(fsm_call_one_more(call, "users", row->user.instance, FSM_USERS_MAX));
    TRY(store_count(call->store, BYTES_LITERAL("user"), 1, &row->user.id.value));
    return fsm_call_put(call, row);
}

enum status fsm_user_mirror(struct fsm_call *call)
{
    struct meta_row row = call->command->row, before;

    if (row.table != META_TABLE_USER || row.deleted || row.user.mirror_source == 0)
        return fsm_call_refuse(call, STATUS_INVALID, "a copied user must name its source");
    bool has_secret = row.user.secret_key.size_bytes > 0 || row.user.sealed.size_bytes > 0;
    enum status status =
        store_find(call->store, call->arena, META_TABLE_USER, 0, row.user.access_key, &before);
    if (status != STATUS_OK && status != STATUS_NOT_FOUND)
        return status;
    if ((has_secret || status == STATUS_NOT_FOUND) && fsm_user_is_too_short(&row.user))
        return fsm_call_refuse(call, STATUS_INVALID, "a secret key has at least 8 characters");
    if (status == STATUS_NOT_FOUND)
        return create(call, &row);
    if (before.user.instance.value != row.user.instance.value ||
        before.user.mirror_source != row.user.mirror_source)
        return fsm_call_refuse(call, STATUS_EXISTS,
            "the access key belongs to a user that was not copied from this source");
    TRY(fsm_acl_check(call, &row.user));
    row.user.id = before.user.id;
    if (!has_secret) {
        row.user.secret_key = before.user.secret_key;
        row.user.sealed = before.user.sealed;
        row.user.created_ms = before.user.created_ms;
        row.user.rotated_ms = before.user.rotated_ms;
    }
    return fsm_call_put(call, &row);
}
