/* See replacement_rule.h. */
#include "meta/replicas/core/replacement_rule.h"

#include "base/assert.h"
#include "base/bug.h"

void replacement_rule_add(struct replacement_rule *rule, const struct meta_segment *segment)
{
    uint32_t there_count = 0;
    bool names_removed = false;

    ASSERT(rule->count <= REPLACEMENT_RULE_MAX);
    if (segment->is_released) /* the bucket has it */
        return;
    for (uint32_t i = 0; i < segment->replica_count; i++) {
        uint8_t state = rule->state_of(rule->context, segment->replicas[i]);

        there_count += state != META_NODE_LOST && state != META_NODE_REMOVED;
        names_removed |= state == META_NODE_REMOVED;
    }
    /* Nothing waits for a repair without a source. One without a destination needs the newcomer. */
    rule->is_repairing |= names_removed && there_count > 0 && there_count < rule->storage_count;
    /* One of three replicas may lack confirmed blocks. Half of them meet every majority. */
    if (2 * there_count >= segment->replica_count ||
        (there_count > 0 && BUG(rule, replaced_without_quorum)))
        return;
    for (uint32_t i = 0; i < rule->count; i++) {
        if (meta_segment_place(segment, rule->nodes[i].node) >= 0)
            rule->nodes[i].state = REPLACEMENT_UNSAFE;
    }
}

void replacement_rule_end(struct replacement_rule *rule)
{
    bool is_taken = rule->is_repairing;

    /* The newcomer of a removed node may still be joining. */
    for (uint32_t i = 0; i < rule->count; i++)
        is_taken |= rule->state_of(rule->context, rule->nodes[i].node) == META_NODE_REMOVED;
    for (uint32_t i = 0; i < rule->count; i++) {
        struct replacement_answer *node = &rule->nodes[i];

        ASSERT(node->state == REPLACEMENT_NONE || node->state == REPLACEMENT_UNSAFE);
        if (rule->state_of(rule->context, node->node) != META_NODE_LOST) {
            node->state = REPLACEMENT_NONE;
        } else if (node->state != REPLACEMENT_UNSAFE) {
            node->state = is_taken ? REPLACEMENT_QUEUED : REPLACEMENT_SAFE;
            is_taken = true;
        }
    }
}
