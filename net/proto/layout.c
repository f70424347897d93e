/* See layout.h. */
#include "net/proto/layout.h"

#include "base/checksum.h"

#define HAS_TABLE (1u << 31)

/* Returns the number of queues that go round the span. */
static uint32_t round_end(struct layout layout)
{
    return layout.placed.size_bytes > 0 ? layout.placed_first : UINT32_MAX;
}

static uint32_t round_queue(struct layout layout, uint32_t shard, uint32_t rank)
{
    if (shard >= layout.span)
        return UINT32_MAX;
    uint32_t first = shard >= layout.base ? shard - layout.base : shard + layout.span - layout.base;
    return (uint32_t)u64_min(first + (uint64_t)rank * layout.span, UINT32_MAX);
}

/* Returns the shard's first placed queue from `queue` on, or UINT32_MAX. */
static uint32_t find_placed(struct layout layout, uint32_t shard, uint32_t queue)
{
    for (queue = u32_max(queue, round_end(layout)); queue < layout.queue_count; queue++) {
        if (layout_shard(layout, queue) == shard)
            return queue;
    }
    return UINT32_MAX;
}

static uint32_t count_in_table(struct layout layout, uint32_t shard, size_t end)
{
    uint32_t count = 0;

    for (size_t i = 0; i < end; i++)
        count += layout.placed.base[i] == shard;
    return count;
}

uint32_t layout_count_queues(struct layout layout, uint32_t shard, uint32_t end)
{
    uint32_t first = round_queue(layout, shard, 0),
             table_count = (uint32_t)layout.placed.size_bytes;
    uint32_t round_count = (uint32_t)u64_min(end, round_end(layout));
    uint32_t count = first >= round_count ? 0 : (round_count - 1 - first) / layout.span + 1;

    if (table_count == 0 || end == round_count)
        return count;
    return count + (end - round_count) / table_count * count_in_table(layout, shard, table_count) +
           count_in_table(layout, shard, (end - round_count) % table_count);
}

uint32_t layout_rank(struct layout layout, uint32_t queue)
{
    return queue < round_end(layout)
               ? queue / layout.span
               : layout_count_queues(layout, layout_shard(layout, queue), queue);
}

uint32_t layout_queue(struct layout layout, uint32_t shard, uint32_t rank)
{
    uint32_t queue = round_queue(layout, shard, rank);

    if (layout.placed.size_bytes == 0 || queue < layout.placed_first)
        return queue;
    rank -= layout_count_queues(layout, shard, layout.placed_first);
    for (queue = find_placed(layout, shard, 0); rank > 0 && queue != UINT32_MAX; rank--)
        queue = find_placed(layout, shard, queue + 1);
    return queue;
}

uint32_t layout_next_queue(struct layout layout, uint32_t queue)
{
    uint32_t next = (uint32_t)u64_min((uint64_t)queue + layout.span, UINT32_MAX);

    if (next < round_end(layout) || queue >= layout.queue_count)
        return next;
    return find_placed(layout, layout_shard(layout, queue), queue + 1);
}

void layout_used_shards(struct layout layout, struct layout_shards *out)
{
    bool is_used[SHARDS_PER_INSTANCE_MAX] = { false };
    uint64_t end =
        layout.placed.size_bytes > 0 ? layout.placed_first + layout.placed.size_bytes : layout.span;

    out->count = 0;
    for (uint32_t queue = 0; queue < u64_min(end, layout.queue_count); queue++) {
        uint8_t shard = (uint8_t)layout_shard(layout, queue);

        if (!is_used[shard])
            out->numbers[out->count++] = shard;
        is_used[shard] = true;
    }
}

uint32_t layout_shard_end(struct layout layout)
{
    uint32_t end = layout.span;

    for (size_t i = 0; i < layout.placed.size_bytes; i++)
        end = u32_max(end, layout.placed.base[i] + 1u);
    return end;
}

/* ---- placing new queues ---------------------------------------------------------------------- */

static uint32_t load_of(struct bytes loads, uint32_t shard)
{
    return shard < loads.size_bytes ? loads.base[shard] : 0;
}

/* Of equal shards, the first from `start` on wins. */
static uint32_t choose_shard(const struct layout_choice *choice, const uint32_t *queue_counts,
    bool may_be_unused, uint32_t start)
{
    uint32_t best = start, best_cost = UINT32_MAX;

    for (uint32_t i = 0; i < choice->shard_count; i++) {
        uint32_t shard = (start + i) % choice->shard_count;
        uint32_t cost = queue_counts[shard] << 8 | load_of(choice->loads, shard);

        if (cost < best_cost && (may_be_unused || queue_counts[shard] > 0)) {
            best = shard;
            best_cost = cost;
        }
    }
    return best;
}

struct layout layout_extend(struct layout layout, uint32_t queue_count,
    const struct layout_choice *choice, uint8_t table[META_PLACED_QUEUES_MAX])
{
    uint32_t counts[SHARDS_PER_INSTANCE_MAX] = { 0 }, round_counts[SHARDS_PER_INSTANCE_MAX];
    size_t table_count = layout.placed.size_bytes;
    uint32_t first = layout.queue_count, used_count = 0;

    ASSERT(choice->shard_count >= 1);
    ASSERT(choice->shard_count <= SHARDS_PER_INSTANCE_MAX);
    ASSERT(table_count <= META_PLACED_QUEUES_MAX);
    for (uint32_t queue = 0; queue < first; queue++)
        used_count += counts[(uint8_t)layout_shard(layout, queue)]++ == 0;
    memcpy(round_counts, counts, sizeof(counts));
    if (table_count > 0)
        memmove(table, layout.placed.base, table_count);
    for (uint32_t queue = first; queue < queue_count; queue++) {
        uint32_t round_shard = (uint8_t)((layout.base + queue) % layout.span);
        uint32_t shard = choose_shard(choice, counts, used_count < choice->used_max, round_shard);

        used_count += counts[shard]++ == 0;
        round_counts[round_shard]++;
        if (table_count < META_PLACED_QUEUES_MAX)
            table[table_count++] = (uint8_t)shard;
    }
    layout.queue_count = queue_count;
    if (layout.placed.size_bytes == 0 && memcmp(counts, round_counts, sizeof(counts)) == 0)
        return layout;
    if (layout.placed.size_bytes == 0)
        layout.placed_first = first;
    layout.placed = bytes_make(table, table_count);
    return layout;
}

uint32_t layout_lightest_base(struct layout layout, struct bytes loads)
{
    uint32_t best = layout.base, best_load = UINT32_MAX;

    for (uint32_t i = 0; i < layout.span; i++) {
        uint32_t base = (layout.base + i) % layout.span, load = 0;

        /* Whole rounds meet the same load from every base. */
        for (uint32_t queue = 0; queue < layout.queue_count % layout.span; queue++)
            load += load_of(loads, (base + queue) % layout.span);
        if (load < best_load) {
            best = base;
            best_load = load;
        }
    }
    return best;
}

/* ---- bytes ----------------------------------------------------------------------------------- */

void layout_encode(struct writer *out, struct layout layout)
{
    writer_u32_le(out, layout.span | (layout.placed.size_bytes > 0 ? HAS_TABLE : 0));
    writer_u32_le(out, layout.base);
    writer_u32_le(out, layout.queue_count);
    if (layout.placed.size_bytes == 0)
        return;
    writer_u32_le(out, layout.placed_first);
    writer_blob(out, layout.placed);
}

enum status layout_decode(struct reader *in, struct layout *out)
{
    uint32_t head, base, queue_count;

    TRY(reader_u32_le(in, &head));
    TRY(reader_u32_le(in, &base));
    TRY(reader_u32_le(in, &queue_count));
    uint32_t span = head & ~HAS_TABLE;
    if (span == 0 || span > SHARDS_PER_INSTANCE_MAX || queue_count > QUEUES_MAX)
        return STATUS_INVALID;
    struct layout layout = layout_make(span, base, queue_count);
    if (head != span) {
        TRY(reader_u32_le(in, &layout.placed_first));
        TRY(reader_blob(in, META_PLACED_QUEUES_MAX, &layout.placed));
        if (layout.placed.size_bytes == 0 || layout.placed_first >= queue_count)
            return STATUS_INVALID;
    }
    *out = layout;
    return STATUS_OK;
}

/* ---- what is not a queue --------------------------------------------------------------------- */

uint32_t layout_lite_home(struct bytes name, uint32_t span)
{
    return layout_spread(checksum_xxh3(name), span);
}

uint32_t layout_member_shard(struct group_id group, uint32_t initial_shard_count)
{
    return layout_spread(group.value, initial_shard_count);
}

uint32_t layout_spread(uint64_t key, uint32_t shard_count)
{
    ASSERT(shard_count > 0);
    return (uint32_t)(key % shard_count);
}
