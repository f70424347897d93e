/* The rules for the members. Method: tables. A member is a letter: V votes and is fit, v votes and
 * is not, N and n do not vote. The first one leads; ids count from 1. */
#include <criterion/criterion.h>

#include "meta/voters/voters_rule.h"

static struct voters_rule rule_of(const char *letters)
{
    struct voters_rule rule = { .leader_id = 1 };

    for (; *letters != 0; letters++, rule.count++)
        rule.members[rule.count] = (struct voters_rule_member){ .id = rule.count + 1,
            .is_voter = *letters == 'V' || *letters == 'v',
            .is_fit = *letters == 'V' || *letters == 'N',
            .match_index = rule.count };
    return rule;
}

Test(voters_rule, a_majority_stays)
{
    static const struct {
        const char *members;
        uint64_t id;
        bool votes, has_quorum;
    } cases[] = { { "V", 1, false, false }, { "VN", 1, false, false }, { "VV", 1, false, true },
        { "VVv", 3, false, true }, { "VVv", 2, false, false }, { "VVvN", 2, false, false },
        { "VVVvv", 2, false, false }, { "VVVvv", 4, false, true }, { "VVvN", 4, true, true },
        { "VVvn", 4, true, false }, { "Vn", 2, true, false } };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        struct voters_rule rule = rule_of(cases[i].members);

        cr_assert_eq(voters_rule_has_quorum(&rule, cases[i].id, cases[i].votes),
            cases[i].has_quorum, "%u", i);
    }
}

Test(voters_rule, who_is_promoted_and_who_follows_the_leader)
{
    static const struct {
        const char *members;
        uint64_t promoted, successor;
    } cases[] = { { "V", 0, 0 }, { "VN", 0, 0 }, { "VNn", 0, 0 }, { "VnNN", 3, 0 }, { "VVN", 3, 2 },
        { "VVn", 0, 2 }, { "VVvN", 0, 2 }, { "VVV", 0, 3 } };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        struct voters_rule rule = rule_of(cases[i].members);

        cr_assert_eq(voters_rule_next_promotion(&rule), cases[i].promoted, "%s", cases[i].members);
        cr_assert_eq(voters_rule_successor(&rule), cases[i].successor, "%s", cases[i].members);
    }
}

Test(voters_rule, who_is_outvoted)
{
    cr_assert(voters_rule_is_outvoted(&(struct voters_rule_tally){ 3, 1, 2, false }));
    cr_assert_not(voters_rule_is_outvoted(&(struct voters_rule_tally){ 3, 2, 1, true }));
    cr_assert(voters_rule_is_outvoted(&(struct voters_rule_tally){ 2, 1, 1, true }), "a follower");
    cr_assert_not(
        voters_rule_is_outvoted(&(struct voters_rule_tally){ 2, 1, 1, false }), "its leader");
    cr_assert_not(voters_rule_is_outvoted(&(struct voters_rule_tally){ 3, 1, 1, false }),
        "the leader of three that all differ");
}

Test(voters_rule, hashes_are_kept_for_a_while)
{
    static struct voters_rule_history history;
    uint64_t hash = 0;

    cr_assert_not(voters_rule_history_at(&history, 1, &hash));
    for (uint64_t i = 1; i <= VOTERS_RULE_HISTORY + 1; i++)
        voters_rule_history_add(&history, 10 * i, i);
    cr_assert_not(voters_rule_history_at(&history, 19, &hash));
    cr_assert(voters_rule_history_at(&history, 29, &hash), "entries between are no commands");
    cr_assert_eq(hash, 2);
}
