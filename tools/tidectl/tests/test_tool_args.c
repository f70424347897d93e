/* Command lines: what is taken, what is refused and with which words. */
#include <criterion/criterion.h>

#include "base/base.h"
#include "tools/tidectl/tool_args.h"

static const struct admin_flag own[] = {
    ADMIN_FLAG(NUMBER, "count", "N", "how many", .letter = 'n'),
    ADMIN_FLAG(SIZE, "size", "SIZE", "how big"),
    ADMIN_FLAG(DURATION, "wait", "TIME", "how long"),
    ADMIN_FLAG(TEXT, "name", "TEXT", "a text"),
    ADMIN_FLAG(LIST, "property", "K=V", "several"),
    ADMIN_FLAG(BOOL, "ack", "", "yes or no"),
    { 0 },
};
static const struct admin_flag global[] = {
    ADMIN_FLAG(TEXT, "output", "FORMAT", "format", .letter = 'o'),
    ADMIN_FLAG(BOOL, "yes", "", "ask nothing"),
    { 0 },
};

static enum status parse(struct tool_line *line, const char *const *words)
{
    int count = 0;

    while (words[count] != NULL)
        count++;
    return tool_args_parse(line, own, global, count, (char **)(uintptr_t)words);
}

/* Goal: every form of every kind is understood, mixed with other words. */
Test(tool_args, takes)
{
    static const char *const words[] = { "topic", "-n", "7", "--size=64KiB", "--wait", "250ms",
        "--property", "a=1", "--property=b=2", "-o", "json", "--ack", "--", "--name", "-", NULL };
    struct tool_line line;

    cr_assert_eq(parse(&line, words), STATUS_OK, "%s", line.error);
    cr_assert_eq(line.args.word_count, 3);
    cr_assert_str_eq(line.args.words[1], "--name");
    cr_assert_str_eq(line.args.words[2], "-");
    cr_assert_eq(admin_args_number(&line.args, "count", 1), 7);
    cr_assert_eq(admin_args_number(&line.args, "size", 0), 65536);
    cr_assert_eq(admin_args_number(&line.args, "wait", 0), 250);
    cr_assert_str_eq(admin_args_text(&line.args, "output", ""), "json");
    cr_assert(admin_args_has(&line.args, "ack"));
    cr_assert_not(admin_args_has(&line.args, "name"));
    cr_assert_str_eq(admin_args_text(&line.args, "name", "fallback"), "fallback");
    cr_assert_eq(admin_args_value(&line.args, "property")->list_count, 2);
    cr_assert_str_eq(admin_args_value(&line.args, "property")->list[1], "b=2");
    cr_assert_not(line.wants_help);
}

/* Goal: a truth value can be taken back, and help goes before everything that is missing. */
Test(tool_args, truth_and_help)
{
    static const char *const no[] = { "--ack", "--ack=false", "-h", NULL };
    struct tool_line line;

    cr_assert_eq(parse(&line, no), STATUS_OK);
    cr_assert_not(admin_args_has(&line.args, "ack"));
    cr_assert(line.wants_help);
}

/* Goal: noun and verb are found wherever flags of every command stand, and these stay for the
 * parser. Method: the second word is taken from what the first left. */
Test(tool_args, words_between_flags)
{
    static const struct {
        const char *words[8];
        const char *noun, *verb, *stopped;
        int left;
    } rows[] = {
        { { "topic", "list", "-o", "json" }, "topic", "list", NULL, 2 },
        { { "-o", "json", "topic", "list" }, "topic", "list", NULL, 2 },
        { { "--yes", "topic", "--output=json", "list", "x" }, "topic", "list", NULL, 3 },
        { { "--output", "topic", "list" }, "list", NULL, NULL, 2 },
        { { "topic", "-h" }, "topic", NULL, "-h", 1 },
        { { "topic", "--count", "list" }, "topic", NULL, "--count", 2 },
        { { "--bogus", "topic" }, NULL, NULL, "--bogus", 2 },
        { { "-o" }, NULL, NULL, NULL, 1 },
        { { NULL }, NULL, NULL, NULL, 0 },
    };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        const char *argv[8], *stopped = NULL, *verb = NULL;
        int argc = 0;

        for (; rows[i].words[argc] != NULL; argc++)
            argv[argc] = rows[i].words[argc];
        char **words = (char **)(uintptr_t)argv;
        const char *noun = tool_args_take_word(global, &argc, words, &stopped);
        if (noun != NULL)
            verb = tool_args_take_word(global, &argc, words, &stopped);
        cr_expect_str_eq(noun == NULL ? "" : noun, rows[i].noun == NULL ? "" : rows[i].noun);
        cr_expect_str_eq(verb == NULL ? "" : verb, rows[i].verb == NULL ? "" : rows[i].verb);
        cr_expect_str_eq(
            stopped == NULL ? "" : stopped, rows[i].stopped == NULL ? "" : rows[i].stopped);
        cr_expect_eq(argc, rows[i].left, "row %zu: %d", i, argc);
    }
}

struct refusal {
    const char *words[10];
    const char *said;
};

/* Goal: each wrong line is refused with a sentence that names the word. */
Test(tool_args, refuses)
{
    static const struct refusal refusals[] = {
        { { "--bogus" }, "unknown flag --bogus" },
        { { "-x" }, "unknown flag -x" },
        { { "-nn", "3" }, "unknown flag -nn" },
        { { "--count" }, "--count needs a value (N)" },
        { { "--count", "-1" }, "--count: -1 is not a number of 0 or more" },
        { { "--count=18446744073709551616" }, "--count: 18446744073709551616 is not a number" },
        { { "--count=" }, "--count: \"\" is not a number" },
        { { "--size", "64KX" }, "--size: 64KX is not a size like 512, 64KiB or 1GiB" },
        { { "--wait", "5" }, "--wait: 5 is not a duration like 250ms, 90s, 15m or 72h" },
        { { "--name", "a", "--name", "b" }, "--name is given twice" },
        { { "--ack=maybe" }, "--ack must be true or false" },
        { { "1", "2", "3", "4", "5", "6", "7", "8", "9" }, "unexpected argument 9" },
    };

    for (size_t i = 0; i < ARRAY_COUNT(refusals); i++) {
        struct tool_line line;

        cr_expect_eq(parse(&line, refusals[i].words), STATUS_INVALID, "%zu", i);
        cr_expect_str_eq(line.error, refusals[i].said);
    }
}
