/* What a later `dev up` keeps of an earlier one. The roles' programs are empty files, and
 * there is no supervisor: each start writes cluster.json and fails. */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/env_uv/env_uv.h"
#include "tools/admin/tests/args_fixture.h"
#include "tools/dev/dev_cluster.h"
#include "tools/dev/dev_up.h"

static const struct admin_flag global_flags[] = {
    ADMIN_FLAG(DURATION, "timeout", "", ""),
    { 0 },
};

static struct admin admin = { .host = { .run = env_uv_run, .stop = env_uv_stop } };
static char folder[] = "/tmp/tidectl-up-XXXXXX";
static char dir[64];
static bool is_insecure; /* adds --insecure to a flag */

static void setup(void)
{
    static const char *const programs[] = { "tidemq-meta", "tidemq-storage", "tidemq-compute" };
    const struct env_uv_options options = { .log_level = LOG_ERROR };

    cr_assert_eq(env_uv_create(&options, &admin.env), STATUS_OK);
    admin.mem = admin.env->mem;
    cr_assert_not_null(mkdtemp(folder));
    (void)snprintf(dir, sizeof(dir), "%s/cluster", folder);
    admin.place.dir = dir;
    for (size_t i = 0; i < ARRAY_COUNT(programs); i++) {
        char path[64];

        (void)snprintf(path, sizeof(path), "%s/%s", folder, programs[i]);
        int file = open(path, O_CREAT | O_WRONLY, 0700);
        cr_assert_geq(file, 0);
        cr_assert_eq(close(file), 0);
    }
}

static void teardown(void)
{
    cr_assert_eq(dev_up_wipe(&admin, folder), ADMIN_DONE);
    env_uv_destroy(admin.env); /* asserts that no memory is left */
}

TestSuite(dev_up, .init = setup, .fini = teardown);

/* What cluster.json says after a start with that flag (NULL: without one). */
static const char *advertised_after(const char *flag)
{
    static struct dev_cluster cluster;
    char ports[32], error[DEV_ERROR_BYTES] = "";
    const char *words[] = { "--detach", ports, flag, "--insecure", NULL };
    struct admin_args args;
    struct dev_up_result result;

    (void)snprintf(ports, sizeof(ports), "--port-base=%d", 28000 + (int)getpid() % 400 * 10);
    args_from(&args, dev_up_flags, global_flags, flag == NULL ? 2 : 3 + is_insecure,
        (const char *const *)words);
    cr_assert_neq(dev_up(&admin, &args, folder, &result), ADMIN_DONE);
    cr_assert_eq(dev_cluster_load(&admin, dir, &cluster, error), STATUS_OK, "%s", error);
    return cluster.advertise;
}

Test(dev_up, the_advertised_address_stays)
{
    cr_assert_str_eq(advertised_after("--advertise=mq.example.com:8081"), "mq.example.com:8081");
    cr_assert_str_eq(advertised_after(NULL), "mq.example.com:8081");
    cr_assert_str_eq(advertised_after("--advertise="), "");
    cr_assert_str_eq(advertised_after(NULL), "");
}

Test(dev_up, a_container_needs_consent_and_its_address_does_not_stay)
{
    cr_assert_str_eq(advertised_after(NULL), "");
    cr_assert_str_eq(advertised_after("--container"), "");
    is_insecure = true;
    cr_assert(dev_host_of(advertised_after("--container")).is_v4);
    cr_assert_str_eq(advertised_after(NULL), "");
}
