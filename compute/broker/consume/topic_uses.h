/* Tells the metadata service which kinds of consumers use a topic, because some of them depend on
 * its number of queues (net/proto/growth.h). No request waits for that. Added queues stay closed
 * for a minute, and a report within that time keeps them closed. */
#pragma once

#include "compute/broker/broker.h"

void topic_uses_add(struct broker *broker, const struct view_topic *topic, uint8_t uses);

/* `uses` has bits of enum meta_use. */
static inline void topic_uses_note(
    struct broker *broker, const struct view_topic *topic, uint8_t uses)
{
    if ((uses & ~topic->uses) != 0)
        topic_uses_add(broker, topic, uses);
}

/* Retries the reports that the view does not show yet, and forgets the others. */
void topic_uses_sweep(struct broker *broker);
/* Precondition: the client of the metadata service has closed. */
void topic_uses_destroy(struct broker *broker);
