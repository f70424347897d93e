/* Names at Apache RocketMQ: which topics and groups it makes for itself, and how it names the
 * topics of a group. */
#pragma once

#include "tools/mirror/mirror_catalog.h"

#define APACHE_RETRY_PREFIX "%RETRY%"
#define APACHE_DEAD_PREFIX  "%DLQ%"
/* The group that the mirror pulls with. Every broker makes it at its start, for mqadmin. A pull
 * with any other name would create that group, or fail where autoCreateSubscriptionGroup is off. */
#define APACHE_READER_GROUP "TOOLS_CONSUMER"

/* Takes `prefix` off the name, if the name begins with it. */
bool apache_names_strip(struct bytes *name, const char *prefix);
bool apache_names_contain(struct bytes text, const char *part);

/* It does not know the topics that are named after a broker or a cluster. */
bool apache_names_is_system_topic(struct bytes name);
bool apache_names_is_system_group(struct bytes name);
