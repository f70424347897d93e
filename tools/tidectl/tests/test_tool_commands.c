/* Goal: a flag that a command could not follow is refused, and the same command without it is not.
 * Method: the real tables of commands. */
#include <criterion/criterion.h>
#include <unistd.h>

#include "base/text.h"
#include "tools/admin/admin_limit.h"
#include "tools/tidectl/cmd/cmd.h"
#include "tools/tidectl/tool_commands.h"
#include "tools/tidectl/tool_print.h"

static int run_nothing(UNUSED struct admin *admin, UNUSED const struct admin_args *args)
{
    return ADMIN_DONE;
}

static int check(const struct admin_command *declared, const char *line)
{
    static struct admin admin;
    struct admin_command lenient = *declared;
    const struct tool_command command = { &lenient, .run = run_nothing };
    char text[128], *words[ADMIN_WORDS_MAX];
    int count = 0;

    lenient.kind = NULL;
    lenient.word_count_min = 0;
    admin = (struct admin){ .env = NULL };
    tool_print_choose(TOOL_TEXT);
    cr_assert(text_copy(text, sizeof(text), bytes_from_text(line)));
    for (char *rest = text; rest != NULL && *rest != 0;)
        words[count++] = strsep(&rest, " ");
    int code = tool_commands_run(&admin, &command, count, words);
    if (admin.env != NULL)
        env_uv_destroy(admin.env);
    return code;
}

Test(tool_commands, refuses_only_what_would_be_ignored)
{
    static const struct {
        const struct tool_command *commands;
        const char *verb, *refused, *taken;
    } rows[] = {
        { tool_cmd_dev, "up", "--dry-run", "--detach" },
        { tool_cmd_dev, "down", "--tls x", "--dry-run" },
        { tool_cmd_dev, "logs", "-o json", "-o table" },
        { tool_cmd_message, "receive", "--dry-run", "--ack" },
        { tool_cmd_message, "recall", "--client a --instance a", "--client a" },
        { tool_cmd_message, "send", "--leave-open", "--leave-open --instance a" },
        { tool_cmd_message, "send", "--client a --instance a", "--client a" },
        { tool_cmd_instance, "create", "--shards 0", "--shards 1" },
        { tool_cmd_instance, "create", "--retention 0s", "--max-storage 0" },
        { tool_cmd_topic, "create", "--queues 0", "--queues 1" },
        { tool_cmd_topic, "update", "--queues 0", "--max-send-tps 0" },
        { tool_cmd_group, "create", "--max-attempts 0", "--max-attempts 1" },
        { tool_cmd_group, "update", "--max-renew 0s", "--max-renew 1m" },
        { tool_cmd_group, "show", "--settings --lag", "--settings" },
        { tool_cmd_login, "", "--token a --token-file b", "--token-file b" },
        { tool_cmd_cluster, "init", "--certificate-life 0", "--certificate-life 1h" },
        { tool_cmd_cluster, "backup", "--verify --rate 1", "--rate 1" },
        { tool_cmd_cluster, "restore", "--abort --replicas 1", "--abort" },
        { tool_cmd_storage, "join", "storage-2 --uses 2", "--uses 2" },
    };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        const struct tool_command *command = rows[i].commands;

        while (strcmp(command->declared->verb, rows[i].verb) != 0)
            command++;
        cr_expect_eq(check(command->declared, rows[i].refused), ADMIN_USAGE, "%s", rows[i].refused);
        cr_expect_eq(check(command->declared, rows[i].taken), ADMIN_DONE, "%s", rows[i].taken);
    }
}

Test(tool_commands, seven_have_no_time_limit)
{
    const struct tool_command *command;
    unsigned unlimited_count = 0;

    for (unsigned i = 0; (command = tool_commands_at(i)) != NULL; i++) {
        for (; command->declared != NULL; command++)
            unlimited_count += command->declared->is_unlimited;
    }
    cr_expect_eq(unlimited_count, 7, "docs/reference/cli.md names them");
}

Test(tool_commands, the_help_promises_a_time_limit_only_where_there_is_one)
{
    const struct tool_command *command;

    for (unsigned i = 0; (command = tool_commands_at(i)) != NULL; i++) {
        for (; command->declared != NULL; command++) {
            const struct admin_flag *flag = tool_commands_shared_flags(command->declared);

            while (strcmp(flag->name, "timeout") != 0)
                flag++;
            cr_expect_eq(strstr(flag->help, "whole command") == NULL,
                command->declared->is_unlimited, "%s %s", command->declared->noun,
                command->declared->verb);
        }
    }
}

/* A rule that names a flag which its command lacks would fail an assertion, but only in use. */
Test(tool_commands, rules_name_flags_of_their_command)
{
    const struct tool_command *command;
    struct admin_args args;

    for (unsigned i = 0; (command = tool_commands_at(i)) != NULL; i++) {
        for (; command->declared != NULL; command++) {
            admin_args_init(&args, command->declared->flags, NULL);
            for (unsigned k = 0; k < args.flag_count; k++) {
                const struct admin_flag *flag = args.flags[k];

                cr_expect(
                    flag->needs == NULL || admin_args_index(&args, flag->needs) < args.flag_count,
                    "%s", flag->name);
                cr_expect(flag->not_with == NULL ||
                              admin_args_index(&args, flag->not_with) < args.flag_count,
                    "%s", flag->name);
            }
        }
    }
}

Test(tool_commands, the_time_limit_ends_a_process_that_is_blocked, .exit_code = ADMIN_UNCERTAIN)
{
    static struct admin admin = { .timeout_ms = 1 };

    cr_assert_eq(tool_commands_start_loop(&admin, LOG_ERROR), ADMIN_DONE);
    admin_limit_start(&admin);
    (void)sleep(120);
}
