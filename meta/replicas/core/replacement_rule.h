/* Core. Decides which silent node may be removed for the newcomer that waits for its name
 * (net/proto/replacement.h). At most one node is SAFE at a time. */
#pragma once

#include "net/proto/meta_rpc.h"
#include "net/proto/replacement.h"

#define REPLACEMENT_RULE_MAX 16u

struct replacement_rule {
    /* in: Returns the enum meta_node_state of a node, and REMOVED for an unknown one. */
    uint8_t (*state_of)(void *context, struct uuid node);
    void *context;
    const char *bug;                                       /* in: see base/bug.h */
    struct replacement_answer nodes[REPLACEMENT_RULE_MAX]; /* in; their `state` is out */
    uint32_t count;
    uint32_t storage_count; /* in: storage nodes that are neither lost nor removed */

    /* private */
    bool is_repairing;
};

/* Call it for each segment, and then replacement_rule_end(). The states start as NONE. */
void replacement_rule_add(struct replacement_rule *rule, const struct meta_segment *segment);
void replacement_rule_end(struct replacement_rule *rule);
