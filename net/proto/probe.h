/* What `tidectl cluster health` asks of one node, over its internal port: an operator reaches that
 * one, and often not /metrics. Nothing is decided by it, and nothing stored. Little endian.
 *
 *   PROBE_GAUGES  to any node. Answer: its wall clock u64, then for each gauge of /metrics:
 *                 name blob, labels blob, value u64 */
#pragma once

#include "base/reader.h"
#include "base/writer.h"
#include "net/proto/ids.h"

#define PROBE_FORMAT 9u /* a node that reads it answers it */
#define PROBE_GAUGES 0x0151

#define PROBE_BYTES_MAX (64u << 10) /* of an answer */

/* An answer also has these gauges, which /metrics has not. Their label is that of probe_label(). */
#define PROBE_LINK_CUT "link_cut"     /* 1: calls to that node have had no answer for seconds */
#define PROBE_WALL_MS  "node_wall_ms" /* from the leader: the clock of a node, if it is far off */
#define PROBE_STALLED  "node_stalled" /* from the leader, 1: a shard of that node takes no writes */
/* From a voter, 1: that node was shut out and has returned. Without a label: how many have. */
#define PROBE_OLD_VOTER   "old_voter"
#define PROBE_LABEL_BYTES 48u

struct probe {
    uint64_t wall_ms;
    struct bytes gauges; /* borrowed; all well formed */
};

/* `labels` as in /metrics; may be NULL. */
void probe_gauge_encode(struct writer *out, const char *name, const char *labels, uint64_t value);
void probe_label(struct uuid node, char out[PROBE_LABEL_BYTES]);
/* One of the gauges above, about `node`. */
void probe_node_encode(struct writer *out, const char *name, struct uuid node, uint64_t value);
MUST_USE enum status probe_decode(struct bytes in, struct probe *out);
/* `labels` "": one without any. `fallback` if the node has no such gauge. */
uint64_t probe_gauge(
    const struct probe *probe, const char *name, const char *labels, uint64_t fallback);
