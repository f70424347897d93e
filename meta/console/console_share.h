/* Core. Divides the console's processes, waiting requests and calls among the tenants, by the rule
 * of base/fair_share.h.
 *
 * There are fewer of each than there may be tenants, so most greedy tenants hold nothing at any
 * moment. The console therefore also counts recent requests, and keeps the reserve from a tenant
 * that has made many. */
#pragma once

#include "base/fair_share.h"

#define CONSOLE_SHARE_HALF_LIFE_MS 10000u

/* It starts zeroed, except for `mem`. */
struct console_share {
    struct mem *mem;           /* borrowed */
    struct fair_ledger recent; /* requests, including refused ones */
    uint64_t halved_ms;
};

void console_share_deinit(struct console_share *share);
void console_share_note_request(struct console_share *share, uint64_t tenant, uint64_t now_ms);
/* Returns what a tenant that holds `held_count` slots is taken to hold. */
uint64_t console_share_own(const struct console_share *share, uint64_t tenant, uint64_t held_count);
/* Returns true if the tenant may take one more slot. */
bool console_share_admits(const struct console_share *share, uint64_t tenant, struct fair_use use);
