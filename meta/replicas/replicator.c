/* See replicator.h. The segments are walked in a *pass*, some thousand rows a turn, and only when
 * there is a reason: a node has changed, a row asks for a move, or a minute has passed. A pass
 * keeps the most urgent segments as a *backlog*. From that, changes are begun as their destinations
 * have time for them. A row of the backlog may be stale: then its command is refused. */
#include "meta/replicas/replicator.h"

#include <stdlib.h>

#include "base/assert.h"
#include "meta/replicas/core/replica_plan.h"
#include "meta/state/placement_set.h"
#include "net/proto/copies.h"

#define TICK_MS       250u
#define PASS_ROWS     2048u  /* in one turn */
#define PASS_AGAIN_MS 60000u /* without a reason: sizes change with no row */
#define BACKLOG_MAX   4096u
#define LOOKS_MAX     256u /* at segments that wait, in one turn */
#define CHANGES_MAX   1024u
#define STALL_MS      120000u /* a destination has copied nothing for so long */
#define SHUN_MS       600000u /* then others are preferred to it for so long */
#define STALLED_MAX   1024u   /* segments that are remembered for it */
#define NODES_MAX     LEASE_NODES_MAX

/* Beside each node of the plan. */
struct node_notes {
    uint32_t id;
    uint64_t away_ms;     /* since then; 0: it is there */
    uint64_t moved_bytes; /* of its row */
    uint64_t progress_ms;
    uint64_t shunned_ms;                 /* until then */
    uint64_t counted_bytes, named_count; /* by the pass */
};

struct change {
    struct meta_segment row; /* as it is, or is about to be */
    uint64_t size_bytes;
    bool has_command; /* in flight */
};

struct wanted {
    struct meta_segment row;
    uint32_t rank; /* its reason; behind all reasons if its copy has stalled, the latest last */
};

struct pass {
    bool is_on;
    bool is_second; /* the one before it did not know the nodes' use */
    bool has_more;  /* than the backlog holds */
    uint64_t shard, seq;
    uint64_t row_count, wanted_count, short_count, lost_count, blocked_count;
    uint32_t rank_max; /* what is less urgent is not kept */
};

struct replicator {
    struct propose *propose;
    struct reconcile *reconcile;
    struct space *space;
    const struct meta_config *config;
    struct env *env;
    struct store *store;
    struct replicator_metrics *metrics;
    struct env_timer timer;
    bool is_stopped, has_bucket;
    uint32_t command_count; /* in flight */

    uint64_t term; /* in which all below began; 0: we do not lead, and the arrays are NULL */
    struct replica_plan plan;
    struct replica_node *nodes; /* by id */
    struct node_notes *notes;
    uint64_t nodes_ms; /* when they were read */
    struct change *changes;
    uint32_t change_count, backlog_count;
    struct wanted *backlog;     /* the most urgent last; twice BACKLOG_MAX during a pass */
    struct segment_id *stalled; /* whose copies stalled, the latest last */
    uint32_t stalled_count;
    struct pass pass;
    uint64_t passed_ms; /* when the last one ended; 0: there was none */
    bool is_dirty;      /* there is a reason for the next */
};

static void on_timer(struct env_timer *timer);

static void turn_soon(struct replicator *self)
{
    if (!self->is_stopped)
        env_timer_after_ms(self->env, &self->timer, 1, on_timer);
}

/* Returns the disk space that a replica needs. A cold segment needs only a locator. */
static uint64_t size_of(struct replicator *self, const struct meta_segment *segment)
{
    if (self->has_bucket && segment->is_released && copies_bucket_has(segment))
        return 0;
    return space_segment_bytes(self->space, segment->id);
}

static struct replica_step step_of(struct replicator *self, const struct meta_segment *row)
{
    struct meta_segment segment = *row;

    if (BUG(self->env, open_segment_moved))
        segment.state = META_SEGMENT_SEALED;
    return replica_plan_step(&self->plan, &segment, size_of(self, row));
}

static void term_end(struct replicator *self)
{
    mem_free(self->env->mem, self->nodes);
    mem_free(self->env->mem, self->notes);
    mem_free(self->env->mem, self->changes);
    mem_free(self->env->mem, self->backlog);
    mem_free(self->env->mem, self->stalled);
    memset(&self->term, 0, sizeof(*self) - offsetof(struct replicator, term));
    *self->metrics = (struct replicator_metrics){ .begun_count = self->metrics->begun_count,
        .cancelled_count = self->metrics->cancelled_count };
}

/* Do we lead a cluster that has the format? Then what is here is of this term. */
static bool leads(struct replicator *self)
{
    bool is_on = store_format(self->store) >= META_ZONE_FORMAT && !self->is_stopped;
    uint64_t term = is_on ? reconcile_term(self->reconcile) : 0;

    if (term != self->term) {
        term_end(self);
        self->term = term;
        self->is_dirty = true;
    }
    return term != 0;
}

/* ---- nodes ----------------------------------------------------------------------------------- */

struct reading {
    struct replicator *self;
    struct replica_node *nodes;
    struct node_notes *notes;
    uint32_t count;
};

static enum replica_node_state state_of(struct replicator *self, const struct meta_node *row,
    struct replica_node *node, struct node_notes *notes)
{
    uint64_t now_ms = env_now_ms(self->env), after_ms = self->config->repair_after_ms, used_bytes;

    if (row->state == META_NODE_REMOVED)
        return REPLICA_REMOVED;
    if (row->state == META_NODE_LOST || row->state == META_NODE_JOINING) {
        if (notes->away_ms == 0)
            notes->away_ms = now_ms + 1;
        return after_ms != 0 && now_ms >= notes->away_ms + after_ms ? REPLICA_OVERDUE
                                                                    : REPLICA_AWAY;
    }
    notes->away_ms = 0;
    bool has_told = space_of_node(self->space, row->uuid, &used_bytes, &node->free_bytes);
    return has_told && row->state == META_NODE_ACTIVE ? REPLICA_SERVES : REPLICA_FULL;
}

static bool node_visit(void *context, const struct meta_row *row)
{
    struct reading *reading = (struct reading *)context;
    struct replicator *self = reading->self;

    if (row->node.role != META_ROLE_STORAGE ||
        (row->node.state == META_NODE_REMOVED && uuid_is_zero(row->node.replaced_by)))
        return true;
    int index = replica_plan_find(&self->plan, row->node.uuid);
    struct replica_node before = index < 0 ? (struct replica_node){ 0 } : self->nodes[index];
    struct node_notes notes = index < 0 ? (struct node_notes){ 0 } : self->notes[index];
    struct replica_node node = { .uuid = row->node.uuid,
        .zone = placement_set_zone(&row->node),
        .is_drained = row->node.mark == META_MARK_DRAIN,
        .has_stalled = env_now_ms(self->env) < notes.shunned_ms,
        .successor = row->node.replaced_by,
        .used_bytes = before.used_bytes };

    node.state = state_of(self, &row->node, &node, &notes);
    if (index < 0 || notes.moved_bytes != row->node.moved_bytes)
        notes.progress_ms = env_now_ms(self->env);
    notes.id = row->node.id;
    notes.moved_bytes = row->node.moved_bytes;
    self->is_dirty |= index < 0 || node.state != before.state || node.zone != before.zone ||
                      node.is_drained != before.is_drained ||
                      !uuid_equal(node.successor, before.successor);
    if (reading->count % 16 == 0) {
        reading->nodes = (struct replica_node *)mem_realloc(
            self->env->mem, reading->nodes, (reading->count + 16) * sizeof(node));
        reading->notes = (struct node_notes *)mem_realloc(
            self->env->mem, reading->notes, (reading->count + 16) * sizeof(notes));
    }
    reading->nodes[reading->count] = node;
    reading->notes[reading->count++] = notes;
    return reading->count < NODES_MAX;
}

static MUST_USE enum status nodes_read(struct replicator *self)
{
    struct reading reading = { .self = self };
    struct bytes item;
    struct meta_row cluster;

    TRY(store_get(self->store, store_scratch(self->store), META_TABLE_CLUSTER, 1, 0, &cluster));
    self->is_dirty |= self->has_bucket != meta_cluster_uploads(&cluster.cluster);
    self->has_bucket = meta_cluster_uploads(&cluster.cluster);
    enum status off =
        store_item_get(self->store, store_scratch(self->store), STORE_KIND_REBALANCE_OFF, 0, &item);
    uint64_t slack_bytes = off == STATUS_NOT_FOUND ? self->config->rebalance_slack_bytes : 0;
    enum status status = store_all(self->store, META_TABLE_NODE, node_visit, &reading);

    if (status != STATUS_OK) {
        mem_free(self->env->mem, reading.nodes);
        mem_free(self->env->mem, reading.notes);
        return status;
    }
    self->is_dirty |=
        reading.count != self->plan.node_count || slack_bytes != self->plan.slack_bytes;
    mem_free(self->env->mem, self->nodes);
    mem_free(self->env->mem, self->notes);
    self->nodes = reading.nodes;
    self->notes = reading.notes;
    self->plan = (struct replica_plan){ self->nodes, reading.count, slack_bytes };
    self->nodes_ms = env_now_ms(self->env);
    return STATUS_OK;
}

/* ---- changes under way ----------------------------------------------------------------------- */

static struct change *change_find(const struct replicator *self, struct segment_id id)
{
    for (uint32_t i = 0; i < self->change_count; i++) {
        if (segment_equal(self->changes[i].row.id, id))
            return &self->changes[i];
    }
    return NULL;
}

static void change_drop(struct replicator *self, struct change *change)
{
    *change = self->changes[--self->change_count];
    self->is_dirty |= self->backlog_count == 0; /* the segment may need another one */
    turn_soon(self);
}

/* NULL: there are too many. */
static struct change *change_put(struct replicator *self, const struct meta_segment *row)
{
    struct change *change = change_find(self, row->id);

    if (change == NULL && self->change_count == CHANGES_MAX)
        return NULL;
    if (self->changes == NULL)
        self->changes = (struct change *)mem_alloc(self->env->mem, CHANGES_MAX * sizeof(*change));
    if (change == NULL)
        change = &self->changes[self->change_count++];
    *change = (struct change){ .row = *row, .size_bytes = size_of(self, row) };
    return change;
}

/* The row of one that succeeded has come before. */
static void change_on_done(struct propose_command *op)
{
    struct replicator *self = (struct replicator *)op->context;
    const struct meta_segment *asked = &op->command.row.segment;
    struct change *change = change_find(self, asked->id);

    if (change == NULL || !change->has_command)
        return;
    change->has_command = false;
    if (!uuid_is_zero(asked->incoming))
        change_drop(self, change);
}

static void change_submit(struct replicator *self, struct change *change, bool cancels)
{
    struct propose_command *op = (struct propose_command *)propose_create(
        self->propose, sizeof(*op), &self->command_count, change_on_done, self);

    op->command = (struct meta_command){ .type = META_SEGMENT_COPY,
        .row = { .table = META_TABLE_SEGMENT,
            .segment = { .id = change->row.id, .set_index = change->row.set_index } } };
    if (!cancels) {
        op->command.row.segment.incoming = change->row.incoming;
        op->command.row.segment.outgoing = change->row.outgoing;
    }
    change->has_command = true;
    propose_submit(self->propose, NULL, op);
}

static bool is_stalled(const struct replicator *self, int node)
{
    return env_now_ms(self->env) >= self->notes[node].progress_ms + STALL_MS;
}

/* stalled_count: it is not among them. */
static uint32_t stalled_find(const struct replicator *self, struct segment_id id)
{
    uint32_t at = 0;

    while (at < self->stalled_count && !segment_equal(self->stalled[at], id))
        at++;
    return at;
}

/* The fault may be the segment's or the destination's: both make way for others. */
static void stalled_note(struct replicator *self, struct segment_id id, int node)
{
    uint32_t at = stalled_find(self, id);

    LOG_EVENT(self->env, LOG_WARN, "repair.stalled", "shard=%llu seq=%u node_id=%u",
        (unsigned long long)id.shard.value, id.seq, self->notes[node].id);
    self->notes[node].shunned_ms = env_now_ms(self->env) + SHUN_MS;
    self->nodes[node].has_stalled = true;
    if (self->stalled == NULL)
        self->stalled = (struct segment_id *)mem_alloc(self->env->mem, STALLED_MAX * sizeof(id));
    if (at == STALLED_MAX)
        at = 0; /* the oldest is forgotten */
    if (at < self->stalled_count)
        memmove(
            &self->stalled[at], &self->stalled[at + 1], (--self->stalled_count - at) * sizeof(id));
    self->stalled[self->stalled_count++] = id;
}

/* Counts each at its destination, or cancels it. */
static void changes_look(struct replicator *self)
{
    for (uint32_t i = 0; i < self->plan.node_count; i++)
        self->nodes[i].incoming_bytes = self->nodes[i].incoming_count = 0;
    for (uint32_t i = 0; i < self->change_count; i++) {
        struct change *change = &self->changes[i];
        int to = replica_plan_find(&self->plan, change->row.incoming);

        if (to >= 0) {
            self->nodes[to].incoming_count++;
            self->nodes[to].incoming_bytes += change->size_bytes;
        }
        bool keeps = to >= 0 && replica_plan_keeps(&self->nodes[to]);
        if (change->has_command || (keeps && !is_stalled(self, to)) ||
            BUG(self->env, change_never_cancelled))
            continue;
        if (keeps)
            stalled_note(self, change->row.id, to);
        self->metrics->cancelled_count++;
        change_submit(self, change, true);
    }
    for (uint32_t i = 0; i < self->plan.node_count; i++) { /* the next copies get their full time */
        if (self->nodes[i].incoming_count == 0 || is_stalled(self, (int)i))
            self->notes[i].progress_ms = env_now_ms(self->env);
    }
}

static void change_begin(
    struct replicator *self, const struct meta_segment *row, const struct replica_step *step)
{
    struct change *change = change_put(self, row);
    struct replica_node *to = &self->nodes[step->incoming];
    int from = replica_plan_find(&self->plan, step->outgoing);

    ASSERT(change != NULL);
    change->row.incoming = to->uuid;
    change->row.outgoing = step->outgoing;
    to->incoming_count++;
    to->incoming_bytes += change->size_bytes;
    to->used_bytes += change->size_bytes;
    if (from >= 0)
        self->nodes[from].used_bytes -= u64_min(self->nodes[from].used_bytes, change->size_bytes);
    self->metrics->begun_count++;
    change_submit(self, change, false);
}

/* What has to wait keeps its place. */
static void backlog_work(struct replicator *self)
{
    uint32_t at = self->backlog_count, end = self->backlog_count;

    while (at > 0 && end - at < LOOKS_MAX && self->change_count < CHANGES_MAX) {
        const struct meta_segment *row = &self->backlog[--at].row;
        struct replica_step step = step_of(self, row);

        if (step.verdict == REPLICA_WAIT)
            continue;
        if (step.verdict == REPLICA_MOVE && change_find(self, row->id) == NULL)
            change_begin(self, row, &step);
        memmove(&self->backlog[at], &self->backlog[at + 1], (--end - at) * sizeof(*self->backlog));
        self->is_dirty |= end == 0;
    }
    self->backlog_count = end;
}

/* ---- passes ---------------------------------------------------------------------------------- */

/* The least urgent first; among equals the oldest, which retention may take before their turn. */
static int wanted_compare(const void *left, const void *right)
{
    const struct wanted *a = (const struct wanted *)left, *b = (const struct wanted *)right;

    if (a->rank != b->rank)
        return a->rank > b->rank ? -1 : 1;
    if (a->row.seal_index != b->row.seal_index)
        return a->row.seal_index < b->row.seal_index ? -1 : 1;
    return 0; /* one command seals one segment */
}

static void backlog_sort(struct replicator *self)
{
    if (self->backlog_count > 1)
        qsort(self->backlog, self->backlog_count, sizeof(*self->backlog), wanted_compare);
    if (self->backlog_count <= BACKLOG_MAX)
        return;
    memmove(self->backlog, self->backlog + (self->backlog_count - BACKLOG_MAX),
        BACKLOG_MAX * sizeof(*self->backlog));
    self->backlog_count = BACKLOG_MAX;
    self->pass.has_more = true;
    self->pass.rank_max = self->backlog[0].rank;
}

static void backlog_add(struct replicator *self, const struct wanted *wanted)
{
    self->pass.wanted_count++;
    if (wanted->rank > self->pass.rank_max)
        return;
    if (self->backlog_count == 2 * BACKLOG_MAX)
        backlog_sort(self);
    if (self->backlog_count % 256 == 0)
        self->backlog = (struct wanted *)mem_realloc(
            self->env->mem, self->backlog, (self->backlog_count + 256) * sizeof(*wanted));
    self->backlog[self->backlog_count++] = *wanted;
}

static uint32_t rank_of(
    const struct replicator *self, struct segment_id id, enum replica_reason reason)
{
    uint32_t at = stalled_find(self, id);

    return at == self->stalled_count ? (uint32_t)reason : (uint32_t)REPLICA_BALANCE + 1 + at;
}

static void count_at(struct replicator *self, struct uuid node, uint64_t size_bytes)
{
    int index = replica_plan_find(&self->plan, node);

    if (index < 0)
        return;
    self->notes[index].counted_bytes += size_bytes;
    self->notes[index].named_count++;
}

static bool segment_visit(void *context, const struct meta_row *row, UNUSED struct bytes encoded)
{
    struct replicator *self = (struct replicator *)context;
    const struct meta_segment *segment = &row->segment;
    struct pass *pass = &self->pass;
    uint64_t size_bytes = size_of(self, segment);
    struct replica_step step = step_of(self, segment);

    for (uint8_t i = 0; i < segment->replica_count; i++)
        count_at(self, segment->replicas[i],
            uuid_equal(segment->replicas[i], segment->outgoing) ? 0 : size_bytes);
    if (!uuid_is_zero(segment->incoming)) {
        count_at(self, segment->incoming, size_bytes);
        if (change_find(self, segment->id) == NULL) /* a leader before us began it */
            (void)change_put(self, segment);
    }
    pass->short_count += step.there_count < segment->replica_count;
    pass->lost_count += step.removed_count == segment->replica_count &&
                        !copies_bucket_has(segment) &&
                        (segment->length > 0 || segment->state == META_SEGMENT_OPEN);
    pass->blocked_count += step.verdict == REPLICA_NO_PLACE;
    if (step.verdict == REPLICA_MOVE || step.verdict == REPLICA_WAIT)
        backlog_add(self, &(struct wanted){ *segment, rank_of(self, segment->id, step.reason) });
    return ++pass->row_count % PASS_ROWS != 0;
}

static void pass_begin(struct replicator *self, bool is_second)
{
    self->pass = (struct pass){ .is_on = true, .is_second = is_second, .rank_max = UINT32_MAX };
    self->is_dirty = false;
    self->backlog_count = 0;
    for (uint32_t i = 0; i < self->plan.node_count; i++)
        self->notes[i].counted_bytes = self->notes[i].named_count = 0;
}

/* The end of `storage replace`. The state machine looks again whether a row names the node. */
static void remove_replaced(struct replicator *self, const struct replica_node *node)
{
    struct propose_command *op = (struct propose_command *)propose_create(
        self->propose, sizeof(*op), &self->command_count, NULL, NULL);

    op->command = (struct meta_command){ .type = META_NODE_REMOVE,
        .epoch = 1,
        .row = { .table = META_TABLE_NODE, .node = { .uuid = node->uuid } } };
    propose_submit(self->propose, NULL, op);
}

static void pass_tell(struct replicator *self)
{
    const struct pass *pass = &self->pass;
    struct replicator_metrics *metrics = self->metrics;

    if (pass->lost_count > metrics->lost_count)
        LOG_EVENT(self->env, LOG_ERROR, "repair.no_copy", "segments=%llu",
            (unsigned long long)pass->lost_count);
    if (pass->blocked_count > 0 && metrics->blocked_count == 0)
        LOG_EVENT(self->env, LOG_WARN, "repair.no_place", "segments=%llu",
            (unsigned long long)pass->blocked_count);
    metrics->short_count = pass->short_count;
    metrics->lost_count = pass->lost_count;
    metrics->blocked_count = pass->blocked_count;
}

static void pass_end(struct replicator *self)
{
    self->pass.is_on = false;
    self->passed_ms = env_now_ms(self->env);
    backlog_sort(self);
    pass_tell(self);
    for (uint32_t i = 0; i < self->plan.node_count; i++) {
        struct replica_node *node = &self->nodes[i];

        node->used_bytes = self->notes[i].counted_bytes;
        if (self->notes[i].named_count == 0 && !uuid_is_zero(node->successor) &&
            node->state != REPLICA_REMOVED)
            remove_replaced(self, node);
    }
    if (self->pass.wanted_count == 0 && !self->pass.is_second && !self->is_dirty &&
        replica_plan_is_uneven(&self->plan))
        pass_begin(self, true);
}

/* The pause between two grows with the rows, unless the last one left work behind. */
static bool is_pass_due(const struct replicator *self)
{
    uint64_t pause_ms = TICK_MS + self->pass.row_count / 16;

    if (self->passed_ms == 0 || (self->pass.has_more && self->backlog_count == 0))
        return true;
    return env_now_ms(self->env) >=
           self->passed_ms + pause_ms + (self->is_dirty ? 0 : PASS_AGAIN_MS);
}

static MUST_USE enum status turn(struct replicator *self)
{
    struct pass *pass = &self->pass;
    bool is_done = false;

    if (self->nodes_ms == 0 || env_now_ms(self->env) >= self->nodes_ms + TICK_MS)
        TRY(nodes_read(self));
    if (!pass->is_on && is_pass_due(self))
        pass_begin(self, false);
    if (pass->is_on)
        TRY(store_each(self->store, META_TABLE_SEGMENT, &pass->shard, &pass->seq, segment_visit,
            self, &is_done));
    if (is_done)
        pass_end(self);
    if (pass->is_on) {
        turn_soon(self);
    } else if (!self->reconcile->is_disk_low) {
        changes_look(self);
        backlog_work(self);
    }
    self->metrics->change_count = self->change_count;
    return STATUS_OK;
}

static void on_timer(struct env_timer *timer)
{
    struct replicator *self = CONTAINER_OF(timer, struct replicator, timer);

    env_timer_after_ms(self->env, &self->timer, TICK_MS, on_timer);
    if (!leads(self) || !space_is_known(self->space))
        return;
    enum status status = turn(self);
    if (status == STATUS_OK)
        return;
    LOG_EVENT(self->env, LOG_WARN, "repair.not_planned", "status=%s", status_name(status));
    env_timer_after_ms(self->env, &self->timer, PASS_AGAIN_MS, on_timer);
}

/* ---- from outside ---------------------------------------------------------------------------- */

static bool names_one_that_leaves(const struct replicator *self, const struct meta_segment *segment)
{
    for (uint8_t i = 0; i < segment->replica_count; i++) {
        int index = replica_plan_find(&self->plan, segment->replicas[i]);

        if (index < 0 || self->nodes[index].is_drained || self->nodes[index].state >= REPLICA_AWAY)
            return true;
    }
    return false;
}

void replicator_on_row(struct replicator *self, const struct meta_row *row)
{
    const struct meta_segment *segment = &row->segment;

    if (row->table != META_TABLE_SEGMENT || self->term == 0)
        return;
    struct change *change = change_find(self, segment->id);
    if (!row->deleted && !uuid_is_zero(segment->incoming)) {
        (void)change_put(self, segment);
    } else if (change != NULL) {
        int to = replica_plan_find(&self->plan, change->row.incoming);

        if (to >= 0 && meta_segment_place(segment, change->row.incoming) >= 0)
            self->notes[to].progress_ms = env_now_ms(self->env);
        change_drop(self, change);
    } else {
        self->is_dirty |= names_one_that_leaves(self, segment) ||
                          (!row->deleted && step_of(self, segment).verdict != REPLICA_STAY);
    }
}

enum status replicator_on_call(struct replicator *self, struct rpc_request *request)
{
    if (!leads(self))
        return self->reconcile->is_leading ? STATUS_VERSION : STATUS_NOT_LEADER;
    if (self->passed_ms == 0)
        return STATUS_AGAIN;
    TRY(nodes_read(self)); /* the caller may have changed something just now */
    struct copies copies = { .rebalances = self->plan.slack_bytes != 0,
        .is_settled = !self->is_dirty && !self->pass.is_on && self->backlog_count == 0 &&
                      self->change_count == 0,
        .blocked_count = self->metrics->blocked_count };
    size_t size_bytes =
        COPIES_HEAD_BYTES + (size_t)self->plan.node_count * (COPIES_NODE_BYTES + sizeof(uint64_t));
    uint8_t *bytes = (uint8_t *)mem_alloc(self->env->mem, size_bytes);
    struct writer head = writer_make(bytes, COPIES_HEAD_BYTES);
    struct writer rest = writer_make(bytes + COPIES_HEAD_BYTES, size_bytes - COPIES_HEAD_BYTES);
    uint64_t file_bytes[LEASE_NODES_MAX];

    for (uint32_t i = 0; i < self->plan.node_count; i++) {
        struct copies_node node = { .uuid = self->nodes[i].uuid };

        if (self->nodes[i].state > REPLICA_FULL ||
            !space_of_node(self->space, node.uuid, &node.used_bytes, &node.free_bytes))
            continue;
        copies_node_encode(&rest, &node);
        file_bytes[copies.node_count++] = space_file_bytes(self->space, node.uuid);
    }
    for (uint32_t i = 0; i < copies.node_count; i++)
        writer_u64_le(&rest, file_bytes[i]);
    copies_encode_begin(&head, &copies);
    ASSERT(!head.failed);
    ASSERT(!rest.failed);
    rpc_request_answer(request, STATUS_OK, bytes_make(bytes, COPIES_HEAD_BYTES + rest.used_bytes));
    mem_free(self->env->mem, bytes);
    return STATUS_OK;
}

struct replicator *replicator_create(struct propose *propose, struct reconcile *reconcile,
    struct space *space, const struct meta_config *config, struct replicator_metrics *metrics)
{
    struct env *env = propose->env;
    struct replicator *self = (struct replicator *)mem_alloc(env->mem, sizeof(*self));

    self->propose = propose;
    self->reconcile = reconcile;
    self->space = space;
    self->config = config;
    self->env = env;
    self->store = propose->store;
    self->metrics = metrics;
    env_timer_after_ms(env, &self->timer, TICK_MS, on_timer);
    return self;
}

void replicator_stop(struct replicator *self)
{
    self->is_stopped = true;
    env_timer_stop(self->env, &self->timer);
}

void replicator_destroy(struct replicator *self)
{
    ASSERT(self->is_stopped);
    ASSERT(self->command_count == 0);
    term_end(self);
    mem_free(self->env->mem, self);
}
