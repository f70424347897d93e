/* Goal: settings come from node.conf, a file and the command line, in that order, and a refusal
 * exits 1. cluster-tests/e2e/operations/test_start_and_stop.py tries the rest on the programs. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "net/program/program_private.h"

struct settings {
    uint64_t a, b, c;
};

static const struct config_entry entries[] = {
    { "a", CONFIG_TYPE_U64, offsetof(struct settings, a), 1, 0, 99, NULL, "" },
    { "b", CONFIG_TYPE_U64, offsetof(struct settings, b), 2, 0, 99, NULL, "" },
    { "c", CONFIG_TYPE_U64, offsetof(struct settings, c), 3, 0, 99, NULL, "" },
};
static const struct config_table table = { entries, ARRAY_COUNT(entries) };
static const struct program program = { .name = "test", .role = TLS_ROLE_STORAGE };

static void parse(struct settings *out, int argc, char **argv, const char *remembered)
{
    struct program_settings settings = { .program = &program, .table = &table, .config = out };
    struct program_sources sources;

    program_sources_read(&program, &table, argc, argv, &sources);
    program_sources_apply(&settings, &sources, remembered);
}

Test(program, the_command_line_wins_over_the_file)
{
    static const char text[] = "b = 20\nc = 30\n";
    char path[] = "/tmp/tidemq-program-XXXXXX", name[] = "test", c[] = "--c=31",
         flag[] = "--config";
    char *argv[] = { name, c, flag, path };
    struct settings settings;
    int descriptor = mkstemp(path);

    cr_assert_eq(write(descriptor, text, sizeof(text) - 1), (ssize_t)sizeof(text) - 1);
    close(descriptor);
    parse(&settings, ARRAY_COUNT(argv), argv, "a = 10\nb = 11\nc = 12\n");
    unlink(path);
    cr_expect_eq(settings.a, 10);
    cr_expect_eq(settings.b, 20);
    cr_expect_eq(settings.c, 31);
    cr_expect_eq(program_log_level(&program, "Warn"), LOG_WARN);
}

Test(program, a_missing_file_name_ends_it, .exit_code = 1)
{
    char name[] = "test", flag[] = "--config";
    char *argv[] = { name, flag };
    struct settings settings;

    parse(&settings, ARRAY_COUNT(argv), argv, "");
}
