/* Names at Apache RocketMQ: which topics and groups it makes for itself, and how it names the
 * topics of a group. */
#pragma once

#include "base/bytes.h"

#define APACHE_RETRY_PREFIX "%RETRY%"
#define APACHE_DEAD_PREFIX  "%DLQ%"
/* The group that the mirror pulls with. Every broker makes it at its start, for mqadmin. A pull
 * with any other name would create that group, or fail where autoCreateSubscriptionGroup is off. */
#define APACHE_READER_GROUP "TOOLS_CONSUMER"

/* The arguments of "%.*s". */
#define APACHE_TEXT(text)                                                                          \
    (int)(text).size_bytes, (text).size_bytes > 0 ? (const char *)(text).base : ""

/* Orders names by their bytes. */
int apache_names_compare(struct bytes a, struct bytes b);
/* For qsort() and bsearch() on structs whose first member is their name. */
int apache_names_compare_rows(const void *a, const void *b);
/* Returns the row with this name from such a sorted array, or NULL. */
void *apache_names_find(struct bytes name, const void *rows, size_t count, size_t row_bytes);

/* Takes `prefix` off the name, if the name begins with it. */
bool apache_names_strip(struct bytes *name, const char *prefix);
bool apache_names_contain(struct bytes text, const char *part);

/* It does not know the topics that are named after a broker or a cluster. */
bool apache_names_is_system_topic(struct bytes name);
bool apache_names_is_system_group(struct bytes name);
