/* The settings of topics, groups and instances as text. The flags of `create` and `update`, and the
 * fields in the files of `apply` and `export`, are read and written by the same table.
 *
 * topic_settings.def and group_settings.def declare each setting once:
 *
 *     SETTING(KIND, flag, name of the value, help of create, help of update,
 *         (further members of struct admin_flag), field, further members of struct row_setting)
 *
 * `update` has no flag for a FIXED_SETTING. */
#pragma once

#include "net/proto/delay_levels.h"
#include "net/proto/group_defaults.h"
#include "tools/admin/admin_command.h"

#define ROW_SETTINGS_TEXT_BYTES DELAY_LEVELS_TEXT_BYTES
#define ROW_SETTINGS_MAX        17 /* of one kind of row */

/* Nodes read a stored 15 minutes as the default of an earlier version, and renew for three hours.
 * So a group that asks for 15 minutes stores one millisecond more. */
#define ROW_SETTINGS_RENEW_MS_15_MINUTES (GROUP_RENEW_MS_BEFORE + 1)

/* The write count of a topic that was given as "all". See row_settings_count_write_queues(). */
#define ROW_SETTINGS_ALL_QUEUES UINT32_MAX

struct row_setting {
    const char *flag;  /* "max-attempts"; NULL in the last entries, which only files have */
    const char *field; /* "maxAttempts"; NULL ends a table */
    const char *hint;  /* what a valid value looks like */
    size_t member_position, member_bytes; /* in struct meta_row */
    /* Either the member is one byte, whose values have these names, or two functions convert it. */
    const char *const *words;
    unsigned word_count;
    bool (*read)(const char *text, void *member);
    void (*write)(const void *member, char *out);
    const char *none; /* the text of a setting that is turned off; NULL if it cannot be */
    /* In an update, 0 keeps the stored value, and the largest value turns the setting off. */
    bool is_none_sent_as_max;
    bool is_cap; /* in units per second */
};

extern const struct admin_flag row_settings_topic_create_flags[], row_settings_topic_update_flags[],
    row_settings_group_flags[]; /* `group update` has the flags and the help of `group create` */
extern const struct row_setting row_settings_topic[], row_settings_group[];
/* All settings that an instance can change. The row borrows its texts, and has 0 for a setting that
 * was not read. Before a stored instance is written, pass it through row_settings_of_instance(). */
extern const struct row_setting row_settings_instance[];
struct meta_row row_settings_of_instance(const struct meta_instance *instance);

/* A topic or a group as `create` makes it without flags. A topic has 0 queues, which the metadata
 * service replaces with its setting default-queues. */
struct meta_row row_settings_defaults(enum meta_table table);
/* Returns false if the text is no value of this setting. meta/state/rules/row_rule.h checks
 * ranges. */
bool row_settings_read(const struct row_setting *setting, const char *text, struct meta_row *row);
/* `out` has ROW_SETTINGS_TEXT_BYTES. Two rows have the same setting if the texts are equal. */
void row_settings_write(const struct row_setting *setting, const struct meta_row *row, char *out);
/* Reads the flags that were given into the command's row. Returns an enum admin_code. */
int row_settings_read_flags(struct admin *admin, const struct row_setting *settings,
    const struct admin_args *args, struct meta_command *command);
/* Returns true if a flag of the running command was given, other than --instance. */
bool row_settings_has_any(const struct admin *admin, const struct admin_args *args);

/* Replaces "all" with the number of queues that the topic will have. `before` is NULL for a new
 * topic. */
void row_settings_count_write_queues(struct meta_topic *topic, const struct meta_topic *before);

/* Adds whose cap a topic or a group has, if it has one. */
void row_settings_put_cap_owner(const struct meta_row *row, struct json_value *object);

const char *row_settings_type_name(const struct meta_topic *topic);
const char *row_settings_growth_name(const struct meta_topic *topic);
const char *row_settings_permission_name(const struct meta_topic *topic);
/* Returns `out`, which has ROW_SETTINGS_TEXT_BYTES. */
const char *row_settings_retry_text(const struct meta_group *group, char *out);
uint64_t row_settings_renew_ms(const struct meta_group *group); /* as it was asked for */
/* Brokers refuse every send to two names that the metadata service has always accepted. */
bool row_settings_is_sendable(const char *topic);
