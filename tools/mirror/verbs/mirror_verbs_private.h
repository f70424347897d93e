/* What the files of the verbs share. */
#pragma once

#include "tools/mirror/mirror_problem.h"
#include "tools/mirror/verbs/mirror_gaps.h"
#include "tools/mirror/verbs/mirror_result.h"
#include "tools/mirror/verbs/mirror_summary.h"
#include "tools/mirror/verbs/mirror_verbs.h"

/* Returns an array of objects with "code", "subject" and "text". `size_bytes` is what is left to
 * copy. Precondition: the picture has MIRROR_PICTURE_GROUPS and MIRROR_PICTURE_SURVEY. */
struct json_value *mirror_plan_notes(const struct mirror_picture *picture,
    const struct mirror_target *target, const struct admin_args *args, uint64_t size_bytes);

/* Puts the member "verify" into `status`, unless it cannot begin. It refreshes the bounds in the
 * picture's catalog. Returns an enum admin_code: ADMIN_CHECK_FAILED if the sides differ, and
 * another failure if something could not be read. Only a failure to begin sets the error. */
int mirror_verify_run(
    struct mirror_picture *picture, struct mirror_target *target, struct json_value *status);

/* Adds the member "drained" to `status`. Returns an enum admin_code, which is ADMIN_CHECK_FAILED if
 * the source is not drained. Precondition: the picture has all topics and MIRROR_PICTURE_SURVEY. */
int mirror_drained_run(const struct mirror_picture *picture, struct mirror_target *target,
    const struct admin_args *args, struct json_value *status);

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

/* Returns an object for each queue of a mirrored topic, also if its copy has not begun. */
struct json_value *mirror_switch_queues(const struct mirror_picture_topic *topic);
/* Puts the lag into the report and into each of its "topics", and adds the gaps. */
void mirror_switch_gaps_put(
    struct json_value *report, const struct mirror_picture *picture, struct mirror_gaps *gaps);
/* Returns the next steps as sentences. `picture` is the one that the checks have used, and `words`
 * are the source's flags. */
struct json_value *mirror_switch_next(const struct mirror_picture *picture,
    const struct mirror_target *target, const char *words, bool is_gone);
/* Tells what still waits at the source, which settings differ, and the reasons against the switch
 * of `topics`. The reasons are warnings, or notes if --force overrides them. */
void mirror_switch_tell(struct admin *admin, const struct mirror_picture *picture,
    const struct json_value *topics, bool is_forced);
