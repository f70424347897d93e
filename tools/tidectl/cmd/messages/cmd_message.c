/* tidectl message: the table of its verbs and their flags. */
#include "tools/tidectl/cmd/messages/cmd_message.h"

#include "tools/tidectl/cmd/cmd.h"
#include "tools/tidectl/cmd/messages/cmd_message_find.h"
#include "tools/tidectl/tool_kind.h"

#define CLIENT_FLAG                                                                                \
    { "client", 0, TOOL_FLAG_TEXT, "FILE", "client.json file with the endpoint and credentials" }

static const struct tool_flag send_flags[] = {
    { "key", 0, TOOL_FLAG_LIST, "K", "key by which you can find the message; can be repeated" },
    { "tag", 0, TOOL_FLAG_TEXT, "T", "tag by which consumers filter" },
    { "message-group", 0, TOOL_FLAG_TEXT, "G", "send a FIFO message in this message group" },
    { "property", 0, TOOL_FLAG_LIST, "K=V", "user property; can be repeated" },
    { "delay", 0, TOOL_FLAG_DURATION, "TIME",
        "send a DELAY message that is due after this duration" },
    { "deliver-at", 0, TOOL_FLAG_TEXT, "TIME",
        "send a DELAY message that is due at this time, such as 2027-01-31T09:00:00Z" },
    { "priority", 0, TOOL_FLAG_NUMBER, "N",
        "send a PRIORITY message; higher values are delivered first" },
    { "lite", 0, TOOL_FLAG_TEXT, "NAME", "send a LITE message to this lite topic" },
    { "count", 0, TOOL_FLAG_NUMBER, "N", "number of messages to send (default: 1)" },
    { "size", 0, TOOL_FLAG_SIZE, "SIZE", "generate a body of this size instead of using BODY" },
    { "file", 0, TOOL_FLAG_TEXT, "PATH", "read the body from this file; - means standard input" },
    { "rate", 0, TOOL_FLAG_NUMBER, "N",
        "send at most N messages per second (default: 0, no limit)" },
    { "body-base64", 0, TOOL_FLAG_TEXT, "TEXT", "the body in base64, instead of BODY" },
    { "leave-open", 0, TOOL_FLAG_BOOL, "",
        "send a TRANSACTION message and do not commit it; needs --instance" },
    { "instance", 0, TOOL_FLAG_TEXT, "NAME",
        "send as an operator to this instance, without client.json" },
    CLIENT_FLAG,
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};
static const struct tool_flag receive_flags[] = {
    { "group", 0, TOOL_FLAG_TEXT, "G", "consumer group (default: the group in client.json)" },
    { "count", 0, TOOL_FLAG_NUMBER, "N", "stop after N messages (default: 1)" },
    { "ack", 0, TOOL_FLAG_BOOL, "", "acknowledge the received messages" },
    { "wait", 0, TOOL_FLAG_DURATION, "TIME",
        "stop when no message arrives for this long (default: 10s)" },
    { "invisible", 0, TOOL_FLAG_DURATION, "TIME",
        "time until an unacknowledged message is delivered again (default: 30s)" },
    { "tag", 0, TOOL_FLAG_TEXT, "EXPR",
        "only messages with this tag; write several tags as 'a || b'" },
    { "sql", 0, TOOL_FLAG_TEXT, "EXPR", "only messages that match this SQL92 expression" },
    CLIENT_FLAG,
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};
static const struct tool_flag recall_flags[] = {
    { "instance", 0, TOOL_FLAG_TEXT, "NAME",
        "recall by message id, as an operator in this instance" },
    CLIENT_FLAG,
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};
static const struct tool_flag tail_flags[] = {
    { "from", 0, TOOL_FLAG_TEXT, "WHERE",
        "where to start: latest (default), earliest, -10 (the last 10 of each queue), -15m (15 "
        "minutes ago), a time, or an offset" },
    { "count", 0, TOOL_FLAG_NUMBER, "N", "stop after N messages (default: 0, no limit)" },
    { "wait", 0, TOOL_FLAG_DURATION, "TIME",
        "stop when no message arrives for this long (default: no limit)" },
    { "tag", 0, TOOL_FLAG_TEXT, "EXPR",
        "only messages with this tag; write several tags as 'a || b'" },
    { "sql", 0, TOOL_FLAG_TEXT, "EXPR", "only messages that match this SQL92 expression" },
    { "cursor", 0, TOOL_FLAG_TEXT, "CURSOR",
        "print one page as an operator, from latest, earliest or the cursor of the last page" },
    TOOL_FLAG_BODY_LIMIT,
    { "instance", 0, TOOL_FLAG_TEXT, "NAME", "with --cursor: the instance (default: default)" },
    CLIENT_FLAG,
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};
static const struct tool_flag transactions_flags[] = {
    { "count", 0, TOOL_FLAG_NUMBER, "N", "show the oldest N transactions (default: 100)" },
    TOOL_FLAG_INSTANCE,
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};
static const struct tool_flag resolve_flags[] = {
    { "commit", 0, TOOL_FLAG_BOOL, "", "commit the transaction, so that its message is delivered" },
    { "rollback", 0, TOOL_FLAG_BOOL, "",
        "roll back the transaction, so that its message is never delivered" },
    TOOL_FLAG_INSTANCE,
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};

const struct tool_command tool_cmd_message[] = {
    { "message", "send", "TOPIC [BODY|-] [--file PATH] [--count N --size N --rate N]",
        "Send messages to a topic; the body can come from a pipe",
        "tidectl message send demo hello --tag greeting --property lang=en", send_flags, 1, 2, NULL,
        cmd_message_send },
    { "message", "receive", "TOPIC --group G [--count N] [--ack]",
        "Receive messages as a member of a consumer group",
        "tidectl message receive demo --group demo-group --count 10 --ack", receive_flags, 1, 1,
        NULL, cmd_message_receive },
    { "message", "recall", "TOPIC HANDLE | TOPIC ID --instance NAME",
        "Cancel a DELAY message that is not due yet", "tidectl message recall reminders HANDLE",
        recall_flags, 2, 2, NULL, cmd_message_recall },
    { "message", "tail", "TOPIC [--from WHERE] [--count N]",
        "Print a topic's messages as they arrive, without a consumer group",
        "tidectl message tail demo --from -15m --tag greeting", tail_flags, 1, 1, NULL,
        cmd_message_tail },
    { "message", "transactions", "[TOPIC] [--count N]", "List open transactions, oldest first",
        "tidectl message transactions payments", transactions_flags, 0, 1, NULL,
        cmd_message_transactions },
    { "message", "resolve", "ID --commit|--rollback",
        "Commit or roll back an open transaction by message id or transaction id",
        "tidectl message resolve 01AABBCCDDEEFF00010000002A00000001 --commit", resolve_flags, 1, 1,
        NULL, cmd_message_resolve },
    { "message", "show", "ID", "Show a message and its dead letters by message id",
        "tidectl message show 0156F7E71C361B21BC024CCDBE00000000", cmd_message_show_flags, 1, 1,
        &tool_search_kind, cmd_message_show },
    { "message", "query", "[TOPIC] [--key K] [--time FROM[..TO]]",
        "Find messages by key, or by topic and time",
        "tidectl message query orders --key order-7 --time -2h", cmd_message_query_flags, 0, 1,
        &tool_search_kind, cmd_message_query },
    { "message", "story", "ID", "Show the history of a message and its state in each group",
        "tidectl message story 0156F7E71C361B21BC024CCDBE00000000", cmd_message_id_flags, 1, 1,
        &tool_search_kind, cmd_message_story },
    { "message", "dlq", "list GROUP | resend GROUP ID... | resend GROUP --all",
        "List a group's dead letters, or resend them to the group",
        "tidectl message dlq resend billing --all --time -2h", cmd_message_dlq_flags, 2,
        TOOL_WORDS_MAX, &tool_search_kind, cmd_message_dlq },
    { "message", "export", "TOPIC [--file PATH] [--time FROM[..TO]]",
        "Write a topic's messages as JSON lines",
        "tidectl message export orders --time -2h --file orders.jsonl", cmd_message_export_flags, 1,
        1, &tool_search_kind, cmd_message_export },
    { "message", "import", "TOPIC [--file PATH] [--from-line N]",
        "Send the messages of a file of JSON lines to a topic",
        "tidectl message import orders-copy --file orders.jsonl", cmd_message_import_flags, 1, 1,
        NULL, cmd_message_import },
    { 0 },
};
