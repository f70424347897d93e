/* See remoting_admin.h. */
#include "compute/gateway/remoting/admin/remoting_admin.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/text.h"

#define PIECE_BYTES_MAX 2048u
#define TEXT_BYTES_MAX  (REMOTING_FRAME_BYTES_MAX - (64u << 10))

/* ---- the text of an answer ------------------------------------------------------------------- */

void remoting_text_put(struct remoting_text *text, const char *format, ...)
{
    size_t needed_bytes = text->used_bytes + PIECE_BYTES_MAX;
    va_list arguments;

    text->is_too_large |= needed_bytes > TEXT_BYTES_MAX;
    if (text->is_too_large)
        return;
    if (needed_bytes > text->size_bytes) {
        text->size_bytes = u64_min(2 * needed_bytes, TEXT_BYTES_MAX);
        text->base = (char *)mem_realloc(text->mem, text->base, text->size_bytes);
    }
    va_start(arguments, format);
    int size_bytes = vsnprintf(text->base + text->used_bytes, PIECE_BYTES_MAX, format, arguments);
    va_end(arguments);
    ASSERT((size_t)size_bytes < PIECE_BYTES_MAX);
    text->used_bytes += (size_t)size_bytes;
}

void remoting_text_next(struct remoting_text *text)
{
    if (text->used_bytes > 0 && strchr("[{", text->base[text->used_bytes - 1]) == NULL)
        remoting_text_put(text, ",");
}

/* Returns how many bytes at the beginning need no escape, up to the size of a piece. */
static size_t plain_bytes(struct bytes string)
{
    size_t count = 0;

    while (count < string.size_bytes && count < PIECE_BYTES_MAX / 2) {
        uint8_t first = string.base[count];
        size_t size_bytes = text_utf8_size(bytes_after(string, count));

        if (size_bytes == 0 || first < ' ' || first == '"' || first == '\\')
            break;
        count += size_bytes;
    }
    return count;
}

void remoting_text_string(struct remoting_text *text, struct bytes string)
{
    remoting_text_put(text, "\"");
    while (string.size_bytes > 0 && !text->is_too_large) {
        size_t size_bytes = plain_bytes(string);

        if (size_bytes > 0)
            remoting_text_put(text, "%.*s", (int)size_bytes, (const char *)string.base);
        else if (string.base[0] < 0x80)
            remoting_text_put(text, "\\u%04x", string.base[0]);
        else
            remoting_text_put(text, "?");
        string = bytes_after(string, u64_max(size_bytes, 1));
    }
    remoting_text_put(text, "\"");
}

void remoting_text_queue(
    struct remoting_text *text, const char *broker_name, const char *topic_name, uint32_t queue)
{
    remoting_text_put(text, "{\"brokerName\":\"%s\",\"queueId\":%u,\"topic\":\"%s\"}", broker_name,
        queue, topic_name);
}

void remoting_text_answer(
    struct remoting_op *op, struct remoting_text *text, struct remoting_out *answer)
{
    const struct remoting_text taken = *text; /* `text` may be in the op's memory */
    struct remoting_out plain;

    if (answer == NULL) {
        remoting_out_init(&plain, REMOTING_SUCCESS);
        answer = &plain;
    }
    answer->body = bytes_make(taken.base, taken.used_bytes);
    if (taken.is_too_large)
        remoting_op_refuse(op, REMOTING_SYSTEM_ERROR,
            "the answer would be larger than a frame of 16 MiB; ask for one group or one topic, or "
            "use tidectl");
    else if (remoting_op_reserve(op, taken.used_bytes))
        remoting_op_answer(op, answer);
    mem_free(taken.mem, taken.base);
}

/* ---- lookups --------------------------------------------------------------------------------- */

bool remoting_admin_is_current(struct remoting_op *op, remoting_op_next again)
{
    if (op->base.is_confirmed)
        return true;
    remoting_op_confirm(op, again);
    return false;
}

/* Returns the instance if the request names something that the user may use. */
static const struct view_instance *check_name(
    struct remoting_op *op, const char *key, unsigned actions, enum access_resource resource)
{
    struct bytes name = remoting_op_field(op, key);

    if (name.size_bytes == 0 || name.size_bytes > NAME_BYTES_MAX) {
        remoting_op_refuse(op, REMOTING_INVALID_PARAMETER,
            "the field %s must be a name of 1 to %d characters", key, NAME_BYTES_MAX);
        return NULL;
    }
    return request_may(&op->base, actions, resource, name) ? remoting_op_instance(op) : NULL;
}

const struct view_topic *remoting_admin_topic_of(
    struct remoting_op *op, const char *key, unsigned actions, remoting_op_next again)
{
    const struct view_instance *instance = check_name(op, key, actions, ACCESS_TOPIC);

    if (instance == NULL)
        return NULL;
    struct bytes name = remoting_op_field(op, key);
    const struct view_topic *topic = cluster_view_topic(op->base.broker->view, instance->id, name);
    if (topic == NULL && remoting_admin_is_current(op, again))
        remoting_op_refuse(op, REMOTING_TOPIC_NOT_EXIST,
            "topic \"%.*s\" does not exist in instance \"%s\"", REMOTING_TEXT(name),
            instance->name);
    return topic;
}

const struct view_group *remoting_admin_group_of(
    struct remoting_op *op, const char *key, unsigned actions, remoting_op_next again)
{
    const struct view_instance *instance = check_name(op, key, actions, ACCESS_GROUP);

    if (instance == NULL)
        return NULL;
    struct bytes name = remoting_op_field(op, key);
    const struct view_group *group = cluster_view_group(op->base.broker->view, instance->id, name);
    if (group == NULL && remoting_admin_is_current(op, again))
        remoting_op_refuse(op, REMOTING_GROUP_NOT_EXIST,
            "group \"%.*s\" does not exist in instance \"%s\"", REMOTING_TEXT(name),
            instance->name);
    return group;
}

bool remoting_admin_group_id_of(
    struct remoting_op *op, const char *key, remoting_op_next again, struct group_id *out)
{
    const struct view_instance *instance = check_name(op, key, ACCESS_GET, ACCESS_GROUP);

    if (instance == NULL)
        return false;
    const struct view_group *group =
        cluster_view_group(op->base.broker->view, instance->id, remoting_op_field(op, key));
    *out = group != NULL ? group->id : (struct group_id){ 0 };
    return group != NULL || remoting_admin_is_current(op, again);
}

const struct view_user *remoting_admin_user(struct remoting_op *op)
{
    const struct view_user *user = request_user(&op->base);

    if (user == NULL)
        remoting_op_refuse(op, REMOTING_NO_PERMISSION, "the user of this client was deleted");
    return user;
}

/* ---- waiting --------------------------------------------------------------------------------- */

bool remoting_admin_check(struct remoting_op *op, enum status status)
{
    if (status == STATUS_OK)
        return true;
    if (status == STATUS_VERSION)
        return remoting_op_refuse(op, REMOTING_SYSTEM_ERROR,
            "this needs a later format of the cluster: tidectl cluster upgrade finalize");
    if (status_class(status) == STATUS_CLASS_FINAL)
        return remoting_op_refuse(
            op, REMOTING_SYSTEM_BUSY, "a shard cannot answer: %s", status_text(status));
    return remoting_op_refuse(
        op, REMOTING_SYSTEM_BUSY, "a shard does not answer (%s): try again", status_text(status));
}

struct question {
    struct remoting_op *op;
    uint8_t request[sizeof(struct topic_id) + NAME_BYTES_MAX];
    struct ask_all ask;
    void (*next)(struct remoting_op *op, const struct ask_all *ask);
};

static void on_answers(struct ask_all *ask)
{
    struct question *question = CONTAINER_OF(ask, struct question, ask);
    struct remoting_op *op = question->op;

    if (request_resume(&op->base) && remoting_admin_check(op, ask_all_status(ask)))
        question->next(op, ask);
}

void remoting_admin_ask(struct remoting_op *op, enum ask_verb verb, const struct view_topic *topic,
    void (*next)(struct remoting_op *op, const struct ask_all *ask))
{
    struct question *question = (struct question *)request_alloc(&op->base, sizeof(*question));

    if (question == NULL)
        return;
    struct writer out = writer_make(question->request, sizeof(question->request));
    if (topic != NULL) {
        writer_u64_le(&out, topic->id.value);
        writer_bytes(&out, bytes_from_text(topic->name));
    }
    question->op = op;
    question->next = next;
    question->ask = (struct ask_all){ .request = { .instance = op->base.grant.instance,
                                          .shard = ASK_EVERY_SHARD,
                                          .verb = (uint16_t)verb,
                                          .bytes = writer_slice(&out) },
        .until_ns = op->base.until_ns,
        .done = on_answers };
    request_hold(&op->base);
    ask_all_submit(op->base.broker->asker, &question->ask);
}

struct measurement {
    struct remoting_op *op;
    struct traffic_query query;
    void (*next)(struct remoting_op *op, const struct traffic_figures *figures);
};

static void on_measured(struct traffic_query *query)
{
    struct measurement *measurement = CONTAINER_OF(query, struct measurement, query);

    if (request_resume(&measurement->op->base))
        measurement->next(measurement->op, &query->figures);
}

void remoting_admin_measure(struct remoting_op *op, struct topic_id topic, struct group_id group,
    void (*next)(struct remoting_op *op, const struct traffic_figures *figures))
{
    struct measurement *measurement =
        (struct measurement *)request_alloc(&op->base, sizeof(*measurement));

    if (measurement == NULL)
        return;
    measurement->op = op;
    measurement->next = next;
    measurement->query.filter = (struct traffic_filter){ op->base.grant.instance, topic, group };
    measurement->query.done = on_measured;
    request_hold(&op->base);
    traffic_query_submit(op->base.broker->traffic, &measurement->query);
}

void remoting_admin_measure_once(struct remoting_op *op, bool is_spare, struct topic_id topic,
    struct group_id group,
    void (*next)(struct remoting_op *op, const struct traffic_figures *figures))
{
    static const struct traffic_figures nothing = { 0 };

    if (is_spare)
        next(op, &nothing);
    else
        remoting_admin_measure(op, topic, group, next);
}
