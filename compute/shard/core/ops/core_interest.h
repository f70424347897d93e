/* Core. Parked polls by (topic, group). One message wakes one of them per group, the one that waits
 * longest and whose filter fits; more messages wake more. Who was woken is in core->firing until it
 * is told, in the same turn. */
#pragma once

#include "compute/shard/core/ops/shard_core.h"

void core_interest_add(struct shard_core *core, struct shard_interest *interest);
void core_interest_remove(struct shard_core *core, struct shard_interest *interest);
/* The shard goes away: nobody is told any more. */
void core_interest_forget(struct shard_core *core);
/* The next one to be told; it is gone from here. NULL: none. */
struct shard_interest *core_interest_take(struct shard_core *core);
void core_interest_on_message(struct shard_core *core, const struct record_message *message);
/* Deliveries whose time ran out by now, one poll for each; each is announced once. If there are
 * too many for one turn, it sets core->is_announcing. */
void core_interest_on_time(struct shard_core *core);
/* Something of the group is done: one more message may be delivered, if it was at the limit. */
void core_interest_on_ack(
    struct shard_core *core, struct topic_id topic, struct group_id group, uint32_t queue);
/* Who was told takes nothing: somebody else of the group, if something is there. */
void core_interest_offer(struct shard_core *core, struct topic_id topic, struct group_id group);
/* If a receive of the group would move its retries now: one of its polls, of any topic. */
void core_interest_offer_retries(struct shard_core *core, struct group_id group);
/* For each filter of the group's polls: one of them, if it could get something. */
void core_interest_offer_each(
    struct shard_core *core, struct topic_id topic, struct group_id group);
/* One poll of each group that is no longer ordered, and still has messages held up by its order.
 * If thousands of groups wait, each round looks at another part of them. */
void core_interest_on_concurrent(struct shard_core *core, uint64_t round,
    bool (*is_concurrent)(struct group_id group, void *context), void *context);
/* All whose group could get something: after a change that touches many, which is rare. */
void core_interest_look_again(struct shard_core *core);
/* Something has changed in a lite topic: one poll of its subscribers, if it could get something. */
void core_interest_on_lite(struct shard_core *core, const struct consumption *group);
