/* A node's preparation to own a shard that another one still serves: it loads the checkpoint, folds
 * the log up to the commit position, and tells meta, which then has the owner seal. What it has
 * read goes to the shard that is created here after that (shard_options.standby).
 *
 *   ASKING -> PROBING <-> REPLAYING
 *    (meta)   (storage)   (storage)
 *       '--------'-----------'--caught up, or failed--> TELLING -> READY
 *
 * It holds no epoch and only reads from storage. Nothing depends on it but the length of the pause:
 * log_replay.h decides whether what it has read is used. */
#pragma once

#include "compute/shard/shard_options.h"

struct standby_options {
    struct env *env;
    struct shard_id id;
    struct owner_id owner;     /* this node */
    struct meta_client *meta;  /* borrowed */
    struct storage_link *link; /* borrowed */
    uint64_t cache_bytes_max;
    void (*on_read)(void *context); /* it reads no more; once, not after close */
    void *context;
};

struct standby *standby_create(const struct standby_options *options);
/* Waits for what is in flight, then `closed`, from the loop; the standby is gone. */
void standby_close(struct standby *standby, void (*closed)(void *context), void *context);
