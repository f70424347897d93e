/* Goal: under an explicit --timeout no wait goes beyond the command's limit. Method: limits far
 * shorter than the waits, and deadlines compared as numbers. */
#include <criterion/criterion.h>

#include "base/env_uv/env_uv.h"
#include "tools/admin/admin_limit.h"

#define HOUR_MS   UINT64_C(3600000)
#define NS_PER_MS UINT64_C(1000000)

static struct admin admin = { .host = { .run = env_uv_run, .stop = env_uv_stop } };

static void setup(void)
{
    const struct env_uv_options options = { .log_level = LOG_ERROR };

    cr_assert_eq(env_uv_create(&options, &admin.env), STATUS_OK);
    admin.mem = admin.env->mem;
}

static void teardown(void)
{
    env_uv_destroy(admin.env);
}

TestSuite(admin_limit, .init = setup, .fini = teardown);

Test(admin_limit, without_one_each_wait_has_its_own_time)
{
    admin_limit_extend(&admin, 1);
    cr_expect_not(admin_limit_is_over(&admin));
    cr_expect_eq(admin_limit_call_ns(&admin, UINT64_MAX), UINT64_MAX);
    cr_expect_eq(admin_limit_call_ms(&admin, HOUR_MS), HOUR_MS);
}

Test(admin_limit, later_waits_get_only_what_is_left)
{
    admin.timeout_ms = HOUR_MS;
    admin_limit_start(&admin);
    uint64_t last_ns = admin_limit_end_ns(&admin) + ADMIN_LIMIT_GRACE_MS * NS_PER_MS;
    admin.timeout_ms = 2 * HOUR_MS;
    cr_expect_eq(admin_deadline_ns(&admin), last_ns);
    cr_expect_leq(admin_limit_call_ms(&admin, 2 * HOUR_MS), HOUR_MS + ADMIN_LIMIT_GRACE_MS);
    cr_expect_eq(admin_limit_call_ms(&admin, 250), 250);
    cr_expect(admin_pause(&admin, 1, UINT64_MAX));
    cr_expect_not(admin_pause(&admin, HOUR_MS, UINT64_MAX));

    admin.end_ns = 1;
    cr_expect(admin_limit_is_over(&admin));
    cr_expect_eq(admin_limit_call_ms(&admin, HOUR_MS), 1, "0 would be no timeout at all");
}
