/* See backup_manifest.h. */
#include "tools/backup/backup_manifest.h"

#include "base/checksum.h"
#include "base/text.h"

#define HEAD       "{\n  \"checksum\": \"%08x\","
#define HEAD_BYTES 27u

static struct json_value *part_json(const struct catalog *catalog, const struct catalog_part *part)
{
    struct json_value *object = json_make_object();
    uint64_t block_count = 0, bytes = 0, unconfirmed_count = 0;

    for (uint32_t i = 0; i < part->instance->shard_count; i++) {
        const struct catalog_shard *shard = &catalog->shards[part->first_shard + i];

        block_count += shard->end - shard->first;
        unconfirmed_count += shard->is_unconfirmed != 0;
    }
    for (uint32_t i = part->first_piece; i < part->end_piece; i++)
        bytes += catalog->pieces[i].bytes;
    json_put_bytes(object, "instance", part->instance->name);
    json_put_u64(object, "shards", part->instance->shard_count);
    json_put_u64(object, "replicas", part->instance->replicas);
    json_put_u64(object, "retentionMs", part->instance->retention_ms);
    json_put_u64(object, "topics", part->topic_count);
    json_put_u64(object, "groups", part->group_count);
    json_put_u64(object, "users", part->user_count);
    json_put_u64(object, "blocks", block_count);
    json_put_u64(object, "bytes", bytes);
    json_put_u64(object, "unconfirmedShards", unconfirmed_count);
    return object;
}

struct json_value *backup_manifest_json(const struct catalog *catalog)
{
    struct json_value *object = json_make_object(), *instances = json_make_array();
    char id[TEXT_UUID_BYTES], begun[TEXT_TIME_BYTES];

    text_hex(catalog->cluster.bytes, sizeof(catalog->cluster.bytes), false, id);
    text_time(catalog->head.begun_ms, begun);
    json_put_u64(object, "version", BACKUP_MANIFEST_VERSION);
    json_put_u64(object, "generation", catalog->head.generation);
    json_put_text(object, "clusterId", id);
    json_put_u64(object, "format", catalog->head.format);
    json_put_u64(object, "index", catalog->head.index);
    json_put_text(object, "taken", begun);
    json_put_bool(object, "withSecrets", catalog->secrets.size_bytes > 0);
    for (struct catalog_part part = { 0 }; catalog_next_part(catalog, &part);)
        json_append(instances, part_json(catalog, &part));
    json_put(object, "instances", instances);
    return object;
}

char *backup_manifest_encode(struct mem *mem, const struct catalog *catalog, uint32_t catalog_crc)
{
    struct json_value *object = backup_manifest_json(catalog);

    json_put_u64(object, "catalogChecksum", catalog_crc);
    char *page = json_print(mem, object, JSON_STYLE_PAGE);
    size_t size_bytes = HEAD_BYTES + strlen(page) + 2;
    char *text = (char *)mem_alloc(mem, size_bytes);
    uint32_t crc = crc32c(crc32c(0, page + 1, strlen(page + 1)), "\n", 1);
    (void)text_format(text, size_bytes, HEAD "%s\n", crc, page + 1);
    mem_free(mem, page);
    json_release(object);
    return text;
}

enum status backup_manifest_decode(struct bytes text, struct backup_manifest *out)
{
    char head[HEAD_BYTES + 1], error[JSON_ERROR_BYTES];
    struct json_value *object;

    if (text.size_bytes < HEAD_BYTES)
        return STATUS_CORRUPT;
    (void)text_format(
        head, sizeof(head), HEAD, crc32c(0, text.base + HEAD_BYTES, text.size_bytes - HEAD_BYTES));
    if (memcmp(head, text.base, HEAD_BYTES) != 0 || json_parse(text, &object, error) != STATUS_OK)
        return STATUS_CORRUPT;
    bool is_known = json_get_u64(object, "version", 0) == BACKUP_MANIFEST_VERSION;
    if (is_known)
        *out = (struct backup_manifest){ json_get_u64(object, "generation", 0),
            (uint32_t)json_get_u64(object, "catalogChecksum", 0) };
    json_release(object);
    return is_known ? STATUS_OK : STATUS_VERSION;
}
