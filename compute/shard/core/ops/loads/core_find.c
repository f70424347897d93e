/* Finds a queue's messages in the log: by its index, by index pages as far as they are in memory,
 * and then by walking. No walk waits for a page. It only says which one would have helped. */
#include "compute/shard/core/ops/loads/core_find.h"

#define AHEAD_MESSAGES 4u /* who finds a message is likely to want those behind it */
#define NEAR_BLOCKS    8u /* a walk over so few costs no more than a page */

/* ---- index pages ----------------------------------------------------------------------------- */

/* Decodes the page that `entry` links to. Returns false if there is none to read, and sets *missing
 * if its block has to be loaded. Its level must be below `above`, or links could form a loop. */
static bool page_of(struct shard_core *core, const struct shard_queue *queue,
    const struct queue_index_entry *entry, uint32_t above, struct index_page *page,
    uint64_t *missing)
{
    uint32_t level = queue_index_level(entry);
    uint64_t position = queue_index_page(entry);

    if (level == 0 || level >= above || position < core->state.trim)
        return false;
    const struct raw_block *block = shard_core_block(core, position);
    if (block == NULL)
        *missing = position;
    if (block == NULL || !index_page_find(block, queue->topic, queue->queue, entry->offset, page))
        return false;
    core->page_use_count++;
    return true;
}

/* To the last entry below `entry` that is at or before `offset`, and before `time_ms`. A page may
 * have times that were set back since: they are later than those of the entry behind it, then. */
static struct message_spot descend(struct shard_core *core, const struct shard_queue *queue,
    const struct queue_index_entry *top, uint64_t offset, uint64_t time_ms)
{
    struct queue_index_entry entry = *top;
    struct message_spot spot = { .page = SHARD_NO_POSITION };
    struct index_page page;

    spot.end = top == queue_index_last(&queue->index) ? queue->last_position : top[1].position;
    for (uint32_t above = UINT32_MAX; entry.offset < offset;) {
        uint32_t level = queue_index_level(&entry), i = 0;

        if (level == 0 || !page_of(core, queue, &entry, above, &page, &spot.page))
            break;
        while (i + 1 < page.count && page.entries[i + 1].offset <= offset &&
               page.entries[i + 1].time_ms < time_ms)
            i++;
        if (i + 1 < page.count && BUG(core, page_read_too_far))
            i++;
        entry = page.entries[i];
        if (i + 1 < page.count)
            spot.end = u64_min(spot.end, page.entries[i + 1].position);
        above = level;
    }
    spot.offset = entry.offset;
    spot.time_ms = entry.time_ms;
    spot.position = u64_max(top->position, u64_min(entry.position, spot.end));
    return spot;
}

static struct message_spot first_spot(const struct shard_queue *queue)
{
    const struct queue_index_entry *first = queue_index_first(&queue->index);

    return (struct message_spot){ .offset = queue->min_offset,
        .position = first == NULL ? 0 : first->position,
        .page = SHARD_NO_POSITION };
}

struct message_spot core_find_spot(
    struct shard_core *core, const struct shard_queue *queue, uint64_t offset)
{
    const struct queue_index_entry *entry = queue_index_find(&queue->index, offset);

    return entry == NULL ? first_spot(queue) : descend(core, queue, entry, offset, UINT64_MAX);
}

struct message_spot core_find_spot_before(
    struct shard_core *core, const struct shard_queue *queue, uint64_t time_ms)
{
    const struct queue_index_entry *entry = queue_index_find_time(&queue->index, time_ms);

    return entry == NULL ? first_spot(queue) : descend(core, queue, entry, UINT64_MAX, time_ms);
}

void core_find_run(struct shard_core *core, const struct shard_queue *queue, uint64_t offset,
    struct message_run *out)
{
    const struct queue_index_entry *at = queue_index_find(&queue->index, offset);
    const struct queue_index_entry *last = queue_index_last(&queue->index);
    struct message_mark end = { queue->next_offset, queue->last_position };
    struct index_page page;

    out->count = 0;
    out->page = SHARD_NO_POSITION;
    if (last == NULL)
        return;
    if (at == NULL)
        at = queue_index_first(&queue->index);
    uint64_t low = at->position;
    for (uint32_t above = UINT32_MAX; queue_index_level(at) != 0;) {
        const struct queue_index_entry entry = *at; /* it may lie in `page` */

        if (at != last)
            end = (struct message_mark){ at[1].offset, u64_min(at[1].position, end.position) };
        if (!page_of(core, queue, &entry, above, &page, &out->page)) {
            page.entries[0] = entry;
            at = last = page.entries;
            break;
        }
        above = queue_index_level(&entry);
        last = page.entries + page.count - 1;
        for (at = page.entries; at != last && at[1].offset <= offset;)
            at++;
    }
    /* A trim or a gap in the log may have moved entries that a page still has. */
    do {
        low = u64_min(u64_max(low, at->position), end.position);
        out->marks[out->count++] = (struct message_mark){ at->offset, low };
    } while (at++ != last && out->count < INDEX_PAGE_ENTRIES_MAX && queue_index_level(at) == 0);
    if (at <= last)
        end = (struct message_mark){ at->offset, u64_min(at->position, end.position) };
    out->marks[out->count] = (struct message_mark){ end.offset, u64_max(end.position, low) };
}

void core_find_want_page(
    struct shard_core *core, uint64_t position, const struct message_spot *spot)
{
    if (spot->page != SHARD_NO_POSITION && spot->end > position + NEAR_BLOCKS)
        core->wanted_page = (struct wanted_page){ position, 1 + spot->page };
}

void core_find_wait(struct shard_core *core, struct shard_waiter *waiter, uint64_t position)
{
    waiter->load_position = position;
    waiter->load_page = core->wanted_page.position == position ? core->wanted_page.page : 0;
    core->wanted_page.page = 0;
}

uint64_t core_find_next_load(struct shard_core *core, struct shard_waiter *waiter)
{
    uint64_t page = waiter->load_page - 1;
    bool is_page = waiter->load_page > core->state.trim &&
                   waiter->page_load_count < CORE_FIND_HINT_LOADS_MAX &&
                   shard_core_block(core, page) == NULL &&
                   shard_core_unreadable(core, page) == STATUS_AGAIN;

    waiter->load_page = 0;
    waiter->page_load_count = is_page ? (uint8_t)(waiter->page_load_count + 1) : 0;
    return is_page ? page : waiter->load_position;
}

/* ---- walks ----------------------------------------------------------------------------------- */

/* The block under the cursor is corrupt. If exactly the wanted message lies behind it, that block
 * held nothing that the walk needs. */
static bool find_beyond(struct shard_core *core, const struct shard_queue *queue, uint64_t offset,
    struct message_cursor *cursor)
{
    uint64_t last = u64_min(cursor->position + CORE_FIND_BEYOND_BLOCKS, queue->last_position);

    for (uint64_t position = cursor->position + 1; position <= last; position++) {
        struct raw_block *block = shard_core_block(core, position);
        int64_t found =
            block == NULL ? -1 : raw_block_find(block, 0, queue->topic, queue->queue, offset);

        if (found < 0)
            continue;
        if (block->messages[found].offset != offset)
            return false;
        *cursor = (struct message_cursor){ block, (uint32_t)found, position };
        return true;
    }
    return false;
}

/* A block often has only a few messages of a queue. A worker has loaded the next blocks, so none of
 * their bytes are in this processor's cache. */
static void prefetch_behind(
    const struct shard_core *core, const struct shard_queue *queue, uint64_t position)
{
    if (position == queue->last_position)
        return;
    const struct raw_block *next = raw_cache_find(&core->cache, position + 1);

    raw_cache_prefetch(&core->cache, position + 2);
    raw_cache_prefetch(&core->cache, position + 3);
    if (next != NULL)
        raw_block_prefetch_queue(next, queue->topic, queue->queue);
}

enum status core_find(struct shard_core *core, const struct shard_queue *queue, uint64_t offset,
    struct message_cursor *cursor)
{
    struct message_spot spot = { .page = SHARD_NO_POSITION };
    bool has_spot = false;
    uint32_t from = 0;

    if (cursor->block != NULL)
        from = cursor->message + 1;
    cursor->position = u64_max(cursor->position, core->state.trim);
    while (cursor->position <= queue->last_position) {
        if (from == 0 && !has_spot) {
            /* Between two messages of a quiet queue lie many blocks of others. */
            spot = core_find_spot(core, queue, offset);
            has_spot = true;
            cursor->position = u64_max(cursor->position, spot.position);
        }
        cursor->block = shard_core_block(core, cursor->position);
        if (cursor->block == NULL) {
            if (shard_core_unreadable(core, cursor->position) == STATUS_CORRUPT &&
                find_beyond(core, queue, offset, cursor))
                return STATUS_OK;
            core_find_want_page(core, cursor->position, &spot);
            return STATUS_AGAIN;
        }
        int64_t found = raw_block_find(cursor->block, from, queue->topic, queue->queue, offset);
        if (found >= 0 && from == 0)
            prefetch_behind(core, queue, cursor->position);
        if (found >= 0) {
            raw_block_prefetch(cursor->block, (uint32_t)found + AHEAD_MESSAGES);
            raw_block_prefetch(cursor->block, (uint32_t)found + AHEAD_MESSAGES + 1);
            cursor->message = (uint32_t)found;
            return STATUS_OK;
        }
        from = 0;
        cursor->position++;
    }
    return STATUS_NOT_FOUND;
}

struct message_cursor core_find_from(const struct shard_queue *queue, uint64_t offset)
{
    const struct queue_index_entry *entry = queue_index_find(&queue->index, offset);

    if (entry == NULL)
        entry = queue_index_first(&queue->index);
    return (struct message_cursor){ .position = entry == NULL ? 0 : entry->position };
}

enum status core_find_time(struct shard_core *core, const struct shard_queue *queue,
    uint64_t time_ms, struct message_walk *walk, uint32_t *scan_left)
{
    if (queue_index_find_time(&queue->index, time_ms) == NULL) { /* all that is left is younger */
        walk->offset = queue->min_offset;
        return STATUS_OK;
    }
    const struct message_spot spot = core_find_spot_before(core, queue, time_ms);
    struct message_cursor cursor = { .position = u64_max(spot.position, walk->position) };
    walk->offset = u64_max(u64_max(queue->min_offset, spot.offset), walk->offset);
    while (walk->offset < queue->next_offset) {
        struct record_message message;
        enum status status = core_find(core, queue, walk->offset, &cursor);

        walk->position = cursor.position;
        if (status == STATUS_NOT_FOUND) /* the last ones were lost, and given up */
            break;
        if (status == STATUS_AGAIN && cursor.position < core->stall.end) {
            /* A recent time must not wait for the bucket to show that older messages are older. */
            if (queue->last_time_ms < time_ms)
                break;
            cursor.position = stall_pass_older(&core->stall, cursor.position, time_ms);
            if (cursor.position > walk->position)
                continue;
        }
        if (status == STATUS_AGAIN)
            core_find_want_page(core, cursor.position, &spot);
        if (status == STATUS_AGAIN || *scan_left == 0)
            return STATUS_AGAIN;
        (*scan_left)--;
        TRY(record_message_peek(core_find_body(&cursor), &message));
        walk->offset = message.offset;
        if (message.store_time_ms >= time_ms)
            return STATUS_OK;
        walk->offset++;
    }
    walk->offset = queue->next_offset;
    return STATUS_OK;
}

enum status core_find_walk_to_time(struct shard_core *core, const struct shard_queue *queue,
    uint64_t time_ms, struct message_walk *walk, struct shard_waiter *wait)
{
    uint32_t left = SHARD_SCAN_MAX;
    enum status status = core_find_time(core, queue, time_ms, walk, &left);

    core_find_wait(core, wait, walk->position);
    if (status == STATUS_AGAIN && shard_core_block(core, walk->position) == NULL)
        return shard_core_unreadable(core, walk->position);
    wait->load_position = SHARD_NO_POSITION;
    return status;
}

bool core_find_is_young(const struct shard_core *core, const struct shard_queue *queue)
{
    if (queue == NULL || queue->next_offset == 0)
        return true;
    /* A purge keeps a queue young, or a new group would read only the queues that were empty. */
    return queue->created_ms + SHARD_YOUNG_MS > core->now_ms &&
           (queue->min_offset == 0 ||
               (queue->lanes == NULL && removal_find(&core->state.removals, queue->topic) != NULL));
}
