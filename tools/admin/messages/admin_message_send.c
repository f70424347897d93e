/* The operation `message send`: an operator sends to a compute node, one message at a time. */
#include <inttypes.h>

#include "base/assert.h"
#include "base/text.h"
#include "tools/admin/admin_kind.h"
#include "tools/admin/admin_limit.h"
#include "tools/admin/messages/message_json.h"
#include "tools/admin/messages/message_sender.h"
#include "tools/admin/messages/send_run.h"

/* Returns the message of the flags, without its id and its type. It borrows `keys`. */
static struct record_message test_message_make(const struct send_run *sending, struct bytes *keys)
{
    const struct admin_args *args = sending->args;
    const struct admin_flag_value *given = admin_args_value(args, "key");

    for (unsigned i = 0; i < given->list_count; i++)
        keys[i] = bytes_from_text(given->list[i]);
    return (struct record_message){ .body_encoding = ENCODING_IDENTITY,
        .has_tag = admin_args_has(args, "tag"),
        .has_message_group = admin_args_has(args, "message-group"),
        .has_priority = admin_args_has(args, "priority"),
        .priority = (uint32_t)admin_args_number(args, "priority", 0),
        .key_count = given->list_count,
        .property_count = sending->property_count,
        .keys = keys,
        .properties = sending->properties,
        .tag = bytes_from_text(admin_args_text(args, "tag", "")),
        .born_host = BYTES_LITERAL("tidectl"),
        .message_group = bytes_from_text(admin_args_text(args, "message-group", "")),
        .lite_topic = bytes_from_text(admin_args_text(args, "lite", "")),
        .delivery_time_ms = send_run_delivery_ms(sending),
        .body = sending->body };
}

static enum admin_code test_message_call(struct send_run *sending, struct message_sender *sender,
    uint64_t run, const char *id, struct operator_sent *sent)
{
    struct bytes keys[ADMIN_REPEAT_MAX];
    struct record_message message = test_message_make(sending, keys);
    struct admin *admin = sending->admin;
    uint8_t flags = admin_args_has(sending->args, "leave-open") ? OPERATOR_SEND_LEAVE_OPEN : 0;

    message.message_id = bytes_from_text(id);
    message.client = run;
    message.message_type = message_json_type_implied(&message);
    if (message.message_type == META_TOPIC_NORMAL &&
        (flags != 0 || sender->topic_type == META_TOPIC_TRANSACTION))
        message.message_type = META_TOPIC_TRANSACTION;
    size_t size_bytes = record_message_check(&message);
    if (size_bytes == 0) {
        *sent = (struct operator_sent){ .text = "the tag, a key or a property is too long" };
        return ADMIN_USAGE;
    }
    struct writer out = writer_make(mem_realloc(admin->mem, NULL, size_bytes), size_bytes);
    record_message_encode(&out, &message);
    ASSERT(!out.failed);
    enum admin_code code =
        message_sender_call(sender, flags, 0, writer_slice(&out), admin_deadline_ns(admin), sent);
    mem_free(admin->mem, out.base);
    return code;
}

static void test_message_send(struct send_run *sending, struct message_sender *sender, uint64_t run)
{
    struct admin *admin = sending->admin;
    uint64_t started_ns = env_now_ns(admin->env);
    char id[ADMIN_MESSAGE_ID_BYTES];
    struct operator_sent sent;

    message_sender_id(run, sending->started++, id);
    enum admin_code code = test_message_call(sending, sender, run, id, &sent);
    if (code == ADMIN_DONE)
        (void)send_run_note_success(sending, env_now_ns(admin->env) - started_ns, id,
            sent.queue < QUEUES_MAX ? (int64_t)sent.queue : -1, (int64_t)sent.offset);
    else
        send_run_note_failure(sending, code, sent.text);
    sending->is_stopped = code != ADMIN_DONE && code != ADMIN_REFUSED;
}

int admin_message_send_all(struct send_run *sending, struct json_value **out)
{
    struct admin *admin = sending->admin;
    uint64_t run = env_random(admin->env) | 1;
    struct message_sender sender;
    char id[ADMIN_MESSAGE_ID_BYTES], detail[128], subject[SEND_SUBJECT_BYTES];

    message_sender_id(run, 0, id);
    (void)text_format(detail, sizeof(detail), "id=%s count=%" PRIu64 " bytes=%zu", id,
        sending->count, sending->body.size_bytes);
    ADMIN_TRY(message_sender_open(&sender, admin, sending->args, sending->topic, detail));
    send_run_subject(sending, subject);
    if (admin->is_dry_run) {
        struct operator_sent sent;
        enum admin_code code = test_message_call(sending, &sender, run, id, &sent);

        return code == ADMIN_DONE ? admin_kind_dry_run(subject, "sent", out)
                                  : admin_fail(admin, code, sending->topic,
                                        send_run_remedy(sent.text), "%s", sent.text);
    }
    send_run_begin(sending);
    while (
        !sending->is_stopped && sending->started < sending->count && !admin_limit_is_over(admin)) {
        if (send_run_due_ns(sending) > env_now_ns(admin->env))
            (void)admin_wait(admin, u64_min(send_run_due_ns(sending), admin_limit_end_ns(admin)));
        else
            test_message_send(sending, &sender, run);
    }
    return send_run_end(sending, out);
}

static int send_given(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    struct send_run sending;

    ASSERT(!admin_args_has(args, "file")); /* tidectl reads such bodies */
    ASSERT(!admin_args_has(args, "size"));
    ADMIN_TRY(send_run_init(&sending, admin, args));
    void *decoded = (void *)(uintptr_t)sending.body.base;
    if (decoded == NULL)
        sending.body = bytes_from_text(args->words[1]);
    int code = admin_message_send_all(&sending, out);
    mem_free(admin->mem, decoded);
    return code;
}

static const struct admin_flag send_flags[] = {
    ADMIN_FLAG(LIST, "key", "K", "key by which you can find the message; can be repeated",
        .is_http = true),
    ADMIN_FLAG(TEXT, "tag", "T", "tag by which consumers filter", .is_http = true),
    ADMIN_FLAG(
        TEXT, "message-group", "G", "send a FIFO message in this message group", .is_http = true),
    ADMIN_FLAG(LIST, "property", "K=V", "user property; can be repeated"),
    ADMIN_FLAG(DURATION, "delay", "TIME", "send a DELAY message that is due after this duration",
        .is_http = true),
    ADMIN_FLAG(TEXT, "deliver-at", "TIME",
        "send a DELAY message that is due at this time, such as 2027-01-31T09:00:00Z",
        .is_http = true),
    ADMIN_FLAG(NUMBER, "priority", "N",
        "send a PRIORITY message; higher values are delivered first", .is_http = true),
    ADMIN_FLAG(TEXT, "lite", "NAME", "send a LITE message to this lite topic", .is_http = true),
    ADMIN_FLAG(NUMBER, "count", "N", "number of messages to send (default: 1)"),
    ADMIN_FLAG(SIZE, "size", "SIZE", "generate a body of this size instead of using BODY"),
    ADMIN_FLAG(TEXT, "file", "PATH", "read the body from this file; - means standard input"),
    ADMIN_FLAG(NUMBER, "rate", "N", "send at most N messages per second (default: 0, no limit)"),
    ADMIN_FLAG(TEXT, "body-base64", "TEXT", "the body in base64, instead of BODY"),
    ADMIN_FLAG(BOOL, "leave-open", "",
        "send a TRANSACTION message and do not commit it; needs --instance", .needs = "instance",
        .is_http = true),
    ADMIN_FLAG(
        TEXT, "instance", "NAME", "send as an operator to this instance, without client.json"),
    ADMIN_FLAG_CLIENT(.not_with = "instance"),
    { 0 },
};

const struct admin_command admin_message_send =
    ADMIN_COMMAND("message", "send", "TOPIC [BODY|-] [--file PATH] [--count N --size N --rate N]",
        "Send messages to a topic; the body can come from a pipe",
        "tidectl message send demo hello --tag greeting --property lang=en", send_flags, 1, 2,
        .run = send_given);
