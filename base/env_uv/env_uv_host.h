/* What runs this process, systemd or a container's runtime: what it is told, and what it allows. */
#pragma once

#include <stdint.h>

/* Sends lines like "READY=1" to the socket that $NOTIFY_SOCKET names, as sd_notify(3) does. Without
 * that variable, or if nobody takes the datagram within a second, nothing happens. */
void env_uv_host_notify(const char *lines);
/* The lowest memory limit of this process's control group and of those above it, version 1 or 2;
 * 0: there is none. `root` is "", but in tests. */
uint64_t env_uv_host_memory_limit(const char *root);
/* Returns the physical memory of the host. */
uint64_t env_uv_host_memory_bytes(void);
/* The cores that this process may run on, or fewer by the quota of a control group of version 2. */
uint64_t env_uv_host_core_count(const char *root);
