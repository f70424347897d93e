/* The verbs `plan`, `status` and `switch` of a mirror. mirror_run.h has the verb `run`.
 *
 * The caller opens the source, for example with mirror_from_open(), and admin->service has the
 * target's instance. `args` has the flags of tidectl's command. Each verb returns an enum
 * admin_code, and its result as an operation does (admin_command.h). If the result itself shows
 * what is wrong, the code is a failure although admin->error is not set. */
#pragma once

#include "tools/mirror/core/mirror_compare.h"
#include "tools/mirror/verbs/mirror_from.h"

#define MIRROR_DRAINED_LONG_WATCH_MS 15000u /* if the brokers cannot list all producers */

/* `mirror status` for the HTTP API. It never opens a source, and never wakes an instance. */
extern const struct admin_command mirror_status_command;
extern const struct admin_command mirror_forget_command;
/* Why messages were not compared: the code in a result, and its meaning. */
extern const char *const mirror_verify_reasons[MIRROR_COMPARE_UNREADABLE + 1][2];

int mirror_plan(struct admin *admin, const struct admin_args *args, struct mirror_source *source,
    struct json_value **out);
/* `source` may be NULL without --verify and --drained. */
int mirror_status(struct admin *admin, const struct admin_args *args, struct mirror_source *source,
    struct json_value **out);
/* `source` may be NULL with --source-gone. `confirm` is called before --force overrides a reason
 * against the switch, and returns an enum admin_code. */
int mirror_switch(struct admin *admin, const struct admin_args *args, struct mirror_source *source,
    int (*confirm)(const struct admin_args *args), struct json_value **out);
