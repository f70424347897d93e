/* What a running mirror knows about its copy, as the target's metadata service stores it. This
 * *state* outlives the mirror and the shards' owners, and it also names what has no lane. It needs
 * FORMAT_SETTINGS. Only reports depend on it; the copy itself never does.
 *
 * An instance has one state for each source and selection of topics. All times are cluster time of
 * the target, so no clock of another region is involved. Numbers are little endian.
 *
 *   state   a struct mirror_state_head, then the body as a zstd frame. Similar entries compress
 *           well, so hundreds of them fit into one command
 *   body    source and selection as blobs; a count and so many topics; a count and so many entries
 *   topic   one varint: twice the distance from the previous id, plus 1 if the topic is complete
 *   entry   kind u8, since_ms and left_count as varints, subject, why and hint as blobs
 *
 *   MIRROR_NOTE         `position` is the instance's id, and the payload a state. It replaces the
 *                       state with the same key. The audit gets no record of it
 *   MIRROR_FORGET       removes all states of the instance that the command's row names by its id
 *   MIRROR_STATE_READ   an instance's id u64. The answer has the cluster time u64, the id u64 of
 *                       the first instance from that one on which has states (0: none), and for
 *                       each of its states `is_active` u8 and the state as a blob. Leader only */
#pragma once

#include "base/arena.h"
#include "net/proto/meta_rpc.h"
#include "net/proto/mirror.h"

#define MIRROR_STATE_READ 0x0160

#define MIRROR_STATES_MAX      64u    /* of an instance; one more replaces the oldest */
#define MIRROR_STATE_EVERY_MS  10000u /* a running mirror writes at least so often */
#define MIRROR_STATE_SILENT_MS 30000u /* after this time without a write, it counts as stopped */
#define MIRROR_STATE_BYTES_MAX META_PAYLOAD_BYTES_MAX
#define MIRROR_STATE_UNKNOWN   UINT64_MAX /* a lag */

/* The numbers are stored. Up to DEFERRED, the target lacks something. */
enum mirror_state_kind {
    MIRROR_STATE_GAP,        /* it is not copied, and will not be without an operator */
    MIRROR_STATE_UNFINISHED, /* its first copy has not reached the source's end yet */
    MIRROR_STATE_DEFERRED,   /* retries that are copied only when their group has left the source */
    MIRROR_STATE_OUTAGE,     /* the source or the target does not answer */
    MIRROR_STATE_SHARDS,     /* the target has fewer shards than the source */
    MIRROR_STATE_DELETED,    /* the source has deleted the topic, and its copy stays */
    MIRROR_STATE_REMARK,
    MIRROR_STATE_KINDS
};

static inline bool mirror_state_is_missing(enum mirror_state_kind kind)
{
    return kind <= MIRROR_STATE_DEFERRED;
}

struct mirror_state_entry {
    enum mirror_state_kind kind;
    struct bytes subject; /* "topic orders", "group billing" */
    struct bytes why, hint;
    uint64_t since_ms;
    uint64_t left_count; /* at least so many messages are missing; 0: the amount is not known */
};

struct mirror_state_topic {
    struct topic_id id;
    bool is_complete; /* `complete_ms` applies to it */
};

struct mirror_state_head {
    uint64_t key;        /* a hash of the source and the selection */
    uint64_t written_ms; /* the state machine sets it */
    /* All that the source had stored by then is here, except for the subjects of the entries that
     * say what is missing. 0: no such time is known. */
    uint64_t complete_ms;
    uint32_t gap_count;     /* also those that found no space */
    uint32_t omitted_count; /* entries that say what is missing, and found no space */
    uint32_t body_bytes;    /* before the compression */
    uint32_t reserved;
};
static_assert(sizeof(struct mirror_state_head) == 40, "a part of the format");

struct mirror_state {
    struct mirror_state_head head;
    struct bytes source;                /* its identity */
    struct bytes selection;             /* the patterns of --topic; empty: all topics */
    struct mirror_state_topic *topics;  /* the mirror's topics here, by rising id */
    struct mirror_state_entry *entries; /* by kind */
    uint32_t topic_count, entry_count;

    /* These are not stored. */
    bool is_active;       /* the mirroring has not ended; see meta/mirrors.h */
    struct bytes encoded; /* what it was decoded from */
};

/* The states of one instance. */
struct mirror_states {
    struct instance_id instance; /* 0: there are none */
    uint64_t now_ms;
    struct mirror_state *all;
    uint32_t count;
};

/* Writes the state into `out` (MIRROR_STATE_BYTES_MAX), and returns it. It adds the entries to the
 * head's counts. What finds no space is left out: first the last entries, then the last topics.
 * Precondition: the topics and the entries are in order. */
struct bytes mirror_state_encode(struct mem *mem, const struct mirror_state *state, uint8_t *out);
/* Everything in *out lives in the arena. Its texts quote names from another cluster, so each byte
 * that is not printable ASCII becomes '?'. */
MUST_USE enum status mirror_state_decode(
    struct bytes in, struct arena *arena, struct mirror_state *out);

/* The answer to MIRROR_STATE_READ. Precondition of the encoder: the states were decoded. */
#define MIRROR_STATES_BYTES_MAX (16 + MIRROR_STATES_MAX * (MIRROR_STATE_BYTES_MAX + 8))
void mirror_states_encode(struct writer *out, const struct mirror_states *states);
MUST_USE enum status mirror_states_decode(
    struct bytes in, struct arena *arena, struct mirror_states *out);

/* Returns NAME if the entry's subject is "topic NAME", and otherwise an empty slice. */
struct bytes mirror_state_topic_name(const struct mirror_state_entry *entry);
/* Returns false for a subject that has no messages, such as a user. */
bool mirror_state_has_amount(struct bytes subject);
/* Returns NULL if the state does not list the topic. */
const struct mirror_state_topic *mirror_state_topic(
    const struct mirror_state *state, struct topic_id id);
/* Returns the state that was written last among those that list the topic, or NULL. */
const struct mirror_state *mirror_states_find(
    const struct mirror_states *states, struct topic_id id);
/* Returns the age of `complete_ms`, or MIRROR_STATE_UNKNOWN. */
uint64_t mirror_state_lag_ms(const struct mirror_state *state, uint64_t now_ms);
/* Returns the lag for monitoring. Where the lag is not known, it is the time for which the mirror
 * has been silent, has had an outage, or has worked on a first copy. */
uint64_t mirror_state_behind_ms(const struct mirror_state *state, uint64_t now_ms);

static inline uint64_t mirror_state_silent_ms(const struct mirror_state *state, uint64_t now_ms)
{
    return now_ms - u64_min(state->head.written_ms, now_ms);
}

/* Returns true if the shard's present owner has had a report on the lane. Otherwise the cursor says
 * nothing about the source, and only a state does. A mirror never reports a lag of 0. */
static inline bool mirror_cursor_is_reported(const struct mirror_cursor *cursor)
{
    return cursor != NULL && (cursor->lag_ms > cursor->silent_ms || cursor->source_end != 0);
}
