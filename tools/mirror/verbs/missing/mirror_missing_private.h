/* What the files of the search share. mirror_missing.c repeats the looks and compares users,
 * mirror_missing_rows.c compares topics, groups and settings, and mirror_missing_messages.c
 * compares queues, positions and waiting messages. */
#pragma once

#include "tools/mirror/mirror_problem.h"
#include "tools/mirror/verbs/mirror_gaps.h"
#include "tools/mirror/verbs/missing/mirror_missing.h"

#define MIRROR_MISSING_HINT "check that `tidectl mirror run` is running, and read its warnings"

struct mirror_missing {
    const struct mirror_missing_sides *sides;
    struct admin *admin;
    bool is_first;
    struct mirror_buffer suspects; /* what the first look has found, sorted after that look */
    bool has_waiting_suspects;     /* the last look has found delayed messages or retries */

    /* These belong to one look. */
    struct mirror_picture picture;
    struct mirror_gaps gaps;
    struct json_value *found;
    uint64_t open_count; /* it falls as messages and rows arrive */
    bool is_unreachable;
};

/* A *suspect* is a difference that the first look has found. `id` names it. The first look stores
 * *value and returns true. A later look returns false for a new difference, and else sets *value to
 * the stored one. */
bool mirror_missing_is_suspect(struct mirror_missing *missing, uint64_t id, uint64_t *value);
/* Adds a finding about "KIND NAME" that stands for `count` messages or other things. */
void mirror_missing_add(struct mirror_missing *missing, const char *kind, struct bytes name,
    const struct mirror_problem *problem, uint64_t count);
/* Adds it only if the first look has told something about that subject, too. */
void mirror_missing_tell(struct mirror_missing *missing, const char *kind, struct bytes name,
    const struct mirror_problem *problem);

void mirror_missing_rows(struct mirror_missing *missing);
void mirror_missing_queues(struct mirror_missing *missing);
void mirror_missing_positions(struct mirror_missing *missing);
/* These two compare what only a TideMQ source has. */
bool mirror_missing_resent(struct mirror_missing *missing, struct mirror_problem *problem);
bool mirror_missing_waiting(struct mirror_missing *missing, struct mirror_problem *problem);
