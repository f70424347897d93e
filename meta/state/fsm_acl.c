/* The networks and access rules of users (net/proto/access_rule.h). The `position` of USER_ACCESS
 * is an enum access_change, and its row carries the rules or the networks. The audit keeps both, so
 * it shows what was asked for. */
#include "base/assert.h"
#include "base/checksum.h"
#include "base/text.h"
#include "meta/state/fsm_user.h"
#include "net/proto/access_revoke.h"
#include "net/proto/format.h"

/* ---- networks -------------------------------------------------------------------------------- */

struct network_search {
    const struct meta_user *user;
    char network[NETWORK_TEXT_BYTES]; /* empty: no other user has one of the networks */
    char holder[NAME_BYTES_MAX + 1];
};

static bool find_holder(void *context, const struct meta_row *row)
{
    struct network_search *search = (struct network_search *)context;
    const struct network *common =
        access_networks_common(search->user->networks, row->user.networks);

    if (common == NULL || bytes_equal(row->user.access_key, search->user->access_key))
        return true;
    networks_format(common, search->network);
    (void)text_copy(search->holder, sizeof(search->holder), row->user.access_key);
    return false;
}

/* The source alone decides an unsigned request's instance, so networks are unique. */
static MUST_USE enum status check_networks(struct fsm_call *call, const struct meta_user *user)
{
    struct network_search search = { .user = user };

    if (user->networks.size_bytes == 0)
        return STATUS_OK;
    if (!access_networks_are_valid(user->networks))
        return fsm_call_refuse(call, STATUS_INVALID, "the list of networks cannot be read");
    TRY(store_all(call->store, META_TABLE_USER, find_holder, &search));
    if (search.network[0] == 0)
        return STATUS_OK;
    return fsm_call_refuse(call, STATUS_CONFLICT,
        "network %s already belongs to user %s: name a smaller network, or take it from that user "
        "with `tidectl user update --from`",
        search.network, search.holder);
}

enum status fsm_acl_check(struct fsm_call *call, const struct meta_user *user)
{
    if (!access_rules_are_valid(user->rules))
        return fsm_call_refuse(call, STATUS_INVALID, "the access rules cannot be read");
    return check_networks(call, user);
}

/* ---- rules ----------------------------------------------------------------------------------- */

static bool has_same_pattern(const struct access_rule *a, const struct access_rule *b)
{
    return a->resource == b->resource && bytes_equal(a->pattern, b->pattern);
}

static void write_rule(struct writer *out, const struct access_rule *rule)
{
    uint8_t encoded[ACCESS_RULE_BYTES_MAX];

    writer_bytes(out, bytes_make(encoded, access_rule_encode(rule, encoded)));
}

/* A rule that differs from an existing one only in its actions is merged into that rule. */
static void grant_rule(struct bytes rules, const struct access_rule *asked, struct writer *out)
{
    bool is_merged = false;

    for (struct access_rule rule; access_rule_next(&rules, &rule);) {
        if (has_same_pattern(&rule, asked) && rule.is_deny == asked->is_deny &&
            bytes_equal(rule.networks, asked->networks)) {
            rule.actions |= asked->actions;
            is_merged = true;
        }
        write_rule(out, &rule);
    }
    if (!is_merged)
        write_rule(out, asked);
}

/* Replaces the rules of `user` with a copy in the call's arena. A grant names one rule. */
static MUST_USE enum status change_rule(
    struct fsm_call *call, struct bytes named, struct meta_user *user)
{
    uint8_t *memory = (uint8_t *)arena_alloc(call->arena, META_USER_RULES_BYTES_MAX);

    if (memory == NULL)
        return STATUS_NO_MEMORY;
    struct writer out = writer_make(memory, META_USER_RULES_BYTES_MAX);
    if (call->command->position == ACCESS_CHANGE_GRANT) {
        struct access_rule asked;
        bool has_rule = access_rule_next(&named, &asked);

        ASSERT(has_rule);
        grant_rule(user->rules, &asked, &out);
        user->is_restricted |= !asked.is_deny;
    } else {
        const struct access_revoke revoke = { .named = named,
            .takes_both = call->format < FORMAT_CLIENTS || BUG(call, revoke_takes_deny) };
        struct access_rule unmatched = access_revoke_apply(&revoke, user->rules, &out).unmatched;

        /* A mistyped pattern must not look as if a right had been taken away. */
        if (unmatched.actions != 0)
            return fsm_call_refuse(call, STATUS_NOT_FOUND,
                "the user has no such rule for %s %.*s: `tidectl acl list` shows the patterns",
                access_resource_name(unmatched.resource), FSM_NAME(unmatched.pattern));
    }
    if (out.failed)
        return fsm_call_refuse(call, STATUS_TOO_LARGE,
            "the rules of one user may take %u bytes: replace several names with a prefix that "
            "ends in *",
            META_USER_RULES_BYTES_MAX);
    user->rules = writer_slice(&out);
    return STATUS_OK;
}

/* One command can cover a topic and a group, so that a running consumer keeps both rights. */
static MUST_USE enum status change_rules(struct fsm_call *call, struct meta_user *user)
{
    struct bytes rest = call->command->row.user.rules;
    const uint8_t *at = rest.base;
    /* An allow rule for the topic also keeps the deny rules for the group. */
    bool is_joint =
        call->command->position == ACCESS_CHANGE_REVOKE && call->format >= FORMAT_CLIENTS;
    unsigned count = 0;

    if (rest.size_bytes == 0 || !access_rules_are_valid(rest))
        return fsm_call_refuse(call, STATUS_INVALID, "the access rules cannot be read");
    for (struct access_rule asked; access_rule_next(&rest, &asked); at = rest.base) {
        if (++count > 2)
            return fsm_call_refuse(call, STATUS_INVALID, "a command changes at most two rules");
        if (!is_joint)
            TRY(change_rule(call, bytes_make(at, (size_t)(rest.base - at)), user));
    }
    return is_joint ? change_rule(call, call->command->row.user.rules, user) : STATUS_OK;
}

/* A revocation takes the rules of its pattern for all networks. So grants and
 * revocations cannot reach every set of rules without giving too many rights in between. */
static MUST_USE enum status replace_rules(struct fsm_call *call, struct meta_user *user)
{
    struct bytes rest = call->command->row.user.rules;

    if (rest.size_bytes > META_USER_RULES_BYTES_MAX || !access_rules_are_valid(rest))
        return fsm_call_refuse(call, STATUS_INVALID, "the access rules cannot be read");
    if (!bytes_equal(rest, user->rules) && checksum_xxh3(user->rules) != call->command->epoch)
        return fsm_call_refuse(
            call, STATUS_CONFLICT, "somebody else has changed the user's rules in the meantime");
    user->rules = rest;
    for (struct access_rule rule; access_rule_next(&rest, &rule);)
        user->is_restricted |= !rule.is_deny;
    return STATUS_OK;
}

enum status fsm_user_access(struct fsm_call *call)
{
    uint64_t change = call->command->position;
    struct meta_row row;

    TRY(fsm_user_find(call, &row));
    const struct meta_user before = row.user;
    if (change == ACCESS_CHANGE_NETWORKS) {
        row.user.networks = call->command->row.user.networks;
        TRY(check_networks(call, &row.user));
    } else if (change == ACCESS_CHANGE_GRANT || change == ACCESS_CHANGE_REVOKE) {
        TRY(change_rules(call, &row.user));
    } else if (change == ACCESS_CHANGE_REPLACE) {
        TRY(replace_rules(call, &row.user));
    } else {
        return fsm_call_refuse(call, STATUS_INVALID, "this change of access is not known");
    }
    if (!bytes_equal(before.networks, row.user.networks) ||
        !bytes_equal(before.rules, row.user.rules) ||
        before.is_restricted != row.user.is_restricted) {
        TRY(fsm_user_mirror_note_change(call, &before));
        return fsm_call_put(call, &row);
    }
    meta_row_hide_secrets(&row);
    return fsm_call_unchanged(call, &row);
}
