/* Compute nodes as the pods of a StatefulSet: only its scale subresource is read and written. */
#include <stdlib.h>

#include "base/text.h"
#include "tools/provisioner/provisioner.h"

#define POD_SECRETS "/var/run/secrets/kubernetes.io/serviceaccount/"
#define NAME_BYTES  "abcdefghijklmnopqrstuvwxyz0123456789-."

const char *kubernetes_open(struct provisioner *self)
{
    const char *host = getenv("KUBERNETES_SERVICE_HOST"), *port = getenv("KUBERNETES_SERVICE_PORT");
    const struct provisioner_config *config = &self->config;
    const char *set = config->statefulset, *slash = set + strspn(set, NAME_BYTES);
    struct api *api = &self->api;

    if ((set[0] != 0 || config->release[0] == 0) &&
        (slash == set || *slash != '/' || slash[1] == 0 ||
            slash[1 + strspn(slash + 1, NAME_BYTES)] != 0))
        return "--statefulset: the value must have the form NAMESPACE/NAME";
    if (config->release[0] != 0) {
        const char *why = release_open(
            &self->release, api, config->release, config->storage_sets, config->meta_sets);
        if (why != NULL)
            return why;
    }
    if (api->url[0] != 0)
        return NULL;
    if (host == NULL || port == NULL)
        return "--api: this flag is required outside a Kubernetes pod";
    bool is_ipv6 = strchr(host, ':') != NULL;
    (void)text_format(api->url, sizeof(api->url), "https://%s%s%s:%s", is_ipv6 ? "[" : "", host,
        is_ipv6 ? "]" : "", port);
    api->ca_file = api->ca_file[0] != 0 ? api->ca_file : POD_SECRETS "ca.crt";
    api->token_file = api->token_file[0] != 0 ? api->token_file : POD_SECRETS "token";
    return NULL;
}

const char *kubernetes_look(struct provisioner *self)
{
    const char *set = self->config.statefulset, *slash = strchr(set, '/');
    char path[2 * CONFIG_TEXT_BYTES_MAX], patch[64];
    uint32_t wanted = wish_replicas(&self->wish);
    struct json_value *scale = NULL;

    (void)text_format(path, sizeof(path), "/apis/apps/v1/namespaces/%.*s/statefulsets/%s/scale",
        (int)(slash - set), set, slash + 1);
    long status = api_call(&self->api, "GET", path, NULL, &scale);
    uint64_t replicas = json_get_u64(json_get(scale, "spec"), "replicas", 0); /* 0 is left out */
    json_release(scale);
    if (!api_is_done(status))
        return self->api.why;
    if (wanted == 0 || replicas == wanted)
        return NULL;
    (void)text_format(patch, sizeof(patch), "{\"spec\":{\"replicas\":%u}}", wanted);
    if (!api_is_done(api_call(&self->api, "PATCH", path, patch, NULL)))
        return self->api.why;
    LOG_EVENT(self->admin.env, LOG_INFO, "statefulset.scaled", "name=%s from=%llu to=%u", set,
        (unsigned long long)replicas, wanted);
    return NULL;
}
