/* The operations `message transactions` and `message resolve`. Both first list what is open. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/text.h"
#include "net/proto/transaction.h"
#include "tools/admin/messages/admin_message.h"
#include "tools/admin/messages/admin_newest.h"
#include "tools/admin/messages/core/sort_keys.h"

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
        const struct ask_request request = {
            .shard = shard, .verb = ASK_TRANSACTION_LIST, .bytes = writer_slice(&out)
        };
        ADMIN_TRY(admin_message_ask(admin->service, request, STATUS_OK, what, &asked));
        uint32_t count = lines_add(admin, &asked.answers[0], lines);
        admin_ask_free(admin->service, &asked);
        if (count < TRANSACTION_LINES_MAX)
            return ADMIN_DONE;
        if (lines->count >= LINES_MAX)
            return admin_fail(admin, ADMIN_REFUSED, what,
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

    return SORT_KEYS({ a->stored_ms, b->stored_ms }, { a->id.topic.value, b->id.topic.value },
        { a->id.queue, b->id.queue }, { a->id.number, b->id.number });
}

/* The caller frees lines->at, whatever the outcome. */
static int lines_get(
    struct admin *admin, struct transaction_list list, const char *what, struct lines *lines)
{
    for (uint32_t i = 0; i < admin->service->instance.shard_count; i++)
        ADMIN_TRY(lines_of_shard(admin, i, list, what, lines));
    if (lines->count > 0)
        qsort(lines->at, lines->count, sizeof(struct line), oldest_first);
    return ADMIN_DONE;
}

/* "-": it was deleted, and its shards have not forgotten it yet. */
static struct bytes topic_name(const struct admin *admin, struct topic_id id)
{
    const struct meta_row *row = admin_message_row(admin->service, META_TABLE_TOPIC, id.value);

    return row != NULL ? row->topic.name : BYTES_LITERAL("-");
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
    json_put_bool(object, "parked", line->open.stage == TRANSACTION_PARKED);
    if (line->open.expires_ms != 0)
        api_json_put_time(object, "expires", line->open.expires_ms);
    return object;
}

/* A cursor has the sort keys of the last line of a page: "STORED.TOPIC.QUEUE.NUMBER". */
static void cursor_put(struct json_value *object, const struct transaction_open *last)
{
    char text[96];

    (void)text_format(text, sizeof(text), "%" PRIu64 ".%" PRIu64 ".%u.%" PRIu64, last->stored_ms,
        last->id.topic.value, last->id.queue, last->id.number);
    json_put_text(object, "older", text);
}

static int cursor_take(struct admin *admin, const char *text, struct line *out)
{
    uint64_t keys[4] = { UINT64_MAX };

    if (text != NULL &&
        (!admin_message_numbers(text, keys, ARRAY_COUNT(keys)) || keys[2] > UINT32_MAX))
        return admin_fail(admin, ADMIN_USAGE, "--before",
            "use the cursor of the previous page, or start again with the newest",
            "the cursor is not valid");
    *out = (struct line){
        .open = { .stored_ms = keys[0],
            .id = { .topic = { keys[1] }, .queue = (uint32_t)keys[2], .number = keys[3] } }
    };
    return ADMIN_DONE;
}

static void lines_sift(const struct admin *admin, struct lines *lines, struct message_sieve sieve)
{
    size_t kept = 0;

    for (size_t i = 0; i < lines->count; i++) {
        struct json_value *row = line_json(admin, &lines->at[i]);

        if (sieve.keeps(sieve.context, row))
            lines->at[kept++] = lines->at[i];
        json_release(row);
    }
    lines->count = kept;
}

static void newest_put(struct admin *admin, const struct lines *lines, const struct line *before,
    uint64_t shown_max, struct json_value *object)
{
    struct json_value *array = json_make_array();
    size_t left = lines->count;

    while (left > 0 && oldest_first(&lines->at[left - 1], before) >= 0)
        left--;
    for (; left > 0 && json_count(array) < shown_max; left--) {
        before = &lines->at[left - 1];
        json_append(array, line_json(admin, before));
    }
    json_put(object, "transactions", array);
    json_put_bool(object, "more", left > 0);
    if (left > 0)
        cursor_put(object, &before->open);
    (void)admin_message_list_advise(admin, object);
}

static void oldest_put(
    struct admin *admin, const struct lines *lines, uint64_t shown_max, struct json_value *object)
{
    struct json_value *array = json_make_array();

    for (size_t i = 0; i < lines->count && i < shown_max; i++)
        json_append(array, line_json(admin, &lines->at[i]));
    json_put(object, "transactions", array);
    if (lines->count > shown_max)
        admin_advise(admin,
            "note: showing the oldest %" PRIu64
            " of %zu open transactions; raise --count to see more",
            shown_max, lines->count);
}

static uint64_t parked_count(const struct lines *lines)
{
    uint64_t count = 0;

    for (size_t i = 0; i < lines->count; i++)
        count += lines->at[i].open.stage == TRANSACTION_PARKED;
    return count;
}

int admin_message_transactions_sifted(struct admin *admin, const struct admin_args *args,
    struct message_sieve sieve, struct json_value **out)
{
    uint64_t shown_max = admin_args_number(args, "count", SHOWN_DEFAULT);
    struct transaction_list list = { 0 };
    struct lines lines = { 0 };
    struct line before = { .open.stored_ms = UINT64_MAX };

    ADMIN_TRY(cursor_take(admin, admin_args_text(args, "before", NULL), &before));
    if (args->word_count > 0) {
        struct meta_row row;

        ADMIN_TRY(admin_kind_find(admin, args, &row));
        list.topic = row.topic.id;
    }
    int code = lines_get(admin, list, "transactions", &lines);
    if (code == ADMIN_DONE) {
        if (sieve.keeps != NULL)
            lines_sift(admin, &lines, sieve);
        *out = json_make_object();
        json_put_u64(*out, "open", lines.count);
        json_put_u64(*out, "parked", parked_count(&lines));
        if (admin_args_has(args, "newest") || admin_args_has(args, "before"))
            newest_put(admin, &lines, &before, shown_max, *out);
        else
            oldest_put(admin, &lines, shown_max, *out);
    }
    mem_free(admin->mem, lines.at);
    return code;
}

static int transactions(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    return admin_message_transactions_sifted(admin, args, (struct message_sieve){ 0 }, out);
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
    (void)text_format(detail, sizeof(detail), "topic=%.*s resolution=%s", ADMIN_TEXT(topic),
        is_commit ? "commit" : "rollback");
    const struct ask_request request = { .shard = line->shard,
        .verb = ASK_TRANSACTION_END,
        .note = { bytes_from_text(line->message_id), bytes_from_text(detail), false },
        .bytes = writer_slice(&out) };
    ADMIN_TRY(admin_message_ask(admin->service, request, STATUS_CONFLICT, what, &asked));
    enum status status = asked.answers[0].status;
    admin_ask_free(admin->service, &asked);
    if (status == STATUS_CONFLICT)
        return admin_fail(admin, ADMIN_CONFLICT, what, NULL,
            "the transaction was already %s, which cannot be changed",
            is_commit ? "rolled back" : "committed");
    return ADMIN_DONE;
}

/* `id` selects one of the lines, or is NULL. */
static int resolve_all(struct admin *admin, const struct lines *lines,
    const struct transaction_id *id, bool is_commit, const char *what, struct json_value *ended)
{
    for (size_t i = 0; i < lines->count; i++) {
        const struct transaction_id *found = &lines->at[i].open.id;

        if (id != NULL && (found->topic.value != id->topic.value || found->queue != id->queue ||
                              found->number != id->number))
            continue;
        if (!admin->is_dry_run)
            ADMIN_TRY(resolve_one(admin, &lines->at[i], is_commit, what));
        struct json_value *object = line_json(admin, &lines->at[i]);
        json_put_text(object, "outcome", is_commit ? "committed" : "rolled back");
        json_put_bool(object, "dryRun", admin->is_dry_run);
        json_append(ended, object);
    }
    if (json_count(ended) == 0)
        return admin_fail(admin, ADMIN_NOT_FOUND, what,
            "`tidectl message transactions` lists the open transactions",
            "no open transaction has this id; it may have ended, or belong to another instance");
    return ADMIN_DONE;
}

/* A client that tries a send again at another shard leaves two transactions with one message id. */
int admin_message_resolve_into(
    struct admin *admin, const struct admin_args *args, struct json_value *ended)
{
    struct bytes word = bytes_from_text(args->words[0]);
    bool is_commit = admin_args_has(args, "commit");
    struct transaction_list list = { .from.tag = transaction_tag(word) };
    struct lines lines = { 0 };
    char what[NAME_BYTES_MAX + 16];

    (void)text_format(what, sizeof(what), "message %s", args->words[0]);
    if (is_commit == admin_args_has(args, "rollback"))
        return admin_fail(admin, ADMIN_USAGE, what,
            "--commit delivers the message, and --rollback discards it",
            "give either --commit or --rollback");
    ADMIN_TRY(admin_kind_begin(admin, args, &admin_search_kind));
    struct transaction_id id;
    bool is_one = transaction_id_parse(word, &id) == STATUS_OK;
    if (is_one)
        list.from.tag = id.tag;
    int code = lines_get(admin, list, what, &lines);
    if (code == ADMIN_DONE)
        code = resolve_all(admin, &lines, is_one ? &id : NULL, is_commit, what, ended);
    mem_free(admin->mem, lines.at);
    return code;
}

static int resolve(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    struct json_value *ended = json_make_array();
    int code = admin_message_resolve_into(admin, args, ended);

    if (code == ADMIN_DONE)
        *out = json_share(ended);
    json_release(ended);
    return code;
}

static const struct admin_flag transactions_flags[] = {
    ADMIN_FLAG(NUMBER, "count", "N", "show the first N transactions (default: 100)"),
    MESSAGE_FLAG_NEWEST,
    MESSAGE_FLAG_BEFORE,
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

const struct admin_command admin_message_transactions =
    ADMIN_COMMAND("message", "transactions", "[TOPIC] [--count N]",
        "List open transactions, oldest first", "tidectl message transactions payments",
        transactions_flags, 0, 1, .is_view = true, .kind = &admin_search_kind, .run = transactions);

const struct admin_command admin_message_resolve =
    ADMIN_COMMAND("message", "resolve", "ID --commit|--rollback",
        "Commit or roll back an open transaction by message id or transaction id",
        "tidectl message resolve 01AABBCCDDEEFF00010000002A00000001 --commit", resolve_flags, 1, 1,
        .run = resolve);
