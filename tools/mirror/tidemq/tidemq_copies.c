/* Copies the queues that hold a group's resent dead letters and moved retries into hidden lanes
 * (net/proto/mirror_retries.h). Such queues are few and mostly idle, so they have no flows. A step
 * reads one slice of each queue that is behind, and appends it.
 *
 * The lanes' cursors are cached. A cursor that is not in the cache is read from its shard. */
#include "base/assert.h"
#include "net/proto/mirror_retries.h"
#include "tools/mirror/tidemq/tidemq_private.h"

#define QUEUES_AT_ONCE    32u
#define SLICE_BYTES       (256u << 10)
#define SLICE_MESSAGE_MAX 2048u
#define LISTS_BYTES_MAX   (1u << 20) /* for the keys and properties of one message */

struct known_cursor {
    uint64_t key; /* see cache_key() */
    uint64_t next;
};

struct tidemq_copies {
    struct mirror_link link;      /* to the target */
    struct mirror_buffer cursors; /* sorted struct known_cursor */
    uint32_t turn;                /* see tidemq_copies_select() */
};

/* Ask i of each round trip belongs to queue i. */
struct step {
    struct tidemq *source;
    const struct admin_meta *target;
    const struct mirror_catalog *catalog;
    struct mirror_copies *queues[QUEUES_AT_ONCE];
    uint32_t count;
    bool has_failed;
    struct mirror_problem *problem;
    struct topic_id origin_there, origin_here; /* the last topic that was looked up */
};

static struct group_id group_of(
    const struct mirror_catalog *catalog, const struct mirror_copies *queue)
{
    ASSERT(queue->group < catalog->group_count);
    return catalog->groups[queue->group].settings.id;
}

/* A lane begins anew if its group is created again in either cluster. */
static uint64_t cache_key(const struct mirror_catalog *catalog, const struct mirror_copies *queue)
{
    const uint64_t parts[] = { queue->key, queue->lane.topic.value, queue->lane.queue,
        group_of(catalog, queue).value };

    return checksum_xxh3(bytes_make(parts, sizeof(parts)));
}

/* Sends the asks. A queue whose ask fails leaves the step, and its cursor is no longer known. */
static void asks_run(
    struct step *step, struct mirror_link *link, const char *side, struct mirror_ask *asks)
{
    struct mirror_problem problem;

    if (mirror_asks_run(link, side, asks, step->count, &problem))
        return;
    if (!step->has_failed)
        *step->problem = problem;
    step->has_failed = true;
    for (uint32_t i = 0; i < step->count; i++) {
        if (asks[i].verb == 0 || asks[i].call.status == STATUS_OK)
            continue;
        ASSERT(step->queues[i] != NULL); /* a queue that has left the step gets no ask */
        step->queues[i]->next = MIRROR_NO_OFFSET;
        step->queues[i] = NULL;
    }
}

/* ---- cursors --------------------------------------------------------------------------------- */

/* Afterwards, MIRROR_NO_OFFSET means for the step's queues that the lane is new. */
static void cursors_load(struct step *step)
{
    struct mem *mem = step->source->admin->mem;
    struct mirror_ask *asks = mirror_asks_create(mem, step->count);
    struct mirror_cursor cursor;

    for (uint32_t i = 0; i < step->count; i++) {
        const struct mirror_lane *lane = &step->queues[i]->lane;

        if (step->queues[i]->next != MIRROR_NO_OFFSET)
            continue;
        asks[i] = (struct mirror_ask){ .verb = ASK_MIRROR_CURSORS, .shard = lane->shard };
        mirror_buffer_add(&asks[i].request, mem, &lane->topic, sizeof(lane->topic));
    }
    asks_run(step, &step->source->copies->link, "target", asks);
    for (uint32_t i = 0; i < step->count; i++) {
        struct mirror_copies *queue = step->queues[i];
        struct reader in = { mirror_buffer_bytes(&asks[i].answer) };

        while (queue != NULL && reader_copy(&in, &cursor, sizeof(cursor)) == STATUS_OK) {
            if (cursor.lane.queue == queue->lane.queue && cursor.lane.key == queue->lane.key)
                queue->next = cursor.next;
        }
    }
    mirror_asks_destroy(mem, asks, step->count);
}

static void cache_store(struct tidemq *source, const struct mirror_catalog *catalog)
{
    struct mirror_buffer *cache = &source->copies->cursors;

    cache->used_bytes = 0;
    for (uint32_t i = 0; i < catalog->copies_count; i++) {
        const struct mirror_copies *queue = &catalog->copies[i];
        const struct known_cursor known = { cache_key(catalog, queue), queue->next };

        mirror_buffer_add(cache, source->admin->mem, &known, sizeof(known));
    }
    mirror_buffer_sort(cache, sizeof(struct known_cursor));
}

/* ---- records --------------------------------------------------------------------------------- */

/* Returns the id here of a source's topic or topic of dead letters, or 0. */
static struct topic_id origin_of(struct step *step, struct topic_id there)
{
    const struct admin_meta *target = step->target;
    bool is_dead = topic_is_dead(there);
    enum meta_table table = is_dead ? META_TABLE_GROUP : META_TABLE_TOPIC;

    if (there.value == step->origin_there.value)
        return step->origin_here;
    const struct meta_row *from =
        admin_view_by_id(&step->source->meta->view, table, there.value & ~TOPIC_DEAD_BIT);
    step->origin_there = there;
    step->origin_here.value = 0;
    ADMIN_VIEW_EACH_OF (row, &target->view, table, target->instance.id) {
        if (from != NULL && bytes_equal(meta_row_name(row), meta_row_name(from)))
            step->origin_here = is_dead ? topic_dead(row->group.id) : row->topic.id;
    }
    return step->origin_here;
}

static enum status record_parse(struct bytes blob, struct arena *arena, struct record *out)
{
    struct record_frame frame;
    struct bytes body;

    arena_reset(arena);
    TRY(record_next(&(struct reader){ blob }, &frame));
    TRY(record_decode(&frame, out));
    TRY(record_message_body(&frame, &body));
    return record_message_decode(body, arena, &out->message);
}

static void record_add(struct step *step, struct record *record, struct mirror_buffer *request)
{
    struct mem *mem = step->source->admin->mem;
    struct record_message *message = &record->message;

    if (record->type != RECORD_RESEND || record->move.queue == RECORD_NO_LETTER ||
        mirror_letter_is_name(record->move.offset))
        record->type = RECORD_MESSAGE; /* it marks no letter that the target can find */
    message->topic =
        origin_of(step, topic_is_retry(message->topic) ? message->classic.origin : message->topic);
    message->classic.origin.value = 0;
    size_t size_bytes = record_bytes(record);
    struct writer out = writer_make(mem_realloc(mem, NULL, size_bytes), size_bytes);
    record_encode(&out, record);
    ASSERT(!out.failed);
    mirror_buffer_add(request, mem, out.base, out.used_bytes);
    mem_free(mem, out.base);
}

static uint64_t read_offset(const struct mirror_copies *queue)
{
    return queue->next == MIRROR_NO_OFFSET ? queue->min_offset : queue->next;
}

/* Makes the append for the source's answer. Messages that have expired there are skipped, because
 * the source does not deliver them either. */
static enum status append_make(struct step *step, const struct mirror_copies *queue,
    struct bytes answer, struct arena *arena, struct mirror_buffer *request)
{
    struct mirror_append head = { .lane = queue->lane, .expected = queue->next };
    struct mirror_slice slice;
    struct record record;
    struct reader in;
    struct bytes blob;

    TRY(tidemq_answer_slice(&(struct reader){ answer }, 1, &slice, &in.rest));
    if (slice.status != STATUS_OK && slice.status != STATUS_NOT_FOUND)
        return STATUS_UNAVAILABLE;
    head.first = u64_max(read_offset(queue), slice.message_count == 0 ? slice.min_offset : 0);
    mirror_buffer_add(request, step->source->admin->mem, &head, sizeof(head));
    for (uint64_t i = 0; i < slice.message_count; i++) {
        TRY(reader_blob(&in, BLOCK_RAW_BYTES_MAX, &blob));
        TRY(record_parse(blob, arena, &record));
        /* A queue of a priority level may begin with the copies of a group that was deleted. */
        if (request->used_bytes == sizeof(head) && record.type == RECORD_RESEND &&
            record.move.group.value != group_of(step->catalog, queue).value)
            head.first++;
        else
            record_add(step, &record, request);
    }
    memcpy(request->base, &head, sizeof(head));
    return STATUS_OK;
}

/* ---- the step -------------------------------------------------------------------------------- */

static void slices_read(struct step *step, struct mirror_ask *reads)
{
    for (uint32_t i = 0; i < step->count; i++) {
        const struct mirror_copies *queue = step->queues[i];

        if (queue == NULL)
            continue;
        const struct mirror_wish wish = { queue->topic, read_offset(queue), queue->queue,
            SLICE_MESSAGE_MAX, SLICE_BYTES, 0 };
        reads[i] = (struct mirror_ask){ .verb = ASK_MIRROR_READ, .shard = queue->shard };
        mirror_buffer_add(&reads[i].request, step->source->admin->mem, &wish, sizeof(wish));
    }
    asks_run(step, &step->source->link, "source", reads);
}

/* Returns true if a cursor has advanced. */
static bool slices_append(struct step *step, const struct mirror_ask *reads)
{
    struct mem *mem = step->source->admin->mem;
    struct mirror_ask *appends = mirror_asks_create(mem, step->count);
    struct mirror_cursor cursor;
    bool has_advanced = false;
    struct arena arena;

    arena_init(&arena, mem, LISTS_BYTES_MAX);
    for (uint32_t i = 0; i < step->count; i++) {
        const struct mirror_copies *queue = step->queues[i];

        if (queue == NULL)
            continue;
        if (append_make(step, queue, mirror_buffer_bytes(&reads[i].answer), &arena,
                &appends[i].request) == STATUS_OK) {
            appends[i].verb = ASK_MIRROR_APPEND;
            appends[i].shard = queue->lane.shard;
            continue;
        }
        step->has_failed = true;
        (void)mirror_problem_set(step->problem, ADMIN_CHECK_FAILED, MIRROR_HEALTH_HINT("source"),
            "shard %u of the source cannot read the resent dead letters of group %.*s",
            queue->shard, ADMIN_TEXT(step->catalog->groups[queue->group].name));
    }
    arena_deinit(&arena);
    asks_run(step, &step->source->copies->link, "target", appends);
    for (uint32_t i = 0; i < step->count; i++) {
        if (step->queues[i] == NULL || appends[i].answer.used_bytes != sizeof(cursor))
            continue;
        memcpy(&cursor, appends[i].answer.base, sizeof(cursor));
        has_advanced = has_advanced || cursor.next != step->queues[i]->next;
        step->queues[i]->next = cursor.next;
    }
    mirror_asks_destroy(mem, appends, step->count);
    return has_advanced;
}

static bool is_behind(const struct mirror_copies *queue)
{
    return queue->lane.topic.value != 0 && !mirror_copies_reach(queue, queue->max_offset);
}

uint32_t tidemq_copies_select(
    struct mirror_catalog *catalog, uint32_t *turn, struct mirror_copies **out, uint32_t count_max)
{
    uint32_t first = *turn, count = 0;

    for (uint32_t i = 0; i < catalog->copies_count && count < count_max; i++) {
        uint32_t at = (first + i) % catalog->copies_count;

        if (is_behind(&catalog->copies[at])) {
            out[count++] = &catalog->copies[at];
            *turn = at + 1;
        }
    }
    return count;
}

bool tidemq_copies_copy(struct mirror_source *base, struct admin_meta *target,
    struct mirror_catalog *catalog, bool *has_more, struct mirror_problem *problem)
{
    struct tidemq *source = tidemq_of(base);
    struct mem *mem = source->admin->mem;
    struct step step = {
        .source = source, .target = target, .catalog = catalog, .problem = problem
    };

    if (source->copies == NULL) {
        source->copies = (struct tidemq_copies *)mem_alloc(mem, sizeof(*source->copies));
        mirror_link_init(&source->copies->link, target, target->instance.id);
    }
    for (uint32_t i = 0; i < catalog->copies_count; i++) {
        struct mirror_copies *queue = &catalog->copies[i];
        const struct known_cursor *known = (const struct known_cursor *)mirror_buffer_find(
            &source->copies->cursors, sizeof(*known), cache_key(catalog, queue));

        queue->next = known == NULL ? MIRROR_NO_OFFSET : known->next;
    }
    step.count = tidemq_copies_select(catalog, &source->copies->turn, step.queues, QUEUES_AT_ONCE);
    struct mirror_ask *reads = mirror_asks_create(mem, step.count);
    cursors_load(&step);
    slices_read(&step, reads);
    bool has_advanced = slices_append(&step, reads);
    mirror_asks_destroy(mem, reads, step.count);
    cache_store(source, catalog);
    *has_more = false;
    for (uint32_t i = 0; has_advanced && i < catalog->copies_count; i++)
        *has_more = *has_more || is_behind(&catalog->copies[i]);
    return !step.has_failed;
}

void tidemq_copies_close(struct tidemq *source)
{
    if (source->copies != NULL)
        mirror_buffer_free(&source->copies->cursors, source->admin->mem);
    mem_free(source->admin->mem, source->copies);
}
