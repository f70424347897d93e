/* Beginning a new era: an operator has chosen this voter's state as the cluster's, although it
 * lacks commands. The state is committed at the next multiple of 2^32 under a new term, and the log
 * is replaced by a snapshot of it. This log is then later than every other, so this voter wins the
 * next election and sends its state to all others. Marks of earlier eras count as trimmed.
 *
 * If a majority of the voters is lost, the snapshot names this node as the only member.
 *
 * The state is durable before the log. After a crash between the two, the next start finds a state
 * at the first index of an era and finishes the work. */
#include "base/assert.h"
#include "base/bug.h"
#include "meta/raft/raft_snapshot.h"

/* An absent voter may have reached later terms than any that is known here. */
#define TERM_MARGIN 1000u

static uint64_t era_start(uint64_t era)
{
    return era << WITNESS_ERA_BITS;
}

static void log_replace(struct raft_node *node, uint64_t index, uint64_t term)
{
    uint8_t bytes[RAFT_CONFIGURATION_BYTES];
    struct raft_record_snapshot snapshot = { .index = index, .term = term };
    struct bytes members =
        raft_members_at(node, raft_log_last(&node->log), &snapshot.configuration_index);
    bool is_sole = raft_voters_voting_count(&node->voters) == 1;

    ASSERT(members.size_bytes <= sizeof(bytes));
    memcpy(bytes, members.base, members.size_bytes); /* the install frees the entry */
    snapshot.configuration = bytes_make(bytes, members.size_bytes);
    raft_log_install(&node->log, &snapshot, (uint32_t)term | 1u);
    raft_log_vote(&node->log, term + 1, is_sole ? node->voters.list[0].id : 0);
}

/* Precondition: this node is a member. */
static void log_replace_alone(struct raft_node *node, uint64_t index, uint64_t term)
{
    const struct raft_voter *us = raft_voters_of_disk(&node->voters, node->options.disk);
    struct raft_voters alone = { .count = 1 };

    ASSERT(us != NULL);
    alone.list[0] = *us;
    alone.list[0].is_standby = false;
    struct raft_buffer bytes = raft_members_encode(node, &alone);
    const struct raft_record_snapshot snapshot = { .index = index,
        .term = term,
        .configuration_index = index,
        .configuration = bytes_make(bytes.base, bytes.len) };
    raft_log_install(&node->log, &snapshot, (uint32_t)term | 1u);
    raft_log_vote(&node->log, term + 1, alone.list[0].id);
    raft_members_free(node, bytes);
}

bool raft_era_finish(struct raft_node *node)
{
    uint64_t index = node->applied_index;

    if (index <= raft_log_last(&node->log) || index != era_start(witness_era(index)) ||
        node->options.applied_term <= node->log.state.term || raft_log_last(&node->log) == 0 ||
        raft_members_read(node) != STATUS_OK)
        return false;
    if (index != node->options.survivor_index || BUG(node->env, survivor_forgets_alone))
        log_replace(node, index, node->options.applied_term);
    else if (raft_voters_of_disk(&node->voters, node->options.disk) != NULL)
        log_replace_alone(node, index, node->options.applied_term);
    else
        return false;
    return true;
}

enum status raft_node_apply_up_to(struct raft_node *node, uint64_t last)
{
    ASSERT(last <= raft_log_last(&node->log));
    if (node->phase != RUNNING || node->is_voting || node->is_installing || node->is_snapshotting ||
        node->waiting != NULL || !raft_log_is_idle(&node->log))
        return STATUS_AGAIN;
    if (node->applied_index >= last)
        return STATUS_OK;
    return raft_node_apply_group(node, node->applied_index + 1, last);
}

struct witness_mark raft_node_next_era(struct raft_node *node, struct witness_mark known)
{
    uint64_t era = witness_era(u64_max(known.index, raft_log_last(&node->log))) + 1;
    /* The random part distinguishes two voters that were each told to begin the same era. */
    uint64_t margin = TERM_MARGIN + env_random(node->env) % TERM_MARGIN;

    return (struct witness_mark){ .index = era_start(era),
        .term = u64_max(known.term, node->log.state.term) + margin };
}

void raft_node_begin_era(struct raft_node *node, struct witness_mark start, bool is_alone)
{
    ASSERT(start.index > raft_log_last(&node->log));
    ASSERT(raft_log_is_idle(&node->log));
    if (is_alone)
        log_replace_alone(node, start.index, start.term);
    else
        log_replace(node, start.index, start.term);
    node->applied_index = start.index;
    node->forked_term = 0;
    node->is_voting = node->starts_again = true; /* the core restarts when the log is durable */
    raft_receive_clear(node);
    raft_log_flush(&node->log);
    if ((is_alone && !raft_members_follow(node)) || !node->is_leader)
        return;
    node->is_leader = false;
    node->options.on_state(node->options.context, false, start.term);
}
