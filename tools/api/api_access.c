/* See api_access.h. */
#include "tools/api/api_access.h"

#include "net/proto/access_origin.h"

#define EXPLANATION_BYTES 1536

static bool policy_allows(const struct api_caller *caller, enum access_resource resource,
    struct bytes name, unsigned actions)
{
    return caller->is_operator ||
           access_policy_allows(&caller->policy,
               (struct access_question){ actions, resource, name, caller->source });
}

bool api_access_allows(
    const struct api_call *call, enum access_resource resource, const char *name, unsigned actions)
{
    /* A search calls a row that it does not find "(deleted, id 7)". No real name has a bracket. */
    if (name == NULL || strchr(name, '(') != NULL)
        return call->caller.sees_all;
    return policy_allows(&call->caller, resource, bytes_from_text(name), actions);
}

int api_access_require(
    struct api_call *call, enum access_resource resource, const char *name, unsigned actions)
{
    const struct access_question question = { actions, resource, bytes_from_text(name),
        call->caller.source };
    char text[EXPLANATION_BYTES];

    if (policy_allows(&call->caller, resource, question.name, actions))
        return ADMIN_DONE;
    access_policy_explain(
        &call->caller.policy, question, call->request.user, call->instance, text, sizeof(text));
    return api_call_fail(call, ADMIN_DENIED, "%s", text);
}

/* The subject stays, because a user may have the right to change what it may not see. */
static bool admits(const struct meta_row *row, const void *context)
{
    const struct api_call *call = (const struct api_call *)context;
    uint64_t instance = call->admin->service->instance.id.value;
    enum api_right right = call->route->right;

    if (row->table == META_TABLE_TOPIC)
        return row->topic.instance.value == instance &&
               ((right == API_RIGHT_TOPIC && bytes_equal_text(row->topic.name, call->subject)) ||
                   policy_allows(&call->caller, ACCESS_TOPIC, row->topic.name, API_SEE_TOPIC));
    if (row->table == META_TABLE_GROUP)
        return row->group.instance.value == instance &&
               ((right == API_RIGHT_GROUP && bytes_equal_text(row->group.name, call->subject)) ||
                   policy_allows(&call->caller, ACCESS_GROUP, row->group.name, API_SEE_GROUP));
    if (row->table == META_TABLE_USER)
        return row->user.instance.value == instance;
    return row->table != META_TABLE_INSTANCE || row->instance.id.value == instance;
}

static int right_check(struct api_call *call)
{
    const struct api_route *route = call->route;

    switch (route->right) {
    case API_RIGHT_MEMBER:
        return ADMIN_DONE;
    case API_RIGHT_FIGURES:
        return api_access_require(call, ACCESS_TOPIC, "*", ACCESS_GET);
    case API_RIGHT_TOPIC:
        return api_access_require(call, ACCESS_TOPIC, call->subject, route->actions);
    case API_RIGHT_GROUP:
        return api_access_require(call, ACCESS_GROUP, call->subject, route->actions);
    case API_RIGHT_MANAGER:
        /* An admin with a deny rule could revoke that rule, or create a user without it. */
        if (call->caller.policy.is_admin && call->caller.sees_all)
            return ADMIN_DONE;
        return api_call_fail(call, ADMIN_DENIED,
            "only an operator, or an admin user that has no access rules, may do this");
    case API_RIGHT_OPERATOR:
        break;
    }
    return api_call_fail(call, ADMIN_DENIED, "only an operator may do this");
}

static int parameters_check(struct api_call *call)
{
    struct api_parameters parameters;

    api_route_parameters(call->route, &parameters);
    for (unsigned i = 0; i < call->request.value_count; i++) {
        const struct api_value *value = &call->request.values[i];

        if (value->text != NULL &&
            (api_route_parameter(&parameters, value->name)->traits & API_OPERATORS) != 0)
            return api_call_fail(
                call, ADMIN_DENIED, "only an operator may give the parameter %s", value->name);
    }
    return ADMIN_DONE;
}

int api_access_check(struct api_call *call)
{
    const struct instance_id any = { 0 };
    struct api_caller *caller = &call->caller;

    caller->is_operator = caller->sees_all = call->request.user[0] == 0;
    if (call->instance == NULL)
        return caller->is_operator
                   ? ADMIN_DONE
                   : api_call_fail(call, ADMIN_DENIED, "only an operator may do this");
    ADMIN_TRY(api_call_begin(call));
    struct admin_meta *meta = call->admin->service;
    const struct meta_row *instance =
        admin_view_find(&meta->view, META_TABLE_INSTANCE, any, call->instance);
    const struct meta_row *user =
        admin_view_find(&meta->view, META_TABLE_USER, any, call->request.user);
    if (!caller->is_operator && (user == NULL || !user->user.enabled))
        return api_call_fail(call, ADMIN_DENIED, "the user does not exist, or is disabled");
    if (instance == NULL ||
        (!caller->is_operator && user->user.instance.value != instance->instance.id.value))
        return api_call_fail(call, ADMIN_NOT_FOUND, "there is no instance %s", call->instance);
    meta->instance = instance->instance;
    if (caller->is_operator)
        return ADMIN_DONE;
    caller->policy =
        (struct access_policy){ user->user.rules, user->user.is_restricted, user->user.is_admin };
    caller->sees_all = !user->user.is_restricted && user->user.rules.size_bytes == 0;
    access_source_parse(call->request.peer, &caller->source);
    uint8_t *memory = (uint8_t *)arena_space(call->request.arena, user->user.rules.size_bytes + 1);
    if (memory == NULL)
        return api_call_fail(call, ADMIN_USAGE, "the request is too large");
    meta->denials = access_origin_denials(user->user.rules, &caller->source, memory);
    int code = right_check(call);
    if (code == ADMIN_DONE)
        code = parameters_check(call);
    if (code == ADMIN_DONE)
        admin_meta_narrow(meta, admits, call);
    return code;
}

void api_access_put_rights(struct api_call *call)
{
    enum access_resource resource =
        call->route->right == API_RIGHT_TOPIC ? ACCESS_TOPIC : ACCESS_GROUP;
    struct json_value *list = json_make_array();

    for (unsigned action = 1; action < ACCESS_ALL; action *= 2) {
        char name[ACCESS_ACTIONS_TEXT_BYTES];

        access_actions_format(action, name);
        if (api_access_allows(call, resource, call->subject, action))
            json_append_bytes(list, bytes_from_text(name));
    }
    json_put(call->answer, "may", list);
}
