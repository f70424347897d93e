/* See declare_write.h. */
#include "tools/tidectl/cmd/declare/declare_write.h"

#include "base/text.h"
#include "tools/admin/tenants/admin_acl.h"
#include "tools/tidectl/cmd/declare/declare_file.h"

/* ---- JSON ------------------------------------------------------------------------------------ */

static void put_settings(
    struct json_value *object, const struct meta_row *row, const struct row_setting *settings)
{
    for (const struct row_setting *setting = settings; setting->field != NULL; setting++) {
        char text[ROW_SETTINGS_TEXT_BYTES];
        uint64_t number;

        row_settings_write(setting, row, text);
        if (setting->none != NULL && strcmp(text, setting->none) == 0)
            continue;
        if (text_parse_u64(bytes_from_text(text), &number) == STATUS_OK)
            json_put_u64(object, setting->field, number);
        else if (strcmp(text, "true") == 0)
            json_put_bool(object, setting->field, true);
        else
            json_put_text(object, setting->field, text);
    }
}

static struct json_value *rows_json(
    const struct admin_meta *meta, enum meta_table table, const struct row_setting *settings)
{
    const struct meta_row **rows = admin_kind_sorted(meta, table, NULL);
    struct json_value *array = json_make_array();

    for (size_t i = 0; rows[i] != NULL; i++) {
        struct json_value *object = json_make_object();

        json_put_bytes(object, "name", meta_row_name(rows[i]));
        put_settings(object, rows[i], settings);
        json_append(array, object);
    }
    mem_free(meta->admin->mem, (void *)rows);
    return array;
}

/* The first setting, the spare broker, is left out, because it depends on the cluster. */
static void put_instance(struct json_value *document, const struct meta_instance *instance)
{
    const struct meta_row row = { .table = META_TABLE_INSTANCE, .instance = *instance };

    if (instance->delay_levels.size_bytes == 0 && instance->max_pull_messages == 0 &&
        instance->open_routes != META_SWITCH_ON)
        return;
    struct json_value *object = json_make_object();
    put_settings(object, &row, &row_settings_instance[1]);
    json_put(document, "instance", object);
}

static struct json_value *rule_json(const struct meta_user *user, const struct access_rule *rule)
{
    struct json_value *object = json_make_object();

    json_put_bytes(object, "user", user->access_key);
    json_put_text(object, "effect", rule->is_deny ? "deny" : "allow");
    json_put_bytes(object, access_resource_name(rule->resource), rule->pattern);
    json_put(object, "actions", admin_acl_actions_json(rule));
    if (rule->networks.size_bytes > 0)
        json_put(object, "from", admin_acl_networks_json(rule->networks));
    return object;
}

/* Stored rules that differ only in the order of their networks become one entry. */
static void append_rules(const struct meta_user *user, struct json_value *array)
{
    struct bytes rest = user->rules;

    for (struct access_rule rule; access_rule_next(&rest, &rule);) {
        struct bytes others = user->rules;
        bool is_first = true;

        for (struct access_rule other; access_rule_next(&others, &other);) {
            if (!declare_file_is_same_rule(&rule, &other))
                continue;
            is_first &= others.size_bytes <= rest.size_bytes;
            rule.actions |= other.actions;
        }
        if (is_first)
            json_append(array, rule_json(user, &rule));
    }
}

struct json_value *declare_write_json(const struct admin_meta *meta)
{
    const struct meta_row **users = admin_kind_sorted(meta, META_TABLE_USER, NULL);
    struct json_value *document = json_make_object(), *rules = json_make_array();

    put_instance(document, &meta->instance);
    json_put(document, "topics", rows_json(meta, META_TABLE_TOPIC, row_settings_topic));
    json_put(document, "groups", rows_json(meta, META_TABLE_GROUP, row_settings_group));
    for (size_t i = 0; users[i] != NULL; i++)
        append_rules(&users[i]->user, rules);
    json_put(document, "rules", rules);
    mem_free(meta->admin->mem, (void *)users);
    return document;
}

/* ---- YAML ------------------------------------------------------------------------------------ */

struct entry {
    FILE *out;
    bool has_field;
};

/* Names and patterns are quoted, so that other programs too read `no` or `007` as text. None of
 * their characters needs an escape. */
static void write_field(const char *key, const char *text, void *context)
{
    struct entry *entry = (struct entry *)context;
    bool is_name = strcmp(key, "name") == 0 || strcmp(key, "user") == 0 ||
                   strcmp(key, "topic") == 0 || strcmp(key, "group") == 0;
    const char *quote = is_name ? "\"" : "";

    (void)fprintf(
        entry->out, "  %c %s: %s%s%s\n", entry->has_field ? ' ' : '-', key, quote, text, quote);
    entry->has_field = true;
}

static void write_list(
    FILE *out, const struct json_value *object, const char *key, const char *quote)
{
    const struct json_value *list = json_get(object, key);

    if (list == NULL)
        return;
    (void)fprintf(out, "    %s: [", key);
    for (size_t i = 0; i < json_count(list); i++)
        (void)fprintf(out, "%s%s%s%s", i == 0 ? "" : ", ", quote, json_at_text(list, i, ""), quote);
    (void)fprintf(out, "]\n");
}

static void write_instance_field(const char *key, const char *text, void *out)
{
    (void)fprintf((FILE *)out, "  %s: %s\n", key, text);
}

void declare_write_yaml(const struct json_value *document, FILE *out)
{
    static const char *const sections[] = { "topics", "groups", "rules" };

    if (json_get(document, "instance") != NULL) {
        (void)fprintf(out, "instance:\n");
        json_each_scalar(json_get(document, "instance"), write_instance_field, out);
        (void)fprintf(out, "\n");
    }
    for (size_t i = 0; i < ARRAY_COUNT(sections); i++) {
        const struct json_value *list = json_get(document, sections[i]);

        (void)fprintf(
            out, "%s%s:%s\n", i == 0 ? "" : "\n", sections[i], json_count(list) == 0 ? " []" : "");
        for (size_t k = 0; k < json_count(list); k++) {
            struct entry entry = { out, false };

            json_each_scalar(json_at(list, k), write_field, &entry);
            write_list(out, json_at(list, k), "actions", "");
            write_list(out, json_at(list, k), "from", "\"");
        }
    }
}
