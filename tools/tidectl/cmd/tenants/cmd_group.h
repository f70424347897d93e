/* tidectl group: what asks compute nodes, and not the metadata service. Each int is an enum
 * admin_code, and what is wrong was said. */
#pragma once

#include "net/proto/group.h"
#include "tools/admin/admin_ask.h"
#include "tools/tidectl/tool_print.h"

#define CMD_GROUP_WHAT_BYTES  (NAME_BYTES_MAX + 8)
#define CMD_GROUP_ARENA_BYTES ((size_t)1 << 30)

/* A topic of the view, or a group's dead letters or retries, which have no row. */
struct cmd_group_topic {
    struct group_topic topic;
    char name[NAME_BYTES_MAX + 1];
};

/* cmd_group_show.c */
/* False: it is not there, or not any more. */
bool cmd_group_topic(
    const struct admin_meta *meta, struct topic_id id, struct cmd_group_topic *out);
/* That of --topic; its id is 0 without the flag. */
int cmd_group_topic_named(
    const struct admin_meta *meta, const struct admin_args *args, struct cmd_group_topic *out);
/* Of the shards that answered, also where one did not. is_answered: by shard number. */
int cmd_group_lag(struct admin_meta *meta, const struct meta_group *group, const char *what,
    struct arena *arena, struct group_lag *out, bool is_answered[SHARDS_PER_INSTANCE_MAX]);
/* Adds the group's gRPC members at all compute nodes to `out`, which starts as zeroes. */
int cmd_group_members_ask(struct admin_meta *meta, const struct meta_group *group, const char *what,
    struct arena *arena, struct group_members *out);
/* Adds lag and members to `object`, which has the settings that `columns` show, and prints it. */
int cmd_group_show(struct admin *admin, const struct admin_args *args,
    const struct meta_group *group, const struct tool_column *columns, struct json_value *object);
/* A time in milliseconds, such as 3m05s. */
void cmd_group_cell_age(struct tool_table *table, const struct json_value *row, const char *key);

/* cmd_group_reset.c */
int cmd_group_reset(struct admin *admin, const struct admin_args *args);

/* Adds "differingFilters" to what `group show` prints, if the shards can be asked. `only` is a
 * topic, or 0 for all. */
void cmd_group_filters_put(struct admin_meta *meta, const struct meta_group *group,
    struct topic_id only, const char *what, struct json_value *object);
void cmd_group_filters_print(const struct json_value *object);

/* cmd_group_classic.c */
/* Appends the classic members to "members", and adds "subscriptionsDiffer" and "locks". */
int cmd_group_classic_put(struct admin_meta *meta, const struct meta_group *group,
    struct topic_id only, const char *what, struct json_value *object);
/* Prints a warning if the group has broadcasting members, which tidectl cannot reset. */
void cmd_group_classic_warn_of_reset(
    struct admin_meta *meta, const struct meta_group *group, const char *what, struct arena *arena);
/* Prints what is wrong with the classic members, if anything is. */
void cmd_group_classic_print(const struct json_value *object);
