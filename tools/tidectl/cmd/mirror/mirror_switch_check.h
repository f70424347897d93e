/* Gathers the facts for the rules of mirror_safety.h, and puts each reason against a switch into
 * words, with its remedy. */
#pragma once

#include "tools/mirror/mirror_picture.h"

/* What the picture does not show about a topic. */
struct mirror_switch_watch {
    bool is_ordered;
    bool is_growing;
};

/* Finds the topics whose order matters: FIFO topics, those of a FIFO group, and those in which an
 * orderly consumer holds a queue lock here. `watches` has an entry for each topic of the picture.
 * Returns an enum admin_code. */
int mirror_switch_find_ordered(const struct mirror_picture *picture, struct admin_meta *target,
    struct mirror_switch_watch *watches);

/* Appends an object with "code", "text" and "hint" to `reasons` for each reason against a switch of
 * the topic. `words` are the source's flags, for the hints. */
void mirror_switch_check(const struct mirror_picture *picture,
    const struct mirror_picture_topic *topic, struct mirror_switch_watch watch, const char *words,
    struct json_value *reasons);
void mirror_switch_reason_add(struct json_value *reasons, const char *code, const char *hint,
    const char *format, ...) PRINTF_LIKE(4, 5);
