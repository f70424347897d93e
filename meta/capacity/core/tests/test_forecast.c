/* Goal: the forecast warns in time and with the right time, and is silent about a log that fits.
 * Method: a model of one shard with three replicas, which rolls and trims, minute by minute. */
#include <criterion/criterion.h>

#include "meta/capacity/core/forecast.h"

#define HOUR         60u
#define RETENTION    (72u * HOUR)
#define SEGMENTS_MAX 20000u

static struct {
    struct mem mem;
    struct forecast forecast;
    struct bill_tally segments[SEGMENTS_MAX];
    uint32_t written_at[SEGMENTS_MAX];
    uint32_t first, last, minute;
    uint64_t stored_bytes, segment_bytes, disk_bytes, limit_bytes, padding;
    uint64_t idle_bytes; /* of a second instance, on top of `disk_bytes` */
    uint32_t alarmed_minutes;
    bool has_bucket, is_uploading, has_own_limit;
    uint64_t hot_bytes, wanted_floor;
} model;

static void begin(void)
{
    mem_init(&model.mem, 0);
    model.forecast.mem = &model.mem;
    model.forecast.interval_ms = 60000;
    model.segment_bytes = MIB(100);
    model.disk_bytes = MIB(1000000);
    model.padding = 100; /* the files, in percent of the blocks */
}

static void end(void)
{
    forecast_clear(&model.forecast);
    cr_expect_eq(model.mem.used_bytes, 0);
    mem_deinit(&model.mem);
}

TestSuite(forecast, .init = begin, .fini = end);

static void sample(void)
{
    const struct meta_instance instance = { .id = { 7 },
        .replicas = 3,
        .retention_ms = RETENTION * UINT64_C(60000),
        .max_storage_bytes = model.has_own_limit ? model.limit_bytes : 0 };
    const struct bill_tally idle[] = { { 1, 1, model.idle_bytes }, { 1, 2, 0 } };
    uint64_t free_bytes = model.disk_bytes - model.padding * model.hot_bytes / 100;
    uint64_t fits_bytes = free_bytes + model.hot_bytes + model.idle_bytes;

    cr_assert(forecast_begin(&model.forecast, model.minute * UINT64_C(60000)));
    forecast_add_instance(&model.forecast, &instance,
        model.has_own_limit ? model.stored_bytes : model.hot_bytes, model.limit_bytes);
    forecast_add_instance(&model.forecast,
        &(struct meta_instance){
            .id = { 1 }, .replicas = 3, .retention_ms = instance.retention_ms },
        model.idle_bytes, 0);
    forecast_add_shard(&model.forecast, &(struct meta_shard){ .id = { 1 }, .instance = { 1 } },
        idle, ARRAY_COUNT(idle), model.idle_bytes);
    forecast_add_shard(&model.forecast,
        &(struct meta_shard){ .id = { 9 }, .instance = { 7 }, .wanted_floor = model.wanted_floor },
        &model.segments[model.first], model.last + 1 - model.first, model.hot_bytes);
    forecast_end(&model.forecast,
        &(struct forecast_disks){ .fits_bytes = { [1] = 3 * fits_bytes, [3] = fits_bytes },
            .free_bytes = 3 * free_bytes,
            .block_bytes = 3 * model.hot_bytes,
            .has_bucket = model.has_bucket,
            .node_count = 3 });
    model.alarmed_minutes += model.forecast.alarm_count > 0;
}

static void run(uint32_t minutes, uint64_t bytes_a_minute)
{
    for (; minutes > 0; minutes--) {
        model.last += model.segments[model.last].value >= model.segment_bytes;
        model.segments[model.last].part = model.last;
        model.segments[model.last].value += bytes_a_minute;
        model.written_at[model.last] = ++model.minute;
        model.stored_bytes += bytes_a_minute;
        while (model.written_at[model.first] + RETENTION < model.minute)
            model.stored_bytes -= model.segments[model.first++].value;
        model.hot_bytes = u64_min(model.hot_bytes + bytes_a_minute,
            model.is_uploading ? model.segments[model.last].value : model.stored_bytes);
        sample();
    }
}

static void expect_alarm(enum forecast_kind kind, uint64_t id, uint64_t minutes)
{
    const struct forecast_alarm *alarm = &model.forecast.alarms[0];

    cr_assert_eq(model.forecast.alarm_count, 1);
    cr_expect_eq(alarm->kind, kind);
    cr_expect_eq(alarm->id, id);
    cr_expect(alarm->seconds > minutes * 54 && alarm->seconds < minutes * 66, "%lu, not %lu",
        alarm->seconds / 60, minutes);
}

Test(forecast, tells_when_new_disks_will_be_full)
{
    model.disk_bytes = MIB(10) * 48 * HOUR;
    run(FORECAST_SAMPLES_MIN, MIB(10));
    cr_expect_eq(model.alarmed_minutes, 0);
    run(30, MIB(10));
    expect_alarm(FORECAST_DISKS, 0, 47 * HOUR);
    run(45 * HOUR, MIB(10));
    expect_alarm(FORECAST_DISKS, 0, 2 * HOUR);
    model.disk_bytes *= 2;
    run(1, MIB(10));
    cr_expect_eq(model.forecast.alarm_count, 0);
}

Test(forecast, is_silent_if_the_retention_ends_the_growth_first)
{
    model.disk_bytes = MIB(10) * 80 * HOUR;
    run(2 * RETENTION, MIB(10));
    cr_expect_eq(model.alarmed_minutes, 0);
}

Test(forecast, is_silent_about_daily_peaks)
{
    model.disk_bytes = MIB(10) * 90 * HOUR;
    for (unsigned day = 0; day < 8; day++) {
        run(18 * HOUR, MIB(4));
        run(6 * HOUR, MIB(28));
    }
    cr_expect_eq(model.alarmed_minutes, 0);
}

Test(forecast, warns_of_a_lasting_rise_while_half_of_the_space_is_left)
{
    model.disk_bytes = MIB(10) * 2 * RETENTION;
    run(2 * RETENTION, MIB(10));
    run(9 * HOUR, MIB(50));
    expect_alarm(FORECAST_DISKS, 0, 9 * HOUR);
    run(3 * HOUR, MIB(10));
    cr_expect_eq(model.forecast.alarm_count, 0);
}

Test(forecast, counts_the_padding_that_compaction_leaves)
{
    model.disk_bytes = MIB(15) * 48 * HOUR;
    model.padding = 150;
    run(2 * HOUR, MIB(10));
    expect_alarm(FORECAST_DISKS, 0, 46 * HOUR);
}

Test(forecast, padding_that_awaits_compaction_raises_no_alarm)
{
    model.disk_bytes = MIB(10) * 2 * RETENTION;
    model.padding = 400;
    run(2 * HOUR, MIB(10));
    cr_expect_eq(model.alarmed_minutes, 0);
}

Test(forecast, names_the_instance_if_its_limit_comes_first)
{
    model.disk_bytes = MIB(10) * 48 * HOUR;
    model.limit_bytes = MIB(10) * 10 * HOUR;
    run(HOUR, MIB(10));
    expect_alarm(FORECAST_INSTANCE, 7, 9 * HOUR);
}

Test(forecast, names_a_shard_that_runs_out_of_segments)
{
    run(1000, MIB(100));
    expect_alarm(FORECAST_SHARD, 9, META_SHARD_SEGMENTS_MAX - 1000);
    cr_expect(model.forecast.alarms[0].is_outgrown);
    run(HOUR, MIB(50));
    cr_expect(model.forecast.alarm_count == 1 && !model.forecast.alarms[0].is_outgrown);
}

Test(forecast, growth_is_no_remedy_for_segments_that_end_early)
{
    run(100, MIB(10));
    model.segment_bytes = MIB(10);
    run(1000, MIB(10));
    cr_expect(model.forecast.alarm_count == 1 && !model.forecast.alarms[0].is_outgrown);
}

Test(forecast, an_idle_instance_hides_no_alarm)
{
    model.disk_bytes = model.idle_bytes = MIB(10) * 48 * HOUR;
    run(HOUR, MIB(10));
    expect_alarm(FORECAST_DISKS, 0, 47 * HOUR);
}

Test(forecast, an_alarm_lasts_through_large_trims)
{
    model.segment_bytes = MIB(10) * 9 * HOUR;
    model.limit_bytes = MIB(10) * 2 * RETENTION;
    run(2 * RETENTION, MIB(10));
    run(16 * HOUR, MIB(30));
    model.alarmed_minutes = 0;
    run(12 * HOUR, MIB(30));
    cr_expect_eq(model.alarmed_minutes, 12 * HOUR);
}

/* The disks hold a third of the retention. */
static void use_bucket(void)
{
    model.has_bucket = model.is_uploading = true;
    model.disk_bytes = MIB(10) * 24 * HOUR;
    model.segment_bytes = model.disk_bytes / 8;
}

Test(forecast, with_a_bucket_the_disks_fill_only_when_uploads_stop)
{
    use_bucket();
    run(RETENTION + 1, MIB(10));
    cr_expect_eq(model.alarmed_minutes, 0);
    model.is_uploading = false;
    run(9 * HOUR, MIB(10));
    expect_alarm(FORECAST_DISKS, 0, 15 * HOUR);
}

Test(forecast, the_default_limit_leaves_cold_bytes_out)
{
    use_bucket();
    model.limit_bytes = model.disk_bytes / 2;
    run(RETENTION + 1, MIB(10));
    cr_expect_eq(model.alarmed_minutes, 0);
    model.is_uploading = false;
    run(9 * HOUR, MIB(10));
    expect_alarm(FORECAST_INSTANCE, 7, 3 * HOUR);
}

Test(forecast, an_own_limit_counts_cold_bytes)
{
    use_bucket();
    model.has_own_limit = true;
    model.limit_bytes = 2 * model.disk_bytes;
    run(30 * HOUR, MIB(10));
    expect_alarm(FORECAST_INSTANCE, 7, 18 * HOUR);
}

Test(forecast, warns_early_if_small_disks_use_up_the_segments)
{
    use_bucket();
    model.wanted_floor = 1;
    run(520, model.segment_bytes);
    expect_alarm(FORECAST_SHARD, 9, META_SHARD_SEGMENTS_MAX - 520);
    cr_expect(!model.forecast.alarms[0].is_outgrown);
}
