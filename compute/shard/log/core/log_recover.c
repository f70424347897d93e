/* The rules are those of docs/internals/recovery.md, "Recover". Seal covers acks: the length is the
 * longest answer of a fence quorum, which meets every ack quorum. */
#include "compute/shard/log/core/log_recover.h"

struct counts {
    uint32_t there, clean, open; /* open: neither answered nor known dead */
    uint64_t length, suspect_length, lac_hint;
    bool was_cut;
};

static struct counts count_replies(const struct log_recover *recover)
{
    struct counts counts = { 0 };

    for (uint8_t i = 0; i < recover->replica_count; i++) {
        const struct log_recover_reply *reply = &recover->replies[i];

        counts.lac_hint = u64_max(counts.lac_hint, reply->result.lac_hint);
        if (!reply->is_there) {
            counts.open += reply->is_known_dead ? 0 : 1;
            continue;
        }
        counts.there++;
        counts.clean += reply->result.health == STORAGE_CLEAN ? 1 : 0;
        counts.was_cut = counts.was_cut || reply->result.cut_at_boot;
        counts.length = u64_max(counts.length, reply->result.durable_length);
        counts.suspect_length = u64_max(counts.suspect_length, reply->result.suspect_length);
    }
    return counts;
}

/* One history: two that are equally long end in the same chain, or somebody's bytes are wrong. */
static bool chains_agree(const struct log_recover *recover)
{
    for (uint8_t i = 0; i < recover->replica_count; i++) {
        for (uint8_t k = 0; k < i; k++) {
            const struct log_recover_reply *a = &recover->replies[i], *b = &recover->replies[k];

            if (a->is_there && b->is_there &&
                a->result.durable_length == b->result.durable_length &&
                a->result.chain != b->result.chain)
                return false;
        }
    }
    return true;
}

/* Only clean replicas count. */
static uint32_t copies_of(const struct log_recover *recover, uint64_t length)
{
    uint32_t copies = 0;
    for (uint8_t i = 0; i < recover->replica_count; i++) {
        const struct log_recover_reply *reply = &recover->replies[i];

        if (reply->is_there && reply->result.health == STORAGE_CLEAN &&
            reply->result.durable_length >= length)
            copies++;
    }
    return copies;
}

static bool has_target(const struct log_recover *recover, uint64_t length)
{
    for (uint8_t i = 0; i < recover->replica_count; i++) {
        if (log_recover_is_target(&recover->replies[i], length))
            return true;
    }
    return false;
}

bool log_recover_is_target(const struct log_recover_reply *reply, uint64_t length)
{
    return reply->is_there && reply->result.health == STORAGE_CLEAN && !reply->is_full &&
           reply->result.durable_length < length;
}

/* There is no space for the tail that stands on too few nodes. If every replica says what it has,
 * and has lost nothing, then nobody acknowledged that tail: the segment may end before it. */
static enum log_recover_verdict decide_without_space(
    const struct log_recover *recover, const struct counts *counts, uint64_t *length)
{
    uint64_t acknowledged = 0;

    if (counts->clean < recover->replica_count || counts->was_cut)
        return LOG_RECOVER_WAIT;
    for (uint8_t i = 0; i < recover->replica_count; i++) {
        const struct storage_fence_result *result = &recover->replies[i].result;

        if (result->suspect_length > result->durable_length)
            return LOG_RECOVER_WAIT;
        if (copies_of(recover, result->durable_length) >= recover->ack_quorum)
            acknowledged = u64_max(acknowledged, result->durable_length);
    }
    if (acknowledged < counts->lac_hint)
        return LOG_RECOVER_SUSPECT;
    *length = acknowledged;
    return LOG_RECOVER_SEAL;
}

/* More replies could change the answer, and waiting for them is not over. */
static bool should_wait(const struct log_recover *recover, const struct counts *counts)
{
    uint32_t fence_quorum = recover->replica_count - recover->ack_quorum + 1u;

    if (counts->open == 0)
        return counts->there == 0;
    if (counts->there == 0 || counts->clean < fence_quorum)
        return true;
    if (counts->length < counts->lac_hint || counts->was_cut)
        return !recover->third_waited_long;
    return !recover->third_waited;
}

void log_recover_look(const struct log_recover *recover, struct log_recover_loss *out)
{
    struct counts counts = count_replies(recover);

    out->length = counts.length;
    out->known = u64_max(counts.length, u64_max(counts.lac_hint, counts.suspect_length));
    out->is_waiting = counts.open > 0;
}

/* Nobody can prove that all is there, and a person said to go on with what is. All that is readable
 * on any replica stays, whatever else is wrong with that replica: blocks prove themselves. */
static enum log_recover_verdict decide_accepted(
    const struct log_recover *recover, enum log_recover_verdict without, uint64_t *length)
{
    struct counts counts = count_replies(recover);

    for (uint8_t i = 0; i < recover->replica_count; i++) {
        const struct log_recover_reply *reply = &recover->replies[i];

        if (!reply->is_there && !reply->is_known_dead && !reply->is_given_up)
            return without;
    }
    if (counts.open > 0 && !recover->third_waited_long)
        return LOG_RECOVER_WAIT; /* perhaps it is back */
    if (!chains_agree(recover))
        return LOG_RECOVER_FROZEN;
    if (counts.length < recover->accepted_length)
        return LOG_RECOVER_SUSPECT; /* more is lost than was accepted */
    *length = counts.length;
    if (copies_of(recover, counts.length) >= recover->ack_quorum)
        return LOG_RECOVER_GIVE_UP;
    if (has_target(recover, counts.length))
        return LOG_RECOVER_COPY;
    for (uint8_t i = 0; i < recover->replica_count; i++) {
        if (recover->replies[i].is_there && recover->replies[i].is_full)
            return LOG_RECOVER_WAIT; /* space is no loss */
    }
    return LOG_RECOVER_GIVE_UP;
}

static enum log_recover_verdict decide(
    const struct log_recover *recover, uint64_t *length, bool *is_unproven)
{
    struct counts counts = count_replies(recover);
    uint32_t fence_quorum = recover->replica_count - recover->ack_quorum + 1u;

    *is_unproven = false;
    if (should_wait(recover, &counts))
        return LOG_RECOVER_WAIT;
    if (!chains_agree(recover))
        return LOG_RECOVER_FROZEN;
    if (counts.length < counts.lac_hint)
        return LOG_RECOVER_SUSPECT; /* seal covers acks */
    if (counts.was_cut && counts.open > 0)
        return LOG_RECOVER_SUSPECT;
    if (counts.clean < fence_quorum) {
        /* The full-ensemble rule: when all have answered, no other copy can exist. But not below
         * damaged blocks: unknown is not absent. */
        if (counts.there < recover->replica_count || counts.length < counts.suspect_length)
            return counts.there < recover->replica_count ? LOG_RECOVER_WAIT : LOG_RECOVER_SUSPECT;
        *is_unproven = true;
    }
    *length = counts.length;
    /* Quorum at seal. */
    if (counts.length > 0 && !*is_unproven &&
        copies_of(recover, counts.length) < recover->ack_quorum)
        return has_target(recover, counts.length) ? LOG_RECOVER_COPY
                                                  : decide_without_space(recover, &counts, length);
    /* Two faults on one range, if what was cut was more than torn. */
    *is_unproven |= counts.was_cut && counts.there < recover->replica_count;
    return LOG_RECOVER_SEAL;
}

enum log_recover_verdict log_recover_decide(
    const struct log_recover *recover, uint64_t *length, bool *is_unproven)
{
    enum log_recover_verdict verdict = decide(recover, length, is_unproven);

    if (recover->is_accepted && (verdict == LOG_RECOVER_WAIT || verdict == LOG_RECOVER_SUSPECT))
        return decide_accepted(recover, verdict, length);
    return verdict;
}
