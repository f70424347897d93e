/* Core: how one node admits a request that its share of a quota cannot hold. The request is
 * admitted as a loan, which is repaid from the part of the quota that stays unused
 * (ADR 0019).
 *
 * A quota has one loan at a time, and at most one in a second: a node needs the leader's permit.
 * The next loan is kept for the request that has waited longest at any node, until shortly after
 * that request is expected back. A refusal names a time behind the loans that were promised before
 * it. Time is an argument. */
#pragma once

#include "compute/quota/core/turns.h"
#include "net/proto/quota.h"

#define LOAN_GAP_MS 1004u /* between two loans, so that no sliding second holds both */

/* All 0: there never was one. */
struct loan {
    uint32_t units;    /* of this node's last loan */
    uint64_t debt;     /* what is left of it, in thousandths of a unit */
    uint64_t taken_ms; /* 0: never */
    uint64_t repaid_ms;
    uint32_t rate;     /* units a second that are repaid from repaid_ms on */
    uint32_t rate_min; /* that the leader keeps free; it may take a second to become free */
    uint32_t low_rate; /* the lowest rate lately: estimates expect that traffic to return */
    uint64_t low_until_ms;
    uint64_t busy_ms;   /* when the quota was last known to have a loan */
    uint64_t asking_ms; /* until then a request here wants the permit */
    bool has_permit;

    /* Of the other nodes, as the leader last told it. */
    uint64_t others_until_ms; /* their loan is repaid then */
    uint64_t others_since_ms; /* their oldest request has waited since then; 0: they have none */
    uint32_t others_queued;
};

/* Repays what the time since the last call has earned, and goes on at these rates. */
void loan_repay(struct loan *loan, uint32_t rate, uint32_t rate_min, uint64_t now_ms);
/* How long until the quota can lend again; 0: it can now. An estimate that errs on the late side
 * unless other traffic grows beyond its peak of the last seconds. */
uint32_t loan_wait_ms(const struct loan *loan, uint64_t now_ms);
/* The same for one request: with the loans of those that have waited longer. `own` is NULL for a
 * request that has no turn yet. */
uint32_t loan_turn_ms(const struct loan *loan, const struct turns *turns, const struct turn *own,
    uint32_t limit, uint64_t now_ms);
/* The request is here. True: it may borrow now. If it is next but the permit is missing, the next
 * claims ask for it. `is_alone`: there is no leader to ask. */
bool loan_ask(
    struct loan *loan, const struct turns *turns, struct turn *own, bool is_alone, uint64_t now_ms);
/* The next loan was promised to an older request of this node, for a time that is still to come. */
bool loan_is_promised(
    const struct loan *loan, const struct turns *turns, const struct turn *own, uint64_t now_ms);
void loan_take(struct loan *loan, uint32_t units, uint64_t now_ms);

struct quota_loan_claim loan_claim(
    struct loan *loan, const struct turns *turns, uint32_t limit, uint64_t now_ms);
void loan_grant(
    struct loan *loan, const struct quota_loan_grant *grant, uint32_t limit, uint64_t now_ms);
