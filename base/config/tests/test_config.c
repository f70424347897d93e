/* What is taken, and the sentence for what is refused. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/config/config.h"

#define CONFIG_NAME test_config
#define CONFIG_DEF  "base/tests/config_test.def"
#include "base/config/config_table.h"
#define CONFIG_NAME test_config
#define CONFIG_DEF  "base/tests/config_test.def"
#define CONFIG_IMPLEMENT
#include "base/config/config_table.h"

static struct test_config config;
static struct config_error error;

/* Arguments separated by one '|'. */
static enum status parse(const char *line)
{
    static char copy[4096];
    char *argv[16] = { NULL };
    int argc = 1;
    char *rest = copy;

    (void)snprintf(copy, sizeof(copy), "%s", line);
    argv[0] = copy;
    while (rest != NULL && *line != '\0')
        argv[argc++] = strsep(&rest, "|");
    memset(&error, 0, sizeof(error));
    config_defaults(&test_config_table, &config);
    return config_parse_args(&test_config_table, &config, argc, argv, &error);
}

Test(config, defaults_and_good_arguments)
{
    cr_assert_eq(parse(""), STATUS_OK);
    cr_expect_eq(config.port, 8081);
    cr_expect_eq(config.journal_bytes, MIB(64));
    cr_expect_eq(config.lease_ms, 1500);
    cr_expect_eq(config.clear, false);
    cr_expect_eq(config.sync, true);
    cr_expect_str_eq(config.data_dir, "data");

    cr_assert_eq(parse("--port|1|--journal-bytes=1GiB|--lease|60s|--allow-clear|--sync=false|"
                       "--data-dir=/a=b c"),
        STATUS_OK, "%s", error.text);
    cr_expect_eq(config.port, 1);
    cr_expect_eq(config.journal_bytes, GIB(1));
    cr_expect_eq(config.lease_ms, 60000);
    cr_expect_eq(config.clear, true);
    cr_expect_eq(config.sync, false);
    cr_expect_str_eq(config.data_dir, "/a=b c");
}

/* Goal: each refusal is one sentence with the knob, the value and what is allowed. */
Test(config, refusals)
{
    static const struct {
        const char *line;
        const char *expected;
    } rows[] = {
        { "--port=70000", "--port: 70000 is above 65535; the range is 1 to 65535" },
        { "--port|0", "--port: 0 is below 1; the range is 1 to 65535" },
        { "--port=80x",
            "--port: '80x' is not a number such as 4096, 64KiB or 1GiB; the range is 1 to "
            "65535" },
        { "--port=", "--port: '' is not a number such as 4096, 64KiB or 1GiB; the range is 1 to "
                     "65535" },
        { "--port=99999999999999999999", "--port: '99999999999999999999' is not a number such as "
                                         "4096, 64KiB or 1GiB; the range is 1 to 65535" },
        { "--port", "--port: its value is missing" },
        { "--port=1|--port=1", "--port: the setting is given twice" },
        { "--prot=1", "--prot: there is no such setting; did you mean --port?" },
        { "--data_dir=x", "--data_dir: there is no such setting; did you mean --data-dir?" },
        { "--zzzzzzzz=1", "--zzzzzzzz: there is no such setting; --help lists all settings" },
        { "--PORT=1", "--PORT: there is no such setting; --help lists all settings" },
        { "--journal-bytes=1KiB",
            "--journal-bytes: 1KiB is below 1MiB; the range is 1MiB to 1GiB" },
        { "--lease=5",
            "--lease: '5' is not a duration such as 250ms, 90s or 15m; the range is 100ms "
            "to 1m" },
        { "--lease=2h", "--lease: 2h is above 1m; the range is 100ms to 1m" },
        { "--allow-clear=yes", "--allow-clear: 'yes' is neither true nor false" },
        { "--data-dir=a\nb",
            "--data-dir: 'a?b' contains a control character, which is not allowed" },
        { "--data-dir=\xFF", "--data-dir: '?' is not UTF-8 text" },
        { "8080", "unexpected argument '8080'; settings look like --name value" },
        { "-p|1", "unexpected argument '-p'; settings look like --name value" },
        { "--", "unexpected argument '--'; settings look like --name value" },
        { "--=1", "unexpected argument '--=1'; settings look like --name value" },
    };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        cr_expect_eq(parse(rows[i].line), STATUS_INVALID, "%s", rows[i].line);
        cr_expect_str_eq(error.text, rows[i].expected);
    }
}

Test(config, endless_input_is_cut_in_the_sentence)
{
    static char line[3000];

    (void)snprintf(line, sizeof(line), "--data-dir=");
    memset(line + strlen(line), 'x', 2000);
    cr_expect_eq(parse(line), STATUS_INVALID);
    cr_expect(
        strstr(error.text, "has 2000 bytes; at most 1023 are allowed") != NULL, "%s", error.text);
    memset(line, 'x', 2000);
    memcpy(line, "--", 2);
    cr_expect_eq(parse(line), STATUS_INVALID);
    cr_expect_lt(strlen(error.text), 200);
}

Test(config, files)
{
    static const struct {
        const char *text;
        const char *expected; /* NULL: good */
    } rows[] = {
        { "", NULL },
        { "# a comment\n\n  port = 5 \r\n\tdata-dir=/x#1 # y\nsync=false", NULL },
        { "port = 1\nport = 2\n", "line 2: port: the setting is given twice" },
        { "\n\nprt = 1\n", "line 3: prt: there is no such setting; did you mean port?" },
        { "port 1", "line 1: cannot parse 'port 1'; settings look like name = value" },
        { "= 1", "line 1: cannot parse '= 1'; settings look like name = value" },
        { "port = 66000", "line 1: port: 66000 is above 65535; the range is 1 to 65535" },
        { "port = \"1", "line 1: cannot parse 'port = \"1'; settings look like name = value" },
        { "port: 1", "line 1: cannot parse 'port: 1'; settings look like name = value" },
        { "port = 1, 2",
            "line 1: port: '1, 2' is not a number such as 4096, 64KiB or 1GiB; the range is "
            "1 to 65535" },
        { "Prt = 1", "line 1: Prt: there is no such setting; did you mean port?" },
        { "--port = 1", "line 1: --port: there is no such setting; did you mean port?" },
    };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        config_defaults(&test_config_table, &config);
        memset(&error, 0, sizeof(error));
        enum status status = config_parse_text(&test_config_table, &config, rows[i].text, &error);
        cr_expect_eq(status, rows[i].expected == NULL ? STATUS_OK : STATUS_INVALID, "row %zu", i);
        cr_expect_str_eq(error.text, rows[i].expected == NULL ? "" : rows[i].expected);
        if (i == 1) {
            cr_expect_eq(config.port, 5);
            cr_expect_str_eq(config.data_dir, "/x#1");
            cr_expect_eq(config.sync, false);
        }
    }
}

/* Goal: a line means the same however it was typed or saved. */
Test(config, lines_of_every_editor)
{
    static const char *const rows[] = { "data-dir = /a b", "Data-Dir = /a b", "data_dir = /a b",
        "DATA_DIR=/a b", "data-dir = \"/a b\"", "data-dir = '/a b'", "\"data-dir\" = \"/a b\"",
        "data-dir = \u201C/a b\u201D", "data-dir = \u2018/a b\u2019", "data-dir = /a b # why",
        "data-dir = /a b ; why", "data-dir = \"/a b\" # \"why\"",
        "\u00A0data-dir\u00A0=\u00A0/a b\u00A0", "data-dir = /a b,,,", "\"data-dir = /a b\"",
        "\"data-dir = \"\"/a b\"\"\",,", "data-dir = \"/a b\",", "data-dir = \"\"/a b\"\"",
        "\uFEFFdata-dir = /a b\u200B" };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        config_defaults(&test_config_table, &config);
        cr_expect_eq(config_parse_text(&test_config_table, &config, rows[i], &error), STATUS_OK,
            "%s: %s", rows[i], error.text);
        cr_expect_str_eq(config.data_dir, "/a b", "%s: %s", rows[i], config.data_dir);
    }
    config_defaults(&test_config_table, &config);
    cr_expect_eq(config_parse_text(&test_config_table, &config,
                     "; ini\n,,\nsync = FALSE\nlease = \"250ms\"\ndata-dir = \"a # b\"\n", &error),
        STATUS_OK, "%s", error.text);
    cr_expect_eq(config.sync, false);
    cr_expect_eq(config.lease_ms, 250);
    cr_expect_str_eq(config.data_dir, "a # b", "quotes keep it");
}

Test(config, sizes_and_durations)
{
    static const struct {
        const char *text;
        bool is_size, is_duration;
        uint64_t size, duration;
    } rows[] = {
        { "0", true, true, 0, 0 },
        { "4096", true, false, 4096, 0 },
        { "64KiB", true, false, KIB(64), 0 },
        { "16777215TiB", true, false, 16777215ull << 40, 0 },
        { "16777216TiB", false, false, 0, 0 },
        { "250ms", false, true, 0, 250 },
        { "90s", false, true, 0, 90000 },
        { "15m", false, true, 0, 900000 },
        { "72h", false, true, 0, 259200000 },
        { "7d", false, true, 0, 604800000 },
        { "18446744073709551615d", false, false, 0, 0 },
        { "500Gi", true, false, 500ull << 30, 0 },
        { "64kib", true, false, KIB(64), 0 },
        { "1h30m", false, true, 0, 5400000 },
        { "1h30", false, false, 0, 0 },
        { "0.0001s", false, false, 0, 0 },
        { "KiB", false, false, 0, 0 },
        { "", false, false, 0, 0 },
        { "-1", false, false, 0, 0 },
        { "1 KiB", true, false, 1024, 0 },
        { "1.5s", false, true, 0, 1500 },
    };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        uint64_t size = 0;
        uint64_t duration = 0;

        cr_expect_eq(config_parse_size(rows[i].text, &size) == STATUS_OK, rows[i].is_size, "'%s'",
            rows[i].text);
        cr_expect_eq(config_parse_duration_ms(rows[i].text, &duration) == STATUS_OK,
            rows[i].is_duration, "'%s'", rows[i].text);
        cr_expect_eq(size, rows[i].size, "'%s'", rows[i].text);
        cr_expect_eq(duration, rows[i].duration, "'%s'", rows[i].text);
    }
}

/* Goal: a duration is shown as it would be typed, and typing it gives the same value: nothing is
 * cut for the eye. */
Test(config, durations_are_shown_whole)
{
    static const struct {
        uint64_t duration_ms;
        const char *shown;
    } rows[] = { { 0, "0ms" }, { 1, "1ms" }, { 250, "250ms" }, { 1000, "1s" }, { 1500, "1500ms" },
        { 60000, "1m" }, { 90000, "90s" }, { 1800000, "30m" }, { 5400000, "90m" },
        { 259200000, "72h" }, { 360000000, "100h" }, { 3600001, "3600001ms" },
        { UINT64_MAX, "18446744073709551615ms" } };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        char shown[CONFIG_NUMBER_BYTES];
        uint64_t back = 7;

        config_format_duration_ms(rows[i].duration_ms, shown);
        cr_expect_str_eq(shown, rows[i].shown);
        cr_expect_eq(config_parse_duration_ms(shown, &back), STATUS_OK, "%s", shown);
        cr_expect_eq(back, rows[i].duration_ms, "%s", shown);
    }
}

Test(config, help_names_everything)
{
    struct mem mem;

    mem_init(&mem, 0);
    char *help = config_help(&test_config_table, &mem);
    cr_expect(
        strstr(help, "  --port                       Port to listen on. (8081; 1 to 65535)\n"));
    cr_expect(strstr(help, "Size of one volume. (64MiB; 1MiB to 1GiB)\n"));
    cr_expect(strstr(help, "Silence after which a lease ends. (1500ms; 100ms to 1m)\n"));
    cr_expect(strstr(help, "Take clients without TLS. (false)\n"));
    cr_expect(strstr(help, "Directory of this node. (data)\n"));
    mem_free(&mem, help);
    mem_deinit(&mem);
}
