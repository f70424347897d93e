/* tidectl: the operator's tool. NOUN VERB, tables for people, JSON for machines; a table of
 * commands per noun, one parser, one way to fail. */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/text.h"
#include "net/tls_context.h"
#include "tools/tidectl/tool.h"
#include "tools/tidectl/tool_help.h"

#define TOOL_TIMEOUT_MS 10000u

static const struct tool_flag global_flags[] = {
    { "dir", 0, TOOL_FLAG_TEXT, "DIR",
        "directory of a cluster on this machine (default ./.tidemq, TIDEMQ_DIR)" },
    { "context", 0, TOOL_FLAG_TEXT, "NAME", "cluster by its name in config.toml (TIDEMQ_CONTEXT)" },
    { "meta", 0, TOOL_FLAG_TEXT, "HOST:PORT",
        "metadata service, several with commas (TIDEMQ_META)" },
    { "tls", 0, TOOL_FLAG_TEXT, "DIR", "an operator's node.pem, node.key, ca.pem (TIDEMQ_TLS)" },
    { "output", 'o', TOOL_FLAG_TEXT, "FORMAT", "table, wide or json" },
    { "timeout", 0, TOOL_FLAG_DURATION, "TIME", "longest time to wait (default 10s; dev up: 30s)" },
    { "yes", 0, TOOL_FLAG_BOOL, "", "ask nothing" },
    { "dry-run", 0, TOOL_FLAG_BOOL, "", "say what would be changed, change nothing" },
    { "no-color", 0, TOOL_FLAG_BOOL, "", "plain text (it always is)" },
    { "verbose", 'v', TOOL_FLAG_BOOL, "", "log lines on stderr" },
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};

static const struct tool_command *const nouns[] = { tool_cmd_dev, tool_cmd_cluster,
    tool_cmd_instance, tool_cmd_shard, tool_cmd_compute, tool_cmd_storage, tool_cmd_topic,
    tool_cmd_group, tool_cmd_user, tool_cmd_message, tool_cmd_bill, tool_cmd_whatif };

static const struct tool_command *find(const char *noun, const char *verb)
{
    for (unsigned i = 0; i < ARRAY_COUNT(nouns); i++) {
        for (const struct tool_command *command = nouns[i]; command->noun != NULL; command++) {
            if (strcmp(command->noun, noun) == 0 && verb != NULL &&
                strcmp(command->verb, verb) == 0)
                return command;
        }
    }
    return NULL;
}

static bool has_noun(const char *noun)
{
    for (unsigned i = 0; i < ARRAY_COUNT(nouns); i++) {
        if (strcmp(nouns[i]->noun, noun) == 0)
            return true;
    }
    return false;
}

static bool is_help(const char *word)
{
    return word != NULL && (strcmp(word, "-h") == 0 || strcmp(word, "--help") == 0);
}

/* No noun: help, the version, or a flag that is of some command and stands before it. */
static int without_noun(const char *stopped)
{
    if (stopped == NULL || is_help(stopped))
        return tool_help_all(nouns, ARRAY_COUNT(nouns), NULL);
    if (strcmp(stopped, "--version") != 0)
        return tool_fail(TOOL_USAGE, stopped, "flags of a command go behind it: tidectl NOUN VERB",
            "it is not known here");
    tool_help_version();
    return TOOL_DONE;
}

/* Which command the words name; its noun and verb are taken out of them, flags of every command may
 * stand anywhere between. NULL: none, exit code in *code. */
static const struct tool_command *choose(int *argc, char **argv, int *code)
{
    const char *stopped;
    const char *noun = tool_args_take_word(global_flags, argc, argv, &stopped);

    *code = TOOL_DONE;
    if (noun == NULL) {
        *code = without_noun(stopped);
        return NULL;
    }
    if (strcmp(noun, "status") == 0) /* the one everybody types first */
        return find("cluster", "status");
    const char *verb = tool_args_take_word(global_flags, argc, argv, &stopped);
    if (strcmp(noun, "help") == 0) {
        *code = tool_help_all(nouns, ARRAY_COUNT(nouns), verb);
        return NULL;
    }
    if (strcmp(noun, "version") == 0) {
        tool_help_version();
        return NULL;
    }
    if (!has_noun(noun)) {
        *code = tool_fail(TOOL_USAGE, noun, "tidectl help lists the commands", "no such command");
        return NULL;
    }
    if (verb == NULL) {
        (void)tool_help_noun(nouns, ARRAY_COUNT(nouns), noun);
        *code = is_help(stopped) ? TOOL_DONE : TOOL_USAGE;
        return NULL;
    }
    const struct tool_command *command = find(noun, verb);
    if (command == NULL) {
        char hint[64];

        (void)text_format(hint, sizeof(hint), "tidectl %.20s -h lists what it can do", noun);
        *code = tool_fail(TOOL_USAGE, noun, hint, "it has no verb %s", verb);
    }
    return command;
}

/* One place, and one that the command looks at: `dev` works on a directory of this machine, and
 * would not notice that it was asked for another cluster. */
static int check_place(const struct tool *tool)
{
    bool is_dev = strcmp(tool->command->noun, "dev") == 0;
    const struct tool_flag *own = tool->command->flags;
    bool has_own_meta = false;

    for (; own != NULL && own->kind != TOOL_FLAG_END; own++)
        has_own_meta = has_own_meta || strcmp(own->name, "meta") == 0;
    if (tool->dir != NULL && tool->context != NULL)
        return tool_fail(
            TOOL_USAGE, "--context", "leave out one of them", "--dir names a cluster too");
    if (is_dev && (tool->context != NULL || (tool->meta != NULL && !has_own_meta)))
        return tool_fail(TOOL_USAGE, tool->context != NULL ? "--context" : "--meta",
            "--dir DIR names the cluster", "`tidectl dev` works on a directory of this machine");
    return TOOL_DONE;
}

static int configure(struct tool *tool, const struct tool_args *args)
{
    const char *output = tool_args_text(args, "output", "table");

    if (strcmp(output, "json") == 0)
        tool->output = TOOL_JSON;
    else if (strcmp(output, "wide") == 0)
        tool->output = TOOL_WIDE;
    else if (strcmp(output, "table") != 0)
        return tool_fail(TOOL_USAGE, "-o", "table, wide or json", "%s is no format", output);
    tool->dir = tool_args_text(args, "dir", NULL);
    tool->meta = tool_args_text(args, "meta", NULL);
    tool->tls = tool_args_text(args, "tls", NULL);
    tool->context = tool_args_text(args, "context", NULL);
    tool->timeout_ms = tool_args_number(args, "timeout", TOOL_TIMEOUT_MS);
    tool->is_verbose = tool_args_has(args, "verbose");
    tool->is_dry_run = tool_args_has(args, "dry-run");
    ssize_t length = readlink("/proc/self/exe", tool->program_dir, sizeof(tool->program_dir) - 1);
    if (length > 0) {
        tool->program_dir[length] = 0;
        *strrchr(tool->program_dir, '/') = 0;
    }
    int code = check_place(tool);
    if (code == TOOL_DONE)
        tool_place_from_environment(tool);
    return code;
}

int main(int argc, char **argv)
{
    static struct tool tool;
    static struct tool_args args;
    char error[TOOL_ERROR_BYTES] = "";
    char name[64];
    int code;

    argc--; /* the program's name */
    argv++;
    tool.command = choose(&argc, argv, &code);
    if (tool.command == NULL)
        return code;
    (void)text_format(name, sizeof(name), "%s %s", tool.command->noun, tool.command->verb);
    if (tool_args_parse(&args, tool.command->flags, global_flags, argc, argv, error) != STATUS_OK)
        return tool_fail(TOOL_USAGE, name, "-h shows what it takes", "%s", error);
    if (args.wants_help) {
        tool_help_command(tool.command, global_flags);
        return TOOL_DONE;
    }
    if (args.word_count < tool.command->word_count_min ||
        args.word_count > tool.command->word_count_max)
        return tool_fail(TOOL_USAGE, name, tool.command->example, "it takes: tidectl %s %s", name,
            tool.command->synopsis);
    code = configure(&tool, &args);
    if (code != TOOL_DONE)
        return code;
    const struct env_uv_options env_options = { .log_level =
                                                    tool.is_verbose ? LOG_DEBUG : LOG_ERROR };
    tls_process_init();
    if (env_uv_create(&env_options, &tool.env) != STATUS_OK)
        return tool_fail(TOOL_FAILED, name, "raise ulimit -n", "no event loop can be made here");
    tool.mem = tool.env->mem;
    code = tool.command->run(&tool, &args);
    (void)fflush(stdout);
    _exit(code); /* connections close with the process; what was to be kept is synced */
}
