/* Prints the results of `tidectl user` and `tidectl acl`, and handles the files with secret keys.
 * `acl check` decides here, with the code and the rules that the compute nodes use. */
#include <stdio.h>

#include "base/text.h"
#include "tools/admin/admin_ask.h"
#include "tools/admin/admin_usable.h"
#include "tools/admin/tenants/admin_acl.h"
#include "tools/admin/tenants/admin_user.h"
#include "tools/admin/tenants/admin_user_move.h"
#include "tools/tidectl/cmd/cmd.h"
#include "tools/tidectl/tool_print.h"

#define EXPLANATION_BYTES 1536

/* Shows an array of texts with commas between them. */
static void list_cell(struct tool_table *table, const struct json_value *row, const char *key)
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

/* ---- users ----------------------------------------------------------------------------------- */

static void yes_cell(struct tool_table *table, const struct json_value *row, const char *key)
{
    tool_table_cell(table, "%s", json_get_bool(row, key, false) ? "yes" : "no");
}

static const struct tool_column columns[] = {
    { "ACCESS KEY", "accessKey", NULL },
    { "ENABLED", "enabled", yes_cell },
    { "CREATED", "created", NULL },
    { "ADMIN", "admin", yes_cell },
    { "RESTRICTED", "restricted", yes_cell },
    { "FROM", "from", list_cell },
    { "ROLE", "role", NULL },
    { 0 },
};

static void print_user(
    struct admin *admin, UNUSED const struct admin_args *args, const struct json_value *user)
{
    const char *rotated = json_get_text(user, "rotated", NULL);
    const char *until = json_get_text(user, "oldSecretUntil", NULL);
    char now[TEXT_TIME_BYTES];

    tool_print_table(admin, columns, user);
    if (rotated == NULL)
        return;
    printf("secret key: rotated at %s\n", rotated);
    if (until == NULL)
        return;
    text_time(env_wall_ms(admin->env), now);
    if (strcmp(until, now) > 0)
        printf("old secret key: accepted until %s", until);
    else
        printf("old secret key: no longer accepted");
    if (json_get_text(user, "oldSecretLastUsed", NULL) != NULL)
        printf(", last used at %s\n", json_get_text(user, "oldSecretLastUsed", ""));
    else
        printf(", not used since the rotation\n");
}

/* For --save, before there is a secret that could be lost. An enum admin_code. */
static int save_check(const struct admin_meta *meta, struct bytes *endpoint)
{
    const struct meta_node *node = admin_ask_node(&meta->view, 0);

    if (!admin_context_can_save(&meta->context))
        return tool_fail(ADMIN_USAGE, "--save", NULL,
            "this flag needs a context that was created by `cluster init`, `cluster prepare` or "
            "`login`");
    if (node == NULL)
        return tool_fail(ADMIN_UNREACHABLE, "--save", NULL,
            "there is no endpoint to save, because no compute node is serving");
    *endpoint = node->advertise;
    return ADMIN_DONE;
}

static int save(
    const struct admin_meta *meta, struct bytes endpoint, const char *key, const char *secret)
{
    struct json_value *object = json_make_object();
    const char *path = meta->context.client;

    json_put_bytes(object, "endpoint", endpoint);
    json_put_text(object, "accessKey", key);
    json_put_text(object, "secretKey", secret);
    json_put_text(object, "ca", "ca.pem");
    char *text = json_print(meta->admin->mem, object, JSON_STYLE_PAGE);
    enum status status = admin_file_replace(path, bytes_from_text(text), 0600);
    mem_free(meta->admin->mem, text);
    json_release(object);
    if (status == STATUS_OK)
        return ADMIN_DONE;
    return tool_fail(ADMIN_FAILED, path,
        "the user exists, but its secret key was not saved; fix the problem, then run `tidectl "
        "user rotate ACCESS_KEY --save`",
        "%s", status_text(status));
}

/* A secret that clients have already: the one line of a file. `out` has NAME_BYTES_MAX + 1. An enum
 * admin_code. */
static int secret_load(struct admin *admin, const char *path, char *out)
{
    char *text;
    size_t text_bytes;
    enum status status = admin_file_load(admin, path, &text, &text_bytes);

    if (status != STATUS_OK)
        return tool_fail(ADMIN_USAGE, "--secret-file", NULL, "%s: %s", path, status_text(status));
    char *decoded = (char *)mem_alloc(admin->mem, TEXT_DECODED_BYTES(text_bytes));
    size_t decoded_bytes = 0;
    bool is_good = text_decode(bytes_make(text, text_bytes), decoded, &decoded_bytes) == STATUS_OK;
    struct bytes secret = is_good ? text_trim(bytes_make(decoded, decoded_bytes)) : BYTES_NONE;

    while (secret.size_bytes > 0 && secret.base[secret.size_bytes - 1] == '\n')
        secret = text_trim(bytes_make(secret.base, secret.size_bytes - 1));
    is_good = admin_user_is_secret(secret) && text_copy(out, NAME_BYTES_MAX + 1, secret);
    mem_free(admin->mem, decoded);
    mem_free(admin->mem, text);
    if (is_good)
        return ADMIN_DONE;
    return tool_fail(ADMIN_USAGE, "--secret-file", "the file must contain only the secret key",
        "%s is not one line of %u to %d printable ASCII characters", path,
        ADMIN_USER_SECRET_BYTES_MIN, NAME_BYTES_MAX);
}

static void print_secret(
    struct admin *admin, const struct admin_args *args, const struct json_value *result)
{
    const char *secret = json_get_text(result, "secretKey", NULL);

    tool_print_outcome(admin, args, result);
    if (!admin->is_dry_run)
        printf("access key  %s\n", args->words[0]);
    if (secret != NULL)
        printf("secret key  %s   (shown only now)\n", secret);
    if (json_get_text(result, "oldSecretUntil", NULL) != NULL)
        printf("the old secret key is accepted until %s\n",
            json_get_text(result, "oldSecretUntil", ""));
    if (json_get_text(result, "warning", NULL) != NULL)
        admin_advise(admin, "warning: %s", json_get_text(result, "warning", ""));
}

static bool is_in_client_file(const struct admin *admin, const struct admin_args *args)
{
    const struct meta_row *user = admin_usable_client_user(admin->service);

    return !admin->is_dry_run && user != NULL &&
           bytes_equal_text(user->user.access_key, args->words[0]);
}

static int set_secret(struct admin *admin, const struct admin_args *args)
{
    const char *file = admin_args_text(args, "secret-file", NULL);
    bool is_saved = admin_args_has(args, "save");
    bool is_left_stale =
        admin->command == &admin_user_rotate && !is_saved && is_in_client_file(admin, args);
    char secret[NAME_BYTES_MAX + 1];
    struct bytes endpoint = BYTES_NONE;
    struct admin_user_change change;
    struct json_value *result;

    ADMIN_TRY(admin_user_prepare(admin, args, &change));
    if (is_saved)
        ADMIN_TRY(save_check(admin->service, &endpoint));
    if (file != NULL)
        ADMIN_TRY(secret_load(admin, file, secret));
    ADMIN_TRY(admin_user_set_secret(admin, &change, file != NULL ? secret : NULL, &result));
    if (is_saved && !admin->is_dry_run)
        ADMIN_TRY(save(
            admin->service, endpoint, args->words[0], json_get_text(result, "secretKey", secret)));
    if (is_left_stale)
        admin_usable_say_client(admin->service, false);
    return tool_print_result(admin, args, ADMIN_DONE, result, print_secret);
}

static int remove_one(struct admin *admin, const struct admin_args *args)
{
    bool is_left_stale = is_in_client_file(admin, args);
    struct json_value *result;

    ADMIN_TRY(admin_command_run(admin, admin->command, args, &result));
    if (is_left_stale)
        admin_usable_say_client(admin->service, true);
    return tool_print_result(admin, args, ADMIN_DONE, result, tool_print_outcome);
}

static void print_move(
    struct admin *admin, UNUSED const struct admin_args *args, const struct json_value *result)
{
    const struct json_value *users = json_get(result, "users");
    const char *from = json_get_text(result, "from", ""), *to = json_get_text(result, "to", "");

    for (size_t i = 0; i < json_count(users); i++)
        printf("%suser %s moved from instance %s to %s\n", admin->is_dry_run ? "would be: " : "",
            json_at_text(users, i, ""), from, to);
    if (json_count(users) == 0)
        printf("unchanged: instance %s has no users to move\n", from);
    else if (!admin->is_dry_run)
        admin_advise(admin,
            "next: start the consumers, and keep the mirror running until `tidectl mirror status "
            "--verify` succeeds. "
            "Use --instance %s in your commands from now on.",
            to);
}

static int move_all(struct admin *admin, const struct admin_args *args)
{
    struct admin_user_move move = { .source = admin_args_text(args, "instance", "default"),
        .target = admin_args_text(args, "to", NULL),
        .is_forced = admin_args_has(args, "force") };
    char question[2 * NAME_BYTES_MAX + 96];
    struct json_value *result;

    if (move.target == NULL)
        return tool_fail(ADMIN_USAGE, "user move", NULL, "name the new instance with --to");
    ADMIN_TRY(admin_user_move_prepare(admin->service, &move));
    (void)text_format(question, sizeof(question),
        "move all users of instance %s (%u) and their clients to instance %s", move.source,
        move.user_count, move.target);
    if (!admin->is_dry_run && move.user_count > 0)
        ADMIN_TRY(tool_confirm_reversible(args, "user move", "--dry-run lists the users",
            "the users' clients lose access to the old instance", question));
    ADMIN_TRY(admin_user_move_run(admin->service, &move, &result));
    return tool_print_result(admin, args, ADMIN_DONE, result, print_move);
}

static const struct admin_flag move_flags[] = {
    ADMIN_FLAG_INSTANCE,
    ADMIN_FLAG(TEXT, "to", "NAME", "name of the instance that gets the users"),
    ADMIN_FLAG(BOOL, "force", "", "do not check that instance's topics and broker name"),
    { 0 },
};

const struct tool_command tool_cmd_user[] = {
    { &admin_user_create, .run = set_secret },
    { &admin_user_list, .columns = columns },
    { &admin_user_show, .print = print_user },
    { &admin_user_update, .print = tool_print_outcome },
    { &admin_user_rotate, .run = set_secret },
    { &admin_user_delete, .run = remove_one },
    TOOL_COMMAND(move_all, "user", "move", "--to NAME",
        "Move all users to another instance, with their keys and rules",
        "tidectl user move --instance shop --to shop3", move_flags, 0, 0, .kind = &admin_user_kind),
    { 0 },
};

/* ---- access rules ---------------------------------------------------------------------------- */

static const struct tool_column rule_columns[] = {
    { "USER", "user", NULL },
    { "EFFECT", "effect", NULL },
    { "RESOURCE", "resource", NULL },
    { "PATTERN", "pattern", NULL },
    { "ACTIONS", "actions", list_cell },
    { "FROM", "from", list_cell },
    { 0 },
};

static void print_change(
    struct admin *admin, const struct admin_args *args, const struct json_value *result)
{
    const char *outcome = json_get_text(result, "outcome", "");
    bool is_done = strcmp(outcome, "added") == 0 || strcmp(outcome, "removed") == 0;
    char change[ADMIN_ACL_CHANGE_BYTES];

    admin_acl_describe(admin, args, change);
    printf("%suser %s %s\n", admin->is_dry_run ? "would be: " : "", args->words[0],
        is_done || admin->is_dry_run ? change : outcome);
}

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
        return tool_fail(ADMIN_USAGE, "--action", NULL, "give one of " ADMIN_ACL_ACTION_WORDS);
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
    const struct access_policy policy = ACCESS_POLICY_OF(&row.user);
    bool is_allowed = access_policy_allows(&policy, question);
    if (is_allowed && policy.role != ACCESS_ROLE_NONE)
        (void)text_format(reason, sizeof(reason), "the user has the role %s",
            access_role_name((enum access_role)policy.role));
    else if (is_allowed)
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

static const struct admin_flag check_flags[] = {
    ADMIN_FLAG_INSTANCE,
    ADMIN_FLAG(TEXT, "topic", "NAME", "name of the topic"),
    ADMIN_FLAG(TEXT, "group", "NAME", "name of the group"),
    ADMIN_FLAG(TEXT, "action", "ACTION", "one of " ADMIN_ACL_ACTION_WORDS,
        .choices = "pub|sub|get|create|update|delete"),
    ADMIN_FLAG(TEXT, "from", "ADDRESS", "IP address of the client"),
    { 0 },
};

const struct tool_command tool_cmd_acl[] = {
    { &admin_acl_grant, .print = print_change },
    { &admin_acl_revoke, .print = print_change },
    { &admin_acl_list, .columns = rule_columns },
    TOOL_COMMAND(check, "acl", "check", "USER --topic|--group NAME --action ACTION",
        "Check whether a user has a right, and say why",
        "tidectl acl check shop --topic orders --action pub", check_flags, 1, 1,
        .kind = &admin_user_kind),
    { 0 },
};
