/* Consumer groups. */
#include "meta/state/fsm_call.h"
#include "meta/state/name_rule.h"
#include "net/proto/group_defaults.h"

#define ATTEMPTS_MAX    1000u
#define RENEW_MS_MAX    (12ull * 3600 * 1000)
#define FIXED_RETRY_MAX (24ull * 3600 * 1000)

static MUST_USE enum status find(struct fsm_call *call, struct meta_row *out)
{
    const struct meta_group *asked = &call->command->row.group;

    return store_find(
        call->store, call->arena, META_TABLE_GROUP, asked->instance.value, asked->name, out);
}

static const char *check_settings(const struct meta_group *group)
{
    if (group->max_attempts < 1 || group->max_attempts > ATTEMPTS_MAX)
        return "a group's messages are delivered 1 to 1000 times";
    if (group->retry == META_RETRY_FIXED &&
        (group->retry_fixed_ms < 1 || group->retry_fixed_ms > FIXED_RETRY_MAX))
        return "a fixed retry comes after 1 ms to 24 h";
    if (group->max_renew_ms > RENEW_MS_MAX)
        return "a delivery is renewed for 12 h at most";
    if (group->max_receive_tps > CAPACITY_TPS_MAX)
        return "a group's cap is 1 to 100000000 TPS";
    return NULL;
}

/* Who repeats a create that names no attempts says today's default: a group that got the one before
 * is as it was wished. */
static bool has_same_settings(const struct meta_group *stored, const struct meta_group *wanted)
{
    bool is_old_default = stored->max_attempts == GROUP_ATTEMPTS_BEFORE &&
                          wanted->max_attempts == GROUP_ATTEMPTS_DEFAULT;

    return stored->fifo == wanted->fifo && stored->max_receive_tps == wanted->max_receive_tps &&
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
    why = name_rule_group(row.group.name);
    if (why == NULL)
        why = check_settings(&row.group);
    if (why != NULL)
        return fsm_call_refuse(call, STATUS_INVALID, "%s", why);
    enum status status = store_get(
        call->store, call->arena, META_TABLE_INSTANCE, row.group.instance.value, 0, &instance);
    if (status == STATUS_NOT_FOUND)
        return fsm_call_refuse(call, STATUS_NOT_FOUND, "no such instance");
    TRY(status);
    status = find(call, &before);
    if (status == STATUS_OK) {
        fsm_call_add(call, &before);
        if (!has_same_settings(&before.group, &row.group))
            return fsm_call_refuse(call, STATUS_CONFLICT, "group %.*s is there with other settings",
                fsm_call_name(row.group.name), (const char *)row.group.name.base);
        fsm_call_say(call, "unchanged");
        return STATUS_OK;
    }
    if (status != STATUS_NOT_FOUND)
        return status;
    bool has_space;
    TRY(fsm_call_one_more(call, "groups", row.group.instance, FSM_GROUPS_MAX, &has_space));
    if (!has_space)
        return STATUS_OK;
    TRY(store_count(call->store, BYTES_LITERAL("group"), 1, &row.group.id.value));
    row.group.created_ms = call->command->time_ms;
    return fsm_call_put(call, &row);
}

static enum status refuse_unknown(struct fsm_call *call)
{
    struct bytes name = call->command->row.group.name;
    char flag[FSM_FLAG_BYTES];

    TRY(fsm_call_flag(call, call->command->row.group.instance, flag));
    return fsm_call_refuse(call, STATUS_NOT_FOUND,
        "there is no group %.*s in this instance; create it with: tidectl group create %.*s%s",
        fsm_call_name(name), (const char *)name.base, fsm_call_name(name), (const char *)name.base,
        flag);
}

/* The order cannot change; the rest is replaced by what the command says. */
enum status fsm_group_update(struct fsm_call *call)
{
    struct meta_row wanted = call->command->row;
    struct meta_row before;

    if (wanted.table != META_TABLE_GROUP)
        return fsm_call_refuse(call, STATUS_INVALID, "a group's settings are missing");
    const char *why = check_settings(&wanted.group);
    if (why != NULL)
        return fsm_call_refuse(call, STATUS_INVALID, "%s", why);
    enum status status = find(call, &before);
    if (status == STATUS_NOT_FOUND)
        return refuse_unknown(call);
    TRY(status);
    if (wanted.group.fifo != before.group.fifo)
        return fsm_call_refuse(call, STATUS_CONFLICT, "a group's order cannot be changed");
    wanted.group.id = before.group.id;
    wanted.group.created_ms = before.group.created_ms;
    return fsm_call_put(call, &wanted);
}

enum status fsm_group_delete(struct fsm_call *call)
{
    struct meta_row row;
    enum status status = STATUS_NOT_FOUND;

    if (call->command->row.table == META_TABLE_GROUP)
        status = find(call, &row);
    if (status == STATUS_NOT_FOUND)
        return refuse_unknown(call);
    TRY(status);
    row.deleted = true;
    TRY(fsm_call_one_less(call, "groups", row.group.instance));
    return fsm_call_put(call, &row);
}
