/* tidectl cluster health: gathers facts (health_gather.h), has them judged (core/health.h), and
 * prints the findings. Exit 9: a person is needed. */
#include <stdio.h>

#include "tools/admin/admin_limit.h"
#include "tools/tidectl/cli/cli_terminal.h"
#include "tools/tidectl/cmd/cluster/health_gather.h"
#include "tools/tidectl/cmd/cmd.h"
#include "tools/tidectl/tool_print.h"

#define AGAIN_MS 1500u /* a failover or an election fits */

static const enum cli_color colors[] = {
    [HEALTH_INFO] = CLI_PLAIN, [HEALTH_WARNING] = CLI_YELLOW, [HEALTH_CRITICAL] = CLI_RED
};

static const char *or_null(const char *text)
{
    return text[0] != 0 ? text : NULL;
}

static struct json_value *report_json(const struct health_report *report)
{
    struct json_value *object = json_make_object(), *findings = json_make_array();
    enum health_severity worst = health_worst(report);

    for (uint32_t i = 0; i < report->count; i++) {
        const struct health_finding *finding = &report->findings[i];
        const struct health_rule *rule = &health_rules[finding->kind];
        struct json_value *one = json_make_object();

        json_put_text(one, "id", rule->id);
        json_put_text(one, "severity", health_severities[rule->severity]);
        json_put_text(one, "subject", or_null(finding->subject));
        json_put_text(one, "problem", finding->problem);
        json_put_text(one, "advice", finding->advice);
        json_put_text(one, "command", finding->command);
        json_put_text(one, "host", or_null(finding->host));
        json_put_text(one, "see", rule->runbook);
        json_append(findings, one);
    }
    json_put_text(object, "status", worst == HEALTH_INFO ? "ok" : health_severities[worst]);
    json_put(object, "findings", findings);
    json_put_u64(object, "omitted", report->omitted_count);
    return object;
}

static void report_print(const struct health_report *report)
{
    uint32_t counts[HEALTH_SEVERITY_COUNT] = { 0 };

    for (uint32_t i = 0; i < report->count; i++) {
        const struct health_finding *finding = &report->findings[i];
        const struct health_rule *rule = &health_rules[finding->kind];
        enum cli_color color = colors[rule->severity];

        counts[rule->severity]++;
        printf("%s%-8s%s  %s%s%s\n          %s\n          %s\n          %s$ %s\n\n",
            cli_terminal_color_on(stdout, color), health_severities[rule->severity],
            cli_terminal_color_off(stdout, color), rule->id, finding->subject[0] != 0 ? "  " : "",
            finding->subject, finding->problem, finding->advice, finding->host, finding->command);
    }
    if (report->omitted_count > 0)
        printf("and %u more findings of the same or lower severity\n\n", report->omitted_count);
    if (health_worst(report) == HEALTH_INFO)
        printf("ok: no action is needed\n");
    else
        printf("a person is needed: %u critical, %u warning; see %s\n", counts[HEALTH_CRITICAL],
            counts[HEALTH_WARNING], health_rules[report->findings[0].kind].runbook);
}

/* False: --timeout cut it short, so nodes that are well may have seemed silent. */
static bool look(struct admin_meta *meta, struct health_facts *facts, struct health_report *out)
{
    health_gather(meta, facts);
    health_judge(facts, out);
    return !admin_limit_is_over(meta->admin);
}

int cmd_health(struct admin *admin, const struct admin_args *args)
{
    static struct health_report first, second;
    const struct health_report *report = &first;
    struct health_facts facts;
    struct admin_meta meta;

    ADMIN_TRY(admin_meta_open(admin, &meta));
    if (admin_args_has(args, "timeout")) /* the wait for a leader must leave time for the others */
        admin->timeout_ms /= 2;
    bool is_whole = look(&meta, &facts, &first);
    if (is_whole && facts.has_leader && health_may_pass(&first)) {
        /* Without a leader there is no second look: the first one has waited for it. */
        is_whole = admin_pause(admin, AGAIN_MS, UINT64_MAX) && look(&meta, &facts, &second);
        if (is_whole) {
            health_confirm(&first, &second);
            report = &second;
        }
    }
    if (!is_whole)
        tool_say("note: --timeout was too short to confirm these findings");
    if (tool_is_json())
        (void)tool_print_json(admin, report_json(report));
    else
        report_print(report);
    return health_worst(report) == HEALTH_INFO ? ADMIN_DONE : ADMIN_CHECK_FAILED;
}
