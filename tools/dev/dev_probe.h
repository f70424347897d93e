/* Looking at ports from outside: is one free, who has it, and is a node ready. */
#pragma once

#include "base/base.h"

/* True: something could be bound to it now. False: *pid has it (0: not to be seen). */
bool dev_probe_port_is_free(const char *address, int *pid);
/* GET /readyz. 200: true; else `reason` (256 bytes) is the page's first line, or that nobody
 * answers. */
bool dev_probe_ready(const char *address, uint64_t timeout_ms, char *reason);
