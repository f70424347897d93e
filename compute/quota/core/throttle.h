/* Core: one quota as one node enforces it (ADR 0019). A request is admitted if its
 * units and those admitted in the last second fit the node's share. One that does not fit is
 * refused only if the quota is known to be over; else a larger share is on its way, and it waits.
 * A send that was refused is preferred when it comes again (turns.h). A request that no share can
 * hold is admitted as a loan (loan.h). No I/O: time is an argument. */
#pragma once

#include "base/window.h"
#include "compute/quota/core/loan.h"

#define THROTTLE_ALONE_MS  250u  /* without a first share for so long: it takes its shards' part */
#define THROTTLE_SILENT_MS 2000u /* without an answer for so long: no larger share will come */
#define THROTTLE_IDLE_MS   5000u /* without a request for so long: the share is given back */
/* A message that found no space for so long is delivered as a loan. */
#define THROTTLE_STARVED_MS 2000u

/* A send, or one message of a receive, at one quota. */
struct throttle_request {
    uint32_t units;
    struct turn_key key;
    bool has_turn; /* out of throttle_arrive() */
};

enum throttle_verdict {
    THROTTLE_ADMIT,
    THROTTLE_BORROW,
    THROTTLE_WAIT,          /* for space in the share, in the order of arrival */
    THROTTLE_WAIT_FOR_LOAN, /* other requests pass it meanwhile */
    THROTTLE_REFUSE,
};

struct throttle {
    struct quota_key key;
    uint32_t limit;   /* in, whenever it changes */
    uint32_t weight;  /* in: thousandths of the instance's shards that are here */
    uint64_t waiting; /* in: units of requests that wait for it */
    uint32_t first;   /* in: of the first of them */
    bool is_owed;     /* in: the first of them has its turn */
    bool has_loans;   /* in: the cluster's format has them */

    /* private */
    uint32_t share, rate;
    bool has_share, is_counted;
    bool may_exceed; /* see struct quota_grant */
    uint32_t largest;
    uint64_t largest_ms, active_ms;
    uint64_t heard_ms;         /* of the leader; at first, when it began */
    uint64_t over_until_ms;    /* so long the leader's proof holds */
    uint64_t blocked_until_ms; /* so long a receive that did not fit wants more */
    uint64_t slowed_ms;        /* when one last did not fit a quota that is over; 0: never */
    uint64_t paced;            /* units admitted since */
    struct window used, offered;
    struct loan loan;
    struct turns turns;
};

void throttle_init(struct throttle *throttle, struct quota_key key, uint64_t now_ms);

/* A send has come; once, however long it waits. */
void throttle_arrive(struct throttle *throttle, struct throttle_request *send, uint64_t now_ms);
/* `is_next`: no other send waits before it. It may wait until `until_ms`. */
enum throttle_verdict throttle_judge_send(struct throttle *throttle,
    const struct throttle_request *send, bool is_next, uint64_t until_ms, uint64_t now_ms);
/* After THROTTLE_REFUSE. The send has its turn when it comes back at the time that it is told. */
struct quota_refusal throttle_refuse(
    struct throttle *throttle, const struct throttle_request *send, uint64_t now_ms);
/* The time that a refusal would name; 0: this quota would not refuse the send now. */
uint32_t throttle_retry_ms(
    struct throttle *throttle, const struct throttle_request *send, uint64_t now_ms);
/* Never THROTTLE_REFUSE. */
enum throttle_verdict throttle_judge_receive(
    struct throttle *throttle, const struct throttle_request *message, uint64_t now_ms);
/* After THROTTLE_WAIT_FOR_LOAN of a receive. *is_new: it was not delayed by a loan before. */
struct quota_refusal throttle_defer(struct throttle *throttle,
    const struct throttle_request *message, uint64_t now_ms, bool *is_new);
/* After THROTTLE_ADMIT or THROTTLE_BORROW from all of the request's quotas. */
void throttle_charge(struct throttle *throttle, const struct throttle_request *request,
    enum throttle_verdict verdict, uint64_t now_ms);
/* Some node's loan is not repaid, or is younger than a second. */
bool throttle_is_lent(const struct throttle *throttle, uint64_t now_ms);
/* A request here waits for the leader's permit to borrow. */
bool throttle_needs_permit(const struct throttle *throttle, uint64_t now_ms);
/* The rest of this node's loan is not repaid. */
void throttle_forgive(struct throttle *throttle);

/* The steps of the above. */
void throttle_offer(struct throttle *throttle, uint32_t units, uint64_t now_ms);
/* Without loans, what is larger than the limit fits if nothing else is in the last second. */
bool throttle_fits(struct throttle *throttle, uint32_t units, uint64_t now_ms);
/* It would, behind `ahead` units, in a few milliseconds: a program that sends once a second is not
 * refused for being a moment early. */
bool throttle_fits_soon(struct throttle *throttle, uint64_t ahead, uint32_t units, uint64_t now_ms);
/* A send that does not fit is refused only if the quota is over, and it does not fit soon. */
bool throttle_may_wait(struct throttle *throttle, uint64_t ahead, uint32_t units, uint64_t now_ms);
void throttle_take(struct throttle *throttle, uint32_t units, uint64_t now_ms);
/* A receive found a message that does not fit. If the quota is over, the next second's messages go
 * at an even pace, not in one burst. False: it fits, and only came too early for that. */
bool throttle_block(struct throttle *throttle, uint32_t units, uint64_t now_ms);
/* True for the first caller since something was taken: a message that has to wait is throttled
 * once, however often it is asked for. */
bool throttle_count_once(struct throttle *throttle);
bool throttle_is_over(const struct throttle *throttle, uint64_t now_ms);
struct quota_refusal throttle_refusal(struct throttle *throttle, uint32_t units, uint64_t now_ms);

struct quota_claim throttle_claim(struct throttle *throttle, uint64_t now_ms);
/* The answer to a claim that was made at `claimed_ms`. */
void throttle_grant(struct throttle *throttle, const struct quota_grant *grant, uint64_t claimed_ms,
    uint64_t now_ms);
/* Now and then: while the leader is silent shares stay, and who has none, or one that admits
 * nothing, takes one. */
void throttle_tick(struct throttle *throttle, uint64_t now_ms);
/* Nothing was admitted in the last second. */
bool throttle_is_empty(struct throttle *throttle, uint64_t now_ms);
/* Nothing is lost by forgetting it. */
bool throttle_is_idle(const struct throttle *throttle, uint64_t now_ms);
