/* The effect of a revocation on a user's rules. The metadata service applies it, and tidectl
 * predicts it.
 *
 * A revocation names one or two rules. It matches the user's rules that have the same pattern and
 * one of the actions. A named deny rule matches only deny rules. If an allow rule matches, all deny
 * rules stay, so that a command that takes rights away cannot also give some. */
#pragma once

#include "base/writer.h"
#include "net/proto/access_rule.h"

struct access_revoke {
    struct bytes named;
    bool compares_networks; /* a rule matches only if it has the named rule's networks */
    bool takes_both;        /* deny rules go with the allow rules, as below format 16 */
};

struct access_revoked {
    bool has_allow, has_deny; /* among the rules that match */
    struct access_rule
        unmatched; /* the first named rule that matches none; no actions: all match */
};

/* Writes the rules that are left. */
struct access_revoked access_revoke_apply(
    const struct access_revoke *revoke, struct bytes rules, struct writer *out);
