/* What instances, topics, groups and access keys may be called when they are created. The data path
 * knows more names (RocketMQ's own, with %). Each answers NULL or why not, one static sentence. */
#pragma once

#include "base/bytes.h"

#define NAME_RULE_INSTANCE_BYTES_MAX 64

const char *name_rule_instance(struct bytes name);
const char *name_rule_topic(struct bytes name);
const char *name_rule_group(struct bytes name);
const char *name_rule_access_key(struct bytes name);
