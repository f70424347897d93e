/* One pass goes through the queues in their order, a record at a time. */
#include "compute/shard/core/ops/loads/core_page.h"

#include "compute/shard/core/state/index_page.h"

#define RETENTION_PARTS 32u
#define FINE_ENTRIES    128u /* for each so many of a queue's share, runs are that much shorter */
#define COUNT_BITS      16u
#define RECORD_BYTES    KIB(8) /* a reader loads a whole record for one page */

static_assert(QUEUE_INDEX_ENTRIES_MAX < 1u << COUNT_BITS, "each count has its class");

/* Tests have tiny budgets and few messages. */
static uint32_t page_entries(const struct shard_core *core)
{
    return u32_max(2, (uint32_t)u64_min(INDEX_PAGE_ENTRIES_MAX, core->limits.index_entries / 16));
}

/* The indexes of lite topics are short by themselves. */
static uint32_t count_of(const struct shard_queue *queue)
{
    return queue->queue >= LITE_QUEUE_FIRST ? 0 : queue->index.count;
}

/* What a queue may have so that all fit the budget: a power of two. 0: they fit as they are. */
static uint32_t share_of(const struct shard_core *core)
{
    uint64_t sums[COUNT_BITS + 1] = { 0 }, counts[COUNT_BITS + 1] = { 0 }; /* by bits of a count */
    uint64_t below = 0, above_count = 0;
    uint32_t most = 0;

    for (uint32_t i = 0; i < core->state.queue_count; i++) {
        uint32_t count = count_of(core->state.queues[i]);
        unsigned bits = count == 0 ? 0 : 32 - (unsigned)__builtin_clz(count);

        sums[bits] += count;
        counts[bits]++;
        below += count;
        most = u32_max(most, count);
    }
    if (below <= core->limits.index_entries)
        return most > CORE_PAGE_QUEUE_ENTRIES ? CORE_PAGE_QUEUE_ENTRIES : 0;
    for (unsigned bits = COUNT_BITS;; bits--) {
        uint32_t share = 1u << (bits - 1);

        below -= sums[bits];
        above_count += counts[bits];
        if (share <= page_entries(core) ||
            below + above_count * share <= core->limits.index_entries)
            return (uint32_t)u64_min(share, CORE_PAGE_QUEUE_ENTRIES);
    }
}

/* How many of `count` entries make a page with the first; 0: none. One more lies behind them.
 *
 * A run is short only if it cannot grow: it would cover too much time, or an entry of a higher
 * level follows. Half of a full one is of its first entry's level, so that there are few levels. */
static uint32_t run_length(
    const struct shard_core *core, const struct queue_index_entry *entries, uint32_t count)
{
    uint64_t fineness = u64_max(core->paging.share / FINE_ENTRIES, 1);
    uint64_t span_ms_max =
        core->retention_ms == 0 ? UINT64_MAX : core->retention_ms / (RETENTION_PARTS * fineness);
    uint32_t level = queue_index_level(entries), length_max = page_entries(core);
    uint32_t length = 0, same_count = 0;

    for (; length < length_max; length++) {
        if (length == count)
            return 0;
        if (queue_index_level(&entries[length]) > level ||
            entries[length + 1].time_ms - entries[0].time_ms > span_ms_max)
            break;
        same_count += queue_index_level(&entries[length]) == level;
    }
    if (length < 2 || level == QUEUE_INDEX_LEVEL_MAX ||
        (length == length_max && same_count < u32_max(length / 2, 2)))
        return 0;
    uint64_t end_ms = entries[length].time_ms;
    uint64_t age_ms = core->now_ms - u64_min(core->now_ms, end_ms);
    return end_ms - entries[0].time_ms <= age_ms / fineness ? length : 0;
}

/* False: the record is full before the queue is done. */
static bool add_queue(const struct shard_core *core, struct index_page_writer *writer,
    const struct shard_queue *queue)
{
    if (count_of(queue) <= core->paging.share)
        return true;
    const struct queue_index_entry *entries = queue_index_first(&queue->index);
    uint32_t count = queue->index.count - core->paging.share / 2; /* the newest stay */

    for (uint32_t i = 0; i < count;) {
        uint32_t length = run_length(core, entries + i, count - i);

        if (length > 0 && !index_page_add(writer, queue->topic, queue->queue, entries + i, length))
            return false;
        i += u32_max(length, 1);
    }
    return true;
}

static bool write_pages(struct shard_core *core)
{
    const struct shard_state *state = &core->state;
    struct page_pass *pass = &core->paging;
    struct index_page_writer writer;

    if (pass->share == 0 && shard_core_format(core) >= FORMAT_INDEX_PAGES)
        *pass = (struct page_pass){ .share = share_of(core) };
    if (pass->share == 0 || pass->is_over || core->is_full) {
        pass->share = 0;
        return false;
    }
    uint8_t *buffer = (uint8_t *)mem_realloc(core->mem, NULL, RECORD_PAGES_BYTES_MAX);
    uint32_t i = shard_state_queue_index(state, pass->topic, pass->queue);

    index_page_begin(&writer, buffer, u64_min(core->limits.checkpoint_part_bytes, RECORD_BYTES));
    for (; i < state->queue_count; i++) {
        shard_state_prefetch_behind(state, i);
        if (!add_queue(core, &writer, state->queues[i]))
            break;
    }
    pass->is_over = i == state->queue_count;
    if (!pass->is_over) {
        pass->topic = state->queues[i]->topic;
        pass->queue = state->queues[i]->queue;
    }
    pass->page_count += writer.count;
    if (writer.count > 0) {
        shard_core_close(core); /* readers load the block for it alone */
        (void)shard_core_write(
            core, &(struct record){ .type = RECORD_PAGES, .pages = index_page_end(&writer) });
        shard_core_close(core);
    } else {
        pass->share = 0;
    }
    mem_free(core->mem, buffer);
    return writer.count > 0;
}

/* Queues that are new, or whose index has decayed, get a fine index from here on. */
static void refine(struct shard_core *core)
{
    static const uint8_t no_pages[2] = { 0 };

    for (uint32_t i = 0; i < core->state.queue_count; i++) {
        const struct shard_queue *queue = core->state.queues[i];

        if (index_page_refines(queue->queue, &queue->index)) {
            (void)shard_core_write(core, &(struct record){ .type = RECORD_PAGES,
                                             .pages = bytes_make(no_pages, sizeof(no_pages)) });
            return;
        }
    }
}

bool core_page_step(struct shard_core *core)
{
    if (write_pages(core))
        return true;
    if (shard_core_format(core) >= FORMAT_READS && !core->is_full)
        refine(core);
    return false;
}
