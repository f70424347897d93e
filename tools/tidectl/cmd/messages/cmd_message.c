/* tidectl message: the table of its verbs and their flags. */
#include "tools/tidectl/cmd/messages/cmd_message.h"

#include "tools/admin/admin_kind.h"
#include "tools/tidectl/cmd/cmd.h"
#include "tools/tidectl/cmd/messages/cmd_message_find.h"

#define CLIENT_FLAG(...)                                                                           \
    ADMIN_FLAG(                                                                                    \
        TEXT, "client", "FILE", "client.json file with the endpoint and credentials", __VA_ARGS__)

static const struct admin_flag send_flags[] = {
    ADMIN_FLAG(LIST, "key", "K", "key by which you can find the message; can be repeated"),
    ADMIN_FLAG(TEXT, "tag", "T", "tag by which consumers filter"),
    ADMIN_FLAG(TEXT, "message-group", "G", "send a FIFO message in this message group"),
    ADMIN_FLAG(LIST, "property", "K=V", "user property; can be repeated"),
    ADMIN_FLAG(DURATION, "delay", "TIME", "send a DELAY message that is due after this duration"),
    ADMIN_FLAG(TEXT, "deliver-at", "TIME",
        "send a DELAY message that is due at this time, such as 2027-01-31T09:00:00Z"),
    ADMIN_FLAG(
        NUMBER, "priority", "N", "send a PRIORITY message; higher values are delivered first"),
    ADMIN_FLAG(TEXT, "lite", "NAME", "send a LITE message to this lite topic"),
    ADMIN_FLAG(NUMBER, "count", "N", "number of messages to send (default: 1)"),
    ADMIN_FLAG(SIZE, "size", "SIZE", "generate a body of this size instead of using BODY"),
    ADMIN_FLAG(TEXT, "file", "PATH", "read the body from this file; - means standard input"),
    ADMIN_FLAG(NUMBER, "rate", "N", "send at most N messages per second (default: 0, no limit)"),
    ADMIN_FLAG(TEXT, "body-base64", "TEXT", "the body in base64, instead of BODY"),
    ADMIN_FLAG(BOOL, "leave-open", "",
        "send a TRANSACTION message and do not commit it; needs --instance", .needs = "instance"),
    ADMIN_FLAG(
        TEXT, "instance", "NAME", "send as an operator to this instance, without client.json"),
    CLIENT_FLAG(.not_with = "instance"),
    { 0 },
};
static const struct admin_flag receive_flags[] = {
    ADMIN_FLAG(TEXT, "group", "G", "consumer group (default: the group in client.json)"),
    ADMIN_FLAG(NUMBER, "count", "N", "stop after N messages (default: 1)"),
    ADMIN_FLAG(BOOL, "ack", "", "acknowledge the received messages"),
    ADMIN_FLAG(
        DURATION, "wait", "TIME", "stop when no message arrives for this long (default: 10s)"),
    ADMIN_FLAG(DURATION, "invisible", "TIME",
        "time until an unacknowledged message is delivered again (default: 30s)"),
    ADMIN_FLAG(TEXT, "tag", "EXPR", "only messages with this tag; write several tags as 'a || b'"),
    ADMIN_FLAG(TEXT, "sql", "EXPR", "only messages that match this SQL92 expression"),
    CLIENT_FLAG(),
    { 0 },
};
static const struct admin_flag recall_flags[] = {
    ADMIN_FLAG(TEXT, "instance", "NAME", "recall by message id, as an operator in this instance"),
    CLIENT_FLAG(.not_with = "instance"),
    { 0 },
};
static const struct admin_flag tail_flags[] = {
    ADMIN_FLAG(TEXT, "from", "WHERE",
        "where to start: latest (default), earliest, -10 (the last 10 of each queue), -15m (15 "
        "minutes ago), a time, or an offset",
        .choices = "earliest|latest"),
    ADMIN_FLAG(NUMBER, "count", "N", "stop after N messages (default: 0, no limit)"),
    ADMIN_FLAG(
        DURATION, "wait", "TIME", "stop when no message arrives for this long (default: no limit)"),
    ADMIN_FLAG(TEXT, "tag", "EXPR", "only messages with this tag; write several tags as 'a || b'"),
    ADMIN_FLAG(TEXT, "sql", "EXPR", "only messages that match this SQL92 expression"),
    ADMIN_FLAG(TEXT, "cursor", "CURSOR",
        "print one page as an operator, from latest, earliest or the cursor of the last page"),
    ADMIN_FLAG_BODY_LIMIT,
    ADMIN_FLAG(TEXT, "instance", "NAME", "with --cursor: the instance (default: default)"),
    CLIENT_FLAG(),
    { 0 },
};
static const struct admin_flag transactions_flags[] = {
    ADMIN_FLAG(NUMBER, "count", "N", "show the oldest N transactions (default: 100)"),
    ADMIN_FLAG_INSTANCE,
    { 0 },
};
static const struct admin_flag resolve_flags[] = {
    ADMIN_FLAG(BOOL, "commit", "", "commit the transaction, so that its message is delivered"),
    ADMIN_FLAG(
        BOOL, "rollback", "", "roll back the transaction, so that its message is never delivered"),
    ADMIN_FLAG_INSTANCE,
    { 0 },
};

const struct tool_command tool_cmd_message[] = {
    TOOL_COMMAND(cmd_message_send, "message", "send",
        "TOPIC [BODY|-] [--file PATH] [--count N --size N --rate N]",
        "Send messages to a topic; the body can come from a pipe",
        "tidectl message send demo hello --tag greeting --property lang=en", send_flags, 1, 2),
    TOOL_COMMAND(cmd_message_receive, "message", "receive", "TOPIC --group G [--count N] [--ack]",
        "Receive messages as a member of a consumer group",
        "tidectl message receive demo --group demo-group --count 10 --ack", receive_flags, 1, 1,
        .no_dry_run = "`tidectl message tail` shows messages and changes nothing"),
    TOOL_COMMAND(cmd_message_recall, "message", "recall", "TOPIC HANDLE | TOPIC ID --instance NAME",
        "Cancel a DELAY message that is not due yet", "tidectl message recall reminders HANDLE",
        recall_flags, 2, 2),
    TOOL_COMMAND(cmd_message_tail, "message", "tail", "TOPIC [--from WHERE] [--count N]",
        "Print a topic's messages as they arrive, without a consumer group",
        "tidectl message tail demo --from -15m --tag greeting", tail_flags, 1, 1,
        .is_unlimited = true),
    TOOL_COMMAND(cmd_message_transactions, "message", "transactions", "[TOPIC] [--count N]",
        "List open transactions, oldest first", "tidectl message transactions payments",
        transactions_flags, 0, 1, .is_view = true),
    TOOL_COMMAND(cmd_message_resolve, "message", "resolve", "ID --commit|--rollback",
        "Commit or roll back an open transaction by message id or transaction id",
        "tidectl message resolve 01AABBCCDDEEFF00010000002A00000001 --commit", resolve_flags, 1, 1),
    TOOL_COMMAND(cmd_message_show, "message", "show", "ID",
        "Show a message and its dead letters by message id",
        "tidectl message show 0156F7E71C361B21BC024CCDBE00000000", cmd_message_show_flags, 1, 1,
        .kind = &admin_search_kind),
    TOOL_COMMAND(cmd_message_query, "message", "query", "[TOPIC] [--key K] [--time FROM[..TO]]",
        "Find messages by key, or by topic and time",
        "tidectl message query orders --key order-7 --time -2h", cmd_message_query_flags, 0, 1,
        .kind = &admin_search_kind),
    TOOL_COMMAND(cmd_message_story, "message", "story", "ID",
        "Show the history of a message and its state in each group",
        "tidectl message story 0156F7E71C361B21BC024CCDBE00000000", cmd_message_id_flags, 1, 1,
        .kind = &admin_search_kind, .is_view = true),
    TOOL_COMMAND(cmd_message_dlq, "message", "dlq",
        "list GROUP | resend GROUP ID... | resend GROUP --all",
        "List a group's dead letters, or resend them to the group",
        "tidectl message dlq resend billing --all --time -2h", cmd_message_dlq_flags, 2,
        ADMIN_WORDS_MAX, .kind = &admin_search_kind, .is_view = true, .view_word = "list"),
    TOOL_COMMAND(cmd_message_export, "message", "export", "TOPIC [--file PATH] [--time FROM[..TO]]",
        "Write a topic's messages as JSON lines",
        "tidectl message export orders --time -2h --file orders.jsonl", cmd_message_export_flags, 1,
        1, .kind = &admin_search_kind, .is_unlimited = true),
    TOOL_COMMAND(cmd_message_import, "message", "import", "TOPIC [--file PATH] [--from-line N]",
        "Send the messages of a file of JSON lines to a topic",
        "tidectl message import orders-copy --file orders.jsonl", cmd_message_import_flags, 1, 1,
        .is_unlimited = true),
    { 0 },
};
