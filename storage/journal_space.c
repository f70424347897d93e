/* See journal_space.h. */
#include "storage/journal_space.h"

#include "base/list.h"
#include "storage/journal_write.h"

bool journal_space_is_low(const struct journal *journal)
{
    return volumes_is_space_low(journal->volumes) || journal->volumes->status == STATUS_FULL;
}

bool journal_space_has_next(const struct journal *journal)
{
    uint32_t usable = volumes_usable(journal->volumes);

    if (!journal_space_is_low(journal))
        return usable > 0;
    if (journal->is_emergency)
        return false;
    return usable > (volumes_has_reserve(journal->volumes) ? 0u : 1u);
}

bool journal_space_is_over(const struct journal *journal)
{
    const struct volumes *volumes = journal->volumes;

    return volumes_free_one(volumes) == NULL &&
           (volumes_is_space_low(volumes) || volumes_is_crowded(volumes));
}

uint64_t journal_space_bytes(const struct journal *journal)
{
    const struct volume *spare = volumes_spare(journal->volumes);
    const struct volume *next = spare != NULL ? spare : volumes_free_one(journal->volumes);
    uint64_t used = journal->position + journal_write_footer_space(journal, 0, 0) +
                    journal_write_control_bytes(journal);
    uint64_t space = used < journal->current->bytes ? journal->current->bytes - used : 0;

    if (journal->is_control_only)
        space = 0;
    return space + (next == NULL || !journal_space_has_next(journal) ? 0 : next->bytes);
}

bool journal_space_is_full(const struct journal *journal)
{
    if (journal->is_stalled)
        return true;
    if (volumes_is_preparing(journal->volumes) && !journal->is_emergency)
        return false;
    if (!journal_space_is_low(journal))
        return false;
    return journal_space_bytes(journal) < COMMIT_BYTES_TARGET ||
           journal_space_bytes(journal) < journal->queue_bytes;
}

/* Beside the current one. */
static uint32_t control_volumes(const struct journal *journal)
{
    bool is_one_ready = journal->is_emergency && volumes_spare(journal->volumes) != NULL;

    return volumes_reserve_count(journal->volumes) + is_one_ready;
}

uint32_t journal_space_reserve_count(const struct journal *journal)
{
    return control_volumes(journal) +
           (journal->is_control_only && journal->current->live_count == 0);
}

/* Small ones that are empty as soon as the little in them has moved. */
static uint32_t returning_count(const struct journal *journal)
{
    const struct volume *volume;
    uint32_t count = 0;

    DL_FOREACH(journal->volumes->list, volume)
    {
        count += volume->state == VOLUME_FULL && volume->live_count > 0 &&
                 volume_is_small(volume) &&
                 volume->live_bytes <= journal_space_carried_max(journal);
    }
    return count;
}

/* By their size, as far as small ones could be made. Others are not known, so any that hold nothing
 * are as good: they go back to appends when small ones take their place. The current volume may be
 * of the reserve, too, if nearly nothing in it has to stay: a mistake costs appends the rest of it.
 */
void journal_space_find_reserve(struct journal *journal)
{
    struct volumes *volumes = journal->volumes;
    struct volume *current = journal->current;
    bool is_nearly_empty = current->live_bytes <= journal_space_carried_max(journal);

    if (volumes->count <= VOLUMES_KEPT_BACK)
        return; /* a very small disk: appends would have nothing */
    journal->is_control_only = volume_is_small(current) && is_nearly_empty &&
                               volumes_reserve_count(volumes) < VOLUMES_KEPT_BACK;
    uint32_t returning = returning_count(journal);
    bool has_more = true;
    while (has_more && journal_space_reserve_count(journal) + returning < VOLUMES_FOR_CONTROL)
        has_more = volumes_keep_another(volumes);
    if (is_nearly_empty && volumes_reserve_count(volumes) + returning < VOLUMES_FOR_CONTROL)
        journal->is_control_only = true;
    current->is_for_control = journal->is_control_only;
}

bool journal_space_has_volume_for_copies(const struct journal *journal)
{
    return journal_space_reserve_count(journal) > VOLUMES_FOR_CONTROL;
}

bool journal_space_takes_copies(const struct journal *journal)
{
    return !journal->is_control_only || control_volumes(journal) >= VOLUMES_FOR_CONTROL;
}

bool journal_space_for_copies(const struct journal *journal)
{
    if (journal->is_stalled)
        return false;
    return !journal_space_is_full(journal) || journal_space_has_volume_for_copies(journal) ||
           (journal->is_control_only && journal_space_takes_copies(journal));
}

uint64_t journal_space_carried_max(const struct journal *journal)
{
    return volumes_smallest_bytes(journal->volumes) / 2;
}

bool journal_space_takes_moved(const struct journal *journal, uint64_t size_bytes)
{
    return journal_space_takes_copies(journal) ||
           journal->current->live_bytes + size_bytes <= journal_space_carried_max(journal);
}

bool journal_space_for_moving(
    struct journal *journal, const struct volume *from, uint64_t size_bytes)
{
    uint64_t space_bytes = size_bytes + journal_write_footer_space(journal, 0, 0);
    uint64_t next_bytes = JOURNAL_PAGE_BYTES + journal_write_table_bytes(journal) + space_bytes +
                          journal_write_control_bytes(journal);

    if (journal_space_takes_moved(journal, from->live_bytes) &&
        journal->position + space_bytes <= journal->current->bytes)
        return true;
    /* What the reserve holds itself waits for the next one: else two could take turns for ever. */
    if (!volume_is_of_reserve(from) &&
        journal_space_reserve_count(journal) >= VOLUMES_FOR_CONTROL &&
        next_bytes <= volumes_smallest_bytes(journal->volumes))
        journal->wants_next = true; /* journal_retry_space() begins it */
    return false;
}
