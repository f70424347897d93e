/* Goal: a flag that a command could not follow is refused, and the same command without it is not.
 * Method: the real tables of commands. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "tools/tidectl/cmd/cmd.h"
#include "tools/tidectl/tool_rules.h"

static const struct tool_flag global_flags[] = {
    { "tls", 0, TOOL_FLAG_TEXT, "DIR", "" },
    { "output", 'o', TOOL_FLAG_TEXT, "FORMAT", "" },
    { "dry-run", 0, TOOL_FLAG_BOOL, "", "" },
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};

static int check(const struct tool_command *command, const char *line)
{
    char text[128], error[TOOL_ERROR_BYTES] = "", *words[TOOL_WORDS_MAX];
    struct tool_args args;
    int count = 0;

    cr_assert(text_copy(text, sizeof(text), bytes_from_text(line)));
    for (char *rest = text; rest != NULL && *rest != 0;)
        words[count++] = strsep(&rest, " ");
    cr_assert_eq(tool_args_parse(&args, command->flags, global_flags, count, words, error),
        STATUS_OK, "%s", error);
    return tool_rules_check(command, &args);
}

Test(tool_rules, refuses_only_what_would_be_ignored)
{
    static const struct {
        const struct tool_command *commands;
        const char *verb, *refused, *taken;
    } rows[] = {
        { tool_cmd_dev, "up", "--dry-run", "--detach" },
        { tool_cmd_dev, "down", "--tls x", "--dry-run" },
        { tool_cmd_dev, "logs", "-o json", "-o table" },
        { tool_cmd_message, "receive", "--dry-run", "--ack" },
        { tool_cmd_message, "recall", "--dry-run", "--dry-run --instance a" },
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

        while (strcmp(command->verb, rows[i].verb) != 0)
            command++;
        cr_expect_eq(check(command, rows[i].refused), TOOL_USAGE, "%s", rows[i].refused);
        cr_expect_eq(check(command, rows[i].taken), TOOL_DONE, "%s", rows[i].taken);
    }
}

/* A rule that named a flag which its command does not have would fail an assertion. */
Test(tool_rules, fit_the_tables_of_commands)
{
    static const struct tool_command *const nouns[] = { tool_cmd_dev, tool_cmd_hidden,
        tool_cmd_cluster, tool_cmd_login, tool_cmd_instance, tool_cmd_storage, tool_cmd_topic,
        tool_cmd_group, tool_cmd_message, tool_cmd_mirror };
    unsigned unlimited_count = 0;

    for (size_t i = 0; i < ARRAY_COUNT(nouns); i++) {
        for (const struct tool_command *command = nouns[i]; command->noun != NULL; command++) {
            cr_expect_eq(check(command, ""), TOOL_DONE, "%s %s", command->noun, command->verb);
            unlimited_count += !tool_rules_is_limited(command);
        }
    }
    cr_expect_eq(unlimited_count, 7, "docs/reference/cli.md names them");
}
