/* Reads all of a backup, without a cluster: checks each block and record, and folds each log as its
 * next owner will. What it finds is --verify's report and a restore's plan. */
#pragma once

#include "net/json.h"
#include "tools/backup/backup_dir.h"

/* Blocks [position, position + count) that lie in a row in one file, or that are in none. A restore
 * makes one segment of each. */
struct backup_run {
    uint64_t position, count;
    uint64_t offset;      /* in the file */
    uint64_t carrier_end; /* 1 + the offset of the file's last carrier before it; 0: none */
    uint32_t piece;
    bool is_missing;
    bool is_damage; /* missing, but neither given up by a person nor expired */
    bool is_expired;
};

struct backup_log {
    uint32_t first_run, run_count;
    uint32_t expired_count; /* The first so many runs are not needed: the log begins after them. */
    struct restore_log end;
    uint64_t cold_floor; /* No replay, timer or open transaction needs the blocks below it. */
    uint64_t message_count;
    uint64_t waiting_count;        /* delayed messages that wait at its end */
    uint64_t oldest_ms, newest_ms; /* of its messages */
    bool is_broken;                /* its blocks are whole and do not replay */
    bool lacks_waiting;            /* delayed or half messages wait in blocks before its first */
};

struct backup_survey {
    struct backup_log *logs; /* one for each shard of the catalog */
    struct backup_run *runs;
    uint32_t run_count, run_capacity;
    bool *is_damaged; /* for each piece: its file is not what was written */
    uint64_t damaged_file_count, damaged_block_count, broken_count;
    uint64_t lacking_count; /* of logs: `lacks_waiting` */
};

/* An enum admin_code. Damage is no failure here. */
int backup_survey_take(const struct backup_dir *dir, struct backup_survey *out);
void backup_survey_deinit(struct backup_survey *survey, struct mem *mem);
/* backup_manifest_json() with `messages` and `waiting` of each instance, `damagedFiles`, and
 * `missing`: what of the logs is not there, and why. */
struct json_value *backup_survey_json(
    const struct backup_dir *dir, const struct backup_survey *survey);
/* Notes the first entries of these two lists. */
void backup_survey_say(struct admin *admin, const struct json_value *report);
