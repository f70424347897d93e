/* Core. See run_directory.h. */
#include "compute/shard/core/state/runs/run_directory.h"

#include "base/array.h"
#include "base/assert.h"
#include "base/checksum.h"
#include "compute/shard/core/state/runs/hint.h"

#define HEAD_BYTES_MAX 20u
#define CAPACITY_FIRST 8u

static_assert(
    HINT_HEAD_BYTES + HEAD_BYTES_MAX + RUN_DIRECTORY_MAX * RUN_BYTES_MAX <= RECORD_HINT_BYTES_MAX,
    "the directory fits one record");

void run_directory_deinit(struct run_directory *directory, struct mem *mem)
{
    mem_free(mem, directory->runs);
    *directory = (struct run_directory){ 0 };
}

/* ---- lookups --------------------------------------------------------------------------------- */

uint32_t run_index_after(const struct run *runs, uint32_t count, uint64_t position)
{
    return BISECT(i, 0, count, runs[i].end <= position);
}

const struct run *run_directory_find(const struct run_directory *directory, uint64_t position)
{
    uint32_t i = run_index_after(directory->runs, directory->count, position);

    return i < directory->count && directory->runs[i].first <= position ? &directory->runs[i]
                                                                        : NULL;
}

uint64_t run_directory_bound_below(const struct run_directory *directory, uint64_t position)
{
    if (position == 0)
        return 0;
    uint32_t i = run_index_after(directory->runs, directory->count, position - 1);

    if (i < directory->count && directory->runs[i].first < position)
        return directory->runs[i].first;
    return i == 0 ? 0 : directory->runs[i - 1].end;
}

/* ---- changes --------------------------------------------------------------------------------- */

/* Moves the entries from index `from` on to index `to`. */
static void move_tail(struct run_directory *directory, uint32_t from, uint32_t to)
{
    uint32_t count = directory->count - from;

    if (count > 0)
        memmove(directory->runs + to, directory->runs + from, count * sizeof(struct run));
    directory->count = to + count;
}

void run_directory_put(struct run_directory *directory, struct mem *mem, const struct run *run)
{
    if (!directory->is_on || run->first >= run->end)
        return;
    if (directory->count == RUN_DIRECTORY_MAX)
        move_tail(directory, 1, 0);
    ARRAY_GROW(mem, directory->runs, directory->count, directory->capacity, CAPACITY_FIRST);
    uint32_t first = run_index_after(directory->runs, directory->count, run->first), end = first;

    while (end < directory->count && directory->runs[end].first < run->end)
        end++;
    move_tail(directory, end, first + 1);
    directory->runs[first] = *run;
}

void run_directory_end_run(struct run_directory *directory, struct mem *mem,
    const struct log_index *open, const struct record_index *index, uint64_t position)
{
    struct run run = { .first = log_index_first(index),
        .end = position,
        .to_ms = UINT64_MAX,
        .has_tags = directory->tags_end == position };

    if (open->last != 0 && open->last == index->previous) { /* the fold has seen the whole run */
        run.from_ms = u64_min(open->from_ms, open->to_ms);
        run.to_ms = open->to_ms;
    }
    run_directory_put(directory, mem, &run);
}

void run_directory_trim(struct run_directory *directory, uint64_t position)
{
    move_tail(directory, run_index_after(directory->runs, directory->count, position), 0);
}

/* ---- bytes ----------------------------------------------------------------------------------- */

void run_encode(struct writer *out, const struct run *run, uint64_t previous_end)
{
    ASSERT(run->first >= previous_end);
    writer_varint(out, run->first - previous_end);
    writer_varint(out, run->end - run->first);
    writer_varint(out, run->from_ms);
    writer_varint(out, run->to_ms - run->from_ms);
    writer_u8(out, run->has_tags);
    writer_varint(out, run->summary);
}

enum status run_decode(struct reader *in, uint64_t previous_end, struct run *out)
{
    uint64_t step, length, duration_ms;
    uint8_t has_tags;
    struct run run;

    TRY(reader_varint(in, &step));
    TRY(reader_varint(in, &length));
    TRY(reader_varint(in, &run.from_ms));
    TRY(reader_varint(in, &duration_ms));
    TRY(reader_u8(in, &has_tags));
    TRY(reader_varint(in, &run.summary));
    run.first = previous_end + step;
    run.end = run.first + length;
    run.to_ms = run.from_ms + duration_ms;
    run.has_tags = has_tags == 1;
    if (run.first < previous_end || run.end <= run.first || run.to_ms < run.from_ms ||
        has_tags > 1 || (run.summary != 0 && run.summary <= run.end))
        return STATUS_INVALID;
    *out = run;
    return STATUS_OK;
}

struct writer run_directory_encode(const struct run_directory *directory, struct mem *mem)
{
    struct writer out = hint_begin(mem, HEAD_BYTES_MAX + (size_t)directory->count * RUN_BYTES_MAX);

    writer_varint(&out, directory->count);
    for (uint32_t i = 0; i < directory->count; i++)
        run_encode(&out, &directory->runs[i], i == 0 ? 0 : directory->runs[i - 1].end);
    return hint_end(out);
}

static enum status directory_decode(
    struct bytes content, struct mem *mem, struct run_directory *out)
{
    struct reader in;
    struct run run = { 0 };
    uint64_t count;

    TRY(hint_open(content, &in));
    TRY(reader_varint(&in, &count));
    if (count > RUN_DIRECTORY_MAX)
        return STATUS_INVALID;
    for (uint64_t i = 0; i < count; i++) {
        TRY(run_decode(&in, run.end, &run));
        run_directory_put(out, mem, &run);
    }
    return reader_left(&in) == 0 ? STATUS_OK : STATUS_INVALID;
}

void run_directory_fold(struct run_directory *directory, struct mem *mem, struct bytes content)
{
    struct run_directory stated = { .is_on = true };

    directory->is_on = true;
    if (directory_decode(content, mem, &stated) != STATUS_OK) {
        run_directory_deinit(&stated, mem);
        return;
    }
    run_directory_deinit(directory, mem);
    *directory = stated;
}

uint64_t run_directory_hash(const struct run_directory *directory, uint64_t seed)
{
    for (uint32_t i = 0; i < directory->count; i++) {
        const struct run *run = &directory->runs[i];
        const uint64_t words[] = { run->first, run->end, run->from_ms, run->to_ms, run->summary,
            run->has_tags };

        seed = checksum_xxh3_seeded(bytes_make(words, sizeof(words)), seed);
    }
    return seed;
}
