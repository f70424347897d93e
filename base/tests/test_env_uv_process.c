/* Goal: what a node writes is its owner's alone, and what others could read it closes, or says that
 * it cannot. Method: a folder with rights for everybody. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/env_uv/env_uv.h"

#define NOBODY 65534

static struct env *env;
static char folder[] = "/tmp/tidemq-process-XXXXXX";

static void setup(void)
{
    const struct env_uv_options options = { .log_level = LOG_WARN };

    cr_assert_eq(env_uv_create(&options, &env), STATUS_OK);
    cr_assert_not_null(mkdtemp(folder));
}

static void teardown(void)
{
    char command[64];

    (void)snprintf(command, sizeof(command), "rm -rf %s", folder);
    cr_assert_eq(system(command), 0);
    env_uv_destroy(env);
}

TestSuite(env_uv_process, .init = setup, .fini = teardown);

static const char *path_of(const char *name)
{
    static char path[128];

    (void)snprintf(path, sizeof(path), "%s/%s", folder, name);
    return path;
}

static void make(const char *name, mode_t mode)
{
    FILE *file = fopen(path_of(name), "w");

    cr_assert_not_null(file);
    cr_assert_eq(fclose(file), 0);
    cr_assert_eq(chmod(path_of(name), mode), 0);
}

static mode_t mode_of(const char *path)
{
    struct stat found;

    cr_assert_eq(stat(path, &found), 0);
    return found.st_mode & 07777;
}

Test(env_uv_process, takes_the_rights_of_others)
{
    char elsewhere[] = "/tmp/tidemq-process-elsewhere-XXXXXX";
    int shared = mkstemp(elsewhere);

    cr_assert_geq(shared, 0);
    cr_assert_eq(fchmod(shared, 0644), 0);
    make("state.db", 0644);
    make("node.key", 0440);
    make("program", 0755);
    cr_assert_eq(symlink(elsewhere, path_of("link")), 0);
    cr_assert_eq(chmod(folder, 0777), 0);
    env_uv_process_own(env, folder);
    cr_assert_eq(mode_of(folder), 0700);
    cr_assert_eq(mode_of(path_of("state.db")), 0600);
    cr_assert_eq(mode_of(path_of("node.key")), 0400);
    cr_assert_eq(mode_of(path_of("program")), 0700);
    cr_assert_eq(mode_of(elsewhere), 0644, "a link was followed");
    env_uv_process_own(env, path_of("not there"));
    cr_assert_eq(log_count(env->log, LOG_WARN), 0);
    cr_assert_eq(close(shared), 0);
    cr_assert_eq(unlink(elsewhere), 0);
}

/* Somebody else's folder: it starts, and says it. */
Test(env_uv_process, says_what_it_cannot_close)
{
    if (geteuid() != 0)
        cr_skip_test("only root can give files to somebody else");
    make("node.key", 0644);
    cr_assert_eq(chmod(folder, 0755), 0);
    cr_assert_eq(seteuid(NOBODY), 0);
    env_uv_process_own(env, path_of("node.key"));
    cr_assert_eq(log_count(env->log, LOG_WARN), 1);
    env_uv_process_own(env, folder);
    cr_assert_eq(log_count(env->log, LOG_WARN), 2);
    cr_assert_eq(seteuid(0), 0);
    cr_assert_eq(mode_of(path_of("node.key")), 0644);
}

Test(env_uv_process, what_is_made_is_ours)
{
    struct rlimit limit;

    env_uv_process_begin();
    FILE *file = fopen(path_of("new"), "w");
    cr_assert_not_null(file);
    cr_assert_eq(fclose(file), 0);
    cr_assert_eq(mode_of(path_of("new")), 0600);
    cr_assert_eq(raise(SIGHUP), 0); /* nobody listens yet, and nothing ends */
    cr_assert_eq(prctl(PR_GET_DUMPABLE), 1);
    env_uv_process_seal();
    cr_assert_eq(prctl(PR_GET_DUMPABLE), 0);
    cr_assert_eq(getrlimit(RLIMIT_CORE, &limit), 0);
    cr_assert_eq(limit.rlim_cur, 0);
}
