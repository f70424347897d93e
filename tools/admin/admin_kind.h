/* A kind of row (topics, users, nodes) says once how it looks; listing, finding and changing are
 * the same for all. */
#pragma once

#include "tools/admin/admin_command.h"
#include "tools/admin/admin_meta.h"

struct admin_kind {
    const char *name; /* in sentences: "topic" */
    enum meta_table table;
    bool is_of_instance; /* its commands have ADMIN_FLAG_INSTANCE */
    /* NULL: the row is left out of a list. */
    struct json_value *(*json)(const struct admin_view *view, const struct meta_row *row);
};

#define ADMIN_FLAG_INSTANCE                                                                        \
    ADMIN_FLAG(TEXT, "instance", "NAME", "name of the instance (default: default)")
#define ADMIN_FLAG_IF_STANDBY                                                                      \
    ADMIN_FLAG(BOOL, "if-standby", "", "refuse unless the instance is a standby before its switch")
extern const struct admin_flag admin_kind_flags[];         /* that one alone */
extern const struct admin_flag admin_kind_figures_flags[]; /* and --settings */

/* Opens admin->service with a view, unless it is open. Its instance is the one that the command
 * names: by --instance if the kind is of one, by its first word if the kind is the instances. */
int admin_kind_begin(
    struct admin *admin, const struct admin_args *args, const struct admin_kind *kind);
/* Opens admin->service for a dry run that also works without it. A failure is only a note. */
bool admin_kind_reaches_cluster(struct admin *admin);
/* The row of the command's kind that its first word names. */
int admin_kind_find(struct admin *admin, const struct admin_args *args, struct meta_row *out);
/* With --if-standby, this fails unless the instance follows a mirror, and the topic or group that
 * the first word names is not in use here. A mirror's remedies have that flag, so that they delete
 * nothing if an operator runs them at the source, or after a failover. */
int admin_kind_check_standby(
    struct admin *admin, const struct admin_args *args, const struct admin_kind *kind);
/* The rows of one table in meta->instance whose names match `pattern` (NULL: all), sorted by name.
 * NULL ends the array. The caller frees it, and it is valid until the view changes. */
const struct meta_row **admin_kind_sorted(
    const struct admin_meta *meta, enum meta_table table, const char *pattern);
/* Lists the rows of the command's kind, sorted by name. Its first word is a pattern. */
int admin_kind_list(struct admin *admin, const struct admin_args *args, struct json_value **out);
/* Sends a command about the row called `name`. The result is the answer's row, with `done`
 * ("created") or the service's own word as its "outcome". That row then replaces command->row. A
 * dry run fails as the command would, and changes nothing. */
int admin_kind_change(struct admin_meta *meta, const struct admin_kind *kind,
    struct meta_command *command, const char *name, const char *done, struct json_value **out);
/* Makes the result of a dry run, in which `what` ("topic orders") would be `done`. Returns
 * ADMIN_DONE. */
int admin_kind_dry_run(const char *what, const char *done, struct json_value **out);
