/* The route that shows an instance's mirrored topics. It runs `mirror status` without a source, so
 * a request can never make a metadata node connect to another cluster. */
#include "tools/api/api_handlers.h"

/* The view has only the topics that the caller may see. `name` is a topic, or NULL for any. */
static bool has_topic(const struct admin_meta *meta, const char *name)
{
    return name == NULL ||
           admin_view_find(&meta->view, META_TABLE_TOPIC, meta->instance.id, name) != NULL;
}

int api_mirror_status(struct api_call *call)
{
    static const char *const operator_keys[] = { "runner", "why", "hint" };
    const struct admin_meta *meta = call->admin->service;

    /* The name of an existing topic has no character that is special in the command's pattern. */
    if (has_topic(meta, api_request_text(&call->request, "topic", NULL)))
        ADMIN_TRY(api_call_forward(call));
    struct json_value *status = api_call_take(call);
    const struct json_value *topics = json_get(status, "topics"), *gaps = json_get(status, "gaps");
    uint64_t other_count = 0;

    for (size_t i = 0; i < json_count(gaps); i++) {
        const struct json_value *gap = json_at(gaps, i);

        other_count += strcmp(json_get_text(gap, "kind", ""), "gap") == 0 &&
                       json_get_text(gap, "topic", "%")[0] == '%';
    }
    call->answer = json_make_array();
    for (size_t i = 0; i < json_count(topics); i++) {
        const struct json_value *found = json_at(topics, i);

        /* A gap may name a topic that does not exist here, or that the user's rules hide. */
        if (!call->caller.is_operator && !has_topic(meta, json_get_text(found, "topic", "")))
            continue;
        struct json_value *topic = api_view_of(call, "Mirror", found);

        /* An operator gets a user's fields and these. */
        for (size_t k = 0; k < ARRAY_COUNT(operator_keys); k++)
            json_put_text(topic, operator_keys[k], json_get_text(found, operator_keys[k], NULL));
        json_put_u64(topic, "otherGaps", other_count);
        json_append(call->answer, topic);
    }
    json_release(status);
    return ADMIN_DONE;
}
