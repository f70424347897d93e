/* The one place that sees libraft's header; only this folder includes it. The version is pinned:
 * memory ownership and traps differ between releases (an upgrade is an ADR and a run under ASan).
 */
#pragma once

#include <raft.h>

static_assert(RAFT_VERSION_NUMBER == 2201, "libraft 0.22.1 is what raft_node.c was written for");
