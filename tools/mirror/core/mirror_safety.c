/* The rules of a cut-over; see mirror_safety.h. */
#include "tools/mirror/core/mirror_safety.h"

enum mirror_safety_place mirror_safety_place_of(const struct mirror_safety_group *group)
{
    if (group->source_member_count > 0)
        return group->target_member_count > 0 ? MIRROR_SAFETY_BOTH : MIRROR_SAFETY_AT_SOURCE;
    if (group->moved_count > 0 || group->target_member_count > 0)
        return MIRROR_SAFETY_MOVED;
    return group->is_seen && group->behind_count == 0 ? MIRROR_SAFETY_READY : MIRROR_SAFETY_WAITING;
}

const char *mirror_safety_place_name(enum mirror_safety_place place)
{
    static const char *const names[] = { "at-source", "waiting", "ready", "moved", "both" };

    return names[place];
}

unsigned mirror_safety_check_topic(const struct mirror_safety_topic *topic)
{
    unsigned reasons = topic->is_seen ? 0 : MIRROR_SAFETY_UNSEEN;

    if (topic->is_stuck)
        return reasons | MIRROR_SAFETY_STUCK;
    /* A lane can begin only in an empty queue, and the switch lets producers fill that queue. */
    if (!topic->has_every_lane)
        return reasons | MIRROR_SAFETY_NOT_BEGUN;
    /* A message that is copied after the switch would be stored behind newer ones of its key. */
    if (topic->is_ordered && topic->is_growing)
        return reasons | MIRROR_SAFETY_ORDERED_GROWING;
    if (topic->left_count == 0)
        return reasons;
    if (!topic->has_runner)
        return reasons | MIRROR_SAFETY_NO_RUNNER;
    if (topic->is_ordered)
        return reasons | MIRROR_SAFETY_ORDERED_LEFT;
    return topic->lag_ms > MIRROR_SAFETY_LAG_MS_MAX ? reasons | MIRROR_SAFETY_FAR_BEHIND : reasons;
}

unsigned mirror_safety_check_group(const struct mirror_safety_group *group)
{
    if (group->source_member_count > 0)
        return MIRROR_SAFETY_GROUP_AT_SOURCE;
    if (!group->is_seen)
        return MIRROR_SAFETY_GROUP_UNSEEN;
    return group->behind_count > 0 ? MIRROR_SAFETY_GROUP_BEHIND : 0;
}
