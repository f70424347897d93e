/* See voters.h. */
#include "meta/voters/voters.h"

#include "base/assert.h"

#define TURN_MS    250
#define SOON_MS    20          /* one change may lead to the next, when all have it */
#define LEAVE_MS   2           /* between two looks of a leader that stops */
#define BEHIND_MAX 256u        /* entries: one message brings them */
#define ALIVE_NS   3000000000u /* three probes */

struct row_search {
    struct uuid disk;
    struct uuid node; /* zero: none was found */
};

static bool row_visit(void *context, const struct meta_row *row)
{
    struct row_search *search = (struct row_search *)context;

    if (row->node.role == META_ROLE_META && uuid_equal(row->node.disk, search->disk))
        search->node = row->node.uuid;
    return uuid_is_zero(search->node);
}

enum status voters_row(struct voters *voters, struct uuid disk, struct meta_row *out)
{
    struct row_search search = { .disk = disk };

    TRY(store_all(voters->store, META_TABLE_NODE, row_visit, &search));
    return store_node(voters->store, store_scratch(voters->store), search.node, out);
}

struct uuid voters_disk(const struct voters *voters, const struct raft_voter *member)
{
    return member->id == raft_node_status(voters->raft).id ? voters->identity->disk : member->disk;
}

/* Who was heard since then lives. */
static uint64_t lately_ns(const struct voters *voters)
{
    uint64_t now_ns = env_now_ns(voters->env);

    return now_ns - u64_min(now_ns - 1, voters->election_ms * 1000000ull);
}

struct voters_rule voters_look(struct voters *voters, uint64_t index)
{
    const struct raft_voters *members = raft_node_members(voters->raft);
    struct raft_node_status raft = raft_node_status(voters->raft);
    struct voters_rule rule = { .count = members->count, .leader_id = raft.leader_id };

    for (uint32_t i = 0; i < members->count; i++) {
        uint64_t id = members->list[i].id;
        struct raft_node_member member = raft_node_member(voters->raft, id);
        const struct voters_probe *probe = voters_probe_of(voters, id);
        bool differs = probe != NULL && probe->hash == VOTERS_HASH_DIFFERS && !voters->is_outvoted;
        bool serves = id == raft.id ? voters_probe_own(voters).serves
                                    : probe != NULL && probe->told.serves && !differs;
        bool keeps_up = member.heard_ns >= lately_ns(voters) && member.match_index >= index &&
                        member.has_configuration &&
                        member.match_index + BEHIND_MAX >= raft.commit_index;

        rule.members[i] = (struct voters_rule_member){ .id = id,
            .is_voter = !members->list[i].is_standby,
            .is_fit = serves && keeps_up,
            .only_differs = differs && keeps_up,
            .match_index = member.match_index };
    }
    return rule;
}

/* ---- the list -------------------------------------------------------------------------------- */

struct listing {
    struct voters *voters;
    struct arena arena;
    struct voters_list list;
};

static void list_row(
    struct listing *listing, struct voters_member *out, const struct meta_node *row)
{
    out->node = row->uuid;
    out->name = arena_copy(&listing->arena, row->name);
    out->zone = arena_copy(&listing->arena, row->zone);
    out->rpc = arena_copy(&listing->arena, row->rpc);
}

static void list_member(
    struct listing *listing, const struct raft_voter *voter, const struct voters_rule_member *seen)
{
    struct voters *voters = listing->voters;
    struct voters_list *list = &listing->list;
    struct voters_member *out = &list->members[list->count++];
    struct raft_node_member member = raft_node_member(voters->raft, voter->id);
    const struct voters_probe *probe = voters_probe_of(voters, voter->id);
    bool is_own = voter->id == list->own_id, leads = list->leader_id == list->own_id;
    struct voters_state state = { 0 };
    struct meta_row row;

    *out = (struct voters_member){ .id = voter->id,
        .role = voter->is_standby ? VOTERS_ROLE_NON_VOTER : VOTERS_ROLE_VOTER,
        .is_alive = member.heard_ns >= lately_ns(voters),
        .is_caught_up = leads && seen->is_fit,
        .raft = bytes_from_text(member.address) };
    if (is_own) {
        state = voters_probe_own(voters);
        out->hash = voters->is_outvoted ? VOTERS_HASH_DIFFERS : VOTERS_HASH_SAME;
    } else if (probe != NULL && probe->answered_ns != 0) {
        state = probe->told;
        out->is_alive |= !leads && env_now_ns(voters->env) - probe->answered_ns < ALIVE_NS;
        out->hash = (uint8_t)(voters->is_outvoted ? VOTERS_HASH_UNKNOWN : probe->hash);
    }
    out->applied_index = state.applied_index;
    out->state_hash = state.hash;
    out->lag = list->commit_index -
               u64_min(list->commit_index, u64_max(member.match_index, state.applied_index));
    if (voters_row(voters, voters_disk(voters, voter), &row) == STATUS_OK)
        list_row(listing, out, &row.node);
}

static bool list_joining(void *context, const struct meta_row *row)
{
    struct listing *listing = (struct listing *)context;
    struct voters_list *list = &listing->list;
    bool is_new = row->node.role == META_ROLE_META && row->node.state != META_NODE_REMOVED;

    for (uint32_t i = 0; i < list->count; i++)
        is_new = is_new && !uuid_equal(list->members[i].node, row->node.uuid);
    if (is_new) {
        list->members[list->count] = (struct voters_member){ .role = VOTERS_ROLE_JOINING,
            .is_alive = row->node.state != META_NODE_LOST,
            .lag = list->commit_index };
        list_row(listing, &list->members[list->count++], &row->node);
    }
    return list->count < VOTERS_LISTED_MAX;
}

void voters_on_list(struct rpc_request *request, void *context)
{
    struct voters *voters = (struct voters *)context;
    struct raft_node_status raft = raft_node_status(voters->raft);
    const struct raft_voters *members = raft_node_members(voters->raft);
    bool takes_any = request->payload.size_bytes > 0 && request->payload.base[0] == 1;

    if (!lifecycle_is(voters->life, NODE_SERVING) || (!raft.is_leader && !takes_any)) {
        voters->redirect(voters->context, request);
        return;
    }
    struct voters_rule rule = voters_look(voters, 0);
    struct listing listing = { .voters = voters,
        .list = { .own_id = raft.id,
            .leader_id = raft.leader_id,
            .term = raft.term,
            .commit_index = raft.commit_index,
            .election_ms = voters->election_ms } };
    arena_init(&listing.arena, voters->env->mem, 4 * VOTERS_LIST_BYTES);
    for (uint32_t i = 0; i < members->count; i++)
        list_member(&listing, &members->list[i], &rule.members[i]);
    enum status status = store_all(voters->store, META_TABLE_NODE, list_joining, &listing);
    uint8_t *bytes = (uint8_t *)mem_alloc(voters->env->mem, VOTERS_LIST_BYTES);
    struct writer out = writer_make(bytes, VOTERS_LIST_BYTES);
    voters_list_encode(&out, &listing.list);
    ASSERT(!out.failed);
    rpc_request_answer(request, status, status == STATUS_OK ? writer_slice(&out) : BYTES_NONE);
    mem_free(voters->env->mem, bytes);
    arena_deinit(&listing.arena);
}

/* ---- a leader stops -------------------------------------------------------------------------- */

/* Who has stopped a moment ago was still heard lately, but its connection has ended. */
static bool is_connected(struct voters *voters, uint64_t id)
{
    struct raft_voters members = *raft_node_members(voters->raft);

    if (raft_voters_find(&members, id) == NULL)
        return false;
    struct rpc_client *client = raft_node_member(voters->raft, id).client;
    return id == raft_node_status(voters->raft).id || (client != NULL && rpc_client_is_up(client));
}

/* False: there is nothing to wait for. The successor may need our vote, so we stay until it has
 * won. */
static bool leave_step(struct voters *voters)
{
    uint64_t *successor = &voters->leave.successor;
    uint32_t voter_count = 0, connected_count = 0;

    if (!lifecycle_is(voters->life, NODE_SERVING) ||
        env_now_ns(voters->env) >= voters->leave.until_ns ||
        (*successor != 0 && !is_connected(voters, *successor)))
        return false;
    struct raft_node_status raft = raft_node_status(voters->raft);
    if (!raft.is_leader)
        return *successor != 0 && raft.leader_id == 0;
    struct voters_rule rule = voters_look(voters, 0);
    for (uint32_t i = 0; i < rule.count; i++) {
        struct voters_rule_member *member = &rule.members[i];
        bool is_there = member->is_voter && is_connected(voters, member->id);

        member->is_fit = member->is_fit && is_there;
        voter_count += member->is_voter;
        connected_count += is_there;
    }
    if (voter_count == 1 || 2 * connected_count <= voter_count)
        return false;
    if (voters_rule_successor(&rule) != 0 && raft_node_may_change(voters->raft)) {
        *successor = voters_rule_successor(&rule);
        raft_node_transfer(voters->raft, *successor);
    }
    return true;
}

static void leave_on_timer(struct env_timer *timer)
{
    struct voters *voters = CONTAINER_OF(timer, struct voters, leave.timer);

    if (leave_step(voters))
        env_timer_after_ms(voters->env, timer, LEAVE_MS, leave_on_timer);
    else
        voters->leave.left(voters->leave.context);
}

void voters_leave(struct voters *voters, void (*left)(void *context), void *context)
{
    ASSERT(voters->leave.left == NULL);
    voters->leave.left = left;
    voters->leave.context = context;
    if (lifecycle_is(voters->life, NODE_SERVING))
        voters->leave.until_ns = env_now_ns(voters->env) + voters->election_ms * 1000000ull;
    leave_on_timer(&voters->leave.timer);
}

/* ---- turns ----------------------------------------------------------------------------------- */

static void on_timer(struct env_timer *timer)
{
    struct voters *voters = CONTAINER_OF(timer, struct voters, timer);
    const struct raft_voters *members = raft_node_members(voters->raft);

    if (lifecycle_is(voters->life, NODE_FAILED))
        return;
    env_timer_after_ms(voters->env, timer, voters->has_new_members ? SOON_MS : TURN_MS, on_timer);
    voters->voter_count = raft_voters_voting_count(members);
    voters->non_voter_count = members->count - voters->voter_count;
    voters->on_turn(voters->context, voters->has_new_members);
    voters->has_new_members = false;
    if (!lifecycle_is(voters->life, NODE_SERVING))
        return;
    voters_probe_turn(voters);
    succession_turn(voters);
    voters_change_turn(voters);
}

void voters_start(struct voters *voters)
{
    env_timer_after_ms(voters->env, &voters->timer, 1, on_timer);
}

void voters_on_members(struct voters *voters)
{
    voters->has_new_members = true;
    voters->swept_term = 0;
    if (!voters->is_stopped)
        env_timer_start(voters->env, &voters->timer, env_now_ns(voters->env), on_timer);
}

void voters_stop(struct voters *voters)
{
    voters->is_stopped = true;
    env_timer_stop(voters->env, &voters->timer);
    env_timer_stop(voters->env, &voters->leave.timer);
}
