/* Applies a user's deny rules to the messages in retry and dead-letter topics
 * (net/proto/access_origin.h). Each function uses the rules as they are now. */
#pragma once

#include "compute/broker/request.h"
#include "net/proto/access_origin.h"

struct shard_pull;

/* Returns true if the topic holds copies of other topics' messages. */
static inline bool origin_matters(struct topic_id topic)
{
    return topic_owner_group(topic).value != 0;
}

struct bytes origin_denials(
    const struct request *request, uint8_t memory[META_USER_RULES_BYTES_MAX]);
bool origin_is_denied(const struct request *request, const struct record_message *message);
/* Returns the number of messages before the first denied one. All are of one topic. */
uint32_t origin_count_allowed(
    const struct request *request, const struct record_message *messages, uint32_t count);
/* Ends a successful pull before its first denied message. Returns false, and changes nothing, if no
 * message would be left. */
MUST_USE bool origin_cut_pull(const struct request *request, struct shard_pull *pull);
/* Refuses the request because of a denied message. It is NULL if a shard has kept it back. */
void origin_refuse(struct request *request, const struct record_message *message);
