/* scale_sim: grows one simulated cluster through several sizes. At each size it loses the leader's
 * zone, raises the load tenfold, checks the messages and prints the cluster's work. README.md in
 * this folder explains the output.
 *
 * Exit status: 0 passed, 1 usage, 3 the cluster made no progress, 4 a wrong result or a count that
 * grew faster than the cluster, 134 an assertion. */
#include <stdio.h>

#include "base/bug.h"
#include "base/text.h"
#include "cluster-tests/sim/scale/scale_report.h"
#include "compute/reach.h"

#define CONFIG_NAME scale_options
#define CONFIG_DEF  "cluster-tests/sim/scale/options.def"
#include "base/config/config_table.h"
#define CONFIG_IMPLEMENT
#define CONFIG_NAME scale_options
#define CONFIG_DEF  "cluster-tests/sim/scale/options.def"
#include "base/config/config_table.h"

#define SIZES_MAX     8u
#define INSTANCES_MAX 20000u
#define SURGE_FACTOR  10u
#define LOOK_MS       20u
#define WARM_UP_MS    2000u
#define PATIENCE_MS   60000u
#define NOTICE_MS     3100u /* after a link's turn has come */
#define PROBES_PER_S  32u
#define REPAIR_S_MAX  600u

struct run {
    struct scale_options options;
    struct scale_size sizes[SIZES_MAX];
    uint32_t size_count;
    struct scale_cluster cluster;
    struct scale_meter meter;
    struct scale_load *load;
    struct scale_report reports[SIZES_MAX];
};

static void wait_until(struct run *run, bool (*is_so)(struct scale_cluster *), const char *failure)
{
    for (uint64_t waited_ms = 0; !is_so(&run->cluster); waited_ms += LOOK_MS) {
        if (waited_ms >= PATIENCE_MS)
            scale_cluster_fail(&run->cluster, SCALE_EXIT_STUCK, "%s", failure);
        scale_cluster_run(&run->cluster, LOOK_MS);
    }
}

static void end_phase(struct run *run, struct scale_report *report, enum scale_phase_kind kind)
{
    report->phases[kind] = scale_meter_end(&run->meter);
    scale_report_print_phase(report, kind);
}

static void check_messages(struct run *run)
{
    scale_load_drain(run->load);
    for (uint64_t waited_ms = 0; !scale_load_is_drained(run->load); waited_ms += LOOK_MS) {
        if (waited_ms >= PATIENCE_MS)
            scale_cluster_fail(&run->cluster, SCALE_EXIT_WRONG,
                "%llu acknowledged messages were never received",
                (unsigned long long)scale_load_counts(run->load).missing_count);
        scale_cluster_run(&run->cluster, LOOK_MS);
    }
}

/* Runs the load for a while, and requires that the cluster takes every send. */
static void carry_load(struct run *run, uint64_t duration_ms, const char *when)
{
    const struct scale_load_counts before = scale_load_counts(run->load);

    scale_cluster_run(&run->cluster, duration_ms);
    const struct scale_load_counts after = scale_load_counts(run->load);
    if (after.failed_count > before.failed_count ||
        after.acknowledged_count == before.acknowledged_count)
        scale_cluster_fail(&run->cluster, SCALE_EXIT_STUCK,
            "%s, %llu sends failed and %llu succeeded", when,
            (unsigned long long)(after.failed_count - before.failed_count),
            (unsigned long long)(after.acknowledged_count - before.acknowledged_count));
}

static void wait_for_repair(struct run *run, struct scale_report *report)
{
    struct scale_cluster *cluster = &run->cluster;

    for (uint32_t waited_s = 0; !scale_cluster_spans_zones(cluster); waited_s++) {
        if (waited_s == REPAIR_S_MAX)
            scale_cluster_fail(cluster, SCALE_EXIT_STUCK, "a segment lacks the restored zone");
        scale_cluster_run(cluster, 1000);
    }
    end_phase(run, report, SCALE_REPAIR);
}

/* Working links are probed in turns, so a node of a large cluster notices a cut later. */
static void cut_one_link(struct run *run, struct scale_report *report)
{
    struct scale_cluster *cluster = &run->cluster;
    const struct scale_node *compute = scale_cluster_node(cluster, META_ROLE_COMPUTE, 1);
    const struct scale_node *storage = scale_cluster_node(cluster, META_ROLE_STORAGE, 1);
    uint64_t link_count = report->size.compute_count + report->size.storage_count;
    uint64_t limit_ms = NOTICE_MS + link_count * 1000 / PROBES_PER_S;

    scale_meter_begin(&run->meter);
    env_sim_cut(compute->machine, storage->machine, true);
    for (uint64_t waited_ms = 0; !reach_is_cut(compute->compute->reach, storage->uuid);
        waited_ms += LOOK_MS) {
        if (waited_ms >= limit_ms)
            scale_cluster_fail(cluster, SCALE_EXIT_STUCK, "a link that is cut was not noticed");
        scale_cluster_run(cluster, LOOK_MS);
    }
    env_sim_cut(compute->machine, storage->machine, false);
    end_phase(run, report, SCALE_CUT);
}

static void run_size(struct run *run, struct scale_report *report)
{
    const struct scale_options *options = &run->options;
    struct scale_cluster *cluster = &run->cluster;
    uint64_t surge_ms = u64_min(options->surge_ms, options->outage_ms);

    scale_meter_begin(&run->meter);
    scale_cluster_grow(cluster, report->size);
    wait_until(run, scale_cluster_is_even, "the shards are not spread over the new nodes");
    end_phase(run, report, SCALE_GROWTH);

    scale_load_run(run->load, options->period_ms, true);
    scale_cluster_run(cluster, WARM_UP_MS);
    scale_meter_begin(&run->meter);
    carry_load(run, options->calm_ms, "at the base load");
    end_phase(run, report, SCALE_CALM);
    report->state = scale_meter_state(&run->meter);

    uint32_t zone = scale_cluster_leader(cluster)->zone;
    scale_cluster_lose_zone(cluster, zone);
    scale_load_run(run->load, options->period_ms / SURGE_FACTOR, false);
    wait_until(run, scale_cluster_serves, "a shard is not served after the loss of a zone");
    end_phase(run, report, SCALE_FAILOVER);

    /* Sends that were forwarded to the lost zone may still time out in the first half. */
    scale_cluster_run(cluster, surge_ms / 2);
    carry_load(run, surge_ms / 2, "at the tenfold load");
    scale_load_run(run->load, options->period_ms, false);
    if (options->outage_ms > surge_ms)
        carry_load(run, options->outage_ms - surge_ms, "while the zone was lost");
    end_phase(run, report, SCALE_OUTAGE);
    check_messages(run);

    scale_meter_begin(&run->meter);
    scale_load_run(run->load, options->period_ms, false);
    scale_cluster_restore_zone(cluster, zone);
    wait_until(run, scale_cluster_is_even, "the shards do not go back to the restored zone");
    end_phase(run, report, SCALE_RETURN);
    if (options->awaits_last_repair || report != &run->reports[run->size_count - 1])
        wait_for_repair(run, report);
    check_messages(run);
    cut_one_link(run, report);
    report->load = scale_load_counts(run->load);
    scale_report_print_end(report);
}

/* Takes the number before the next `separator` from `rest`. Returns 0 if it is none. */
static uint32_t take_number(struct bytes *rest, char separator)
{
    const uint8_t *end = (const uint8_t *)memchr(rest->base, separator, rest->size_bytes);
    size_t size_bytes = end == NULL ? rest->size_bytes : (size_t)(end - rest->base);
    size_t taken_bytes = size_bytes + (end != NULL);
    uint64_t number;
    enum status status = text_parse_u64(bytes_make(rest->base, size_bytes), &number);

    *rest = bytes_make(rest->base + taken_bytes, rest->size_bytes - taken_bytes);
    return status == STATUS_OK && number <= INSTANCES_MAX ? (uint32_t)number : 0;
}

static bool parse_sizes(struct run *run)
{
    struct bytes rest = bytes_from_text(run->options.sizes);
    struct scale_size least = { SCALE_ZONES, SCALE_ZONES, 1 };

    while (rest.size_bytes > 0 && run->size_count < SIZES_MAX) {
        struct scale_size *size = &run->sizes[run->size_count++];

        size->compute_count = take_number(&rest, '/');
        size->storage_count = take_number(&rest, '/');
        size->instance_count = take_number(&rest, ',');
        if (size->compute_count < least.compute_count ||
            size->storage_count < least.storage_count ||
            size->instance_count < least.instance_count ||
            SCALE_VOTERS + size->compute_count + size->storage_count > SCALE_NODES_MAX)
            return false;
        least = *size;
        least.instance_count++;
    }
    return run->size_count > 0 && rest.size_bytes == 0;
}

static int usage(const char *complaint)
{
    struct mem mem;

    mem_init(&mem, 0);
    char *help = config_help(&scale_options_table, &mem);
    (void)fprintf(stderr, "scale_sim: %s\n\nusage: scale_sim [OPTIONS]\n%s", complaint, help);
    mem_free(&mem, help);
    mem_deinit(&mem);
    return 1;
}

int main(int argc, char **argv)
{
    static struct run run;
    struct config_error error;
    struct env_sim_options sim;

    config_defaults(&scale_options_table, &run.options);
    if (config_parse_args(&scale_options_table, &run.options, argc, argv, &error) != STATUS_OK)
        return usage(error.text);
    if (!parse_sizes(&run))
        return usage("--sizes takes up to 8 growing sizes, such as 12/6/300,25/9/600. Each has at "
                     "least 3 nodes of each role, and at most 297 nodes and 20000 instances.");
    if (run.options.bug[0] != 0 && !BUG_COMPILED)
        return usage("--bug needs a build with -DTIDE_BUGS=ON");
    env_sim_options_default(&sim, run.options.seed);
    /* These are the latencies of an SSD's synced write, and of a network between nearby zones. */
    sim.disk_delay_us_min = 200;
    sim.disk_delay_us_max = 1000;
    sim.net_delay_us_min = 200;
    sim.net_delay_us_max = 1000;
    sim.split_in_thousand = 0;
    sim.log_level = run.options.verbose ? LOG_WARN : LOG_ERROR;
    sim.bug = run.options.bug[0] != 0 ? run.options.bug : NULL;
    scale_cluster_init(&run.cluster, &sim, (uint32_t)run.options.shard_count);
    scale_meter_init(&run.meter, &run.cluster);
    run.load = scale_load_create(&run.cluster, run.sizes[run.size_count - 1].instance_count);
    for (uint32_t i = 0; i < run.size_count; i++) {
        run.reports[i].size = run.sizes[i];
        run_size(&run, &run.reports[i]);
        if (i > 0)
            scale_report_check(&run.cluster, &run.reports[i - 1], &run.reports[i]);
    }
    scale_cluster_deinit(&run.cluster);
    (void)printf("\n%u passed, 0 failed\n", run.size_count);
    return 0;
}
