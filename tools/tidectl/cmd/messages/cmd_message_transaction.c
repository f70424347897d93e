/* tidectl message: transactions, resolve. Both begin with the list of what is open. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/text.h"
#include "net/proto/transaction.h"
#include "tools/admin/admin_ask.h"
#include "tools/admin/admin_kind.h"
#include "tools/tidectl/cmd/cmd.h"
#include "tools/tidectl/tool_print.h"

#define SHOWN_DEFAULT 100u
#define LINES_MAX     (1u << 22)

struct line {
    struct transaction_open open; /* without its message id */
    uint32_t shard;
    char message_id[TRANSACTION_MESSAGE_ID_BYTES + 1];
};

struct lines {
    struct line *at;
    size_t count;
};

static const struct tool_column columns[] = {
    { "MESSAGE", "messageId", NULL },
    { "TOPIC", "topic", NULL },
    { "STORED", "stored", NULL },
    { "CHECKS", "checks", NULL },
    { "NEXT CHECK", "nextCheck", NULL },
    { 0 },
};

static const struct admin_kind topics = { "topic", META_TABLE_TOPIC, true, NULL };

/* ---- what is open ---------------------------------------------------------------------------- */

/* How many the page had. */
static uint32_t lines_add(struct admin *admin, const struct ask_answer *page, struct lines *lines)
{
    struct reader in = { page->bytes };
    struct transaction_open open;
    uint32_t count = 0;

    lines->at = (struct line *)mem_realloc(
        admin->mem, lines->at, (lines->count + TRANSACTION_LINES_MAX) * sizeof(struct line));
    for (; count < TRANSACTION_LINES_MAX && transaction_open_decode(&in, &open) == STATUS_OK;
        count++) {
        struct line *line = &lines->at[lines->count++];

        *line = (struct line){ .open = open, .shard = page->shard };
        line->open.message_id = BYTES_NONE;
        for (size_t i = 0; i < open.message_id.size_bytes; i++) { /* a client chose these bytes */
            uint8_t byte = open.message_id.base[i];

            line->message_id[i] = (char)(byte >= ' ' && byte <= '~' ? byte : '?');
        }
    }
    return count;
}

static int lines_of_shard(struct admin *admin, uint32_t shard, struct transaction_list list,
    const char *what, struct lines *lines)
{
    for (;;) {
        uint8_t bytes[TRANSACTION_REQUEST_BYTES_MAX];
        struct writer out = writer_make(bytes, sizeof(bytes));
        struct admin_asked asked;

        transaction_list_encode(&out, &list);
        const struct ask_request request = { .instance = admin->service->instance.id,
            .shard = shard,
            .verb = ASK_TRANSACTION_LIST,
            .bytes = writer_slice(&out) };
        int code = admin_ask(admin->service, &request, what, &asked);
        if (code != ADMIN_DONE)
            return code;
        code = admin_ask_report(admin, &request, &asked, STATUS_OK, what);
        uint32_t count = code == ADMIN_DONE ? lines_add(admin, &asked.answers[0], lines) : 0;
        admin_ask_free(admin->service, &asked);
        if (count < TRANSACTION_LINES_MAX)
            return code;
        if (lines->count >= LINES_MAX)
            return tool_fail(ADMIN_REFUSED, what,
                "use `tidectl message transactions TOPIC` to list one topic",
                "too many transactions are open for one command (limit: %u)", LINES_MAX);
        const struct transaction_id *last = &lines->at[lines->count - 1].open.id;
        list.from =
            (struct transaction_id){ last->topic, last->queue, last->number + 1, list.from.tag };
    }
}

static int oldest_first(const void *left, const void *right)
{
    const struct transaction_open *a = &((const struct line *)left)->open;
    const struct transaction_open *b = &((const struct line *)right)->open;
    const uint64_t keys[][2] = { { a->stored_ms, b->stored_ms },
        { a->id.topic.value, b->id.topic.value }, { a->id.queue, b->id.queue },
        { a->id.number, b->id.number } };

    for (size_t i = 0; i < ARRAY_COUNT(keys); i++) {
        if (keys[i][0] != keys[i][1])
            return keys[i][0] < keys[i][1] ? -1 : 1;
    }
    return 0;
}

/* The caller frees lines->at, whatever the outcome. */
static int lines_get(
    struct admin *admin, struct transaction_list list, const char *what, struct lines *lines)
{
    int code = ADMIN_DONE;

    for (uint32_t i = 0; i < admin->service->instance.shard_count && code == ADMIN_DONE; i++)
        code = lines_of_shard(admin, i, list, what, lines);
    if (lines->count > 0)
        qsort(lines->at, lines->count, sizeof(struct line), oldest_first);
    return code;
}

/* "-": it was deleted, and its shards have not forgotten it yet. */
static struct bytes topic_name(const struct admin *admin, struct topic_id id)
{
    const struct admin_view *view = &admin->service->view;

    for (const struct meta_row *row = admin_view_next(view, META_TABLE_TOPIC, NULL); row != NULL;
        row = admin_view_next(view, META_TABLE_TOPIC, row)) {
        if (row->topic.id.value == id.value)
            return row->topic.name;
    }
    return BYTES_LITERAL("-");
}

static struct json_value *line_json(const struct admin *admin, const struct line *line)
{
    struct json_value *object = json_make_object();
    char id[TRANSACTION_ID_TEXT_BYTES];

    transaction_id_format(&line->open.id, id);
    json_put_text(object, "messageId", line->message_id);
    json_put_text(object, "transactionId", id);
    json_put_bytes(object, "topic", topic_name(admin, line->open.id.topic));
    json_put_u64(object, "queue", line->open.id.queue);
    api_json_put_time(object, "stored", line->open.stored_ms);
    json_put_u64(object, "checks", line->open.check_count);
    api_json_put_time(object, "nextCheck", line->open.check_at_ms);
    return object;
}

int cmd_message_transactions(struct admin *admin, const struct admin_args *args)
{
    uint64_t shown_max = admin_args_number(args, "count", SHOWN_DEFAULT);
    struct transaction_list list = { 0 };
    struct lines lines = { 0 };

    ADMIN_TRY(admin_kind_begin(admin, args, &topics));
    if (args->word_count > 0) {
        const struct meta_row *row = admin_view_find(
            &admin->service->view, META_TABLE_TOPIC, admin->service->instance.id, args->words[0]);

        if (row == NULL)
            return admin_meta_unknown(admin, "topic", args->words[0]);
        list.topic = row->topic.id;
    }
    int code = lines_get(admin, list, "transactions", &lines);
    if (code == ADMIN_DONE) {
        struct json_value *object = json_make_object(), *array = json_make_array();

        for (size_t i = 0; i < lines.count && i < shown_max; i++)
            json_append(array, line_json(admin, &lines.at[i]));
        json_put_u64(object, "open", lines.count);
        json_put(object, "transactions", array);
        code = tool_print(admin, columns, object, "transactions");
        if (lines.count > shown_max)
            tool_say("note: showing the oldest %" PRIu64
                     " of %zu open transactions; raise --count to see more",
                shown_max, lines.count);
    }
    mem_free(admin->mem, lines.at);
    return code;
}

/* ---- ending one by hand ---------------------------------------------------------------------- */

static int resolve_one(
    struct admin *admin, const struct line *line, bool is_commit, const char *what)
{
    struct bytes topic = topic_name(admin, line->open.id.topic);
    uint8_t bytes[TRANSACTION_REQUEST_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));
    char detail[NAME_BYTES_MAX + 32];
    struct admin_asked asked;

    transaction_end_encode(
        &out, &(struct transaction_end){ line->open.id, is_commit, TRANSACTION_BY_OPERATOR });
    (void)text_format(detail, sizeof(detail), "topic=%.*s resolution=%s", (int)topic.size_bytes,
        (const char *)topic.base, is_commit ? "commit" : "rollback");
    const struct ask_request request = { .instance = admin->service->instance.id,
        .shard = line->shard,
        .verb = ASK_TRANSACTION_END,
        .note = { bytes_from_text(line->message_id), bytes_from_text(detail), false },
        .bytes = writer_slice(&out) };
    int code = admin_ask(admin->service, &request, what, &asked);
    if (code != ADMIN_DONE)
        return code;
    if (asked.answers[0].status == STATUS_CONFLICT)
        code = tool_fail(ADMIN_CONFLICT, what, NULL,
            "the transaction was already %s, which cannot be changed",
            is_commit ? "rolled back" : "committed");
    else
        code = admin_ask_report(admin, &request, &asked, STATUS_OK, what);
    admin_ask_free(admin->service, &asked);
    return code;
}

static int resolve_all(
    struct admin *admin, const struct lines *lines, bool is_commit, const char *what)
{
    const char *outcome = is_commit ? "committed" : "rolled back";
    struct json_value *array = json_make_array();
    int code = ADMIN_DONE;

    for (size_t i = 0; i < lines->count && code == ADMIN_DONE; i++) {
        struct bytes topic = topic_name(admin, lines->at[i].open.id.topic);
        struct json_value *object = line_json(admin, &lines->at[i]);

        json_put_text(object, "outcome", outcome);
        json_put_bool(object, "dryRun", admin->is_dry_run);
        json_append(array, object);
        if (!admin->is_dry_run)
            code = resolve_one(admin, &lines->at[i], is_commit, what);
        if (code == ADMIN_DONE && !tool_is_json())
            printf("%smessage %s of topic %.*s %s\n", admin->is_dry_run ? "would be: " : "",
                lines->at[i].message_id, (int)topic.size_bytes, (const char *)topic.base, outcome);
    }
    if (code == ADMIN_DONE && tool_is_json())
        return tool_print_json(admin, array);
    json_release(array);
    return code;
}

/* A client that tries a send again at another shard leaves two transactions with one message id. */
int cmd_message_resolve(struct admin *admin, const struct admin_args *args)
{
    struct bytes word = bytes_from_text(args->words[0]);
    bool is_commit = admin_args_has(args, "commit");
    struct transaction_list list = { .from.tag = transaction_tag(word) };
    struct lines lines = { 0 };
    char what[NAME_BYTES_MAX + 16];

    (void)text_format(what, sizeof(what), "message %s", args->words[0]);
    if (is_commit == admin_args_has(args, "rollback"))
        return tool_fail(ADMIN_USAGE, what,
            "--commit delivers the message, and --rollback discards it",
            "give either --commit or --rollback");
    ADMIN_TRY(admin_kind_begin(admin, args, &topics));
    struct transaction_id id;
    bool is_one = transaction_id_parse(word, &id) == STATUS_OK;
    if (is_one)
        list.from.tag = id.tag;
    int code = lines_get(admin, list, what, &lines);
    size_t kept = 0;
    for (size_t i = 0; i < lines.count; i++) {
        const struct transaction_id *found = &lines.at[i].open.id;

        if (!is_one || (found->topic.value == id.topic.value && found->queue == id.queue &&
                           found->number == id.number))
            lines.at[kept++] = lines.at[i];
    }
    lines.count = kept;
    if (code == ADMIN_DONE && lines.count == 0)
        code = tool_fail(ADMIN_NOT_FOUND, what,
            "`tidectl message transactions` lists the open transactions",
            "no open transaction has this id; it may have ended, or belong to another instance");
    if (code == ADMIN_DONE)
        code = resolve_all(admin, &lines, is_commit, what);
    mem_free(admin->mem, lines.at);
    return code;
}
