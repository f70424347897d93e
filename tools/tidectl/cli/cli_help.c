/* Formats the table of commands as help; see cli_help.h. */
#include "tools/tidectl/cli/cli_help.h"

#include <stdio.h>

#include "tools/tidectl/tool_commands.h"

#define HELP_NAME_COLUMNS 20 /* of a noun with its verb */

static const char *const mqadmin[][2] = {
    { "updateTopic -t T -r 8 -w 8", "tidectl topic create T --queues 8" },
    { "updateTopic -a +message.type=FIFO", "tidectl topic create T --type fifo" },
    { "topicList", "tidectl topic list" },
    { "topicRoute, topicStatus -t T", "tidectl topic show T" },
    { "updateTopicPerm -t T -p 4", "tidectl topic update T --permission read" },
    { "deleteTopic -t T", "tidectl topic delete T" },
    { "updateSubGroup -g G", "tidectl group create G" },
    { "updateSubGroup -g G -s false", "tidectl group pause G" },
    { "updateBrokerConfig", "tidectl instance update" },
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
    for (; commands->declared != NULL; commands++)
        printf("  %s %-*s  %s\n", commands->declared->noun,
            HELP_NAME_COLUMNS - 1 - (int)strlen(commands->declared->noun), commands->declared->verb,
            commands->declared->about);
}

void cli_help_noun(const struct tool_command *commands)
{
    printf("usage: tidectl %s VERB [args] [flags]\nAdd -h after a verb to see its flags and an "
           "example.\n\n",
        commands->declared->noun);
    noun_print(commands);
}

void cli_help_mqadmin(void)
{
    printf("Commands of RocketMQ's mqadmin, and their equivalents:\n\n");
    for (unsigned i = 0; i < ARRAY_COUNT(mqadmin); i++)
        printf("  %-36s %s\n", mqadmin[i][0], mqadmin[i][1]);
}

void cli_help_all(void)
{
    printf("tidectl is the command-line tool of TideMQ, an elastic message queue for the official\n"
           "RocketMQ 5 clients.\n\n"
           "usage: tidectl NOUN VERB [args] [flags]\n\n"
           "To begin, start a cluster on this machine, send a message and receive it:\n\n"
           "    tidectl dev up --detach\n"
           "    tidectl message send demo hello\n"
           "    tidectl message receive demo --group demo-group --ack\n"
           "    tidectl dev down\n\n"
           "commands:\n");
    for (unsigned i = 0; tool_commands_at(i) != NULL; i++) {
        noun_print(tool_commands_at(i));
        printf("\n");
    }
    printf("  status                Show the cluster's status (same as `cluster status`)\n"
           "  help mqadmin          List the equivalents of RocketMQ's mqadmin commands\n"
           "  version               Print the versions of tidectl and its libraries\n\n"
           "Add -h to a command to see its flags and an example: tidectl topic create -h\n");
}

static void flags_print(const struct admin_flag *flags)
{
    for (; flags != NULL && flags->kind != ADMIN_FLAG_END; flags++) {
        char head[48];

        (void)snprintf(head, sizeof(head), "%s--%s %s",
            flags->letter != 0 ? (const char[]){ '-', flags->letter, ' ', 0 } : "", flags->name,
            flags->value);
        printf("  %-28s %s\n", head, flags->help);
    }
}

void cli_help_command(const struct admin_command *command)
{
    printf("usage: tidectl %s%s%s %s\n\n%s.\n\nexample: %s\n", command->noun,
        command->verb[0] != 0 ? " " : "", command->verb, command->synopsis, command->about,
        command->example);
    if (command->flags != NULL) {
        printf("\nflags:\n");
        flags_print(command->flags);
    }
    printf("\nglobal flags:\n");
    flags_print(tool_commands_shared_flags(command));
    printf("\nexit codes: 0 done, 1 failed, 2 usage, 3 unreachable, 4 not found, 5 conflict, 6 not "
           "allowed,\n            7 refused by a limit, 8 outcome unknown, 9 check failed\n");
}
