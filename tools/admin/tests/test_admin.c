/* Errors as values, exit codes, and the files of an operator. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tools/admin/admin.h"
#include "tools/admin/admin_file.h"

static struct admin admin;

/* Goal: every status has an exit code that scripts can tell apart, and only OK is 0. */
Test(admin, exits)
{
    for (int i = 0; i < STATUS_COUNT; i++) {
        enum admin_code code = admin_code_of((enum status)i);

        cr_expect_eq(code == ADMIN_DONE, i == STATUS_OK, "%s", status_name((enum status)i));
        if (status_class((enum status)i) == STATUS_CLASS_UNCERTAIN)
            cr_expect_eq(code, ADMIN_UNCERTAIN);
    }
    cr_assert_eq(admin_code_of(STATUS_NOT_FOUND), ADMIN_NOT_FOUND);
    cr_assert_eq(admin_code_of(STATUS_EXISTS), ADMIN_CONFLICT);
    cr_assert_eq(admin_code_of(STATUS_DENIED), ADMIN_DENIED);
    cr_assert_eq(admin_code_of(STATUS_UNAVAILABLE), ADMIN_UNREACHABLE);
    cr_assert_eq(admin_code_of(STATUS_THROTTLED), ADMIN_REFUSED);
}

static char warned[ADMIN_LINE_BYTES];

static void on_warning(const struct admin_error *error)
{
    admin_error_format(error, warned);
}

/* Goal: the session keeps the last failure, and no earlier one is lost. */
Test(admin, errors)
{
    admin.host.on_warning = on_warning;
    cr_expect_eq(admin_fail(&admin, ADMIN_NOT_FOUND, "topic", "create it", "no %s", "orders"),
        ADMIN_NOT_FOUND);
    cr_expect_str_eq(admin.error.text, "topic: no orders");
    cr_expect_str_empty(warned);
    cr_expect_eq(
        admin_fail(&admin, ADMIN_FAILED, "apply", NULL, "%s", admin.error.text), ADMIN_FAILED);
    cr_expect_str_eq(warned, "topic: no orders (hint: create it)");
    admin_warn(&admin);
    cr_expect_str_eq(warned, "apply: topic: no orders");
    cr_expect_eq(admin.error.code, ADMIN_DONE);
}

/* Goal: advice is kept line by line, and too much of it is cut. */
Test(admin, advice)
{
    admin_advise(&admin, "a");
    admin_advise(&admin, "%d", 2);
    cr_expect_str_eq(admin.advice, "a\n2");
    for (int i = 0; i < 3; i++)
        admin_advise(&admin, "%*s", ADMIN_LINE_BYTES, "");
    cr_expect_eq(strlen(admin.advice), ADMIN_LINE_BYTES - 1);
}

/* Goal: a replaced file has the new text and mode; where it cannot be written, the old one stays
 * and nothing lies beside it. */
Test(admin, file_replace)
{
    char dir[] = "/tmp/tidectl-XXXXXX", path[64], missing[64], text[16] = "";
    struct stat found;

    cr_assert_not_null(mkdtemp(dir));
    (void)snprintf(path, sizeof(path), "%s/file", dir);
    (void)snprintf(missing, sizeof(missing), "%s/none/file", dir);
    cr_assert_eq(admin_file_replace(path, BYTES_LITERAL("old"), 0644), STATUS_OK);
    cr_assert_eq(admin_file_replace(path, BYTES_LITERAL("new"), 0600), STATUS_OK);
    cr_assert_eq(admin_file_replace(missing, BYTES_LITERAL("x"), 0600), STATUS_NOT_FOUND);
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
Test(admin, foreign_directories)
{
    char dir[] = "/tmp/tidectl-XXXXXX", inner[64], link[64];
    struct stat found;

    cr_assert_not_null(mkdtemp(dir));
    (void)snprintf(inner, sizeof(inner), "%s/cluster", dir);
    (void)snprintf(link, sizeof(link), "%s/link", dir);
    cr_expect_eq(admin_dir_check(&admin, inner), ADMIN_DONE, "none is there");
    cr_assert_eq(mkdir(inner, 0700), 0);
    cr_assert_eq(symlink(inner, link), 0);
    cr_expect_eq(admin_dir_check(&admin, inner), ADMIN_DONE);
    cr_expect_eq(admin_dir_check(&admin, link), ADMIN_DONE, "our own link");
    cr_assert_eq(chmod(inner, 0777), 0);
    cr_expect_eq(admin_dir_check(&admin, inner), ADMIN_DONE, "all in it is ours");
    cr_assert_eq(stat(inner, &found), 0);
    cr_expect_eq(found.st_mode & 0777, 0755, "and others write there no more");
    cr_assert_eq(chmod(dir, 0777), 0);
    cr_expect_eq(admin_dir_check(&admin, dir), ADMIN_DONE, "no cluster is there");
    cr_assert_eq(stat(dir, &found), 0);
    cr_expect_eq(found.st_mode & 0777, 0777, "so it is left alone");
    cr_assert_eq(chmod(inner, 01777), 0);
    cr_expect_eq(admin_dir_check(&admin, inner), ADMIN_DENIED, "made for everybody");
    cr_assert_eq(chmod(inner, 0700), 0);
    if (geteuid() == 0) {
        cr_assert_eq(lchown(link, 65534, 65534), 0);
        cr_expect_eq(admin_dir_check(&admin, link), ADMIN_DENIED, "a link that somebody else made");
        cr_assert_eq(chown(inner, 65534, 65534), 0);
        cr_expect_eq(admin_dir_check(&admin, inner), ADMIN_DENIED);
        cr_assert_eq(chown(inner, 0, 0), 0);
        cr_assert_eq(chmod(inner, 0777), 0);
        (void)snprintf(link, sizeof(link), "%s/cluster/cluster.json", dir);
        cr_assert_eq(admin_file_replace(link, BYTES_LITERAL("{}"), 0644), STATUS_OK);
        cr_assert_eq(chown(link, 65534, 65534), 0);
        cr_expect_eq(admin_dir_check(&admin, inner), ADMIN_DENIED, "somebody used it");
    }
    (void)snprintf(link, sizeof(link), "rm -r %s", dir);
    cr_assert_eq(system(link), 0);
}
