/* Call 370: recalls a delayed message (remoting_recall.h). */
#include "compute/gateway/remoting/remoting_recall.h"

#include "base/text.h"

#define PLAIN_BYTES (32u + 3u * (NAME_BYTES_MAX + 1u) + RECALL_TEXT_BYTES)

static_assert(PLAIN_BYTES * 4 / 3 + 4 < REMOTING_RECALL_BYTES, "the text fits");

void remoting_recall_handle(const struct produce_op *send, char out[REMOTING_RECALL_BYTES])
{
    const struct view_instance *instance =
        cluster_view_instance(send->broker->view, send->instance);
    const struct view_topic *topic = cluster_view_topic_by_id(send->broker->view, send->topic);
    const struct record_message *message = &send->messages[0];
    char signed_text[RECALL_TEXT_BYTES], plain[PLAIN_BYTES];

    out[0] = 0;
    delay_make_handle(send, 0, signed_text);
    if (instance == NULL || topic == NULL || signed_text[0] == 0)
        return;
    (void)text_format(plain, sizeof(plain), "v1 %s %s %llu %.*s %s", topic->name,
        instance->broker_name, (unsigned long long)message->delivery_time_ms,
        REMOTING_TEXT(message->message_id), signed_text);
    if (text_base64_url(bytes_from_text(plain), out, REMOTING_RECALL_BYTES) != STATUS_OK)
        out[0] = 0;
}

/* Returns the handle's last word, or an empty slice if the handle is not base64. */
static struct bytes unwrap(struct bytes handle, uint8_t plain[PLAIN_BYTES])
{
    size_t size_bytes = PLAIN_BYTES;

    while (handle.size_bytes > 0 && handle.base[handle.size_bytes - 1] == '=')
        handle.size_bytes--;
    if (text_parse_base64_url(handle, plain, &size_bytes) != STATUS_OK)
        return BYTES_NONE;
    size_t at = size_bytes;
    while (at > 0 && plain[at - 1] != ' ')
        at--;
    return bytes_make(plain + at, size_bytes - at);
}

static void on_recalled(struct request *request, const char *message_id)
{
    struct remoting_out answer;

    remoting_out_init(&answer, REMOTING_SUCCESS);
    remoting_out_put(&answer, "msgId", bytes_from_text(message_id));
    remoting_op_answer(remoting_op_of(request), &answer);
}

static void on_hopeless(struct request *request)
{
    remoting_op_of(request)->refusal_code = REMOTING_ILLEGAL_OPERATION;
}

static void on_cancel(struct remoting_op *op)
{
    delay_cancel(&op->base);
}

void remoting_recall(struct remoting_op *op)
{
    uint8_t *plain = (uint8_t *)request_alloc(&op->base, PLAIN_BYTES);

    if (plain == NULL)
        return;
    struct bytes handle = unwrap(remoting_op_field(op, "recallHandle"), plain);
    if (handle.size_bytes == 0) {
        (void)remoting_op_refuse(op, REMOTING_ILLEGAL_OPERATION,
            "the recall handle is not valid: use the handle from the result of the send");
        return;
    }
    op->cancel = on_cancel;
    delay_recall_with(&op->base, remoting_op_field(op, "topic"), handle, on_hopeless, on_recalled);
}
