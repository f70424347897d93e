/* See point_build.h. It runs in one turn of the loop, so all rows are of one index. */
#include "meta/points/point_build.h"

#include <stdlib.h>

#include "base/assert.h"
#include "meta/billing/core/ledger.h"
#include "meta/security/secret_list.h"
#include "meta/state/store/store_instance.h"

struct buffer {
    uint8_t *base;
    size_t used_bytes, capacity_bytes;
};

struct parts {
    struct point_build *build;
    struct catalog catalog;
    struct buffer instances, rows, shards, pieces, uploads, prices, secrets;
};

/* It moves its bytes itself, so that no freed memory keeps a secret. */
static void add(const struct parts *parts, struct buffer *buffer, struct bytes bytes)
{
    struct mem *mem = parts->build->env->mem;

    if (bytes.size_bytes == 0)
        return;
    if (buffer->used_bytes + bytes.size_bytes > buffer->capacity_bytes) {
        uint8_t *old = buffer->base;

        buffer->capacity_bytes = 2 * (buffer->used_bytes + bytes.size_bytes);
        buffer->base = (uint8_t *)mem_realloc(mem, NULL, buffer->capacity_bytes);
        if (old != NULL) {
            memcpy(buffer->base, old, buffer->used_bytes);
            explicit_bzero(old, buffer->used_bytes);
        }
        mem_free(mem, old);
    }
    memcpy(buffer->base + buffer->used_bytes, bytes.base, bytes.size_bytes);
    buffer->used_bytes += bytes.size_bytes;
}

static struct bytes bytes_of(const struct buffer *buffer)
{
    return bytes_make(buffer->base, buffer->used_bytes);
}

static bool row_visit(void *context, const struct meta_row *row)
{
    struct parts *parts = (struct parts *)context;
    uint8_t bytes[META_ROW_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct meta_row hidden = *row;

    meta_row_hide_secrets(&hidden);
    meta_row_encode(&out, &hidden);
    ASSERT(!out.failed);
    add(parts, &parts->rows, writer_slice(&out));
    parts->catalog.row_count++;
    return true;
}

static int log_compare(const void *id, const void *log)
{
    uint64_t a = *(const uint64_t *)id, b = ((const struct point_log *)log)->shard.id;

    return (a > b) - (a < b);
}

/* A shard that is newer than the point has an empty log. */
static bool shard_visit(void *context, const struct meta_row *row)
{
    struct parts *parts = (struct parts *)context;
    const struct point_log empty = { .shard.id = row->shard.id.value };
    const struct point_log *log = (const struct point_log *)bsearch(&row->shard.id.value,
        parts->build->logs, parts->build->log_count, sizeof(*log), log_compare);

    log = log != NULL ? log : &empty;
    ASSERT(log == &empty || log->is_done);
    add(parts, &parts->shards, BACKUP_BYTES(log->shard));
    add(parts, &parts->pieces,
        bytes_make(log->pieces, log->shard.piece_count * sizeof(log->pieces[0])));
    add(parts, &parts->uploads,
        bytes_make(log->uploads, log->shard.piece_count * sizeof(log->uploads[0])));
    parts->catalog.shard_count++;
    parts->catalog.piece_count += (uint32_t)log->shard.piece_count;
    return true;
}

static bool instance_visit(void *context, const struct meta_row *row)
{
    struct parts *parts = (struct parts *)context;

    add(parts, &parts->instances, BACKUP_BYTES(row->instance.id));
    return true;
}

static MUST_USE enum status add_instances(struct parts *parts)
{
    static const enum meta_table tables[] = { META_TABLE_TOPIC, META_TABLE_GROUP, META_TABLE_USER };
    struct store *store = parts->build->store;
    struct instance_id id;
    struct meta_row row;

    TRY(store_all(store, META_TABLE_INSTANCE, instance_visit, parts));
    for (struct reader in = { bytes_of(&parts->instances) }; BACKUP_TAKE(&in, id) == STATUS_OK;) {
        TRY(store_get(store, store_scratch(store), META_TABLE_INSTANCE, id.value, 0, &row));
        (void)row_visit(parts, &row);
        TRY(store_instance_all(store, META_TABLE_SHARD, id, shard_visit, parts));
        for (size_t i = 0; i < ARRAY_COUNT(tables); i++)
            TRY(store_instance_all(store, tables[i], id, row_visit, parts));
    }
    return STATUS_OK;
}

/* The table for the next hour comes last. */
static bool prices_visit(void *context, UNUSED uint64_t key, struct bytes row)
{
    struct parts *parts = (struct parts *)context;

    parts->prices.used_bytes = 0;
    add(parts, &parts->prices, row);
    return true;
}

static MUST_USE enum status read_metadata(struct parts *parts)
{
    const struct bill_keys prices = { LEDGER_PRICES, LEDGER_PRICES_NOW, LEDGER_PRICES_NEXT + 1 };
    struct catalog_head *head = &parts->catalog.head;
    struct point_build *build = parts->build;
    struct meta_row row;

    TRY(store_get(build->store, store_scratch(build->store), META_TABLE_CLUSTER, 1, 0, &row));
    parts->catalog.cluster = row.cluster.uuid;
    build->point.has_secrets = row.cluster.has_point_key;
    *head = (struct catalog_head){ .generation = 1,
        .format = row.cluster.format,
        .index = store_applied_index(build->store),
        .begun_ms = build->point.time_ms };
    TRY(store_count_get(build->store, BYTES_LITERAL("topic"), &head->counters.topic_max));
    TRY(store_count_get(build->store, BYTES_LITERAL("group"), &head->counters.group_max));
    TRY(store_item_each(build->store, &prices, prices_visit, parts));
    return add_instances(parts);
}

static MUST_USE enum status seal_secrets(struct parts *parts)
{
    const size_t page_bytes = SECRET_LIST_PAGE_BYTES + META_ROW_BYTES_MAX;
    struct point_build *build = parts->build;
    struct seal_salted key;
    struct secret_list list = {
        .keeper = build->keeper, .store = build->store, .ask.with_secrets = BACKUP_ALL_SECRETS
    };
    uint8_t *page = (uint8_t *)mem_alloc(build->env->mem, page_bytes);
    enum status status = seal_keeper_point_key(build->keeper, &key);

    for (bool has_more = true; status == STATUS_OK && has_more;) {
        list.out = writer_make(page, page_bytes);
        status = secret_list_page(&list);
        add(parts, &parts->secrets, writer_slice(&list.out));
        has_more = list.out.used_bytes >= SECRET_LIST_PAGE_BYTES;
    }
    if (status == STATUS_OK)
        parts->catalog.secrets =
            seal_backup_wrap(build->env, &key, parts->catalog.cluster, bytes_of(&parts->secrets));
    if (parts->secrets.base != NULL)
        explicit_bzero(parts->secrets.base, parts->secrets.used_bytes);
    explicit_bzero(&key, sizeof(key));
    explicit_bzero(page, page_bytes);
    mem_free(build->env->mem, page);
    return status;
}

static const char *encode(struct parts *parts)
{
    struct point_build *build = parts->build;
    struct mem *mem = build->env->mem;
    struct point_manifest again;
    size_t size_bytes;

    if (read_metadata(parts) != STATUS_OK)
        return "the metadata cannot be read";
    if (build->point.has_secrets && seal_secrets(parts) != STATUS_OK)
        return "the leader cannot open the secrets or their key: repeat `tidectl bucket set` with "
               "--passphrase-file";
    ASSERT(parts->shards.used_bytes == parts->catalog.shard_count * sizeof(struct catalog_shard));
    ASSERT(parts->pieces.used_bytes == parts->catalog.piece_count * sizeof(struct catalog_piece));
    parts->catalog.prices = bytes_of(&parts->prices);
    parts->catalog.shards = (struct catalog_shard *)(void *)parts->shards.base;
    parts->catalog.pieces = (struct catalog_piece *)(void *)parts->pieces.base;
    uint8_t *catalog =
        catalog_encode_with(mem, &parts->catalog, bytes_of(&parts->rows), &size_bytes);
    build->manifest =
        point_manifest_encode(mem, bytes_make(catalog, size_bytes), bytes_of(&parts->uploads));
    mem_free(mem, catalog);
    if (build->manifest.size_bytes == 0)
        return "the manifest is too large";
    /* A manifest that no restore accepts must not replace the ones before it. */
    if (point_manifest_decode(mem, build->manifest, &again) != STATUS_OK) {
        mem_free(mem, (void *)(uintptr_t)build->manifest.base);
        build->manifest = BYTES_NONE;
        return "the metadata is inconsistent";
    }
    point_manifest_deinit(&again, mem);
    return NULL;
}

const char *point_build(struct point_build *build)
{
    struct parts parts = { .build = build };

    for (uint32_t i = 1; i < build->log_count; i++)
        ASSERT(build->logs[i - 1].shard.id < build->logs[i].shard.id);
    const char *problem = encode(&parts);
    const void *const owned[] = { parts.instances.base, parts.rows.base, parts.shards.base,
        parts.pieces.base, parts.uploads.base, parts.prices.base, parts.secrets.base,
        parts.catalog.secrets.base };

    for (size_t i = 0; i < ARRAY_COUNT(owned); i++)
        mem_free(build->env->mem, (void *)(uintptr_t)owned[i]);
    return problem;
}
