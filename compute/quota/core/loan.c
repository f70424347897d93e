/* See loan.h. */
#include "compute/quota/core/loan.h"

#define RAMP_MS   500u  /* for other traffic to leave the part that is kept for repaying */
#define REPORT_MS 60u   /* for the leader to hear that a loan is repaid */
#define PEAK_MS   5000u /* a peak of other traffic is remembered for up to so long */

static uint32_t narrow(uint64_t value)
{
    return (uint32_t)u64_min(value, UINT32_MAX);
}

/* With a margin of a sixteenth, and of the one unit by which even a steady rate varies. `debt` is
 * in thousandths of a unit. */
static uint64_t repaying_ms(const struct loan *loan, uint64_t debt)
{
    uint64_t ms = debt / u32_max(u32_max(loan->low_rate, 2) - 1, loan->rate_min);

    return ms + ms / 16 + (loan->low_rate < loan->rate_min ? RAMP_MS : 0) + REPORT_MS;
}

static uint64_t own_wait_ms(const struct loan *loan, uint64_t now_ms)
{
    uint64_t gap_end_ms = loan->taken_ms == 0 ? 0 : loan->taken_ms + LOAN_GAP_MS;

    return u64_max(gap_end_ms - u64_min(now_ms, gap_end_ms),
        loan->debt == 0 ? 0 : repaying_ms(loan, loan->debt));
}

uint32_t loan_wait_ms(const struct loan *loan, uint64_t now_ms)
{
    return narrow(u64_max(
        own_wait_ms(loan, now_ms), loan->others_until_ms - u64_min(now_ms, loan->others_until_ms)));
}

void loan_repay(struct loan *loan, uint32_t rate, uint32_t rate_min, uint64_t now_ms)
{
    loan->debt -= u64_min(loan->debt, loan->rate * (now_ms - u64_min(loan->repaid_ms, now_ms)));
    loan->repaid_ms = now_ms;
    loan->rate = rate;
    loan->rate_min = rate_min;
    /* Without a guaranteed rate, a remembered peak would make the estimate far too long. */
    if (rate <= loan->low_rate || now_ms >= loan->low_until_ms || rate_min == 0) {
        loan->low_rate = rate;
        loan->low_until_ms = now_ms + PEAK_MS;
    }
    if (loan_wait_ms(loan, now_ms) > 0)
        loan->busy_ms = now_ms;
}

static bool is_planned(const struct turns *turns, const struct turn *turn, uint64_t now_ms)
{
    return turn->loan_units != 0 && turns_is_expected(turns, turn, now_ms);
}

/* Only a request that had to wait for a loan gets the next one kept. Otherwise requests that never
 * come back could keep it from each other without end. */
static bool is_kept_for(
    const struct loan *loan, const struct turns *turns, const struct turn *turn, uint64_t now_ms)
{
    return turn->since_ms <= loan->busy_ms && is_planned(turns, turn, now_ms);
}

/* A loan takes a second at least, so it counts as the limit or more. */
static uint64_t units_of(const struct turn *turn, uint32_t limit)
{
    return u32_max(turn->loan_units, limit);
}

static bool is_behind_others(const struct loan *loan, const struct turn *own)
{
    return loan->others_since_ms != 0 && (own == NULL || loan->others_since_ms < own->since_ms);
}

uint32_t loan_turn_ms(const struct loan *loan, const struct turns *turns, const struct turn *own,
    uint32_t limit, uint64_t now_ms)
{
    uint64_t ahead = is_behind_others(loan, own) ? loan->others_queued : 0;
    uint64_t at_ms = now_ms + loan_wait_ms(loan, now_ms), promised_until_ms = 0;

    for (const struct turn *turn = turns->at; turn < turns->at + turns->count; turn++) {
        if ((own != NULL && turn->rank >= own->rank) || !is_planned(turns, turn, now_ms))
            continue;
        ahead += units_of(turn, limit);
        /* Its client sleeps until the time that it was told, even if the quota is free earlier. */
        promised_until_ms = u64_max(
            promised_until_ms, turn->due_ms + repaying_ms(loan, units_of(turn, limit) * 1000));
    }
    if (ahead > 0)
        at_ms += TURNS_GRACE_MS + repaying_ms(loan, ahead * 1000);
    return narrow(u64_max(at_ms, promised_until_ms) - now_ms);
}

bool loan_ask(
    struct loan *loan, const struct turns *turns, struct turn *own, bool is_alone, uint64_t now_ms)
{
    if (is_alone)
        loan->others_since_ms = 0;
    if (loan_wait_ms(loan, now_ms) > 0) {
        loan->busy_ms = now_ms;
        return false;
    }
    if (is_behind_others(loan, own))
        return false;
    for (const struct turn *turn = turns->at; turn < turns->at + turns->count; turn++) {
        if (turn->rank < own->rank && is_kept_for(loan, turns, turn, now_ms))
            return false;
    }
    /* As long as the loan is kept for it: it must find the permit if it comes back in that time. */
    loan->asking_ms = now_ms + TURNS_GRACE_MS;
    own->is_asking = true;
    return loan->has_permit || is_alone;
}

bool loan_is_promised(
    const struct loan *loan, const struct turns *turns, const struct turn *own, uint64_t now_ms)
{
    for (const struct turn *turn = turns->at; turn < turns->at + turns->count; turn++) {
        if (turn->rank < own->rank && turn->due_ms > now_ms &&
            is_kept_for(loan, turns, turn, now_ms))
            return true;
    }
    return false;
}

void loan_take(struct loan *loan, uint32_t units, uint64_t now_ms)
{
    loan->units = units;
    loan->debt = units * UINT64_C(1000);
    loan->taken_ms = loan->repaid_ms = loan->busy_ms = u64_max(now_ms, 1);
    loan->asking_ms = 0;
    loan->has_permit = false;
}

struct quota_loan_claim loan_claim(
    struct loan *loan, const struct turns *turns, uint32_t limit, uint64_t now_ms)
{
    uint64_t waited_ms = 0, queued = 0;

    for (const struct turn *turn = turns->at; turn < turns->at + turns->count; turn++) {
        if (!is_kept_for(loan, turns, turn, now_ms))
            continue;
        waited_ms = u64_max(waited_ms, now_ms - u64_min(turn->since_ms, now_ms));
        queued += units_of(turn, limit);
    }
    loan->has_permit &= now_ms < loan->asking_ms;
    return (struct quota_loan_claim){ .units = loan->debt == 0 ? 0 : loan->units,
        .wait_ms = narrow(own_wait_ms(loan, now_ms)),
        .waited_ms = narrow(waited_ms),
        .queued = narrow(queued),
        .is_asking = now_ms < loan->asking_ms,
        .has_permit = loan->has_permit };
}

void loan_grant(
    struct loan *loan, const struct quota_loan_grant *grant, uint32_t limit, uint64_t now_ms)
{
    loan->others_until_ms = grant->wait_ms == 0 ? 0 : now_ms + grant->wait_ms;
    loan->others_since_ms =
        grant->queued == 0 ? 0 : u64_max(now_ms - u64_min(grant->waited_ms, now_ms), 1);
    loan->others_queued = grant->queued;
    loan_repay(loan, grant->unused, quota_repaying_part(limit, UINT32_MAX), now_ms);
    /* The answer may be older than a loan that was taken with the permit. */
    loan->has_permit = grant->may_borrow && own_wait_ms(loan, now_ms) == 0;
}
