/* Expands the claims of a release to the size in their StatefulSet's annotation. The claim template
 * cannot change, so a new claim starts at the size of the installation and is expanded here too. */
#include "base/text.h"
#include "tools/provisioner/core/quantity.h"
#include "tools/provisioner/provisioner.h"

#define SIZE_ANNOTATION "tidemq/volume-size"
#define RETRY_LOOKS     12u /* after a refusal, which seldom ends without an operator */

static struct json_value *patch_make(const struct json_value *claim, const char *size)
{
    struct json_value *patch = release_patch_make(claim), *spec = json_make_object();
    struct json_value *resources = json_make_object(), *requests = json_make_object();

    json_put_text(requests, "storage", size);
    json_put(resources, "requests", requests);
    json_put(spec, "resources", resources);
    json_put(patch, "spec", spec);
    return patch;
}

/* Returns false if the claim stays too small. */
static bool expand(struct provisioner *self, const struct release_set *set,
    const struct json_value *claim, const char *size)
{
    const char *name = release_metadata(claim, "name");
    struct json_value *answer = NULL;
    char resource[RELEASE_PATH_BYTES], why[API_WHY_BYTES];

    (void)text_format(resource, sizeof(resource), "persistentvolumeclaims/%s", name);
    long status =
        release_call(&self->release, "PATCH", "api/v1", resource, patch_make(claim, size), &answer);
    (void)text_format(why, sizeof(why), "%s", json_get_text(answer, "message", self->api.why));
    json_release(answer);
    if (api_is_done(status)) {
        LOG_EVENT(self->admin.env, LOG_INFO, "claim.expanded", "name=%s size=%s", name, size);
        release_tell(&self->release, set, false, "VolumeExpanding",
            "The claim %s now requests %s. Its own events show the progress.", name, size);
    } else if (status != 409) {
        release_tell(&self->release, set, true, "VolumeNotExpanded",
            "The claim %s cannot grow to %s: %s. Its storage class needs allowVolumeExpansion. "
            "Otherwise set volume.size back, and %s",
            name, size, why,
            set->is_storage
                ? "raise storage.replicas for more space."
                : "replace the volumes one at a time: see docs/operating/kubernetes.md.");
    }
    return api_is_done(status) || status == 409;
}

static bool set_expand(struct provisioner *self, const struct release_set *set)
{
    const char *size = release_annotation(set->json, SIZE_ANNOTATION);
    const uint64_t size_bytes = quantity_bytes(size);
    const struct json_value *claim = NULL;
    uint32_t ordinal = 0;
    bool is_done = true;
    size_t at = 0;

    if (size_bytes == 0 && size[0] != 0)
        release_tell(&self->release, set, true, "VolumeNotExpanded",
            "The annotation " SIZE_ANNOTATION " of %s is not a size such as 100Gi.", set->name);
    while (size_bytes != 0 &&
           (claim = release_next_claim(&self->release, set, &at, &ordinal)) != NULL) {
        const char *present = json_get_text(
            json_get(json_get(json_get(claim, "spec"), "resources"), "requests"), "storage", "");
        /* Kubernetes expands only a claim that is bound. */
        bool is_bound = strcmp(json_get_text(json_get(claim, "status"), "phase", ""), "Bound") == 0;

        if (!is_bound || release_metadata(claim, "deletionTimestamp")[0] != 0 ||
            ordinal >= json_get_u64(json_get(set->json, "spec"), "replicas", 0))
            continue;
        if (quantity_bytes(present) < size_bytes)
            is_done &= expand(self, set, claim, size);
        else if (quantity_bytes(present) > size_bytes)
            release_tell(&self->release, set, true, "VolumeNotShrunk",
                "The claims of %s keep %s, because Kubernetes cannot shrink a volume to %s. Set "
                "volume.size to %s.",
                set->name, present, size, present);
    }
    return is_done;
}

void volumes_look(struct provisioner *self)
{
    bool is_done = true;

    if (env_now_ms(self->admin.env) < self->expand_at_ms)
        return;
    for (uint32_t i = 0; i < self->release.set_count; i++)
        is_done &= set_expand(self, &self->release.sets[i]);
    if (!is_done)
        self->expand_at_ms = env_now_ms(self->admin.env) + RETRY_LOOKS * self->config.look_ms;
}
