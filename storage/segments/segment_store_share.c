/* Divides the append queue and the memory for reads among the instances (base/fair_share.h). An
 * owner retries a refused append or read, so a refusal only slows its instance. */
#include "base/assert.h"
#include "storage/segments/segment_store_private.h"

/* Appends are not counted by instance until this part of the queue is full. So a disk that keeps up
 * costs no look-ups. */
#define QUEUE_UNCOUNTED_PARTS 8u

static void count_refusal(
    struct segment_store *store, uint64_t *counter, const char *budget, struct instance_id instance)
{
    uint64_t count = ++*counter;

    if ((count & (count - 1)) == 0) /* a line for each doubling */
        LOG_EVENT(store->env, LOG_INFO, "instance.slowed", "budget=%s instance=%llu count=%llu",
            budget, (unsigned long long)instance.value, (unsigned long long)count);
}

/* ---- appends --------------------------------------------------------------------------------- */

bool segment_store_share_admit_append(struct segment_store *store,
    const struct storage_append_part *part, struct segment_store_charge *out)
{
    const struct journal *journal = &store->journal;

    *out = (struct segment_store_charge){ .size_bytes = 0 };
    /* A failover must not wait for its instance's share. */
    if (journal->queue_bytes < journal->queue_bytes_limit / QUEUE_UNCOUNTED_PARTS ||
        part->count == 0 || segment_rules_is_copy(part))
        return true;
    struct instance_id instance = segment_store_shards_instance(store, part->segment.shard);
    struct fair_use use =
        fair_ledger_use(&store->queued, instance.value, journal->queue_bytes_limit);

    use.total = journal->queue_bytes;
    if (!fair_share_admits(use, part->blocks.size_bytes)) {
        count_refusal(store, &store->stats.appends_over_share, "queue-bytes", instance);
        return false;
    }
    *out = (struct segment_store_charge){ instance, part->blocks.size_bytes };
    return true;
}

/* ---- reads ----------------------------------------------------------------------------------- */

bool segment_store_share_admits_read(
    const struct segment_store *store, struct instance_id instance, uint64_t size_bytes)
{
    struct fair_use use =
        fair_ledger_use(&store->reading, instance.value, store->options.read_bytes_limit);

    return use.total + size_bytes <= use.limit && fair_share_admits(use, size_bytes);
}

void segment_store_share_note_refused_read(struct segment_store *store, struct instance_id instance)
{
    count_refusal(store, &store->stats.reads_over_share, "read-bytes", instance);
}
