/* The counters, gauges and histograms of a compute node, with one field for each line of
 * metrics.def. */
#pragma once

#include "base/metrics.h"

struct compute_metrics {
#define METRIC_COUNTER_TYPE             uint64_t
#define METRIC_GAUGE_TYPE               uint64_t
#define METRIC_HISTOGRAM_TYPE           struct metric_histogram
#define METRIC(kind, field, name, help) METRIC_##kind##_TYPE field;
#include "compute/metrics.def"
#undef METRIC
};
