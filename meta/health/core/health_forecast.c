/* Turns the leader's forecast (meta/capacity/core/forecast.h) into findings. */
#include "meta/health/core/health_private.h"

const char *health_when(uint64_t seconds, char out[HEALTH_WHEN_BYTES])
{
    static const struct {
        uint64_t seconds;
        const char *name;
    } units[] = { { 86400, "days" }, { 3600, "hours" }, { 60, "minutes" } };

    for (size_t i = 0; i < ARRAY_COUNT(units); i++) {
        if (seconds < 3 * units[i].seconds)
            continue;
        (void)text_format(out, HEALTH_WHEN_BYTES, "about %llu %s",
            (unsigned long long)(seconds / units[i].seconds), units[i].name);
        return out;
    }
    return "less than 3 minutes";
}

/* With a bucket, this is the remedy for everything that counts only hot bytes. */
static void advise_uploads(struct health_judge *judge)
{
    if (!meta_cluster_uploads(&judge->facts->cluster))
        return;
    ADVISE(judge, "Too little data moves to the bucket. Check the uploads. If they keep up, "
                  "delayed messages hold the space: add storage nodes, or enlarge their disks.");
    COMMAND(judge, "tidectl bucket status");
}

static void judge_disks(struct health_judge *judge, const char *time)
{
    FIND(judge, HEALTH_STORAGE_FILLING, BYTES_NONE,
        "At the current rate, the storage nodes will be full in %s, before retention frees enough "
        "space. Sends will then be refused.",
        time);
    if (!health_advise_storage_scaling(judge)) {
        ADVISE(
            judge, "Add storage nodes, enlarge their disks, or shorten an instance's --retention.");
        health_say_add(judge, META_ROLE_STORAGE);
    }
    advise_uploads(judge);
}

static void judge_instance(
    struct health_judge *judge, const struct meta_instance *instance, const char *time)
{
    FIND(judge, HEALTH_INSTANCE_FILLING, instance->name,
        "At the current rate, this instance will reach its storage limit in %s. Its sends will "
        "then be refused.",
        time);
    ADVISE(judge,
        "Raise --max-storage, or shorten --retention. A shorter retention deletes older messages.");
    COMMAND(judge, "tidectl instance show %.*s", TEXT(instance->name));
    if (instance->max_storage_bytes == 0)
        advise_uploads(judge);
}

static void judge_shard(
    struct health_judge *judge, const struct health_shard *shard, const char *time)
{
    char name[NAME_BYTES_MAX + 16];

    SAY(name, "%.*s-s%u", TEXT(shard->instance->name), shard->row.number);
    FIND(judge, HEALTH_SHARD_FILLING, bytes_from_text(name),
        "At the current rate, this shard will reach its limit of %u segments in %s. Its sends will "
        "then be refused.",
        META_SHARD_SEGMENTS_MAX, time);
    ADVISE(judge, "Raise --segment-bytes on the compute nodes, or shorten the instance's "
                  "--retention. If the segments are small, look for nodes that keep restarting.");
    if (meta_cluster_uploads(&judge->facts->cluster) && shard->row.wanted_floor > shard->row.trim)
        ADVISE(judge,
            "Segments in the bucket count too, and small disks end segments early. Enlarge "
            "the disks, add storage nodes, or shorten the instance's --retention.");
    COMMAND(judge, "tidectl shard show %s", name);
}

void health_judge_forecast(struct health_judge *judge, const struct forecast_alarm *alarm)
{
    const struct health_facts *facts = judge->facts;
    char text[HEALTH_WHEN_BYTES];
    const char *time = health_when(alarm->seconds, text);

    if (alarm->kind == FORECAST_DISKS)
        judge_disks(judge, time);
    for (uint32_t i = 0; alarm->kind == FORECAST_INSTANCE && i < facts->instance_count; i++) {
        if (facts->instances[i].id.value == alarm->id && !facts->instances[i].is_full)
            judge_instance(judge, &facts->instances[i], time);
    }
    for (uint32_t i = 0; alarm->kind == FORECAST_SHARD && i < facts->shard_count; i++) {
        if (facts->shards[i].row.id.value == alarm->id)
            judge_shard(judge, &facts->shards[i], time);
    }
}
