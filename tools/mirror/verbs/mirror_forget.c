/* `mirror forget`: removes what an instance's mirrors have stored about their copy. It ends the
 * findings about a mirror that was given up before it had copied any topic. */
#include "tools/mirror/verbs/mirror_verbs_private.h"

static const struct admin_kind kind = { "topic", META_TABLE_TOPIC, true, NULL };
static const struct admin_flag flags[] = {
    ADMIN_FLAG(TEXT, "instance", "NAME", "instance that received the copy (default: default)"),
    { 0 },
};

static int forget(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    struct mirror_problem problem;
    struct mirror_gaps gaps;

    ADMIN_TRY(admin_kind_begin(admin, args, &kind));
    struct admin_meta *meta = admin->service;
    const struct meta_command command = { .type = META_MIRROR_FORGET,
        .row = { .table = META_TABLE_INSTANCE, .instance = { .id = meta->instance.id } } };
    bool is_read = mirror_gaps_init(&gaps, meta, &problem);
    uint32_t count = gaps.states.count;

    mirror_gaps_deinit(&gaps);
    if (!is_read)
        return mirror_problem_fail(admin, &problem, "mirror forget");
    if (count > 0)
        ADMIN_TRY(admin_meta_submit(meta, &command, admin_deadline_ns(admin), "mirror forget"));
    *out = json_make_object();
    json_put_bytes(*out, "instance", meta->instance.name);
    json_put_bool(*out, "dryRun", admin->is_dry_run);
    json_put_u64(*out, "forgotten", count);
    return ADMIN_DONE;
}

const struct admin_command mirror_forget_command = ADMIN_COMMAND("mirror", "forget",
    "[--instance NAME]", "Remove the stored gaps and lag of an instance's mirrors",
    "tidectl mirror forget --instance shop", flags, 0, 0, .run = forget);
