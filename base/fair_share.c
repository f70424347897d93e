/* See fair_share.h. */
#define uthash_malloc(size)    mem_alloc(mem, size)
#define uthash_free(ptr, size) mem_free(mem, ptr)

#include "base/fair_share.h"

#include "base/assert.h"

static struct fair_account *find(const struct fair_ledger *ledger, uint64_t tenant)
{
    struct fair_account *account;

    HASH_FIND(hh, ledger->accounts, &tenant, sizeof(tenant), account);
    return account;
}

void fair_ledger_add(struct fair_ledger *ledger, struct mem *mem, uint64_t tenant, uint64_t amount)
{
    if (amount == 0)
        return;
    struct fair_account *account = find(ledger, tenant);

    if (account == NULL) {
        account = (struct fair_account *)mem_alloc(mem, sizeof(*account));
        account->tenant = tenant;
        HASH_ADD(hh, ledger->accounts, tenant, sizeof(account->tenant), account);
    }
    account->amount += amount;
    ledger->total += amount;
}

void fair_ledger_remove(
    struct fair_ledger *ledger, struct mem *mem, uint64_t tenant, uint64_t amount)
{
    if (amount == 0)
        return;
    struct fair_account *account = find(ledger, tenant);

    ASSERT(account != NULL);
    ASSERT(account->amount >= amount);
    account->amount -= amount;
    ledger->total -= amount;
    if (account->amount > 0)
        return;
    HASH_DELETE(hh, ledger->accounts, account);
    mem_free(mem, account);
}

void fair_ledger_clear(struct fair_ledger *ledger, struct mem *mem)
{
    struct fair_account *account = ledger->accounts;

    HASH_CLEAR(hh, ledger->accounts);
    while (account != NULL) {
        struct fair_account *next = (struct fair_account *)account->hh.next;

        mem_free(mem, account);
        account = next;
    }
    ledger->total = 0;
}

struct fair_use fair_ledger_use(const struct fair_ledger *ledger, uint64_t tenant, uint64_t limit)
{
    const struct fair_account *account = find(ledger, tenant);

    return (struct fair_use){
        .limit = limit, .total = ledger->total, .own = account == NULL ? 0 : account->amount
    };
}

const struct fair_account *fair_ledger_largest(const struct fair_ledger *ledger)
{
    const struct fair_account *largest = ledger->accounts;

    for (const struct fair_account *account = largest; account != NULL;
        account = (const struct fair_account *)account->hh.next) {
        if (account->amount > largest->amount)
            largest = account;
    }
    return largest;
}
