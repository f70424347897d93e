/* What a volume is used for, and the lists of those that can be used again: see volumes.h. */
#include "base/assert.h"
#include "base/list.h"
#include "storage/volumes.h"

void volume_set_bytes(struct volume *volume, uint64_t bytes)
{
    ASSERT(volume->group == NULL);
    volume->volumes->bytes += bytes - volume->bytes;
    volume->bytes = bytes;
}

/* ---- groups ---------------------------------------------------------------------------------- */

static struct volume **volume_group(const struct volume *volume)
{
    struct volumes *volumes = volume->volumes;

    if (volume->state == VOLUME_FULL)
        return volume->live_count == 0 ? &volumes->empties : NULL;
    if (volume->pin_count > 0)
        return NULL;
    if (volume->state == VOLUME_SPARE)
        return &volumes->spares;
    if (volume->state != VOLUME_FREE)
        return NULL;
    return volume->is_kept_back ? &volumes->kept_back : &volumes->frees;
}

/* What it adds to, or takes from, what the group is asked for. */
static void volume_count(struct volume *volume, int sign)
{
    struct volumes *volumes = volume->volumes;

    if (volume->group == &volumes->kept_back) {
        volumes->kept_back_count += (uint32_t)sign;
    } else if (volume->group != &volumes->empties) {
        volumes->usable_count += (uint32_t)sign;
        volumes->usable_bytes += (uint64_t)sign * volume->bytes;
    }
}

/* Into the list where it belongs now. */
static void volume_regroup(struct volume *volume)
{
    struct volumes *volumes = volume->volumes;
    struct volume **group = volumes == NULL ? NULL : volume_group(volume);

    if (group == volume->group)
        return;
    if (volume->group != NULL) {
        DL_DELETE2(*volume->group, volume, group_prev, group_next);
        volume_count(volume, -1);
    }
    volume->group = group;
    if (group == NULL)
        return;
    DL_APPEND2(*group, volume, group_prev, group_next);
    volume_count(volume, 1);
}

static void volume_find_newest_full(struct volumes *volumes)
{
    struct volume *volume;

    volumes->newest_full = NULL;
    DL_FOREACH(volumes->list, volume)
    {
        if (volume->state == VOLUME_FULL &&
            (volumes->newest_full == NULL || volume->generation > volumes->newest_full->generation))
            volumes->newest_full = volume;
    }
}

void volume_set_state(struct volume *volume, enum volume_state state)
{
    struct volumes *volumes = volume->volumes;

    volume->state = state;
    volume->is_kept_back = false;
    if (state == VOLUME_FULL &&
        (volumes->newest_full == NULL || volume->generation > volumes->newest_full->generation))
        volumes->newest_full = volume;
    else if (state != VOLUME_FULL && volumes->newest_full == volume)
        volume_find_newest_full(volumes); /* a boot goes on in it */
    volume_regroup(volume);
}

void volume_keep_back(struct volume *volume)
{
    if (volume->state != VOLUME_FREE || volume->volumes->kept_back_count >= VOLUMES_KEPT_BACK)
        return;
    volume->is_kept_back = true;
    volume_regroup(volume);
}

void volume_let_go(struct volume *volume)
{
    volume->is_kept_back = volume->is_for_control = false;
    volume_regroup(volume);
}

bool volume_use_kept(struct volumes *volumes)
{
    struct volume *volume = volumes->kept_back;

    if (volume == NULL)
        return false;
    volume->is_kept_back = false;
    volume->is_for_control = true;
    volume_regroup(volume);
    return true;
}

void volume_hold(struct volume *volume, uint32_t count, uint32_t bytes)
{
    volume->live_count += count;
    volume->live_bytes += bytes;
    volume_regroup(volume);
}

void volume_release(struct volume *volume, uint32_t count, uint32_t bytes)
{
    ASSERT(volume->live_count >= count);
    ASSERT(volume->live_bytes >= bytes);
    volume->live_count -= count;
    volume->live_bytes -= bytes;
    volume_regroup(volume);
}

void volume_pin(struct volume *volume)
{
    volume->pin_count++;
    volume_regroup(volume);
}

void volume_unpin(struct volume *volume)
{
    ASSERT(volume->pin_count > 0);
    volume->pin_count--;
    volume_regroup(volume);
}
