/* Addresses as an operator writes them, where the port may be left out. */
#pragma once

#include "base/env.h"

#define ADDRESS_TEXT_BYTES (ENV_HOST_BYTES_MAX + 8)

/* "host", "host:port", "[v6]:port", "[v6]" or a bare v6. INVALID. */
MUST_USE enum status address_parse(struct bytes text, uint16_t port, struct env_address *out);
/* Several with commas between, `limit` at most and one at least. INVALID. */
MUST_USE enum status address_parse_list(
    struct bytes text, uint16_t port, struct env_address *out, uint32_t limit, uint32_t *count);
void address_format(const struct env_address *address, char *out, size_t out_bytes);
/* By its text alone: no name is looked up. */
bool address_is_loopback(const char *host);
bool address_is_wildcard(const char *host);
/* Returns true for a host that a foreign web site cannot use for DNS rebinding. */
bool address_is_outside_public_dns(const char *host);
#define ADDRESS_OUTSIDE_DNS "an IP address, a name without dots, or a name that ends in .internal"
/* Where a node listens so that it is reached at `advertised`. That may be a name, or the address
 * of a router in front of it: so on all of this host's addresses, unless it is loopback. A name
 * may stand for either kind, now or later, so it gets both where the host `has_ipv6`. */
struct env_address address_to_listen(const struct env_address *advertised, bool has_ipv6);
