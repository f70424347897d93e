/* Messages of peers become events: in order, while no vote is on its way to disk. An append is cut
 * into parts so that each configuration is the first entry of its RECEIVE (T1), and what we have is
 * not said again. */
#include "base/assert.h"
#include "meta/raft/raft_node_private.h"

#define MESSAGES_TURN 64
#define RAFT_RECEIVE_COUNT_MAX 1024
#define RAFT_RECEIVE_BYTES_MAX (32u << 20)

static size_t received_bytes(const struct raft_received *received)
{
    size_t bytes = sizeof(*received) + received->configuration.size_bytes;

    for (unsigned i = 0; i < received->entry_count; i++)
        bytes += sizeof(struct raft_codec_entry) + received->entries[i].payload.size_bytes;
    return bytes;
}

static void drop(struct raft_node *node, struct raft_received *received)
{
    DL_DELETE(node->received, received);
    node->received_count--;
    node->received_bytes -= received_bytes(received);
    raft_codec_free(node->env->mem, received);
}

bool raft_receive_on_message(void *context, struct raft_received *received)
{
    struct raft_node *node = (struct raft_node *)context;
    size_t bytes = received_bytes(received);

    if (node->phase != RUNNING || node->received_count == RAFT_RECEIVE_COUNT_MAX ||
        node->received_bytes + bytes > RAFT_RECEIVE_BYTES_MAX)
        return false;
    DL_APPEND(node->received, received);
    node->received_count++;
    node->received_bytes += bytes;
    raft_node_turn(node);
    return true;
}

void raft_receive_clear(struct raft_node *node)
{
    while (node->received != NULL)
        drop(node, node->received);
}

/* ---- appends --------------------------------------------------------------------------------- */

/* An entry of ours at this place is of this term, or was trimmed because it is committed. */
static bool is_had(const struct raft_node *node, uint64_t index, uint64_t term)
{
    const struct raft_log_entry *entry = raft_log_at(&node->log, index);

    return index < raft_log_first(&node->log) || (entry != NULL && entry->term == term);
}

static unsigned part_end(const struct raft_received *received)
{
    unsigned end = received->entry_at + 1;

    while (end < received->entry_count && received->entries[end].type != RAFT_RECORD_CHANGE)
        end++;
    return end;
}

/* Entries [at, end) in memory of the core: one batch for all. */
static struct raft_entry *part_make(const struct raft_received *received, unsigned at, unsigned end)
{
    size_t bytes = 0, used = 0;

    for (unsigned i = at; i < end; i++)
        bytes += received->entries[i].payload.size_bytes;
    struct raft_entry *entries =
        (struct raft_entry *)raft_malloc((end - at) * sizeof(struct raft_entry));
    uint8_t *batch = (uint8_t *)raft_malloc(bytes);
    for (unsigned i = at; i < end; i++) {
        struct bytes payload = received->entries[i].payload;

        memcpy(batch + used, payload.base, payload.size_bytes);
        entries[i - at] = (struct raft_entry){ .term = received->entries[i].term,
            .type = (enum raft_entry_type)received->entries[i].type,
            .buf = { batch + used, payload.size_bytes },
            .batch = batch };
        used += payload.size_bytes;
    }
    return entries;
}

/* T11, from our side: a leader that asks about a place below our log would be told "no" down to its
 * own beginning, and send a snapshot that we have, for ever. What is below our snapshot is
 * committed, so its log and ours are one up to there: it is answered as if it had asked for that.
 */
static void ask_at_snapshot(const struct raft_node *node, struct raft_append_entries *append)
{
    const struct raft_record_snapshot *snapshot = &node->log.snapshot;

    if (append->n_entries > 0 || append->prev_log_index >= node->log.state.base_index ||
        append->term < raft_current_term(&node->raft))
        return;
    append->prev_log_index = snapshot->index;
    append->prev_log_term = snapshot->term;
}

/* T15: the core knows one configuration that is not committed. If another comes first, and is cut
 * off again, it falls back to the one before both. No log has a change behind one that is not
 * committed, so the core is told of that before. true: a step towards it was taken. */
static bool commit_change_before(struct raft_node *node, const struct raft_message *message)
{
    struct raft_message empty = *message;
    struct raft_append_entries *append = &empty.append_entries;
    struct raft_event event = { .type = RAFT_RECEIVE, .receive = { &empty } };
    uint64_t index = node->raft.configuration_uncommitted_index;

    if (index == 0 || index > append->prev_log_index || node->is_installing ||
        append->term < raft_current_term(&node->raft) ||
        !is_had(node, append->prev_log_index, append->prev_log_term))
        return false;
    if (index <= raft_commit_index(&node->raft)) {
        raft_node_commit_change(node, index);
        return true;
    }
    append->leader_commit = index;
    raft_node_step(node, &event);
    return true;
}

/* One part. true: the message is done with. */
static bool feed_append(struct raft_node *node, struct raft_received *received)
{
    struct raft_message message = received->message;
    struct raft_append_entries *append = &message.append_entries;
    struct raft_event event = { .type = RAFT_RECEIVE, .receive = { &message } };
    uint64_t prev = append->prev_log_index;
    struct raft_entry *entries = NULL;

    while (received->entry_at < received->entry_count &&
           is_had(node, prev + 1 + received->entry_at, received->entries[received->entry_at].term))
        received->entry_at++;
    unsigned at = received->entry_at;
    unsigned end = at < received->entry_count ? part_end(received) : at;
    append->prev_log_index = prev + at;
    if (at > 0)
        append->prev_log_term = received->entries[at - 1].term;
    if (end > at && received->entries[at].type == RAFT_RECORD_CHANGE &&
        commit_change_before(node, &message))
        return false;
    if (prev + end < raft_commit_index(&node->raft)) /* the core would lower its own to that */
        append->leader_commit = 0;
    raft_node_heap_enter(node);
    if (end > at)
        entries = part_make(received, at, end);
    raft_node_heap_leave();
    append->entries = entries;
    append->n_entries = end - at;
    received->entry_at = end;
    ask_at_snapshot(node, append);
    raft_node_step(node, &event);
    raft_node_heap_enter(node);
    if (entries != NULL)
        raft_free(entries);
    raft_node_heap_leave();
    return end == received->entry_count || node->phase != RUNNING ||
           raft_last_index(&node->raft) < prev + end; /* refused: the rest is, too */
}

/* ---- the others ------------------------------------------------------------------------------ */

/* A follower that refuses below what it has acknowledged in this term has forgotten it. */
static bool has_forgotten(struct raft_node *node, const struct raft_received *received)
{
    const struct raft_append_entries_result *result = &received->message.append_entries_result;
    raft_index match = 0;

    if (raft_state(&node->raft) != RAFT_LEADER || result->rejected == 0 ||
        result->term != raft_current_term(&node->raft))
        return false;
    if (raft_match_index(&node->raft, received->envelope.from_id, &match) != 0)
        return false;
    if (result->last_log_index >= match)
        return false;
    const struct raft_voter *voter = raft_voters_find(&node->voters, received->envelope.from_id);
    uint32_t *count = &node->forgot_counts[voter == NULL ? 0 : voter - node->voters.list];

    node->forgot_ns = env_now_ns(node->env);
    (*count)++; /* it answers so to each heartbeat: a line for each doubling */
    if ((*count & (*count - 1)) == 0)
        LOG_EVENT(node->env, LOG_ERROR, "voter.forgot", "voter=%llu has=%llu acknowledged=%llu",
            (unsigned long long)received->envelope.from_id,
            (unsigned long long)result->last_log_index, (unsigned long long)match);
    return true;
}

static bool is_wanted(struct raft_node *node, const struct raft_received *received)
{
    switch (received->message.type) {
    case RAFT_REQUEST_VOTE_RESULT:
        return raft_state(&node->raft) == RAFT_CANDIDATE; /* T10 */
    case RAFT_APPEND_ENTRIES_RESULT:
        return !has_forgotten(node, received);
    case RAFT_INSTALL_SNAPSHOT:
        return !node->is_installing && !node->is_snapshotting && node->snapshot != NULL;
    case RAFT_APPEND_ENTRIES:
    case RAFT_REQUEST_VOTE:
    case RAFT_TIMEOUT_NOW:
        return true;
    }
    return false;
}

/* The configuration and the ticket in memory of the core, which keeps them or frees them. */
static void feed_install(struct raft_node *node, const struct raft_received *received)
{
    struct raft_message message = received->message;
    struct raft_install_snapshot *install = &message.install_snapshot;
    struct raft_event event = { .type = RAFT_RECEIVE, .receive = { &message } };

    if (!raft_node_decode(node, received->configuration, &install->conf))
        return;
    raft_node_heap_enter(node);
    install->data.len = sizeof(received->ticket);
    install->data.base = raft_malloc(sizeof(received->ticket));
    memcpy(install->data.base, &received->ticket, sizeof(received->ticket));
    raft_node_heap_leave();
    node->receiving_from = received->envelope.from_id;
    raft_node_step(node, &event);
}

/* true: the message is done with. */
static bool feed(struct raft_node *node, struct raft_received *received)
{
    struct raft_event event = { .type = RAFT_RECEIVE, .receive = { &received->message } };

    received->message.server_address = "";
    if (!raft_guard_admits(node, received) || !is_wanted(node, received))
        return true;
    if (received->message.type == RAFT_APPEND_ENTRIES)
        return feed_append(node, received);
    if (received->message.type == RAFT_INSTALL_SNAPSHOT) {
        feed_install(node, received);
        return true;
    }
    if (received->message.type == RAFT_REQUEST_VOTE)
        raft_members_step_vote(node, &event);
    else
        raft_node_step(node, &event);
    return true;
}

void raft_receive_some(struct raft_node *node)
{
    for (unsigned i = 0; i < MESSAGES_TURN; i++) {
        if (node->received == NULL || node->is_voting || node->phase != RUNNING)
            return;
        struct raft_received *received = node->received;
        bool is_done = feed(node, received);
        if (node->received == received && is_done) /* a failure clears all */
            drop(node, received);
    }
    if (node->received != NULL)
        raft_node_turn(node);
}
