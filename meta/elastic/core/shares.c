/* See shares.h. A holding is in two lists: of its quota, and of its holder. */
#define uthash_malloc(size)    mem_alloc(shares->mem, size)
#define uthash_free(ptr, size) mem_free(shares->mem, ptr)

#include "meta/elastic/core/shares.h"

#include "base/bug.h"
#include "base/hash.h"
#include "base/list.h"

#define DEAD_SILENCE_MS 100u   /* a node that is called dead and reports still holds its shares */
#define FORGET_MS       60000u /* until then a second that is reported again is known */
#define LARGE_PERCENT   10u    /* of the limit, in one request */

struct holder {
    struct owner_id node;
    uint64_t heard_ms;
    uint64_t serial, second_serial; /* of its last report; of the next second */
    struct holding *holdings;
    UT_hash_handle hh;
};

struct holding {
    struct holder *holder;
    struct account *account;
    struct quota_claim claim; /* the last one; `share` is the larger of it and what was granted */
    uint64_t owed_since_ms;   /* since then its first request has waited with a turn */
    bool may_exceed;          /* it was told so, and has not reported since */
    bool may_borrow;          /* it has the permit for a loan, or may have heard of it */
    bool is_claimed;          /* in the report at hand */
    struct holding *prev, *next; /* of the account */
    struct holding *holder_prev, *holder_next;
};

struct account {
    struct quota_key key;
    struct holding *holdings;
    UT_hash_handle hh;
};

struct shares {
    struct mem *mem;
    const char *bug;
    struct holder *holders;
    struct account *accounts;
};

struct shares *shares_create(struct mem *mem, const char *bug)
{
    struct shares *shares = (struct shares *)mem_alloc(mem, sizeof(*shares));

    shares->mem = mem;
    shares->bug = bug;
    return shares;
}

static void holding_drop(struct shares *shares, struct holding *holding)
{
    struct account *account = holding->account;

    DL_DELETE(account->holdings, holding);
    DL_DELETE2(holding->holder->holdings, holding, holder_prev, holder_next);
    mem_free(shares->mem, holding);
    if (account->holdings != NULL)
        return;
    HASH_DELETE(hh, shares->accounts, account);
    mem_free(shares->mem, account);
}

static void holder_empty(struct shares *shares, struct holder *holder)
{
    while (holder->holdings != NULL)
        holding_drop(shares, holder->holdings);
}

static void holder_drop(struct shares *shares, struct holder *holder)
{
    holder_empty(shares, holder);
    HASH_DELETE(hh, shares->holders, holder);
    mem_free(shares->mem, holder);
}

void shares_destroy(struct shares *shares)
{
    while (shares->holders != NULL)
        holder_drop(shares, shares->holders);
    mem_free(shares->mem, shares);
}

static struct holder *holder_find(const struct shares *shares, struct owner_id node)
{
    struct holder *holder;

    HASH_FIND(hh, shares->holders, &node, sizeof(node), holder);
    return holder;
}

bool shares_knows(const struct shares *shares, struct owner_id node)
{
    return holder_find(shares, node) != NULL;
}

static struct holding *holding_of(
    struct shares *shares, struct holder *holder, struct quota_key key)
{
    struct account *account;
    struct holding *holding;

    HASH_FIND(hh, shares->accounts, &key, sizeof(key), account);
    if (account == NULL) {
        account = (struct account *)mem_alloc(shares->mem, sizeof(*account));
        account->key = key;
        HASH_ADD(hh, shares->accounts, key, sizeof(key), account);
    }
    DL_SEARCH_SCALAR(account->holdings, holding, holder, holder);
    if (holding != NULL)
        return holding;
    holding = (struct holding *)mem_alloc(shares->mem, sizeof(*holding));
    holding->holder = holder;
    holding->account = account;
    DL_APPEND(account->holdings, holding);
    DL_APPEND2(holder->holdings, holding, holder_prev, holder_next);
    return holding;
}

/* ---- dividing a quota ------------------------------------------------------------------------ */

static uint64_t held(const struct quota_claim *claim)
{
    return u64_max(claim->share, claim->used);
}

static uint64_t rest_of(uint64_t limit, uint64_t taken)
{
    return limit - u64_min(taken, limit);
}

struct demand {
    uint64_t limit;
    uint64_t wanted; /* by all nodes together */
    uint64_t level;  /* of receives above their limit: no node gets more; 0: in proportion */
};

/* Max-min fairness: those who want less than the level get it, the others share the rest evenly. */
static uint64_t level_of(const struct account *account, uint64_t limit)
{
    uint64_t level = 0, before;

    do {
        const struct holding *holding;
        uint64_t below = 0, above_count = 0;

        before = level;
        DL_FOREACH(account->holdings, holding)
        {
            below += holding->claim.wanted <= level ? holding->claim.wanted : 0;
            above_count += holding->claim.wanted > level;
        }
        level = (limit - u64_min(below, limit)) / u64_max(above_count, 1);
    } while (level > before);
    return u64_max(before, 1);
}

/* While all fits, each node gets what it wants and its shards' part of the rest: so shares need not
 * move for every burst, and are worth having when the leader is gone. Above the limit sends get
 * shares in proportion. Slowed receives cannot tell what they want, and are levelled instead. Both
 * in whole requests: a part of one admits nothing. */
static uint64_t fair_share(const struct quota_claim *claim, const struct demand *all)
{
    uint64_t request = u64_max(claim->largest, 1);

    if (all->wanted <= all->limit)
        return claim->wanted + (all->limit - all->wanted) * claim->weight / 1000;
    uint64_t part = all->level != 0 ? u64_min(claim->wanted, all->level)
                                    : (all->limit * claim->wanted + all->wanted - 1) / all->wanted;
    uint64_t begun = claim->used % request; /* whole ones beside what it has admitted */
    uint64_t count = (part - u64_min(begun, part) + request - 1) / request;
    return u64_min(begun + count * request, all->limit);
}

/* What the other nodes have of a quota, and what they should have. */
struct others {
    uint64_t held;
    uint64_t used; /* all that a node holds, if its report is old */
    uint64_t due;  /* used, or theirs by fairness and about to be used */
    uint64_t owed; /* beyond `held`, for requests that have their turn */
    /* The part of `owed` for requests that have waited longer than this node's. */
    uint64_t owed_earlier;
    bool are_short, may_exceed;
};

static struct others others_of(const struct holding *own, const struct demand *all, uint64_t now_ms)
{
    struct others others = { 0 };
    const struct holding *holding;

    DL_FOREACH(own->account->holdings, holding)
    {
        const struct quota_claim *claim = &holding->claim;
        bool is_silent = now_ms - holding->holder->heard_ms > 2 * QUOTA_FRESH_MS;

        if (holding == own)
            continue;
        others.held += held(claim);
        others.used += is_silent ? held(claim) : claim->used;
        others.due += u64_max(claim->used, u64_min(fair_share(claim, all), claim->usable));
        uint64_t owed = rest_of((uint64_t)claim->used + claim->owed, held(claim));
        others.owed += owed;
        others.owed_earlier += holding->owed_since_ms < own->owed_since_ms ? owed : 0;
        others.may_exceed |= holding->may_exceed;
        others.are_short |= claim->wanted > claim->share;
    }
    return others;
}

/* A large request that comes each second finds its predecessor still in the window, and is a little
 * later each time, without end. So while a send cannot be refused, one may exceed the limit; the
 * next one only when all that is held is within it again. Smaller ones catch up by themselves. */
static bool may_exceed(const struct holding *own, const struct others *others, uint32_t share)
{
    const struct quota_claim *claim = &own->claim;
    uint64_t hundredfold = claim->largest * UINT64_C(100), limit = claim->limit;
    uint64_t needed = (uint64_t)claim->used + claim->largest;

    return !quota_is_of_receives(claim->key) && hundredfold > limit * LARGE_PERCENT &&
           hundredfold <= limit * QUOTA_OVER_PERCENT && needed > share && needed <= claim->usable &&
           !others->may_exceed && others->held + held(claim) <= limit;
}

/* The loans that all nodes report, for the answer to one of them. */
struct lending {
    struct quota_loan_grant grant;
    uint32_t repaying; /* the part of the limit that is kept for it */
    bool is_active;    /* some node has a loan, asks for one, or has the permit */
    bool is_taken;     /* by a loan, or by another node's permit */
};

static struct lending lending_of(const struct holding *own)
{
    struct lending lending = { 0 };
    struct quota_loan_grant *grant = &lending.grant;
    const struct holding *holding;
    uint32_t debtor_count = 0;
    uint64_t used = 0;

    DL_FOREACH(own->account->holdings, holding)
    {
        const struct quota_loan_claim *loan = &holding->claim.loan;

        used += holding->claim.used;
        debtor_count += loan->units > 0; /* several only after a time without a leader */
        lending.repaying =
            u32_max(lending.repaying, quota_repaying_part(own->claim.limit, loan->units));
        lending.is_active |= loan->wait_ms > 0 || loan->is_asking || holding->may_borrow;
        lending.is_taken |= loan->wait_ms > 0 || (holding != own && holding->may_borrow);
        if (holding == own)
            continue;
        grant->wait_ms = u32_max(grant->wait_ms, loan->wait_ms);
        grant->waited_ms = u32_max(grant->waited_ms, loan->waited_ms);
        grant->queued = (uint32_t)u64_min((uint64_t)grant->queued + loan->queued, UINT32_MAX);
    }
    grant->unused = (uint32_t)(rest_of(own->claim.limit, used) / u32_max(debtor_count, 1));
    return lending;
}

/* A loan and a request that exceeds the limit exclude each other: a second holds one of them. */
static struct quota_loan_grant lend(
    struct holding *own, const struct others *others, const struct lending *lending)
{
    struct quota_loan_grant grant = lending->grant;

    grant.may_borrow = own->claim.loan.is_asking && !lending->is_taken && !own->may_exceed &&
                       !others->may_exceed && others->held + held(&own->claim) <= own->claim.limit;
    own->may_borrow |= grant.may_borrow;
    return grant;
}

/* True: a node of this quota wants more than it has. */
static bool grant(UNUSED const struct shares *shares, struct holding *own, uint64_t now_ms,
    bool has_excess, struct quota_grant *out)
{
    const struct quota_claim *claim = &own->claim;
    const struct lending lending = lending_of(own);
    struct demand all = { .limit = claim->limit - lending.repaying };
    const struct holding *holding;
    uint64_t recent = 0, request = u64_max(claim->largest, 1);

    DL_FOREACH(own->account->holdings, holding)
    {
        all.wanted += holding->claim.wanted;
        if (now_ms - holding->holder->heard_ms <= QUOTA_FRESH_MS)
            recent += holding->claim.recent;
    }
    bool is_short = all.wanted > all.limit;
    if (is_short && quota_is_of_receives(claim->key))
        all.level = level_of(own->account, all.limit);
    const struct others others = others_of(own, &all, now_ms);
    uint64_t due = fair_share(claim, &all);
    if (is_short && claim->share <= due + due / 16 + request) /* space that moves is unused */
        due = u64_max(due, claim->share);
    if (is_short) /* nobody keeps what it cannot use now, and who can use it gets it */
        due = u64_min(u64_max(due, rest_of(all.limit, others.due)), claim->usable);
    uint64_t share = u64_min(due, rest_of(all.limit, others.held + others.owed));
    if (is_short && share < claim->usable &&
        share > claim->used) /* halves of a request admit none */
        share -= (share - claim->used) % request;
    /* Without an order, small turns would take each unit before a larger turn has enough. */
    uint64_t needed = (uint64_t)claim->used + claim->owed;
    if (claim->owed > 0 && needed <= rest_of(all.limit, others.held + others.owed_earlier)) {
        share = u64_max(share, needed);
        own->owed_since_ms = now_ms;
    }
    if (BUG(shares, share_granted_twice))
        share = due;
    /* What waits for the last hundredth of the limit would wait for ever: demand always moves. */
    bool is_used_up = rest_of(all.limit, others.used + others.owed + claim->used) <
                      u64_max(request, all.limit / 100);
    bool has_proof = recent * 100 > all.limit * QUOTA_OVER_PERCENT;
    *out = (struct quota_grant){ .key = claim->key,
        .share = (uint32_t)share,
        .rate = (uint32_t)u64_min(all.wanted, UINT32_MAX),
        .is_over = is_short && is_used_up && has_proof };
    own->claim.share = u32_max(claim->share, out->share); /* the answer may be lost */
    out->loan = lend(own, &others, &lending);
    out->may_exceed = has_excess && is_short && !has_proof && !lending.is_active &&
                      may_exceed(own, &others, out->share);
    own->may_exceed |= out->may_exceed;
    return is_short || others.are_short || claim->wanted > share || claim->loan.is_asking;
}

/* ---- reports --------------------------------------------------------------------------------- */

static void take_claims(struct shares *shares, struct holder *holder,
    const struct quota_report *report, bool grants, uint64_t now_ms, struct quota_answer *out)
{
    struct holding *holding, *next;

    for (uint32_t i = 0; i < report->claim_count; i++) {
        holding = holding_of(shares, holder, report->claims[i].key);
        uint32_t before = holding->claim.share;
        if (holding->claim.owed == 0)
            holding->owed_since_ms = now_ms;
        holding->claim = report->claims[i];
        holding->is_claimed = true;
        /* A report that is repeated does not know what was granted for it. */
        if (report->serial == holder->serial || BUG(shares, share_not_returned))
            holding->claim.share = u32_max(holding->claim.share, before);
        else
            holding->may_exceed = holding->may_borrow = false;
        holding->may_borrow |= holding->claim.loan.has_permit;
        if (grants)
            out->is_pressed |=
                grant(shares, holding, now_ms, out->has_excess, &out->grants[out->grant_count++]);
    }
    DL_FOREACH_SAFE2(holder->holdings, holding, next, holder_next)
    {
        if (holding->is_claimed)
            holding->is_claimed = false;
        else
            holding_drop(shares, holding);
    }
}

uint32_t shares_report(struct shares *shares, const struct quota_report *report, bool grants,
    uint64_t now_ms, struct quota_answer *out)
{
    struct holder *holder = holder_find(shares, report->node);

    out->is_pressed = false;
    out->grant_count = 0;
    out->has_loans = report->has_loans;
    if (holder == NULL) {
        holder = (struct holder *)mem_alloc(shares->mem, sizeof(*holder));
        holder->node = report->node;
        HASH_ADD(hh, shares->holders, node, sizeof(holder->node), holder);
    }
    if (report->serial < holder->serial)
        return report->second_count; /* a later one had all of them */
    holder->heard_ms = now_ms;
    take_claims(shares, holder, report, grants, now_ms, out);
    holder->serial = report->serial;
    uint64_t known = holder->second_serial - u64_min(report->second_serial, holder->second_serial);
    holder->second_serial =
        u64_max(holder->second_serial, report->second_serial + report->second_count);
    return (uint32_t)u64_min(known, report->second_count);
}

void shares_expire(struct shares *shares, uint64_t now_ms,
    bool (*is_dead)(struct owner_id node, void *context), void *context)
{
    struct holder *holder, *next;

    HASH_ITER(hh, shares->holders, holder, next)
    {
        uint64_t silent_ms = now_ms - holder->heard_ms;

        if (silent_ms >= FORGET_MS)
            holder_drop(shares, holder);
        else if (holder->holdings != NULL &&
                 (silent_ms >= QUOTA_WINDOW_MS ||
                     (silent_ms >= DEAD_SILENCE_MS && is_dead(holder->node, context))))
            holder_empty(shares, holder);
    }
}
