/* tidectl cluster health: prints the findings, grouped by kind. Exit 9: a person is needed. */
#include <inttypes.h>
#include <stdio.h>

#include "base/assert.h"
#include "tools/admin/cluster/admin_cluster.h"
#include "tools/tidectl/cli/cli_terminal.h"
#include "tools/tidectl/cmd/cluster/cmd_cluster.h"

#define INDENT     "          "
#define LISTED_MAX 10u /* subjects or commands of one entry */

static bool has_word(const struct json_value *object, const char *key, const char *word)
{
    return strcmp(json_get_text(object, key, ""), word) == 0;
}

static bool have_same(const struct json_value *a, const struct json_value *b, const char *key)
{
    return has_word(a, key, json_get_text(b, key, ""));
}

static bool is_same_kind(const struct json_value *a, const struct json_value *b)
{
    return have_same(a, b, "id");
}

static bool is_same_subject(const struct json_value *a, const struct json_value *b)
{
    return is_same_kind(a, b) && have_same(a, b, "subject");
}

static bool is_same_text(const struct json_value *a, const struct json_value *b)
{
    return is_same_kind(a, b) && have_same(a, b, "problem") && have_same(a, b, "advice");
}

static bool is_same_command(const struct json_value *a, const struct json_value *b)
{
    return is_same_text(a, b) && have_same(a, b, "command") && have_same(a, b, "host");
}

typedef bool (*same_fn)(const struct json_value *a, const struct json_value *b);

/* Returns the number of findings before `end` that are the same as `one`. */
static size_t count_same(
    const struct json_value *findings, size_t end, const struct json_value *one, same_fn is_same)
{
    size_t count = 0;

    for (size_t i = 0; i < end; i++)
        count += is_same(json_at(findings, i), one);
    return count;
}

/* A finding without a subject names the things that it is about. */
static void print_subject(const struct json_value *one)
{
    const struct json_value *about = json_get(one, "about");

    ASSERT(json_count(about) > 0);
    if (!has_word(one, "subject", "")) {
        printf("%s", json_get_text(one, "subject", ""));
        return;
    }
    for (size_t i = 0; i < json_count(about); i++) {
        const struct json_value *named = json_at(about, i);

        printf("%s%s", i == 0 ? "" : ", ",
            json_get_text(named, "name",
                has_word(named, "kind", "metadata") ? "metadata service" : "cluster"));
    }
}

static bool is_same_text_and_subject(const struct json_value *a, const struct json_value *b)
{
    return is_same_text(a, b) && have_same(a, b, "subject");
}

/* Prints the subjects of the findings in `scope`, each of them once. */
static void print_subjects(
    const struct json_value *findings, size_t first, same_fn scope, same_fn is_repeat)
{
    size_t count = 0;

    for (size_t i = first; i < json_count(findings); i++) {
        const struct json_value *one = json_at(findings, i);

        if (!scope(one, json_at(findings, first)) || count_same(findings, i, one, is_repeat) > 0 ||
            ++count > LISTED_MAX)
            continue;
        printf("%s", count == 1 ? "" : ", ");
        print_subject(one);
    }
    if (count > LISTED_MAX)
        printf(" and %zu more", count - LISTED_MAX);
}

/* Prints a problem and its advice once, with the command of each finding that has them. */
static void print_text(const struct json_value *findings, size_t first, bool needs_subjects)
{
    const struct json_value *text = json_at(findings, first);
    size_t count = 0;

    printf(INDENT);
    if (needs_subjects) {
        print_subjects(findings, first, is_same_text, is_same_text_and_subject);
        printf(": ");
    }
    printf("%s\n" INDENT "%s\n", json_get_text(text, "problem", ""),
        json_get_text(text, "advice", ""));
    for (size_t i = first; i < json_count(findings); i++) {
        const struct json_value *one = json_at(findings, i);

        if (is_same_text(one, text) && count_same(findings, i, one, is_same_command) == 0 &&
            ++count <= LISTED_MAX)
            printf(INDENT "%s$ %s\n", json_get_text(one, "host", ""),
                json_get_text(one, "command", ""));
    }
    if (count > LISTED_MAX)
        printf(INDENT "and %zu more commands, which -o json lists\n", count - LISTED_MAX);
}

/* Prints all findings of one kind as one entry. */
static void print_kind(const struct json_value *findings, size_t first)
{
    const struct json_value *head = json_at(findings, first);
    size_t all_count = json_count(findings);
    size_t count = count_same(findings, all_count, head, is_same_kind);
    bool needs_subjects = count_same(findings, all_count, head, is_same_text) < count &&
                          count_same(findings, all_count, head, is_same_subject) < count;
    enum cli_color color = has_word(head, "severity", "critical")  ? CLI_RED
                           : has_word(head, "severity", "warning") ? CLI_YELLOW
                                                                   : CLI_PLAIN;

    printf("%s%-8s%s  %s  ", cli_terminal_color_on(stdout, color),
        json_get_text(head, "severity", ""), cli_terminal_color_off(stdout, color),
        json_get_text(head, "id", ""));
    print_subjects(findings, first, is_same_kind, is_same_subject);
    if (count > 1)
        printf("  (%zu findings)", count);
    printf("\n");
    for (size_t i = first; i < all_count; i++) {
        const struct json_value *one = json_at(findings, i);

        if (is_same_kind(one, head) && count_same(findings, i, one, is_same_text) == 0)
            print_text(findings, i, needs_subjects);
    }
    printf("\n");
}

static void report_print(UNUSED struct admin *admin, UNUSED const struct admin_args *args,
    const struct json_value *report)
{
    const struct json_value *findings = json_get(report, "findings");
    uint64_t omitted_count = json_get_u64(report, "omitted", 0);
    uint32_t critical_count = 0, warning_count = 0;

    for (size_t i = 0; i < json_count(findings); i++) {
        const struct json_value *one = json_at(findings, i);

        critical_count += has_word(one, "severity", "critical");
        warning_count += has_word(one, "severity", "warning");
        if (count_same(findings, i, one, is_same_kind) == 0)
            print_kind(findings, i);
    }
    if (omitted_count > 0)
        printf("and %" PRIu64 " more findings of the same or lower severity\n\n", omitted_count);
    if (has_word(report, "status", "ok"))
        printf("ok: no action is needed\n");
    else
        printf("a person is needed: %u critical, %u warning; see %s\n", critical_count,
            warning_count, json_get_text(json_at(findings, 0), "see", ""));
}

int cmd_health(struct admin *admin, const struct admin_args *args)
{
    struct json_value *report;

    if (admin_args_has(args, "timeout")) /* the wait for a leader must leave time for the others */
        admin->timeout_ms /= 2;
    ADMIN_TRY(admin_command_run(admin, &admin_cluster_health, args, &report));
    int code = has_word(report, "status", "ok") ? ADMIN_DONE : ADMIN_CHECK_FAILED;
    return tool_print_result(admin, args, code, report, report_print);
}
