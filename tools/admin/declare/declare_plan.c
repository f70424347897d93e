/* See declare_plan.h. The file and the instance are sorted by name, and walked side by side. */
#include "tools/admin/declare/declare_plan.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "base/text.h"
#include "meta/state/rules/name_rule.h"
#include "meta/state/rules/row_rule.h"
#include "net/proto/format.h"

struct planning {
    const struct admin_meta *meta;
    struct declare_file *file;
    struct declare_plan *plan;
    bool is_pruning;
    uint64_t retention_ms; /* of the instance, after its own step */
};

const struct admin_kind declare_plan_scope = { "topic", META_TABLE_TOPIC, true, NULL };

/* A step owns the changes that were added since the step before. */
static struct declare_step *add_step(struct declare_plan *plan, enum declare_phase phase,
    enum meta_command_type type, const struct meta_row *row)
{
    if (plan->step_count == plan->step_limit) {
        plan->step_limit = plan->step_limit == 0 ? 64 : 2 * plan->step_limit;
        plan->steps = (struct declare_step *)mem_realloc(
            plan->mem, plan->steps, plan->step_limit * sizeof(*plan->steps));
    }
    struct declare_step *step = &plan->steps[plan->step_count++];
    size_t first = step == plan->steps ? 0 : step[-1].first_change + step[-1].change_count;
    *step = (struct declare_step){ .phase = phase,
        .type = type,
        .row = *row,
        .first_change = first,
        .change_count = json_count(plan->changes) - first };
    return step;
}

/* Takes `fields`. */
static struct json_value *add_change(struct declare_plan *plan, const char *action,
    const struct meta_row *row, struct json_value *fields)
{
    struct json_value *change = json_make_object();

    json_put_text(change, "action", action);
    json_put_text(
        change, "kind", row->table == META_TABLE_USER ? "rule" : meta_row_table_name(row->table));
    json_put_bytes(change, "name", meta_row_name(row));
    json_put(change, "fields", fields);
    json_append(plan->changes, change);
    return change;
}

static void add_field(struct json_value *fields, const char *name, const char *from, const char *to)
{
    struct json_value *field = json_make_object();

    json_put_text(field, "field", name);
    json_put_text(field, "from", from);
    json_put_text(field, "to", to);
    json_append(fields, field);
}

/* Compares a name of the file with a row of the instance. A missing one comes last. */
static int compare(const char *name, const struct meta_row *row)
{
    char other[NAME_BYTES_MAX + 1];

    if (name == NULL || row == NULL)
        return name == NULL ? 1 : -1;
    (void)text_copy(other, sizeof(other), meta_row_name(row));
    return strcmp(name, other);
}

/* ---- topics and groups ----------------------------------------------------------------------- */

/* Compares all settings, or only those that `is_given` marks if it is not NULL. */
static struct json_value *differences(
    const struct meta_row *before, const struct meta_row *after, const bool *is_given, bool is_new)
{
    const struct row_setting *settings = after->table == META_TABLE_TOPIC   ? row_settings_topic
                                         : after->table == META_TABLE_GROUP ? row_settings_group
                                                                            : row_settings_instance;
    struct json_value *fields = json_make_array();

    for (unsigned i = 0; settings[i].field != NULL; i++) {
        char from[ROW_SETTINGS_TEXT_BYTES], to[ROW_SETTINGS_TEXT_BYTES];

        if (is_given != NULL && !is_given[i])
            continue;
        row_settings_write(&settings[i], before, from);
        row_settings_write(&settings[i], after, to);
        if (strcmp(from, to) != 0)
            add_field(fields, settings[i].field, is_new ? NULL : from, to);
    }
    return fields;
}

static unsigned index_of(const struct row_setting *settings, const char *field)
{
    unsigned i = 0;

    while (strcmp(settings[i].field, field) != 0)
        i++;
    return i;
}

static uint32_t topic_line(const struct declare_row *wanted, const char *field)
{
    return wanted->setting_lines[index_of(row_settings_topic, field)];
}

static void check_format(struct planning *planning, const struct meta_row *row, uint32_t line)
{
    const struct meta_row *cluster =
        admin_view_next(&planning->meta->view, META_TABLE_CLUSTER, NULL);

    if (cluster != NULL && meta_row_format(row) > cluster->cluster.format)
        declare_file_refuse(planning->file, ADMIN_CONFLICT, line,
            "a setting here needs format %u: run `tidectl cluster upgrade finalize`",
            meta_row_format(row));
}

/* `before` is NULL for a new topic. A file that omits the count must not end a drain. */
static void settle_write_queues(struct planning *planning, const struct declare_row *wanted,
    const struct meta_topic *before, struct meta_topic *topic)
{
    uint32_t line = topic_line(wanted, "writeQueues");

    if (topic->write_queue_count == 0 && before != NULL)
        topic->write_queue_count = before->write_queue_count;
    if (topic->write_queue_count == topic->queue_count && topic->queue_count != 0)
        topic->write_queue_count = ROW_SETTINGS_ALL_QUEUES;
    row_settings_count_write_queues(topic, before);
    if (topic->queue_count == 0 && topic->write_queue_count != 0)
        declare_file_refuse(
            planning->file, ADMIN_USAGE, line, "a new topic with writeQueues also needs queues");
    else if (row_rule_write_queues(topic) != NULL)
        declare_file_refuse(planning->file, ADMIN_CONFLICT, line, "topic %s: %s", wanted->name,
            row_rule_write_queues(topic));
}

static void check_retention(struct planning *planning, const struct declare_row *wanted)
{
    if (wanted->row.topic.retention_ms > planning->retention_ms)
        declare_file_refuse(planning->file, ADMIN_CONFLICT, topic_line(wanted, "retention"),
            "topic %s cannot keep messages longer than its instance; raise that limit with "
            "`tidectl instance update --retention`",
            wanted->name);
}

static void plan_creation(struct planning *planning, const struct declare_row *wanted)
{
    struct meta_row row = wanted->row, usual = row_settings_defaults(row.table);
    bool is_topic = row.table == META_TABLE_TOPIC;
    const char *fault =
        (is_topic ? name_rule_topic : name_rule_group)(meta_row_name(&row), FORMAT_CLASSIC);

    if (fault == NULL && is_topic && !row_settings_is_sendable(wanted->name))
        fault = "this topic name is reserved for the system";
    if (fault != NULL)
        declare_file_refuse(planning->file, ADMIN_USAGE, wanted->line,
            "name cannot be \"%.140s\": %s", wanted->name, fault);
    *(is_topic ? &row.topic.instance : &row.group.instance) = planning->meta->instance.id;
    if (is_topic) {
        settle_write_queues(planning, wanted, NULL, &row.topic);
        check_retention(planning, wanted);
    }
    check_format(planning, &row, wanted->line);
    (void)add_change(planning->plan, "create", &row, differences(&usual, &row, NULL, true));
    add_step(planning->plan, DECLARE_ADD, is_topic ? META_TOPIC_CREATE : META_GROUP_CREATE, &row)
        ->is_dependent = is_topic && row.topic.retention_ms > planning->meta->instance.retention_ms;
}

/* 0 is no limit. */
static bool is_shorter(uint64_t wanted_ms, uint64_t before_ms)
{
    return wanted_ms != 0 && wanted_ms < (before_ms != 0 ? before_ms : UINT64_MAX);
}

static void add_topic_update(struct planning *planning, const struct declare_row *wanted,
    const struct meta_topic *before, struct meta_row row)
{
    struct meta_topic *topic = &row.topic;

    if (topic->type != before->type)
        declare_file_refuse(planning->file, ADMIN_CONFLICT, topic_line(wanted, "type"),
            "topic %s has the type %s, which cannot be changed to %s", wanted->name,
            row_settings_type_name(before), row_settings_type_name(topic));
    if (topic->queue_count < before->queue_count)
        declare_file_refuse(planning->file, ADMIN_CONFLICT, topic_line(wanted, "queues"),
            "topic %s has %u queues, and queues cannot be removed", wanted->name,
            before->queue_count);
    /* In an update, 0 leaves a setting as it is. */
    if (topic->max_send_tps == 0 && before->max_send_tps != 0)
        topic->max_send_tps = CAPACITY_TPS_NONE;
    if (topic->lite_ttl_ms == 0 && before->lite_ttl_ms != 0)
        topic->lite_ttl_ms = META_LITE_TTL_NONE;
    if (topic->retention_ms != before->retention_ms)
        check_retention(planning, wanted);
    if (topic->retention_ms == 0 && before->retention_ms != 0)
        topic->retention_ms = META_RETENTION_NONE;
    /* Queues that the topic got by itself are not the user's wish, and bring no consent. */
    if (before->asked_queue_count != 0 && topic->queue_count == before->queue_count)
        topic->queue_count = 0;
    bool is_wider = (topic->permission & ~before->permission) != 0;
    struct declare_step *step =
        add_step(planning->plan, is_wider ? DECLARE_ADD : DECLARE_UPDATE, META_TOPIC_UPDATE, &row);
    if (topic->type == META_TOPIC_PRIORITY && topic->queue_count > before->queue_count)
        step->note = "stored messages keep their level, so new messages of the added levels are "
                     "delivered before them";
    step->topic = before->id;
    step->is_dependent = wanted->row.topic.retention_ms > planning->meta->instance.retention_ms;
    if (is_shorter(topic->lite_ttl_ms, before->lite_ttl_ms)) {
        step->note = "its lite topics that were idle for the new lite TTL are removed";
        step->keep_ms = topic->lite_ttl_ms;
    }
    if (is_shorter(topic->retention_ms, before->retention_ms)) {
        step->note = "its messages that are older than the new retention are removed";
        step->keep_ms = topic->retention_ms;
    }
}

static void plan_update(
    struct planning *planning, const struct declare_row *wanted, const struct meta_row *before)
{
    struct meta_row row = wanted->row;
    bool is_topic = row.table == META_TABLE_TOPIC;

    *(is_topic ? &row.topic.instance : &row.group.instance) = planning->meta->instance.id;
    /* A file stays valid when its topic grows by itself. */
    if (is_topic && (row.topic.queue_count == 0 ||
                        row.topic.queue_count >= meta_topic_asked_queues(&before->topic)))
        row.topic.queue_count = u32_max(row.topic.queue_count, before->topic.queue_count);
    if (is_topic && row.topic.growth == META_GROWTH_UNSET)
        row.topic.growth = before->topic.growth;
    if (is_topic && row.topic.write_queue_count != 0 &&
        row.topic.write_queue_count == wanted->row.topic.queue_count)
        row.topic.write_queue_count = ROW_SETTINGS_ALL_QUEUES;
    if (is_topic)
        settle_write_queues(planning, wanted, &before->topic, &row.topic);
    else if (!wanted->is_given[index_of(row_settings_group, "paused")])
        row.group.is_paused = before->group.is_paused; /* A deployment must not end a pause. */
    check_format(planning, &row, wanted->line);
    struct json_value *fields = differences(before, &row, NULL, false);
    if (json_count(fields) == 0) {
        planning->plan->unchanged_count++;
        json_release(fields);
        return;
    }
    (void)add_change(planning->plan, "update", &row, fields);
    if (is_topic) {
        add_topic_update(planning, wanted, &before->topic, row);
        return;
    }
    struct declare_step *step = add_step(planning->plan, DECLARE_UPDATE, META_GROUP_UPDATE, &row);
    if (row.group.fifo != before->group.fifo)
        step->note = "its order changes, so restart its push consumers";
}

static void plan_deletion(struct declare_plan *plan, const struct meta_row *row)
{
    bool is_topic = row->table == META_TABLE_TOPIC;

    (*(is_topic ? &plan->deleted_topic_count : &plan->deleted_group_count))++;
    (void)add_change(plan, "delete", row, json_make_array());
    (void)add_step(plan, DECLARE_DELETE, is_topic ? META_TOPIC_DELETE : META_GROUP_DELETE, row);
}

static void plan_rows(struct planning *planning, enum meta_table table,
    const struct declare_section *section, uint32_t count_max)
{
    const struct meta_row **rows = admin_kind_sorted(planning->meta, table, NULL), **row = rows;
    uint32_t kept_count = 0;

    for (uint32_t i = 0; i < section->count || *row != NULL;) {
        int order = compare(i < section->count ? section->rows[i].name : NULL, *row);

        if (order < 0)
            plan_creation(planning, &section->rows[i]);
        else if (order == 0)
            plan_update(planning, &section->rows[i], *row);
        else if (planning->is_pruning)
            plan_deletion(planning->plan, *row);
        else
            kept_count++;
        i += order <= 0;
        row += order >= 0;
    }
    if (section->count + kept_count > u64_max(count_max, (uint64_t)(row - rows)))
        declare_file_refuse(planning->file, ADMIN_REFUSED, section->line,
            "the instance would have %u %s, and the limit is %u", section->count + kept_count,
            table == META_TABLE_TOPIC ? "topics" : "groups", count_max);
    planning->plan->kept_count += kept_count;
    mem_free(planning->plan->mem, (void *)rows);
}

/* ---- rules ----------------------------------------------------------------------------------- */

static void add_rule_change(struct declare_plan *plan, const char *action,
    const struct meta_user *user, const struct access_rule *rule, unsigned actions_before)
{
    const struct meta_row row = { .table = META_TABLE_USER, .user = *user };
    struct json_value *fields = json_make_array();
    char text[ACCESS_RULE_TEXT_BYTES], from[ACCESS_ACTIONS_TEXT_BYTES];

    if (actions_before != 0) {
        access_actions_format(actions_before, from);
        access_actions_format(rule->actions, text);
        add_field(fields, "actions", from, text);
    }
    access_rule_format(rule, text);
    json_put_text(add_change(plan, action, &row, fields), "rule", text);
}

static void write_rule(struct writer *out, const struct access_rule *rule)
{
    uint8_t encoded[ACCESS_RULE_BYTES_MAX];

    writer_copy(out, encoded, access_rule_encode(rule, encoded));
}

static bool loses_denial(struct bytes before, struct bytes after)
{
    for (struct access_rule rule; access_rule_next(&before, &rule);) {
        if (rule.is_deny && (rule.actions & ~declare_file_actions_of(after, &rule)) != 0)
            return true;
    }
    return false;
}

/* Writes the rules that the user is to have, and adds their changes. */
static void merge_rules(struct planning *planning, const struct meta_user *user,
    const struct declare_rule *wanted, uint32_t count, struct writer *out)
{
    struct declare_plan *plan = planning->plan;
    struct bytes rest = user->rules;

    for (uint32_t i = 0; i < count; i++) {
        unsigned before = declare_file_actions_of(user->rules, &wanted[i].rule);

        write_rule(out, &wanted[i].rule);
        if (before == wanted[i].rule.actions)
            plan->unchanged_count++;
        else
            add_rule_change(plan, before == 0 ? "create" : "update", user, &wanted[i].rule, before);
    }
    const struct bytes listed = bytes_make(out->base, out->used_bytes);
    for (struct access_rule rule; access_rule_next(&rest, &rule);) {
        if (declare_file_actions_of(listed, &rule) != 0)
            continue;
        if (planning->is_pruning) {
            add_rule_change(plan, "delete", user, &rule, 0);
            plan->deleted_rule_count++;
        } else {
            write_rule(out, &rule);
            plan->kept_count++;
        }
    }
}

static void plan_user(struct planning *planning, const struct meta_user *user,
    const struct declare_rule *wanted, uint32_t count)
{
    size_t changes_before = json_count(planning->plan->changes);
    uint8_t memory[META_USER_RULES_BYTES_MAX];
    struct writer out = writer_make(memory, sizeof(memory));

    merge_rules(planning, user, wanted, count, &out);
    if (out.failed && count > 0) {
        declare_file_refuse(planning->file, ADMIN_REFUSED, wanted->line, DECLARE_RULES_TOO_LARGE,
            wanted->user, META_USER_RULES_BYTES_MAX);
        return;
    }
    if (json_count(planning->plan->changes) == changes_before)
        return;
    const struct meta_row row = { .table = META_TABLE_USER,
        .user = { .instance = user->instance,
            .access_key = user->access_key,
            .rules = arena_copy(&planning->file->arena, writer_slice(&out)) } };
    ASSERT(row.user.rules.base != NULL);
    struct declare_step *step = add_step(planning->plan, DECLARE_RULES, META_USER_ACCESS, &row);
    step->seen_rules = checksum_xxh3(user->rules);
    if (!user->is_restricted && declare_file_has_allow_rule(row.user.rules))
        step->note = "its first allow rule makes it restricted, so it keeps only the rights that "
                     "its rules give";
    else if (user->is_restricted && !declare_file_has_allow_rule(row.user.rules))
        step->note = "it stays restricted and has no allow rule, so it has no rights";
    else if (loses_denial(user->rules, row.user.rules))
        step->note = "a deny rule is removed or reduced, so it can gain rights";
}

static void plan_rules(struct planning *planning, const struct declare_section *section)
{
    const struct meta_row **rows = admin_kind_sorted(planning->meta, META_TABLE_USER, NULL);
    const struct meta_row **row = rows;

    for (uint32_t i = 0; i < section->count || *row != NULL;) {
        const struct declare_rule *wanted = i < section->count ? &section->rules[i] : NULL;
        int order = compare(wanted == NULL ? NULL : wanted->user, *row);
        uint32_t count = 0;

        while (wanted != NULL && order <= 0 && i + count < section->count &&
               strcmp(wanted[count].user, wanted->user) == 0)
            count++;
        if (order >= 0 && *row != NULL)
            plan_user(planning, &(*row++)->user, wanted, count);
        else if (wanted != NULL)
            declare_file_refuse(planning->file, ADMIN_NOT_FOUND, wanted->line,
                "the instance has no user %.64s; create it first with `tidectl user create`",
                wanted->user);
        i += count;
    }
    mem_free(planning->plan->mem, (void *)rows);
}

/* ---- the plan -------------------------------------------------------------------------------- */

static void check_levels(struct planning *planning, const struct declare_row *wanted)
{
    uint64_t max_ms = wanted->row.instance.max_delay_ms != 0
                          ? wanted->row.instance.max_delay_ms
                          : planning->meta->instance.max_delay_ms;
    char why[DELAY_LEVELS_WHY_BYTES];
    struct delay_levels levels;

    if (delay_levels_parse(wanted->row.instance.delay_levels, &levels, why) &&
        delay_levels_longest_ms(&levels) > (max_ms != 0 ? max_ms : INSTANCE_DELAY_MS_DEFAULT))
        declare_file_refuse(planning->file, ADMIN_CONFLICT,
            wanted->setting_lines[index_of(row_settings_instance, "delayLevels")],
            "delayLevels has a delay above the instance's limit; raise that with `tidectl instance "
            "update --max-delay`");
}

static bool has_field(const struct json_value *fields, const char *name)
{
    for (size_t i = 0; i < json_count(fields); i++) {
        if (strcmp(json_get_text(json_at(fields, i), "field", ""), name) == 0)
            return true;
    }
    return false;
}

/* Returns only the settings that differ, so that an unchanged one needs no later format. */
static struct meta_row changed_settings(
    const struct meta_row *wanted, const struct json_value *fields)
{
    struct meta_row row = { .table = META_TABLE_INSTANCE };

    for (const struct row_setting *at = row_settings_instance; at->field != NULL; at++) {
        if (has_field(fields, at->field))
            memcpy((uint8_t *)&row + at->member_position,
                (const uint8_t *)wanted + at->member_position, at->member_bytes);
    }
    return row;
}

static void plan_instance(struct planning *planning)
{
    const struct declare_row *wanted = &planning->file->instance;
    struct meta_row found = row_settings_of_instance(&planning->meta->instance), row = wanted->row;
    uint32_t line = 0;

    found.instance.broker_name = meta_instance_broker_name(&found.instance);
    /* A file stays valid when its instance grows by itself. */
    row.instance.shard_count = u32_max(row.instance.shard_count, found.instance.shard_count);
    struct json_value *fields = differences(&found, &row, wanted->is_given, false);
    for (unsigned i = 0; i < ROW_SETTINGS_MAX; i++)
        line = wanted->is_given[i] ? wanted->setting_lines[i] : line;
    if (json_count(fields) == 0) {
        planning->plan->unchanged_count += line != 0;
        json_release(fields);
        return;
    }
    row = changed_settings(&row, fields);
    check_format(planning, &row, line);
    check_levels(planning, wanted);
    row.instance.name = found.instance.name;
    (void)add_change(planning->plan, "update", &row, fields);
    struct declare_step *step =
        add_step(planning->plan, DECLARE_INSTANCE, META_INSTANCE_UPDATE, &row);
    step->sets = (has_field(fields, "shards") ? META_SETS_SHARDS : 0) |
                 (has_field(fields, "route") ? META_SETS_ROUTE : 0) |
                 (has_field(fields, "autoCreateTopics") ? META_SETS_AUTO_CREATE : 0);
    if (has_field(fields, "spareBroker"))
        step->note = "this changes the list of queues that classic producers see";
    if (row.instance.retention_ms != 0)
        planning->retention_ms = row.instance.retention_ms;
    if (planning->retention_ms < found.instance.retention_ms) {
        step->note = "its messages that are older than the new retention are removed";
        step->keep_ms = planning->retention_ms;
    }
}

/* A file that was cut off behind a heading must not delete everything. */
static bool is_planned(
    struct planning *planning, const struct declare_section *section, const char *name)
{
    if (section->is_blank && planning->is_pruning)
        declare_file_refuse(planning->file, ADMIN_USAGE, section->line,
            "%s has no entries; write \"%s: []\" if --prune is to delete all of them", name, name);
    return section->is_present;
}

/* Earlier formats lack access rules and some of the settings. */
int declare_plan_begin(struct admin *admin, const struct admin_args *args)
{
    ADMIN_TRY(admin_kind_begin(admin, args, &declare_plan_scope));
    if (admin_view_format(&admin->service->view) >= FORMAT_CLASSIC)
        return ADMIN_DONE;
    return admin_fail(admin, ADMIN_CONFLICT, "apply",
        "upgrade all nodes to this version, then run `tidectl cluster upgrade finalize`",
        "this needs format %u, which the cluster does not have yet", FORMAT_CLASSIC);
}

void declare_plan_make(const struct admin_meta *meta, struct declare_file *file, bool is_pruning,
    struct declare_plan *out)
{
    struct planning planning = { meta, file, out, is_pruning, meta->instance.retention_ms };

    ASSERT(file->error_count == 0);
    *out = (struct declare_plan){ .mem = file->mem, .changes = json_make_array() };
    plan_instance(&planning);
    if (is_planned(&planning, &file->topics, "topics"))
        plan_rows(&planning, META_TABLE_TOPIC, &file->topics, FSM_TOPICS_MAX);
    if (is_planned(&planning, &file->groups, "groups"))
        plan_rows(&planning, META_TABLE_GROUP, &file->groups, FSM_GROUPS_MAX);
    if (is_planned(&planning, &file->rules, "rules"))
        plan_rules(&planning, &file->rules);
}

void declare_plan_free(struct declare_plan *plan)
{
    json_release(plan->changes);
    mem_free(plan->mem, plan->steps);
}

struct meta_command declare_plan_command(const struct declare_step *step)
{
    return (struct meta_command){ .type = step->type,
        .position = step->type == META_USER_ACCESS ? ACCESS_CHANGE_REPLACE : step->sets,
        .epoch = step->seen_rules,
        .row = step->row };
}
