/* One version of a file's content: a table of pages, shared between the versions of one file and
 * copied when one of them writes. A page that is NULL or beyond the table is zeros, so a
 * zero-filled volume costs nothing. Bytes behind the end are zeros. */
#include "base/env_sim/env_sim_private.h"

#include "base/assert.h"

bool env_sim_pages_zero(const uint8_t *bytes, size_t size_bytes)
{
    return size_bytes == 0 || (bytes[0] == 0 && memcmp(bytes, bytes + 1, size_bytes - 1) == 0);
}

/* ---- pages ---------------------------------------------------------------------------------- */

struct sim_page *env_sim_pages_get(const struct sim_pages *pages, uint64_t index)
{
    return index < pages->capacity ? pages->at[index] : NULL;
}

static void page_unref(struct sim_disk *disk, struct sim_page *page)
{
    if (page != NULL && --page->refs == 0)
        mem_free(disk->mem, page);
}

void env_sim_pages_reserve(struct sim_disk *disk, struct sim_pages *pages, uint64_t count)
{
    if (count <= pages->capacity)
        return;
    uint64_t capacity = u64_max(count, (uint64_t)pages->capacity * 2);
    ASSERT(capacity <= UINT32_MAX);
    pages->at = (struct sim_page **)mem_realloc(
        disk->mem, pages->at, (size_t)capacity * sizeof(struct sim_page *));
    memset(pages->at + pages->capacity, 0,
        (size_t)(capacity - pages->capacity) * sizeof(struct sim_page *));
    pages->capacity = (uint32_t)capacity;
}

void env_sim_pages_set(
    struct sim_disk *disk, struct sim_pages *pages, uint64_t index, struct sim_page *page)
{
    if (env_sim_pages_get(pages, index) == page)
        return;
    env_sim_pages_reserve(disk, pages, index + 1);
    if (page != NULL)
        page->refs++;
    page_unref(disk, pages->at[index]);
    pages->at[index] = page;
}

/* A page that may be written: the only reference to it is this table's, or `refs` known ones. */
struct sim_page *env_sim_pages_own(
    struct sim_disk *disk, struct sim_pages *pages, uint64_t index, uint32_t refs)
{
    struct sim_page *old = env_sim_pages_get(pages, index);

    if (old != NULL && old->refs <= refs)
        return old;
    struct sim_page *page = (struct sim_page *)mem_try_alloc(disk->mem, sizeof(*page));
    ASSERT(page != NULL);
    page->refs = 0;
    if (old == NULL)
        memset(page->bytes, 0, SIM_PAGE_BYTES);
    else
        memcpy(page->bytes, old->bytes, SIM_PAGE_BYTES);
    env_sim_pages_set(disk, pages, index, page);
    return page;
}

/* `source` NULL: zeros. Does not touch the size. */
void env_sim_pages_write(struct sim_disk *disk, struct sim_pages *pages, uint64_t position,
    const uint8_t *source, uint64_t size_bytes)
{
    while (size_bytes > 0) {
        uint64_t index = position / SIM_PAGE_BYTES;
        uint32_t at = (uint32_t)(position % SIM_PAGE_BYTES);
        size_t part = (size_t)u64_min(size_bytes, SIM_PAGE_BYTES - at);
        bool zero = source == NULL ||
                    (env_sim_pages_get(pages, index) == NULL && env_sim_pages_zero(source, part));

        if (zero && (part == SIM_PAGE_BYTES || env_sim_pages_get(pages, index) == NULL))
            env_sim_pages_set(disk, pages, index, NULL);
        else if (zero)
            memset(env_sim_pages_own(disk, pages, index, 1)->bytes + at, 0, part);
        else
            memcpy(env_sim_pages_own(disk, pages, index, 1)->bytes + at, source, part);
        position += part;
        size_bytes -= part;
        source = source == NULL ? NULL : source + part;
    }
}

void env_sim_pages_read(
    const struct sim_pages *pages, uint64_t position, uint8_t *out, size_t size_bytes)
{
    while (size_bytes > 0) {
        const struct sim_page *page = env_sim_pages_get(pages, position / SIM_PAGE_BYTES);
        size_t at = (size_t)(position % SIM_PAGE_BYTES);
        size_t part = size_bytes < SIM_PAGE_BYTES - at ? size_bytes : SIM_PAGE_BYTES - at;

        if (page == NULL)
            memset(out, 0, part);
        else
            memcpy(out, page->bytes + at, part);
        position += part;
        out += part;
        size_bytes -= part;
    }
}

/* Whole sectors from one version to another. */
void env_sim_pages_copy_sectors(struct sim_disk *disk, struct sim_pages *to,
    const struct sim_pages *from, uint64_t position, uint64_t size_bytes)
{
    uint64_t end = u64_align_up(position + size_bytes, SIM_SECTOR_BYTES);

    for (position -= position % SIM_SECTOR_BYTES; position < end;) {
        uint64_t index = position / SIM_PAGE_BYTES;
        uint64_t part = u64_min(end - position, SIM_PAGE_BYTES - position % SIM_PAGE_BYTES);
        const struct sim_page *page = env_sim_pages_get(from, index);

        if (page != env_sim_pages_get(to, index))
            env_sim_pages_write(disk, to, position,
                page == NULL ? NULL : page->bytes + position % SIM_PAGE_BYTES, part);
        position += part;
    }
}

/* Nothing behind the end: a later extension reads zeros. */
void env_sim_pages_trim(struct sim_disk *disk, struct sim_pages *pages)
{
    uint64_t size_bytes = pages->size_bytes;
    uint64_t tail = size_bytes % SIM_PAGE_BYTES;
    const struct sim_page *page = env_sim_pages_get(pages, size_bytes / SIM_PAGE_BYTES);

    if (tail != 0 && page != NULL &&
        !env_sim_pages_zero(page->bytes + tail, (size_t)(SIM_PAGE_BYTES - tail)))
        env_sim_pages_write(disk, pages, size_bytes, NULL, SIM_PAGE_BYTES - tail);
    for (uint64_t i = (size_bytes + SIM_PAGE_BYTES - 1) / SIM_PAGE_BYTES; i < pages->capacity; i++)
        env_sim_pages_set(disk, pages, i, NULL);
}

void env_sim_pages_resize(struct sim_disk *disk, struct sim_pages *pages, uint64_t size_bytes)
{
    bool is_shorter = size_bytes < pages->size_bytes;

    pages->size_bytes = size_bytes;
    if (is_shorter)
        env_sim_pages_trim(disk, pages);
}

void env_sim_pages_share(struct sim_disk *disk, struct sim_pages *to, const struct sim_pages *from)
{
    uint64_t count = u64_max(to->capacity, from->capacity);

    for (uint64_t i = 0; i < count; i++)
        env_sim_pages_set(disk, to, i, env_sim_pages_get(from, i));
    to->size_bytes = from->size_bytes;
}

void env_sim_pages_release(struct sim_disk *disk, struct sim_pages *pages)
{
    for (uint32_t i = 0; i < pages->capacity; i++)
        page_unref(disk, pages->at[i]);
    mem_free(disk->mem, pages->at);
    *pages = (struct sim_pages){ 0 };
}
