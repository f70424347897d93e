/* tidectl message dlq list and resend. Both ask the logs first which dead letters were resent
 * before. So a resend that was cut short is given again as it is, and does the rest.
 *
 * After a reset a message can die a second time. Only its newest dead letter is resent. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/checksum.h"
#include "base/text.h"
#include "net/proto/access_origin.h"
#include "tools/admin/admin_ask.h"
#include "tools/tidectl/cmd/messages/cmd_message_find.h"

#define LETTERS_MAX (1u << 24) /* of each kind that one command keeps in mind */

/* The queue of a shard's dead letters has the shard's number. */
struct letter {
    uint64_t offset;
    uint32_t shard;
    uint8_t fate;      /* enum search_resent, as far as it is known before a shard is asked */
    bool is_duplicate; /* a newer dead letter holds the same message */
    uint64_t identity; /* a hash of its message */
};

struct letters {
    struct letter *letters;
    uint32_t count, capacity;
};

struct dead_letters {
    struct admin *admin;
    const char *name;
    char what[ADMIN_SEARCH_NAME_BYTES];
    struct group_id group;
    struct topic_id living; /* the last one that was found in the view */
    struct admin_search search;
    uint64_t floors[SHARDS_PER_INSTANCE_MAX]; /* 1 + position of the first that was found */
    struct letters found, resent;
    struct message_list list;
    uint32_t limit; /* of the list; 0: there is none */
    uint64_t counts[SEARCH_PENDING + 1], before_count, duplicate_count;
};

static bool letters_add(struct mem *mem, struct letters *letters, struct letter letter)
{
    if (letters->count == LETTERS_MAX)
        return false;
    if (letters->count == letters->capacity) {
        letters->capacity = u32_max(SEARCH_RESEND_MAX, 2 * letters->capacity);
        letters->letters = (struct letter *)mem_realloc(
            mem, letters->letters, letters->capacity * sizeof(struct letter));
    }
    letters->letters[letters->count++] = letter;
    return true;
}

static int letter_compare(const void *left, const void *right)
{
    const struct letter *a = (const struct letter *)left, *b = (const struct letter *)right;

    if (a->shard != b->shard)
        return a->shard < b->shard ? -1 : 1;
    return a->offset == b->offset ? 0 : a->offset < b->offset ? -1 : 1;
}

static void letters_sort(struct letters *letters)
{
    if (letters->count > 0)
        qsort(letters->letters, letters->count, sizeof(struct letter), letter_compare);
}

static int identity_compare(const void *left, const void *right)
{
    const struct letter *a = (const struct letter *)left, *b = (const struct letter *)right;

    if (a->identity != b->identity)
        return a->identity < b->identity ? -1 : 1;
    return letter_compare(a, b);
}

static void duplicates_mark(struct letters *letters)
{
    struct letter *all = letters->letters;

    if (letters->count > 0)
        qsort(all, letters->count, sizeof(*all), identity_compare);
    for (uint32_t i = 0; i + 1 < letters->count; i++)
        all[i].is_duplicate =
            all[i].identity == all[i + 1].identity && all[i].shard == all[i + 1].shard;
}

static bool was_resent(const struct dead_letters *dead, struct letter letter)
{
    return dead->resent.count > 0 && bsearch(&letter, dead->resent.letters, dead->resent.count,
                                         sizeof(letter), letter_compare) != NULL;
}

/* ---- finding --------------------------------------------------------------------------------- */

/* A shard knows a deleted topic for some more minutes, and would take the message. */
static bool is_deleted(struct dead_letters *dead, struct topic_id topic)
{
    const struct admin_view *view = &dead->admin->service->view;
    enum meta_table table = topic_is_dead(topic) ? META_TABLE_GROUP : META_TABLE_TOPIC;
    const struct meta_row *row = NULL;

    if (topic_is_retry(topic))
        return false; /* the retries live as long as the group does */
    while (topic.value != dead->living.value && (row = admin_view_next(view, table, row)) != NULL) {
        struct topic_id id = topic_is_dead(topic) ? topic_dead(row->group.id) : row->topic.id;

        if (id.value == topic.value)
            dead->living = topic;
    }
    return topic.value != dead->living.value;
}

static uint8_t fate_of(struct dead_letters *dead, const struct record_receipt *from)
{
    if (is_deleted(dead, from->topic))
        return SEARCH_TOPIC_GONE;
    const struct meta_row *cluster =
        admin_view_next(&dead->admin->service->view, META_TABLE_CLUSTER, NULL);
    bool has_format = cluster != NULL && cluster->cluster.format >= FORMAT_MESSAGING;
    return from->queue >= QUEUE_RESENT_END && !has_format ? SEARCH_OF_LITE : SEARCH_RESENT;
}

/* Clients choose ids, so an id alone does not tell two messages apart. */
static uint64_t identity_of(const struct search_hit *hit, const struct record *move)
{
    const struct record_message *message = &move->message;
    const uint64_t numbers[] = { move->move.topic.value, message->client, message->born_time_ms,
        message->delivery_time_ms, message->priority, hit->body_bytes };
    const struct bytes parts[] = { message->message_id, message->message_group, message->lite_topic,
        message->tag, message->body };
    uint64_t hash = checksum_xxh3(bytes_make(numbers, sizeof(numbers)));

    for (size_t i = 0; i < ARRAY_COUNT(parts); i++)
        hash = checksum_xxh3_seeded(parts[i], hash);
    return hash;
}

static bool on_letter(struct admin_search *search, uint32_t shard, const struct search_hit *hit,
    const struct record *record)
{
    struct dead_letters *dead = (struct dead_letters *)search->context;

    if (record->type != RECORD_MOVE ||
        access_origin_covers(search->meta->denials, &record->message))
        return true;
    if (dead->floors[shard] == 0 || hit->position < dead->floors[shard])
        dead->floors[shard] = 1 + hit->position;
    if (dead->limit == 0)
        return letters_add(dead->admin->mem, &dead->found,
            (struct letter){ .offset = record->message.offset,
                .shard = shard,
                .fate = fate_of(dead, &record->move),
                .identity = identity_of(hit, record) });
    json_put_u64(cmd_message_list_add(&dead->list, search, shard, hit, record), "attempts",
        record->move.attempt);
    return dead->list.shard_counts[shard] <= dead->limit;
}

static bool on_resend(struct admin_search *search, uint32_t shard,
    UNUSED const struct search_hit *hit, const struct record *record)
{
    struct dead_letters *dead = (struct dead_letters *)search->context;

    return record->type != RECORD_RESEND ||
           letters_add(dead->admin->mem, &dead->resent,
               (struct letter){ .offset = record->move.offset, .shard = shard });
}

static int resent_find(struct dead_letters *dead)
{
    struct admin_search *search = &dead->search;
    int code = ADMIN_DONE;

    search->on_hit = on_resend;
    for (uint32_t k = 0; code == ADMIN_DONE && k < SHARDS_PER_INSTANCE_MAX; k++) {
        if (dead->floors[k] == 0)
            continue;
        search->shard = k;
        search->query = (struct search_query){ .by = SEARCH_BY_PLACE,
            .floor = dead->floors[k] - 1,
            .hit_max = SEARCH_HITS_MAX,
            .place_count = 1,
            .places = { { topic_dead(dead->group), k, SEARCH_WHOLE_QUEUE } } };
        code = admin_search_run(search);
    }
    letters_sort(&dead->resent);
    if (code != ADMIN_DONE || u32_max(dead->found.count, dead->resent.count) < LETTERS_MAX)
        return code;
    return tool_fail(ADMIN_REFUSED, dead->what, "use a shorter --time range",
        "the group has too many dead letters for one command (limit: %u)", LETTERS_MAX);
}

/* ---- list ------------------------------------------------------------------------------------ */

static const struct tool_column list_columns[] = {
    { "MESSAGE", "messageId", message_cell_text },
    { "DEAD SINCE", "stored", NULL },
    { "FROM", "originTopic", message_cell_text },
    { "ATTEMPTS", "attempts", NULL },
    { "RESENT", "resent", NULL },
    { "KEY", "keys", message_cell_keys },
    { "BODY", "body", message_cell_body },
    { 0 },
};

static int list(struct dead_letters *dead, const struct admin_args *args)
{
    int code = cmd_message_limit(args, &dead->limit);

    if (args->word_count > 2 || admin_args_has(args, "all"))
        return tool_fail(ADMIN_USAGE, "message dlq list",
            "use --limit N or --time to choose what is listed",
            "this command does not accept message ids or --all");
    admin_search_limit_bodies(&dead->search, args);
    dead->list.is_bounded = dead->search.has_body_limit;
    dead->search.query.hit_max = (uint32_t)u64_min(dead->limit + 1, SEARCH_HITS_MAX);
    if (code == ADMIN_DONE)
        code = admin_search_run(&dead->search);
    if (code == ADMIN_DONE)
        code = resent_find(dead);
    if (code != ADMIN_DONE)
        return code;
    for (uint32_t i = 0; i < dead->list.count; i++) {
        const struct message_row *row = &dead->list.rows[i];
        const struct letter letter = { .offset = json_get_u64(row->json, "offset", 0),
            .shard = row->shard };

        json_put_bool(row->json, "resent", was_resent(dead, letter));
    }
    struct json_value *found = cmd_message_list_end(&dead->list, dead->limit);
    bool has_more = json_get_bool(found, "more", false);
    code = tool_print(dead->admin, list_columns, found, "messages");
    if (has_more)
        tool_say("note: there are more dead letters; raise --limit or use a shorter --time range");
    return admin_search_check(&dead->search, code);
}

/* ---- resend ---------------------------------------------------------------------------------- */

static int order_give(
    struct dead_letters *dead, const struct search_resend *order, const struct ask_note *note)
{
    uint8_t bytes[SEARCH_RESEND_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct admin_asked asked;

    search_resend_encode(&out, order);
    ASSERT(!out.failed);
    const struct ask_request request = { dead->admin->service->instance.id, order->queue,
        ASK_RESEND, *note, writer_slice(&out), BYTES_NONE };
    int code = admin_ask(dead->admin->service, &request, dead->what, &asked);
    if (code == ADMIN_DONE)
        code = admin_ask_report(dead->admin, &request, &asked, STATUS_OK, dead->what);
    for (size_t i = 0; code == ADMIN_DONE && i < asked.answers[0].bytes.size_bytes; i++)
        dead->counts[u64_min(asked.answers[0].bytes.base[i], SEARCH_PENDING)]++;
    admin_ask_free(dead->admin->service, &asked);
    return code;
}

static int orders_give(struct dead_letters *dead, const char *detail)
{
    struct ask_note note = { bytes_from_text(dead->name), bytes_from_text(detail), false };
    struct search_resend order = { .group = dead->group };
    int code = ADMIN_DONE;

    duplicates_mark(&dead->found);
    letters_sort(&dead->found);
    for (uint32_t i = 0; code == ADMIN_DONE && i < dead->found.count; i++) {
        const struct letter *letter = &dead->found.letters[i];
        bool is_last = i + 1 == dead->found.count || letter[1].shard != letter->shard;

        order.queue = letter->shard;
        if (was_resent(dead, *letter))
            dead->before_count++;
        else if (letter->is_duplicate)
            dead->duplicate_count++;
        else if (letter->fate != SEARCH_RESENT)
            dead->counts[letter->fate]++;
        else
            order.offsets[order.count++] = letter->offset;
        if (order.count == 0 || (!is_last && order.count < SEARCH_RESEND_MAX))
            continue;
        if (dead->admin->is_dry_run)
            dead->counts[SEARCH_RESENT] += order.count;
        else
            code = order_give(dead, &order, &note);
        note.is_sequel = true;
        order.count = 0;
    }
    return code;
}

static int resend_report(struct dead_letters *dead, int code)
{
    const uint64_t *counts = dead->counts;
    struct json_value *object = json_make_object();

    json_put_text(object, "group", dead->name);
    json_put_u64(object, "resent", counts[SEARCH_RESENT]);
    json_put_u64(object, "resentBefore", dead->before_count);
    json_put_u64(object, "expired", counts[SEARCH_LETTER_GONE]);
    json_put_u64(object, "topicDeleted", counts[SEARCH_TOPIC_GONE]);
    json_put_u64(object, "ofLiteTopics", counts[SEARCH_OF_LITE]);
    json_put_u64(object, "pending", counts[SEARCH_PENDING]);
    json_put_u64(object, "duplicates", dead->duplicate_count);
    if (tool_is_json()) {
        (void)tool_print_json(dead->admin, object);
    } else {
        printf("%s: %s %" PRIu64 " dead letters; %" PRIu64 " were resent before\n", dead->what,
            dead->admin->is_dry_run ? "would resend" : "resent", counts[SEARCH_RESENT],
            dead->before_count);
        if (counts[SEARCH_PENDING] > 0)
            printf("%" PRIu64 " need no resend: the group was reset and will receive them anyway\n",
                counts[SEARCH_PENDING]);
        if (dead->duplicate_count > 0)
            printf("%" PRIu64 " were skipped: each has a newer dead letter of the same message\n",
                dead->duplicate_count);
        json_release(object);
    }
    if (code != ADMIN_DONE)
        tool_say("note: run the same command again to resend the rest");
    else if (counts[SEARCH_OF_LITE] > 0)
        code = tool_fail(ADMIN_FAILED, dead->what,
            "upgrade all nodes, then run `tidectl cluster upgrade finalize`",
            "%" PRIu64
            " dead letters are from lite topics; to resend them, the cluster needs format %u",
            counts[SEARCH_OF_LITE], FORMAT_MESSAGING);
    else if (counts[SEARCH_LETTER_GONE] + counts[SEARCH_TOPIC_GONE] > 0)
        code = tool_fail(ADMIN_NOT_FOUND, dead->what, NULL,
            "some dead letters were not resent: %" PRIu64 " have expired, and %" PRIu64
            " belong to a deleted topic",
            counts[SEARCH_LETTER_GONE], counts[SEARCH_TOPIC_GONE]);
    return code;
}

/* All that are named are found before one is resent. */
static int named_find(struct dead_letters *dead, const struct admin_args *args)
{
    int code = ADMIN_DONE;
    char none[192];

    dead->search.query.by = SEARCH_BY_ID;
    for (unsigned i = 2; code == ADMIN_DONE && i < args->word_count; i++) {
        uint32_t count = dead->found.count;
        bool is_repeated = false;

        for (unsigned k = 2; k < i; k++)
            is_repeated |= strcmp(args->words[k], args->words[i]) == 0;
        if (is_repeated)
            continue;
        dead->search.query.text = bytes_from_text(args->words[i]);
        code = admin_search_run(&dead->search);
        (void)text_format(none, sizeof(none), "no dead letter has the id %.100s", args->words[i]);
        if (code == ADMIN_DONE && dead->found.count == count)
            code = admin_search_none(&dead->search, none, "tidectl message dlq list GROUP");
    }
    return code;
}

static int resend(struct dead_letters *dead, const struct admin_args *args)
{
    bool is_all = admin_args_has(args, "all");
    char detail[ASK_DETAIL_BYTES_MAX];

    if (admin_args_has(args, "limit"))
        return tool_fail(ADMIN_USAGE, "message dlq resend",
            "to resend fewer messages, give their ids, or use --all with --time",
            "--limit applies only to `message dlq list`");
    if (admin_args_has(args, "body-limit"))
        return tool_fail(ADMIN_USAGE, "message dlq resend", "remove it",
            "--body-limit applies only to `message dlq list`");
    if (is_all == (args->word_count > 2))
        return tool_fail(ADMIN_USAGE, "message dlq resend",
            "for example, tidectl message dlq resend billing --all --time -2h",
            "give either message ids or --all");
    (void)text_format(detail, sizeof(detail), "time=%.64s ids=%s",
        admin_args_text(args, "time", "any"), is_all ? "all" : "");
    for (unsigned i = 2; i < args->word_count; i++)
        (void)text_format(detail + strlen(detail), sizeof(detail) - strlen(detail), "%s%.100s",
            i > 2 ? "," : "", args->words[i]);
    ADMIN_TRY(is_all ? admin_search_run(&dead->search) : named_find(dead, args));
    ADMIN_TRY(resent_find(dead));
    return admin_search_check(&dead->search, resend_report(dead, orders_give(dead, detail)));
}

/* ---- the command ----------------------------------------------------------------------------- */

int cmd_message_dlq(struct admin *admin, const struct admin_args *args)
{
    struct admin_meta *meta = admin->service;
    bool is_list = strcmp(args->words[0], "list") == 0;
    struct dead_letters dead = { .admin = admin, .name = args->words[1], .list.mem = admin->mem };

    if (!is_list && strcmp(args->words[0], "resend") != 0)
        return tool_fail(ADMIN_USAGE, "message dlq", "use list or resend", "unknown action \"%s\"",
            args->words[0]);
    const struct meta_row *row =
        admin_view_find(&meta->view, META_TABLE_GROUP, meta->instance.id, dead.name);
    if (row == NULL)
        return admin_meta_unknown(admin, "group", dead.name);
    (void)text_format(dead.what, sizeof(dead.what), "group %s", dead.name);
    dead.group = row->group.id;
    dead.search = (struct admin_search){ .meta = meta,
        .what = dead.what,
        .shard = ASK_EVERY_SHARD,
        .query = { .by = SEARCH_BY_TIME,
            .topic = topic_dead(dead.group),
            .hit_max = SEARCH_HITS_MAX,
            .body_bytes_max = MESSAGE_LISTED_BYTES },
        .on_hit = on_letter,
        .context = &dead };
    int code = admin_search_time(admin, args, &dead.search.query);
    if (code == ADMIN_DONE)
        code = is_list ? list(&dead, args) : resend(&dead, args);
    mem_free(admin->mem, dead.found.letters);
    mem_free(admin->mem, dead.resent.letters);
    return code;
}

const struct admin_flag cmd_message_dlq_flags[] = {
    ADMIN_FLAG(BOOL, "all", "", "resend all dead letters that were not resent before"),
    ADMIN_FLAG(TEXT, "time", "FROM[..TO]",
        "only messages that became dead letters in this time range, such as -2h"),
    ADMIN_FLAG(NUMBER, "limit", "N", "list at most N dead letters, oldest first (default: 32)"),
    ADMIN_FLAG_BODY_LIMIT,
    ADMIN_FLAG_INSTANCE,
    { 0 },
};
