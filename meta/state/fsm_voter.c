/* What the state remembers of the members of the metadata service. Who votes is the word of Raft's
 * configuration alone; the leader writes down here what follows from it
 * (meta/voters/voters_change.c). */
#include "meta/state/fsm_call.h"

/* A voter id was given to a disk: it is never given again. */
enum status fsm_voter_note(struct fsm_call *call)
{
    const struct meta_command *command = call->command;

    if (command->position == 0 || command->position > INT64_MAX - 1 ||
        uuid_is_zero(command->desired))
        return fsm_call_refuse(call, STATUS_INVALID, "a voter has an id and a disk");
    return store_item_put(call->store, STORE_KIND_VOTER, command->position,
        bytes_make(command->desired.bytes, sizeof(command->desired.bytes)));
}

enum status fsm_voter_remove(struct fsm_call *call)
{
    struct meta_row row;
    enum status status = STATUS_NOT_FOUND;

    if (call->command->row.table == META_TABLE_NODE)
        status = store_node(call->store, call->arena, call->command->row.node.uuid, &row);
    if (status == STATUS_NOT_FOUND || (status == STATUS_OK && row.node.role != META_ROLE_META))
        return fsm_call_refuse(call, STATUS_NOT_FOUND, "there is no such metadata node");
    TRY(status);
    if (row.node.state == META_NODE_REMOVED)
        return fsm_call_unchanged(call, &row);
    row.node.state = META_NODE_REMOVED;
    return fsm_call_put(call, &row);
}
