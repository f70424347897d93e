/* The state as a file, for raft_snapshot.h: made of state.db beside its work, and put in its place.
 * Whoever watched the old state begins again. */
#include "base/assert.h"
#include "meta/metadata_node_private.h"

enum status metadata_node_copy_begin(void *context, const char *path)
{
    struct metadata_node *node = (struct metadata_node *)context;

    ASSERT(node->copy == NULL);
    return store_copy_begin(node->store, node->env->mem, env_sql_vfs(node->env), path, &node->copy);
}

enum status metadata_node_copy_step(void *context, bool *is_done, struct raft_node_copy *out)
{
    struct metadata_node *node = (struct metadata_node *)context;
    struct store_copy_mark mark;

    TRY(store_copy_step(node->copy, is_done, &mark));
    if (*is_done)
        *out = (struct raft_node_copy){ mark.index, mark.hash };
    return STATUS_OK;
}

void metadata_node_copy_end(void *context)
{
    struct metadata_node *node = (struct metadata_node *)context;

    store_copy_end(node->copy);
    node->copy = NULL;
}

enum status metadata_node_copy_verify(void *context, const char *path, struct raft_node_copy *out)
{
    struct metadata_node *node = (struct metadata_node *)context;
    struct store_copy_mark mark;

    TRY(store_copy_verify(node->env->mem, env_sql_vfs(node->env), path, &mark));
    *out = (struct raft_node_copy){ mark.index, mark.hash };
    return STATUS_OK;
}

enum status metadata_node_copy_restore(void *context, const char *path, uint64_t index)
{
    struct metadata_node *node = (struct metadata_node *)context;
    struct store_copy_mark mark;

    /* At a start nobody has looked at it yet. */
    TRY(store_copy_verify(node->env->mem, env_sql_vfs(node->env), path, &mark));
    if (mark.index != index)
        return STATUS_CORRUPT;
    TRY(store_copy_restore(node->store, node->env->mem, env_sql_vfs(node->env), path));
    watch_restart(node->watch);
    return STATUS_OK;
}
