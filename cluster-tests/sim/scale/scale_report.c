/* See scale_report.h. */
#include "cluster-tests/sim/scale/scale_report.h"

#include <stdio.h>

/* A count may grow by this much more than the cluster. If the cluster doubles, a count that grows
 * with its square is 100 % above that. */
#define SLACK_PERCENT 40u
/* 16 probes in each of two ticks, with their responses and headers, and a tenth in reserve. */
#define PROBE_BYTES_PER_S_MAX 150000u
/* meta/reconcile.c reads up to 200 shards in a millisecond. The rest is for the commands. */
#define FAILOVER_READS_PER_MS_MAX 300u

static const char *const phase_names[] = { "growth", "calm", "failover", "outage", "return",
    "repair", "cut" };

static double mega(uint64_t value)
{
    return (double)value / 1e6;
}

void scale_report_print_phase(const struct scale_report *report, enum scale_phase_kind kind)
{
    const struct scale_phase *phase = &report->phases[kind];

    if (kind == SCALE_GROWTH)
        (void)printf("\n%u compute nodes, %u storage nodes, %u instances\n"
                     "%18s|%-42s|%-15s|%-15s| traffic in MB\n"
                     "%-9s %7s | %7s %8s %9s %6s %6s| %6s %7s| %6s %7s| %7s %8s %7s %7s %8s %7s\n",
            report->size.compute_count, report->size.storage_count, report->size.instance_count, "",
            " leader", " compute node", " storage node", "phase", "seconds", "entries", "events",
            "rows read", "CPU ms", "max ms", "CPU ms", "max ms", "CPU ms", "max ms", "renew",
            "watches", "probes", "reports", "commands", "data");
    (void)printf("%-9s %7.2f | %7llu %8llu %9llu %6.0f %6.1f| %6.0f %7.1f| %6.0f %7.1f|"
                 " %7.2f %8.2f %7.2f %7.2f %8.2f %7.1f\n",
        phase_names[kind], (double)phase->duration_ms / 1e3,
        (unsigned long long)phase->command_count, (unsigned long long)phase->leader.event_count,
        (unsigned long long)phase->leader.read_count, mega(phase->leader.cpu_ns),
        mega(phase->leader.longest_cpu_ns), mega(phase->compute.cpu_ns),
        mega(phase->compute.longest_cpu_ns), mega(phase->storage.cpu_ns),
        mega(phase->storage.longest_cpu_ns), mega(phase->traffic_bytes[SCALE_HEARTBEATS]),
        mega(phase->traffic_bytes[SCALE_WATCHES]), mega(phase->traffic_bytes[SCALE_PROBES]),
        mega(phase->traffic_bytes[SCALE_REPORTS]), mega(phase->traffic_bytes[SCALE_COMMANDS]),
        mega(phase->traffic_bytes[SCALE_DATA]));
    (void)fflush(stdout);
}

void scale_report_print_end(const struct scale_report *report)
{
    const struct scale_state *state = &report->state;

    (void)printf("metadata: %llu rows, %.2f MB. Memory: leader %.0f MB, compute node %.0f MB, "
                 "storage node %.0f MB.\n"
                 "sends so far: %llu acknowledged and all of them received, %llu failed\n",
        (unsigned long long)state->row_count, mega(state->row_bytes),
        mega(state->leader_memory_bytes), mega(state->compute_memory_bytes),
        mega(state->storage_memory_bytes), (unsigned long long)report->load.acknowledged_count,
        (unsigned long long)report->load.failed_count);
    (void)fflush(stdout);
}

static void check_count(const struct scale_cluster *cluster, const char *what,
    uint64_t growth_percent, uint64_t small_count, uint64_t large_count)
{
    if (large_count * 100 * 100 > small_count * growth_percent * (100 + SLACK_PERCENT))
        scale_cluster_fail(cluster, SCALE_EXIT_WRONG,
            "%s grew faster than the cluster: from %llu to %llu, in a cluster of %llu %% the size",
            what, (unsigned long long)small_count, (unsigned long long)large_count,
            (unsigned long long)growth_percent);
}

void scale_report_check(const struct scale_cluster *cluster, const struct scale_report *small,
    const struct scale_report *large)
{
    const struct scale_phase *from = &small->phases[SCALE_CALM], *to = &large->phases[SCALE_CALM];
    const struct scale_phase *failover = &large->phases[SCALE_FAILOVER];
    uint64_t percent = u64_max(100u * large->size.instance_count / small->size.instance_count,
        u64_max(100u * large->size.compute_count / small->size.compute_count,
            100u * large->size.storage_count / small->size.storage_count));
    uint64_t probe_bytes_per_s =
        to->traffic_bytes[SCALE_PROBES] * 1000 / to->duration_ms / large->size.compute_count;

    if (probe_bytes_per_s > PROBE_BYTES_PER_S_MAX)
        scale_cluster_fail(cluster, SCALE_EXIT_WRONG,
            "probes that grow faster than the cluster: %llu bytes a second for each compute node",
            (unsigned long long)probe_bytes_per_s);
    if (failover->leader.read_count > FAILOVER_READS_PER_MS_MAX * failover->duration_ms)
        scale_cluster_fail(cluster, SCALE_EXIT_WRONG, "the leader read %llu rows in a failover",
            (unsigned long long)failover->leader.read_count);
    check_count(cluster, "the heartbeats", percent, from->traffic_bytes[SCALE_HEARTBEATS],
        to->traffic_bytes[SCALE_HEARTBEATS]);
    check_count(cluster, "the reports", percent, from->traffic_bytes[SCALE_REPORTS],
        to->traffic_bytes[SCALE_REPORTS]);
    check_count(
        cluster, "the leader's events", percent, from->leader.event_count, to->leader.event_count);
    check_count(cluster, "the rows that the leader reads", percent, from->leader.read_count,
        to->leader.read_count);
    check_count(cluster, "the commands of a failover", percent,
        small->phases[SCALE_FAILOVER].command_count, failover->command_count);
}
