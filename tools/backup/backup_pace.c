/* See backup_pace.h. */
#include "tools/backup/backup_pace.h"

#include <inttypes.h>

#define STEP_BYTES_MAX (2u << 20)
#define SECOND_NS      UINT64_C(1000000000)
#define SAY_NS         (10 * SECOND_NS)
#define CREDIT_NS      (SECOND_NS / 10) /* a pause buys no burst beyond this */

uint32_t backup_pace_step_bytes(const struct backup_pace *pace)
{
    return pace->rate == 0 ? STEP_BYTES_MAX : (uint32_t)u64_min(pace->rate / 8 + 1, STEP_BYTES_MAX);
}

void backup_pace_add(struct backup_pace *pace, uint64_t bytes, uint64_t block_count)
{
    uint64_t now_ns = env_now_ns(pace->admin->env);

    pace->bytes += bytes;
    pace->block_count += block_count;
    pace->block_done += block_count;
    if (pace->said_ns == 0) {
        pace->said_ns = pace->free_ns = now_ns;
        admin_progress_start(&pace->progress, pace->admin, "copying", "blocks");
    }
    if (now_ns - pace->said_ns >= SAY_NS) {
        pace->said_ns = now_ns;
        admin_note(pace->admin, "%" PRIu64 " of %" PRIu64 " blocks done; %" PRIu64 " MiB copied",
            pace->block_done, pace->block_total, pace->bytes >> 20);
    }
    /* Blocks that need no copy take no time, so they count neither as done nor as work. */
    uint64_t left_count =
        pace->block_total - u64_min(pace->block_total, pace->block_done + pace->block_known);
    admin_progress_update(&pace->progress, pace->block_count, pace->block_count + left_count);
    if (pace->rate == 0)
        return;
    pace->free_ns = u64_max(pace->free_ns, now_ns - u64_min(now_ns, CREDIT_NS)) +
                    bytes * SECOND_NS / pace->rate;
    while (env_now_ns(pace->admin->env) < pace->free_ns)
        (void)admin_wait(pace->admin, pace->free_ns);
}
