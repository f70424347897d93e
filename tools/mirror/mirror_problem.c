/* See mirror_problem.h. */
#include "tools/mirror/mirror_problem.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/text.h"

bool mirror_problem_set(
    struct mirror_problem *problem, enum admin_code code, const char *hint, const char *why, ...)
{
    struct mirror_problem made = { .code = code }; /* the arguments may point into `problem` */
    va_list arguments;

    va_start(arguments, why);
    (void)vsnprintf(made.why, sizeof(made.why), why, arguments);
    va_end(arguments);
    (void)text_format(made.hint, sizeof(made.hint), "%s", hint == NULL ? "" : hint);
    *problem = made;
    return false;
}

bool mirror_problem_hint(struct mirror_problem *problem, const char *hint, ...)
{
    va_list arguments;

    va_start(arguments, hint);
    (void)vsnprintf(problem->hint, sizeof(problem->hint), hint, arguments);
    va_end(arguments);
    return false;
}

int mirror_problem_fail(struct admin *admin, const struct mirror_problem *problem, const char *what)
{
    return admin_fail(admin, problem->code, what, problem->hint, "%s", problem->why);
}

void mirror_problem_warn(
    struct admin *admin, const struct mirror_problem *problem, const char *what)
{
    (void)admin_fail(admin, problem->code != ADMIN_DONE ? problem->code : ADMIN_FAILED, what,
        problem->hint, "%s", problem->why);
    admin_warn(admin);
}

void mirror_problem_list(char list[MIRROR_TEXT_BYTES], struct bytes name)
{
    size_t used_bytes = strlen(list);

    for (const char *at = list; *at != '\0'; at += strspn(at, ", ")) {
        struct bytes listed = bytes_make(at, strcspn(at, ","));

        if (bytes_equal(listed, name) || bytes_equal(listed, BYTES_LITERAL("...")))
            return;
        at += listed.size_bytes;
    }
    if (used_bytes + 2 + name.size_bytes + sizeof(", ...") > MIRROR_TEXT_BYTES)
        name = BYTES_LITERAL("...");
    (void)text_format(list + used_bytes, MIRROR_TEXT_BYTES - used_bytes, "%s%.*s",
        used_bytes > 0 ? ", " : "", ADMIN_TEXT(name));
}
