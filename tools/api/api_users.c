/* The routes that change users and their rules. An admin user has every action but `delete`, so it
 * must not gain that one through another user. */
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
    struct bytes rest = row == NULL || call->caller.is_operator ? BYTES_NONE : row->user.rules;

    for (struct access_rule rule; access_rule_next(&rest, &rule);) {
        if (!rule.is_deny && (rule.actions & ACCESS_DELETE) != 0)
            return api_call_fail(call, ADMIN_DENIED,
                "user %s has the right delete, so only an operator may change this user",
                call->subject);
    }
    return ADMIN_DONE;
}

int api_users_change(struct api_call *call)
{
    ADMIN_TRY(subject_check(call));
    return api_call_forward(call);
}

int api_users_update(struct api_call *call)
{
    int code = subject_check(call);
    struct api_input input;

    api_call_input(call, call->route->command, &input);
    if (api_request_text(&call->request, "admin", NULL) != NULL)
        api_call_set(
            &input, api_request_is_true(&call->request, "admin") ? "admin" : "no-admin", "true");
    return code != ADMIN_DONE ? code : api_call_run(call, &input);
}

int api_users_grant(struct api_call *call)
{
    unsigned actions = 0;

    if (!call->caller.is_operator && !api_request_is_true(&call->request, "deny") &&
        access_actions_parse(api_request_text(&call->request, "actions", ""), &actions) ==
            STATUS_OK &&
        (actions & ACCESS_DELETE) != 0)
        return api_call_fail(call, ADMIN_DENIED, "only an operator may grant the right delete");
    return api_users_change(call);
}
