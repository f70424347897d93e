/* Core. One step of a search (net/proto/search.h), as the verb ASK_SEARCH.
 *
 * By id, key and place it follows the chain of INDEX records from the newest back (log_index.h),
 * and reads the runs whose filter may have a term. What no INDEX tells of is read whole: the open
 * run, a log of an earlier format, and all before an INDEX that is lost. By time it reads forward,
 * and leaps as the queues' own indexes allow. Timers are in no index, so it does not leap in a
 * topic that has some.
 *
 * A backward search reads each run from its last record to its first. By time, its one run is the
 * whole log, and it leaps over the blocks of other topics (core_search_back.h).
 *
 * Blocks are loaded as for a late consumer, so the tail stays in the cache. A turn looks at few
 * records, and a step at few blocks. The cursor may come from a client: whatever it says, only this
 * log is read, and each step shortens a run or goes back in the chain. */
#include "compute/shard/core/admin/core_search.h"

#include "base/assert.h"
#include "compute/shard/core/admin/core_search_back.h"
#include "compute/shard/core/state/order.h"
#include "compute/shard/core/state/resent_queue.h"
#include "compute/shard/core/state/timer_page.h"

#define STEP_BLOCKS_MAX    4096u
#define STEP_LOADS_MAX     128u
#define STEP_BYTES_MAX     (32u << 20)  /* raw, of the blocks that were looked at */
#define STEP_ANSWER_BYTES  (512u << 10) /* no further hit above it */
#define BLOCK_RECORDS_LIKE 8u           /* a block costs a turn as much as so many records */
#define QUEUE_RECORDS_LIKE 4u           /* the same for a look at a queue */
#define RECORD_BYTES_LIKE  64u          /* so many bytes beside a body cost as much as a record */
#define LEAP_GAIN_MIN      8u           /* blocks; after a shorter leap, the next try comes later */
#define LEAP_PAUSE_MAX     64u          /* blocks */
#define BEHIND_BYTES       (512u << 10) /* a backward search loads up to so much early */

static_assert(STEP_ANSWER_BYTES + BLOCK_RAW_BYTES_MAX + KIB(256) <= ASK_ANSWER_BYTES_MAX,
    "the largest message fits behind it");

struct search {
    struct shard_core *core; /* borrowed */
    struct ask_work *work;   /* borrowed */
    bool is_begun;
    bool is_surveying;
    struct search_place surveyed; /* the queue where the survey goes on */
    uint64_t time_floor;          /* by time: all blocks before it are too old */
    bool is_past_begin;           /* by time: no index page moves it any more */
    struct search_query query;
    struct search_cursor cursor;
    struct search_effort effort;
    uint32_t terms[SEARCH_PLACES_MAX];
    uint32_t term_count;
    uint32_t hit_count, load_count;
    uint64_t raw_bytes;
    uint64_t counted_block; /* 1 + the position of the last block in `raw_bytes` */
    uint64_t turn_records;

    /* Of a backward search. */
    struct core_search_back back;
    uint64_t reach_ms;
    uint32_t miss_count;   /* blocks in a row without a message of the topic */
    uint32_t pause_count;  /* so many of them are read before the next leap */
    uint64_t streak_count; /* blocks that were read since the last long leap */
    uint64_t behind_count; /* the next load begins so many blocks early */
};

static uint64_t floor_of(const struct search *search)
{
    return u64_max(search->query.floor, search->core->state.trim);
}

static uint64_t end_of_log(const struct shard_core *core)
{
    return core->next_position + (core->open != NULL ? 1 : 0);
}

static bool is_page_full(const struct search *search)
{
    return search->hit_count >= search->query.hit_max ||
           search->work->answer.used_bytes >= STEP_ANSWER_BYTES;
}

/* ---- hits ------------------------------------------------------------------------------------ */

static void hit_write(struct search *search, struct search_hit hit)
{
    hit.owner = search->cursor.owner;
    search_hit_encode(
        core_ask_answer(search->work, SEARCH_ITEM_BYTES_MAX + hit.record.size_bytes), &hit);
    search->hit_count++;
}

static void hit_write_record(
    struct search *search, struct search_hit hit, const struct record *record)
{
    size_t size_bytes = record_bytes(record);
    struct writer out = writer_make(mem_realloc(search->core->mem, NULL, size_bytes), size_bytes);

    record_encode(&out, record);
    ASSERT(!out.failed);
    hit.record = writer_slice(&out);
    hit_write(search, hit);
    mem_free(search->core->mem, out.base);
}

/* Adds the record of `hit`; a long body is cut. */
static enum status hit_add(
    struct search *search, struct search_hit hit, const struct record *record)
{
    struct record cut;

    if (record_has_message(record->type))
        hit.body_bytes = record->message.body.size_bytes;
    if (hit.body_bytes <= search->query.body_bytes_max) {
        hit_write(search, hit);
        return STATUS_OK;
    }
    arena_reset(&search->work->arena);
    TRY(search_hit_record(&hit, &search->work->arena, &cut));
    cut.message.body.size_bytes = search->query.body_bytes_max;
    hit_write_record(search, hit, &cut);
    return STATUS_OK;
}

/* From here on the log is this owner's. */
static void owner_change(struct search *search, const struct record_owner *owner)
{
    search->cursor.owner = *owner;
    if (search->query.by == SEARCH_BY_PLACE && owner->position > floor_of(search))
        hit_write_record(search, (struct search_hit){ .position = owner->position },
            &(struct record){ .type = RECORD_OWNER, .time_ms = owner->time_ms, .owner = *owner });
}

/* ---- what matches ---------------------------------------------------------------------------- */

static bool is_in_time(const struct search_query *query, const struct record_message *message)
{
    return message->store_time_ms >= query->from_ms &&
           (query->to_ms == 0 || message->store_time_ms <= query->to_ms);
}

static bool has_key(const struct record_message *message, struct bytes wanted)
{
    struct reader keys = search_keys(message);
    struct bytes key;

    for (uint32_t i = 0; i < message->key_count; i++) {
        if (reader_blob(&keys, RECORD_TEXT_BYTES_MAX, &key) == STATUS_OK &&
            bytes_equal(key, wanted))
            return true;
    }
    return false;
}

static bool names_place(const struct search_query *query, const struct record *record)
{
    struct search_place named[SEARCH_NAMED_MAX];
    uint32_t count = search_named(record, named);

    for (uint32_t i = 0; i < count; i++) {
        for (uint32_t k = 0; k < query->place_count; k++) {
            if (search_place_equal(named[i], query->places[k]))
                return true;
        }
    }
    return false;
}

/* Of a timer or a half message: it has not become due, been recalled or been decided yet. */
static bool is_waiting(const struct shard_state *state, const struct record *record)
{
    const struct record_message *message = &record->message;
    const struct shard_queue *queue = shard_state_queue(state, message->topic, message->queue);
    uint64_t number = record->type == RECORD_HALF ? record->half.number : message->offset;

    if (queue != NULL && queue->timers != NULL)
        return timer_page_is_waiting(queue->timers, number);
    return queue != NULL && queue->halves != NULL && half_set_find(queue->halves, number) != NULL;
}

static bool matches(const struct search *search, const struct record *record)
{
    const struct search_query *query = &search->query;
    const struct record_message *message = &record->message;

    if (query->by == SEARCH_BY_PLACE)
        return names_place(query, record);
    if (!record_has_message(record->type) || !is_in_time(query, message))
        return false;
    if (query->topic.value != 0 && search_topic_of(message->topic).value != query->topic.value)
        return false;
    if ((query->only_waiting || query->by == SEARCH_BY_TIME) &&
        !search_is_readable(message->topic) && !is_waiting(&search->core->state, record))
        return false;
    if (query->by == SEARCH_BY_TIME)
        return record->type != RECORD_RESEND;
    return query->by == SEARCH_BY_ID ? bytes_equal(message->message_id, query->text)
                                     : has_key(message, query->text);
}

/* ---- by time --------------------------------------------------------------------------------- */

static bool is_forward_by_time(const struct search *search)
{
    return search->query.by == SEARCH_BY_TIME && !search->query.is_backward;
}

/* Whether the queue's index leads to messages that are wanted. */
static bool has_time(const struct search *search, const struct shard_queue *queue)
{
    return search_topic_of(queue->topic).value == search->query.topic.value &&
           queue->index.count > 0 && queue->last_time_ms >= search->query.from_ms &&
           !resent_queue_holds_copies(queue) && (queue->halves == NULL || queue->halves->count > 0);
}

static bool has_queue_from(const struct shard_state *state, struct topic_id topic, uint32_t number)
{
    uint32_t i = shard_state_queue_index(state, topic, number);

    return i < state->queue_count && state->queues[i]->topic.value == topic.value;
}

static bool has_timers(const struct search *search)
{
    return has_queue_from(&search->core->state, topic_timers(search->query.topic), 0);
}

/* For each queue of the shard, before the first block is read. */
static void time_survey(struct search *search, const struct shard_queue *queue)
{
    const struct queue_index_entry *entry =
        queue_index_find_time(&queue->index, search->query.from_ms);
    struct search_cursor *cursor = &search->cursor;

    if (entry != NULL)
        search->time_floor = u64_max(search->time_floor, entry->position);
    if (!has_time(search, queue))
        return;
    if (entry == NULL)
        entry = queue_index_first(&queue->index);
    cursor->position = u64_min(cursor->position, entry->position);
    cursor->end = u64_max(cursor->end, queue->last_position + 1);
    if (cursor->mark_count < SEARCH_PLACES_MAX)
        cursor->marks[cursor->mark_count] =
            (struct search_place){ queue->topic, queue->queue, entry->offset };
    cursor->mark_count++;
}

static void time_begin(struct search *search)
{
    struct search_cursor *cursor = &search->cursor;

    if (cursor->mark_count > SEARCH_PLACES_MAX)
        cursor->mark_count = 0;
    if (!has_timers(search))
        return;
    cursor->position = u64_min(cursor->position, search->time_floor);
    cursor->end = end_of_log(search->core);
    cursor->mark_count = 0;
}

/* Nothing before that place is wanted of its queue. */
static void mark_raise(struct search_cursor *cursor, struct search_place place)
{
    for (uint32_t i = 0; i < cursor->mark_count; i++) {
        struct search_place *mark = &cursor->marks[i];

        if (mark->topic.value == place.topic.value && mark->queue == place.queue)
            mark->offset = u64_max(mark->offset, place.offset);
    }
}

static void leap_to(struct search *search, const struct message_spot *spot)
{
    struct search_cursor *cursor = &search->cursor;

    if (spot->position > cursor->position) {
        cursor->position = spot->position;
        cursor->number = 0;
    }
    core_find_want_page(search->core, cursor->position, spot);
}

/* Lowers *next to where the time begins in the topic's queues. False: an index page that is not in
 * memory may say more. */
static bool time_find_begin(struct search *search, struct topic_id topic, struct message_spot *next)
{
    const struct shard_state *state = &search->core->state;
    bool is_known = true;

    for (uint32_t i = shard_state_queue_index(state, topic, 0);
        i < state->queue_count && state->queues[i]->topic.value == topic.value; i++) {
        if (!has_time(search, state->queues[i]))
            continue;
        struct message_spot spot =
            core_find_spot_before(search->core, state->queues[i], search->query.from_ms);
        if (spot.position < next->position)
            *next = spot;
        is_known &= spot.page == SHARD_NO_POSITION || spot.end <= search->cursor.position;
        mark_raise(
            &search->cursor, (struct search_place){ topic, state->queues[i]->queue, spot.offset });
    }
    return is_known;
}

/* Index pages may say that the time begins later than the entries in memory do. Lite topics have no
 * such pages, and there may be too many of them to look at in one turn. */
static void time_leap_to_begin(struct search *search)
{
    struct message_spot next = { .position = search->cursor.end, .page = SHARD_NO_POSITION };
    struct topic_id topic = search->query.topic;

    if (search->is_past_begin || shard_core_block(search->core, search->cursor.position) != NULL)
        return;
    search->is_past_begin = true;
    if (has_timers(search) || has_queue_from(&search->core->state, topic, LITE_QUEUE_FIRST))
        return;
    search->is_past_begin &= time_find_begin(search, topic, &next);
    search->is_past_begin &= time_find_begin(search, topic_half(topic), &next);
    leap_to(search, &next);
}

/* To the first block that may have the next message of a queue. */
static void time_leap(struct search *search)
{
    struct search_cursor *cursor = &search->cursor;
    struct message_spot next = { .position = cursor->end, .page = SHARD_NO_POSITION };

    for (uint32_t i = 0; i < cursor->mark_count; i++) {
        const struct search_place *mark = &cursor->marks[i];
        const struct shard_queue *queue =
            shard_state_queue(&search->core->state, mark->topic, mark->queue);

        if (queue == NULL || mark->offset >= queue->next_offset)
            continue;
        struct message_spot spot = core_find_spot(search->core, queue, mark->offset);
        if (spot.position < next.position)
            next = spot;
    }
    if (cursor->mark_count > 0)
        leap_to(search, &next);
    time_leap_to_begin(search);
}

/* A message of a time that was set back since says nothing about those behind it. */
static void time_pass(struct search *search, const struct record_message *message)
{
    struct search_cursor *cursor = &search->cursor;

    mark_raise(
        cursor, (struct search_place){ message->topic, message->queue, message->offset + 1 });
    if (search->query.to_ms != 0 && message->store_time_ms > search->query.to_ms &&
        message->store_time_ms <= search->core->state.time_ms)
        cursor->end = cursor->position + 1;
}

/* ---- blocks ---------------------------------------------------------------------------------- */

/* OK and NULL: every copy of it is bad. */
static enum status block_get(struct search *search, uint64_t position, const struct raw_block **out)
{
    *out = shard_core_block(search->core, position);
    if (*out != NULL) {
        search->raw_bytes += position + 1 == search->counted_block ? 0 : (*out)->raw_bytes;
        search->counted_block = position + 1;
        search->turn_records += BLOCK_RECORDS_LIKE;
        return STATUS_OK;
    }
    search->load_count++;
    enum status status = core_ask_load(search->core, search->work, position);
    search->effort.unread_count += status == STATUS_CORRUPT;
    return status == STATUS_CORRUPT ? STATUS_OK : status;
}

/* The bytes of a record that are read one by one: keys and properties, or its entries. */
static size_t cost_bytes(const struct record_frame *frame, const struct record *record)
{
    if (record_has_message(record->type))
        return frame->size_bytes - record->message.body.size_bytes;
    return u64_min(frame->size_bytes, RECORD_SMALL_BYTES_MAX);
}

/* From the cursor's record on, until the block ends, the page is full or the turn is over. */
static enum status block_scan(struct search *search, const struct raw_block *block)
{
    struct search_cursor *cursor = &search->cursor;
    struct reader in = { bytes_make(block->raw, block->raw_bytes) };
    struct record_frame frame;
    struct record record;
    bool has_begun = false;

    for (uint32_t number = 0; reader_left(&in) > 0; number++) {
        const uint8_t *begin = in.rest.base;

        TRY(record_next(&in, &frame));
        if (number < cursor->number)
            continue;
        cursor->number = number;
        if (is_page_full(search) || (has_begun && search->turn_records >= SHARD_SCAN_MAX))
            return STATUS_OK;
        has_begun = true;
        TRY(record_decode(&frame, &record));
        search->turn_records += 1 + cost_bytes(&frame, &record) / RECORD_BYTES_LIKE;
        if (record.type == RECORD_OWNER && record.owner.epoch != cursor->owner.epoch)
            owner_change(search, &record.owner); /* in a run that no INDEX tells of */
        if (search->query.by == SEARCH_BY_TIME && record_has_message(record.type))
            time_pass(search, &record.message);
        if (matches(search, &record))
            TRY(hit_add(search,
                (struct search_hit){ .position = cursor->position,
                    .number = number,
                    .record = bytes_make(begin, frame.size_bytes) },
                &record));
    }
    search->effort.block_count++;
    cursor->position++;
    cursor->number = 0;
    return STATUS_OK;
}

static enum status run_step(struct search *search)
{
    const struct raw_block *block;

    TRY(block_get(search, search->cursor.position, &block));
    if (block != NULL)
        return block_scan(search, block) == STATUS_OK ? STATUS_OK : STATUS_CORRUPT;
    search->cursor.position++;
    search->cursor.number = 0;
    return STATUS_OK;
}

/* ---- backward -------------------------------------------------------------------------------- */

static bool is_at_place(const struct search_query *query, const struct record_message *message)
{
    struct search_place place = search_place_of(message);

    if (query->place_count > 0 && query->places[0].offset == SEARCH_WHOLE_QUEUE)
        place.offset = SEARCH_WHOLE_QUEUE;
    return query->place_count == 0 || search_place_equal(place, query->places[0]);
}

static enum status back_take(struct search *search, struct reader in, uint32_t number)
{
    struct search_hit hit = { .position = search->cursor.end - 1, .number = number };
    struct record_frame frame;
    struct record record;

    hit.record = in.rest;
    TRY(record_next(&in, &frame));
    hit.record.size_bytes = frame.size_bytes;
    TRY(record_decode(&frame, &record));
    search->turn_records += 1 + cost_bytes(&frame, &record) / RECORD_BYTES_LIKE;
    if (!record_has_message(record.type))
        return STATUS_OK;
    search->reach_ms = record.message.store_time_ms;
    if (!matches(search, &record) || !is_at_place(&search->query, &record.message))
        return STATUS_OK;
    search->miss_count = 0;
    if (!search_has_tag(search->query.tags, &record.message))
        return STATUS_OK;
    hit.has_ended =
        !search_is_readable(record.message.topic) && !is_waiting(&search->core->state, &record);
    return hit_add(search, hit, &record);
}

/* Reads the last block of the run backward, until its first record, a full page or the turn's end.
 * `starts` has space for each record of the block. */
static enum status back_scan(struct search *search, const struct raw_block *block, uint32_t *starts)
{
    struct search_cursor *cursor = &search->cursor;
    struct reader in = { bytes_make(block->raw, block->raw_bytes) };
    struct record_frame frame;
    uint32_t count = 0;

    while (reader_left(&in) > 0 && (cursor->number == 0 || count < cursor->number)) {
        if (count == block->record_count)
            return STATUS_CORRUPT;
        starts[count++] = (uint32_t)(in.rest.base - block->raw);
        TRY(record_next(&in, &frame));
    }
    search->miss_count += cursor->number == 0;
    while (count > 0) {
        count--;
        in.rest = bytes_make(block->raw + starts[count], block->raw_bytes - starts[count]);
        TRY(back_take(search, in, count));
        if (is_page_full(search) || search->turn_records >= SHARD_SCAN_MAX)
            break;
    }
    cursor->number = count;
    return STATUS_OK;
}

/* A load brings the blocks that follow its position. So the longer the search has read without a
 * leap, the earlier it begins a load. Returns AGAIN if it has begun such a load. */
static enum status back_load_early(struct search *search, uint64_t position)
{
    struct shard_core *core = search->core;

    while (shard_core_block(core, position) == NULL && search->behind_count > 0) {
        uint64_t first = position - u64_min(search->behind_count, position - floor_of(search));

        search->behind_count /= 2;
        if (shard_core_block(core, first) == NULL &&
            core_ask_load(core, search->work, first) == STATUS_AGAIN) {
            search->load_count++;
            return STATUS_AGAIN;
        }
    }
    return STATUS_OK;
}

static enum status back_read(struct search *search)
{
    struct shard_core *core = search->core;
    struct search_cursor *cursor = &search->cursor;
    const struct raw_block *block;

    ASSERT(cursor->end > floor_of(search));
    TRY(back_load_early(search, cursor->end - 1));
    enum status status = block_get(search, cursor->end - 1, &block);
    search->work->op->head.wait.is_one_block = status == STATUS_AGAIN;
    TRY(status);
    if (block != NULL) {
        uint32_t *starts = (uint32_t *)mem_realloc(
            core->mem, NULL, (1 + (size_t)block->record_count) * sizeof(*starts));

        status = back_scan(search, block, starts);
        mem_free(core->mem, starts);
        if (status != STATUS_OK)
            return STATUS_CORRUPT;
        if (cursor->number > 0)
            return STATUS_OK;
        search->effort.block_count++;
    }
    cursor->end--;
    cursor->number = 0;
    search->streak_count++;
    uint64_t usual_bytes = 1 + core->state.raw_bytes / end_of_log(core);
    search->behind_count = u64_min(search->streak_count - 1, BEHIND_BYTES / usual_bytes);
    return STATUS_OK;
}

static enum status back_step(struct search *search)
{
    struct search_cursor *cursor = &search->cursor;
    uint64_t end;

    if (search->query.by != SEARCH_BY_TIME || search->miss_count < search->pause_count ||
        cursor->number > 0)
        return back_read(search);
    TRY(core_search_back_leap(&search->back, cursor->end, &search->turn_records, &end));
    search->miss_count = 0;
    if (cursor->end - end >= LEAP_GAIN_MIN) {
        search->pause_count = 1;
        search->streak_count = search->behind_count = 0;
    } else {
        search->pause_count =
            (uint32_t)u64_min(2 * (uint64_t)search->pause_count + 1, LEAP_PAUSE_MAX);
    }
    cursor->end = end;
    return STATUS_OK;
}

/* Takes out of the run what is trimmed, too old, or not before the query's bound. */
static void back_settle(struct search *search)
{
    const struct search_bound *before = &search->query.before;
    struct search_cursor *cursor = &search->cursor;

    cursor->position = u64_max(cursor->position, floor_of(search));
    if (search->reach_ms != 0 && search->reach_ms < search->query.from_ms)
        *cursor = (struct search_cursor){ 0 };
    if (before->end == 0 || cursor->end < before->end)
        return;
    if (cursor->end > before->end || cursor->number == 0)
        cursor->number = before->number;
    cursor->end = before->end;
}

/* ---- the chain ------------------------------------------------------------------------------- */

/* The run that ends before `end`; `filter` is its. */
static void run_enter(struct search *search, const struct record_index *index, uint64_t end)
{
    uint64_t first = index->previous == 0 ? 0 : index->previous - 1;
    bool may_have = false;

    for (uint32_t i = 0; i < search->term_count; i++)
        may_have |= log_index_may_have(index->filter, search->terms[i]);
    search->cursor = (struct search_cursor){ .position = may_have ? first : end,
        .end = end,
        .previous = index->previous,
        .owner = index->owner };
    if (index->owner.epoch != 0 && index->owner.position == first)
        owner_change(search, &index->owner);
}

/* It is the block's first record, or the second behind an OWNER. */
static bool index_find(const struct raw_block *block, struct record *out)
{
    struct reader in = { bytes_make(block->raw, block->raw_bytes) };
    struct record_frame frame;

    for (int i = 0; i < 2 && record_next(&in, &frame) == STATUS_OK; i++) {
        if (frame.type == RECORD_INDEX)
            return record_decode(&frame, out) == STATUS_OK &&
                   out->index.previous <= block->position;
    }
    return false;
}

static enum status chain_step(struct search *search)
{
    uint64_t position = search->cursor.previous - 1;
    const struct raw_block *block;
    struct record record;
    enum status status = block_get(search, position, &block);

    search->work->op->head.wait.is_one_block = status == STATUS_AGAIN;
    TRY(status);
    search->effort.filter_count++;
    if (block == NULL || !index_find(block, &record))
        run_enter(search, &(struct record_index){ 0 }, position);
    else if (record.time_ms < search->query.from_ms)
        search->cursor.previous = 0; /* all before it is too old */
    else
        run_enter(search, &record.index, position);
    return STATUS_OK;
}

/* ---- the first step -------------------------------------------------------------------------- */

static struct search_standing standing_of(const struct shard_core *core,
    const struct consumption *group, struct search_place place, uint64_t key)
{
    const struct order_lane *lane = group->order == NULL ? NULL : order_find(group->order, key);
    const struct unacked *unacked = consumption_find(group, place.offset);
    struct search_standing standing = { .place = place, .group = group->group };

    standing.state = place.offset >= group->next ? SEARCH_READY : SEARCH_DONE;
    if (offset_set_next(&group->waiting, place.offset) == place.offset)
        standing.state = SEARCH_READY; /* it waits for its filter */
    if (lane != NULL && lane->waiting_count > 0 && place.offset >= lane->from &&
        place.offset <= lane->last)
        standing.state = lane->out_count > 0 ? SEARCH_HELD : SEARCH_READY;
    if (unacked == NULL)
        return standing;
    standing.state = unacked->by_time.key > core->now_ms ? SEARCH_IN_FLIGHT : SEARCH_DUE;
    standing.attempt = unacked->attempt;
    standing.visible_at_ms = unacked->by_time.key;
    return standing;
}

bool core_search_is_done(
    const struct shard_core *core, const struct consumption *group, uint64_t offset, uint64_t lane)
{
    const struct search_place place = { group->queue->topic, group->queue->queue, offset };

    return standing_of(core, group, place, lane).state == SEARCH_DONE;
}

static void standings_write(struct search *search)
{
    uint32_t left = SEARCH_STANDINGS_MAX;

    for (uint32_t i = 0; i < search->query.place_count; i++) {
        struct search_place place = search->query.places[i];
        const struct shard_queue *queue =
            shard_state_queue(&search->core->state, place.topic, place.queue);

        if (queue == NULL || place.offset >= queue->next_offset || place.offset < queue->min_offset)
            continue;
        for (uint32_t k = 0; k < queue->group_count && left > 0; k++, left--) {
            struct search_standing standing =
                standing_of(search->core, queue->groups[k], place, search->query.lane);

            search_standing_encode(core_ask_answer(search->work, SEARCH_ITEM_BYTES_MAX), &standing);
        }
    }
}

/* Looks at every queue of the shard, for the oldest message and for where a time begins. */
static enum status survey(struct search *search)
{
    const struct shard_state *state = &search->core->state;
    uint64_t *oldest_ms = &search->effort.oldest_ms;

    for (uint32_t i =
             shard_state_queue_index(state, search->surveyed.topic, search->surveyed.queue);
        i < state->queue_count; i++) {
        const struct shard_queue *queue = state->queues[i];
        const struct queue_index_entry *first = queue_index_first(&queue->index);

        search->surveyed = (struct search_place){ queue->topic, queue->queue, 0 };
        if (search->turn_records >= SHARD_SCAN_MAX)
            return STATUS_AGAIN;
        search->turn_records += QUEUE_RECORDS_LIKE;
        if (first != NULL && (*oldest_ms == 0 || first->time_ms < *oldest_ms))
            *oldest_ms = first->time_ms;
        if (is_forward_by_time(search))
            time_survey(search, queue);
    }
    search->is_surveying = false;
    if (is_forward_by_time(search))
        time_begin(search);
    return STATUS_OK;
}

static enum status search_begin(struct search *search)
{
    const struct shard_core *core = search->core;
    const struct log_index *index = &core->state.index;
    struct search_query *query = &search->query;

    TRY(search_query_decode(search->work->request, query));
    search->is_begun = true;
    search->back.core = search->core;
    search->back.work = search->work;
    search->back.query = query;
    if (query->by != SEARCH_BY_PLACE)
        search->terms[search->term_count++] = log_index_text_term(query->text);
    for (uint32_t i = 0; query->by == SEARCH_BY_PLACE && i < query->place_count; i++)
        search->terms[search->term_count++] = log_index_place_term(query->places[i]);
    if (query->cursor.size_bytes > 0) {
        TRY(search_cursor_decode(query->cursor, &search->cursor));
        if (u64_max(search->cursor.end, search->cursor.previous) <= end_of_log(core))
            return STATUS_OK;
        return STATUS_INVALID; /* of another log: an owner that was replaced answers nothing */
    }
    search->is_surveying = query->by != SEARCH_BY_PLACE;
    if (query->by == SEARCH_BY_TIME) {
        search->cursor.position = query->is_backward ? 0 : end_of_log(core);
        search->cursor.end = query->is_backward ? end_of_log(core) : 0;
        return STATUS_OK;
    }
    if (query->by == SEARCH_BY_PLACE)
        standings_write(search);
    run_enter(search, &(struct record_index){ .previous = index->last, .owner = index->owner },
        end_of_log(core));
    return STATUS_OK;
}

/* ---- the whole ------------------------------------------------------------------------------- */

/* Over what was trimmed or is not wanted. True: nothing is left. */
static bool cursor_settle(struct search *search)
{
    struct search_cursor *cursor = &search->cursor;
    uint64_t floor = floor_of(search);

    if (search->query.is_backward) {
        back_settle(search);
    } else if (cursor->position < floor) {
        cursor->position = floor;
        cursor->number = 0;
        if (BUG(search->core, trimmed_run_skipped) && search->core->state.trim > 0)
            cursor->position = cursor->end;
    }
    if (is_forward_by_time(search))
        time_leap(search);
    return cursor->position >= cursor->end && cursor->previous <= floor + 1;
}

static bool is_step_over(const struct search *search)
{
    return is_page_full(search) || search->raw_bytes >= STEP_BYTES_MAX ||
           search->load_count > STEP_LOADS_MAX ||
           search->effort.block_count + search->effort.filter_count >= STEP_BLOCKS_MAX;
}

enum status core_ask_search(struct shard_core *core, struct ask_work *work)
{
    struct search *search = (struct search *)core_ask_state(work, sizeof(*search));
    bool is_done;

    search->core = core;
    search->work = work;
    search->turn_records = 0;
    work->op->head.wait.is_one_block = false;
    if (!search->is_begun)
        TRY(search_begin(search));
    if (search->is_surveying)
        TRY(survey(search));
    while (!(is_done = cursor_settle(search)) && !is_step_over(search)) {
        if (search->turn_records >= SHARD_SCAN_MAX)
            return STATUS_AGAIN;
        if (search->cursor.position >= search->cursor.end)
            TRY(chain_step(search));
        else
            TRY(search->query.is_backward ? back_step(search) : run_step(search));
    }
    if (search->query.is_backward)
        search_reach_encode(core_ask_answer(work, SEARCH_ITEM_BYTES_MAX),
            &(struct search_reach){ end_of_log(core), { search->cursor.end, search->cursor.number },
                search->reach_ms });
    search_end_encode(core_ask_answer(work, SEARCH_ITEM_BYTES_MAX), &search->effort,
        is_done ? NULL : &search->cursor);
    return STATUS_OK;
}
