/* How a node starts: what the disk says is verified; an empty log gets its first entry (alone) or
 * waits for it (raft_bootstrap.c); a sole voter makes term + 1 and its own vote durable before the
 * core sees anything (T3). */
#include "base/assert.h"
#include "base/text.h"
#include "meta/raft/raft_snapshot.h"

static bool is_blank(const struct raft_node *node)
{
    return raft_log_last(&node->log) == 0 && node->log.snapshot.index == 0;
}

/* It is one of several that make a new cluster, if its log is blank. */
static bool is_several(const struct raft_node *node)
{
    return node->options.voters.count > 1 && !node->options.joins;
}

static struct raft_entry *entries_for_start(struct raft_node *node, unsigned *count)
{
    uint64_t first = raft_log_first(&node->log);
    uint64_t total = raft_log_last(&node->log) + 1 - first;
    struct raft_entry *entries =
        (struct raft_entry *)mem_alloc(node->env->mem, (total + 1) * sizeof(*entries));

    for (uint64_t i = 0; i < total; i++) {
        const struct raft_log_entry *entry = raft_log_at(&node->log, first + i);

        ASSERT(entry != NULL);
        entries[i].term = entry->term;
        entries[i].type = (enum raft_entry_type)entry->type;
        entries[i].buf.base = (void *)(uintptr_t)entry->payload.base;
        entries[i].buf.len = entry->payload.size_bytes;
        entries[i].batch = entries[i].buf.base;
    }
    *count = (unsigned)total;
    return entries;
}

static void raft_set_up(struct raft_node *node)
{
    raft_node_heap_enter(node);
    int code = raft_init(&node->raft, NULL, NULL, node->options.id, node->options.address);
    raft_node_heap_leave();
    ASSERT(code == 0);
    node->is_init = true;
    node->raft.tracer = NULL;
    raft_seed(&node->raft, (unsigned)env_random(node->env));
    raft_set_pre_vote(&node->raft, true);
    raft_set_election_timeout(&node->raft, node->options.election_ms);
    raft_set_heartbeat_timeout(&node->raft, raft_node_heartbeat_ms(node));
    raft_set_install_snapshot_timeout(
        &node->raft, BUG(node->env, snapshot_not_sent_again) ? 60000 : RAFT_NODE_INSTALL_MS);
    raft_set_max_inflight_entries(&node->raft, RAFT_NODE_INFLIGHT_MAX);
    node->check = (struct raft_check){ .id = node->options.id,
        .is_sole_voter = node->is_sole_voter,
        .inflight_max = RAFT_NODE_INFLIGHT_MAX };
}

/* RAFT_START with what is on disk. */
void raft_start_run(struct raft_node *node)
{
    struct raft_event event = { .type = RAFT_START };
    struct raft_snapshot_metadata metadata;
    const struct raft_record_snapshot *snapshot = &node->log.snapshot;
    unsigned count;

    if (node->peers != NULL) /* before it is among them: nobody connects to itself */
        raft_peers_set_own(node->peers, node->options.id, raft_node_own_address(node));
    raft_members_place(node);
    raft_set_up(node);
    event.start.term = node->log.state.term;
    event.start.voted_for = node->log.state.vote;
    event.start.start_index = raft_log_first(&node->log);
    node->conf_seen = raft_log_first(&node->log) - 1;
    node->conf_index = 0;
    if (snapshot->index > 0) {
        event.start.metadata = &metadata;
        if (!raft_node_remember(node, snapshot->configuration_index, snapshot->configuration) ||
            !raft_node_metadata(node, snapshot, &metadata))
            return;
    }
    struct raft_entry *entries = entries_for_start(node, &count);
    event.start.entries = entries;
    event.start.n_entries = count;
    node->phase = RUNNING;
    raft_node_step(node, &event);
    mem_free(node->env->mem, entries);
    raft_node_turn(node);
}

static enum status blank_verify(struct raft_node *node, const char **reason)
{
    if (node->options.joins) {
        node->options.id = 0;
        return STATUS_OK;
    }
    *reason = "this node is not a member of a cluster yet: start it with --join, or with its "
              "original --voters and --voter";
    return is_several(node) && raft_voters_find(&node->options.voters, node->options.id) != NULL
               ? STATUS_OK
               : STATUS_INVALID;
}

/* Who we are is the configuration's word, by our disk. The first entry of a sole voter names no
 * disk. A newcomer may have no more than that entry, but it has never voted. */
static enum status voters_verify(struct raft_node *node, const char **reason)
{
    const struct raft_voter *first = &node->voters.list[0];
    const struct raft_voter *us = raft_voters_of_disk(&node->voters, node->options.disk);

    if (node->voters.count == 1 && uuid_is_zero(first->disk) &&
        (node->options.bootstrap || node->log.state.vote == first->id))
        us = first;
    node->options.id = us == NULL ? 0 : us->id;
    *reason = "raft.db belongs to a voter with another disk (it was copied from another "
              "directory), or to an unfinished join, which --join resumes." REFUSAL_VOTER;
    return us != NULL || node->options.joins ? STATUS_OK : STATUS_CONFLICT;
}

/* raft.db holds a snapshot that state.db does not: was the power cut between the two? Then the file
 * is there (raft_snapshot.h). What is applied now. */
static uint64_t install_go_on(struct raft_node *node)
{
    uint64_t index = node->log.snapshot.index;
    char path[ENV_PATH_BYTES_MAX];

    (void)text_format(path, sizeof(path), "%s/" RAFT_INSTALL_NAME, node->options.directory);
    enum status status = node->options.copy_restore(node->options.context, path, index);
    if (status == STATUS_OK)
        node->applied_index = index;
    LOG_EVENT(node->env, status == STATUS_OK ? LOG_INFO : LOG_WARN, "snapshot.goes_on",
        "index=%llu status=%s", (unsigned long long)index, status_name(status));
    return node->applied_index;
}

static enum status open_verify(struct raft_node *node, const char **reason)
{
    uint64_t applied = node->applied_index;

    if (applied > raft_log_last(&node->log)) {
        *reason = "state.db is ahead of raft.db: one of them is from another copy of the "
                  "directory." REFUSAL_VOTER;
        return STATUS_CORRUPT;
    }
    if (applied < node->log.state.base_index && node->options.copy_restore != NULL)
        applied = install_go_on(node);
    if (applied < u64_max(node->log.state.base_index, node->log.snapshot.index)) {
        *reason = "state.db is older than the first entry of the Raft log: it was restored or "
                  "lost." REFUSAL_VOTER;
        return STATUS_CORRUPT;
    }
    if (is_blank(node))
        return blank_verify(node, reason);
    *reason = "raft.db names no configuration that can be read." REFUSAL_VOTER;
    TRY(raft_members_read(node));
    return voters_verify(node, reason);
}

static void open_report(struct raft_node *node)
{
    node->phase = OPEN;
    node->is_opened = true;
    node->options.on_open(node->options.context, STATUS_OK, "");
}

void raft_start_on_open(void *context, enum status status)
{
    struct raft_node *node = (struct raft_node *)context;
    const char *reason = node->log.reason;
    bool begins_era = status == STATUS_OK && raft_era_finish(node);

    if (status == STATUS_OK && node->options.bootstrap && !is_several(node) && !node->options.joins)
        raft_bootstrap_stage(node, NULL);
    if (status == STATUS_OK)
        status = open_verify(node, &reason);
    if (status != STATUS_OK) {
        raft_node_fail(node, status, reason);
        return;
    }
    const struct raft_voter *us = raft_voters_find(&node->voters, node->options.id);
    node->is_sole_voter = us != NULL && node->voters.count == 1;
    node->phase = PREPARING;
    if (us != NULL && !us->is_standby && raft_voters_voting_count(&node->voters) == 1)
        raft_log_vote(&node->log, node->log.state.term + 1, node->options.id); /* T3 */
    else if (begins_era ||
             is_blank(node)) /* the head file proves from now on that there is a log */
        raft_log_vote(&node->log, node->log.state.term, node->log.state.vote);
    else
        open_report(node);
    if (node->phase == PREPARING)
        raft_log_flush(&node->log);
}

void raft_start_on_written(struct raft_node *node)
{
    const char *reason = "the first entry cannot be read";

    if (node->phase == PREPARING) {
        open_report(node);
        return;
    }
    enum status status = open_verify(node, &reason);
    if (status != STATUS_OK)
        raft_node_fail(node, status, reason);
    else if (node->voters.count > 0)
        raft_start_run(node);
}
