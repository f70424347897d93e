/* Raft assumes that a voter never forgets. This file keeps a voter that may have forgotten from
 * leading, and from electing a leader that has forgotten (docs/internals/recovery.md, "Stale
 * metadata"). The guard only drops messages and timeouts, which Raft tolerates at any time. */
#include "meta/raft/raft_node_private.h"

static uint64_t term_at(const struct raft_node *node, uint64_t index)
{
    const struct raft_log_entry *entry = raft_log_at(&node->log, index);

    if (entry != NULL)
        return entry->term;
    return index == node->log.snapshot.index ? node->log.snapshot.term : 0;
}

struct witness_mark raft_node_mark(const struct raft_node *node, uint64_t index)
{
    uint64_t term = term_at(node, index);

    if (term == 0)
        return (struct witness_mark){ 0 };
    return (struct witness_mark){ index, term, raft_log_chain(&node->log, index) };
}

enum raft_node_match raft_node_match(const struct raft_node *node, struct witness_mark mark)
{
    struct witness_mark ours = raft_node_mark(node, mark.index);

    if (mark.index > raft_log_last(&node->log))
        return RAFT_NODE_LACKS;
    /* An operator has given up that era, whatever term it has reached since. */
    if (witness_era(mark.index) < witness_era(raft_log_last(&node->log)))
        return RAFT_NODE_HAS;
    /* The entry is trimmed. Terms never fall along a log, so only a later term proves a fork. */
    if (ours.index == 0)
        return mark.term <= node->log.snapshot.term ? RAFT_NODE_HAS : RAFT_NODE_FORKS;
    if (ours.term == mark.term && ours.chain == mark.chain)
        return RAFT_NODE_HAS;
    /* A leader replaces entries that are not committed. */
    return mark.index <= node->applied_index ? RAFT_NODE_FORKS : RAFT_NODE_LACKS;
}

void raft_node_guard(struct raft_node *node, const struct raft_node_guard *guard)
{
    node->guard = *guard;
}

void raft_node_hold(struct raft_node *node, bool is_held)
{
    node->is_held = is_held;
}

/* A non-voter decides nothing, and a sole voter has no election to wait for. */
static bool is_guarded(struct raft_node *node)
{
    const struct raft_voter *us = raft_voters_find(&node->voters, node->options.id);

    return us != NULL && !us->is_standby && raft_voters_voting_count(&node->voters) > 1;
}

bool raft_guard_may_campaign(struct raft_node *node)
{
    return !is_guarded(node) ||
           (!node->is_held && !node->guard.is_waiting && !node->guard.is_stale &&
               !witness_is_before(
                   raft_node_mark(node, raft_log_last(&node->log)), node->guard.floor));
}

/* The Raft core skips an entry whose index and term it has. It would then append the rest of the
 * leader's history to this voter's own. */
static bool has_other_contents(
    const struct raft_node *node, uint64_t index, const struct raft_codec_entry *theirs)
{
    const struct raft_log_entry *ours = raft_log_at(&node->log, index);

    return ours != NULL && ours->term == theirs->term && !BUG(node->env, histories_joined) &&
           (ours->type != theirs->type || !bytes_equal(ours->payload, theirs->payload));
}

/* The leader has another entry where this voter has applied one, or other contents under the same
 * term. One of the two logs has forgotten commands, and this voter must keep its own. */
static bool is_fork(const struct raft_node *node, const struct raft_received *received)
{
    const struct raft_append_entries *append = &received->message.append_entries;
    const struct raft_log_entry *before = raft_log_at(&node->log, append->prev_log_index);

    if (before != NULL && before->term == append->prev_log_term && received->prev_chain != 0 &&
        before->chain != received->prev_chain)
        return true;
    for (unsigned i = 0; i <= received->entry_count; i++) {
        uint64_t index = append->prev_log_index + i, ours = term_at(node, index);
        uint64_t theirs = i == 0 ? append->prev_log_term : received->entries[i - 1].term;

        if (index <= node->applied_index && ours != 0 && ours != theirs)
            return true;
        if (i > 0 && has_other_contents(node, index, &received->entries[i - 1]))
            return true;
    }
    return false;
}

static bool admits_leader(struct raft_node *node, const struct raft_received *received)
{
    const struct raft_message *message = &received->message;
    bool is_append = message->type == RAFT_APPEND_ENTRIES;
    uint64_t term = is_append ? message->append_entries.term : message->install_snapshot.term;

    if (term < raft_current_term(&node->raft))
        return true; /* the core refuses it, and tells the sender the term */
    if (is_guarded(node) && term < node->guard.floor.term)
        return false; /* a later leader exists, which this voter may have forgotten */
    if (!is_append || !is_fork(node, received))
        return true;
    if (node->forked_term != term)
        LOG_EVENT(node->env, LOG_ERROR, "voter.forked", "leader=%llu term=%llu applied=%llu",
            (unsigned long long)received->envelope.from_id, (unsigned long long)term,
            (unsigned long long)node->applied_index);
    node->forked_term = term;
    return false;
}

/* Returns an index that the sender's log has reached, or 0 if the message names none. */
static uint64_t sender_index(const struct raft_message *message)
{
    switch (message->type) {
    case RAFT_APPEND_ENTRIES:
        return message->append_entries.prev_log_index;
    case RAFT_APPEND_ENTRIES_RESULT:
        return message->append_entries_result.last_log_index;
    case RAFT_INSTALL_SNAPSHOT:
        return message->install_snapshot.last_index;
    case RAFT_REQUEST_VOTE:
        return message->request_vote.last_log_index;
    case RAFT_TIMEOUT_NOW:
        return message->timeout_now.last_log_index;
    case RAFT_REQUEST_VOTE_RESULT:
        break;
    }
    return 0;
}

/* A recovery has left the sender behind. Its term may be higher, and must not depose a leader. */
static bool is_left_behind(struct raft_node *node, const struct raft_received *received)
{
    return raft_voters_find(&node->voters, received->envelope.from_id) == NULL &&
           witness_era(sender_index(&received->message)) < witness_era(raft_log_last(&node->log));
}

bool raft_guard_admits(struct raft_node *node, const struct raft_received *received)
{
    const struct raft_message *message = &received->message;
    const struct raft_request_vote *vote = &message->request_vote;

    if ((node->guard.is_waiting && is_guarded(node)) || is_left_behind(node, received))
        return false;
    switch (message->type) {
    case RAFT_REQUEST_VOTE:
        return !witness_is_before(
            (struct witness_mark){ vote->last_log_index, vote->last_log_term, 0 },
            node->guard.floor);
    case RAFT_REQUEST_VOTE_RESULT:
    case RAFT_TIMEOUT_NOW:
        return raft_guard_may_campaign(node);
    case RAFT_APPEND_ENTRIES:
    case RAFT_INSTALL_SNAPSHOT:
        return admits_leader(node, received);
    case RAFT_APPEND_ENTRIES_RESULT:
        break;
    }
    return true;
}
