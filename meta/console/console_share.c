/* See console_share.h. */
#include "meta/console/console_share.h"

void console_share_deinit(struct console_share *share)
{
    fair_ledger_clear(&share->recent, share->mem);
}

void console_share_note_request(struct console_share *share, uint64_t tenant, uint64_t now_ms)
{
    uint64_t halvings = (now_ms - share->halved_ms) / CONSOLE_SHARE_HALF_LIFE_MS;
    struct fair_account *account, *next;

    share->halved_ms += halvings * CONSOLE_SHARE_HALF_LIFE_MS;
    for (account = halvings > 0 ? share->recent.accounts : NULL; account != NULL; account = next) {
        next = (struct fair_account *)account->hh.next;
        fair_ledger_remove(&share->recent, share->mem, account->tenant,
            account->amount - (account->amount >> u64_min(halvings, 63)));
    }
    fair_ledger_add(&share->recent, share->mem, tenant, 1);
}

uint64_t console_share_own(const struct console_share *share, uint64_t tenant, uint64_t held_count)
{
    struct fair_use use = fair_ledger_use(&share->recent, tenant, 0);
    bool is_heavy = 2 * use.own * HASH_COUNT(share->recent.accounts) > use.total;

    /* A tenant with more than half of the average never counts as holding nothing. */
    return u64_max(held_count, is_heavy);
}

bool console_share_admits(const struct console_share *share, uint64_t tenant, struct fair_use use)
{
    use.own = console_share_own(share, tenant, use.own);
    return fair_share_admits(use, 1);
}
