/* Core: which change of the members is safe, which comes by itself, and whose state is wrong. */
#pragma once

#include "base/base.h"

#define VOTERS_RULE_WANTED  3u /* up to so many voters, a newcomer becomes one by itself */
#define VOTERS_RULE_MAX     7u
#define VOTERS_RULE_HISTORY 4096u

struct voters_rule_member {
    uint64_t id;
    bool is_voter;
    bool is_fit;       /* it answers, has caught up, and serves */
    bool only_differs; /* it answers and has caught up, but its state is not the leader's */
    uint64_t match_index;
};

struct voters_rule {
    struct voters_rule_member members[VOTERS_RULE_MAX];
    uint32_t count;
    uint64_t leader_id;
};

/* Would those that are fit be a majority, if that member voted (or did not)? When one whose state
 * differs is removed, others of its kind count: they vote, and none could ever go otherwise. */
bool voters_rule_has_quorum(const struct voters_rule *rule, uint64_t id, bool is_voter);
/* Who is promoted by itself now; 0: nobody. Two voters survive less than one, for either stops
 * both. So a sole voter gets a second only when the third is ready to follow at once. */
uint64_t voters_rule_next_promotion(const struct voters_rule *rule);
/* The fit voter that has most of the log, but for the leader; 0: there is none. */
uint64_t voters_rule_successor(const struct voters_rule *rule);

/* What the other voters' states are beside ours; those that are not known count for neither. */
struct voters_rule_tally {
    uint32_t voter_count; /* with us, if we vote */
    uint32_t same_count;  /* we are among them, if we vote */
    uint32_t rival_count; /* the most that agree on one other state */
    bool leader_differs;
};
/* Ours is taken for wrong: a majority agrees on another, or the leader has another and no majority
 * has ours. */
bool voters_rule_is_outvoted(const struct voters_rule_tally *tally);

/* The state's hash after each of the last commands. Zeroed: empty. */
struct voters_rule_history {
    struct {
        uint64_t index, hash;
    } marks[VOTERS_RULE_HISTORY];
    uint64_t count; /* ever */
};
void voters_rule_history_add(struct voters_rule_history *history, uint64_t index, uint64_t hash);
/* Of an index that has been applied. false: that was too long ago. */
bool voters_rule_history_at(
    const struct voters_rule_history *history, uint64_t index, uint64_t *out_hash);
