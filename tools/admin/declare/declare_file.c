/* See declare_file.h. Reading goes on after an error, so that one run reports many. */
#include "tools/admin/declare/declare_file.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/text.h"
#include "meta/state/rules/row_rule.h"
#include "tools/admin/admin_suggest.h"
#include "tools/admin/declare/yaml_tree.h"

/* The limits of the tree and of the sections are reached first. */
#define ARENA_BYTES ((size_t)1 << 30)
#define RULES_MAX   100000u
#define FIELDS_MAX  (ROW_SETTINGS_MAX + 1)
#define VALUE_BYTES (YAML_TREE_TEXT_BYTES_MAX + 1)

#define INVALID(file, line, ...) declare_file_refuse(file, ADMIN_USAGE, line, __VA_ARGS__)

void declare_file_refuse(
    struct declare_file *file, enum admin_code code, uint32_t line, const char *format, ...)
{
    va_list values;

    if (file->error_count++ >= DECLARE_ERRORS_MAX)
        return;
    struct declare_error *error = &file->errors[file->error_count - 1];
    error->line = line;
    error->code = code;
    va_start(values, format);
    (void)vsnprintf(error->text, sizeof(error->text), format, values);
    va_end(values);
}

static int compare_errors(const void *left, const void *right)
{
    const struct declare_error *a = (const struct declare_error *)left;
    const struct declare_error *b = (const struct declare_error *)right;

    return a->line != b->line ? (a->line < b->line ? -1 : 1) : strcmp(a->text, b->text);
}

int declare_file_report(struct admin *admin, struct declare_file *file, const char *name)
{
    uint32_t count = (uint32_t)u64_min(file->error_count, DECLARE_ERRORS_MAX);

    if (count == 0)
        return ADMIN_DONE;
    qsort(file->errors, count, sizeof(*file->errors), compare_errors);
    for (const struct declare_error *error = file->errors; error < file->errors + count; error++) {
        if (error->line == 0)
            (void)admin_fail(admin, error->code, name, NULL, "%s", error->text);
        else
            (void)admin_fail(
                admin, error->code, name, NULL, "line %u: %s", error->line, error->text);
    }
    admin_warn(admin);
    if (file->error_count > count)
        admin_note(admin, "The file has %u more errors.", file->error_count - count);
    admin_note(admin, "Nothing was changed.");
    return (int)file->errors[0].code;
}

/* ---- fields ---------------------------------------------------------------------------------- */

struct fields {
    const char *what; /* "a topic" */
    const char *names[FIELDS_MAX];
    unsigned count;
    const struct yaml_tree *values[FIELDS_MAX]; /* NULL: omitted */
    uint32_t lines[FIELDS_MAX];                 /* of their keys */
};

/* maxSendTps may also be written as its flag is, max-send-tps, or as MAX_SEND_TPS. */
static bool is_field(const char *typed, const char *name)
{
    for (; *typed != 0; typed++) {
        if (*typed != '-' && *typed != '_' &&
            tolower((unsigned char)*typed) != tolower((unsigned char)*name++))
            return false;
    }
    return *name == 0;
}

static void refuse_unknown(
    struct declare_file *file, const struct fields *fields, const struct yaml_tree *key)
{
    const char *nearest = file->error_count >= DECLARE_ERRORS_MAX
                              ? NULL
                              : admin_suggest_among(key->text, fields->names, fields->count);
    char all[256] = "";

    for (unsigned i = 0; i < fields->count; i++)
        (void)text_format(all + strlen(all), sizeof(all) - strlen(all), "%s%s", i == 0 ? "" : ", ",
            fields->names[i]);
    if (nearest != NULL)
        INVALID(file, key->line, "%s has no field \"%.64s\"; did you mean %s?", fields->what,
            key->text, nearest);
    else
        INVALID(file, key->line, "%s has no field \"%.64s\"; its fields are %s", fields->what,
            key->text, all);
}

/* Takes a mapping's own fields where `fields` has none yet. Returns the value of its merge key. */
static const struct yaml_tree *take_fields(
    struct declare_file *file, const struct yaml_tree *map, struct fields *fields)
{
    const struct yaml_tree *merged = NULL;
    uint32_t seen_lines[FIELDS_MAX] = { 0 };

    for (const struct yaml_tree *key = map->first; key != NULL && key->next != NULL;
        key = key->next->next) {
        unsigned i = 0;

        while (i < fields->count && !is_field(key->text, fields->names[i]))
            i++;
        if (strcmp(key->text, "<<") == 0 && merged == NULL) {
            merged = key->next;
        } else if (i == fields->count) {
            refuse_unknown(file, fields, key);
        } else if (seen_lines[i] != 0) {
            INVALID(file, key->line, "%s is given twice; the first is in line %u", fields->names[i],
                seen_lines[i]);
        } else {
            seen_lines[i] = key->line;
            if (fields->values[i] == NULL) {
                fields->values[i] = key->next;
                fields->lines[i] = key->line;
            }
        }
    }
    return merged;
}

/* False: an error was noted. */
static bool read_fields(
    struct declare_file *file, const struct yaml_tree *node, struct fields *fields)
{
    uint32_t errors_before = file->error_count;

    for (bool is_merged = false; node != NULL; is_merged = true) {
        if (node->kind != YAML_TREE_MAP) {
            if (is_merged)
                INVALID(file, node->line, "<< takes one mapping, such as *defaults");
            else
                INVALID(file, node->line, "%s must be a mapping with fields such as \"%s:\"",
                    fields->what, fields->names[0]);
            return false;
        }
        node = take_fields(file, node, fields);
    }
    return file->error_count == errors_before;
}

/* Returns the text of a field that is present, or NULL after an error. */
static const char *text_of(struct declare_file *file, const struct fields *fields, unsigned index)
{
    const struct yaml_tree *value = fields->values[index];

    if (value->kind != YAML_TREE_TEXT)
        INVALID(file, fields->lines[index], "%s takes one value, not a list or a mapping",
            fields->names[index]);
    else if (value->text[0] == 0)
        INVALID(file, fields->lines[index], "%s has no value", fields->names[index]);
    else
        return value->text;
    return NULL;
}

static const char *required_text(
    struct declare_file *file, const struct fields *fields, unsigned index, uint32_t line)
{
    if (fields->values[index] != NULL)
        return text_of(file, fields, index);
    INVALID(file, line, "%s needs the field %s", fields->what, fields->names[index]);
    return NULL;
}

/* `out` has VALUE_BYTES, and may be `text`. */
static const char *lower_case(const char *text, char *out)
{
    size_t i = 0;

    for (; text[i] != 0; i++)
        out[i] = (char)(text[i] == '_' ? '-' : tolower((unsigned char)text[i]));
    out[i] = 0;
    return out;
}

/* ---- topics and groups ----------------------------------------------------------------------- */

static const char *row_fault(const struct meta_row *row)
{
    if (row->table == META_TABLE_GROUP)
        return row_rule_group(&row->group);
    struct meta_topic topic = row->topic;
    row_settings_count_write_queues(&topic, NULL);
    if (topic.queue_count == 0)
        topic.queue_count = u32_max(topic.write_queue_count, 1);
    return row_rule_topic(&topic);
}

/* The row is valid before and after, so a fault is that of this setting. */
static void read_setting(struct declare_file *file, const struct row_setting *setting,
    const char *text, uint32_t line, struct meta_row *row)
{
    struct meta_row changed = *row;
    char lower[VALUE_BYTES];

    if (!row_settings_read(setting, lower_case(text, lower), &changed)) {
        INVALID(file, line, "%s cannot be \"%.64s\": %s", setting->field, text, setting->hint);
        return;
    }
    const char *fault = row_fault(&changed);
    if (fault != NULL)
        INVALID(file, line, "%s cannot be %.64s: %s", setting->field, text, fault);
    else
        *row = changed;
}

static bool read_row(struct declare_file *file, enum meta_table table, const struct yaml_tree *node,
    struct declare_row *out)
{
    bool is_topic = table == META_TABLE_TOPIC;
    const struct row_setting *settings = is_topic ? row_settings_topic : row_settings_group;
    struct fields fields = { .what = is_topic ? "a topic" : "a group", .names = { "name" } };

    for (fields.count = 1; settings[fields.count - 1].field != NULL; fields.count++)
        fields.names[fields.count] = settings[fields.count - 1].field;
    if (!read_fields(file, node, &fields) && fields.values[0] == NULL)
        return false;
    *out = (struct declare_row){ .row = row_settings_defaults(table),
        .name = required_text(file, &fields, 0, node->line),
        .line = fields.lines[0] };
    for (unsigned i = 1; i < fields.count; i++) {
        const char *text = fields.values[i] == NULL ? NULL : text_of(file, &fields, i);

        out->setting_lines[i - 1] = text == NULL ? out->line : fields.lines[i];
        out->is_given[i - 1] = text != NULL;
        if (text != NULL)
            read_setting(file, &settings[i - 1], text, fields.lines[i], &out->row);
    }
    if (out->name == NULL)
        return false;
    *(is_topic ? &out->row.topic.name : &out->row.group.name) = bytes_from_text(out->name);
    return true;
}

static int compare_rows(const void *left, const void *right)
{
    const struct declare_row *a = (const struct declare_row *)left;
    const struct declare_row *b = (const struct declare_row *)right;
    int order = strcmp(a->name, b->name);

    return order != 0 ? order : (a->line > b->line) - (a->line < b->line);
}

static void read_rows(struct declare_file *file, enum meta_table table,
    const struct yaml_tree *first, uint32_t count, struct declare_section *section)
{
    section->rows = (struct declare_row *)mem_alloc(file->mem, count * sizeof(*section->rows));
    for (const struct yaml_tree *node = first; node != NULL; node = node->next)
        section->count += read_row(file, table, node, &section->rows[section->count]);
    qsort(section->rows, section->count, sizeof(*section->rows), compare_rows);
    for (uint32_t i = 1; i < section->count; i++) {
        const struct declare_row *row = &section->rows[i];

        if (strcmp(row->name, row[-1].name) == 0)
            INVALID(file, row->line, "%s %.128s is listed twice; it is also in line %u",
                table == META_TABLE_TOPIC ? "topic" : "group", row->name, row[-1].line);
    }
}

/* ---- rules ----------------------------------------------------------------------------------- */

enum rule_field { RULE_USER, RULE_EFFECT, RULE_TOPIC, RULE_GROUP, RULE_ACTIONS, RULE_FROM };

static bool has_all_networks(struct bytes all, struct bytes part)
{
    for (const struct network *network; (network = access_networks_next(&part)) != NULL;) {
        if (access_networks_common(bytes_make(network, sizeof(*network)), all) == NULL)
            return false;
    }
    return true;
}

static bool is_same_rule(const struct access_rule *a, const struct access_rule *b)
{
    return a->resource == b->resource && a->is_deny == b->is_deny &&
           bytes_equal(a->pattern, b->pattern) && has_all_networks(a->networks, b->networks) &&
           has_all_networks(b->networks, a->networks);
}

unsigned declare_file_actions_of(struct bytes rules, const struct access_rule *like)
{
    unsigned actions = 0;

    for (struct access_rule rule; access_rule_next(&rules, &rule);)
        actions |= is_same_rule(&rule, like) ? rule.actions : 0;
    return actions;
}

bool declare_file_has_allow_rule(struct bytes rules)
{
    for (struct access_rule rule; access_rule_next(&rules, &rule);) {
        if (!rule.is_deny)
            return true;
    }
    return false;
}

/* Gives a list as the flags of `acl grant` take it, in lower case with commas. `out` has
 * VALUE_BYTES. An empty list is refused: it must not make a rule hold for every source. */
static bool read_list(
    struct declare_file *file, const struct fields *fields, unsigned index, char *out)
{
    const struct yaml_tree *value = fields->values[index];
    bool is_list = value->kind == YAML_TREE_LIST;
    bool is_valid = !is_list || value->first != NULL;

    out[0] = 0;
    for (const struct yaml_tree *item = is_list ? value->first : value; is_valid && item != NULL;
        item = is_list ? item->next : NULL)
        is_valid = item->text[0] != 0 && text_format(out + strlen(out), VALUE_BYTES - strlen(out),
                                             "%s%s", out[0] == 0 ? "" : ",", item->text);
    if (!is_valid)
        INVALID(file, fields->lines[index], "%s needs one value or a short list of values",
            fields->names[index]);
    (void)lower_case(out, out);
    return is_valid;
}

static void read_effect(struct declare_file *file, const struct fields *fields, bool *is_deny)
{
    const char *text = text_of(file, fields, RULE_EFFECT);
    char lower[VALUE_BYTES];

    *is_deny = text != NULL && strcmp(lower_case(text, lower), "deny") == 0;
    if (text != NULL && !*is_deny && strcmp(lower, "allow") != 0)
        INVALID(file, fields->lines[RULE_EFFECT], "effect cannot be \"%.64s\": use allow or deny",
            text);
}

static void read_networks(struct declare_file *file, const struct fields *fields, struct bytes *out)
{
    char text[VALUE_BYTES];
    struct networks memory;
    struct bytes networks;

    if (!read_list(file, fields, RULE_FROM, text))
        return;
    if (access_networks_parse(text, &memory, &networks) != STATUS_OK) {
        INVALID(file, fields->lines[RULE_FROM],
            "from cannot be \"%.128s\": list at most %u networks such as 10.0.0.0/8", text,
            ACCESS_NETWORKS_MAX);
        return;
    }
    *out = arena_copy(&file->arena, networks);
    ASSERT(out->base != NULL);
}

/* As with `acl grant`, an entry that names a topic and a group is two rules. */
static void read_rule(struct declare_file *file, const struct yaml_tree *node)
{
    struct fields fields = { .what = "a rule",
        .names = { "user", "effect", "topic", "group", "actions", "from" },
        .count = RULE_FROM + 1 };
    struct declare_rule entry = { .line = node->line };
    uint32_t errors_before = file->error_count;
    char actions[VALUE_BYTES];

    if (!read_fields(file, node, &fields))
        return;
    entry.user = required_text(file, &fields, RULE_USER, node->line);
    if (fields.values[RULE_EFFECT] != NULL)
        read_effect(file, &fields, &entry.rule.is_deny);
    if (fields.values[RULE_ACTIONS] == NULL)
        INVALID(file, node->line, "a rule needs the field actions");
    else if (read_list(file, &fields, RULE_ACTIONS, actions) &&
             access_actions_parse(actions, &entry.rule.actions) != STATUS_OK)
        INVALID(file, fields.lines[RULE_ACTIONS],
            "actions cannot be \"%.64s\": use all, or pub, sub, get, create, update and delete",
            actions);
    if (fields.values[RULE_FROM] != NULL)
        read_networks(file, &fields, &entry.rule.networks);
    if (fields.values[RULE_TOPIC] == NULL && fields.values[RULE_GROUP] == NULL)
        INVALID(file, node->line, "a rule needs the field topic, the field group, or both");
    for (unsigned i = RULE_TOPIC; i <= RULE_GROUP; i++) {
        const char *pattern = fields.values[i] == NULL ? NULL : text_of(file, &fields, i);

        if (pattern == NULL)
            continue;
        entry.rule.resource = i == RULE_TOPIC ? ACCESS_TOPIC : ACCESS_GROUP;
        entry.rule.pattern = bytes_from_text(pattern);
        const char *fault = access_pattern_fault(entry.rule.resource, entry.rule.pattern);
        if (fault != NULL)
            INVALID(file, fields.lines[i], "%s cannot be \"%.64s\": %s", fields.names[i], pattern,
                fault);
        else if (file->error_count == errors_before)
            file->rules.rules[file->rules.count++] = entry;
    }
}

static int compare_rules(const void *left, const void *right)
{
    const struct declare_rule *a = (const struct declare_rule *)left;
    const struct declare_rule *b = (const struct declare_rule *)right;
    int order = strcmp(a->user, b->user);

    if (order != 0 || a->line == b->line)
        return order != 0 ? order : (int)a->rule.resource - (int)b->rule.resource;
    return a->line < b->line ? -1 : 1;
}

/* Only the rules that fit a user's row are compared with each other, which bounds the work. */
static void check_rules(struct declare_file *file)
{
    const struct declare_rule *rules = file->rules.rules;
    size_t size_bytes = 0;

    for (uint32_t i = 0, first = 0; i < file->rules.count; i++) {
        uint8_t encoded[ACCESS_RULE_BYTES_MAX];

        if (strcmp(rules[i].user, rules[first].user) != 0) {
            first = i;
            size_bytes = 0;
        }
        if (size_bytes > META_USER_RULES_BYTES_MAX)
            continue;
        size_bytes += access_rule_encode(&rules[i].rule, encoded);
        if (size_bytes > META_USER_RULES_BYTES_MAX)
            declare_file_refuse(file, ADMIN_REFUSED, rules[i].line, DECLARE_RULES_TOO_LARGE,
                rules[i].user, META_USER_RULES_BYTES_MAX);
        for (uint32_t k = first; k < i; k++) {
            if (!is_same_rule(&rules[k].rule, &rules[i].rule))
                continue;
            INVALID(file, rules[i].line,
                "this rule repeats the one in line %u; list all of its actions there",
                rules[k].line);
            break;
        }
    }
}

static void read_rules(struct declare_file *file, const struct yaml_tree *first, uint32_t count)
{
    file->rules.rules = (struct declare_rule *)mem_alloc(
        file->mem, (size_t)count * 2 * sizeof(struct declare_rule));
    for (const struct yaml_tree *node = first; node != NULL; node = node->next)
        read_rule(file, node);
    qsort(file->rules.rules, file->rules.count, sizeof(struct declare_rule), compare_rules);
    check_rules(file);
}

/* ---- the file -------------------------------------------------------------------------------- */

enum section_field { SECTION_TOPICS, SECTION_GROUPS, SECTION_RULES, SECTION_INSTANCE };

static void read_section(struct declare_file *file, const struct fields *fields,
    enum section_field index, uint32_t count_max, struct declare_section *section)
{
    const struct yaml_tree *list = fields->values[index];
    uint32_t count = 0;

    if (list == NULL)
        return;
    section->is_present = true;
    section->is_blank = list->kind == YAML_TREE_TEXT && list->text[0] == 0;
    section->line = fields->lines[index];
    for (const struct yaml_tree *node = list->first; node != NULL; node = node->next)
        count++;
    if (list->kind != YAML_TREE_LIST && !section->is_blank)
        INVALID(file, section->line, "%s must be a list, whose entries begin with \"- \"",
            fields->names[index]);
    else if (count > count_max)
        declare_file_refuse(file, ADMIN_REFUSED, section->line,
            "there are %u %s, and the limit is %u", count, fields->names[index], count_max);
    else if (count > 0 && index == SECTION_RULES)
        read_rules(file, list->first, count);
    else if (count > 0)
        read_rows(file, index == SECTION_TOPICS ? META_TABLE_TOPIC : META_TABLE_GROUP, list->first,
            count, section);
}

/* Returns a value in the file's arena, in lower case unless it is a name. A list's entries are
 * joined by commas. */
static const char *instance_text(
    struct declare_file *file, const struct fields *fields, unsigned index)
{
    const struct yaml_tree *value = fields->values[index];
    char *out = (char *)arena_alloc(&file->arena, VALUE_BYTES);

    ASSERT(out != NULL);
    if (value->kind != YAML_TREE_LIST || strcmp(fields->names[index], "delayLevels") != 0) {
        const char *text = text_of(file, fields, index);

        if (text == NULL || strcmp(fields->names[index], "brokerName") == 0)
            return text;
        return lower_case(text, out);
    }
    for (const struct yaml_tree *entry = value->first; entry != NULL; entry = entry->next)
        (void)text_format(out + strlen(out), VALUE_BYTES - strlen(out), "%s%s",
            entry == value->first ? "" : ",",
            entry->kind == YAML_TREE_TEXT && entry->text[0] != 0 ? entry->text : "?");
    return lower_case(out, out);
}

static void read_instance(struct declare_file *file, const struct yaml_tree *node)
{
    struct fields fields = { .what = "the instance" };
    struct declare_row *out = &file->instance;

    out->row.table = META_TABLE_INSTANCE;
    for (; row_settings_instance[fields.count].field != NULL; fields.count++)
        fields.names[fields.count] = row_settings_instance[fields.count].field;
    if (!read_fields(file, node, &fields))
        return;
    for (unsigned i = 0; i < fields.count; i++) {
        const struct row_setting *setting = &row_settings_instance[i];
        const char *text = fields.values[i] == NULL ? NULL : instance_text(file, &fields, i);

        out->is_given[i] = text != NULL;
        out->setting_lines[i] = fields.lines[i];
        if (text != NULL && !row_settings_read(setting, text, &out->row))
            INVALID(file, fields.lines[i], "%s cannot be \"%.64s\": %s", setting->field, text,
                setting->hint);
    }
}

void declare_file_read(struct mem *mem, struct bytes text, struct declare_file *out)
{
    struct fields fields = {
        .what = "the file", .names = { "topics", "groups", "rules", "instance" }, .count = 4
    };
    const struct yaml_tree *root = NULL;
    struct yaml_tree_error error;

    *out = (struct declare_file){ .mem = mem };
    arena_init(&out->arena, mem, ARENA_BYTES);
    if (yaml_tree_parse(mem, &out->arena, text, &root, &error) != STATUS_OK) {
        INVALID(out, error.line, "%s", error.text);
        return;
    }
    if (root == NULL || (root->kind == YAML_TREE_MAP && root->first == NULL)) {
        INVALID(out, 0, "the file has no topics, groups or rules");
        return;
    }
    (void)read_fields(out, root, &fields);
    read_instance(out, fields.values[SECTION_INSTANCE]);
    read_section(out, &fields, SECTION_TOPICS, FSM_TOPICS_MAX, &out->topics);
    read_section(out, &fields, SECTION_GROUPS, FSM_GROUPS_MAX, &out->groups);
    read_section(out, &fields, SECTION_RULES, RULES_MAX, &out->rules);
}

void declare_file_free(struct declare_file *file)
{
    mem_free(file->mem, file->topics.rows);
    mem_free(file->mem, file->groups.rows);
    mem_free(file->mem, file->rules.rules);
    arena_deinit(&file->arena);
}
