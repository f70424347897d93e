/* Core. Messages that wait for their filter: a receive has passed them, and another live filter of
 * the group matches them. They use no attempt, and hold up nothing but their own message group.
 * aside.h says where they are kept. Each receive first examines those that its filter has not
 * examined yet. */
#pragma once

#include "compute/shard/core/ops/core_plan.h"

#define CORE_WAITING_RESTRICTED_WORDS 64u /* while the shard has little memory */

/* Whether a concurrent receive may look at fresh messages, some of which it may have to leave. */
static inline bool core_waiting_has_space(
    const struct shard_core *core, const struct consumption *group)
{
    uint32_t max = core->restriction == SHARD_UNRESTRICTED ? OFFSET_SET_WORDS_MAX
                                                           : CORE_WAITING_RESTRICTED_WORDS;

    return group->waiting.count == 0 || (group->waiting.word_count < max && !group->is_draining);
}

/* Writes a plan of fresh messages, of which those of `left` wait from now on. */
void core_waiting_write(struct shard_core *core, struct receive_work *work,
    struct receive_plan *plan, struct consumption *group, struct offset_word left);
/* The receive has examined this item, and leaves it set aside. */
void core_waiting_leave(
    struct receive_work *work, struct consumption *group, struct aside_item *item);

/* Examines messages that were never delivered. Deliveries are written even if it fails. */
MUST_USE enum status core_waiting_take(
    struct shard_core *core, struct receive_work *work, struct consumption *group);
/* The same for the deliveries and lanes that are set aside. */
MUST_USE enum status core_waiting_take_aside(
    struct shard_core *core, struct receive_work *work, struct consumption *group);
/* Frees the cursors when nothing waits any more. */
void core_waiting_tidy(struct consumption *group);
