/* See admin_search.h. */
#include "tools/admin/messages/admin_search.h"

#include <inttypes.h>

#include "base/assert.h"
#include "base/text.h"
#include "tools/admin/admin_limit.h"
#include "tools/admin/cluster/bucket_check.h"
#include "tools/admin/messages/admin_message.h"
#include "tools/admin/messages/message_from.h"
#include "tools/admin/messages/message_json.h"

#define ARENA_BYTES_MAX (256u << 20)
#define PROGRESS_MS     5000u
#define LAST_STEP_MS    100u /* a search begins no further step so shortly before the time limit */
#define BUCKET_PAUSE_MS 250u
#define DEAD_PREFIX     "%DLQ%"
#define RETRY_PREFIX    "%RETRY%"
#define PACKED_BYTES    (256u << 10) /* a list decompresses bodies of up to this stored size */

const struct admin_kind admin_search_kind = { "topic", META_TABLE_TOPIC, true, NULL };

/* ---- steps ----------------------------------------------------------------------------------- */

struct kept_cursor {
    size_t size_bytes; /* 0: the shard is done */
    uint64_t reach_ms; /* as in struct search_reach */
    uint8_t bytes[SEARCH_CURSOR_BYTES_MAX];
};

struct run {
    struct arena arena; /* of one page */
    struct kept_cursor cursors[SHARDS_PER_INSTANCE_MAX];
};

void admin_search_count(struct admin_search *search, const struct search_effort *step)
{
    struct search_effort *sum = &search->effort;

    if (step->oldest_ms != 0 && (sum->oldest_ms == 0 || step->oldest_ms < sum->oldest_ms))
        sum->oldest_ms = step->oldest_ms;
    sum->filter_count += step->filter_count;
    sum->block_count += step->block_count;
    sum->unread_count += step->unread_count;
}

static enum status page_take(
    struct admin_search *search, const struct ask_answer *answer, void *context)
{
    struct run *run = (struct run *)context;
    struct arena *arena = &run->arena;
    struct search_page page;
    bool goes_on = true;

    arena_reset(arena);
    TRY(search_page_decode(answer->bytes, arena, &page));
    admin_search_count(search, &page.effort);
    for (uint32_t i = 0; i < page.standing_count && search->on_standing != NULL; i++)
        search->on_standing(search, answer->shard, &page.standings[i]);
    for (uint32_t i = 0; i < page.hit_count && goes_on; i++) {
        struct record record;

        TRY(search_hit_record(&page.hits[i], arena, &record));
        if (search->query.by != SEARCH_BY_PLACE && !record_has_message(record.type))
            return STATUS_INVALID;
        search->needs_whole_range |= search->query.by == SEARCH_BY_ID && !search->may_lack_shards;
        goes_on = search->on_hit(search, answer->shard, &page.hits[i], &record);
    }
    struct kept_cursor *kept = &run->cursors[answer->shard];
    kept->size_bytes = goes_on ? page.cursor.size_bytes : 0;
    if (page.reach.time_ms != 0)
        kept->reach_ms = page.reach.time_ms;
    return reader_copy(&(struct reader){ page.cursor }, kept->bytes, kept->size_bytes);
}

int admin_search_unreadable(const struct admin_search *search, uint32_t shard)
{
    return admin_fail(search->meta->admin, ADMIN_FAILED, search->what,
        "use the tidectl of the cluster's version", "the answer of shard %u cannot be read", shard);
}

static int answer_take(struct admin_search *search, const struct ask_request *request,
    struct ask_answer *answer, admin_search_take take, void *context)
{
    bool is_silent = answer->status == STATUS_UNAVAILABLE ||
                     status_class(answer->status) == STATUS_CLASS_UNCERTAIN;

    if (is_silent && search->may_lack_shards && answer->shard < SHARDS_PER_INSTANCE_MAX) {
        search->silent_count += search->silent_count == 0 || search->silent_shard != answer->shard;
        search->silent_shard = answer->shard;
        return ADMIN_DONE;
    }
    if (answer->status != STATUS_OK)
        return admin_ask_report(search->meta->admin, request, &(struct admin_asked){ answer, 1 },
            STATUS_OK, search->what);
    if (answer->shard >= SHARDS_PER_INSTANCE_MAX || take(search, answer, context) != STATUS_OK)
        return admin_search_unreadable(search, answer->shard);
    return ADMIN_DONE;
}

/* A long step and a silent node look the same from here, so the error names both causes. */
static int fail_unanswered(const struct admin_search *search)
{
    struct admin *admin = search->meta->admin;

    admin->error.code = ADMIN_DONE; /* this error replaces that of the request */
    int code = admin_fail(admin, ADMIN_UNREACHABLE, search->what,
        "raise --timeout; if that does not help, run `tidectl cluster health`",
        "the search ran out of time: the compute nodes did not answer in time");
    admin->error.rest.is_late = true;
    return code;
}

/* A shard gives up on a slow bucket before the command does, so the step is repeated. */
static int ask_patiently(
    struct admin_search *search, const struct ask_request *request, struct admin_asked *out)
{
    struct admin_meta *meta = search->meta;
    uint64_t deadline_ns = admin_deadline_ns(meta->admin);

    for (;;) {
        bool is_unavailable = false;

        ADMIN_TRY(admin_ask(meta, request, search->what, out));
        for (uint32_t i = 0; i < out->count; i++)
            is_unavailable |= out->answers[i].status == STATUS_UNAVAILABLE;
        if (!is_unavailable || search->may_lack_shards || !bucket_check_has_uploads(&meta->view) ||
            !admin_pause(meta->admin, BUCKET_PAUSE_MS, deadline_ns))
            return ADMIN_DONE;
        admin_ask_free(meta, out);
    }
}

int admin_search_step(struct admin_search *search, uint32_t shard, struct bytes cursor,
    admin_search_take take, void *context)
{
    struct mem *mem = search->meta->admin->mem;
    struct search_query query = search->query;
    struct admin_asked asked;

    if (query.by <= SEARCH_BY_KEY &&
        (query.text.size_bytes == 0 || query.text.size_bytes > RECORD_TEXT_BYTES_MAX))
        return admin_fail(search->meta->admin, ADMIN_USAGE, "message", NULL,
            "an id or a key must have 1 to %u bytes", RECORD_TEXT_BYTES_MAX);
    query.cursor = cursor;
    size_t size_bytes = search_query_bytes(&query);
    struct writer out = writer_make(mem_alloc(mem, size_bytes), size_bytes);
    search_query_encode(&out, &query);
    ASSERT(!out.failed);
    const struct ask_request request = { .instance = search->meta->instance.id,
        .shard = shard,
        .verb = ASK_SEARCH,
        .bytes = writer_slice(&out) };
    int code = ask_patiently(search, &request, &asked);
    if (code == ADMIN_UNREACHABLE && admin_search_is_out_of_time(search))
        code = fail_unanswered(search);
    search->shard_count = u32_max(search->shard_count, asked.count);
    for (uint32_t i = 0; code == ADMIN_DONE && i < asked.count; i++)
        code = answer_take(search, &request, &asked.answers[i], take, context);
    if (code == ADMIN_UNREACHABLE && bucket_check_has_uploads(&search->meta->view))
        admin_note(search->meta->admin, "note: older messages come from the bucket; `tidectl "
                                        "bucket status` shows whether it works");
    admin_ask_free(search->meta, &asked);
    mem_free(mem, out.base);
    return code;
}

bool admin_search_is_out_of_time(const struct admin_search *search)
{
    const struct admin *admin = search->meta->admin;

    return env_now_ns(admin->env) + LAST_STEP_MS * UINT64_C(1000000) >= admin_limit_end_ns(admin);
}

/* Notes the time that all unfinished shards have reached. */
static int run_give_up(struct admin_search *search, const struct run *run)
{
    bool is_rising = search->query.by == SEARCH_BY_TIME;
    bool is_known = search->query.by != SEARCH_BY_PLACE && !search->needs_whole_range;
    uint64_t reach_ms = is_rising ? UINT64_MAX : 0;

    for (uint32_t i = 0; i < SHARDS_PER_INSTANCE_MAX; i++) {
        const struct kept_cursor *kept = &run->cursors[i];

        if (kept->size_bytes == 0)
            continue;
        is_known &= kept->reach_ms != 0;
        reach_ms =
            is_rising ? u64_min(reach_ms, kept->reach_ms) : u64_max(reach_ms, kept->reach_ms);
    }
    search->is_late = true;
    search->reach_ms = is_known ? reach_ms : 0;
    return search->may_lack_shards ? ADMIN_DONE : admin_search_check(search, ADMIN_DONE);
}

/* Takes a shard's next step. A step that the time limit interrupts counts as not begun. */
static int run_step(struct admin_search *search, struct run *run, uint32_t shard)
{
    struct kept_cursor *kept = &run->cursors[shard];
    struct bytes cursor = bytes_make(kept->bytes, kept->size_bytes);
    uint32_t silent_count = search->silent_count, silent_shard = search->silent_shard;

    if (admin_search_is_out_of_time(search))
        return run_give_up(search, run);
    kept->size_bytes = 0; /* a shard that does not answer is not asked again */
    int code = admin_search_step(search, shard, cursor, page_take, run);
    bool is_silent = code == ADMIN_UNREACHABLE || search->silent_count > silent_count;
    if (!is_silent || !admin_search_is_out_of_time(search))
        return code;
    admin_warn(search->meta->admin);
    kept->size_bytes = cursor.size_bytes;
    search->silent_count = silent_count;
    search->silent_shard = silent_shard;
    return run_give_up(search, run);
}

int admin_search_run(struct admin_search *search)
{
    if (search->is_late)
        return ADMIN_DONE;
    struct admin *admin = search->meta->admin;
    uint64_t told_ns = env_now_ns(admin->env);
    struct run *run = (struct run *)mem_alloc(admin->mem, sizeof(*run));

    arena_init(&run->arena, admin->mem, ARENA_BYTES_MAX);
    int code = admin_search_step(search, search->shard, BYTES_NONE, page_take, run);
    for (uint32_t k = 0, done_count = 0; code == ADMIN_DONE && done_count < SHARDS_PER_INSTANCE_MAX;
        k = (k + 1) % SHARDS_PER_INSTANCE_MAX) {
        done_count = run->cursors[k].size_bytes == 0 ? done_count + 1 : 0;
        if (done_count == 0)
            code = run_step(search, run, k);
        if (search->is_late)
            break;
        if (search->is_quiet || env_now_ns(admin->env) - told_ns < PROGRESS_MS * UINT64_C(1000000))
            continue;
        told_ns = env_now_ns(admin->env);
        admin_note(search->meta->admin,
            "searching: %" PRIu64 " filters and %" PRIu64 " blocks so far",
            search->effort.filter_count, search->effort.block_count);
    }
    arena_deinit(&run->arena);
    mem_free(admin->mem, run);
    return code;
}

/* Names a time only if that shortens the range, so that a caller who continues makes progress. */
static struct admin_search_rest rest_of(const struct admin_search *search)
{
    const struct search_query *query = &search->query;
    struct admin_search_rest rest = { .is_late = true };

    if (query->by == SEARCH_BY_TIME)
        rest.from_ms = search->reach_ms > query->from_ms ? search->reach_ms : 0;
    else if (search->reach_ms != 0 && (query->to_ms == 0 || search->reach_ms < query->to_ms))
        rest.to_ms = u64_max(search->reach_ms, query->from_ms);
    return rest;
}

static int fail_late(const struct admin_search *search)
{
    struct admin *admin = search->meta->admin;
    const struct admin_search_rest rest = rest_of(search);
    uint64_t from_ms = rest.from_ms != 0 ? rest.from_ms : search->query.from_ms;
    uint64_t to_ms = rest.to_ms != 0 ? rest.to_ms : search->query.to_ms;
    char from[TEXT_TIME_BYTES] = "earliest", to[TEXT_TIME_BYTES] = "";
    char hint[128] = "raise --timeout, or use a shorter --time range";

    if (from_ms != 0)
        text_time(from_ms, from);
    if (to_ms != 0)
        text_time(to_ms, to);
    if (rest.from_ms != 0 || rest.to_ms != 0)
        (void)text_format(hint, sizeof(hint), "to continue, use --time %s%s%s; or raise --timeout",
            from, to_ms != 0 ? ".." : "", to);
    int code = admin_fail(admin, ADMIN_UNREACHABLE, search->what, hint, ADMIN_SEARCH_LATE);
    admin->error.rest = rest;
    return code;
}

int admin_search_check(const struct admin_search *search, int code)
{
    const struct bytes name = search->meta->instance.name;
    char count[32] = "shard";

    if (search->is_late)
        code = fail_late(search);
    if (search->silent_count > 1)
        (void)text_format(count, sizeof(count), "%u shards such as", search->silent_count);
    if (search->silent_count > 0)
        code = admin_fail(search->meta->admin, ADMIN_UNREACHABLE, search->what,
            "run `tidectl cluster health` to find the cause",
            "%s %.*s-s%u did not answer in time, so something may be missing", count,
            ADMIN_TEXT(name), search->silent_shard);
    if (search->effort.unread_count == 0)
        return code;
    return admin_fail(search->meta->admin, ADMIN_FAILED, search->what,
        "run `tidectl cluster health` to find the corrupt blocks",
        "%" PRIu64 " blocks could not be read, so something may be missing",
        search->effort.unread_count);
}

int admin_search_none(const struct admin_search *search, const char *none, const char *hint)
{
    const struct bytes name = search->meta->instance.name;
    char time[TEXT_TIME_BYTES], kept[80] = "which hold no message";

    if (search->silent_count > 0 || search->is_late)
        return admin_search_check(search, ADMIN_UNREACHABLE);
    text_time(search->effort.oldest_ms, time);
    if (search->effort.oldest_ms != 0)
        (void)text_format(kept, sizeof(kept), "which hold messages from %s on", time);
    return admin_search_check(
        search, admin_fail(search->meta->admin, ADMIN_NOT_FOUND, search->what, hint,
                    "%s; searched the logs of all %u shards of instance %.*s, %s", none,
                    search->shard_count, ADMIN_TEXT(name), kept));
}

/* ---- arguments ------------------------------------------------------------------------------- */

int admin_search_topic(const struct admin_meta *meta, const char *name, struct topic_id *out)
{
    *out = (struct topic_id){ 0 };
    if (name == NULL)
        return ADMIN_DONE;
    bool is_dead = strncmp(name, DEAD_PREFIX, strlen(DEAD_PREFIX)) == 0;
    bool is_retry = strncmp(name, RETRY_PREFIX, strlen(RETRY_PREFIX)) == 0;
    bool is_group = is_dead || is_retry;
    if (is_group)
        name += strlen(is_dead ? DEAD_PREFIX : RETRY_PREFIX);
    const struct meta_row *row;
    ADMIN_TRY(
        admin_message_named(meta, is_group ? META_TABLE_GROUP : META_TABLE_TOPIC, name, &row));
    if (is_group)
        *out = is_dead ? topic_dead(row->group.id) : topic_retry(row->group.id);
    else
        *out = row->topic.id;
    return ADMIN_DONE;
}

static bool time_parse(struct bytes text, uint64_t wall_ms, uint64_t *out)
{
    char word[64];
    struct message_from from = { MESSAGE_FROM_EARLIEST, 0 };

    if (!text_copy(word, sizeof(word), text) ||
        (word[0] != 0 && message_from_parse(word, wall_ms, &from) != STATUS_OK))
        return false;
    *out = from.value;
    return from.kind == MESSAGE_FROM_TIME || from.kind == MESSAGE_FROM_EARLIEST;
}

int admin_search_time(
    struct admin *admin, const struct admin_args *args, struct search_query *query)
{
    const char *text = admin_args_text(args, "time", "");
    const char *dots = strstr(text, "..");
    uint64_t wall_ms = env_wall_ms(admin->env);

    if (!time_parse(bytes_make(text, dots == NULL ? strlen(text) : (size_t)(dots - text)), wall_ms,
            &query->from_ms) ||
        !time_parse(bytes_from_text(dots == NULL ? "" : dots + 2), wall_ms, &query->to_ms))
        return admin_fail(admin, ADMIN_USAGE, "--time", "-15m, or 2026-12-18T04:42:00Z..-1h",
            "%s is neither FROM nor FROM..TO", text);
    if (query->to_ms != 0 && query->to_ms < query->from_ms)
        return admin_fail(
            admin, ADMIN_USAGE, "--time", "FROM..TO", "%s ends before it begins", text);
    return ADMIN_DONE;
}

void admin_search_limit_bodies(struct admin_search *search, const struct admin_args *args)
{
    search->has_body_limit = admin_args_has(args, "body-limit");
    search->body_limit_bytes = u64_min(admin_args_number(args, "body-limit", 0), BODY_BYTES_MAX);
    if (search->has_body_limit)
        search->query.body_bytes_max = u32_max(search->query.body_bytes_max,
            u32_max(PACKED_BYTES, (uint32_t)search->body_limit_bytes));
}

static uint8_t *lowered_create(struct mem *mem, struct bytes text)
{
    uint8_t *copy = (uint8_t *)mem_alloc(mem, text.size_bytes + 1);

    for (size_t i = 0; i < text.size_bytes; i++) {
        uint8_t letter = text.base[i];

        copy[i] = letter >= 'A' && letter <= 'Z' ? (uint8_t)(letter - 'A' + 'a') : letter;
    }
    return copy;
}

bool admin_search_body_matches(
    const struct admin_search *search, const struct record_message *message)
{
    struct mem *mem = search->meta->admin->mem;
    uint8_t *owned;

    if (search->contains.size_bytes == 0)
        return true;
    struct bytes body = message_json_unpack(mem, message, true, &owned);
    uint8_t *text = lowered_create(mem, body), *wanted = lowered_create(mem, search->contains);
    bool matches = memmem(text, body.size_bytes, wanted, search->contains.size_bytes) != NULL;
    mem_free(mem, wanted);
    mem_free(mem, text);
    mem_free(mem, owned);
    return matches;
}

/* ---- JSON ------------------------------------------------------------------------------------ */

static void name_of(const struct admin_meta *meta, enum meta_table table, uint64_t id,
    const char *prefix, char out[ADMIN_SEARCH_NAME_BYTES])
{
    const struct meta_row *row = admin_message_row(meta, table, id);

    if (row == NULL)
        (void)text_format(out, ADMIN_SEARCH_NAME_BYTES, "%s(deleted, id %" PRIu64 ")", prefix, id);
    else
        (void)text_format(out, ADMIN_SEARCH_NAME_BYTES, "%s%.*s", prefix,
            (int)meta_row_name(row).size_bytes, (const char *)meta_row_name(row).base);
}

bool admin_search_is_deleted(const struct admin_meta *meta, struct topic_id topic)
{
    topic = search_topic_of(topic);
    return topic.value != 0 && topic_owner_group(topic).value == 0 &&
           admin_message_row(meta, META_TABLE_TOPIC, topic.value) == NULL;
}

void admin_search_put_group(
    const struct admin_meta *meta, struct json_value *object, struct group_id group)
{
    char name[ADMIN_SEARCH_NAME_BYTES];

    name_of(meta, META_TABLE_GROUP, group.value, "", name);
    json_put_text(object, "group", group.value == 0 ? NULL : name);
}

void admin_search_put_place(
    const struct admin_meta *meta, struct json_value *object, struct search_place place)
{
    struct topic_id topic = search_topic_of(place.topic);
    char name[ADMIN_SEARCH_NAME_BYTES];

    if (topic_is_dead(topic))
        name_of(meta, META_TABLE_GROUP, topic.value & ~TOPIC_DEAD_BIT, DEAD_PREFIX, name);
    else if (topic_is_retry(topic))
        name_of(meta, META_TABLE_GROUP, topic_owner_group(topic).value, RETRY_PREFIX, name);
    else
        name_of(meta, META_TABLE_TOPIC, topic.value, "", name);
    json_put_text(object, "topic", topic.value == 0 ? NULL : name);
    json_put_text(object, "queue", NULL);
    json_put_text(object, "offset", NULL);
    if (topic.value == 0 || !search_is_readable(place.topic) || queue_is_resent(place.queue))
        return;
    json_put_u64(object, "queue", place.queue);
    json_put_u64(object, "offset", place.offset);
}

void admin_search_put_position(
    const struct admin_meta *meta, struct json_value *object, uint32_t shard, uint64_t position)
{
    char name[ADMIN_SEARCH_NAME_BYTES];

    (void)text_format(name, sizeof(name), "%.*s-s%u", ADMIN_TEXT(meta->instance.name), shard);
    json_put_text(object, "shard", name);
    json_put_u64(object, "position", position);
}

/* A classic client compresses without its application's knowledge, so the body is shown as the
 * application wrote it. An application's own gzip is decompressed only with --body-limit. */
static void put_body(const struct admin_search *search, struct json_value *object,
    const struct search_hit *hit, const struct record_message *message)
{
    struct mem *mem = search->meta->admin->mem;
    bool is_limited = search->has_body_limit;
    uint8_t *owned;
    struct bytes body = message_json_unpack(mem, message, is_limited, &owned);
    uint64_t true_bytes = owned != NULL ? body.size_bytes : hit->body_bytes;

    if (owned == NULL)
        message_json_put_encoding(object, message);
    else if (is_limited)
        json_put_u64(object, "plainBytes", true_bytes);
    if (is_limited)
        body.size_bytes = u64_min(body.size_bytes, search->body_limit_bytes);
    struct bytes text = body;
    for (int i = 0; body.size_bytes != true_bytes && i < 3 && !message_json_is_text(text); i++)
        text.size_bytes--; /* it may be cut within a character */
    if (body.size_bytes == true_bytes)
        message_json_put_body(mem, object, body);
    else if (message_json_is_text(text))
        json_put_bytes(object, "bodyBegin", text);
    else if (is_limited)
        message_json_put_base64(mem, object, "bodyBeginBase64Url", body);
    mem_free(mem, owned);
}

struct json_value *admin_search_message(const struct admin_search *search, uint32_t shard,
    const struct search_hit *hit, const struct record_message *message)
{
    const struct admin_meta *meta = search->meta;
    struct json_value *object = json_make_object();

    json_put_bytes(object, "messageId", message->message_id);
    admin_search_put_place(meta, object, search_place_of(message));
    admin_search_put_position(meta, object, shard, hit->position);
    json_put_text(object, "type", message_json_type(message->message_type));
    api_json_put_time(object, "stored", message->store_time_ms);
    api_json_put_time(object, "born", message->born_time_ms);
    json_put_bytes(object, "bornHost", message->born_host);
    json_put_text(object, "tag", NULL);
    if (message->has_tag)
        json_put_bytes(object, "tag", message->tag);
    if (message->has_message_group)
        json_put_bytes(object, "messageGroup", message->message_group);
    if (message->has_origin_topic) {
        json_put_bytes(object, "originTopic", message->origin_topic);
    } else if (topic_owner_group(search_topic_of(message->topic)).value != 0 &&
               message->classic.origin.value != 0) {
        char name[ADMIN_SEARCH_NAME_BYTES]; /* a resent retry has only the id */

        name_of(meta, META_TABLE_TOPIC, message->classic.origin.value, "", name);
        json_put_text(object, "originTopic", name);
    }
    if (message->delivery_time_ms != 0 && message->message_type == META_TOPIC_DELAY)
        api_json_put_time(object, "deliveryTime", message->delivery_time_ms);
    if (message->has_priority)
        json_put_u64(object, "priority", message->priority);
    if (message->lite_topic.size_bytes > 0)
        json_put_bytes(object, "liteTopic", message->lite_topic);
    message_json_put_lists(meta->admin->mem, object, message);
    json_put_u64(object, "bodyBytes", hit->body_bytes);
    put_body(search, object, hit, message);
    return object;
}
