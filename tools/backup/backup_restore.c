/* See backup_restore.h. */
#include "tools/backup/backup_restore.h"

#include <inttypes.h>

#include "base/assert.h"
#include "base/checksum.h"
#include "net/proto/storage_rpc.h"
#include "tools/backup/backup_cut.h"
#include "tools/backup/backup_uploads.h"
#include "tools/backup/core/recode.h"

#define AGAIN_MS     100u
#define APPEND_MS    30000u
#define BATCH_BLOCKS 4096u
#define BATCH_BYTES  ((size_t)APPEND_BYTES_MAX)
#define BUFFER_BYTES (2 * BATCH_BYTES + STORAGE_APPEND_PART_BYTES + 2) /* blocks, then a request */
#define GOES_ON      "run the command again to resume"

static_assert((2u << 20) + BLOCK_BYTES_MAX <= BATCH_BYTES, "a step and one more block");

/* ---- commands -------------------------------------------------------------------------------- */

/* All may be repeated, also after an unknown outcome. */
static void ask(
    struct admin_meta *meta, const struct meta_command *command, struct admin_answer *out)
{
    uint64_t deadline_ns = admin_deadline_ns(meta->admin);

    do
        admin_meta_command(meta, command, deadline_ns, out);
    while (out->status == STATUS_AGAIN && admin_pause(meta->admin, AGAIN_MS, deadline_ns));
}

static int refused(struct admin *admin, const struct admin_answer *answer)
{
    if (answer->status == STATUS_OK)
        return ADMIN_DONE;
    if (answer->status == STATUS_IN_USE)
        return admin_fail(admin, ADMIN_CONFLICT, "restore",
            "restore into a new cluster; or, if no instance in `tidectl instance list` is needed, "
            "delete them all with `tidectl instance delete`",
            "%s", answer->text);
    return admin_fail(admin, admin_code_of(answer->status), "restore",
        status_class(answer->status) == STATUS_CLASS_FINAL ? NULL : GOES_ON, "%s",
        answer->text[0] != 0 ? answer->text : status_text(answer->status));
}

static int submit(struct backup_restore *restore, struct meta_command command)
{
    struct admin_answer answer;

    command.epoch = restore->id;
    ask(restore->meta, &command, &answer);
    return refused(restore->dir->admin, &answer);
}

int backup_restore_check(struct admin_meta *meta, const struct catalog *catalog)
{
    const struct meta_row *cluster = admin_view_next(&meta->view, META_TABLE_CLUSTER, NULL);
    const struct restore_size size = { .is_dry = 1 };
    const struct meta_command command = { .type = META_RESTORE_BEGIN,
        .payload = BACKUP_BYTES(size) };
    struct admin_answer answer;

    if (cluster != NULL && cluster->cluster.format < catalog->head.format)
        return admin_fail(meta->admin, ADMIN_CONFLICT, "restore",
            "upgrade the cluster's nodes, then run `tidectl cluster upgrade finalize`",
            "the backup has format %" PRIu64 ", and this cluster has format %u",
            catalog->head.format, cluster->cluster.format);
    ask(meta, &command, &answer);
    return answer.status == STATUS_CONFLICT ? ADMIN_DONE
                                            : refused(meta->admin, &answer); /* it may be ours */
}

/* Of all that a later run cannot change: the segments, and the instances' keys. */
static uint64_t id_of(const struct backup_restore *restore)
{
    uint64_t id = checksum_xxh3_seeded(
        bytes_make(restore->dir->encoded, restore->dir->encoded_bytes), restore->replicas);

    for (uint32_t i = 0; i < restore->survey->run_count; i++) {
        const struct backup_run *run = &restore->survey->runs[i];
        const uint64_t words[] = { run->position, run->count, run->is_missing };

        id = checksum_xxh3_seeded(BACKUP_BYTES(words), id);
    }
    for (struct catalog_part part = { 0 }; catalog_next_part(&restore->dir->catalog, &part);) {
        if (backup_restore_instance(restore, part.instance).receipt_keys[1].id != 0)
            id = checksum_xxh3_seeded(BACKUP_BYTES(part.instance->id), id);
    }
    return id | 1;
}

int backup_restore_begin(struct backup_restore *restore)
{
    const struct catalog *catalog = &restore->dir->catalog;
    struct restore_size size = { .shard_count = catalog->shard_count,
        .counters = catalog->head.counters,
        .is_dry = restore->meta->admin->is_dry_run };
    uint8_t payload[META_PAYLOAD_BYTES_MAX];
    struct writer out = writer_make(payload, sizeof(payload));
    struct admin_answer answer;

    for (struct catalog_part part = { 0 }; catalog_next_part(catalog, &part);)
        size.instance_count++;
    writer_bytes(&out, BACKUP_BYTES(size));
    writer_bytes(&out, catalog->prices);
    ASSERT(!out.failed); /* catalog_decode() has a limit on the prices */
    restore->id = id_of(restore);
    const struct meta_command command = {
        .type = META_RESTORE_BEGIN, .epoch = restore->id, .payload = writer_slice(&out)
    };
    ask(restore->meta, &command, &answer);
    if (answer.status == STATUS_OK && answer.row.table != META_TABLE_SHARD)
        answer.status = STATUS_INVALID;
    restore->first_instance = answer.row.shard.instance.value;
    restore->first_shard = answer.row.shard.id.value;
    restore->is_resumed = strcmp(answer.text, "unchanged") == 0;
    return refused(restore->dir->admin, &answer);
}

int backup_restore_end(struct backup_restore *restore)
{
    return submit(
        restore, (struct meta_command){ .type = META_RESTORE_END, .position = RESTORE_DONE });
}

/* ---- blocks ---------------------------------------------------------------------------------- */

static MUST_USE enum status append_once(struct backup_restore *restore, struct uuid uuid,
    const struct storage_append_part *part, struct storage_append_result *out)
{
    const struct meta_node *node = admin_view_node(&restore->meta->view, uuid);
    struct writer request = writer_make(restore->buffer + BATCH_BYTES, BUFFER_BYTES - BATCH_BYTES);
    struct reader in;
    uint16_t count;

    if (node == NULL)
        return STATUS_UNAVAILABLE;
    storage_parts_encode_begin(&request, 1);
    storage_append_encode_part(&request, part);
    TRY(writer_done(&request));
    TRY(admin_meta_call_node(
        restore->meta, node, BACKUP_APPEND, writer_slice(&request), APPEND_MS, &in.rest));
    TRY(storage_parts_decode_begin(&in, &count));
    TRY(storage_append_result_decode(&in, out));
    TRY(out->status);
    /* LIMBO says that it may have had more, and all that there is comes from here. */
    return out->health == STORAGE_CORRUPT ? STATUS_CORRUPT : STATUS_OK;
}

/* *length: how many blocks the replica has on its disk afterwards. */
static int append(struct backup_restore *restore, struct uuid node,
    const struct storage_append_part *part, uint64_t *length)
{
    struct admin *admin = restore->meta->admin;
    uint64_t deadline_ns = admin_deadline_ns(admin), since_ms = env_now_ms(admin->env);
    struct storage_append_result result = { .durable_length = 0 };
    enum status status;

    do {
        status = append_once(restore, node, part, &result);
        if (status == STATUS_FULL && backup_uploads_make_space(restore->meta, since_ms))
            deadline_ns = admin_deadline_ns(admin);
    } while ((status_class(status) == STATUS_CLASS_RETRY ||
                 status_class(status) == STATUS_CLASS_UNCERTAIN) &&
             admin_pause(admin, AGAIN_MS, deadline_ns));
    *length = result.durable_length;
    if (status == STATUS_OK && *length >= part->first + part->count)
        return ADMIN_DONE;
    if (status == STATUS_FULL)
        ADMIN_TRY(backup_uploads_check(restore->meta));
    struct bytes name = admin_view_node_name(&restore->meta->view, node);
    return admin_fail(restore->dir->admin,
        status == STATUS_OK ? ADMIN_FAILED : admin_code_of(status), "restore",
        "repair or stop that node, then " GOES_ON, "cannot write blocks to %.*s: %s",
        ADMIN_TEXT(name), status_text(status));
}

/* The run's next blocks, as blocks of the new segment. False: the file has changed. */
static bool batch_fill(struct backup_restore *restore, struct backup_dir_file *file,
    struct recode *recode, struct walk *to, uint64_t length, struct storage_append_part *part)
{
    size_t used_bytes = 0;

    part->first = to->next;
    part->chain_prev = to->chain;
    for (part->count = 0; to->next < length && part->count < BATCH_BLOCKS &&
                          used_bytes < backup_pace_step_bytes(&restore->pace);
        part->count++) {
        if (backup_dir_file_next(file) != STATUS_OK ||
            file->header.base + file->header.index != to->base + to->next)
            return false;
        struct block_header header = file->header;
        if (recode_next(recode, &header, file->block, restore->buffer + used_bytes) != STATUS_OK)
            return false;
        walk_rewrite(to, header, restore->buffer + used_bytes);
        used_bytes += BLOCK_HEADER_BYTES + (size_t)header.payload_bytes;
    }
    part->blocks = bytes_make(restore->buffer, used_bytes);
    return true;
}

/* What is left of a batch for a replica that has `length` blocks. */
static struct storage_append_part batch_from(struct storage_append_part part, uint64_t length)
{
    for (; part.first < length; part.first++, part.count--) {
        struct block_header header;
        enum status status = block_header_decode(part.blocks, &header);

        ASSERT(status == STATUS_OK); /* written a moment ago */
        part.chain_prev = header.chain;
        part.blocks = bytes_after(part.blocks, BLOCK_HEADER_BYTES + (size_t)header.payload_bytes);
    }
    return part;
}

/* `lac` stays 0: nothing is committed until the segment has its row. */
static int write_blocks(struct backup_restore *restore, struct backup_dir_file *file,
    struct recode *recode, const struct meta_segment *segment)
{
    struct storage_append_part part = { .segment = segment->id,
        .owner = backup_restore_owner(),
        .epoch = RESTORE_EPOCH,
        .base = segment->base,
        .replica_count = segment->replica_count };
    struct walk to = { .segment = segment->id, .base = segment->base };
    uint64_t lengths[REPLICAS_MAX] = { 0 };

    memcpy(part.replicas, segment->replicas, sizeof(part.replicas));
    for (uint8_t i = 0; i < segment->replica_count; i++)
        ADMIN_TRY(append(restore, segment->replicas[i], &part, &lengths[i])); /* what is there? */
    while (to.next < segment->length) {
        bool is_sent = false;

        bool is_filled = batch_fill(restore, file, recode, &to, segment->length, &part);
        if (file->source != NULL)
            ADMIN_TRY(file->source->code);
        if (!is_filled && file->source != NULL)
            return admin_fail(restore->dir->admin, ADMIN_CHECK_FAILED, restore->dir->path,
                "stop the old cluster, run `tidectl cluster restore --abort`, and restore again",
                "an object has changed or was deleted since the restore began");
        if (!is_filled)
            return admin_fail(restore->dir->admin, ADMIN_CHECK_FAILED, restore->dir->path,
                "check the backup with --verify",
                "a file has changed since the restore began, or cannot be read");
        for (uint8_t i = 0; i < segment->replica_count; i++) {
            if (lengths[i] >= to.next)
                continue;
            const struct storage_append_part rest = batch_from(part, lengths[i]);
            ADMIN_TRY(append(restore, segment->replicas[i], &rest, &lengths[i]));
            is_sent = true;
        }
        if (is_sent)
            backup_pace_add(&restore->pace, part.blocks.size_bytes, part.count);
        else
            restore->pace.block_done += part.count;
    }
    return ADMIN_DONE;
}

/* If the carrier cannot be read any more, write_blocks() fails at the block that needs it. */
static int copy_run(struct backup_restore *restore, const struct backup_run *run,
    const struct meta_segment *segment)
{
    const struct catalog_piece *piece = &restore->dir->catalog.pieces[run->piece];
    struct mem *mem = restore->dir->admin->mem;
    struct recode recode = { .decoder = { .mem = mem, .compress = compress_create(mem) } };
    struct backup_dir_file file;
    int code;

    if (run->carrier_end != 0 && backup_dir_file_open(&file, restore->dir, piece, false)) {
        file.offset = run->carrier_end - 1;
        if (backup_dir_file_next(&file) == STATUS_OK)
            (void)recode_prime(&recode, &file.header, file.block);
        backup_dir_file_close(&file);
    }
    if (backup_dir_file_open(&file, restore->dir, piece, false)) {
        file.offset = run->offset;
        code = write_blocks(restore, &file, &recode, segment);
        backup_dir_file_close(&file);
    } else {
        code = backup_dir_fail(restore->dir, "cannot open a .blocks file");
    }
    compress_dictionary_unref(recode.decoder.dictionary);
    compress_destroy(recode.decoder.compress);
    return code;
}

static bool has_full_node(const struct admin_view *view)
{
    ADMIN_VIEW_EACH (row, view, META_TABLE_NODE) {
        if (row->node.role == META_ROLE_STORAGE && row->node.state == META_NODE_DRAINING)
            return true;
    }
    return false;
}

/* While too few nodes have space, the command is retried, and may end as a timeout. */
static int place(
    struct admin_meta *meta, const struct meta_command *command, struct admin_answer *out)
{
    uint64_t since_ms = env_now_ms(meta->admin->env);

    /* One more try follows the last upload, because its drop comes later. */
    for (bool is_last = false, is_uploading = false; !is_last;) {
        ask(meta, command, out);
        if ((out->status != STATUS_AGAIN && out->status != STATUS_TIMEOUT) ||
            !has_full_node(&meta->view))
            return refused(meta->admin, out);
        bool was_uploading = is_uploading;
        is_uploading = backup_uploads_make_space(meta, since_ms);
        is_last = !was_uploading && !is_uploading;
    }
    ADMIN_TRY(backup_uploads_check(meta));
    return admin_fail(meta->admin, ADMIN_REFUSED, "restore",
        backup_uploads_are_on(&meta->view) ? "add disk space, then " GOES_ON
                                           : "add disk space or set a bucket, then " GOES_ON,
        "too few storage nodes have space for the next segment");
}

static int write_run(
    struct backup_restore *restore, const struct backup_run *run, struct meta_segment segment)
{
    struct meta_command command = { .type = META_RESTORE_PLACE,
        .epoch = restore->id,
        .row = { .table = META_TABLE_SEGMENT, .segment = segment } };
    struct admin_answer answer;
    int code = ADMIN_DONE;

    ADMIN_TRY(place(restore->meta, &command, &answer));
    if (answer.row.table != META_TABLE_SEGMENT)
        answer.status = STATUS_INVALID;
    ADMIN_TRY(refused(restore->dir->admin, &answer));
    command.type = META_RESTORE_SEGMENT;
    if (answer.row.segment.state == META_SEGMENT_SEALED) {
        restore->pace.block_done += run->count;
        return segment.is_released && !answer.row.segment.is_released ? submit(restore, command)
                                                                      : ADMIN_DONE;
    }
    memcpy(segment.replicas, answer.row.segment.replicas, sizeof(segment.replicas));
    segment.base = run->position;
    segment.length = run->count;
    segment.lost_end = run->is_missing ? run->count : 0;
    if (!run->is_missing) {
        backup_uploads_keep_up(restore->meta);
        code = copy_run(restore, run, &segment);
    }
    command.row.segment = segment;
    return code == ADMIN_DONE ? submit(restore, command) : code;
}

/* ---- instances ------------------------------------------------------------------------------- */

struct meta_instance backup_restore_instance(
    const struct backup_restore *restore, const struct meta_instance *saved)
{
    struct meta_instance instance = *saved;

    instance.history = BYTES_NONE;
    if (restore->takes_keys)
        (void)backup_secrets_recall_key(restore->secrets, saved->id, &instance.receipt_keys[1]);
    instance.retention_ms = u64_max(saved->retention_ms, restore->retention_ms);
    if (restore->replicas != 0 && restore->replicas != saved->replicas) {
        instance.replicas = restore->replicas;
        instance.ack_quorum = (uint8_t)(restore->replicas / 2 + 1);
    }
    return instance;
}

uint64_t backup_restore_topic_retention_ms(
    const struct backup_restore *restore, const struct meta_topic *saved)
{
    return saved->retention_ms == 0 ? 0 : u64_max(saved->retention_ms, restore->retention_ms);
}

static int write_shard(struct backup_restore *restore, const struct catalog_part *part,
    const struct meta_instance *instance, uint32_t number)
{
    const struct backup_log *log = &restore->survey->logs[part->first_shard + number];
    const struct shard_id id = { restore->first_shard + part->first_shard + number };

    for (uint32_t i = log->expired_count; i < log->run_count; i++) {
        const struct backup_run *run = &restore->survey->runs[log->first_run + i];
        const struct meta_segment segment = { .id = { id, RESTORE_EPOCH,
                                                  i + 1 - log->expired_count },
            .replica_count = instance->replicas,
            .is_released = backup_uploads_are_on(&restore->meta->view) &&
                           run->position + run->count <= log->cold_floor };

        ADMIN_TRY(write_run(restore, run, segment));
    }
    return submit(
        restore, (struct meta_command){ .type = META_RESTORE_SHARD,
                     .payload = BACKUP_BYTES(log->end),
                     .row = { .table = META_TABLE_SHARD,
                         .shard = { .id = id, .instance = instance->id, .number = number } } });
}

struct bytes backup_restore_secret(
    const struct backup_restore *restore, const struct meta_user *saved)
{
    return restore->has_new_secrets ? BYTES_NONE : backup_secrets_find(restore->secrets, saved->id);
}

/* By the usual commands. One that a run before has made gets the secret of this run. */
static int write_user(struct backup_restore *restore, const struct meta_user *saved,
    const struct meta_instance *instance)
{
    struct bytes kept = backup_restore_secret(restore, saved);
    struct meta_command command = { .type = META_USER_CREATE, .row.table = META_TABLE_USER };
    char drawn[ADMIN_SECRET_BYTES];
    struct admin_answer answer;

    admin_secret_draw(restore->meta->admin, drawn);
    command.row.user = (struct meta_user){ .instance = instance->id,
        .access_key = saved->access_key,
        .is_admin = saved->is_admin,
        .networks = saved->networks,
        .rules = saved->rules,
        .is_restricted = saved->is_restricted,
        .role = saved->role,
        .mirror_source = saved->mirror_source, /* or its mirror could no longer update it */
        .secret_key = kept.size_bytes > 0 ? kept : bytes_from_text(drawn) };
    ask(restore->meta, &command, &answer);
    if (answer.status == STATUS_EXISTS) {
        command.type = META_USER_ROTATE;
        ask(restore->meta, &command, &answer);
    }
    if (answer.status == STATUS_OK && kept.size_bytes == 0) {
        struct json_value *object = json_make_object();

        json_put_bytes(object, "instance", instance->name);
        json_put_bytes(object, "accessKey", saved->access_key);
        json_put_text(object, "secretKey", drawn);
        json_append(restore->new_secrets, object);
    }
    return refused(restore->dir->admin, &answer);
}

static int write_instance(
    struct backup_restore *restore, const struct catalog_part *part, uint64_t id)
{
    const struct meta_row *rows = restore->dir->catalog.rows;
    struct meta_instance instance = backup_restore_instance(restore, part->instance);

    instance.id.value = id;
    for (uint32_t i = part->first_row; i < part->end_row; i++) {
        struct meta_command command = { .type = META_RESTORE_TOPIC, .row = rows[i] };

        if (rows[i].table == META_TABLE_TOPIC) {
            command.row.topic.instance = instance.id;
            command.row.topic.retention_ms =
                backup_restore_topic_retention_ms(restore, &rows[i].topic);
            ADMIN_TRY(submit(restore, command));
        } else if (rows[i].table == META_TABLE_GROUP) {
            command.type = META_RESTORE_GROUP;
            command.row.group.instance = instance.id;
            ADMIN_TRY(submit(restore, command));
        }
    }
    for (uint32_t k = 0; k < instance.shard_count; k++)
        ADMIN_TRY(write_shard(restore, part, &instance, k));
    ADMIN_TRY(submit(restore, (struct meta_command){ .type = META_RESTORE_INSTANCE,
                                  .row = { .table = META_TABLE_INSTANCE, .instance = instance } }));
    for (uint32_t i = part->first_row; i < part->end_row; i++) {
        if (rows[i].table == META_TABLE_USER)
            ADMIN_TRY(write_user(restore, &rows[i].user, &instance));
    }
    return ADMIN_DONE;
}

int backup_restore_write(struct backup_restore *restore)
{
    const struct catalog *catalog = &restore->dir->catalog;
    struct mem *mem = restore->meta->admin->mem;
    uint64_t id = restore->first_instance;
    int code = ADMIN_DONE;

    for (uint32_t i = 0; i < catalog->shard_count; i++)
        restore->pace.block_total += catalog->shards[i].end - catalog->shards[i].first;
    restore->buffer = (uint8_t *)mem_realloc(mem, NULL, BUFFER_BYTES);
    for (struct catalog_part part = { 0 }; code == ADMIN_DONE && catalog_next_part(catalog, &part);)
        code = write_instance(restore, &part, id++);
    admin_progress_end(&restore->pace.progress);
    mem_free(mem, restore->buffer);
    return code;
}

uint32_t backup_restore_wait(struct backup_restore *restore)
{
    struct admin_meta *meta = restore->meta;
    uint64_t deadline_ns = admin_deadline_ns(meta->admin);
    uint32_t count = restore->dir->catalog.shard_count, left_count = count;
    bool *is_served = (bool *)mem_alloc(meta->admin->mem, count + (size_t)1);

    while (left_count > 0 && admin_meta_view(meta, deadline_ns) == STATUS_OK) {
        for (unsigned i = 0; i < meta->view.count; i++) { /* it changes with each call */
            const struct meta_row row = meta->view.rows[i];
            uint64_t at = row.shard.id.value - restore->first_shard;
            struct backup_committed committed;

            if (row.table != META_TABLE_SHARD || at >= count || is_served[at])
                continue;
            is_served[at] = row.shard.sleep.is_sealed ||
                            backup_cut_ask_owner(meta, &row.shard, &committed) == STATUS_OK;
            left_count -= is_served[at];
        }
        if (left_count > 0 && !admin_pause(meta->admin, AGAIN_MS, deadline_ns))
            break;
    }
    mem_free(meta->admin->mem, is_served);
    return left_count;
}
