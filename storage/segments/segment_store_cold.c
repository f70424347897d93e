/* See segment_store_cold.h. */
#include "storage/segments/segment_store_cold.h"

#include "base/assert.h"
#include "storage/segments/segment_store_private.h"

#define AWAY_MS  86400000u
#define FRESH_MS 10000u /* for which a listing, or the answers of the other replicas, count */
#define AHEAD_MS 60000u /* A read with a later time is from before the time was set back. */

void segment_store_cold_on_row(struct segment_store *store, const struct meta_segment *row)
{
    struct segment *segment = segment_table_find(&store->table, row->id);

    if (segment == NULL || row->state != META_SEGMENT_SEALED)
        return;
    struct segment_cold *cold = &segment->cold;
    cold->is_released |= row->is_released;
    cold->is_forgotten = row->upload.version < cold->upload.version;
    if (cold->is_forgotten || !upload_is_valid(&row->upload) || row->upload.length != row->length)
        return;
    if (row->upload.version != cold->upload.version || row->upload.id != cold->upload.id) {
        cold->is_recorded = false;
        cold->plan = (struct segment_cold_plan){ .is_busy = cold->plan.is_busy };
    }
    cold->upload = row->upload;
    cold->damaged_first = row->damaged_first;
    cold->damaged_end = row->damaged_end;
    cold->damaged_object = row->damaged_object;
    cold->read_ms = row->read_ms;
    if (row->damaged_end != 0)
        cold->plan.read_ms = 0;
    int place = meta_segment_place(row, store->options.node);
    cold->restored_for =
        place >= 0 && (row->restored_replicas >> place & 1) != 0 ? row->restored_for : 0;
    const struct fence *fence = segment_table_fence(&store->table, row->id.shard);
    if (fence != NULL && fence->trim > row->base)
        cold->trim = fence->trim - row->base;
}

/* Each volume begins with all locators, so they compete with new segments for its space. */
static bool has_locator_space(const struct segment_store *store, const struct segment *segment)
{
    return segment->cold.has_locator || segment_store_has_segment_space(store);
}

bool segment_store_cold_is_droppable(
    const struct segment_store *store, const struct segment *segment)
{
    const struct segment_cold *cold = &segment->cold;

    if (!store->cold.trusts_bucket || cold->upload.id == 0 || !cold->is_released ||
        cold->is_forgotten || cold->upload.length != segment->sealed_length ||
        !has_locator_space(store, segment))
        return false;
    /* Local blocks can replace damaged objects, even after their loss was accepted. */
    bool has_some =
        u64_max(segment->first, cold->damaged_first) < u64_min(segment->durable, cold->damaged_end);
    return cold->damaged_end == 0 || (segment_accepts_damage(segment) && !has_some);
}

bool segment_store_cold_is_empty(const struct segment *segment)
{
    return segment->cold.upload.id != 0 && segment->first >= segment->durable;
}

static bool is_fresh(const struct segment_store *store, uint64_t at_ms)
{
    return at_ms != 0 && env_now_ms(store->env) < at_ms + FRESH_MS;
}

static bool proves(const struct cold_policy *policy, uint64_t read_ms)
{
    return read_ms != 0 && read_ms >= policy->read_since_ms &&
           read_ms <= policy->time_ms + AHEAD_MS;
}

enum cold_verdict segment_store_cold_judge(
    const struct segment_store *store, const struct segment *segment, bool is_evicted)
{
    const struct cold_policy *policy = &store->cold;
    const struct segment_cold *cold = &segment->cold;
    const struct segment_cold_plan *plan = &cold->plan;
    bool is_empty = segment_store_cold_is_empty(segment);
    uint64_t age_ms = policy->time_ms - u64_min(policy->time_ms, cold->upload.last_time_ms);

    if (policy->time_ms == 0 || !segment_store_cold_is_droppable(store, segment))
        return COLD_KEEP;
    if (is_empty && BUG(store->env, replacement_trusts_bucket))
        return COLD_MAY_GO;
    if (age_ms < policy->keep_local_ms && !is_evicted &&
        !(policy->is_short && !segment_has_all(segment)))
        return COLD_KEEP;
    /* Repair asks the other replicas first, or a drain would have to read all cold data. */
    if (is_empty && (!is_fresh(store, plan->alone_ms) || plan->peers == COLD_PEERS_UNKNOWN))
        return COLD_KEEP;
    if (is_empty && plan->peers == COLD_PEERS_EMPTY)
        return COLD_MAY_GO;
    /* An operator has given up what is damaged. A check could never find it intact. */
    if (is_empty && cold->damaged_end != 0)
        return COLD_MAY_GO;
    /* A replica that is away may have missed the drop, and hold the last copy. It is unlikely to
     * have been away for a day, and its replacement would otherwise read all cold data. */
    uint64_t drop_ms =
        u64_max(cold->read_ms, cold->upload.last_time_ms + u64_min(age_ms, policy->keep_local_ms));
    bool is_read =
        proves(policy, cold->read_ms) || proves(policy, plan->read_ms) ||
        (is_empty && plan->peers == COLD_PEERS_SOME_AWAY && policy->time_ms > drop_ms + AWAY_MS);
    if (!is_read && !BUG(store->env, dropped_without_proof))
        return COLD_NEEDS_READ;
    return plan->is_suspect || plan->is_busy || !is_fresh(store, plan->checked_ms)
               ? COLD_NEEDS_LISTING
               : COLD_MAY_GO;
}

bool segment_store_cold_on_peers(
    struct segment_store *store, struct segment_id id, enum cold_peers peers)
{
    struct segment *segment = segment_table_find(&store->table, id);

    if (segment == NULL || segment->is_deleted || !segment_store_cold_is_empty(segment))
        return false;
    segment->cold.plan.peers = (uint8_t)peers;
    segment->cold.plan.alone_ms = env_now_ms(store->env);
    return segment_store_cold_judge(store, segment, false) != COLD_KEEP;
}

bool segment_store_cold_record(struct segment_store *store, struct segment *segment)
{
    if (segment->cold.upload.version == 0 || segment->is_deleted ||
        !segment_store_can_write(store) || !has_locator_space(store, segment))
        return false;
    if (!segment->cold.is_recorded) {
        segment_table_locator(&store->table, segment, &segment->cold.upload);
        segment_store_change(store, JOURNAL_ITEM_LOCATOR, segment, 0);
    }
    return segment->pending_count == 0;
}

void segment_store_cold_drop(struct segment_store *store, struct segment *segment)
{
    ASSERT(segment_store_cold_is_droppable(store, segment));
    if (segment_store_cold_record(store, segment))
        segment_store_repair_drop_all(store, segment);
}

/* A trim cannot be undone, because its volumes may have been reused. So the segment is deleted,
 * and is added again when that is durable. After a crash in between, its row adds it. */
void segment_store_cold_renew(struct segment_store *store, struct segment *segment)
{
    ASSERT(segment_is_dropped(segment));
    if (segment->is_deleted || segment->pending_count > 0 || !segment_store_can_write(store))
        return;
    segment_store_delete_segment(store, segment);
    segment->cold.is_renewing = true;
}

void segment_store_cold_on_deleted(struct segment_store *store, const struct segment *old)
{
    if (!old->cold.is_renewing || !segment_store_can_write(store))
        return;
    struct segment *segment =
        segment_table_add(&store->table, old->id, old->base, old->replica_count, old->replicas);
    segment->health = STORAGE_LIMBO; /* A late fence must not learn that it is empty. */
    segment->snapshot = old->snapshot;
    segment->set_index = old->set_index;
    segment->lost_first = old->lost_first;
    segment->lost_end = old->lost_end;
    segment->lost_without = old->lost_without;
    segment->cold = old->cold;
    segment->cold.plan.alone_ms = 0;
    segment->cold.is_renewing = segment->cold.has_locator = segment->cold.is_recorded = false;
    segment_table_made_for(&store->table, segment, old->made_for);
    segment_store_change(store, JOURNAL_ITEM_SET, segment, 0);
    segment_store_seal(store, old->id, old->sealed_length, old->seal_index);
    (void)segment_store_cold_record(store, segment);
}

struct segment *segment_store_cold_find(
    struct segment_store *store, struct segment_id id, uint64_t index)
{
    struct segment *segment = segment_table_find(&store->table, id);

    if (segment == NULL || (segment->is_deleted && !segment->cold.is_renewing) ||
        segment->cold.upload.id == 0)
        return NULL;
    return index >= segment_first_needed(segment) && index < segment->cold.upload.length ? segment
                                                                                         : NULL;
}
