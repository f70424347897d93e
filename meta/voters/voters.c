/* See voters.h. */
#include "base/assert.h"
#include "meta/metadata_node_private.h"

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

enum status voters_row(struct metadata_node *node, struct uuid disk, struct meta_row *out)
{
    struct row_search search = { .disk = disk };

    TRY(store_all(node->store, META_TABLE_NODE, row_visit, &search));
    return store_node(node->store, store_scratch(node->store), search.node, out);
}

struct uuid voters_disk(const struct metadata_node *node, const struct raft_voter *member)
{
    return member->id == raft_node_status(node->raft).id ? node->id.identity.disk : member->disk;
}

/* Who was heard since then lives. */
static uint64_t lately_ns(const struct metadata_node *node)
{
    uint64_t now_ns = env_now_ns(node->env);

    return now_ns - u64_min(now_ns - 1, metadata_node_election_ms(node) * 1000000ull);
}

struct voters_rule voters_look(struct metadata_node *node, uint64_t index)
{
    const struct raft_voters *members = raft_node_members(node->raft);
    struct raft_node_status raft = raft_node_status(node->raft);
    struct voters_rule rule = { .count = members->count, .leader_id = raft.leader_id };

    for (uint32_t i = 0; i < members->count; i++) {
        uint64_t id = members->list[i].id;
        struct raft_node_member member = raft_node_member(node->raft, id);
        const struct voters_probe *probe = voters_probe_of(node, id);
        bool differs =
            probe != NULL && probe->hash == VOTERS_HASH_DIFFERS && !node->voters.is_outvoted;
        bool serves = id == raft.id ? voters_probe_own(node).serves
                                    : probe != NULL && probe->told.serves && !differs;
        bool keeps_up = member.heard_ns >= lately_ns(node) && member.match_index >= index &&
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
    struct metadata_node *node;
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
    struct metadata_node *node = listing->node;
    struct voters_list *list = &listing->list;
    struct voters_member *out = &list->members[list->count++];
    struct raft_node_member member = raft_node_member(node->raft, voter->id);
    const struct voters_probe *probe = voters_probe_of(node, voter->id);
    bool is_own = voter->id == list->own_id, leads = list->leader_id == list->own_id;
    struct voters_state state = { 0 };
    struct meta_row row;

    *out = (struct voters_member){ .id = voter->id,
        .role = voter->is_standby ? VOTERS_ROLE_NON_VOTER : VOTERS_ROLE_VOTER,
        .is_alive = member.heard_ns >= lately_ns(node),
        .is_caught_up = leads && seen->is_fit,
        .raft = bytes_from_text(member.address) };
    if (is_own) {
        state = voters_probe_own(node);
        out->hash = node->voters.is_outvoted ? VOTERS_HASH_DIFFERS : VOTERS_HASH_SAME;
    } else if (probe != NULL && probe->answered_ns != 0) {
        state = probe->told;
        out->is_alive |= !leads && env_now_ns(node->env) - probe->answered_ns < ALIVE_NS;
        out->hash = (uint8_t)(node->voters.is_outvoted ? VOTERS_HASH_UNKNOWN : probe->hash);
    }
    out->applied_index = state.applied_index;
    out->state_hash = state.hash;
    out->lag = list->commit_index -
               u64_min(list->commit_index, u64_max(member.match_index, state.applied_index));
    if (voters_row(node, voters_disk(node, voter), &row) == STATUS_OK)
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
    struct metadata_node *node = (struct metadata_node *)context;
    struct raft_node_status raft = raft_node_status(node->raft);
    const struct raft_voters *members = raft_node_members(node->raft);
    bool takes_any = request->payload.size_bytes > 0 && request->payload.base[0] == 1;

    if (node->sm.now != NODE_SERVING || (!raft.is_leader && !takes_any)) {
        service_refuse(node, request, STATUS_NOT_LEADER);
        return;
    }
    struct voters_rule rule = voters_look(node, 0);
    struct listing listing = { .node = node,
        .list = { .own_id = raft.id,
            .leader_id = raft.leader_id,
            .term = raft.term,
            .commit_index = raft.commit_index,
            .election_ms = metadata_node_election_ms(node) } };
    arena_init(&listing.arena, node->env->mem, 4 * VOTERS_LIST_BYTES);
    for (uint32_t i = 0; i < members->count; i++)
        list_member(&listing, &members->list[i], &rule.members[i]);
    enum status status = store_all(node->store, META_TABLE_NODE, list_joining, &listing);
    uint8_t *bytes = (uint8_t *)mem_alloc(node->env->mem, VOTERS_LIST_BYTES);
    struct writer out = writer_make(bytes, VOTERS_LIST_BYTES);
    voters_list_encode(&out, &listing.list);
    ASSERT(!out.failed);
    rpc_request_answer(request, status, status == STATUS_OK ? writer_slice(&out) : BYTES_NONE);
    mem_free(node->env->mem, bytes);
    arena_deinit(&listing.arena);
}

/* ---- a leader stops -------------------------------------------------------------------------- */

/* Who has stopped a moment ago was still heard lately, but its connection has ended. */
static bool is_connected(struct metadata_node *node, uint64_t id)
{
    struct raft_voters members = *raft_node_members(node->raft);

    if (raft_voters_find(&members, id) == NULL)
        return false;
    struct rpc_client *client = raft_node_member(node->raft, id).client;
    return id == raft_node_status(node->raft).id || (client != NULL && rpc_client_is_up(client));
}

/* False: there is nothing to wait for. The successor may need our vote, so we stay until it has
 * won. */
static bool leave_step(struct metadata_node *node)
{
    uint64_t *successor = &node->voters.leave.successor;
    uint32_t voter_count = 0, connected_count = 0;

    if (node->sm.now != NODE_SERVING || env_now_ns(node->env) >= node->voters.leave.until_ns ||
        (*successor != 0 && !is_connected(node, *successor)))
        return false;
    struct raft_node_status raft = raft_node_status(node->raft);
    if (!raft.is_leader)
        return *successor != 0 && raft.leader_id == 0;
    struct voters_rule rule = voters_look(node, 0);
    for (uint32_t i = 0; i < rule.count; i++) {
        struct voters_rule_member *member = &rule.members[i];
        bool is_there = member->is_voter && is_connected(node, member->id);

        member->is_fit = member->is_fit && is_there;
        voter_count += member->is_voter;
        connected_count += is_there;
    }
    if (voter_count == 1 || 2 * connected_count <= voter_count)
        return false;
    if (voters_rule_successor(&rule) != 0 && raft_node_may_change(node->raft)) {
        *successor = voters_rule_successor(&rule);
        raft_node_transfer(node->raft, *successor);
    }
    return true;
}

static void leave_on_timer(struct env_timer *timer)
{
    struct metadata_node *node = CONTAINER_OF(timer, struct metadata_node, voters.leave.timer);

    if (leave_step(node))
        env_timer_after_ms(node->env, timer, LEAVE_MS, leave_on_timer);
    else
        node->voters.leave.left(node->options.context);
}

void voters_leave(struct metadata_node *node, void (*left)(void *context))
{
    ASSERT(node->voters.leave.left == NULL);
    node->voters.leave.left = left;
    if (node->sm.now == NODE_SERVING)
        node->voters.leave.until_ns =
            env_now_ns(node->env) + metadata_node_election_ms(node) * 1000000ull;
    leave_on_timer(&node->voters.leave.timer);
}

/* ---- turns ----------------------------------------------------------------------------------- */

static void on_timer(struct env_timer *timer)
{
    struct metadata_node *node = CONTAINER_OF(timer, struct metadata_node, voters.timer);
    const struct raft_voters *members = raft_node_members(node->raft);

    if (node->sm.now == NODE_FAILED)
        return;
    env_timer_after_ms(
        node->env, timer, node->voters.has_new_members ? SOON_MS : TURN_MS, on_timer);
    node->voters.voter_count = raft_voters_voting_count(members);
    node->voters.non_voter_count = members->count - node->voters.voter_count;
    if (node->voters.has_new_members ||
        node->voters.was_leaderless != leader_lookup_is_missing(node))
        metadata_node_register_follow(node);
    node->voters.was_leaderless = leader_lookup_is_missing(node);
    node->voters.has_new_members = false;
    if (node->sm.now != NODE_SERVING)
        return;
    voters_probe_turn(node);
    succession_turn(node);
    voters_change_turn(node);
}

void voters_start(struct metadata_node *node)
{
    env_timer_after_ms(node->env, &node->voters.timer, 1, on_timer);
}

void voters_on_members(void *context)
{
    struct metadata_node *node = (struct metadata_node *)context;

    node->voters.has_new_members = true;
    node->voters.swept_term = 0;
    if (!node->voters.is_stopped)
        env_timer_start(node->env, &node->voters.timer, env_now_ns(node->env), on_timer);
}

void voters_stop(struct metadata_node *node)
{
    node->voters.is_stopped = true;
    env_timer_stop(node->env, &node->voters.timer);
    env_timer_stop(node->env, &node->voters.leave.timer);
}
