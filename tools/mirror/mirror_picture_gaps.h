/* Questions about a picture that both a run and the reports ask: what is missing, and what was
 * deleted. */
#pragma once

#include "tools/mirror/mirror_picture.h"

#define MIRROR_PICTURE_DELETED_TEXT "the topic was deleted at the source, and its copy stays"

/* Returns the number of the topic's messages that are known not to be here. */
uint64_t mirror_picture_lacking(const struct mirror_picture_topic *topic);

static inline bool mirror_picture_is_of_tidemq(const struct meta_topic *row)
{
    const struct bytes prefix = BYTES_LITERAL("tidemq ");

    return row->mirror_source.size_bytes > prefix.size_bytes &&
           memcmp(row->mirror_source.base, prefix.base, prefix.size_bytes) == 0;
}

/* Returns true if the topic was deleted at the source. An Apache source cannot tell that, because
 * it also forgets the topics of a broker that is down. */
static inline bool mirror_picture_is_deleted(
    const struct mirror_picture *picture, const struct mirror_picture_topic *topic)
{
    return topic->verdict == MIRROR_GONE && picture->source->is_tidemq;
}
