/* The judge's report: findings in order and within their limit, and the commands that they name. */
#include "meta/health/core/health_private.h"

#include "base/assert.h"
#include "net/proto/enrol.h"

void health_add(struct health_judge *judge, enum health_kind kind, struct bytes subject)
{
    struct health_report *report = judge->report;
    struct health_finding *finding = &judge->omitted;
    uint32_t at = report->count;

    while (at > 0 &&
           health_rules[report->findings[at - 1].kind].severity < health_rules[kind].severity)
        at--;
    if (report->count < HEALTH_FINDINGS_MAX)
        report->count++;
    else
        report->omitted_count++;
    if (at < report->count) {
        finding = &report->findings[at];
        memmove(finding + 1, finding, (report->count - 1 - at) * sizeof(*finding));
    }
    *finding = (struct health_finding){ .kind = kind, .about.kind = health_rules[kind].about };
    (void)text_copy(finding->subject, sizeof(finding->subject), subject);
    judge->finding = finding;
}

bool health_may_pass(const struct health_report *report)
{
    for (uint32_t i = 0; i < report->count; i++) {
        if (health_rules[report->findings[i].kind].passes)
            return true;
    }
    return false;
}

/* Of another kind counts too: a shard that had no owner and is closed now has not come to serve. */
static bool was_there(const struct health_report *first, const struct health_finding *finding)
{
    for (uint32_t i = 0; i < first->count; i++) {
        const struct health_finding *before = &first->findings[i];

        /* Without a compute node no shard serves, and the report does not list them. */
        if (before->kind == HEALTH_NO_COMPUTE &&
            health_rules[finding->kind].about == HEALTH_ABOUT_SHARD)
            return true;
        if (before->kind == HEALTH_NO_LEADER || /* that look saw nothing else */
            (strcmp(before->subject, finding->subject) == 0 &&
                (before->kind == finding->kind || finding->subject[0] != 0)))
            return true;
    }
    return first->omitted_count > 0;
}

static bool is_confirmed(const struct health_report *first, const struct health_finding *finding)
{
    return !health_rules[finding->kind].passes || finding->kind == HEALTH_NO_LEADER ||
           was_there(first, finding);
}

bool health_has_new_fault(const struct health_report *first, const struct health_report *second)
{
    for (uint32_t i = 0; i < second->count; i++) {
        const struct health_finding *finding = &second->findings[i];

        if (health_rules[finding->kind].severity != HEALTH_INFO && !is_confirmed(first, finding))
            return true;
    }
    return false;
}

void health_confirm(const struct health_report *first, struct health_report *second)
{
    uint32_t kept_count = 0;

    for (uint32_t i = 0; i < second->count; i++) {
        const struct health_finding *finding = &second->findings[i];

        if (is_confirmed(first, finding))
            memmove(&second->findings[kept_count++], finding, sizeof(*finding));
    }
    second->count = kept_count;
}

enum health_severity health_worst(const struct health_report *report)
{
    return report->count == 0 ? HEALTH_INFO : health_rules[report->findings[0].kind].severity;
}

/* ---- subjects -------------------------------------------------------------------------------- */

void health_say_named(struct health_judge *judge, enum health_subject kind, const char *names)
{
    ASSERT(kind >= HEALTH_ABOUT_ZONE);
    judge->finding->about.named_kind = kind;
    SAY(judge->finding->about.named, "%s", names);
}

/* A shard is called INSTANCE-sNUMBER. */
static struct bytes instance_of_shard(struct bytes name)
{
    while (name.size_bytes > 0 && name.base[--name.size_bytes] != '-') {
    }
    return name;
}

static struct health_named named_of(
    enum health_subject kind, struct bytes name, struct bytes subject)
{
    static const char *const kinds[HEALTH_ABOUT_COUNT] = { "cluster", "metadata", "zone", "node",
        "instance", "shard", "topic", "group" };
    struct health_named named = { .kind = kinds[kind], .name = name };

    if (kind == HEALTH_ABOUT_INSTANCE)
        named.instance = name;
    else if (kind == HEALTH_ABOUT_SHARD)
        named.instance = instance_of_shard(name);
    else if (kind == HEALTH_ABOUT_TOPIC || kind == HEALTH_ABOUT_GROUP)
        named.instance = subject;
    return named;
}

void health_about_each(const struct health_about *about, struct bytes subject,
    void (*visit)(const struct health_named *named, void *context), void *context)
{
    bool has_names = about->named[0] != 0 && strcmp(about->named, "...") != 0;
    struct health_named named = named_of(about->kind, subject, subject);

    if (about->kind != HEALTH_ABOUT_CLUSTER || !has_names)
        visit(&named, context);
    for (const char *rest = about->named; *rest != 0 && strcmp(rest, "...") != 0;) {
        const char *first = rest;

        while (*rest != 0 && *rest != ',')
            rest++;
        named = named_of(about->named_kind, bytes_make(first, (size_t)(rest - first)), subject);
        visit(&named, context);
        while (*rest == ',' || *rest == ' ')
            rest++;
    }
}

/* ---- commands -------------------------------------------------------------------------------- */

struct bytes health_host(struct bytes address)
{
    while (address.size_bytes > 0 && address.base[--address.size_bytes] != ':') {
    }
    return address;
}

void health_say_host(struct health_judge *judge, const struct meta_node *node)
{
    SAY(judge->finding->host, "%.*s", TEXT(health_host(node->rpc)));
}

struct pod_address {
    struct bytes name, space;
};

/* Kubernetes names the pod of a StatefulSet POD.SERVICE.NAMESPACE.svc.DOMAIN. */
static bool is_pod(const struct meta_node *node, struct pod_address *out)
{
    struct bytes rest = health_host(node->rpc), labels[4];

    for (size_t i = 0; i < ARRAY_COUNT(labels); i++) {
        size_t size_bytes = 0;

        while (size_bytes < rest.size_bytes && rest.base[size_bytes] != '.')
            size_bytes++;
        if (size_bytes == 0)
            return false;
        labels[i] = bytes_make(rest.base, size_bytes);
        rest = bytes_after(rest, size_bytes + (size_bytes < rest.size_bytes));
    }
    *out = (struct pod_address){ .name = labels[0], .space = labels[2] };
    return bytes_equal_text(labels[3], "svc");
}

/* Without a leader there may be no rows, but there are members. */
static bool is_on_kubernetes(const struct health_facts *facts, struct pod_address *out)
{
    return facts->member_count > 0 &&
           is_pod(&(struct meta_node){ .rpc = facts->members[0].rpc }, out);
}

void health_say_start_storage(struct health_judge *judge)
{
    struct pod_address pod;

    if (is_on_kubernetes(judge->facts, &pod))
        COMMAND(judge, "kubectl -n %.*s describe pods -l role=storage", TEXT(pod.space));
    else
        COMMAND(judge, "%s",
            judge->facts->is_dev ? "tidectl dev status" : "systemctl start tidemq-storage");
}

void health_say_start(struct health_judge *judge, const char *verb, const struct meta_node *node)
{
    struct pod_address pod;

    if (is_pod(node, &pod)) {
        /* Kubernetes starts pods by itself, so what helps is the reason why it has not. */
        COMMAND(judge, "kubectl -n %.*s %s pod %.*s", TEXT(pod.space),
            strcmp(verb, "start") == 0 ? "describe" : "delete", TEXT(pod.name));
    } else if (!judge->facts->is_dev) {
        COMMAND(judge, "systemctl %s tidemq-%s", verb, enrol_role_name(node->role));
        health_say_host(judge, node);
    } else if (bytes_equal(node->name, node->rpc)) { /* nobody could tell its name */
        COMMAND(judge, "tidectl dev status");
    } else if (strcmp(verb, "start") == 0) {
        COMMAND(judge, "tidectl dev start %.*s", TEXT(node->name));
    } else {
        COMMAND(judge, "tidectl dev kill %.*s && tidectl dev start %.*s", TEXT(node->name),
            TEXT(node->name));
    }
}

void health_say_log(struct health_judge *judge, const struct meta_node *node)
{
    struct pod_address pod;

    if (is_pod(node, &pod)) {
        COMMAND(judge, "kubectl -n %.*s logs %.*s --tail 100", TEXT(pod.space), TEXT(pod.name));
        return;
    }
    if (judge->facts->is_dev) {
        COMMAND(judge, "tidectl dev logs %.*s", TEXT(node->name));
        return;
    }
    COMMAND(judge, "journalctl -u tidemq-%s -n 100", enrol_role_name(node->role));
    health_say_host(judge, node);
}

void health_say_add(struct health_judge *judge, uint8_t role)
{
    struct pod_address pod;

    if (is_on_kubernetes(judge->facts, &pod)) {
        COMMAND(judge, "helm -n %.*s upgrade RELEASE CHART --reuse-values --set %s.replicas=N",
            TEXT(pod.space), enrol_role_name(role));
        return;
    }
    COMMAND(judge, "tidectl %s %s", judge->facts->is_dev ? "dev add" : "token create --role",
        enrol_role_name(role));
}

void health_list_add(char *list, size_t list_bytes, struct bytes name)
{
    size_t used = strlen(list);

    if (used >= 3 && strcmp(list + used - 3, "...") == 0)
        return;
    if (used + name.size_bytes + 8 > list_bytes)
        name = BYTES_LITERAL("...");
    (void)text_format(list + used, list_bytes - used, "%s%.*s", used == 0 ? "" : ", ", TEXT(name));
}
