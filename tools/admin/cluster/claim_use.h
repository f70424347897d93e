/* The mark of a PersistentVolumeClaim that holds the data of a node. The provisioner sets it. */
#pragma once

#include "net/json.h"

#define CLAIM_USE_ANNOTATION "tidemq/used-since"
#define CLAIM_USE_PREFIX     "data-" /* of a node's claim; the pod's name follows */

/* Returns NULL if the claim has no mark. */
static inline const char *claim_use_mark(const struct json_value *claim)
{
    return json_get_text(
        json_get(json_get(claim, "metadata"), "annotations"), CLAIM_USE_ANNOTATION, NULL);
}
