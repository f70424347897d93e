/* The CPU clock of the event loop. */
#pragma once

#include <stdint.h>

/* Returns the CPU time that the calling thread has used, or 0 if the system does not tell it. */
uint64_t env_uv_cpu_thread_ns(void);
