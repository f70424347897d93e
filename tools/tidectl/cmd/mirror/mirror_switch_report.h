/* What `mirror switch` reports: how far each queue was copied, and what to do next. */
#pragma once

#include "tools/mirror/mirror_picture.h"

/* Returns an object for each queue of a mirrored topic, also if its copy has not begun. */
struct json_value *mirror_switch_queues(const struct mirror_picture_topic *topic);
/* Returns the next steps as sentences. `picture` is the one that the checks have used, and `words`
 * are the source's flags. */
struct json_value *mirror_switch_next(
    const struct mirror_picture *picture, const char *instance, const char *words, bool is_gone);
/* Prints the command's JSON for people. Reasons go to standard error. */
void mirror_switch_print(struct admin *admin, const struct json_value *report);
/* Says what still waits at the source, and what the checks could not see there. */
void mirror_switch_print_notes(const struct mirror_catalog *catalog);
/* Names the paused groups, and the pauses and write queues that differ from the source's. */
void mirror_switch_print_settings(const struct mirror_picture *picture);
/* Prints only the reasons: as errors, or as notes if --force overrides them. */
void mirror_switch_print_reasons(const struct json_value *topics, bool is_forced);
