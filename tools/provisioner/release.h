/* The metadata and storage StatefulSets of a Helm release and their claims, as one look has read
 * them, and the Events that tell an operator about them. */
#pragma once

#include "tools/provisioner/api.h"
#include "tools/provisioner/core/pod_plan.h"

#define RELEASE_NAME_BYTES  64
#define RELEASE_PATH_BYTES  512
#define RELEASE_EVENTS_KEPT 64u

struct release_set {
    char name[RELEASE_NAME_BYTES];
    bool is_storage;
    struct json_value *json;
};

struct release {
    struct api *api;
    char namespace_name[RELEASE_NAME_BYTES], name[RELEASE_NAME_BYTES];
    struct release_set sets[2 * PLAN_SETS_MAX]; /* those of storage come first */
    uint32_t set_count, storage_count;
    struct json_value *claims;

    /* private */
    uint64_t event_keys[RELEASE_EVENTS_KEPT], event_count;
};

/* Takes the flags. Returns NULL, or what is wrong with them. */
const char *release_open(struct release *release, struct api *api, const char *name,
    const char *storage_sets, const char *meta_sets);
/* Replaces what the last look has read. After false, api->why has the reason. */
MUST_USE bool release_read(struct release *release);

/* Returns N if `name` is SET-N, and otherwise UINT32_MAX. */
uint32_t release_ordinal(const struct release_set *set, const char *name);
/* Returns the set's next claim from index *at on, with its pod's ordinal, or NULL at the end. */
const struct json_value *release_next_claim(
    const struct release *release, const struct release_set *set, size_t *at, uint32_t *ordinal);
/* These return a member or an annotation of an object's metadata, or an empty text. */
const char *release_metadata(const struct json_value *object, const char *key);
const char *release_annotation(const struct json_value *object, const char *key);

/* Calls api_call() for `resource` in the release's namespace, and releases `body`, which may be
 * NULL. `group` is "api/v1" or "apis/apps/v1". */
long release_call(struct release *release, const char *method, const char *group,
    const char *resource, struct json_value *body, struct json_value **answer);
/* Returns a merge patch that the server refuses with 409 if `object` has changed. */
struct json_value *release_patch_make(const struct json_value *object);
/* Creates an Event of the set, and also logs a warning. The same text is told once in ten minutes.
 * It may change api->why. */
void release_tell(struct release *release, const struct release_set *set, bool is_warning,
    const char *reason, const char *format, ...) PRINTF_LIKE(5, 6);
