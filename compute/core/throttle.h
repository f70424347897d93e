/* Core: one quota as one node enforces it (docs/adr/0019-shares.md). A request is admitted if its
 * units and those admitted in the last second fit the node's share. One that does not fit is
 * refused only if the quota is known to be over; else a larger share is on its way, and it waits.
 * No I/O: time is an argument. */
#pragma once

#include "base/window.h"
#include "net/proto/quota.h"

#define THROTTLE_ALONE_MS  250u  /* without a first share for so long: it takes its shards' part */
#define THROTTLE_SILENT_MS 2000u /* without an answer for so long: no larger share will come */
#define THROTTLE_IDLE_MS   5000u /* without a request for so long: the share is given back */

struct throttle {
    struct quota_key key;
    uint32_t limit;   /* in, whenever it changes */
    uint32_t weight;  /* in: thousandths of the instance's shards that are here */
    uint64_t waiting; /* in: units of requests that wait for it */
    uint32_t first;   /* in: of the first of them */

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
};

void throttle_init(struct throttle *throttle, struct quota_key key, uint64_t now_ms);
/* A send has come; once, however long it waits. */
void throttle_offer(struct throttle *throttle, uint32_t units, uint64_t now_ms);
/* What is larger than the limit fits when nothing else was admitted in the last second. */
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
