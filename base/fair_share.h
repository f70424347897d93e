/* Core. The one rule for a table, buffer or budget that tenants share.
 *
 * Three quarters of the limit are open. A tenant gets more of the open part while it holds less
 * than twice of what is still free there. One tenant therefore gets half of the limit, and several
 * greedy ones converge on equal shares as their uses end and begin. The last quarter is a reserve
 * for tenants that hold at most 1/32 of what is free. It is not used up by a hundred greedy tenants
 * that arrive one after the other and never release anything.
 *
 * If entries can be rebuilt, a refused tenant may also take one from the largest tenant. */
#pragma once

#include "base/hash.h"
#include "base/mem.h"

struct fair_use {
    uint64_t limit;
    uint64_t total; /* of all tenants; it may exceed the limit */
    uint64_t own;   /* of the tenant that asks */
};

#define FAIR_SHARE_RESERVE_PARTS 32u

/* Returns true if the tenant may add `amount`. In the open part the amount is left out, because one
 * entry may be larger than a share. The total can then exceed the limit by that entry. */
static inline bool fair_share_admits(struct fair_use use, uint64_t amount)
{
    uint64_t open = use.limit / 4 * 3 + use.limit % 4 * 3 / 4;

    if (use.total < open && use.own < 2 * (open - use.total))
        return true;
    return use.total < use.limit &&
           use.own + amount <= (use.limit - use.total) / FAIR_SHARE_RESERVE_PARTS + 1;
}

/* The same for a use without which other uses cannot end, such as an acknowledgement. It may also
 * take half of the reserve, and one tenant gets three quarters of the limit. */
static inline bool fair_share_admits_urgent(struct fair_use use)
{
    uint64_t open = use.limit - use.limit / 8;

    return (use.total < open && use.own < 6 * (open - use.total)) || fair_share_admits(use, 1);
}

/* Returns true if a tenant may take `amount` from the largest one. Afterwards it still holds no
 * more than that tenant, so two tenants never take from each other in turns. */
static inline bool fair_share_may_take(uint64_t own, uint64_t largest, uint64_t amount)
{
    return largest >= own + 2 * amount;
}

/* A ledger counts each tenant's use, for a caller that has no other place for it. An account exists
 * while its amount is above 0. The ledger starts zeroed. */
struct fair_account {
    uint64_t tenant, amount;
    UT_hash_handle hh;
};

struct fair_ledger {
    uint64_t total;
    struct fair_account *accounts;
};

void fair_ledger_add(struct fair_ledger *ledger, struct mem *mem, uint64_t tenant, uint64_t amount);
/* Precondition: the tenant holds at least `amount`. */
void fair_ledger_remove(
    struct fair_ledger *ledger, struct mem *mem, uint64_t tenant, uint64_t amount);
void fair_ledger_clear(struct fair_ledger *ledger, struct mem *mem);
struct fair_use fair_ledger_use(const struct fair_ledger *ledger, uint64_t tenant, uint64_t limit);
/* Returns the account with the largest amount, or NULL if the ledger is empty. It looks at every
 * account. */
const struct fair_account *fair_ledger_largest(const struct fair_ledger *ledger);
