/* See catalog.h. */
#include "net/proto/catalog.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "net/proto/growth.h"
#include "net/proto/ids_codec.h"

#define MAGIC         0x4b514d54u
#define HEAD_BYTES    256u /* magic to head, lengths and counts, the checksum */
#define ROW_BYTES_MIN 24u

static size_t rows_bytes(const struct catalog *catalog)
{
    uint8_t buffer[META_ROW_BYTES_MAX];
    size_t size_bytes = 0;

    for (uint32_t i = 0; i < catalog->row_count; i++) {
        struct writer out = writer_make(buffer, sizeof(buffer));

        meta_row_encode(&out, &catalog->rows[i]);
        size_bytes += out.used_bytes;
    }
    return size_bytes;
}

uint8_t *catalog_encode(struct mem *mem, const struct catalog *catalog, size_t *out_bytes)
{
    size_t size_bytes = rows_bytes(catalog);
    struct writer rows = writer_make(mem_alloc(mem, size_bytes + 1), size_bytes);

    for (uint32_t i = 0; i < catalog->row_count; i++)
        meta_row_encode(&rows, &catalog->rows[i]);
    uint8_t *encoded = catalog_encode_with(mem, catalog, writer_slice(&rows), out_bytes);
    mem_free(mem, rows.base);
    return encoded;
}

uint8_t *catalog_encode_with(
    struct mem *mem, const struct catalog *catalog, struct bytes rows, size_t *out_bytes)
{
    size_t shards_bytes = catalog->shard_count * sizeof(catalog->shards[0]);
    size_t pieces_bytes = catalog->piece_count * sizeof(catalog->pieces[0]);
    size_t size_bytes = HEAD_BYTES + catalog->prices.size_bytes + catalog->secrets.size_bytes +
                        rows.size_bytes + shards_bytes + pieces_bytes;
    struct writer out = writer_make(mem_alloc(mem, size_bytes), size_bytes);

    writer_u32_le(&out, MAGIC);
    writer_u32_le(&out, CATALOG_VERSION);
    writer_uuid(&out, catalog->cluster);
    writer_bytes(&out, BACKUP_BYTES(catalog->head));
    writer_blob(&out, catalog->prices);
    writer_blob(&out, catalog->secrets);
    writer_u32_le(&out, catalog->row_count);
    writer_bytes(&out, rows);
    writer_u32_le(&out, catalog->shard_count);
    writer_copy(&out, catalog->shards, shards_bytes);
    writer_u32_le(&out, catalog->piece_count);
    writer_copy(&out, catalog->pieces, pieces_bytes);
    writer_u32_le(&out, crc32c(0, out.base, out.used_bytes));
    ASSERT(!out.failed);
    *out_bytes = out.used_bytes;
    return out.base;
}

/* A count, and space for so many; they cannot be more than the bytes that are left. */
static MUST_USE enum status array_begin(struct mem *mem, struct reader *in, size_t wire_bytes,
    size_t item_bytes, uint32_t *count, void **out)
{
    TRY(reader_u32_le(in, count));
    if (*count > reader_left(in) / wire_bytes)
        return STATUS_CORRUPT;
    *out = mem_alloc(mem, (*count + (size_t)1) * item_bytes);
    return STATUS_OK;
}

static MUST_USE enum status body_decode(struct mem *mem, struct reader *in, struct catalog *out)
{
    void *array;

    TRY(reader_uuid(in, &out->cluster));
    TRY(BACKUP_TAKE(in, out->head));
    if (out->head.format > FORMAT_LAST)
        return STATUS_VERSION;
    TRY(reader_blob(in, META_PAYLOAD_BYTES_MAX - sizeof(struct restore_size), &out->prices));
    TRY(reader_blob(in, CATALOG_BYTES_MAX, &out->secrets));
    TRY(array_begin(mem, in, ROW_BYTES_MIN, sizeof(out->rows[0]), &out->row_count, &array));
    out->rows = (struct meta_row *)array;
    for (uint32_t i = 0; i < out->row_count; i++)
        TRY(meta_row_decode(in, &out->rows[i]));
    size_t item_bytes = sizeof(out->shards[0]);
    TRY(array_begin(mem, in, item_bytes, item_bytes, &out->shard_count, &array));
    out->shards = (struct catalog_shard *)array;
    TRY(reader_copy(in, array, out->shard_count * item_bytes));
    item_bytes = sizeof(out->pieces[0]);
    TRY(array_begin(mem, in, item_bytes, item_bytes, &out->piece_count, &array));
    out->pieces = (struct catalog_piece *)array;
    TRY(reader_copy(in, array, out->piece_count * item_bytes));
    return reader_left(in) == 0 ? STATUS_OK : STATUS_CORRUPT;
}

/* Reports have these as JSON, whose numbers are signed and whose texts have no NUL. */
static bool head_fits(const struct catalog_head *head)
{
    return u64_max(head->generation, u64_max(head->index, head->begun_ms)) <= RESTORE_NUMBER_MAX;
}

static bool instance_fits(const struct meta_instance *instance)
{
    return instance->shard_count > 0 && instance->shard_count <= SHARDS_PER_INSTANCE_MAX &&
           instance->replicas > 0 && instance->retention_ms <= INT64_MAX &&
           growth_check_shards(instance) == NULL && instance->name.size_bytes > 0 &&
           memchr(instance->name.base, 0, instance->name.size_bytes) == NULL;
}

/* Checks a topic, group or user against the instance before it, which may be NULL. */
static bool member_fits(const struct meta_row *row, const struct meta_instance *instance)
{
    if (row->table < META_TABLE_TOPIC || row->table > META_TABLE_USER || instance == NULL ||
        meta_row_instance(row).value != instance->id.value)
        return false;
    return row->table != META_TABLE_TOPIC ||
           (growth_check_topic(&row->topic) == NULL && row->topic.retention_ms <= INT64_MAX &&
               growth_check_layout(&row->topic, instance) == NULL);
}

static bool rows_fit(const struct catalog *catalog)
{
    const struct meta_instance *instance = NULL;
    uint64_t shard_count = 0;

    for (uint32_t i = 0; i < catalog->row_count; i++) {
        const struct meta_row *row = &catalog->rows[i];

        if (row->table == META_TABLE_INSTANCE) {
            if (row->instance.id.value <= (instance != NULL ? instance->id.value : 0) ||
                !instance_fits(&row->instance))
                return false;
            instance = &row->instance;
            shard_count += instance->shard_count;
        } else if (!member_fits(row, instance)) {
            return false;
        }
    }
    return shard_count == catalog->shard_count;
}

/* The pieces are the log from `first` to `end`, without a hole, and each adds something. */
static bool shard_fits(const struct catalog_shard *shard, const struct catalog_piece *pieces)
{
    uint64_t position = shard->first;

    for (uint64_t i = 0; i < shard->piece_count; i++) {
        const struct catalog_piece *piece = &pieces[i];

        if (piece->shard != shard->id || piece->seq > UINT32_MAX ||
            piece->end > RESTORE_NUMBER_MAX || piece->bytes > RESTORE_NUMBER_MAX ||
            piece->base > position || (i > 0 && piece->base != position) ||
            piece->base + piece->end <= position || piece->next > piece->end)
            return false;
        position = piece->base + piece->end;
    }
    return position == shard->end && u64_max(shard->first, position) <= RESTORE_NUMBER_MAX;
}

static bool logs_fit(const struct catalog *catalog)
{
    uint64_t used = 0, bytes = 0;

    for (uint32_t i = 0; i < catalog->piece_count; i++) {
        if (catalog->pieces[i].bytes > INT64_MAX - bytes)
            return false;
        bytes += catalog->pieces[i].bytes;
    }
    for (uint32_t i = 0; i < catalog->shard_count; i++) {
        const struct catalog_shard *shard = &catalog->shards[i];

        if (shard->piece_count > catalog->piece_count - used ||
            !shard_fits(shard, catalog->pieces + used))
            return false;
        used += shard->piece_count;
    }
    return used == catalog->piece_count;
}

enum status catalog_unwrap(
    struct bytes in, uint32_t magic, uint32_t version, struct reader *out_body)
{
    uint32_t found_magic, found_version, crc;

    if (in.size_bytes < sizeof(crc))
        return STATUS_CORRUPT;
    struct reader body = { bytes_make(in.base, in.size_bytes - sizeof(crc)) };
    memcpy(&crc, in.base + body.rest.size_bytes, sizeof(crc));
    if (crc != crc32c(0, in.base, body.rest.size_bytes) ||
        reader_u32_le(&body, &found_magic) != STATUS_OK || found_magic != magic ||
        reader_u32_le(&body, &found_version) != STATUS_OK)
        return STATUS_CORRUPT;
    if (found_version != version)
        return STATUS_VERSION;
    *out_body = body;
    return STATUS_OK;
}

enum status catalog_decode(struct mem *mem, struct bytes in, struct catalog *out)
{
    struct reader body;

    *out = (struct catalog){ 0 };
    TRY(catalog_unwrap(in, MAGIC, CATALOG_VERSION, &body));
    enum status status = body_decode(mem, &body, out);
    if (status == STATUS_OK && head_fits(&out->head) && rows_fit(out) && logs_fit(out))
        return STATUS_OK;
    catalog_deinit(out, mem);
    return status == STATUS_VERSION ? status : STATUS_CORRUPT;
}

void catalog_deinit(struct catalog *catalog, struct mem *mem)
{
    mem_free(mem, catalog->rows);
    mem_free(mem, catalog->shards);
    mem_free(mem, catalog->pieces);
    *catalog = (struct catalog){ 0 };
}

bool catalog_next_part(const struct catalog *catalog, struct catalog_part *part)
{
    uint32_t at = part->end_row;

    if (at == catalog->row_count)
        return false;
    *part = (struct catalog_part){ .instance = &catalog->rows[at].instance,
        .first_row = at + 1,
        .first_shard = at == 0 ? 0 : part->first_shard + part->instance->shard_count,
        .first_piece = part->end_piece,
        .end_piece = part->end_piece };
    for (at++; at < catalog->row_count && catalog->rows[at].table != META_TABLE_INSTANCE; at++) {
        part->topic_count += catalog->rows[at].table == META_TABLE_TOPIC;
        part->group_count += catalog->rows[at].table == META_TABLE_GROUP;
        part->user_count += catalog->rows[at].table == META_TABLE_USER;
    }
    part->end_row = at;
    for (uint32_t i = 0; i < part->instance->shard_count; i++)
        part->end_piece += (uint32_t)catalog->shards[part->first_shard + i].piece_count;
    return true;
}
