/* Finds shards in a view, and asks their owners how they are. */
#pragma once

#include "net/proto/shard_report.h"
#include "tools/admin/admin_meta.h"

#define SHARD_NAME_BYTES (NAME_BYTES_MAX + 16)

/* Writes "<instance>-s<k>", as clients see it. */
void admin_shard_name(
    const struct admin_view *view, const struct meta_row *shard, char name[SHARD_NAME_BYTES]);
/* These two return NULL if there is no such shard. `wanted` is a name or an id. */
const struct meta_row *admin_shard_find(const struct admin_view *view, const char *wanted);
MUST_USE enum status admin_shard_report(struct admin_meta *meta, const struct meta_node *owner,
    struct shard_id id, struct shard_report *out);
