/* The operation `message dlq`. List and resend both ask the logs which dead letters were resent
 * before. So a resend that was cut short is given again as it is, and does the rest. The shards
 * know which letters are handled (handled_letters.h).
 *
 * After a reset a message can die a second time. Only its newest dead letter is resent. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/checksum.h"
#include "base/text.h"
#include "net/proto/access_origin.h"
#include "net/proto/mirror_retries.h"
#include "tools/admin/cluster/admin_cluster.h"
#include "tools/admin/messages/admin_message_find.h"
#include "tools/admin/messages/admin_newest.h"
#include "tools/admin/messages/core/sort_keys.h"
#include "tools/admin/messages/handled_letters.h"

#define LETTERS_MAX (1u << 24) /* of each kind that one command keeps in mind */

static const char *const list_flags[] = { "body-limit", "unhandled", "newest", "before" };

/* The queue of a shard's dead letters has the shard's number. */
struct letter {
    uint64_t offset;
    uint32_t shard;
    uint8_t fate;      /* enum search_resent, as far as it is known before a shard is asked */
    bool is_duplicate; /* a newer dead letter holds the same message */
    uint64_t identity; /* a hash of its message */
    uint64_t name;     /* of a mirror's copy (mirror_retries.h); 0: none */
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
    struct letters found, resent, named;      /* `named`: the listed letters that have a name */
    struct message_list list;                 /* its limit is 0 unless the action is `list` */
    struct handled_letters handled;
    bool skips_handled, skips_deleted;
    uint64_t counts[SEARCH_PENDING + 1], before_count, duplicate_count, handled_count;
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

    return SORT_KEYS({ a->shard, b->shard }, { a->offset, b->offset });
}

static void letters_sort(struct letters *letters, int (*compare)(const void *, const void *))
{
    if (letters->count > 0)
        qsort(letters->letters, letters->count, sizeof(struct letter), compare);
}

static int identity_compare(const void *left, const void *right)
{
    const struct letter *a = (const struct letter *)left, *b = (const struct letter *)right;

    return SORT_KEYS(
        { a->identity, b->identity }, { a->shard, b->shard }, { a->offset, b->offset });
}

static void duplicates_mark(struct letters *letters)
{
    struct letter *all = letters->letters;

    letters_sort(letters, identity_compare);
    for (uint32_t i = 0; i + 1 < letters->count; i++)
        all[i].is_duplicate =
            all[i].identity == all[i + 1].identity && all[i].shard == all[i + 1].shard;
}

static const struct letter *letters_find(
    const struct letters *sorted, uint32_t shard, uint64_t offset)
{
    const struct letter key = { .offset = offset, .shard = shard };

    return sorted->count == 0 ? NULL
                              : (const struct letter *)bsearch(&key, sorted->letters, sorted->count,
                                    sizeof(key), letter_compare);
}

/* A resend that a mirror has copied may give the letter's name instead of its offset. */
static bool was_resent(const struct dead_letters *dead, struct letter letter)
{
    return letters_find(&dead->resent, letter.shard, letter.offset) != NULL ||
           (letter.name != 0 && letters_find(&dead->resent, letter.shard, letter.name) != NULL);
}

/* ---- finding --------------------------------------------------------------------------------- */

/* A shard knows a deleted topic for some more minutes, and would take the message. */
static bool is_deleted(struct dead_letters *dead, struct topic_id topic)
{
    bool is_dead = topic_is_dead(topic);

    if (topic_is_retry(topic))
        return false; /* the retries live as long as the group does */
    if (topic.value != dead->living.value &&
        admin_message_row(dead->admin->service, is_dead ? META_TABLE_GROUP : META_TABLE_TOPIC,
            topic.value & ~TOPIC_DEAD_BIT) != NULL)
        dead->living = topic;
    return topic.value != dead->living.value;
}

static uint8_t fate_of(struct dead_letters *dead, const struct record_receipt *from)
{
    if (is_deleted(dead, from->topic))
        return SEARCH_TOPIC_GONE;
    bool has_format = admin_view_format(&dead->admin->service->view) >= FORMAT_MESSAGING;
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
    if (dead->skips_deleted && is_deleted(dead, record->move.topic))
        return true;
    if (dead->list.limit != 0 && dead->skips_handled &&
        handled_letters_has(&dead->handled, shard, record->message.offset))
        return true;
    if (dead->floors[shard] == 0 || hit->position < dead->floors[shard])
        dead->floors[shard] = 1 + hit->position;
    uint64_t name = mirror_letter_is_name(record->move.offset) ? record->move.offset : 0;
    if (name != 0) /* a mirror may have copied the resend before the letter */
        dead->floors[shard] = 1;
    if (dead->list.limit == 0)
        return letters_add(dead->admin->mem, &dead->found,
            (struct letter){ .offset = record->message.offset,
                .shard = shard,
                .fate = fate_of(dead, &record->move),
                .identity = identity_of(hit, record),
                .name = name });
    if (name != 0 &&
        !letters_add(dead->admin->mem, &dead->named,
            (struct letter){ .offset = record->message.offset, .shard = shard, .name = name }))
        return false;
    json_put_u64(admin_message_list_add(&dead->list, search, shard, hit, record), "attempts",
        record->move.attempt);
    return dead->list.shard_counts[shard] <= dead->list.limit;
}

static bool on_resend(struct admin_search *search, uint32_t shard,
    UNUSED const struct search_hit *hit, const struct record *record)
{
    struct dead_letters *dead = (struct dead_letters *)search->context;

    return record->type != RECORD_RESEND ||
           letters_add(dead->admin->mem, &dead->resent,
               (struct letter){ .offset = record->move.offset, .shard = shard });
}

static int size_check(const struct dead_letters *dead)
{
    if (u32_max(dead->found.count, dead->resent.count) < LETTERS_MAX)
        return ADMIN_DONE;
    return admin_fail(dead->admin, ADMIN_REFUSED, dead->what, "use a shorter --time range",
        "the group has too many dead letters for one command (limit: %u)", LETTERS_MAX);
}

static int resent_find(struct dead_letters *dead)
{
    struct admin_search *search = &dead->search;

    search->on_hit = on_resend;
    for (uint32_t k = 0; k < SHARDS_PER_INSTANCE_MAX; k++) {
        if (dead->floors[k] == 0)
            continue;
        search->shard = k;
        search->query = (struct search_query){ .by = SEARCH_BY_PLACE,
            .floor = dead->floors[k] - 1,
            .hit_max = SEARCH_HITS_MAX,
            .place_count = 1,
            .places = { { topic_dead(dead->group), k, SEARCH_WHOLE_QUEUE } } };
        ADMIN_TRY(admin_search_run(search));
    }
    letters_sort(&dead->resent, letter_compare);
    return size_check(dead);
}

/* All that are named are found before one is changed. */
static int named_find(struct dead_letters *dead, const char *const *ids, unsigned id_count)
{
    char none[192];

    dead->search.query.by = SEARCH_BY_ID;
    dead->search.needs_whole_range = id_count > 1;
    for (unsigned i = 0; i < id_count; i++) {
        uint32_t count = dead->found.count;
        bool is_repeated = false;

        for (unsigned k = 0; k < i; k++)
            is_repeated |= strcmp(ids[k], ids[i]) == 0;
        if (is_repeated)
            continue;
        dead->search.query.text = bytes_from_text(ids[i]);
        ADMIN_TRY(admin_search_run(&dead->search));
        (void)text_format(none, sizeof(none), "no dead letter has the id %.100s", ids[i]);
        if (dead->found.count == count)
            return admin_search_none(&dead->search, none, "tidectl message dlq list GROUP");
    }
    return ADMIN_DONE;
}

/* The letters that `resend` or `handle` is about. */
struct choice {
    const char *ids[ADMIN_WORDS_MAX + ADMIN_REPEAT_MAX];
    unsigned id_count;                 /* 0: all */
    char detail[ASK_DETAIL_BYTES_MAX]; /* for the audit */
};

static int choice_read(struct dead_letters *dead, const struct admin_args *args, struct choice *out)
{
    const struct admin_flag_value *flag = &args->values[admin_args_index(args, "id")];
    const char *action = args->words[0];
    char what[32], hint[96];

    (void)text_format(what, sizeof(what), "message dlq %s", action);
    (void)text_format(hint, sizeof(hint),
        "to %s fewer messages, give their ids, or use --all with --time", action);
    if (admin_args_has(args, "limit"))
        return admin_fail(
            dead->admin, ADMIN_USAGE, what, hint, "--limit applies only to `message dlq list`");
    for (size_t i = 0; i < ARRAY_COUNT(list_flags); i++) {
        if (admin_args_has(args, list_flags[i]))
            return admin_fail(dead->admin, ADMIN_USAGE, what, "remove it",
                "--%s applies only to `message dlq list`", list_flags[i]);
    }
    out->id_count = 0;
    for (unsigned i = 2; i < args->word_count; i++)
        out->ids[out->id_count++] = args->words[i];
    for (unsigned i = 0; i < flag->list_count; i++)
        out->ids[out->id_count++] = flag->list[i];
    (void)text_format(hint, sizeof(hint), "for example, tidectl %s billing --all --time -2h", what);
    if (admin_args_has(args, "all") == (out->id_count > 0))
        return admin_fail(dead->admin, ADMIN_USAGE, what, hint, "give either message ids or --all");
    (void)text_format(out->detail, sizeof(out->detail), "time=%.64s ids=%s",
        admin_args_text(args, "time", "any"), out->id_count == 0 ? "all" : "");
    for (unsigned i = 0; i < out->id_count; i++) {
        size_t used_bytes = strlen(out->detail);

        (void)text_format(out->detail + used_bytes, sizeof(out->detail) - used_bytes, "%s%.100s",
            i > 0 ? "," : "", out->ids[i]);
    }
    dead->handled.note =
        (struct ask_note){ bytes_from_text(dead->name), bytes_from_text(out->detail), false };
    return ADMIN_DONE;
}

static int choice_find(struct dead_letters *dead, const struct choice *choice)
{
    return choice->id_count == 0 ? admin_search_run(&dead->search)
                                 : named_find(dead, choice->ids, choice->id_count);
}

static bool is_handled(const struct dead_letters *dead, const struct letter *letter)
{
    return handled_letters_has(&dead->handled, letter->shard, letter->offset);
}

static int letter_mark(struct dead_letters *dead, const struct letter *letter)
{
    return handled_letters_mark(&dead->handled, letter->shard,
        (struct handled_word){ letter->offset / HANDLED_WORD_BITS,
            UINT64_C(1) << letter->offset % HANDLED_WORD_BITS });
}

static int format_check(const struct dead_letters *dead)
{
    if (handled_letters_are_kept(dead->admin->service))
        return ADMIN_DONE;
    return admin_fail(dead->admin, ADMIN_CONFLICT, dead->what,
        "upgrade all nodes, then run `tidectl cluster upgrade finalize`",
        "to keep track of handled dead letters, the cluster needs format %u; nothing was changed",
        HANDLED_FORMAT);
}

/* ---- list ------------------------------------------------------------------------------------ */

static int list_fill(struct dead_letters *dead, const struct admin_args *args)
{
    int code = admin_message_list_limit(&dead->list, &dead->search, args);

    if (args->word_count > 2 || admin_args_has(args, "all") || admin_args_has(args, "id"))
        return admin_fail(dead->admin, ADMIN_USAGE, "message dlq list",
            "use --limit N or --time to choose what is listed",
            "this command does not accept message ids or --all");
    ADMIN_TRY(code);
    dead->skips_handled = admin_args_has(args, "unhandled");
    if (dead->skips_handled)
        ADMIN_TRY(format_check(dead));
    ADMIN_TRY(handled_letters_read(&dead->handled, true));
    ADMIN_TRY(admin_message_list_run(&dead->list, &dead->search, args));
    ADMIN_TRY(resent_find(dead));
    letters_sort(&dead->named, letter_compare);
    for (uint32_t i = 0; i < dead->list.count; i++) {
        const struct message_row *row = &dead->list.rows[i];
        const struct letter letter = { .offset = json_get_u64(row->json, "offset", 0),
            .shard = row->shard };
        const struct letter *named = letters_find(&dead->named, letter.shard, letter.offset);
        bool is_resent = was_resent(dead, named != NULL ? *named : letter);

        json_put_bool(row->json, "resent", is_resent);
        json_put_bool(row->json, "handled",
            handled_letters_are_kept(dead->admin->service) ? is_handled(dead, &letter) : is_resent);
    }
    return ADMIN_DONE;
}

static int list(struct dead_letters *dead, const struct admin_args *args, struct json_value **out)
{
    ADMIN_TRY(admin_message_list_end(&dead->list, list_fill(dead, args), out));
    if (!admin_message_list_advise(dead->admin, *out) && json_get_bool(*out, "more", false))
        admin_advise(dead->admin,
            "note: there are more dead letters; raise --limit or use a shorter --time range");
    return admin_search_check(&dead->search, ADMIN_DONE);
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
    const struct ask_request request = {
        .shard = order->queue, .verb = ASK_RESEND, .note = *note, .bytes = writer_slice(&out)
    };
    ADMIN_TRY(admin_message_ask(dead->admin->service, request, STATUS_OK, dead->what, &asked));
    for (size_t i = 0; i < asked.answers[0].bytes.size_bytes; i++)
        dead->counts[u64_min(asked.answers[0].bytes.base[i], SEARCH_PENDING)]++;
    admin_ask_free(dead->admin->service, &asked);
    return ADMIN_DONE;
}

/* A shard marks the letters that it resends. This marks those that need no resend of their own:
 * duplicates, and letters that were resent before the cluster kept marks. */
static int skipped_mark(struct dead_letters *dead)
{
    if (!handled_letters_are_kept(dead->admin->service))
        return ADMIN_DONE;
    for (uint32_t i = 0; i < dead->found.count; i++) {
        const struct letter *letter = &dead->found.letters[i];

        if (!is_handled(dead, letter) && letter->fate == SEARCH_RESENT &&
            (letter->is_duplicate || was_resent(dead, *letter)))
            ADMIN_TRY(letter_mark(dead, letter));
    }
    return handled_letters_flush(&dead->handled);
}

static int orders_give(struct dead_letters *dead)
{
    struct ask_note note = dead->handled.note;
    struct search_resend order = { .group = dead->group };

    duplicates_mark(&dead->found);
    letters_sort(&dead->found, letter_compare);
    for (uint32_t i = 0; i < dead->found.count; i++) {
        const struct letter *letter = &dead->found.letters[i];
        bool is_last = i + 1 == dead->found.count || letter[1].shard != letter->shard;

        order.queue = letter->shard;
        if (was_resent(dead, *letter))
            dead->before_count++;
        else if (letter->is_duplicate)
            dead->duplicate_count++;
        else if (dead->skips_handled && is_handled(dead, letter))
            dead->handled_count++;
        else if (letter->fate != SEARCH_RESENT)
            dead->counts[letter->fate]++;
        else
            order.offsets[order.count++] = letter->offset;
        if (order.count == 0 || (!is_last && order.count < SEARCH_RESEND_MAX))
            continue;
        if (dead->admin->is_dry_run)
            dead->counts[SEARCH_RESENT] += order.count;
        else
            ADMIN_TRY(order_give(dead, &order, &note));
        note.is_sequel = true;
        order.count = 0;
    }
    return skipped_mark(dead);
}

static int resend_report(struct dead_letters *dead, int code, struct json_value **out)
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
    json_put_u64(object, "handledBefore", dead->handled_count);
    *out = object;
    if (code != ADMIN_DONE) {
        admin_warn(dead->admin); /* the advice refers to this error, so it must follow it */
        admin_advise(dead->admin, "note: run the same command again to resend the rest");
        return code;
    }
    if (counts[SEARCH_OF_LITE] > 0)
        code = admin_fail(dead->admin, ADMIN_FAILED, dead->what,
            "upgrade all nodes, then run `tidectl cluster upgrade finalize`",
            "%" PRIu64
            " dead letters are from lite topics; to resend them, the cluster needs format %u",
            counts[SEARCH_OF_LITE], FORMAT_MESSAGING);
    else if (counts[SEARCH_LETTER_GONE] + counts[SEARCH_TOPIC_GONE] > 0)
        code = admin_fail(dead->admin, ADMIN_NOT_FOUND, dead->what, NULL,
            "some dead letters were not resent: %" PRIu64 " have expired, and %" PRIu64
            " belong to a deleted topic",
            counts[SEARCH_LETTER_GONE], counts[SEARCH_TOPIC_GONE]);
    return code;
}

static int resend(struct dead_letters *dead, const struct admin_args *args, struct json_value **out)
{
    struct choice choice = { .id_count = 0 };

    ADMIN_TRY(choice_read(dead, args, &choice));
    dead->skips_handled = choice.id_count == 0 && !admin_args_has(args, "include-handled");
    ADMIN_TRY(choice_find(dead, &choice));
    ADMIN_TRY(handled_letters_read(&dead->handled, true));
    ADMIN_TRY(resent_find(dead));
    return admin_search_check(&dead->search, resend_report(dead, orders_give(dead), out));
}

/* ---- handle ---------------------------------------------------------------------------------- */

/* Marks every letter that the shards had when they were asked, without reading their logs. */
static int queues_mark(struct dead_letters *dead)
{
    struct handled_letters *handled = &dead->handled;

    dead->handled_count = handled_letters_unhandled_count(handled);
    for (uint32_t shard = 0; shard < SHARDS_PER_INSTANCE_MAX; shard++) {
        const struct handled_queue *queue = &handled->queues[shard];

        dead->before_count += queue->handled_count;
        for (uint64_t number = queue->min_offset / HANDLED_WORD_BITS;
            number <= queue->max_offset / HANDLED_WORD_BITS; number++) {
            uint64_t bits = handled_bits_between(number, queue->min_offset, queue->max_offset) &
                            ~handled_words_find(handled->words[shard], number);

            ADMIN_TRY(handled_letters_mark(handled, shard, (struct handled_word){ number, bits }));
        }
    }
    return ADMIN_DONE;
}

static int found_mark(struct dead_letters *dead, const struct choice *choice)
{
    ADMIN_TRY(choice_find(dead, choice));
    ADMIN_TRY(size_check(dead));
    letters_sort(&dead->found, letter_compare);
    for (uint32_t i = 0; i < dead->found.count; i++) {
        const struct letter *letter = &dead->found.letters[i];

        if (is_handled(dead, letter)) {
            dead->before_count++;
            continue;
        }
        ADMIN_TRY(letter_mark(dead, letter));
        dead->handled_count++;
    }
    return ADMIN_DONE;
}

static int handle(struct dead_letters *dead, const struct admin_args *args, struct json_value **out)
{
    struct choice choice = { .id_count = 0 };

    ADMIN_TRY(choice_read(dead, args, &choice));
    ADMIN_TRY(format_check(dead));
    ADMIN_TRY(handled_letters_read(&dead->handled, true));
    bool is_whole = choice.id_count == 0 && !admin_args_has(args, "time") && !dead->skips_deleted &&
                    dead->search.meta->denials.size_bytes == 0;
    ADMIN_TRY(is_whole ? queues_mark(dead) : found_mark(dead, &choice));
    ADMIN_TRY(handled_letters_flush(&dead->handled));
    *out = json_make_object();
    json_put_text(*out, "group", dead->name);
    json_put_u64(*out, "handled", dead->handled_count);
    json_put_u64(*out, "handledBefore", dead->before_count);
    return admin_search_check(&dead->search, ADMIN_DONE);
}

/* ---- the command ----------------------------------------------------------------------------- */

static int dlq(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    struct admin_meta *meta = admin->service;
    bool is_list = strcmp(args->words[0], "list") == 0;
    bool is_resend = strcmp(args->words[0], "resend") == 0;
    struct dead_letters dead = { .admin = admin, .name = args->words[1], .list.mem = admin->mem };
    const struct meta_row *row;

    if (!is_list && !is_resend && strcmp(args->words[0], "handle") != 0)
        return admin_fail(admin, ADMIN_USAGE, "message dlq", "use list, resend or handle",
            "unknown action \"%s\"", args->words[0]);
    if (admin_args_has(args, "include-handled") && !is_resend)
        return admin_fail(admin, ADMIN_USAGE, "message dlq", "remove it",
            "--include-handled applies only to `message dlq resend`");
    ADMIN_TRY(admin_message_named(meta, META_TABLE_GROUP, dead.name, &row));
    (void)text_format(dead.what, sizeof(dead.what), "group %s", dead.name);
    dead.group = row->group.id;
    dead.skips_deleted = admin_args_has(args, "skip-deleted");
    dead.handled = (struct handled_letters){ .meta = meta, .group = dead.group, .what = dead.what };
    dead.search = (struct admin_search){ .meta = meta,
        .what = dead.what,
        .shard = ASK_EVERY_SHARD,
        .query = { .by = SEARCH_BY_TIME,
            .topic = topic_dead(dead.group),
            .hit_max = SEARCH_HITS_MAX,
            .body_bytes_max = MESSAGE_LISTED_BYTES },
        .needs_whole_range = true,
        .on_hit = on_letter,
        .context = &dead };
    ADMIN_TRY(admin_search_time(admin, args, &dead.search.query));
    int code = is_list     ? list(&dead, args, out)
               : is_resend ? resend(&dead, args, out)
                           : handle(&dead, args, out);
    handled_letters_deinit(&dead.handled);
    mem_free(admin->mem, dead.found.letters);
    mem_free(admin->mem, dead.resent.letters);
    mem_free(admin->mem, dead.named.letters);
    return code;
}

static const struct admin_flag dlq_flags[] = {
    ADMIN_FLAG(BOOL, "all", "", "resend or mark all dead letters that are not handled yet"),
    ADMIN_FLAG(LIST, "id", "ID", "a further message id; may be repeated 64 times"),
    ADMIN_FLAG(BOOL, "include-handled", "", "also resend those that were marked as handled",
        .needs = "all"),
    ADMIN_FLAG(BOOL, "skip-deleted", "", "leave out the dead letters of deleted topics"),
    ADMIN_FLAG(BOOL, "unhandled", "", "list only those that are not handled"),
    ADMIN_FLAG(TEXT, "time", "FROM[..TO]",
        "only messages that became dead letters in this time range, such as -2h"),
    ADMIN_FLAG(NUMBER, "limit", "N", "list at most N dead letters, oldest first (default: 32)"),
    MESSAGE_FLAG_NEWEST,
    MESSAGE_FLAG_BEFORE,
    ADMIN_FLAG_BODY_LIMIT,
    ADMIN_FLAG_INSTANCE,
    { 0 },
};

const struct admin_command admin_message_dlq = ADMIN_COMMAND("message", "dlq",
    "list GROUP | resend|handle GROUP ID... | resend|handle GROUP --all",
    "List a group's dead letters, resend them to the group, or mark them as handled",
    "tidectl message dlq resend billing --all --time -2h", dlq_flags, 2, ADMIN_WORDS_MAX,
    .kind = &admin_search_kind, .is_view = true, .view_word = "list", .run = dlq);
