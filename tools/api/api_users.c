/* The routes that change users and their rules. An admin user has every action but `delete`, so it
 * must not gain that one through another user. For the same reason only an owner or an
 * administrator may change an owner. */
#include <inttypes.h>

#include "tools/api/api_handlers.h"

/* An access key is unique in the whole cluster. If an admin could choose any key, a refusal would
 * show which keys other tenants have. So its keys end with the id of its instance. */
int api_users_create(struct api_call *call)
{
    const char *suffix =
        api_request_format(&call->request, "I%" PRIu64, call->admin->service->instance.id.value);
    size_t key_bytes = strlen(call->subject), suffix_bytes = strlen(suffix);
    struct api_input input;

    api_call_input(call, call->route->command, &input);
    if (!call->caller.is_operator &&
        (key_bytes < suffix_bytes || strcmp(call->subject + key_bytes - suffix_bytes, suffix) != 0))
        input.args.words[0] = api_request_format(&call->request, "%s%s", call->subject, suffix);
    return api_call_run(call, &input);
}

/* A new secret key, or a revoked deny rule, would hand over the rights of the subject. */
static int subject_check(struct api_call *call)
{
    const struct admin_meta *meta = call->admin->service;
    const struct meta_row *row =
        admin_view_find(&meta->view, META_TABLE_USER, meta->instance.id, call->subject);

    if (row == NULL || call->caller.is_owner)
        return ADMIN_DONE;
    if (row->user.role == ACCESS_ROLE_OWNER)
        return api_call_fail(call, ADMIN_DENIED,
            "user %s is an owner, so only an owner or an administrator may change this user",
            call->subject);
    struct bytes rest = call->caller.is_operator ? BYTES_NONE : row->user.rules;
    for (struct access_rule rule; access_rule_next(&rest, &rule);) {
        if (!rule.is_deny && (rule.actions & ACCESS_DELETE) != 0)
            return api_call_fail(call, ADMIN_DENIED,
                "user %s has the right delete, so only an owner or an operator may change this "
                "user",
                call->subject);
    }
    return ADMIN_DONE;
}

int api_users_change(struct api_call *call)
{
    ADMIN_TRY(subject_check(call));
    return api_call_forward(call);
}

/* Each command makes one change. */
static int update_each(struct api_call *call, const struct api_input *all, bool is_dry_run)
{
    unsigned instance = admin_args_index(&all->args, "instance"), count = 0;
    bool is_changed = false;

    for (unsigned i = 0; i < all->args.flag_count; i++) {
        struct api_input one = *all;

        if (i == instance || !all->args.values[i].is_set)
            continue;
        for (unsigned k = 0; k < one.args.flag_count; k++)
            one.args.values[k].is_set = k == i || k == instance;
        one.is_dry_run = is_dry_run;
        ADMIN_TRY(api_call_run(call, &one));
        count++;
        is_changed |= strcmp(json_get_text(call->answer, "outcome", ""), "updated") == 0;
    }
    if (is_changed)
        json_put_text(call->answer, "outcome", "updated");
    return count > 0 ? ADMIN_DONE : api_call_run(call, all);
}

/* The dry run comes first, so that a refused part leaves the other parts undone. */
int api_users_update(struct api_call *call)
{
    struct api_input input;

    ADMIN_TRY(subject_check(call));
    api_call_input(call, call->route->command, &input);
    if (api_request_text(&call->request, "admin", NULL) != NULL)
        api_call_set(
            &input, api_request_is_true(&call->request, "admin") ? "admin" : "no-admin", "true");
    ADMIN_TRY(update_each(call, &input, true));
    return input.is_dry_run ? ADMIN_DONE : update_each(call, &input, false);
}

int api_users_grant(struct api_call *call)
{
    unsigned actions = 0;

    if (!call->caller.is_operator && !call->caller.is_owner &&
        !api_request_is_true(&call->request, "deny") &&
        access_actions_parse(api_request_text(&call->request, "actions", ""), &actions) ==
            STATUS_OK &&
        (actions & ACCESS_DELETE) != 0)
        return api_call_fail(
            call, ADMIN_DENIED, "only an owner or an operator may grant the right delete");
    return api_users_change(call);
}
