/* A ceiling is a limit of the cluster at which a compute node refuses an instance's clients, or
 * starves its consumers. Quotas, caps, pauses and a client's own mistakes are no ceilings.
 *
 *   CEILING_REPORT  to a compute node; empty. Answer: a struct ceiling_hit for each instance and
 *                   ceiling that has been hit for a while, at most CEILING_HITS_MAX. Little endian
 *
 * The node's answer to PROBE_GAUGES has the first CEILING_MARKS_MAX of them in short. */
#pragma once

#include "net/proto/ids.h"
#include "net/proto/limits.h"
#include "net/proto/probe.h"

#define CEILING_REPORT     0x032f
#define CEILING_HITS_MAX   256u
#define CEILING_MARKS_MAX  32u
#define CEILING_TEXT_BYTES 256u

enum ceiling {
    CEILING_UNKNOWN, /* the error's code decides */
    CEILING_NONE,    /* the cause is the tenant's own, or has its own finding */
#define CEILING(NAME, ...) CEILING_##NAME,
#include "net/proto/ceiling.def"
#undef CEILING
    CEILING_COUNT
};

struct ceiling_hit {
    struct instance_id instance; /* 0: the clients had not authenticated */
    uint64_t ceiling;            /* enum ceiling */
    struct topic_id topic;       /* of a starved group; otherwise 0, like the group */
    struct group_id group;
    uint64_t count;                /* of refusals */
    uint64_t lasting_ms;           /* since the first one */
    char text[CEILING_TEXT_BYTES]; /* of the last error; a reader must terminate it */
};

static_assert(sizeof(struct ceiling_hit) == 48 + CEILING_TEXT_BYTES, "a part of the format");

struct ceiling_words {
    const char *label, *cause, *remedy;
};

/* Returns the words of CEILING_BUSY for a ceiling that this version does not know. */
const struct ceiling_words *ceiling_words(uint64_t ceiling);

struct ceiling_mark {
    struct instance_id instance;
    uint8_t ceiling;
    bool is_starving;
};

/* Adds the hit to an answer of PROBE_GAUGES. `rank` counts from 0. */
void ceiling_mark_put(struct writer *out, uint32_t rank, const struct ceiling_hit *hit);
/* Returns the number of marks in `out`. */
uint32_t ceiling_marks_read(const struct probe *probe, struct ceiling_mark out[CEILING_MARKS_MAX]);
