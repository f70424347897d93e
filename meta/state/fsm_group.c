/* Consumer groups. */
#include "meta/state/fsm_tenant.h"
#include "meta/state/rules/name_rule.h"
#include "net/proto/group_defaults.h"

/* Who repeats a create that names no attempts says today's default: a group that got the one before
 * is as it was wished. A repeated create also succeeds while an operator has paused the group. */
static bool has_same_settings(const struct meta_group *stored, const struct meta_group *wanted)
{
    bool is_old_default = stored->max_attempts == GROUP_ATTEMPTS_BEFORE &&
                          wanted->max_attempts == GROUP_ATTEMPTS_DEFAULT;

    return stored->fifo == wanted->fifo && stored->is_lite_exclusive == wanted->is_lite_exclusive &&
           (stored->is_paused || !wanted->is_paused) &&
           (stored->max_attempts == wanted->max_attempts || is_old_default) &&
           stored->retry == wanted->retry && stored->retry_fixed_ms == wanted->retry_fixed_ms &&
           group_renew_ms(stored->max_renew_ms) == group_renew_ms(wanted->max_renew_ms);
}

enum status fsm_group_create(struct fsm_call *call)
{
    struct meta_row row = call->command->row;
    struct meta_row before, instance;
    const char *why;

    if (row.table != META_TABLE_GROUP)
        return fsm_call_refuse(call, STATUS_INVALID, "a group's settings are missing");
    why = name_rule_group(row.group.name, call->format);
    if (why == NULL)
        why = row_rule_group(&row.group);
    if (why != NULL)
        return fsm_call_refuse(call, STATUS_INVALID, "%s", why);
    TRY(fsm_call_get(call, META_TABLE_INSTANCE, row.group.instance.value, &instance));
    enum status status = store_find(call->store, call->arena, META_TABLE_GROUP,
        row.group.instance.value, row.group.name, &before);
    if (status == STATUS_OK) {
        fsm_call_add(call, &before);
        if (!has_same_settings(&before.group, &row.group) ||
            !fsm_tenant_repeats_cap(call, &before, row.group.max_receive_tps))
            return fsm_call_refuse(call, STATUS_CONFLICT, "group %.*s is there with other settings",
                FSM_NAME(row.group.name));
        return fsm_call_unchanged(call, NULL);
    }
    if (status != STATUS_NOT_FOUND)
        return status;
    TRY(fsm_tenant_create_cap(call, &row));
    TRY(fsm_call_one_more(call, "groups", row.group.instance, FSM_GROUPS_MAX));
    TRY(fsm_tenant_forget_cap(call, &row));
    TRY(store_count(call->store, BYTES_LITERAL("group"), 1, &row.group.id.value));
    /* A group without a position begins at the messages stored after its creation. A mirror names
     * the time at its source, or the group would skip what was copied before it was noticed. */
    if (call->format < FORMAT_MIRROR || row.group.created_ms == 0 ||
        row.group.created_ms > call->command->time_ms)
        row.group.created_ms = call->command->time_ms;
    TRY(fsm_reuse_detect(call, &instance.instance, &row));
    TRY(fsm_number_give(call, &row));
    return fsm_call_put(call, &row);
}

/* The settings are replaced by those of the command. */
enum status fsm_group_update(struct fsm_call *call)
{
    struct meta_row wanted = call->command->row;
    struct meta_row before;

    if (wanted.table != META_TABLE_GROUP)
        return fsm_call_refuse(call, STATUS_INVALID, "a group's settings are missing");
    const char *why = row_rule_group(&wanted.group);
    if (why != NULL)
        return fsm_call_refuse(call, STATUS_INVALID, "%s", why);
    TRY(fsm_call_find(call, META_TABLE_GROUP, &before));
    if (wanted.group.fifo != before.group.fifo && call->format < FORMAT_MESSAGING)
        return fsm_call_refuse(call, STATUS_CONFLICT, "a group's order cannot be changed");
    wanted.group.id = before.group.id;
    wanted.group.number = before.group.number;
    wanted.group.created_ms = before.group.created_ms;
    wanted.group.reused_ms = before.group.reused_ms;
    wanted.group.mirror_id = before.group.mirror_id;
    fsm_tenant_update_cap(call, access_tenant_cap_of(&before), &wanted);
    return fsm_call_put(call, &wanted);
}

enum status fsm_group_delete(struct fsm_call *call)
{
    struct meta_row row;

    TRY(fsm_call_find(call, META_TABLE_GROUP, &row));
    TRY(fsm_tenant_remember_cap(call, &row));
    row.deleted = true;
    TRY(fsm_call_one_less(call, "groups", row.group.instance));
    TRY(fsm_reuse_remember(call, &row));
    TRY(fsm_number_release(call, &row));
    return fsm_call_put(call, &row);
}
