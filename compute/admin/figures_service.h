/* Answers FIGURES_QUERY (net/proto/figures.h). A large instance is counted in steps, so that the
 * node goes on serving its clients meanwhile. */
#pragma once

#include "compute/admin/traffic.h"
#include "compute/monitoring/monitoring_sources.h"

struct figures_service {
    const struct monitoring_sources *sources; /* borrowed */
    struct traffic *traffic;                  /* borrowed */
    uint32_t open_count;                      /* private */
};

void figures_service_serve(struct figures_service *service, struct rpc_server *server);
