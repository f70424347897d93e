/* See core_use.h. Uses are in a hash table, and in a list by the time at which they end. */
#define uthash_malloc(size)    mem_alloc(core->mem, size)
#define uthash_free(ptr, size) mem_free(core->mem, ptr)

#include "compute/shard/core/ops/core_use.h"

#include "base/assert.h"
#include "base/list.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/ops/core_loss.h"
#include "compute/shard/core/ops/core_park.h"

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
    ASSERT(core->uses_by_time != NULL);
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

struct consumption *core_use_position(const struct shard_core *core, struct state_key key)
{
    return shard_state_consumption(
        &core->state, (struct group_id){ key.group }, (struct topic_id){ key.topic }, key.queue);
}

void core_use_mark(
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

struct core_use *core_use_touch(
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
    const struct consumption *position = core_use_position(core, use->key);
    /* A consumer that has outlived a mirror's source may be ahead of the copy. It would skip the
     * waiting and the held retries, which get those offsets here as soon as the use begins. */
    bool is_copied = position != NULL && position->is_copied;
    bool is_reset = is_copied && topic_is_retry(topic);
    use->is_inherited |= is_copied;
    core_use_mark(core, position, RECORD_MARK_USED | (is_reset ? RECORD_MARK_RESET : 0), 0);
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

    core_use_mark(core, group, marks, 0);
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
    const struct record_claim lock = {
        .group = { key.group }, .topic = { key.topic }, .queue = key.queue
    };

    return core->state.members.count > 0 && member_set_find(&core->state.members, &lock) != NULL;
}

void core_use_note_locks(struct shard_core *core, struct group_id group, struct topic_id topic)
{
    const struct shard_state *state = &core->state;

    SHARD_EACH_QUEUE (i, state, topic) {
        uint32_t queue = state->queues[i]->queue;

        if (is_locked(core, shard_state_key(topic, queue, group)) &&
            core_use_find(core, group, topic, queue) == NULL)
            (void)core_use_touch(core, group, topic, queue);
    }
}

static void use_end(struct shard_core *core, struct core_use *use)
{
    const struct group_id group = { use->key.group };
    const struct topic_id topic = { use->key.topic };

    core_use_mark(core, core_use_position(core, use->key), 0, RECORD_MARK_USED);
    use_drop(core, use);
    core_interest_offer_each(core, topic, group);
    if (topic_is_retry(topic))
        core_interest_offer_retries(core, group);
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

void core_use_park(struct shard_core *core, const struct shard_pull *op, bool is_parked)
{
    struct core_use *use = core_use_find(core, op->group, op->topic, op->queue);

    ASSERT(use != NULL); /* the pull's step has begun it, and it lasts while a pull is parked */
    ASSERT(is_parked || use->parked_count > 0);
    use->parked_count = is_parked ? use->parked_count + 1 : use->parked_count - 1;
    use_renew(core, use);
}

void core_use_on_purge(struct shard_core *core, const struct consumption *group, uint64_t end)
{
    struct core_use *use =
        core_use_find(core, group->group, group->queue->topic, group->queue->queue);

    if (use != NULL)
        use->purged_end = end;
}
