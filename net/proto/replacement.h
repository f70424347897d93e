/* A node that has lost its disk returns as a newcomer with its old name. The leader lets it wait,
 * and judges whether the old node may be removed. It never removes one by itself, because only the
 * platform knows whether the disk is new or merely not mounted.
 *
 *   REPLACEMENT_ASK  from an operator to the leader: the node's name.
 *                    Answer: enum replacement_state u8, role u8, the old node's uuid.
 *                    NOT_FOUND: no newcomer waits for that name. */
#pragma once

#include "net/proto/ids.h"

#define REPLACEMENT_ASK   0x0125
#define REPLACEMENT_GAUGE "node_replacement" /* see probe.h; the value is the state */

enum replacement_state {
    REPLACEMENT_NONE,
    REPLACEMENT_SAFE,
    REPLACEMENT_QUEUED, /* another node's replacement or repair comes first */
    REPLACEMENT_UNSAFE, /* the nodes that respond lack a quorum of some of its segments */
};

struct replacement_answer {
    uint8_t state, role;
    struct uuid node;
};
static_assert(sizeof(struct replacement_answer) == 18, "these are its bytes on the wire");
