/* What the files of a run share. mirror_run.c has the rounds, mirror_run_rows.c follows the topics
 * and groups of the source, mirror_run_settings.c follows their settings, mirror_run_flows.c begins
 * lanes, mirror_run_positions.c copies the groups' positions, and mirror_run_outage.c decides how
 * long to wait for a cluster. */
#pragma once

#include "tools/mirror/mirror_run.h"

#define MIRROR_GOES_ON (-1) /* instead of an exit code */

/* Notes that the outage is present in this round. `since_ms` is when it began, or 0 for now. */
void mirror_run_outage(struct mirror_run *run, struct mirror_outage *outage,
    const struct mirror_problem *problem, uint64_t since_ms);

/* The same for the failure of a call. Returns MIRROR_GOES_ON if it is an outage. Any other failure
 * becomes the error, and its exit code is returned. */
int mirror_run_failure(struct mirror_run *run, struct mirror_outage *outage,
    const struct mirror_problem *problem, uint64_t since_ms);
/* Ends a round. Returns MIRROR_GOES_ON, or the exit code for an outage that has lasted too long. */
int mirror_run_outages_judge(struct mirror_run *run);

/* Stores the run's gaps and lag at the target if they have changed, or if it is time. A failure
 * does not disturb the copy, and the stored lag then grows. */
void mirror_run_record(struct mirror_run *run, bool is_last);

/* Returns the subject "KIND NAME", and creates it if there is none. `kind` may be empty. */
struct mirror_subject *mirror_run_subject(
    struct mirror_run *run, const char *kind, struct bytes name);
void mirror_run_subject_remove(struct mirror_run *run, struct mirror_subject *subject);

/* Creates the picture's missing topics and groups, and takes its target's side again if it has
 * changed any. Precondition: the picture is not run->picture, which the flows use meanwhile. */
bool mirror_run_rows_create(
    struct mirror_run *run, struct mirror_picture *picture, struct mirror_problem *problem);
/* Returns false for a group whose positions are all in topics that are not copied. */
bool mirror_run_wants_group(const struct mirror_picture *picture, const struct mirror_group *group);
/* Precondition: this is the run's first picture, and its rows are not created yet. */
void mirror_run_settings_begin(struct mirror_run *run, const struct mirror_picture *picture);
/* Takes over the settings that have changed at the source. Returns false only for an outage. */
bool mirror_run_settings_follow(
    struct mirror_run *run, struct mirror_picture *picture, struct mirror_problem *problem);
/* Holds, stops and removes tracks by the verdicts of a new run->picture. */
void mirror_run_rows_judge(struct mirror_run *run);
/* Gives the last look at the source to the flows, and adds the flows that have become necessary. */
void mirror_run_flows_feed(struct mirror_run *run);

/* Copies users (mirror_run_users.c), and sets run->has_extras if more of them wait. Returns as
 * mirror_run_failure() does. */
int mirror_run_users_copy(struct mirror_run *run);

/* These three return true if the run copies the topic's timers, if it copies positions in the
 * topic, and if the flow's offsets are known to be those of the source. */
bool mirror_run_copies_timers(struct mirror_run *run, const struct mirror_picture_topic *topic);
bool mirror_run_copies_positions(
    const struct mirror_run *run, const struct mirror_picture_topic *topic);
bool mirror_run_takes_positions(const struct mirror_flow *flow);

/* These three are for a TideMQ source (mirror_run_retries.c). The first gives the catalog's queues
 * of copies their lanes. The second copies them, and returns as mirror_run_failure() does. The
 * third tells what follows if the target has fewer shards. */
void mirror_run_copies_place(struct mirror_run *run);
int mirror_run_copies_copy(struct mirror_run *run);
void mirror_run_shards_judge(struct mirror_run *run);
/* Tells of dead letters and retries that name a deleted copy (mirror_run_origins.c). */
void mirror_run_origins_judge(struct mirror_run *run);
/* Makes the shards forget the positions and retries of a group here, and the lanes of its dead
 * letters. It may be repeated. Precondition: the group has no flows, and the target has format 17.
 * */
bool mirror_run_positions_restart(
    struct mirror_run *run, struct group_id group, struct mirror_problem *problem);

/* Sends the changed positions of the complete snapshots (mirror_snapshot.h), and renews the lags.
 * */
bool mirror_run_positions_copy(struct mirror_run *run, struct mirror_problem *problem);
void mirror_run_positions_forget(struct mirror_run *run);
/* Returns true if the group has left the source, so that its deferred retries may be copied. */
bool mirror_run_has_left(struct mirror_run *run, const struct mirror_picture_group *group);
