/* See claim_marks.h. Times are in RFC 3339 and UTC, so their first bytes compare as text. */
#include "tools/provisioner/claim_marks.h"

#include <string.h>

#include "base/assert.h"

#define SECONDS_BYTES 19u /* of 2027-01-05T21:20:29 */
#define NAME_LETTERS  "abcdefghijklmnopqrstuvwxyz0123456789-."

static bool is_after_a_mark(const struct json_value *claims, const char *created)
{
    for (size_t i = 0; i < json_count(claims); i++) {
        const char *mark = claim_use_mark(json_at(claims, i));

        if (mark != NULL && strlen(mark) >= SECONDS_BYTES &&
            strncmp(created, mark, SECONDS_BYTES) > 0)
            return true;
    }
    return false;
}

static bool is_deleted(const struct json_value *metadata)
{
    return !json_is_nothing(json_get(metadata, "deletionTimestamp"));
}

static bool is_ready(const struct json_value *pods, const char *name)
{
    for (size_t i = 0; i < json_count(pods); i++) {
        const struct json_value *pod = json_at(pods, i), *metadata = json_get(pod, "metadata");
        const struct json_value *conditions = json_get(json_get(pod, "status"), "conditions");

        if (strcmp(json_get_text(metadata, "name", ""), name) != 0 || is_deleted(metadata))
            continue;
        for (size_t k = 0; k < json_count(conditions); k++) {
            const struct json_value *condition = json_at(conditions, k);

            if (strcmp(json_get_text(condition, "type", ""), "Ready") == 0)
                return strcmp(json_get_text(condition, "status", ""), "True") == 0;
        }
    }
    return false;
}

bool claim_marks_read(const struct json_value *claims, const struct json_value *pods, size_t index,
    struct claim_mark *out)
{
    ASSERT(index < json_count(claims));
    const struct json_value *claim = json_at(claims, index);
    const struct json_value *metadata = json_get(claim, "metadata");
    const char *name = json_get_text(metadata, "name", "");
    const char *uid = json_get_text(metadata, "uid", "");
    const char *role =
        json_get_text(json_get(metadata, "labels"), "app.kubernetes.io/component", "");

    if ((strcmp(role, "meta") != 0 && strcmp(role, "storage") != 0) ||
        claim_use_mark(claim) != NULL || is_deleted(metadata) ||
        strncmp(name, CLAIM_USE_PREFIX, strlen(CLAIM_USE_PREFIX)) != 0 ||
        name[strspn(name, NAME_LETTERS)] != 0 || uid[strspn(uid, NAME_LETTERS)] != 0)
        return false;
    *out = (struct claim_mark){ .name = name,
        .pod = name + strlen(CLAIM_USE_PREFIX),
        .uid = uid,
        .is_meta = strcmp(role, "meta") == 0,
        .is_new = is_after_a_mark(claims, json_get_text(metadata, "creationTimestamp", "")) };
    out->is_ready = is_ready(pods, out->pod);
    return true;
}
