/* tidectl export: prints the file that `tidectl apply` reads. */
#include <errno.h>

#include "net/proto/access_rule.h"
#include "tools/tidectl/cmd/cmd.h"
#include "tools/tidectl/cmd/declare/declare_write.h"
#include "tools/tidectl/tool_kind.h"

static const struct tool_kind of_instance = { "topic", META_TABLE_TOPIC, true, NULL, NULL };

/* Only an allow rule restricts a user, so the file cannot carry this state to another instance. */
static void say_if_without_rights(const struct meta_user *user)
{
    struct bytes rest = user->rules;
    bool has_allow_rule = false;

    for (struct access_rule rule; access_rule_next(&rest, &rule);)
        has_allow_rule |= !rule.is_deny;
    if (user->is_restricted && !has_allow_rule)
        tool_say("note: user %.*s is restricted and has no allow rule; applying this file "
                 "elsewhere does not restrict it",
            (int)user->access_key.size_bytes, (const char *)user->access_key.base);
}

static int export_instance(struct tool *tool, UNUSED const struct tool_args *args)
{
    const struct tool_meta *meta = tool->service;
    struct json_value *document = declare_write_json(meta);

    for (const struct meta_row *row = NULL;
        (row = tool_view_next_of(&meta->view, META_TABLE_USER, meta->instance.id, row)) != NULL;)
        say_if_without_rights(&row->user);
    if (tool->output == TOOL_JSON) {
        (void)tool_print_json(tool, document);
    } else {
        declare_write_yaml(document, stdout);
        json_release(document);
    }
    /* With --prune, a file that a full disk has cut off would delete what it lacks. */
    if (fflush(stdout) != 0 || ferror(stdout))
        return tool_fail(
            TOOL_FAILED, "export", NULL, "the output is incomplete: %s", strerror(errno));
    return TOOL_DONE;
}

const struct tool_command tool_cmd_export[] = {
    { "export", "", "", "Print an instance's topics, groups and access rules as a file for apply",
        "tidectl export --instance shop > shop.yaml", tool_kind_flags, 0, 0, &of_instance,
        export_instance },
    { 0 },
};
