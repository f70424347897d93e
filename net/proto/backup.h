/* Backup and restore: what the operator's tool says to the three roles (ADR 0029).
 * Each struct below travels as its u64 members, little endian.
 *
 *   BACKUP_META       to the metadata leader: backup_ask. Answer: backup_counters, then for some
 *                     users above `after_user`, if asked for: id u64, secret blob. Behind the users
 *                     come the instances' recall keys alike, with BACKUP_KEY_BIT in their ids
 *   BACKUP_COMMITTED  to a shard's owner: shard u64. Answer: backup_committed; or NOT_OWNER
 *   BACKUP_APPEND     to a storage node: as STORAGE_APPEND, by backup_restore_owner() in
 *                     RESTORE_EPOCH, for a shard that has no row yet
 *
 * A restore is a deletion backwards. Topics, groups and segments come first: without their instance
 * nothing leads to them. One command then writes the instance and its shards.
 *
 *   restore_begin     payload restore_size, then a table of prices or nothing. Answer: a SHARD row
 *                     with the first ids of shards and of instances that are set aside
 *   restore_topic, restore_group   the row, with the id that the logs know it by
 *   restore_place     SEGMENT (id, replica_count). Changes nothing. Answer: the row if it is
 *                     stored, else an OPEN one that names the nodes to write to
 *   restore_segment   the row, once all its replicas have all its blocks
 *   restore_shard     SHARD (id, instance, number), payload restore_log: all segments are there
 *   restore_instance  the row, perhaps with its recall key: clients can reach it once it has a user
 *   restore_end       `position`: enum restore_end
 *
 * All carry the restore's id in `epoch`, and may be repeated. */
#pragma once

#include "base/reader.h"
#include "base/writer.h"
#include "net/proto/meta_rpc.h"

#define BACKUP_META      0x0148
#define BACKUP_COMMITTED 0x0149
#define BACKUP_APPEND    0x014a

#define RESTORE_FORMAT        9u
#define RESTORE_EPOCH         1u /* of all restored segments: the first owner gets the next */
#define RESTORE_INSTANCES_MAX 65536u
#define RESTORE_SEGMENTS_MAX  4000u /* of a shard: its owners need some, too */
/* Of a topic or group, and of a position in a log: far from where a sum wraps. */
#define RESTORE_NUMBER_MAX (UINT64_C(1) << 48)

#define BACKUP_KEY_BIT (UINT64_C(1) << 62)
#define BACKUP_KEY_ID  255u /* of a recall key that a restore has brought */

/* A leader before 0.13 takes both kinds for the users' secrets alone. */
enum backup_wish { BACKUP_NO_SECRETS, BACKUP_USER_SECRETS, BACKUP_ALL_SECRETS };

struct backup_ask {
    uint64_t with_secrets; /* enum backup_wish */
    uint64_t after_user;
};

/* The key that signs an instance's recall handles. It is the receipts' key until the instance is
 * restored. Then it lives on as the second key, and receipts get a new one: a receipt from after
 * the backup could acknowledge another message at the same offset. */
static inline const struct meta_receipt_key *backup_recall_key(
    const struct meta_receipt_key keys[2])
{
    return &keys[keys[1].id == BACKUP_KEY_ID];
}

/* The highest ids ever given: a log may still hold records of a topic that was deleted. */
struct backup_counters {
    uint64_t topic_max, group_max;
};

struct backup_committed {
    uint64_t epoch;
    uint64_t position; /* all that this owner and those before it have answered lies below it */
};

struct restore_size {
    uint64_t instance_count, shard_count;
    struct backup_counters counters;
    uint64_t is_dry; /* only say whether it would be refused */
};

/* Where a restored log ends, and the units below that: the old cluster's to bill. */
struct restore_log {
    uint64_t position, sent, delivered;
};

enum restore_end { RESTORE_DONE = 0, RESTORE_ABORT = 1 /* whichever restore is under way */ };

/* The same for every operator, so that another one can go on. No node has this uuid. */
static inline struct owner_id backup_restore_owner(void)
{
    struct owner_id owner = { .incarnation = 1 };

    memset(owner.node.bytes, 0xff, sizeof(owner.node.bytes));
    return owner;
}

#define BACKUP_BYTES(words)    bytes_make(&(words), sizeof(words))
#define BACKUP_TAKE(in, words) reader_copy(in, &(words), sizeof(words))
