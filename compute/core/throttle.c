/* See throttle.h. */
#include "compute/core/throttle.h"

#include "net/proto/limits.h" /* static_assert */

#define SOON_MS    48u
#define PACE_MS    40u  /* what was offered in the last so many will be in the next */
#define BLOCKED_MS 100u /* longer than a slowed receive rests */
#define PACED_MS   800u /* slowed receives may use a share in so many */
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
 * keeps back a hundredth of the share at most. */
static bool is_crowded(struct throttle *throttle, uint64_t now_ms)
{
    return now_ms < throttle->over_until_ms && !quota_is_of_receives(throttle->key) &&
           window_newest(&throttle->used, now_ms) > share_now(throttle) / SLOT_PARTS &&
           window_sum(&throttle->used, now_ms) * 100 >= share_now(throttle) * 99;
}

bool throttle_fits(struct throttle *throttle, uint32_t units, uint64_t now_ms)
{
    return (has_space(throttle, units, now_ms) && early_ms(throttle, now_ms) == 0 &&
               !is_crowded(throttle, now_ms)) ||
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

bool throttle_is_over(const struct throttle *throttle, uint64_t now_ms)
{
    return now_ms < throttle->over_until_ms || now_ms >= throttle->heard_ms + THROTTLE_SILENT_MS;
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

struct quota_claim throttle_claim(struct throttle *throttle, uint64_t now_ms)
{
    struct window *offered =
        quota_is_of_receives(throttle->key) ? &throttle->used : &throttle->offered;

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
        .weight = throttle->weight };
}

void throttle_grant(struct throttle *throttle, const struct quota_grant *grant, uint64_t claimed_ms,
    uint64_t now_ms)
{
    throttle->share = grant->share;
    throttle->has_share = true;
    throttle->may_exceed = grant->may_exceed;
    throttle->rate = grant->rate;
    throttle->heard_ms = now_ms;
    throttle->over_until_ms = grant->is_over ? claimed_ms + QUOTA_FRESH_MS : 0;
}

void throttle_tick(struct throttle *throttle, uint64_t now_ms)
{
    bool admits_nothing = throttle->share < u32_max(space_for(throttle, throttle->largest), 1);
    uint32_t part = u32_max((uint32_t)((uint64_t)throttle->limit * throttle->weight / 1000), 1);

    if (!throttle->has_share && now_ms >= throttle->heard_ms + THROTTLE_ALONE_MS)
        throttle->share = part;
    else if (admits_nothing && now_ms >= throttle->heard_ms + THROTTLE_SILENT_MS)
        throttle->share = u32_max(throttle->share, part);
}

bool throttle_is_empty(struct throttle *throttle, uint64_t now_ms)
{
    return window_sum(&throttle->used, now_ms) == 0;
}

bool throttle_is_idle(const struct throttle *throttle, uint64_t now_ms)
{
    return throttle->waiting == 0 && now_ms >= throttle->active_ms + THROTTLE_IDLE_MS &&
           (!throttle->has_share || now_ms < throttle->heard_ms + THROTTLE_ALONE_MS);
}
