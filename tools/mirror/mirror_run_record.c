/* Stores what the run knows at the target (net/proto/mirror_state.h), so that health checks and a
 * failover need neither the mirror nor the source. See mirror_run_private.h.
 *
 * The time up to which the copy is complete is first taken on the mirror's monotonic clock. Before
 * each write, the mirror asks for the target's cluster time, and assumes that the answer took no
 * time. So a delay can make the stored time too early, but never too late. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/checksum.h"
#include "base/text.h"
#include "tools/admin/cluster/admin_mirrors.h"
#include "tools/mirror/mirror_catalog.h"
#include "tools/mirror/mirror_picture_gaps.h"
#include "tools/mirror/mirror_problem.h"
#include "tools/mirror/mirror_run_private.h"

#define ARENA_BYTES  (SIZE_MAX / 2) /* the picture limits the size of a state */
#define CALL_MS      2000u
#define LAST_CALL_MS 700u  /* the process is about to end */
#define RETRY_MS     5000u /* after a failure; each attempt can hold up a round */
#define SETTLE_MS    3000u /* a new run needs a moment to confirm what an earlier one has copied */

struct draft {
    struct mirror_run *run;
    struct arena arena; /* owns the texts, because the run's problems change during a call */
    struct mirror_state state;
    uint64_t now_ms, lag_ms; /* on the mirror's clock */
    bool has_unseen;         /* a queue without a flow was not seen, and may have messages */
    bool has_unfinished, has_gap;
    bool is_last; /* the run is ending */
};

/* ---- entries --------------------------------------------------------------------------------- */

static void entry_add(struct draft *draft, enum mirror_state_kind kind, const char *subject,
    const struct mirror_problem *problem, uint64_t left_count)
{
    struct mirror_state *state = &draft->state;
    struct arena *arena = &draft->arena;

    state->entries = (struct mirror_state_entry *)mirror_catalog_grow(
        arena, state->entries, state->entry_count, sizeof(*state->entries));
    ASSERT(state->entries != NULL);
    state->entries[state->entry_count++] = (struct mirror_state_entry){ .kind = kind,
        .subject = arena_copy(arena, bytes_from_text(subject)),
        .why = arena_copy(arena, bytes_from_text(problem->why)),
        .hint = arena_copy(arena, bytes_from_text(problem->hint)),
        .left_count = left_count };
    draft->has_gap |= kind == MIRROR_STATE_GAP;
    draft->has_unfinished |= kind == MIRROR_STATE_UNFINISHED;
}

static enum mirror_state_kind kind_of(const struct mirror_problem *problem)
{
    return problem->code == ADMIN_DONE ? MIRROR_STATE_REMARK : MIRROR_STATE_GAP;
}

static int entry_compare(const void *left, const void *right)
{
    const struct mirror_state_entry *a = (const struct mirror_state_entry *)left;
    const struct mirror_state_entry *b = (const struct mirror_state_entry *)right;

    if (a->kind != b->kind)
        return a->kind < b->kind ? -1 : 1;
    int order = member_compare(a->subject, b->subject);
    return order != 0 ? order : member_compare(a->why, b->why);
}

static void subjects_add(struct draft *draft)
{
    const struct mirror_run *run = draft->run;
    const struct admin_error *error = &run->admin->error;

    for (const struct mirror_subject *subject = run->subjects; subject != NULL;
        subject = (const struct mirror_subject *)subject->hh.next) {
        if (subject->problem == NULL)
            continue;
        enum mirror_state_kind kind = kind_of(subject->problem);

        if (kind == MIRROR_STATE_REMARK && strcmp(subject->name, "shards") == 0)
            kind = MIRROR_STATE_SHARDS;
        entry_add(draft, kind, subject->name, subject->problem, 0);
    }
    if (run->extras_problem != NULL)
        entry_add(draft, kind_of(run->extras_problem), "delayed messages", run->extras_problem, 0);
    /* An outage ends a run only at its start, or with --until-caught-up. The lag shows that. */
    if (draft->is_last && error->code != ADMIN_DONE && error->code != ADMIN_UNREACHABLE) {
        struct mirror_problem problem;

        (void)mirror_problem_set(
            &problem, error->code, error->hint, "the mirror has ended: %s", error->text);
        entry_add(draft, MIRROR_STATE_GAP, "the source", &problem, 0);
        return;
    }
    if (run->source_outage.is_said)
        entry_add(draft, MIRROR_STATE_OUTAGE, "source", &run->source_outage.problem, 0);
    if (run->target_outage.is_said)
        entry_add(draft, MIRROR_STATE_OUTAGE, "target", &run->target_outage.problem, 0);
}

/* ---- topics ---------------------------------------------------------------------------------- */

/* Returns true if each queue of the source either has a known lag or needs no lane yet. */
static bool flows_judge(
    struct draft *draft, const struct mirror_picture_topic *topic, const struct mirror_track *track)
{
    bool is_known = true;

    for (uint32_t i = 0; i < topic->source->queue_count; i++) {
        const struct mirror_queue *queue = &topic->source->queues[i];
        const struct mirror_flow *flow =
            mirror_copy_flow_find(&draft->run->copy, &topic->lanes[i].lane);

        if (flow != NULL && mirror_copy_flow_is_lag_known(flow))
            draft->lag_ms = u64_max(draft->lag_ms, mirror_copy_flow_lag_ms(flow));
        else if (flow != NULL || topic->kind == MIRROR_TOPIC)
            is_known = false;
        else if (!queue->is_seen)
            draft->has_unseen = true;
        else
            is_known = is_known && (track->is_shut || queue->min_offset >= queue->max_offset);
    }
    return is_known;
}

/* Returns the number of messages that a group has not consumed in its deferred retries. */
static uint64_t deferred_count(const struct mirror_picture *picture, uint32_t index)
{
    const struct mirror_topic *topic = picture->topics[index].source;
    const struct mirror_picture_group *group = mirror_picture_group(picture, topic->group);
    uint64_t count = 0;

    for (uint32_t i = 0; i < topic->queue_count; i++) {
        uint64_t first = topic->queues[i].min_offset, end = topic->queues[i].max_offset;

        for (uint32_t k = 0; group != NULL && k < group->source->commit_count; k++) {
            const struct mirror_commit *commit = &group->source->commits[k];

            if (commit->topic == index && commit->queue == i)
                first = u64_max(first, commit->offset);
        }
        count += end - u64_min(first, end);
    }
    return count;
}

/* Adds the entries of a topic, or of a group's dead letters or retries. Returns true if the state's
 * time applies to it. */
static bool track_add(struct draft *draft, uint32_t index, const struct mirror_track *track)
{
    static const struct mirror_problem unfinished = { .why = "its first copy has not finished",
        .hint = "keep the mirror running" };
    static const struct mirror_problem deferred = {
        .why = "these retries are copied only after their group has left the source",
        .hint = "stop the group at the source, and keep the mirror running"
    };
    static const struct mirror_problem deleted = { .why = MIRROR_PICTURE_DELETED_TEXT };
    const struct mirror_picture *picture = draft->run->picture;
    const struct mirror_picture_topic *topic = &picture->topics[index];
    char subject[2 * NAME_BYTES_MAX];

    (void)text_format(subject, sizeof(subject), "topic %s", track->name);
    if (track->problem != NULL)
        entry_add(draft, kind_of(track->problem), subject, track->problem,
            track->problem->code != ADMIN_DONE ? mirror_picture_lacking(topic) : 0);
    if (track->problem != NULL && track->problem->code != ADMIN_DONE)
        return false;
    if (mirror_picture_is_deleted(picture, topic))
        entry_add(draft, MIRROR_STATE_DELETED, subject, &deleted, 0);
    /* A group without a row has a gap of its own, or consumes only topics that have one. */
    if (topic->source == NULL || (topic->kind != MIRROR_TOPIC && topic->group == NULL))
        return true;
    uint64_t count = track->is_shut ? deferred_count(picture, index) : 0;

    if (count > 0)
        entry_add(draft, MIRROR_STATE_DEFERRED, subject, &deferred, count);
    if (flows_judge(draft, topic, track))
        return true;
    entry_add(draft, MIRROR_STATE_UNFINISHED, subject, &unfinished,
        track->flows != NULL ? mirror_run_left(track) : mirror_picture_lacking(topic));
    return false;
}

static int topic_compare(const void *left, const void *right)
{
    uint64_t a = ((const struct mirror_state_topic *)left)->id.value;
    uint64_t b = ((const struct mirror_state_topic *)right)->id.value;

    return (a > b) - (a < b);
}

static void topics_add(struct draft *draft)
{
    const struct mirror_picture *picture = draft->run->picture;
    struct mirror_state *state = &draft->state;

    state->topics = (struct mirror_state_topic *)mirror_catalog_array(
        &draft->arena, picture->topic_count, sizeof(*state->topics));
    for (uint32_t i = 0; i < picture->topic_count; i++) {
        const struct mirror_picture_topic *topic = &picture->topics[i];
        const struct mirror_track *track =
            mirror_copy_track(&draft->run->copy, topic->name, topic->kind);
        bool is_complete = track_add(draft, i, track);
        bool is_ours = topic->row != NULL && topic->row->mirror != META_MIRROR_NONE &&
                       topic->verdict != MIRROR_OTHER_SOURCE;
        /* A copy that was deleted here stays listed, so that deleting all copies ends the state. */
        struct topic_id id = is_ours ? topic->row->id : track->id;

        if (topic->kind == MIRROR_TOPIC && id.value != 0)
            state->topics[state->topic_count++] = (struct mirror_state_topic){ id, is_complete };
    }
    qsort(state->topics, state->topic_count, sizeof(*state->topics), topic_compare);
}

/* ---- the state ------------------------------------------------------------------------------- */

static void draft_fill(struct draft *draft)
{
    struct mirror_run *run = draft->run;
    struct mirror_state *state = &draft->state;

    state->source = run->picture->catalog.identity;
    state->selection = bytes_from_text(run->selection_name != NULL ? run->selection_name : "");
    state->head.key =
        checksum_xxh3_seeded(state->selection, checksum_xxh3_seeded(state->source, 0));
    draft->has_unseen = run->picture->catalog.silent_brokers.size_bytes > 0;
    topics_add(draft);
    subjects_add(draft);
    if (state->entry_count > 0)
        qsort(state->entries, state->entry_count, sizeof(*state->entries), entry_compare);
    /* A topic that is newer than the picture has no flow whose lag could show it. */
    if (!draft->has_unseen)
        run->record.seen_ms = run->picture->began_ms;
}

/* Hashes what causes a write at once. Amounts and reasons may change in each round, so the hash
 * leaves them out, and they wait for the next regular write. */
static uint64_t draft_hash(const struct draft *draft)
{
    const struct mirror_state *state = &draft->state;
    uint64_t hash = 1;

    for (uint32_t i = 0; i < state->topic_count; i++) {
        uint64_t value = 2 * state->topics[i].id.value + state->topics[i].is_complete;

        hash = checksum_xxh3_seeded(bytes_make(&value, sizeof(value)), hash);
    }
    for (uint32_t i = 0; i < state->entry_count; i++) {
        if (state->entries[i].kind != MIRROR_STATE_DEFERRED)
            hash = checksum_xxh3_seeded(state->entries[i].subject, hash + state->entries[i].kind);
    }
    return hash;
}

/* An entry keeps its time across writes and restarts. Both lists have the same order. */
static void entries_date(
    struct mirror_state *state, const struct mirror_state *stored, uint64_t now_ms)
{
    uint32_t k = 0;

    for (uint32_t i = 0; i < state->entry_count; i++) {
        struct mirror_state_entry *entry = &state->entries[i];

        entry->since_ms = now_ms;
        for (; stored != NULL && k < stored->entry_count; k++) {
            struct mirror_state_entry old = stored->entries[k];

            old.why = entry->why;
            int order = entry_compare(&old, entry);
            if (order == 0)
                entry->since_ms = u64_min(old.since_ms, now_ms);
            if (order >= 0)
                break;
        }
    }
}

/* Returns the cluster time up to which the copy is complete, or 0. */
static uint64_t complete_ms(
    const struct draft *draft, const struct mirror_state *stored, uint64_t cluster_ms)
{
    uint64_t now_ms = mirror_copy_now_ms(&draft->run->copy), seen_ms = draft->run->record.seen_ms;
    uint64_t seen_cluster_ms =
        seen_ms != 0 ? cluster_ms - u64_min(now_ms - seen_ms, cluster_ms) : 0;
    uint64_t lag_ms = u64_min(draft->lag_ms, cluster_ms) + (now_ms - draft->now_ms);

    /* A run that has never seen the whole source can rely on an earlier one that lacked nothing. */
    if (seen_ms == 0 && stored != NULL &&
        (stored->entry_count == 0 || !mirror_state_is_missing(stored->entries[0].kind)))
        seen_cluster_ms = stored->head.complete_ms;
    return u64_min(seen_cluster_ms, cluster_ms - u64_min(lag_ms, cluster_ms));
}

static MUST_USE enum status draft_store(struct draft *draft, uint64_t limit_ms)
{
    struct mirror_target *target = draft->run->target;
    uint64_t deadline_ns = env_now_ns(draft->run->admin->env) + limit_ms * MIRROR_NS_PER_MS;
    const struct mirror_state *stored = NULL;
    struct mirror_states states;

    TRY(admin_mirrors_of(target->meta, target->instance, deadline_ns, &draft->arena, &states));
    if (states.now_ms == 0)
        return STATUS_UNSUPPORTED;
    for (uint32_t i = 0; i < states.count; i++) {
        if (states.all[i].head.key == draft->state.head.key)
            stored = &states.all[i];
    }
    entries_date(&draft->state, stored, states.now_ms);
    draft->state.head.complete_ms = complete_ms(draft, stored, states.now_ms);
    return admin_mirrors_write(target->meta, target->instance, &draft->state, deadline_ns);
}

void mirror_run_record(struct mirror_run *run, bool is_last)
{
    struct draft draft = {
        .run = run, .now_ms = mirror_copy_now_ms(&run->copy), .is_last = is_last
    };
    struct mirror_record *record = &run->record;

    if (run->copy.picture == NULL) /* no round has judged the picture */
        return;
    arena_init(&draft.arena, run->admin->mem, ARENA_BYTES);
    draft_fill(&draft);
    uint64_t hash = draft_hash(&draft);
    bool is_settling =
        draft.has_unfinished && !draft.has_gap && draft.now_ms - run->began_ms < SETTLE_MS;
    bool is_due = draft.now_ms >= record->due_ms || (hash != record->hash && !record->has_failed);

    if (is_last || (is_due && !is_settling)) {
        enum status status = draft_store(&draft, is_last ? LAST_CALL_MS : CALL_MS);

        record->hash = hash;
        record->has_failed = status != STATUS_OK;
        record->due_ms = record->has_failed ? mirror_copy_now_ms(&run->copy) + RETRY_MS
                                            : draft.now_ms + MIRROR_STATE_EVERY_MS;
        if (status == STATUS_UNSUPPORTED && draft.has_gap && !record->has_told_format) {
            record->has_told_format = true;
            admin_note(run->admin, "note: the target's `tidectl cluster health` cannot show what "
                                   "is not copied until that cluster has format 17");
        }
    }
    arena_deinit(&draft.arena);
}
