/* See message_sender.h. */
#include "tools/tidectl/cmd/messages/message_sender.h"

#include <inttypes.h>

#include "base/assert.h"
#include "base/text.h"
#include "tools/tidectl/cmd/messages/cmd_message.h"
#include "tools/tidectl/tool_ask.h"
#include "tools/tidectl/tool_search.h"

#define CALL_MS  8000u /* a node gives up sooner, unless it hangs */
#define PAUSE_MS 100u

int message_sender_check_format(const struct tool_meta *meta, const char *what)
{
    const struct meta_row *cluster = tool_view_next(&meta->view, META_TABLE_CLUSTER, NULL);

    if (cluster != NULL && cluster->cluster.format >= FORMAT_CONSOLE)
        return TOOL_DONE;
    return tool_fail(TOOL_CONFLICT, what,
        "upgrade all nodes to this version, then run `tidectl cluster upgrade finalize`",
        "this needs format %u, which the cluster does not have yet", FORMAT_CONSOLE);
}

int message_sender_open(struct message_sender *sender, struct tool *tool,
    const struct tool_args *args, const char *topic, const char *detail)
{
    int code = tool_kind_begin(tool, args, &tool_search_kind);

    if (code != TOOL_DONE)
        return code;
    const struct meta_row *row =
        tool_view_find(&tool->service->view, META_TABLE_TOPIC, tool->service->instance.id, topic);
    if (row == NULL)
        return tool_meta_unknown("topic", topic);
    *sender = (struct message_sender){
        .topic_type = row->topic.type, .meta = tool->service, .topic = topic, .detail = detail
    };
    return message_sender_check_format(tool->service, topic);
}

static enum status call_any(
    struct message_sender *sender, struct bytes request, uint64_t deadline_ns, struct bytes *out)
{
    struct tool *tool = sender->meta->tool;

    for (;;) {
        sender->called_ns = env_now_ns(tool->env);
        const struct meta_node *node = tool_ask_node(&sender->meta->view, sender->turn);
        enum status status = node == NULL ? STATUS_UNAVAILABLE
                                          : tool_meta_call_node(sender->meta, node, OPERATOR_SEND,
                                                request, u64_min(tool->timeout_ms, CALL_MS), out);

        sender->turn += status != STATUS_OK;
        if (status_class(status) != STATUS_CLASS_RETRY || !tool_pause(tool, PAUSE_MS, deadline_ns))
            return status;
    }
}

enum tool_exit message_sender_call(struct message_sender *sender, uint8_t flags, uint32_t queue,
    struct bytes records, uint64_t deadline_ns, struct operator_sent *out)
{
    struct tool *tool = sender->meta->tool;
    const struct operator_send send = { .order = { .instance = sender->meta->instance.id,
                                            .shard = ASK_EVERY_SHARD,
                                            .verb = ASK_SEND,
                                            .note = { bytes_from_text(sender->topic),
                                                bytes_from_text(sender->detail),
                                                sender->is_sequel },
                                            .actor = bytes_from_text(tool->actor) },
        .flags = flags,
        .queue = queue,
        .records = records };
    size_t size_bytes = operator_send_bytes(&send);
    struct writer request = writer_make(mem_realloc(tool->mem, NULL, size_bytes), size_bytes);
    struct bytes answer;

    operator_send_encode(&request, &send);
    ASSERT(!request.failed);
    enum status status = call_any(sender, writer_slice(&request), deadline_ns, &answer);
    mem_free(tool->mem, request.base);
    sender->is_sequel = true;
    if (status == STATUS_OK && operator_sent_decode(answer, out) == STATUS_OK &&
        out->count - 1 < SEND_MESSAGES_MAX)
        return cmd_message_exit((int)out->code);
    *out = (struct operator_sent){ .count = SEND_MESSAGES_MAX };
    (void)text_format(out->text, sizeof(out->text), "the compute nodes: %s",
        status == STATUS_OK ? "the answer cannot be read" : status_text(status));
    return status == STATUS_OK ? TOOL_UNCERTAIN : tool_exit_of(status);
}

void message_sender_id(uint64_t run, uint64_t number, char *out)
{
    (void)text_format(out, TOOL_MESSAGE_ID_BYTES, "01%016" PRIX64 "%016" PRIX64, run, number);
}
