/* The routes of topics that need more than the route's own right. */
#include "net/proto/purge.h"
#include "tools/api/api_handlers.h"

/* A shorter retention removes messages, so it needs the right `delete`. */
int api_topics_update(struct api_call *call)
{
    const struct admin_meta *meta = call->admin->service;
    const struct meta_row *row =
        admin_view_find(&meta->view, META_TABLE_TOPIC, meta->instance.id, call->subject);
    struct api_input input;

    api_call_input(call, call->route->command, &input);
    if (purge_is_shorter(admin_args_number(&input.args, "retention", 0),
            row == NULL ? 0 : row->topic.retention_ms))
        ADMIN_TRY(api_access_require(call, ACCESS_TOPIC, call->subject, ACCESS_DELETE));
    return api_call_run(call, &input);
}
