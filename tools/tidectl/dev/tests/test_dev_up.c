/* What a later `dev up` keeps of an earlier one. The roles' programs are empty files, and
 * there is no supervisor: each start writes cluster.json and fails. */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "tools/tidectl/cmd/cmd.h"
#include "tools/tidectl/dev/dev_cluster.h"
#include "tools/tidectl/dev/dev_up.h"

static const struct tool_flag global_flags[] = {
    { "timeout", 0, TOOL_FLAG_DURATION, "", "" },
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};

static struct tool tool;
static char folder[] = "/tmp/tidectl-up-XXXXXX";
static char dir[64];

static void setup(void)
{
    static const char *const programs[] = { "tidemq-meta", "tidemq-storage", "tidemq-compute" };
    const struct env_uv_options options = { .log_level = LOG_ERROR };

    cr_assert_eq(env_uv_create(&options, &tool.env), STATUS_OK);
    tool.mem = tool.env->mem;
    cr_assert_not_null(mkdtemp(folder));
    (void)snprintf(tool.program_dir, sizeof(tool.program_dir), "%s", folder);
    (void)snprintf(dir, sizeof(dir), "%s/cluster", folder);
    tool.dir = dir;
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
    cr_assert_eq(dev_up_wipe(folder), TOOL_DONE);
    env_uv_destroy(tool.env); /* asserts that no memory is left */
}

TestSuite(dev_up, .init = setup, .fini = teardown);

static const struct tool_flag *flags_of_up(void)
{
    const struct tool_command *command = tool_cmd_dev;

    while (strcmp(command->verb, "up") != 0)
        command++;
    return command->flags;
}

/* What cluster.json says after a start with that flag (NULL: without one). */
static const char *advertised_after(const char *flag)
{
    static struct dev_cluster cluster;
    char ports[32], error[TOOL_ERROR_BYTES] = "";
    const char *words[] = { "--detach", ports, flag, NULL };
    struct tool_args args;

    (void)snprintf(ports, sizeof(ports), "--port-base=%d", 28000 + (int)getpid() % 400 * 10);
    cr_assert_eq(tool_args_parse(&args, flags_of_up(), global_flags, flag == NULL ? 2 : 3,
                     (char **)(uintptr_t)words, error),
        STATUS_OK, "%s", error);
    cr_assert_neq(dev_up(&tool, &args), TOOL_DONE);
    cr_assert_eq(dev_cluster_load(&tool, dir, &cluster, error), STATUS_OK, "%s", error);
    return cluster.advertise;
}

Test(dev_up, the_advertised_address_stays)
{
    cr_assert_str_eq(advertised_after("--advertise=mq.example.com:8081"), "mq.example.com:8081");
    cr_assert_str_eq(advertised_after(NULL), "mq.example.com:8081");
    cr_assert_str_eq(advertised_after("--advertise="), "");
    cr_assert_str_eq(advertised_after(NULL), "");
}
