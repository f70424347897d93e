/* Lists what is not copied, and tells the lag, for `status` and `switch`. It joins the states that
 * mirrors have stored at the target (net/proto/mirror_state.h) with what a picture shows. */
#pragma once

#include "net/proto/mirror_state.h"
#include "tools/mirror/mirror_picture.h"

struct mirror_gaps {
    struct mirror_states states;
    /* Objects with "subject", "topic", "kind", "why", "hint", "since" and "left". Nothing is
     * missing because of a remark. */
    struct json_value *missing, *remarks;
    bool lacks_messages;     /* because of a gap that needs an operator */
    bool has_unknown_amount; /* of those messages */

    /* private */
    struct arena arena;
    struct json_value *subjects; /* the first object about each subject */
    bool is_relevant[MIRROR_STATES_MAX];
};

/* Reads the states of meta->instance. The caller calls mirror_gaps_deinit(), also after a failure,
 * which leaves the gaps without states. */
bool mirror_gaps_init(
    struct mirror_gaps *gaps, struct admin_meta *meta, struct mirror_problem *problem);
void mirror_gaps_deinit(struct mirror_gaps *gaps);

/* Adds a gap, unless the subject has one. `left_count` is 0 if the amount is not known. */
void mirror_gaps_add(struct mirror_gaps *gaps, const char *kind, struct bytes name,
    const struct mirror_problem *problem, uint64_t left_count);
void mirror_gaps_remark(struct mirror_gaps *gaps, const char *subject, const char *why);
/* Adds what the picture's source shows now, and then what the states say. `selection` limits the
 * topics. `picture` may be empty. */
void mirror_gaps_collect(struct mirror_gaps *gaps, const struct mirror_picture *picture,
    const struct mirror_selection *selection);
/* Puts the members "gaps" and "remarks". */
void mirror_gaps_put(const struct mirror_gaps *gaps, struct json_value *result);

/* Returns the object about the subject "KIND NAME" if its "kind" is `wanted`, and else NULL. */
const struct json_value *mirror_gaps_find(const struct mirror_gaps *gaps, const char *kind,
    struct bytes name, enum mirror_state_kind wanted);

/* Returns true if a running mirror says that the topic's copy has not been complete yet. */
bool mirror_gaps_is_unfinished(const struct mirror_gaps *gaps, const struct meta_topic *row);
/* These return MIRROR_STATE_UNKNOWN if they can promise nothing. The first is the lag by the stored
 * states, which is an upper bound. The second is the lag by the last reports to the shards, which
 * is more recent, but lacks the time that a report was on its way. */
uint64_t mirror_gaps_stored_lag_ms(const struct mirror_gaps *gaps, const struct meta_topic *row);
uint64_t mirror_gaps_reported_lag_ms(const struct mirror_picture_topic *topic);
/* Returns the largest lag of the states that were collected, which applies to all but `missing`. */
uint64_t mirror_gaps_lag_ms(const struct mirror_gaps *gaps);
