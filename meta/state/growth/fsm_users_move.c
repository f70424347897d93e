/* USERS_MOVE gives the users of one instance to another in one step, with their secrets, networks
 * and access rules. Its payload has the leader's permits (meta/security/seal.h).
 *
 * Each user is deleted, and created again with a new id. So whatever was granted to the old id ends
 * as after a deletion: streams, parked polls and the console's login tokens.
 *
 * A moved user is no longer a mirror's copy. Neither instance's `own_users` changes, because a
 * mirror overwrites only copies, and stops copying users when no topic follows its source. */
#include "meta/security/seal.h"
#include "meta/state/fsm_call.h"
#include "meta/state/fsm_seal.h"
#include "meta/state/store/store_instance.h"
#include "net/proto/users_move.h"

struct move {
    struct fsm_call *call;
    struct meta_instance source, target;
    uint64_t ids[FSM_USERS_MAX];
    uint32_t count; /* may exceed the array: early formats had no limit */
    bool has_copy, lacks_permit, is_following;
};

/* The user then borrows from `memory`. Returns false if the command has no permit for it. */
static bool carry_secret(
    const struct move *move, struct meta_user *user, uint8_t memory[META_SEALED_BYTES_MAX])
{
    struct writer out = writer_make(memory, META_SEALED_BYTES_MAX);

    if (user->sealed.size_bytes == 0 || BUG(move->call, move_without_permit))
        return true;
    struct bytes permit = seal_permit_find(
        move->call->command->payload, seal_origin(user->sealed, user->instance.value));
    if (permit.size_bytes == 0)
        return false;
    seal_permit_set(user->sealed, permit, &out);
    if (!out.failed) /* otherwise the bytes were damaged, and stay so */
        user->sealed = writer_slice(&out);
    return true;
}

static bool user_visit(void *context, const struct meta_row *row)
{
    struct move *move = (struct move *)context;
    uint8_t memory[META_SEALED_BYTES_MAX];
    struct meta_user user = row->user;

    if (users_move_leaves(&user))
        return true;
    move->has_copy |= user.mirror_source != 0;
    move->lacks_permit |= !carry_secret(move, &user, memory);
    if (move->count < FSM_USERS_MAX)
        move->ids[move->count] = user.id.value;
    move->count++;
    return true;
}

static bool topic_visit(void *context, const struct meta_row *row)
{
    struct move *move = (struct move *)context;

    move->is_following = row->topic.mirror == META_MIRROR_FOLLOWING;
    return !move->is_following;
}

static MUST_USE enum status check(struct move *move)
{
    struct fsm_call *call = move->call;
    struct fsm_seal seal;
    uint64_t count;

    if (move->has_copy)
        TRY(store_instance_all(call->store, META_TABLE_TOPIC, move->source.id, topic_visit, move));
    if (move->is_following)
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "instance %.*s is a standby, and a mirror manages its users: switch its topics first",
            FSM_NAME(move->source.name));
    TRY(fsm_seal_read(call->store, call->arena, &seal));
    if (seal.phase == FSM_SEAL_ANNOUNCED || seal.phase == FSM_SEAL_IN_FORCE)
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "the cluster is encrypting its secrets with a new key: try again in a minute");
    if (move->lacks_permit)
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "the users of instance %.*s have changed meanwhile: run the command again",
            FSM_NAME(move->source.name));
    TRY(fsm_call_count(call, "users", move->target.id.value, 0, &count));
    count += move->count;
    if (count > FSM_USERS_MAX)
        return fsm_call_refuse(call, STATUS_TOO_LARGE,
            "instance %.*s would have %llu users, and the limit is %u: delete some first",
            FSM_NAME(move->target.name), (unsigned long long)count, FSM_USERS_MAX);
    return STATUS_OK;
}

/* The call's arena has space for two copies of every user, see fsm.c. */
static MUST_USE enum status move_one(const struct move *move, uint64_t id)
{
    struct fsm_call *call = move->call;
    uint8_t memory[META_SEALED_BYTES_MAX];
    struct meta_row row;

    TRY(store_get(call->store, call->arena, META_TABLE_USER, id, 0, &row));
    const struct meta_row gone = { .table = META_TABLE_USER,
        .deleted = true,
        .user = {
            .id = row.user.id, .instance = row.user.instance, .access_key = row.user.access_key } };
    TRY(store_put(call->store, &gone));
    TRY(store_count(call->store, BYTES_LITERAL("user"), 1, &row.user.id.value));
    if (BUG(call, move_drops_rules))
        row.user.rules = BYTES_NONE;
    bool has_permit = carry_secret(move, &row.user, memory);
    ASSERT(has_permit);
    row.user.instance = move->target.id;
    row.user.mirror_source = 0;
    TRY(fsm_call_one_less(call, "users", move->source.id));
    return store_put(call->store, &row);
}

enum status fsm_users_move(struct fsm_call *call)
{
    const struct meta_command *command = call->command;
    struct meta_row source, target;
    uint64_t count;

    if (command->row.table != META_TABLE_INSTANCE ||
        command->row.instance.id.value == command->position)
        return fsm_call_refuse(call, STATUS_INVALID, "name two different instances");
    TRY(fsm_restore_check_none(call));
    TRY(fsm_call_get(call, META_TABLE_INSTANCE, command->position, &source));
    TRY(fsm_call_get(call, META_TABLE_INSTANCE, command->row.instance.id.value, &target));
    struct move move = { .call = call, .source = source.instance, .target = target.instance };

    TRY(store_instance_all(call->store, META_TABLE_USER, move.source.id, user_visit, &move));
    if (move.count == 0)
        return fsm_call_unchanged(call, NULL);
    TRY(check(&move));
    for (uint32_t i = 0; i < move.count; i++)
        TRY(move_one(&move, move.ids[i]));
    return fsm_call_count(call, "users", move.target.id.value, move.count, &count);
}
