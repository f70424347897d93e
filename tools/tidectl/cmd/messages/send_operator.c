/* `tidectl message send --instance`: an operator sends to a compute node, one message at a time.
 * See send_run.h. */
#include <apache/rocketmq/v2/service.pb-c.h>
#include <inttypes.h>

#include "base/assert.h"
#include "base/text.h"
#include "tools/admin/admin_limit.h"
#include "tools/tidectl/cmd/messages/message_sender.h"
#include "tools/tidectl/cmd/messages/send_run.h"

/* The message of the flags, without its id and its delivery time. */
struct test_message {
    struct record_message message;
    struct bytes keys[ADMIN_REPEAT_MAX];
    struct record_property properties[ADMIN_REPEAT_MAX];
};

static void test_message_fill(
    struct test_message *out, const struct send_run *sending, uint8_t type)
{
    const struct admin_args *args = sending->args;
    const struct admin_flag_value *keys = admin_args_value(args, "key");
    const struct admin_flag_value *pairs = admin_args_value(args, "property");

    for (unsigned i = 0; i < keys->list_count; i++)
        out->keys[i] = bytes_from_text(keys->list[i]);
    for (unsigned i = 0; i < pairs->list_count; i++) {
        const char *equals = strchr(pairs->list[i], '=');

        out->properties[i] =
            (struct record_property){ bytes_make(pairs->list[i], (size_t)(equals - pairs->list[i])),
                bytes_from_text(equals + 1) };
    }
    out->message =
        (struct record_message){ .message_type =
                                     type == META_TOPIC_TRANSACTION ? type : META_TOPIC_NORMAL,
            .body_encoding = APACHE__ROCKETMQ__V2__ENCODING__IDENTITY,
            .has_tag = admin_args_has(args, "tag"),
            .has_message_group = admin_args_has(args, "message-group"),
            .has_priority = admin_args_has(args, "priority"),
            .priority = (uint32_t)admin_args_number(args, "priority", 0),
            .key_count = keys->list_count,
            .property_count = pairs->list_count,
            .keys = out->keys,
            .properties = out->properties,
            .tag = bytes_from_text(admin_args_text(args, "tag", "")),
            .born_host = BYTES_LITERAL("tidectl"),
            .message_group = bytes_from_text(admin_args_text(args, "message-group", "")),
            .lite_topic = bytes_from_text(admin_args_text(args, "lite", "")),
            .body = sending->body };
    if (admin_args_has(args, "leave-open"))
        out->message.message_type = META_TOPIC_TRANSACTION;
    if (out->message.message_group.size_bytes > 0)
        out->message.message_type = META_TOPIC_FIFO;
    if (out->message.has_priority)
        out->message.message_type = META_TOPIC_PRIORITY;
    if (out->message.lite_topic.size_bytes > 0)
        out->message.message_type = META_TOPIC_LITE;
}

static void test_message_send(struct send_run *sending, struct message_sender *sender,
    struct record_message message, uint64_t run)
{
    struct admin *admin = sending->admin;
    uint64_t started_ns = env_now_ns(admin->env);
    uint8_t flags = admin_args_has(sending->args, "leave-open") ? OPERATOR_SEND_LEAVE_OPEN : 0;
    char id[ADMIN_MESSAGE_ID_BYTES];
    struct operator_sent sent;

    message_sender_id(run, sending->started++, id);
    message.message_id = bytes_from_text(id);
    message.client = run;
    (void)cmd_message_due(sending->args, env_wall_ms(admin->env), &message.delivery_time_ms);
    if (message.delivery_time_ms != 0)
        message.message_type = META_TOPIC_DELAY;
    size_t size_bytes = record_message_check(&message);
    sending->is_stopped = size_bytes == 0;
    if (sending->is_stopped) {
        send_run_note_failure(sending, ADMIN_USAGE, "the tag, a key or a property is too long");
        return;
    }
    struct writer out = writer_make(mem_realloc(admin->mem, NULL, size_bytes), size_bytes);
    record_message_encode(&out, &message);
    ASSERT(!out.failed);
    enum admin_code code =
        message_sender_call(sender, flags, 0, writer_slice(&out), admin_deadline_ns(admin), &sent);
    mem_free(admin->mem, out.base);
    if (code == ADMIN_DONE)
        (void)send_run_note_success(sending, env_now_ns(admin->env) - started_ns, id,
            sent.queue < QUEUES_MAX ? (int64_t)sent.queue : -1, (int64_t)sent.offset);
    else
        send_run_note_failure(sending, code, sent.text);
    sending->is_stopped = code != ADMIN_DONE && code != ADMIN_REFUSED;
}

int send_as_operator(struct send_run *sending)
{
    struct admin *admin = sending->admin;
    uint64_t run = env_random(admin->env) | 1;
    struct message_sender sender;
    struct test_message test;
    char id[ADMIN_MESSAGE_ID_BYTES], detail[128];

    message_sender_id(run, 0, id);
    (void)text_format(detail, sizeof(detail), "id=%s count=%" PRIu64 " bytes=%zu", id,
        sending->count, sending->body.size_bytes);
    ADMIN_TRY(message_sender_open(&sender, admin, sending->args, sending->topic, detail));
    if (admin->is_dry_run)
        return send_run_print_dry(sending);
    test_message_fill(&test, sending, sender.topic_type);
    send_run_begin(sending);
    while (
        !sending->is_stopped && sending->started < sending->count && !admin_limit_is_over(admin)) {
        if (send_run_due_ns(sending) > env_now_ns(admin->env))
            (void)admin_wait(admin, u64_min(send_run_due_ns(sending), admin_limit_end_ns(admin)));
        else
            test_message_send(sending, &sender, test.message, run);
    }
    return send_run_report(sending, env_now_ns(admin->env) - sending->begun_ns);
}
