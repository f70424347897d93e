/* Core. A list of networks as "10.0.0.0/8,fc00::/7,192.0.2.7", and whether a peer is in one. */
#pragma once

#include "base/bytes.h"
#include "base/status.h"

#define NETWORKS_MAX 32u

struct networks {
    uint32_t count;
    struct {
        uint8_t address[16]; /* IPv4 as ::ffff:a.b.c.d */
        uint8_t bit_count;
    } items[NETWORKS_MAX];
};

/* An empty text, or "none", is the empty list. */
MUST_USE enum status networks_parse(const char *text, struct networks *out);
/* `peer`: "host:port" or "[host]:port". One that is no address is in none. */
bool networks_has(const struct networks *networks, const char *peer);
