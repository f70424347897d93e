/* tidectl message: the table of its verbs, and how their results are printed. */
#include "tools/tidectl/cmd/messages/cmd_message.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "base/text.h"
#include "net/proto/access_rule.h"
#include "net/proto/lite.h"
#include "tools/admin/admin_text.h"
#include "tools/admin/admin_usable.h"
#include "tools/admin/messages/admin_search.h"
#include "tools/tidectl/cmd/cmd.h"
#include "tools/tidectl/cmd/messages/message_body.h"

#define CELL_BYTES      257
#define BODY_CELL_BYTES 61

/* ---- tables ---------------------------------------------------------------------------------- */

/* Of ASCII, or of the second block of Latin-1. `text` is UTF-8. */
static bool is_control(const char *text)
{
    const unsigned char *at = (const unsigned char *)text;

    return at[0] < 0x20 || at[0] == 0x7F || (at[0] == 0xC2 && at[1] < 0xA0);
}

static size_t character_bytes(const char *text)
{
    return u64_max(1, text_utf8_size(bytes_make(text, strnlen(text, 4))));
}

static void cell_add(struct tool_table *table, const char *text, size_t limit_bytes, bool is_cut)
{
    char cell[CELL_BYTES + 4];
    size_t used = 0;

    for (; *text != 0 && used + 1 < limit_bytes; text += character_bytes(text)) {
        size_t size_bytes = is_control(text) ? 1 : character_bytes(text);

        memcpy(cell + used, is_control(text) ? " " : text, size_bytes);
        used += size_bytes;
    }
    tool_table_cell(table, "%.*s%s", (int)used, cell, is_cut || *text != 0 ? "..." : "");
}

static void text_print(const char *text)
{
    for (; *text != 0; text += character_bytes(text)) {
        char character[8], escaped[16] = " ";

        (void)text_copy(character, sizeof(character), bytes_make(text, character_bytes(text)));
        if (!is_control(text) || *text == '\n' || *text == '\t')
            admin_text_escape(character, true, escaped, sizeof(escaped));
        (void)fputs(escaped, stdout);
    }
}

static void cell_text(struct tool_table *table, const struct json_value *row, const char *key)
{
    cell_add(table, json_get_text(row, key, ""), CELL_BYTES, false);
}

static void cell_keys(struct tool_table *table, const struct json_value *row, const char *key)
{
    const struct json_value *keys = json_get(row, key);

    cell_add(table, json_at_text(keys, 0, ""), CELL_BYTES, json_count(keys) > 1);
}

static void cell_body(struct tool_table *table, const struct json_value *row, const char *key)
{
    const char *whole = json_get_text(row, key, NULL);
    const char *text = json_get_text(row, "bodyBegin", whole);

    if (text != NULL)
        cell_add(table, text, BODY_CELL_BYTES, whole == NULL);
    else
        tool_table_cell(table, "(%" PRIu64 " bytes)", json_get_u64(row, "bodyBytes", 0));
}

/* A message that is in no queue has no offset: the cell says why. */
static void cell_offset(struct tool_table *table, const struct json_value *row, const char *key)
{
    uint64_t offset = json_get_u64(row, key, UINT64_MAX);

    if (offset != UINT64_MAX)
        tool_table_cell(table, "%" PRIu64, offset);
    else
        tool_table_cell(table, "%s", json_get_text(row, "state", "-"));
}

/* The number of a lite topic's queue is internal, so the cell has its name. */
static void cell_queue(struct tool_table *table, const struct json_value *row, const char *key)
{
    uint64_t queue = json_get_u64(row, key, UINT64_MAX);

    if (queue == UINT64_MAX)
        tool_table_cell(table, "-");
    else if (queue >= LITE_QUEUE_FIRST)
        tool_table_cell(table, "lite:%s", json_get_text(row, "liteTopic", ""));
    else
        tool_table_cell(table, "%" PRIu64, queue);
}

static const struct tool_column query_columns[] = {
    { "MESSAGE", "messageId", cell_text },
    { "STORED", "stored", NULL },
    { "TOPIC", "topic", NULL },
    { "QUEUE", "queue", cell_queue },
    { "OFFSET", "offset", cell_offset },
    { "TAG", "tag", cell_text },
    { "KEY", "keys", cell_keys },
    { "BODY", "body", cell_body },
    { 0 },
};

static const struct tool_column dead_columns[] = {
    { "MESSAGE", "messageId", cell_text },
    { "DEAD SINCE", "stored", NULL },
    { "FROM", "originTopic", cell_text },
    { "ATTEMPTS", "attempts", NULL },
    { "RESENT", "resent", NULL },
    { "KEY", "keys", cell_keys },
    { "BODY", "body", cell_body },
    { "HANDLED", "handled", NULL },
    { 0 },
};

static const struct tool_column event_columns[] = {
    { "TIME", "at", NULL },
    { "EVENT", "event", NULL },
    { "GROUP", "group", NULL },
    { "NODE", "node", cell_text },
    { "SHARD", "shard", NULL },
    { "POSITION", "position", NULL },
    { "DETAIL", "detail", cell_text },
    { 0 },
};

static const struct tool_column standing_columns[] = {
    { "GROUP", "group", NULL },
    { "TOPIC", "topic", NULL },
    { "NOW", "state", NULL },
    { "DETAIL", "detail", NULL },
    { 0 },
};

static const struct tool_column transaction_columns[] = {
    { "MESSAGE", "messageId", NULL },
    { "TOPIC", "topic", NULL },
    { "STORED", "stored", NULL },
    { "CHECKS", "checks", NULL },
    { "NEXT CHECK", "nextCheck", NULL },
    { "PARKED UNTIL", "expires", NULL },
    { 0 },
};

/* ---- results --------------------------------------------------------------------------------- */

static void show_print(
    struct admin *admin, UNUSED const struct admin_args *args, const struct json_value *result)
{
    static const char *const keys[] = { "messageId", "topic", "queue", "offset", "shard",
        "position", "place", "type", "state", "stored", "born", "bornHost", "tag", "messageGroup",
        "originTopic", "deliveryTime", "priority", "liteTopic", "keys", "properties", "bodyBytes",
        "plainBytes", "bodyEncoding", "body", "bodyBase64Url", "bodyBegin", "bodyBeginBase64Url" };
    const struct json_value *message;

    for (size_t k = 0; (message = json_at(json_get(result, "messages"), k)) != NULL; k++) {
        printf("%s", k > 0 ? "\n" : "");
        for (size_t i = 0; i < ARRAY_COUNT(keys); i++) {
            const struct json_value *value = json_get(message, keys[i]);
            char *printed = value == NULL ? NULL : json_print(admin->mem, value, JSON_STYLE_LINE);

            if (printed != NULL && strcmp(printed, "null") != 0) {
                printf("%-14s ", keys[i]);
                text_print(json_get_text(message, keys[i], printed));
                printf("\n");
            }
            mem_free(admin->mem, printed);
        }
    }
}

static int show(struct admin *admin, const struct admin_args *args)
{
    struct json_value *result;
    struct bytes body;

    if (!admin_args_has(args, "raw")) {
        int code = admin_command_run(admin, &admin_message_show, args, &result);

        return tool_print_result(admin, args, code, result, show_print);
    }
    int code = admin_message_body(admin, args, &body);
    if (body.base != NULL &&
        (fwrite(body.base, 1, body.size_bytes, stdout) != body.size_bytes || fflush(stdout) != 0))
        code = tool_fail(
            ADMIN_FAILED, "standard output", NULL, "cannot write the body: %s", strerror(errno));
    mem_free(admin->mem, (void *)(uintptr_t)body.base);
    return code;
}

/* Prints the result of a query, or a page of a tail. */
static void query_print(
    struct admin *admin, UNUSED const struct admin_args *args, const struct json_value *result)
{
    tool_print_table(admin, query_columns, json_get(result, "messages"));
    if (json_get(result, "cursor") != NULL)
        printf("cursor: %s\n", json_get_text(result, "cursor", ""));
}

static int tail(struct admin *admin, const struct admin_args *args)
{
    struct json_value *result;

    if (!admin_args_has(args, "cursor") && !admin_args_has(args, "instance") &&
        !admin_args_has(args, "body-limit"))
        return cmd_message_tail(admin, args);
    int code = admin_command_run(admin, &admin_message_tail, args, &result);
    return tool_print_result(admin, args, code, result, query_print);
}

static int story(struct admin *admin, const struct admin_args *args)
{
    struct json_value *result = NULL;
    const char *why_no_group;
    int code = admin_message_tell(admin, args, &result, &why_no_group);

    if (result == NULL || tool_is_json())
        return tool_print_result(admin, args, code, result, NULL);
    tool_print_table(admin, event_columns, json_get(result, "events"));
    printf("\n");
    if (json_count(json_get(result, "groups")) > 0)
        tool_print_table(admin, standing_columns, json_get(result, "groups"));
    else
        printf("%s\n", why_no_group);
    json_release(result);
    return code;
}

static void dlq_print(
    struct admin *admin, const struct admin_args *args, const struct json_value *result)
{
    uint64_t pending_count = json_get_u64(result, "pending", 0);
    uint64_t duplicate_count = json_get_u64(result, "duplicates", 0);
    uint64_t handled_count = json_get_u64(result, "handledBefore", 0);

    if (strcmp(args->words[0], "list") == 0) {
        tool_print_table(admin, dead_columns, json_get(result, "messages"));
        return;
    }
    if (strcmp(args->words[0], "handle") == 0) {
        printf("group %s: %s %" PRIu64 " dead letters as handled; %" PRIu64
               " were handled before\n",
            args->words[1], admin->is_dry_run ? "would mark" : "marked",
            json_get_u64(result, "handled", 0), handled_count);
        return;
    }
    printf("group %s: %s %" PRIu64 " dead letters; %" PRIu64 " were resent before\n",
        args->words[1], admin->is_dry_run ? "would resend" : "resent",
        json_get_u64(result, "resent", 0), json_get_u64(result, "resentBefore", 0));
    if (pending_count > 0)
        printf("%" PRIu64 " need no resend: the group was reset and will receive them anyway\n",
            pending_count);
    if (duplicate_count > 0)
        printf("%" PRIu64 " were skipped: each has a newer dead letter of the same message\n",
            duplicate_count);
    if (handled_count > 0)
        printf("%" PRIu64
               " were skipped because they are handled; --include-handled resends them\n",
            handled_count);
}

static void transactions_print(
    struct admin *admin, UNUSED const struct admin_args *args, const struct json_value *result)
{
    tool_print_table(admin, transaction_columns, json_get(result, "transactions"));
}

/* After a failure, the transactions that have ended are still printed, but not as JSON. */
static int resolve(struct admin *admin, const struct admin_args *args)
{
    struct json_value *ended = json_make_array();
    int code = admin_message_resolve_into(admin, args, ended);

    if (code == ADMIN_DONE && tool_is_json())
        return tool_print_json(admin, ended);
    for (size_t i = 0; i < json_count(ended) && !tool_is_json(); i++) {
        const struct json_value *row = json_at(ended, i);

        printf("%smessage %s of topic %s %s\n", admin->is_dry_run ? "would be: " : "",
            json_get_text(row, "messageId", ""), json_get_text(row, "topic", ""),
            json_get_text(row, "outcome", ""));
    }
    json_release(ended);
    return code;
}

static void recall_print(
    struct admin *admin, const struct admin_args *args, const struct json_value *result)
{
    printf("%s ", admin->is_dry_run ? "would recall" : "recalled");
    text_print(json_get_text(result, "messageId", args->words[1]));
    printf("\n");
}

static int recall(struct admin *admin, const struct admin_args *args)
{
    struct json_value *result = NULL;
    int code = admin_args_has(args, "instance")
                   ? admin_command_run(admin, &admin_message_recall, args, &result)
                   : cmd_message_recall(admin, args, &result);

    return tool_print_result(admin, args, code, result, recall_print);
}

static void send_print(
    struct admin *admin, const struct admin_args *args, const struct json_value *result)
{
    const struct json_value *receipt = json_at(json_get(result, "receipts"), 0);
    bool is_one = admin_args_number(args, "count", 1) == 1 && receipt != NULL;

    if (admin->is_dry_run) {
        (void)tool_print_dry_run(admin, json_get_text(result, "subject", ""), "sent");
        return;
    }
    if (is_one)
        printf("%s\n", json_get_text(receipt, "messageId", ""));
    if (is_one && json_get(receipt, "recallHandle") != NULL)
        printf("recall handle: %s\n", json_get_text(receipt, "recallHandle", ""));
    printf("sent %" PRIu64 ", failed %" PRIu64 ", in doubt %" PRIu64
           " in %.3f s (%.0f/s, p50 %.2f ms, p99 %.2f ms)\n",
        json_get_u64(result, "sent", 0), json_get_u64(result, "failed", 0),
        json_get_u64(result, "uncertain", 0), json_as_number(json_get(result, "seconds")),
        json_as_number(json_get(result, "perSecond")), json_as_number(json_get(result, "p50Ms")),
        json_as_number(json_get(result, "p99Ms")));
}

/* A client's send cannot be tried, so an operator tries it in the instance of the client's user. */
static int try_as_client(struct send_run *sending, struct json_value **out)
{
    struct admin *admin = sending->admin;
    struct admin_args args = *sending->args;
    char instance[NAME_BYTES_MAX + 1] = "", error[ADMIN_ARGS_ERROR_BYTES];
    const struct meta_row *user =
        !admin_args_has(&args, "client") && admin_kind_reaches_cluster(admin)
            ? admin_usable_client_user(admin->service)
            : NULL;

    if (user == NULL)
        return send_as_client(sending, out);
    const struct access_policy policy = ACCESS_POLICY_OF(&user->user);
    struct access_question question = {
        .actions = ACCESS_PUB, .resource = ACCESS_TOPIC, .name = bytes_from_text(sending->topic)
    };
    /* The address that the node would see is not known here, and rules may depend on it. */
    if (!access_policy_allows(&policy, question))
        admin_advise(admin, "note: the rules of the client's user may not allow this send");
    ADMIN_VIEW_EACH (row, &admin->service->view, META_TABLE_INSTANCE) {
        if (row->instance.id.value == user->user.instance.value)
            (void)text_copy(instance, sizeof(instance), row->instance.name);
    }
    if (admin_args_set_at(&args, admin_args_index(&args, "instance"), instance, error) != STATUS_OK)
        return send_as_client(sending, out);
    struct send_run tried = *sending;
    tried.args = &args;
    return admin_message_send_all(&tried, out);
}

/* Unlike the operation, this also takes the body from a file, standard input or --size. */
static int send_body(struct admin *admin, const struct admin_args *args)
{
    struct send_run *sending = (struct send_run *)mem_alloc(admin->mem, sizeof(*sending));
    struct json_value *result = NULL;

    ADMIN_TRY(send_run_init(sending, admin, args));
    if (!admin_args_has(args, "body-base64"))
        ADMIN_TRY(message_body_get(admin, args, STDIN_FILENO, &sending->body));
    int code = admin_args_has(args, "instance") ? admin_message_send_all(sending, &result)
               : admin->is_dry_run              ? try_as_client(sending, &result)
                                                : send_as_client(sending, &result);
    return tool_print_result(admin, args, code, result, send_print);
}

/* ---- the verbs ------------------------------------------------------------------------------- */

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
    ADMIN_FLAG_CLIENT(),
    { 0 },
};

const struct tool_command tool_cmd_message[] = {
    { &admin_message_send, .run = send_body },
    TOOL_COMMAND(cmd_message_receive, "message", "receive", "TOPIC --group G [--count N] [--ack]",
        "Receive messages as a member of a consumer group",
        "tidectl message receive demo --group demo-group --count 10 --ack", receive_flags, 1, 1,
        .no_dry_run = "`tidectl message tail` shows messages and changes nothing"),
    { &admin_message_recall, .run = recall },
    { &admin_message_tail, .run = tail },
    { &admin_message_transactions, .print = transactions_print },
    { &admin_message_resolve, .run = resolve },
    { &admin_message_show, .run = show },
    { &admin_message_query, .print = query_print },
    { &admin_message_story, .run = story },
    { &admin_message_dlq, .print = dlq_print },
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
