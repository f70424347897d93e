/* Distinguishes a pod's new PersistentVolumeClaim from its old one, which may look empty
 * because its volume is not mounted. A claim gets a mark when its pod is ready for the first time.
 *
 * Claims from before the first mark, such as those of an earlier version, have had no chance to get
 * one. So a claim is new only if it has no mark and was created after some other claim got one. */
#pragma once

#include "tools/admin/cluster/claim_use.h"

struct claim_mark {
    const char *name, *pod, *uid; /* borrowed from the list */
    bool is_meta;
    bool is_new;
    bool is_ready; /* its pod is */
};

/* `claims` and `pods` are the items of two lists, and the claims were listed first. Returns false
 * if the claim at `index` needs nothing: it has a mark, is being deleted, or belongs to no node. */
bool claim_marks_read(const struct json_value *claims, const struct json_value *pods, size_t index,
    struct claim_mark *out);
