/* The judge's rules for one-way sends. Their producers see no error, so only an operator can notice
 * that they are late or lost. */
#include "meta/health/core/health_private.h"

void health_judge_one_way(struct health_judge *judge, const struct health_node *node)
{
    const struct health_one_way *sends = &node->one_way;
    uint64_t dropped_count = sends->overflow_count + sends->invalid_count + sends->expired_count;

    if (dropped_count > 0) {
        FIND(judge, HEALTH_ONE_WAY_DROPPED, node->row.name,
            "This node has recently dropped %llu one-way sends: %llu overflowed its buffer, %llu "
            "were invalid, and %llu could not be stored in time.",
            (unsigned long long)dropped_count, (unsigned long long)sends->overflow_count,
            (unsigned long long)sends->invalid_count, (unsigned long long)sends->expired_count);
        ADVISE(judge, "The event one_way.dropped in the node's log names the client, the topic and "
                      "the reason. This finding ends 5 minutes after the last drop.");
        health_say_log(judge, &node->row);
    }
    if (sends->late_count > 0) {
        FIND(judge, HEALTH_ONE_WAY_LATE, node->row.name,
            "One-way sends to %llu queues have waited in this node's memory for more than 30 s.",
            (unsigned long long)sends->late_count);
        ADVISE(judge, "Raise the topic's cap or the instance's quota, or slow down the producer. "
                      "The waiting sends are lost if the node fails.");
        COMMAND(judge, "tidectl instance list");
    }
}
