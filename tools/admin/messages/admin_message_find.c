/* The operations `message show` and `message query`, and the lists of admin_message_find.h. */
#include "tools/admin/messages/admin_message_find.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/checksum.h"
#include "base/text.h"
#include "meta/console/api_json.h"
#include "tools/admin/messages/admin_newest.h"
#include "tools/admin/messages/admin_offset.h"
#include "tools/admin/messages/core/sort_keys.h"
#include "tools/admin/messages/message_json.h"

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

    return SORT_KEYS({ a->time_ms, b->time_ms }, { a->shard, b->shard },
        { a->position, b->position }, { a->number, b->number });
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

    if (list->is_newest)
        return;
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

struct json_value *admin_message_list_add(struct message_list *list,
    const struct admin_search *search, uint32_t shard, const struct search_hit *hit,
    const struct record *record)
{
    const struct record_message *message = &record->message;
    struct message_row row = { admin_search_message(search, shard, hit, message),
        message->store_time_ms, hit->position, checksum_xxh3(message->message_id), shard,
        hit->number, search_is_readable(message->topic), search_named_place(record), false, 0,
        hit->has_ended };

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

int admin_message_list_end(struct message_list *list, int code, struct json_value **out)
{
    list_trim(list);
    if (code == ADMIN_DONE) {
        struct json_value *messages = json_make_array();

        for (uint32_t i = 0; i < list->count && i < list->limit; i++)
            json_append(messages, json_share(list->rows[i].json));
        *out = json_make_object();
        json_put(*out, "messages", messages);
        json_put_bool(*out, "more", list->count > list->limit || list->is_cut);
        if (list->older[0] != 0)
            json_put_text(*out, "older", list->older);
        if (list->searched_ms != 0)
            api_json_put_time(*out, "searchedTo", list->searched_ms);
    }
    for (uint32_t i = 0; i < list->count; i++)
        json_release(list->rows[i].json);
    mem_free(list->mem, list->rows);
    return code;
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

    search->on_hit = on_end;
    search->context = list;
    for (uint32_t first = 0; first < list->count; first++) {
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
        ADMIN_TRY(admin_search_run(search));
    }
    return ADMIN_DONE;
}

static bool is_replaced(const struct message_row *row)
{
    const char *state = json_get_text(row->json, "state", NULL);

    return row->has_ended && (state == NULL || strcmp(state, "waiting") == 0);
}

int admin_message_list_settle(struct message_list *list, struct admin_search *search)
{
    struct admin_search ends = *search;
    uint32_t kept = 0;

    if (search->query.by == SEARCH_BY_TIME) /* it finds no message that has ended */
        return ADMIN_DONE;
    ADMIN_TRY(ends_find(&ends, list));
    search->effort = ends.effort;
    search->silent_count = ends.silent_count;
    search->silent_shard = ends.silent_shard;
    search->is_late = ends.is_late;
    for (uint32_t i = 0; i < list->count; i++) {
        if (is_replaced(&list->rows[i]))
            json_release(list->rows[i].json);
        else
            list->rows[kept++] = list->rows[i];
    }
    list->count = kept;
    return ADMIN_DONE;
}

static bool is_kept(const struct admin_search *search, uint32_t shard, const struct search_hit *hit,
    const struct record *record)
{
    const struct message_list *list = (const struct message_list *)search->context;

    if (!admin_search_body_matches(search, &record->message))
        return false;
    if (!list->is_newest || list->sieve.keeps == NULL)
        return true;
    struct json_value *row = admin_search_message(search, shard, hit, &record->message);
    bool keeps = list->sieve.keeps(list->sieve.context, row);
    json_release(row);
    return keeps;
}

/* Each shard gives one more than the limit: then it is known whether there are more. */
static bool on_listed(struct admin_search *search, uint32_t shard, const struct search_hit *hit,
    const struct record *record)
{
    struct message_list *list = (struct message_list *)search->context;

    if (search->query.by == SEARCH_BY_ID)
        admin_message_narrow(search, record);
    if (record->type != RECORD_RESEND && is_kept(search, shard, hit, record))
        (void)admin_message_list_add(list, search, shard, hit, record);
    return list->shard_counts[shard] <= list->limit;
}

static int list_fill(
    struct message_list *list, struct admin_search *search, const struct admin_args *args)
{
    search->on_hit = on_listed;
    search->context = list;
    ADMIN_TRY(search->query.by == SEARCH_BY_ID ? admin_search_run(search)
                                               : admin_message_list_run(list, search, args));
    return admin_message_list_settle(list, search);
}

int admin_message_list_limit(
    struct message_list *list, struct admin_search *search, const struct admin_args *args)
{
    uint64_t limit = admin_args_number(args, "limit", MESSAGE_LIMIT_DEFAULT);

    if (limit < 1 || limit > MESSAGE_LIMIT_MAX)
        return admin_fail(search->meta->admin, ADMIN_USAGE, "--limit", NULL,
            "the value must be from 1 to %u", MESSAGE_LIMIT_MAX);
    admin_search_limit_bodies(search, args);
    search->query.hit_max = (uint32_t)u64_min(limit + 1, SEARCH_HITS_MAX);
    list->limit = (uint32_t)limit;
    list->is_bounded = search->has_body_limit;
    return ADMIN_DONE;
}

/* ---- by id ----------------------------------------------------------------------------------- */

int admin_message_by_id(
    struct admin *admin, const struct admin_args *args, char *what, struct admin_search *out)
{
    ADMIN_TRY(admin_kind_begin(admin, args, &admin_search_kind));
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

void admin_message_narrow(struct admin_search *search, const struct record *record)
{
    uint64_t time_ms = record->message.store_time_ms;

    if ((record->type == RECORD_MESSAGE || record->type == RECORD_TIMER) && time_ms > SENT_AGAIN_MS)
        search->query.from_ms = u64_max(search->query.from_ms, time_ms - SENT_AGAIN_MS);
}

int admin_message_no_id(const struct admin_search *search)
{
    bool is_timed = search->query.from_ms != 0 || search->query.to_ms != 0;

    return admin_search_none(search,
        is_timed ? "no message in this time range has this id" : "no message has this id",
        "the message may have expired; to search another instance, use --instance");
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

struct raw_body {
    bool has_place;
    uint64_t position, number; /* of that place */
    struct bytes *out;         /* its base is NULL until a body is found */
};

/* Clients choose ids, so several messages may have one. Without a place, the first is taken. */
static bool raw_on_hit(struct admin_search *search, UNUSED uint32_t shard,
    const struct search_hit *hit, const struct record *record)
{
    struct raw_body *raw = (struct raw_body *)search->context;
    struct mem *mem = search->meta->admin->mem;
    uint8_t *owned;

    if (raw->out->base != NULL)
        return false;
    if (raw->has_place && (hit->position != raw->position || hit->number != raw->number))
        return true;
    admin_message_narrow(search, record);
    struct bytes body = message_json_unpack(mem, &record->message, true, &owned);
    if (owned == NULL) {
        owned = (uint8_t *)mem_alloc(mem, body.size_bytes + 1);
        if (body.size_bytes > 0)
            memcpy(owned, body.base, body.size_bytes);
    }
    *raw->out = bytes_make(owned, body.size_bytes);
    return false;
}

int admin_message_body(struct admin *admin, const struct admin_args *args, struct bytes *out)
{
    const char *place = admin_args_text(args, "place", NULL);
    struct raw_body raw = { .has_place = place != NULL, .out = out };
    struct admin_search search;
    uint64_t numbers[3];
    char what[128];

    *out = BYTES_NONE;
    ADMIN_TRY(admin_message_by_id(admin, args, what, &search));
    if (admin_args_has(args, "body-limit"))
        return admin_fail(admin, ADMIN_USAGE, "--raw", "remove one of them",
            "it cannot be combined with --body-limit");
    if (place == NULL) {
        search.query.hit_max = 1;
    } else if (admin_message_numbers(place, numbers, ARRAY_COUNT(numbers)) &&
               numbers[0] < SHARDS_PER_INSTANCE_MAX) {
        search.shard = (uint32_t)numbers[0];
        search.query.floor = raw.position = numbers[1];
        raw.number = numbers[2];
    } else {
        return admin_fail(admin, ADMIN_USAGE, "--place",
            "use a place that `message show` has printed", "the place is not valid");
    }
    search.query.body_bytes_max = UINT32_MAX;
    search.on_hit = raw_on_hit;
    search.context = &raw;
    ADMIN_TRY(admin_search_run(&search));
    if (out->base == NULL && raw.has_place && search.silent_count == 0 && !search.is_late)
        return admin_search_check(
            &search, admin_fail(admin, ADMIN_NOT_FOUND, what, "the message may have expired",
                         "no message at this place has this id"));
    return out->base == NULL ? admin_message_no_id(&search) : ADMIN_DONE;
}

static int show(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    struct message_list list = { .mem = admin->mem, .limit = COPIES_MAX };
    struct admin_search search;
    char what[128];

    ASSERT(!admin_args_has(args, "raw")); /* a body is not JSON: see admin_message_body() */
    ADMIN_TRY(admin_message_by_id(admin, args, what, &search));
    if (admin_args_has(args, "place"))
        return admin_fail(admin, ADMIN_USAGE, "--place", "add --raw", "it applies only to --raw");
    search.query.body_bytes_max = UINT32_MAX;
    admin_search_limit_bodies(&search, args);
    int code = list_fill(&list, &search, args);
    if (code == ADMIN_DONE && list.count == 0)
        code = admin_message_no_id(&search);
    places_put(&list);
    ADMIN_TRY(admin_message_list_end(&list, code, out));
    if (json_get_bool(*out, "more", false))
        admin_note(
            admin, "note: the message has more than %u copies; the rest are not shown", COPIES_MAX);
    return admin_search_check(&search, ADMIN_DONE);
}

/* ---- by key and time ------------------------------------------------------------------------- */

static int query_none(const struct admin_search *search)
{
    bool is_timed = search->query.from_ms != 0 || search->query.to_ms != 0;
    char none[128];

    (void)text_format(none, sizeof(none), "no message%s%s%s%s%s",
        search->query.place_count > 0    ? " of this queue"
        : search->query.topic.value != 0 ? " of this topic"
                                         : "",
        search->query.by == SEARCH_BY_KEY ? " with this key" : "",
        search->query.tags.size_bytes == 0  ? ""
        : search->query.by == SEARCH_BY_KEY ? " and tag"
                                            : " with this tag",
        search->contains.size_bytes > 0 ? " that contains this text" : "",
        is_timed ? " was found in this time range" : " was found");
    return admin_search_none(search, none, "older messages may have expired");
}

bool admin_message_query_is_newest(const struct admin_args *args)
{
    return admin_args_has(args, "newest") || admin_args_has(args, "before") ||
           admin_args_has(args, "tag") || admin_args_has(args, "queue") ||
           admin_args_has(args, "contains");
}

static int query_check(struct admin *admin, const struct admin_args *args, bool is_newest)
{
    static const char *const filters[] = { "key", "tag", "time", "before", "contains" };
    const char *tags = admin_args_text(args, "tag", "*");
    bool has_topic = args->words[0] != NULL;
    bool has_range = is_newest || admin_args_has(args, "time");

    if (!has_topic && admin_args_has(args, "queue"))
        return admin_fail(admin, ADMIN_USAGE, "--queue",
            "for example, tidectl message query orders --queue 0", "give a topic too");
    if (!admin_args_has(args, "key") && !has_topic && has_range)
        return admin_fail(admin, ADMIN_USAGE, "message query",
            "`tidectl topic list` shows the names", "give a topic too, or --key");
    if (!admin_args_has(args, "key") && !has_range)
        return admin_fail(admin, ADMIN_USAGE, "message query",
            "for example, tidectl message query orders --time -15m",
            "give --key, or a topic and --time");
    if (tags[strspn(tags, " |")] == 0 || strlen(tags) > SEARCH_TAGS_BYTES_MAX)
        return admin_fail(admin, ADMIN_USAGE, "--tag", "write several tags as 'a || b'",
            "the value must name a tag, and have at most %u bytes", SEARCH_TAGS_BYTES_MAX);
    for (size_t i = 0; admin_args_has(args, "offset") && i < ARRAY_COUNT(filters); i++) {
        if (admin_args_has(args, filters[i]))
            return admin_fail(admin, ADMIN_USAGE, "--offset", "remove one of them",
                "it cannot be combined with --%s", filters[i]);
    }
    return ADMIN_DONE;
}

/* The shards send whole bodies, and the list still shows only their beginnings. */
static void contains_select(struct admin_search *search, const struct admin_args *args)
{
    search->contains = bytes_from_text(admin_args_text(args, "contains", NULL));
    if (search->contains.size_bytes == 0)
        return;
    search->query.body_bytes_max = UINT32_MAX;
    if (!search->has_body_limit)
        search->body_limit_bytes = MESSAGE_LISTED_BYTES;
    search->has_body_limit = true;
}

int admin_message_query_sifted(struct admin *admin, const struct admin_args *args,
    struct message_sieve sieve, struct json_value **out)
{
    const char *topic = args->words[0];
    const char *key = admin_args_text(args, "key", NULL);
    struct message_list list = {
        .mem = admin->mem, .sieve = sieve, .is_newest = admin_message_query_is_newest(args)
    };
    char what[128];
    struct admin_search search = { .meta = admin->service,
        .what = what,
        .shard = ASK_EVERY_SHARD,
        .query = { .by = key != NULL ? SEARCH_BY_KEY : SEARCH_BY_TIME,
            .text = bytes_from_text(key),
            .tags = bytes_from_text(admin_args_text(args, "tag", NULL)),
            .body_bytes_max = MESSAGE_LISTED_BYTES },
        .may_lack_shards = true };

    ADMIN_TRY(query_check(admin, args, list.is_newest));
    (void)text_format(what, sizeof(what), "%s %.*s", key != NULL ? "key" : "topic", ID_SHOWN_BYTES,
        key != NULL ? key : topic);
    ADMIN_TRY(admin_message_list_limit(&list, &search, args));
    ADMIN_TRY(admin_search_time(admin, args, &search.query));
    ADMIN_TRY(admin_search_topic(admin->service, topic, &search.query.topic));
    ADMIN_TRY(admin_offset_select(&search, args));
    contains_select(&search, args);
    int code = list_fill(&list, &search, args);
    if (code == ADMIN_DONE && list.count == 0 && !list.is_cut && !admin_args_has(args, "before"))
        code = admin_args_has(args, "offset") ? admin_offset_expired(&search) : query_none(&search);
    ADMIN_TRY(admin_message_list_end(&list, code, out));
    if (json_get_bool(*out, "more", false) && !admin_message_list_advise(admin, *out))
        admin_advise(
            admin, "note: there are more messages; raise --limit or use a shorter --time range");
    return admin_search_check(&search, ADMIN_DONE);
}

static int query(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    return admin_message_query_sifted(admin, args, (struct message_sieve){ 0 }, out);
}

static const struct admin_flag show_flags[] = {
    MESSAGE_FLAG_TIME,
    ADMIN_FLAG(TEXT, "topic", "TOPIC", "search only this topic", .is_http = true),
    ADMIN_FLAG(BOOL, "raw", "", "write only the whole body, decompressed, to standard output"),
    ADMIN_FLAG(TEXT, "place", "PLACE", "with --raw, choose among messages with the same id"),
    ADMIN_FLAG_BODY_LIMIT,
    ADMIN_FLAG_INSTANCE,
    { 0 },
};

static const struct admin_flag query_flags[] = {
    ADMIN_FLAG(TEXT, "key", "K", "find messages that were sent with this key", .is_http = true),
    ADMIN_FLAG(TEXT, "time", "FROM[..TO]",
        "search only this time range; a time is earliest, -15m or an RFC 3339 time"),
    ADMIN_FLAG(NUMBER, "limit", "N", "show at most N messages (default: 32)"),
    MESSAGE_FLAG_NEWEST,
    MESSAGE_FLAG_BEFORE,
    ADMIN_FLAG(TEXT, "tag", "EXPR", "list the newest with this tag; write several tags as 'a || b'",
        .is_http = true),
    ADMIN_FLAG(TEXT, "contains", "TEXT",
        "list the newest whose whole body has this text; ASCII letters match in either case",
        .is_http = true),
    ADMIN_FLAG(NUMBER, "queue", "N", "list the newest of this queue", .is_http = true),
    ADMIN_FLAG(NUMBER, "offset", "N", "show only the message at this offset of --queue",
        .is_http = true, .needs = "queue"),
    ADMIN_FLAG_BODY_LIMIT,
    ADMIN_FLAG_INSTANCE,
    { 0 },
};

const struct admin_command admin_message_show =
    ADMIN_COMMAND("message", "show", "ID", "Show a message and its dead letters by message id",
        "tidectl message show 0156F7E71C361B21BC024CCDBE00000000", show_flags, 1, 1,
        .kind = &admin_search_kind, .run = show);

const struct admin_command admin_message_query =
    ADMIN_COMMAND("message", "query", "[TOPIC] [--key K] [--time FROM[..TO]] [--newest]",
        "Find messages by key, time, tag or offset, or list the newest",
        "tidectl message query orders --key order-7 --time -2h", query_flags, 0, 1,
        .kind = &admin_search_kind, .run = query);
