/* Goal: suggestions, escaped text, widths and progress lines are right at their edges, and the
 * values that completion offers agree with the table of commands.
 * Method: tables of inputs and outputs. tests/habits covers the terminal and the shells. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "tools/admin/admin_context.h"
#include "tools/admin/admin_progress.h"
#include "tools/admin/admin_suggest.h"
#include "tools/admin/admin_text.h"
#include "tools/tidectl/cli/cli_complete.h"
#include "tools/tidectl/tool_commands.h"

#define NS_PER_S UINT64_C(1000000000)

Test(admin_suggest, finds_the_nearest_word_or_none)
{
    static const char *const words[] = { "list", "lite", "create", "queues", "max-attempts", "up" };
    static const char *const rows[][2] = { { "lsit", "list" }, { "LIST", "list" },
        { "craete", "create" }, { "queue", "queues" }, { "max-att", "max-attempts" },
        { "pu", "up" }, { "lits", "list" }, { "delete", "" }, { "x", "" }, { "", "" } };
    char huge[1000] = "";

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        const char *nearest = admin_suggest_among(rows[i][0], words, ARRAY_COUNT(words));

        cr_assert_str_eq(nearest != NULL ? nearest : "", rows[i][1], "for %s", rows[i][0]);
    }
    memset(huge, 'l', sizeof(huge) - 1);
    cr_assert_null(admin_suggest_among(huge, words, ARRAY_COUNT(words)));
}

Test(cli_text, escapes_what_a_terminal_would_obey)
{
    static const char *const rows[][2] = { { "a\\b 订单", "a\\b 订单" }, { "\033[2J", "\\x1b[2J" },
        { "\r\n\t\177", "\\x0d\\x0a\\x09\\x7f" }, { "\xc2\x9b", "\\u009b" }, { "\x9b", "\\x9b" },
        { "\xe2\x80\xa8", "\\u2028" }, { "\xe8\xae", "\\xe8\\xae" }, { "\xc0\x9b", "\\xc0\\x9b" } };
    char out[32];

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        admin_text_escape(rows[i][0], false, out, sizeof(out));
        cr_assert_str_eq(out, rows[i][1]);
    }
    admin_text_escape("a\n\tb\r", true, out, sizeof(out));
    cr_assert_str_eq(out, "a\n\tb\\x0d");
    admin_text_escape("订单", false, out, 6);
    cr_assert_str_eq(out, "订");
}

Test(cli_text, measures_columns)
{
    cr_assert_eq(admin_text_width("a订单"), 5);
    cr_assert_eq(admin_text_width("e\xcc\x81"), 1); /* with a combining accent */
    cr_assert_eq(admin_text_width("\033[32mup\033[0m"), 2);
    cr_assert_eq(admin_text_fit("a订单", 7, 4), 4);
    cr_assert_eq(admin_text_fit("订", 3, 1), 0);
}

Test(admin_progress, tells_amount_rate_and_remaining_time)
{
    static const struct {
        const char *unit;
        uint64_t first_done, seconds, done, total;
        const char *line;
    } rows[] = {
        { "blocks", 0, 10, 100, 400, "x: 100 of 400 blocks (25%), 10/s, 30s left" },
        { "blocks", 90, 10, 100, 400, "x: 100 of 400 blocks (25%), 1.0/s, 5m00s left" },
        { "blocks", 0, 10, 0, 400, "x: 0 of 400 blocks (0%)" },
        { "blocks", 0, 0, 5, 400, "x: 5 of 400 blocks (1%)" },
        { "blocks", 0, 10, 500, 400, "x: 500 of 500 blocks (100%), 50/s" },
        { "messages", 0, 10, 500, 0, "x: 500 messages, 50/s" },
        { "blocks", 0, 10, 1, UINT64_MAX, "x: 1 of 18446744073709551615 blocks (0%), 0.1/s" },
        { ADMIN_PROGRESS_BYTES, 0, 1, MIB(1), MIB(4096),
            "x: 1.0 MiB of 4.0 GiB (0%), 1.0 MiB/s, 1h08m left" },
    };
    char line[ADMIN_PROGRESS_LINE_BYTES];

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        const struct admin_progress progress = {
            .what = "x", .unit = rows[i].unit, .first_done = rows[i].first_done
        };

        admin_progress_format(
            &progress, rows[i].seconds * NS_PER_S, rows[i].done, rows[i].total, line);
        cr_assert_str_eq(line, rows[i].line);
    }
}

static unsigned flags_check(const struct admin_command *command, const struct admin_flag *flag)
{
    unsigned count = 0;

    for (; flag != NULL && flag->kind != ADMIN_FLAG_END; flag++) {
        const char *choices = flag->choices;
        char word[32];

        /* The help of `acl revoke` does not repeat the actions of `acl grant`. */
        if (choices == NULL || strcmp(command->verb, "revoke") == 0)
            continue;
        for (count++; *choices != 0; choices += strlen(word) + (choices[strlen(word)] == '|')) {
            cr_assert(text_copy(word, sizeof(word), bytes_make(choices, strcspn(choices, "|"))));
            cr_expect_not_null(strstr(flag->help, word), "%s %s --%s does not name %s",
                command->noun, command->verb, flag->name, word);
        }
    }
    return count;
}

Test(tool_commands, completed_values_are_those_of_the_help_and_all_flags_fit)
{
    const struct tool_command *entry;
    struct admin_args args;
    unsigned count = 0;

    for (unsigned i = 0; (entry = tool_commands_at(i)) != NULL; i++) {
        for (; entry->declared != NULL; entry++) {
            const struct admin_command *command = entry->declared;

            count += flags_check(command, command->flags);
            cr_assert_eq(tool_commands_find(command->noun, command->verb), entry);
            admin_args_init(&args, command->flags, tool_commands_shared_flags(command));
        }
    }
    cr_assert_geq(count, 15);
}

Test(admin_context, selecting_changes_one_line)
{
    static const char *const rows[][2] = {
        { "# a\nCurrent = 'a' # b\n[contexts.b]\n", "# a\ncurrent = \"b\"\n[contexts.b]\n" },
        { "[contexts.b]\ncurrent = \"x\"", "current = \"b\"\n[contexts.b]\ncurrent = \"x\"" },
    };
    struct mem mem;

    mem_init(&mem, MIB(1));
    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        char *edited = admin_context_with_current(&mem, rows[i][0], "b");

        cr_assert_str_eq(edited, rows[i][1]);
        mem_free(&mem, edited);
    }
    mem_deinit(&mem);
}
