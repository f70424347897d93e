/* What instances, topics, groups and access keys may be called when they are created. The data path
 * knows more names (RocketMQ's own, with %). Each answers NULL or why not, one static sentence. */
#pragma once

#include "base/bytes.h"

#define NAME_RULE_INSTANCE_BYTES_MAX 64

const char *name_rule_instance(struct bytes name);
const char *name_rule_broker(struct bytes name);
/* `format` is the cluster's. From FORMAT_CLASSIC on, a name may contain the % and | of classic
 * clients' namespaces, and the trace topic can be created. From FORMAT_SETTINGS on, so can the
 * topic of Apache's benchmark programs. */
const char *name_rule_topic(struct bytes name, uint32_t format);
const char *name_rule_group(struct bytes name, uint32_t format);
const char *name_rule_access_key(struct bytes name, uint32_t format);
