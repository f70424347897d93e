/* tidectl: the operator's tool. NOUN VERB, tables for people, JSON for machines; a table of
 * commands per noun, one parser, one way to fail. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/text.h"
#include "net/tls_context.h"
#include "tools/tidectl/cmd/cmd.h"
#include "tools/tidectl/tool_kind.h"
#include "tools/tidectl/tool_limit.h"
#include "tools/tidectl/tool_rules.h"

#define TOOL_TIMEOUT_MS 10000u
#define TOOL_TIMEOUT_MS_MAX (3650ull * 24 * 3600 * 1000) /* in nanoseconds it still fits 64 bits */

static const struct tool_flag global_flags[] = {
    { "dir", 0, TOOL_FLAG_TEXT, "DIR",
        "directory of a local cluster (default: TIDEMQ_DIR, or ./.tidemq)" },
    { "context", 0, TOOL_FLAG_TEXT, "NAME",
        "name of a cluster in config.toml (default: TIDEMQ_CONTEXT)" },
    { "meta", 0, TOOL_FLAG_TEXT, "HOST:PORT",
        "metadata nodes, separated by commas (default: TIDEMQ_META)" },
    { "tls", 0, TOOL_FLAG_TEXT, "DIR",
        "directory with an operator's node.pem, node.key and ca.pem (default: TIDEMQ_TLS)" },
    { "output", 'o', TOOL_FLAG_TEXT, "FORMAT", "table, wide or json" },
    { "timeout", 0, TOOL_FLAG_DURATION, "TIME",
        "time limit of the whole command (default: 10s for each wait; dev up: 30s)" },
    { "yes", 0, TOOL_FLAG_BOOL, "", "do not ask for confirmation" },
    { "dry-run", 0, TOOL_FLAG_BOOL, "", "show what would change, and change nothing" },
    { "no-color", 0, TOOL_FLAG_BOOL, "", "has no effect, because the output never has colours" },
    { "verbose", 'v', TOOL_FLAG_BOOL, "", "print log lines on standard error" },
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};

static const struct tool_command *const nouns[] = { tool_cmd_dev, tool_cmd_cluster, tool_cmd_token,
    tool_cmd_login, tool_cmd_operator, tool_cmd_upgrade, tool_cmd_audit, tool_cmd_instance,
    tool_cmd_shard, tool_cmd_meta, tool_cmd_compute, tool_cmd_storage, tool_cmd_topic,
    tool_cmd_group, tool_cmd_user, tool_cmd_acl, tool_cmd_message, tool_cmd_bill, tool_cmd_whatif };

/* Its commands, or NULL. */
static const struct tool_command *noun_find(const char *noun)
{
    for (unsigned i = 0; i < ARRAY_COUNT(nouns); i++) {
        if (strcmp(nouns[i]->noun, noun) == 0)
            return nouns[i];
    }
    return NULL;
}

/* ---- help, made from the tables -------------------------------------------------------------- */

#define HELP_NAME_COLUMNS 20 /* of a noun with its verb */

static const char *const mqadmin[][2] = {
    { "updateTopic -t T -r 8 -w 8", "tidectl topic create T --queues 8" },
    { "updateTopic -a +message.type=FIFO", "tidectl topic create T --type fifo" },
    { "topicList", "tidectl topic list" },
    { "topicRoute, topicStatus -t T", "tidectl topic show T" },
    { "updateTopicPerm -t T -p 4", "tidectl topic update T --permission read" },
    { "deleteTopic -t T", "tidectl topic delete T" },
    { "updateSubGroup -g G", "tidectl group create G" },
    { "deleteSubGroup -g G", "tidectl group delete G" },
    { "consumerProgress, consumerConnection", "tidectl group show" },
    { "resetOffsetByTime", "tidectl group reset" },
    { "clusterList", "tidectl cluster status" },
    { "createUser -u U", "tidectl user create U" },
    { "listUser", "tidectl user list" },
    { "updateUser -u U -p P", "tidectl user rotate U" },
    { "deleteUser -u U", "tidectl user delete U" },
    { "createAcl -s User:U -r Topic:T -a Pub", "tidectl acl grant U --topic T --actions pub" },
    { "deleteAcl -s User:U -r Topic:T", "tidectl acl revoke U --topic T" },
    { "listAcl", "tidectl acl list" },
    { "sendMessage -t T -p BODY", "tidectl message send T BODY" },
    { "printMsg -t T", "tidectl message tail T --from earliest" },
    { "queryMsgByUniqueKey -i ID", "tidectl message show ID" },
    { "queryMsgByKey -t T -k K", "tidectl message query T --key K" },
    { "queryMsgTraceById -i ID", "tidectl message story ID" },
    { "consumeMessage -t T -g G", "tidectl message receive T --group G --ack" },
    { "clusterRT", "tidectl message send T --count 1000 --size 1KiB" },
};

static void noun_print(const struct tool_command *commands)
{
    for (; commands->noun != NULL; commands++)
        printf("  %s %-*s  %s\n", commands->noun,
            HELP_NAME_COLUMNS - 1 - (int)strlen(commands->noun), commands->verb, commands->about);
}

static int help_noun(const char *noun)
{
    if (noun_find(noun) == NULL)
        return tool_fail(TOOL_USAGE, noun, "`tidectl help` lists the commands", "no such command");
    printf("usage: tidectl %s VERB [args] [flags]\nAdd -h after a verb to see its flags and an "
           "example.\n\n",
        noun);
    noun_print(noun_find(noun));
    return TOOL_DONE;
}

static int help_all(const char *topic)
{
    if (topic != NULL && strcmp(topic, "mqadmin") == 0) {
        printf("Commands of RocketMQ's mqadmin, and their equivalents:\n\n");
        for (unsigned i = 0; i < ARRAY_COUNT(mqadmin); i++)
            printf("  %-36s %s\n", mqadmin[i][0], mqadmin[i][1]);
        return TOOL_DONE;
    }
    if (topic != NULL)
        return help_noun(topic);
    printf("tidectl is the command-line tool of TideMQ, an elastic message queue for the official\n"
           "RocketMQ 5 clients.\n\n"
           "usage: tidectl NOUN VERB [args] [flags]\n\n"
           "To begin, start a cluster on this machine, send a message and receive it:\n\n"
           "    tidectl dev up --detach\n"
           "    tidectl message send demo hello\n"
           "    tidectl message receive demo --group demo-group --ack\n"
           "    tidectl dev down\n\n"
           "commands:\n");
    for (unsigned i = 0; i < ARRAY_COUNT(nouns); i++) {
        noun_print(nouns[i]);
        printf("\n");
    }
    printf("  status                Show the cluster's status (same as `cluster status`)\n"
           "  help mqadmin          List the equivalents of RocketMQ's mqadmin commands\n"
           "  version               Print the versions of tidectl and its libraries\n\n"
           "Add -h to a command to see its flags and an example: tidectl topic create -h\n");
    return TOOL_DONE;
}

static void flags_print(const struct tool_flag *flags)
{
    for (; flags != NULL && flags->kind != TOOL_FLAG_END; flags++) {
        char head[48];

        (void)snprintf(head, sizeof(head), "%s--%s %s",
            flags->letter != 0 ? (const char[]){ '-', flags->letter, ' ', 0 } : "", flags->name,
            flags->value);
        printf("  %-28s %s\n", head, flags->help);
    }
}

static void help_command(const struct tool_command *command)
{
    printf("usage: tidectl %s%s%s %s\n\n%s.\n\nexample: %s\n", command->noun,
        command->verb[0] != 0 ? " " : "", command->verb, command->synopsis, command->about,
        command->example);
    if (command->flags != NULL) {
        printf("\nflags:\n");
        flags_print(command->flags);
    }
    printf("\nglobal flags:\n");
    flags_print(global_flags);
    printf("\nexit codes: 0 done, 1 failed, 2 usage, 3 unreachable, 4 not found, 5 conflict, 6 not "
           "allowed,\n            7 refused by a limit, 8 outcome unknown, 9 check failed\n");
}

static void help_version(void)
{
    printf("tidectl %s\ncommit  %s\n%s", TIDE_VERSION, TIDE_COMMIT, TIDE_LIBRARIES);
}

/* ---- which command --------------------------------------------------------------------------- */

static const struct tool_command *find(const struct tool_command *command, const char *verb)
{
    while (command->noun != NULL && strcmp(command->verb, verb) != 0)
        command++;
    return command->noun != NULL ? command : NULL;
}

static bool is_help(const char *word)
{
    return word != NULL && (strcmp(word, "-h") == 0 || strcmp(word, "--help") == 0);
}

/* No noun: help, the version, or a flag that is of some command and stands before it. */
static int without_noun(const char *stopped)
{
    if (stopped == NULL || is_help(stopped))
        return help_all(NULL);
    if (strcmp(stopped, "--version") != 0)
        return tool_fail(TOOL_USAGE, stopped,
            "put a command's flags after it: tidectl NOUN VERB [flags]", "unknown global flag");
    help_version();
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
        return find(tool_cmd_cluster, "status");
    if (strcmp(noun, "login") == 0) /* it has no verb */
        return tool_cmd_login;
    const char *verb = tool_args_take_word(global_flags, argc, argv, &stopped);
    if (strcmp(noun, "help") == 0) {
        *code = help_all(verb);
        return NULL;
    }
    if (strcmp(noun, "version") == 0) {
        help_version();
        return NULL;
    }
    if (verb == NULL || noun_find(noun) == NULL) {
        *code = help_noun(noun) == TOOL_DONE && is_help(stopped) ? TOOL_DONE : TOOL_USAGE;
        return NULL;
    }
    const struct tool_command *command = find(noun_find(noun), verb);
    if (command == NULL && noun_find(noun) == tool_cmd_dev)
        command = find(tool_cmd_hidden, verb);
    if (command == NULL) {
        char hint[64];

        (void)text_format(hint, sizeof(hint), "`tidectl %.20s -h` lists the verbs", noun);
        *code = tool_fail(TOOL_USAGE, noun, hint, "unknown verb %s", verb);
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
    ssize_t length = readlink("/proc/self/exe", tool->program_dir, sizeof(tool->program_dir) - 1);
    if (length > 0) {
        tool->program_dir[length] = 0;
        *strrchr(tool->program_dir, '/') = 0;
    }
    int code = check_place(tool);
    if (code == TOOL_DONE)
        code = tool_rules_check(tool->command, args);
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
    (void)text_format(name, sizeof(name), "%s%s%s", tool.command->noun,
        tool.command->verb[0] != 0 ? " " : "", tool.command->verb);
    if (tool_args_parse(&args, tool.command->flags, global_flags, argc, argv, error) != STATUS_OK)
        return tool_fail(TOOL_USAGE, name, "-h lists the flags", "%s", error);
    if (args.wants_help) {
        help_command(tool.command);
        return TOOL_DONE;
    }
    if (args.word_count < tool.command->word_count_min ||
        args.word_count > tool.command->word_count_max)
        return tool_fail(TOOL_USAGE, name, tool.command->example,
            "wrong number of arguments; usage: tidectl %s %s", name, tool.command->synopsis);
    code = configure(&tool, &args);
    if (code != TOOL_DONE)
        return code;
    const struct env_uv_options env_options = {
        .log_level = tool_args_has(&args, "verbose") ? LOG_DEBUG : LOG_ERROR
    };
    tls_process_init();
    if (env_uv_create(&env_options, &tool.env) != STATUS_OK)
        return tool_fail(
            TOOL_FAILED, name, "raise ulimit -n", "the event loop could not be created");
    tool.mem = tool.env->mem;
    if (tool_args_has(&args, "timeout") && tool_rules_is_limited(tool.command))
        tool_limit_start(&tool);
    if (tool.command->kind != NULL)
        code = tool_kind_begin(&tool, &args, tool.command->kind);
    if (code == TOOL_DONE)
        code = tool.command->run(&tool, &args);
    (void)fflush(stdout);
    _exit(code); /* connections close with the process; what was to be kept is synced */
}
