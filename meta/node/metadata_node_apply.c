/* Steps 6 and 7 of meta/propose.c: every voter applies the committed commands to its state, and
 * publishes the changed rows to its parts and to its watchers. */
#include "meta/node/metadata_node_private.h"

/* Raft hands over what is committed, some entries at a time. They share one transaction. */
enum status metadata_node_apply_begin(void *context)
{
    return store_begin(((struct metadata_node *)context)->store);
}

/* Watchers are sent the rows in a later turn, when the transaction has ended. */
static MUST_USE enum status publish(struct metadata_node *node, uint64_t index)
{
    const struct store_changes *changes = store_changes(node->store);
    struct reader rows = { bytes_make(changes->bytes, changes->used_bytes) };
    struct meta_row row;

    while (reader_left(&rows) > 0) {
        TRY(meta_row_decode(&rows, &row));
        reconcile_on_row(&node->reconcile, &row); /* the leader may have to act on it */
        replicator_on_row(node->replicator, &row);
        opener_on_row(node->opener, &row);
        service_revoke(node, &row);
    }
    watch_publish(node->watch, index, changes);
    return STATUS_OK;
}

/* `proposal`: of the voter that proposed the entry, as long as it waits for it; else NULL. */
enum status metadata_node_apply(void *context, uint64_t index, uint64_t term, struct bytes entry,
    struct raft_proposal *proposal)
{
    struct metadata_node *node = (struct metadata_node *)context;
    struct fsm_answer result;

    (void)term;
    TRY(fsm_apply(node->fsm, index, entry, &result));
    if (BUG(node->env, time_of_who_applies))
        store_set_time_ms(node->store, u64_max(store_time_ms(node->store), env_wall_ms(node->env)));
    voters_rule_history_add(&node->voters.history, index, store_hash(node->store));
    if (proposal != NULL)
        propose_on_applied(proposal, index, &result);
    return publish(node, index);
}

enum status metadata_node_apply_end(void *context, uint64_t index, uint64_t term)
{
    return store_commit(((struct metadata_node *)context)->store, index, term);
}
