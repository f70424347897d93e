/* tidectl message recall, and the delivery time of a message that is sent. */
#include <apache/rocketmq/v2/service.pb-c.h>
#include <stdio.h>

#include "base/text.h"
#include "net/proto/limits.h"
#include "tools/tidectl/cmd/messages/cmd_message.h"
#include "tools/tidectl/cmd/messages/message_from.h"

int cmd_message_due(const struct tool_args *args, uint64_t wall_ms, uint64_t *out_ms)
{
    const char *text = tool_args_text(args, "deliver-at", NULL);
    bool has_delay = tool_args_number(args, "delay", 0) == tool_args_number(args, "delay", 1);
    struct message_from at;

    *out_ms = 0;
    if (has_delay && text != NULL)
        return tool_fail(
            TOOL_USAGE, "--delay", NULL, "use either --delay or --deliver-at, not both");
    if (has_delay)
        *out_ms = wall_ms + u64_min(tool_args_number(args, "delay", 0), INT64_MAX);
    if (text == NULL)
        return TOOL_DONE;
    if (message_from_parse(text, wall_ms, &at) != STATUS_OK || at.kind != MESSAGE_FROM_TIME)
        return tool_fail(TOOL_USAGE, "--deliver-at",
            "for example, --deliver-at 2027-01-31T09:00:00Z", "\"%s\" is not a time", text);
    if (message_from_is_before_1970(text))
        return tool_fail(TOOL_USAGE, "--deliver-at",
            "for example, --deliver-at 2027-01-31T09:00:00Z", "%s is before 1970 in UTC", text);
    *out_ms = u64_max(at.value, 1);
    return TOOL_DONE;
}

struct recalled {
    int code;
    char text[512];
    char id[NAME_BYTES_MAX + 1];
};

static void on_answer(void *context, const void *message)
{
    struct recalled *recalled = (struct recalled *)context;
    const Apache__Rocketmq__V2__RecallMessageResponse *answer =
        (const Apache__Rocketmq__V2__RecallMessageResponse *)message;

    if (answer->status == NULL)
        return;
    recalled->code = (int)answer->status->code;
    (void)text_copy(
        recalled->text, sizeof(recalled->text), bytes_from_text(answer->status->message));
    (void)text_copy(recalled->id, sizeof(recalled->id), bytes_from_text(answer->message_id));
}

int cmd_message_recall(struct tool *tool, const struct tool_args *args)
{
    Apache__Rocketmq__V2__RecallMessageRequest request =
        APACHE__ROCKETMQ__V2__RECALL_MESSAGE_REQUEST__INIT;
    Apache__Rocketmq__V2__Resource topic = APACHE__ROCKETMQ__V2__RESOURCE__INIT;
    struct recalled recalled = { 0 };
    struct tool_client_call call = { .method = "RecallMessage",
        .request = &request.base,
        .timeout_ms = tool->timeout_ms,
        .answer = &apache__rocketmq__v2__recall_message_response__descriptor,
        .on_message = on_answer,
        .context = &recalled };
    struct tool_client_config config;
    struct tool_client *client;
    int code = tool_client_load(tool, tool_args_text(args, "client", NULL), &config);

    if (code == TOOL_DONE)
        code = tool_client_open(tool, &config, tool_deadline_ns(tool), false, &client);
    if (code != TOOL_DONE)
        return code;
    topic.name = (char *)(uintptr_t)args->words[0];
    request.topic = &topic;
    request.recall_handle = (char *)(uintptr_t)args->words[1];
    tool_client_run(client, &call);
    if (call.status != STATUS_OK)
        return tool_fail(tool_exit_of(call.status), topic.name, NULL, "%s", call.text);
    if (recalled.code == 0)
        return tool_fail(TOOL_UNCERTAIN, topic.name, NULL, "cannot read the server's response");
    if (recalled.code != CODE_OK)
        return tool_fail(cmd_message_exit(recalled.code), topic.name, NULL, "%s", recalled.text);
    if (tool->output != TOOL_JSON) {
        printf("recalled %s\n", recalled.id);
        return TOOL_DONE;
    }
    struct json_value *object = json_make_object();
    json_put_text(object, "messageId", recalled.id);
    json_put_bool(object, "recalled", true);
    return tool_print_json(tool, object);
}
