/* What is committed and durable here goes to the state machine, in order, once; what the state
 * machine has made durable may leave the log. */
#include "meta/raft/raft_apply.h"

#include "base/assert.h"
#include "base/list.h"
#include "meta/raft/raft_submit.h"

#define APPLY_ENTRIES_TURN 128

/* The newest configuration is remembered for the next snapshot. */
MUST_USE bool raft_apply_remember(
    struct raft_node *node, uint64_t index, struct bytes configuration)
{
    if (raft_check_configuration(configuration) != STATUS_OK ||
        configuration.size_bytes > sizeof(node->conf)) {
        raft_node_fail(node, STATUS_CORRUPT, "a configuration in raft.db cannot be read");
        return false;
    }
    memcpy(node->conf, configuration.base, configuration.size_bytes);
    node->conf_bytes = configuration.size_bytes;
    node->conf_index = index;
    return true;
}

/* A committed configuration goes back in. */
static void take_change(struct raft_node *node, const struct raft_log_entry *entry)
{
    struct raft_event event = { .type = RAFT_CONFIGURATION };
    struct raft_buffer bytes = { (void *)(uintptr_t)entry->payload.base,
        entry->payload.size_bytes };

    if (!raft_apply_remember(node, entry->index, entry->payload))
        return;
    event.configuration.index = entry->index;
    raft_node_heap_enter(node);
    int code = raft_configuration_decode(&bytes, &event.configuration.conf);
    raft_node_heap_leave();
    if (code != 0) {
        raft_node_fail(node, STATUS_CORRUPT, raft_strerror(code));
        return;
    }
    raft_node_step(node, &event);
}

static struct raft_proposal *waiting_for(struct raft_node *node, uint64_t index, uint64_t term)
{
    struct raft_proposal *proposal = node->waiting; /* sorted: it can only be the first */

    if (proposal == NULL || proposal->index != index || proposal->term != term)
        return NULL;
    return proposal;
}

/* Gives [first, last] to the state machine; who waits for one of them moves to *ready. */
static enum status apply_entries(
    struct raft_node *node, uint64_t first, uint64_t last, struct raft_proposal **ready)
{
    const struct raft_node_options *options = &node->options;
    uint64_t term = 0;

    TRY(options->apply_begin(options->context));
    for (uint64_t i = first; i <= last; i++) {
        const struct raft_log_entry *entry = raft_log_at(&node->log, i);

        ASSERT(entry != NULL);
        ASSERT(entry->term >= term);
        term = entry->term;
        struct raft_proposal *proposal = waiting_for(node, i, term);
        if (proposal != NULL) {
            DL_DELETE(node->waiting, proposal);
            DL_APPEND(*ready, proposal);
        }
        if (entry->type == RAFT_RECORD_COMMAND)
            TRY(options->apply(options->context, i, term, entry->payload, proposal));
    }
    return options->apply_end(options->context, last, term);
}

/* One transaction of the state machine, then the answers. */
static enum status apply_group(struct raft_node *node, uint64_t first, uint64_t last)
{
    struct raft_proposal *ready = NULL;
    enum status status = apply_entries(node, first, last, &ready);

    if (status == STATUS_OK)
        node->applied_index = last;
    while (ready != NULL)
        raft_submit_end(node, &ready, ready, status == STATUS_OK ? STATUS_OK : STATUS_DEPOSED);
    return status;
}

/* Configurations up to what is both committed and applied; after a start the state machine may be
 * ahead of what is known to be committed. */
static void take_changes(struct raft_node *node, uint64_t upto)
{
    uint64_t last = u64_min(upto, node->applied_index);

    if (last > node->conf_seen)
        node->conf_seen = u64_max(node->conf_seen, raft_log_first(&node->log) - 1);
    while (node->conf_seen < last && node->phase == RUNNING && !node->is_voting) {
        const struct raft_log_entry *entry = raft_log_at(&node->log, ++node->conf_seen);

        ASSERT(entry != NULL);
        if (entry->type == RAFT_RECORD_CHANGE && entry->index > node->conf_index)
            take_change(node, entry);
    }
}

void raft_apply_some(struct raft_node *node)
{
    uint64_t upto = u64_min(raft_commit_index(&node->raft), node->log.durable_index);
    uint64_t first = node->applied_index + 1;
    uint64_t last = u64_min(upto, node->applied_index + APPLY_ENTRIES_TURN);

    if (node->is_installing) /* commits may run ahead of the snapshot */
        return;
    if (first <= upto) {
        enum status status = apply_group(node, first, last);

        if (status != STATUS_OK) {
            raft_node_fail(node, status, "state.db could not be written");
            return;
        }
    }
    take_changes(node, upto);
    if (node->applied_index < upto)
        raft_node_turn(node);
}

/* ---- snapshots ------------------------------------------------------------------------------- */

void raft_apply_snapshot(struct raft_node *node, uint64_t index)
{
    const struct raft_log_entry *entry = raft_log_at(&node->log, index);

    ASSERT(index <= node->applied_index);
    if (node->phase != RUNNING || node->is_snapshotting || node->is_installing || node->is_voting ||
        node->conf_index > index || node->conf_seen < index ||
        index > raft_commit_index(&node->raft) || node->raft.configuration_uncommitted_index != 0)
        return;
    if (index <= node->log.snapshot.index || entry == NULL)
        return;
    struct raft_record_snapshot snapshot = { .index = index,
        .term = entry->term,
        .configuration_index = node->conf_index,
        .configuration = bytes_make(node->conf, node->conf_bytes) };
    node->is_snapshotting = true;
    raft_log_snapshot(&node->log, &snapshot);
    raft_log_flush(&node->log);
}

/* The snapshot's row is durable: the core may forget, then the log. */
void raft_apply_snapshot_written(struct raft_node *node)
{
    struct raft_event event = { .type = RAFT_SNAPSHOT };
    struct raft_snapshot_metadata *metadata = &event.snapshot.metadata;
    const struct raft_record_snapshot *snapshot = &node->log.snapshot;
    struct raft_buffer bytes = { (void *)(uintptr_t)snapshot->configuration.base,
        snapshot->configuration.size_bytes };
    uint64_t trailing = node->options.trailing_entries;

    metadata->index = snapshot->index;
    metadata->term = snapshot->term;
    metadata->configuration_index = snapshot->configuration_index;
    event.snapshot.trailing = (unsigned)trailing;
    raft_node_heap_enter(node);
    int code = raft_configuration_decode(&bytes, &metadata->configuration);
    raft_node_heap_leave();
    if (code != 0) {
        raft_node_fail(node, STATUS_CORRUPT, raft_strerror(code));
        return;
    }
    raft_node_step(node, &event);
    if (node->phase != RUNNING || snapshot->index <= trailing)
        return;
    raft_log_trim(&node->log, snapshot->index - trailing + 1);
    raft_log_flush(&node->log);
}
