/* The routes that change the settings of a topic, a group or an instance. Some changes need more
 * than the route's own right (net/proto/access_tenant.h). The metadata service checks them too, but
 * it does not see the client's address. */
#include "net/proto/access_tenant.h"
#include "tools/admin/tenants/admin_instance_commands.h"
#include "tools/admin/tenants/row_settings.h"
#include "tools/api/api_handlers.h"

static int tenant_check(struct api_call *call, const struct api_input *input)
{
    const struct admin_meta *meta = call->admin->service;
    bool is_topic = call->route->right == API_RIGHT_TOPIC;
    enum meta_table table = is_topic ? META_TABLE_TOPIC : META_TABLE_GROUP;
    const struct meta_row *row =
        admin_view_find(&meta->view, table, meta->instance.id, call->subject);
    struct meta_command command = { .type = is_topic ? META_TOPIC_UPDATE : META_GROUP_UPDATE,
        .row.table = table };
    const char *why = NULL;

    /* The command itself reports a missing row or an invalid value. */
    if (row == NULL || input->error[0] != 0)
        return ADMIN_DONE;
    if (!is_topic)
        command.row = *row;
    call->admin->command = input->command;
    if (row_settings_read_flags(call->admin, is_topic ? row_settings_topic : row_settings_group,
            &input->args, &command) != ADMIN_DONE) {
        call->admin->error = (struct admin_error){ .code = ADMIN_DONE };
        return ADMIN_DONE;
    }
    const struct access_tenant_settings stored =
        access_tenant_settings_of(row, &meta->instance, admin_view_format(&meta->view));
    unsigned needs = access_tenant_needs(&stored, &command, &why);
    if ((needs & ACCESS_TENANT_NEEDS_OPERATOR) != 0)
        return api_call_fail(call, ADMIN_DENIED, "%s, which is %u TPS here; nothing was changed",
            why, access_tenant_operator_tps(stored.cap));
    return needs == 0 ? ADMIN_DONE
                      : api_access_require(call, ACCESS_TOPIC, call->subject, ACCESS_DELETE);
}

int api_settings_update(struct api_call *call)
{
    struct api_input input;

    api_call_input(call, call->route->command, &input);
    if (!call->caller.is_operator)
        ADMIN_TRY(tenant_check(call, &input));
    return api_call_run(call, &input);
}

int api_settings_update_instance(struct api_call *call)
{
    struct json_value *names =
        admin_instance_unknown_topics(&call->admin->service->view, call->instance);
    size_t count = api_request_is_true(&call->request, "autoQueues") ? json_count(names) : 0;

    json_release(names);
    if (count > 0 && api_call_confirm(call) != ADMIN_DONE)
        return api_call_fail(call, ADMIN_USAGE,
            "the earlier use of %zu topic(s) is unknown, and " ADMIN_INSTANCE_GROWTH_RISK
            "; to let them grow, the parameter confirm must be \"%s\"",
            count, call->instance);
    return api_call_forward(call);
}
