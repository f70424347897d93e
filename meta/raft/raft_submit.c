/* See raft_submit.h. */
#include "meta/raft/raft_submit.h"

#include "base/assert.h"

#define SUBMIT_ENTRIES_MAX 128

void raft_submit_end(struct raft_node *node, struct raft_proposal **list,
    struct raft_proposal *proposal, enum status status)
{
    DL_DELETE(*list, proposal);
    ASSERT(node->proposal_count > 0);
    node->proposal_count--;
    proposal->status = status;
    proposal->done(proposal);
}

/* What was submitted is uncertain; what was not has not happened. A callback may propose again:
 * that waits for the next turn. */
void raft_submit_end_all(struct raft_node *node, enum status submitted, enum status staged)
{
    struct raft_proposal *waiting = node->waiting, *pending = node->staged;

    node->waiting = node->staged = NULL;
    while (waiting != NULL)
        raft_submit_end(node, &waiting, waiting, submitted);
    while (pending != NULL)
        raft_submit_end(node, &pending, pending, staged);
}

/* Ends what must not be submitted; the rest of `staged` may be. */
void raft_submit_refuse(struct raft_node *node)
{
    struct raft_proposal *proposal, *next;

    DL_FOREACH_SAFE(node->staged, proposal, next)
    {
        enum status status = proposal->status;

        if (status == STATUS_OK && (node->phase != RUNNING || !node->is_leader))
            status = STATUS_NOT_LEADER;
        if (status != STATUS_OK)
            raft_submit_end(node, &node->staged, proposal, status);
    }
}

/* All that was proposed in this turn goes as one event (T14). */
void raft_submit_staged(struct raft_node *node)
{
    static const uint64_t barrier = 0;
    struct raft_entry entries[SUBMIT_ENTRIES_MAX];
    struct raft_event event = { .type = RAFT_SUBMIT };
    unsigned count = 0;
    struct raft_proposal *proposal, *next;

    raft_submit_refuse(node);
    DL_FOREACH(node->staged, proposal)
    {
        bool is_barrier = proposal->command.size_bytes == 0;
        const void *base = is_barrier ? (const void *)&barrier : proposal->command.base;

        if (count == SUBMIT_ENTRIES_MAX)
            break;
        entries[count] = (struct raft_entry){ .term = raft_current_term(&node->raft),
            .type = is_barrier ? RAFT_BARRIER : RAFT_COMMAND,
            .buf = { (void *)(uintptr_t)base, is_barrier ? 8 : proposal->command.size_bytes } };
        entries[count].batch = entries[count].buf.base; /* copied by us, not touched by libraft */
        count++;
    }
    if (count == 0)
        return;
    uint64_t first = raft_log_last(&node->log) + 1;
    event.submit.entries = entries;
    event.submit.n = count;
    int code = raft_node_step_code(node, &event);
    if (code != 0 && code != RAFT_NOTLEADER && code != RAFT_NOSPACE) {
        raft_node_fail(node, STATUS_CORRUPT, raft_strerror(code));
        return;
    }
    DL_FOREACH_SAFE(node->staged, proposal, next)
    {
        if (count-- == 0)
            break;
        if (code != 0) {
            raft_submit_end(node, &node->staged, proposal,
                code == RAFT_NOSPACE ? STATUS_FULL : STATUS_NOT_LEADER);
            continue;
        }
        DL_DELETE(node->staged, proposal);
        proposal->index = first++;
        proposal->term = raft_current_term(&node->raft);
        DL_APPEND(node->waiting, proposal);
    }
}
