/* See sim_options.h. */
#include "cluster-tests/sim/harness/sim_options.h"

#include <stddef.h>
#include <string.h>

#include "base/prng.h"
#include "base/text.h"
#include "cluster-tests/sim/scenarios/cluster/sim_filling.h"
#include "cluster-tests/sim/scenarios/cluster/sim_grey.h"
#include "cluster-tests/sim/scenarios/cold/sim_cold.h"
#include "cluster-tests/sim/scenarios/growth/sim_grow.h"
#include "cluster-tests/sim/scenarios/messages/sim_balance.h"
#include "cluster-tests/sim/scenarios/messages/sim_outage.h"
#include "cluster-tests/sim/scenarios/messages/sim_poison.h"
#include "cluster-tests/sim/scenarios/messages/sim_sparse.h"
#include "cluster-tests/sim/scenarios/regions/sim_regions.h"
#include "cluster-tests/sim/scenarios/tenants/sim_ceiling.h"
#include "cluster-tests/sim/scenarios/tenants/sim_space.h"
#include "cluster-tests/sim/scenarios/cluster/sim_stale.h"
#include "cluster-tests/sim/scenarios/cluster/sim_survivor.h"
#include "cluster-tests/sim/scenarios/cluster/sim_years.h"

#define OPERATIONS_MAX 50

struct option {
    const char *name;
    uint64_t low, high;
    size_t at;
    const char *about;
};

#define SIM_OPTION(name, low, high, about)                                                         \
    { #name, low, high, offsetof(struct sim_options, name), about },
static const struct option table[] = {
#include "cluster-tests/sim/harness/sim_options.def"
};
#undef SIM_OPTION

static const char *const fault_names[SIM_FAULT_COUNT] = { "power", "kill", "midop", "pause", "cut",
    "oneway", "reset", "slow", "clock", "disk", "rot", "full", "wipe" };

const char *sim_fault_name(enum sim_fault fault)
{
    return fault_names[fault];
}

static uint64_t *field(struct sim_options *options, const struct option *option)
{
    return (uint64_t *)(void *)((char *)options + option->at);
}

/* Less than half of them, if ever all nodes may be down: then the clocks are all there is. */
static uint64_t most_clocks(const struct sim_options *options)
{
    const uint64_t down = 1u << SIM_FAULT_POWER | 1u << SIM_FAULT_KILL | 1u << SIM_FAULT_MID_OP;
    uint64_t nodes = (options->meta | 1) + options->storage + options->compute;

    return (options->faults & down) == 0 ? nodes : (nodes - 1) / 2;
}

/* Options that came later, and what they need of the others. */
static void draw_late(struct sim_options *options)
{
    struct prng prng;

    prng_init(&prng, options->seed ^ 0x2e7e2710u);
    options->retention_s = prng_chance(&prng, 250) ? 20 : 0;
    options->trouble_ms = prng_chance(&prng, 500) ? 1000 : 30000;
    options->stays_full = prng_chance(&prng, 300);
    options->clocks = prng_chance(&prng, 500) ? 1 : prng_between(&prng, 2, most_clocks(options));
    options->push = prng_chance(&prng, 400);
    options->twins = prng_chance(&prng, 300);
    /* Two of four leave a quorum that has space, for shards that move to it. */
    if (options->stays_full == 1 && options->storage == 4 && options->trouble_ms == 1000)
        options->stays_full = prng_between(&prng, 1, 2);
    options->drains = prng_chance(&prng, 400);
    prng_init(&prng, options->seed ^ 0x51ee9125u);
    options->sleep_ms = prng_chance(&prng, 250) ? prng_between(&prng, 300, 1500) : 0;
    prng_init(&prng, options->seed ^ 0x5ec2e7u);
    options->secrets = prng_chance(&prng, 150);
    prng_init(&prng, options->seed ^ 0x9a9e5u);
    options->index_entries = prng_chance(&prng, 400) ? prng_between(&prng, 2, 8) : 0;
    prng_init(&prng, options->seed ^ 0x5a33a27u);
    options->summary_runs = prng_chance(&prng, 400) ? prng_between(&prng, 4, 8) : 0;
    options->run_terms = options->summary_runs != 0 ? prng_between(&prng, 16, 64) : 0;
    prng_init(&prng, options->seed ^ 0xc1a551cu);
    options->classic_full = prng_chance(&prng, 250);
    options->classic_quota = prng_chance(&prng, 250);
    prng_init(&prng, options->seed ^ 0x41275u);
    options->hints = prng_chance(&prng, 400) ? 200 : 0;
}

/* A wide range by its powers of two, a narrow one evenly. */
static uint64_t draw(struct prng *prng, uint64_t low, uint64_t high)
{
    if (high < 16 || high / 8 < low)
        return prng_between(prng, low, high);
    uint64_t top = low;
    uint32_t doublings = 0;
    for (; top < high / 2; top = top == 0 ? 16 : top * 2)
        doublings++;
    top = low;
    for (uint64_t i = prng_below(prng, doublings + 1); i > 0; i--)
        top = top == 0 ? 16 : top * 2;
    return prng_between(prng, top, u64_min(top == 0 ? 16 : top * 2, high));
}

/* Clients make OPERATIONS_MAX calls in a virtual second, on average: a pause that would give more
 * is longer. Of a message there are a send, or its part of one, and in each group an
 * acknowledgement and its part of a receive. */
static void limit_load(struct sim_options *options)
{
    uint64_t batch_tenths = 10 + (options->batch - 1); /* one send of five is a batch */
    uint64_t calls_tenths = 10 + options->groups * batch_tenths * 14 / 10;

    options->think_ms =
        u64_max(options->think_ms, options->producers * calls_tenths * 100 / OPERATIONS_MAX);
}

void sim_options_draw(struct sim_options *options, uint64_t seed, uint64_t seconds)
{
    struct prng prng;

    memset(options, 0, sizeof(*options));
    options->seed = seed;
    options->seconds = seconds;
    prng_init(&prng, seed ^ 0x0b71025u);
    for (size_t i = 0; i < ARRAY_COUNT(table); i++) {
        if (table[i].at < offsetof(struct sim_options, retention_s))
            *field(options, &table[i]) = draw(&prng, table[i].low, table[i].high);
    }
    for (unsigned fault = 0; fault < SIM_FAULT_COUNT; fault++)
        options->faults |= (uint64_t)prng_chance(&prng, 500) << fault;
    if (prng_chance(&prng, 100)) /* one alone */
        options->faults = 1ull << prng_below(&prng, SIM_FAULT_COUNT);
    limit_load(options);
    draw_late(options);
    options->meta |= 1; /* two survive nothing more than one */
}

static enum status set_faults(struct sim_options *options, const char *names)
{
    uint64_t faults = 0;

    while (*names != 0) {
        size_t size = strcspn(names, ",");
        unsigned fault = 0;

        while (fault < SIM_FAULT_COUNT &&
               (strlen(fault_names[fault]) != size || memcmp(fault_names[fault], names, size) != 0))
            fault++;
        if (fault == SIM_FAULT_COUNT)
            return STATUS_INVALID;
        faults |= 1ull << fault;
        names += size + (names[size] == ',');
    }
    options->faults = faults;
    return STATUS_OK;
}

enum status sim_options_set(struct sim_options *options, const char *argument)
{
    const char *value = strchr(argument, '=');
    uint64_t number;

    if (strncmp(argument, "--", 2) != 0 || value == NULL)
        return STATUS_INVALID;
    const char *name = argument + 2;
    size_t size = (size_t)(value++ - name);
    if (size == 6 && memcmp(name, "faults", 6) == 0)
        return set_faults(options, value);
    TRY(text_parse_u64(bytes_from_text(value), &number));
    if (size == 7 && memcmp(name, "seconds", 7) == 0) {
        options->seconds = number;
        return STATUS_OK;
    }
    for (size_t i = 0; i < ARRAY_COUNT(table); i++) {
        if (strlen(table[i].name) == size && memcmp(table[i].name, name, size) == 0) {
            *field(options, &table[i]) = number;
            if (table[i].at == offsetof(struct sim_options, years) && number != 0)
                sim_years_draw(options);
            if (table[i].at == offsetof(struct sim_options, grey) && number != 0)
                sim_grey_draw(options);
            if (table[i].at == offsetof(struct sim_options, grow) && number != 0)
                sim_grow_draw(options);
            if (table[i].at == offsetof(struct sim_options, bucket) && number != 0)
                sim_cold_draw(options);
            if (table[i].at == offsetof(struct sim_options, deletions) && number != 0)
                sim_space_draw(options);
            if (table[i].at == offsetof(struct sim_options, balance) && number != 0)
                sim_balance_draw(options);
            if (table[i].at == offsetof(struct sim_options, poison) && number != 0)
                sim_poison_draw(options);
            if (table[i].at == offsetof(struct sim_options, ceiling) && number != 0)
                sim_ceiling_draw(options);
            if (table[i].at == offsetof(struct sim_options, filling) && number != 0)
                sim_filling_draw(options);
            if (table[i].at == offsetof(struct sim_options, outage) && number != 0)
                sim_outage_draw(options);
            if (table[i].at == offsetof(struct sim_options, sparse) && number != 0)
                sim_sparse_draw(options);
            if (table[i].at == offsetof(struct sim_options, mirror) && number == 2)
                sim_regions_draw(options);
            if (table[i].at == offsetof(struct sim_options, offsets) && number != 0)
                options->retention_s = 0;
            if (table[i].at == offsetof(struct sim_options, offsets) && number == 2)
                options->attempts = 1;
            if (table[i].at == offsetof(struct sim_options, filters) && number == 4)
                options->consumers = u64_max(options->consumers, 2);
            sim_stale_configure(options);
            sim_survivor_configure(options);
            return STATUS_OK;
        }
    }
    return STATUS_INVALID;
}

void sim_options_print(const struct sim_options *options, FILE *out)
{
    const char *comma = "";

    (void)fprintf(out, "options: seconds=%llu", (unsigned long long)options->seconds);
    for (size_t i = 0; i < ARRAY_COUNT(table); i++)
        (void)fprintf(out, " %s=%llu", table[i].name,
            (unsigned long long)*(
                const uint64_t *)(const void *)((const char *)options + table[i].at));
    (void)fprintf(out, " faults=");
    for (unsigned fault = 0; fault < SIM_FAULT_COUNT; fault++) {
        if ((options->faults >> fault & 1) == 0)
            continue;
        (void)fprintf(out, "%s%s", comma, fault_names[fault]);
        comma = ",";
    }
    (void)fprintf(out, "\n");
}

void sim_options_help(FILE *out)
{
    for (size_t i = 0; i < ARRAY_COUNT(table); i++)
        (void)fprintf(out, "  --%s=N (%llu to %llu) %s\n", table[i].name,
            (unsigned long long)table[i].low, (unsigned long long)table[i].high, table[i].about);
    (void)fprintf(out, "  --faults=");
    for (unsigned fault = 0; fault < SIM_FAULT_COUNT; fault++)
        (void)fprintf(out, "%s%s", fault == 0 ? "" : ",", fault_names[fault]);
    (void)fprintf(out, "\n");
}
