/* Sums up a picture by topic and by group, for `plan`, `status` and `switch`. */
#pragma once

#include "tools/mirror/mirror_picture.h"
#include "tools/mirror/core/mirror_safety.h"

/* The sum of some lanes. It starts as zeroes. */
struct mirror_summary {
    uint32_t lane_count;
    /* Of these: the source answered; the copy has begun; a mirror runs; it is not known what is
     * left. */
    uint32_t seen_count, begun_count, leased_count, unknown_count;
    uint64_t stored_count; /* messages that the source has */
    uint64_t end_sum;      /* of the source's queues; it grows with each new message */
    uint64_t copied_count, left_count, skipped_count;
    uint64_t expired_count; /* of those that are left, the ones that the source no longer has */
    uint64_t lag_ms, last_time_ms;
    const char *runner; /* borrowed from the picture; NULL: none */
};

/* Returns true if the source or a recent report tells how many of the lane's messages are left. */
bool mirror_summary_knows_left(const struct mirror_picture_lane *lane);
struct mirror_summary mirror_summary_of_topic(const struct mirror_picture_topic *topic);
/* Sums up the dead letters or the retries of the group with that name. */
struct mirror_summary mirror_summary_of_group(
    const struct mirror_picture *picture, struct bytes group, enum mirror_kind kind);
/* Like mirror_picture_check(), but also returns false if messages expired before their copy, or if
 * the source ends before the copy. Precondition: mirror_summary_take() has taken the picture. */
bool mirror_summary_check(const struct mirror_picture *picture,
    const struct mirror_picture_topic *topic, struct mirror_problem *problem);

/* Returns the names of the topics in which the group has a position at the source. */
struct json_value *mirror_summary_topics(
    const struct mirror_picture *picture, const struct mirror_group *group);
/* Returns the facts about a group, without its members here. `topic` is NULL for all its topics.
 * With `will_copy`, a position is not behind if it only remains to be copied.
 * Precondition: the picture has MIRROR_PICTURE_POSITIONS. */
struct mirror_safety_group mirror_summary_positions(const struct mirror_picture *picture,
    const struct mirror_picture_group *group, const struct mirror_picture_topic *topic,
    bool will_copy);

/* Asks the target for the group's connected consumers. If `locks` is not NULL, it gets the array of
 * their queue locks as in `group show`, for the caller to release. Returns an enum admin_code. */
int mirror_summary_members(struct admin_meta *target, const struct meta_group *group,
    uint32_t *count, struct json_value **locks);

/* Like mirror_picture_take(), but a source that does not answer leaves half of a --timeout over. */
bool mirror_summary_take(struct mirror_picture *picture, struct mirror_source *source,
    struct mirror_target *target, const struct mirror_selection *selection, unsigned parts,
    struct mirror_problem *problem);
