/* tidectl export: prints the file that `tidectl apply` reads. */
#include <errno.h>

#include "net/proto/access_rule.h"
#include "tools/admin/admin_kind.h"
#include "tools/tidectl/cmd/cmd.h"
#include "tools/tidectl/cmd/declare/declare_write.h"
#include "tools/tidectl/tool_print.h"

static const struct admin_kind of_instance = { "topic", META_TABLE_TOPIC, true, NULL };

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

static int export_instance(struct admin *admin, UNUSED const struct admin_args *args)
{
    const struct admin_meta *meta = admin->service;
    struct json_value *document = declare_write_json(meta);

    for (const struct meta_row *row = NULL;
        (row = admin_view_next_of(&meta->view, META_TABLE_USER, meta->instance.id, row)) != NULL;)
        say_if_without_rights(&row->user);
    if (tool_is_json()) {
        (void)tool_print_json(admin, document);
    } else {
        declare_write_yaml(document, stdout);
        json_release(document);
    }
    /* With --prune, a file that a full disk has cut off would delete what it lacks. */
    if (fflush(stdout) != 0 || ferror(stdout))
        return tool_fail(
            ADMIN_FAILED, "export", NULL, "the output is incomplete: %s", strerror(errno));
    return ADMIN_DONE;
}

const struct tool_command tool_cmd_export[] = {
    TOOL_COMMAND(export_instance, "export", "", "",
        "Print an instance's topics, groups and access rules as a file for apply",
        "tidectl export --instance shop > shop.yaml", admin_kind_flags, 0, 0, .kind = &of_instance),
    { 0 },
};
