/* What a storage node tells Prometheus: metrics.def, filled when it is asked. */
#pragma once

#include "base/metrics.h"

struct storage_metrics {
#define METRIC_COUNTER_(field)          uint64_t field;
#define METRIC_GAUGE_(field)            uint64_t field;
#define METRIC_HISTOGRAM_(field)        struct metric_histogram field;
#define METRIC(kind, field, name, help) METRIC_##kind##_(field)
#include "storage/metrics.def"
#undef METRIC
#undef METRIC_COUNTER_
#undef METRIC_GAUGE_
#undef METRIC_HISTOGRAM_
};
