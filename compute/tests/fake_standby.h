/* Standbys that read nothing, behind standby.h. */
#pragma once

#include "compute/shard/standby.h"

struct fake_standby_script {
    unsigned create_count, close_count;
    uint64_t cache_bytes; /* of the last that was created */
};

extern struct fake_standby_script fake_standby;

#define FAKE_STANDBY_MS 100u /* each has read after it */
