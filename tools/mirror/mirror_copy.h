/* Copies the messages of many lanes at once. It is driven by callbacks alone, so it goes on while
 * its owner (mirror_run.h) waits for slow calls to the source or the target.
 *
 *   source --read--> batches --append--> the shard's cursor
 *
 * A *track* is a topic of the source, and a *flow* is the copy of one of its lanes. A flow has at
 * most one read and one append in flight, and reads ahead while it appends. The cursor in the shard
 * is the only truth: a flow that is unsure drops what it has read, and asks for the cursor again.
 *
 * Flows take turns to read, within one memory budget and one rate for all. */
#pragma once

#include "base/hash.h"
#include "tools/mirror/core/mirror_lag.h"
#include "tools/mirror/core/mirror_rate.h"
#include "tools/mirror/mirror_picture.h"

#define MIRROR_COPY_READS_BYTES_MAX (16u << 20) /* expected from the reads in flight */
#define MIRROR_COPY_HELD_BYTES_MAX  (24u << 20) /* of batches; above it no new read begins */

struct mirror_batch;
struct mirror_flow;
struct mirror_reporting;

struct mirror_track {
    char *name; /* at the source */
    enum mirror_kind kind;
    struct topic_id id; /* here; 0 before the first flow */
    bool accepts_loss;
    bool is_held;       /* by its owner, who may let it go on */
    bool is_stopped;    /* until the mirror is started again, or its owner resets it */
    bool is_shut;       /* of deferred retries: the group may still consume them at the source */
    bool has_lost_lane; /* it was stopped because a shard no longer has one of its cursors */
    bool was_switched;  /* for the owner: in the last picture that had its row */
    bool is_listed;     /* for the owner: the newest picture has it */
    uint32_t write_queue_count; /* for the owner: the source's count when it was last followed */
    struct mirror_problem *problem;       /* why it is not copied completely, or NULL */
    uint64_t copied_count, skipped_count; /* by this process */
    struct mirror_flow *flows;

    /* private */
    uint32_t message_bytes; /* of the largest message in the last read; 0: not known */
    UT_hash_handle hh;
};

struct mirror_flow {
    struct mirror_lane lane;
    struct mirror_track *track;
    struct mirror_flow *track_next;
    uint64_t goal; /* for the owner */
    /* The owner's time as of which the retries, timers and positions that concern this lane are
     * copied (mirror_snapshot.h). It may be before the clock's zero. */
    int64_t settled_ms;
    bool is_settled;      /* false: `settled_ms` is only inherited, maybe from a first copy */
    uint64_t settling_ms; /* for the owner: the next `settled_ms`, once the positions are written */

    bool joins; /* set by the owner: the lane begins with MIRROR_JOINS */
    bool has_cursor;
    bool is_synced; /* the shard has confirmed the cursor, and no other mirror has the lease */
    uint64_t next;  /* the cursor; before it exists, where it is to begin */
    uint64_t source_end;
    const struct mirror_topic *source; /* in the owner's catalog; NULL: the queue cannot be read */
    bool needs_check;   /* the next read verifies that the source still has the same messages */
    uint64_t leased_ms; /* since when another mirror has had the lease; 0: none has */
    uint64_t read_failed_ms, append_failed_ms; /* since when each has been failing; 0: it is not */

    /* private */
    struct mirror_copy *copy;
    uint32_t source_index;
    /* Of a TideMQ group's lane: the picture knows the first topics of the messages before it. */
    uint64_t known_end;
    struct topic_id source_id;          /* at a TideMQ source */
    uint64_t last_time_ms, last_digest; /* of the cursor */
    struct mirror_lag lag;

    struct mirror_read read;
    uint64_t read_offset, read_digest; /* behind the last message that was read, and its digest */
    uint64_t read_began_ms;
    uint64_t uncertain_ms; /* since when the source's queue has seemed replaced; 0: it does not */
    uint64_t single_end;   /* before this offset, each batch has one message */
    uint32_t reserved_bytes, charged_bytes;
    bool needs_drain; /* the next read waits until all batches are stored */
    bool is_reading, is_read_paused;
    struct env_timer read_timer;
    struct mirror_flow **turns; /* the list in which it waits to read, or NULL */
    struct mirror_flow *turn_prev, *turn_next;

    struct mirror_batch *batches; /* the first is in flight if `is_calling` and `is_synced` */
    struct mirror_append question;
    struct mirror_call call;
    bool is_calling, is_call_paused;
    struct env_timer call_timer;
    UT_hash_handle hh;
};

struct mirror_copy {
    struct mirror_source *source; /* borrowed */
    struct mirror_target *target; /* borrowed */
    /* Borrowed from the owner. It names the topics that retries and dead letters come from. */
    const struct mirror_picture *picture;
    struct mirror_runner runner;
    struct mirror_track *tracks; /* by name */
    struct mirror_flow *flows;   /* by topic id and key */
    uint64_t copied_count, copied_bytes, skipped_count;
    size_t held_bytes;
    /* When the unfinished copy of users and waiting delayed messages began; 0: it is complete. They
     * are in no lane, so each lane's lag includes this time. */
    uint64_t extras_began_ms;
    struct mirror_problem read_problem, append_problem; /* the latest failures that are retried */

    /* private */
    struct env *env;
    struct mirror_rate rate;
    struct env_timer rate_timer, report_timer;
    struct mirror_flow *cheap_turns, *costly_turns; /* for new messages, and for a backlog */
    size_t reserved_bytes;
    bool is_ending;
    struct mirror_reporting *reports; /* in flight */
};

/* Begins to report. `bytes_per_s` is 0 for no limit. */
void mirror_copy_init(struct mirror_copy *copy, struct mirror_source *source,
    struct mirror_target *target, const char *name, uint64_t bytes_per_s);
/* Ends all reads. Batches that were read are still appended. */
void mirror_copy_end(struct mirror_copy *copy);
/* Sends a last report that gives the leases back, so that the next mirror need not wait. */
void mirror_copy_release(struct mirror_copy *copy);
/* Returns true while batches or reports are on their way. */
bool mirror_copy_is_busy(const struct mirror_copy *copy);
void mirror_copy_deinit(struct mirror_copy *copy);
/* Returns the time of the flows' fields. It is never 0. */
uint64_t mirror_copy_now_ms(const struct mirror_copy *copy);

/* Returns the track of that name, and creates it if there is none. */
struct mirror_track *mirror_copy_track(
    struct mirror_copy *copy, struct bytes name, enum mirror_kind kind);
void mirror_copy_track_remove(struct mirror_copy *copy, struct mirror_track *track);
/* Removes the track's flows. New ones begin at the shards' cursors. */
void mirror_copy_track_clear(struct mirror_copy *copy, struct mirror_track *track);
/* Removes the track's flows, ends its stop, and holds it. It can then be used for another row. */
void mirror_copy_track_reset(struct mirror_copy *copy, struct mirror_track *track);
/* Stops the track for good, and warns of the problem. Its flows stay, but do nothing any more. */
void mirror_copy_track_stop(
    struct mirror_copy *copy, struct mirror_track *track, const struct mirror_problem *problem);
/* Stores the problem in *kept, and warns of it about `what` unless *kept already says the same. A
 * `problem` of NULL frees *kept. */
void mirror_copy_tell(struct mirror_copy *copy, struct mirror_problem **kept,
    const struct mirror_problem *problem, const char *what);

static inline bool mirror_copy_is_running(const struct mirror_track *track)
{
    return !track->is_held && !track->is_stopped;
}

struct mirror_flow *mirror_copy_flow_find(
    const struct mirror_copy *copy, const struct mirror_lane *lane);
/* The flow does nothing until mirror_copy_flow_feed() is called. */
struct mirror_flow *mirror_copy_flow_add(
    struct mirror_copy *copy, struct mirror_track *track, const struct mirror_picture_lane *lane);
/* Tells the flow what a look that began at `looked_ms` has seen of queue `index` of `source`, which
 * the flow borrows. A lane without a cursor will begin at `first`. */
void mirror_copy_flow_feed(struct mirror_flow *flow, const struct mirror_topic *source,
    uint32_t index, uint64_t first, uint64_t looked_ms);
/* A retry or a dead letter is stored with the id of its first topic here. Returns true if the copy
 * of that topic is still to be created. `id` is the topic's id at a TideMQ source, or 0. */
bool mirror_copy_awaits_origin(
    const struct mirror_copy *copy, struct bytes name, struct topic_id id);
/* Makes all flows give back the catalog. They begin no read until they are fed again. */
void mirror_copy_unbind(struct mirror_copy *copy);
uint64_t mirror_copy_flow_lag_ms(const struct mirror_flow *flow);
/* Makes each flow's `settling_ms` its `settled_ms`, and reports the new lags at once. */
void mirror_copy_settle(struct mirror_copy *copy);
/* Returns false during the lane's first copy, while its lag is only a lower bound. */
bool mirror_copy_flow_is_lag_known(const struct mirror_flow *flow);
