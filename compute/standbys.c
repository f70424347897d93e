/* See standbys.h. An entry waits (in `waiting`), reads, or has read. */
#define uthash_malloc(size)    mem_alloc(standbys->options.env->mem, size)
#define uthash_free(ptr, size) mem_free(standbys->options.env->mem, ptr)

#include "compute/standbys.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/list.h"

struct entry {
    uint64_t id;
    struct standbys *standbys; /* borrowed */
    struct standby *standby;   /* NULL: it waits */
    bool is_reading;
    struct env_timer expiry;
    struct entry *prev, *next;
    UT_hash_handle hh;
};

struct standbys {
    struct standbys_options options;
    struct entry *entries;
    struct entry *waiting;
    uint32_t reading_count, closing_count;
    struct env_timer timer;
    void (*done)(void *context); /* NULL: it is not stopping */
    void *context;
};

struct standbys *standbys_create(const struct standbys_options *options)
{
    struct standbys *standbys = (struct standbys *)mem_alloc(options->env->mem, sizeof(*standbys));

    standbys->options = *options;
    return standbys;
}

void standbys_destroy(struct standbys *standbys)
{
    ASSERT(standbys->entries == NULL);
    ASSERT(standbys->closing_count == 0);
    mem_free(standbys->options.env->mem, standbys);
}

static void standbys_on_timer(struct env_timer *timer);

/* Not at once: the rows of a batch are all counted before the cache is shared among them. */
static void step_soon(struct standbys *standbys)
{
    env_timer_after_ms(standbys->options.env, &standbys->timer, 0, standbys_on_timer);
}

static void entry_on_read(void *context)
{
    struct entry *entry = (struct entry *)context;

    entry->standbys->reading_count -= entry->is_reading;
    entry->is_reading = false;
    step_soon(entry->standbys);
}

static void entry_start(struct entry *entry)
{
    struct standbys *standbys = entry->standbys;
    const struct standbys_options *options = &standbys->options;
    uint64_t count =
        (uint64_t)HASH_COUNT(standbys->entries) + options->owned_count(options->context);
    const struct standby_options standby = { .env = options->env,
        .id = { entry->id },
        .owner = { options->self->uuid, options->self->incarnation },
        .meta = options->meta,
        .link = options->link,
        .cache_bytes_max = u64_min(
            options->config->cache_bytes, options->config->node_cache_bytes / u64_max(count, 1)),
        .on_read = entry_on_read,
        .context = entry };

    DL_DELETE(standbys->waiting, entry);
    entry->is_reading = true;
    standbys->reading_count++;
    entry->standby = standby_create(&standby);
}

static void standbys_on_timer(struct env_timer *timer)
{
    struct standbys *standbys = CONTAINER_OF(timer, struct standbys, timer);

    while (standbys->waiting != NULL && standbys->reading_count < STANDBYS_READING_MAX)
        entry_start(standbys->waiting);
    if (standbys->done != NULL && standbys->closing_count == 0)
        standbys->done(standbys->context);
}

static void standbys_on_closed(void *context)
{
    struct standbys *standbys = (struct standbys *)context;

    standbys->closing_count--;
    step_soon(standbys);
}

static void entry_drop(struct entry *entry)
{
    struct standbys *standbys = entry->standbys;

    env_timer_stop(standbys->options.env, &entry->expiry);
    HASH_DELETE(hh, standbys->entries, entry);
    standbys->reading_count -= entry->is_reading;
    if (entry->standby == NULL) {
        DL_DELETE(standbys->waiting, entry);
    } else {
        standbys->closing_count++;
        standby_close(entry->standby, standbys_on_closed, standbys);
    }
    mem_free(standbys->options.env->mem, entry);
}

static void entry_on_expiry(struct env_timer *timer)
{
    entry_drop(CONTAINER_OF(timer, struct entry, expiry));
}

static struct entry *entry_find(struct standbys *standbys, struct shard_id id)
{
    struct entry *entry;

    HASH_FIND(hh, standbys->entries, &id.value, sizeof(id.value), entry);
    return entry;
}

void standbys_on_shard(struct standbys *standbys, const struct meta_shard *row)
{
    const struct standbys_options *options = &standbys->options;
    struct entry *entry = entry_find(standbys, row->id);
    bool is_standby = uuid_equal(row->standby, options->self->uuid);

    ASSERT(standbys->done == NULL);
    /* One that has not begun when the shard is desired here comes too late. */
    if (entry != NULL && !is_standby &&
        (entry->standby == NULL || !uuid_equal(row->desired, options->self->uuid)))
        entry_drop(entry);
    if (entry != NULL || !is_standby)
        return;
    entry = (struct entry *)mem_alloc(options->env->mem, sizeof(*entry));
    entry->id = row->id.value;
    entry->standbys = standbys;
    HASH_ADD(hh, standbys->entries, id, sizeof(entry->id), entry);
    DL_APPEND(standbys->waiting, entry);
    env_timer_after_ms(options->env, &entry->expiry, STANDBYS_KEPT_MS, entry_on_expiry);
    step_soon(standbys);
}

struct standby *standbys_find(struct standbys *standbys, struct shard_id id)
{
    const struct entry *entry = entry_find(standbys, id);

    return entry == NULL ? NULL : entry->standby;
}

void standbys_drop(struct standbys *standbys, struct shard_id id)
{
    struct entry *entry = entry_find(standbys, id);

    if (entry != NULL)
        entry_drop(entry);
}

void standbys_stop(struct standbys *standbys, void (*done)(void *context), void *context)
{
    struct entry *entry, *next;

    standbys->done = done;
    standbys->context = context;
    HASH_ITER(hh, standbys->entries, entry, next)
    {
        entry_drop(entry);
    }
    step_soon(standbys);
}
