/* Goal: a segment is sealed only where all that was acknowledged is below.
 * Method: a table of replies and verdicts. */
#include <criterion/criterion.h>

#include "compute/shard/log/core/log_recover.h"

#define CLEAN(length, lac)                                                                         \
    {                                                                                              \
        .is_there = true, .result = {                                                              \
            .durable_length = length,                                                              \
            .suspect_length = length,                                                              \
            .lac_hint = lac,                                                                       \
            .chain = length                                                                        \
        }                                                                                          \
    }
#define CUT(length, lac)                                                                           \
    {                                                                                              \
        .is_there = true, .result = {                                                              \
            .durable_length = length,                                                              \
            .suspect_length = length,                                                              \
            .lac_hint = lac,                                                                       \
            .chain = length,                                                                       \
            .cut_at_boot = true                                                                    \
        }                                                                                          \
    }
#define UNVERIFIED(of, length, suspect, lac)                                                       \
    {                                                                                              \
        .is_there = true, .result = {                                                              \
            .durable_length = length,                                                              \
            .suspect_length = suspect,                                                             \
            .lac_hint = lac,                                                                       \
            .chain = length,                                                                       \
            .health = of                                                                           \
        }                                                                                          \
    }
#define NO_SPACE(length, lac)                                                                      \
    {                                                                                              \
        .is_there = true, .is_full = true, .result = {                                             \
            .durable_length = length,                                                              \
            .suspect_length = length,                                                              \
            .lac_hint = lac,                                                                       \
            .chain = length                                                                        \
        }                                                                                          \
    }
#define DEAD                                                                                       \
    {                                                                                              \
        .is_known_dead = true                                                                      \
    }
#define SILENT                                                                                     \
    {                                                                                              \
        .is_there = false                                                                          \
    }

static const struct {
    const char *name;
    struct log_recover recover;
    enum log_recover_verdict want;
    uint64_t length;
    bool is_unproven;
} cases[] = {
    { "one, nothing yet", { 1, 1, false, false, .replies = { SILENT } }, LOG_RECOVER_WAIT, 0,
        false },
    { "one, clean", { 1, 1, false, false, .replies = { CLEAN(5, 5) } }, LOG_RECOVER_SEAL, 5,
        false },
    { "one, empty", { 1, 1, false, false, .replies = { CLEAN(0, 0) } }, LOG_RECOVER_SEAL, 0,
        false },
    { "one, below its own lac", { 1, 1, true, true, .replies = { CLEAN(4, 5) } },
        LOG_RECOVER_SUSPECT, 0, false },
    { "one, cut above its lac", { 1, 1, false, false, .replies = { CUT(5, 5) } }, LOG_RECOVER_SEAL,
        5, false },
    { "one, cut below its lac", { 1, 1, true, true, .replies = { CUT(4, 5) } }, LOG_RECOVER_SUSPECT,
        0, false },
    { "one, limbo", { 1, 1, false, false, .replies = { UNVERIFIED(STORAGE_LIMBO, 5, 5, 5) } },
        LOG_RECOVER_SEAL, 5, true },
    { "one, corrupt tail",
        { 1, 1, false, false, .replies = { UNVERIFIED(STORAGE_CORRUPT, 5, 7, 5) } },
        LOG_RECOVER_SUSPECT, 0, false },
    { "three, one answered", { 3, 2, true, true, .replies = { CLEAN(5, 5), SILENT, SILENT } },
        LOG_RECOVER_WAIT, 0, false },
    { "three, two answered, the third may come",
        { 3, 2, false, false, .replies = { CLEAN(5, 5), CLEAN(5, 5), SILENT } }, LOG_RECOVER_WAIT,
        0, false },
    { "three, two answered, waited",
        { 3, 2, true, false, .replies = { CLEAN(5, 5), CLEAN(5, 5), SILENT } }, LOG_RECOVER_SEAL, 5,
        false },
    { "three, the third is dead",
        { 3, 2, false, false, .replies = { CLEAN(5, 5), CLEAN(5, 5), DEAD } }, LOG_RECOVER_SEAL, 5,
        false },
    { "three, the tail is on one",
        { 3, 2, true, true, .replies = { CLEAN(6, 5), CLEAN(5, 5), SILENT } }, LOG_RECOVER_COPY, 6,
        false },
    { "three, the tail is on one, one of the others has space",
        { 3, 2, true, true, .replies = { CLEAN(6, 5), NO_SPACE(5, 5), CLEAN(4, 4) } },
        LOG_RECOVER_COPY, 6, false },
    { "three, no space for the tail that is on one",
        { 3, 2, true, true, .replies = { CLEAN(6, 4), NO_SPACE(5, 4), NO_SPACE(4, 4) } },
        LOG_RECOVER_SEAL, 5, false },
    { "three, no space, and who is away may have the tail",
        { 3, 2, true, true, .replies = { CLEAN(6, 5), NO_SPACE(5, 5), SILENT } }, LOG_RECOVER_WAIT,
        0, false },
    { "three, no space, and who is gone may have had it",
        { 3, 2, true, true, .replies = { CLEAN(6, 5), NO_SPACE(5, 5), DEAD } }, LOG_RECOVER_WAIT, 0,
        false },
    { "three, no space, and one lost some of what it had",
        { 3, 2, true, true, .replies = { CLEAN(6, 5), NO_SPACE(5, 5), CUT(5, 5) } },
        LOG_RECOVER_COPY, 6, false },
    { "three, no space, and one does not know what it had",
        { 3, 2, true, true,
            .replies = { CLEAN(6, 5), NO_SPACE(5, 5), UNVERIFIED(STORAGE_LIMBO, 5, 5, 5) } },
        LOG_RECOVER_WAIT, 0, false },
    { "three, one cut: waits long for the third",
        { 3, 2, true, false, .replies = { CUT(5, 4), CLEAN(5, 4), SILENT } }, LOG_RECOVER_WAIT, 0,
        false },
    { "three, one cut, the third never came",
        { 3, 2, true, true, .replies = { CUT(5, 4), CLEAN(5, 4), SILENT } }, LOG_RECOVER_SUSPECT, 0,
        false },
    { "three, one cut, the third is dead",
        { 3, 2, true, false, .replies = { CUT(5, 4), CLEAN(5, 4), DEAD } }, LOG_RECOVER_SEAL, 5,
        true },
    { "three, all below a lac",
        { 3, 2, true, true, .replies = { CLEAN(5, 7), CLEAN(5, 4), CLEAN(5, 4) } },
        LOG_RECOVER_SUSPECT, 0, false },
    { "three, one limbo and one silent",
        { 3, 2, true, true,
            .replies = { UNVERIFIED(STORAGE_LIMBO, 5, 5, 5), CLEAN(5, 5), SILENT } },
        LOG_RECOVER_WAIT, 0, false },
    { "three, one clean of all three",
        { 3, 2, true, true,
            .replies = { UNVERIFIED(STORAGE_LIMBO, 5, 5, 5), CLEAN(5, 5),
                UNVERIFIED(STORAGE_CORRUPT, 3, 5, 3) } },
        LOG_RECOVER_SEAL, 5, true },
    { "three, one clean, below a suspect length",
        { 3, 2, true, true,
            .replies = { UNVERIFIED(STORAGE_LIMBO, 5, 5, 5), CLEAN(5, 5),
                UNVERIFIED(STORAGE_CORRUPT, 3, 6, 3) } },
        LOG_RECOVER_SUSPECT, 0, false },
};

Test(log_recover, verdicts)
{
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        uint64_t length = 0;
        bool is_unproven = false;
        enum log_recover_verdict verdict =
            log_recover_decide(&cases[i].recover, &length, &is_unproven);

        cr_expect_eq(verdict, cases[i].want, "%s: %d", cases[i].name, (int)verdict);
        if (verdict != cases[i].want || verdict != LOG_RECOVER_SEAL)
            continue;
        cr_expect_eq(length, cases[i].length, "%s", cases[i].name);
        cr_expect_eq(is_unproven, cases[i].is_unproven, "%s", cases[i].name);
    }
}

Test(log_recover, equal_lengths_with_different_chains_freeze)
{
    struct log_recover recover = { 3, 2, true, true,
        .replies = { CLEAN(5, 5), CLEAN(5, 5), CLEAN(4, 4) } };
    uint64_t length;
    bool is_unproven;

    recover.replies[1].result.chain = 99;
    cr_expect_eq(log_recover_decide(&recover, &length, &is_unproven), LOG_RECOVER_FROZEN);
}

#define DOWN                                                                                       \
    {                                                                                              \
        .is_given_up = true                                                                        \
    }

static const struct {
    const char *name;
    struct log_recover recover;
    enum log_recover_verdict without, want; /* before and after a loss from 5 on is accepted */
    uint64_t length;
} losses[] = {
    { "two removed, the third is whole",
        { 3, 2, true, true, .replies = { CLEAN(5, 5), DEAD, DEAD } }, LOG_RECOVER_WAIT,
        LOG_RECOVER_GIVE_UP, 5 },
    { "one unverified, one removed",
        { 3, 2, true, true, .replies = { UNVERIFIED(STORAGE_LIMBO, 7, 7, 5), CLEAN(5, 5), DEAD } },
        LOG_RECOVER_WAIT, LOG_RECOVER_COPY, 7 },
    { "the same, and copied",
        { 3, 2, true, true, .replies = { UNVERIFIED(STORAGE_LIMBO, 7, 7, 5), CLEAN(7, 5), DEAD } },
        LOG_RECOVER_WAIT, LOG_RECOVER_GIVE_UP, 7 },
    { "all answer, less than was acknowledged",
        { 3, 2, true, true, .replies = { CLEAN(5, 7), CLEAN(5, 4), CLEAN(5, 4) } },
        LOG_RECOVER_SUSPECT, LOG_RECOVER_GIVE_UP, 5 },
    { "more is lost than was accepted",
        { 3, 2, true, true, .replies = { CLEAN(4, 7), DEAD, DEAD } }, LOG_RECOVER_SUSPECT,
        LOG_RECOVER_SUSPECT, 0 },
    { "more is there than was accepted",
        { 3, 2, true, true, .replies = { CLEAN(9, 7), DEAD, DEAD } }, LOG_RECOVER_WAIT,
        LOG_RECOVER_GIVE_UP, 9 },
    { "a replica that was not given up may have it",
        { 3, 2, true, true, .replies = { CLEAN(5, 7), DEAD, SILENT } }, LOG_RECOVER_WAIT,
        LOG_RECOVER_WAIT, 0 },
    { "a replica that was given up may be back",
        { 3, 2, true, false, .replies = { CLEAN(5, 7), DEAD, DOWN } }, LOG_RECOVER_WAIT,
        LOG_RECOVER_WAIT, 0 },
    { "a replica that was given up is not",
        { 3, 2, true, true, .replies = { CLEAN(5, 7), DEAD, DOWN } }, LOG_RECOVER_WAIT,
        LOG_RECOVER_GIVE_UP, 5 },
    { "a replica that was given up is back",
        { 3, 2, true, true, .replies = { CLEAN(5, 7), DEAD, CLEAN(7, 7) } }, LOG_RECOVER_COPY,
        LOG_RECOVER_COPY, 7 },
    { "nothing was lost after all",
        { 3, 2, true, true, .replies = { CLEAN(7, 7), CLEAN(7, 7), DEAD } }, LOG_RECOVER_SEAL,
        LOG_RECOVER_SEAL, 7 },
    { "one removed, no space on the other",
        { 3, 2, true, true, .replies = { CLEAN(7, 5), NO_SPACE(5, 5), DEAD } }, LOG_RECOVER_WAIT,
        LOG_RECOVER_WAIT, 7 },
    { "one, below its own lac", { 1, 1, true, true, .replies = { CLEAN(5, 6) } },
        LOG_RECOVER_SUSPECT, LOG_RECOVER_GIVE_UP, 5 },
};

/* Goal: an accepted loss opens a log that no rule opens, at the longest copy of all, and is no
 * licence to lose more, or what a replica that is away may have. */
Test(log_recover, accepted_losses)
{
    for (size_t i = 0; i < ARRAY_COUNT(losses); i++) {
        struct log_recover recover = losses[i].recover;
        uint64_t length = 0;
        bool is_unproven;
        enum log_recover_verdict verdict = log_recover_decide(&recover, &length, &is_unproven);

        cr_expect_eq(verdict, losses[i].without, "%s: %d", losses[i].name, (int)verdict);
        recover.is_accepted = true;
        recover.accepted_length = 5;
        length = 0;
        verdict = log_recover_decide(&recover, &length, &is_unproven);
        cr_expect_eq(verdict, losses[i].want, "%s: %d", losses[i].name, (int)verdict);
        cr_expect_eq(length, losses[i].length, "%s: %d", losses[i].name, (int)length);
    }
}

Test(log_recover, an_accepted_loss_chooses_no_side)
{
    struct log_recover recover = { 3, 2, true, true, .replies = { CLEAN(5, 6), CLEAN(5, 6), DEAD },
        true, 5 };
    uint64_t length;
    bool is_unproven;

    recover.replies[1].result.chain = 99;
    cr_expect_eq(log_recover_decide(&recover, &length, &is_unproven), LOG_RECOVER_FROZEN);
}

Test(log_recover, what_a_person_has_to_know)
{
    struct log_recover recover = { 3, 2, true, true, .replies = { CLEAN(5, 7), DEAD, SILENT } };
    struct log_recover_loss loss;

    log_recover_look(&recover, &loss);
    cr_expect_eq(loss.length, 5);
    cr_expect_eq(loss.known, 7);
    cr_expect(loss.is_waiting);
    recover.replies[2].is_known_dead = true;
    recover.replies[1].result.lac_hint = 8; /* it answered before it was removed */
    log_recover_look(&recover, &loss);
    cr_expect_eq(loss.known, 8);
    cr_expect(!loss.is_waiting);
}

enum fate { WELL, AWAY, GONE, CUT_SHORT, IN_LIMBO, FATES };

/* What a replica says that has had `had` blocks and lost `lost` of them. */
static struct log_recover_reply reply_of(
    enum fate fate, bool is_full, uint64_t had, uint64_t lost, uint64_t lac)
{
    struct log_recover_reply reply = {
        .is_there = fate != AWAY && fate != GONE, .is_known_dead = fate == GONE, .is_full = is_full
    };

    if (!reply.is_there)
        return reply;
    reply.result.durable_length = reply.result.suspect_length = had - lost;
    reply.result.chain = (uint32_t)(had - lost);
    reply.result.lac_hint = u64_min(lac, had);
    reply.result.cut_at_boot = fate == CUT_SHORT;
    reply.result.health = fate == IN_LIMBO ? STORAGE_LIMBO : STORAGE_CLEAN;
    return reply;
}

/* Goal: whatever one replica of three has lost, whoever is away, gone or full: no end is decided
 * below what a quorum has acknowledged, but where an operator is told. Method: all of them. */
Test(log_recover, no_end_below_what_was_acknowledged)
{
    uint32_t sealed = 0, without_space = 0;

    for (uint32_t n = 0; n < 4 * 4 * 4 * 4 * 8 * 2 * FATES * FATES * FATES; n++) {
        const uint64_t had[3] = { n % 4, n / 4 % 4, n / 16 % 4 };
        const uint32_t full = n / 256 % 8, fates = n / 4096;
        const enum fate fate[3] = { (enum fate)(fates % FATES), (enum fate)(fates / FATES % FATES),
            (enum fate)(fates / FATES / FATES) };
        uint64_t low = u64_min(had[0], had[1]), high = u64_max(had[0], had[1]);
        uint64_t acknowledged = u64_max(low, u64_min(high, had[2])), length = 0;
        uint64_t lac = n / 2048 % 2 == 0 ? 0 : acknowledged;
        struct log_recover recover = { 3, 2, true, true, .replies = { { 0 } } };
        bool is_unproven;
        uint32_t faults = 0;

        for (unsigned i = 0; i < 3; i++) {
            bool is_faulty = fate[i] == CUT_SHORT || fate[i] == IN_LIMBO;

            faults += is_faulty;
            recover.replies[i] = reply_of(fate[i], (full >> i & 1) != 0, had[i],
                is_faulty ? u64_min(n / 64 % 4, had[i]) : 0, lac);
        }
        if (faults > 1 || log_recover_decide(&recover, &length, &is_unproven) != LOG_RECOVER_SEAL ||
            is_unproven)
            continue;
        sealed++;
        without_space += length < u64_max(high, had[2]);
        cr_assert_geq(length, acknowledged, "%u: had %lu %lu %lu, fates %u %u %u", n, had[0],
            had[1], had[2], fate[0], fate[1], fate[2]);
    }
    cr_expect_gt(sealed, 1000);
    cr_expect_gt(without_space, 10);
}
