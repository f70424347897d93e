/* See core_reader.h. */
#include "compute/shard/core/classic/core_reader.h"

#include "compute/shard/core/classic/core_commit.h"
#include "compute/shard/core/state/reader_set.h"

#define CLOCK_MARGIN_MS 1000u /* the time of a restore comes from another node */

/* A reader in one queue. */
struct check {
    const struct shard_queue *queue; /* NULL: it is not in the state yet */
    const struct consumption *group; /* NULL: the reader has no position */
    uint64_t end_offset;
    bool has_space;
    struct record_reader_entry before;
    struct record_reader after;
};

static struct check check_begin(const struct shard_core *core, struct topic_id topic,
    uint32_t number, struct group_id group, uint64_t key)
{
    const struct shard_queue *queue = shard_state_queue(&core->state, topic, number);
    const struct reader_set *set = queue == NULL ? NULL : queue->readers;
    const struct record_reader_entry *found = reader_set_find(set, key);
    struct check check = { .queue = queue,
        .group = queue == NULL ? NULL : shard_state_group(queue, group),
        .end_offset = queue == NULL ? 0 : queue->next_offset,
        .has_space = found != NULL || (reader_set_count(set) < READER_SET_COUNT_MAX &&
                                          core->restriction != SHARD_NO_GROWTH),
        .before.key = key };

    if (found != NULL)
        check.before = *found;
    else if (!check.has_space) /* a group must be able to commit without an entry */
        check.before.is_admitted = check.group != NULL;
    check.after = (struct record_reader){ topic, number, check.before };
    return check;
}

static void check_end(struct shard_core *core, const struct check *check)
{
    const struct record_reader_entry *before = &check->before, *after = &check->after.entry;
    bool has_changed = after->is_admitted != before->is_admitted ||
                       after->stale_pull != before->stale_pull ||
                       after->stale_commit != before->stale_commit;

    if (has_changed && check->has_space && !BUG(core, reader_forgotten))
        (void)shard_core_write(
            core, &(struct record){ .type = RECORD_READER, .reader = check->after });
}

/* ---- commits --------------------------------------------------------------------------------- */

static bool is_stale_commit(const struct check *check, uint8_t origin, uint64_t offset)
{
    const struct record_reader_entry *entry = &check->after.entry;

    if (origin != SHARD_ORIGIN_UNKNOWN)
        return origin == SHARD_ORIGIN_STALE;
    if (offset <= (check->group == NULL ? 0 : consumption_committed(check->group)))
        return false;
    return !entry->is_admitted || offset > check->end_offset || offset == entry->stale_commit ||
           offset == entry->stale_pull;
}

/* A valid commit shows that the client has replaced its stale offset. */
static bool accept_commit(struct check *check, uint8_t origin, uint64_t offset)
{
    struct record_reader_entry *entry = &check->after.entry;

    if (is_stale_commit(check, origin, offset)) {
        entry->stale_commit = offset;
        return false;
    }
    entry->stale_commit = entry->stale_pull = 0;
    return true;
}

bool core_reader_check_commit(struct shard_core *core, const struct shard_offset_set *op)
{
    struct check check = check_begin(core, op->topic, op->queue, op->group, op->reader.key);
    bool is_accepted = accept_commit(&check, op->reader.origin, op->offset);

    check_end(core, &check);
    return is_accepted || BUG(core, stale_commit_accepted);
}

/* ---- pulls ----------------------------------------------------------------------------------- */

static bool may_be_stale(const struct check *check, const struct shard_pull *op)
{
    if (op->offset > check->end_offset)
        return true;
    if (op->reader.origin != SHARD_ORIGIN_UNKNOWN)
        return op->reader.origin == SHARD_ORIGIN_STALE;
    return !check->before.is_admitted ||
           (op->mode == SHARD_PULL_BROADCAST && op->offset == check->before.stale_pull);
}

/* Finds the highest offset from which the reader skips nothing. */
static enum status find_start(
    struct shard_core *core, struct pull_work *work, const struct check *check, uint64_t *out)
{
    struct shard_pull *op = work->op;
    uint64_t restored_ms = op->reader.restored_ms;
    /* Consumers that choose their queues may read the same one, each from an offset of its own. */
    bool is_on_its_own = op->reader.origin == SHARD_ORIGIN_STALE && !op->begins_group;

    if (check->group != NULL && !is_on_its_own) {
        *out = u64_max(consumption_committed(check->group), check->group->queue->min_offset);
    } else if (check->queue == NULL || restored_ms <= CLOCK_MARGIN_MS) {
        *out = check->queue == NULL ? 0 : check->queue->min_offset;
    } else {
        TRY(core_find_walk_to_time(
            core, check->queue, restored_ms - CLOCK_MARGIN_MS, &work->start, &op->head.wait));
        *out = work->start.offset;
    }
    return STATUS_OK;
}

enum status core_reader_check_pull(struct shard_core *core, struct pull_work *work)
{
    struct shard_pull *op = work->op;
    bool is_shared = op->mode == SHARD_PULL_SHARED;
    struct check check = check_begin(
        core, op->topic, op->queue, is_shared ? op->group : (struct group_id){ 0 }, op->reader.key);
    struct record_reader_entry *entry = &check.after.entry;
    uint64_t start = op->offset;

    if (may_be_stale(&check, op) && !BUG(core, stale_pull_served))
        TRY(find_start(core, work, &check, &start));
    if (op->offset > start) {
        /* A push consumer that is sent back asks for its group's position. */
        if (is_shared && check.group == NULL)
            TRY(core_commit_begin_group(core, op, start));
        entry->stale_pull = op->offset;
        if (op->has_commit)
            entry->stale_commit = op->commit_offset;
        work->at = start;
    } else {
        entry->is_admitted = true;
        if (op->has_commit)
            op->has_commit = op->commit_offset <= op->offset &&
                             accept_commit(&check, SHARD_ORIGIN_UNKNOWN, op->commit_offset);
        if (!is_shared && op->offset >= entry->stale_pull)
            entry->stale_pull = 0;
    }
    if (shard_pull_has_group(op))
        check_end(core, &check);
    return op->offset > start ? STATUS_INVALID : STATUS_OK;
}
