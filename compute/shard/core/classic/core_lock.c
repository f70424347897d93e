/* Core. The queue locks of orderly classic consumers: the verbs ASK_LOCK_* of net/proto/member.h.
 *
 * A grant and a release are records. A renewal is only in the owner's memory, and is answered
 * behind a barrier. The next owner starts later than that answer, and counts MEMBER_LOCK_MS from
 * its own start. So no owner ends a lock earlier than its client expects. core_member.h has the
 * sweep. */
#include "base/assert.h"
#include "base/bug.h"
#include "compute/shard/core/classic/core_member.h"
#include "compute/shard/core/ops/core_ask.h"

#define OVERTAKEN_MS_MAX 10000u /* no gateway retries a release for so long */

static enum status decode(
    const struct shard_core *core, const struct ask_work *work, struct member_locks *out)
{
    if (shard_core_format(core) < FORMAT_CLASSIC)
        return STATUS_VERSION;
    return member_locks_decode(work->request, out);
}

static bool has_space(const struct shard_core *core, const struct member_locks *locks)
{
    struct record_claim key = { .group = locks->group, .client = locks->client };
    struct reader in = { locks->queues };
    size_t more_bytes = 0;

    while (member_queue_next(&in, &key.topic, &key.queue) == STATUS_OK) {
        if (member_set_find(&core->state.members, &key) == NULL)
            more_bytes += member_set_claim_bytes(&key);
    }
    return more_bytes == 0 || core_member_has_space(core, more_bytes);
}

static bool take(struct shard_core *core, const struct record_claim *wanted, uint64_t asked_ms)
{
    const struct member_set *set = &core->state.members;
    struct member_claim *lock = member_set_find(set, wanted);

    if (lock == NULL || (BUG(core, locks_lost_at_failover) && !lock->is_own)) {
        core_member_write(core, *wanted);
        lock = member_set_find(set, wanted);
        ASSERT(lock != NULL);
        lock->is_own = true;
    }
    if (!bytes_equal(lock->client, wanted->client))
        return false;
    lock->renewed_ms = set->clock_ms;
    lock->asked_ms = u64_max(lock->asked_ms, asked_ms);
    return true;
}

enum status core_ask_lock_take(struct shard_core *core, struct ask_work *work)
{
    struct member_locks locks;

    TRY(decode(core, work, &locks));
    if (!has_space(core, &locks))
        return STATUS_TOO_LARGE;
    struct record_claim wanted = { .group = locks.group, .client = locks.client };
    struct reader in = { locks.queues };
    while (member_queue_next(&in, &wanted.topic, &wanted.queue) == STATUS_OK)
        writer_u8(core_ask_answer(work, 1), take(core, &wanted, locks.asked_ms));
    return STATUS_OK;
}

/* A client does not wait for the answer to a release. If that release is retried, it can arrive
 * after the client has locked the queue again, and must not end the newer lock. */
static bool is_overtaken(const struct member_claim *lock, uint64_t asked_ms)
{
    return asked_ms < lock->asked_ms && lock->asked_ms - asked_ms <= OVERTAKEN_MS_MAX;
}

enum status core_ask_lock_release(struct shard_core *core, struct ask_work *work)
{
    struct member_locks locks;

    TRY(decode(core, work, &locks));
    struct record_claim key = { .group = locks.group };
    struct reader in = { locks.queues };
    while (member_queue_next(&in, &key.topic, &key.queue) == STATUS_OK) {
        const struct member_claim *lock = member_set_find(&core->state.members, &key);
        bool is_released = lock != NULL && bytes_equal(lock->client, locks.client) &&
                           !is_overtaken(lock, locks.asked_ms);

        if (is_released)
            core_member_end(core, lock);
        writer_u8(core_ask_answer(work, 1), is_released);
    }
    return STATUS_OK;
}

enum status core_ask_lock_list(struct shard_core *core, struct ask_work *work)
{
    const struct member_set *set = &core->state.members;
    struct record_claim key = { .topic = { 1 } };
    struct reader in = { work->request };

    TRY(reader_u64_le(&in, &key.group.value));
    for (uint32_t i = member_set_index(set, &key);
        i < set->count && set->at[i]->group.value == key.group.value; i++) {
        const struct member_claim *lock = set->at[i];
        uint64_t age_ms = u64_min(set->clock_ms - lock->renewed_ms, MEMBER_LOCK_MS);

        member_lock_line_encode(core_ask_answer(work, MEMBER_LOCK_LINE_BYTES_MAX),
            &(struct member_lock_line){
                lock->topic, lock->queue, (uint32_t)(MEMBER_LOCK_MS - age_ms), lock->client });
    }
    return STATUS_OK;
}
