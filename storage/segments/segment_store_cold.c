/* See segment_store_cold.h. */
#include "storage/segments/segment_store_cold.h"

#include "base/assert.h"
#include "storage/segments/segment_store_private.h"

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

    if (!store->trusts_bucket || cold->upload.id == 0 || !cold->is_released || cold->is_forgotten ||
        cold->upload.length != segment->sealed_length || !has_locator_space(store, segment))
        return false;
    /* Local blocks can replace damaged objects, even after their loss was accepted. */
    bool has_some =
        u64_max(segment->first, cold->damaged_first) < u64_min(segment->durable, cold->damaged_end);
    return cold->damaged_end == 0 || (segment_accepts_damage(segment) && !has_some);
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
