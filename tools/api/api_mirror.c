/* The route that shows an instance's mirrored topics. It runs `mirror status` without a source, so
 * a request can never make a metadata node connect to another cluster. */
#include "tools/api/api_handlers.h"

/* The view has only the topics that the caller may see. `name` is a topic, or NULL for any. */
static bool has_mirror(const struct admin_meta *meta, const char *name)
{
    ADMIN_VIEW_EACH_OF (row, &meta->view, META_TABLE_TOPIC, meta->instance.id) {
        if (row->topic.mirror != META_MIRROR_NONE &&
            (name == NULL || bytes_equal_text(row->topic.name, name)))
            return true;
    }
    return false;
}

int api_mirror_status(struct api_call *call)
{
    /* The name of an existing topic has no character that is special in the command's pattern. */
    if (has_mirror(call->admin->service, api_request_text(&call->request, "topic", NULL)))
        ADMIN_TRY(api_call_forward(call));
    struct json_value *status = api_call_take(call);
    const struct json_value *topics = json_get(status, "topics");

    call->answer = json_make_array();
    for (size_t i = 0; i < json_count(topics); i++) {
        struct json_value *topic = api_view_of(call, "Mirror", json_at(topics, i));

        /* An operator gets a user's fields and this one. */
        json_put_text(topic, "runner", json_get_text(json_at(topics, i), "runner", NULL));
        json_append(call->answer, topic);
    }
    json_release(status);
    return ADMIN_DONE;
}
