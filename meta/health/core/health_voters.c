/* The judge's rules for the metadata service. */
#include "base/assert.h"
#include "meta/health/core/health_private.h"

static struct meta_node node_of(const struct voters_member *member)
{
    return (struct meta_node){ .role = META_ROLE_META, .name = member->name, .rpc = member->rpc };
}

struct tally {
    uint32_t voter_count, alive_count;
    const struct voters_member *lost;  /* the first voter that is */
    const struct voters_member *spare; /* one that could vote */
    char lost_names[NAMES_BYTES];
};

static struct tally tally_of(const struct health_facts *facts)
{
    struct tally tally = { 0 };

    for (uint32_t i = 0; i < facts->member_count; i++) {
        const struct voters_member *member = &facts->members[i];

        if (member->role == VOTERS_ROLE_NON_VOTER && member->is_alive && member->is_caught_up)
            tally.spare = member;
        if (member->role != VOTERS_ROLE_VOTER)
            continue;
        tally.voter_count++;
        tally.alive_count += member->is_alive;
        if (member->is_alive)
            continue;
        tally.lost = tally.lost == NULL ? member : tally.lost;
        health_list_add(tally.lost_names, sizeof(tally.lost_names), member->name);
    }
    return tally;
}

static void judge_no_leader(struct health_judge *judge, const struct tally *tally)
{
    const struct health_facts *facts = judge->facts;
    uint32_t majority = tally->voter_count / 2 + 1;
    const struct voters_member *member = tally->lost != NULL ? tally->lost : facts->members;
    const struct meta_node node =
        facts->member_count > 0 ? node_of(member) : (struct meta_node){ .role = META_ROLE_META };

    FIND(judge, HEALTH_NO_LEADER, BYTES_NONE,
        "The metadata service has no leader: %u of %u voters respond, and %u are needed.%s%s%s "
        "Open shards continue to serve, but commands and failovers wait. Shards and segments were "
        "not checked.",
        tally->alive_count, tally->voter_count, majority,
        tally->lost != NULL ? " Not responding: " : "", tally->lost_names,
        tally->lost != NULL ? "." : "");
    health_say_named(judge, HEALTH_ABOUT_NODE, tally->lost_names);
    if (facts->refusal[0] != 0) {
        ADVISE(judge, "The voters may be healthy, but requests from this host fail: %s",
            facts->refusal);
        COMMAND(judge, "tidectl cluster status -v");
    } else if (tally->alive_count < majority) {
        ADVISE(judge,
            "Start voters until a majority is running. Never empty the data directory of a "
            "voter.%s",
            tally->alive_count == 0
                ? ""
                : " If the directories of a majority are permanently lost, run `tidectl meta "
                  "recover-quorum`, which continues with one surviving voter.");
        health_say_start(judge, "start", &node);
    } else {
        ADVISE(judge, "Enough voters run, but they elect no leader. Repair the network links and "
                      "disks that the other findings name. Then read the logs of the voters.");
        health_say_log(judge, &node);
    }
}

/* False: most voters have no leader either. */
static bool judge_leader_away(struct health_judge *judge, const struct tally *tally)
{
    const struct health_facts *facts = judge->facts;
    uint32_t led_count = 0;

    for (uint32_t i = 0; facts->standings != NULL && i < facts->member_count; i++)
        led_count += facts->standings[i].has_answered && facts->standings[i].told.has_leader &&
                     facts->members[i].role == VOTERS_ROLE_VOTER;
    if (tally->lost == NULL || led_count == 0 || led_count < tally->voter_count / 2)
        return false;
    const struct meta_node node = node_of(tally->lost);
    FIND(judge, HEALTH_LEADER_AWAY, tally->lost->name,
        "The other voters have a leader, but this host gets no response from it at %.*s. Commands "
        "from this host fail, and shards and segments were not checked.",
        TEXT(node.rpc));
    ADVISE(judge, "If no other finding names the cause, check the network link from this host. If "
                  "you restart that voter, another voter becomes the leader.");
    health_say_log(judge, &node);
    return true;
}

/* The leader does not hear a voter that is cut off, or that refuses it for a wrong clock. */
static bool is_running(const struct health_facts *facts, const struct voters_member *member)
{
    const struct health_node *node = health_node_of(facts, member->node);

    return node != NULL && (node->has_answered || node->is_refusing);
}

static void judge_member(struct health_judge *judge, const struct voters_member *member)
{
    const struct meta_node node = node_of(member);
    bool is_voter = member->role == VOTERS_ROLE_VOTER;

    if (health_judge_restored(judge, (uint32_t)(member - judge->facts->members)) ||
        (is_voter && !member->is_alive && is_running(judge->facts, member)))
        return;
    if (!member->is_alive && (is_voter || !judge->facts->has_leader)) {
        FIND(judge, HEALTH_VOTER_LOST, member->name, "This metadata node does not respond at %.*s.",
            TEXT(member->rpc));
        ADVISE(judge, "Start the node.");
        if (judge->facts->has_leader)
            ADVISE(judge,
                "Start the node. If its disk is lost, run `tidectl meta remove %.*s` and add a new "
                "node.",
                TEXT(member->name));
        health_say_start(judge, "start", &node);
        health_say_blocked(judge, health_node_of(judge->facts, member->node));
        health_say_replacement(judge, health_node_of(judge->facts, member->node));
    } else if (!judge->facts->has_leader) {
        return;
    } else if (member->is_alive && member->hash == VOTERS_HASH_DIFFERS) {
        FIND(judge, HEALTH_STATE_DIFFERS, member->name,
            "The state of this metadata node differs from the state of the leader, although both "
            "applied the same commands.");
        ADVISE(judge, "Find the node that differs from the majority. Keep its data directory and "
                      "report a bug. Then remove that node, and add a new one.");
        COMMAND(judge, "tidectl meta list");
    } else if (!is_voter && (!member->is_alive || !member->is_caught_up)) {
        FIND(judge, HEALTH_JOIN_UNFINISHED, member->name,
            "This metadata node is not a voter, and it %s.",
            member->is_alive ? "has not caught up" : "does not respond");
        ADVISE(judge, "The node's log says why. If you start the node again, it continues to join. "
                      "To cancel the join instead, run:");
        COMMAND(judge, "tidectl meta remove %.*s", TEXT(member->name));
    } else if (!member->is_caught_up) {
        FIND(judge, HEALTH_VOTER_BEHIND, member->name,
            "This voter is %llu log entries behind the leader.", (unsigned long long)member->lag);
        ADVISE(judge, "Check the voter's disk and its network link to the leader.");
        health_say_log(judge, &node);
    }
}

static void judge_number(struct health_judge *judge, const struct tally *tally)
{
    if (health_lacks_tolerance(tally->alive_count, tally->voter_count)) {
        ASSERT(tally->lost != NULL);
        const struct meta_node node = node_of(tally->lost);

        FIND(judge, HEALTH_NO_TOLERANCE, BYTES_NONE,
            "Only %u of %u voters are available. If one more fails, the metadata service has no "
            "leader.",
            tally->alive_count, tally->voter_count);
        health_say_named(judge, HEALTH_ABOUT_NODE, tally->lost_names);
        if (is_running(judge->facts, tally->lost)) {
            ADVISE(judge,
                "Do not restart any voter. The leader gets no response from %s, and another "
                "finding says why.",
                tally->lost_names);
            health_say_log(judge, &node);
        } else {
            ADVISE(
                judge, "Do not restart any other voter. Start or replace: %s.", tally->lost_names);
            health_say_start(judge, "start", &node);
        }
    }
    if (tally->voter_count == 1) {
        FIND(judge, HEALTH_SOLE_VOTER, BYTES_NONE,
            "The cluster has only one voter, so a single disk holds the only copy of the "
            "metadata.");
        ADVISE(judge, "For production, add two more metadata nodes.");
    } else if (tally->voter_count % 2 == 0) {
        FIND(judge, HEALTH_VOTERS_EVEN, BYTES_NONE,
            "The number of voters is even: %u voters tolerate no more failures than %u would.",
            tally->voter_count, tally->voter_count - 1);
        ADVISE(judge, "Add a voter, or remove one.");
    } else {
        return;
    }
    if (tally->spare != NULL)
        COMMAND(judge, "tidectl meta promote %.*s", TEXT(tally->spare->name));
    else
        health_say_add(judge, META_ROLE_META);
}

/* The names are not the subject, because they belong to no node, or to a new one. */
static void judge_old_voters(struct health_judge *judge)
{
    const struct health_facts *facts = judge->facts;
    char names[NAMES_BYTES] = "";

    for (uint32_t i = 0; i < facts->old_voter_count; i++)
        health_list_add(names, sizeof(names), facts->old_voters[i]);
    FIND(judge, HEALTH_OLD_VOTER, BYTES_NONE,
        "The cluster has refused old voters that `tidectl meta recover-quorum` had shut out: %s.",
        names);
    ADVISE(judge, "Disable each such node, or empty its data directory and join it as a new node.");
    health_say_add(judge, META_ROLE_META);
}

void health_judge_voters(struct health_judge *judge)
{
    const struct tally tally = tally_of(judge->facts);

    if (judge->facts->old_voter_count > 0)
        judge_old_voters(judge);
    if (health_judge_stale(judge)) /* advice to replace a voter would be wrong now */
        return;
    if (judge->facts->has_leader)
        judge_number(judge, &tally);
    else if (judge_leader_away(judge, &tally))
        return;
    else
        judge_no_leader(judge, &tally);
    for (uint32_t i = 0; i < judge->facts->member_count && judge->facts->refusal[0] == 0; i++)
        judge_member(judge, &judge->facts->members[i]);
}
