/* tidectl, the operator's tool. This file finds the command that NOUN VERB names, and
 * tool_commands.c runs it. */
#include <stdio.h>
#include <unistd.h>

#include "base/text.h"
#include "tools/admin/admin_suggest.h"
#include "tools/tidectl/cli/cli_complete.h"
#include "tools/tidectl/cli/cli_help.h"
#include "tools/tidectl/cli/cli_terminal.h"
#include "tools/tidectl/tool_args.h"
#include "tools/tidectl/tool_commands.h"

#define HINT_BYTES 160

static int version_print(void)
{
    printf("tidectl %s\ncommit  %s\n%s", TIDE_VERSION, TIDE_COMMIT, TIDE_LIBRARIES);
    return ADMIN_DONE;
}

static bool is_help(const char *word)
{
    return word != NULL && (strcmp(word, "-h") == 0 || strcmp(word, "--help") == 0);
}

static int refuse_noun(const char *noun)
{
    static const char *const others[] = { "status", "help", "version" };
    struct admin_suggest suggest = { .typed = noun };
    char hint[HINT_BYTES] = "`tidectl help` lists the commands";

    for (unsigned i = 0; tool_commands_at(i) != NULL; i++)
        admin_suggest_offer(&suggest, tool_commands_at(i)->declared->noun);
    for (unsigned i = 0; i < ARRAY_COUNT(others); i++)
        admin_suggest_offer(&suggest, others[i]);
    if (suggest.nearest != NULL)
        (void)text_format(hint, sizeof(hint), "did you mean `tidectl %s`?", suggest.nearest);
    return tool_fail(ADMIN_USAGE, noun, hint, "no such command");
}

static int refuse_verb(const struct tool_command *commands, const char *verb)
{
    /* Other tools use these verbs, and no edit distance leads from them to ours. */
    static const char *const synonyms[][2] = { { "ls", "list" }, { "get", "show" },
        { "describe", "show" }, { "info", "show" }, { "add", "create" }, { "edit", "update" },
        { "alter", "update" }, { "rm", "delete" }, { "remove", "delete" }, { "produce", "send" },
        { "publish", "send" }, { "pub", "send" }, { "consume", "receive" }, { "seek", "reset" },
        { "empty", "purge" }, { "clear", "purge" }, { "truncate", "purge" } };
    struct admin_suggest suggest = { .typed = verb };
    char hint[HINT_BYTES];

    for (unsigned i = 0; i < ARRAY_COUNT(synonyms); i++) {
        if (strcmp(verb, synonyms[i][0]) == 0 &&
            tool_commands_find(commands->declared->noun, synonyms[i][1]) != NULL)
            suggest.typed = synonyms[i][1];
    }
    for (const struct tool_command *command = commands; command->declared != NULL; command++)
        admin_suggest_offer(&suggest, command->declared->verb);
    if (suggest.nearest != NULL)
        (void)text_format(hint, sizeof(hint), "did you mean `tidectl %s %s`?",
            commands->declared->noun, suggest.nearest);
    else
        (void)text_format(
            hint, sizeof(hint), "`tidectl %s -h` lists the verbs", commands->declared->noun);
    return tool_fail(ADMIN_USAGE, commands->declared->noun, hint, "unknown verb %s", verb);
}

/* Handles `tidectl help [NOUN [VERB]]`. */
static int help(const char *noun, const char *verb)
{
    if (noun == NULL) {
        cli_help_all();
        return ADMIN_DONE;
    }
    if (strcmp(noun, "mqadmin") == 0) {
        cli_help_mqadmin();
        return ADMIN_DONE;
    }
    if (tool_commands_of(noun) == NULL)
        return refuse_noun(noun);
    const struct tool_command *command = tool_commands_find(noun, verb != NULL ? verb : "");
    if (command != NULL)
        cli_help_command(command->declared);
    else
        cli_help_noun(tool_commands_of(noun));
    return ADMIN_DONE;
}

/* Handles a line without a noun. `stopped` is its first flag that is not global, or NULL. */
static int without_noun(const char *stopped)
{
    if (stopped == NULL || is_help(stopped))
        return help(NULL, NULL);
    if (strcmp(stopped, "--version") == 0)
        return version_print();
    char hint[HINT_BYTES] = "put a command's flags after it: tidectl NOUN VERB [flags]";
    struct tool_line globals;
    const char *nearest = tool_args_parse(&globals, NULL, tool_global_flags, 0, NULL) == STATUS_OK
                              ? tool_args_suggest(&globals.args, stopped)
                              : NULL;
    if (nearest != NULL)
        (void)text_format(hint, sizeof(hint), "did you mean --%s?", nearest);
    return tool_fail(ADMIN_USAGE, stopped, hint, "unknown global flag");
}

/* Runs what the words name. Global flags may stand before and between the noun and the verb. */
static int dispatch(struct admin *admin, int argc, char **argv)
{
    const char *stopped;
    const char *noun = tool_args_take_word(tool_global_flags, &argc, argv, &stopped);

    if (noun == NULL)
        return without_noun(stopped);
    const struct tool_command *command = tool_commands_find_verbless(noun);
    if (command != NULL)
        return tool_commands_run(admin, command, argc, argv);
    const char *verb = tool_args_take_word(tool_global_flags, &argc, argv, &stopped);
    if (strcmp(noun, "help") == 0)
        return help(verb, tool_args_take_word(tool_global_flags, &argc, argv, &stopped));
    if (strcmp(noun, "version") == 0)
        return version_print();
    if (tool_commands_of(noun) == NULL)
        return refuse_noun(noun);
    if (verb == NULL) {
        cli_help_noun(tool_commands_of(noun));
        return is_help(stopped) ? ADMIN_DONE : ADMIN_USAGE;
    }
    command = tool_commands_find(noun, verb);
    if (command == NULL)
        return refuse_verb(tool_commands_of(noun), verb);
    return tool_commands_run(admin, command, argc, argv);
}

int main(int argc, char **argv)
{
    static struct admin admin;
    bool wants_color = true;

    /* Errors can come before the flags are parsed. */
    for (int i = 1; i < argc && strcmp(argv[i], "--") != 0; i++)
        wants_color = wants_color && strcmp(argv[i], "--no-color") != 0;
    cli_terminal_color_choose(wants_color);
    tool_attach(&admin);
    int code = argc > 1 && strcmp(argv[1], CLI_COMPLETE_WORD) == 0
                   ? cli_complete_run(&admin, argc - 2, argv + 2)
                   : dispatch(&admin, argc - 1, argv + 1);
    tool_report(&admin);
    (void)fflush(stdout);
    _exit(code); /* connections close with the process; what was to be kept is synced */
}
