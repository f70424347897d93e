/* Goal: a program learns its memory limit from either version of control groups, and only defaults
 * follow it; a service manager hears READY=1 once, and only after the start. Method: trees of files
 * like those of /proc and /sys, and a datagram socket of our own. */
#include <criterion/criterion.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/env_uv/env_uv_host.h"
#include "base/text.h"
#include "net/program/program.h"

static void put(const char *root, const char *name, const char *text)
{
    char path[256];

    (void)text_format(path, sizeof(path), "%s/%s", root, name);
    for (char *at = strchr(path + 1, '/'); at != NULL; at = strchr(at + 1, '/')) {
        *at = 0;
        (void)mkdir(path, 0700);
        *at = '/';
    }
    FILE *file = fopen(path, "we");
    cr_assert_not_null(file);
    cr_assert_geq(fputs(text, file), 0);
    cr_assert_eq(fclose(file), 0);
}

static int remove_one(const char *path, const struct stat *info, int kind, struct FTW *where)
{
    (void)info, (void)kind, (void)where;
    return remove(path);
}

Test(program_host, the_lowest_limit_on_the_way_up_counts)
{
    char root[] = "/tmp/tidemq-host-XXXXXX";

    cr_assert_not_null(mkdtemp(root));
    cr_expect_eq(env_uv_host_memory_limit(root), 0);
    put(root, "proc/self/cgroup", "0::/slice/unit\n");
    put(root, "sys/fs/cgroup/slice/unit/memory.max", "max\n");
    cr_expect_eq(env_uv_host_memory_limit(root), 0);
    put(root, "sys/fs/cgroup/slice/memory.max", "3000\n");
    cr_expect_eq(env_uv_host_memory_limit(root), 3000);
    put(root, "sys/fs/cgroup/slice/unit/memory.max", "2000\n");
    cr_expect_eq(env_uv_host_memory_limit(root), 2000);
    put(root, "sys/fs/cgroup/slice/unit/memory.max", "-5 bytes");
    cr_expect_eq(env_uv_host_memory_limit(root), 3000);

    uint64_t core_count = env_uv_host_core_count(root);
    put(root, "sys/fs/cgroup/slice/unit/cpu.max", "max 100000\n");
    cr_expect_eq(env_uv_host_core_count(root), core_count);
    put(root, "sys/fs/cgroup/slice/cpu.max", "150000 100000\n");
    cr_expect_eq(env_uv_host_core_count(root), u64_min(core_count, 2));
    put(root, "sys/fs/cgroup/slice/cpu.max", "50000 100000\n");
    cr_expect_eq(env_uv_host_core_count(root), 1);

    /* Version 1 in a container: /proc has the host's name of the group, the mount begins at it. */
    put(root, "proc/self/cgroup", "no colon\n5:cpu,cpuacct:/slice\n4:memory:/pod/1\n");
    put(root, "sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n");
    cr_expect_eq(env_uv_host_memory_limit(root), 0);
    put(root, "sys/fs/cgroup/memory/memory.limit_in_bytes", "4000\n");
    cr_expect_eq(env_uv_host_memory_limit(root), 4000);
    cr_expect_eq(nftw(root, remove_one, 8, FTW_DEPTH | FTW_PHYS), 0);
}

Test(program_host, a_limit_lowers_defaults_within_their_ranges)
{
    static const struct config_entry entries[] = {
        { "node-cache-bytes", CONFIG_TYPE_U64, 0, MIB(1024), MIB(16), MIB(4096), NULL, "" },
        { "connection-limit", CONFIG_TYPE_U64, 8, 10000, 1, 99999, NULL, "" },
        { "segment-bytes", CONFIG_TYPE_U64, 16, MIB(256), 1, MIB(4096), NULL, "" },
    };
    static const struct config_table table = { entries, ARRAY_COUNT(entries) };
    static const uint64_t rows[][3] = { { 0, MIB(1024), 10000 }, { MIB(64000), MIB(1024), 10000 },
        { MIB(1000), MIB(200), 1600 }, { MIB(50), MIB(16), 80 }, { 1, MIB(16), 1 } };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        uint64_t values[3];

        config_defaults(&table, values);
        program_memory_fit(&table, values, rows[i][0]);
        cr_expect_eq(values[0], rows[i][1], "row %zu", i);
        cr_expect_eq(values[1], rows[i][2], "row %zu", i);
        cr_expect_eq(values[2], MIB(256), "row %zu", i);
    }
}

static const char *waits_three_times(struct program *program)
{
    if (++program->exit_code <= 3)
        return "waiting";
    env_uv_stop(program->env);
    return NULL;
}

Test(program_host, each_state_is_told_once)
{
    static const char *const wanted[] = { "STATUS=waiting", "READY=1\nSTATUS=started",
        "STOPPING=1\nSTATUS=stopping" };
    struct program program = { .waits_for = waits_three_times };
    struct sockaddr_un address = { .sun_family = AF_UNIX };
    char name[64], got[64];
    int manager = socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK, 0);

    (void)text_format(name, sizeof(name), "@tidemq-notify-%d", (int)getpid());
    memcpy(address.sun_path + 1, name + 1, strlen(name) - 1);
    cr_assert_eq(bind(manager, (struct sockaddr *)&address,
                     (socklen_t)(offsetof(struct sockaddr_un, sun_path) + strlen(name))),
        0);
    cr_assert_eq(setenv("NOTIFY_SOCKET", name, 1), 0);
    cr_assert_eq(env_uv_create(&(struct env_uv_options){ LOG_ERROR }, &program.env), STATUS_OK);
    program_notify_start(&program);
    env_uv_run(program.env);
    program_notify_stop(&program);
    program_notify_stop(&program);
    env_uv_destroy(program.env);
    for (size_t i = 0; i < ARRAY_COUNT(wanted); i++) {
        memset(got, 0, sizeof(got));
        cr_assert_gt(recv(manager, got, sizeof(got) - 1, 0), 0);
        cr_expect_str_eq(got, wanted[i]);
    }
    cr_expect_eq(recv(manager, got, sizeof(got), 0), -1);
    close(manager);
}
