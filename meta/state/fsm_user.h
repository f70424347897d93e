/* What the commands about users share (fsm_user.c, fsm_user_mirror.c, fsm_acl.c). */
#pragma once

#include "meta/state/fsm_call.h"

/* Returns true if the secret, open or sealed, has fewer characters than a user needs. */
bool fsm_user_is_too_short(const struct meta_user *user);
/* Reads the user that the command names. Refuses unless it belongs to the command's instance. */
MUST_USE enum status fsm_user_find(struct fsm_call *call, struct meta_row *out);
/* Refuses a new user whose rules or networks are invalid, or whose networks are taken. */
MUST_USE enum status fsm_acl_check(struct fsm_call *call, const struct meta_user *user);
/* Records that an operator changes or deletes a user, so that no mirror undoes that after the
 * first switch. `before` is the user as it is stored. It never refuses. */
MUST_USE enum status fsm_user_mirror_note_change(
    struct fsm_call *call, const struct meta_user *before);
/* Does the same for USER_DELETE. A mirror's command is checked instead of recorded. */
MUST_USE enum status fsm_user_mirror_note_deletion(
    struct fsm_call *call, const struct meta_user *before);
/* Runs after each command. If that made a standby's first switch, it marks the instance's row. */
MUST_USE enum status fsm_user_mirror_observe(struct fsm_call *call);
