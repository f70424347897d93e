/* tidectl acl: grant, revoke, list and check the access rules of users (net/proto/access_rule.h).
 * `check` decides here, with the code and the rules that the compute nodes use. */
#include "tools/tidectl/cmd/tenants/cmd_acl.h"

#include <stdio.h>

#include "base/checksum.h"
#include "base/text.h"
#include "net/proto/access_revoke.h"
#include "net/proto/format.h"
#include "tools/tidectl/cmd/cmd.h"

#define ACTION_WORDS      "pub, sub, get, create, update and delete"
#define EXPLANATION_BYTES 1536

static const struct admin_kind rules_kind = { "user", META_TABLE_USER, true, NULL };

/* ---- reading the command line ---------------------------------------------------------------- */

int cmd_acl_read_networks(const struct admin_args *args, struct networks *memory, struct bytes *out)
{
    const char *text = admin_args_text(args, "from", "none");
    /* An empty shell variable must not make a rule hold for every source. */
    enum status status = text_trim(bytes_from_text(text)).size_bytes == 0
                             ? STATUS_INVALID
                             : access_networks_parse(text, memory, out);

    if (status == STATUS_TOO_LARGE)
        return tool_fail(
            ADMIN_USAGE, "--from", NULL, "the limit is %u networks", ACCESS_NETWORKS_MAX);
    if (status != STATUS_OK)
        return tool_fail(ADMIN_USAGE, "--from", "write 10.0.0.0/8,192.0.2.7,fc00::/7 or none",
            "\"%s\" is not a list of networks", text);
    return ADMIN_DONE;
}

/* The rules that a command names: one for --topic, one for --group, or both. */
struct named_rules {
    uint8_t encoded[2 * ACCESS_RULE_BYTES_MAX];
    size_t size_bytes;
    bool keeps_denies; /* of a revocation that matches both kinds of rule */
};

static int read_rules(const struct admin_args *args, const char *usual_actions,
    struct bytes networks, struct named_rules *out)
{
    struct access_rule rule = { .is_deny = admin_args_has(args, "deny"), .networks = networks };

    if (!admin_args_has(args, "topic") && !admin_args_has(args, "group"))
        return tool_fail(ADMIN_USAGE, "acl", NULL, "give --topic, --group, or both");
    if (access_actions_parse(admin_args_text(args, "actions", usual_actions), &rule.actions) !=
        STATUS_OK)
        return tool_fail(ADMIN_USAGE, "--actions", "for example --actions pub,sub",
            "give `all`, or a list of " ACTION_WORDS);
    for (unsigned i = 0; i < 2; i++) {
        rule.resource = i == 0 ? ACCESS_TOPIC : ACCESS_GROUP;
        const char *pattern = admin_args_text(args, access_resource_name(rule.resource), NULL);
        if (pattern == NULL)
            continue;
        rule.pattern = bytes_from_text(pattern);
        const char *fault = access_pattern_fault(rule.resource, rule.pattern);
        if (fault != NULL)
            return tool_fail(ADMIN_USAGE, i == 0 ? "--topic" : "--group", NULL, "%s", fault);
        out->size_bytes += access_rule_encode(&rule, out->encoded + out->size_bytes);
    }
    return ADMIN_DONE;
}

/* ---- output ---------------------------------------------------------------------------------- */

struct json_value *cmd_acl_networks_json(struct bytes networks)
{
    struct json_value *array = json_make_array();

    for (const struct network *network; (network = access_networks_next(&networks)) != NULL;) {
        char text[NETWORK_TEXT_BYTES];

        networks_format(network, text);
        json_append_bytes(array, bytes_from_text(text));
    }
    return array;
}

void cmd_acl_list_cell(struct tool_table *table, const struct json_value *row, const char *key)
{
    const struct json_value *array = json_get(row, key);
    char text[ACCESS_NETWORKS_TEXT_BYTES] = "";

    for (size_t i = 0; i < json_count(array); i++) {
        size_t used = strlen(text);

        (void)text_format(text + used, sizeof(text) - used, "%s%s", i == 0 ? "" : ",",
            json_at_text(array, i, ""));
    }
    tool_table_cell(table, "%s", text);
}

static struct json_value *rule_json(const struct meta_user *user, const struct access_rule *rule)
{
    struct json_value *object = json_make_object();
    struct json_value *actions = json_make_array();

    for (unsigned action = 1; action <= rule->actions; action *= 2) {
        char name[ACCESS_ACTIONS_TEXT_BYTES];

        access_actions_format(action, name);
        if ((rule->actions & action) != 0)
            json_append_bytes(actions, bytes_from_text(name));
    }
    json_put_bytes(object, "user", user->access_key);
    json_put_text(object, "effect", rule->is_deny ? "deny" : "allow");
    json_put_text(object, "resource", access_resource_name(rule->resource));
    json_put_bytes(object, "pattern", rule->pattern);
    json_put(object, "actions", actions);
    json_put(object, "from", cmd_acl_networks_json(rule->networks));
    return object;
}

/* ---- grant and revoke ------------------------------------------------------------------------ */

/* Unless `result` is NULL, the change is made by replacing all rules with it. */
static int submit(struct admin *admin, const struct meta_user *user, enum access_change change,
    const struct named_rules *rules, const struct bytes *result)
{
    struct meta_command command = { .type = META_USER_ACCESS,
        .position = change,
        .row = { .table = META_TABLE_USER,
            .user = { .instance = user->instance,
                .access_key = user->access_key,
                .rules = bytes_make(rules->encoded, rules->size_bytes) } } };
    const char *outcome = change == ACCESS_CHANGE_GRANT ? "added" : "removed";
    char text[ACCESS_CHANGE_TEXT_BYTES];
    char what[NAME_BYTES_MAX + 16];
    char done[ACCESS_CHANGE_TEXT_BYTES + 32];
    struct admin_answer answer;

    access_change_format(change, command.row.user.rules, text);
    (void)text_format(what, sizeof(what), "user %.*s", (int)user->access_key.size_bytes,
        (const char *)user->access_key.base);
    (void)text_format(done, sizeof(done), "updated: %s", text);
    if (admin->is_dry_run)
        return tool_print_dry_run(admin, what, done);
    if (result != NULL) {
        command.position = ACCESS_CHANGE_REPLACE;
        command.epoch = checksum_xxh3(user->rules);
        command.row.user.rules = *result;
    }
    admin_meta_command(admin->service, &command, admin_deadline_ns(admin), &answer);
    if (answer.status != STATUS_OK)
        return admin_meta_report(admin, answer.status, what, answer.text);
    if (!tool_is_json()) {
        printf("%s %s\n", what, answer.text[0] != 0 ? answer.text : done);
        return ADMIN_DONE;
    }
    struct json_value *object = json_make_object();
    json_put_bytes(object, "user", user->access_key);
    json_put_bool(object, "restricted", answer.row.user.is_restricted);
    if (change == ACCESS_CHANGE_REVOKE)
        json_put_bool(object, "keptDenyRules", rules->keeps_denies);
    json_put_text(object, "outcome", answer.text[0] != 0 ? answer.text : outcome);
    return tool_print_json(admin, object);
}

static int grant(struct admin *admin, const struct admin_args *args)
{
    struct named_rules rules = { .size_bytes = 0 };
    struct networks memory;
    struct bytes networks = BYTES_NONE;
    struct meta_row row;
    int code = cmd_acl_read_networks(args, &memory, &networks);

    if (code == ADMIN_DONE)
        code = read_rules(args, "", networks, &rules);
    if (code == ADMIN_DONE)
        code = admin_kind_find(admin, args, &row);
    if (code == ADMIN_DONE)
        code = submit(admin, &row.user, ACCESS_CHANGE_GRANT, &rules, NULL);
    if (code == ADMIN_DONE && admin_args_has(args, "from") && networks.size_bytes == 0)
        tool_say("note: with --from none, the rule holds for clients at every address");
    if (code == ADMIN_DONE && !admin_args_has(args, "deny") && !row.user.is_restricted)
        tool_say("note: with its first allow rule, user %s becomes restricted and has only the "
                 "rights that its rules give. It loses %s on all other topics and groups. A "
                 "consumer needs sub on both its topic and its group",
            args->words[0],
            row.user.is_admin ? "pub, sub, get, create and update" : "pub, sub and get");
    return code;
}

/* The service's revocation ignores networks, and below format 16 it takes deny rules along. */
static bool service_agrees(
    const struct admin *admin, struct bytes named, struct bytes before, struct bytes after)
{
    const struct meta_row *cluster =
        admin_view_next(&admin->service->view, META_TABLE_CLUSTER, NULL);
    const struct access_revoke revoke = { .named = named,
        .takes_both = cluster == NULL || cluster->cluster.format < FORMAT_CLIENTS };
    uint8_t memory[META_USER_RULES_BYTES_MAX];
    struct writer out = writer_make(memory, sizeof(memory));

    (void)access_revoke_apply(&revoke, before, &out);
    return bytes_equal(writer_slice(&out), after);
}

static int revoke_from(struct admin *admin, const struct admin_args *args,
    const struct meta_user *user, struct named_rules *rules)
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
        return tool_fail(ADMIN_NOT_FOUND, "acl revoke", "`tidectl acl list` shows the rules",
            "user %s has no such rule", args->words[0]);
    rules->keeps_denies = found.has_allow && found.has_deny;
    /* A replacement fails if the rules have changed meanwhile. Of two plain revocations at the same
     * time, the second would remove the deny rules. */
    bool replaces = is_matched && (rules->keeps_denies ||
                                      !service_agrees(admin, revoke.named, user->rules, left));
    int code = submit(admin, user, ACCESS_CHANGE_REVOKE, rules, replaces ? &left : NULL);
    if (code == ADMIN_DONE && rules->keeps_denies)
        tool_say("note: this removes only the allow rules, and keeps the deny rules that also "
                 "match; to remove those, add --deny");
    else if (code == ADMIN_DONE && found.has_deny && !admin_args_has(args, "deny"))
        tool_say("note: only deny rules match, so removing them can give the user more rights");
    return code;
}

static int revoke_rules(struct admin *admin, const struct admin_args *args)
{
    struct named_rules rules = { .size_bytes = 0 };
    struct networks memory;
    struct bytes networks = BYTES_NONE;
    struct meta_row row;

    if (admin_args_has(args, "allow") && admin_args_has(args, "deny"))
        return tool_fail(ADMIN_USAGE, "acl revoke", NULL, "give either --allow or --deny");
    ADMIN_TRY(cmd_acl_read_networks(args, &memory, &networks));
    ADMIN_TRY(read_rules(args, "all", networks, &rules));
    ADMIN_TRY(admin_kind_find(admin, args, &row));
    return revoke_from(admin, args, &row.user, &rules);
}

/* ---- list ------------------------------------------------------------------------------------ */

static const struct tool_column columns[] = {
    { "USER", "user", NULL },
    { "EFFECT", "effect", NULL },
    { "RESOURCE", "resource", NULL },
    { "PATTERN", "pattern", NULL },
    { "ACTIONS", "actions", cmd_acl_list_cell },
    { "FROM", "from", cmd_acl_list_cell },
    { 0 },
};

static void list_user(const struct meta_user *user, struct json_value *array)
{
    struct bytes rest = user->rules;
    bool has_allow_rule = false;

    for (struct access_rule rule; access_rule_next(&rest, &rule);) {
        has_allow_rule |= !rule.is_deny;
        json_append(array, rule_json(user, &rule));
    }
    if (user->is_restricted && !has_allow_rule)
        tool_say("note: user %.*s is restricted and has no allow rule, so it has no rights",
            (int)user->access_key.size_bytes, (const char *)user->access_key.base);
}

static int list(struct admin *admin, const struct admin_args *args)
{
    const struct admin_meta *meta = admin->service;
    struct meta_row named;

    ADMIN_TRY(args->word_count == 0 ? ADMIN_DONE : admin_kind_find(admin, args, &named));
    struct json_value *array = json_make_array();
    for (const struct meta_row *row = NULL;
        (row = admin_view_next_of(&meta->view, META_TABLE_USER, meta->instance.id, row)) != NULL;) {
        if (args->word_count == 0 || bytes_equal_text(row->user.access_key, args->words[0]))
            list_user(&row->user, array);
    }
    return tool_print(admin, columns, array, NULL);
}

/* ---- check ----------------------------------------------------------------------------------- */

static int read_question(const struct admin_args *args, struct access_question *out)
{
    if (admin_args_has(args, "topic") == admin_args_has(args, "group"))
        return tool_fail(ADMIN_USAGE, "acl check", NULL, "give either --topic or --group");
    out->resource = admin_args_has(args, "group") ? ACCESS_GROUP : ACCESS_TOPIC;
    const char *name = admin_args_text(args, access_resource_name(out->resource), "");
    out->name = bytes_from_text(name);
    if (access_pattern_fault(ACCESS_GROUP, out->name) != NULL || strchr(name, '*') != NULL)
        return tool_fail(
            ADMIN_USAGE, "acl check", NULL, "\"%s\" is not the name of a topic or a group", name);
    if (access_actions_parse(admin_args_text(args, "action", ""), &out->actions) != STATUS_OK ||
        (out->actions & (out->actions - 1)) != 0)
        return tool_fail(ADMIN_USAGE, "--action", NULL, "give one of " ACTION_WORDS);
    access_source_parse(admin_args_text(args, "from", ""), &out->source);
    if (admin_args_has(args, "from") && !out->source.is_known)
        return tool_fail(ADMIN_USAGE, "--from", NULL, "give the IP address of one client");
    access_question_resolve(out);
    return ADMIN_DONE;
}

/* Says why the question is allowed. */
static void explain_allowed(
    struct bytes rules, const struct access_question *question, char out[EXPLANATION_BYTES])
{
    (void)text_copy(out, EXPLANATION_BYTES, BYTES_LITERAL("the user is not restricted"));
    for (struct access_rule rule; access_rule_next(&rules, &rule);) {
        char text[ACCESS_RULE_TEXT_BYTES];

        if ((rule.actions & question->actions) == 0 || !access_rule_matches(&rule, question))
            continue;
        access_rule_format(&rule, text);
        (void)text_format(out, EXPLANATION_BYTES, "by the rule \"%s\"", text);
        return;
    }
}

static bool depends_on_source(struct bytes rules, const struct access_question *question)
{
    for (struct access_rule rule; access_rule_next(&rules, &rule);) {
        bool has_networks = rule.networks.size_bytes > 0;

        rule.networks = BYTES_NONE;
        if (has_networks && (rule.actions & question->actions) != 0 &&
            access_rule_matches(&rule, question))
            return true;
    }
    return false;
}

static int check(struct admin *admin, const struct admin_args *args)
{
    struct access_question question = { .actions = 0 };
    char reason[EXPLANATION_BYTES];
    struct meta_row row;

    ADMIN_TRY(read_question(args, &question));
    ADMIN_TRY(admin_kind_find(admin, args, &row));
    const struct access_policy policy = { row.user.rules, row.user.is_restricted,
        row.user.is_admin };
    bool is_allowed = access_policy_allows(&policy, question);
    if (is_allowed)
        explain_allowed(policy.rules, &question, reason);
    else
        access_policy_explain(&policy, question, args->words[0],
            admin_args_text(args, "instance", "default"), reason, sizeof(reason));
    if (!question.source.is_known && depends_on_source(policy.rules, &question))
        tool_say("note: this result is for a client outside the networks that the rules name; "
                 "check a client's address with --from");
    if (tool_is_json()) {
        struct json_value *object = json_make_object();

        json_put_bool(object, "allowed", is_allowed);
        json_put_text(object, "reason", reason);
        (void)tool_print_json(admin, object);
    } else {
        printf("%s: %s\n", is_allowed ? "allowed" : "denied", reason);
    }
    return is_allowed ? ADMIN_DONE : ADMIN_CHECK_FAILED;
}

/* ---- the commands ---------------------------------------------------------------------------- */

static const struct admin_flag grant_flags[] = {
    ADMIN_FLAG_INSTANCE,
    ADMIN_FLAG(TEXT, "topic", "PATTERN", "a topic's name, or a prefix that ends in *"),
    ADMIN_FLAG(TEXT, "group", "PATTERN", "a group's name, or a prefix that ends in *"),
    ADMIN_FLAG(TEXT, "actions", "LIST", "any of " ACTION_WORDS ", or all",
        .choices = "pub|sub|get|create|update|delete|all"),
    ADMIN_FLAG(BOOL, "deny", "", "forbid the actions, whatever other rules allow"),
    ADMIN_FLAG(TEXT, "from", "CIDR,...", "apply the rule only to clients in these networks"),
    { 0 },
};

static const struct admin_flag revoke_flags[] = {
    ADMIN_FLAG_INSTANCE,
    ADMIN_FLAG(TEXT, "topic", "PATTERN", "the topic pattern, exactly as it was granted"),
    ADMIN_FLAG(TEXT, "group", "PATTERN", "the group pattern, exactly as it was granted"),
    ADMIN_FLAG(TEXT, "actions", "LIST", "remove only these actions (default: all)",
        .choices = "pub|sub|get|create|update|delete|all"),
    ADMIN_FLAG(BOOL, "deny", "", "remove only deny rules, and keep allow rules"),
    ADMIN_FLAG(BOOL, "allow", "", "never remove deny rules, even if no allow rule matches"),
    ADMIN_FLAG(TEXT, "from", "CIDR,...", "remove only rules with exactly these networks, or none"),
    { 0 },
};

static const struct admin_flag check_flags[] = {
    ADMIN_FLAG_INSTANCE,
    ADMIN_FLAG(TEXT, "topic", "NAME", "name of the topic"),
    ADMIN_FLAG(TEXT, "group", "NAME", "name of the group"),
    ADMIN_FLAG(TEXT, "action", "ACTION", "one of " ACTION_WORDS,
        .choices = "pub|sub|get|create|update|delete"),
    ADMIN_FLAG(TEXT, "from", "ADDRESS", "IP address of the client"),
    { 0 },
};

const struct tool_command tool_cmd_acl[] = {
    TOOL_COMMAND(grant, "acl", "grant", "USER --topic|--group PATTERN --actions LIST",
        "Add an access rule to a user",
        "tidectl acl grant shop --topic 'orders*' --actions pub,sub", grant_flags, 1, 1,
        .kind = &rules_kind),
    TOOL_COMMAND(revoke_rules, "acl", "revoke", "USER --topic|--group PATTERN",
        "Remove a user's access rules for a pattern", "tidectl acl revoke shop --topic 'orders*'",
        revoke_flags, 1, 1, .kind = &rules_kind),
    TOOL_COMMAND(list, "acl", "list", "[USER]",
        "List the access rules of an instance or of one user", "tidectl acl list shop",
        admin_kind_flags, 0, 1, .kind = &rules_kind, .is_view = true),
    TOOL_COMMAND(check, "acl", "check", "USER --topic|--group NAME --action ACTION",
        "Check whether a user has a right, and say why",
        "tidectl acl check shop --topic orders --action pub", check_flags, 1, 1,
        .kind = &rules_kind),
    { 0 },
};
