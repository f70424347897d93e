/* Goal: the supervisor does what it was told to do with a node, also with one that takes its time.
 * Method: a supervisor in a process of its own; its node is a shell that leaves slowly. */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/env_uv/env_uv.h"
#include "net/json.h"
#include "tools/admin/admin_file.h"
#include "tools/dev/dev_certificate.h"
#include "tools/dev/dev_supervisor.h"
#include "tools/dev/dev_up.h"

#define ORDER_MS 5000 /* less than the supervisor waits for who does not leave */

static const char PROGRAM[] = "#!/bin/sh\n"
                              "trap 'sleep 0.5; exit 0' TERM\n"
                              "echo ready >\"${0%/*}/ready\"\n"
                              "while :; do sleep 0.02; done\n";

static struct admin admin = { .host = { .run = env_uv_run, .stop = env_uv_stop } };
static char folder[] = "/tmp/tidectl-keep-XXXXXX";
static pid_t keeper;

static void program_write(void)
{
    char path[64];

    (void)snprintf(path, sizeof(path), "%s/tidemq-storage", folder);
    int file = open(path, O_CREAT | O_WRONLY | O_CLOEXEC, 0700);
    cr_assert_eq(write(file, PROGRAM, sizeof(PROGRAM) - 1), (ssize_t)sizeof(PROGRAM) - 1);
    cr_assert_eq(close(file), 0);
}

static void wait_for_node(void)
{
    char path[64];

    (void)snprintf(path, sizeof(path), "%s/ready", folder);
    for (unsigned i = 0; i < 1000 && access(path, F_OK) != 0; i++)
        (void)usleep(10000);
    cr_assert_eq(unlink(path), 0, "the node did not start");
}

static void setup(void)
{
    const struct env_uv_options options = { .log_level = LOG_ERROR };
    static struct dev_cluster cluster;
    int lock, pid;

    cr_assert_not_null(mkdtemp(folder));
    program_write();
    cr_assert_eq(env_uv_create(&options, &admin.env), STATUS_OK);
    admin.mem = admin.env->mem;
    (void)snprintf(cluster.dir, sizeof(cluster.dir), "%s", folder);
    (void)dev_node_add(&admin, &cluster, META_ROLE_STORAGE);
    dev_cluster_place(&cluster);
    cr_assert_eq(dev_certificate_make(&admin, &cluster, true), ADMIN_DONE);
    cr_assert_eq(dev_cluster_save(&admin, &cluster), STATUS_OK);
    cr_assert(dev_supervisor_lock(folder, &lock, &pid));
    keeper = fork();
    if (keeper == 0)
        _exit(dev_supervisor_run(&admin, folder, folder, lock, true));
    cr_assert_eq(close(lock), 0);
    wait_for_node();
}

static void teardown(void)
{
    cr_assert_eq(kill(keeper, SIGTERM), 0);
    cr_assert_eq(waitpid(keeper, NULL, 0), keeper);
    cr_assert_eq(dev_up_wipe(&admin, folder), ADMIN_DONE);
    env_uv_destroy(admin.env);
}

TestSuite(dev_supervisor, .init = setup, .fini = teardown, .timeout = 60);

static void expect(const char *order, const char *wanted)
{
    char answer[DEV_CONTROL_BYTES];

    cr_assert_eq(dev_supervisor_ask(folder, order, ORDER_MS, answer), STATUS_OK, "%s", order);
    cr_assert_str_eq(answer, wanted, "%s: %s", order, answer);
}

Test(dev_supervisor, a_stopped_node_is_ended)
{
    expect("kill storage-1 STOP", "{\"ok\":true}");
    expect("kill storage-1 TERM", "{\"ok\":true}");
}

Test(dev_supervisor, a_node_is_started_while_it_leaves)
{
    char answer[DEV_CONTROL_BYTES];

    cr_assert_eq(
        dev_supervisor_ask(folder, "kill storage-1 TERM", 100, answer), STATUS_TIMEOUT, "it left");
    expect("start storage-1", "{\"ok\":true}");
    wait_for_node();
    expect("start storage-1", "{\"ok\":true,\"unchanged\":true}");
}

Test(dev_supervisor, signals)
{
    cr_assert_eq(dev_control_signal("KILL"), 9);
    cr_assert_eq(dev_control_signal("SIGTERM"), 15);
    cr_assert_neq(dev_control_signal("STOP"), 0);
    cr_assert_eq(dev_control_signal("kill"), 0);
    cr_assert_eq(dev_control_signal("HUP"), 0);
    cr_assert_eq(dev_control_signal(NULL), 0);
}

/* Goal: no file of ours is emptied or written through a link that lies where a lock or a new file
 * is expected. */
Test(dev_supervisor, links_are_not_followed)
{
    char dir[] = "/tmp/tidectl-XXXXXX", mine[64], trap[64], text[16] = "";
    int lock, pid;

    cr_assert_not_null(mkdtemp(dir));
    (void)snprintf(mine, sizeof(mine), "%s/mine", dir);
    cr_assert_eq(admin_file_replace(mine, BYTES_LITERAL("mine"), 0600), STATUS_OK);
    (void)snprintf(trap, sizeof(trap), "%s/tidemq.lock", dir);
    cr_assert_eq(symlink(mine, trap), 0);
    cr_expect_not(dev_supervisor_lock(dir, &lock, &pid));
    (void)snprintf(trap, sizeof(trap), "%s/other.%d.new", dir, (int)getpid());
    cr_assert_eq(symlink(mine, trap), 0);
    (void)snprintf(trap, sizeof(trap), "%s/other", dir);
    cr_expect_eq(admin_file_replace(trap, BYTES_LITERAL("other"), 0600), STATUS_OK);
    FILE *file = fopen(mine, "r");
    cr_assert_eq(fread(text, 1, sizeof(text) - 1, file), 4);
    (void)fclose(file);
    cr_expect_str_eq(text, "mine");
    (void)snprintf(trap, sizeof(trap), "rm -r %s", dir);
    cr_assert_eq(system(trap), 0);
}
