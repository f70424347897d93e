/* Each member asks the others for their applied index and their state's hash there, and compares it
 * with its own at that index. Equal logs must give equal states: a difference is a fault of the
 * program, the memory or the disk. Who is outvoted serves no watches and gives up the lead. Its log
 * is still right, so it goes on voting until it is replaced.
 *
 * The same calls measure the round trips, to warn of an election timeout that is too short. */
#include "base/assert.h"
#include "meta/voters/voters.h"

#define PROBE_NS  1000000000u
#define TIMES_NS  10000000000u /* means are taken over it */
#define TIMES_MIN 4u           /* of so many, at least */

const struct voters_probe *voters_probe_of(const struct voters *voters, uint64_t id)
{
    for (uint32_t i = 0; i < RAFT_VOTERS_MAX; i++) {
        if (voters->probes[i].id == id)
            return &voters->probes[i];
    }
    return NULL;
}

struct voters_state voters_probe_own(const struct voters *voters)
{
    return (struct voters_state){ .applied_index = store_applied_index(voters->store),
        .hash = store_hash(voters->store),
        .serves = lifecycle_is(voters->life, NODE_SERVING) && !voters->is_outvoted &&
                  !seal_keeper_is_missing(voters->keeper),
        .abilities = succession_abilities(voters) };
}

void voters_probe_on_state(struct voters *voters)
{
    voters->history.count = 0;
    voters_rule_history_add(
        &voters->history, store_applied_index(voters->store), store_hash(voters->store));
}

void voters_probe_on_request(struct rpc_request *request, void *context)
{
    const struct voters *voters = (const struct voters *)context;
    struct voters_state state = voters_probe_own(voters);
    uint8_t bytes[VOTERS_STATE_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));

    voters_state_encode(&out, &state);
    ASSERT(!out.failed);
    rpc_request_answer(request, STATUS_OK, writer_slice(&out));
}

/* ---- comparing ------------------------------------------------------------------------------- */

/* Two that differ from us can be compared only at the same index. What was seen then stands until
 * they meet again. */
static void compare_with_others(struct voters_probe *probe)
{
    struct voters_probe *probes = probe->voters->probes;

    for (uint32_t i = 0; i < RAFT_VOTERS_MAX; i++) {
        struct voters_probe *other = &probes[i];

        if (probe->hash != VOTERS_HASH_DIFFERS || other->hash != VOTERS_HASH_DIFFERS)
            probe->agrees[i] = false;
        else if (other->compared.applied_index == probe->compared.applied_index)
            probe->agrees[i] = other->agrees[probe - probes] =
                other->compared.hash == probe->compared.hash;
    }
}

static void compare(struct voters_probe *probe, struct voters_state theirs)
{
    struct voters *voters = probe->voters;
    uint64_t ours;

    if (theirs.applied_index > store_applied_index(voters->store)) {
        if (probe->uncompared.applied_index == 0)
            probe->uncompared = theirs;
        return;
    }
    /* Before format 9, versions were free in the words of an answer, which the state remembers. */
    if (store_format(voters->store) < VOTERS_FORMAT ||
        !voters_rule_history_at(&voters->history, theirs.applied_index, &ours))
        return;
    if (ours != theirs.hash && probe->hash != VOTERS_HASH_DIFFERS)
        LOG_EVENT(voters->env, LOG_ERROR, "voter.state_differs",
            "voter=%llu index=%llu ours=%016llx theirs=%016llx", (unsigned long long)probe->id,
            (unsigned long long)theirs.applied_index, (unsigned long long)ours,
            (unsigned long long)theirs.hash);
    probe->hash = ours == theirs.hash ? VOTERS_HASH_SAME : VOTERS_HASH_DIFFERS;
    probe->compared = theirs;
    compare_with_others(probe);
}

/* The voters that have this member's state, which is not ours. */
static uint32_t rival_count(const struct voters *voters, const struct voters_probe *probe)
{
    const struct raft_voters *members = raft_node_members(voters->raft);
    const struct voters_probe *probes = voters->probes;
    uint32_t count = 0;

    for (uint32_t i = 0; i < members->count; i++) {
        const struct voters_probe *other = voters_probe_of(voters, members->list[i].id);

        count += other != NULL && !members->list[i].is_standby && probe->agrees[other - probes] &&
                 other->agrees[probe - probes];
    }
    return count;
}

static void judge(struct voters *voters)
{
    const struct raft_voters *members = raft_node_members(voters->raft);
    struct raft_node_status raft = raft_node_status(voters->raft);
    struct voters_rule_tally tally = { .voter_count = raft_voters_voting_count(members) };
    uint32_t different_count = 0;

    voters->differing_count = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        const struct raft_voter *member = &members->list[i];
        const struct voters_probe *probe = voters_probe_of(voters, member->id);
        enum voters_hash hash = probe == NULL ? VOTERS_HASH_UNKNOWN : probe->hash;

        voters->differing_count += hash == VOTERS_HASH_DIFFERS;
        if (member->is_standby)
            continue;
        tally.same_count += member->id == raft.id || hash == VOTERS_HASH_SAME;
        if (hash == VOTERS_HASH_DIFFERS)
            tally.rival_count = u32_max(tally.rival_count, rival_count(voters, probe));
        different_count += hash == VOTERS_HASH_DIFFERS;
        tally.leader_differs |= member->id == raft.leader_id && hash == VOTERS_HASH_DIFFERS;
    }
    bool is_outvoted = voters_rule_is_outvoted(&tally);
    if (is_outvoted && !voters->is_outvoted)
        LOG_EVENT(voters->env, LOG_ERROR, "voter.outvoted", "voters=%u different=%u",
            tally.voter_count, different_count);
    voters->outvoted = voters->is_outvoted = is_outvoted;
    /* A voter whose disk hangs applies nothing, so its watchers would not hear of any change. */
    watch_suspend(
        voters->watch, is_outvoted || witnesses_is_stuck(voters->witnesses) ||
                           (voters->succession.is_disk_hung != 0 && tally.voter_count > 1));
}

/* ---- asking ---------------------------------------------------------------------------------- */

static MUST_USE enum status answer_decode(const struct rpc_call *call, struct voters_state *out)
{
    struct reader in = { call->answer };
    struct meta_status_result status;

    TRY(call->status);
    if (call->method == VOTERS_PROBE)
        return voters_state_decode(call->answer, out);
    TRY(meta_status_decode(&in, &status));
    *out = (struct voters_state){ status.applied_index, status.state_hash, true, 0 };
    return STATUS_OK;
}

static void on_answer(struct rpc_call *call)
{
    struct voters_probe *probe = CONTAINER_OF(call, struct voters_probe, call);
    struct voters *voters = probe->voters;

    probe->is_asking = false;
    if (!lifecycle_is(voters->life, NODE_SERVING) || answer_decode(call, &probe->told) != STATUS_OK)
        return;
    probe->answered_ns = env_now_ns(voters->env);
    probe->trip_ns += probe->answered_ns - probe->asked_ns;
    probe->trip_count++;
    compare(probe, probe->told);
}

static void ask(struct voters_probe *probe)
{
    struct voters *voters = probe->voters;
    struct rpc_client *client = raft_node_member(voters->raft, probe->id).client;
    uint64_t now_ns = env_now_ns(voters->env);
    bool is_due = !probe->told.serves || now_ns - probe->asked_ns >= PROBE_NS;

    /* Those that differ are asked in the same turns, so that they answer for the same index. */
    is_due |= probe->hash == VOTERS_HASH_DIFFERS && now_ns / PROBE_NS != probe->asked_ns / PROBE_NS;
    is_due |= voters->succession.better_ns != 0; /* a hand-over must not rest on an old answer */

    if (probe->is_asking || !is_due || client == NULL || !rpc_client_is_up(client))
        return;
    probe->is_asking = true;
    probe->asked_ns = now_ns;
    probe->call = (struct rpc_call){ .method = store_format(voters->store) < VOTERS_FORMAT
                                                   ? (uint16_t)META_STATUS
                                                   : (uint16_t)VOTERS_PROBE,
        .deadline_ns = now_ns + PROBE_NS + voters->election_ms * 1000000ull,
        .done = on_answer };
    rpc_client_call(client, &probe->call);
}

static void probes_follow_members(struct voters *voters)
{
    struct raft_voters members = *raft_node_members(voters->raft);
    struct voters_probe *probes = voters->probes;
    uint64_t own_id = raft_node_status(voters->raft).id;

    for (struct voters_probe *probe = probes; probe < probes + RAFT_VOTERS_MAX; probe++) {
        if (raft_voters_find(&members, probe->id) == NULL)
            probe->id = 0;
        for (uint32_t i = 0; i < members.count && probe->id == 0 && !probe->is_asking; i++) {
            uint64_t id = members.list[i].id;

            if (id != own_id && voters_probe_of(voters, id) == NULL)
                *probe = (struct voters_probe){ .voters = voters, .id = id };
        }
    }
}

/* ---- times ----------------------------------------------------------------------------------- */

/* An election takes two round trips (the pre-vote is one), and a write at the candidate and then at
 * the voter. Above half the timeout, elections begin to overtake each other. */
static void times_look(struct voters *voters)
{
    struct raft_node_status raft = raft_node_status(voters->raft);
    uint64_t batch_count = raft.batch_count - voters->batch_count;

    if (env_now_ns(voters->env) - voters->timed_ns < TIMES_NS)
        return;
    voters->timed_ns = env_now_ns(voters->env);
    if (batch_count >= TIMES_MIN) {
        voters->write_us = (raft.batch_ns - voters->batch_ns) / batch_count / 1000;
        voters->batch_count = raft.batch_count;
        voters->batch_ns = raft.batch_ns;
    }
    voters->trip_us = 0;
    for (struct voters_probe *at = voters->probes; at < voters->probes + RAFT_VOTERS_MAX; at++) {
        if (at->id != 0 && at->trip_count >= TIMES_MIN)
            voters->trip_us = u64_max(voters->trip_us, at->trip_ns / at->trip_count / 1000);
        at->trip_ns = at->trip_count = 0;
    }
    uint64_t needed_ms = 2 * 2 * (voters->write_us + voters->trip_us) / 1000;
    uint32_t election_ms = voters->election_ms;
    bool is_too_slow = raft_node_members(voters->raft)->count > 1 && needed_ms > election_ms;
    if (is_too_slow && !voters->is_too_slow)
        LOG_EVENT(voters->env, LOG_WARN, "raft.timeout_too_short",
            "election_timeout_ms=%u write_us=%llu round_trip_us=%llu advised_ms=%llu", election_ms,
            (unsigned long long)voters->write_us, (unsigned long long)voters->trip_us,
            (unsigned long long)(2 * needed_ms));
    voters->is_too_slow = is_too_slow;
}

void voters_probe_turn(struct voters *voters)
{
    struct voters_probe *probes = voters->probes;

    probes_follow_members(voters);
    for (struct voters_probe *probe = probes; probe < probes + RAFT_VOTERS_MAX; probe++) {
        struct voters_state waiting = probe->uncompared;

        if (probe->id == 0)
            continue;
        probe->uncompared.applied_index = 0;
        if (waiting.applied_index != 0)
            compare(probe, waiting);
        ask(probe);
    }
    judge(voters);
    times_look(voters);
}
