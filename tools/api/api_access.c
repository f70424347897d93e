/* See api_access.h. */
#include "tools/api/api_access.h"

#include "net/proto/access_origin.h"
#include "net/proto/api_key.h"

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

static bool is_reading(const struct api_call *call)
{
    return strcmp(call->route->method, "GET") == 0;
}

/* An admin with a deny rule could revoke that rule, or create a user without it. */
static bool is_manager(const struct api_caller *caller)
{
    return caller->is_operator || caller->is_owner ||
           (caller->is_viewer ? caller->sees_all
                              : caller->policy.is_admin && caller->sees_all &&
                                    caller->policy.rules.size_bytes == 0);
}

static int right_check(struct api_call *call)
{
    const struct api_route *route = call->route;
    const struct api_caller *caller = &call->caller;

    if (caller->is_viewer && !is_reading(call))
        return api_call_fail(call, ADMIN_DENIED, "a viewer may not change anything");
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
        return is_manager(caller) ? ADMIN_DONE
                                  : api_call_fail(call, ADMIN_DENIED,
                                        "only an operator, or an owner or admin user that has no "
                                        "access rules, may do this");
    case API_RIGHT_OWNER:
        return caller->is_owner
                   ? ADMIN_DONE
                   : api_call_fail(call, ADMIN_DENIED,
                         "only an administrator, or an owner that has no deny rules, may do this");
    case API_RIGHT_ADMINISTRATOR:
        return caller->is_administrator ? ADMIN_DONE
                                        : api_call_fail(call, ADMIN_DENIED,
                                              "only an administrator may do this; `tidectl api-key "
                                              "create` issues a key with that role");
    case API_RIGHT_OPERATOR:
        break;
    }
    return caller->is_operator ? ADMIN_DONE
                               : api_call_fail(call, ADMIN_DENIED, "only an operator may do this");
}

bool api_access_is_administrators(
    const struct api_route *route, const struct api_parameter *parameter)
{
    return route->right == API_RIGHT_OWNER && (parameter->traits & (API_OWNERS | API_OWN)) == 0 &&
           strcmp(parameter->name, "dryRun") != 0;
}

static int parameters_check(struct api_call *call)
{
    const struct api_caller *caller = &call->caller;
    struct api_parameters parameters;

    api_route_parameters(call->route, &parameters);
    for (unsigned i = 0; i < call->request.value_count; i++) {
        const char *name = call->request.values[i].name;
        const struct api_parameter *parameter = api_route_parameter(&parameters, name);

        if (call->request.values[i].text == NULL)
            continue;
        if ((parameter->traits & API_OPERATORS) != 0 && !caller->is_operator)
            return api_call_fail(
                call, ADMIN_DENIED, "only an operator may give the parameter %s", name);
        if ((parameter->traits & API_OWNERS) != 0 && !caller->is_owner)
            return api_call_fail(call, ADMIN_DENIED,
                "only an owner or an administrator may give the parameter %s", name);
        if (api_access_is_administrators(call->route, parameter) && !caller->is_administrator)
            return api_call_fail(call, ADMIN_DENIED, "only an administrator may change %s", name);
    }
    return ADMIN_DONE;
}

/* A viewer reads what a user without allow rules may read. right_check() refuses its changes. */
static int tenant_find(struct api_call *call, const struct meta_user *user)
{
    struct api_caller *caller = &call->caller;

    caller->policy = ACCESS_POLICY_OF(user);
    caller->sees_all = access_policy_sees_all(&caller->policy);
    caller->is_owner = user->role == ACCESS_ROLE_OWNER && caller->sees_all;
    caller->is_viewer = user->role == ACCESS_ROLE_VIEWER;
    if (caller->is_viewer)
        caller->policy = (struct access_policy){ .rules = user->rules };
    access_source_parse(call->request.peer, &caller->source);
    uint8_t *memory = (uint8_t *)arena_space(call->request.arena, user->rules.size_bytes + 1);
    if (memory == NULL)
        return api_call_fail(call, ADMIN_USAGE, "the request is too large");
    call->admin->service->denials = access_origin_denials(user->rules, &caller->source, memory);
    return ADMIN_DONE;
}

/* A person has no row. The metadata node has checked the token, and names the instance and role. */
static int instance_find(struct api_call *call)
{
    const struct api_request *request = &call->request;
    const struct instance_id any = { 0 };
    struct meta_user user = { .role = (uint8_t)access_role_of(bytes_from_text(request->role)) };

    ADMIN_TRY(api_call_begin(call));
    struct admin_meta *meta = call->admin->service;
    const struct meta_row *instance =
        admin_view_find(&meta->view, META_TABLE_INSTANCE, any, call->instance);
    const struct meta_row *row = admin_view_find(&meta->view, META_TABLE_USER, any, request->user);
    if (request->instance[0] != 0) {
        user.enabled = user.role != ACCESS_ROLE_NONE;
        if (instance != NULL && strcmp(request->instance, call->instance) == 0)
            user.instance = instance->instance.id;
    } else if (row != NULL) {
        user = row->user;
    }
    if (!call->caller.is_operator && !user.enabled)
        return api_call_fail(call, ADMIN_DENIED, "the user does not exist, or is disabled");
    if (instance == NULL ||
        (!call->caller.is_operator && user.instance.value != instance->instance.id.value))
        return api_call_fail(call, ADMIN_NOT_FOUND, "there is no instance %s", call->instance);
    meta->instance = instance->instance;
    return call->caller.is_operator ? ADMIN_DONE : tenant_find(call, &user);
}

int api_access_check(struct api_call *call)
{
    struct api_caller *caller = &call->caller;

    if (call->request.user[0] == 0) {
        enum cluster_role role = api_key_role_of(bytes_from_text(call->request.role));

        caller->is_operator = caller->sees_all = true;
        caller->is_administrator = caller->is_owner = role == CLUSTER_ROLE_ADMINISTRATOR;
        caller->is_viewer = role <= CLUSTER_ROLE_VIEWER;
    }
    if (call->instance != NULL)
        ADMIN_TRY(instance_find(call));
    ADMIN_TRY(right_check(call));
    ADMIN_TRY(parameters_check(call));
    if (!caller->is_operator)
        admin_meta_narrow(call->admin->service, admits, call);
    return ADMIN_DONE;
}

void api_access_put_rights(struct api_call *call)
{
    enum access_resource resource =
        call->route->right == API_RIGHT_TOPIC ? ACCESS_TOPIC : ACCESS_GROUP;
    struct json_value *list = json_make_array();

    for (unsigned action = 1; action < ACCESS_ALL; action *= 2) {
        char name[ACCESS_ACTIONS_TEXT_BYTES];

        access_actions_format(action, name);
        if (api_access_allows(call, resource, call->subject, action) &&
            (!call->caller.is_viewer || (action & API_SEE_GROUP) != 0))
            json_append_bytes(list, bytes_from_text(name));
    }
    json_put(call->answer, "may", list);
}
