/* See volumes_return.h. */
#include "storage/volumes_return.h"

#include "base/assert.h"
#include "storage/volume_file.h"

#define GIVEN_MAX 4u

static void on_unlinked(struct env_req *req)
{
    struct volumes *volumes = CONTAINER_OF(req, struct volumes, return_req);
    struct volume *volume = volumes->returning;

    volumes->returning = NULL;
    if (req->status != STATUS_OK && req->status != STATUS_NOT_FOUND) {
        LOG_EVENT(volumes->env, LOG_WARN, "volume.not_returned", "volume=%u status=%s",
            volume->number, status_name(req->status));
        volume_set_state(volume, VOLUME_FREE);
        return;
    }
    volumes->returned_count++;
    volumes_remove(volumes, volume);
}

static void unlink_file(struct volumes *volumes)
{
    char path[ENV_PATH_BYTES_MAX];

    volumes_path(volumes, volumes->returning->number, "vol", path);
    env_path_unlink(volumes->env, &volumes->return_req, path, on_unlinked);
}

static void on_closed(struct env_req *req)
{
    unlink_file(CONTAINER_OF(req, struct volumes, return_req));
}

void volumes_return(struct volumes *volumes, struct volume *volume)
{
    ASSERT(volumes->returning == NULL);
    volume_set_state(volume, VOLUME_RETURNING);
    volumes->returning = volume;
    if (volume->file == NULL)
        unlink_file(volumes);
    else
        env_file_close(volumes->env, &volumes->return_req, volume_file_take(volume), on_closed);
}

static void count_surplus(struct volumes *volumes, uint64_t idle_ns)
{
    uint64_t now_ns = env_now_ns(volumes->env);

    if (volumes->usable_count < volumes->least_usable)
        volumes->least_usable = volumes->usable_count;
    if (now_ns - volumes->counted_at_ns < idle_ns)
        return;
    volumes->surplus = volumes->least_usable > 1 ? volumes->least_usable - 1 : 0;
    volumes->least_usable = volumes->usable_count;
    volumes->counted_at_ns = now_ns;
}

void volumes_return_idle(struct volumes *volumes, uint64_t idle_ns)
{
    struct volume *volume = volumes->frees;

    if (idle_ns == 0)
        return;
    count_surplus(volumes, idle_ns);
    if (volumes->surplus == 0 || volumes->returning != NULL || volumes->usable_count < 2 ||
        volume == NULL || volumes_is_space_low(volumes))
        return;
    volumes->surplus--;
    volumes_return(volumes, volume);
}

void volumes_return_for_reserve(struct volumes *volumes)
{
    struct volume *volume = volumes->frees;

    if (volume == NULL || volumes->usable_count < 2 || volumes->returning != NULL ||
        volumes_reserve_count(volumes) >= VOLUMES_KEPT_BACK)
        return;
    if (volumes->given_count < GIVEN_MAX) {
        volumes->given_count++;
        volumes_return(volumes, volume);
    } else {
        volume_keep_back(volume); /* others took the space: a larger one, then */
    }
}
