/* See release.h. */
#include "tools/provisioner/release.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/checksum.h"
#include "base/text.h"

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789-."
#define CLAIM_PREFIX    "data-"
#define EVENT_REPEAT_MS 600000u
#define MESSAGE_BYTES   1024

/* Copies the name at *text, which must end with `end`, or with the text if `may_be_last`. */
static bool name_take(const char **text, char end, bool may_be_last, char *out)
{
    size_t size_bytes = strspn(*text, NAME_CHARACTERS);
    char next = (*text)[size_bytes];

    if (size_bytes == 0 || (next != end && !(may_be_last && next == 0)) ||
        !text_copy(out, RELEASE_NAME_BYTES, bytes_make(*text, size_bytes)))
        return false;
    *text += size_bytes + (next != 0);
    return true;
}

static bool sets_take(struct release *release, const char *names, bool is_storage)
{
    for (uint32_t count = 0; *names != 0; count++) {
        if (count == PLAN_SETS_MAX ||
            !name_take(&names, ',', true, release->sets[release->set_count].name))
            return false;
        release->sets[release->set_count++].is_storage = is_storage;
    }
    return true;
}

const char *release_open(struct release *release, struct api *api, const char *name,
    const char *storage_sets, const char *meta_sets)
{
    release->api = api;
    if (!name_take(&name, '/', false, release->namespace_name) ||
        !name_take(&name, 0, true, release->name))
        return "--release: the value must have the form NAMESPACE/NAME";
    if (!sets_take(release, storage_sets, true) || release->set_count == 0)
        return "--storage-sets: name 1 to 64 StatefulSets, separated by commas";
    release->storage_count = release->set_count;
    if (!sets_take(release, meta_sets, false))
        return "--meta-sets: name at most 64 StatefulSets, separated by commas";
    return NULL;
}

long release_call(struct release *release, const char *method, const char *group,
    const char *resource, struct json_value *body, struct json_value **answer)
{
    struct mem *mem = release->api->admin->mem;
    char *text = body != NULL ? json_print(mem, body, JSON_STYLE_WIRE) : NULL;
    char path[2 * RELEASE_PATH_BYTES];

    (void)text_format(
        path, sizeof(path), "/%s/namespaces/%s/%s", group, release->namespace_name, resource);
    long status = api_call(release->api, method, path, text, answer);
    mem_free(mem, text);
    json_release(body);
    return status;
}

static bool get(
    struct release *release, const char *group, const char *resource, struct json_value **out)
{
    /* A call blocks the event loop. After many in a row, the watch would count as silent. */
    (void)admin_pause(release->api->admin, 1, UINT64_MAX);
    json_release(*out);
    if (!api_is_done(release_call(release, "GET", group, resource, NULL, out)))
        return false;
    if (release_metadata(*out, "resourceVersion")[0] != 0)
        return true;
    (void)text_format(release->api->why, sizeof(release->api->why),
        "GET %s: the answer is not a Kubernetes object", resource);
    return false;
}

bool release_read(struct release *release)
{
    char resource[RELEASE_PATH_BYTES];

    for (uint32_t i = 0; i < release->set_count; i++) {
        (void)text_format(resource, sizeof(resource), "statefulsets/%s", release->sets[i].name);
        if (!get(release, "apis/apps/v1", resource, &release->sets[i].json))
            return false;
    }
    (void)text_format(resource, sizeof(resource),
        "persistentvolumeclaims?labelSelector=app.kubernetes.io/instance%%3D%s", release->name);
    return get(release, "api/v1", resource, &release->claims);
}

uint32_t release_ordinal(const struct release_set *set, const char *name)
{
    size_t set_bytes = strlen(set->name);
    uint64_t ordinal = 0;

    if (strncmp(name, set->name, set_bytes) != 0 || name[set_bytes] != '-')
        return UINT32_MAX;
    const char *digits = name + set_bytes + 1;
    if (text_parse_u64(bytes_from_text(digits), &ordinal) != STATUS_OK ||
        ordinal >= PLAN_PODS_MAX || (digits[0] == '0' && digits[1] != 0))
        return UINT32_MAX;
    return (uint32_t)ordinal;
}

const struct json_value *release_next_claim(
    const struct release *release, const struct release_set *set, size_t *at, uint32_t *ordinal)
{
    const struct json_value *items = json_get(release->claims, "items");

    while (*at < json_count(items)) {
        const struct json_value *claim = json_at(items, (*at)++);
        const char *name = release_metadata(claim, "name");

        if (strncmp(name, CLAIM_PREFIX, strlen(CLAIM_PREFIX)) != 0)
            continue;
        *ordinal = release_ordinal(set, name + strlen(CLAIM_PREFIX));
        if (*ordinal != UINT32_MAX)
            return claim;
    }
    return NULL;
}

const char *release_metadata(const struct json_value *object, const char *key)
{
    return json_get_text(json_get(object, "metadata"), key, "");
}

const char *release_annotation(const struct json_value *object, const char *key)
{
    return json_get_text(json_get(json_get(object, "metadata"), "annotations"), key, "");
}

struct json_value *release_patch_make(const struct json_value *object)
{
    struct json_value *patch = json_make_object(), *metadata = json_make_object();

    json_put_text(metadata, "resourceVersion", release_metadata(object, "resourceVersion"));
    json_put(patch, "metadata", metadata);
    return patch;
}

/* ---- events ---------------------------------------------------------------------------------- */

/* All provisioners give an Event the same name, so the server keeps only the first. */
static struct json_value *event_make(
    const struct release *release, const struct release_set *set, uint64_t key, uint64_t wall_ms)
{
    struct json_value *event = json_make_object(), *metadata = json_make_object();
    struct json_value *object = json_make_object(), *source = json_make_object();
    char name[2 * RELEASE_NAME_BYTES], time[TEXT_TIME_BYTES];

    (void)text_format(name, sizeof(name), "%s.%016llx", set->name, (unsigned long long)key);
    json_put_text(metadata, "name", name);
    json_put(event, "metadata", metadata);
    json_put_text(object, "apiVersion", "apps/v1");
    json_put_text(object, "kind", "StatefulSet");
    json_put_text(object, "namespace", release->namespace_name);
    json_put_text(object, "name", set->name);
    json_put_text(object, "uid", release_metadata(set->json, "uid"));
    json_put(event, "involvedObject", object);
    json_put_text(source, "component", "tidemq-provisioner");
    json_put(event, "source", source);
    text_time(wall_ms, time);
    json_put_text(event, "firstTimestamp", time);
    json_put_text(event, "lastTimestamp", time);
    json_put_u64(event, "count", 1);
    return event;
}

void release_tell(struct release *release, const struct release_set *set, bool is_warning,
    const char *reason, const char *format, ...)
{
    struct env *env = release->api->admin->env;
    const uint64_t wall_ms = env_wall_ms(env);
    char message[MESSAGE_BYTES];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(message, sizeof(message), format, arguments);
    va_end(arguments);
    uint64_t key = checksum_xxh3_seeded(bytes_from_text(message), wall_ms / EVENT_REPEAT_MS);
    for (uint32_t i = 0; i < RELEASE_EVENTS_KEPT; i++) {
        if (release->event_keys[i] == key)
            return;
    }
    release->event_keys[release->event_count++ % RELEASE_EVENTS_KEPT] = key;
    if (is_warning)
        LOG_EVENT(env, LOG_WARN, "provisioner.failed", "reason=\"%s\"", message);

    struct json_value *event = event_make(release, set, key, wall_ms);
    json_put_text(event, "type", is_warning ? "Warning" : "Normal");
    json_put_text(event, "reason", reason);
    json_put_text(event, "message", message);
    /* The log has the same facts, so a lost Event stops nothing. */
    (void)release_call(release, "POST", "api/v1", "events", event, NULL);
}
