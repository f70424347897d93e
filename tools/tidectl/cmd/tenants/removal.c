/* See removal.h. */
#include "tools/tidectl/cmd/tenants/removal.h"

#include <stdio.h>
#include <unistd.h>

#include "base/text.h"
#include "tools/tidectl/tool_print.h"

bool removal_can_ask(const struct admin *admin, const struct admin_args *args)
{
    return !admin->is_dry_run && !admin_args_has(args, "yes") && isatty(STDIN_FILENO) &&
           isatty(STDERR_FILENO);
}

int removal_plan(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    const struct admin_host host = admin->host;
    bool is_dry_run = admin->is_dry_run;

    admin->is_dry_run = true;
    admin->host.on_note = NULL;
    int code = admin_command_run(admin, admin->command, args, out);
    admin->is_dry_run = is_dry_run;
    admin->host = host;
    admin->advice[0] = 0;
    return code;
}

/* *is_told: the person needs no warning afterwards. */
static int ask(struct admin *admin, const struct admin_args *args, bool *is_told)
{
    char question[ADMIN_HINT_BYTES], name[ADMIN_COMMAND_NAME_BYTES];
    struct json_value *plan;

    ADMIN_TRY(removal_plan(admin, args, &plan));
    bool removes =
        json_get_u64(plan, "removes", 0) > 0 || !json_get_bool(plan, "removesComplete", true);
    (void)text_format(
        question, sizeof(question), "Warning: %s. Continue", json_get_text(plan, "warning", ""));
    json_release(plan);
    *is_told = removes || strcmp(admin->command->verb, "delete") == 0;
    admin_command_name(admin->command, name);
    return removes ? tool_confirm(args, name, NULL, "", question) : ADMIN_DONE;
}

int removal_run(struct admin *admin, const struct admin_args *args, tool_printer print)
{
    bool is_told = !admin->is_dry_run && admin_args_has(args, "yes");
    char warning[ADMIN_HINT_BYTES];
    struct json_value *result;

    if (removal_can_ask(admin, args))
        ADMIN_TRY(ask(admin, args, &is_told));
    int code = admin_command_run(admin, admin->command, args, &result);
    (void)text_format(warning, sizeof(warning), "%s", json_get_text(result, "warning", ""));
    ADMIN_TRY(tool_print_result(admin, args, code, result, print));
    (void)fflush(stdout);
    if (warning[0] != 0 && !is_told)
        tool_say("warning: %s", warning);
    return ADMIN_DONE;
}
