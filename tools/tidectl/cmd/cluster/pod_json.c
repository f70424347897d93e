/* See pod_json.h. */
#include "tools/tidectl/cmd/cluster/pod_json.h"

#include "base/text.h"
#include "tools/tidectl/cmd/cluster/kubernetes.h"

#define PAUSE_SECONDS_MAX INT32_MAX

/* The value of the label app.kubernetes.io/component, and the name of the node's container. */
static const char *const role_names[] = {
    [POD_STORAGE] = "storage", [POD_COMPUTE] = "compute", [POD_META] = "meta"
};

static const char *label_of(const struct json_value *json, const char *label)
{
    return json_get_text(json_get(json_get(json, "metadata"), "labels"), label, "");
}

/* The element of `array` whose member `key` is `value`, or NULL. */
static const struct json_value *element_find(
    const struct json_value *array, const char *key, const char *value)
{
    for (size_t i = 0; i < json_count(array); i++) {
        if (strcmp(json_get_text(json_at(array, i), key, ""), value) == 0)
            return json_at(array, i);
    }
    return NULL;
}

/* False: it is missing or too long. */
static bool member_copy(const struct json_value *json, const char *key, char *out, size_t out_bytes)
{
    return text_copy(out, out_bytes, bytes_from_text(json_get_text(json, key, ""))) && out[0] != 0;
}

bool pod_json_read_set(const struct json_value *json, const char *name, struct pod_set *out)
{
    const struct json_value *spec = json_get(json, "spec"), *status = json_get(json, "status");
    const char *role = label_of(json, "app.kubernetes.io/component");

    for (size_t i = 0; i < ARRAY_COUNT(role_names); i++) {
        if (strcmp(role, role_names[i]) != 0)
            continue;
        *out = (struct pod_set){ .name = name,
            .role = (enum pod_role)i,
            .replica_count = (uint32_t)u64_min(json_get_u64(spec, "replicas", 1), UINT32_MAX),
            .pause_ms =
                u64_min(json_get_u64(spec, "minReadySeconds", 0), PAUSE_SECONDS_MAX) * 1000 };
        if (json_get_u64(status, "observedGeneration", 0) >=
            json_get_u64(json_get(json, "metadata"), "generation", 1))
            (void)member_copy(status, "updateRevision", out->revision, sizeof(out->revision));
        return true;
    }
    return false;
}

const char *pod_json_set_checksum(const struct json_value *json)
{
    return json_get_text(
        json_get(json_get(json, "metadata"), "annotations"), "tidemq/checksum", "");
}

bool pod_json_read_pod(const struct json_value *json, const struct pod_view *view, struct pod *out)
{
    const struct json_value *metadata = json_get(json, "metadata");
    const struct json_value *status = json_get(json, "status");
    struct pod pod = { .set = NULL };

    for (unsigned i = 0; i < view->set_count; i++) {
        if (strcmp(view->sets[i].name, label_of(json, POD_SET_LABEL)) == 0)
            pod.set = &view->sets[i];
    }
    if (pod.set == NULL || !member_copy(metadata, "name", pod.name, sizeof(pod.name)) ||
        !kubernetes_name_is_good(bytes_from_text(pod.name)) ||
        !member_copy(metadata, "uid", pod.uid, sizeof(pod.uid)) ||
        !member_copy(
            metadata, "resourceVersion", pod.resource_version, sizeof(pod.resource_version)))
        return false;
    const struct json_value *ready = element_find(json_get(status, "conditions"), "type", "Ready");
    const struct json_value *container =
        element_find(json_get(status, "containerStatuses"), "name", role_names[pod.set->role]);
    const struct json_value *running = json_get(json_get(container, "state"), "running");

    if (json_get_text(metadata, "deletionTimestamp", NULL) != NULL)
        pod.state = POD_TERMINATING;
    else if (strcmp(json_get_text(ready, "status", ""), "True") == 0)
        pod.state = POD_READY;
    else
        pod.state = running != NULL ? POD_UNREADY : POD_STOPPED;
    pod.is_outdated = strcmp(label_of(json, "controller-revision-hash"), pod.set->revision) != 0;
    (void)text_format(pod.mark, sizeof(pod.mark), "%s %s %s", pod.uid,
        json_get_text(ready, "lastTransitionTime", ""), json_get_text(running, "startedAt", ""));
    *out = pod;
    return true;
}
