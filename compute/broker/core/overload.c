/* See overload.h. */
#include "compute/broker/core/overload.h"

#include "base/bytes.h"

#define CLOCK_APART_MS 86400000u /* a birth time that is further away is not the time of the send */
#define FORGET_MS      10000u    /* without overload; the client's clock may have changed since */
#define IN_VAIN_MS     2000u

/* Returns the wait that the birth time shows. */
static uint64_t lag_ms(
    struct overload_sender *sender, const struct overload_send *send, uint64_t limit_ms)
{
    if (send->born_ms > send->wall_ms + CLOCK_APART_MS ||
        send->born_ms + CLOCK_APART_MS < send->wall_ms)
        return 0;
    int64_t lag = (int64_t)send->now_ms - (int64_t)send->born_ms;
    int64_t least = lag - (int64_t)send->waited_ms;
    /* Refusals empty a client's queue. If they do not, its clock was set back, or its messages
     * were created long before they were sent. */
    bool is_in_vain = sender->refusing_ms != 0 && send->now_ms > sender->refusing_ms + IN_VAIN_MS;

    if (sender->seen_ms == 0 || send->now_ms > sender->seen_ms + FORGET_MS || is_in_vain ||
        least < sender->least_lag_ms)
        sender->least_lag_ms = least;
    sender->seen_ms = send->now_ms;
    uint64_t wait_ms = u64_min((uint64_t)(lag - sender->least_lag_ms), send->behind_ms);
    if (wait_ms <= limit_ms || is_in_vain)
        sender->refusing_ms = 0;
    else if (sender->refusing_ms == 0)
        sender->refusing_ms = send->now_ms;
    return wait_ms;
}

bool overload_refuses(
    struct overload_sender *sender, const struct overload_send *send, uint64_t limit_ms)
{
    return u64_max(lag_ms(sender, send, limit_ms), send->waited_ms) > limit_ms;
}
