/* See core_loss.h. */
#include "compute/shard/core/ops/core_loss.h"

#include "base/assert.h"
#include "compute/shard/core/ops/core_interest.h"

#define BEGUN_MS 10000u /* a reader's first read follows its first position within this time */

/* ---- records --------------------------------------------------------------------------------- */

static void skip_write(
    struct shard_core *core, const struct consumption *group, struct record_skip skip)
{
    skip.group = group->group;
    skip.topic = group->queue->topic;
    skip.queue = group->queue->queue;
    const struct account *account = account_find(&core->state.accounts, skip.topic, skip.group);
    if (skip.count > 0 && (account == NULL || account->traits != LOSS_RECEIVES))
        skip.flags |= RECORD_SKIP_IS_BOUND;
    ASSERT(skip.end <= group->queue->next_offset);
    ASSERT(skip.count <= skip.end - skip.from);
    (void)shard_core_write(core, &(struct record){ .type = RECORD_SKIP, .skip = skip });
}

/* Returns the record that counts the group's unfinished messages below `end`. */
static struct record_skip skip_make(
    const struct consumption *group, enum record_skip_kind kind, uint64_t end, bool with_deliveries)
{
    struct record_skip skip = { .kind = kind,
        .flags = RECORD_SKIP_SETTLES,
        .from = u64_min(consumption_committed(group), end),
        .end = end };
    bool is_bound = false;

    skip.count = consumption_count_unread(group, end, &is_bound);
    skip.count += with_deliveries ? consumption_count_below(group, end) : 0;
    skip.flags |= is_bound ? RECORD_SKIP_IS_BOUND : 0;
    return skip;
}

static void settle(struct shard_core *core, const struct consumption *group,
    enum record_skip_kind kind, uint64_t end)
{
    if (core_loss_is_counted(core) && end > group->settled)
        skip_write(core, group,
            (struct record_skip){ .kind = kind, .flags = RECORD_SKIP_SETTLES, .end = end });
}

static uint64_t first_unread(const struct consumption *group)
{
    return u64_min(group->next, consumption_first_waiting(group));
}

/* ---- subscriptions --------------------------------------------------------------------------- */

void core_loss_subscribe(
    struct shard_core *core, struct topic_id topic, struct group_id group, uint64_t traits)
{
    const struct account *found = account_find(&core->state.accounts, topic, group);

    if (found != NULL ? (found->traits & traits) == traits
                      : !core_loss_is_counted(core) || core->restriction == SHARD_NO_GROWTH)
        return;
    struct account account =
        found != NULL ? *found : (struct account){ .topic = topic, .group = group };
    account.traits |= traits;
    shard_core_write_accounts(core, &account, 1);
}

/* A mirror sets the positions in its queues, and a classic consumer chooses its own. */
static void place_in(struct shard_core *core, const struct shard_queue *queue)
{
    const struct accounts *accounts = &core->state.accounts;

    if (queue->queue >= QUEUES_MAX || queue->lanes != NULL)
        return;
    for (uint32_t i = account_index(accounts, queue->topic, (struct group_id){ 0 });
        i < accounts->count && accounts->at[i].topic.value == queue->topic.value; i++) {
        const struct account *account = &accounts->at[i];

        if ((account->traits & (LOSS_RECEIVES | LOSS_COMMITS)) == LOSS_RECEIVES &&
            shard_state_group(queue, account->group) == NULL)
            (void)shard_core_write(core, &(struct record){ .type = RECORD_OFFSET,
                                             .offset = { account->group, queue->topic, queue->queue,
                                                 queue->min_offset, false } });
    }
}

void core_loss_place(struct shard_core *core)
{
    if (!core->state.has_new_queue || core->restriction == SHARD_NO_GROWTH)
        return;
    const struct shard_queue *queue = core->state.new_queues;
    uint32_t count = queue == NULL && core->state.accounts.count > 0 ? core->state.queue_count : 0;

    core->state.has_new_queue = false;
    core->state.new_queues = NULL;
    for (; queue != NULL; queue = queue->next_new)
        place_in(core, queue);
    for (uint32_t i = 0; i < count; i++)
        place_in(core, core->state.queues[i]);
}

void core_loss_begin(struct shard_core *core, struct consumption *group)
{
    group->begun_ms = core->now_ms;
    if (group->next > group->queue->min_offset)
        settle(core, group, RECORD_SKIP_EARLIER, group->next);
}

/* ---- before a position moves, or messages are removed ---------------------------------------- */

/* Expiry settles the offsets of open deliveries without counting them, because each still ends with
 * an acknowledgement or a dead letter. A move ends them with neither, and their expired messages
 * are not delivered again. The count is a bound, because some may have been finished before an
 * earlier move. If the group is still behind `settled`, that is true of all of them. */
static void count_expired_deliveries(
    struct shard_core *core, const struct consumption *group, uint64_t from)
{
    const struct queue_index *index = &group->queue->index;
    const struct queue_index_entry *entry =
        queue_index_find_time(index, shard_core_expired_ms(core));

    if (entry == NULL || group->next < group->settled)
        return;
    uint64_t end =
        u64_min(group->settled, entry == queue_index_last(index) ? UINT64_MAX : entry[1].offset);
    uint32_t before_count = consumption_count_below(group, u64_min(from, end));
    uint32_t count = consumption_count_below(group, end) - before_count;
    if (count > 0)
        skip_write(core, group,
            (struct record_skip){ .kind = RECORD_SKIP_EXPIRED,
                .flags = RECORD_SKIP_IS_BOUND,
                .from = from,
                .end = end,
                .count = count });
}

void core_loss_seek(struct shard_core *core, const struct consumption *group, uint64_t offset)
{
    if (group == NULL)
        return;
    if (offset < group->settled && group->unacked_count > 0)
        count_expired_deliveries(core, group, offset);
    if (offset < consumption_committed(group))
        settle(core, group, RECORD_SKIP_FINISHED, consumption_committed(group));
}

void core_loss_reset(struct shard_core *core, const struct consumption *group, uint64_t offset)
{
    if (group == NULL || !core_loss_is_counted(core))
        return;
    core_loss_seek(core, group, offset);
    const struct record_skip skip = skip_make(group, RECORD_SKIP_RESET, offset, true);
    if (skip.count == 0 || BUG(core, reset_not_counted))
        return;
    shard_core_batch(core, 2 * (uint64_t)RECORD_SMALL_BYTES_MAX);
    skip_write(core, group, skip);
}

void core_loss_remove(
    struct shard_core *core, const struct consumption *group, enum loss_cause cause, uint64_t end)
{
    if (!core_loss_is_counted(core) || first_unread(group) >= end)
        return;
    struct record_skip skip = skip_make(group, (enum record_skip_kind)cause, end, false);
    skip.from = first_unread(group);
    skip.flags |= RECORD_SKIP_MOVES;
    skip_write(core, group, skip);
}

static void end_below(struct shard_core *core, const struct consumption *group, uint64_t end)
{
    if (consumption_committed(group) >= end)
        return;
    struct record_skip skip = skip_make(group, RECORD_SKIP_EXPIRED, end, true);
    skip.flags |= RECORD_SKIP_ENDS;
    skip_write(core, group, skip);
}

void core_loss_end(struct shard_core *core, const struct shard_queue *queue, uint64_t end)
{
    for (uint32_t i = 0; core_loss_is_counted(core) && i < queue->group_count; i++)
        end_below(core, queue->groups[i], end);
}

void core_loss_trim(struct shard_core *core, uint64_t position)
{
    core_loss_place(core);
    for (uint32_t i = 0; i < core->state.queue_count && !BUG(core, trim_not_counted); i++) {
        const struct shard_queue *queue = core->state.queues[i];

        core_loss_end(core, queue, shard_state_trimmed_offset(queue, position));
    }
    shard_core_trim(core, position);
    core_interest_look_again(core); /* groups that were at their limit */
}

/* ---- readers --------------------------------------------------------------------------------- */

/* A trim keeps the index entry that it cuts, so the entry's first offsets may have no messages. */
static bool may_be_gone(
    const struct shard_core *core, const struct shard_queue *queue, uint64_t offset)
{
    const struct queue_index_entry *first = queue_index_first(&queue->index);

    return first != NULL && core->state.trim > 0 && first->position <= core->state.trim &&
           (first == queue_index_last(&queue->index) || offset < first[1].offset);
}

/* Moves the walk from `offset` to the first message that was stored at or after `time_ms`, or to
 * the queue's end. That message was not stored before *found_ms. */
static enum status walk_to(struct shard_core *core, const struct shard_queue *queue,
    uint64_t offset, uint64_t time_ms, struct message_walk *walk, uint64_t *found_ms)
{
    const struct queue_index_entry *entry = queue_index_find(&queue->index, offset);
    struct message_cursor cursor = { .position = walk->offset == offset ? walk->position : 0 };
    struct record_message message;

    *walk = (struct message_walk){ offset, cursor.position };
    *found_ms = entry == NULL ? 0 : entry->time_ms;
    if (offset >= queue->next_offset || (*found_ms >= time_ms && !may_be_gone(core, queue, offset)))
        return STATUS_OK;
    if (queue->last_time_ms < time_ms)
        walk->offset = queue->next_offset;
    else if (*found_ms < time_ms)
        walk->offset = u64_max(offset, core_find_spot_before(core, queue, time_ms).offset);
    for (uint32_t left = SHARD_SCAN_MAX; walk->offset < queue->next_offset; left--) {
        enum status status = core_find(core, queue, walk->offset, &cursor);

        walk->position = cursor.position;
        if (status == STATUS_AGAIN || left == 0)
            return STATUS_AGAIN;
        if (status != STATUS_OK)
            break;
        walk->offset = core_find_offset(&cursor);
        if (record_message_peek(core_find_body(&cursor), &message) != STATUS_OK)
            return STATUS_OK; /* the reader reports it */
        *found_ms = message.store_time_ms;
        if (message.store_time_ms >= time_ms)
            return STATUS_OK;
        walk->offset++;
    }
    walk->offset = queue->next_offset;
    return STATUS_OK;
}

static bool has_just_begun(const struct shard_core *core, const struct consumption *group)
{
    return group->begun_ms != 0 && core->now_ms < group->begun_ms + BEGUN_MS &&
           core->state.trim_ms <= group->begun_ms;
}

enum status core_loss_drop_gone(
    struct shard_core *core, struct consumption *group, struct message_walk *walk)
{
    uint64_t first = consumption_committed(group), found_ms;

    if (!core_loss_is_counted(core) || group->checked_ms != 0 ||
        !may_be_gone(core, group->queue, first))
        return STATUS_OK;
    struct message_walk own = *walk;
    if (walk_to(core, group->queue, first, 0, &own, &found_ms) == STATUS_AGAIN) {
        *walk = own;
        return STATUS_AGAIN;
    }
    if (own.offset > first && has_just_begun(core, group))
        settle(core, group, RECORD_SKIP_EARLIER, own.offset);
    end_below(core, group, own.offset);
    group->checked_ms = 1;
    return STATUS_OK;
}

enum status core_loss_expire(
    struct shard_core *core, struct consumption *group, struct message_walk *walk)
{
    uint64_t expired_ms = shard_core_expired_ms(core), found_ms;

    if (!core_loss_is_counted(core))
        return STATUS_OK;
    TRY(core_loss_drop_gone(core, group, walk));
    uint64_t first = first_unread(group);
    enum status status = walk_to(core, group->queue, first, expired_ms, walk, &found_ms);
    if (walk->offset > first && has_just_begun(core, group))
        settle(core, group, RECORD_SKIP_EARLIER, walk->offset);
    if (walk->offset > first && BUG(core, expiry_not_counted))
        settle(core, group, RECORD_SKIP_FINISHED, walk->offset);
    core_loss_remove(core, group, LOSS_RETENTION, walk->offset);
    TRY(status);
    group->checked_ms = u64_max(found_ms, 1);
    group->begun_ms = 0;
    return STATUS_OK;
}

enum status core_loss_pull(struct shard_core *core, struct consumption *group,
    struct message_walk *walk, uint64_t *counted_end)
{
    uint64_t from = walk->offset, found_ms;

    if (!core_loss_is_counted(core))
        return STATUS_OK;
    enum status status =
        walk_to(core, group->queue, from, shard_core_expired_ms(core), walk, &found_ms);
    uint64_t owed = u64_max(consumption_committed(group), group->settled);
    /* The consumer has the messages between its position and a pull that is further on. They are
     * lost only if it never commits them, so that pull cannot settle anything. */
    bool is_ahead = from > owed;
    from = is_ahead ? u64_max(from, *counted_end) : owed;
    if (walk->offset > from && has_just_begun(core, group)) {
        settle(core, group, RECORD_SKIP_EARLIER, walk->offset);
    } else if (walk->offset > from && !BUG(core, expiry_not_counted)) {
        skip_write(core, group,
            (struct record_skip){ .kind = RECORD_SKIP_EXPIRED,
                .flags = is_ahead ? 0 : RECORD_SKIP_SETTLES,
                .from = from,
                .end = walk->offset,
                .count = walk->offset - from });
        *counted_end = walk->offset;
    }
    group->begun_ms = status == STATUS_OK ? 0 : group->begun_ms;
    return status;
}
