/* Drops the local blocks of uploaded segments, where segment_store_cold_judge() allows it: after
 * keep-local, or earlier and oldest first when the disk is short of space. If that is not enough,
 * the node asks the shards' owners to release more. A detach brings all blocks back. */
#include "storage/cold/cold_private.h"

#define SHORT_PERCENT  40u /* With less free space, blocks are dropped before keep-local. */
#define URGENT_PERCENT 25u /* With less, a drop does not wait for another replica's read. */
#define OPEN_PARTS     8u  /* Open segments may take this part of the disk, and held ones too. */
#define OLDEST_MAX     16u /* early drops in one tick */

struct survey {
    uint64_t capacity_bytes, free_bytes;
    uint64_t open_bytes, held_bytes; /* Held segments are sealed, but not released. */
    uint32_t open_count, oldest_count;
    struct segment *oldest[OLDEST_MAX]; /* of those that could be dropped */
};

/* Drops the blocks, or asks for the proof that is missing. Returns false if they are to stay. */
static bool try_drop(struct cold *cold, struct segment *segment, bool is_evicted)
{
    struct segment_cold_plan *plan = &segment->cold.plan;
    enum cold_verdict verdict = segment_store_cold_judge(cold->store, segment, is_evicted);
    uint64_t now_ms = env_now_ms(cold->env);

    if (verdict == COLD_MAY_GO)
        segment_store_cold_drop(cold->store, segment);
    if (verdict == COLD_NEEDS_LISTING && !plan->is_busy)
        plan->audit = (uint8_t)u32_max(plan->audit, COLD_DEPTH_LISTING);
    if (verdict != COLD_NEEDS_READ || plan->is_busy)
        return verdict != COLD_KEEP;
    if (plan->proof_ms == 0)
        plan->proof_ms = now_ms;
    /* One read serves all replicas, if the row can store its time. */
    if (now_ms >= plan->proof_ms + cold_turn_ms(cold, segment) || cold->is_urgent ||
        segment_store_cold_is_empty(segment) || cold_storable_ms(cold, now_ms) == 0)
        plan->audit = COLD_DEPTH_ALL;
    return true;
}

static void note_oldest(struct survey *survey, struct segment *segment)
{
    uint32_t place = survey->oldest_count;

    survey->oldest_count += survey->oldest_count < OLDEST_MAX;
    for (; place > 0 && survey->oldest[place - 1]->seal_index > segment->seal_index; place--) {
        if (place < OLDEST_MAX)
            survey->oldest[place] = survey->oldest[place - 1];
    }
    if (place < OLDEST_MAX)
        survey->oldest[place] = segment;
}

static void look_at(struct cold *cold, struct survey *survey, struct segment *segment)
{
    if (segment->sealed_length == SEGMENT_OPEN) {
        survey->open_bytes += segment_local_bytes(segment);
        survey->open_count++;
    } else if (!segment->cold.is_released) {
        survey->held_bytes += segment_local_bytes(segment);
    }
    if (segment_is_dropped(segment) || !segment_store_cold_is_droppable(cold->store, segment))
        return;
    if (!try_drop(cold, segment, false) && !segment_store_cold_is_empty(segment))
        note_oldest(survey, segment);
}

static void drop_oldest(struct cold *cold, const struct survey *survey)
{
    uint64_t free_bytes = survey->free_bytes;

    for (uint32_t i = 0;
        i < survey->oldest_count && free_bytes < survey->capacity_bytes / 100 * SHORT_PERCENT;
        i++) {
        free_bytes += segment_local_bytes(survey->oldest[i]);
        (void)try_drop(cold, survey->oldest[i], true);
    }
}

static void press_owners(struct cold *cold, const struct survey *survey)
{
    uint64_t limit_bytes = survey->capacity_bytes / OPEN_PARTS;
    bool wants_open = survey->open_count > 0 && survey->open_bytes > limit_bytes;
    /* An instance reaches its default storage limit before the disk is short of space. */
    bool wants_held =
        survey->held_bytes > limit_bytes ||
        (cold->store->cold.is_short && survey->oldest_count == 0 && survey->held_bytes > 0);

    if (!wants_open && !wants_held)
        return;
    COLD_FOR_SEGMENTS(cold, segment)
    {
        bool is_open = segment->sealed_length == SEGMENT_OPEN;

        if (segment->is_deleted || segment->cold.is_released || segment->cold.plan.is_pressed)
            continue;
        if (is_open ? wants_open && segment_local_bytes(segment) > limit_bytes / survey->open_count
                    : wants_held && segment->cold.upload.id != 0)
            cold_tell(cold, segment,
                &(struct meta_command){ .type = META_SHARD_PRESS,
                    .shard = segment->id.shard,
                    .position = segment->base + (is_open ? 1 : segment->sealed_length) });
    }
}

/* Brings the row up to the locator, and the local blocks up to the row. */
static void reconcile(struct cold *cold, struct segment *segment)
{
    const struct segment_cold *state = &segment->cold;
    bool is_detaching = cold->detach_index != 0 && state->upload.id != 0;
    bool is_trimmed = segment_first_needed(segment) >= state->upload.length;

    if (segment_is_dropped(segment) && (is_detaching || state->upload.id == 0) && !is_trimmed &&
        !state->is_forgotten) {
        segment_store_cold_renew(cold->store, segment);
        return;
    }
    bool is_restored = is_detaching && state->restored_for != cold->detach_index &&
                       segment->pending_count == 0 && segment_is_whole(segment) &&
                       !cold->store->journal.is_failed;
    if ((state->is_forgotten || is_restored) && cold_rank(cold, segment) < REPLICAS_MAX)
        cold_tell(cold, segment,
            &(struct meta_command){
                .type = state->is_forgotten ? META_SEGMENT_UPLOADED : META_SEGMENT_RESTORED,
                .row = { .table = META_TABLE_SEGMENT,
                    .segment = { .id = segment->id,
                        .upload = state->upload,
                        .restored_for = cold->detach_index } } });
}

void cold_drop_tick(struct cold *cold)
{
    struct segment_store *store = cold->store;
    struct survey survey = { .free_bytes = segment_store_space_bytes(store) };

    if (survey.free_bytes == UINT64_MAX || !cold_is_current(cold))
        return;
    survey.capacity_bytes = store->volumes.set.bytes + store->volumes.space_bytes;
    if (segment_store_is_nearly_full(store)) /* Its index may be the limit. */
        survey.free_bytes = 0;
    store->cold.is_short = survey.free_bytes < survey.capacity_bytes / 100 * SHORT_PERCENT;
    cold->is_urgent = survey.free_bytes < survey.capacity_bytes / 100 * URGENT_PERCENT;
    cold->has_uploads = false;
    COLD_FOR_SEGMENTS(cold, segment)
    {
        if (segment->is_deleted)
            continue;
        cold->has_uploads |= segment->cold.upload.id != 0;
        if (segment->cold.upload.version != 0) {
            (void)segment_store_cold_record(store, segment);
            reconcile(cold, segment);
        }
        if (store->cold.trusts_bucket)
            look_at(cold, &survey, segment);
    }
    drop_oldest(cold, &survey);
    press_owners(cold, &survey);
    if (cold->detach_index != 0 && !cold->has_uploads)
        cold_tell(cold, NULL, &(struct meta_command){ .type = META_BUCKET_DETACHED });
}
