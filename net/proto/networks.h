/* Core. A list of networks as "10.0.0.0/8,fc00::/7,192.0.2.7", and whether a peer is in one. */
#pragma once

#include "base/bytes.h"
#include "base/status.h"

#define NETWORKS_MAX       32u
#define NETWORK_TEXT_BYTES 48

struct network {
    uint8_t address[16]; /* IPv4 as ::ffff:a.b.c.d; the host bits are 0 */
    uint8_t bit_count;
};

struct networks {
    uint32_t count;
    struct network items[NETWORKS_MAX];
};

/* An empty text, or "none", is the empty list. */
MUST_USE enum status networks_parse(const char *text, struct networks *out);
/* `peer`: "host:port" or "[host]:port". One that is no address is in none. */
bool networks_has(const struct networks *networks, const char *peer);
/* Parses an IPv4 or IPv6 address. */
MUST_USE enum status networks_parse_address(struct bytes text, uint8_t out[16]);
/* Returns the network of that size which contains the address. */
struct network networks_around(const uint8_t address[16], uint8_t bit_count);
bool networks_contains(const struct network *network, const uint8_t address[16]);
/* Writes "10.0.0.0/8" or "fc00::/7". A single address has no suffix. */
void networks_format(const struct network *network, char out[NETWORK_TEXT_BYTES]);
