/* The parts of a compute node that a scrape of its labelled metrics reads. */
#pragma once

#include "compute/broker/clients/session.h"
#include "compute/ownership.h"

/* All pointers are borrowed. */
struct monitoring_sources {
    struct env *env;
    const struct compute_config *config;
    const struct compute_self *self;
    struct cluster_view *view;
    struct ownership *ownership;
    struct session_table *sessions;
};
