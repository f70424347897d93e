/* See admin_acl.h. */
#include "tools/admin/tenants/admin_acl.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "base/text.h"
#include "net/proto/access_revoke.h"
#include "net/proto/format.h"
#include "tools/admin/cluster/admin_cluster.h"
#include "tools/admin/tenants/admin_user.h"

/* ---- reading the arguments ------------------------------------------------------------------- */

int admin_acl_read_networks(
    struct admin *admin, const struct admin_args *args, struct networks *memory, struct bytes *out)
{
    const char *text = admin_args_text(args, "from", "none");
    /* An empty shell variable must not make a rule hold for every source. */
    enum status status = text_trim(bytes_from_text(text)).size_bytes == 0
                             ? STATUS_INVALID
                             : access_networks_parse(text, memory, out);

    if (status == STATUS_TOO_LARGE)
        return admin_fail(
            admin, ADMIN_USAGE, "--from", NULL, "the limit is %u networks", ACCESS_NETWORKS_MAX);
    if (status != STATUS_OK)
        return admin_fail(admin, ADMIN_USAGE, "--from",
            "write 10.0.0.0/8,192.0.2.7,fc00::/7 or none", "\"%s\" is not a list of networks",
            text);
    return ADMIN_DONE;
}

/* The rules that a command names: one for --topic, one for --group, or both. */
struct named_rules {
    uint8_t encoded[2 * ACCESS_RULE_BYTES_MAX];
    size_t size_bytes;
    bool has_networks;
    bool keeps_denies; /* of a revocation that matches both kinds of rule */
};

static int read_rules(struct admin *admin, const struct admin_args *args, struct named_rules *out)
{
    const char *usual_actions = admin->command == &admin_acl_revoke ? "all" : "";
    struct access_rule rule = { .is_deny = admin_args_has(args, "deny") };
    struct networks memory;

    ADMIN_TRY(admin_acl_read_networks(admin, args, &memory, &rule.networks));
    *out = (struct named_rules){ .has_networks = rule.networks.size_bytes > 0 };
    if (!admin_args_has(args, "topic") && !admin_args_has(args, "group"))
        return admin_fail(admin, ADMIN_USAGE, "acl", NULL, "give --topic, --group, or both");
    if (access_actions_parse(admin_args_text(args, "actions", usual_actions), &rule.actions) !=
        STATUS_OK)
        return admin_fail(admin, ADMIN_USAGE, "--actions", "for example --actions pub,sub",
            "give `all`, or a list of " ADMIN_ACL_ACTION_WORDS);
    for (unsigned i = 0; i < 2; i++) {
        rule.resource = i == 0 ? ACCESS_TOPIC : ACCESS_GROUP;
        const char *pattern = admin_args_text(args, access_resource_name(rule.resource), NULL);
        if (pattern == NULL)
            continue;
        rule.pattern = bytes_from_text(pattern);
        const char *fault = access_pattern_fault(rule.resource, rule.pattern);
        if (fault != NULL)
            return admin_fail(
                admin, ADMIN_USAGE, i == 0 ? "--topic" : "--group", NULL, "%s", fault);
        out->size_bytes += access_rule_encode(&rule, out->encoded + out->size_bytes);
    }
    return ADMIN_DONE;
}

/* ---- output ---------------------------------------------------------------------------------- */

struct json_value *admin_acl_networks_json(struct bytes networks)
{
    struct json_value *array = json_make_array();

    for (const struct network *network; (network = access_networks_next(&networks)) != NULL;) {
        char text[NETWORK_TEXT_BYTES];

        networks_format(network, text);
        json_append_bytes(array, bytes_from_text(text));
    }
    return array;
}

struct json_value *admin_acl_actions_json(const struct access_rule *rule)
{
    struct json_value *actions = json_make_array();

    for (unsigned action = 1; action <= rule->actions; action *= 2) {
        char name[ACCESS_ACTIONS_TEXT_BYTES];

        access_actions_format(action, name);
        if ((rule->actions & action) != 0)
            json_append_bytes(actions, bytes_from_text(name));
    }
    return actions;
}

static struct json_value *rule_json(const struct meta_user *user, const struct access_rule *rule)
{
    struct json_value *object = json_make_object();

    json_put_bytes(object, "user", user->access_key);
    json_put_text(object, "effect", rule->is_deny ? "deny" : "allow");
    json_put_text(object, "resource", access_resource_name(rule->resource));
    json_put_bytes(object, "pattern", rule->pattern);
    json_put(object, "actions", admin_acl_actions_json(rule));
    json_put(object, "from", admin_acl_networks_json(rule->networks));
    return object;
}

/* ---- grant and revoke ------------------------------------------------------------------------ */

static enum access_change change_of(const struct admin *admin)
{
    return admin->command == &admin_acl_grant ? ACCESS_CHANGE_GRANT : ACCESS_CHANGE_REVOKE;
}

void admin_acl_describe(struct admin *admin, const struct admin_args *args, char *out)
{
    char text[ACCESS_CHANGE_TEXT_BYTES];
    struct named_rules rules;
    int code = read_rules(admin, args, &rules);

    ASSERT(code == ADMIN_DONE);
    access_change_format(change_of(admin), bytes_make(rules.encoded, rules.size_bytes), text);
    (void)text_format(out, ADMIN_ACL_CHANGE_BYTES, "updated: %s", text);
}

/* Unless `result` is NULL, the change is made by replacing all rules with it. */
static int submit(struct admin *admin, const struct admin_args *args, const struct meta_user *user,
    const struct named_rules *rules, const struct bytes *result, struct json_value **out)
{
    enum access_change change = change_of(admin);
    struct meta_command command = { .type = META_USER_ACCESS,
        .position = change,
        .row = { .table = META_TABLE_USER,
            .user = { .instance = user->instance,
                .access_key = user->access_key,
                .rules = bytes_make(rules->encoded, rules->size_bytes) } } };
    const char *outcome = change == ACCESS_CHANGE_GRANT ? "added" : "removed";
    char what[NAME_BYTES_MAX + 16], done[ADMIN_ACL_CHANGE_BYTES];
    struct admin_answer answer;

    (void)text_format(what, sizeof(what), "user %s", args->words[0]);
    admin_acl_describe(admin, args, done);
    if (result != NULL) {
        command.position = ACCESS_CHANGE_REPLACE;
        command.epoch = checksum_xxh3(user->rules);
        command.row.user.rules = *result;
    }
    admin_meta_change(admin->service, &command, admin_deadline_ns(admin), &answer);
    ADMIN_TRY(admin_meta_report(admin, answer.status, what, answer.text));
    if (admin->is_dry_run)
        return admin_kind_dry_run(what, done, out);
    struct json_value *object = *out = json_make_object();
    json_put_bytes(object, "user", user->access_key);
    json_put_bool(object, "restricted", answer.row.user.is_restricted);
    if (change == ACCESS_CHANGE_REVOKE)
        json_put_bool(object, "keptDenyRules", rules->keeps_denies);
    json_put_text(object, "outcome", answer.text[0] != 0 ? answer.text : outcome);
    return ADMIN_DONE;
}

/* Returns true if the rules allow `rights` on every topic and group, and from every address. */
static bool covers_all(const struct named_rules *rules, unsigned rights)
{
    struct bytes rest = bytes_make(rules->encoded, rules->size_bytes);
    unsigned count = 0;

    for (struct access_rule rule; access_rule_next(&rest, &rule);)
        count += bytes_equal_text(rule.pattern, "*") && (rule.actions & rights) == rights;
    return count == 2 && !rules->has_networks;
}

static void advise_restricted(
    struct admin *admin, const char *name, bool is_admin, const struct named_rules *rules)
{
    char loss[192] = "";

    if (!covers_all(rules, ACCESS_USE | (is_admin ? ACCESS_CREATE | ACCESS_UPDATE : 0u)))
        (void)text_format(loss, sizeof(loss),
            ". It loses %s wherever no rule allows them. A consumer needs sub on both its topic "
            "and its group",
            is_admin ? "pub, sub, get, create and update" : "pub, sub and get");
    admin_advise(admin,
        "note: with its first allow rule, user %s becomes restricted and has only the rights that "
        "its rules give%s",
        name, loss);
}

static int grant(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    struct named_rules rules;
    struct meta_row row;

    ADMIN_TRY(read_rules(admin, args, &rules));
    ADMIN_TRY(admin_kind_find(admin, args, &row));
    ADMIN_TRY(submit(admin, args, &row.user, &rules, NULL, out));
    if (admin_args_has(args, "from") && !rules.has_networks)
        admin_advise(admin, "note: with --from none, the rule holds for clients at every address");
    if (!admin_args_has(args, "deny") && row.user.role != ACCESS_ROLE_NONE)
        admin_advise(admin, "note: allow rules have no effect while user %s has the role %s",
            args->words[0], access_role_name((enum access_role)row.user.role));
    if (!admin_args_has(args, "deny") && !row.user.is_restricted &&
        row.user.role != ACCESS_ROLE_NONE)
        admin_advise(
            admin, "note: without that role, the user has only the rights that its rules give");
    else if (!admin_args_has(args, "deny") && !row.user.is_restricted)
        advise_restricted(admin, args->words[0], row.user.is_admin, &rules);
    return ADMIN_DONE;
}

/* The service's revocation ignores networks, and below format 16 it takes deny rules along. */
static bool service_agrees(
    const struct admin *admin, struct bytes named, struct bytes before, struct bytes after)
{
    const struct access_revoke revoke = { .named = named,
        .takes_both = admin_view_format(&admin->service->view) < FORMAT_CLIENTS };
    uint8_t memory[META_USER_RULES_BYTES_MAX];
    struct writer out = writer_make(memory, sizeof(memory));

    (void)access_revoke_apply(&revoke, before, &out);
    return bytes_equal(writer_slice(&out), after);
}

static int revoke_from(struct admin *admin, const struct admin_args *args,
    const struct meta_user *user, struct named_rules *rules, struct json_value **result)
{
    const struct access_revoke revoke = { .named = bytes_make(rules->encoded, rules->size_bytes),
        .compares_networks = admin_args_has(args, "from") };
    uint8_t memory[META_USER_RULES_BYTES_MAX];
    struct writer out = writer_make(memory, sizeof(memory));
    const struct access_revoked found = access_revoke_apply(&revoke, user->rules, &out);
    const struct bytes left = writer_slice(&out);
    bool is_matched = found.unmatched.actions == 0;

    if ((revoke.compares_networks && !is_matched) ||
        (admin_args_has(args, "allow") && !found.has_allow))
        return admin_fail(admin, ADMIN_NOT_FOUND, "acl revoke",
            "`tidectl acl list` shows the rules", "user %s has no such rule", args->words[0]);
    rules->keeps_denies = found.has_allow && found.has_deny;
    /* A replacement fails if the rules have changed meanwhile. Of two plain revocations at the same
     * time, the second would remove the deny rules. */
    bool replaces = is_matched && (rules->keeps_denies ||
                                      !service_agrees(admin, revoke.named, user->rules, left));
    ADMIN_TRY(submit(admin, args, user, rules, replaces ? &left : NULL, result));
    if (rules->keeps_denies)
        admin_advise(admin,
            "note: this removes only the allow rules, and keeps the deny rules that also "
            "match; to remove those, add --deny");
    else if (found.has_deny && !admin_args_has(args, "deny"))
        admin_advise(
            admin, "note: only deny rules match, so removing them can give the user more rights");
    return ADMIN_DONE;
}

static int revoke_rules(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    struct named_rules rules;
    struct meta_row row;

    if (admin_args_has(args, "allow") && admin_args_has(args, "deny"))
        return admin_fail(admin, ADMIN_USAGE, "acl revoke", NULL, "give either --allow or --deny");
    ADMIN_TRY(read_rules(admin, args, &rules));
    ADMIN_TRY(admin_kind_find(admin, args, &row));
    return revoke_from(admin, args, &row.user, &rules, out);
}

/* ---- list ------------------------------------------------------------------------------------ */

static void list_user(struct admin *admin, const struct meta_user *user, struct json_value *array)
{
    struct bytes rest = user->rules;
    bool has_allow_rule = false;

    for (struct access_rule rule; access_rule_next(&rest, &rule);) {
        has_allow_rule |= !rule.is_deny;
        json_append(array, rule_json(user, &rule));
    }
    if (user->is_restricted && !has_allow_rule && user->role == ACCESS_ROLE_NONE)
        admin_note(admin,
            "note: user %.*s is restricted and has no allow rule, so it has no rights",
            ADMIN_TEXT(user->access_key));
}

static int list(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    const struct admin_meta *meta = admin->service;
    struct meta_row named;

    ADMIN_TRY(args->word_count == 0 ? ADMIN_DONE : admin_kind_find(admin, args, &named));
    *out = json_make_array();
    ADMIN_VIEW_EACH_OF (row, &meta->view, META_TABLE_USER, meta->instance.id) {
        if (args->word_count == 0 || bytes_equal_text(row->user.access_key, args->words[0]))
            list_user(admin, &row->user, *out);
    }
    return ADMIN_DONE;
}

/* ---- the commands ---------------------------------------------------------------------------- */

static const struct admin_flag grant_flags[] = {
    ADMIN_FLAG_INSTANCE,
    ADMIN_FLAG(
        TEXT, "topic", "PATTERN", "a topic's name, or a prefix that ends in *", .is_http = true),
    ADMIN_FLAG(
        TEXT, "group", "PATTERN", "a group's name, or a prefix that ends in *", .is_http = true),
    ADMIN_FLAG(TEXT, "actions", "LIST", "any of " ADMIN_ACL_ACTION_WORDS ", or all",
        .choices = "pub|sub|get|create|update|delete|all", .has_others = true, .is_http = true),
    ADMIN_FLAG(BOOL, "deny", "", "forbid the actions, whatever other rules allow", .is_http = true),
    ADMIN_FLAG(TEXT, "from", "CIDR,...", "apply the rule only to clients in these networks",
        .is_http = true),
    { 0 },
};

static const struct admin_flag revoke_flags[] = {
    ADMIN_FLAG_INSTANCE,
    ADMIN_FLAG(
        TEXT, "topic", "PATTERN", "the topic pattern, exactly as it was granted", .is_http = true),
    ADMIN_FLAG(
        TEXT, "group", "PATTERN", "the group pattern, exactly as it was granted", .is_http = true),
    ADMIN_FLAG(TEXT, "actions", "LIST", "remove only these actions (default: all)",
        .choices = "pub|sub|get|create|update|delete|all", .has_others = true, .is_http = true),
    ADMIN_FLAG(BOOL, "deny", "", "remove only deny rules, and keep allow rules", .is_http = true),
    ADMIN_FLAG(BOOL, "allow", "", "never remove deny rules, even if no allow rule matches",
        .is_http = true),
    ADMIN_FLAG(TEXT, "from", "CIDR,...", "remove only rules with exactly these networks, or none",
        .is_http = true),
    { 0 },
};

const struct admin_command admin_acl_grant = ADMIN_COMMAND("acl", "grant",
    "USER --topic|--group PATTERN --actions LIST", "Add an access rule to a user",
    "tidectl acl grant shop --topic 'orders*' --actions pub,sub", grant_flags, 1, 1,
    .kind = &admin_user_kind, .run = grant);
const struct admin_command admin_acl_revoke =
    ADMIN_COMMAND("acl", "revoke", "USER --topic|--group PATTERN",
        "Remove a user's access rules for a pattern", "tidectl acl revoke shop --topic 'orders*'",
        revoke_flags, 1, 1, .kind = &admin_user_kind, .run = revoke_rules);
const struct admin_command admin_acl_list = ADMIN_COMMAND("acl", "list", "[USER]",
    "List the access rules of an instance or of one user", "tidectl acl list shop",
    admin_kind_flags, 0, 1, .kind = &admin_user_kind, .is_view = true, .run = list);
