/* tidectl message show and query. */
#include "tools/tidectl/cmd/messages/cmd_message_find.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/checksum.h"
#include "base/text.h"
#include "net/proto/ask.h"
#include "net/proto/lite.h"

#define COPIES_MAX     64u      /* of one id in one shard, for `show` */
#define SENT_AGAIN_MS  3600000u /* a producer repeats a send within it, perhaps to another shard */
#define ID_SHOWN_BYTES 100
#define VALUE_BYTES    128u /* the memory that a key or a property takes beside its text */

/* ---- lists ----------------------------------------------------------------------------------- */

/* `row` is a timer or a half message, and `other` a later record of it. */
static bool is_outdated(const struct message_row *row, const struct message_row *other)
{
    if (row->is_readable || row->id_hash != other->id_hash || row->shard != other->shard)
        return false;
    return row->position != other->position ? row->position < other->position
                                            : row->number < other->number;
}

static int row_compare(const void *left, const void *right)
{
    const struct message_row *a = (const struct message_row *)left;
    const struct message_row *b = (const struct message_row *)right;
    const uint64_t keys[][2] = { { a->time_ms, b->time_ms }, { a->shard, b->shard },
        { a->position, b->position }, { a->number, b->number } };

    for (size_t i = 0; i < ARRAY_COUNT(keys); i++) {
        if (keys[i][0] != keys[i][1])
            return keys[i][0] < keys[i][1] ? -1 : 1;
    }
    return 0;
}

static size_t row_bytes(
    struct mem *mem, const struct json_value *json, const struct record_message *message)
{
    char *text = json_print(mem, json, JSON_STYLE_WIRE);
    size_t size_bytes = strlen(text);

    mem_free(mem, text);
    return size_bytes + (size_t)VALUE_BYTES * (message->key_count + message->property_count);
}

/* Sorts the rows, and keeps the oldest that fit, at least one. A row that is newer than a dropped
 * one is dropped too, so that the list has no gap. */
static void list_trim(struct message_list *list)
{
    uint32_t kept = 0;

    if (list->count > 0)
        qsort(list->rows, list->count, sizeof(*list->rows), row_compare);
    for (list->size_bytes = 0; kept < list->count; kept++) {
        const struct message_row *row = &list->rows[kept];

        if (kept > 0 && list->is_cut && row_compare(row, &list->first_dropped) >= 0)
            break;
        if (kept > 0 && list->size_bytes + row->size_bytes > MESSAGE_LIST_BYTES) {
            list->is_cut = true;
            list->first_dropped = *row;
            break;
        }
        list->size_bytes += row->size_bytes;
    }
    while (list->count > kept)
        json_release(list->rows[--list->count].json);
}

struct json_value *cmd_message_list_add(struct message_list *list,
    const struct admin_search *search, uint32_t shard, const struct search_hit *hit,
    const struct record *record)
{
    const struct record_message *message = &record->message;
    struct message_row row = { admin_search_message(search, shard, hit, message),
        message->store_time_ms, hit->position, checksum_xxh3(message->message_id), shard,
        hit->number, search_is_readable(message->topic), search_named_place(record), false, 0 };

    if (list->size_bytes > MESSAGE_LIST_BYTES + MESSAGE_LIST_BYTES / 4) /* so that sorts are rare */
        list_trim(list);
    if (list->is_bounded)
        row.size_bytes = row_bytes(list->mem, row.json, message);
    list->size_bytes += row.size_bytes;
    list->has_waiting |= !row.is_readable;
    if (!row.is_readable && admin_search_is_deleted(search->meta, message->topic))
        json_put_text(row.json, "state", "topic-deleted");
    else if (topic_is_timers(message->topic) &&
             message->delivery_time_ms > env_wall_ms(search->meta->admin->env))
        json_put_text(row.json, "state", "waiting");
    for (uint32_t i = list->count; list->has_waiting && i-- > 0;) {
        struct message_row *known = &list->rows[i];

        if (is_outdated(&row, known)) {
            json_release(row.json);
            return known->json;
        }
        if (is_outdated(known, &row)) {
            json_release(known->json);
            *known = row;
            return known->json;
        }
    }
    if (list->count == list->capacity) {
        list->capacity = 2 * list->capacity + MESSAGE_LIMIT_DEFAULT;
        list->rows = (struct message_row *)mem_realloc(
            list->mem, list->rows, list->capacity * sizeof(*list->rows));
    }
    list->shard_counts[shard]++;
    list->rows[list->count] = row;
    return list->rows[list->count++].json;
}

struct json_value *cmd_message_list_end(struct message_list *list, uint32_t limit)
{
    struct json_value *object = json_make_object(), *messages = json_make_array();

    list_trim(list);
    bool has_more = list->count > limit || list->is_cut;
    for (uint32_t i = 0; i < list->count; i++) {
        if (i < limit)
            json_append(messages, list->rows[i].json);
        else
            json_release(list->rows[i].json);
    }
    mem_free(list->mem, list->rows);
    json_put(object, "messages", messages);
    json_put_bool(object, "more", has_more);
    return object;
}

static bool on_end(struct admin_search *search, uint32_t shard, UNUSED const struct search_hit *hit,
    const struct record *record)
{
    const struct message_list *list = (const struct message_list *)search->context;
    struct search_place named[SEARCH_NAMED_MAX];

    if ((record->type != RECORD_RECALL && record->type != RECORD_ROLLBACK) ||
        search_named(record, named) != 1)
        return true;
    for (uint32_t i = 0; i < list->count; i++) {
        if (list->rows[i].shard == shard && search_place_equal(list->rows[i].place, named[0]))
            json_put_text(list->rows[i].json, "state",
                record->type == RECORD_RECALL ? "recalled" : "rolled-back");
    }
    return true;
}

/* A timer or a half message stays in the log after its recall or rollback, which is a record of its
 * own. This finds those records, and gives the rows their "state". The search's query is used up. */
static int ends_find(struct admin_search *search, struct message_list *list)
{
    struct search_query *query = &search->query;
    int code = ADMIN_DONE;

    search->on_hit = on_end;
    search->context = list;
    for (uint32_t first = 0; code == ADMIN_DONE && first < list->count; first++) {
        if (list->rows[first].is_readable || list->rows[first].is_followed)
            continue;
        search->shard = list->rows[first].shard;
        *query = (struct search_query){
            .by = SEARCH_BY_PLACE, .floor = UINT64_MAX, .hit_max = SEARCH_HITS_MAX
        };
        for (uint32_t i = first; i < list->count && query->place_count < SEARCH_PLACES_MAX; i++) {
            struct message_row *row = &list->rows[i];

            if (row->is_readable || row->is_followed || row->shard != search->shard)
                continue;
            row->is_followed = true;
            query->floor = u64_min(query->floor, row->position);
            query->places[query->place_count++] = row->place;
        }
        code = admin_search_run(search);
    }
    return code;
}

/* Without printing it. */
static int list_drop(struct message_list *list, int code)
{
    json_release(cmd_message_list_end(list, 0));
    return code;
}

int cmd_message_limit(const struct admin_args *args, uint32_t *out)
{
    uint64_t limit = admin_args_number(args, "limit", MESSAGE_LIMIT_DEFAULT);

    *out = (uint32_t)limit;
    if (limit < 1 || limit > MESSAGE_LIMIT_MAX)
        return tool_fail(
            ADMIN_USAGE, "--limit", NULL, "the value must be from 1 to %u", MESSAGE_LIMIT_MAX);
    return ADMIN_DONE;
}

/* ---- by id ----------------------------------------------------------------------------------- */

int cmd_message_by_id(
    struct admin *admin, const struct admin_args *args, char *what, struct admin_search *out)
{
    (void)text_format(what, 128, "message %.*s", ID_SHOWN_BYTES, args->words[0]);
    *out = (struct admin_search){ .meta = admin->service,
        .what = what,
        .shard = ASK_EVERY_SHARD,
        .query = { .by = SEARCH_BY_ID,
            .text = bytes_from_text(args->words[0]),
            .hit_max = COPIES_MAX },
        .may_lack_shards = true };
    ADMIN_TRY(admin_search_topic(
        admin->service, admin_args_text(args, "topic", NULL), &out->query.topic));
    return admin_search_time(admin, args, &out->query);
}

void cmd_message_narrow(struct admin_search *search, const struct record *record)
{
    uint64_t time_ms = record->message.store_time_ms;

    if ((record->type == RECORD_MESSAGE || record->type == RECORD_TIMER) && time_ms > SENT_AGAIN_MS)
        search->query.from_ms = u64_max(search->query.from_ms, time_ms - SENT_AGAIN_MS);
}

int cmd_message_no_id(const struct admin_search *search)
{
    bool is_timed = search->query.from_ms != 0 || search->query.to_ms != 0;

    return admin_search_none(search,
        is_timed ? "no message in this time range has this id" : "no message has this id",
        "the message may have expired; to search another instance, use --instance");
}

static bool show_on_hit(struct admin_search *search, uint32_t shard, const struct search_hit *hit,
    const struct record *record)
{
    struct message_list *list = (struct message_list *)search->context;

    cmd_message_narrow(search, record);
    if (record->type != RECORD_RESEND)
        (void)cmd_message_list_add(list, search, shard, hit, record);
    return list->shard_counts[shard] <= COPIES_MAX;
}

static void show_print(struct admin *admin, const struct json_value *message)
{
    static const char *const keys[] = { "messageId", "topic", "queue", "offset", "shard",
        "position", "place", "type", "state", "stored", "born", "bornHost", "tag", "messageGroup",
        "originTopic", "deliveryTime", "priority", "liteTopic", "keys", "properties", "bodyBytes",
        "plainBytes", "bodyEncoding", "body", "bodyBase64Url", "bodyBegin", "bodyBeginBase64Url" };

    for (size_t i = 0; i < ARRAY_COUNT(keys); i++) {
        const struct json_value *value = json_get(message, keys[i]);
        char *printed = value == NULL ? NULL : json_print(admin->mem, value, JSON_STYLE_LINE);

        if (printed != NULL && strcmp(printed, "null") != 0) {
            printf("%-14s ", keys[i]);
            message_print_text(json_get_text(message, keys[i], printed));
            printf("\n");
        }
        mem_free(admin->mem, printed);
    }
}

/* A place names one record: "SHARD.POSITION.NUMBER". */
static void places_put(struct message_list *list)
{
    for (uint32_t i = 0; i < list->count; i++) {
        const struct message_row *row = &list->rows[i];
        char place[64];

        (void)text_format(
            place, sizeof(place), "%u.%" PRIu64 ".%u", row->shard, row->position, row->number);
        json_put_text(row->json, "place", place);
    }
}

static bool place_parse(const char *text, uint64_t out[3])
{
    for (unsigned i = 0; i < 3; i++) {
        size_t size_bytes = strcspn(text, ".");

        if (text_parse_u64(bytes_make(text, size_bytes), &out[i]) != STATUS_OK ||
            text[size_bytes] != (i < 2 ? '.' : 0))
            return false;
        text += size_bytes + 1;
    }
    return out[0] < SHARDS_PER_INSTANCE_MAX;
}

struct raw_body {
    bool has_place;
    uint64_t position, number; /* of that place */
    bool is_found;
    int error; /* errno of the write */
};

/* Clients choose ids, so several messages may have one. Without a place, the first is written. */
static bool raw_on_hit(struct admin_search *search, UNUSED uint32_t shard,
    const struct search_hit *hit, const struct record *record)
{
    struct raw_body *raw = (struct raw_body *)search->context;
    struct mem *mem = search->meta->admin->mem;
    uint8_t *owned;

    if (raw->is_found)
        return false;
    if (raw->has_place && (hit->position != raw->position || hit->number != raw->number))
        return true;
    raw->is_found = true;
    cmd_message_narrow(search, record);
    struct bytes body = admin_search_plain_body(mem, &record->message, &owned);
    if (fwrite(body.base, 1, body.size_bytes, stdout) != body.size_bytes || fflush(stdout) != 0)
        raw->error = errno;
    mem_free(mem, owned);
    return false;
}

static int raw_show(struct admin_search *search, const char *place)
{
    struct raw_body raw = { .has_place = place != NULL };
    uint64_t numbers[3];

    if (search->has_body_limit)
        return tool_fail(
            ADMIN_USAGE, "--raw", "remove one of them", "it cannot be combined with --body-limit");
    if (place == NULL) {
        search->query.hit_max = 1;
    } else if (place_parse(place, numbers)) {
        search->shard = (uint32_t)numbers[0];
        search->query.floor = raw.position = numbers[1];
        raw.number = numbers[2];
    } else {
        return tool_fail(ADMIN_USAGE, "--place", "use a place that `message show` has printed",
            "the place is not valid");
    }
    search->on_hit = raw_on_hit;
    search->context = &raw;
    int code = admin_search_run(search);
    if (raw.error != 0)
        return tool_fail(ADMIN_FAILED, "standard output", NULL, "cannot write the body: %s",
            strerror(raw.error));
    if (code == ADMIN_DONE && !raw.is_found && raw.has_place && search->silent_count == 0)
        return admin_search_check(
            search, tool_fail(ADMIN_NOT_FOUND, search->what, "the message may have expired",
                        "no message at this place has this id"));
    return code == ADMIN_DONE && !raw.is_found ? cmd_message_no_id(search) : code;
}

int cmd_message_show(struct admin *admin, const struct admin_args *args)
{
    struct message_list list = { .mem = admin->mem };
    struct admin_search search;
    char what[128];
    int code = cmd_message_by_id(admin, args, what, &search);

    search.query.body_bytes_max = UINT32_MAX;
    admin_search_limit_bodies(&search, args);
    if (code == ADMIN_DONE && admin_args_has(args, "raw"))
        return raw_show(&search, admin_args_text(args, "place", NULL));
    if (code == ADMIN_DONE && admin_args_has(args, "place"))
        return tool_fail(ADMIN_USAGE, "--place", "add --raw", "it applies only to --raw");
    search.on_hit = show_on_hit;
    search.context = &list;
    if (code == ADMIN_DONE)
        code = admin_search_run(&search);
    if (code == ADMIN_DONE)
        code = ends_find(&search, &list);
    if (code != ADMIN_DONE)
        return list_drop(&list, code);
    if (list.count == 0)
        return cmd_message_no_id(&search);
    places_put(&list);
    struct json_value *found = cmd_message_list_end(&list, COPIES_MAX);
    const struct json_value *messages = json_get(found, "messages");
    if (json_get_bool(found, "more", false))
        tool_say("note: the message has more than %u copies; the rest are not shown", COPIES_MAX);
    if (tool_is_json())
        return admin_search_check(&search, tool_print_json(admin, found));
    for (size_t i = 0; i < json_count(messages); i++) {
        printf("%s", i > 0 ? "\n" : "");
        show_print(admin, json_at(messages, i));
    }
    json_release(found);
    return admin_search_check(&search, ADMIN_DONE);
}

/* ---- by key and time ------------------------------------------------------------------------- */

struct querying {
    struct message_list list;
    uint32_t limit;
};

/* Each shard gives one more than the limit: then it is known whether there are more. */
static bool query_on_hit(struct admin_search *search, uint32_t shard, const struct search_hit *hit,
    const struct record *record)
{
    struct querying *querying = (struct querying *)search->context;

    if (record->type != RECORD_RESEND)
        (void)cmd_message_list_add(&querying->list, search, shard, hit, record);
    return querying->list.shard_counts[shard] <= querying->limit;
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

const struct tool_column cmd_message_query_columns[] = {
    { "MESSAGE", "messageId", message_cell_text },
    { "STORED", "stored", NULL },
    { "TOPIC", "topic", NULL },
    { "QUEUE", "queue", cell_queue },
    { "OFFSET", "offset", cell_offset },
    { "TAG", "tag", message_cell_text },
    { "KEY", "keys", message_cell_keys },
    { "BODY", "body", message_cell_body },
    { 0 },
};

static int query_print(struct admin *admin, struct admin_search *search, struct querying *querying)
{
    bool is_timed = search->query.from_ms != 0 || search->query.to_ms != 0;
    char none[96];

    if (querying->list.count == 0) {
        (void)text_format(none, sizeof(none), "no message%s%s%s",
            search->query.topic.value != 0 ? " of this topic" : "",
            search->query.by == SEARCH_BY_KEY ? " with this key" : "",
            is_timed ? " was found in this time range" : " was found");
        return admin_search_none(search, none, "older messages may have expired");
    }
    struct json_value *found = cmd_message_list_end(&querying->list, querying->limit);
    bool has_more = json_get_bool(found, "more", false);
    int code = tool_print(admin, cmd_message_query_columns, found, "messages");
    if (has_more)
        tool_say("note: there are more messages; raise --limit or use a shorter --time range");
    return admin_search_check(search, code);
}

int cmd_message_query(struct admin *admin, const struct admin_args *args)
{
    const char *topic = args->word_count > 0 ? args->words[0] : NULL;
    const char *key = admin_args_text(args, "key", NULL);
    struct querying querying = { .list = { .mem = admin->mem } };
    char what[128];
    struct admin_search search = { .meta = admin->service,
        .what = what,
        .shard = ASK_EVERY_SHARD,
        .query = { .by = key != NULL ? SEARCH_BY_KEY : SEARCH_BY_TIME,
            .text = bytes_from_text(key),
            .body_bytes_max = MESSAGE_LISTED_BYTES },
        .on_hit = query_on_hit,
        .context = &querying,
        .may_lack_shards = true };

    if (key == NULL && (topic == NULL || !admin_args_has(args, "time")))
        return tool_fail(ADMIN_USAGE, "message query",
            "for example, tidectl message query orders --time -15m",
            "give --key, or a topic and --time");
    (void)text_format(what, sizeof(what), "%s %.*s", key != NULL ? "key" : "topic", ID_SHOWN_BYTES,
        key != NULL ? key : topic);
    admin_search_limit_bodies(&search, args);
    querying.list.is_bounded = search.has_body_limit;
    int code = cmd_message_limit(args, &querying.limit);
    if (code == ADMIN_DONE)
        code = admin_search_time(admin, args, &search.query);
    if (code == ADMIN_DONE)
        code = admin_search_topic(admin->service, topic, &search.query.topic);
    search.query.hit_max = (uint32_t)u64_min(querying.limit + 1, SEARCH_HITS_MAX);
    if (code == ADMIN_DONE)
        code = admin_search_run(&search);
    if (code == ADMIN_DONE && key != NULL) /* a search by time finds none that has ended */
        code = ends_find(&search, &querying.list);
    return code == ADMIN_DONE ? query_print(admin, &search, &querying)
                              : list_drop(&querying.list, code);
}

const struct admin_flag cmd_message_show_flags[] = {
    ADMIN_FLAG(
        TEXT, "time", "FROM[..TO]", "search only this time range, such as -2h; this is faster"),
    ADMIN_FLAG(TEXT, "topic", "TOPIC", "search only this topic"),
    ADMIN_FLAG(BOOL, "raw", "", "write only the whole body, decompressed, to standard output"),
    ADMIN_FLAG(TEXT, "place", "PLACE", "with --raw, choose among messages with the same id"),
    ADMIN_FLAG_BODY_LIMIT,
    ADMIN_FLAG_INSTANCE,
    { 0 },
};

const struct admin_flag cmd_message_id_flags[] = {
    ADMIN_FLAG(
        TEXT, "time", "FROM[..TO]", "search only this time range, such as -2h; this is faster"),
    ADMIN_FLAG(TEXT, "topic", "TOPIC", "only the message that was in this topic"),
    ADMIN_FLAG_INSTANCE,
    { 0 },
};

const struct admin_flag cmd_message_query_flags[] = {
    ADMIN_FLAG(TEXT, "key", "K", "find messages that were sent with this key"),
    ADMIN_FLAG(TEXT, "time", "FROM[..TO]",
        "search only this time range; a time is earliest, -15m or an RFC 3339 time"),
    ADMIN_FLAG(NUMBER, "limit", "N", "show at most N messages (default: 32)"),
    ADMIN_FLAG_BODY_LIMIT,
    ADMIN_FLAG_INSTANCE,
    { 0 },
};
