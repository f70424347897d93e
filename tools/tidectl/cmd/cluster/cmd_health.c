/* tidectl cluster health: prints the findings. Exit 9: a person is needed. */
#include <inttypes.h>
#include <stdio.h>

#include "tools/admin/cluster/admin_cluster.h"
#include "tools/tidectl/cli/cli_terminal.h"
#include "tools/tidectl/cmd/cluster/cmd_cluster.h"

static bool has_word(const struct json_value *object, const char *key, const char *word)
{
    return strcmp(json_get_text(object, key, ""), word) == 0;
}

static void report_print(UNUSED struct admin *admin, UNUSED const struct admin_args *args,
    const struct json_value *report)
{
    const struct json_value *findings = json_get(report, "findings");
    uint64_t omitted_count = json_get_u64(report, "omitted", 0);
    uint32_t critical_count = 0, warning_count = 0;

    for (size_t i = 0; i < json_count(findings); i++) {
        const struct json_value *one = json_at(findings, i);
        const char *subject = json_get_text(one, "subject", "");
        enum cli_color color = has_word(one, "severity", "critical")  ? CLI_RED
                               : has_word(one, "severity", "warning") ? CLI_YELLOW
                                                                      : CLI_PLAIN;

        critical_count += color == CLI_RED;
        warning_count += color == CLI_YELLOW;
        printf("%s%-8s%s  %s%s%s\n          %s\n          %s\n          %s$ %s\n\n",
            cli_terminal_color_on(stdout, color), json_get_text(one, "severity", ""),
            cli_terminal_color_off(stdout, color), json_get_text(one, "id", ""),
            subject[0] != 0 ? "  " : "", subject, json_get_text(one, "problem", ""),
            json_get_text(one, "advice", ""), json_get_text(one, "host", ""),
            json_get_text(one, "command", ""));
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
