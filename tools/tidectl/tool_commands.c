/* Lists the nouns, and takes a command from its words to its `run`; see tool_commands.h. */
#include "tools/tidectl/tool_commands.h"

#include <unistd.h>

#include "base/text.h"
#include "net/tls_context.h"
#include "tools/tidectl/cli/cli_help.h"
#include "tools/tidectl/cli/cli_terminal.h"
#include "tools/tidectl/cli/cli_watch.h"
#include "tools/tidectl/cmd/cmd.h"
#include "tools/tidectl/tool_kind.h"
#include "tools/tidectl/tool_limit.h"
#include "tools/tidectl/tool_rules.h"

#define TOOL_TIMEOUT_MS     10000u
#define TOOL_TIMEOUT_MS_MAX (3650ull * 24 * 3600 * 1000) /* in nanoseconds it still fits 64 bits */

/* clang-format off */
#define GLOBAL_FLAGS \
    { "dir", 0, TOOL_FLAG_TEXT, "DIR", \
        "directory of a local cluster (default: TIDEMQ_DIR, or ./.tidemq)" }, \
    { "context", 0, TOOL_FLAG_TEXT, "NAME", \
        "name of a cluster in config.toml (default: TIDEMQ_CONTEXT)" }, \
    { "meta", 0, TOOL_FLAG_TEXT, "HOST:PORT", \
        "metadata nodes, separated by commas (default: TIDEMQ_META)" }, \
    { "tls", 0, TOOL_FLAG_TEXT, "DIR", \
        "directory with an operator's node.pem, node.key and ca.pem (default: TIDEMQ_TLS)" }, \
    { "output", 'o', TOOL_FLAG_TEXT, "FORMAT", "table, wide or json" }, \
    { "timeout", 0, TOOL_FLAG_DURATION, "TIME", \
        "time limit of the whole command (default: 10s for each wait; dev up: 30s)" }, \
    { "yes", 0, TOOL_FLAG_BOOL, "", "do not ask for confirmation" }, \
    { "dry-run", 0, TOOL_FLAG_BOOL, "", "show what would change, and change nothing" }, \
    { "no-color", 0, TOOL_FLAG_BOOL, "", \
        "print no colours (default: colours on a terminal, unless NO_COLOR is set)" }, \
    { "verbose", 'v', TOOL_FLAG_BOOL, "", "print log lines on standard error" }
/* clang-format on */

const struct tool_flag tool_global_flags[] = { GLOBAL_FLAGS, { 0 } };

static const struct tool_flag view_flags[] = {
    { "watch", 'w', TOOL_FLAG_BOOL, "", "refresh the output until Ctrl-C or --timeout" },
    { "interval", 0, TOOL_FLAG_DURATION, "TIME", "pause between two refreshes (default: 2s)" },
    GLOBAL_FLAGS,
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};

static const struct tool_command *const nouns[] = { tool_cmd_dev, tool_cmd_cluster, tool_cmd_token,
    tool_cmd_login, tool_cmd_operator, tool_cmd_upgrade, tool_cmd_audit, tool_cmd_instance,
    tool_cmd_shard, tool_cmd_meta, tool_cmd_compute, tool_cmd_storage, tool_cmd_topic,
    tool_cmd_group, tool_cmd_user, tool_cmd_acl, tool_cmd_apply, tool_cmd_export, tool_cmd_message,
    tool_cmd_mirror, tool_cmd_bill, tool_cmd_whatif, tool_cmd_context, tool_cmd_completion };

const struct tool_command *tool_commands_at(unsigned index)
{
    return index < ARRAY_COUNT(nouns) ? nouns[index] : NULL;
}

const struct tool_command *tool_commands_of(const char *noun)
{
    for (unsigned i = 0; i < ARRAY_COUNT(nouns); i++) {
        if (strcmp(nouns[i]->noun, noun) == 0)
            return nouns[i];
    }
    return NULL;
}

static const struct tool_command *find_in(
    const struct tool_command *command, const char *noun, const char *verb)
{
    for (; command != NULL && command->noun != NULL; command++) {
        if (strcmp(command->noun, noun) == 0 && strcmp(command->verb, verb) == 0)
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

const struct tool_flag *tool_commands_shared_flags(const struct tool_command *command)
{
    return tool_rules_is_view(command) ? view_flags : tool_global_flags;
}

void tool_commands_name(const struct tool_command *command, char *out)
{
    (void)text_format(out, TOOL_COMMAND_NAME_BYTES, "%s%s%s", command->noun,
        command->verb[0] != 0 ? " " : "", command->verb);
}

/* ---- running a command ----------------------------------------------------------------------- */

/* One place, and one that the command looks at: `dev` works on a directory of this machine, and
 * would not notice that it was asked for another cluster. */
static int check_place(const struct tool *tool)
{
    bool is_dev =
        strcmp(tool->command->noun, "dev") == 0 && strcmp(tool->command->verb, "console-api") != 0;
    const struct tool_flag *own = tool->command->flags;
    bool has_own_meta = false;

    for (; own != NULL && own->kind != TOOL_FLAG_END; own++)
        has_own_meta = has_own_meta || strcmp(own->name, "meta") == 0;
    if (tool->dir != NULL && tool->context != NULL)
        return tool_fail(
            TOOL_USAGE, "--context", "remove one of them", "it cannot be combined with --dir");
    if (is_dev && (tool->context != NULL || (tool->meta != NULL && !has_own_meta)))
        return tool_fail(TOOL_USAGE, tool->context != NULL ? "--context" : "--meta",
            "select the cluster with --dir DIR",
            "`tidectl dev` works only on a directory of this machine");
    return TOOL_DONE;
}

static int configure(struct tool *tool, const struct tool_args *args)
{
    const char *output = tool_args_text(args, "output", "table");

    if (strcmp(output, "json") == 0)
        tool->output = TOOL_JSON;
    else if (strcmp(output, "table") != 0 && strcmp(output, "wide") != 0) /* they are the same */
        return tool_fail(TOOL_USAGE, "-o", "table, wide or json", "unknown format %s", output);
    tool->dir = tool_args_text(args, "dir", NULL);
    tool->meta = tool_args_text(args, "meta", NULL);
    tool->tls = tool_args_text(args, "tls", NULL);
    tool->context = tool_args_text(args, "context", NULL);
    tool->timeout_ms =
        u64_min(tool_args_number(args, "timeout", TOOL_TIMEOUT_MS), TOOL_TIMEOUT_MS_MAX);
    tool->is_dry_run = tool_args_has(args, "dry-run");
    tool->is_watched = tool_rules_is_view(tool->command) && tool_args_has(args, "watch");
    ssize_t length = readlink("/proc/self/exe", tool->program_dir, sizeof(tool->program_dir) - 1);
    if (length > 0) {
        tool->program_dir[length] = 0;
        *strrchr(tool->program_dir, '/') = 0;
    }
    int code = check_place(tool);
    if (code == TOOL_DONE)
        code = tool_rules_check(tool->command, args);
    if (code == TOOL_DONE)
        code = tool_rules_check_watch(tool->command, args);
    if (code == TOOL_DONE)
        tool_place_from_environment(tool);
    return code;
}

int tool_commands_start_loop(struct tool *tool, enum log_level log_level)
{
    const struct env_uv_options options = { .log_level = log_level };

    tls_process_init();
    if (tool->env == NULL && env_uv_create(&options, &tool->env) != STATUS_OK)
        return tool_fail(
            TOOL_FAILED, "start", "raise ulimit -n", "the event loop could not be created");
    tool->mem = tool->env->mem;
    return TOOL_DONE;
}

static int execute(struct tool *tool, const struct tool_args *args)
{
    int code =
        tool_commands_start_loop(tool, tool_args_has(args, "verbose") ? LOG_DEBUG : LOG_ERROR);

    if (code != TOOL_DONE)
        return code;
    if (tool->is_watched) /* --timeout ends the watch, and not each refresh */
        tool->timeout_ms = TOOL_TIMEOUT_MS;
    else if (tool_args_has(args, "timeout") && tool_rules_is_limited(tool->command))
        tool_limit_start(tool);
    if (tool->command->kind != NULL)
        code = tool_kind_begin(tool, args, tool->command->kind);
    return code == TOOL_DONE ? tool->command->run(tool, args) : code;
}

static int refuse_flags(const char *name, const struct tool_args *args, const char *error)
{
    char hint[TOOL_COMMAND_NAME_BYTES + 32] = "-h lists the flags";
    const char *nearest = args->unknown != NULL ? tool_args_suggest(args, args->unknown) : NULL;

    if (args->unknown != NULL && strcmp(args->unknown, "--watch") == 0)
        return tool_fail(TOOL_USAGE, name,
            "only commands that show a state, such as `tidectl status`, can be watched", "%s",
            error);
    if (nearest != NULL)
        (void)text_format(hint, sizeof(hint), "did you mean --%s?", nearest);
    return tool_fail(TOOL_USAGE, name, hint, "%s", error);
}

int tool_commands_run(struct tool *tool, const struct tool_command *command, int argc, char **argv)
{
    struct tool_args args;
    char error[TOOL_ERROR_BYTES] = "";
    char name[TOOL_COMMAND_NAME_BYTES];

    tool->command = command;
    tool_commands_name(command, name);
    enum status status = tool_args_parse(
        &args, command->flags, tool_commands_shared_flags(command), argc, argv, error);
    if (tool_args_has(&args, "no-color"))
        cli_terminal_color_choose(false);
    if (status != STATUS_OK)
        return refuse_flags(name, &args, error);
    if (args.wants_help) {
        cli_help_command(command);
        return TOOL_DONE;
    }
    if (args.word_count < command->word_count_min || args.word_count > command->word_count_max)
        return tool_fail(TOOL_USAGE, name, command->example,
            "wrong number of arguments; usage: tidectl %s %s", name, command->synopsis);
    int code = configure(tool, &args);
    if (code != TOOL_DONE)
        return code;
    return tool->is_watched ? cli_watch_run(tool, &args, execute) : execute(tool, &args);
}
