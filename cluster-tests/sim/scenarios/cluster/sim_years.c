/* See sim_years.h. */
#include "cluster-tests/sim/scenarios/cluster/sim_years.h"

#include "base/prng.h"

void sim_years_draw(struct sim_options *options)
{
    struct prng prng;
    int kind_count = 0;

    prng_init(&prng, options->seed ^ 0x7ea25u);
    while (kind_count < 2) {
        options->turnover = !prng_chance(&prng, 600) ? 0 : prng_chance(&prng, 850) ? 1 : 2;
        options->voters = prng_chance(&prng, 600);
        options->scrub = !prng_chance(&prng, 500) ? 0 : prng_chance(&prng, 700) ? 1 : 2;
        options->joins = prng_chance(&prng, 80);
        options->restore = prng_chance(&prng, 300);
        kind_count = (options->turnover != 0) + (options->voters != 0) + (options->scrub != 0) +
                     (options->joins != 0) + (options->restore != 0);
    }
    /* A restore deletes the users that the audit is compared with. */
    options->audit = prng_chance(&prng, 400) && options->restore == 0;
    /* Up to half of the machines are spares, and a fault of theirs hurts nobody. */
    options->period_ms = 150 + options->period_ms / 3;
    /* Clients, large volumes and handshakes would cost most of the time. Joins bring TLS along. */
    options->tls = 0;
    options->topics = options->groups = options->consumers = 1;
    options->producers = 2;
    options->volume_kib = 512;
}

static bool is_mixed(const uint64_t counts[SIM_DEED_COUNT])
{
    uint32_t kind_count = counts[SIM_DEED_DRAIN] + counts[SIM_DEED_REPLACE] > 0;

    for (uint32_t i = SIM_DEED_MEND; i < SIM_DEED_COUNT; i++)
        kind_count += counts[i] > 0;
    return kind_count >= 2;
}

void sim_years_add(struct sim_years_figures *sum, const struct sim_years_figures *run)
{
    for (uint32_t i = 0; i < SIM_DEED_COUNT; i++) {
        sum->done[i] += run->done[i];
        sum->amid[i] += run->amid[i];
    }
    sum->mixed_count += is_mixed(run->done);
    sum->mixed_amid_count += is_mixed(run->amid);
}

void sim_years_print(const struct sim_years_figures *figures, FILE *out)
{
    static const char *const names[SIM_DEED_COUNT] = { "drains ended", "replacements",
        "blocks mended", "changes of voters", "joins", "restores", "upgrades" };
    uint64_t all = 0;

    for (uint32_t i = 0; i < SIM_DEED_COUNT; i++)
        all += figures->done[i];
    if (all == 0)
        return;
    (void)fprintf(out, "In all (before the heal):");
    for (uint32_t i = 0; i < SIM_DEED_COUNT; i++)
        (void)fprintf(out, "%s %llu (%llu) %s", i == 0 ? "" : ",",
            (unsigned long long)figures->done[i], (unsigned long long)figures->amid[i], names[i]);
    if (figures->mixed_count > 0)
        (void)fprintf(out, "; %llu (%llu) seeds had two kinds or more",
            (unsigned long long)figures->mixed_count,
            (unsigned long long)figures->mixed_amid_count);
    (void)fprintf(out, "\n");
}
