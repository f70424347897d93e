/* See sim_classic_kind.h. A reaction that a row leaves out is SIM_CLASSIC_REPEATS.
 *
 * To add a client, read its counterparts of these Java methods: readOffset, computePullFromWhere,
 * findConsumerIdList, pullMessage, sendMessageBack, lockAll and invokeSync. */
#include "cluster-tests/sim/scenarios/classic/sim_classic_kind.h"

enum { JAVA = 0, CPP = 1, GO = 9 };

/* clang-format off */
const struct sim_classic_kind sim_classic_kinds[SIM_CLASSIC_KIND_COUNT] = {
    { "Java 4.5.2", JAVA, 317,
        .query_ms = 5000, .members_ms = 3000, .send_back_ms = 5000, .park_ms = 15000,
        .query = { SIM_CLASSIC_ASSUMES_NONE, SIM_CLASSIC_REPEATS },
        .send_back = { SIM_CLASSIC_SENDS_COPY, SIM_CLASSIC_SENDS_COPY },
        .starts_twice = true, .ignores_failed_query = true, .ignores_failed_search = true },
    { "Java 4.9.8", JAVA, 409,
        .query_ms = 5000, .members_ms = 3000, .send_back_ms = 5000, .park_ms = 15000,
        .query = { SIM_CLASSIC_ASSUMES_NONE, SIM_CLASSIC_REPEATS },
        .send_back = { SIM_CLASSIC_SENDS_COPY, SIM_CLASSIC_SENDS_COPY },
        .closes_after_timeout = true, .closes_after_members_timeout = true,
        .starts_twice = true, .ignores_failed_query = true },
    { "Java 5.5.0", JAVA, 513,
        .query_ms = 5000, .members_ms = 3000, .send_back_ms = 5000, .park_ms = 15000,
        .send_back = { SIM_CLASSIC_SENDS_COPY, SIM_CLASSIC_SENDS_COPY },
        .closes_after_timeout = true, .closes_after_members_timeout = true,
        .starts_twice = true },
    { "Go 2.1.2", GO, 317,
        .query_ms = 3000, .members_ms = 3000, .send_back_ms = 3000, .park_ms = 20000,
        .members = { SIM_CLASSIC_ASSUMES_NONE, SIM_CLASSIC_REPEATS },
        .send_back = { SIM_CLASSIC_ASSUMES_SUCCESS, SIM_CLASSIC_REPEATS },
        .lock = { SIM_CLASSIC_ASSUMES_NONE, SIM_CLASSIC_ASSUMES_NONE },
        .starts_twice = true, .ignores_failed_search = true },
    { "C++", CPP, 333,
        .query_ms = 5000, .members_ms = 5000, .send_back_ms = 3000, .park_ms = 15000,
        .query = { SIM_CLASSIC_ASSUMES_NONE, SIM_CLASSIC_ASSUMES_NONE },
        .closes_after_timeout = true, .lacks_timestamp_start = true },
};
/* clang-format on */

bool sim_classic_kind_reacts(
    struct sim_classic_reactions reactions, int code, enum sim_classic_reaction reaction)
{
    if (code == SIM_CLASSIC_NO_ANSWER)
        return reactions.after_silence == reaction;
    return code != 0 && reactions.after_error == reaction;
}
