/* Turns what went wrong at Apache RocketMQ into a sentence with its remedy. */
#pragma once

#include "tools/mirror/apache/apache_link.h"

/* With access control, version 5.5 lets only group G pull the topic %RETRY%G, and says this to
 * others. The retry topic of a POP consumer has no such group, so nobody can pull it. */
#define APACHE_REMARK_FOREIGN_RETRIES "retry topic does not match consumer group"
#define APACHE_HINT_POP_RETRIES                                                                    \
    "the access control of this version lets nobody read the retries of POP consumers: let the "   \
    "group finish its retries at the source"

/* Fills in the problem. Characters that a terminal would act on become '?', because parts of the
 * text come from the source. Returns false, for a caller that fails with it. */
bool apache_problem_set(struct mirror_problem *problem, enum admin_code code, const char *hint,
    const char *format, ...) PRINTF_LIKE(4, 5);
/* Describes an answer whose code is an error. `subject` is the request's topic or group, if any. */
void apache_problem_of_answer(struct mirror_problem *problem, const struct apache_link *link,
    enum apache_request request, struct bytes subject, const struct remoting_frame *answer);
void apache_problem_malformed(
    struct mirror_problem *problem, const struct apache_link *link, enum apache_request request);
