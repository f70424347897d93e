/* Formats the table of commands with the macros of man(7), or as Markdown; see cli_man.h. */
#include "tools/tidectl/cli/cli_man.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/text.h"
#include "tools/tidectl/tool_commands.h"

#define DATE_BYTES 10 /* of 2026-12-30 */

static const char *const exit_codes[] = {
    [ADMIN_DONE] = "The command succeeded.",
    [ADMIN_FAILED] = "The command failed. The error message gives the reason.",
    [ADMIN_USAGE] = "The command line is invalid.",
    [ADMIN_UNREACHABLE] = "The cluster is unreachable.",
    [ADMIN_NOT_FOUND] = "The object was not found, or fewer messages arrived than --count.",
    [ADMIN_CONFLICT] = "The command conflicts with the current state.",
    [ADMIN_DENIED] = "The caller is not authenticated, or not allowed to do this.",
    [ADMIN_REFUSED] = "A limit refused the command.",
    [ADMIN_UNCERTAIN] = "The outcome is unknown: the command may or may not have taken effect.",
    [ADMIN_CHECK_FAILED] = "A check found a problem.",
};

static const char *const variables[][2] = {
    { "TIDEMQ_META, TIDEMQ_TLS", "The defaults of --meta and --tls." },
    { "TIDEMQ_CONTEXT", "The default of --context." },
    { "TIDEMQ_DIR", "The default of --dir." },
    { "TIDEMQ_CONFIG", "The file with the contexts (default: ~/.config/tidemq/config.toml)." },
    { "NO_COLOR", "If it is set and not empty, the output has no colours." },
};

/* `noun` is the first command of the noun to which `command` belongs. */
typedef void (*entry_writer)(
    FILE *page, const struct tool_command *noun, const struct tool_command *command);

static void entries_write(FILE *page, entry_writer write)
{
    const struct tool_command *noun;

    for (unsigned i = 0; (noun = tool_commands_at(i)) != NULL; i++) {
        for (const struct tool_command *command = noun; command->declared != NULL; command++)
            write(page, noun, command);
    }
}

/* Returns the global flags, with those that only a view has. */
static const struct admin_flag *shared_flags(void)
{
    return tool_commands_shared_flags(tool_commands_find("cluster", "status")->declared);
}

/* ---- man pages ------------------------------------------------------------------------------- */

/* Writes text so that the formatter takes none of it for a request, and so that a command that is
 * copied from the page has the ASCII characters. */
static void text_write(FILE *page, const char *text)
{
    static const char special[] = "-\\'`~^\"";
    static const char *const escapes[] = { "\\-", "\\e", "\\(aq", "\\(ga", "\\(ti", "\\(ha",
        "\\(dq" };

    if (text[0] == '.')
        (void)fputs("\\&", page);
    for (; *text != 0; text++) {
        const char *found = strchr(special, *text);

        if (found != NULL)
            (void)fputs(escapes[found - special], page);
        else
            (void)fputc(*text, page);
    }
}

/* `before` and `after` are markup. */
static void put(FILE *page, const char *before, const char *text, const char *after)
{
    (void)fputs(before, page);
    text_write(page, text);
    (void)fputs(after, page);
}

/* `noun` is NULL for the main page. The page is not hyphenated, which would break flags. */
static void head_write(FILE *page, const char *noun, const char *date)
{
    (void)fputs(".TH TIDECTL", page);
    if (noun != NULL)
        (void)fputs("\\-", page);
    for (const char *at = noun; at != NULL && *at != 0; at++)
        (void)fputc(*at >= 'a' && *at <= 'z' ? *at - 'a' + 'A' : *at, page);
    (void)fprintf(page, " 1 %.*s \"TideMQ %s\" \"TideMQ Manual\"\n.nh\n.ad l\n.SH NAME\n",
        DATE_BYTES, date, TIDE_VERSION);
}

static void flags_write(FILE *page, const struct admin_flag *flag)
{
    for (; flag != NULL && flag->kind != ADMIN_FLAG_END; flag++) {
        (void)fputs(".TP\n", page);
        if (flag->letter != 0)
            (void)fprintf(page, "\\fB\\-%c\\fR, ", flag->letter);
        put(page, "\\fB\\-\\-", flag->name, "\\fR");
        if (flag->value[0] != 0)
            put(page, " \\fI", flag->value, "\\fR");
        put(page, "\n", flag->help, "\n");
    }
}

static void usage_write(FILE *page, const struct admin_command *command)
{
    char name[ADMIN_COMMAND_NAME_BYTES];

    admin_command_name(command, name);
    put(page, "\\fBtidectl ", name, "\\fR");
    put(page, command->synopsis[0] != 0 ? " " : "", command->synopsis, "\n");
}

static void command_write(FILE *page, const struct admin_command *command)
{
    char name[ADMIN_COMMAND_NAME_BYTES];

    admin_command_name(command, name);
    put(page, ".SS ", name, "\n");
    put(page, "", command->about, ".\n");
    if (command->is_view)
        put(page, "", "With --watch, the output is refreshed.", "\n");
    flags_write(page, command->flags);
    put(page, ".PP\nExample:\n.B ", command->example, "\n");
}

static void noun_page_write(FILE *page, const struct tool_command *commands, const char *date)
{
    head_write(page, commands->declared->noun, date);
    put(page, "tidectl\\-", commands->declared->noun, " \\- ");
    if (commands->declared->verb[0] == 0)
        put(page, "", commands->declared->about, "\n");
    else
        put(page, "the ", commands->declared->noun, " commands of TideMQ\n");
    (void)fputs(".SH SYNOPSIS\n", page);
    for (const struct tool_command *command = commands; command->declared != NULL; command++) {
        (void)fputs(command != commands ? ".br\n" : "", page);
        usage_write(page, command->declared);
    }
    (void)fputs(".SH DESCRIPTION\nThe global flags and the exit codes are described in\n"
                ".BR tidectl (1).\n",
        page);
    for (const struct tool_command *command = commands; command->declared != NULL; command++)
        command_write(page, command->declared);
    (void)fputs(".SH SEE ALSO\n.BR tidectl (1)\n", page);
}

static void summary_write(
    FILE *page, const struct tool_command *noun, const struct tool_command *command)
{
    char name[ADMIN_COMMAND_NAME_BYTES];

    if (command == noun)
        put(page, ".SS tidectl\\-", noun->declared->noun, "(1)\n");
    admin_command_name(command->declared, name);
    put(page, ".TP\n.B ", name, "\n");
    put(page, "", command->declared->about, ".\n");
}

static void main_page_write(FILE *page, const char *date)
{
    head_write(page, NULL, date);
    (void)fputs("tidectl \\- operate a TideMQ cluster\n"
                ".SH SYNOPSIS\n.B tidectl\n.I NOUN VERB\n[arguments] [flags]\n"
                ".SH DESCRIPTION\n.B tidectl\n"
                "is the command\\-line tool of TideMQ, a message queue for RocketMQ clients.\n"
                "It prints tables for people, and JSON for scripts.\n.SH COMMANDS\n",
        page);
    entries_write(page, summary_write);
    (void)fputs(".SH OPTIONS\nEvery command takes these flags.\n"
                "Only commands that show a state take \\-\\-watch and \\-\\-interval.\n",
        page);
    flags_write(page, shared_flags());
    (void)fputs(".SH ENVIRONMENT\n", page);
    for (size_t i = 0; i < ARRAY_COUNT(variables); i++) {
        put(page, ".TP\n.B ", variables[i][0], "\n");
        put(page, "", variables[i][1], "\n");
    }
    (void)fputs(".SH EXIT STATUS\n", page);
    for (size_t i = 0; i < ARRAY_COUNT(exit_codes); i++) {
        (void)fprintf(page, ".TP\n.B %zu\n", i);
        put(page, "", exit_codes[i], "\n");
    }
    (void)fputs(
        ".SH SEE ALSO\nThe manual is in\n.IR /usr/share/doc/tidemq\\-tools/manual .\n", page);
}

/* `commands` is NULL for the main page. Returns an enum admin_code. */
static int page_write(const char *dir, const struct tool_command *commands, const char *date)
{
    char path[ADMIN_PATH_BYTES];

    if (!text_format(path, sizeof(path), "%s/tidectl%s%s.1", dir, commands != NULL ? "-" : "",
            commands != NULL ? commands->declared->noun : ""))
        return tool_fail(ADMIN_USAGE, dir, NULL, "the path is too long");
    FILE *page = fopen(path, "we");
    if (page == NULL)
        return tool_fail(ADMIN_FAILED, path, NULL, "cannot create the page: %s", strerror(errno));
    if (commands != NULL)
        noun_page_write(page, commands, date);
    else
        main_page_write(page, date);
    bool is_written = ferror(page) == 0;
    if (fclose(page) != 0 || !is_written)
        return tool_fail(ADMIN_FAILED, path, NULL, "cannot write the page: %s", strerror(errno));
    return ADMIN_DONE;
}

int cli_man_write(struct admin *admin, const struct admin_args *args)
{
    const char *fixed = getenv("SOURCE_DATE_EPOCH"); /* for packages that are reproducible */
    char date[TEXT_TIME_BYTES];
    uint64_t seconds;

    if (fixed == NULL || text_parse_u64(bytes_from_text(fixed), &seconds) != STATUS_OK)
        seconds = env_wall_ms(admin->env) / 1000;
    text_time(seconds * 1000, date);
    int code = page_write(args->words[0], NULL, date);
    for (unsigned i = 0; code == ADMIN_DONE && tool_commands_at(i) != NULL; i++)
        code = page_write(args->words[0], tool_commands_at(i), date);
    return code;
}

/* ---- Markdown -------------------------------------------------------------------------------- */

static void markdown_flag_write(FILE *page, const struct admin_flag *flag)
{
    (void)fputs("- ", page);
    if (flag->letter != 0)
        (void)fprintf(page, "`-%c`, ", flag->letter);
    (void)fprintf(page, "`--%s%s%s`: %s\n", flag->name, flag->value[0] != 0 ? " " : "", flag->value,
        flag->help);
}

/* Returns true if the nearest earlier command that has a flag of this name describes it in the same
 * words. Only the commands from `noun` on are considered. */
static bool is_as_above(const struct tool_command *noun, const struct tool_command *command,
    const struct admin_flag *flag)
{
    while (command != noun) {
        for (const struct admin_flag *other = (--command)->declared->flags;
            other != NULL && other->kind != ADMIN_FLAG_END; other++) {
            if (strcmp(other->name, flag->name) == 0)
                return strcmp(other->help, flag->help) == 0;
        }
    }
    return false;
}

static void markdown_command_write(
    FILE *page, const struct tool_command *noun, const struct tool_command *entry)
{
    const struct admin_command *command = entry->declared;
    char name[ADMIN_COMMAND_NAME_BYTES];
    unsigned repeated_count = 0;

    if (entry == noun)
        (void)fprintf(page, "\n## %s\n", command->noun);
    admin_command_name(command, name);
    (void)fprintf(page, "\n**`%s%s%s`**\n\n%s.", name, command->synopsis[0] != 0 ? " " : "",
        command->synopsis, command->about);
    if (command->view_word != NULL)
        (void)fprintf(page, " `%s` takes `--watch`.", command->view_word);
    else if (command->is_view)
        (void)fputs(" Takes `--watch`.", page);
    (void)fprintf(page, " Example: `%s`\n", command->example);
    if (command->flags == NULL)
        return;
    (void)fputc('\n', page);
    for (const struct admin_flag *flag = command->flags; flag->kind != ADMIN_FLAG_END; flag++) {
        if (!is_as_above(noun, entry, flag))
            markdown_flag_write(page, flag);
    }
    for (const struct admin_flag *flag = command->flags; flag->kind != ADMIN_FLAG_END; flag++) {
        if (is_as_above(noun, entry, flag))
            (void)fprintf(page, "%s`--%s`", repeated_count++ == 0 ? "- " : ", ", flag->name);
    }
    (void)fputs(repeated_count > 0 ? ": as above\n" : "", page);
}

int cli_man_print_reference(UNUSED struct admin *admin, UNUSED const struct admin_args *args)
{
    printf(
        "\n## Global flags\n\nOnly the commands that say so take `--watch` and `--interval`.\n\n");
    for (const struct admin_flag *flag = shared_flags(); flag->kind != ADMIN_FLAG_END; flag++)
        markdown_flag_write(stdout, flag);
    entries_write(stdout, markdown_command_write);
    return ADMIN_DONE;
}
