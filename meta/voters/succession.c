/* See succession.h. */
#include "meta/voters/succession.h"

#include "meta/fitness.h"
#include "meta/voters/voters.h"

#define TURN_NS_MAX 500000000u /* more between two turns is a pause of this process */

static uint8_t abilities_within(const struct voters *voters, uint64_t window_ns)
{
    const struct reconcile *reconcile = voters->reconcile;
    uint64_t now_ns = env_now_ns(voters->env);
    bool is_full = reconcile->is_disk_full && !BUG(voters->env, full_leader_stays);
    bool is_low = reconcile->is_disk_low && !BUG(voters->env, full_leader_stays);
    uint64_t ack_quorum = voters->config->ack_quorum != 0 ? voters->config->ack_quorum
                                                          : voters->config->replicas / 2 + 1;
    uint32_t abilities = fitness_hearing(
        &reconcile->lease, now_ns - u64_min(now_ns, window_ns), (uint32_t)ack_quorum);

    if (BUG(voters->env, deaf_leader_stays))
        abilities = 0;
    if (!is_full && voters->succession.is_disk_hung == 0)
        abilities |= VOTERS_WRITES;
    return (uint8_t)(abilities | (is_low ? 0 : VOTERS_HAS_SPACE));
}

uint8_t succession_abilities(const struct voters *voters)
{
    return abilities_within(voters, FITNESS_HEARD_NS);
}

/* A leader hears nodes much more often than a follower, and must question its own hearing before it
 * finds the first of them silent. */
static uint8_t leader_abilities(const struct voters *voters)
{
    return abilities_within(voters, voters->reconcile->silence_ns / 2);
}

/* The best of the voters that are well and would lead better; NULL: there is none. */
static const struct voters_probe *find_successor(struct voters *voters)
{
    const struct voters_probe *best = NULL;

    if (!lifecycle_is(voters->life, NODE_SERVING) || !raft_node_status(voters->raft).is_leader)
        return NULL;
    struct voters_rule rule = voters_look(voters, 0);
    uint8_t abilities = leader_abilities(voters);
    for (uint32_t i = 0; i < rule.count; i++) {
        const struct voters_probe *probe = voters_probe_of(voters, rule.members[i].id);

        if (probe == NULL || !rule.members[i].is_voter || !rule.members[i].is_fit ||
            env_now_ns(voters->env) - probe->answered_ns >= FITNESS_HEARD_NS ||
            !fitness_is_better_leader(probe->told.abilities, abilities))
            continue;
        best = probe;
        abilities = probe->told.abilities;
    }
    return best;
}

bool succession_distrusts_silence(void *context)
{
    struct voters *voters = (struct voters *)context;
    const struct voters_probe *successor = find_successor(voters);
    uint64_t better_ns = voters->succession.better_ns;

    if (successor == NULL ||
        (better_ns != 0 && env_now_ns(voters->env) - better_ns >= SUCCESSION_PATIENCE_NS))
        return false;
    return (successor->told.abilities & ~leader_abilities(voters) &
               ~(VOTERS_WRITES | VOTERS_HAS_SPACE)) != 0;
}

static void look_at_disk(struct voters *voters)
{
    struct succession *succession = &voters->succession;
    struct raft_node_status raft = raft_node_status(voters->raft);
    uint64_t now_ns = env_now_ns(voters->env);

    if (raft.is_writing && raft.batch_count == succession->batch_count)
        succession->writing_ns += u64_min(now_ns - succession->looked_ns, TURN_NS_MAX);
    else
        succession->writing_ns = 0;
    succession->batch_count = raft.batch_count;
    succession->looked_ns = now_ns;
    bool is_hung = succession->writing_ns >= SUCCESSION_HUNG_NS;
    if (is_hung != (succession->is_disk_hung != 0))
        LOG_EVENT(voters->env, is_hung ? LOG_WARN : LOG_INFO,
            is_hung ? "disk.hung" : "disk.resumed", "data=%s", voters->config->data);
    succession->is_disk_hung = is_hung;
}

static const char *reason_of(uint8_t other, uint8_t own, bool is_disk_hung)
{
    uint32_t lacks = (uint32_t)(other & ~own);

    if ((lacks & VOTERS_WRITES) != 0)
        return is_disk_hung ? "its disk hangs" : "its disk is full";
    if ((lacks & VOTERS_HEARS_COMPUTE) != 0)
        return "it hears no compute node";
    if ((lacks & VOTERS_HEARS_STORAGE) != 0)
        return "it hears too few storage nodes";
    if ((lacks & VOTERS_HEARS_FIT_COMPUTE) != 0)
        return "it hears no compute node that reaches storage";
    return "its disk is nearly full";
}

void succession_turn(struct voters *voters)
{
    struct succession *succession = &voters->succession;
    uint64_t now_ns = env_now_ns(voters->env);

    look_at_disk(voters);
    const struct voters_probe *successor = find_successor(voters);
    if (successor == NULL) {
        succession->better_ns = succession->is_handing_over = 0;
        return;
    }
    if (succession->better_ns == 0)
        succession->better_ns = now_ns;
    if (now_ns - succession->better_ns < FITNESS_LASTING_NS)
        return;
    if (succession->is_handing_over == 0)
        LOG_EVENT(voters->env, LOG_WARN, "leader.unfit", "successor=%llu reason=\"%s\"",
            (unsigned long long)successor->id,
            reason_of(successor->told.abilities, leader_abilities(voters),
                succession->is_disk_hung != 0));
    succession->is_handing_over = 1;
    raft_node_abdicate(voters->raft, successor->id);
}
