/* See admin_newest.h. The merge holds one page of each shard. It always continues with the shard
 * that may have the newest message: it takes that shard's next hit, or asks for its next page. */
#include "tools/admin/messages/admin_newest.h"

#include "base/assert.h"
#include "net/proto/format.h"

#define ARENA_BYTES_MAX  (256u << 20)
#define HITS_EXTRA       8u /* beyond a shard's share of the list, in its first page */
#define FULL_PAGE_BYTES  (256u << 10)
#define LONG_STEPS_MAX   8u /* steps that end at the shard's limit of work, after the first ones */
#define LONG_STEPS_NS    UINT64_C(2000000000) /* after it, one such step is enough */
#define HITS_DROPPED_MAX 20000u
#define REFILLS_MAX      3u

struct stream {
    struct arena arena; /* of the page */
    struct search_page page;
    uint32_t next_index; /* of the page's first hit that was not taken */
    uint32_t hit_max;
    uint64_t time_ms; /* of that hit, or of the newest message that later pages may have */
    uint64_t log_end; /* at the first page */
    bool has_page;
    bool is_full;   /* the page ended because of its hits */
    bool is_silent; /* the last request got no answer */
};

struct merge {
    struct admin_search *search;
    struct message_list *list;
    struct tail_cursor start;
    struct stream streams[SHARDS_PER_INSTANCE_MAX];
    struct arena arena; /* of one record */
    uint64_t until_ns;
    uint32_t long_step_count, taken_count;
    bool is_interrupted;
};

/* ---- one shard ------------------------------------------------------------------------------- */

static bool has_hit(const struct stream *stream)
{
    return stream->next_index < stream->page.hit_count;
}

static bool has_more(const struct stream *stream)
{
    return has_hit(stream) || (!stream->is_silent && stream->page.cursor.size_bytes > 0);
}

static enum status stream_peek(struct stream *stream)
{
    struct record record;

    if (!has_hit(stream)) {
        if (stream->page.reach.time_ms != 0)
            stream->time_ms = stream->page.reach.time_ms;
        return STATUS_OK;
    }
    TRY(search_hit_record(&stream->page.hits[stream->next_index], NULL, &record));
    if (!record_has_message(record.type))
        return STATUS_INVALID;
    stream->time_ms = record.message.store_time_ms;
    return STATUS_OK;
}

static enum status on_page(
    struct admin_search *search, const struct ask_answer *answer, void *context)
{
    struct merge *merge = (struct merge *)context;
    struct stream *stream = &merge->streams[answer->shard];

    ASSERT(!has_hit(stream));
    stream->page = (struct search_page){ 0 };
    arena_reset(&stream->arena);
    struct bytes kept = arena_copy(&stream->arena, answer->bytes);
    if (kept.base == NULL)
        return STATUS_OVERLOAD;
    TRY(search_page_decode(kept, &stream->arena, &stream->page));
    admin_search_count(search, &stream->page.effort);
    merge->start.shard_count = u32_max(merge->start.shard_count, answer->shard + 1);
    if (!stream->has_page)
        stream->log_end = stream->page.reach.log_end;
    stream->next_index = 0;
    stream->has_page = true;
    stream->is_silent = false;
    stream->is_full =
        stream->page.hit_count >= stream->hit_max || kept.size_bytes >= FULL_PAGE_BYTES;
    return stream_peek(stream);
}

static int stream_ask(struct merge *merge, uint32_t shard)
{
    struct stream *stream = &merge->streams[shard];
    struct search_query *query = &merge->search->query;

    if (stream->is_full)
        stream->hit_max = (uint32_t)u64_min(2 * (uint64_t)stream->hit_max, SEARCH_HITS_MAX);
    stream->is_silent = true;
    query->hit_max = stream->hit_max;
    query->before =
        (struct search_bound){ merge->start.positions[shard], merge->start.numbers[shard] };
    int code = admin_search_step(merge->search, shard, stream->page.cursor, on_page, merge);
    if (code != ADMIN_UNREACHABLE || !stream->has_page ||
        !admin_search_is_out_of_time(merge->search))
        return code;
    /* The time limit has interrupted the step, so the list ends with the cursor before it. */
    admin_warn(merge->search->meta->admin);
    stream->is_silent = false;
    merge->is_interrupted = true;
    return ADMIN_DONE;
}

static int stream_take(struct merge *merge, uint32_t shard)
{
    struct admin_search *search = merge->search;
    struct stream *stream = &merge->streams[shard];
    const struct search_hit *hit = &stream->page.hits[stream->next_index++];
    struct record record;

    arena_reset(&merge->arena);
    if (search_hit_record(hit, &merge->arena, &record) != STATUS_OK ||
        stream_peek(stream) != STATUS_OK)
        return admin_search_unreadable(search, shard);
    (void)search->on_hit(search, shard, hit, &record);
    merge->taken_count++;
    return ADMIN_DONE;
}

/* ---- all shards ------------------------------------------------------------------------------ */

/* Returns the shard that may have the newest message, or ASK_EVERY_SHARD if none has more. At equal
 * times a hit comes first, because it needs no request. */
static uint32_t newest_shard(const struct merge *merge)
{
    const struct stream *best = NULL;

    for (uint32_t i = 0; i < merge->start.shard_count; i++) {
        const struct stream *stream = &merge->streams[i];

        if (has_more(stream) &&
            (best == NULL || stream->time_ms > best->time_ms ||
                (stream->time_ms == best->time_ms && (has_hit(stream) || !has_hit(best)))))
            best = stream;
    }
    return best == NULL ? ASK_EVERY_SHARD : (uint32_t)(best - merge->streams);
}

/* A key alone and an offset are found through an index, so those searches run to their end. Only
 * the command's time limit ends a search by key earlier. */
static bool is_spent(const struct merge *merge, const struct stream *next)
{
    const struct search_query *query = &merge->search->query;
    bool is_late = env_now_ns(merge->search->meta->admin->env) >= merge->until_ns;
    bool is_scan = query->by == SEARCH_BY_TIME
                       ? query->place_count == 0 || query->places[0].offset == SEARCH_WHOLE_QUEUE
                       : query->tags.size_bytes > 0;

    if (!has_hit(next) && (is_scan || query->by == SEARCH_BY_KEY) &&
        admin_search_is_out_of_time(merge->search))
        return true;
    return merge->taken_count - merge->list->count >= HITS_DROPPED_MAX ||
           (is_scan && !has_hit(next) && merge->long_step_count >= (is_late ? 1 : LONG_STEPS_MAX));
}

static int merge_fill(struct merge *merge)
{
    struct message_list *list = merge->list;
    uint32_t shard;

    while (list->count <= list->limit && list->size_bytes < MESSAGE_LIST_BYTES &&
           (shard = newest_shard(merge)) != ASK_EVERY_SHARD) {
        const struct stream *stream = &merge->streams[shard];

        if (merge->is_interrupted || is_spent(merge, stream))
            break;
        if (has_hit(stream)) {
            ADMIN_TRY(stream_take(merge, shard));
        } else {
            ADMIN_TRY(stream_ask(merge, shard));
            merge->long_step_count += !stream->is_full && stream->page.cursor.size_bytes > 0;
        }
    }
    return ADMIN_DONE;
}

/* Only the first page has the same question for all shards. */
static int merge_begin(struct merge *merge, bool is_first)
{
    struct admin_search *search = merge->search;
    uint32_t limit = merge->list->limit, shard_count = u32_max(1, merge->start.shard_count);
    uint32_t hit_max = (uint32_t)u64_min(
        u64_min(limit + 1, 2 * limit / shard_count + HITS_EXTRA), SEARCH_HITS_MAX);

    for (uint32_t i = 0; i < SHARDS_PER_INSTANCE_MAX; i++) {
        merge->streams[i].hit_max = hit_max;
        merge->streams[i].time_ms = UINT64_MAX;
    }
    search->query.is_backward = true;
    search->query.hit_max = hit_max;
    if (is_first)
        return admin_search_step(search, search->shard, BYTES_NONE, on_page, merge);
    for (uint32_t i = 0; i < merge->start.shard_count; i++) {
        if (merge->start.positions[i] > 0)
            ADMIN_TRY(stream_ask(merge, i));
    }
    return ADMIN_DONE;
}

static int merge_run(struct merge *merge, bool is_first)
{
    struct message_list *list = merge->list;

    ADMIN_TRY(merge_begin(merge, is_first));
    for (uint32_t round = 0; round < REFILLS_MAX; round++) {
        ADMIN_TRY(merge_fill(merge));
        uint32_t count = list->count;
        ADMIN_TRY(admin_message_list_settle(list, merge->search));
        if (list->count == count)
            break;
    }
    return ADMIN_DONE;
}

/* ---- the cursor ------------------------------------------------------------------------------ */

static int start_take(struct merge *merge, const char *text)
{
    const struct admin_search *search = merge->search;
    struct tail_cursor *start = &merge->start;

    if (text == NULL) {
        start->is_backward = true;
        start->topic = search->query.topic;
        start->shard_count = search->meta->instance.shard_count;
        memset(start->positions, 0xff, sizeof(start->positions));
        return ADMIN_DONE;
    }
    if (tail_cursor_parse(bytes_from_text(text), start) != STATUS_OK || !start->is_backward ||
        start->shard_count > search->meta->instance.shard_count)
        return admin_fail(search->meta->admin, ADMIN_USAGE, "--before",
            "use the cursor of the previous page, or start again with the newest",
            "the cursor is not valid");
    if (start->topic.value != search->query.topic.value)
        return admin_fail(search->meta->admin, ADMIN_USAGE, "--before",
            "start again with the newest",
            "the cursor belongs to another topic, or the topic was deleted and created again");
    return ADMIN_DONE;
}

/* Leaves the first `count` records of the block at `position`, and the blocks before it. */
static void cursor_set(
    struct tail_cursor *cursor, uint32_t shard, uint64_t position, uint32_t count)
{
    cursor->positions[shard] = position + (count > 0);
    cursor->numbers[shard] = count;
}

/* Continues where the search has stopped, so that no work is repeated. */
static void cursor_from_streams(const struct merge *merge, struct tail_cursor *out)
{
    const struct message_list *list = merge->list;

    for (uint32_t i = 0; i < out->shard_count; i++) {
        const struct stream *stream = &merge->streams[i];
        const struct search_page *page = &stream->page;

        if (has_hit(stream)) {
            const struct search_hit *hit = &page->hits[stream->next_index];

            cursor_set(out, i, hit->position, hit->number + 1);
        } else if (page->cursor.size_bytes > 0) {
            out->positions[i] = page->reach.left.end;
            out->numbers[i] = page->reach.left.number;
        } else if (stream->has_page) {
            cursor_set(out, i, 0, 0);
        }
    }
    if (list->count > list->limit) {
        const struct message_row *row = &list->rows[list->limit];

        cursor_set(out, row->shard, row->position, row->number + 1);
    }
}

/* Continues behind the rows that are shown, so that the cursor tells nothing of hidden ones. */
static void cursor_from_rows(const struct merge *merge, struct tail_cursor *out)
{
    const struct message_list *list = merge->list;

    for (uint32_t i = 0; i < out->shard_count; i++) {
        if (merge->streams[i].has_page)
            out->positions[i] = u64_min(out->positions[i], merge->streams[i].log_end);
    }
    for (uint32_t i = 0; i < list->count && i < list->limit; i++)
        cursor_set(out, list->rows[i].shard, list->rows[i].position, list->rows[i].number);
}

static void merge_end(const struct merge *merge)
{
    struct message_list *list = merge->list;
    uint32_t shard = newest_shard(merge);
    struct tail_cursor cursor = merge->start;
    bool is_full = list->count > list->limit || list->size_bytes >= MESSAGE_LIST_BYTES;

    ASSERT(list->count <= list->limit + 1);
    list->is_cut = list->count > list->limit || shard != ASK_EVERY_SHARD;
    if (!list->is_cut)
        return;
    if (is_full && list->sieve.keeps != NULL && merge->search->query.by == SEARCH_BY_KEY)
        cursor_from_rows(merge, &cursor);
    else
        cursor_from_streams(merge, &cursor);
    tail_cursor_format(&cursor, list->older);
    if (is_full)
        return;
    list->searched_ms = merge->streams[shard].time_ms;
    if (list->searched_ms == UINT64_MAX) /* that shard has not met a message yet */
        list->searched_ms = env_wall_ms(merge->search->meta->admin->env);
}

int admin_message_list_run(
    struct message_list *list, struct admin_search *search, const struct admin_args *args)
{
    struct admin *admin = search->meta->admin;
    const char *before = admin_args_text(args, "before", NULL);

    list->is_newest |= before != NULL || admin_args_has(args, "newest");
    if (!list->is_newest)
        return admin_search_run(search);
    ASSERT(search->query.by == SEARCH_BY_KEY || search->query.by == SEARCH_BY_TIME);
    ADMIN_TRY(admin_message_require_format(search->meta, FORMAT_SETTINGS, search->what));
    struct merge *merge = (struct merge *)mem_alloc(admin->mem, sizeof(*merge));
    merge->search = search;
    merge->list = list;
    merge->until_ns = env_now_ns(admin->env) + LONG_STEPS_NS;
    arena_init(&merge->arena, admin->mem, ARENA_BYTES_MAX);
    for (uint32_t i = 0; i < SHARDS_PER_INSTANCE_MAX; i++)
        arena_init(&merge->streams[i].arena, admin->mem, ARENA_BYTES_MAX);
    int code = start_take(merge, before);
    if (code == ADMIN_DONE)
        code = merge_run(merge, before == NULL);
    if (code == ADMIN_DONE)
        merge_end(merge);
    for (uint32_t i = 0; i < SHARDS_PER_INSTANCE_MAX; i++)
        arena_deinit(&merge->streams[i].arena);
    arena_deinit(&merge->arena);
    mem_free(admin->mem, merge);
    return code;
}

bool admin_message_list_advise(struct admin *admin, const struct json_value *result)
{
    const char *older = json_get_text(result, "older", NULL);
    const char *searched = json_get_text(result, "searchedTo", NULL);

    if (searched != NULL)
        admin_advise(admin, "note: the search has looked back to %s; to continue, add --before %s",
            searched, older);
    else if (older != NULL)
        admin_advise(admin, "note: to see older ones, add --before %s", older);
    return older != NULL;
}
