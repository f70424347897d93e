/* Decides when the positions of a group may be written at a standby, and what the lag may claim.
 *
 * A position passes a message that has failed, because the source has stored that message again: as
 * a waiting retry, a retry, a dead letter or a resent copy. So one rule protects all of these:
 *
 *   A position is written only after all that the source had stored when it was read is copied.
 *
 * The positions are therefore kept in a *snapshot*, which goes through these stages:
 *
 *   taken     The positions have been read.
 *   sealed    After that, the waiting retries were copied. After that again, the ends of the
 *             group's queues were read. A retry that became due in between is before those ends.
 *   complete  The lanes have reached those ends. The positions are written from now on.
 *
 * A retry may be in a shard that the source has just added. So a snapshot is given up unless the
 * source confirms, after the positions were read, that the catalog has all its shards.
 *
 * A snapshot waits for fixed ends, so steady traffic cannot starve it. A restarted mirror needs no
 * earlier snapshot, because the positions at the standby are those of a complete one.
 *
 * A topic with delayed messages has snapshots without positions, because its messages also move
 * from timers into queues. No lane is fresher than the last complete snapshots that concern it. */
#pragma once

#include "tools/mirror/mirror_ask.h"
#include "tools/mirror/mirror_run.h"

/* A position, or the end of a queue, as an offset of the source. */
struct mirror_point {
    struct mirror_lane lane;
    uint64_t offset;
};

struct mirror_snapshot {
    uint64_t began_ms;   /* before the positions were read; 0: the catalog was outdated */
    uint64_t taken_ms;   /* after they were read; 0: there is no snapshot */
    uint64_t scanned_ms; /* of a topic: its timers were copied by then; 0: not yet */
    bool is_sealed;
    bool is_blocked;                      /* while sealing: some timers or ends are missing */
    struct mirror_buffer positions, ends; /* of struct mirror_point */
};

/* The snapshots of one group or topic. */
struct mirror_snapshots {
    struct topic_id id; /* here: the topic, or the group's retries */
    struct mirror_snapshot pending, complete;

    /* private */
    bool is_listed;
    UT_hash_handle hh;
};

/* A round calls these three in this order. The first one comes before the round looks at the
 * source, and completes what the flows have reached since the last round. */
void mirror_snapshots_settle(struct mirror_run *run);
/* Takes a snapshot wherever none is pending. Precondition: look_groups() began at `began_ms`. */
void mirror_snapshots_take(struct mirror_run *run, uint64_t began_ms);
/* Precondition: the last look() began after the last copy of timers, and the flows were fed. */
void mirror_snapshots_seal(struct mirror_run *run);

/* Returns NULL for a group without a row here. */
const struct mirror_snapshots *mirror_snapshots_of_group(
    const struct mirror_run *run, const struct mirror_picture_group *group);
/* Sets `settling_ms` of each flow to the time that the complete snapshots prove, or to 0. */
void mirror_snapshots_date(struct mirror_run *run);
/* Returns true if all groups and topics have a complete snapshot that began at `since_ms` or later.
 */
bool mirror_snapshots_cover(const struct mirror_run *run, uint64_t since_ms);
/* Drops the snapshots with that id, or all if it is 0. */
void mirror_snapshots_drop(struct mirror_run *run, struct topic_id id);
