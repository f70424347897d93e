/* tidectl context: lists the contexts of config.toml, and selects one. It needs no cluster. */
#include <stdio.h>
#include <unistd.h>

#include "base/text.h"
#include "tools/admin/admin_list.h"
#include "tools/admin/admin_suggest.h"
#include "tools/tidectl/cmd/cmd.h"
#include "tools/tidectl/tool_print.h"

#define HINT_BYTES (ADMIN_CONTEXT_NAME_BYTES + 32)

static void current_cell(struct tool_table *table, const struct json_value *row, const char *key)
{
    tool_table_cell(table, "%s", json_get_bool(row, key, false) ? "*" : "");
}

static const struct tool_column columns[] = {
    { "CONTEXT", "context", NULL },
    { "CURRENT", "current", current_cell },
    { "META", "meta", NULL },
    { "TLS", "tls", NULL },
    { 0 },
};

static bool is_current(const char *text, const char *name)
{
    char current[ADMIN_CONTEXT_NAME_BYTES];

    return admin_context_read(text, NULL, "current", current, sizeof(current)) &&
           strcmp(current, name) == 0;
}

static struct json_value *context_json(const char *text, const char *name)
{
    static const char *const keys[] = { "meta", "tls", "client" };
    struct json_value *object = json_make_object();
    char value[ADMIN_PATH_BYTES];

    json_put_text(object, "context", name);
    json_put_bool(object, "current", is_current(text, name));
    for (size_t i = 0; i < ARRAY_COUNT(keys); i++)
        json_put_text(object, keys[i],
            admin_context_read(text, name, keys[i], value, sizeof(value)) ? value : NULL);
    return object;
}

/* Without this note, a user could change another cluster than the one that was just selected. */
static void say_if_overridden(const struct admin *admin)
{
    const char *winner = NULL;

    if (admin->place.is_said)
        return;
    if (admin->place.meta != NULL)
        winner = "TIDEMQ_META";
    else if (admin->place.context != NULL)
        winner = "TIDEMQ_CONTEXT";
    else if (admin->place.dir != NULL)
        winner = "TIDEMQ_DIR";
    else if (access(".tidemq/cluster.json", F_OK) == 0)
        winner = "the cluster in ./.tidemq";
    (void)fflush(stdout);
    if (winner != NULL)
        tool_say("note: commands here use %s, and not the current context", winner);
}

static int list(struct admin *admin, const struct admin_args *args)
{
    char path[ADMIN_PATH_BYTES], name[ADMIN_CONTEXT_NAME_BYTES];
    struct admin_list rows = { .mem = admin->mem, .key = "context", .pattern = args->words[0] };
    char *text = NULL;

    ADMIN_TRY(admin_context_load(admin, path, &text));
    for (const char *at = text; admin_context_next(&at, name);)
        admin_list_add(&rows, context_json(text, name));
    mem_free(admin->mem, text);
    int code = tool_print(admin, columns, admin_list_finish(&rows), NULL);
    say_if_overridden(admin);
    return code;
}

static int find(const char *text, const char *path, const char *wanted)
{
    char name[ADMIN_CONTEXT_NAME_BYTES], hint[HINT_BYTES] = "`tidectl context list` lists them";
    struct admin_suggest suggest = { .typed = wanted };

    while (admin_context_next(&text, name)) {
        if (strcmp(name, wanted) == 0)
            return ADMIN_DONE;
        if (admin_suggest_offer(&suggest, name))
            (void)text_format(hint, sizeof(hint), "did you mean %s?", name);
    }
    return tool_fail(
        ADMIN_NOT_FOUND, "context", hint, "there is no context %s in %s", wanted, path);
}

static int select_in(struct admin *admin, const char *text, const char *path, const char *name)
{
    char what[HINT_BYTES];

    (void)text_format(what, sizeof(what), "context %s", name);
    if (admin->is_dry_run)
        return tool_print_dry_run(admin, what, "selected");
    bool was_current = is_current(text, name);
    enum status status = STATUS_OK;
    if (!was_current) {
        char *edited = admin_context_with_current(admin->mem, text, name);

        status = admin_file_replace(path, bytes_from_text(edited), 0600);
        mem_free(admin->mem, edited);
    }
    if (status != STATUS_OK)
        return tool_fail(
            admin_code_of(status), path, NULL, "cannot write the file: %s", status_text(status));
    const char *outcome = was_current ? "unchanged" : "selected";
    if (tool_is_json()) {
        struct json_value *object = context_json(text, name);

        json_put_bool(object, "current", true);
        json_put_text(object, "outcome", outcome);
        (void)tool_print_json(admin, object);
    } else {
        printf("%s %s\n", what, outcome);
    }
    say_if_overridden(admin);
    return ADMIN_DONE;
}

static int use(struct admin *admin, const struct admin_args *args)
{
    char path[ADMIN_PATH_BYTES];
    char *text = NULL;
    int code = admin_context_load(admin, path, &text);

    if (code == ADMIN_DONE)
        code = find(text, path, args->words[0]);
    if (code == ADMIN_DONE)
        code = select_in(admin, text, path, args->words[0]);
    mem_free(admin->mem, text);
    return code;
}

const struct tool_command tool_cmd_context[] = {
    TOOL_COMMAND(list, "context", "list", "[PATTERN]",
        "List the contexts, and show which one is current", "tidectl context list", NULL, 0, 1),
    TOOL_COMMAND(use, "context", "use", "NAME", "Select the context that later commands use",
        "tidectl context use dev", NULL, 1, 1),
    { 0 },
};
