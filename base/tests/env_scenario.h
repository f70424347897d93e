/* SCENARIO(name) { ... } over `struct space *space`: a Criterion test for each backend of the
 * env. */
#pragma once

#include "base/tests/env_fixture.h"

#define SIM_SEEDS 8

#define SCENARIO_SIM(name)                                                                         \
    Test(contract_sim, name)                                                                       \
    {                                                                                              \
        for (uint64_t seed = 1; seed <= SIM_SEEDS; seed++) {                                       \
            fixture_open_sim(&the_fixture, seed);                                                  \
            name(&the_fixture);                                                                    \
            fixture_close_sim(&the_fixture);                                                       \
        }                                                                                          \
    }

#define SCENARIO(name)                                                                             \
    static void name(struct fixture *fixture);                                                     \
    Test(contract_uv, name)                                                                        \
    {                                                                                              \
        fixture_open_uv(&the_fixture);                                                             \
        name(&the_fixture);                                                                        \
        fixture_close_uv(&the_fixture);                                                            \
    }                                                                                              \
    SCENARIO_SIM(name)                                                                             \
    static void name(struct fixture *fixture)

static struct fixture the_fixture;
