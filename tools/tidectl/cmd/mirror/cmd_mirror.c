/* tidectl mirror: its verbs. tools/mirror does their work. */
#include "tools/tidectl/cmd/mirror/cmd_mirror.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/env_uv/env_uv_http.h"
#include "tools/tidectl/cmd/cmd.h"

static const struct admin_flag plan_flags[] = { MIRROR_TOPIC_FLAG, MIRROR_FROM_FLAGS, { 0 } };
static const struct admin_flag switch_flags[] = {
    ADMIN_FLAG(BOOL, "all", "", "switch all mirrored topics of the instance"),
    ADMIN_FLAG(BOOL, "source-gone", "",
        "the source is lost: do without it, and report how far each queue was copied"),
    ADMIN_FLAG(BOOL, "force", "", "switch even if it is not safe; asks for confirmation"),
    MIRROR_FROM_FLAGS,
    { 0 },
};

/* Returns the file with the system's authorities, or NULL. */
static const char *system_ca_path(void)
{
    const char *chosen = getenv("SSL_CERT_FILE");

    return chosen != NULL && chosen[0] != '\0' ? chosen : env_uv_http_system_ca();
}

struct mirror_from cmd_mirror_from(void)
{
    return (struct mirror_from){ .secret_key = getenv(MIRROR_FROM_SECRET_VARIABLE),
        .system_ca = system_ca_path() };
}

/* Opens the source, runs one of the verbs, and prints its result. */
static int verb_run(struct admin *admin, const struct admin_args *args, bool needs_source,
    int (*verb)(struct admin *admin, const struct admin_args *args, struct mirror_source *source,
        struct json_value **out),
    tool_printer print)
{
    struct mirror_from from = cmd_mirror_from();
    struct json_value *result = NULL;
    int code = mirror_from_open(admin, args, needs_source, &from);

    if (code == ADMIN_DONE)
        code = verb(admin, args, from.source, &result);
    code = tool_print_result(admin, args, code, result, print);
    mirror_from_close(&from);
    return code;
}

static int plan(struct admin *admin, const struct admin_args *args)
{
    return verb_run(admin, args, true, mirror_plan, mirror_print_plan);
}

static int status(struct admin *admin, const struct admin_args *args)
{
    if (admin_args_has(args, "ignore") && !admin_args_has(args, "drained"))
        return tool_fail(ADMIN_USAGE, "--ignore", NULL, "it is valid only together with --drained");
    if (admin_args_has(args, "drained") && !admin_args_has(args, "from"))
        return tool_fail(ADMIN_USAGE, "--drained", "name the source with --from",
            "it checks only a source that is Apache RocketMQ");
    if (admin_args_has(args, "drained") &&
        (admin_args_has(args, "topic") || admin_args_has(args, "verify")))
        return tool_fail(ADMIN_USAGE, "--drained", "leave topics out with --ignore",
            "it checks the whole source, and cannot be combined with --topic or --verify");
    return verb_run(
        admin, args, admin_args_has(args, "verify"), mirror_status, mirror_print_status);
}

static int confirm(const struct admin_args *args)
{
    return tool_confirm(args, "mirror switch",
        "without --force, it says how to make the switch safe",
        "consumers may miss messages, or get them twice or out of order",
        "Consumers may miss messages, or get them twice or out of order. Switch anyway");
}

static int switch_verb(struct admin *admin, const struct admin_args *args,
    struct mirror_source *source, struct json_value **out)
{
    return mirror_switch(admin, args, source, confirm, out);
}

static int switch_topics(struct admin *admin, const struct admin_args *args)
{
    if (admin_args_has(args, "all") == (args->word_count > 0))
        return tool_fail(
            ADMIN_USAGE, "mirror switch", admin->command->example, "give either topics or --all");
    return verb_run(admin, args, false, switch_verb, mirror_print_switch);
}

static void forget_print(UNUSED struct admin *admin, UNUSED const struct admin_args *args,
    const struct json_value *result)
{
    printf("instance %s: %s\n", json_get_text(result, "instance", ""),
        json_get_u64(result, "forgotten", 0) == 0 ? "no mirror has stored its state"
        : json_get_bool(result, "dryRun", false)
            ? "the stored state of its mirrors would be removed"
            : "the stored state of its mirrors is removed");
}

const struct tool_command tool_cmd_mirror[] = {
    TOOL_COMMAND(plan, "mirror", "plan", "--from NAMESRV [--topic PATTERN]",
        "Show what a mirror would copy from another cluster, and what it cannot",
        "tidectl mirror plan --from namesrv-1:9876 --topic 'orders*'", plan_flags, 0, 0),
    TOOL_COMMAND(cmd_mirror_run, "mirror", "run",
        "--from NAMESRV [--topic PATTERN] [--until-caught-up]",
        "Copy topics, groups, messages and positions from another cluster, and follow it",
        "tidectl mirror run --from namesrv-1:9876 --rate 50MiB", cmd_mirror_run_flags, 0, 0,
        .is_unlimited = true,
        .no_dry_run = "`tidectl mirror plan` shows what would be copied and changes nothing"),
    { &mirror_status_command, .run = status },
    TOOL_COMMAND(switch_topics, "mirror", "switch",
        "TOPIC... | --all [--from NAMESRV] [--source-gone]",
        "Open mirrored topics to producers, if that is safe",
        "tidectl mirror switch orders --from namesrv-1:9876", switch_flags, 0, ADMIN_WORDS_MAX),
    { &mirror_forget_command, .print = forget_print },
    { 0 },
};
