/* What the official classic push consumers do when a request fails. The table follows the clients'
 * sources, and shares nothing with the gateway's table of safe answers, which it tests.
 *
 * No client distinguishes one error code from another, or a timeout from a closed connection.
 * Code 22 for an offset query, and the codes 19 to 21 for a pull, are results and not errors. */
#pragma once

#include <stdint.h>

#define SIM_CLASSIC_NO_ANSWER  (-1) /* the code after a timeout or a closed connection */
#define SIM_CLASSIC_KIND_COUNT 5u

enum sim_classic_reaction {
    /* The client keeps its state and asks again later. All clients do so for routes (105),
     * heartbeats (34), the end of a queue (30), a time (29), pulls (11) and the send of a copy.
     * Commits (15) are one-way, and are repeated periodically. */
    SIM_CLASSIC_REPEATS,
    SIM_CLASSIC_ASSUMES_NONE,    /* the group has no offset or no members, or no lock is granted */
    SIM_CLASSIC_ASSUMES_SUCCESS, /* it commits past the message */
    SIM_CLASSIC_SENDS_COPY,      /* it sends the message itself to the retry topic */
};

struct sim_classic_reactions {
    enum sim_classic_reaction after_error, after_silence;
};

struct sim_classic_kind {
    const char *name;
    uint8_t language;
    uint16_t version;
    struct sim_classic_reactions query, members, send_back, lock; /* 14, 38, 36 and 41 */
    uint32_t query_ms, members_ms, send_back_ms;                  /* their timeouts */
    uint32_t park_ms; /* how long a pull may wait at the server */
    bool closes_after_timeout, closes_after_members_timeout;
    bool lacks_timestamp_start;
    /* An orderly consumer may compute its start again before its first pull. If that query (14) or
     * the search after it (29 or 30) fails, some clients take the error value -1 as the offset. */
    bool starts_twice, ignores_failed_query, ignores_failed_search;
};

extern const struct sim_classic_kind sim_classic_kinds[SIM_CLASSIC_KIND_COUNT];

/* Returns true if a client with these reactions shows `reaction` after an answer with `code`. */
bool sim_classic_kind_reacts(
    struct sim_classic_reactions reactions, int code, enum sim_classic_reaction reaction);
