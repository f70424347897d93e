/* Tells how much of a picture's topic the target lacks. See mirror_picture_gaps.h. */
#include "tools/mirror/mirror_picture_gaps.h"

uint64_t mirror_picture_lacking(const struct mirror_picture_topic *topic)
{
    uint64_t count = 0;

    for (uint32_t i = 0; i < topic->lane_count; i++) {
        struct mirror_picture_lane lane = topic->lanes[i];

        if (topic->verdict == MIRROR_REPLACED) /* the cursors belong to the earlier topic */
            lane.cursor = NULL;
        count += mirror_picture_left(&lane);
    }
    return count;
}
