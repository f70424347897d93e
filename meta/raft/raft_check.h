/* The assertions that the packaged libraft lacks (it is built with NDEBUG): what we feed it and
 * what it gives back: the guards of the traps in ADR 0002. */
#pragma once

#include "base/bytes.h"
#include "base/status.h"
#include "meta/raft/raft_private.h"
#include "meta/raft/raft_voters.h"

struct raft_check {
    /* set by the node before START */
    raft_id id;
    bool is_sole_voter; /* and there is no other member; a change ends that */
    unsigned inflight_max;

    /* private */
    bool is_started;
    raft_time time_ms;
    raft_term term;
    raft_index commit;
    raft_index last;
    raft_index persisted;
    raft_index snapshot;
    bool is_installing; /* a snapshot is on its way to disk: the core's log ends with it */
    enum raft_state state;
};

void raft_check_before(struct raft_check *check, struct raft *raft, const struct raft_event *event);
void raft_check_after(struct raft_check *check, struct raft *raft, const struct raft_event *event,
    const struct raft_update *update, int code);
/* Before a change is submitted. T7: one member comes, goes or is promoted, and the order stays. T8:
 * the leader stays a voter. */
void raft_check_change(
    struct raft_check *check, const struct raft_voters *before, const struct raft_voters *after);
/* T15: after the log has changed, the core has the configuration that is the newest in it. */
void raft_check_members(const struct raft *raft, const struct raft_voters *voters);
/* T9: a refused pre-vote carries our term if it is higher than the asker's, or two of three may
 * never elect. A refusal of a stale leader's message (`is_stale`) has fields that nobody set. */
void raft_check_outgoing(struct raft_message *message, raft_term term, bool is_stale);
/* T12: libraft's decoder trusts its input. CORRUPT: it must not see these bytes. */
MUST_USE enum status raft_check_configuration(struct bytes bytes);
/* T4: when to wake for raft_timeout(), which may be past: a leader no sooner than half a heartbeat
 * ahead, nobody in the past. */
uint64_t raft_check_wake_ms(
    enum raft_state state, raft_time timeout_ms, uint64_t now_ms, uint64_t heartbeat_ms);
