/* See cmd_purge.h. */
#include "tools/tidectl/cmd/tenants/cmd_purge.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/text.h"
#include "tools/tidectl/tool_print.h"

static void print_purge(UNUSED struct admin *admin, UNUSED const struct admin_args *args,
    const struct json_value *result)
{
    const char *before = json_get_text(result, "before", "");

    printf("topic %s: %" PRIu64 " messages stored before %s %s removed, %" PRIu64
           " newer ones stay\n",
        json_get_text(result, "topic", ""), json_get_u64(result, "removed", 0), before,
        json_get_bool(result, "dryRun", false) ? "would be" : "were",
        json_get_u64(result, "newer", 0));
    if (!json_get_bool(result, "complete", false)) {
        printf("Not every shard has confirmed the purge. To finish it, repeat the command with "
               "--before %s\n",
            before);
        return;
    }
    printf("spared: %" PRIu64 " unacknowledged deliveries, %" PRIu64 " waiting delayed messages, "
           "%" PRIu64 " open transactions, and all retries and dead letters\n",
        json_get_u64(result, "sparedDeliveries", 0), json_get_u64(result, "sparedDelayed", 0),
        json_get_u64(result, "sparedTransactions", 0));
    printf(
        "Removed messages leave the storage limit and the bill after about ten seconds.\n"
        "Their disk space returns once no older message shares their log, and otherwise with the "
        "instance's retention of %g h.\n",
        (double)json_get_u64(result, "instanceRetentionMs", 0) / 3600000.0);
}

/* Fixes the time in `args` to that of the plan, so that no more is removed than was confirmed.
 * `args` borrows `before` (TEXT_TIME_BYTES). */
static int confirm(struct admin *admin, struct admin_args *args, char *before)
{
    char what[NAME_BYTES_MAX + 64], loss[sizeof(what) + 16], question[sizeof(loss)];
    struct json_value *plan;

    admin->is_dry_run = true;
    int code = admin_command_run(admin, admin->command, args, &plan);
    admin->is_dry_run = false;
    ADMIN_TRY(code);
    (void)text_format(what, sizeof(what), "%" PRIu64 " messages of topic %s",
        json_get_u64(plan, "removed", 0), args->words[0]);
    (void)text_format(before, TEXT_TIME_BYTES, "%s", json_get_text(plan, "before", ""));
    json_release(plan);
    (void)text_format(loss, sizeof(loss), "this removes %s", what);
    (void)text_format(question, sizeof(question), "Remove %s", what);
    args->values[admin_args_index(args, "before")] =
        (struct admin_flag_value){ .is_set = true, .text = before };
    return tool_confirm(
        args, "topic purge", "--dry-run shows what would be removed and spared", loss, question);
}

int cmd_purge_run(struct admin *admin, const struct admin_args *args)
{
    struct admin_args confirmed = *args;
    char before[TEXT_TIME_BYTES];
    struct json_value *result;

    if (!admin->is_dry_run && !admin_args_has(args, "yes"))
        ADMIN_TRY(confirm(admin, &confirmed, before));
    int code = admin_command_run(admin, admin->command, &confirmed, &result);
    return tool_print_result(admin, args, code, result, print_purge);
}
