/* What the settings of a topic or a group may be. The metadata service decides by these rules, and
 * `tidectl apply` checks a file by them before it changes anything. Each function answers NULL or
 * why not, one static sentence. */
#pragma once

#include "net/proto/meta_rpc.h"

/* An instance has no more than these, because every node keeps all of them in memory. */
#define FSM_TOPICS_MAX 16384u
#define FSM_GROUPS_MAX 16384u

#define ROW_RULE_CEILING   "a tenant's own cap is above 0 and below the operator's cap"
#define ROW_RULE_TOPIC_CAP "a topic's cap is 1 to 100000000 TPS"

const char *row_rule_topic(const struct meta_topic *topic);
const char *row_rule_lite_ttl(const struct meta_topic *topic);     /* a part of the one before */
const char *row_rule_write_queues(const struct meta_topic *topic); /* another part of it */
const char *row_rule_group(const struct meta_group *group);
