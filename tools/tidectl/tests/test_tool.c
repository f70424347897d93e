/* Exit codes, files that are replaced, names of signals. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tools/tidectl/dev/dev_supervisor.h"
#include "tools/tidectl/tool.h"

/* Goal: every status has an exit code that scripts can tell apart, and only OK is 0. */
Test(tool, exits)
{
    for (int i = 0; i < STATUS_COUNT; i++) {
        enum tool_exit code = tool_exit_of((enum status)i);

        cr_expect_eq(code == TOOL_DONE, i == STATUS_OK, "%s", status_name((enum status)i));
        if (status_class((enum status)i) == STATUS_CLASS_UNCERTAIN)
            cr_expect_eq(code, TOOL_UNCERTAIN);
    }
    cr_assert_eq(tool_exit_of(STATUS_NOT_FOUND), TOOL_NOT_FOUND);
    cr_assert_eq(tool_exit_of(STATUS_EXISTS), TOOL_CONFLICT);
    cr_assert_eq(tool_exit_of(STATUS_DENIED), TOOL_DENIED);
    cr_assert_eq(tool_exit_of(STATUS_UNAVAILABLE), TOOL_UNREACHABLE);
    cr_assert_eq(tool_exit_of(STATUS_THROTTLED), TOOL_REFUSED);
}

/* Goal: a replaced file has the new text and mode; where it cannot be written, the old one stays
 * and nothing lies beside it. */
Test(tool, file_replace)
{
    char dir[] = "/tmp/tidectl-XXXXXX", path[64], missing[64], text[16] = "";
    struct stat found;

    cr_assert_not_null(mkdtemp(dir));
    (void)snprintf(path, sizeof(path), "%s/file", dir);
    (void)snprintf(missing, sizeof(missing), "%s/none/file", dir);
    cr_assert_eq(tool_file_replace(path, BYTES_LITERAL("old"), 0644), STATUS_OK);
    cr_assert_eq(tool_file_replace(path, BYTES_LITERAL("new"), 0600), STATUS_OK);
    cr_assert_eq(tool_file_replace(missing, BYTES_LITERAL("x"), 0600), STATUS_NOT_FOUND);
    FILE *file = fopen(path, "r");
    cr_assert_eq(fread(text, 1, sizeof(text) - 1, file), 3);
    (void)fclose(file);
    cr_assert_str_eq(text, "new");
    cr_assert_eq(stat(path, &found), 0);
    cr_assert_eq(found.st_mode & 0777, 0600);
    cr_assert_eq(unlink(path), 0);
    cr_assert_eq(rmdir(dir), 0, "nothing else is in it");
}

/* Goal: a directory is believed only if nobody else could have made or changed it. Method: modes,
 * owners and links of a real one; owners only where the test may change them. */
Test(tool, foreign_directories)
{
    char dir[] = "/tmp/tidectl-XXXXXX", inner[64], link[64];
    struct stat found;

    cr_assert_not_null(mkdtemp(dir));
    (void)snprintf(inner, sizeof(inner), "%s/cluster", dir);
    (void)snprintf(link, sizeof(link), "%s/link", dir);
    cr_expect_eq(tool_dir_check(inner), TOOL_DONE, "none is there");
    cr_assert_eq(mkdir(inner, 0700), 0);
    cr_assert_eq(symlink(inner, link), 0);
    cr_expect_eq(tool_dir_check(inner), TOOL_DONE);
    cr_expect_eq(tool_dir_check(link), TOOL_DONE, "our own link");
    cr_assert_eq(chmod(inner, 0777), 0);
    cr_expect_eq(tool_dir_check(inner), TOOL_DONE, "all in it is ours");
    cr_assert_eq(stat(inner, &found), 0);
    cr_expect_eq(found.st_mode & 0777, 0755, "and others write there no more");
    cr_assert_eq(chmod(dir, 0777), 0);
    cr_expect_eq(tool_dir_check(dir), TOOL_DONE, "no cluster is there");
    cr_assert_eq(stat(dir, &found), 0);
    cr_expect_eq(found.st_mode & 0777, 0777, "so it is left alone");
    cr_assert_eq(chmod(inner, 01777), 0);
    cr_expect_eq(tool_dir_check(inner), TOOL_DENIED, "made for everybody");
    cr_assert_eq(chmod(inner, 0700), 0);
    if (geteuid() == 0) {
        cr_assert_eq(lchown(link, 65534, 65534), 0);
        cr_expect_eq(tool_dir_check(link), TOOL_DENIED, "a link that somebody else made");
        cr_assert_eq(chown(inner, 65534, 65534), 0);
        cr_expect_eq(tool_dir_check(inner), TOOL_DENIED);
        cr_assert_eq(chown(inner, 0, 0), 0);
        cr_assert_eq(chmod(inner, 0777), 0);
        (void)snprintf(link, sizeof(link), "%s/cluster/cluster.json", dir);
        cr_assert_eq(tool_file_replace(link, BYTES_LITERAL("{}"), 0644), STATUS_OK);
        cr_assert_eq(chown(link, 65534, 65534), 0);
        cr_expect_eq(tool_dir_check(inner), TOOL_DENIED, "somebody used it");
    }
    (void)snprintf(link, sizeof(link), "rm -r %s", dir);
    cr_assert_eq(system(link), 0);
}

/* Goal: no file of ours is emptied or written through a link that lies where a lock or a new file
 * is expected. */
Test(tool, links_are_not_followed)
{
    char dir[] = "/tmp/tidectl-XXXXXX", mine[64], trap[64], text[16] = "";
    int lock, pid;

    cr_assert_not_null(mkdtemp(dir));
    (void)snprintf(mine, sizeof(mine), "%s/mine", dir);
    cr_assert_eq(tool_file_replace(mine, BYTES_LITERAL("mine"), 0600), STATUS_OK);
    (void)snprintf(trap, sizeof(trap), "%s/tidemq.lock", dir);
    cr_assert_eq(symlink(mine, trap), 0);
    cr_expect_not(dev_supervisor_lock(dir, &lock, &pid));
    (void)snprintf(trap, sizeof(trap), "%s/other.%d.new", dir, (int)getpid());
    cr_assert_eq(symlink(mine, trap), 0);
    (void)snprintf(trap, sizeof(trap), "%s/other", dir);
    cr_expect_eq(tool_file_replace(trap, BYTES_LITERAL("other"), 0600), STATUS_OK);
    FILE *file = fopen(mine, "r");
    cr_assert_eq(fread(text, 1, sizeof(text) - 1, file), 4);
    (void)fclose(file);
    cr_expect_str_eq(text, "mine");
    (void)snprintf(trap, sizeof(trap), "rm -r %s", dir);
    cr_assert_eq(system(trap), 0);
}

Test(tool, signals)
{
    cr_assert_eq(dev_control_signal("KILL"), 9);
    cr_assert_eq(dev_control_signal("SIGTERM"), 15);
    cr_assert_neq(dev_control_signal("STOP"), 0);
    cr_assert_eq(dev_control_signal("kill"), 0);
    cr_assert_eq(dev_control_signal("HUP"), 0);
    cr_assert_eq(dev_control_signal(NULL), 0);
}
