/* See throttle.h. */
#include "compute/quota/core/throttle.h"

#include "net/proto/limits.h" /* static_assert */

#define SOON_MS    48u
#define PACE_MS    40u  /* what was offered in the last so many will be in the next */
#define BLOCKED_MS 100u /* longer than a slowed receive rests */
#define PACED_MS   800u /* slowed receives may use a share in so many */
#define RETRY_MS   200u /* at least: a turn is for a client that got nothing for so long */
#define LAST_MS    200u /* of the wait of a send that has its turn: it asks for a loan too */
#define SLOT_PARTS 160u /* of a share in a slot: 1.56 times the even rate */

static_assert(WINDOW_MS == QUOTA_WINDOW_MS, "a quota counts over the window");
static_assert(QUOTA_RECENT_MS + 2 * QUOTA_FRESH_MS < QUOTA_WINDOW_MS, "a proof stays within it");

void throttle_init(struct throttle *throttle, struct quota_key key, uint64_t now_ms)
{
    *throttle = (struct throttle){ .key = key, .heard_ms = now_ms, .active_ms = now_ms };
}

static uint32_t space_for(const struct throttle *throttle, uint32_t units)
{
    return (uint32_t)u64_min(units, throttle->limit);
}

static uint64_t share_now(const struct throttle *throttle)
{
    return u64_min(throttle->share, throttle->limit);
}

static void note_request(struct throttle *throttle, uint32_t units, uint64_t now_ms)
{
    throttle->active_ms = now_ms;
    if (units < throttle->largest && now_ms < throttle->largest_ms + WINDOW_MS)
        return;
    throttle->largest = units;
    throttle->largest_ms = now_ms;
}

void throttle_offer(struct throttle *throttle, uint32_t units, uint64_t now_ms)
{
    window_add(&throttle->offered, now_ms, space_for(throttle, units));
    note_request(throttle, units, now_ms);
}

static bool has_space(struct throttle *throttle, uint32_t units, uint64_t now_ms)
{
    return window_sum(&throttle->used, now_ms) + space_for(throttle, units) <= share_now(throttle);
}

static bool is_slowed(const struct throttle *throttle, uint64_t now_ms)
{
    return throttle->slowed_ms != 0 && now_ms < throttle->slowed_ms + WINDOW_MS;
}

/* Time in which nobody asks is saved up: a consumer that is busy for a while loses nothing. */
static uint32_t early_ms(const struct throttle *throttle, uint64_t now_ms)
{
    if (!is_slowed(throttle, now_ms))
        return 0;
    uint64_t due_ms =
        throttle->slowed_ms +
        u64_min(throttle->paced * PACED_MS / u64_max(share_now(throttle), 1), WINDOW_MS);
    return (uint32_t)(due_ms - u64_min(now_ms, due_ms));
}

/* Sends that were admitted together make space together, and each late timer adds to them. Without
 * this a long overload would end in bursts, which some seconds miss. It only delays a send, and
 * keeps back a hundredth of the share and one request at most. */
static bool is_crowded(struct throttle *throttle, uint32_t units, uint64_t now_ms)
{
    return now_ms < throttle->over_until_ms && !quota_is_of_receives(throttle->key) &&
           window_newest(&throttle->used, now_ms) > share_now(throttle) / SLOT_PARTS &&
           (window_sum(&throttle->used, now_ms) + units) * 100 >= share_now(throttle) * 99;
}

bool throttle_fits(struct throttle *throttle, uint32_t units, uint64_t now_ms)
{
    return (has_space(throttle, units, now_ms) && early_ms(throttle, now_ms) == 0 &&
               !is_crowded(throttle, units, now_ms)) ||
           throttle->may_exceed;
}

bool throttle_fits_soon(struct throttle *throttle, uint64_t ahead, uint32_t units, uint64_t now_ms)
{
    uint64_t stays = window_recent(&throttle->used, now_ms, WINDOW_MS - SOON_MS);

    return stays + ahead + space_for(throttle, units) <= share_now(throttle);
}

bool throttle_may_wait(struct throttle *throttle, uint64_t ahead, uint32_t units, uint64_t now_ms)
{
    return !throttle_is_over(throttle, now_ms) ||
           throttle_fits_soon(throttle, ahead, units, now_ms);
}

void throttle_take(struct throttle *throttle, uint32_t units, uint64_t now_ms)
{
    window_add(&throttle->used, now_ms, units);
    throttle->paced += units;
    throttle->is_counted = throttle->may_exceed = false;
    note_request(throttle, units, now_ms);
}

bool throttle_block(struct throttle *throttle, uint32_t units, uint64_t now_ms)
{
    bool is_full = !has_space(throttle, units, now_ms);
    /* The proof lapses before the window makes space after a burst. */
    bool goes_on = is_slowed(throttle, now_ms) && now_ms < throttle->blocked_until_ms;

    if (is_full && (goes_on || throttle_is_over(throttle, now_ms))) {
        throttle->slowed_ms = now_ms;
        throttle->paced = 0;
    }
    throttle->blocked_until_ms = now_ms + BLOCKED_MS;
    note_request(throttle, units, now_ms);
    return is_full;
}

static bool is_alone(const struct throttle *throttle, uint64_t now_ms)
{
    return now_ms >= throttle->heard_ms + THROTTLE_SILENT_MS;
}

bool throttle_is_over(const struct throttle *throttle, uint64_t now_ms)
{
    return now_ms < throttle->over_until_ms || is_alone(throttle, now_ms);
}

/* Nobody knows how much slowed consumers would take: a little more than they got, again and again
 * while that is not enough. */
static uint64_t wanted(struct throttle *throttle, uint64_t now_ms)
{
    uint64_t used = window_sum(&throttle->used, now_ms);

    if (!quota_is_of_receives(throttle->key))
        return u64_max(window_sum(&throttle->offered, now_ms),
            used + u64_min(throttle->waiting, throttle->limit));
    if (now_ms >= throttle->blocked_until_ms)
        return used;
    uint64_t more =
        u64_max(used / 8 + throttle->limit / 100, space_for(throttle, throttle->largest));
    return u64_max(used + more, is_slowed(throttle, now_ms) ? share_now(throttle) : 0);
}

/* Clients move from node to node, the more when they are refused: what was offered a second ago
 * says little about the next moment. */
static uint64_t usable(struct throttle *throttle, uint64_t now_ms)
{
    if (quota_is_of_receives(throttle->key))
        return wanted(throttle, now_ms);
    return window_sum(&throttle->used, now_ms) +
           u64_max(throttle->waiting, window_recent(&throttle->offered, now_ms, PACE_MS));
}

static uint32_t narrow(uint64_t value)
{
    return (uint32_t)u64_min(value, UINT32_MAX);
}

bool throttle_count_once(struct throttle *throttle)
{
    bool is_first = !throttle->is_counted;

    throttle->is_counted = true;
    return is_first;
}

struct quota_refusal throttle_refusal(struct throttle *throttle, uint32_t units, uint64_t now_ms)
{
    uint64_t share = share_now(throttle);
    uint64_t most = share - u64_min(space_for(throttle, units), share);
    uint32_t retry_ms = has_space(throttle, units, now_ms) ? early_ms(throttle, now_ms) : 0;

    if (retry_ms == 0 && throttle_is_over(throttle, now_ms))
        retry_ms = u32_max(window_wait_ms(&throttle->used, now_ms, most), WINDOW_SLOT_MS);
    return (struct quota_refusal){ .kind = (uint8_t)throttle->key.kind,
        .limit = throttle->limit,
        .rate = narrow(u64_max(throttle->rate, wanted(throttle, now_ms))),
        .retry_ms = retry_ms };
}

/* ---- requests that must not starve ----------------------------------------------------------- */

/* Such a request is outside the shares: it is neither demand nor a reason to refuse others. */
static bool is_oversize(const struct throttle *throttle, uint32_t units)
{
    return throttle->has_loans && units > throttle->limit;
}

/* A send of up to half the limit gets its space within the time that it may wait. Without a leader
 * no share grows. */
static bool may_need_loan(const struct throttle *throttle, uint32_t units, uint64_t now_ms)
{
    return throttle->has_loans && (units > throttle->limit / 2 ||
                                      (is_alone(throttle, now_ms) && units > share_now(throttle)));
}

static bool may_borrow(
    struct throttle *throttle, const struct throttle_request *request, uint64_t now_ms)
{
    struct turn *turn = turns_enter(&throttle->turns, request->key, now_ms);

    throttle->active_ms = now_ms;
    turn->loan_units = request->units;
    return loan_ask(&throttle->loan, &throttle->turns, turn, is_alone(throttle, now_ms), now_ms);
}

static uint32_t loan_ms(
    struct throttle *throttle, const struct throttle_request *request, uint64_t now_ms)
{
    const struct turn *turn = turns_find(&throttle->turns, request->key, now_ms);

    return loan_turn_ms(&throttle->loan, &throttle->turns, turn, throttle->limit, now_ms);
}

void throttle_arrive(struct throttle *throttle, struct throttle_request *send, uint64_t now_ms)
{
    if (!is_oversize(throttle, send->units))
        throttle_offer(throttle, send->units, now_ms);
    send->has_turn = throttle->turns.count > 0 && turns_redeem(&throttle->turns, send->key, now_ms);
}

enum throttle_verdict throttle_judge_send(struct throttle *throttle,
    const struct throttle_request *send, bool is_next, uint64_t until_ms, uint64_t now_ms)
{
    uint64_t ahead = is_next ? 0 : throttle->waiting;
    bool has_time = now_ms < until_ms;

    if (!is_oversize(throttle, send->units)) {
        if (is_next && throttle_fits(throttle, send->units, now_ms))
            return THROTTLE_ADMIT;
        /* Its turn has brought no space, for example because another node's turn came first. */
        if (send->has_turn && throttle->has_loans && is_next && until_ms < now_ms + LAST_MS &&
            may_borrow(throttle, send, now_ms))
            return THROTTLE_BORROW;
        if (throttle_may_wait(throttle, ahead, send->units, now_ms))
            return has_time ? THROTTLE_WAIT : THROTTLE_REFUSE;
        if (!send->has_turn)
            return THROTTLE_REFUSE;
        /* The first send does not count, or one large send would keep all others out. */
        bool is_line_short = ahead <= throttle->limit / 2 + throttle->first;
        if (!may_need_loan(throttle, send->units, now_ms))
            return has_time && is_line_short ? THROTTLE_WAIT : THROTTLE_REFUSE;
    }
    if (may_borrow(throttle, send, now_ms))
        return THROTTLE_BORROW;
    /* Waiting would be useless, and a command that retried early would miss its own turn. */
    if (loan_is_promised(&throttle->loan, &throttle->turns,
            turns_enter(&throttle->turns, send->key, now_ms), now_ms))
        return THROTTLE_REFUSE;
    return now_ms + loan_wait_ms(&throttle->loan, now_ms) < until_ms ? THROTTLE_WAIT_FOR_LOAN
                                                                     : THROTTLE_REFUSE;
}

static uint32_t send_retry_ms(
    struct throttle *throttle, const struct throttle_request *send, uint64_t now_ms)
{
    uint64_t needed = throttle->waiting + space_for(throttle, send->units);
    uint32_t retry_ms =
        may_need_loan(throttle, send->units, now_ms) ? loan_ms(throttle, send, now_ms) : 0;

    if (is_oversize(throttle, send->units))
        return retry_ms != 0 ? retry_ms : WINDOW_MS;
    if (needed > share_now(throttle)) /* other nodes hold it, for a second at most */
        return u32_max(retry_ms, WINDOW_MS);
    return u32_max(u32_max(retry_ms, RETRY_MS),
        window_wait_ms(&throttle->used, now_ms, share_now(throttle) - needed));
}

uint32_t throttle_retry_ms(
    struct throttle *throttle, const struct throttle_request *send, uint64_t now_ms)
{
    if (is_oversize(throttle, send->units))
        return loan_ms(throttle, send, now_ms);
    return throttle_may_wait(throttle, throttle->waiting, send->units, now_ms)
               ? 0
               : send_retry_ms(throttle, send, now_ms);
}

struct quota_refusal throttle_refuse(
    struct throttle *throttle, const struct throttle_request *send, uint64_t now_ms)
{
    struct quota_refusal refusal = throttle_refusal(throttle, send->units, now_ms);
    struct turn *turn = turns_enter(&throttle->turns, send->key, now_ms);

    refusal.needs_loan = is_oversize(throttle, send->units);
    if (refusal.needs_loan)
        refusal.rate = narrow((uint64_t)refusal.rate + send->units);
    refusal.retry_ms = send_retry_ms(throttle, send, now_ms);
    turn->loan_units = may_need_loan(throttle, send->units, now_ms) ? send->units : 0;
    turns_promise(&throttle->turns, turn, now_ms + refusal.retry_ms);
    return refusal;
}

enum throttle_verdict throttle_judge_receive(
    struct throttle *throttle, const struct throttle_request *message, uint64_t now_ms)
{
    if (throttle->turns.count > 0)
        turns_resume(&throttle->turns, message->key, now_ms);
    if (!is_oversize(throttle, message->units)) {
        if (throttle_fits(throttle, message->units, now_ms))
            return THROTTLE_ADMIT;
        if (!throttle->has_loans)
            return THROTTLE_WAIT;
        const struct turn *turn = turns_enter(&throttle->turns, message->key, now_ms);
        if (now_ms < turn->since_ms + THROTTLE_STARVED_MS ||
            has_space(throttle, message->units, now_ms))
            return THROTTLE_WAIT;
    }
    if (may_borrow(throttle, message, now_ms))
        return THROTTLE_BORROW;
    /* One that a share can hold goes on asking for that, while the loan is not within reach. */
    return is_oversize(throttle, message->units) || loan_ms(throttle, message, now_ms) == 0
               ? THROTTLE_WAIT_FOR_LOAN
               : THROTTLE_WAIT;
}

struct quota_refusal throttle_defer(struct throttle *throttle,
    const struct throttle_request *message, uint64_t now_ms, bool *is_new)
{
    struct quota_refusal refusal = throttle_refusal(throttle, message->units, now_ms);
    struct turn *turn = turns_enter(&throttle->turns, message->key, now_ms);

    refusal.needs_loan = true;
    refusal.retry_ms = loan_ms(throttle, message, now_ms);
    *is_new = refusal.retry_ms != 0 && !turn->is_counted;
    turn->is_counted |= *is_new;
    return refusal;
}

void throttle_charge(struct throttle *throttle, const struct throttle_request *request,
    enum throttle_verdict verdict, uint64_t now_ms)
{
    if (throttle->turns.count > 0)
        turns_leave(&throttle->turns, request->key, now_ms);
    if (verdict == THROTTLE_BORROW)
        loan_take(&throttle->loan, request->units, now_ms);
    else
        throttle_take(throttle, request->units, now_ms);
}

bool throttle_is_lent(const struct throttle *throttle, uint64_t now_ms)
{
    return loan_wait_ms(&throttle->loan, now_ms) > 0;
}

bool throttle_needs_permit(const struct throttle *throttle, uint64_t now_ms)
{
    return now_ms < throttle->loan.asking_ms && !throttle->loan.has_permit;
}

void throttle_forgive(struct throttle *throttle)
{
    throttle->loan.debt = 0;
}

/* ---- the leader ------------------------------------------------------------------------------ */

struct quota_claim throttle_claim(struct throttle *throttle, uint64_t now_ms)
{
    struct window *offered =
        quota_is_of_receives(throttle->key) ? &throttle->used : &throttle->offered;
    bool is_owed = throttle->is_owed && !throttle_fits_soon(throttle, 0, throttle->first, now_ms);

    throttle->share = narrow(share_now(throttle)); /* what is not claimed is given back */
    throttle->may_exceed = false;
    return (struct quota_claim){ .key = throttle->key,
        .limit = throttle->limit,
        .share = throttle->share,
        .used = narrow(window_sum(&throttle->used, now_ms)),
        .wanted = narrow(wanted(throttle, now_ms)),
        .usable = narrow(usable(throttle, now_ms)),
        .recent = narrow(window_recent(offered, now_ms, QUOTA_RECENT_MS)),
        .largest = space_for(throttle, throttle->first != 0 ? throttle->first : throttle->largest),
        .weight = throttle->weight,
        .owed = is_owed ? space_for(throttle, throttle->first) : 0,
        .loan = loan_claim(&throttle->loan, &throttle->turns, throttle->limit, now_ms) };
}

static bool is_loan_young(const struct throttle *throttle, uint64_t now_ms)
{
    return throttle->loan.taken_ms != 0 && now_ms < throttle->loan.taken_ms + LOAN_GAP_MS;
}

void throttle_grant(struct throttle *throttle, const struct quota_grant *grant, uint64_t claimed_ms,
    uint64_t now_ms)
{
    throttle->share = grant->share;
    throttle->has_share = true;
    /* The answer may be older than a loan that was taken without a leader. */
    throttle->may_exceed = grant->may_exceed && !is_loan_young(throttle, now_ms);
    throttle->rate = grant->rate;
    throttle->heard_ms = now_ms;
    throttle->over_until_ms = grant->is_over ? claimed_ms + QUOTA_FRESH_MS : 0;
    if (grant->loan.queued > 0 || grant->loan.wait_ms > 0)
        throttle->turns.spread_until_ms = now_ms + TURNS_KEEP_MS;
    loan_grant(&throttle->loan, &grant->loan, throttle->limit, now_ms);
}

void throttle_tick(struct throttle *throttle, uint64_t now_ms)
{
    bool admits_nothing = throttle->share < u32_max(space_for(throttle, throttle->largest), 1);
    uint32_t part = u32_max((uint32_t)((uint64_t)throttle->limit * throttle->weight / 1000), 1);

    if (!throttle->has_share && now_ms >= throttle->heard_ms + THROTTLE_ALONE_MS)
        throttle->share = part;
    else if (admits_nothing && now_ms >= throttle->heard_ms + THROTTLE_SILENT_MS)
        throttle->share = u32_max(throttle->share, part);
    if (throttle->limit == 0)
        throttle_forgive(throttle);
    /* Without the leader's word, only the node's own share is known to be unused. */
    if (now_ms >= throttle->heard_ms + 2 * QUOTA_FRESH_MS) {
        uint64_t share = share_now(throttle), used = window_sum(&throttle->used, now_ms);

        loan_repay(&throttle->loan, narrow(share - u64_min(used, share)), 0, now_ms);
    }
}

bool throttle_is_empty(struct throttle *throttle, uint64_t now_ms)
{
    return window_sum(&throttle->used, now_ms) == 0 && !is_loan_young(throttle, now_ms);
}

bool throttle_is_idle(const struct throttle *throttle, uint64_t now_ms)
{
    return throttle->waiting == 0 && throttle->loan.debt == 0 &&
           now_ms >= u64_max(throttle->active_ms, throttle->turns.due_ms) + THROTTLE_IDLE_MS &&
           (!throttle->has_share || now_ms < throttle->heard_ms + THROTTLE_ALONE_MS);
}
