/* The operation `cluster health`: gathers facts (health_gather.h), has them judged
 * (meta/health/core/health.h), and gives the findings. */
#include "meta/console/finding_json.h"
#include "tools/admin/admin_limit.h"
#include "tools/admin/cluster/admin_cluster.h"
#include "tools/admin/cluster/cluster_json.h"
#include "tools/admin/cluster/health_gather.h"

#define AGAIN_MS  1500u /* a failover or an election fits */
#define LOOKS_MAX 3u    /* While many shards move, every look finds another one closed. */

/* It ends with the session, because its connections do. */
struct check {
    struct admin_meta meta; /* not admin->service, which cannot be opened without a leader */
    struct health_report looks[LOOKS_MAX];
};

static struct json_value *report_json(const struct health_report *report)
{
    struct json_value *object = json_make_object(), *findings = json_make_array();
    enum health_severity worst = health_worst(report);

    for (uint32_t i = 0; i < report->count; i++) {
        const struct health_finding *finding = &report->findings[i];
        const struct health_rule *rule = &health_rules[finding->kind];
        struct json_value *one = finding_json(
            finding->kind, bytes_from_text(finding->subject), &finding->about, finding->problem);

        json_put_text(one, "advice", finding->advice);
        json_put_text(one, "command", finding->command);
        cluster_json_name(one, "host", bytes_from_text(finding->host));
        json_put_text(one, "see", rule->runbook);
        json_append(findings, one);
    }
    json_put_text(object, "status", worst == HEALTH_INFO ? "ok" : health_severities[worst]);
    json_put(object, "findings", findings);
    json_put_u64(object, "omitted", report->omitted_count);
    return object;
}

/* False: --timeout cut it short, so nodes that are well may have seemed silent. */
static bool look(struct admin_meta *meta, struct health_facts *facts, struct health_report *out)
{
    health_gather(meta, facts);
    health_judge(facts, out);
    /* The client gives up before the timeout if its next retry would come too late. */
    if (!facts->has_leader && meta->admin->timeout_ms < HEALTH_LEADER_MS)
        return false;
    return !admin_limit_is_over(meta->admin);
}

static int health(
    struct admin *admin, UNUSED const struct admin_args *args, struct json_value **out)
{
    struct check *check = (struct check *)mem_alloc(admin->mem, sizeof(*check));
    struct health_report *report = check->looks;
    struct health_facts facts;

    ADMIN_TRY(admin_meta_open(admin, &check->meta));
    bool is_whole = look(&check->meta, &facts, report);
    /* Without a leader there is no second look: the first one has waited for it. */
    bool looks_again = is_whole && facts.has_leader && health_may_pass(report);
    while (looks_again) {
        const struct health_report *before = report;

        is_whole =
            admin_pause(admin, AGAIN_MS, UINT64_MAX) && look(&check->meta, &facts, report + 1);
        if (!is_whole)
            break;
        report++;
        looks_again = report + 1 < check->looks + LOOKS_MAX && health_has_new_fault(before, report);
        if (!looks_again)
            health_confirm(before, report);
    }
    if (!is_whole)
        admin_note(admin, "note: --timeout was too short to confirm these findings");
    *out = report_json(report);
    return ADMIN_DONE;
}

const struct admin_command admin_cluster_health = ADMIN_COMMAND("cluster", "health", "",
    "Check the cluster and print each problem with its fix; exit with 9 if action is needed",
    "tidectl cluster health -o json", NULL, 0, 0, .is_view = true, .run = health);
