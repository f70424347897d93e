/* The judge's rules for voters that lack commands (docs/internals/recovery.md, "Stale
 * metadata"). */
#include "meta/health/core/health_private.h"

#define LIST_BYTES (HEALTH_TEXT_BYTES / 4)

struct census {
    uint32_t voter_count, stale_count, waiting_count;
    bool is_leader_stale, is_forked;
    char stale[LIST_BYTES], waiting[LIST_BYTES], absent[LIST_BYTES];
    const struct voters_member *first_absent;
    uint64_t missing_count; /* of entries, at the voter that lacks the fewest; 0: not known */
};

static struct census census_of(const struct health_facts *facts)
{
    struct census census = { .missing_count = UINT64_MAX };

    for (uint32_t i = 0; facts->standings != NULL && i < facts->member_count; i++) {
        const struct voters_member *member = &facts->members[i];
        const struct witness_standing *told = &facts->standings[i].told;

        if (member->role != VOTERS_ROLE_VOTER)
            continue;
        census.voter_count++;
        if (!facts->standings[i].has_answered) {
            health_list_add(census.absent, sizeof(census.absent), member->name);
            census.first_absent = census.first_absent == NULL ? member : census.first_absent;
        } else if (told->is_lacking || told->is_forked) {
            health_list_add(census.stale, sizeof(census.stale), member->name);
            census.stale_count++;
            census.is_leader_stale |= told->is_leader;
            census.is_forked |= told->is_forked;
            census.missing_count = u64_min(census.missing_count,
                told->floor.index - u64_min(told->floor.index, told->last.index));
        } else if (told->is_waiting) {
            health_list_add(census.waiting, sizeof(census.waiting), member->name);
            census.waiting_count++;
        }
    }
    return census;
}

static void say_stale(struct health_judge *judge, const struct census *census)
{
    char count[48] = "";

    if (census->missing_count > 0 && !census->is_forked)
        SAY(count, " (%llu or more)", (unsigned long long)census->missing_count);
    FIND(judge, HEALTH_STALE, BYTES_NONE,
        "Other nodes have seen metadata changes%s that these voters lack: %s. A data directory was "
        "probably restored from an old copy. Open shards continue to serve. Commands and failovers "
        "are refused, so that no message is lost.",
        count, census->stale);
    if (census->first_absent == NULL) {
        ADVISE(judge, "%s",
            census->is_forked ? "The voters have different histories. Recover the metadata from "
                                "one of them (--keep chooses the voter):"
                              : "If you have a newer copy of a voter's directory, start that voter "
                                "with it. Otherwise, recover the metadata from the storage nodes:");
        COMMAND(judge, "tidectl meta recover --dry-run");
        return;
    }
    const struct voters_member *absent = census->first_absent;
    ADVISE(judge,
        "Start %s, which may have the missing changes. Do not replace it or empty its directory. "
        "If it is permanently lost, run `tidectl meta recover --dry-run`.",
        census->absent);
    health_say_start(judge, "start",
        &(struct meta_node){ .role = META_ROLE_META, .name = absent->name, .rpc = absent->rpc });
}

static void say_waiting(struct health_judge *judge, const struct census *census)
{
    FIND(judge, HEALTH_UNVERIFIED, BYTES_NONE,
        "These voters have restarted, and too few other nodes have confirmed that their data is "
        "current: %s. No shard can be opened until then.",
        census->waiting);
    ADVISE(judge,
        "Start the storage nodes%s%s. If they are all permanently lost, run `tidectl meta recover "
        "--force --dry-run`.",
        census->absent[0] != 0 ? ", or " : "", census->absent);
    health_say_start_storage(judge);
}

bool health_judge_stale(struct health_judge *judge)
{
    const struct census census = census_of(judge->facts);

    /* While a leader works, a follower lacks the latest commands for a moment all the time. */
    if (census.is_leader_stale ||
        (!judge->facts->has_leader && 2 * census.stale_count > census.voter_count)) {
        say_stale(judge, &census);
        judge->is_stale = true;
        return true;
    }
    if (census.waiting_count == 0 || !health_wait_blocks(judge->facts, census.voter_count))
        return false;
    say_waiting(judge, &census);
    return true;
}

bool health_judge_restored(struct health_judge *judge, uint32_t member)
{
    const struct health_facts *facts = judge->facts;
    bool has_forgotten = false;

    if (facts->standings == NULL || !facts->standings[member].has_answered)
        return false;
    const struct witness_standing *told = &facts->standings[member].told;
    const struct bytes name = facts->members[member].name;
    for (uint32_t i = 0; i < facts->member_count; i++)
        has_forgotten |= facts->standings[i].has_answered && facts->standings[i].told.is_restored;
    if (!told->is_forked && !(has_forgotten && told->is_lacking))
        return false;
    if (told->is_forked) {
        FIND(judge, HEALTH_VOTER_RESTORED, name,
            "This voter has applied different metadata changes than the leader, so it does not "
            "take part in the metadata service.");
        ADVISE(judge, "Keep a copy of its data directory. Then remove the voter, and add a new "
                      "metadata node.");
        COMMAND(judge, "tidectl meta remove %.*s", TEXT(name));
    } else {
        FIND(judge, HEALTH_VOTER_RESTORED, name,
            "This voter lacks metadata changes that it had acknowledged, so its data directory is "
            "an old copy. The current leader does not count it toward a majority.");
        ADVISE(judge, "Transfer the leadership. The next leader sends the missing changes to this "
                      "voter again.");
        COMMAND(judge, "tidectl meta transfer");
    }
    return true;
}
