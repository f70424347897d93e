/* Core. Tells a lasting condition from a burst, by one sample a second. A second without the
 * condition cancels one with it, so a load that swings around a limit still counts. */
#pragma once

#include "base/bytes.h"

#define LASTING_SECONDS       20u
#define LASTING_QUIET_SECONDS 5u /* in a row end the condition */

/* It starts zeroed. */
struct lasting {
    uint32_t seconds, quiet_seconds;
};

static inline bool lasting_is_on(const struct lasting *lasting)
{
    return lasting->seconds >= LASTING_SECONDS;
}

static inline void lasting_second(struct lasting *lasting, bool holds)
{
    lasting->quiet_seconds = holds ? 0 : lasting->quiet_seconds + 1;
    if (holds)
        lasting->seconds++;
    else if (lasting->quiet_seconds >= LASTING_QUIET_SECONDS)
        lasting->seconds = 0;
    else if (lasting->seconds > 0 && !lasting_is_on(lasting))
        lasting->seconds--;
}
