/* What the files that follow the source's rows share. mirror_run_rows.c calls the others for each
 * new picture, and then gives the tracks their verdicts.
 *
 * The functions that return bool return false only for an outage. A refusal concerns one row: it
 * becomes a gap, and the next picture tries again. Each sets *is_changed if it has changed a row,
 * so that the picture's target side is out of date. */
#pragma once

#include "tools/mirror/mirror_run_private.h"

/* Tells a problem about "KIND NAME". It lasts until a picture does not tell it again. The first
 * problem that a picture tells about a subject counts. */
void mirror_run_rows_tell(struct mirror_run *run, const char *kind, struct bytes name,
    const struct mirror_problem *problem);
/* The same for the problem of a failed command. Returns false, and tells nothing, for an outage. */
bool mirror_run_rows_refusal(
    struct mirror_run *run, const char *kind, struct bytes name, struct mirror_problem *problem);

/* mirror_run_topics.c */
bool mirror_run_topics_follow(struct mirror_run *run, const struct mirror_picture *picture,
    bool *is_changed, struct mirror_problem *problem);
/* Tells the gaps and remarks of run->picture's LITE topics and deleted topics. */
void mirror_run_topics_tell(struct mirror_run *run);

/* mirror_run_groups.c */
bool mirror_run_groups_follow(struct mirror_run *run, const struct mirror_picture *picture,
    bool *is_changed, struct mirror_problem *problem);
/* Tells the gaps and remarks of run->picture's groups. */
void mirror_run_groups_tell(struct mirror_run *run);

/* mirror_run_instance.c. Precondition: picture->is_standby. */
bool mirror_run_instance_follow(
    struct mirror_run *run, const struct mirror_picture *picture, struct mirror_problem *problem);
/* Gives the standby as many shards as the source has. The precondition is the same. */
bool mirror_run_shards_follow(
    struct mirror_run *run, const struct mirror_picture *picture, struct mirror_problem *problem);
/* Writes the flags of the settings that a run would change now, as "--a, --b". */
void mirror_run_instance_compare(const struct mirror_target *target,
    const struct mirror_picture *picture, char out[MIRROR_TEXT_BYTES]);
