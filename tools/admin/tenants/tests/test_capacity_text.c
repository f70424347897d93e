/* A specification arrives as it was typed, or is refused: none turns into 0, which the service
 * reads as "as it is". Method: command lines through the real parser. */
#include <criterion/criterion.h>
#include <criterion/redirect.h>

#include "base/env_uv/env_uv.h"
#include "tools/admin/tenants/capacity_text.h"
#include "tools/admin/tests/args_fixture.h"

static const struct admin_flag flags[] = {
    CAPACITY_TEXT_FLAGS,
    { 0 },
};

/* `flag`: "--mode=reserved", or NULL. */
static int wanted(const char *flag, struct capacity *out)
{
    static struct admin admin;
    static struct admin_args args;
    char *words[] = { (char *)(uintptr_t)flag };

    args_from(&args, flags, NULL, flag != NULL, (const char *const *)words);
    return capacity_text_wanted(&admin, &args, CAPACITY_TPS_NONE, out);
}

Test(capacity_text, flags_arrive)
{
    static const struct {
        const char *flag;
        struct capacity is;
    } cases[] = {
        { NULL, { 0 } },
        { "--mode=unlimited", { .mode = CAPACITY_UNLIMITED } },
        { "--mode=dedicated", { .mode = CAPACITY_DEDICATED } },
        { "--policy=instant", { .policy = CAPACITY_INSTANT } },
        { "--policy=standard", { .policy = CAPACITY_STANDARD } },
        { "--reserved=1", { .reserved = 1 } },
        { "--ratio=0.05", { .ratio = 50 } },
        { "--ratio=0,8", { .ratio = 800 } },
        { "--ratio=.333", { .ratio = 333 } },
        { "--ratio=0.95000", { .ratio = 950 } },
        { "--max-tps=100000000", { .max_tps = CAPACITY_TPS_MAX } },
        { "--max-tps=0", { .max_tps = CAPACITY_TPS_NONE } },
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct capacity got;

        cr_assert_eq(wanted(cases[i].flag, &got), ADMIN_DONE, "case %zu", i);
        cr_expect_eq(got.mode, cases[i].is.mode, "case %zu", i);
        cr_expect_eq(got.policy, cases[i].is.policy, "case %zu", i);
        cr_expect_eq(got.reserved, cases[i].is.reserved, "case %zu", i);
        cr_expect_eq(got.ratio, cases[i].is.ratio, "case %zu", i);
        cr_expect_eq(got.max_tps, cases[i].is.max_tps, "case %zu", i);
    }
}

Test(capacity_text, flags_are_refused, .init = cr_redirect_stderr)
{
    static const char *const cases[] = { "--mode=", "--mode=shared", "--mode=unknown",
        "--policy=", "--policy=fast", "--reserved=0", "--reserved=4294967296",
        "--reserved=4294967297", "--max-tps=4294967295", "--max-tps=100000001",
        "--ratio=", "--ratio=0", "--ratio=0.", "--ratio=1", "--ratio=1.5", "--ratio=0.049",
        "--ratio=0.951", "--ratio=0.5001", "--ratio=-0.5", "--ratio=50%", "--ratio=1:1",
        "--ratio=0.5x", "--ratio=nan" };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct capacity got = { .reserved = 7 };

        cr_expect_eq(wanted(cases[i], &got), ADMIN_USAGE, "%s", cases[i]);
        cr_expect_eq(got.reserved, 7);
    }
}

Test(capacity_text, each_ratio_is_read_as_it_is_shown)
{
    const struct env_uv_options options = { .log_level = LOG_ERROR };
    struct env *env;

    cr_assert_eq(env_uv_create(&options, &env), STATUS_OK);
    for (uint32_t ratio = CAPACITY_RATIO_MIN; ratio <= CAPACITY_RATIO_MAX; ratio++) {
        struct json_value *object = json_make_object();
        uint32_t again = 0;

        api_json_put_wanted(object, &(struct capacity){ .ratio = ratio });
        char *text = json_print(env->mem, json_get(object, "ratio"), JSON_STYLE_WIRE);
        cr_assert_eq(capacity_text_parse_ratio(text, &again), STATUS_OK, "%s", text);
        cr_assert_eq(again, ratio);
        mem_free(env->mem, text);
        json_release(object);
    }
    env_uv_destroy(env);
}
