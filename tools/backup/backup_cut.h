/* What a backup is to hold. First each shard's owner says how far its log is committed, then the
 * metadata is taken. So the metadata is never older than a log: it knows every topic, group and
 * segment that the logs speak of. Where it is newer, a topic or group is still empty, or one that
 * was deleted leaves records that the restored shard forgets like any other. */
#pragma once

#include "tools/admin/admin_meta.h"
#include "net/proto/catalog.h"

struct backup_cut {
    struct catalog catalog; /* its pieces name segments; they say nothing of files yet */
    /* For each shard: it was trimmed between the two steps, perhaps beyond the checkpoint that its
     * last block here names, or beyond messages that still wait at that block. */
    bool *is_trimmed;
    /* For each shard, set by who copies: the cluster no longer has what this cut needs of it. */
    bool *is_overtaken;
};

/* An enum admin_code. Rows borrow from `meta`. A shard that has no owner until --timeout ends where
 * its blocks themselves prove a commit, and is marked.
 * `cut` is all 0, or the one before. Of that the ends stay which were not overtaken: so a shard
 * with a short retention does not wait for the others a second time. */
int backup_cut_take(struct admin_meta *meta, struct backup_cut *cut);
void backup_cut_deinit(struct backup_cut *cut, struct mem *mem);
/* Asks the owner that the view names. */
MUST_USE enum status backup_cut_ask_owner(
    struct admin_meta *meta, const struct meta_shard *shard, struct backup_committed *out);
/* One READ. The result lives until the next call to a node. */
struct storage_read_result;
MUST_USE enum status backup_cut_read(struct admin_meta *meta, struct uuid node,
    struct segment_id segment, uint64_t index, uint32_t bytes_max, struct storage_read_result *out);
