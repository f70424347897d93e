/* See cold_cache.h. A quarter of the memory is for downloads in flight, the rest for entries. When
 * those exceed it, the instance with the most bytes loses its least recently used entry. */
#include "storage/cold/cold_cache.h"

#include "storage/cold/cold_private.h"

#define DOWNLOADS_MAX 40u
#define KEPT_MS       20000u
#define FAILURE_MS    500u
#define STREAK_MIN    3u /* Fewer adjacent chunks may be chance. */
#define AHEAD_FACTOR  4u

#undef uthash_malloc
#undef uthash_free
#define uthash_malloc(size)        mem_alloc(cache->mem, size)
#define uthash_free(pointer, size) mem_free(cache->mem, pointer)

struct cold_cache {
    struct cold *cold;
    struct mem *mem;
    struct cold_entry *entries;
    struct cold_entry *ready;                  /* the least recently used one comes first */
    struct cold_entry *failed;                 /* the oldest comes first */
    struct fair_ledger ready_bytes, downloads; /* by instance */
    uint64_t loading_bytes;
    uint64_t ahead_bytes; /* of entries that no reader has wanted yet */
};

struct download {
    struct cold_cache *cache;
    struct s3_call call;
    struct upload upload;
    struct upload_name name;
    struct instance_id instance;
    struct cold_entry *entries[COLD_CACHE_RUN_MAX];
    uint32_t count;
};

static uint64_t quarter_bytes(const struct cold_cache *cache)
{
    return cache->cold->config->bucket_cache_bytes / 4;
}

static struct cold_entry *find(
    struct cold_cache *cache, const struct segment *segment, uint32_t number)
{
    const uint64_t words[] = { segment->cold.upload.id, number };
    uint8_t key[sizeof(words)];
    struct cold_entry *entry;

    memcpy(key, words, sizeof(key));
    HASH_FIND(hh, cache->entries, key, sizeof(key), entry);
    return entry;
}

static void evict(struct cold_cache *cache, struct cold_entry **list, struct cold_entry *entry)
{
    ASSERT(cache->entries != NULL);
    if (entry->state == COLD_ENTRY_READY)
        fair_ledger_remove(
            &cache->ready_bytes, cache->mem, entry->instance.value, entry->chunk.size_bytes);
    cache->ahead_bytes -= entry->streak == 0 ? entry->chunk.size_bytes : 0;
    DL_DELETE(*list, entry);
    HASH_DELETE(hh, cache->entries, entry);
    mem_free(cache->mem, entry->bytes);
    mem_free(cache->mem, entry);
}

void cold_cache_expire(struct cold_cache *cache)
{
    uint64_t now_ms = env_now_ms(cache->cold->env);

    while (cache->failed != NULL && now_ms > cache->failed->used_ms + FAILURE_MS)
        evict(cache, &cache->failed, cache->failed);
    while (cache->ready != NULL && now_ms > cache->ready->used_ms + KEPT_MS)
        evict(cache, &cache->ready, cache->ready);
    while (cache->ready_bytes.total > 3 * quarter_bytes(cache)) {
        const struct fair_account *largest = fair_ledger_largest(&cache->ready_bytes);
        struct cold_entry *entry;

        ASSERT(largest != NULL);
        DL_SEARCH_SCALAR(cache->ready, entry, instance.value, largest->tenant);
        ASSERT(entry != NULL);
        evict(cache, &cache->ready, entry);
    }
}

bool cold_cache_is_loading_for(const struct cold_cache *cache, struct shard_id shard)
{
    struct instance_id instance = segment_store_shards_instance(cache->cold->store, shard);

    return fair_ledger_use(&cache->downloads, instance.value, DOWNLOADS_MAX).own > 0;
}

struct cold_entry *cold_cache_use(
    struct cold_cache *cache, const struct segment *segment, uint32_t number)
{
    struct cold_entry *entry = find(cache, segment, number);

    if (entry != NULL && entry->streak == 0) {
        const struct cold_entry *before = number == 0 ? NULL : find(cache, segment, number - 1);

        entry->streak = 1 + (before == NULL ? 0 : before->streak);
        cache->ahead_bytes -= entry->chunk.size_bytes;
    }
    if (entry != NULL && entry->state == COLD_ENTRY_READY) {
        entry->used_ms = env_now_ms(cache->cold->env);
        DL_DELETE(cache->ready, entry);
        DL_APPEND(cache->ready, entry);
    }
    return entry;
}

/* ---- downloads ------------------------------------------------------------------------------- */

static void settle(struct download *download, struct cold_entry *entry)
{
    struct cold_cache *cache = download->cache;
    const struct s3_call *call = &download->call;
    uint64_t position = entry->chunk.position - call->position;

    entry->used_ms = env_now_ms(cache->cold->env);
    if (call->status != STATUS_OK ||
        !(entry->key[1] == COLD_CACHE_INDEX
                ? cold_layout_is_index(&download->upload, call->data)
                : cold_layout_has_chunk(&entry->chunk, call->data, position))) {
        bool has_answered = call->status == STATUS_OK || call->status == STATUS_NOT_FOUND ||
                            call->outcome.fault == BUCKET_FAULT_NO_BUCKET;

        entry->state = has_answered ? COLD_ENTRY_BAD : COLD_ENTRY_FAILED;
        DL_APPEND(cache->failed, entry);
        return;
    }
    entry->state = COLD_ENTRY_READY;
    entry->bytes = (uint8_t *)mem_realloc(cache->mem, NULL, entry->chunk.size_bytes);
    memcpy(entry->bytes, call->data.base + position, entry->chunk.size_bytes);
    fair_ledger_add(
        &cache->ready_bytes, cache->mem, entry->instance.value, entry->chunk.size_bytes);
    DL_APPEND(cache->ready, entry);
}

static void on_download(struct s3_call *call)
{
    struct download *download = CONTAINER_OF(call, struct download, call);
    struct cold_cache *cache = download->cache;
    bool is_open = cold_link_note(cache->cold, call);

    if (is_open && call->status == STATUS_UNAVAILABLE &&
        call->outcome.fault != BUCKET_FAULT_THROTTLED)
        cold_audit_after_failure(cache->cold, &download->name);
    for (uint32_t i = 0; i < download->count; i++)
        settle(download, download->entries[i]);
    cache->loading_bytes -= call->size_bytes;
    fair_ledger_remove(&cache->downloads, cache->mem, download->instance.value, 1);
    mem_free(cache->mem, download);
    if (is_open) {
        cold_read_resume(cache->cold);
        cold_cache_expire(cache);
    }
}

/* Downloads adjacent chunks of one object, the first of which has that number. */
static void download_start(struct cold_cache *cache, const struct segment *segment,
    const struct cold_chunk *chunks, uint32_t number, uint32_t count)
{
    ASSERT(count <= COLD_CACHE_RUN_MAX);
    if (cache->downloads.total == DOWNLOADS_MAX || cache->loading_bytes >= quarter_bytes(cache))
        return;
    struct download *download = (struct download *)mem_alloc(cache->mem, sizeof(*download));
    download->cache = cache;
    download->instance = segment_store_shards_instance(cache->cold->store, segment->id.shard);
    download->upload = segment->cold.upload;
    download->name = cold_name(segment, &download->upload);
    /* A read of a damaged upload fails fast, so that its reader can skip what was given up. */
    download->call = (struct s3_call){ .method = S3_GET,
        .position = chunks[0].position,
        .attempts_max = segment->cold.damaged_end != 0 ? 3 : 0 };
    while (download->count < count && download->call.size_bytes < quarter_bytes(cache) / 4) {
        struct cold_entry *entry = (struct cold_entry *)mem_alloc(cache->mem, sizeof(*entry));

        entry->chunk = chunks[download->count];
        entry->instance = download->instance;
        entry->key[0] = download->upload.id;
        entry->key[1] = number + download->count;
        HASH_ADD(hh, cache->entries, key, sizeof(entry->key), entry);
        download->call.size_bytes += entry->chunk.size_bytes;
        download->entries[download->count++] = entry;
    }
    cache->ahead_bytes += download->call.size_bytes;
    cache->loading_bytes += download->call.size_bytes;
    fair_ledger_add(&cache->downloads, cache->mem, download->instance.value, 1);
    cold_layout_key(cache->cold->cluster,
        (struct cold_key){
            download->name, number == COLD_CACHE_INDEX ? COLD_INDEX : COLD_DATA, chunks[0].object },
        download->call.key);
    cold_link_submit(cache->cold, &download->call, on_download);
}

void cold_cache_load_index(struct cold_cache *cache, const struct segment *segment)
{
    const struct cold_chunk whole = { .size_bytes = segment->cold.upload.index_bytes };

    if (find(cache, segment, COLD_CACHE_INDEX) == NULL)
        download_start(cache, segment, &whole, COLD_CACHE_INDEX, 1);
}

void cold_cache_load(struct cold_cache *cache, const struct segment *segment,
    struct cold_index index, uint32_t first, uint32_t end)
{
    ASSERT(end <= index.count);
    while (first < end) {
        uint32_t count = 0;

        while (first + count < end && count < COLD_CACHE_RUN_MAX &&
               index.chunks[first + count].object == index.chunks[first].object &&
               find(cache, segment, first + count) == NULL)
            count++;
        if (count > 0)
            download_start(cache, segment, &index.chunks[first], first, count);
        first += u32_max(count, 1);
    }
}

void cold_cache_load_ahead(struct cold_cache *cache, const struct segment *segment,
    struct cold_index index, uint32_t number)
{
    const struct cold_entry *entry = find(cache, segment, number);

    if (entry == NULL || entry->streak < STREAK_MIN ||
        cache->ahead_bytes > 3 * quarter_bytes(cache) / 2)
        return;
    uint64_t count = u64_min((uint64_t)entry->streak * AHEAD_FACTOR, COLD_CACHE_RUN_MAX);
    for (uint32_t next = number + 1; next < index.count && next <= number + 2 * count; next++) {
        if (find(cache, segment, next) == NULL) {
            cold_cache_load(
                cache, segment, index, next, (uint32_t)u64_min(next + count, index.count));
            return;
        }
    }
}

/* ---- life ------------------------------------------------------------------------------------ */

struct cold_cache *cold_cache_create(struct cold *cold)
{
    struct cold_cache *cache = (struct cold_cache *)mem_alloc(cold->env->mem, sizeof(*cache));

    cache->cold = cold;
    cache->mem = cold->env->mem;
    return cache;
}

void cold_cache_destroy(struct cold_cache *cache)
{
    ASSERT(cache->downloads.total == 0);
    while (cache->failed != NULL)
        evict(cache, &cache->failed, cache->failed);
    while (cache->ready != NULL)
        evict(cache, &cache->ready, cache->ready);
    ASSERT(cache->ahead_bytes == 0);
    mem_free(cache->mem, cache);
}
