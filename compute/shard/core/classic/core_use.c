/* See core_use.h. Uses are in a hash table, and in a list by the time at which they end. */
#define uthash_malloc(size)    mem_alloc(core->mem, size)
#define uthash_free(ptr, size) mem_free(core->mem, ptr)

#include "compute/shard/core/classic/core_use.h"

#include "base/assert.h"
#include "base/list.h"
#include "compute/shard/core/admin/core_ask.h"
#include "compute/shard/core/classic/core_park.h"
#include "compute/shard/core/classic/core_retries.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/loss/core_loss.h"
#include "compute/shard/core/ops/core_read.h"
#include "compute/shard/core/classic/core_lock.h"
#include "compute/shard/core/state/lane_set.h"

#define ENDS_MAX 1024u /* in one turn of the loop */

/* ---- the table ------------------------------------------------------------------------------- */

/* The key is hashed as bytes, so its padding has to be zero. */
static void key_set(
    struct state_key *key, struct group_id group, struct topic_id topic, uint32_t queue)
{
    memset(key, 0, sizeof(*key));
    key->topic = topic.value;
    key->queue = queue;
    key->group = group.value;
}

struct core_use *core_use_find(
    const struct shard_core *core, struct group_id group, struct topic_id topic, uint32_t queue)
{
    struct core_use *found;
    struct state_key key;

    if (core->uses == NULL)
        return NULL;
    key_set(&key, group, topic, queue);
    HASH_FIND(hh, core->uses, &key, sizeof(key), found);
    return found;
}

static struct core_use *use_add(
    struct shard_core *core, struct group_id group, struct topic_id topic, uint32_t queue)
{
    struct core_use *use = (struct core_use *)mem_alloc(core->mem, sizeof(*use));

    key_set(&use->key, group, topic, queue);
    HASH_ADD(hh, core->uses, key, sizeof(use->key), use);
    DL_APPEND(core->uses_by_time, use);
    core->has_classic = true;
    return use;
}

static void use_drop(struct shard_core *core, struct core_use *use)
{
    ASSERT(core->uses != NULL);
    HASH_DELETE(hh, core->uses, use);
    DL_DELETE(core->uses_by_time, use);
    mem_free(core->mem, use);
}

static void use_renew(struct shard_core *core, struct core_use *use)
{
    use->until_ms = core->now_ms + CORE_USE_MS;
    DL_DELETE(core->uses_by_time, use);
    DL_APPEND(core->uses_by_time, use);
}

void core_use_start(struct shard_core *core)
{
    core->is_just_restored = core->state.time_ms < core->limits.restored_ms;
    for (uint32_t i = 0; i < core->state.queue_count; i++) {
        const struct shard_queue *queue = core->state.queues[i];

        core->has_classic |= topic_is_retry(queue->topic);
        for (uint32_t k = 0; k < queue->group_count; k++) {
            if ((queue->groups[k]->marks & RECORD_MARK_USED) != 0)
                (void)use_add(core, queue->groups[k]->group, queue->topic, queue->queue);
        }
    }
}

void core_use_deinit(struct shard_core *core)
{
    while (core->uses_by_time != NULL)
        use_drop(core, core->uses_by_time);
}

/* ---- marks ----------------------------------------------------------------------------------- */

static struct consumption *position_of(const struct shard_core *core, struct state_key key)
{
    return shard_state_consumption(
        &core->state, (struct group_id){ key.group }, (struct topic_id){ key.topic }, key.queue);
}

/* Writes a record only if the group has a position, and its marks change. */
static void marks_change(
    struct shard_core *core, const struct consumption *group, uint32_t set, uint32_t clear)
{
    uint32_t marks = group == NULL ? 0 : (group->marks & ~clear) | set;

    if (group == NULL || marks == group->marks)
        return;
    (void)shard_core_write(
        core, &(struct record){ .type = RECORD_MARKS,
                  .marks = { group->group, group->queue->topic, group->queue->queue, marks } });
}

/* Consumers that have outlived the backup are ahead of every position, and would skip the messages
 * that get their offsets again. So a restore counts as a reset of all groups. */
static void mark_if_restored(struct shard_core *core)
{
    if (core->is_just_restored && shard_core_format(core) >= FORMAT_CLASSIC)
        (void)shard_core_write(
            core, &(struct record){ .type = RECORD_MARKS, .marks.marks = RECORD_MARK_RESET });
    core->is_just_restored = false;
}

/* Begins or renews a use. Returns NULL if the shard has too many. */
static struct core_use *use_touch(
    struct shard_core *core, struct group_id group, struct topic_id topic, uint32_t queue)
{
    struct core_use *use = core_use_find(core, group, topic, queue);

    mark_if_restored(core);
    if (use == NULL) {
        if (HASH_COUNT(core->uses) >= CORE_USE_COUNT_MAX)
            return NULL;
        use = use_add(core, group, topic, queue);
        core_loss_subscribe(core, topic, group, LOSS_COMMITS);
        if (shard_state_queue(&core->state, topic, queue_resent(group)) != NULL)
            core_park_wake(core, topic_retry(group), 0); /* see core_retries_to_pulls() */
    }
    use_renew(core, use);
    const struct consumption *position = position_of(core, use->key);
    /* A consumer that has outlived a mirror's source may be ahead of the copy. It would skip the
     * waiting and the held retries, which get those offsets here as soon as the use begins. */
    bool is_copied = position != NULL && position->is_copied;
    bool is_reset = is_copied && topic_is_retry(topic);
    use->is_inherited |= is_copied;
    marks_change(core, position, RECORD_MARK_USED | (is_reset ? RECORD_MARK_RESET : 0), 0);
    return use;
}

void core_use_on_moved(struct shard_core *core, const struct record_offset *moved, bool is_reset)
{
    if (shard_core_format(core) < FORMAT_CLASSIC || moved->queue >= QUEUES_MAX)
        return;
    struct core_use *use = core_use_find(core, moved->group, moved->topic, moved->queue);
    uint32_t marks = (use != NULL ? RECORD_MARK_USED : 0) | (is_reset ? RECORD_MARK_RESET : 0);
    struct consumption *group =
        shard_state_consumption(&core->state, moved->group, moved->topic, moved->queue);

    marks_change(core, group, marks, 0);
    if (group != NULL && is_reset)
        group->moved_mark = shard_core_position(core) + 1;
    if (use == NULL || !is_reset)
        return;
    use->read_offset = use->read_position = use->floor_offset = use->empty_from = 0;
    use->is_turned_back = false;
    core_park_wake(core, moved->topic, moved->queue);
}

/* ---- locks and time -------------------------------------------------------------------------- */

static bool is_locked(const struct shard_core *core, struct state_key key)
{
    return core_lock_is_held(
        core, (struct group_id){ key.group }, (struct topic_id){ key.topic }, key.queue);
}

void core_use_note_locks(struct shard_core *core, struct group_id group, struct topic_id topic)
{
    const struct shard_state *state = &core->state;

    for (uint32_t i = shard_state_queue_index(state, topic, 0);
        i < state->queue_count && state->queues[i]->topic.value == topic.value; i++) {
        uint32_t queue = state->queues[i]->queue;

        if (is_locked(core, shard_state_key(topic, queue, group)) &&
            core_use_find(core, group, topic, queue) == NULL)
            (void)use_touch(core, group, topic, queue);
    }
}

static void use_end(struct shard_core *core, struct core_use *use)
{
    const struct group_id group = { use->key.group };
    const struct topic_id topic = { use->key.topic };

    marks_change(core, position_of(core, use->key), 0, RECORD_MARK_USED);
    use_drop(core, use);
    core_interest_offer_each(core, topic, group);
    if (topic_is_retry(topic))
        core_retries_offer(core, group);
}

void core_use_on_time(struct shard_core *core)
{
    mark_if_restored(core);
    for (uint32_t left = ENDS_MAX; left > 0 && core_use_wake_at_ms(core) <= core->now_ms; left--) {
        struct core_use *use = core->uses_by_time;

        if (use->until_ms == 0 || use->parked_count > 0 || is_locked(core, use->key))
            use_renew(core, use);
        else
            use_end(core, use);
    }
}

uint64_t core_use_wake_at_ms(const struct shard_core *core)
{
    if (core->is_just_restored)
        return 0;
    return core->uses_by_time == NULL ? UINT64_MAX : core->uses_by_time->until_ms;
}

void core_use_set_back(struct shard_core *core, uint64_t back_ms)
{
    for (struct core_use *use = core->uses_by_time; use != NULL; use = use->next)
        use->until_ms -= u64_min(use->until_ms, back_ms);
}

/* ---- commits and pulls ----------------------------------------------------------------------- */

void core_use_pass_filtered(struct shard_core *core, const struct core_use *use)
{
    if (use->empty_from >= use->read_offset || !core_loss_is_counted(core))
        return;
    const struct consumption *group = position_of(core, use->key);
    if (group == NULL || (group->marks & RECORD_MARK_RESET) != 0)
        return;
    uint64_t from = consumption_committed(group);
    if (from < use->empty_from || from >= use->read_offset ||
        use->read_offset > group->queue->next_offset)
        return;
    (void)shard_core_write(
        core, &(struct record){ .type = RECORD_SKIP,
                  .skip = { .group = group->group,
                      .topic = group->queue->topic,
                      .queue = group->queue->queue,
                      .kind = RECORD_SKIP_FILTERED,
                      .from = group->filtered_from != 0 ? group->filtered_from - 1 : from,
                      .end = use->read_offset } });
    core->pull_commit_count++; /* losing the record costs only another pass of the filter */
}

/* The consumer does not know that the position has passed filtered messages, and repeats a commit
 * from before them. */
static bool is_before_filtered(
    const struct core_use *use, const struct consumption *group, uint64_t offset)
{
    return group->filtered_from != 0 && (offset + 1 == group->filtered_from ||
                                            (offset >= use->empty_from && offset < group->next &&
                                                group->next <= use->read_offset));
}

/* Sets the position of a queue that is in use. It writes no record if that changes nothing, or if
 * a reset is pending. */
static enum status commit(
    struct shard_core *core, struct core_use *use, uint64_t offset, bool is_in_pull)
{
    const struct topic_id topic = { use->key.topic };
    const struct shard_queue *queue = shard_state_queue(&core->state, topic, use->key.queue);
    const struct consumption *group = position_of(core, use->key);

    offset = queue == NULL ? 0 : u64_min(u64_max(offset, queue->min_offset), queue->next_offset);
    if (group == NULL && core->restriction == SHARD_NO_GROWTH)
        return STATUS_OVERLOAD;
    /* Losing a first position, or a step back, could make another member skip messages. */
    bool may_linger = is_in_pull && group != NULL && offset > consumption_committed(group);
    if (group != NULL) {
        uint64_t before = consumption_committed(group);

        if (offset == before || offset < use->floor_offset ||
            is_before_filtered(use, group, offset))
            return STATUS_OK;
        if ((group->marks & RECORD_MARK_RESET) != 0 && !BUG(core, commit_overrides_reset))
            return STATUS_OK;
        core->ack_count += offset - u64_min(offset, before);
        core_loss_seek(core, group, offset);
    }
    (void)shard_core_write(
        core, &(struct record){ .type = RECORD_OFFSET,
                  .offset = { { use->key.group }, topic, use->key.queue, offset, true } });
    core->pull_commit_count += may_linger;
    marks_change(core, position_of(core, use->key), RECORD_MARK_USED, 0);
    use->commit_end = shard_core_position(core) + 1;
    core_use_pass_filtered(core, use);
    return STATUS_OK;
}

/* A consumer that has outlived a mirror's source brings the source's offsets. Behind the copied
 * messages, those are the offsets of other messages here, so it is sent back as by a reset. */
static void turn_back_if_ahead(struct shard_core *core, const struct core_use *use, uint64_t offset)
{
    const struct consumption *group = use->is_inherited ? position_of(core, use->key) : NULL;
    const struct lane_set *lanes = group == NULL ? NULL : group->queue->lanes;

    if (lanes != NULL && offset != consumption_committed(group) &&
        offset > lane_run_target_end(&lanes->at[0].cursor))
        marks_change(core, group, RECORD_MARK_RESET, 0);
}

enum status core_use_commit(struct shard_core *core, struct shard_offset_set *op)
{
    struct core_use *use = use_touch(core, op->group, op->topic, op->queue);

    if (use == NULL)
        return STATUS_OVERLOAD;
    turn_back_if_ahead(core, use, op->offset);
    if (position_of(core, use->key) != NULL || !(op->needs_position || topic_is_retry(op->topic)))
        TRY(commit(core, use, op->offset, false));
    /* An earlier request may have committed the same offset, in a block that is not durable yet. */
    op->head.wait.position = use->commit_end > 0 ? use->commit_end - 1 : SHARD_NO_POSITION;
    if (BUG(core, lingering_commit_confirmed) && core->open != NULL &&
        core->open->record_count == core->pull_commit_count)
        op->head.wait.position = SHARD_NO_POSITION;
    return STATUS_OK;
}

/* Gives the group its first position, where its consumer starts to pull. */
static enum status begin(struct shard_core *core, struct core_use *use, uint64_t offset)
{
    bool is_first = position_of(core, use->key) == NULL;

    use->empty_from = use->read_offset;
    TRY(commit(core, use, offset, false));
    if (is_first)
        core_loss_begin(core, position_of(core, use->key));
    return STATUS_OK;
}

enum status core_use_begin_group(
    struct shard_core *core, const struct shard_pull *op, uint64_t offset)
{
    struct core_use *use = use_touch(core, op->group, op->topic, op->queue);

    return use == NULL ? STATUS_OVERLOAD : begin(core, use, offset);
}

/* A push consumer reads ahead, so it may pull at the new position while it still works on older
 * messages. Its commit shows that. It sends none while it is at offset 0. */
static bool has_followed(const struct core_use *use, const struct shard_pull *op, uint64_t position)
{
    if (op->offset != position)
        return false;
    if (op->has_commit)
        return op->commit_offset == position;
    return !op->begins_group || position == 0 || use->is_turned_back;
}

/* A consumer outlives the deletion of its topic or group, and keeps its offsets for the new one
 * with that name. If it would have been told to start at 0, it is sent there as by a reset. */
static enum status turn_back_if_stale(
    struct shard_core *core, struct core_use *use, const struct shard_pull *op)
{
    if (op->offset == 0 || position_of(core, use->key) != NULL ||
        !(op->reads_young_whole || topic_is_retry(op->topic)))
        return STATUS_OK;
    const struct shard_queue *queue = shard_state_queue(&core->state, op->topic, op->queue);
    uint64_t first = queue == NULL ? 0 : queue->min_offset;
    if (op->offset <= first || !core_read_is_young(core, queue))
        return STATUS_OK;
    TRY(begin(core, use, first));
    marks_change(core, position_of(core, use->key), RECORD_MARK_RESET, 0);
    return STATUS_OK;
}

enum status core_use_pull(
    struct shard_core *core, const struct shard_pull *op, bool is_first, uint64_t *position)
{
    struct core_use *use = use_touch(core, op->group, op->topic, op->queue);

    if (use == NULL)
        return STATUS_OVERLOAD;
    if (is_first && op->offset < use->floor_offset)
        use->floor_offset = 0; /* the application has moved back by itself */
    TRY(turn_back_if_stale(core, use, op));
    turn_back_if_ahead(core, use, op->offset);
    use->is_inherited = false;
    /* A later step must not commit again: a newer commit may have come while the pull waited. */
    if (op->has_commit && (is_first || BUG(core, pull_commits_again)))
        TRY(commit(core, use, op->commit_offset, true));
    if ((op->begins_group || op->stores_start) && position_of(core, use->key) == NULL)
        TRY(begin(core, use, op->offset));
    const struct consumption *group = position_of(core, use->key);
    if (group == NULL || (group->marks & RECORD_MARK_RESET) == 0)
        return STATUS_OK;
    uint64_t start = u64_max(consumption_committed(group), group->queue->min_offset);
    if (!has_followed(use, op, start)) {
        *position = start;
        use->is_turned_back = true;
        return STATUS_INVALID;
    }
    /* A lite pull consumer repeats its old commit until it gets a message, and now gets none. */
    if (op->head.allowance.is_paused)
        return STATUS_OK;
    use->floor_offset = op->offset;
    marks_change(core, group, 0, RECORD_MARK_RESET);
    return STATUS_OK;
}

void core_use_park(struct shard_core *core, const struct shard_pull *op, bool is_parked)
{
    struct core_use *use = core_use_find(core, op->group, op->topic, op->queue);

    ASSERT(use != NULL); /* the pull's step has begun it, and it lasts while a pull is parked */
    use->parked_count = is_parked ? use->parked_count + 1 : use->parked_count - 1;
    use_renew(core, use);
}

/* ---- outdated caches ------------------------------------------------------------------------- */

void core_use_on_purge(struct shard_core *core, const struct consumption *group, uint64_t end)
{
    struct core_use *use =
        core_use_find(core, group->group, group->queue->topic, group->queue->queue);

    if (use != NULL)
        use->purged_end = end;
}

/* Messages that have merely expired stay in a cache, because the application can still use them.
 * C++ can end a reset by a pull at the new position, while it still holds older messages. */
enum status core_ask_cache_check(struct shard_core *core, struct ask_work *work)
{
    struct reader in = { work->request };
    struct member_cache cache;
    enum status status;

    while ((status = member_cache_next(&in, &cache)) == STATUS_OK) {
        const struct core_use *use = core_use_find(core, cache.group, cache.topic, cache.queue);
        const struct consumption *group = use == NULL ? NULL : position_of(core, use->key);

        if (group == NULL || ((group->marks & RECORD_MARK_RESET) == 0 &&
                                 cache.offset >= u64_max(use->purged_end, use->floor_offset)))
            continue;
        cache.offset = u64_max(consumption_committed(group), group->queue->min_offset);
        member_cache_encode(core_ask_answer(work, MEMBER_CACHE_BYTES), &cache);
    }
    return status == STATUS_END ? STATUS_OK : status;
}
