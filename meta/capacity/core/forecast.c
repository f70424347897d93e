/* See forecast.h. Rates are in bytes a day, so that averages of whole numbers stay precise. */
#include "meta/capacity/core/forecast.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/text.h"
#include "net/proto/space.h"

#define DAY_MS          INT64_C(86400000)
#define DAY_SECONDS     86400
#define RECENT_SAMPLES  60u
#define RETENTION_PARTS 3u
#define SEGMENT_PARTS   8u   /* A segment is open for at most this part of the retention. */
#define GROWN_SEGMENTS  512u /* From this count on, a shard's new segments have the largest size. */
#define RECENT_SEGMENTS 64u
#define HOT_PARTS       3 /* While uploads keep up, hot bytes stay below this part of the disks. */
#define FIGURE_MAX      (INT64_C(1) << 60) /* Sizes come from peers, so all results are clamped. */

#undef uthash_malloc
#undef uthash_free
#define uthash_malloc(size)        mem_alloc(forecast->mem, size)
#define uthash_free(pointer, size) mem_free(forecast->mem, pointer)

struct forecast_shard {
    uint64_t id;
    uint64_t sampled_ms, sample_count;
    uint64_t last_seq;
    int64_t last_bytes; /* of the segment `last_seq` */
    int64_t stored_bytes;
    int64_t pending_trim_bytes; /* see spread_trims() */
    uint64_t trim_sample, trim_end_sample;
    int64_t write_rate; /* the long average */
    int64_t recent_write_rate;
    int64_t growth_rate; /* the recent average of writes minus trims */
    int64_t hot_bytes, hot_growth_rate;
    UT_hash_handle hh;
};

struct outlook {
    int64_t stored_bytes;
    int64_t final_bytes; /* after a whole retention at the average rate */
    int64_t growth_rate;
};

struct forecast_instance {
    uint64_t id, retention_ms;
    uint8_t replicas;
    bool is_full, has_own_limit;
    int64_t counted_bytes, limit_bytes;
    struct outlook sum, hot; /* of its shards */
    UT_hash_handle hh;
};

/* ---- arithmetic ------------------------------------------------------------------------------ */

static int64_t clamp(__int128 value, int64_t low, int64_t high)
{
    if (value < low)
        return low;
    return value > high ? high : (int64_t)value;
}

static int64_t figure(__int128 value)
{
    return clamp(value, -FIGURE_MAX, FIGURE_MAX);
}

/* Returns about value * part / whole. */
static int64_t scale(int64_t value, uint64_t part, uint64_t whole)
{
    uint64_t size = (uint64_t)(value < 0 ? -value : value), divisor = u64_max(whole, 1);
    int64_t result =
        figure((__int128)size * (part / divisor) + space_part(size, part % divisor, divisor));

    return value < 0 ? -result : result;
}

/* Adds the bytes of the current sample to a moving average over `count` samples. */
static void average(const struct forecast *forecast, int64_t *rate, int64_t bytes, uint64_t count)
{
    *rate += scale(scale(bytes, DAY_MS, forecast->elapsed_ms) - *rate, 1, count);
}

static void outlook_add(struct outlook *sum, struct outlook more, uint64_t part, uint64_t whole)
{
    sum->stored_bytes = figure(sum->stored_bytes + scale(more.stored_bytes, part, whole));
    sum->final_bytes = figure(sum->final_bytes + scale(more.final_bytes, part, whole));
    sum->growth_rate = figure(sum->growth_rate + scale(more.growth_rate, part, whole));
}

/* ---- alarms ---------------------------------------------------------------------------------- */

static void judge(struct forecast *forecast, struct forecast_alarm alarm, struct outlook outlook,
    int64_t free_bytes, uint64_t retention_ms)
{
    if (free_bytes <= 0 || outlook.growth_rate <= 0 ||
        outlook.final_bytes - outlook.stored_bytes <= free_bytes)
        return;
    alarm.seconds = 1 + (uint64_t)scale(free_bytes, DAY_SECONDS, (uint64_t)outlook.growth_rate);
    if (alarm.seconds > retention_ms / 1000)
        return;
    uint32_t at = forecast->alarm_count;
    for (; at > 0 && forecast->alarms[at - 1].seconds > alarm.seconds; at--) {
        if (at < FORECAST_ALARMS_MAX)
            forecast->alarms[at] = forecast->alarms[at - 1];
    }
    if (at < FORECAST_ALARMS_MAX)
        forecast->alarms[at] = alarm;
    forecast->alarm_count += forecast->alarm_count < FORECAST_ALARMS_MAX;
}

static const char *rank_label(uint32_t rank, char out[PROBE_LABEL_BYTES])
{
    (void)text_format(out, PROBE_LABEL_BYTES, "rank=\"%u\"", rank);
    return out;
}

void forecast_put_alarms(const struct forecast *forecast, struct writer *out)
{
    char label[PROBE_LABEL_BYTES];

    for (uint32_t i = 0; i < forecast->alarm_count; i++) {
        probe_gauge_encode(out, "filling_kind", rank_label(i, label), forecast->alarms[i].kind);
        probe_gauge_encode(out, "filling_id", label, forecast->alarms[i].id);
        probe_gauge_encode(out, "filling_seconds", label, forecast->alarms[i].seconds);
    }
}

uint32_t forecast_read_alarms(
    const struct probe *probe, struct forecast_alarm out[FORECAST_ALARMS_MAX])
{
    char label[PROBE_LABEL_BYTES];
    uint32_t count = 0;

    for (uint32_t i = 0; i < FORECAST_ALARMS_MAX; i++) {
        uint64_t kind = probe_gauge(probe, "filling_kind", rank_label(i, label), UINT64_MAX);

        if (kind <= FORECAST_SHARD)
            out[count++] = (struct forecast_alarm){ .kind = (enum forecast_kind)kind,
                .id = probe_gauge(probe, "filling_id", label, 0),
                .seconds = probe_gauge(probe, "filling_seconds", label, 0) };
    }
    return count;
}

/* ---- a sample -------------------------------------------------------------------------------- */

/* Forgets the shards that were not in the sample of that time. */
static void drop_shards(struct forecast *forecast, uint64_t sampled_ms)
{
    struct forecast_shard *shard = forecast->shards, *next;

    HASH_CLEAR(hh, forecast->shards);
    for (; shard != NULL; shard = next) {
        next = (struct forecast_shard *)shard->hh.next;
        if (shard->sampled_ms == sampled_ms)
            HASH_ADD(hh, forecast->shards, id, sizeof(shard->id), shard);
        else
            mem_free(forecast->mem, shard);
    }
}

static void drop_instances(struct forecast *forecast)
{
    struct forecast_instance *instance = forecast->instances, *next;

    HASH_CLEAR(hh, forecast->instances);
    for (; instance != NULL; instance = next) {
        next = (struct forecast_instance *)instance->hh.next;
        mem_free(forecast->mem, instance);
    }
}

void forecast_clear(struct forecast *forecast)
{
    drop_shards(forecast, UINT64_MAX);
    drop_instances(forecast);
    *forecast = (struct forecast){ .mem = forecast->mem, .interval_ms = forecast->interval_ms };
}

bool forecast_begin(struct forecast *forecast, uint64_t now_ms)
{
    ASSERT(forecast->interval_ms > 0);
    if (now_ms < forecast->sampled_ms + forecast->interval_ms)
        return false;
    drop_instances(forecast); /* The previous sample may have failed before its end. */
    forecast->elapsed_ms = now_ms - forecast->sampled_ms;
    forecast->sampled_ms = now_ms;
    forecast->alarm_count = 0;
    return true;
}

void forecast_add_instance(struct forecast *forecast, const struct meta_instance *instance,
    uint64_t counted_bytes, uint64_t limit_bytes)
{
    struct forecast_instance *added =
        (struct forecast_instance *)mem_alloc(forecast->mem, sizeof(*added));

    ASSERT(forecast->elapsed_ms >= forecast->interval_ms); /* A sample has begun. */
    *added = (struct forecast_instance){ .id = instance->id.value,
        .retention_ms = instance->retention_ms,
        .replicas = instance->replicas,
        .is_full = instance->is_full,
        .has_own_limit = instance->max_storage_bytes != 0,
        .counted_bytes = figure(counted_bytes),
        .limit_bytes = figure(limit_bytes) };
    HASH_ADD(hh, forecast->instances, id, sizeof(added->id), added);
}

static int64_t bytes_from_seq(const struct bill_tally *segments, uint32_t count, uint64_t seq)
{
    int64_t sum = 0;

    for (; count > 0 && segments[count - 1].part >= seq; count--)
        sum = figure(sum + figure(segments[count - 1].value));
    return sum;
}

static int64_t largest_bytes(const struct bill_tally *segments, uint32_t count)
{
    uint64_t largest = 0;

    for (uint32_t i = 0; i < count; i++)
        largest = u64_max(largest, segments[i].value);
    return figure(largest);
}

/* A trim removes hours of writes at once, which would hide the growth for a while. So this spreads
 * it over as long as the previous trim is ago. Returns the part of the current sample. */
static int64_t spread_trims(struct forecast_shard *shard, int64_t trimmed_bytes, uint64_t count_max)
{
    const uint64_t now = shard->sample_count;

    if (trimmed_bytes > 0) {
        shard->trim_end_sample = now + u64_min(now - shard->trim_sample, count_max);
        shard->trim_sample = now;
    }
    shard->pending_trim_bytes = figure(shard->pending_trim_bytes + trimmed_bytes);
    int64_t part_bytes =
        scale(shard->pending_trim_bytes, 1, u64_max(shard->trim_end_sample, now) - now);
    shard->pending_trim_bytes -= part_bytes;
    return part_bytes;
}

static void sample_shard(const struct forecast *forecast, struct forecast_shard *shard,
    const struct bill_tally *segments, uint32_t count, uint64_t retention_ms)
{
    int64_t stored_bytes = bytes_from_seq(segments, count, 0);
    int64_t written_bytes =
        clamp(bytes_from_seq(segments, count, shard->last_seq) - shard->last_bytes, 0, FIGURE_MAX);
    uint64_t long_count = u64_max(retention_ms / RETENTION_PARTS / forecast->elapsed_ms, 1);

    if (shard->sample_count > 0) {
        int64_t trimmed_bytes =
            spread_trims(shard, shard->stored_bytes + written_bytes - stored_bytes,
                retention_ms / SEGMENT_PARTS / forecast->elapsed_ms);

        average(
            forecast, &shard->write_rate, written_bytes, u64_min(shard->sample_count, long_count));
        average(forecast, &shard->recent_write_rate, written_bytes,
            u64_min(shard->sample_count, u64_min(long_count, RECENT_SAMPLES)));
        average(forecast, &shard->growth_rate, written_bytes - trimmed_bytes,
            u64_min(shard->sample_count, u64_min(long_count, RECENT_SAMPLES)));
    }
    shard->sample_count++;
    shard->stored_bytes = stored_bytes;
    /* A segment is missing while its replicas are down, and must not count as new afterwards. */
    if (segments[count - 1].part >= shard->last_seq) {
        shard->last_seq = segments[count - 1].part;
        shard->last_bytes = figure(segments[count - 1].value);
    }
}

void forecast_add_shard(struct forecast *forecast, const struct meta_shard *shard,
    const struct bill_tally *segments, uint32_t segment_count, uint64_t hot_bytes)
{
    struct forecast_instance *instance;
    struct forecast_shard *known;

    HASH_FIND(hh, forecast->instances, &shard->instance.value, sizeof(uint64_t), instance);
    HASH_FIND(hh, forecast->shards, &shard->id.value, sizeof(uint64_t), known);
    if (instance == NULL || segment_count == 0)
        return;
    if (known == NULL) {
        known = (struct forecast_shard *)mem_alloc(forecast->mem, sizeof(*known));
        known->id = shard->id.value;
        HASH_ADD(hh, forecast->shards, id, sizeof(known->id), known);
    }
    known->sampled_ms = forecast->sampled_ms;
    if (known->sample_count > 0)
        average(forecast, &known->hot_growth_rate, figure(hot_bytes) - known->hot_bytes,
            u64_min(known->sample_count, RECENT_SAMPLES));
    known->hot_bytes = figure(hot_bytes);
    sample_shard(forecast, known, segments, segment_count, instance->retention_ms);
    struct outlook outlook = { known->stored_bytes, known->stored_bytes, 0 };
    struct outlook hot = { known->hot_bytes, known->hot_bytes, 0 };
    if (known->sample_count > FORECAST_SAMPLES_MIN) {
        outlook.final_bytes = scale(known->write_rate, instance->retention_ms, DAY_MS);
        outlook.final_bytes += figure(segments[segment_count / 2].value); /* waits for its trim */
        outlook.growth_rate = known->growth_rate;
        hot.final_bytes = outlook.final_bytes; /* if nothing more is uploaded */
        hot.growth_rate = known->hot_growth_rate;
    }
    outlook_add(&instance->sum, outlook, 1, 1);
    outlook_add(&instance->hot, hot, 1, 1);
    if (segment_count < GROWN_SEGMENTS || segment_count >= META_SHARD_SEGMENTS_MAX)
        return;
    int64_t recent_bytes =
        bytes_from_seq(segments + segment_count - RECENT_SEGMENTS, RECENT_SEGMENTS, 0);
    int64_t free_bytes =
        scale(recent_bytes, META_SHARD_SEGMENTS_MAX - segment_count, RECENT_SEGMENTS);
    /* Small disks end segments early. More shards would only make the segments smaller. */
    bool is_pressed = forecast->disks.has_bucket && shard->wanted_floor > shard->trim;
    const struct forecast_alarm alarm = { .kind = FORECAST_SHARD,
        .id = known->id,
        .is_outgrown =
            !is_pressed &&
            recent_bytes / RECENT_SEGMENTS > largest_bytes(segments, segment_count) / 2 &&
            scale(known->recent_write_rate, instance->retention_ms, DAY_MS) >
                known->stored_bytes + free_bytes };
    judge(forecast, alarm, outlook, free_bytes, instance->retention_ms);
}

/* Returns the bytes of blocks that this free space takes. Small commits are mostly padding, but
 * after compaction a volume has at most half as much padding as blocks. */
static int64_t without_padding(const struct forecast *forecast, int64_t free_bytes)
{
    int64_t block_rate = forecast->block_rate;

    if (block_rate <= 0)
        return free_bytes;
    return scale(free_bytes, (uint64_t)block_rate,
        (uint64_t)clamp(forecast->space_rate, block_rate, block_rate + block_rate / 2));
}

static bool uploads_keep_up(const struct forecast_disks *disks, int64_t hot_bytes, uint8_t replicas)
{
    return disks->has_bucket && hot_bytes < figure(disks->fits_bytes[replicas]) / HOT_PARTS;
}

static void judge_instance(struct forecast *forecast, const struct forecast_instance *instance)
{
    bool counts_cold = instance->has_own_limit || !forecast->disks.has_bucket;
    struct outlook outlook = counts_cold ? instance->sum : instance->hot;

    if (instance->is_full || (!counts_cold && uploads_keep_up(&forecast->disks,
                                                  outlook.stored_bytes, instance->replicas)))
        return;
    outlook.stored_bytes = instance->counted_bytes;
    judge(forecast, (struct forecast_alarm){ .kind = FORECAST_INSTANCE, .id = instance->id },
        outlook, instance->limit_bytes - instance->counted_bytes, instance->retention_ms);
}

void forecast_end(struct forecast *forecast, const struct forecast_disks *disks)
{
    const struct forecast_disks *before = &forecast->disks;
    struct outlook all = { 0 }; /* of all replicas */
    uint64_t retention_ms = 0;

    if (disks->node_count == before->node_count) {
        average(forecast, &forecast->space_rate,
            figure(before->free_bytes) - figure(disks->free_bytes), RECENT_SAMPLES);
        average(forecast, &forecast->block_rate,
            figure(disks->block_bytes) - figure(before->block_bytes), RECENT_SAMPLES);
    }
    forecast->disks = *disks;
    for (struct forecast_instance *instance = forecast->instances; instance != NULL;
        instance = (struct forecast_instance *)instance->hh.next) {
        struct outlook sum = disks->has_bucket ? instance->hot : instance->sum;

        if (instance->limit_bytes != 0)
            sum.final_bytes = clamp(sum.final_bytes, 0, instance->limit_bytes);
        /* Space that an idle instance frees in weeks does not help another one today. */
        sum.final_bytes = clamp(sum.final_bytes, sum.stored_bytes, FIGURE_MAX);
        outlook_add(&all, sum, disks->fits_bytes[1], disks->fits_bytes[instance->replicas]);
        retention_ms = u64_max(retention_ms, instance->retention_ms);
        judge_instance(forecast, instance);
    }
    /* The disks concern all tenants, so their alarm always has a place. */
    forecast->alarm_count -= forecast->alarm_count == FORECAST_ALARMS_MAX;
    if (!uploads_keep_up(disks, all.stored_bytes, 1))
        judge(forecast, (struct forecast_alarm){ .kind = FORECAST_DISKS }, all,
            without_padding(forecast, figure(disks->fits_bytes[1]) - all.stored_bytes),
            retention_ms);
    drop_instances(forecast);
    drop_shards(forecast, forecast->sampled_ms);
}
