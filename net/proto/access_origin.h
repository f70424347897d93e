/* A rule that denies `sub` on a topic also covers that topic's messages in retry and dead-letter
 * topics. Such a copy names its origin: the topic that it was first sent to.
 *
 * A reader's denials are those of its rules that have this effect at its address. They are encoded
 * as rules without networks, so that a shard can decide without knowing users. */
#pragma once

#include "net/proto/access_rule.h"
#include "net/proto/record.h"

/* Returns the denials, which are in `memory`. Precondition: `memory` is as large as `rules`. */
struct bytes access_origin_denials(
    struct bytes rules, const struct access_source *source, uint8_t *memory);
bool access_origin_is_denied(struct bytes denials, struct bytes topic);
/* A retry that was resent knows its origin only by id. Unless the caller has added the name, any
 * denial covers such a message. */
bool access_origin_covers(struct bytes denials, const struct record_message *message);
