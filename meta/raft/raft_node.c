/* See raft_node.h. libraft allocates from its process-wide heap: each entrance sets this node's, so
 * that its memory is counted and goes with the node. */
#include "base/assert.h"
#include "base/list.h"
#include "meta/raft/raft_snapshot.h"

#define SUBMIT_ENTRIES_MAX 128
#define APPLY_ENTRIES_TURN 128
#define FORGOT_NS          2000000000u /* such a follower says so to every heartbeat */
#define CAPACITY_KIB UINT16_MAX

/* ---- libraft's heap -------------------------------------------------------------------------- */

static void *heap_malloc(void *data, size_t size_bytes)
{
    return mem_alloc((struct mem *)data, size_bytes);
}

static void heap_free(void *data, void *pointer)
{
    mem_free((struct mem *)data, pointer);
}

static void *heap_calloc(void *data, size_t count, size_t size_bytes)
{
    ASSERT(size_bytes == 0 || count <= SIZE_MAX / size_bytes);
    return mem_alloc((struct mem *)data, count * size_bytes);
}

static void *heap_realloc(void *data, void *pointer, size_t size_bytes)
{
    return mem_realloc((struct mem *)data, pointer, size_bytes);
}

static void *heap_aligned_alloc(void *data, size_t align_bytes, size_t size_bytes)
{
    return mem_alloc_aligned((struct mem *)data, size_bytes, align_bytes);
}

static void heap_aligned_free(void *data, size_t align_bytes, void *pointer)
{
    (void)align_bytes;
    mem_free((struct mem *)data, pointer);
}

void raft_node_heap_enter(struct raft_node *node)
{
    raft_heap_set(&node->heap);
}

void raft_node_heap_leave(void)
{
    raft_heap_set_default();
}

bool raft_node_decode(
    struct raft_node *node, struct bytes configuration, struct raft_configuration *out)
{
    struct raft_buffer bytes = { (void *)(uintptr_t)configuration.base, configuration.size_bytes };

    raft_node_heap_enter(node);
    int code = raft_configuration_decode(&bytes, out);
    raft_node_heap_leave();
    if (code != 0)
        raft_node_fail(node, STATUS_CORRUPT, raft_strerror(code));
    return code == 0;
}

bool raft_node_metadata(struct raft_node *node, const struct raft_record_snapshot *snapshot,
    struct raft_snapshot_metadata *out)
{
    out->index = snapshot->index;
    out->term = snapshot->term;
    out->configuration_index = snapshot->configuration_index;
    return raft_node_decode(node, snapshot->configuration, &out->configuration);
}

/* ---- proposals: staged, then submitted, then waiting for their commit ------------------------ */

void raft_node_propose(struct raft_node *node, struct raft_proposal *proposal)
{
    ASSERT(proposal->done != NULL);
    proposal->index = proposal->term = 0;
    proposal->status = STATUS_OK;
    if (node->proposal_count >= node->options.waiting_limit)
        proposal->status = STATUS_OVERLOAD;
    else if (proposal->command.size_bytes > RAFT_ENTRY_BYTES_MAX)
        proposal->status = STATUS_TOO_LARGE;
    node->proposal_count++;
    DL_APPEND(node->staged, proposal);
    raft_node_turn(node);
}

static void proposal_end(struct raft_node *node, struct raft_proposal **list,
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
static void proposals_end(struct raft_node *node, enum status submitted, enum status staged)
{
    struct raft_proposal *waiting = node->waiting, *pending = node->staged;

    node->waiting = node->staged = NULL;
    while (waiting != NULL)
        proposal_end(node, &waiting, waiting, submitted);
    while (pending != NULL)
        proposal_end(node, &pending, pending, staged);
}

/* Ends what must not be submitted; the rest of `staged` may be. */
static void proposals_refuse(struct raft_node *node)
{
    struct raft_proposal *proposal, *next;

    DL_FOREACH_SAFE(node->staged, proposal, next)
    {
        enum status status = proposal->status;

        if (status == STATUS_OK && (node->phase != RUNNING || !node->is_leader))
            status = STATUS_NOT_LEADER;
        if (status != STATUS_OK)
            proposal_end(node, &node->staged, proposal, status);
    }
}

/* All that was proposed in this turn goes as one event (T14). */
static void proposals_submit(struct raft_node *node)
{
    static const uint64_t barrier = 0;
    struct raft_entry entries[SUBMIT_ENTRIES_MAX];
    struct raft_event event = { .type = RAFT_SUBMIT };
    unsigned count = 0;
    struct raft_proposal *proposal, *next;

    proposals_refuse(node);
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
            proposal_end(node, &node->staged, proposal,
                code == RAFT_NOSPACE ? STATUS_FULL : STATUS_NOT_LEADER);
            continue;
        }
        DL_DELETE(node->staged, proposal);
        proposal->index = first++;
        proposal->term = raft_current_term(&node->raft);
        DL_APPEND(node->waiting, proposal);
    }
}

/* ---- what is committed and durable here is applied, in order, once --------------------------- */

bool raft_node_remember(struct raft_node *node, uint64_t index, struct bytes configuration)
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

void raft_node_commit_change(struct raft_node *node, uint64_t index)
{
    struct raft_event event = { .type = RAFT_CONFIGURATION, .configuration = { .index = index } };

    if (raft_node_decode(node, raft_log_at(&node->log, index)->payload, &event.configuration.conf))
        raft_node_step(node, &event);
}

/* A committed configuration goes back in. */
static void take_change(struct raft_node *node, const struct raft_log_entry *entry)
{
    if (!raft_node_remember(node, entry->index, entry->payload))
        return;
    raft_node_commit_change(node, entry->index);
    raft_members_on_committed(node, node->conf_index);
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
enum status raft_node_apply_group(struct raft_node *node, uint64_t first, uint64_t last)
{
    struct raft_proposal *ready = NULL;
    enum status status = apply_entries(node, first, last, &ready);

    if (status == STATUS_OK)
        node->applied_index = last;
    while (ready != NULL)
        proposal_end(node, &ready, ready, status == STATUS_OK ? STATUS_OK : STATUS_DEPOSED);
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

/* Some entries; asks for another turn if there are more. */
static void apply_some(struct raft_node *node)
{
    uint64_t upto = u64_min(raft_commit_index(&node->raft), node->log.durable_index);
    uint64_t first = node->applied_index + 1;
    uint64_t last = u64_min(upto, node->applied_index + APPLY_ENTRIES_TURN);

    if (node->is_installing) /* commits may run ahead of the snapshot */
        return;
    if (first <= upto) {
        enum status status = raft_node_apply_group(node, first, last);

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

void raft_node_snapshot(struct raft_node *node, uint64_t index)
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
static void snapshot_written(struct raft_node *node)
{
    struct raft_event event = { .type = RAFT_SNAPSHOT };
    const struct raft_record_snapshot *snapshot = &node->log.snapshot;
    uint64_t trailing = node->options.trailing_entries;

    if (!raft_node_metadata(node, snapshot, &event.snapshot.metadata))
        return;
    event.snapshot.trailing = (unsigned)trailing;
    raft_node_step(node, &event);
    if (node->phase != RUNNING || snapshot->index <= trailing)
        return;
    raft_log_trim(&node->log, snapshot->index - trailing + 1);
    raft_log_flush(&node->log);
}

/* ---- failure --------------------------------------------------------------------------------- */

void raft_node_fail(struct raft_node *node, enum status status, const char *reason)
{
    if (node->phase == FAILED || node->phase == CLOSING)
        return;
    LOG_EVENT(node->env, LOG_ERROR, "raft.failed", "status=%s reason=\"%s\"", status_name(status),
        reason);
    node->phase = FAILED;
    node->is_leader = false;
    env_timer_stop(node->env, &node->timer);
    raft_bootstrap_stop(node);
    if (!node->is_opened) {
        node->is_opened = true;
        node->options.on_open(node->options.context, status, reason);
        return;
    }
    proposals_end(node, STATUS_DEPOSED, STATUS_NOT_LEADER);
    node->options.on_failed(node->options.context, status, reason);
}

/* ---- one event in, its consequences out ------------------------------------------------------ */

static void on_timer(struct env_timer *timer);

static void node_arm(struct raft_node *node)
{
    uint64_t now_ms = env_now_ms(node->env);
    uint64_t wake_ms = raft_check_wake_ms((enum raft_state)raft_state(&node->raft),
        raft_timeout(&node->raft), now_ms, raft_node_heartbeat_ms(node));

    env_timer_start(node->env, &node->timer, wake_ms * 1000000u, on_timer);
}

static void node_take_state(struct raft_node *node)
{
    bool is_leader = raft_state(&node->raft) == RAFT_LEADER;

    if (is_leader == node->is_leader)
        return;
    node->is_leader = is_leader;
    LOG_EVENT(node->env, LOG_INFO, is_leader ? "raft.leading" : "raft.deposed", "id=%llu term=%llu",
        (unsigned long long)node->options.id, (unsigned long long)raft_current_term(&node->raft));
    if (!is_leader)
        proposals_end(node, STATUS_DEPOSED, STATUS_NOT_LEADER);
    node->options.on_state(node->options.context, is_leader, raft_current_term(&node->raft));
}

/* false: the node has failed. */
static bool node_take_entries(struct raft_node *node, const struct raft_update *update)
{
    if (update->entries.index <= node->applied_index) {
        raft_node_fail(node, STATUS_CORRUPT,
            "the leader's log contradicts what was applied here: one of the two disks has lost "
            "acknowledged writes");
        return false;
    }
    bool has_change = update->entries.index <= node->voters_index;

    ASSERT(!node->is_installing);
    raft_log_cut(&node->log, update->entries.index);
    node->conf_seen = u64_min(node->conf_seen, update->entries.index - 1);
    ASSERT(update->entries.index == raft_log_last(&node->log) + 1);
    for (unsigned i = 0; i < update->entries.n; i++) {
        const struct raft_entry *entry = &update->entries.batch[i];

        raft_log_append(&node->log, entry->term, (enum raft_record_type)entry->type,
            bytes_make(entry->buf.base, entry->buf.len));
        has_change |= entry->type == RAFT_CHANGE;
    }
    if (has_change && !raft_members_follow(node))
        return false;
    if (has_change)
        raft_check_members(&node->raft, &node->voters);
    return true;
}

static void node_stage_messages(
    struct raft_node *node, const struct raft_update *update, bool is_stale)
{
    for (unsigned i = 0; i < update->messages.n; i++) {
        struct raft_message message = update->messages.batch[i];

        raft_check_outgoing(&message, raft_current_term(&node->raft), is_stale);
        ASSERT(node->peers != NULL);
        if (message.type == RAFT_INSTALL_SNAPSHOT)
            raft_snapshot_send(node->snapshot, &message);
        else
            raft_peers_stage(node->peers, &message, &node->log, NULL, NULL);
    }
}

/* A message of a leader that is none any more: what the core answers is not all set. */
static bool event_is_stale(const struct raft_node *node, const struct raft_event *event)
{
    const struct raft_message *message;
    raft_term term = raft_current_term(&node->raft);

    if (event->type != RAFT_RECEIVE)
        return false;
    message = event->receive.message;
    return (message->type == RAFT_APPEND_ENTRIES && message->append_entries.term < term) ||
           (message->type == RAFT_INSTALL_SNAPSHOT && message->install_snapshot.term < term);
}

/* Term and vote are durable before anything else of this or a later update leaves; until then
 * events wait. */
static void node_take_vote(struct raft_node *node)
{
    if (raft_current_term(&node->raft) == node->log.state.term &&
        raft_voted_for(&node->raft) == node->log.state.vote)
        return;
    raft_log_vote(&node->log, raft_current_term(&node->raft), raft_voted_for(&node->raft));
    node->is_voting = !BUG(node->env, vote_not_awaited);
}

/* libraft's code of a refused event; 0: done. */
int raft_node_step_code(struct raft_node *node, struct raft_event *event)
{
    struct raft_update update;
    bool is_stale = event_is_stale(node, event);

    ASSERT(node->phase == RUNNING);
    ASSERT(!node->is_voting);
    memset(&update, 0, sizeof(update));
    event->time = env_now_ms(node->env);
    event->capacity = CAPACITY_KIB;
    raft_check_before(&node->check, &node->raft, event);
    raft_node_heap_enter(node);
    int code = raft_step(&node->raft, event, &update);
    raft_check_after(&node->check, &node->raft, event, &update, code);
    raft_node_heap_leave();
    if (code != 0)
        return code;

    node_take_vote(node);
    if ((update.flags & (RAFT_UPDATE_ENTRIES)) != 0) {
        bool is_taken = node_take_entries(node, &update);

        raft_node_heap_enter(node);
        if (event->type != RAFT_SUBMIT) /* a peer's, or the core's barrier */
            raft_free(update.entries.batch[0].batch);
        raft_node_heap_leave();
        if (!is_taken)
            return 0;
    }
    if ((update.flags & (RAFT_UPDATE_SNAPSHOT)) != 0) {
        node->is_installing = true;
        raft_install_begin(node->install, &update);
    }
    node_stage_messages(node, &update, is_stale);
    raft_log_flush(&node->log);
    if (!node->is_voting && node->peers != NULL)
        raft_peers_release(node->peers);
    node_arm(node);
    if ((update.flags & (RAFT_UPDATE_STATE)) != 0)
        node_take_state(node);
    if ((update.flags & (RAFT_UPDATE_COMMIT_INDEX)) != 0)
        raft_node_turn(node);
    return 0;
}

void raft_node_step(struct raft_node *node, struct raft_event *event)
{
    int code = raft_node_step_code(node, event);

    if (code != 0)
        raft_node_fail(node, STATUS_CORRUPT, raft_strerror(code));
}

void raft_node_restart(struct raft_node *node)
{
    ASSERT(node->phase == RUNNING);
    raft_node_heap_enter(node);
    raft_close(&node->raft, NULL);
    memset(&node->raft, 0, sizeof(node->raft));
    raft_node_heap_leave();
    node->is_init = node->is_installing = false;
    node->has_snapshot_row = node->is_snapshotting = node->starts_again = false;
    raft_start_run(node);
}

static void on_timer(struct env_timer *timer)
{
    struct raft_node *node = CONTAINER_OF(timer, struct raft_node, timer);
    struct raft_event event = { .type = RAFT_TIMEOUT };

    if (node->is_voting) /* armed again when it is durable */
        return;
    uint64_t again_ms = raft_members_on_timeout(node);
    if (again_ms != 0)
        env_timer_after_ms(node->env, &node->timer, again_ms, on_timer);
    else if (node->phase == RUNNING)
        raft_node_step(node, &event);
    if (node->transfer.id != 0)
        raft_node_turn(node);
}

static void close_begin(struct raft_node *node);

/* What the log has made durable since, as far as it still stands. */
static void take_persisted(struct raft_node *node)
{
    struct raft_event event = { .type = RAFT_PERSISTED_ENTRIES };

    if (node->is_installing || node->log.durable_index <= node->check.persisted)
        return;
    event.persisted_entries.index = node->log.durable_index;
    raft_node_step(node, &event);
}

static void turn_run(struct raft_node *node)
{
    if (node->is_voting)
        return; /* goes on when it is durable */
    take_persisted(node);
    if (node->phase == RUNNING && !node->is_voting && node->has_snapshot_row) {
        node->has_snapshot_row = false;
        node->is_snapshotting = false;
        if (!node->is_installing)
            snapshot_written(node);
    }
    if (node->phase == RUNNING)
        raft_receive_some(node);
    if (node->phase == RUNNING && !node->is_voting)
        apply_some(node);
}

static bool is_ready(struct raft_node *node)
{
    const struct raft_voter *us = raft_voters_find(&node->voters, node->options.id);

    if (node->is_sole_voter)
        return node->applied_index >= raft_commit_index(&node->raft);
    return us != NULL && (!us->is_standby || node->applied_index >= node->voters_index);
}

static void turn(struct env_req *req)
{
    struct raft_node *node = CONTAINER_OF(req, struct raft_node, turn);

    node->has_turn = false;
    if (node->phase == CLOSING) {
        close_begin(node);
        return;
    }
    if (node->phase == RUNNING)
        turn_run(node);
    if (node->phase == RUNNING && !node->is_ready_told && is_ready(node)) {
        node->is_ready_told = true;
        node->options.on_ready(node->options.context);
    }
    bool is_held = node->phase == RUNNING && (node->is_voting || raft_members_transfer_step(node));
    if (node->phase != RUNNING)
        proposals_refuse(node);
    else if (!is_held)
        proposals_submit(node);
    if ((node->staged != NULL && !is_held && !node->is_voting) || node->phase == CLOSING)
        raft_node_turn(node);
}

void raft_node_turn(struct raft_node *node)
{
    if (node->has_turn)
        return;
    node->has_turn = true;
    env_defer(node->env, &node->turn, turn);
}

/* ---- the log's callbacks, opening, closing --------------------------------------------------- */

static void log_on_failed(void *context, enum status status)
{
    struct raft_node *node = (struct raft_node *)context;

    raft_node_fail(node, status, node->log.reason);
}

static void log_on_written(void *context, const struct raft_log_written *written)
{
    struct raft_node *node = (struct raft_node *)context;

    if (node->phase == PREPARING || node->phase == BOOTSTRAPPING) {
        if (raft_log_is_idle(&node->log))
            raft_start_on_written(node);
        return;
    }
    if (node->phase != RUNNING)
        return;
    if (written->has_vote) {
        node->is_voting = false;
        if (node->starts_again) {
            raft_node_restart(node);
            return;
        }
        if (node->peers != NULL)
            raft_peers_release(node->peers);
        node_arm(node);
    }
    if (written->snapshot_index > 0 && node->is_installing &&
        written->snapshot_index == raft_log_first(&node->log) - 1) {
        raft_snapshot_written(node->snapshot);
        return;
    }
    node->has_snapshot_row = node->has_snapshot_row || written->snapshot_index > 0;
    if (!node->is_voting && !node->is_installing && node->log.durable_index > node->check.persisted)
        take_persisted(node); /* answers leave at once; the rest is for the end of the turn */
    raft_node_turn(node);
}

struct raft_node *raft_node_create(const struct raft_node_options *options)
{
    struct raft_node *node = (struct raft_node *)mem_alloc(options->env->mem, sizeof(*node));

    ASSERT(options->id > 0);
    ASSERT(options->election_ms >= 10);
    ASSERT(options->trailing_entries > RAFT_NODE_INFLIGHT_MAX); /* T11 */
    ASSERT(raft_version_number() == RAFT_VERSION_NUMBER);
    node->options = *options;
    node->env = options->env;
    node->applied_index = options->applied_index;
    node->heap = (struct raft_heap){ node->env->mem, heap_malloc, heap_free, heap_calloc,
        heap_realloc, heap_aligned_alloc, heap_aligned_free };
    return node;
}

void raft_node_open(struct raft_node *node)
{
    struct raft_log_options log = { .env = node->env,
        .directory = node->options.directory,
        .create = node->options.bootstrap,
        .on_open = raft_start_on_open,
        .on_written = log_on_written,
        .on_failed = log_on_failed,
        .context = node };

    raft_log_open(&node->log, &log);
}

enum status raft_node_listen(struct raft_node *node, uint32_t *holder_pid)
{
    struct raft_peers_options peers = { .env = node->env,
        .tls = node->options.tls,
        .cluster = node->options.cluster,
        .id = node->options.id,
        .disk = node->options.disk,
        .incarnation = node->incarnation,
        .listen = node->options.address,
        .on_message = raft_receive_on_message,
        .why_not = node->options.why_not,
        .why_not_context = node->options.context,
        .on_hello = raft_bootstrap_on_hello,
        .on_fetch = raft_snapshot_on_fetch,
        .context = node };

    if (node->peers == NULL) {
        node->snapshot = raft_snapshot_create(node);
        node->install = raft_install_create(node);
        node->peers = raft_peers_create(&peers);
    }
    if (node->phase == RUNNING)
        raft_members_place(node);
    return raft_peers_server(node->peers) != NULL ? STATUS_OK
                                                  : raft_peers_listen(node->peers, holder_pid);
}

enum status raft_node_start(struct raft_node *node, uint64_t incarnation, uint32_t *holder_pid)
{
    ASSERT(node->phase == OPEN);
    node->incarnation = incarnation;
    if (!node->is_sole_voter)
        TRY(raft_node_listen(node, holder_pid));
    if (node->options.id != 0 && node->voters.count > 0) {
        raft_start_run(node);
        return STATUS_OK;
    }
    node->phase = BOOTSTRAPPING;
    if (node->options.id == 0)
        return STATUS_OK;
    raft_peers_set(node->peers, &node->options.voters, &node->options.voters);
    raft_bootstrap_begin(node);
    return STATUS_OK;
}

void raft_node_join(struct raft_node *node, uint64_t id)
{
    ASSERT(node->options.id == 0);
    ASSERT(id != 0);
    if (node->phase != BOOTSTRAPPING)
        return;
    node->options.id = id;
    raft_start_run(node);
}

struct raft_node_status raft_node_status(struct raft_node *node)
{
    struct raft_node_status status = { .id = node->options.id,
        .is_leader = node->is_leader,
        .term = node->log.state.term,
        .applied_index = node->applied_index,
        .first_index = raft_log_first(&node->log),
        .last_index = raft_log_last(&node->log),
        .snapshot_index = node->log.snapshot.index,
        .batch_count = node->log.written_count,
        .batch_ns = node->log.written_ns,
        .is_snapshotting = node->is_snapshotting,
        .is_writing = !raft_log_is_idle(&node->log),
        .is_forked = node->forked_term > node->log.snapshot.term,
        .has_forgetful_follower = node->is_leader && node->forgot_ns != 0 &&
                                  env_now_ns(node->env) - node->forgot_ns < FORGOT_NS,
        .install_count = node->install_count };

    if (node->is_init && node->phase == RUNNING) {
        raft_id leader = 0;
        const char *address = NULL;

        raft_leader(&node->raft, &leader, &address);
        status.leader_id = leader;
        status.commit_index = raft_commit_index(&node->raft);
    }
    if (node->peers != NULL)
        status.peers = raft_peers_counts(node->peers);
    return status;
}

bool raft_node_voter_disk(struct raft_node *node, uint64_t id, struct uuid *out)
{
    const struct raft_voter *voter = raft_voters_find(&node->voters, id);

    if (voter == NULL || uuid_is_zero(voter->disk))
        return false;
    *out = voter->disk;
    return true;
}

uint32_t raft_node_others(struct raft_node *node, struct rpc_client *out[RAFT_VOTERS_MAX])
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < node->voters.count; i++) {
        uint64_t id = node->voters.list[i].id;

        if (id != node->options.id && !node->voters.list[i].is_standby)
            out[count++] = node->peers == NULL ? NULL : raft_peers_client(node->peers, id);
    }
    return count;
}

struct rpc_server *raft_node_server(struct raft_node *node)
{
    return node->peers == NULL ? NULL : raft_peers_server(node->peers);
}

static void log_on_closed(void *context)
{
    struct raft_node *node = (struct raft_node *)context;
    void (*closed)(void *context) = node->closed;
    void *closed_context = node->options.context;

    if (node->is_init) {
        raft_node_heap_enter(node);
        raft_close(&node->raft, NULL);
        raft_node_heap_leave();
    }
    mem_free(node->env->mem, node);
    closed(closed_context);
}

static void peers_on_closed(void *context)
{
    struct raft_node *node = (struct raft_node *)context;

    node->peers = NULL;
    raft_snapshot_destroy(node->snapshot);
    raft_install_destroy(node->install);
    raft_log_close(&node->log, log_on_closed);
}

static void close_begin(struct raft_node *node)
{
    if (node->snapshot != NULL) {
        raft_snapshot_stop(node->snapshot);
        if (!raft_snapshot_is_idle(node->snapshot))
            return; /* another turn comes */
    }
    if (node->is_closing)
        return;
    node->is_closing = true;
    proposals_end(node, STATUS_DEPOSED, STATUS_NOT_LEADER);
    ASSERT(node->staged == NULL); /* a closing node is not proposed to */
    raft_receive_clear(node);
    if (node->peers != NULL)
        raft_peers_close(node->peers, peers_on_closed);
    else
        raft_log_close(&node->log, log_on_closed);
}

void raft_node_close(struct raft_node *node, void (*closed)(void *context))
{
    ASSERT(node->phase != CLOSING);
    node->phase = CLOSING;
    node->is_leader = false;
    node->closed = closed;
    env_timer_stop(node->env, &node->timer);
    raft_bootstrap_stop(node);
    raft_node_turn(node);
}
