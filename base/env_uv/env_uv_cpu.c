/* See env_uv_cpu.h. */
#include "base/env_uv/env_uv_cpu.h"

#include <time.h>

uint64_t env_uv_cpu_thread_ns(void)
{
    struct timespec used;

    if (clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used) != 0)
        return 0;
    return (uint64_t)used.tv_sec * 1000000000u + (uint64_t)used.tv_nsec;
}
