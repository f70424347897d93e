/* Core: the leader's account of who holds how much of each quota (ADR 0019).
 *
 * Invariant: what the nodes hold of a quota together is within its limit. A node holds the larger
 * of its share and of what it admitted in the last second. A share grows out of what nobody holds,
 * and what is taken from a node is free only when that node has reported it. Volatile: a new leader
 * learns the holdings from the reports before it grants anything. The one exception is a single
 * large request: see may_exceed in struct quota_grant. A loan (compute/quota/core/loan.h) is
 * outside the shares; while it is repaid, less than the limit is divided. */
#pragma once

#include "base/mem.h"
#include "net/proto/quota.h"

struct shares;

/* `bug`: base/bug.h. */
struct shares *shares_create(struct mem *mem, const char *bug);
void shares_destroy(struct shares *shares);

/* A node's report, and its answer: out->grants has space for a grant for each claim. Nothing is
 * granted unless `grants`. Returns how many of its first seconds were counted before. */
uint32_t shares_report(struct shares *shares, const struct quota_report *report, bool grants,
    uint64_t now_ms, struct quota_answer *out);
/* Has this life of a node reported? */
bool shares_knows(const struct shares *shares, struct owner_id node);
/* Frees what silent nodes hold: after a second, or sooner if `is_dead` says so. */
void shares_expire(struct shares *shares, uint64_t now_ms,
    bool (*is_dead)(struct owner_id node, void *context), void *context);
