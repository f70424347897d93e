/* See footprint.h. Every footprint has at least one run, and its runs are sorted by `first`. */
#define uthash_malloc(size)    mem_alloc(mem, size)
#define uthash_free(ptr, size) mem_free(mem, ptr)

#include "compute/shard/core/state/usage/footprint.h"

#include "base/hash.h"
#include "net/proto/space.h"

#define RUN_PARTS         16u /* a new run covers at most this part of the retained blocks */
#define ENCODED_BYTES_MAX (30u + 30u * FOOTPRINT_DELETED_RUNS_MAX)

static_assert(ENCODED_BYTES_MAX <= RECORD_PAGES_BYTES_MAX, "one footprint fits a record");

struct footprint {
    struct footprint_key key;
    uint64_t until; /* from this position on a record begins a new run */
    uint64_t added_bytes, added_count;
    struct footprint_run *runs;
    uint32_t run_count;
    UT_hash_handle hh;
};

static bool is_deleted(const struct footprint *footprint)
{
    return footprint->key.topic.value == 0;
}

static uint32_t runs_max(struct footprint_key key)
{
    return key.topic.value == 0 ? FOOTPRINT_DELETED_RUNS_MAX : FOOTPRINT_RUNS_MAX;
}

static struct footprint *next_of(const struct footprint *footprint)
{
    return (struct footprint *)footprint->hh.next;
}

static struct footprint *find(const struct footprints *table, struct footprint_key key)
{
    struct footprint *found;

    HASH_FIND(hh, table->all, &key, sizeof(key), found);
    return found;
}

/* The caller gives a new one its first run. */
static struct footprint *find_or_make(
    struct footprints *table, struct mem *mem, struct footprint_key key)
{
    struct footprint *found = find(table, key);

    if (found != NULL)
        return found;
    found = (struct footprint *)mem_alloc(mem, sizeof(*found));
    found->key = key;
    HASH_ADD(hh, table->all, key, sizeof(key), found);
    if (is_deleted(found))
        table->deleted = found;
    return found;
}

static void drop(struct footprints *table, struct mem *mem, struct footprint *footprint)
{
    table->recent = NULL;
    if (is_deleted(footprint))
        table->deleted = NULL;
    HASH_DELETE(hh, table->all, footprint);
    mem_free(mem, footprint->runs);
    mem_free(mem, footprint);
}

void footprint_deinit(struct footprints *table, struct mem *mem)
{
    while (table->all != NULL)
        drop(table, mem, table->all);
}

/* ---- runs ------------------------------------------------------------------------------------ */

static struct footprint_run run_join(struct footprint_run a, struct footprint_run b)
{
    return (struct footprint_run){ u64_min(a.first, b.first), u64_max(a.last, b.last),
        a.bytes + b.bytes };
}

/* The larger it is, the less is known about where the bytes lie. */
static uint64_t run_blur(struct footprint_run run)
{
    return run.bytes * (run.last - run.first);
}

/* Joins the two neighbours that lose the least precision by it. */
static void runs_shorten(struct footprint *footprint)
{
    struct footprint_run *runs = footprint->runs;
    uint64_t least = UINT64_MAX;
    uint32_t at = 0;

    for (uint32_t i = 0; i + 1 < footprint->run_count; i++) {
        uint64_t loss =
            run_blur(run_join(runs[i], runs[i + 1])) - run_blur(runs[i]) - run_blur(runs[i + 1]);

        if (loss < least) {
            least = loss;
            at = i;
        }
    }
    runs[at] = run_join(runs[at], runs[at + 1]);
    footprint->run_count--;
    memmove(runs + at + 1, runs + at + 2, (footprint->run_count - at - 1) * sizeof(*runs));
}

static void runs_insert(struct footprint *footprint, struct mem *mem, struct footprint_run run)
{
    if (footprint->run_count == runs_max(footprint->key))
        runs_shorten(footprint);
    else
        footprint->runs = (struct footprint_run *)mem_realloc(
            mem, footprint->runs, (footprint->run_count + 1) * sizeof(run));
    uint32_t at = footprint->run_count++;
    for (; at > 0 && footprint->runs[at - 1].first > run.first; at--)
        footprint->runs[at] = footprint->runs[at - 1];
    footprint->runs[at] = run;
}

static struct footprint_run runs_sum(const struct footprint *footprint)
{
    struct footprint_run sum = footprint->runs[0];

    for (uint32_t i = 1; i < footprint->run_count; i++)
        sum = run_join(sum, footprint->runs[i]);
    return sum;
}

/* ---- the fold -------------------------------------------------------------------------------- */

/* Not inlined: most records are of the same topic and run as the record before. */
__attribute__((noinline)) static struct footprint *open_run(struct footprints *table,
    struct mem *mem, struct footprint_key key, uint64_t position, uint64_t trim)
{
    if (key.group.value != 0 && HASH_COUNT(table->all) >= FOOTPRINT_COUNT_MAX &&
        find(table, key) == NULL)
        key = (struct footprint_key){ .topic = topic_dead(key.group) };
    struct footprint *footprint = find_or_make(table, mem, key);
    if (position >= footprint->until) {
        runs_insert(footprint, mem, (struct footprint_run){ position, position, 0 });
        footprint->until = position + 1 + (position - u64_min(position, trim)) / RUN_PARTS;
    }
    table->recent = footprint;
    return footprint;
}

void footprint_add(struct footprints *table, struct mem *mem, struct footprint_key key,
    uint64_t size_bytes, uint64_t position, uint64_t trim)
{
    struct footprint *footprint = table->recent;

    if (footprint == NULL || footprint->key.topic.value != key.topic.value ||
        footprint->key.group.value != key.group.value || position >= footprint->until)
        footprint = open_run(table, mem, key, position, trim);
    struct footprint_run *run = &footprint->runs[footprint->run_count - 1];
    run->last = u64_max(run->last, position);
    run->bytes += size_bytes;
    footprint->added_bytes += size_bytes;
    footprint->added_count++;
}

void footprint_add_run(
    struct footprints *table, struct mem *mem, struct footprint_key key, struct footprint_run run)
{
    runs_insert(find_or_make(table, mem, key), mem, run);
}

static bool is_of(const struct footprint *footprint, struct topic_id topic, struct group_id group)
{
    return topic.value != 0 ? footprint->key.topic.value == topic.value
                            : group.value != 0 && footprint->key.group.value == group.value;
}

void footprint_forget(
    struct footprints *table, struct mem *mem, struct topic_id topic, struct group_id group)
{
    for (struct footprint *footprint = table->all, *next; footprint != NULL; footprint = next) {
        next = next_of(footprint);
        if (is_deleted(footprint) || !is_of(footprint, topic, group))
            continue;
        for (uint32_t i = 0; i < footprint->run_count; i++)
            footprint_add_run(table, mem, (struct footprint_key){ 0 }, footprint->runs[i]);
        drop(table, mem, footprint);
    }
}

static void runs_trim(struct footprint *footprint, uint64_t position)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < footprint->run_count; i++) {
        struct footprint_run run = footprint->runs[i];

        if (run.last < position)
            continue;
        if (run.first < position) {
            run.bytes = space_part(run.bytes, run.last - position + 1, run.last - run.first + 1);
            run.first = position;
        }
        footprint->runs[kept++] = run;
    }
    footprint->run_count = kept;
}

void footprint_free(struct footprints *table, struct mem *mem, struct topic_id topic,
    uint64_t position, uint64_t share)
{
    struct footprint *footprint = find(table, (struct footprint_key){ .topic = topic });

    if (footprint == NULL || share == 0)
        return;
    for (uint32_t i = 0; i < footprint->run_count && footprint->runs[i].first < position; i++) {
        struct footprint_run *run = &footprint->runs[i];
        struct footprint_run freed = { run->first, u64_min(run->last, position - 1), run->bytes };

        freed.bytes -= space_part(run->bytes, run->last - freed.last, run->last - run->first + 1);
        freed.bytes = space_part(freed.bytes, share, FOOTPRINT_WHOLE);
        if (freed.bytes > 0)
            footprint_add_run(table, mem, (struct footprint_key){ 0 }, freed);
        if (share < FOOTPRINT_WHOLE)
            run->bytes -= freed.bytes;
    }
    if (share == FOOTPRINT_WHOLE)
        runs_trim(footprint, position);
    footprint->until = 0; /* shorter runs make the next removal more exact */
    if (footprint->run_count == 0)
        drop(table, mem, footprint);
}

void footprint_trim(struct footprints *table, struct mem *mem, uint64_t position)
{
    for (struct footprint *footprint = table->all, *next; footprint != NULL; footprint = next) {
        next = next_of(footprint);
        runs_trim(footprint, position);
        if (footprint->run_count == 0)
            drop(table, mem, footprint);
    }
}

void footprint_drop_live(struct footprints *table, struct mem *mem)
{
    for (struct footprint *footprint = table->all, *next; footprint != NULL; footprint = next) {
        next = next_of(footprint);
        if (!is_deleted(footprint))
            drop(table, mem, footprint);
    }
}

/* ---- questions ------------------------------------------------------------------------------- */

uint64_t footprint_first(const struct footprints *table, struct topic_id topic)
{
    const struct footprint *found = find(table, (struct footprint_key){ .topic = topic });

    return found == NULL ? UINT64_MAX : found->runs[0].first;
}

bool footprint_has(const struct footprints *table, struct topic_id topic, struct group_id group)
{
    for (const struct footprint *at = table->all; at != NULL; at = next_of(at)) {
        if (!is_deleted(at) && is_of(at, topic, group))
            return true;
    }
    return false;
}

void footprint_each(const struct footprints *table,
    void (*visit)(struct topic_id topic, struct group_id group, void *context), void *context)
{
    for (const struct footprint *at = table->all; at != NULL; at = next_of(at)) {
        if (is_deleted(at))
            continue;
        visit(at->key.topic, (struct group_id){ 0 }, context);
        if (at->key.group.value != 0)
            visit((struct topic_id){ 0 }, at->key.group, context);
    }
}

struct footprint_run footprint_deleted(const struct footprints *table)
{
    return table->deleted == NULL ? (struct footprint_run){ 0 } : runs_sum(table->deleted);
}

uint64_t footprint_live_bytes(const struct footprints *table)
{
    uint64_t sum_bytes = 0;

    for (const struct footprint *at = table->all; at != NULL; at = next_of(at))
        sum_bytes += is_deleted(at) ? 0 : runs_sum(at).bytes;
    return sum_bytes;
}

void footprint_each_size(const struct footprints *table,
    void (*visit)(struct footprint_key key, uint64_t size_bytes, void *context), void *context)
{
    for (const struct footprint *at = table->all; at != NULL; at = next_of(at)) {
        if (!is_deleted(at))
            visit(at->key, runs_sum(at).bytes, context);
    }
}

uint64_t footprint_mean_bytes(const struct footprints *table, struct footprint_key key)
{
    const struct footprint *found = find(table, key);

    return found == NULL || found->added_count == 0 ? 0 : found->added_bytes / found->added_count;
}

/* ---- FOOTPRINT records ----------------------------------------------------------------------- */

void footprint_encode(
    struct writer *out, const struct footprints *table, const struct footprint **next)
{
    const struct footprint *at = *next == NULL ? table->all : *next;

    for (; at != NULL && out->used_bytes + ENCODED_BYTES_MAX <= RECORD_PAGES_BYTES_MAX;
        at = next_of(at)) {
        writer_varint(out, at->key.topic.value);
        writer_varint(out, at->key.group.value);
        writer_varint(out, at->run_count);
        for (uint32_t i = 0; i < at->run_count; i++) {
            writer_varint(out, at->runs[i].first);
            writer_varint(out, at->runs[i].last - at->runs[i].first);
            writer_varint(out, at->runs[i].bytes);
        }
    }
    *next = at;
}

static enum status run_decode(struct reader *in, struct footprint_run *out)
{
    uint64_t more;

    TRY(reader_varint(in, &out->first));
    TRY(reader_varint(in, &more));
    if (more >= UINT64_MAX - out->first)
        return STATUS_INVALID;
    out->last = out->first + more;
    return reader_varint(in, &out->bytes);
}

static enum status fold_one(struct footprints *table, struct mem *mem, struct reader *in)
{
    struct footprint_run runs[FOOTPRINT_DELETED_RUNS_MAX];
    struct footprint_key key;
    uint64_t count;

    TRY(reader_varint(in, &key.topic.value));
    TRY(reader_varint(in, &key.group.value));
    TRY(reader_varint(in, &count));
    if (count == 0 || count > runs_max(key) || (key.topic.value == 0 && key.group.value != 0))
        return STATUS_INVALID;
    for (uint64_t i = 0; i < count; i++) {
        TRY(run_decode(in, &runs[i]));
        if (i > 0 && runs[i].first < runs[i - 1].first)
            return STATUS_INVALID;
    }
    struct footprint *footprint = find_or_make(table, mem, key);
    footprint->runs =
        (struct footprint_run *)mem_realloc(mem, footprint->runs, count * sizeof(runs[0]));
    memcpy(footprint->runs, runs, count * sizeof(runs[0]));
    footprint->run_count = (uint32_t)count;
    footprint->until = 0; /* so every later owner goes on with the same runs */
    return STATUS_OK;
}

enum status footprint_fold(struct footprints *table, struct mem *mem, struct bytes content)
{
    struct reader in = { content };

    table->is_partial = false;
    while (reader_left(&in) > 0)
        TRY(fold_one(table, mem, &in));
    return STATUS_OK;
}
