/* See voters_rule.h. */
#include "meta/voters/voters_rule.h"

#include "base/assert.h"

bool voters_rule_has_quorum(const struct voters_rule *rule, uint64_t id, bool is_voter)
{
    uint32_t voter_count = 0, fit_count = 0;
    bool removes_differing = false;

    for (uint32_t i = 0; i < rule->count; i++)
        removes_differing |=
            !is_voter && rule->members[i].id == id && rule->members[i].only_differs;
    for (uint32_t i = 0; i < rule->count; i++) {
        const struct voters_rule_member *member = &rule->members[i];
        bool votes = member->id == id ? is_voter : member->is_voter;

        voter_count += votes;
        fit_count += votes && (member->is_fit || (removes_differing && member->only_differs));
    }
    return 2 * fit_count > voter_count;
}

uint64_t voters_rule_next_promotion(const struct voters_rule *rule)
{
    uint32_t voter_count = 0, ready_count = 0;
    uint64_t first = 0;

    for (uint32_t i = 0; i < rule->count; i++) {
        const struct voters_rule_member *member = &rule->members[i];

        voter_count += member->is_voter;
        if (!member->is_voter && member->is_fit && ready_count++ == 0)
            first = member->id;
    }
    if (voter_count >= VOTERS_RULE_WANTED || voter_count + ready_count < VOTERS_RULE_WANTED)
        return 0;
    return voters_rule_has_quorum(rule, first, true) ? first : 0;
}

uint64_t voters_rule_successor(const struct voters_rule *rule)
{
    const struct voters_rule_member *best = NULL;

    for (uint32_t i = 0; i < rule->count; i++) {
        const struct voters_rule_member *member = &rule->members[i];

        if (member->id != rule->leader_id && member->is_voter && member->is_fit &&
            (best == NULL || member->match_index > best->match_index))
            best = member;
    }
    return best == NULL ? 0 : best->id;
}

bool voters_rule_is_outvoted(const struct voters_rule_tally *tally)
{
    return 2 * tally->rival_count > tally->voter_count ||
           (tally->leader_differs && 2 * tally->same_count <= tally->voter_count);
}

void voters_rule_history_add(struct voters_rule_history *history, uint64_t index, uint64_t hash)
{
    ASSERT(history->count == 0 ||
           index > history->marks[(history->count - 1) % VOTERS_RULE_HISTORY].index);
    history->marks[history->count % VOTERS_RULE_HISTORY].index = index;
    history->marks[history->count++ % VOTERS_RULE_HISTORY].hash = hash;
}

bool voters_rule_history_at(
    const struct voters_rule_history *history, uint64_t index, uint64_t *out_hash)
{
    for (uint64_t back = 1; back <= u64_min(history->count, VOTERS_RULE_HISTORY); back++) {
        uint64_t at = (history->count - back) % VOTERS_RULE_HISTORY;

        if (history->marks[at].index <= index) {
            *out_hash = history->marks[at].hash;
            return true;
        }
    }
    return false;
}
