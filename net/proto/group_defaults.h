/* What a consumer group gets when nobody says anything else, and what groups of earlier versions
 * got. Both sides of a create use it, so that a repeated one still finds its group unchanged. */
#pragma once

#include "net/proto/meta_rpc.h"

#define GROUP_ATTEMPTS_DEFAULT 17u /* the first delivery and RocketMQ's 16 retries */
/* A push consumer keeps thousands of messages for some dozens of threads: the last of them waits
 * for all others before it is worked on, and is renewed meanwhile. */
#define GROUP_RENEW_MS_DEFAULT (3u * 3600 * 1000)

/* The defaults before: too short for a consumer that is slow and has a backlog. */
#define GROUP_ATTEMPTS_BEFORE 16u
#define GROUP_RENEW_MS_BEFORE (15u * 60 * 1000)

/* How long a push delivery is renewed in all. A stored old default is read as the new one. */
static inline uint64_t group_renew_ms(uint64_t stored_ms)
{
    return stored_ms == 0 || stored_ms == GROUP_RENEW_MS_BEFORE ? GROUP_RENEW_MS_DEFAULT
                                                                : stored_ms;
}

/* An ordered consumer waits out its retries by itself, and its message group stands still
 * meanwhile: they come at one short interval, whatever else is stored. */
#define GROUP_ORDERED_RETRY_MS_MIN     1000u
#define GROUP_ORDERED_RETRY_MS_DEFAULT 3000u
#define GROUP_ORDERED_RETRY_MS_MAX     600000u

static inline uint8_t group_retry(const struct meta_group *group)
{
    return group->fifo ? (uint8_t)META_RETRY_FIXED : group->retry;
}

static inline uint64_t group_retry_fixed_ms(const struct meta_group *group)
{
    if (!group->fifo)
        return group->retry_fixed_ms;
    if (group->retry != META_RETRY_FIXED)
        return GROUP_ORDERED_RETRY_MS_DEFAULT;
    return u64_min(
        u64_max(group->retry_fixed_ms, GROUP_ORDERED_RETRY_MS_MIN), GROUP_ORDERED_RETRY_MS_MAX);
}

/* `epoch` of META_GROUP_ENSURE: is_lite_exclusive is wished for. Without it that stays as it is. */
#define GROUP_NAMES_LITE_MODEL 1u
