/* See backup_bucket.h. */
#include "tools/backup/backup_bucket.h"

#include "base/assert.h"
#include "base/text.h"

#define POINTS_MAX 8u /* the newest ones that are tried */
#define NAMED_MAX  20u

struct listing {
    struct uuid cluster;
    bool has_cluster;
    struct {
        uint64_t index, size_bytes;
    } points[POINTS_MAX]; /* the newest first */
    uint32_t count;
};

/* ---- finding the manifests ------------------------------------------------------------------- */

static void on_any_object(void *context, const struct s3_object *object)
{
    struct listing *listing = (struct listing *)context;

    if (!listing->has_cluster)
        listing->has_cluster = text_parse_hex(bytes_make(object->key, strcspn(object->key, "/")),
                                   listing->cluster.bytes, sizeof(listing->cluster)) == STATUS_OK;
}

static void on_manifest_object(void *context, const struct s3_object *object)
{
    struct listing *listing = (struct listing *)context;
    uint64_t index = cold_layout_parse_point_key(listing->cluster, object->key);

    if (index == 0)
        return;
    memmove(listing->points + 1, listing->points, (POINTS_MAX - 1) * sizeof(listing->points[0]));
    listing->points[0].index = index;
    listing->points[0].size_bytes = u64_min(object->size_bytes, POINT_MANIFEST_BYTES_MAX);
    listing->count = listing->count + (listing->count < POINTS_MAX);
}

/* Without the owner marker, the keys of the other objects name the cluster. */
static int list_points(struct bucket_reader *reader, struct listing *out)
{
    uint8_t marker[COLD_MARKER_BYTES];
    size_t marker_bytes = sizeof(marker);
    char prefix[COLD_KEY_BYTES];

    ADMIN_TRY(bucket_reader_get(reader, COLD_MARKER_KEY, 0, marker, &marker_bytes));
    out->has_cluster = cold_layout_parse_marker(bytes_make(marker, marker_bytes), &out->cluster);
    if (!out->has_cluster)
        ADMIN_TRY(bucket_reader_list(reader, "", true, on_any_object, out));
    if (!out->has_cluster)
        return admin_fail(reader->admin, ADMIN_NOT_FOUND, reader->url,
            "use the URL that the old cluster's `bucket set` had, with its prefix",
            "there are no objects of a cluster at this URL");
    cold_layout_point_key(out->cluster, 0, prefix);
    ADMIN_TRY(bucket_reader_list(reader, prefix, false, on_manifest_object, out));
    if (out->count > 0)
        return ADMIN_DONE;
    return admin_fail(reader->admin, ADMIN_NOT_FOUND, reader->url,
        "a cluster stores them from format 22 on, once its first uploads have finished",
        "the bucket has no restore point");
}

/* ---- one point ------------------------------------------------------------------------------- */

static bool source_read(
    struct backup_source *source, uint32_t piece, uint64_t offset, uint8_t *out, size_t size_bytes)
{
    struct backup_bucket *bucket = CONTAINER_OF(source, struct backup_bucket, source);

    ASSERT(piece < bucket->manifest.catalog.piece_count);
    if (source->code == ADMIN_DONE)
        source->code = bucket_piece_read(&bucket->pieces[piece], offset, out, size_bytes);
    return source->code == ADMIN_DONE;
}

static void unload(struct backup_bucket *bucket)
{
    struct mem *mem = bucket->dir.admin->mem;

    for (uint32_t i = 0; bucket->pieces != NULL && i < bucket->manifest.catalog.piece_count; i++) {
        if (bucket->pieces[i].reader != NULL)
            bucket_piece_close(&bucket->pieces[i]);
    }
    mem_free(mem, bucket->pieces);
    mem_free(mem, bucket->source.is_expired);
    bucket->pieces = NULL;
    bucket->source.is_expired = NULL;
    bucket->lacking_count = 0;
    point_manifest_deinit(&bucket->manifest, mem);
}

static bool is_lacking(const struct backup_bucket *bucket, uint32_t at)
{
    const struct bucket_piece *piece = &bucket->pieces[at];

    /* An upload keeps the gaps whose loss an operator has accepted. */
    return !piece->is_whole && !bucket->source.is_expired[at] &&
           (piece->upload.id == 0 || piece->piece->lost_end <= piece->piece->lost_first);
}

static int open_shard(struct backup_bucket *bucket, const struct catalog_shard *shard,
    uint64_t retention_ms, uint32_t *at)
{
    const struct catalog *catalog = &bucket->manifest.catalog;
    uint64_t now_ms = env_wall_ms(bucket->dir.admin->env);

    for (uint64_t i = 0; i < shard->piece_count; i++, ++*at) {
        struct bucket_piece *piece = &bucket->pieces[*at];

        *piece = (struct bucket_piece){ .reader = &bucket->reader,
            .cluster = catalog->cluster,
            .piece = &catalog->pieces[*at],
            .upload = bucket->manifest.uploads[*at],
            .first = shard->first - u64_min(shard->first, catalog->pieces[*at].base),
            .is_last = i + 1 == shard->piece_count };
        ADMIN_TRY(bucket_piece_open(piece));
        uint64_t newest_ms =
            piece->upload.id != 0 ? piece->upload.last_time_ms : catalog->head.begun_ms;
        bool is_old = now_ms - u64_min(now_ms, newest_ms) > retention_ms;
        bucket->source.is_expired[*at] = !piece->is_whole && is_old;
        bucket->lacking_count += is_lacking(bucket, *at);
    }
    return ADMIN_DONE;
}

static int open_pieces(struct backup_bucket *bucket)
{
    const struct catalog *catalog = &bucket->manifest.catalog;
    struct admin *admin = bucket->dir.admin;
    size_t count = (size_t)catalog->piece_count + 1;
    uint32_t at = 0;

    ASSERT(bucket->pieces == NULL);
    bucket->pieces =
        (struct bucket_piece *)mem_alloc(admin->mem, count * sizeof(bucket->pieces[0]));
    bucket->source.is_expired = (bool *)mem_alloc(admin->mem, count);
    for (struct catalog_part part = { 0 }; catalog_next_part(catalog, &part);) {
        for (uint32_t i = 0; i < part.instance->shard_count; i++)
            ADMIN_TRY(open_shard(
                bucket, &catalog->shards[part.first_shard + i], part.instance->retention_ms, &at));
    }
    return ADMIN_DONE;
}

/* `*status` says whether the manifest can be used. */
static int load(struct backup_bucket *bucket, const struct listing *listing, uint32_t number,
    enum status *status)
{
    struct mem *mem = bucket->dir.admin->mem;
    size_t size_bytes = listing->points[number].size_bytes + 1;
    uint8_t *object = (uint8_t *)mem_realloc(mem, NULL, size_bytes);
    char key[COLD_KEY_BYTES];

    ASSERT(number < listing->count);
    unload(bucket);
    cold_layout_point_key(listing->cluster, listing->points[number].index, key);
    int code = bucket_reader_get(&bucket->reader, key, 0, object, &size_bytes);
    if (code == ADMIN_DONE)
        *status = point_manifest_decode(mem, bytes_make(object, size_bytes), &bucket->manifest);
    mem_free(mem, object);
    ADMIN_TRY(code);
    if (*status == STATUS_VERSION)
        return admin_fail(bucket->dir.admin, ADMIN_FAILED, bucket->dir.path,
            "use the tidectl of that version", "a later version of TideMQ wrote the restore point");
    if (*status == STATUS_OK && !uuid_equal(bucket->manifest.catalog.cluster, listing->cluster))
        *status = STATUS_CORRUPT;
    return *status == STATUS_OK ? open_pieces(bucket) : ADMIN_DONE;
}

static void name_lacking(const struct backup_bucket *bucket)
{
    char folder[COLD_KEY_BYTES];
    uint32_t count = 0;

    for (uint32_t i = 0; i < bucket->manifest.catalog.piece_count && count < NAMED_MAX; i++) {
        if (!is_lacking(bucket, i))
            continue;
        bucket_piece_folder(&bucket->pieces[i], folder);
        admin_note(bucket->dir.admin, "objects are missing or damaged under %s", folder);
        count++;
    }
}

/* ---- choosing the point ---------------------------------------------------------------------- */

static int choose(struct backup_bucket *bucket, const struct listing *listing, bool accepts_loss)
{
    bool is_damaged[POINTS_MAX] = { false };
    uint32_t number = 0, newest = POINTS_MAX;
    enum status status = STATUS_OK;
    char key[COLD_KEY_BYTES];

    ASSERT(listing->count > 0);
    ASSERT(listing->count <= POINTS_MAX);
    for (; number < listing->count; number++) {
        ADMIN_TRY(load(bucket, listing, number, &status));
        is_damaged[number] = status != STATUS_OK;
        if (status == STATUS_OK && (accepts_loss || bucket->lacking_count == 0))
            break;
        if (status == STATUS_OK && newest == POINTS_MAX)
            newest = number;
    }
    if (number == listing->count && newest < POINTS_MAX) {
        number = newest;
        ADMIN_TRY(load(bucket, listing, number, &status));
    }
    for (bucket->skipped_count = 0; bucket->skipped_count < number; bucket->skipped_count++) {
        cold_layout_point_key(listing->cluster, listing->points[bucket->skipped_count].index, key);
        admin_note(bucket->dir.admin, "warning: the manifest %s is skipped, because %s", key,
            is_damaged[bucket->skipped_count]
                ? "it is damaged or incomplete"
                : "some of its objects are missing. --accept-loss restores the rest of it");
    }
    if (status == STATUS_OK)
        return ADMIN_DONE;
    return admin_fail(bucket->dir.admin, ADMIN_CHECK_FAILED, bucket->dir.path,
        "put an older version of one back, if the bucket keeps versions",
        "all manifests are damaged");
}

int backup_bucket_open(struct backup_bucket *bucket, struct admin *admin,
    const struct bucket_settings *settings, bool accepts_loss)
{
    struct listing listing = { .count = 0 };

    *bucket =
        (struct backup_bucket){ .dir = { .admin = admin, .path = settings->url, .descriptor = -1 },
            .source.read = source_read };
    bucket_reader_open(&bucket->reader, admin, settings);
    ADMIN_TRY(list_points(&bucket->reader, &listing));
    ADMIN_TRY(choose(bucket, &listing, accepts_loss));
    name_lacking(bucket);
    bucket->dir.source = &bucket->source;
    bucket->dir.catalog = bucket->manifest.catalog;
    bucket->dir.encoded = (char *)bucket->manifest.content;
    bucket->dir.encoded_bytes = bucket->manifest.content_bytes;
    return ADMIN_DONE;
}

void backup_bucket_close(struct backup_bucket *bucket)
{
    unload(bucket);
    bucket_reader_close(&bucket->reader);
}
