/* The time limit of a whole command, which an explicit --timeout sets.
 *
 * At the limit a command starts nothing new. Calls that are under way get ADMIN_LIMIT_GRACE_MS
 * more, so that a healthy cluster leaves no outcome unknown. If tidectl is still running a little
 * later, because it is blocked outside the event loop, it ends itself with exit code 8. */
#pragma once

#include "tools/admin/admin.h"

#define ADMIN_LIMIT_GRACE_MS 500u

/* The limit is admin->timeout_ms from now. */
void admin_limit_start(struct admin *admin);
/* Moves the limit, if there is one, for time that is not to count. */
void admin_limit_extend(struct admin *admin, uint64_t more_ms);
/* UINT64_MAX if there is no limit. */
uint64_t admin_limit_end_ns(const struct admin *admin);
bool admin_limit_is_over(struct admin *admin);
/* These two shorten the deadline or the timeout of one call to fit the limit and its grace. */
uint64_t admin_limit_call_ns(const struct admin *admin, uint64_t deadline_ns);
uint64_t admin_limit_call_ms(struct admin *admin, uint64_t timeout_ms);
