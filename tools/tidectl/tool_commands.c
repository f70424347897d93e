/* Lists the nouns, and takes a command from its words to its `run`; see tool_commands.h. */
#include "tools/tidectl/tool_commands.h"

#include "base/text.h"
#include "net/tls_context.h"
#include "tools/admin/admin_kind.h"
#include "tools/admin/admin_limit.h"
#include "tools/tidectl/cli/cli_help.h"
#include "tools/tidectl/cli/cli_terminal.h"
#include "tools/tidectl/cli/cli_watch.h"
#include "tools/tidectl/cmd/cmd.h"
#include "tools/tidectl/tool_args.h"
#include "tools/tidectl/tool_print.h"

#define ADMIN_TIMEOUT_MS_MAX (3650ull * 24 * 3600 * 1000) /* in nanoseconds it still fits 64 bits */

/* clang-format off */
#define GLOBAL_FLAGS(timeout_help) \
    ADMIN_FLAG(TEXT, "dir", "DIR", \
        "directory of a local cluster (default: TIDEMQ_DIR, or ./.tidemq)"), \
    ADMIN_FLAG(TEXT, "context", "NAME", \
        "name of a cluster in config.toml (default: TIDEMQ_CONTEXT)"), \
    ADMIN_FLAG(TEXT, "meta", "HOST:PORT", \
        "metadata nodes, separated by commas (default: TIDEMQ_META)"), \
    ADMIN_FLAG(TEXT, "tls", "DIR", \
        "directory with an operator's node.pem, node.key and ca.pem (default: TIDEMQ_TLS)"), \
    ADMIN_FLAG(TEXT, "output", "FORMAT", "table, wide or json", .letter = 'o', .choices = "table|wide|json"), \
    ADMIN_FLAG(DURATION, "timeout", "TIME", timeout_help), \
    ADMIN_FLAG(BOOL, "yes", "", "do not ask for confirmation"), \
    ADMIN_FLAG(BOOL, "dry-run", "", "show what would change, and change nothing"), \
    ADMIN_FLAG(BOOL, "no-color", "", \
        "print no colours (default: colours on a terminal, unless NO_COLOR is set)"), \
    ADMIN_FLAG(BOOL, "verbose", "", "print log lines on standard error", .letter = 'v')
/* clang-format on */

#define WHOLE_LIMIT "time limit of the whole command (default: 10s for each wait; dev up: 30s)"
#define WAIT_LIMIT  "time limit of each wait for the cluster (default: 10s; dev up: 30s)"

const struct admin_flag tool_global_flags[] = { GLOBAL_FLAGS(WHOLE_LIMIT), { 0 } };

static const struct admin_flag unlimited_flags[] = { GLOBAL_FLAGS(WAIT_LIMIT), { 0 } };

static const struct admin_flag view_flags[] = {
    ADMIN_FLAG(BOOL, "watch", "", "refresh the output until Ctrl-C or --timeout", .letter = 'w'),
    ADMIN_FLAG(DURATION, "interval", "TIME", "pause between two refreshes (default: 2s)"),
    GLOBAL_FLAGS(WHOLE_LIMIT),
    { 0 },
};

static const struct tool_command *const nouns[] = { tool_cmd_dev, tool_cmd_cluster, tool_cmd_token,
    tool_cmd_login, tool_cmd_operator, tool_cmd_api_key, tool_cmd_upgrade, tool_cmd_audit,
    tool_cmd_instance, tool_cmd_shard, tool_cmd_meta, tool_cmd_compute, tool_cmd_storage,
    tool_cmd_bucket, tool_cmd_topic, tool_cmd_group, tool_cmd_user, tool_cmd_acl, tool_cmd_apply,
    tool_cmd_export, tool_cmd_message, tool_cmd_mirror, tool_cmd_bill, tool_cmd_whatif,
    tool_cmd_context, tool_cmd_completion };

const struct tool_command *tool_commands_at(unsigned index)
{
    return index < ARRAY_COUNT(nouns) ? nouns[index] : NULL;
}

const struct tool_command *tool_commands_of(const char *noun)
{
    for (unsigned i = 0; i < ARRAY_COUNT(nouns); i++) {
        if (strcmp(nouns[i]->declared->noun, noun) == 0)
            return nouns[i];
    }
    return NULL;
}

static const struct tool_command *find_in(
    const struct tool_command *command, const char *noun, const char *verb)
{
    for (; command != NULL && command->declared != NULL; command++) {
        if (strcmp(command->declared->noun, noun) == 0 &&
            strcmp(command->declared->verb, verb) == 0)
            return command;
    }
    return NULL;
}

const struct tool_command *tool_commands_find(const char *noun, const char *verb)
{
    const struct tool_command *command = find_in(tool_commands_of(noun), noun, verb);

    return command != NULL ? command : find_in(tool_cmd_hidden, noun, verb);
}

const struct tool_command *tool_commands_find_verbless(const char *word)
{
    return strcmp(word, "status") == 0 ? tool_commands_find("cluster", "status")
                                       : tool_commands_find(word, "");
}

const struct admin_flag *tool_commands_shared_flags(const struct admin_command *command)
{
    if (command->is_view)
        return view_flags;
    return command->is_unlimited ? unlimited_flags : tool_global_flags;
}

/* ---- running a command ----------------------------------------------------------------------- */

/* Unlike the other verbs of `dev`, the console's API works on any cluster. */
static bool is_local(const struct admin_command *command)
{
    return strcmp(command->noun, "dev") == 0 && strcmp(command->verb, "console-api") != 0;
}

/* One place, and one that the command looks at: `dev` works on a directory of this machine, and
 * would not notice that it was asked for another cluster. */
static int check_place(const struct admin *admin)
{
    bool is_dev = is_local(admin->command);
    const struct admin_flag *own = admin->command->flags;
    bool has_own_meta = false;

    for (; own != NULL && own->kind != ADMIN_FLAG_END; own++)
        has_own_meta = has_own_meta || strcmp(own->name, "meta") == 0;
    if (admin->place.dir != NULL && admin->place.context != NULL)
        return tool_fail(
            ADMIN_USAGE, "--context", "remove one of them", "it cannot be combined with --dir");
    if (is_dev && (admin->place.context != NULL || (admin->place.meta != NULL && !has_own_meta)))
        return tool_fail(ADMIN_USAGE, admin->place.context != NULL ? "--context" : "--meta",
            "select the cluster with --dir DIR",
            "`tidectl dev` works only on a directory of this machine");
    return ADMIN_DONE;
}

/* Refuses the global flags that the command could not follow. */
static int check_globals(const struct admin *admin)
{
    const struct admin_command *command = admin->command;

    if (admin->is_dry_run && command->no_dry_run != NULL)
        return tool_fail(
            ADMIN_USAGE, "--dry-run", command->no_dry_run, "this command does not support it");
    if (admin->place.tls != NULL && is_local(command))
        return tool_fail(ADMIN_USAGE, "--tls", "select the cluster with --dir DIR",
            "this command does not support it");
    if (tool_is_json() && command->no_json != NULL)
        return tool_fail(ADMIN_USAGE, "--output", command->no_json, "this command prints no JSON");
    return ADMIN_DONE;
}

static bool is_watched(const struct admin_command *command, const struct admin_args *args)
{
    return command->is_view && admin_args_has(args, "watch");
}

static int check_watch(const struct admin_command *command, const struct admin_args *args)
{
    if (command->is_view && !admin_args_has(args, "watch") && admin_args_has(args, "interval"))
        return tool_fail(
            ADMIN_USAGE, "--interval", "add --watch", "it has no effect without --watch");
    if (is_watched(command, args) && command->view_word != NULL &&
        (args->word_count == 0 || strcmp(args->words[0], command->view_word) != 0))
        return tool_fail(ADMIN_USAGE, "--watch", NULL, "only `tidectl %s %s %s` can be watched",
            command->noun, command->verb, command->view_word);
    return ADMIN_DONE;
}

static int configure(struct admin *admin, const struct admin_args *args)
{
    const char *output = admin_args_text(args, "output", "table");

    if (strcmp(output, "json") == 0)
        tool_print_choose(is_watched(admin->command, args) ? TOOL_JSON_LINES : TOOL_JSON);
    else if (strcmp(output, "table") != 0 && strcmp(output, "wide") != 0) /* they are the same */
        return tool_fail(ADMIN_USAGE, "-o", "table, wide or json", "unknown format %s", output);
    admin->place.dir = admin_args_text(args, "dir", NULL);
    admin->place.meta = admin_args_text(args, "meta", NULL);
    admin->place.tls = admin_args_text(args, "tls", NULL);
    admin->place.context = admin_args_text(args, "context", NULL);
    admin->timeout_ms =
        u64_min(admin_args_number(args, "timeout", ADMIN_TIMEOUT_MS), ADMIN_TIMEOUT_MS_MAX);
    admin->is_dry_run = admin_args_has(args, "dry-run");
    ADMIN_TRY(check_place(admin));
    ADMIN_TRY(check_globals(admin));
    ADMIN_TRY(admin_command_check(admin, args));
    ADMIN_TRY(check_watch(admin->command, args));
    admin_place_from_environment(admin);
    return ADMIN_DONE;
}

int tool_commands_start_loop(struct admin *admin, enum log_level log_level)
{
    const struct env_uv_options options = { .log_level = log_level };

    tls_process_init();
    if (admin->env == NULL && env_uv_create(&options, &admin->env) != STATUS_OK)
        return tool_fail(
            ADMIN_FAILED, "start", "raise ulimit -n", "the event loop could not be created");
    admin->mem = admin->env->mem;
    tool_attach(admin); /* again, because --watch gives each refresh another stderr */
    return ADMIN_DONE;
}

int tool_commands_perform(
    struct admin *admin, const struct tool_command *command, const struct admin_args *args)
{
    struct json_value *result;

    if (command->run != NULL) {
        if (admin->command->kind != NULL)
            ADMIN_TRY(admin_kind_begin(admin, args, admin->command->kind));
        return command->run(admin, args);
    }
    int code = admin_command_run(admin, command->declared, args, &result);
    if (result == NULL || command->print != NULL)
        return tool_print_result(admin, args, code, result, command->print);
    (void)tool_print(admin, command->columns, result, NULL);
    return code;
}

static int execute(
    struct admin *admin, const struct tool_command *command, const struct admin_args *args)
{
    ADMIN_TRY(
        tool_commands_start_loop(admin, admin_args_has(args, "verbose") ? LOG_DEBUG : LOG_ERROR));
    if (is_watched(admin->command, args)) /* --timeout ends the watch, and not each refresh */
        admin->timeout_ms = ADMIN_TIMEOUT_MS;
    else if (admin_args_has(args, "timeout") && !admin->command->is_unlimited)
        admin_limit_start(admin);
    int code = tool_commands_perform(admin, command, args);
    tool_report(admin); /* a refresh of --watch exits from here */
    return code;
}

static int refuse_flags(const char *name, const struct tool_line *line)
{
    char hint[ADMIN_COMMAND_NAME_BYTES + 32] = "-h lists the flags";
    const char *nearest =
        line->unknown != NULL ? tool_args_suggest(&line->args, line->unknown) : NULL;

    if (line->unknown != NULL && strcmp(line->unknown, "--watch") == 0)
        return tool_fail(ADMIN_USAGE, name,
            "only commands that show a state, such as `tidectl status`, can be watched", "%s",
            line->error);
    if (nearest != NULL)
        (void)text_format(hint, sizeof(hint), "did you mean --%s?", nearest);
    return tool_fail(ADMIN_USAGE, name, hint, "%s", line->error);
}

int tool_commands_run(struct admin *admin, const struct tool_command *entry, int argc, char **argv)
{
    const struct admin_command *command = entry->declared;
    struct tool_line line;
    const struct admin_args *args = &line.args;
    char name[ADMIN_COMMAND_NAME_BYTES];

    admin->command = command;
    admin_command_name(command, name);
    enum status status =
        tool_args_parse(&line, command->flags, tool_commands_shared_flags(command), argc, argv);
    if (admin_args_has(args, "no-color"))
        cli_terminal_color_choose(false);
    if (status != STATUS_OK)
        return refuse_flags(name, &line);
    if (line.wants_help) {
        cli_help_command(command);
        return ADMIN_DONE;
    }
    if (args->word_count < command->word_count_min || args->word_count > command->word_count_max)
        return tool_fail(ADMIN_USAGE, name, command->example,
            "wrong number of arguments; usage: tidectl %s %s", name, command->synopsis);
    ADMIN_TRY(configure(admin, args));
    return is_watched(command, args) ? cli_watch_run(admin, entry, args, execute)
                                     : execute(admin, entry, args);
}
