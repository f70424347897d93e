/* Core. Messages that wait for their filter: a receive has passed them, and another live filter of
 * the group matches them. They use no attempt, and hold up nothing but their own message group.
 * aside.h says where they are kept. Each receive first examines those that its filter has not
 * examined yet. */
#pragma once

#include "compute/shard/core/ops/core_plan.h"

/* Writes a plan of fresh messages, of which those of `left` wait from now on. */
void core_waiting_write(struct shard_core *core, struct receive_work *work,
    struct receive_plan *plan, struct consumption *group, struct offset_word left);

/* Examines messages that were never delivered. Deliveries are written even if it fails. */
MUST_USE enum status core_waiting_take(
    struct shard_core *core, struct receive_work *work, struct consumption *group);
/* The same for the deliveries and lanes that are set aside. */
MUST_USE enum status core_waiting_take_aside(
    struct shard_core *core, struct receive_work *work, struct consumption *group);
/* Frees the cursors when nothing waits any more. */
void core_waiting_tidy(struct consumption *group);
