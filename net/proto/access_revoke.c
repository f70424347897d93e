/* See access_revoke.h. */
#include "net/proto/access_revoke.h"

static bool has_all_networks(struct bytes list, struct bytes wanted)
{
    for (const struct network *network; (network = access_networks_next(&wanted)) != NULL;) {
        if (access_networks_common(list, bytes_make(network, sizeof(*network))) == NULL)
            return false;
    }
    return true;
}

static bool matches(const struct access_revoke *revoke, const struct access_rule *named,
    const struct access_rule *rule)
{
    if (revoke->compares_networks && !(has_all_networks(rule->networks, named->networks) &&
                                         has_all_networks(named->networks, rule->networks)))
        return false;
    return rule->resource == named->resource && bytes_equal(rule->pattern, named->pattern) &&
           (rule->actions & named->actions) != 0 && (rule->is_deny || !named->is_deny);
}

static struct access_revoked survey(const struct access_revoke *revoke, struct bytes rules)
{
    struct access_revoked found = { .has_allow = false };
    struct bytes names = revoke->named;

    for (struct access_rule named; access_rule_next(&names, &named);) {
        struct bytes rest = rules;
        bool is_matched = false;

        for (struct access_rule rule; access_rule_next(&rest, &rule);) {
            if (!matches(revoke, &named, &rule))
                continue;
            is_matched = true;
            found.has_allow |= !rule.is_deny;
            found.has_deny |= rule.is_deny;
        }
        if (!is_matched && found.unmatched.actions == 0)
            found.unmatched = named;
    }
    return found;
}

struct access_revoked access_revoke_apply(
    const struct access_revoke *revoke, struct bytes rules, struct writer *out)
{
    const struct access_revoked found = survey(revoke, rules);
    bool keeps_denies = found.has_allow && !revoke->takes_both;

    for (struct access_rule rule; access_rule_next(&rules, &rule);) {
        struct bytes names = revoke->named;
        uint8_t encoded[ACCESS_RULE_BYTES_MAX];

        for (struct access_rule named; access_rule_next(&names, &named);) {
            if (matches(revoke, &named, &rule) && !(rule.is_deny && keeps_denies))
                rule.actions &= ~named.actions;
        }
        if (rule.actions != 0)
            writer_copy(out, encoded, access_rule_encode(&rule, encoded));
    }
    return found;
}
