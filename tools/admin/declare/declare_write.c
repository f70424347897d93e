/* See declare_write.h. */
#include "tools/admin/declare/declare_write.h"

#include "base/text.h"
#include "tools/admin/declare/declare_plan.h"
#include "tools/admin/tenants/admin_acl.h"

static void put_settings(
    struct json_value *object, const struct meta_row *row, const struct row_setting *settings)
{
    for (const struct row_setting *setting = settings; setting->field != NULL; setting++) {
        char text[ROW_SETTINGS_TEXT_BYTES];
        uint64_t number;

        row_settings_write(setting, row, text);
        if (setting->none != NULL && strcmp(text, setting->none) == 0)
            continue;
        bool is_name = strcmp(setting->field, "brokerName") == 0;
        if (!is_name && text_parse_u64(bytes_from_text(text), &number) == STATUS_OK)
            json_put_u64(object, setting->field, number);
        else if (!is_name && (strcmp(text, "true") == 0 || strcmp(text, "false") == 0))
            json_put_bool(object, setting->field, text[0] == 't');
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

/* A cluster of an earlier format has not decided on the spare broker. */
static void put_instance(struct json_value *document, const struct meta_instance *instance)
{
    const struct meta_row row = row_settings_of_instance(instance);
    struct json_value *object = json_make_object();

    put_settings(object, &row, &row_settings_instance[instance->spare_broker == META_SPARE_UNSET]);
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
    struct bytes rest = user->rules, earlier = bytes_make(rest.base, 0);

    for (struct access_rule rule; access_rule_next(&rest, &rule);) {
        rule.actions = declare_file_actions_of(user->rules, &rule);
        if (declare_file_actions_of(earlier, &rule) == 0)
            json_append(array, rule_json(user, &rule));
        earlier.size_bytes = user->rules.size_bytes - rest.size_bytes;
    }
}

/* Only an allow rule restricts a user, so the file cannot carry this state to another instance. */
static void note_users_without_rights(const struct admin_meta *meta)
{
    ADMIN_VIEW_EACH_OF (row, &meta->view, META_TABLE_USER, meta->instance.id) {
        if (row->user.is_restricted && !declare_file_has_allow_rule(row->user.rules))
            admin_note(meta->admin,
                "note: user %.*s is restricted and has no allow rule; applying this file "
                "elsewhere does not restrict it",
                ADMIN_TEXT(row->user.access_key));
    }
}

static int export_instance(
    struct admin *admin, UNUSED const struct admin_args *args, struct json_value **out)
{
    const struct admin_meta *meta = admin->service;
    const struct meta_row **users = admin_kind_sorted(meta, META_TABLE_USER, NULL);
    struct json_value *rules = json_make_array();

    *out = json_make_object();
    put_instance(*out, &meta->instance);
    json_put(*out, "topics", rows_json(meta, META_TABLE_TOPIC, row_settings_topic));
    json_put(*out, "groups", rows_json(meta, META_TABLE_GROUP, row_settings_group));
    for (size_t i = 0; users[i] != NULL; i++)
        append_rules(&users[i]->user, rules);
    json_put(*out, "rules", rules);
    mem_free(admin->mem, (void *)users);
    note_users_without_rights(meta);
    return ADMIN_DONE;
}

const struct admin_command declare_export = ADMIN_COMMAND("export", "", "",
    "Print an instance's settings, topics, groups and access rules as a file for apply",
    "tidectl export --instance shop > shop.yaml", admin_kind_flags, 0, 0,
    .kind = &declare_plan_scope, .run = export_instance);
