/* See core_commit.h. */
#include "compute/shard/core/classic/core_commit.h"

#include "compute/shard/core/ops/core_ask.h"
#include "compute/shard/core/ops/core_loss.h"
#include "compute/shard/core/state/lane_set.h"

void core_commit_pass_filtered(struct shard_core *core, const struct core_use *use)
{
    if (use->empty_from >= use->read_offset || !core_loss_is_counted(core))
        return;
    const struct consumption *group = core_use_position(core, use->key);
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
    core->lingering_count++; /* losing the record costs only another pass of the filter */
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
    const struct consumption *group = core_use_position(core, use->key);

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
    core->lingering_count += may_linger;
    core_use_mark(core, core_use_position(core, use->key), RECORD_MARK_USED, 0);
    use->commit_end = shard_core_position(core) + 1;
    core_commit_pass_filtered(core, use);
    return STATUS_OK;
}

/* A consumer that has outlived a mirror's source brings the source's offsets. Behind the copied
 * messages, those are the offsets of other messages here, so it is sent back as by a reset. */
static void turn_back_if_ahead(struct shard_core *core, const struct core_use *use, uint64_t offset)
{
    const struct consumption *group = use->is_inherited ? core_use_position(core, use->key) : NULL;
    const struct lane_set *lanes = group == NULL ? NULL : group->queue->lanes;

    if (lanes != NULL && offset != consumption_committed(group) &&
        offset > lane_run_target_end(&lanes->at[0].cursor))
        core_use_mark(core, group, RECORD_MARK_RESET, 0);
}

enum status core_commit_set(struct shard_core *core, struct shard_offset_set *op)
{
    struct core_use *use = core_use_touch(core, op->group, op->topic, op->queue);

    if (use == NULL)
        return STATUS_OVERLOAD;
    turn_back_if_ahead(core, use, op->offset);
    if (core_use_position(core, use->key) != NULL ||
        !(op->needs_position || topic_is_retry(op->topic)))
        TRY(commit(core, use, op->offset, false));
    /* An earlier request may have committed the same offset, in a block that is not durable yet. */
    op->head.wait.position = use->commit_end > 0 ? use->commit_end - 1 : SHARD_NO_POSITION;
    if (BUG(core, lingering_commit_confirmed) && core->open != NULL &&
        core->open->record_count == core->lingering_count)
        op->head.wait.position = SHARD_NO_POSITION;
    return STATUS_OK;
}

/* Gives the group its first position, where its consumer starts to pull. */
static enum status begin(struct shard_core *core, struct core_use *use, uint64_t offset)
{
    bool is_first = core_use_position(core, use->key) == NULL;

    use->empty_from = use->read_offset;
    TRY(commit(core, use, offset, false));
    if (is_first)
        core_loss_begin(core, core_use_position(core, use->key));
    return STATUS_OK;
}

enum status core_commit_begin_group(
    struct shard_core *core, const struct shard_pull *op, uint64_t offset)
{
    struct core_use *use = core_use_touch(core, op->group, op->topic, op->queue);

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
    if (op->offset == 0 || core_use_position(core, use->key) != NULL ||
        !(op->reads_young_whole || topic_is_retry(op->topic)))
        return STATUS_OK;
    const struct shard_queue *queue = shard_state_queue(&core->state, op->topic, op->queue);
    uint64_t first = queue == NULL ? 0 : queue->min_offset;
    if (op->offset <= first || !core_find_is_young(core, queue))
        return STATUS_OK;
    TRY(begin(core, use, first));
    core_use_mark(core, core_use_position(core, use->key), RECORD_MARK_RESET, 0);
    return STATUS_OK;
}

enum status core_commit_pull(
    struct shard_core *core, const struct shard_pull *op, bool is_first, uint64_t *position)
{
    struct core_use *use = core_use_touch(core, op->group, op->topic, op->queue);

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
    if ((op->begins_group || op->stores_start) && core_use_position(core, use->key) == NULL)
        TRY(begin(core, use, op->offset));
    const struct consumption *group = core_use_position(core, use->key);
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
    core_use_mark(core, group, 0, RECORD_MARK_RESET);
    return STATUS_OK;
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
        const struct consumption *group = use == NULL ? NULL : core_use_position(core, use->key);

        if (group == NULL || ((group->marks & RECORD_MARK_RESET) == 0 &&
                                 cache.offset >= u64_max(use->purged_end, use->floor_offset)))
            continue;
        cache.offset = u64_max(consumption_committed(group), group->queue->min_offset);
        member_cache_encode(core_ask_answer(work, MEMBER_CACHE_BYTES), &cache);
    }
    return status == STATUS_END ? STATUS_OK : status;
}
