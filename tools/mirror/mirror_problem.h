/* Fills in a struct mirror_problem, and reports it to the session. */
#pragma once

#include "tools/mirror/mirror_source.h"

/* Returns false, so that a failing function can return its result. `hint` may be NULL. */
bool mirror_problem_set(struct mirror_problem *problem, enum admin_code code, const char *hint,
    const char *why, ...) PRINTF_LIKE(4, 5);
/* Replaces the hint with one that needs formatting. Returns false. */
bool mirror_problem_hint(struct mirror_problem *problem, const char *hint, ...) PRINTF_LIKE(2, 3);
/* Makes the problem about `what` ("topic orders") the session's error. Returns its code. */
int mirror_problem_fail(
    struct admin *admin, const struct mirror_problem *problem, const char *what);
/* Passes it to the host as a warning instead. Its code may be ADMIN_DONE. */
void mirror_problem_warn(
    struct admin *admin, const struct mirror_problem *problem, const char *what);
/* Adds a name to a list such as "a, b", unless it is there. A long list ends with "...". */
void mirror_problem_list(char list[MIRROR_TEXT_BYTES], struct bytes name);
