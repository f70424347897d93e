/* Writes a backup into a cluster, by the steps of net/proto/backup.h. Each step asks what is there
 * already, so a run that was killed goes on. Functions give an enum admin_code. */
#pragma once

#include "tools/admin/admin_meta.h"
#include "tools/backup/backup_pace.h"
#include "tools/backup/backup_secrets.h"
#include "tools/backup/backup_survey.h"

struct backup_restore {
    struct admin_meta *meta;
    const struct backup_dir *dir;
    const struct backup_survey *survey;
    const struct backup_secrets *secrets;
    struct backup_pace pace;
    uint8_t replicas;               /* of every instance; 0: as it had */
    uint64_t retention_ms;          /* of every instance, at least */
    bool has_new_secrets;           /* users do not get those of `secrets` */
    bool takes_keys;                /* the cluster's format has recall keys that were restored */
    struct json_value *new_secrets; /* out: an array, of users whose secret the backup lacks */
    bool is_resumed;                /* out */

    /* private */
    uint64_t id, first_instance, first_shard;
    uint8_t *buffer;
};

/* Before the backup is read: refuses a cluster that is in use, or of an earlier format. Changes
 * nothing. */
int backup_restore_check(struct admin_meta *meta, const struct catalog *catalog);
/* With --dry-run it changes nothing. */
int backup_restore_begin(struct backup_restore *restore);
int backup_restore_write(struct backup_restore *restore);
/* Until --timeout; gives how many shards nobody serves then. */
uint32_t backup_restore_wait(struct backup_restore *restore);
int backup_restore_end(struct backup_restore *restore);
/* The secret that the user keeps; empty: it gets a new one. */
struct bytes backup_restore_secret(
    const struct backup_restore *restore, const struct meta_user *saved);
/* The instance's row as it is restored, but for its id. With a key, recall handles stay valid. */
struct meta_instance backup_restore_instance(
    const struct backup_restore *restore, const struct meta_instance *saved);
/* Returns the topic's own retention after the restore, or 0 if it has none. */
uint64_t backup_restore_topic_retention_ms(
    const struct backup_restore *restore, const struct meta_topic *saved);
