/* See backup_survey.h. */
#include "tools/backup/backup_survey.h"

#include <errno.h>
#include <inttypes.h>

#include "base/text.h"
#include "compute/shard/core/retention/hold.h"
#include "compute/shard/core/state/timers/timer_fold.h"
#include "net/proto/block_payload.h"
#include "tools/admin/admin_progress.h"
#include "tools/backup/backup_manifest.h"

#define LINES_MAX 20u /* of each list, for people */

struct reading {
    const struct backup_dir *dir;
    struct backup_survey *survey;
    struct block_payload_decoder decoder;
    uint8_t *raw; /* BLOCK_RAW_BYTES_MAX */
    struct admin_progress progress;
    uint64_t done_bytes, total_bytes; /* of the pieces that were read, and of all */

    /* of one shard */
    struct backup_log *log;
    uint64_t position;  /* the next that is wanted */
    uint64_t fold_from; /* the checkpoint that the last block names, or the log's beginning */
    struct shard_state state;
    bool has_gap;

    /* of one piece */
    uint64_t carrier_end; /* as in struct backup_run */
    uint32_t lacking;     /* the id of a dictionary whose carriers so far are missing; 0: none */
    uint64_t lacking_end; /* 1 + the index of the last block that was left out for that */
};

static void run_add(struct reading *reading, struct backup_run run)
{
    struct backup_survey *survey = reading->survey;

    if (survey->run_count == survey->run_capacity) {
        survey->run_capacity = survey->run_capacity * 2 + 64;
        survey->runs = (struct backup_run *)mem_realloc(
            reading->dir->admin->mem, survey->runs, survey->run_capacity * sizeof(run));
    }
    survey->runs[survey->run_count++] = run;
    reading->log->run_count++;
}

/* Blocks up to `end` are not in the piece's file. */
static void miss(struct reading *reading, uint32_t at, uint64_t end)
{
    const struct catalog_piece *piece = &reading->dir->catalog.pieces[at];
    const struct backup_source *source = reading->dir->source;
    struct backup_run run = { .position = reading->position,
        .count = end - reading->position,
        .piece = at,
        .is_missing = true,
        .is_expired = source != NULL && source->is_expired[at] };

    uint64_t given_up_end =
        piece->lost_end == 0 ? 0 : u64_max(piece->lost_end, reading->lacking_end);

    if (end <= reading->position)
        return;
    run.is_damage = !run.is_expired && (reading->survey->is_damaged[at] ||
                                           reading->position - piece->base < piece->lost_first ||
                                           end - piece->base > given_up_end);
    run_add(reading, run);
    reading->survey->is_damaged[at] |= run.is_damage;
    reading->survey->damaged_block_count += run.is_damage ? run.count : 0;
    reading->has_gap |= end > reading->fold_from;
    reading->position = end;
}

static void note_usage(struct backup_log *log, uint64_t sent, uint64_t delivered)
{
    log->end.sent = u64_max(log->end.sent, sent);
    log->end.delivered = u64_max(log->end.delivered, delivered);
}

/* A delayed or a half message becomes one when consumers can get it, and ages from then. */
static bool is_message(const struct record *record)
{
    return record->type == RECORD_DUE || record->type == RECORD_COMMIT ||
           (record->type == RECORD_MESSAGE && !topic_is_half(record->message.topic));
}

static MUST_USE enum status count_records(struct backup_log *log, struct bytes raw)
{
    struct record_frame frame;
    struct record record;

    for (struct reader in = { raw }; reader_left(&in) > 0;) {
        TRY(record_next(&in, &frame));
        TRY(record_decode(&frame, &record));
        if (record.type == RECORD_METER) /* counts even if the checkpoint is missing */
            note_usage(log, record.meter.sent, record.meter.delivered);
        if (!is_message(&record))
            continue;
        uint64_t time_ms = record.message.store_time_ms;
        log->oldest_ms = log->message_count++ == 0 ? time_ms : u64_min(log->oldest_ms, time_ms);
        log->newest_ms = u64_max(log->newest_ms, time_ms);
    }
    return STATUS_OK;
}

/* Behind a gap an owner has rules of its own (compute/shard/log/log_replay.c). Here only the usage
 * is wanted then, and a state that knows nothing still counts that. */
static void fold(struct reading *reading, const struct block_header *header, struct bytes raw)
{
    struct shard_state *state = &reading->state;

    state->has_gap |= reading->has_gap;
    if (shard_state_fold(state, raw, header->record_count, reading->position) == STATUS_OK) {
        note_usage(reading->log, state->meter.sent, state->meter.delivered);
        return;
    }
    reading->log->is_broken |= !reading->has_gap;
    shard_state_deinit(state);
    shard_state_init(state, reading->dir->admin->mem, true);
}

/* *is_in_run: it follows the block that was taken last, in the log and in the file. */
static MUST_USE enum status take_block(
    struct reading *reading, uint32_t at, const struct backup_dir_file *file, bool *is_in_run)
{
    const struct catalog_piece *piece = &reading->dir->catalog.pieces[at];
    struct backup_survey *survey = reading->survey;
    uint64_t position = piece->base + file->header.index;
    struct bytes raw = bytes_make(reading->raw, file->header.raw_bytes);

    if (file->header.index >= piece->end)
        return STATUS_CORRUPT;
    if (position < reading->position)
        return STATUS_OK; /* trimmed */
    enum status status =
        block_payload_decode(&reading->decoder, &file->header, file->block, reading->raw);
    if (status == STATUS_NOT_FOUND)
        reading->lacking = file->header.dictionary;
    /* The blocks between those that need the dictionary go too, or each would become a segment. */
    if (reading->lacking != 0 && reading->lacking == file->header.dictionary &&
        file->header.codec != BLOCK_CODEC_CARRIER) {
        reading->lacking_end = file->header.index + 1;
        return STATUS_OK;
    }
    reading->lacking = 0;
    TRY(status);
    TRY(count_records(reading->log, raw));
    *is_in_run = *is_in_run && position == reading->position;
    miss(reading, at, position);
    if (!*is_in_run)
        run_add(reading, (struct backup_run){ .position = position,
                             .offset = file->offset - file->block.size_bytes,
                             .carrier_end = reading->carrier_end,
                             .piece = at });
    *is_in_run = true;
    survey->runs[survey->run_count - 1].count++;
    if (file->header.codec == BLOCK_CODEC_CARRIER)
        reading->carrier_end = 1 + file->offset - file->block.size_bytes;
    if (position >= reading->fold_from)
        fold(reading, &file->header, raw);
    reading->position++;
    return STATUS_OK;
}

/* A file that is missing, or that the disk does not give, is a damaged one. The catalog has said
 * that all records are of a format that is known here: so is whatever seems to be of another. */
static int read_piece(struct reading *reading, uint32_t at)
{
    const struct catalog_piece *piece = &reading->dir->catalog.pieces[at];
    bool *is_damaged = &reading->survey->is_damaged[at], is_in_run = false;
    struct backup_dir_file file;
    char name[BACKUP_NAME_BYTES];

    reading->carrier_end = reading->lacking_end = reading->lacking = 0;
    compress_dictionary_unref(reading->decoder.dictionary);
    reading->decoder.dictionary = NULL;
    backup_dir_piece_name(piece, name);
    bool is_open = backup_dir_file_open(&file, reading->dir, piece, false);
    if (!is_open && errno != ENOENT && errno != EIO)
        return backup_dir_fail(reading->dir, name);
    file.end = u64_min(file.end, piece->bytes);
    for (enum status status = STATUS_OK; status != STATUS_END && status != STATUS_IO;) {
        status = backup_dir_file_next(&file);
        if (status == STATUS_OK)
            status = take_block(reading, at, &file, &is_in_run);
        is_in_run &= status == STATUS_OK;
        *is_damaged |= status != STATUS_OK && status != STATUS_END;
        admin_progress_update(
            &reading->progress, reading->done_bytes + file.offset, reading->total_bytes);
    }
    reading->done_bytes += piece->bytes;
    /* A restore point does not know the last block of a piece. */
    *is_damaged |=
        file.offset != piece->bytes ||
        (file.source == NULL && (file.walk.next != piece->next || file.walk.chain != piece->chain));
    backup_dir_file_close(&file);
    if (file.source != NULL)
        ADMIN_TRY(file.source->code);
    miss(reading, at, piece->base + piece->end);
    reading->survey->damaged_file_count += *is_damaged;
    return ADMIN_DONE;
}

/* Retention never deletes a waiting message, so those blocks count as a loss. */
static void judge_expired(struct reading *reading)
{
    struct backup_log *log = reading->log;
    uint64_t waiting = reading->has_gap ? UINT64_MAX : hold_lowest(&reading->state);

    for (uint32_t i = 0; i < log->run_count; i++) {
        const struct backup_run *run = &reading->survey->runs[log->first_run + i];

        log->lacks_waiting |= run->is_expired && waiting < run->position + run->count;
        log->expired_count += run->is_expired && i == log->expired_count &&
                              run->position + run->count <= log->cold_floor;
    }
}

static int read_shard(struct reading *reading, const struct catalog_shard *shard, uint32_t first)
{
    const struct catalog_piece *pieces = &reading->dir->catalog.pieces[first];
    uint64_t checkpoint = shard->piece_count == 0 ? 0 : pieces[shard->piece_count - 1].checkpoint;
    struct backup_log *log = reading->log;
    int code = ADMIN_DONE;

    log->first_run = reading->survey->run_count;
    log->end.position = shard->end;
    reading->position = shard->first;
    reading->fold_from = checkpoint == 0 ? shard->first : checkpoint - 1;
    /* Without one, a trimmed log has lost it with blocks that were given up. */
    reading->has_gap = checkpoint == 0 && shard->first > 0;
    shard_state_init(&reading->state, reading->dir->admin->mem, checkpoint != 0);
    for (uint32_t i = 0; code == ADMIN_DONE && i < shard->piece_count; i++)
        code = read_piece(reading, first + i);
    log->is_broken |=
        !reading->has_gap && (reading->state.is_loading || reading->fold_from < shard->first);
    reading->survey->broken_count += log->is_broken;
    log->lacks_waiting = !reading->has_gap && hold_lowest(&reading->state) < shard->first;
    if (!reading->has_gap) /* After a gap, an owner may replay the whole log. */
        log->cold_floor = u64_min(reading->fold_from, hold_lowest(&reading->state));
    judge_expired(reading);
    reading->survey->lacking_count += log->lacks_waiting;
    log->waiting_count = timer_fold_waiting(&reading->state);
    shard_state_deinit(&reading->state);
    return code;
}

int backup_survey_take(const struct backup_dir *dir, struct backup_survey *out)
{
    const struct catalog *catalog = &dir->catalog;
    struct mem *mem = dir->admin->mem;
    struct reading reading = { .dir = dir,
        .survey = out,
        .decoder = { .mem = mem, .compress = compress_create(mem) },
        .raw = (uint8_t *)mem_realloc(mem, NULL, BLOCK_RAW_BYTES_MAX) };
    uint32_t first = 0;
    int code = ADMIN_DONE;

    *out = (struct backup_survey){ .logs = (struct backup_log *)mem_alloc(
                                       mem, (catalog->shard_count + 1ull) * sizeof(out->logs[0])),
        .is_damaged = (bool *)mem_alloc(mem, catalog->piece_count + 1ull) };
    for (uint32_t i = 0; i < catalog->piece_count; i++)
        reading.total_bytes += catalog->pieces[i].bytes;
    admin_progress_start(&reading.progress, dir->admin, "checking", ADMIN_PROGRESS_BYTES);
    for (uint32_t i = 0; code == ADMIN_DONE && i < catalog->shard_count; i++) {
        reading.log = &out->logs[i];
        code = read_shard(&reading, &catalog->shards[i], first);
        first += (uint32_t)catalog->shards[i].piece_count;
    }
    admin_progress_end(&reading.progress);
    mem_free(mem, reading.raw);
    compress_dictionary_unref(reading.decoder.dictionary);
    compress_destroy(reading.decoder.compress);
    return code;
}

void backup_survey_deinit(struct backup_survey *survey, struct mem *mem)
{
    mem_free(mem, survey->logs);
    mem_free(mem, survey->runs);
    mem_free(mem, survey->is_damaged);
}

/* ---- the report ------------------------------------------------------------------------------ */

/* `to` 0: and all behind. */
static void missing_add(
    struct json_value *list, const char *shard, uint64_t from, uint64_t to, const char *why)
{
    struct json_value *object = json_make_object();

    json_put_text(object, "shard", shard);
    json_put_u64(object, "from", from);
    if (to != 0)
        json_put_u64(object, "to", to);
    json_put_text(object, "why", why);
    json_append(list, object);
}

static void shard_json(const struct backup_survey *survey, const struct catalog_shard *shard,
    const struct backup_log *log, const char *name, struct json_value *missing)
{
    for (uint32_t i = 0; i < log->run_count; i++) {
        const struct backup_run *run = &survey->runs[log->first_run + i];

        if (run->is_missing)
            missing_add(missing, name, run->position, run->position + run->count,
                run->is_expired  ? "expired, and no longer in the bucket"
                : run->is_damage ? "damaged in the backup"
                                 : "given up before the backup");
    }
    if (log->is_broken)
        missing_add(missing, name, shard->first, shard->end, "the log does not replay");
    if (log->lacks_waiting)
        missing_add(missing, name, 0, shard->first, "trimmed, with delayed or half messages");
    if (shard->is_unconfirmed != 0)
        missing_add(missing, name, shard->end, 0, "the shard had no owner during the backup");
}

struct json_value *backup_survey_json(
    const struct backup_dir *dir, const struct backup_survey *survey)
{
    const struct catalog *catalog = &dir->catalog;
    struct json_value *report = backup_manifest_json(catalog);
    struct json_value *files = json_make_array(), *missing = json_make_array();
    char name[NAME_BYTES_MAX + BACKUP_NAME_BYTES];
    size_t at = 0;

    for (struct catalog_part part = { 0 }; catalog_next_part(catalog, &part); at++) {
        uint64_t message_count = 0, waiting_count = 0;

        for (uint32_t k = 0; k < part.instance->shard_count; k++) {
            const struct backup_log *log = &survey->logs[part.first_shard + k];

            (void)text_format(name, sizeof(name), "%.*s-s%u", ADMIN_TEXT(part.instance->name), k);
            shard_json(survey, &catalog->shards[part.first_shard + k], log, name, missing);
            message_count += log->message_count;
            waiting_count += log->waiting_count;
        }
        json_put_u64(json_at(json_get(report, "instances"), at), "messages", message_count);
        json_put_u64(json_at(json_get(report, "instances"), at), "waiting", waiting_count);
    }
    for (uint32_t i = 0; i < catalog->piece_count; i++) {
        backup_dir_piece_name(&catalog->pieces[i], name);
        if (survey->is_damaged[i] && dir->source == NULL)
            json_append_bytes(files, bytes_from_text(name));
    }
    json_put(report, "damagedFiles", files);
    json_put(report, "missing", missing);
    return report;
}

void backup_survey_say(struct admin *admin, const struct json_value *report)
{
    const struct json_value *files = json_get(report, "damagedFiles");
    const struct json_value *missing = json_get(report, "missing");

    for (size_t i = 0; i < u64_min(json_count(files), LINES_MAX); i++)
        admin_note(admin, "damaged: %s", json_at_text(files, i, ""));
    for (size_t i = 0; i < u64_min(json_count(missing), LINES_MAX); i++) {
        const struct json_value *entry = json_at(missing, i);
        char end[32] = "on";

        if (json_get(entry, "to") != NULL)
            (void)text_format(end, sizeof(end), "to %" PRIu64, json_get_u64(entry, "to", 1) - 1);
        admin_note(admin, "missing: %s, blocks from %" PRIu64 " %s: %s",
            json_get_text(entry, "shard", ""), json_get_u64(entry, "from", 0), end,
            json_get_text(entry, "why", ""));
    }
    if (u64_max(json_count(files), json_count(missing)) > LINES_MAX)
        admin_note(admin, "note: the list is incomplete; -o json shows all entries");
}
