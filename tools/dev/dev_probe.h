/* Looking at ports from outside: is one free, who has it, and is a node ready. */
#pragma once

#include "base/base.h"

/* True: something could be bound to it now. False: *pid has it (0: not to be seen). */
bool dev_probe_port_is_free(const char *address, int *pid);
/* GET /readyz. 200: true; else `reason` (256 bytes) is the page's first line, or that nobody
 * answers. */
bool dev_probe_ready(const char *address, uint64_t timeout_ms, char *reason);
/* Writes the first IPv4 address of this host that is not loopback, or else 127.0.0.1. */
void dev_probe_own_address(char *out, size_t out_bytes);
