/* Spots are an array by position, in runs that know their lowest rank: so the first spot is found
 * in a few hundred steps. A rank is a spot's time and index in one number. */
#include "compute/shard/core/state/timers/timer_page.h"

#include "base/array.h"
#include "base/assert.h"

#define RUN            128u /* spots */
#define CAPACITY_FIRST 4u
#define GONE           UINT64_MAX
#define RANK_MS_MAX    (GONE / TIMER_PAGE_COUNT - 1) /* beyond the year 9999 */
#define HEAD_BYTES_MAX 160u
#define SPOT_BYTES_MAX 20u
#define HAS_UNREAD     (2 * TIMER_PAGE_COUNT)
#define HAS_ORIGINS    (4 * TIMER_PAGE_COUNT)

static_assert(2 * HEAD_BYTES_MAX + TIMER_PAGE_COUNT / 8 + TIMER_PAGE_SPOTS_MAX * SPOT_BYTES_MAX +
                      TIMER_PAGE_COUNT * TIMER_ORIGINS_ENTRY_BYTES <
                  RECORD_PART_BYTES_MAX,
    "a page fits a checkpoint's part");

static void spots_drop(struct timer_page *page, struct mem *mem)
{
    mem_free(mem, page->spots);
    mem_free(mem, page->run_ranks);
    page->spots = NULL;
    page->run_ranks = NULL;
    page->spot_count = page->begin = page->end = page->capacity = 0;
}

void timer_page_deinit(struct timer_page *page, struct mem *mem)
{
    spots_drop(page, mem);
    mem_free(mem, page->ended);
    timer_origins_deinit(&page->origins, mem);
}

/* ---- timers ---------------------------------------------------------------------------------- */

bool timer_page_is_waiting(const struct timer_page *page, uint64_t number)
{
    uint64_t index = number - page->first;

    return index < page->count &&
           (index / 8 >= page->ended_bytes || (page->ended[index / 8] >> (index % 8) & 1) == 0);
}

void timer_page_end(struct timer_page *page, struct mem *mem, uint64_t number)
{
    uint32_t index = (uint32_t)(number - page->first);

    ASSERT(timer_page_is_waiting(page, number));
    if (index / 8 >= page->ended_bytes) {
        uint32_t size_bytes = (uint32_t)u64_min(2 * (index / 8 + 1), TIMER_PAGE_COUNT / 8);

        page->ended = (uint8_t *)mem_realloc(mem, page->ended, size_bytes);
        memset(page->ended + page->ended_bytes, 0, size_bytes - page->ended_bytes);
        page->ended_bytes = size_bytes;
    }
    page->ended[index / 8] |= (uint8_t)(1u << (index % 8));
    if (--page->waiting_count > 0)
        return;
    spots_drop(page, mem);
    page->chain = page->walk = page->unread = (struct timer_chain){ 0 };
}

void timer_page_end_all(struct timer_page *page, struct mem *mem)
{
    for (uint32_t i = 0; page->waiting_count > 0; i++) {
        if (timer_page_is_waiting(page, page->first + i))
            timer_page_end(page, mem, page->first + i);
    }
}

/* ---- spots ----------------------------------------------------------------------------------- */

static uint64_t rank_of(const struct timer_spot *spot)
{
    if (spot->due_ms == GONE || spot->is_held)
        return GONE;
    return u64_min(spot->due_ms, RANK_MS_MAX) * TIMER_PAGE_COUNT + spot->index;
}

static void run_measure(struct timer_page *page, uint32_t run)
{
    uint64_t rank = GONE;

    for (uint32_t i = run * RUN; i < page->end && i < (run + 1) * RUN; i++)
        rank = u64_min(rank, rank_of(&page->spots[i]));
    page->run_ranks[run] = rank;
}

static void page_measure(struct timer_page *page)
{
    page->rank = GONE;
    for (uint32_t run = page->begin / RUN; run * RUN < page->end; run++)
        page->rank = u64_min(page->rank, page->run_ranks[run]);
}

static void spot_changed(struct timer_page *page, const struct timer_spot *spot)
{
    run_measure(page, (uint32_t)(spot - page->spots) / RUN);
    page_measure(page);
}

/* Leaves out what is gone, and makes space for as many again. */
static void spots_pack(struct timer_page *page, struct mem *mem)
{
    uint32_t kept = 0;

    for (uint32_t i = page->begin; i < page->end; i++) {
        if (page->spots[i].due_ms != GONE)
            page->spots[kept++] = page->spots[i];
    }
    page->begin = 0;
    page->end = kept;
    page->capacity = u32_max(CAPACITY_FIRST, 2 * kept);
    page->spots =
        (struct timer_spot *)mem_realloc(mem, page->spots, page->capacity * sizeof(page->spots[0]));
    page->run_ranks = (uint64_t *)mem_realloc(
        mem, page->run_ranks, (page->capacity / RUN + 1) * sizeof(page->run_ranks[0]));
    for (uint32_t run = 0; run * RUN < kept; run++)
        run_measure(page, run);
}

/* The index of the first spot that is not before `position`. */
static uint32_t spot_index(const struct timer_page *page, uint64_t position)
{
    return BISECT(i, page->begin, page->end, page->spots[i].position < position);
}

/* NULL: there is none. */
static struct timer_spot *spot_at(struct timer_page *page, uint64_t position)
{
    uint32_t i = spot_index(page, position);

    if (i == page->end || page->spots[i].position != position || page->spots[i].due_ms == GONE)
        return NULL;
    return &page->spots[i];
}

enum status timer_page_add(struct timer_page *page, struct mem *mem, struct timer_spot copy)
{
    if (copy.due_ms == GONE ||
        (page->end > 0 && copy.position < page->spots[page->end - 1].position))
        return STATUS_INVALID;
    if (page->end == 0 || copy.position > page->spots[page->end - 1].position) {
        if (page->spot_count == TIMER_PAGE_SPOTS_MAX)
            return STATUS_INVALID;
        if (page->end == page->capacity)
            spots_pack(page, mem);
        if (page->end % RUN == 0)
            page->run_ranks[page->end / RUN] = GONE;
        page->spots[page->end++] = (struct timer_spot){ .position = copy.position, .due_ms = GONE };
        if (page->spot_count++ == 0)
            page->rank = GONE;
    }
    struct timer_spot *last = &page->spots[page->end - 1];
    if (copy.due_ms < last->due_ms || (copy.due_ms == last->due_ms && copy.index < last->index)) {
        last->due_ms = copy.due_ms;
        last->index = copy.index;
    }
    last->weight = (uint8_t)u64_min((uint64_t)last->weight + copy.weight, TIMER_SPOT_DENSE);
    uint64_t *run_rank = &page->run_ranks[(page->end - 1) / RUN];
    *run_rank = u64_min(*run_rank, rank_of(last));
    page->rank = u64_min(page->rank, *run_rank);
    return STATUS_OK;
}

void timer_page_move(struct timer_page *page, struct mem *mem, uint64_t position, uint64_t due_ms)
{
    struct timer_spot *spot = spot_at(page, position);

    if (spot == NULL)
        return;
    *spot = (struct timer_spot){ .position = position, .due_ms = due_ms, .weight = spot->weight };
    spot_changed(page, spot);
    if (due_ms != GONE)
        return;
    if (--page->spot_count == 0) {
        spots_drop(page, mem);
        return;
    }
    while (page->spots[page->begin].due_ms == GONE)
        page->begin++;
    while (page->spots[page->end - 1].due_ms == GONE)
        page->end--;
    if (page->spot_count < page->capacity / 8)
        spots_pack(page, mem);
}

void timer_page_refine(struct timer_page *page, uint64_t position, uint64_t number)
{
    struct timer_spot *spot = spot_at(page, position);

    if (spot == NULL || number - page->first >= page->count)
        return;
    spot->index = (uint16_t)(number - page->first);
    spot_changed(page, spot);
}

void timer_page_hold(struct timer_page *page, uint64_t position)
{
    struct timer_spot *spot = spot_at(page, position);

    if (spot == NULL)
        return;
    spot->is_held = true;
    spot_changed(page, spot);
}

void timer_page_set_dense(struct timer_page *page, uint64_t position)
{
    struct timer_spot *spot = spot_at(page, position);

    if (spot != NULL)
        spot->weight = TIMER_SPOT_DENSE;
}

void timer_page_set_back(struct timer_page *page, uint64_t time_ms)
{
    for (uint32_t i = page->begin; i < page->end; i++) {
        if (page->spots[i].due_ms != GONE && page->spots[i].due_ms > time_ms) {
            page->spots[i].due_ms = time_ms;
            page->spots[i].index = 0;
        }
    }
    for (uint32_t run = 0; run * RUN < page->end; run++)
        run_measure(page, run);
    page_measure(page);
}

const struct timer_spot *timer_page_first(const struct timer_page *page)
{
    for (uint32_t i = page->begin; i < page->end && page->rank != GONE; i++) {
        if (page->run_ranks[i / RUN] != page->rank)
            i |= RUN - 1;
        else if (rank_of(&page->spots[i]) == page->rank)
            return &page->spots[i];
    }
    return NULL;
}

uint64_t timer_page_due_ms(const struct timer_page *page)
{
    return page->spot_count == 0 || page->rank == GONE ? GONE : page->rank / TIMER_PAGE_COUNT;
}

uint64_t timer_page_due_number(const struct timer_page *page)
{
    return page->first + page->rank % TIMER_PAGE_COUNT;
}

uint64_t timer_page_far_ms(const struct timer_page *page)
{
    return u64_min(page->chain.end == 0 ? UINT64_MAX : page->chain.due_ms,
        page->walk.end == 0 ? UINT64_MAX : page->walk.due_ms);
}

const struct timer_spot *timer_page_find(const struct timer_page *page, uint64_t position)
{
    for (uint32_t i = spot_index(page, position); i < page->end; i++) {
        if (page->spots[i].due_ms != GONE)
            return &page->spots[i];
    }
    return NULL;
}

static const struct timer_spot *find_due(
    const struct timer_page *page, uint64_t position, uint64_t due_ms, bool with_dense)
{
    uint64_t rank_end = (u64_min(due_ms, RANK_MS_MAX) + 1) * TIMER_PAGE_COUNT;

    for (uint32_t i = spot_index(page, position); i < page->end; i++) {
        if (page->run_ranks[i / RUN] >= rank_end)
            i |= RUN - 1;
        else if (rank_of(&page->spots[i]) < rank_end &&
                 (with_dense || !timer_spot_is_dense(&page->spots[i])))
            return &page->spots[i];
    }
    return NULL;
}

const struct timer_spot *timer_page_sweep(
    const struct timer_page *page, uint64_t position, uint64_t due_ms)
{
    return find_due(page, position, due_ms, false);
}

const struct timer_spot *timer_page_find_due(
    const struct timer_page *page, uint64_t position, uint64_t due_ms)
{
    return find_due(page, position, due_ms, true);
}

static uint64_t chain_from(const struct timer_chain *chain, uint64_t position)
{
    return position < chain->end ? u64_max(position, chain->first) : UINT64_MAX;
}

uint64_t timer_page_far_from(const struct timer_page *page, uint64_t position)
{
    return u64_min(chain_from(&page->chain, position),
        u64_min(chain_from(&page->walk, position), chain_from(&page->unread, position)));
}

uint64_t timer_page_lowest(const struct timer_page *page)
{
    uint64_t lowest = page->spot_count == 0 ? UINT64_MAX : page->spots[page->begin].position;

    return u64_min(lowest, timer_page_far_from(page, 0));
}

/* ---- in a checkpoint ------------------------------------------------------------------------- */

uint64_t timer_page_memory(const struct timer_page *page)
{
    return sizeof(*page) + page->ended_bytes + page->spot_count * sizeof(page->spots[0]) +
           timer_origins_memory(&page->origins);
}

size_t timer_page_bytes(const struct timer_page *page)
{
    return HEAD_BYTES_MAX + page->ended_bytes + (size_t)page->spot_count * SPOT_BYTES_MAX +
           (page->origins.capacity == 0 ? 0 : 1 + (size_t)page->count * TIMER_ORIGINS_ENTRY_BYTES);
}

static void chain_encode(struct writer *out, const struct timer_chain *chain)
{
    writer_varint(out, chain->end);
    writer_varint(out, chain->first);
    writer_varint(out, chain->due_ms);
}

void timer_page_encode(struct writer *out, const struct timer_page *page)
{
    struct timer_spot last = { 0 };
    uint32_t ended_bytes = page->ended_bytes;

    while (ended_bytes > 0 && page->ended[ended_bytes - 1] == 0)
        ended_bytes--;
    writer_varint(out, page->first);
    writer_varint(out, page->count + (page->unread.end != 0 ? HAS_UNREAD : 0) +
                           (page->origins.capacity > 0 ? HAS_ORIGINS : 0));
    writer_varint(out, page->fired_ms);
    writer_varint(out, page->recalled_ms);
    chain_encode(out, &page->chain);
    chain_encode(out, &page->walk);
    if (page->unread.end != 0)
        chain_encode(out, &page->unread);
    writer_blob(out, bytes_make(page->ended, ended_bytes));
    writer_varint(out, page->spot_count);
    for (uint32_t i = page->begin; i < page->end; i++) {
        uint64_t step = page->spots[i].due_ms - last.due_ms;

        if (page->spots[i].due_ms == GONE)
            continue;
        writer_varint(out, page->spots[i].position - last.position);
        writer_varint(out, step << 1 ^ (0 - (step >> 63)));
        last = page->spots[i];
    }
    if (page->origins.capacity == 0)
        return;
    writer_u8(out, page->is_dormant);
    timer_origins_encode(out, &page->origins, page->count);
}

static enum status chain_decode(struct reader *in, struct timer_chain *chain)
{
    TRY(reader_varint(in, &chain->end));
    TRY(reader_varint(in, &chain->first));
    TRY(reader_varint(in, &chain->due_ms));
    bool is_valid =
        chain->end == 0 ? chain->first == 0 && chain->due_ms == 0 : chain->first < chain->end;
    return is_valid ? STATUS_OK : STATUS_INVALID;
}

static enum status ended_decode(struct reader *in, struct mem *mem, struct timer_page *page)
{
    struct bytes ended;

    TRY(reader_blob(in, (page->count + 7) / 8, &ended));
    page->waiting_count = page->count;
    if (ended.size_bytes == 0)
        return STATUS_OK;
    uint32_t last = (uint32_t)ended.size_bytes - 1;
    if (page->count - 8 * last < 8 && ended.base[last] >> (page->count - 8 * last) != 0)
        return STATUS_INVALID;
    page->ended_bytes = last + 1;
    page->ended = (uint8_t *)mem_alloc(mem, ended.size_bytes);
    memcpy(page->ended, ended.base, ended.size_bytes);
    for (uint32_t i = 0; i <= last; i++) {
        for (unsigned bits = ended.base[i]; bits != 0; bits &= bits - 1)
            page->waiting_count--;
    }
    return STATUS_OK;
}

static enum status origins_decode(struct reader *in, struct mem *mem, struct timer_page *page)
{
    uint8_t is_dormant;

    TRY(reader_u8(in, &is_dormant));
    if (is_dormant > 1)
        return STATUS_INVALID;
    page->is_dormant = is_dormant == 1;
    return timer_origins_decode(in, mem, page->count, &page->origins);
}

enum status timer_page_decode(struct reader *in, struct mem *mem, struct timer_page *page)
{
    struct timer_spot spot = { 0 };
    uint64_t count, step;

    TRY(reader_varint(in, &page->first));
    TRY(reader_varint(in, &count));
    bool has_origins = count >= HAS_ORIGINS;
    count -= has_origins ? HAS_ORIGINS : 0;
    bool has_unread = count >= HAS_UNREAD;
    count -= has_unread ? HAS_UNREAD : 0;
    if (count == 0 || count > TIMER_PAGE_COUNT || page->first > RECORD_TIMER_NUMBER_MAX)
        return STATUS_INVALID;
    page->count = (uint32_t)count;
    TRY(reader_varint(in, &page->fired_ms));
    TRY(reader_varint(in, &page->recalled_ms));
    TRY(chain_decode(in, &page->chain));
    TRY(chain_decode(in, &page->walk));
    if (has_unread)
        TRY(chain_decode(in, &page->unread));
    if (has_unread && page->unread.end == 0)
        return STATUS_INVALID;
    TRY(ended_decode(in, mem, page));
    TRY(reader_varint(in, &count));
    for (uint64_t i = 0; i < count; i++) {
        TRY(reader_varint(in, &step));
        if (i > 0 && step == 0)
            return STATUS_INVALID;
        spot.position += step;
        TRY(reader_varint(in, &step));
        spot.due_ms += step >> 1 ^ (0 - (step & 1));
        TRY(timer_page_add(page, mem, spot));
    }
    if (has_origins)
        TRY(origins_decode(in, mem, page));
    bool has_blocks = timer_page_lowest(page) != UINT64_MAX;
    return has_blocks == (page->waiting_count > 0) ? STATUS_OK : STATUS_INVALID;
}
