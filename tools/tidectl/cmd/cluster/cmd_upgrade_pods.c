/* tidectl upgrade pods: the upgrade pod of the Helm chart. It looks at the StatefulSets and their
 * pods, takes the step that core/pod_upgrade.h decides, and repeats that until all pods are up to
 * date, or with --follow until it is stopped. It stores nothing, so it may be killed at any time,
 * and two of them may run at once. */
#include <stdio.h>

#include "base/text.h"
#include "tools/tidectl/cmd/cluster/cmd_cluster.h"
#include "tools/tidectl/cmd/cluster/kubernetes.h"
#include "tools/tidectl/cmd/cluster/pod_json.h"

#define LOOK_MS    2000u
#define IDLE_MS    10000u /* between two looks while no pod is outdated */
#define PATH_BYTES ((ADMIN_REPEAT_MAX + 1) * (size_t)POD_NAME_BYTES)
#define LINE_BYTES 1024

struct upgrade {
    struct admin *admin;
    struct kubernetes_server server;
    const struct admin_flag_value *set_names;
    const char *checksum;     /* NULL: any */
    struct pod_view view;     /* the last look that succeeded */
    char printed[LINE_BYTES]; /* the last line, which is not repeated */
};

const struct admin_flag cmd_container_upgrade_flags[] = {
    ADMIN_FLAG(LIST, "statefulset", "NAME",
        "StatefulSet to upgrade; repeat for each one of the installation"),
    ADMIN_FLAG(TEXT, "kubernetes", "HOST:PORT", "Kubernetes API server"),
    ADMIN_FLAG(
        TEXT, "account", "DIR", "directory with a service account's token, ca.crt and namespace"),
    ADMIN_FLAG(TEXT, "checksum", "TEXT",
        "first wait until each StatefulSet has this annotation tidemq/checksum"),
    ADMIN_FLAG(BOOL, "follow", "", "keep running, and roll out later changes too"),
    { 0 },
};

static int refusal_report(const char *what, uint64_t http_status, const struct json_value *answer)
{
    enum admin_code code = http_status == 404 ? ADMIN_NOT_FOUND : ADMIN_FAILED;

    if (http_status == 401 || http_status == 403)
        code = ADMIN_DENIED;
    return tool_fail(code, what, NULL, "Kubernetes returned status %u: %s", (unsigned)http_status,
        json_get_text(answer, "message", "no reason is given"));
}

/* ---- one look -------------------------------------------------------------------------------- */

/* `out` is the caller's to release, also after a failure. */
static int get(struct upgrade *upgrade, const char *what, const char *api, const char *path,
    struct json_value **out)
{
    const struct kubernetes_request request = { "GET", api, path, NULL };
    uint64_t http_status = 0;
    int code = kubernetes_call(upgrade->admin, &upgrade->server, &request, &http_status, out);

    return code != ADMIN_DONE || http_status == 200 ? code
                                                    : refusal_report(what, http_status, *out);
}

static int set_read(struct upgrade *upgrade, const char *name, struct pod_set *out)
{
    struct json_value *json = NULL;
    char path[2 * POD_NAME_BYTES];

    (void)text_format(path, sizeof(path), "statefulsets/%s", name);
    int code = get(upgrade, name, "apis/apps/v1", path, &json);
    if (code == ADMIN_DONE && !pod_json_read_set(json, name, out))
        code = tool_fail(ADMIN_USAGE, name, NULL, "this is not a StatefulSet of the TideMQ chart");
    out->lacks_change =
        upgrade->checksum != NULL && strcmp(pod_json_set_checksum(json), upgrade->checksum) != 0;
    json_release(json);
    return code;
}

/* One request lists all pods, so their states are those of one moment. */
static int pods_read(struct upgrade *upgrade, struct pod_view *view)
{
    char path[PATH_BYTES] = "pods?labelSelector=" POD_SET_LABEL "+in+(";
    struct json_value *json = NULL;

    for (unsigned i = 0; i < view->set_count; i++) {
        size_t used_bytes = strlen(path);

        (void)text_format(path + used_bytes, sizeof(path) - used_bytes, "%s%c", view->sets[i].name,
            i + 1 < view->set_count ? ',' : ')');
    }
    int code = get(upgrade, "pods", "api/v1", path, &json);
    const struct json_value *items = json_get(json, "items");

    view->pods =
        (struct pod *)mem_alloc(upgrade->admin->mem, (json_count(items) + 1) * sizeof(*view->pods));
    for (size_t i = 0; i < json_count(items); i++) {
        if (pod_json_read_pod(json_at(items, i), view, &view->pods[view->pod_count]))
            view->pod_count++;
    }
    json_release(json);
    return code;
}

static void view_free(struct mem *mem, struct pod_view *view)
{
    mem_free(mem, view->sets);
    mem_free(mem, view->pods);
}

static int look(struct upgrade *upgrade)
{
    struct admin *admin = upgrade->admin;
    struct pod_view view = { .set_count = upgrade->set_names->list_count };
    int code = ADMIN_DONE;

    view.sets = (struct pod_set *)mem_alloc(admin->mem, view.set_count * sizeof(*view.sets));
    for (unsigned i = 0; code == ADMIN_DONE && i < view.set_count; i++)
        code = set_read(upgrade, upgrade->set_names->list[i], &view.sets[i]);
    if (code == ADMIN_DONE)
        code = pods_read(upgrade, &view);
    if (code != ADMIN_DONE) {
        view_free(admin->mem, &view);
        return code;
    }
    view.now_ms = env_now_ns(admin->env) / 1000000;
    pod_upgrade_track(&upgrade->view, &view);
    view_free(admin->mem, &upgrade->view);
    upgrade->view = view;
    return ADMIN_DONE;
}

/* ---- one step -------------------------------------------------------------------------------- */

static void step_print(struct upgrade *upgrade, const struct pod_step *step)
{
    static const char *const actions[] = {
        [POD_DONE] = "done", [POD_WAIT] = "wait", [POD_EVICT] = "evict", [POD_DELETE] = "delete"
    };
    const char *action = actions[step->action];
    char line[LINE_BYTES];

    if (tool_is_json())
        (void)text_format(line, sizeof(line),
            "{\"action\": \"%s\", \"name\": \"%s\", \"reason\": \"%s\"}", action, step->name,
            step->reason);
    else
        (void)text_format(line, sizeof(line), "%s: %s %s", action, step->name, step->reason);
    if (strcmp(line, upgrade->printed) == 0)
        return;
    memcpy(upgrade->printed, line, sizeof(line));
    printf("%s\n", line);
    (void)fflush(stdout);
}

/* The preconditions keep the request from hitting a successor of the pod, or a pod that has become
 * ready since the look. */
static struct json_value *restart_body_make(const struct pod_step *step)
{
    struct json_value *options = json_make_object(), *preconditions = json_make_object();

    json_put_text(preconditions, "uid", step->pod->uid);
    if (step->action == POD_DELETE)
        json_put_text(preconditions, "resourceVersion", step->pod->resource_version);
    json_put(options, "preconditions", preconditions);
    if (step->action == POD_DELETE)
        return options;

    struct json_value *eviction = json_make_object(), *metadata = json_make_object();

    json_put_text(eviction, "apiVersion", "policy/v1");
    json_put_text(eviction, "kind", "Eviction");
    json_put_text(metadata, "name", step->pod->name);
    json_put(eviction, "metadata", metadata);
    json_put(eviction, "deleteOptions", options);
    return eviction;
}

/* A pod that is not ready is deleted, because its eviction is refused while a second pod is down,
 * and that is when an upgrade is needed most. */
static int restart(struct upgrade *upgrade, struct pod_step *step)
{
    const bool is_eviction = step->action == POD_EVICT;
    struct json_value *body = restart_body_make(step), *answer = NULL;
    char path[2 * POD_NAME_BYTES];
    const struct kubernetes_request request = { is_eviction ? "POST" : "DELETE", "api/v1", path,
        body };
    uint64_t http_status = 0;

    (void)text_format(path, sizeof(path), "pods/%s%s", step->name, is_eviction ? "/eviction" : "");
    int code = kubernetes_call(upgrade->admin, &upgrade->server, &request, &http_status, &answer);
    if (code == ADMIN_DONE && (http_status == 404 || http_status == 409 || http_status == 429)) {
        step->action = POD_WAIT;
        step->reason = http_status == 429 ? "may not be evicted now: see its disruption budget"
                                          : "has just changed";
    } else if (code == ADMIN_DONE && http_status >= 300) {
        code = refusal_report(step->name, http_status, answer);
    }
    json_release(body);
    json_release(answer);
    return code;
}

static int round_run(struct upgrade *upgrade, bool *is_done)
{
    ADMIN_TRY(look(upgrade));
    /* A single look cannot observe a pause, so a dry run shows the step that follows it. */
    if (upgrade->admin->is_dry_run)
        upgrade->view.now_ms = UINT64_MAX;
    struct pod_step step = pod_upgrade_plan(&upgrade->view);
    if (step.pod != NULL && !upgrade->admin->is_dry_run)
        ADMIN_TRY(restart(upgrade, &step));
    step_print(upgrade, &step);
    *is_done = step.action == POD_DONE;
    return ADMIN_DONE;
}

/* ---- the command ----------------------------------------------------------------------------- */

static int flags_check(const struct upgrade *upgrade)
{
    const struct admin_flag_value *names = upgrade->set_names;

    if (names->list_count == 0 || upgrade->server.address == NULL ||
        upgrade->server.account == NULL)
        return tool_fail(ADMIN_USAGE, "upgrade pods", "-h lists the flags",
            "--statefulset, --kubernetes and --account are required");
    for (unsigned i = 0; i < names->list_count; i++) {
        if (!kubernetes_name_is_good(bytes_from_text(names->list[i])))
            return tool_fail(
                ADMIN_USAGE, "--statefulset", NULL, "\"%s\" is not a valid name", names->list[i]);
        for (unsigned k = 0; k < i; k++) {
            if (strcmp(names->list[k], names->list[i]) == 0)
                return tool_fail(
                    ADMIN_USAGE, "--statefulset", NULL, "%s is named twice", names->list[i]);
        }
    }
    return ADMIN_DONE;
}

int cmd_container_upgrade(struct admin *admin, const struct admin_args *args)
{
    struct upgrade upgrade = { .admin = admin,
        .server = { admin_args_text(args, "kubernetes", NULL),
            admin_args_text(args, "account", NULL) },
        .set_names = admin_args_value(args, "statefulset"),
        .checksum = admin_args_text(args, "checksum", NULL) };
    const bool follows = admin_args_has(args, "follow");
    bool is_done = false;
    int code = flags_check(&upgrade);

    if (code != ADMIN_DONE)
        return code;
    /* With exit 0, Kubernetes would take the upgrade for complete. */
    cmd_container_end_on_signal(admin, follows ? ADMIN_DONE : ADMIN_FAILED);
    for (;;) {
        code = round_run(&upgrade, &is_done);
        if ((is_done && !follows) || admin->is_dry_run || code == ADMIN_USAGE)
            break;
        if (!admin_pause(admin, is_done ? IDLE_MS : LOOK_MS, UINT64_MAX)) {
            if (code == ADMIN_DONE && !is_done)
                code = tool_fail(ADMIN_FAILED, "upgrade pods", "run the command again to continue",
                    "--timeout expired before all pods were up to date and ready");
            break;
        }
    }
    view_free(admin->mem, &upgrade.view);
    return code;
}
