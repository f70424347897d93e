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

static const struct tool_kind rules_kind = { "user", META_TABLE_USER, true, NULL, NULL };

/* ---- reading the command line ---------------------------------------------------------------- */

int cmd_acl_read_networks(const struct tool_args *args, struct networks *memory, struct bytes *out)
{
    const char *text = tool_args_text(args, "from", "none");
    /* An empty shell variable must not make a rule hold for every source. */
    enum status status = text_trim(bytes_from_text(text)).size_bytes == 0
                             ? STATUS_INVALID
                             : access_networks_parse(text, memory, out);

    if (status == STATUS_TOO_LARGE)
        return tool_fail(
            TOOL_USAGE, "--from", NULL, "the limit is %u networks", ACCESS_NETWORKS_MAX);
    if (status != STATUS_OK)
        return tool_fail(TOOL_USAGE, "--from", "write 10.0.0.0/8,192.0.2.7,fc00::/7 or none",
            "\"%s\" is not a list of networks", text);
    return TOOL_DONE;
}

/* The rules that a command names: one for --topic, one for --group, or both. */
struct named_rules {
    uint8_t encoded[2 * ACCESS_RULE_BYTES_MAX];
    size_t size_bytes;
    bool keeps_denies; /* of a revocation that matches both kinds of rule */
};

static int read_rules(const struct tool_args *args, const char *usual_actions,
    struct bytes networks, struct named_rules *out)
{
    struct access_rule rule = { .is_deny = tool_args_has(args, "deny"), .networks = networks };

    if (!tool_args_has(args, "topic") && !tool_args_has(args, "group"))
        return tool_fail(TOOL_USAGE, "acl", NULL, "give --topic, --group, or both");
    if (access_actions_parse(tool_args_text(args, "actions", usual_actions), &rule.actions) !=
        STATUS_OK)
        return tool_fail(TOOL_USAGE, "--actions", "for example --actions pub,sub",
            "give `all`, or a list of " ACTION_WORDS);
    for (unsigned i = 0; i < 2; i++) {
        rule.resource = i == 0 ? ACCESS_TOPIC : ACCESS_GROUP;
        const char *pattern = tool_args_text(args, access_resource_name(rule.resource), NULL);
        if (pattern == NULL)
            continue;
        rule.pattern = bytes_from_text(pattern);
        const char *fault = access_pattern_fault(rule.resource, rule.pattern);
        if (fault != NULL)
            return tool_fail(TOOL_USAGE, i == 0 ? "--topic" : "--group", NULL, "%s", fault);
        out->size_bytes += access_rule_encode(&rule, out->encoded + out->size_bytes);
    }
    return TOOL_DONE;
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
static int submit(struct tool *tool, const struct meta_user *user, enum access_change change,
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
    struct tool_answer answer;

    access_change_format(change, command.row.user.rules, text);
    (void)text_format(what, sizeof(what), "user %.*s", (int)user->access_key.size_bytes,
        (const char *)user->access_key.base);
    (void)text_format(done, sizeof(done), "updated: %s", text);
    if (tool->is_dry_run)
        return tool_print_dry_run(tool, what, done);
    if (result != NULL) {
        command.position = ACCESS_CHANGE_REPLACE;
        command.epoch = checksum_xxh3(user->rules);
        command.row.user.rules = *result;
    }
    tool_meta_command(tool->service, &command, tool_deadline_ns(tool), &answer);
    if (answer.status != STATUS_OK)
        return tool_meta_report(answer.status, what, answer.text);
    if (tool->output != TOOL_JSON) {
        printf("%s %s\n", what, answer.text[0] != 0 ? answer.text : done);
        return TOOL_DONE;
    }
    struct json_value *object = json_make_object();
    json_put_bytes(object, "user", user->access_key);
    json_put_bool(object, "restricted", answer.row.user.is_restricted);
    if (change == ACCESS_CHANGE_REVOKE)
        json_put_bool(object, "keptDenyRules", rules->keeps_denies);
    json_put_text(object, "outcome", answer.text[0] != 0 ? answer.text : outcome);
    return tool_print_json(tool, object);
}

static int grant(struct tool *tool, const struct tool_args *args)
{
    struct named_rules rules = { .size_bytes = 0 };
    struct networks memory;
    struct bytes networks = BYTES_NONE;
    struct meta_row row;
    int code = cmd_acl_read_networks(args, &memory, &networks);

    if (code == TOOL_DONE)
        code = read_rules(args, "", networks, &rules);
    if (code == TOOL_DONE)
        code = tool_kind_find(tool, args, &row);
    if (code == TOOL_DONE)
        code = submit(tool, &row.user, ACCESS_CHANGE_GRANT, &rules, NULL);
    if (code == TOOL_DONE && tool_args_has(args, "from") && networks.size_bytes == 0)
        tool_say("note: with --from none, the rule holds for clients at every address");
    if (code == TOOL_DONE && !tool_args_has(args, "deny") && !row.user.is_restricted)
        tool_say("note: with its first allow rule, user %s becomes restricted and has only the "
                 "rights that its rules give. It loses %s on all other topics and groups. A "
                 "consumer needs sub on both its topic and its group",
            args->words[0],
            row.user.is_admin ? "pub, sub, get, create and update" : "pub, sub and get");
    return code;
}

/* The service's revocation ignores networks, and below format 16 it takes deny rules along. */
static bool service_agrees(
    const struct tool *tool, struct bytes named, struct bytes before, struct bytes after)
{
    const struct meta_row *cluster = tool_view_next(&tool->service->view, META_TABLE_CLUSTER, NULL);
    const struct access_revoke revoke = { .named = named,
        .takes_both = cluster == NULL || cluster->cluster.format < FORMAT_CLIENTS };
    uint8_t memory[META_USER_RULES_BYTES_MAX];
    struct writer out = writer_make(memory, sizeof(memory));

    (void)access_revoke_apply(&revoke, before, &out);
    return bytes_equal(writer_slice(&out), after);
}

static int revoke_from(struct tool *tool, const struct tool_args *args,
    const struct meta_user *user, struct named_rules *rules)
{
    const struct access_revoke revoke = { .named = bytes_make(rules->encoded, rules->size_bytes),
        .compares_networks = tool_args_has(args, "from") };
    uint8_t memory[META_USER_RULES_BYTES_MAX];
    struct writer out = writer_make(memory, sizeof(memory));
    const struct access_revoked found = access_revoke_apply(&revoke, user->rules, &out);
    const struct bytes left = writer_slice(&out);
    bool is_matched = found.unmatched.actions == 0;

    if ((revoke.compares_networks && !is_matched) ||
        (tool_args_has(args, "allow") && !found.has_allow))
        return tool_fail(TOOL_NOT_FOUND, "acl revoke", "`tidectl acl list` shows the rules",
            "user %s has no such rule", args->words[0]);
    rules->keeps_denies = found.has_allow && found.has_deny;
    /* A replacement fails if the rules have changed meanwhile. Of two plain revocations at the same
     * time, the second would remove the deny rules. */
    bool replaces = is_matched &&
                    (rules->keeps_denies || !service_agrees(tool, revoke.named, user->rules, left));
    int code = submit(tool, user, ACCESS_CHANGE_REVOKE, rules, replaces ? &left : NULL);
    if (code == TOOL_DONE && rules->keeps_denies)
        tool_say("note: this removes only the allow rules, and keeps the deny rules that also "
                 "match; to remove those, add --deny");
    else if (code == TOOL_DONE && found.has_deny && !tool_args_has(args, "deny"))
        tool_say("note: only deny rules match, so removing them can give the user more rights");
    return code;
}

static int revoke_rules(struct tool *tool, const struct tool_args *args)
{
    struct named_rules rules = { .size_bytes = 0 };
    struct networks memory;
    struct bytes networks = BYTES_NONE;
    struct meta_row row;

    if (tool_args_has(args, "allow") && tool_args_has(args, "deny"))
        return tool_fail(TOOL_USAGE, "acl revoke", NULL, "give either --allow or --deny");
    int code = cmd_acl_read_networks(args, &memory, &networks);
    if (code == TOOL_DONE)
        code = read_rules(args, "all", networks, &rules);
    if (code == TOOL_DONE)
        code = tool_kind_find(tool, args, &row);
    return code == TOOL_DONE ? revoke_from(tool, args, &row.user, &rules) : code;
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

static int list(struct tool *tool, const struct tool_args *args)
{
    const struct tool_meta *meta = tool->service;
    struct meta_row named;
    int code = args->word_count == 0 ? TOOL_DONE : tool_kind_find(tool, args, &named);

    if (code != TOOL_DONE)
        return code;
    struct json_value *array = json_make_array();
    for (const struct meta_row *row = NULL;
        (row = tool_view_next_of(&meta->view, META_TABLE_USER, meta->instance.id, row)) != NULL;) {
        if (args->word_count == 0 || bytes_equal_text(row->user.access_key, args->words[0]))
            list_user(&row->user, array);
    }
    return tool_print(tool, columns, array, NULL);
}

/* ---- check ----------------------------------------------------------------------------------- */

static int read_question(const struct tool_args *args, struct access_question *out)
{
    if (tool_args_has(args, "topic") == tool_args_has(args, "group"))
        return tool_fail(TOOL_USAGE, "acl check", NULL, "give either --topic or --group");
    out->resource = tool_args_has(args, "group") ? ACCESS_GROUP : ACCESS_TOPIC;
    const char *name = tool_args_text(args, access_resource_name(out->resource), "");
    out->name = bytes_from_text(name);
    if (access_pattern_fault(ACCESS_GROUP, out->name) != NULL || strchr(name, '*') != NULL)
        return tool_fail(
            TOOL_USAGE, "acl check", NULL, "\"%s\" is not the name of a topic or a group", name);
    if (access_actions_parse(tool_args_text(args, "action", ""), &out->actions) != STATUS_OK ||
        (out->actions & (out->actions - 1)) != 0)
        return tool_fail(TOOL_USAGE, "--action", NULL, "give one of " ACTION_WORDS);
    access_source_parse(tool_args_text(args, "from", ""), &out->source);
    if (tool_args_has(args, "from") && !out->source.is_known)
        return tool_fail(TOOL_USAGE, "--from", NULL, "give the IP address of one client");
    access_question_resolve(out);
    return TOOL_DONE;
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

static int check(struct tool *tool, const struct tool_args *args)
{
    struct access_question question = { .actions = 0 };
    char reason[EXPLANATION_BYTES];
    struct meta_row row;
    int code = read_question(args, &question);

    if (code == TOOL_DONE)
        code = tool_kind_find(tool, args, &row);
    if (code != TOOL_DONE)
        return code;
    const struct access_policy policy = { row.user.rules, row.user.is_restricted,
        row.user.is_admin };
    bool is_allowed = access_policy_allows(&policy, question);
    if (is_allowed)
        explain_allowed(policy.rules, &question, reason);
    else
        access_policy_explain(&policy, question, args->words[0],
            tool_args_text(args, "instance", "default"), reason, sizeof(reason));
    if (!question.source.is_known && depends_on_source(policy.rules, &question))
        tool_say("note: this result is for a client outside the networks that the rules name; "
                 "check a client's address with --from");
    if (tool->output == TOOL_JSON) {
        struct json_value *object = json_make_object();

        json_put_bool(object, "allowed", is_allowed);
        json_put_text(object, "reason", reason);
        (void)tool_print_json(tool, object);
    } else {
        printf("%s: %s\n", is_allowed ? "allowed" : "denied", reason);
    }
    return is_allowed ? TOOL_DONE : TOOL_CHECK_FAILED;
}

/* ---- the commands ---------------------------------------------------------------------------- */

static const struct tool_flag grant_flags[] = {
    TOOL_FLAG_INSTANCE,
    { "topic", 0, TOOL_FLAG_TEXT, "PATTERN", "a topic's name, or a prefix that ends in *" },
    { "group", 0, TOOL_FLAG_TEXT, "PATTERN", "a group's name, or a prefix that ends in *" },
    { "actions", 0, TOOL_FLAG_TEXT, "LIST", "any of " ACTION_WORDS ", or all" },
    { "deny", 0, TOOL_FLAG_BOOL, "", "forbid the actions, whatever other rules allow" },
    { "from", 0, TOOL_FLAG_TEXT, "CIDR,...", "apply the rule only to clients in these networks" },
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};

static const struct tool_flag revoke_flags[] = {
    TOOL_FLAG_INSTANCE,
    { "topic", 0, TOOL_FLAG_TEXT, "PATTERN", "the topic pattern, exactly as it was granted" },
    { "group", 0, TOOL_FLAG_TEXT, "PATTERN", "the group pattern, exactly as it was granted" },
    { "actions", 0, TOOL_FLAG_TEXT, "LIST", "remove only these actions (default: all)" },
    { "deny", 0, TOOL_FLAG_BOOL, "", "remove only deny rules, and keep allow rules" },
    { "allow", 0, TOOL_FLAG_BOOL, "", "never remove deny rules, even if no allow rule matches" },
    { "from", 0, TOOL_FLAG_TEXT, "CIDR,...",
        "remove only rules with exactly these networks, or none" },
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};

static const struct tool_flag check_flags[] = {
    TOOL_FLAG_INSTANCE,
    { "topic", 0, TOOL_FLAG_TEXT, "NAME", "name of the topic" },
    { "group", 0, TOOL_FLAG_TEXT, "NAME", "name of the group" },
    { "action", 0, TOOL_FLAG_TEXT, "ACTION", "one of " ACTION_WORDS },
    { "from", 0, TOOL_FLAG_TEXT, "ADDRESS", "IP address of the client" },
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};

const struct tool_command tool_cmd_acl[] = {
    { "acl", "grant", "USER --topic|--group PATTERN --actions LIST", "Add an access rule to a user",
        "tidectl acl grant shop --topic 'orders*' --actions pub,sub", grant_flags, 1, 1,
        &rules_kind, grant },
    { "acl", "revoke", "USER --topic|--group PATTERN", "Remove a user's access rules for a pattern",
        "tidectl acl revoke shop --topic 'orders*'", revoke_flags, 1, 1, &rules_kind,
        revoke_rules },
    { "acl", "list", "[USER]", "List the access rules of an instance or of one user",
        "tidectl acl list shop", tool_kind_flags, 0, 1, &rules_kind, list },
    { "acl", "check", "USER --topic|--group NAME --action ACTION",
        "Check whether a user has a right, and say why",
        "tidectl acl check shop --topic orders --action pub", check_flags, 1, 1, &rules_kind,
        check },
    { 0 },
};
