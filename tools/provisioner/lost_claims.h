/* Lets a metadata or storage pod with a new claim replace its silent old self. The claims' marks
 * show that a claim is new (claim_marks.h), and the leader says when the old node may be
 * removed (net/proto/replacement.h). Each step is idempotent, so several provisioners may run. */
#pragma once

#include "tools/admin/admin_meta.h"
#include "tools/provisioner/api.h"

/* `release` is the label app.kubernetes.io/instance. Returns NULL, or what is wrong. */
const char *lost_claims_look(
    struct admin_meta *meta, struct api *api, const char *namespace_name, const char *release);
