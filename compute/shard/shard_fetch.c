/* Loads blocks from storage for the operations that wait for them (WAITER_LOADING), one load at a
 * time, and steps those operations again. Timers and transactions have their own: shard_load.h. */
#include "base/list.h"
#include "compute/shard/shard_private.h"

#define BY_AGE_LOADS 4u /* one in so many is for who has waited longest, whatever it is */

/* Who is between two index pages goes on, or the loads of others would push the first one out. Then
 * come consumers, but not always: a backlog would keep all others waiting until its end. */
static struct shard_waiter *first_loading(const struct shard *shard)
{
    struct shard_waiter *waiter, *first = NULL;
    bool is_by_age = shard->load_count % BY_AGE_LOADS == 0;

    DL_FOREACH(shard->waiters[WAITER_LOADING], waiter)
    {
        if (waiter->load_position == SHARD_NO_POSITION)
            continue;
        if (waiter->page_load_count > 0)
            return waiter;
        if (shard_pace_defers_load(shard, waiter))
            continue;
        if (first == NULL ||
            (!is_by_age && shard_waiter_is_consumer(waiter) && !shard_waiter_is_consumer(first)))
            first = waiter;
    }
    return first;
}

/* The next block that somebody waits for. What a receive passed over goes last. */
void shard_fetch_next(struct shard *shard)
{
    if (shard->has_wanted && shard_core_block(&shard->core, shard->wanted.load_position) != NULL)
        shard->has_wanted = false;
    if (!log_reader_is_idle(&shard->reader) || shard->is_closing)
        return;
    struct shard_waiter *first = first_loading(shard);
    if (first == NULL && (!shard->has_wanted || shard_pace_defers_load(shard, NULL)))
        return;
    struct shard_waiter *waiter = first != NULL ? first : &shard->wanted;
    shard->load_count += waiter->page_load_count == 0;
    shard->load_for = waiter->load_position;
    shard->reader.position = core_find_next_load(&shard->core, waiter);
    shard->reader.is_one_block = true;
    if (shard->reader.position == shard->load_for) {
        shard->reader.bytes_max = shard_pace_load_bytes(shard);
        shard->reader.is_one_block = waiter->is_one_block;
        shard->has_wanted &= first != NULL;
    }
    shard->reader.is_quiet = !shard_is_told(shard->unreadable_count);
    log_reader_read(&shard->reader);
}

void shard_fetch_ahead(struct shard *shard, const struct shard_waiter *receive)
{
    shard->wanted = (struct shard_waiter){ .load_position = receive->load_position,
        .load_page = receive->load_page };
    shard->has_wanted = true;
    shard_fetch_next(shard);
}

/* Last to first: what somebody waits for is the newest in the cache, and stays. */
void shard_fetch_cache(struct shard *shard, struct log_reader *reader)
{
    shard->unreadable_count = 0;
    for (uint32_t i = reader->count; i-- > 0;) {
        struct raw_block *block = reader->blocks[i].block;

        reader->blocks[i].block = NULL;
        if (block == NULL) {
            LOG_EVENT(shard->env, LOG_ERROR, "block.corrupt", "shard=%llu position=%llu",
                (unsigned long long)shard->options.id.value,
                (unsigned long long)(reader->position + i));
            core_receive_unreadable(&shard->core, reader->position + i, STATUS_CORRUPT);
            continue;
        }
        raw_cache_add(&shard->core.cache, block, true);
        raw_block_unref(block);
    }
}

/* Steps those that wait for the blocks [position, position + count), or for `other`. All of them
 * leave the list first: the next load is chosen from it. */
void shard_fetch_step(struct shard *shard, uint64_t position, uint64_t count, uint64_t other)
{
    struct shard_waiter *waiter, *next, *ready = NULL;

    DL_FOREACH_SAFE(shard->waiters[WAITER_LOADING], waiter, next)
    {
        if (waiter->is_resting ||
            (waiter->load_position - position >= count && waiter->load_position != other))
            continue;
        (void)shard_op_leave(waiter);
        if (waiter->page_load_count > 0) /* another one's step would begin another load */
            DL_PREPEND(ready, waiter);
        else
            DL_APPEND(ready, waiter);
    }
    while ((waiter = ready) != NULL) {
        DL_DELETE(ready, waiter);
        shard_op_step(shard_op_of(waiter));
    }
}

void shard_fetch_done(struct log_reader *reader)
{
    struct shard *shard = (struct shard *)reader->context;

    if (reader->status == STATUS_OK)
        shard_fetch_cache(shard, reader);
    else if (reader->status != STATUS_NOT_FOUND || reader->position >= shard->core.state.trim)
        shard_loss_unreadable(shard, reader->position, reader->status);
    shard_fetch_step(shard, reader->position, u64_max(reader->count, 1), shard->load_for);
    shard_fetch_next(shard);
    shard_turn_later(shard);
}
