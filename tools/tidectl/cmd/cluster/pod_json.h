/* Reads the StatefulSets and pods of the Helm chart from the JSON of Kubernetes. */
#pragma once

#include "net/json.h"
#include "tools/tidectl/core/pod_upgrade.h"

#define POD_SET_LABEL "tidemq/set" /* of a pod: the name of its StatefulSet */

/* `name` is borrowed. False: it is not a StatefulSet of the chart. */
bool pod_json_read_set(const struct json_value *json, const char *name, struct pod_set *out);
/* Returns the checksum of the release that was last applied to a StatefulSet, or "". */
const char *pod_json_set_checksum(const struct json_value *json);
/* False: the pod belongs to none of the view's sets, or it lacks a valid name or id. */
bool pod_json_read_pod(const struct json_value *json, const struct pod_view *view, struct pod *out);
