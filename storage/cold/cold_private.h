/* The internal state of storage/cold/. After cold_close(), callbacks touch neither the store nor
 * the metadata client, and leave their memory to cold_destroy(). */
#pragma once

#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "net/proto/format.h"
#include "net/proto/point.h"
#include "storage/cold/cold.h"
#include "storage/cold/core/cold_layout.h"
#include "storage/s3/s3_client.h"
#include "storage/segments/segment_store_cold.h"
#include "storage/storage_node.h"

#define COLD_CALL_MS  10000u /* and a millisecond for every COLD_RATE_MIN bytes */
#define COLD_RATE_MIN 100u
#define COLD_RETRY_MS 1000u

static_assert(COLD_KEY_BYTES == S3_KEY_BYTES, "keys are formatted in place");

#define COLD_FOR_SEGMENTS(cold, name)                                                              \
    for (struct segment * (name) = (cold)->store->table.segments; (name) != NULL;                  \
        (name) = (struct segment *)(name)->hh.next)

/* ---- cold_link.c: the calls to the bucket, and what they show about its health --------------- */

/* A call that is repeated through an outage, for as long as it is wanted. */
struct cold_task {
    struct cold *cold;                         /* in */
    struct s3_call call;                       /* in, but for its timeout and callback */
    bool (*is_wanted)(struct cold_task *task); /* in */
    void (*abort)(struct cold_task *task);     /* in: called instead of `done` if it is not */
    /* in, or NULL: sees a failure first. Returns true if it has continued the task itself. */
    bool (*on_failure)(struct cold_task *task);
    uint32_t failure_count; /* out */

    /* private */
    void (*done)(struct cold_task *task);
    uint64_t retry_ms;
    struct cold_task *prev, *next;
};

struct cold_link {
    struct s3_client *s3;
    struct s3_client_counts counts;
    struct bucket_outcome failures[S3_LIST + 1]; /* of the last call of each method */
    uint64_t failed_ms[S3_LIST + 1];
    struct bucket_outcome owner; /* the last definite answer about the owner marker */
    uint64_t owned_generation;   /* which that answer has confirmed, or 0 */
    struct s3_call marker;
    uint64_t marker_generation; /* for which `marker` is in flight, or 0 */
    uint64_t marker_ms;         /* when the next check is due */
    enum bucket_fault logged;
    uint64_t failing_ms; /* since when; 0: the bucket works */
    struct cold_task *paused;
    struct s3_call lifecycle;
    bool is_reading_rules;
    uint64_t rules_ms;           /* when they are read next */
    struct s3_rules rules;       /* of the bucket's lifecycle configuration */
    uint32_t announced_days;     /* of an expiry that a response about an object has announced */
    uint64_t announced_until_ms; /* until when that counts */
};

void cold_link_tick(struct cold *cold);
void cold_link_submit(struct cold *cold, struct s3_call *call, void (*done)(struct s3_call *call));
/* Takes note of a finished call. Returns false if the node is closing. */
bool cold_link_note(struct cold *cold, const struct s3_call *call);
void cold_link_run(struct cold_task *task, void (*done)(struct cold_task *task));
const struct bucket_outcome *cold_link_outcome(const struct cold *cold);
struct s3_rules cold_link_rules(const struct cold *cold);

/* ---- cold_verify.c: checks the objects of an upload ------------------------------------------ */

/* Any mismatch deepens a check to COLD_DEPTH_ALL. */
enum cold_depth { COLD_DEPTH_NONE, COLD_DEPTH_LISTING, COLD_DEPTH_SAMPLE, COLD_DEPTH_ALL };

struct cold_verify {
    struct cold_task task;                    /* in */
    struct upload_name name;                  /* in */
    struct upload upload;                     /* in; out: its listing_sum as it is now */
    enum cold_depth depth;                    /* in and out */
    void (*done)(struct cold_verify *verify); /* in */
    uint32_t damaged_first, damaged_end;      /* out */
    uint32_t damaged_object;                  /* out: see upload_object_text() */
    bool is_archived;                         /* out: an object is in a class for archives */
    uint64_t began_ms;                        /* out: cluster time */
    uint64_t read_bytes;                      /* out: of the data objects */
    struct cold_chunk *chunks;                /* out: the caller frees it, also after an abort */

    /* private */
    uint32_t listing_sum;
    uint32_t first, end; /* the chunks of the object that is being read */
    struct cold_key key; /* of that object */
    uint32_t size_bytes;
    uint32_t strike_count; /* its failures, each followed by a good read of another object */
};

/* Sets the task's `on_failure`. */
void cold_verify_start(struct cold_verify *verify);

/* ---- cold_point.c: the work that the metadata leader asks for -------------------------------- */

/* An errand ends at the first failure of the bucket, so that the leader can ask another node. */
struct cold_errand {
    struct cold_task task;
    struct rpc_request *request; /* NULL: it has been answered */
    uint64_t generation;
    bool is_cancelled;
    struct segment_id segment; /* of a POINT_SAVE */
    uint8_t *object;           /* owned */
    size_t object_bytes;
    void *list; /* owned; for the caller's use */
    void (*stored)(struct cold_errand *errand);
    struct cold_errand *prev, *next;
};

/* Allocates `size_bytes` that begin with an errand. Returns NULL if it has refused the request. */
void *cold_errand_begin(
    struct cold *cold, struct rpc_request *request, uint64_t generation, size_t size_bytes);
/* Writes `object` under the key in the task's call, and reads it back. */
void cold_errand_store(struct cold_errand *errand, void (*stored)(struct cold_errand *errand));
void cold_errand_end(struct cold_errand *errand, enum status status);
void cold_point_on_length(struct rpc_request *request, void *context);
void cold_point_on_put(struct rpc_request *request, void *context);
void cold_tail_on_save(struct rpc_request *request, void *context);
/* Asks the leader to make the next restore point soon. */
void cold_point_hurry(struct cold *cold);
void cold_point_close(struct cold *cold);
void cold_point_free(struct cold *cold);

/* ---- cold.c ---------------------------------------------------------------------------------- */

struct cold {
    struct env *env;
    struct segment_store *store;
    const struct storage_config *config;
    struct storage_meta_client *meta; /* NULL until the start */
    struct uuid cluster, node;
    struct bucket_settings settings; /* its generation is 0 if there is no bucket */
    uint64_t settings_hash, detach_index;
    struct meta_point point;
    struct uuid *live_nodes;
    uint32_t live_count;
    uint64_t highest_index; /* that the watch has reached */
    uint32_t command_count;
    bool has_uploads;    /* at the last tick */
    bool is_urgent;      /* The disk has very little space. */
    uint64_t changed_ms; /* the cluster time at which this node saw the settings change */
    uint64_t audited_ms; /* the cluster time up to which audits are scheduled */
    uint64_t detached_ms;
    uint64_t sampled_ms, sampled_bytes, write_rate;
    struct cold_link link;
    struct cold_upload *uploads;
    struct cold_audit *audits;
    struct cold_sweep *sweep;
    struct cold_probe *probe;
    struct cold_errand *errands;
    struct meta_client_call hurry;
    bool is_hurrying;
    struct cold_cache *cache;
    struct cold_read *reads;
    struct env_timer timer;
    bool is_ticking, is_closing;
};

/* Returns true if the rows come from metadata that has a leader and is not stale. */
bool cold_is_current(const struct cold *cold);
/* Returns true if the bucket is set and stays, and its marker names the cluster's generation. */
bool cold_owns_bucket(const struct cold *cold);
/* Returns how many live replicas come before this node in looking after the segment's objects.
 * Returns REPLICAS_MAX if this node is no replica. */
uint32_t cold_rank(const struct cold *cold, const struct segment *segment);
/* Returns how long this node leaves a transfer of the segment to the replicas before it. */
uint64_t cold_turn_ms(const struct cold *cold, const struct segment *segment);
/* Returns `read_ms` if the segment's row can store it, and else 0. */
static inline uint64_t cold_storable_ms(const struct cold *cold, uint64_t read_ms)
{
    return cold->store->format >= FORMAT_CUSTODY ? read_ms : 0;
}
struct upload_name cold_name(const struct segment *segment, const struct upload *upload);
/* Returns NULL if the segment is not here, or is deleted. */
struct segment *cold_segment(const struct cold *cold, const struct upload_name *name);
/* Postpones the segment's next upload or audit, for longer after each failure. */
void cold_back_off(const struct cold *cold, struct segment *segment);
void cold_call(struct cold *cold, struct meta_client_call *call, meta_client_cb done);
void cold_command(struct cold *cold, struct meta_client_call *call, meta_client_cb done);
/* Sends a command about the segment, unless one was sent lately or too many are in flight. The
 * caller repeats it until the rows show its effect. */
void cold_tell(struct cold *cold, struct segment *segment, const struct meta_command *command);

/* ---- the duties ------------------------------------------------------------------------------ */

bool cold_upload_is_due(const struct segment *segment);
void cold_upload_tick(struct cold *cold);
void cold_upload_free(struct cold *cold);
void cold_audit_tick(struct cold *cold);
/* The settings have changed, so no block is dropped before its upload is checked again. With
 * `is_moved`, the uploads of dropped segments are checked too. */
void cold_audit_suspect(struct cold *cold, bool is_moved);
/* A download has failed. An audit finds out whether the object or the bucket is the cause. */
void cold_audit_after_failure(struct cold *cold, const struct upload_name *name);
void cold_audit_free(struct cold *cold);
void cold_drop_tick(struct cold *cold);
void cold_sweep_tick(struct cold *cold);
void cold_probe_on_request(struct rpc_request *request, void *context);
void cold_probe_answer(struct rpc_request *request, const struct bucket_outcome *outcome);
void cold_probe_close(struct cold *cold);
/* Lets the waiting reads continue. When the node is closing, it ends them. */
void cold_read_resume(struct cold *cold);
