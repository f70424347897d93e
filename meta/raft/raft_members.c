/* Who the members are, how that changes, and how the lead is handed over. A configuration counts
 * from the moment that it is in the log, so node->voters follows the log. Traps are numbered as in
 * ADR 0002; ADR 0026 has the reasons. */
#include "base/assert.h"
#include "base/text.h"
#include "meta/raft/raft_node_private.h"

#define AGAIN_MS   10  /* the log is being written */
#define GUARDED_MS 25u /* it may not campaign; the random part keeps two voters from a tie */

/* ---- the configuration in the log ------------------------------------------------------------ */

struct bytes raft_members_at(const struct raft_node *node, uint64_t index, uint64_t *out_index)
{
    const struct raft_record_snapshot *snapshot = &node->log.snapshot;

    for (uint64_t i = index; i > snapshot->index && i >= raft_log_first(&node->log); i--) {
        const struct raft_log_entry *entry = raft_log_at(&node->log, i);

        ASSERT(entry != NULL);
        if (entry->type == RAFT_RECORD_CHANGE) {
            *out_index = i;
            return entry->payload;
        }
    }
    *out_index = snapshot->configuration_index;
    return snapshot->configuration;
}

enum status raft_members_read(struct raft_node *node)
{
    struct bytes newest = raft_members_at(node, raft_log_last(&node->log), &node->voters_index);

    TRY(raft_check_configuration(newest));
    return raft_voters_read(newest, &node->voters);
}

void raft_members_place(struct raft_node *node)
{
    if (node->peers == NULL)
        return;
    raft_peers_set(node->peers, &node->voters, &node->options.voters);
    raft_peers_set_own(node->peers, node->options.id, raft_node_own_address(node));
}

static void members_tell(struct raft_node *node)
{
    if (node->options.on_members != NULL)
        node->options.on_members(node->options.context);
}

bool raft_members_follow(struct raft_node *node)
{
    if (raft_members_read(node) != STATUS_OK) {
        raft_node_fail(node, STATUS_CORRUPT, "a configuration of the leader cannot be read");
        return false;
    }
    raft_members_place(node);
    members_tell(node);
    return true;
}

void raft_members_on_committed(struct raft_node *node, uint64_t index)
{
    if (index == node->voters_index)
        node->second_voter.term =
            BUG(node->env, promotion_taken_back_late) ? node->second_voter.term : 0;
    members_tell(node);
}

const struct raft_voters *raft_node_members(const struct raft_node *node)
{
    return &node->voters;
}

const char *raft_node_own_address(struct raft_node *node)
{
    const struct raft_voter *place = raft_voters_find(&node->options.voters, node->options.id);
    const struct raft_voter *us = raft_voters_find(&node->voters, node->options.id);

    if (node->options.advertised != NULL)
        return node->options.advertised;
    if (place != NULL)
        return place->address;
    return us == NULL || node->voters.count == 1 ? node->options.address : us->address;
}

struct raft_node_member raft_node_member(struct raft_node *node, uint64_t id)
{
    struct raft_node_member member = { .address = raft_node_own_address(node) };
    raft_index match = 0;

    if (node->is_leader && raft_match_index(&node->raft, id, &match) == 0)
        member.match_index = match;
    member.has_configuration = match >= node->voters_index;
    if (id == node->options.id) {
        member.heard_ns = env_now_ns(node->env);
        return member;
    }
    ASSERT(raft_voters_find(&node->voters, id) != NULL);
    member.address = raft_voters_find(&node->voters, id)->address;
    if (node->peers != NULL)
        member.client = raft_peers_client(node->peers, id);
    if (member.client != NULL) {
        member.address = raft_peers_address(node->peers, id);
        member.heard_ns = raft_peers_heard_ns(node->peers, id);
    }
    return member;
}

/* ---- changing it ----------------------------------------------------------------------------- */

bool raft_node_may_change(struct raft_node *node)
{
    if (node->phase != RUNNING || !node->is_leader || node->is_voting || node->transfer.id != 0)
        return false;
    const struct raft_log_entry *committed =
        raft_log_at(&node->log, raft_commit_index(&node->raft));

    /* Without a commit in its own term, a leader's change may have no majority in common with one
     * that the leader before it left behind (Ongaro, raft-dev, July 2015). */
    return committed != NULL && committed->term == raft_current_term(&node->raft) &&
           node->raft.configuration_uncommitted_index == 0;
}

struct raft_buffer raft_members_encode(struct raft_node *node, const struct raft_voters *voters)
{
    struct raft_configuration conf;
    struct raft_buffer bytes;
    char address[RAFT_VOTERS_ADDRESS_BYTES + TEXT_UUID_BYTES];
    int code = 0;

    raft_node_heap_enter(node);
    raft_configuration_init(&conf);
    for (uint32_t i = 0; i < voters->count && code == 0; i++) {
        const struct raft_voter *voter = &voters->list[i];

        ASSERT(!uuid_is_zero(voter->disk));
        raft_voters_address(voter, address, sizeof(address));
        code = raft_configuration_add(
            &conf, voter->id, address, voter->is_standby ? RAFT_STANDBY : RAFT_VOTER);
    }
    ASSERT(code == 0);
    code = raft_configuration_encode(&conf, &bytes);
    ASSERT(code == 0);
    raft_configuration_close(&conf);
    raft_node_heap_leave();
    return bytes;
}

void raft_members_free(struct raft_node *node, struct raft_buffer bytes)
{
    raft_node_heap_enter(node);
    raft_free(bytes.base);
    raft_node_heap_leave();
}

/* The members as they are, each where it is reached now. The first entry of a sole voter names no
 * disk. */
static struct raft_voters members_now(struct raft_node *node)
{
    struct raft_voters voters = node->voters;

    for (uint32_t i = 0; i < voters.count; i++) {
        struct raft_voter *voter = &voters.list[i];
        struct raft_node_member member = raft_node_member(node, voter->id);

        if (voter->id == node->options.id)
            voter->disk = node->options.disk;
        else if (member.client == NULL || !rpc_client_is_up(member.client))
            continue;
        bool fits =
            text_copy(voter->address, sizeof(voter->address), bytes_from_text(member.address));
        ASSERT(fits);
    }
    return voters;
}

static void change_submit(struct raft_node *node, const struct raft_voters *voters)
{
    struct raft_entry entry = { .term = raft_current_term(&node->raft), .type = RAFT_CHANGE };
    struct raft_event event = { .type = RAFT_SUBMIT, .submit = { &entry, 1 } }; /* alone: T2 */

    ASSERT(raft_node_may_change(node));
    ASSERT(node->peers != NULL);
    raft_check_change(&node->check, &node->voters, voters);
    node->is_sole_voter = false;
    entry.buf = raft_members_encode(node, voters);
    entry.batch = entry.buf.base;
    raft_node_step(node, &event);
    raft_members_free(node, entry.buf);
}

void raft_node_add(struct raft_node *node, const struct raft_voter *newcomer)
{
    struct raft_voters voters = members_now(node);

    ASSERT(voters.count < RAFT_VOTERS_MAX);
    voters.list[voters.count] = *newcomer;
    voters.list[voters.count++].is_standby = true;
    change_submit(node, &voters);
}

void raft_node_promote(struct raft_node *node, uint64_t id)
{
    struct raft_voters voters = members_now(node);

    if (raft_voters_voting_count(&voters) == 1) {
        node->second_voter.id = id;
        node->second_voter.term = raft_current_term(&node->raft);
    }
    raft_voters_find(&voters, id)->is_standby = false;
    change_submit(node, &voters);
}

void raft_node_remove(struct raft_node *node, uint64_t id)
{
    struct raft_voters voters = members_now(node);
    struct raft_voter *gone = raft_voters_find(&voters, id);

    voters.count--;
    memmove(gone, gone + 1, (size_t)(voters.list + voters.count - gone) * sizeof(*gone));
    change_submit(node, &voters);
}

/* ---- handing the lead over ------------------------------------------------------------------- */

static void transfer_begin(struct raft_node *node, uint64_t id, bool is_urgent)
{
    ASSERT(id != node->options.id);
    ASSERT(!raft_voters_find(&node->voters, id)->is_standby);
    LOG_EVENT(node->env, LOG_INFO, "raft.handing_over", "to=%llu", (unsigned long long)id);
    node->transfer.id = id;
    node->transfer.until_ms = env_now_ms(node->env) + node->options.election_ms;
    node->transfer.is_told = false;
    node->transfer.is_urgent = is_urgent;
    raft_node_turn(node);
}

void raft_node_transfer(struct raft_node *node, uint64_t id)
{
    ASSERT(raft_node_may_change(node));
    transfer_begin(node, id, false);
}

void raft_node_abdicate(struct raft_node *node, uint64_t id)
{
    if (node->phase == RUNNING && node->is_leader && node->transfer.id == 0)
        transfer_begin(node, id, true);
}

/* The core is told only when the other has all: it would ask once, too early, and be ignored. By
 * then every command has its answer, and those that are held (T5) go to the next leader. */
bool raft_members_transfer_step(struct raft_node *node)
{
    struct raft_event event = { .type = RAFT_TRANSFER, .transfer = { node->transfer.id } };

    if (node->transfer.id == 0)
        return false;
    if (!node->is_leader ||
        (node->transfer.is_told ? raft_transferee(&node->raft) == 0
                                : env_now_ms(node->env) >= node->transfer.until_ms)) {
        node->transfer.id = 0;
        return false;
    }
    if (!node->transfer.is_told && (node->waiting == NULL || node->transfer.is_urgent) &&
        raft_node_member(node, node->transfer.id).match_index == raft_log_last(&node->log)) {
        node->transfer.is_told = true;
        raft_node_step(node, &event);
    }
    return true;
}

/* ---- elections ------------------------------------------------------------------------------- */

/* A sole voter made a second one, which has not answered. Nobody leads without our vote, in either
 * configuration, and our term says that we gave none since: so we may be alone again. Only while we
 * know that we proposed no further change: not after a start. */
static void second_voter_take_back(struct raft_node *node)
{
    struct raft_voters voters = node->voters;

    LOG_EVENT(node->env, LOG_WARN, "voter.promotion_taken_back", "voter=%llu",
        (unsigned long long)node->second_voter.id);
    for (uint32_t i = 0; i < voters.count; i++)
        voters.list[i].is_standby = voters.list[i].id != node->options.id;
    struct raft_buffer bytes = raft_members_encode(node, &voters);
    raft_log_append(
        &node->log, node->second_voter.term, RAFT_RECORD_CHANGE, bytes_make(bytes.base, bytes.len));
    raft_members_free(node, bytes);
    node->second_voter.term = 0;
}

/* T16: only a candidate forgets its leader, and who has a leader refuses all votes. */
static void leader_forget(struct raft_node *node)
{
    raft_node_heap_enter(node);
    if (node->raft.follower_state.current_leader.address != NULL)
        raft_free(node->raft.follower_state.current_leader.address);
    raft_node_heap_leave();
    node->raft.follower_state.current_leader.address = NULL;
    node->raft.follower_state.current_leader.id = 0;
}

uint64_t raft_members_on_timeout(struct raft_node *node)
{
    uint64_t term = raft_current_term(&node->raft);
    bool takes_back = node->second_voter.term == term;

    if (raft_state(&node->raft) == RAFT_LEADER || env_now_ms(node->env) < raft_timeout(&node->raft))
        return 0;
    if (!takes_back && !raft_guard_may_campaign(node)) {
        if (raft_state(&node->raft) == RAFT_FOLLOWER)
            leader_forget(node);
        raft_peers_introduce(node->peers);
        return GUARDED_MS + env_random(node->env) % GUARDED_MS;
    }
    if (raft_state(&node->raft) != RAFT_FOLLOWER)
        return 0;
    if (raft_role(&node->raft) != RAFT_VOTER) {
        leader_forget(node);
        return 0;
    }
    if (raft_voters_voting_count(&node->voters) > 1 &&
        (!takes_back || BUG(node->env, second_voter_awaited)))
        return 0;
    if (!raft_log_is_idle(&node->log) || node->is_installing)
        return AGAIN_MS;
    if (takes_back)
        second_voter_take_back(node);
    /* T3, T8: the core would lead in the term that it has. It starts again in a new one. */
    raft_log_vote(&node->log, term + 1, node->options.id);
    node->is_voting = node->starts_again = true;
    raft_log_flush(&node->log);
    return raft_members_follow(node) ? AGAIN_MS : 0;
}

/* T16: the core gives no vote before it has the entry that promotes it. The candidate has that
 * entry, and may need this very vote to get it here. */
void raft_members_step_vote(struct raft_node *node, struct raft_event *event)
{
    struct raft_server *us = NULL;

    for (unsigned i = 0; i < node->raft.configuration.n; i++) {
        struct raft_server *server = &node->raft.configuration.servers[i];

        if (server->id == node->options.id && server->role == RAFT_STANDBY &&
            !BUG(node->env, promoted_gives_no_vote))
            us = server;
    }
    if (us != NULL)
        us->role = RAFT_VOTER;
    raft_node_step(node, event);
    if (us != NULL)
        us->role = RAFT_STANDBY;
}
