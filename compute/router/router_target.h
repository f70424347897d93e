/* The place where a shard is served, as the router finds it (router.h). */
#pragma once

#include "compute/shard/shard.h"

enum router_place {
    ROUTER_NOWHERE, /* nobody that we know of has it now: hold the request */
    ROUTER_HERE,
    ROUTER_THERE,
};

struct router_target {
    enum router_place place;
    struct shard *shard; /* HERE */
    struct uuid node;    /* THERE */
    struct shard_id id;
};
