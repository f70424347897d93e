/* What the commands about users share (fsm_user.c, fsm_acl.c). */
#pragma once

#include "meta/state/fsm_call.h"

/* Reads the user that the command names. Refuses unless it belongs to the command's instance. */
MUST_USE enum status fsm_user_find(struct fsm_call *call, struct meta_row *out);
/* Refuses a new user whose rules or networks are invalid, or whose networks are taken. */
MUST_USE enum status fsm_acl_check(struct fsm_call *call, const struct meta_user *user);
